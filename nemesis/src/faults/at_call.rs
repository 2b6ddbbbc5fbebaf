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
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use super::start_again::start_again;
use crate::fault::Fault;
use crate::form::Places;
use crate::outcome::{Outcome, Parts, millis};

/// Time allowed for a running node to make a randomly chosen call.
const WHILE_RUNNING: Duration = Duration::from_millis(1500);
/// Time allowed for a restarting node to make a randomly chosen call.
const WHILE_STARTING: Duration = Duration::from_secs(4);
/// Time allowed for a node to make the call that a step names.
const NAMED: Duration = Duration::from_secs(30);
/// Maximum number of startup calls to let through before a second crash.
const MOST_CALLS_OF_A_START: u32 = 512;
/// Time allowed for a node to exit in response to a failed call.
const ENDS_WITHIN: Duration = Duration::from_secs(5);

/// The action to take at the intercepted call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Strike {
    /// Kill the node before or after the call.
    Kill(Side),
    /// Kill the node and discard its unsynced data.
    PowerOff(Side),
    /// Return this error instead of executing the call.
    Fail(FileError),
    /// Delay the call, and wait for the delay to end.
    Delay(Duration),
    /// Delay the call without waiting. The heal waits instead.
    BeginDelay(Duration),
}

impl Strike {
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
        let strike = self.at(cluster, node, calls, deadline);
        let (met, _started) = tokio::join!(strike, cluster.start(node));
        met
    }
}

/// Parses a step's `CALL of FILE` arguments, such as `rename of *checkpoint`.
pub(super) fn named(call: &str, file: &str) -> Result<CallPattern, String> {
    Ok(CallPattern { call: call.parse()?, file: file.to_owned() })
}

/// Parses a step's `SIDE CALL of FILE` arguments, such as `before rename of *checkpoint`.
pub(super) fn named_side(places: &Places) -> Result<(Side, CallPattern), String> {
    Ok((places.word(0).parse()?, named(places.word(1), places.word(2))?))
}

/// A fault that intercepts one file system call on each target node.
pub(super) struct AtCalls {
    nodes: BTreeSet<NodeName>,
    /// The call and action given by a step. If `None`, the call is sampled from those the node has
    /// made before, and `draw` picks the action.
    named: Option<(CallPattern, Strike)>,
    draw: fn(&mut ChaCha8Rng) -> Strike,
    rng: ChaCha8Rng,
    injected: BTreeSet<NodeName>,
    /// Time by which all delayed calls have been released.
    all_done: Option<Instant>,
}

impl AtCalls {
    /// Targets `nodes` at the `named` call, or else at a call sampled using `seed`.
    pub(super) fn new(
        nodes: BTreeSet<NodeName>,
        named: Option<(CallPattern, Strike)>,
        draw: fn(&mut ChaCha8Rng) -> Strike,
        seed: u64,
    ) -> Self {
        let rng = ChaCha8Rng::seed_from_u64(seed);
        Self { nodes, named, draw, rng, injected: BTreeSet::new(), all_done: None }
    }

    fn choose(
        &mut self,
        cluster: &Cluster,
        node: NodeName,
    ) -> Result<(AwaitedCalls, Strike), BackendError> {
        if let Some((call, strike)) = &self.named {
            return Ok((AwaitedCalls::Like(call.clone()), *strike));
        }
        let strike = (self.draw)(&mut self.rng);
        Ok((choose(cluster, node, &mut self.rng)?, strike))
    }

    /// Randomly decides whether a killed node crashes again during startup, and after how many
    /// calls. This reaches calls made only in crash recovery. Most of those come early, so small
    /// counts are favored.
    fn draw_second(&mut self) -> Option<AwaitedCalls> {
        let is_drawn = self.named.is_none() && self.rng.random_ratio(1, 3);
        let most =
            MOST_CALLS_OF_A_START >> self.rng.random_range(0..=MOST_CALLS_OF_A_START.ilog2());
        is_drawn.then(|| AwaitedCalls::After(self.rng.random_range(0..u64::from(most))))
    }
}

