//! Observer events about the processes that contain client libraries.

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

/// The value of a `client-crash` event: the process of the built-in library died. Its open operations
/// end with the error `client-crashed`, and the run continues with new clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientCrashValue {
    pub library: String,
    /// The exit status of the process.
    pub reason: String,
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
