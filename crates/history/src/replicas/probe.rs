//! The `probe` observer event: samples of replica state during a run.

use serde::{Deserialize, Serialize};

use crate::names::NameId;

/// Event name (`f`) of a [`ProbeValue`].
pub(crate) const PROBE: &str = "probe";

/// A replica's self-reported state. The broker's status page uses the same field names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaState {
    /// -1 if the replica has no leader epoch yet.
    pub leader_epoch: i32,
    /// -1 if the replica has no partition epoch yet or does not report it.
    pub partition_epoch: i32,
    /// The replica's view of the ISR.
    pub isr: Vec<i32>,
    /// The eligible leader replicas (KIP-966), if reported together with `isr`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub elr: Option<Vec<i32>>,
    /// The `min.insync.replicas` that the replica would enforce, if reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_insync_replicas: Option<usize>,
    pub high_watermark: i64,
    pub log_end: i64,
    pub log_start: i64,
}

/// One sample of a replica's state, recorded when the response arrives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeValue {
    /// The node name, such as `n1`.
    pub node: String,
    /// The broker id.
    pub id: i32,
    /// The partition: `orders-0`.
    pub key: String,
    /// Empty if unknown.
    #[serde(default)]
    pub topic_id: String,
    /// Request time, in nanoseconds since the start of the run. The state was sampled between this
    /// time and the event's time.
    pub asked_ns: u64,
    /// True if the replica considers itself the leader.
    pub leads: bool,
    #[serde(flatten)]
    pub state: ReplicaState,
    /// The leader epoch cache as (epoch, start offset), oldest first. If the first entry starts
    /// after the log start offset, only the latest epochs were queried or recorded, and earlier
    /// offsets are not covered.
    pub epochs: Vec<(i32, i64)>,
}

/// A parsed `probe` event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// Index of the event.
    pub index: u64,
    /// Response time, in nanoseconds since the start of the run.
    pub answered_ns: u64,
    /// Request time, in nanoseconds since the start of the run.
    pub asked_ns: u64,
    /// The node name, interned in [`crate::History::probed`].
    pub node: NameId,
    /// The broker id.
    pub id: i32,
    /// The partition name, interned in [`crate::History::probed`].
    pub key: NameId,
    /// The topic id, interned in [`crate::History::probed`].
    pub topic_id: NameId,
    /// True if the replica considers itself the leader.
    pub leads: bool,
    pub state: ReplicaState,
    /// The leader epoch cache; see [`ProbeValue::epochs`].
    pub epochs: Vec<(i32, i64)>,
}

impl Probe {
    /// Returns true if the replica reported its whole state at one instant. Such a probe has a
    /// partition epoch, whereas one through the Kafka protocol combines several responses.
    pub const fn is_atomic(&self) -> bool {
        self.state.partition_epoch >= 0
    }
}
