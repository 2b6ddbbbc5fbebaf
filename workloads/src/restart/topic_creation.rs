//! Checks that topics created while a broker is down get working leaders and full ISRs.

use std::time::Duration;

use cluster::probe::topic_name;
use history::conformance::AttemptValue;
use kafka_protocol::messages::create_topics_request::CreatableTopic;

use crate::conformance::attempt::{Attempt, CREATE, configs, creation};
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
    attempt.await_state(check, &attempt.anybody(), &survivors, listed).await?;
    for (check, replicas) in [("create-unreplicated-topic", 1), ("create-replicated-topic", 2)] {
        let topic = format!("{}-{replicas}", attempt.name);
        let by = attempt.anybody();
        let new = CreatableTopic::default()
            .with_name(topic_name(&topic))
            .with_num_partitions(PARTITIONS)
            .with_replication_factor(replicas)
            .with_configs(configs(&[("min.insync.replicas", "1")]));
        let response = attempt.send(check, &by, CREATE, &creation(new, false)).await?;
        for made in &response.topics {
            attempt.code(check, &by, None, made.error_code)?;
        }
        let leaders = attempt.leaders(&topic, PARTITIONS).await?;
        let isr_sizes = async |attempt: &Attempt| {
            let known = attempt.partitions(check, &by, &topic).await?.unwrap_or_default();
            Ok(known.iter().map(|one| one.isr_nodes.len()).collect::<Vec<_>>())
        };
        let expected = vec![usize::from(replicas.unsigned_abs()); leaders.len()];
        attempt.await_state(check, &by, &expected, isr_sizes).await?;
    }
    Ok(())
}
