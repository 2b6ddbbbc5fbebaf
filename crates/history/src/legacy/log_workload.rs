//! The `extra` event: operations of the log workload on its dedicated topics.
//!
//! Each partition has a single writer, which retries one batch at a time until it is acknowledged.
//! Every acknowledged record therefore has exactly one offset, and values are unique. The
//! incarnations of a recreated topic are numbered: `highwater-remade.2-0` is partition 0 of the
//! second.

use serde::{Deserialize, Serialize};

/// Event name (`f`) of an [`ExtraValue`].
pub const EXTRA: &str = "extra";

/// A record of the log workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtraRecord {
    pub offset: i64,
    /// The record key, set in compacted topics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<i64>,
    /// `None` for a tombstone.
    pub value: Option<i64>,
    /// The record timestamp, in epoch milliseconds.
    pub time_ms: i64,
}

/// The start position of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReadFrom {
    /// A lookup of the first record at or after this offset. After recovery, an empty result means
    /// that no such record exists.
    Offset(i64),
    /// Like `Offset`, for the first record with at least this timestamp, in epoch milliseconds.
    Time(i64),
    /// A scan from the log start offset to the high watermark.
    Beginning,
}

/// The value of an `extra` event, recorded when the response arrives. Fields ending in `_ns` are
/// nanoseconds since the start of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "did", rename_all = "kebab-case")]
pub enum ExtraValue {
    /// Records were written and acknowledged.
    Wrote {
        partition: String,
        records: Vec<ExtraRecord>,
        /// True if the batch was retried, so another copy may still be in flight.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        resent: bool,
        /// The earliest time at which `retention.ms` allows deletion. `None` if that is after the
        /// run.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expires_ns: Option<u64>,
    },
    /// `DeleteRecords` was sent. It may take effect at any later time, even if unacknowledged.
    Deleted {
        partition: String,
        /// Request time.
        asked_ns: u64,
        /// Records below this offset are to be deleted.
        before: i64,
    },
    /// Records were fetched from the leader.
    Read {
        partition: String,
        /// Request time.
        asked_ns: u64,
        from: ReadFrom,
        /// The log start offset in the response, or -1 if absent.
        log_start: i64,
        /// The high watermark that bounded the read.
        high_watermark: i64,
        /// The fetched records, in offset order.
        records: Vec<ExtraRecord>,
        /// True if tombstones outlive the run (`delete.retention.ms`).
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        keeps_deletions: bool,
    },
    /// The latest offset was requested from a leader that either acknowledged the last record or is
    /// known to have been the leader since then.
    End {
        partition: String,
        /// Request time.
        asked_ns: u64,
        /// The returned offset.
        end: i64,
    },
    /// A leader that meets the conditions of `End` rejected a fetch with `OFFSET_OUT_OF_RANGE`.
    OutOfRange {
        partition: String,
        /// Request time.
        asked_ns: u64,
        /// The fetch offset.
        offset: i64,
    },
    /// After recovery, a non-leader kept the connection open on a Produce with acks=0, so the
    /// producer cannot detect the failure.
    Unheard {
        partition: String,
        /// The broker, as `host:port`.
        by: String,
    },
    /// A partition was still unavailable for writes or reads after recovery.
    Stuck {
        partition: String,
        /// True if writes succeeded but reading up to the high watermark failed.
        reads: bool,
        /// Description of the last response.
        why: String,
        /// Time spent retrying.
        waited_ms: u64,
        /// Time allowed.
        deadline_ms: u64,
    },
    /// After recovery, a Fetch waiting for the next record returned late several times in a row.
    Late {
        partition: String,
        /// The shortest observed delay from the record's acknowledgement to the Fetch response.
        late_ms: u64,
    },
    /// `DeleteRecords` kept failing on an idle partition after recovery.
    Undeleted {
        partition: String,
        /// Description of the last response.
        why: String,
        /// Time spent retrying.
        waited_ms: u64,
    },
    /// Records older than `retention.ms` were not deleted before the deadline.
    Overdue {
        partition: String,
        log_start: i64,
        /// All records below this offset should have been deleted.
        before: i64,
        /// Time spent waiting for the deletion.
        waited_ms: u64,
    },
}

impl ExtraValue {
    pub fn partition(&self) -> &str {
        match self {
            Self::Wrote { partition, .. }
            | Self::Deleted { partition, .. }
            | Self::Read { partition, .. }
            | Self::End { partition, .. }
            | Self::OutOfRange { partition, .. }
            | Self::Unheard { partition, .. }
            | Self::Stuck { partition, .. }
            | Self::Late { partition, .. }
            | Self::Undeleted { partition, .. }
            | Self::Overdue { partition, .. } => partition,
        }
    }
}
