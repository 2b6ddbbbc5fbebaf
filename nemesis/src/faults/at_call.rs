//! Fault injection at a specific file system call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::hard_limit;
use cluster::{
    AtCall, AwaitedCalls, BackendError, CallMet, CallPattern, CallSeen, Cluster, Crashed, FileCall,
    FileError, NodeName, Side, Status,
};
use futures_util::future::join_all;
use history::fault::{Evidence, FaultTargets};
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::restart_nodes::restart_after_io_errors;
use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, SharedArgs, shared};
use crate::fault::form::Matches;
use crate::fault::outcome::{Outcome, TargetResults, millis};

/// Time allowed for a running node to make a randomly chosen call.
const RUNNING_CALL_TIMEOUT: Duration = Duration::from_millis(1500);
/// Time allowed for a restarting node to make a randomly chosen call.
const STARTUP_CALL_TIMEOUT: Duration = Duration::from_secs(4);
/// Time allowed for a node to make the call that a step names.
const NAMED_CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of startup calls to let through before a second crash.
const MAX_STARTUP_CALLS: u32 = 512;
/// Time allowed for a node to exit in response to a failed call.
const EXIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The action to take at the intercepted call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallAction {
    /// Kill the node before or after the call.
    Kill(Side),
    /// Kill the node and discard its unsynced data.
    PowerOff(Side),
    /// Return this error instead of executing the call.
    Fail(FileError),
    /// Delay the call, and wait for the delay to end.
    Delay(Duration),
    /// Delay the call, and return as soon as the delay starts. Healing waits for it to end.
    BeginDelay(Duration),
}

impl CallAction {
    /// Applies the action to the first of `calls` made within `deadline`, and returns that call.
    async fn at(
        self,
        cluster: &Cluster,
        node: NodeName,
        calls: &AwaitedCalls,
        deadline: Duration,
    ) -> Result<CallMet, BackendError> {
        let then = match self {
            Self::Kill(side) => AtCall::Kill(side),
            Self::PowerOff(side) => {
                return cluster.power_off_at(node, (side, calls), deadline).await;
            }
            Self::Fail(error) => AtCall::Fail(error),
            Self::Delay(delay) => AtCall::Delay(delay),
            Self::BeginDelay(delay) => AtCall::BeginDelay(delay),
        };
        cluster.backend().at_file_call(node, calls, then, deadline).await
    }

    /// Like [`Self::at`], but also starts the node, which must be down.
    async fn while_starting(
        self,
        cluster: &Cluster,
        node: NodeName,
        calls: &AwaitedCalls,
        deadline: Duration,
    ) -> Result<CallMet, BackendError> {
        let action = self.at(cluster, node, calls, deadline);
        let (met, _started) = tokio::join!(action, cluster.start(node));
        met
    }
}

/// Parses a step's `CALL of FILE` arguments, such as `rename of *checkpoint`.
pub(super) fn named(call: &str, file: &str) -> Result<CallPattern, String> {
    Ok(CallPattern { call: call.parse()?, file: file.to_owned() })
}

/// Parses a step's `SIDE CALL of FILE` arguments, such as `before rename of *checkpoint`.
pub(super) fn named_side(args: &Matches) -> Result<(Side, CallPattern), String> {
    Ok((args.word(0).parse()?, named(args.word(1), args.word(2))?))
}

/// Parses a step's `waiting LIMIT` clause: the time allowed for the node to make the call.
pub(super) fn call_timeout(args: &Matches) -> Result<Duration, String> {
    args.named("LIMIT").map_or(Ok(NAMED_CALL_TIMEOUT), |text| {
        humantime::parse_duration(text)
            .map_err(|_| format!("expected a duration such as 5s, got `{text}`"))
    })
}

#[derive(Clone, Debug)]
pub(crate) enum AtCallArgs {
    /// The action applies to the first matching call within the timeout.
    Named { call: CallPattern, action: CallAction, timeout: Duration },
    /// Each node's call is sampled from those that it has made before, and its action by this
    /// function.
    Sampled(fn(&mut ChaCha8Rng) -> CallAction),
}

impl AtCallArgs {
    /// Completes the arguments of a step with its optional timeout.
    pub(super) fn read(
        args: &Matches,
        call: CallPattern,
        action: CallAction,
    ) -> Result<SharedArgs, String> {
        Ok(shared(Self::Named { call, action, timeout: call_timeout(args)? }))
    }

    const fn named_timeout(&self) -> Option<Duration> {
        if let Self::Named { timeout, .. } = self { Some(*timeout) } else { None }
    }
}

impl FaultArgs for AtCallArgs {
    fn build(&self, resolved: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(AtCalls {
            nodes: resolved.nodes(),
            args: self.clone(),
            rng: ChaCha8Rng::seed_from_u64(resolved.seed),
            injected: BTreeSet::new(),
            failed: BTreeSet::new(),
            all_done: None,
        }))
    }
}

