//! Checks for the transactions that Highwater's own clients record.
//!
//! Only the polls of `read_committed` consumers are in a partition's version order, so the other
//! checkers apply unchanged. They report aborted reads, and lost or torn transactions.

pub(crate) mod atomic_offsets;
pub(crate) mod closing;
pub(crate) mod cycles;
pub(crate) mod exactly_once;
mod final_read;
pub(crate) mod hanging;
pub(crate) mod last_stable;
pub(crate) mod outcomes;
pub(crate) mod precommitted_read;
pub(crate) mod read_uncommitted;
pub(crate) mod torn_txn;
pub(crate) mod zombie;
