//! Reassigns a partition and elects its preferred leader. Healed by restoring the assignment.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use cluster::deadline::Deadline;
use cluster::probe::PartitionView;
use cluster::{Cluster, NodeName, Operation};
use history::fault::FaultTargets;
use history::{Effect, Key};
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::fault::Fault;
use crate::fault::args::{BuildResult, FaultArgs, Resolved, Targets, shared};
use crate::fault::outcome::{Outcome, TargetResults, millis};
use crate::fault::spec::{FaultSpec, HealFallback, HealedBy, Needs, Victims};
use crate::nodes::situation::Situation;
use crate::nodes::target::{TargetError, choose_partition};

/// Time allowed for the controller to accept a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Time allowed for a reassignment to complete, including new replicas catching up.
const REASSIGNMENT_TIMEOUT: Duration = Duration::from_secs(20);
/// Time allowed for the preferred replica to become leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) static FAULT: FaultSpec = FaultSpec {
    name: "reassign",
    heal_name: "reassign-back",
    sentence: "Reassign a partition (shrink to one replica, reorder, or replace a replica) and \
        elect its preferred leader. Healed by restoring the assignment.",
    effects: &[Effect::Reassignment, Effect::AdminOnly],
    needs: Needs::Nothing,
    victims: Victims::Nobody,
    healed_by: HealedBy::NoStep,
    steps: &[],
    by_schedule: Some(|sampler| {
        Ok((Targets::CLUSTER, shared(sample(sampler.situation, sampler.rng)?)))
    }),
    heal_fallback: HealFallback::Retry,
};

/// Picks a random reassignment: shrink to one replica, rotate the replica list, or move one replica
/// to another broker.
fn sample(situation: &Situation, rng: &mut ChaCha8Rng) -> Result<Reassign, TargetError> {
    let (key, leadership) = choose_partition(situation, None, rng)?;
    let back = leadership.replicas.clone();
    let mut candidates: Vec<Vec<NodeName>> = Vec::new();
    if back.len() > 1 {
        let alive = back.iter().filter(|node| situation.alive.contains(node));
        candidates.extend(alive.choose(rng).map(|node| vec![*node]));
        let mut turned = back.clone();
        turned.rotate_left(rng.random_range(1..back.len()));
        candidates.push(turned);
    }
    let outsiders = situation.brokers().into_iter().filter(|node| !back.contains(node));
    if let Some(outsider) = outsiders.choose(rng)
        && !back.is_empty()
    {
        let mut swapped = back.clone();
        let index = rng.random_range(0..back.len());
        swapped[index] = outsider;
        candidates.push(swapped);
    }
    let to =
        candidates.choose(rng).cloned().ok_or_else(|| TargetError::NothingToMove(key.clone()))?;
    Ok(Reassign { key, to, back })
}

/// Reassigns partition `key` from the replicas `back` to the replicas `to`.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Reassign {
    key: Key,
    to: Vec<NodeName>,
    back: Vec<NodeName>,
}

impl FaultArgs for Reassign {
    fn build(&self, _: &Resolved<'_>) -> BuildResult {
        Ok(Box::new(self.clone()))
    }

    fn key(&self) -> Option<&Key> {
        Some(&self.key)
    }
}

#[async_trait]
impl Fault for Reassign {
    fn targets(&self) -> FaultTargets {
        let (key, to) = (Some(self.key.to_string()), Some(FaultTargets::names(&self.to)));
        let back = Some(FaultTargets::names(&self.back));
        FaultTargets { key, to, back, ..FaultTargets::default() }
    }

    /// Requests the reassignment and waits for it. After any error the outcome is indeterminate,
    /// because an earlier attempt may have been applied and the reassignment may still complete.
    async fn inject(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        let taken = order(cluster, &self.key, Operation::Reassign(self.to.clone())).await;
        let moved = match taken {
            Ok(()) => moved(cluster, &self.key, &self.back, &self.to).await,
            Err(error) => Err(error),
        };
        results.add(&self.key, moved);
        Outcome::of_injection(results, true)
    }

