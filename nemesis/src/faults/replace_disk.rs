//! Disk replacement: the node restarts with no data.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::{Cluster, NodeName};
use history::Effect;
use serde_json::{Value, json};

use super::restart_nodes::restart_nodes;
use crate::fault::Fault;
use crate::form::{StepForm, constructor};
use crate::outcome::{Outcome, TargetResults};
use crate::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "replace-disk",
    heal_name: "start",
    sentence: "Kill a broker that is not a controller and erase its disk (scenarios only). \
        Healed by restarting it.",
    effects: &[Effect::Crash, Effect::DiskLoss],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes,
    steps: &[StepForm {
        pattern: "replace-disk NODES",
        read: |_| {
            constructor(|step| ReplaceDisk { nodes: step.nodes(), injected: BTreeSet::new() })
        },
    }],
    by_schedule: None,
    heal_fallback: HealFallback::AcceptIfHealthy,
};

/// Empties the disks of `nodes`.
struct ReplaceDisk {
    nodes: BTreeSet<NodeName>,
    injected: BTreeSet<NodeName>,
}

#[async_trait]
impl Fault for ReplaceDisk {
    fn victims(&self) -> Value {
        json!({ "nodes": self.nodes })
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            // Mark the node for healing, because it may be killed even if the replacement fails.
            self.injected.insert(*node);
            results.add(node, cluster.replace_disk(*node).await);
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        restart_nodes(cluster, &self.injected).await
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}
