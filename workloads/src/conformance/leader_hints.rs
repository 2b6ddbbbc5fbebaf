//! Checks the current leader and epoch that non-leaders return in Produce and Fetch responses
//! (KIP-951). Clients follow these hints without refreshing metadata.

use cluster::probe::fetches;

use super::attempt::Attempt;
use super::batches::{record, single};
use super::observation::Abort;
use super::records::{AT_ONCE, MANY_BYTES, SETTINGS};
use crate::protocol::brokers::TopicPartition;
use crate::protocol::messages::{PRODUCE, now_ms};
use crate::protocol::reads::fetch;

/// Leader ID in a response without a hint, as from older API versions or brokers.
const NO_LEADER: i32 = -1;

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let place: TopicPartition = (attempt.name.clone(), 0);
    attempt.make_topic(&place.0, 1, &SETTINGS).await?;
    for by in attempt.addresses.clone() {
        let check = "fetch-hint";
        let request = fetch(&[(place.clone(), 0)], AT_ONCE, (MANY_BYTES, MANY_BYTES));
        let response = attempt.send(check, &by, fetches::VERSIONS, &request).await?;
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let hint = (data.current_leader.leader_id.0, data.current_leader.leader_epoch);
            compare(attempt, check, &by, (&place, hint)).await?;
        }
        let check = "produce-hint";
        let request = single(&place.0, record(now_ms(), [None, Some("a")], &[]))?;
        let response = attempt.send(check, &by, PRODUCE, &request).await?;
        for said in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
            let hint = (said.current_leader.leader_id.0, said.current_leader.leader_epoch);
            compare(attempt, check, &by, (&place, hint)).await?;
        }
    }
    Ok(())
}

async fn compare(
    attempt: &mut Attempt,
    check: &'static str,
    by: &str,
    (place, hint): (&TopicPartition, (i32, i32)),
) -> Result<(), Abort> {
    if hint.0 == NO_LEADER {
        attempt.skip(check, "the response has no leader hint");
        return Ok(());
    }
    let known = attempt.partition(check, by, (&place.0, place.1)).await?;
    let known = known.map(|one| (one.leader_id.0, one.leader_epoch));
    attempt.compare(check, by, &known, &Some(hint));
    Ok(())
}
