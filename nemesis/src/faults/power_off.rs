//! Power loss: kills the node and discards its unsynced data.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::{AwaitedCalls, CallMet, CallPattern, Cluster, FileCall, NodeName, Side};
use futures_util::future::join_all;
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::at_call::{
    CallAction, call_timeout, choose, crashed, inject_at_named, inject_at_sampled, named_side,
};
use super::restart_nodes::restart_nodes;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, Targets, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "power-off",
    heal_name: "power-on",
    sentence: "Kill the node and discard its unsynced data; during an fsync, half of the file's \
        new data survives. Healed by restarting it. A cluster that acknowledges from the page \
        cache, as Kafka does by default, may lose acknowledged writes; `--system-config \
        log.flush.interval.messages=1` makes it sync first. Needs root, to mount a file system \
        per node, and `mkfs.ext4`.",
    effects: &[Effect::Crash, Effect::UnsyncedDataLoss],
    needs: Needs::Disks,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("power-on"),
    steps: &[StepForm {
        pattern: "power-off NODES [SIDE CALL of FILE] [waiting LIMIT]",
        read: |args| {
            let moment = if args.words.is_empty() {
                PowerOffArgs::Now
            } else {
                PowerOffArgs::At(named_side(args)?, call_timeout(args)?)
            };
            if let PowerOffArgs::At((Side::During, call), _) = &moment
                && call.call != FileCall::Sync
            {
                return Err(format!("`during {}`: only a sync can be interrupted", call.call));
            }
            Ok(shared(moment))
        },
    }],
    by_schedule: Some(|sampler| {
        let nodes = sampler.nodes()?;
        let at_a_call = sampler.rng.random_bool(0.5);
        let moment =
            if at_a_call { PowerOffArgs::Sampled(sampler.rng.random()) } else { PowerOffArgs::Now };
        Ok((Targets::nodes([nodes]), shared(moment)))
    }),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

/// The timing of the power loss.
#[derive(Clone, Debug)]
pub(crate) enum PowerOffArgs {
    /// Immediately, on all targets at once.
    Now,
    /// Before, during or after each node's next matching file system call, within this time.
    At((Side, CallPattern), Duration),
    /// At a call sampled using this seed. Falls back to `Now` unless there is a single target and
    /// call interception is enabled.
    Sampled(u64),
}

impl FaultArgs for PowerOffArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(PowerOff {
            nodes: resolved.nodes(),
            moment: self.clone(),
            injected: BTreeSet::new(),
        }))
    }

    fn needs_file_calls(&self) -> bool {
        matches!(self, Self::At(..))
    }
}

struct PowerOff {
    nodes: BTreeSet<NodeName>,
    moment: PowerOffArgs,
    injected: BTreeSet<NodeName>,
}

impl PowerOff {
    /// Powers off each node at the call named by the step.
    async fn cut_at(
        &mut self,
        cluster: &Cluster,
        (side, call): &(Side, CallPattern),
        timeout: Duration,
    ) -> Outcome {
        let mut results = TargetResults::default();
        let action = CallAction::PowerOff(*side);
        let calls = &AwaitedCalls::Like(call.clone());
        let injections =
            self.nodes.iter().map(|node| inject_at_named(cluster, *node, action, calls, timeout));
        for (node, met) in self.nodes.iter().zip(join_all(injections).await) {
            // Mark the node for healing, because it may be down even if the power loss was not
            // confirmed.
            self.injected.insert(*node);
            let lost = met.map(|met| lost_at(*side, met));
            results.add(node, without_power(cluster, *node, lost).await);
        }
        Outcome::of_injection(results, false)
    }

    /// Powers off the single target at a call sampled using `seed`. Returns `None` if there are
    /// several targets, interception is disabled, or the node never makes the call.
    async fn cut_at_sampled(&mut self, cluster: &Cluster, seed: u64) -> Option<Outcome> {
        let node = self.nodes.first().copied().filter(|_| self.nodes.len() == 1)?;
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let calls = choose(cluster, node, &mut rng).ok()?;
        let (side, calls) = match (rng.random_range(0..3), calls.syncs()) {
            (0, Some(syncs)) => (Side::During, syncs),
            (1, _) => (Side::After, calls),
            _ => (Side::Before, calls),
        };
        let met =
            inject_at_sampled(cluster, node, CallAction::PowerOff(side), &calls).await.ok()?;
        self.injected.insert(node);
        let mut results = TargetResults::default();
        let lost = Ok::<_, String>(lost_at(side, met));
        results.add(&node, without_power(cluster, node, lost).await);
        Some(Outcome::of_injection(results, true))
    }
}

fn lost_at(side: Side, met: CallMet) -> Evidence {
    Evidence { at: Some(json!(crashed(side, met))), ..Evidence::default() }
}

/// Adds what a confirmed power loss has left on the disk of `node`.
async fn without_power<E>(
    cluster: &Cluster,
    node: NodeName,
    lost: Result<Evidence, E>,
) -> Result<Value, E> {
    let evidence = lost?;
    let evidence = Evidence { kept_below: cluster.kept_below(node).await, ..evidence };
    Ok(evidence.with_details(json!({ "gone": true, "unsynced": "dropped" })))
}

#[async_trait]
impl Fault for PowerOff {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_nodes(&self.nodes)
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        match std::mem::replace(&mut self.moment, PowerOffArgs::Now) {
            PowerOffArgs::Now => {}
            PowerOffArgs::At(point, timeout) => return self.cut_at(cluster, &point, timeout).await,
            PowerOffArgs::Sampled(seed) => {
                if let Some(outcome) = self.cut_at_sampled(cluster, seed).await {
                    return outcome;
                }
            }
        }
        let mut results = TargetResults::default();
        for (node, lost) in cluster.power_off(&self.nodes).await {
            if lost.is_ok() {
                self.injected.insert(node);
            }
            results.add(&node, without_power(cluster, node, lost.map(Evidence::exited)).await);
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