/// A fault that intercepts one file system call on each target node.
struct AtCalls {
    nodes: BTreeSet<NodeName>,
    args: AtCallArgs,
    rng: ChaCha8Rng,
    injected: BTreeSet<NodeName>,
    /// The nodes on which a call may have failed.
    failed: BTreeSet<NodeName>,
    /// Time by which all delayed calls have been released.
    all_done: Option<Instant>,
}

impl AtCalls {
    fn choose(
        &mut self,
        cluster: &Cluster,
        node: NodeName,
    ) -> Result<(AwaitedCalls, CallAction), BackendError> {
        match &self.args {
            AtCallArgs::Named { call, action, .. } => {
                Ok((AwaitedCalls::Like(call.clone()), *action))
            }
            AtCallArgs::Sampled(sample_action) => {
                let action = sample_action(&mut self.rng);
                Ok((choose(cluster, node, &mut self.rng)?, action))
            }
        }
    }

    /// Randomly decides whether a killed node crashes again during startup, and after how many
    /// calls. This reaches calls made only in crash recovery. Most of those come early, so small
    /// counts are favored.
    fn sample_second_crash(&mut self) -> Option<AwaitedCalls> {
        let is_chosen = matches!(self.args, AtCallArgs::Sampled(_)) && self.rng.random_ratio(1, 3);
        let most = MAX_STARTUP_CALLS >> self.rng.random_range(0..=MAX_STARTUP_CALLS.ilog2());
        is_chosen.then(|| AwaitedCalls::After(self.rng.random_range(0..u64::from(most))))
    }
}

