//! The transaction coordinator (KIP-98, KIP-360, KIP-890). `docs/rules.md` lists its rules.
//!
//! | subject | module |
//! |---|---|
//! | the state machine of a transactional ID, without I/O | [`state`] |
//! | the records of `__transaction_state`, in Kafka's formats | `records` |
//! | running the state machine on the replicated log | `coordinator` |
//! | writing markers to local and remote partitions | `markers` |
//! | a partition leader's requests to the coordinator | `verifier` |
//! | locating and calling partition leaders | `leaders` |

mod coordinator;
mod leaders;
mod markers;
mod records;
pub mod state;
mod verifier;

pub use coordinator::TransactionCoordinator;
pub(crate) use leaders::Leaders;
pub(crate) use markers::{DECIDED_AT_TAG, MarkerWriter};
pub(crate) use verifier::Verifier;

#[cfg(test)]
mod tests;
