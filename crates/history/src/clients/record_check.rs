//! The `record-check` observer event: the result of comparing records with what was sent.
//!
//! A run records `started`, a bounded number of `mismatch` events, and `finished`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) const RECORD_CHECK: &str = "record-check";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "phase", rename_all = "lowercase")]
pub enum RecordCheckValue {
    Started(RecordSetup),
    Mismatch(RecordMismatch),
    Finished { readers: BTreeMap<RecordReader, ReaderTotals> },
}

/// What is known about a run's topics and brokers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecordSetup {
    /// The number that identifies the run in its records.
    pub run: u32,
    /// The topics existed before the run, so other applications may write to them.
    pub shared_topics: bool,
    /// The brokers use the clients' wall clock, except during clock faults.
    pub shared_clock: bool,
    /// The `message.timestamp.type` of the `queue` topics, if it is known and constant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp_type: Option<TimestampType>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TimestampType {
    CreateTime,
    LogAppendTime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecordReader {
    /// A consumer of the built-in client, including the final reads.
    Consumer,
    /// A consumer of `--client`.
    ClientDriver,
    LogWorkload,
    /// The observer's Fetch requests to leaders and followers.
    FetchProbe,
    Disk,
}

/// The way in which a record differs from what its partition may hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecordDefect {
    Value,
    Key,
    Headers,
    Timestamp,
    /// A batch has a matching CRC, but cannot be parsed.
    Batch,
    /// The part of the record that identifies it is missing or altered.
    Unrecognized,
    OtherRun,
    OtherPartition,
    OtherIncarnation,
}

impl RecordDefect {
    /// Returns true if the record of another application would have this defect too.
    pub const fn may_be_another_writers(self) -> bool {
        matches!(self, Self::Unrecognized | Self::OtherRun)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordPosition {
    pub partition: String,
    pub offset: i64,
    /// The node that served or stored the record, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordMismatch {
    pub reader: RecordReader,
    pub at: RecordPosition,
    pub defect: RecordDefect,
    pub expected: String,
    pub actual: String,
}

/// The counts of one kind of reader. A record counts each time that it is read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReaderTotals {
    /// Records whose value, key and headers were as sent.
    pub verified: u64,
    /// Of those, the records whose `CreateTime` a client driver chose, so that it is unverified.
    pub untimed: u64,
    /// Records of which a client driver returned only a matching prefix of the value.
    pub prefixes: u64,
    /// Records without a number, which made a poll fail with `bad-payload`.
    pub unidentified: u64,
    /// Mismatches that have no event of their own.
    pub unlisted: u64,
    /// Batches that were not parsed because their CRC did not match.
    pub damaged_batches: u64,
    /// The first verified record of each timestamp type.
    pub timestamp_types: BTreeMap<TimestampType, RecordPosition>,
    /// The `LogAppendTime` farthest outside the interval from its record's send to its read, in
    /// milliseconds. It is negative before the send.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_skew: Option<(i64, RecordPosition)>,
}
