//! Pauses nodes (SIGSTOP). Healed by resuming them (SIGCONT).

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use cluster::{BackendError, Cluster, NodeName, Status};
use futures_util::future::join_all;
use history::Effect;
use history::fault::FaultTargets;
use serde_json::json;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, Targets, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{
    FaultSpec, HealFallback, HealedBy, Needs, SampleResult, Sampler, Victims,
};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "pause",
    heal_name: "resume",
    sentence: "SIGSTOP every process of the node; its connections stay open. Healed by SIGCONT.",
    effects: &[Effect::Pause],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("resume"),
    steps: &[StepForm { pattern: "pause NODES", read: |_| Ok(shared(PauseArgs)) }],
    by_schedule: Some(sample),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

/// Omits the nodes that are already down or paused, which a target such as `followers` includes.
fn sample(sampler: &mut Sampler<'_>) -> SampleResult {
    let mut nodes = sampler.nodes()?;
    nodes.retain(|node| node.is_auxiliary() || sampler.situation.alive.contains(node));
    Ok((Targets::nodes([nodes]), shared(PauseArgs)))
}

#[derive(Debug)]
pub(crate) struct PauseArgs;

impl FaultArgs for PauseArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Pause { nodes: resolved.nodes(), injected: BTreeSet::new() }))
    }
}

/// Freezes the processes of `nodes`.
struct Pause {
    nodes: BTreeSet<NodeName>,
    injected: BTreeSet<NodeName>,
}

#[async_trait]
impl Fault for Pause {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_nodes(&self.nodes)
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        if self.nodes.is_empty() {
            return Outcome::skipped("the target has no running node");
        }
        let mut results = TargetResults::default();
        let pauses = self.nodes.iter().map(|node| async { (*node, pause(cluster, *node).await) });
        for (node, paused) in join_all(pauses).await {
            // A partial or unconfirmed pause must still be healed.
            if !matches!(paused, Err(BackendError::State { .. })) {
                self.injected.insert(node);
            }
            results.add(&node, paused.map(|()| json!({ "frozen": true })));
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.injected {
            let evidence = match cluster.backend().status(*node).await {
                Ok(Status::Paused { .. }) => {
                    cluster.backend().resume(*node).await.map(|()| json!({ "runs": true }))
                }
                // Resume a running node too, since it may be partly paused. This may fail
                // harmlessly if it has since been killed and restarted.
                Ok(Status::Running { .. }) => {
                    let thawed = cluster.backend().resume(*node).await;
                    Ok(json!({ "runs": true, "was not frozen as a whole": thawed.is_ok() }))
                }
                Ok(status) => Ok(json!({ "not frozen any more": format!("{status:?}") })),
                Err(error) => Err(error),
            };
            results.add(node, evidence);
        }
        Outcome::of_heal(results)
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}

/// Pauses a node. Fails if another fault has paused it, since that fault decides when it resumes.
async fn pause(cluster: &Cluster, node: NodeName) -> Result<(), BackendError> {
    if let Status::Paused { .. } = cluster.backend().status(node).await? {
        return Err(BackendError::State {
            node,
            action: "pause",
            reason: "another fault has already paused it".into(),
        });
    }
    cluster.backend().pause(node).await
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::nodes::situation::{Leadership, Situation};
    use crate::nodes::target::NodeTarget;

    #[test]
    fn scheduled_pause_omits_a_follower_that_is_down() {
        let [n1, n2, n3] = [1, 2, 3].map(NodeName::new);
        let leadership = Leadership { leader: Some(n1), replicas: vec![n1, n2, n3] };
        let (alive, keys) = ([n1, n3].into(), [("t-0".into(), leadership)].into());
        let target = NodeTarget::Followers(None);
        let sampler = Sampler {
            target: Some(&target).into(),
            shape: None,
            situation: &Situation { alive, keys, ..Situation::default() },
            has_transactions: false,
            rng: &mut ChaCha8Rng::seed_from_u64(0),
        };
        assert_eq!(sampler.build(&FAULT, 1).unwrap().targets(), FaultTargets::of_nodes([n3]));
    }
}
