//! Observer events for the logs read from disk after the nodes have stopped: `disk`, `log` and
//! `disk-unread`.

use serde::{Deserialize, Serialize};

use crate::names::NameId;
use crate::replicas::fetched::BatchMark;

/// Event name (`f`) of a [`DiskValue`].
pub(crate) const DISK: &str = "disk";
/// Event name (`f`) of a [`LogValue`].
pub const LOG: &str = "log";

/// Event name (`f`) of an [`UnreadValue`].
pub const UNREAD: &str = "disk-unread";

/// A replica whose log could not be read from disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnreadValue {
    /// The node name, or `None` if no node has a replica of the partition.
    pub node: Option<String>,
    /// The partition.
    pub key: String,
    pub reason: String,
}

/// The on-disk state of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskValue {
    /// The node name, such as `n1`.
    pub node: String,
    /// The partition: `orders-0`.
    pub key: String,
    pub log_start: i64,
    /// The offset after the last complete batch.
    pub log_end: i64,
    /// The checkpointed high watermark, if any.
    pub high_watermark: Option<i64>,
    /// The leader epoch checkpoint, as (epoch, start offset).
    pub epochs: Vec<(i32, i64)>,
    /// Bytes of a torn write after the last complete batch.
    pub torn_bytes: u64,
    /// Base offsets of batches with a CRC mismatch.
    pub damaged: Vec<i64>,
    /// Base offsets of batches whose sequence number does not follow the producer's previous batch.
    #[serde(default)]
    pub misnumbered: Vec<i64>,
    /// Base offsets of batches in which an existing producer bumped its epoch and reset its
    /// sequence numbers. Brokers cannot deduplicate across such a bump (KIP-360).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub renumbered: Vec<i64>,
}

/// Consecutive batches of a partition that are stored on the same set of nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogValue {
    /// The partition.
    pub key: String,
    pub nodes: Vec<String>,
    /// Sorted by offset.
    pub batches: Vec<BatchMark>,
}

/// A parsed `disk` event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnDisk {
    /// Index of the event.
    pub index: u64,
    /// The node name, interned in [`crate::History::probed`].
    pub node: NameId,
    /// The partition name, interned in [`crate::History::probed`].
    pub key: NameId,
    pub value: DiskValue,
}

/// A parsed `disk-unread` event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unread {
    /// Index of the event.
    pub index: u64,
    pub value: UnreadValue,
}

/// A parsed `log` event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// Index of the event.
    pub index: u64,
    /// The partition name, interned in [`crate::History::probed`].
    pub key: NameId,
    /// The node names, interned in [`crate::History::probed`].
    pub nodes: Vec<NameId>,
    /// Sorted by offset.
    pub batches: Vec<BatchMark>,
}