    async fn heal(&mut self, cluster: &Arc<Cluster>) -> Outcome {
        let mut results = TargetResults::default();
        let moved = match order(cluster, &self.key, Operation::Reassign(self.back.clone())).await {
            Ok(()) => moved(cluster, &self.key, &self.to, &self.back).await,
            Err(error) => Err(error),
        };
        results.add(&self.key, moved);
        Outcome::of_heal(results)
    }
}

async fn order(cluster: &Cluster, key: &Key, operation: Operation) -> Result<(), String> {
    let result = operation.execute(cluster.nodes(), key, REQUEST_TIMEOUT).await;
    result.map_err(|why| why.to_string())
}

/// Waits until metadata lists the replicas `to` and all added replicas are in the ISR. Then
/// requests a preferred leader election and returns evidence that includes the resulting leader.
async fn moved(
    cluster: &Cluster,
    key: &Key,
    from: &[NodeName],
    to: &[NodeName],
) -> Result<Value, String> {
    let deadline = Deadline::for_attempt(REASSIGNMENT_TIMEOUT);
    loop {
        let seen = seen(cluster, key).await;
        let mut new = to.iter().filter(|node| !from.contains(node));
        if seen.replicas == to && new.all(|node| seen.isr.contains(node)) {
            break;
        }
        if deadline.expiry().is_some() {
            let (limit, now) = (REASSIGNMENT_TIMEOUT.as_millis(), json!(seen));
            return Err(format!(
                "the reassignment did not complete within {limit} ms; current state: {now}"
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
    let took_ms = millis(deadline.elapsed());
    let mut evidence = json!({ "replicas": to, "took_ms": took_ms });
    // Record a failed election without failing the fault. An out-of-sync preferred replica cannot
    // be elected, but the reassignment still succeeded.
    if let Err(refused) = order(cluster, key, Operation::ElectPreferred).await {
        evidence["election"] = json!(refused);
    }
    let deadline = Deadline::for_attempt(ELECTION_TIMEOUT);
    loop {
        let leader = seen(cluster, key).await.leader;
        if leader == to.first().copied() || deadline.expiry().is_some() {
            evidence["leader"] = json!(leader);
            return Ok(evidence);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn seen(cluster: &Cluster, key: &Key) -> PartitionView {
    cluster.view().await.keys.remove(key).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cluster::Role;
    use rand::SeedableRng;

    use super::*;
    use crate::nodes::situation::Leadership;

    fn situation(brokers: u32, replicas: &[u32]) -> Situation {
        let nodes = || (1..=brokers).map(NodeName::new);
        let replicas: Vec<NodeName> = replicas.iter().copied().map(NodeName::new).collect();
        Situation {
            nodes: nodes().map(|node| (node, Role::Combined)).collect(),
            alive: nodes().collect(),
            controller: None,
            keys: [(Key::from("t-0"), Leadership { leader: Some(replicas[0]), replicas })].into(),
        }
    }

    /// Returns the distinct assignments generated by the first 100 seeds.
    fn candidates(situation: &Situation) -> BTreeSet<Vec<u32>> {
        let to = |seed| match sample(situation, &mut ChaCha8Rng::seed_from_u64(seed)) {
            Ok(moved) => moved.to.into_iter().map(NodeName::id).collect(),
            Err(error) => panic!("{error}"),
        };
        (0..100).map(to).collect()
    }

    #[test]
    fn reassignment_shrinks_rotates_or_replaces_replicas() {
        let actual = candidates(&situation(3, &[2, 3, 1]));
        let all = [vec![1], vec![2], vec![3], vec![3, 1, 2], vec![1, 2, 3]];
        assert_eq!(actual, all.into());
        let actual = candidates(&situation(3, &[2, 3]));
        assert_eq!(actual, [vec![2], vec![3], vec![3, 2], vec![1, 3], vec![2, 1]].into());
    }

    #[test]
    fn reassignment_fails_on_single_broker_cluster() {
        let refused = sample(&situation(1, &[1]), &mut ChaCha8Rng::seed_from_u64(1));
        assert_eq!(refused, Err(TargetError::NothingToMove(Key::from("t-0"))));
    }
}
