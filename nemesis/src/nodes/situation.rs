//! The state of the cluster at the moment a fault is injected.

use std::collections::{BTreeMap, BTreeSet};

use cluster::probe::View;
use cluster::{NodeName, NodeSpec, Role};
use history::Key;
use serde::Serialize;

/// A partition's leader and replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Leadership {
    /// None while there is no leader.
    pub leader: Option<NodeName>,
    /// Every replica, the leader included, the preferred one first.
    pub replicas: Vec<NodeName>,
}

/// A best-effort snapshot of cluster state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Situation {
    pub nodes: BTreeMap<NodeName, Role>,
    /// Nodes that are running and not paused, and so can be targeted by another fault.
    pub alive: BTreeSet<NodeName>,
    /// The active controller, if known.
    pub controller: Option<NodeName>,
    /// The run's partitions.
    pub keys: BTreeMap<Key, Leadership>,
}

impl Situation {
    /// Describes `nodes` as `view` shows them, assuming that all are running.
    pub(crate) fn new(nodes: &[NodeSpec], view: View) -> Self {
        let keys = view.keys.into_iter();
        let keys =
            keys.map(|(key, it)| (key, Leadership { leader: it.leader, replicas: it.replicas }));
        Self {
            nodes: nodes.iter().map(|node| (node.name, node.role)).collect(),
            alive: nodes.iter().map(|node| node.name).collect(),
            controller: view.controller,
            keys: keys.collect(),
        }
    }

    /// Returns the nodes with the broker role.
    pub(crate) fn brokers(&self) -> Vec<NodeName> {
        self.nodes.iter().filter(|(_, role)| role.is_broker()).map(|(name, _)| *name).collect()
    }

    /// Returns the voters of the metadata quorum.
    pub(crate) fn controllers(&self) -> Vec<NodeName> {
        self.nodes.iter().filter(|(_, role)| role.is_controller()).map(|(name, _)| *name).collect()
    }
}