#[async_trait]
impl Fault for AtCalls {
    fn targets(&self) -> FaultTargets {
        FaultTargets::of_nodes(&self.nodes)
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        let mut actions = Vec::new();
        for node in self.nodes.clone() {
            match self.choose(cluster, node) {
                Ok(action) => actions.push((node, action, self.sample_second_crash())),
                Err(error) => drop(results.problems.insert(node.to_string(), error.to_string())),
            }
        }
        let timeout = self.args.named_timeout();
        let named = timeout.is_some();
        let injections = actions.iter().map(|(node, action, second)| {
            inject_and_verify(cluster, *node, action, second.as_ref(), timeout)
        });
        for ((node, (_, action), _), seen) in actions.iter().zip(join_all(injections).await) {
            // Mark the node for healing even if the injection failed, because it may have exited or
            // may exit later.
            self.injected.insert(*node);
            self.failed.extend(matches!(action, CallAction::Fail(_)).then_some(*node));
            results.add(node, seen);
        }
        if let AtCallArgs::Named { action: CallAction::BeginDelay(delay), .. } = self.args {
            self.all_done = Some(Instant::now() + delay);
        }
        // If the call was sampled, a failed injection is indeterminate rather than skipped, because
        // a node that never made the call was still killed in the attempt.
        Outcome::of_injection(results, !named && !actions.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        if let Some(all_done) = self.all_done
            && is_any_alive(cluster, &self.injected).await
        {
            sleep_until(all_done).await;
        }
        restart_after_io_errors(cluster, &self.injected, &self.failed).await
    }

    fn injected(&mut self) -> Option<&mut BTreeSet<NodeName>> {
        Some(&mut self.injected)
    }
}

/// Returns true if any of `nodes` is alive and so could still have a delayed call.
async fn is_any_alive(cluster: &Cluster, nodes: &BTreeSet<NodeName>) -> bool {
    let statuses = join_all(nodes.iter().map(|node| cluster.backend().status(*node))).await;
    statuses.iter().any(|status| status.as_ref().is_ok_and(Status::is_alive))
}

/// Injects the fault and returns evidence of how the node reacted.
async fn inject_and_verify(
    cluster: &Cluster,
    node: NodeName,
    (calls, action): &(AwaitedCalls, CallAction),
    second: Option<&AwaitedCalls>,
    named_timeout: Option<Duration>,
) -> Result<Value, BackendError> {
    let met = if let Some(timeout) = named_timeout {
        inject_at_named(cluster, node, *action, calls, timeout).await?
    } else {
        inject_at_sampled(cluster, node, *action, calls).await?
    };
    let backend = cluster.backend();
    Ok(match action {
        CallAction::Kill(side) | CallAction::PowerOff(side) => {
            let code = backend.wait_exit(node, hard_limit(cluster::KILL_TIMEOUT)).await?;
            let at = Some(json!(crashed(*side, met)));
            let mut evidence = Evidence { at, ..Evidence::exited(code) };
            if let Some(calls) = second
                && let Some(again) = kill_while_starting(cluster, node, *side, calls).await?
            {
                evidence.and_at = Some(json!(again));
            }
            evidence.with_details(json!({ "gone": true }))
        }
        CallAction::Fail(error) => {
            let code = backend.wait_exit(node, EXIT_TIMEOUT).await.ok();
            Evidence { at: Some(json!(met)), ..Evidence::default() }
                .with_details(json!({ "error": error, "ended_with_code": code }))
        }
        CallAction::Delay(delay) | CallAction::BeginDelay(delay) => {
            let (at, late_ms) = (Some(json!(met)), Some(millis(*delay)));
            json!(Evidence { at, late_ms, ..Evidence::default() })
        }
    })
}

/// Restarts a crashed node and kills it again at one of `calls`. Returns the crash point, or `None`
/// if the node did not reach it and was killed anyway.
async fn kill_while_starting(
    cluster: &Cluster,
    node: NodeName,
    side: Side,
    calls: &AwaitedCalls,
) -> Result<Option<Crashed>, BackendError> {
    match CallAction::Kill(side).while_starting(cluster, node, calls, STARTUP_CALL_TIMEOUT).await {
        Ok(met) => {
            cluster.backend().wait_exit(node, hard_limit(cluster::KILL_TIMEOUT)).await?;
            Ok(Some(crashed(side, met)))
        }
        Err(_) => cluster.kill(node).await.map(|_| None),
    }
}

/// Samples calls to intercept from those that `node` has made before.
pub(super) fn choose(
    cluster: &Cluster,
    node: NodeName,
    rng: &mut ChaCha8Rng,
) -> Result<AwaitedCalls, BackendError> {
    let backend = cluster.backend();
    let seen = backend.file_calls_seen(node)?;
    if seen.is_empty() {
        return Err(BackendError::State {
            node,
            action: "choose a file system call",
            reason: "the node has not made any yet".to_owned(),
        });
    }
    let all = cluster.nodes().iter().flat_map(|other| backend.file_calls_seen(other.name));
    Ok(AwaitedCalls::OfKinds(least_injected(seen, all.flatten(), rng)))
}

/// Selects the kinds of call in `seen` with the fewest injections across `all` nodes. The number
/// selected is random: half of `seen`, a quarter, and so on down to one kind.
///
/// The first matching call triggers the fault, so large selections trigger quickly on frequent
/// calls, while small ones cover rare calls.
fn least_injected(
    mut seen: Vec<CallSeen>,
    all: impl Iterator<Item = CallSeen>,
    rng: &mut ChaCha8Rng,
) -> BTreeSet<(FileCall, String)> {
    let mut injections = BTreeMap::new();
    for CallSeen { call, file, struck: times, .. } in all {
        *injections.entry((call, file)).or_insert(0) += times;
    }
    seen.shuffle(rng);
    seen.sort_by_cached_key(|kind| injections.get(&(kind.call, kind.file.clone())).copied());
    let halvings = rng.random_range(1..=seen.len().ilog2().max(1));
    seen.truncate((seen.len() >> halvings).max(1));
    seen.into_iter().map(|kind| (kind.call, kind.file)).collect()
}

/// Injects at a call named by a step, and returns the matching call. A node that is down is
/// started, and is killed again if it does not make the call.
pub(super) async fn inject_at_named(
    cluster: &Cluster,
    node: NodeName,
    action: CallAction,
    calls: &AwaitedCalls,
    timeout: Duration,
) -> Result<CallMet, BackendError> {
    let is_down = matches!(cluster.backend().status(node).await?, Status::Exited { .. });
    if !is_down {
        return action.at(cluster, node, calls, timeout).await;
    }
    let met = action.while_starting(cluster, node, calls, timeout).await;
    if met.is_err() {
        // Ignore an error: the node may already have exited.
        let _ended = cluster.kill(node).await;
    }
    met
}

/// Injects at the first of the sampled `calls`, and returns it. If the running node makes none of
/// them, it is killed and restarted: many calls occur only at startup, and recovery is where the
/// worst bugs tend to be.
pub(super) async fn inject_at_sampled(
    cluster: &Cluster,
    node: NodeName,
    action: CallAction,
    calls: &AwaitedCalls,
) -> Result<CallMet, BackendError> {
    if let Ok(met) = action.at(cluster, node, calls, RUNNING_CALL_TIMEOUT).await {
        return Ok(met);
    }
    cluster.kill(node).await?;
    action.while_starting(cluster, node, calls, STARTUP_CALL_TIMEOUT).await
}

/// Builds the crash point recorded in the history.
pub(super) fn crashed(side: Side, CallMet { call, path }: CallMet) -> Crashed {
    Crashed { side, call, path }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(file: &str, injections: u64) -> CallSeen {
        CallSeen { call: FileCall::Sync, file: file.to_owned(), times: 9, struck: injections }
    }

    #[test]
    fn sampling_prefers_calls_with_fewest_injections() {
        let of_node = ["*.log", "*.index", "checkpoint", "*.snapshot"]
            .into_iter()
            .zip([0, 0, 1, 3])
            .map(|(file, injections)| seen(file, injections));
        let of_node: Vec<_> = of_node.collect();
        let others = [seen("*.log", 2), seen("*.swap", 0)];
        let of = |files: &[&str]| -> BTreeSet<_> {
            files.iter().map(|file| (FileCall::Sync, (*file).to_owned())).collect()
        };
        let sample: BTreeSet<_> = (0..20)
            .map(|seed| {
                let all = of_node.iter().chain(&others).cloned();
                least_injected(of_node.clone(), all, &mut ChaCha8Rng::seed_from_u64(seed))
            })
            .collect();
        assert_eq!(sample, [of(&["*.index"]), of(&["*.index", "checkpoint"])].into());
    }
}
