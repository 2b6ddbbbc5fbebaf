//! Rolling restart: each node is stopped with SIGTERM, restarted, and given time to rejoin its
//! ISRs.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::Deadline;
use cluster::probe::View;
use cluster::{Cluster, NodeName, Release, Signal};
use history::Effect;
use history::fault::{Evidence, FaultTargets};
use history::wait::Expectation;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::restart_nodes::start_if_down;
use super::stop::shut_down;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, shared};
use crate::fault::form::StepForm;
use crate::fault::outcome::{Outcome, TargetResults, millis};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};
use crate::fault::{Context, Fault};

/// Time after which a shutdown is considered hung and the process is killed.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// Time to wait for the first node to exit before the schedule continues.
const FIRST_EXIT_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "restart",
    heal_name: "restarted",
    sentence: "Perform a rolling restart with SIGTERM, waiting for each node to rejoin its ISRs. \
        Healed by finishing the current node's restart. A shutdown that hangs for a minute \
        without another fault is a `stuck-shutdown`. Each node has `--recovery-limit` to rejoin \
        its ISRs; after that the anomaly is `stuck-replica` or `leaderless`.",
    effects: &[Effect::RollingRestart],
    needs: Needs::Nothing,
    victims: Victims::Target,
    healed_by: HealedBy::NoStep,
    steps: &[StepForm {
        pattern: "restart NODES",
        read: |_| Ok(shared(RestartArgs { waits: true, release: None })),
    }],
    by_schedule: Some(|sampler| sampler.on_nodes(RestartArgs { waits: false, release: None })),
    heal_fallback: HealFallback::AcceptIfHealthy,
};

#[derive(Debug)]
pub(crate) struct RestartArgs {
    /// Whether the injection waits until all nodes have been restarted. Otherwise the restart runs
    /// in the background until it finishes or is healed.
    pub(crate) waits: bool,
    /// The release that the nodes restart with, if it changes.
    pub(crate) release: Option<Release>,
}

impl FaultArgs for RestartArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        let Self { waits, release } = *self;
        Ok(Box::new(Restart { nodes: resolved.nodes(), waits, release, roll: None, context: None }))
    }
}

/// Restarts `nodes`, one after the other.
struct Restart {
    nodes: BTreeSet<NodeName>,
    waits: bool,
    release: Option<Release>,
    roll: Option<Roll>,
    context: Option<Context>,
}

/// A rolling restart running in the background.
struct Roll {
    keep_going: Arc<AtomicBool>,
    /// The background task, or `None` once it has been joined.
    work: Option<JoinHandle<TargetResults>>,
    results: TargetResults,
}

impl Drop for Roll {
    fn drop(&mut self) {
        if let Some(work) = &self.work {
            work.abort();
        }
    }
}

#[async_trait]
impl Fault for Restart {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_nodes(&self.nodes)
    }

    fn configure(&mut self, context: &Context) {
        self.context = Some(context.clone());
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let Some(context) = self.context.clone() else {
            return Outcome::skipped("the rolling restart was not configured");
        };
        if self.waits {
            let results =
                roll(cluster, &context, (&self.nodes, self.release), &AtomicBool::new(true), None)
                    .await;
            return Outcome::of_injection(results, true);
        }
        // An upgrade has its own track, so its wait delays no other fault.
        let timeout = self.release.and(context.step_timeout).unwrap_or(FIRST_EXIT_TIMEOUT);
        let keep_going = Arc::new(AtomicBool::new(true));
        let (first, ended) = oneshot::channel();
        let work = tokio::spawn({
            let (cluster, nodes) = (Arc::clone(cluster), self.nodes.clone());
            let (keep_going, release) = (Arc::clone(&keep_going), self.release);
            async move { roll(&cluster, &context, (&nodes, release), &keep_going, Some(first)).await }
        });
        self.roll = Some(Roll { keep_going, work: Some(work), results: TargetResults::default() });
        let mut results = TargetResults::default();
        match Deadline::for_attempt(timeout).run(ended).await {
            Ok(Ok((node, down))) => drop(results.evidence.insert(node.to_string(), down)),
            // The sender was dropped: the task finished without stopping any node.
            Ok(Err(_)) => {
                let done = self.end().await;
                return Outcome::of_injection(done, false);
            }
            Err(_) => {
                let waited = format!("no node had stopped after {} s", timeout.as_secs());
                results.problems.insert("first".to_owned(), waited);
            }
        }
        Outcome::of_injection(results, true)
    }

    async fn completion(&mut self) {
        let Some(roll) = &mut self.roll else { return };
        let Some(work) = &mut roll.work else { return };
        match work.await {
            Ok(results) => roll.results = results,
            Err(error) => drop(roll.results.problems.insert("all".to_owned(), error.to_string())),
        }
        roll.work = None;
    }

    async fn heal(&mut self, _: &Arc<Cluster>) -> Outcome {
        Outcome::of_heal(self.end().await)
    }
}

