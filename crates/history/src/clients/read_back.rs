//! Observer events of the last phase of a run: `closing`, `library-closing` and `log-bounds`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Expiry;

/// Event name (`f`) recorded after the closing writes and before the final reads.
pub const CLOSING: &str = "closing";
/// Event name (`f`) for the offsets that a partition leader reports around the final reads.
pub(crate) const LOG_BOUNDS: &str = "log-bounds";

/// The outcome of writing one more record to every partition of the healed cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClosingValue {
    /// The last error of each partition that acknowledged no closing write.
    pub errors: BTreeMap<String, String>,
    /// How the deadline expired. `None` if the client finished or was stopped before that.
    pub expiry: Option<Expiry>,
    /// Total time spent on the closing writes.
    pub waited_ms: u64,
}

/// The part of a client library that an event describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientRole {
    Producer,
    Consumer,
}

/// The outcome of repeating the closing writes or the final reads with the workload's client library,
/// on the partitions where the rig's own client has succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LibraryClosingValue {
    pub library: String,
    pub role: ClientRole,
    /// The number of those partitions.
    pub partitions: usize,
    /// The last error of each partition on which the library did not succeed.
    pub errors: BTreeMap<String, String>,
    pub waited_ms: u64,
}

/// The offsets that a partition's leader returned for `ListOffsets`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogBoundsValue {
    /// The partition, as client operations name it.
    pub partition: String,
    /// When the leader lookup started, in nanoseconds since the start of the run.
    pub requested_ns: u64,
    /// The node that responded.
    pub leader: String,
    /// The highest leader epoch that any broker reported. The requests were fenced with it.
    pub leader_epoch: i32,
    /// Brokers that did not respond to the leader lookup. One of them may be a newer leader.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable: Vec<String>,
    /// The log start offset.
    pub log_start: i64,
    /// The high watermark.
    pub high_watermark: i64,
    /// The log end offset, or `None` if the system does not report it.
    pub log_end: Option<i64>,
    /// Base offsets of the batches in which a producer bumped its epoch, if the log was scanned with
    /// Fetch. Systems with Kafka's disk format have them in `disk` events instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch_bumps: Option<Vec<i64>>,
}
