//! Erases the disk of a controller that remains a voter of the metadata quorum.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::reformat_controller;
use cluster::{Cluster, NodeName};
use history::Effect;
use history::fault::FaultTargets;

use super::restart_nodes::restart_nodes;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "reformat-controller",
    heal_name: "start",
    sentence: "Kill a controller, erase its disk and format it as for its first start, so that it \
        remains a voter without its vote and metadata log. A combined node also loses its \
        replicas. Healed by restarting it. Kafka tolerates this only if a majority of the \
        controllers still has all committed metadata.",
    effects: &[Effect::Crash, Effect::DiskLoss],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[StepForm { pattern: "reformat-controller NODES", read: |_| Ok(shared(ReformatArgs)) }],
    by_schedule: None,
    heal_fallback: HealFallback::AcceptIfHealthy,
};

#[derive(Debug)]
pub(crate) struct ReformatArgs;

impl FaultArgs for ReformatArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Reformat { nodes: resolved.nodes(), injected: BTreeSet::new() }))
    }
}

struct Reformat {
    nodes: BTreeSet<NodeName>,
    injected: BTreeSet<NodeName>,
}

#[async_trait]
impl Fault for Reformat {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_nodes(&self.nodes)
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            // A controller needs the heal even after an error, because it may have been killed.
            if cluster.spec(*node).is_ok_and(|spec| spec.role.is_controller()) {
                self.injected.insert(*node);
            }
            results.add(node, reformat_controller(cluster, *node).await);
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
