//! A power loss that needs no root: kills nodes, and then damages the unsynced ends of their logs.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::{Cluster, LostTails, NodeName};
use history::Effect;
use history::fault::{Evidence, FaultTargets};

use super::kill::Kill;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::Outcome;
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "lose-tail",
    heal_name: "start",
    sentence: "Kill the node, and tear a batch near the end of each log of the `queue` topics, as a \
        power loss can. It takes the end of a rolled segment that the kernel shows as unsynced, \
        or else records above the recovery point that no flush config can \
        have synced. A log that syncs each write loses nothing. If a flush interval leaves open \
        what was synced, the log stays intact and the step fails; use `power-off` there. Healed by \
        restarting the node.",
    effects: &[Effect::Crash, Effect::UnsyncedDataLoss],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[StepForm { pattern: "lose-tail NODES", read: |_| Ok(shared(LoseTailArgs)) }],
    by_schedule: None,
    heal_fallback: HealFallback::AcceptIfHealthy,
};

#[derive(Debug)]
pub(crate) struct LoseTailArgs;

impl FaultArgs for LoseTailArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(LoseTail(Kill::of(resolved.nodes()))))
    }
}

struct LoseTail(Kill);

#[async_trait]
impl Fault for LoseTail {
    fn targets(&self) -> FaultTargets {
        self.0.targets()
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = self.0.kill(cluster).await;
        for node in &self.0.injected {
            match (cluster.lose_tails(*node).await, results.evidence.get_mut(&node.to_string())) {
                (Ok(LostTails { lost_from, undetermined }), Some(of_kill)) => {
                    let torn = Evidence { lost_from: Some(lost_from), ..Evidence::default() };
                    *of_kill = torn.with_details(of_kill.take());
                    if let Some(partition) = undetermined.first() {
                        let problem = format!(
                            "a flush interval may have synced any record of {partition}, so it \
                             was not torn; use power-off"
                        );
                        results.problems.insert(node.to_string(), problem);
                    }
                }
                (Ok(_), None) => {}
                (Err(error), _) => {
                    drop(results.problems.insert(node.to_string(), error.to_string()));
                }
            }
        }
        Outcome::of_injection(results, !self.0.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        self.0.heal(cluster).await
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        self.0.injected()
    }
}
