//! Disk replacement: the node restarts with no data.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::{Cluster, NodeName, Role};
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use serde_json::json;

use super::restart_nodes::restart_nodes;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, Targets, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

/// Time for a killed broker to be fenced, with Kafka's default session timeout of 9 s.
const FENCING_TIMEOUT: Duration = Duration::from_secs(12);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "replace-disk",
    heal_name: "start",
    sentence: "Kill a broker that is not a controller and erase its disk. Healed by restarting \
        it. A schedule erases the disk only once the broker is fenced and each of its partitions \
        has another leader and an ISR without it, and keeps the disk if that takes more than 12 \
        s. The step erases it immediately. Needs dedicated `--controllers`.",
    effects: &[Effect::Crash, Effect::DiskLoss],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[StepForm {
        pattern: "replace-disk NODES",
        read: |_| Ok(shared(ReplaceDiskArgs { drains: false })),
    }],
    by_schedule: Some(|sampler| {
        let (nodes, situation) = (sampler.nodes()?, sampler.situation);
        let brokers = nodes.into_iter().filter(|it| situation.nodes.get(it) == Some(&Role::Broker));
        Ok((Targets::nodes([brokers.take(1).collect()]), shared(ReplaceDiskArgs { drains: true })))
    }),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

#[derive(Debug)]
pub(crate) struct ReplaceDiskArgs {
    /// Whether to erase a disk only if that cannot lose a committed record.
    pub(crate) drains: bool,
}

impl FaultArgs for ReplaceDiskArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(ReplaceDisk {
            nodes: resolved.nodes(),
            drains: self.drains,
            injected: BTreeSet::new(),
        }))
    }
}

/// Empties the disks of `nodes`.
struct ReplaceDisk {
    nodes: BTreeSet<NodeName>,
    drains: bool,
    injected: BTreeSet<NodeName>,
}

/// Kills a broker and waits until no partition depends on its disk.
async fn drain(cluster: &Cluster, node: NodeName) -> Result<(), String> {
    cluster.kill(node).await.map_err(|error| error.to_string())?;
    cluster.await_out_of_sync(node, FENCING_TIMEOUT).await?;
    match cluster.backend().status(node).await {
        Ok(status) if !status.is_alive() => Ok(()),
        _ => Err("a rolling restart has started the broker again".to_owned()),
    }
}

#[async_trait]
impl Fault for ReplaceDisk {
    fn targets(&self) -> FaultTargets {
        FaultTargets { drains: Some(self.drains), ..FaultTargets::of_nodes(&self.nodes) }
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let (mut results, mut kept) = (TargetResults::default(), Vec::new());
        for node in &self.nodes {
            // Mark the node for healing, because it may be killed even if the replacement fails.
            self.injected.insert(*node);
            if self.drains
                && let Err(reason) = drain(cluster, *node).await
            {
                results.problems.insert(node.to_string(), format!("its disk was kept: {reason}"));
                kept.push(node.to_string());
                continue;
            }
            results.add(node, cluster.replace_disk(*node).await);
        }
        let mut outcome = Outcome::of_injection(results, !self.injected.is_empty());
        // Added last, because a kept disk must not make the fault count as installed.
        let evidence = json!(Evidence { disk_kept: true, ..Evidence::default() });
        outcome.evidence.extend(kept.into_iter().map(|node| (node, evidence.clone())));
        outcome
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        restart_nodes(cluster, &self.injected).await
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}