#[async_trait]
impl Fault for AtCalls {
    fn victims(&self) -> Value {
        json!({ "nodes": self.nodes })
    }

    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut parts = Parts::default();
        let mut strikes = Vec::new();
        for node in self.nodes.clone() {
            match self.choose(cluster, node) {
                Ok(strike) => strikes.push((node, strike, self.draw_second())),
                Err(error) => drop(parts.problems.insert(node.to_string(), error.to_string())),
            }
        }
        let named = self.named.is_some();
        let struck = strikes.iter().map(|(node, strike, second)| {
            strike_and_look(cluster, *node, strike, second.as_ref(), named)
        });
        for ((node, ..), seen) in strikes.iter().zip(join_all(struck).await) {
            // Regardless of the result, the node may have exited or may exit later.
            self.injected.insert(*node);
            parts.add(node, seen);
        }
        if let Some((_, Strike::BeginDelay(delay))) = self.named {
            self.all_done = Some(Instant::now() + delay);
        }
        // A node that never made the sampled call was still killed in the attempt.
        Outcome::of_injection(parts, !named && !strikes.is_empty())
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        if let Some(all_done) = self.all_done
            && is_any_alive(cluster, &self.injected).await
        {
            sleep_until(all_done).await;
        }
        start_again(cluster, &self.injected).await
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
async fn strike_and_look(
    cluster: &Cluster,
    node: NodeName,
    (calls, strike): &(AwaitedCalls, Strike),
    second: Option<&AwaitedCalls>,
    named: bool,
) -> Result<Value, BackendError> {
    let met = if named {
        strike_named(cluster, node, *strike, calls).await?
    } else {
        strike_drawn(cluster, node, *strike, calls).await?
    };
    let backend = cluster.backend();
    Ok(match strike {
        Strike::Kill(side) | Strike::PowerOff(side) => {
            let code = backend.wait_exit(node, hard_limit(cluster::KILL_DEADLINE)).await?;
            let mut evidence = json!({ "gone": true, "code": code, "at": crashed(*side, met) });
            if let Some(calls) = second
                && let Some(again) = kill_while_starting(cluster, node, *side, calls).await?
            {
                evidence["and_at"] = json!(again);
            }
            evidence
        }
        Strike::Fail(error) => {
            let code = backend.wait_exit(node, ENDS_WITHIN).await.ok();
            json!({ "at": met, "error": error, "ended_with_code": code })
        }
        Strike::Delay(delay) | Strike::BeginDelay(delay) => {
            json!({ "at": met, "late_ms": millis(*delay) })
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
    match Strike::Kill(side).while_starting(cluster, node, calls, WHILE_STARTING).await {
        Ok(met) => {
            cluster.backend().wait_exit(node, hard_limit(cluster::KILL_DEADLINE)).await?;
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
    Ok(AwaitedCalls::OfKinds(least_struck(seen, all.flatten(), rng)))
}

/// Selects the kinds of call in `seen` with the fewest injections across `all` nodes. The selection
/// is randomly a half of `seen`, a quarter, and so on down to one kind.
///
/// The first matching call triggers the fault, so large selections trigger quickly on frequent
/// calls, while small ones cover rare calls.
fn least_struck(
    mut seen: Vec<CallSeen>,
    all: impl Iterator<Item = CallSeen>,
    rng: &mut ChaCha8Rng,
) -> BTreeSet<(FileCall, String)> {
    let mut struck = BTreeMap::new();
    for CallSeen { call, file, struck: times, .. } in all {
        *struck.entry((call, file)).or_insert(0) += times;
    }
    seen.shuffle(rng);
    seen.sort_by_cached_key(|kind| struck.get(&(kind.call, kind.file.clone())).copied());
    let halvings = rng.random_range(1..=seen.len().ilog2().max(1));
    seen.truncate((seen.len() >> halvings).max(1));
    seen.into_iter().map(|kind| (kind.call, kind.file)).collect()
}

/// Injects at a call named by a step, and returns the matching call. A node that is down is
/// started, and is killed again if it does not make the call.
pub(super) async fn strike_named(
    cluster: &Cluster,
    node: NodeName,
    strike: Strike,
    calls: &AwaitedCalls,
) -> Result<CallMet, BackendError> {
    let is_down = matches!(cluster.backend().status(node).await?, Status::Exited { .. });
    if !is_down {
        return strike.at(cluster, node, calls, NAMED).await;
    }
    let met = strike.while_starting(cluster, node, calls, NAMED).await;
    if met.is_err() {
        // The node may already have exited.
        let _ended = cluster.kill(node).await;
    }
    met
}

/// Injects at the first of the sampled `calls`, and returns it. If the running node makes none of
/// them, it is killed and restarted: many calls occur only at startup, and recovery is where the
/// worst bugs tend to be.
pub(super) async fn strike_drawn(
    cluster: &Cluster,
    node: NodeName,
    strike: Strike,
    calls: &AwaitedCalls,
) -> Result<CallMet, BackendError> {
    if let Ok(met) = strike.at(cluster, node, calls, WHILE_RUNNING).await {
        return Ok(met);
    }
    cluster.kill(node).await?;
    strike.while_starting(cluster, node, calls, WHILE_STARTING).await
}

/// Builds the crash point recorded in the history.
pub(super) fn crashed(side: Side, CallMet { call, path }: CallMet) -> Crashed {
    Crashed { side, call, path }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(file: &str, struck: u64) -> CallSeen {
        CallSeen { call: FileCall::Sync, file: file.to_owned(), times: 9, struck }
    }

    #[test]
    fn sampling_prefers_calls_with_fewest_injections() {
        let of_node = ["*.log", "*.index", "checkpoint", "*.snapshot"]
            .into_iter()
            .zip([0, 0, 1, 3])
            .map(|(file, struck)| seen(file, struck));
        let of_node: Vec<_> = of_node.collect();
        let others = [seen("*.log", 2), seen("*.swap", 0)];
        let of = |files: &[&str]| -> BTreeSet<_> {
            files.iter().map(|file| (FileCall::Sync, (*file).to_owned())).collect()
        };
        let drawn: BTreeSet<_> = (0..20)
            .map(|seed| {
                let all = of_node.iter().chain(&others).cloned();
                least_struck(of_node.clone(), all, &mut ChaCha8Rng::seed_from_u64(seed))
            })
            .collect();
        assert_eq!(drawn, [of(&["*.index"]), of(&["*.index", "checkpoint"])].into());
    }
}
