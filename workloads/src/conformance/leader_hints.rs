//! Checks the current leader and epoch that non-leaders return in Produce and Fetch responses
//! (KIP-951). Clients follow these hints without refreshing metadata.

use wire::{TopicPartition, requests, versions};

use super::attempt::Attempt;
use super::batches::{record, single};
use super::observation::Abort;
use super::records::{FETCH_MAX_BYTES, TOPIC_CONFIGS};
use crate::shared::clock::now_ms;

/// Leader ID in a response without a hint, as from older API versions or brokers.
const NO_LEADER: i32 = -1;

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let tp: TopicPartition = (attempt.name.clone(), 0);
    attempt.prepare_topic(&tp.0, 1, &TOPIC_CONFIGS).await?;
    for broker in attempt.addresses.clone() {
        let check = "fetch-hint";
        let request = requests::fetch_from(&[(tp.clone(), 0)], FETCH_MAX_BYTES);
        let response = attempt.send(check, &broker, versions::FETCH, &request).await?;
        for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
            let hint = (data.current_leader.leader_id.0, data.current_leader.leader_epoch);
            compare(attempt, check, &broker, &tp, hint).await?;
        }
        let check = "produce-hint";
        let request = single(&tp.0, record(now_ms(), [None, Some("a")], &[]))?;
        let response = attempt.send(check, &broker, versions::PRODUCE, &request).await?;
        for result in response.responses.iter().flat_map(|topic| &topic.partition_responses) {
            let hint = (result.current_leader.leader_id.0, result.current_leader.leader_epoch);
            compare(attempt, check, &broker, &tp, hint).await?;
        }
    }
    Ok(())
}

async fn compare(
    attempt: &mut Attempt,
    check: &'static str,
    broker: &str,
    tp: &TopicPartition,
    hint: (i32, i32),
) -> Result<(), Abort> {
    if hint.0 == NO_LEADER {
        attempt.skip(check, "the response has no leader hint");
        return Ok(());
    }
    let known = attempt.partition(check, broker, &tp.0, tp.1).await?;
    let known = known.map(|entry| (entry.leader_id.0, entry.leader_epoch));
    attempt.compare(check, broker, &known, &Some(hint));
    Ok(())
}
