//! Observer events for consumer group offsets: `commit` and `committed`.
//!
//! Consumers commit asynchronously, so commits are not operations of a client process.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::run::wait::Timing;

/// Event name (`f`) recorded when an offset commit is sent, and again when it completes.
pub const COMMIT: &str = "commit";
/// Event name (`f`) for a fetch of a group's committed offsets. They are fetched when a member is
/// assigned partitions, and after all faults are healed.
pub const COMMITTED: &str = "committed";
/// Event name (`f`) recorded instead of the last `committed` event if its fetch kept failing.
pub(crate) const COMMITTED_UNREAD: &str = "committed-unread";
pub(crate) const CONSUMER_GROUP: &str = "consumer-group";

/// The value of a `consumer-group` event. Unless it seeks, `process` starts at the committed offsets
/// of `group`, or at the log start if there are none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumerGroupValue {
    pub process: u64,
    pub group: String,
}

/// The state of an offset commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CommitPhase {
    /// The request was sent.
    Asked,
    /// The commit succeeded for the listed partitions.
    Acknowledged,
    /// The commit was rejected or its outcome is indeterminate. It may still take effect.
    Unknown,
}

/// The value of a `commit` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommitValue {
    /// Correlates the events of one commit.
    pub id: u64,
    pub group: String,
    pub phase: CommitPhase,
    /// The offset after the last consumed record, by partition.
    pub offsets: BTreeMap<String, i64>,
}

/// The value of a `committed` event, recorded when the response arrives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedValue {
    pub group: String,
    /// Request time, in nanoseconds since the start of the run.
    pub asked_ns: u64,
    /// Committed offsets by partition. `None` if the group has no committed offset.
    pub offsets: BTreeMap<String, Option<i64>>,
}

/// The value of a `committed-unread` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommittedUnreadValue {
    pub group: String,
    /// The error of the last attempt.
    pub error: String,
    #[serde(flatten)]
    pub timing: Timing,
}

/// An event's value with its position in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct At<T> {
    /// Index of the event.
    pub index: u64,
    /// Nanoseconds since the start of the run.
    pub time_ns: u64,
    pub value: T,
}
