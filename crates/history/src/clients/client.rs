//! Observer events about the client driver of `--client`.

use serde::{Deserialize, Serialize};

/// Event name (`f`) of a [`ClientValue`].
pub const CLIENT: &str = "client";

/// A change in the state of the client driver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "phase", rename_all = "lowercase")]
pub enum ClientValue {
    /// The handshake succeeded. `name` is the library's name and version.
    Started { name: String },
    /// The driver crashed, hung or violated the protocol. `reason` continues "the client driver".
    Failed { reason: String },
    /// The driver worked until the end of the run.
    Stopped(ClientCounts),
}

/// Totals of the driver's clients, which exclude the rig's closing writes and final reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientCounts {
    pub sends: u64,
    pub successful_sends: u64,
    pub acks_without_offset: u64,
    /// Consumers created.
    pub consumers: u64,
    /// Records consumed.
    pub records: u64,
}
