//! The `producer` observer event, which names the client that sends for a process.
//!
//! Each send in flight is a process of its own, so only this event relates the sends of one
//! producer. They are invoked in the order in which the producer's library received them.

use serde::{Deserialize, Serialize};

pub(crate) const PRODUCER: &str = "producer";

/// The producer of the sends that `process` invokes after this event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerValue {
    pub process: u64,
    /// Identifies one client instance within the run.
    pub producer: u64,
    /// `enable.idempotence`.
    pub idempotent: bool,
    /// `max.in.flight.requests.per.connection`.
    pub max_in_flight: u32,
    /// False if the producer never sends a request again.
    pub retries: bool,
}
