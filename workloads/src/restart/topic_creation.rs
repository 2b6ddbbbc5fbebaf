//! Checks that topics created while a broker is down get working leaders and full ISRs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use history::conformance::AttemptValue;
use wire::{requests, versions};

use crate::conformance::attempt::Attempt;
use crate::conformance::exchange::TIMEOUT_MS;
use crate::conformance::observation::Abort;
use crate::conformance::suite::Suite;
use crate::shared::turns::Turns;

/// Partitions per topic. Exceeds the number of brokers.
const PARTITIONS: i32 = 6;

/// Whether each surviving broker has a `broker.rack`, by ID.
type Racks = BTreeMap<i32, bool>;

/// Runs the suite against `bootstrap`, which lists the surviving brokers.
pub(crate) async fn create_topics_without_broker(
    bootstrap: &str,
    seed: u64,
    budget: Duration,
) -> Vec<AttemptValue> {
    let turns = &Turns::default();
    Suite { name: "takeover", session: None, bootstrap, seed, budget, turns }
        .run(create_topics)
        .await
}

async fn create_topics(attempt: &mut Attempt) -> Result<(), Abort> {
    // The controller assigns partitions to a dead broker until it is fenced.
    let (check, survivors) = ("broker-fenced", attempt.addresses.len());
    let racks = RefCell::new(Racks::new());
    let listed = async |attempt: &Attempt| {
        let brokers = attempt.broker_metadata(check).await?.brokers;
        racks.replace(brokers.iter().map(|it| (it.node_id.0, it.rack.is_some())).collect());
        Ok(brokers.len())
    };
    attempt.await_state(check, &attempt.any_broker(), &survivors, listed).await?;
    let racks = racks.into_inner();
    for (check, replicas) in [("create-unreplicated-topic", 1), ("create-replicated-topic", 2)] {
        let topic = format!("{}-{replicas}", attempt.name);
        let broker = attempt.any_broker();
        let new = requests::new_topic(&topic, PARTITIONS, replicas)
            .with_configs(requests::topic_configs(&[("min.insync.replicas", "1")]));
        let response = attempt
            .send(
                check,
                &broker,
                versions::CREATE_TOPICS,
                &requests::create_topics(vec![new], TIMEOUT_MS),
            )
            .await?;
        for created in &response.topics {
            attempt.code(check, &broker, None, created.error_code)?;
        }
        let leaders = attempt.leaders(&topic, PARTITIONS).await?;
        let isr_sizes = async |attempt: &Attempt| {
            let known = attempt.partitions(check, &broker, &topic).await?.unwrap_or_default();
            let sizes = known.iter().map(|entry| {
                let assigned = entry.replica_nodes.iter().map(|id| id.0);
                entry.isr_nodes.len() + excused_replicas(assigned, &racks)
            });
            Ok(sizes.collect::<Vec<_>>())
        };
        let expected = vec![usize::from(replicas.unsigned_abs()); leaders.len()];
        attempt.await_state(check, &broker, &expected, isr_sizes).await?;
    }
    Ok(())
}

/// Counts the `assigned` replicas that cannot be in the ISR. Kafka spreads a partition across racks
/// even if a rack has only a fenced broker. Without racks, it uses unfenced brokers first.
fn excused_replicas(assigned: impl Iterator<Item = i32>, survivors: &Racks) -> usize {
    let has_racks = survivors.values().any(|has_rack| *has_rack);
    assigned.filter(|id| has_racks && !survivors.contains_key(id)).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_on_a_fenced_broker_is_excused_only_with_racks() {
        let survivors = |has_rack| Racks::from([(1, has_rack), (3, has_rack)]);
        assert_eq!(excused_replicas([1, 2].into_iter(), &survivors(true)), 1);
        assert_eq!(excused_replicas([1, 3].into_iter(), &survivors(true)), 0);
        assert_eq!(excused_replicas([1, 2].into_iter(), &survivors(false)), 0);
    }
}
