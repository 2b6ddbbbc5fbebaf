//! The `recovery` observer event: partitions and nodes that had not recovered after healing.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value as Json};

/// Event name (`f`) of a [`RecoveryValue`].
pub const RECOVERY: &str = "recovery";

/// Event name (`f`) recorded when a run is interrupted.
pub const INTERRUPTED: &str = "interrupted";

/// The problems that remained at the end of a wait for recovery. Anything unlisted was healthy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryValue {
    /// True if a scenario requires this state, regardless of active faults.
    pub expected: bool,
    /// The scenario step as written.
    pub step: Option<String>,
    /// Description of the observed state.
    pub found: Option<String>,
    /// Time allowed for recovery.
    pub deadline_ms: Option<u64>,
    pub waited_ms: Option<u64>,
    /// Partitions without a leader.
    pub leaderless: Vec<String>,
    /// Partitions with a leader that the expectation rules out.
    #[serde(rename = "wrong-leader")]
    pub wrong_leader: Vec<String>,
    /// Live replicas missing from the ISR, by partition.
    #[serde(rename = "stuck-replica")]
    pub stuck_replica: BTreeMap<String, Vec<String>>,
    /// Replicas that are in the ISR but must not be, by partition.
    #[serde(rename = "isr-invalid")]
    pub isr_invalid: BTreeMap<String, Vec<String>>,
    /// Partitions whose high watermark has not reached the leader's log end offset from the first
    /// sample.
    #[serde(rename = "stuck-hw", deserialize_with = "names")]
    pub stuck_hw: Vec<String>,
    /// Partitions that accepted a request that should have been rejected.
    #[serde(rename = "wrongly-accepted")]
    pub wrongly_accepted: Vec<String>,
    /// Partitions whose leader returned the wrong offset for a timestamp lookup.
    #[serde(rename = "wrong-lookup")]
    pub wrong_lookup: Vec<String>,
    /// Brokers that did not respond.
    pub silent: Vec<String>,
    /// Nodes whose process exited unexpectedly, with a description of the exit.
    pub ended: BTreeMap<String, String>,
    /// Brokers with stale metadata.
    #[serde(deserialize_with = "names")]
    pub behind: Vec<String>,
}

/// Deserializes names from an array or from the keys of an object.
fn names<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "an array of names or an object keyed by name")]
    enum Names {
        Listed(Vec<String>),
        Explained(Map<String, Json>),
    }
    Ok(match Names::deserialize(from)? {
        Names::Listed(names) => names,
        Names::Explained(names) => names.into_iter().map(|(name, _)| name).collect(),
    })
}
