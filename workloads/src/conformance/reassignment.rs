//! Checks that a partition reassignment completes and preserves the end offset.

use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::BrokerId;
use wire::requests::LATEST;
use wire::{requests, versions};

use super::attempt::Attempt;
use super::batches::lookup_offset;
use super::exchange::TIMEOUT_MS;
use super::observation::Abort;

/// Moves partition 0, which has one record, to the two brokers with the highest ids.
pub(super) async fn run(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let check = "cancel-missing-reassignment";
    let broker = attempt.any_broker();
    reassign(attempt, check, topic, None, Some(Error::NoReassignmentInProgress)).await?;
    let check = "reassign-to-unknown-broker";
    let unknown = Some(vec![1_000_000]);
    reassign(attempt, check, topic, unknown, Some(Error::InvalidReplicaAssignment)).await?;

    let check = "reassign";
    let brokers = attempt.brokers(check).await?;
    let to: Vec<i32> = brokers.keys().rev().take(2).copied().collect();
    reassign(attempt, check, topic, Some(to.clone()), None).await?;
    let mut isr = to.clone();
    isr.sort_unstable();
    let now = async |attempt: &Attempt| {
        let known = attempt.partitions(check, &broker, topic).await?.unwrap_or_default();
        let moved = known.first().map(|entry| {
            let ids = |nodes: &[BrokerId]| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
            let mut isr = ids(&entry.isr_nodes);
            isr.sort_unstable();
            (ids(&entry.replica_nodes), isr, entry.replica_nodes.contains(&entry.leader_id))
        });
        Ok(moved)
    };
    attempt.await_state(check, &broker, &Some((to, isr, true)), now).await?;
    let check = "end-offset-after-reassignment";
    let moved = attempt.partition(check, &broker, topic, 0).await?;
    let leader = moved.and_then(|moved| brokers.get(&moved.leader_id.0));
    let leader = leader.ok_or_else(|| Abort::no_leader(check, &broker))?;
    attempt.await_serving(leader, &(topic.to_owned(), 0)).await?;
    let end = lookup_offset(attempt, check, leader, &(topic.to_owned(), 0), LATEST).await?;
    attempt.compare(check, leader, &1, &end);
    Ok(())
}

/// Reassigns partition 0, or cancels its reassignment if `to` is `None`, and checks the error code.
async fn reassign(
    attempt: &mut Attempt,
    check: &'static str,
    topic: &str,
    to: Option<Vec<i32>>,
    expected: Option<Error>,
) -> Result<(), Abort> {
    let request = requests::reassignment(topic, 0, to.as_deref()).with_timeout_ms(TIMEOUT_MS);
    let broker = attempt.any_broker();
    let response = attempt.send(check, &broker, versions::ALTER_REASSIGNMENTS, &request).await?;
    attempt.code(check, &broker, None, response.error_code)?;
    for result in response.responses.iter().flat_map(|topic| &topic.partitions) {
        attempt.code(check, &broker, expected, result.error_code)?;
    }
    Ok(())
}
