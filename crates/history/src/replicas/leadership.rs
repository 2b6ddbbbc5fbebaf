//! Observer events about who leads and holds a partition: `assignment` and `deposed-leader`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub(crate) const ASSIGNMENT: &str = "assignment";
pub(crate) const DEPOSED_LEADER: &str = "deposed-leader";

/// A partition in one Metadata response of its own leader. Recorded whenever it changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignmentValue {
    pub partition: String,
    pub leader: String,
    pub leader_epoch: i32,
    /// During a reassignment, both the old and the new replicas.
    pub replicas: BTreeSet<String>,
    pub isr: BTreeSet<String>,
    /// The replicas whose broker the response does not list.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub fenced: BTreeSet<String>,
}

/// A former leader's response to a request that only a leader may serve. The node's own metadata
/// named another leader both before and after that request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeposedLeaderValue {
    pub node: String,
    pub partition: String,
    /// The leader that the node named.
    pub successor: String,
    /// The successor's leader epoch.
    pub leader_epoch: i32,
    /// True if the node had already applied a metadata record that was written after the election.
    pub after_barrier: bool,
    pub accepted: bool,
}
