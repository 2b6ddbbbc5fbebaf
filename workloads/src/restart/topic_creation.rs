//! Checks that topics created while a broker is down get working leaders and full ISRs.

use std::time::Duration;

use history::conformance::AttemptValue;
use wire::{requests, versions};

use crate::conformance::attempt::Attempt;
use crate::conformance::exchange::TIMEOUT_MS;
use crate::conformance::observation::Abort;
use crate::conformance::suite::Suite;

/// Partitions per topic. Exceeds the number of brokers.
const PARTITIONS: i32 = 6;

/// Runs the suite against `bootstrap`, which lists the surviving brokers.
pub(crate) async fn create_topics_without_broker(
    bootstrap: &str,
    seed: u64,
    budget: Duration,
) -> Vec<AttemptValue> {
    Suite { name: "takeover", session: None, bootstrap, seed, budget }.run(create_topics).await
}

async fn create_topics(attempt: &mut Attempt) -> Result<(), Abort> {
    // The controller assigns partitions to a dead broker until it is fenced.
    let (check, survivors) = ("broker-fenced", attempt.addresses.len());
    let listed = async |attempt: &Attempt| Ok(attempt.brokers(check).await?.len());
    attempt.await_state(check, &attempt.any_broker(), &survivors, listed).await?;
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
            Ok(known.iter().map(|entry| entry.isr_nodes.len()).collect::<Vec<_>>())
        };
        let expected = vec![usize::from(replicas.unsigned_abs()); leaders.len()];
        attempt.await_state(check, &broker, &expected, isr_sizes).await?;
    }
    Ok(())
}
