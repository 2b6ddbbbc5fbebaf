//! The state of idempotent producers (KIP-98), and their ids.
//!
//! | subject | module |
//! |---|---|
//! | epochs, sequences, the last five batches | [`states`] |
//! | producer state snapshots | `snapshot` |
//! | producer ID allocation | [`ids`] |

pub mod ids;
mod snapshot;
pub mod states;

pub use snapshot::Snapshot;
pub use states::{BatchFacts, ProducerStates, ProducerSummary, SequenceError, Verdict};
