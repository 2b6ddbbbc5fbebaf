//! Checks that a partition reassignment completes and preserves the end offset.

use std::ops::RangeInclusive;

use cluster::reassignment;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::BrokerId;

use super::attempt::Attempt;
use super::batches::found;
use super::exchange::TIMEOUT_MS;
use super::observation::Abort;
use crate::protocol::reads::LATEST;

pub(super) const REASSIGN: RangeInclusive<i16> = 0..=0;

/// Moves partition 0, which has one record, to the two brokers with the highest ids.
pub(super) async fn ask(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let check = "cancel-missing-reassignment";
    let by = attempt.anybody();
    reassign(attempt, check, (topic, None), Some(Error::NoReassignmentInProgress)).await?;
    let check = "reassign-to-unknown-broker";
    let unknown = Some(vec![1_000_000]);
    reassign(attempt, check, (topic, unknown), Some(Error::InvalidReplicaAssignment)).await?;

    let check = "reassign";
    let brokers = attempt.brokers(check).await?;
    let to: Vec<i32> = brokers.keys().rev().take(2).copied().collect();
    reassign(attempt, check, (topic, Some(to.clone())), None).await?;
    let mut isr = to.clone();
    isr.sort_unstable();
    let now = async |attempt: &Attempt| {
        let known = attempt.partitions(check, &by, topic).await?.unwrap_or_default();
        let moved = known.first().map(|one| {
            let ids = |nodes: &[BrokerId]| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
            let mut isr = ids(&one.isr_nodes);
            isr.sort_unstable();
            (ids(&one.replica_nodes), isr, one.replica_nodes.contains(&one.leader_id))
        });
        Ok(moved)
    };
    attempt.await_state(check, &by, &Some((to, isr, true)), now).await?;
    let check = "end-offset-after-reassignment";
    let moved = attempt.partition(check, &by, (topic, 0)).await?;
    let leader = moved.and_then(|moved| brokers.get(&moved.leader_id.0));
    let leader = leader.ok_or_else(|| Abort::no_leader(check, &by))?;
    attempt.await_serving(leader, &(topic.to_owned(), 0)).await?;
    let end = found(attempt, check, leader, (&(topic.to_owned(), 0), LATEST)).await?;
    attempt.compare(check, leader, &1, &end);
    Ok(())
}

/// Reassigns partition 0, or cancels its reassignment if `to` is `None`, and checks the error code.
async fn reassign(
    attempt: &mut Attempt,
    check: &'static str,
    (topic, to): (&str, Option<Vec<i32>>),
    expected: Option<Error>,
) -> Result<(), Abort> {
    let request = reassignment(topic, 0, to.as_deref()).with_timeout_ms(TIMEOUT_MS);
    let by = attempt.anybody();
    let response = attempt.send(check, &by, REASSIGN, &request).await?;
    attempt.code(check, &by, None, response.error_code)?;
    for said in response.responses.iter().flat_map(|topic| &topic.partitions) {
        attempt.code(check, &by, expected, said.error_code)?;
    }
    Ok(())
}
