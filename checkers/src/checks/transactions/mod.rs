//! Checks for the transactions that Highwater's own clients record.
//!
//! Only the polls of `read_committed` consumers are in a partition's version order, so the other
//! checkers apply unchanged. They report aborted reads, and lost or torn transactions.

pub(super) mod atomic_offsets;
pub(super) mod closing;
pub(super) mod cycles;
pub(super) mod exactly_once;
mod final_read;
pub(super) mod hanging;
pub(super) mod last_stable;
pub(super) mod outcomes;
pub(super) mod precommitted_read;
pub(super) mod read_uncommitted;
pub(super) mod torn_txn;
pub(super) mod zombie;
