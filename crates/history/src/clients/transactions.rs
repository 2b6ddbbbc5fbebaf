//! Observer events of transactional clients, and samples of the last stable offset (LSO).
//!
//! A transaction is one `txn` operation. Its invocation is empty and precedes the begin, and its
//! completion lists every send. It is `ok` if the commit succeeded, `fail` if no commit was
//! requested, and `info` otherwise. A commit is requested only after every send was acknowledged.
//! Polls are separate operations.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::run::wait::Timing;

/// Event name (`f`) recorded once, before the clients of a transactional workload start.
pub const TXN_WORKLOAD: &str = "txn-workload";
/// Event name (`f`) recorded after a producer has initialized its transactional id.
pub const TXN_INIT: &str = "txn-init";
/// Event name (`f`) recorded before a producer requests a commit or an abort.
pub const TXN_END: &str = "txn-end";
/// Event name (`f`) recorded before a producer adds consumer offsets to its transaction.
pub const TXN_OFFSETS: &str = "txn-offsets";
/// Event name (`f`) for the transactional batches of a partition at the end of a run.
pub(crate) const TXN_LOG: &str = "txn-log";
/// Event name (`f`) recorded before the first operation of a consumer process.
pub const ISOLATION: &str = "isolation";
/// Event name (`f`) for one sample of a partition's LSO.
pub const LSO: &str = "lso";
/// Event name (`f`) recorded after the wait for a partition's open transactions to end.
pub const LSO_WAIT: &str = "lso-wait";
/// Event name (`f`) recorded after the attempts to commit a transaction on the recovered cluster.
pub(crate) const TXN_CLOSING: &str = "txn-closing";

/// A workload that must commit transactions for the run to be valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnWorkloadValue {
    pub name: String,
    pub topics: Vec<String>,
    /// The consumer group that must produce exactly one output for each input record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The transactional ids that must each commit a closing transaction.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub transactional_ids: Vec<String>,
}

/// The attempts of one transactional id to commit a transaction after recovery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnClosingValue {
    pub transactional_id: String,
    /// Time of the first attempt, in nanoseconds since the start of the run.
    pub requested_ns: u64,
    /// The error of the last attempt, or `None` if it committed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    #[serde(flatten)]
    pub timing: Timing,
}

/// A successful `InitProducerId`, which fences earlier producers with the same transactional id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnInitValue {
    /// Identifies the producer instance within the history. Not Kafka's producer id.
    pub producer: u64,
    pub transactional_id: String,
    /// Time of the first attempt, in nanoseconds since the start of the run.
    pub requested_ns: u64,
}

/// A request to end the transaction that `process` has in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnEndValue {
    pub process: u64,
    /// See [`TxnInitValue::producer`].
    pub producer: u64,
    /// False for an abort.
    pub commit: bool,
}

/// The consumer offsets of the transaction that `process` has in flight.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnOffsetsValue {
    pub process: u64,
    pub group: String,
    /// The offset after the last consumed record, by partition.
    pub offsets: BTreeMap<String, i64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outputs: Vec<Derived>,
}

/// An output record and the input record that it was computed from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Derived {
    /// The input partition.
    pub input: String,
    pub input_offset: i64,
    /// The output partition.
    pub output: String,
    pub output_value: i64,
}

/// A consumer's `isolation.level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IsolationLevel {
    ReadCommitted,
    ReadUncommitted,
}

/// The isolation level of a process. Processes without this event count as `read_committed`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsolationValue {
    pub process: u64,
    pub level: IsolationLevel,
}

/// A leader's responses to two `ListOffsets` requests: `read_committed`, then `read_uncommitted`.
///
/// Fetch responses are no substitute, because a new leader serves them before its high watermark
/// has caught up (KIP-207).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LsoValue {
    pub partition: String,
    pub node: String,
    /// The leader epoch with which both requests were fenced.
    pub leader_epoch: i32,
    /// Time of the first request, in nanoseconds since the start of the run.
    pub requested_ns: u64,
    pub last_stable: i64,
    pub high_watermark: i64,
}

/// A wait for the LSO to reach `target`, after recovery and after all producers were closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LsoWaitValue {
    pub partition: String,
    /// The first high watermark that the leader reported during the wait.
    pub target: Option<i64>,
    /// The LSO in the last sample, or `None` if that request failed.
    pub last_stable: Option<i64>,
    /// The producers' highest `transaction.timeout.ms`.
    pub transaction_timeout_ms: u64,
    /// True if every transactional id was initialized again before the wait, which ends its
    /// transaction without a timeout.
    #[serde(default)]
    pub fenced: bool,
    #[serde(flatten)]
    pub timing: Timing,
}

/// The content of a transactional batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TxnBatchKind {
    Data,
    /// A commit marker.
    Commit,
    /// An abort marker.
    Abort,
}

type TxnBatchTuple = (i64, i64, i64, i16, TxnBatchKind);

/// A transactional batch, serialized as `[first, last, producer_id, producer_epoch, kind]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "TxnBatchTuple", into = "TxnBatchTuple")]
pub struct TxnBatch {
    /// The base offset.
    pub first: i64,
    /// The offset of the last record.
    pub last: i64,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub kind: TxnBatchKind,
}

impl From<TxnBatchTuple> for TxnBatch {
    fn from((first, last, producer_id, producer_epoch, kind): TxnBatchTuple) -> Self {
        Self { first, last, producer_id, producer_epoch, kind }
    }
}

impl From<TxnBatch> for TxnBatchTuple {
    fn from(batch: TxnBatch) -> Self {
        (batch.first, batch.last, batch.producer_id, batch.producer_epoch, batch.kind)
    }
}

/// Consecutive transactional batches of a partition, in offset order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TxnLogValue {
    pub partition: String,
    pub batches: Vec<TxnBatch>,
}