impl Restart {
    /// Waits for the current node's restart and skips the remaining nodes.
    async fn end(&mut self) -> TargetResults {
        if let Some(roll) = &self.roll {
            roll.keep_going.store(false, Ordering::Relaxed);
        }
        self.completion().await;
        self.roll.take().map_or_default(|mut roll| std::mem::take(&mut roll.results))
    }
}

/// Restarts `nodes` in order and returns the result for each. Notifies `first` when the first node
/// is down.
async fn roll(
    cluster: &Cluster,
    context: &Context,
    (nodes, release): (&BTreeSet<NodeName>, Option<Release>),
    keep_going: &AtomicBool,
    mut first: Option<oneshot::Sender<(NodeName, Value)>>,
) -> TargetResults {
    let mut results = TargetResults::default();
    for node in nodes {
        if !keep_going.load(Ordering::Relaxed) {
            break;
        }
        // Install first, because another fault's heal may be the one that starts the node.
        if let Some(Err(error)) = release.map(|release| cluster.install(*node, release)) {
            results.problems.insert(node.to_string(), error.to_string());
            continue;
        }
        let mut evidence = match bring_down(cluster, *node).await {
            Ok(down) => down,
            Err(error) => {
                results.problems.insert(node.to_string(), error);
                continue;
            }
        };
        if release.is_some() {
            evidence["version"] = json!(cluster.system_of(*node).version());
        }
        if let Some(first) = first.take() {
            // Ignore a send error: the receiver is dropped if `inject` has timed out.
            let _ = first.send((*node, evidence.clone()));
        }
        if let Err(error) = start_if_down(cluster, *node).await {
            results.problems.insert(node.to_string(), error.to_string());
            continue;
        }
        evidence["back_ms"] = json!(await_rejoin(cluster, context, *node, keep_going).await);
        results.evidence.insert(node.to_string(), evidence);
    }
    results
}

/// Sends SIGTERM and waits for the process to exit. Kills it if it hangs.
async fn bring_down(cluster: &Cluster, node: NodeName) -> Result<Value, String> {
    let words = |error: cluster::BackendError| error.to_string();
    cluster.backend().signal(node, Signal::Term).await.map_err(words)?;
    let deadline = Deadline::after(SHUTDOWN_TIMEOUT);
    let error = match cluster.await_shutdown(node, &deadline).await {
        Ok(code) => return Ok(shut_down(code, &deadline)),
        Err(error) => error,
    };
    let (expiry, hung_ms) = (deadline.expiry(), millis(deadline.elapsed()));
    cluster.kill(node).await.map_err(words)?;
    Ok(match expiry {
        Some(expiry) => {
            Evidence { hung_ms: Some(hung_ms), expiry: Some(expiry), ..Evidence::default() }
                .with_details(json!({ "gone": true, "killed": true }))
        }
        // The backend failed before the deadline expired, so record its error instead of a hung
        // shutdown.
        None => json!({ "gone": true, "killed": true, "error": error.to_string() }),
    })
}

/// Waits for the node to rejoin its ISRs, and returns the time taken in ms if it did. Records the
/// result in the history now, because restarting the next node may hide a stuck partition by making
/// it recover.
async fn await_rejoin(
    cluster: &Cluster,
    context: &Context,
    node: NodeName,
    keep_going: &AtomicBool,
) -> Option<u64> {
    if !keep_going.load(Ordering::Relaxed) {
        return None;
    }
    let rejoined = AtomicBool::new(false);
    let wait = cluster.watch_recovery(context.recovery_timeout, |view, _| {
        rejoined.store(is_back(view, node), Ordering::Relaxed);
        rejoined.load(Ordering::Relaxed) || !keep_going.load(Ordering::Relaxed)
    });
    let wait = wait.await;
    let expectation = Expectation::Rejoined(node.to_string());
    context.recorder.record(wait.event("recovery.rolling-restart", expectation));
    rejoined.into_inner().then_some(wait.timing.waited_ms)
}

fn is_back(view: &View, node: NodeName) -> bool {
    let responding = view.answers.get(&node).is_none_or(Result::is_ok);
    let in_sync = |seen: &cluster::probe::PartitionView| {
        !seen.replicas.contains(&node) || (seen.leader.is_some() && seen.isr.contains(&node))
    };
    responding && view.keys.values().all(in_sync)
}
