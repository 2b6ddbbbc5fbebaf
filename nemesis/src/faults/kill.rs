//! Kills nodes with SIGKILL. Healed by restarting them.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::deadline::hard_limit;
use cluster::{Cluster, NodeName, Signal};
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use serde_json::json;

use super::restart_nodes::restart_nodes;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "kill",
    heal_name: "start",
    sentence: "SIGKILL the node; its disk and page cache are preserved. Healed by restarting it.",
    effects: &[Effect::Crash],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[StepForm { pattern: "kill NODES", read: |_| Ok(shared(KillArgs)) }],
    by_schedule: Some(|sampler| sampler.on_nodes(KillArgs)),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

#[derive(Debug)]
pub(crate) struct KillArgs;

impl FaultArgs for KillArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Kill::of(resolved.nodes())))
    }
}

pub(super) struct Kill {
    nodes: BTreeSet<NodeName>,
    pub(super) injected: BTreeSet<NodeName>,
}

impl Kill {
    pub(super) const fn of(nodes: BTreeSet<NodeName>) -> Self {
        Self { nodes, injected: BTreeSet::new() }
    }

    pub(super) async fn kill(&mut self, cluster: &Cluster) -> TargetResults {
        let mut results = TargetResults::default();
        // Signal all nodes before waiting, so that none can react to another's failure.
        for node in &self.nodes {
            match cluster.terminate(*node, Signal::Kill).await {
                Ok(()) => drop(self.injected.insert(*node)),
                Err(error) => drop(results.problems.insert(node.to_string(), error.to_string())),
            }
        }
        for node in &self.injected {
            let gone = cluster.backend().wait_exit(*node, hard_limit(cluster::KILL_TIMEOUT)).await;
            let evidence = |code| Evidence::exited(code).with_details(json!({ "gone": true }));
            results.add(node, gone.map(evidence));
        }
        results
    }
}

#[async_trait]
impl Fault for Kill {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_nodes(&self.nodes)
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let results = self.kill(cluster).await;
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        restart_nodes(cluster, &self.injected).await
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}
