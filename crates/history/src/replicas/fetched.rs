//! The `fetch` observer event: a broker's response to a raw Fetch request.

use serde::{Deserialize, Serialize};

use crate::names::NameId;

/// Event name (`f`) for one fetch of one partition.
pub const FETCH: &str = "fetch";
/// Like [`FETCH`], for a consumer's fetch from a follower (KIP-392).
pub(crate) const FOLLOWER_FETCH: &str = "follower-fetch";

/// Summary of a record batch header, serialized as `[first, last, epoch, crc]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "(i64, i64, i32, u32)", into = "(i64, i64, i32, u32)")]
pub struct BatchMark {
    /// The base offset.
    pub first: i64,
    /// The offset of the last record.
    pub last: i64,
    /// The partition leader epoch.
    pub epoch: i32,
    /// The batch CRC, which covers neither the base offset nor the leader epoch.
    pub crc: u32,
}

impl From<(i64, i64, i32, u32)> for BatchMark {
    fn from((first, last, epoch, crc): (i64, i64, i32, u32)) -> Self {
        Self { first, last, epoch, crc }
    }
}

impl From<BatchMark> for (i64, i64, i32, u32) {
    fn from(mark: BatchMark) -> Self {
        (mark.first, mark.last, mark.epoch, mark.crc)
    }
}

/// The error name of a successful response.
pub const SERVED: &str = "NONE";

/// Responses to deliberately invalid fetches. Each is an error name or [`SERVED`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edges {
    /// A fetch with the previous leader epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub older_epoch: Option<String>,
    /// A fetch with a future leader epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newer_epoch: Option<String>,
    /// A fetch far beyond the log end offset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub beyond_end: Option<String>,
}

/// One broker's Fetch response for one partition, recorded when it arrives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FetchValue {
    /// The broker's node name, such as `n1`.
    pub node: String,
    /// The partition: `orders-0`.
    pub key: String,
    /// Request time, in nanoseconds since the start of the run.
    pub asked_ns: u64,
    /// The leader epoch in which the fetch was served.
    pub leader_epoch: i32,
    /// The fetch offset.
    pub from: i64,
    pub high_watermark: i64,
    /// The last stable offset.
    pub last_stable: i64,
    pub log_start: i64,
    /// The complete batches in the response.
    pub batches: Vec<BatchMark>,
    /// Responses to the invalid fetches sent immediately afterwards.
    #[serde(default)]
    pub edges: Edges,
}

impl FetchValue {
    /// Returns true if a batch ends at or above the response's high watermark, or the last stable
    /// offset exceeds it. A second request must confirm this, because the high watermark may have
    /// advanced while the response was being built.
    pub fn is_suspicious(&self) -> bool {
        let above = |batch: &BatchMark| batch.last >= self.high_watermark;
        self.last_stable > self.high_watermark || self.batches.iter().any(above)
    }
}

/// A fetch, as read from a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fetched {
    /// Index of the event.
    pub index: u64,
    /// Response time, in nanoseconds since the start of the run.
    pub answered_ns: u64,
    /// The node name, interned in [`crate::History::probed`].
    pub node: NameId,
    /// The partition name, interned in [`crate::History::probed`].
    pub key: NameId,
    pub value: FetchValue,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_that_straddles_high_watermark_is_suspicious() {
        for (last, expected) in [(4, false), (5, true)] {
            let fetch = serde_json::json!({
                "node": "n1", "key": "t-0", "asked_ns": 0, "leader_epoch": 0, "from": 3,
                "high_watermark": 5, "last_stable": 5, "log_start": 0, "batches": [[3, last, 0, 0]],
            });
            assert_eq!(FetchValue::deserialize(fetch).unwrap().is_suspicious(), expected);
        }
    }
}
