//! Controlled shutdown with SIGTERM. Healed by restarting the node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::Deadline;
use cluster::{Cluster, NodeName, Signal};
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use serde_json::{Value, json};

use super::restart_nodes::restart_nodes;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults, millis};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};
use crate::fault::{Context, Fault};

/// Default time that injection waits for the shutdown. A slower one continues in the background.
const DEFAULT_STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// Time that the heal waits for the shutdown before it kills the node.
const HEAL_STOP_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "stop",
    heal_name: "start",
    sentence: "SIGTERM the node for a controlled shutdown, then SIGKILL it if that hangs. Healed \
        by restarting it.",
    effects: &[Effect::Shutdown],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::Nodes("start"),
    steps: &[
        StepForm { pattern: "stop NODES", read: |_| Ok(shared(StopArgs { waits: true })) },
        StepForm { pattern: "begin-stop NODES", read: |_| Ok(shared(StopArgs { waits: false })) },
    ],
    by_schedule: Some(|sampler| sampler.on_nodes(StopArgs { waits: true })),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

#[derive(Debug)]
pub(crate) struct StopArgs {
    /// Whether the injection waits for the nodes to exit. Otherwise the heal does.
    pub(crate) waits: bool,
}

impl FaultArgs for StopArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(Stop {
            nodes: resolved.nodes(),
            injected: BTreeSet::new(),
            signaled: BTreeMap::new(),
            waits: self.waits,
            step_timeout: None,
        }))
    }
}

struct Stop {
    nodes: BTreeSet<NodeName>,
    injected: BTreeSet<NodeName>,
    /// The process that received the signal, by node.
    signaled: BTreeMap<NodeName, i32>,
    waits: bool,
    step_timeout: Option<Duration>,
}

async fn process_of(cluster: &Cluster, node: NodeName) -> Option<i32> {
    cluster.backend().status(node).await.ok()?.pid()
}

#[async_trait]
impl Fault for Stop {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_nodes(&self.nodes)
    }

    fn configure(&mut self, context: &Context) {
        self.step_timeout = context.step_timeout;
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        for node in &self.nodes {
            self.signaled.extend(process_of(cluster, *node).await.map(|pid| (*node, pid)));
            match cluster.terminate(*node, Signal::Term).await {
                Ok(()) => drop(self.injected.insert(*node)),
                Err(error) => drop(results.problems.insert(node.to_string(), error.to_string())),
            }
        }
        if !self.waits {
            for node in &self.injected {
                results.evidence.insert(node.to_string(), json!({ "asked_to_stop": true }));
            }
            return Outcome::of_injection(results, !self.injected.is_empty());
        }
        let deadline = self
            .step_timeout
            .map_or_else(|| Deadline::for_attempt(DEFAULT_STOP_TIMEOUT), Deadline::after);
        for node in &self.injected {
            let exit = cluster.await_shutdown(*node, &deadline).await;
            let ended = exit.map(|code| shut_down(code, &deadline));
            results.add(node, ended);
        }
        Outcome::of_injection(results, !self.injected.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut forced = TargetResults::default();
        let deadline = Deadline::after(HEAL_STOP_TIMEOUT);
        for node in &self.injected {
            // The heal of another fault may have restarted the node already.
            let processes = self.signaled.get(node).zip(process_of(cluster, *node).await);
            if processes.is_some_and(|(signaled, current)| *signaled != current)
                || cluster.await_shutdown(*node, &deadline).await.is_ok()
            {
                continue;
            }
            let killed = cluster.kill(*node).await;
            let evidence = killed.map(|_| {
                json!({ "killed": format!("still running {} s after the heal started", deadline.elapsed().as_secs()) })
            });
            forced.add(&format!("{node} shutdown"), evidence);
        }
        let mut outcome = restart_nodes(cluster, &self.injected).await;
        outcome.evidence.extend(forced.evidence);
        outcome.problems.extend(forced.problems);
        outcome
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}

/// Returns the evidence of a shutdown that began with `deadline` and has just completed.
pub(super) fn shut_down(code: i32, deadline: &Deadline) -> Value {
    Evidence { took_ms: Some(millis(deadline.elapsed())), ..Evidence::exited(code) }
        .with_details(json!({ "gone": true }))
}
