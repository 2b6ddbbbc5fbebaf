//! Heals early when a cluster gets worse than the run's faults made it.
//!
//! The checks before a fault cannot keep a drain, a rollout or a crash from taking another node. A
//! paused or isolated broker may even stay ready, and so not use up its disruption budget.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::pin::pin;
use std::time::{Duration, Instant};

use cluster::Impairments;
use cluster::{NodeName, NodeSpec};
use futures_util::future::join_all;
use history::Effect;
use tokio::time::sleep;
use tracing::warn;

use super::executor::{Hooks, Injector};
use crate::faults::FaultKind;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time for which Kafka must show an impairment. An election causes brief ones.
const CONFIRMATION_TIME: Duration = Duration::from_secs(2);

/// The time since which each impairment has been seen without a break. `None` is the quorum.
#[derive(Default)]
struct Suspicions(BTreeMap<Option<NodeName>, Instant>);

impl Suspicions {
    /// Returns an impairment that has lasted long enough.
    fn confirm(
        &mut self,
        impaired: BTreeMap<Option<NodeName>, String>,
        now: Instant,
    ) -> Option<String> {
        self.0.retain(|subject, _| impaired.contains_key(subject));
        let mut confirmed = None;
        for (subject, reason) in impaired {
            if now.duration_since(*self.0.entry(subject).or_insert(now)) >= CONFIRMATION_TIME {
                confirmed = Some(reason);
            }
        }
        confirmed
    }
}

impl Hooks {
    /// Heals the `active` faults whenever the cluster gets worse than they made it, until `ended`
    /// resolves. Never abandons a heal.
    pub(crate) async fn guard<F: Future>(
        &self,
        nodes: &[NodeSpec],
        active: impl Fn() -> Vec<u64>,
        heal: impl Fn(u64) -> F,
        ended: impl Future<Output = ()>,
    ) {
        let mut ended = pin!(ended);
        loop {
            let reason = tokio::select! {
                () = &mut ended => return,
                reason = self.degradation(nodes, || !active().is_empty()) => reason,
                never = Box::pin(self.follow_awaited()) => match never {},
            };
            let ids = active();
            if !ids.is_empty() {
                warn!(target: "nemesis", "healing early, because the cluster got worse than the faults made it: {reason}");
            }
            join_all(ids.into_iter().map(&heal)).await;
        }
    }

    /// Waits until a node or pod is impaired that no fault of this run accounts for, and describes
    /// it. Sends requests only while `is_holding` returns true. Cancel safe.
    pub(crate) async fn degradation(
        &self,
        nodes: &[NodeSpec],
        is_holding: impl Fn() -> bool,
    ) -> String {
        tokio::select! {
            reason = Box::pin(self.impaired_pod(&is_holding)) => reason,
            reason = Box::pin(self.impaired_node(nodes, &is_holding)) => reason,
        }
    }

    /// Fails if the health check cannot see whether the last faulted broker has caught up, and no
    /// `precondition` of the hook for `kind` does that. Call it while no fault is active.
    pub(super) async fn require_visible_health(
        &self,
        kind: FaultKind,
        nodes: &[NodeSpec],
    ) -> Result<(), String> {
        let has_precondition = matches!(&self.injector, Injector::File { file, .. }
            if file.hook(kind).is_some_and(|hook| hook.precondition.is_some()));
        let (is_open, blindness) = {
            let evidence = self.isr_evidence();
            (evidence.is_open(), evidence.blindness())
        };
        if let Some(node) = blindness.filter(|_| !has_precondition) {
            return Err(format!(
                "the health check is blind: {node} stayed in every ISR while it was down. Add a \
                 `precondition` hook that checks for recovery, or pass --ignore-health"
            ));
        }
        if is_open {
            self.note_isrs(&Impairments::sample(nodes, &BTreeSet::new()).await);
        }
        Ok(())
    }

    fn note_isrs(&self, sample: &Impairments) {
        const STOPPING: [Effect; 4] =
            [Effect::Crash, Effect::Shutdown, Effect::Pause, Effect::NetworkPartition];
        let Some(roles) = &sample.roles else { return };
        let mut down: Vec<_> = self.active().into_iter().map(|it| it.injection).collect();
        down.retain(|it| it.peer.is_none() && STOPPING.iter().any(|own| it.fault.has_effect(*own)));
        let down = down.iter().map(|it| it.node.name).collect();
        self.isr_evidence().add(roles, &down, Instant::now());
    }

    /// Excuses pods that were impaired before a fault.
    pub(super) fn excuse_pods(&self, pods: impl IntoIterator<Item = String>) {
        self.excuses().pods.add(pods, Instant::now());
    }

    /// Excuses the targets of the journal's faults, and returns those that may not respond.
    pub(super) fn excuse_targets(&self) -> BTreeSet<NodeName> {
        let (unhealed, now) = (self.unhealed(), Instant::now());
        let whole = unhealed.iter().filter(|it| it.peer.is_none());
        let whole: BTreeSet<_> = whole.map(|it| it.node.name).collect();
        let ends = unhealed.iter().flat_map(|it| it.peer.iter().chain([&it.node]));
        let mut excuses = self.excuses();
        excuses.unresponsive.add(whole.iter().copied(), now);
        excuses.nodes.add(ends.map(|node| node.name), now);
        if let Injector::Pods(pods) = &self.injector {
            let brokers = whole.iter().filter_map(|node| pods.map.brokers.get(node));
            excuses.pods.add(brokers.map(|broker| broker.pod.clone()), now);
        }
        whole
    }

    async fn impaired_pod(&self, is_holding: &impl Fn() -> bool) -> String {
        let Injector::Pods(pods) = &self.injector else { return pending().await };
        loop {
            if is_holding()
                && let Ok(listed) = pods.map.scope.pods().await
            {
                let mut impaired = pods.impaired(&listed);
                self.excuse_targets();
                self.excuses().pods.filter(&mut impaired, Instant::now());
                if let Some((_, reason)) = impaired.pop_first() {
                    return reason;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn impaired_node(&self, nodes: &[NodeSpec], is_holding: &impl Fn() -> bool) -> String {
        if !self.limits.needs_health {
            return pending().await;
        }
        let (mut suspicions, mut voters) = (Suspicions::default(), None);
        loop {
            let mut impaired = BTreeMap::new();
            if is_holding() {
                let sample = Impairments::sample(nodes, &self.excuse_targets()).await;
                self.excuse_targets();
                self.note_isrs(&sample);
                voters = sample.voters.clone().or(voters);
                impaired = self.excuses().unexplained(sample, voters.as_ref(), Instant::now());
            }
            if let Some(reason) = suspicions.confirm(impaired, Instant::now()) {
                return reason;
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brief_impairment_is_not_confirmed() {
        let (mut suspicions, start) = (Suspicions::default(), Instant::now());
        for (seconds, is_impaired, is_confirmed) in
            [(0, true, false), (1, false, false), (2, true, false), (4, true, true)]
        {
            let impaired = is_impaired.then(|| (None, String::new())).into_iter().collect();
            let confirmed = suspicions.confirm(impaired, start + Duration::from_secs(seconds));
            assert_eq!(confirmed.is_some(), is_confirmed, "after {seconds} s");
        }
    }
}
