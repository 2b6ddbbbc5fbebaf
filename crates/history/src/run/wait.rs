//! Waits for an expected cluster state (`wait` events), and CPU starvation (`starved` events).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::expiry::Expiry;

/// Event name (`f`) recorded at the end of a wait, whatever its outcome.
pub(crate) const WAIT: &str = "wait";

/// Event name (`f`) recorded for an interval in which the run was starved of CPU.
pub(crate) const STARVED: &str = "starved";

/// The value of a `starved` event. The interval ends at the time of the event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StarvedValue {
    /// Start of the interval, in nanoseconds since the run began.
    pub since_ns: u64,
    /// The part of the interval that did not count against deadlines.
    pub lost_ms: u64,
}

/// The value of a `wait` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitValue {
    /// The check id, such as `recovery.after-heal`.
    pub check: String,
    /// The scenario step as written, if a step started the wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// The state that was waited for.
    pub expectation: Expectation,
    /// The last sample.
    pub observed: ObservedState,
    /// The duration of the wait and the reason for its end.
    #[serde(flatten)]
    pub timing: Timing,
}

/// The duration of a wait and the reason for its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Timing {
    /// The time allowed, or `None` if the expectation had to hold in every sample.
    pub budget_ms: Option<u64>,
    /// Wall-clock duration.
    pub waited_ms: u64,
    /// The part of `waited_ms` that was lost to CPU starvation.
    pub starved_ms: u64,
    /// Set if the deadline had expired before the last sample was taken.
    pub expiry: Option<Expiry>,
}

/// A state that the cluster is required to reach or keep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Expectation {
    /// Every node runs, and every partition has a leader, a full ISR and no uncommitted backlog.
    Recovered,
    /// Every partition of this restarted node has a leader, and the node is in its ISR.
    Rejoined(String),
    /// A scenario's condition on one partition.
    Partition {
        /// The partition.
        key: String,
        /// The condition.
        condition: PartitionCondition,
    },
}

/// A condition on one partition. Sets contain node names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartitionCondition {
    /// One of these nodes is the leader. An empty set means that there is no leader.
    LeaderIs(BTreeSet<String>),
    /// There is a leader, and it is none of these nodes.
    LeaderIsNot(BTreeSet<String>),
    /// The ISR is exactly this set.
    IsrIs(BTreeSet<String>),
    /// The ISR contains all of these nodes.
    IsrHas(BTreeSet<String>),
    /// The ISR contains none of these nodes.
    IsrLacks(BTreeSet<String>),
    /// The high watermark of each of these nodes has reached an offset.
    HighWatermark {
        /// The replicas to check.
        nodes: BTreeSet<String>,
        /// The minimum high watermark.
        offset: i64,
    },
    /// The leader's high watermark has reached [`PartitionState::initial_log_end`].
    Committed,
    /// `ListOffsets` by timestamp returns this offset.
    Lookup(i64),
    /// A `read_committed` read ends with the value at this offset for the step's key, or with none.
    KeyValue(Option<i64>),
    /// The cluster does not accept the step's request.
    Rejected,
}

/// One sample of the cluster's state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ObservedState {
    /// Each partition, according to the broker with the highest leader epoch.
    pub partitions: BTreeMap<String, PartitionState>,
    /// Brokers that did not respond to `Metadata`.
    pub unresponsive: BTreeSet<String>,
    /// Brokers whose state has not propagated to the metadata of every broker.
    pub stale: BTreeSet<String>,
    /// Nodes whose process has exited, with the exit code and the end of the log.
    pub exited: BTreeMap<String, String>,
    /// The response to the step's request, if it sent one and received one.
    pub response: Option<Response>,
}

/// The observed state of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PartitionState {
    /// The leader, if there is one.
    pub leader: Option<String>,
    /// The in-sync replicas.
    pub isr: BTreeSet<String>,
    /// The assigned replicas.
    pub replicas: BTreeSet<String>,
    /// High watermarks by node, for the replicas that reported one.
    pub high_watermarks: BTreeMap<String, i64>,
    /// The leader's log end offset in the wait's first sample of the current leader epoch.
    pub initial_log_end: Option<i64>,
}

/// The response to a scenario step's request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Response {
    /// The offset that `ListOffsets` returned.
    Offset(i64),
    /// The offset of the value with which a read ended for the step's key, if it has one.
    KeyValue(Option<i64>),
    /// The request succeeded, or at least one record was acknowledged.
    Accepted,
    /// The request failed with this error, or no record was acknowledged.
    Rejected(String),
}
