//! The state of idempotent and transactional producers (KIP-98), and their ids.
//!
//! | subject | module |
//! |---|---|
//! | epochs, sequences, the last five batches | [`states`] |
//! | open and aborted transactions | `transactions` |
//! | guards for transaction verification | `verification` |
//! | producer state snapshots | `snapshot` |
//! | producer ID allocation | [`ids`] |

pub mod ids;
mod snapshot;
pub mod states;
mod transactions;
mod verification;

pub use snapshot::Snapshot;
pub use states::Verdict;
pub(crate) use states::{
    BatchFacts, ProducerDescription, ProducerStates, SequenceError, TransactionError,
};
pub(crate) use transactions::PartitionTransactions;
pub(crate) use verification::Guard;
pub(crate) use verification::Verifications;
