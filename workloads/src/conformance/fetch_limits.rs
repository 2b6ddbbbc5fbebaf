//! Checks that a multi-partition Fetch respects `max_bytes` and always returns the first batch
//! (KIP-74).

use std::collections::BTreeMap;

use bytes::Bytes;
use wire::records::Payload;
use wire::{requests, versions};

use super::attempt::Attempt;
use super::batches::{single_to, write_first};
use super::observation::Abort;
use super::records::{FETCH_MAX_BYTES, TOPIC_CONFIGS};
use crate::shared::clock::now_ms;

/// Size of each partition's only record. Large enough that brokers send it directly from the
/// segment file.
const RECORD_BYTES: usize = 40_000;
/// A `max_bytes` that fits one batch but not two.
const MAX_BYTES: i32 = 60_000;

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "max-bytes";
    // With one partition more than there are brokers, one of them leads two.
    let brokers = attempt.brokers(check).await?.len();
    let count = i32::try_from(brokers).unwrap_or(0) + 1;
    let topic = attempt.name.clone();
    let led = attempt.prepare_topic(&topic, count, &TOPIC_CONFIGS).await?;
    let mut by_leader: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (partition, leader) in (0..).zip(&led) {
        by_leader.entry(&leader.address).or_default().push(partition);
    }
    let Some((broker, partitions)) = by_leader.iter().find(|(_, partitions)| partitions.len() > 1)
    else {
        return Err(Abort::skipped(check, "no broker leads two partitions"));
    };
    let value = Bytes::from(vec![b'x'; RECORD_BYTES]);
    for partition in partitions {
        let record =
            Payload { value: Some(value.clone()), time_ms: now_ms(), ..Payload::default() };
        write_first(attempt, broker, &single_to(&topic, *partition, record)?).await?;
    }
    let from: Vec<_> =
        partitions.iter().map(|partition| ((topic.clone(), *partition), 0)).collect();
    let request = requests::fetch_from(&from, FETCH_MAX_BYTES).with_max_bytes(MAX_BYTES);
    let response = attempt.send(check, broker, versions::FETCH, &request).await?;
    let served = response.responses.iter().flat_map(|topic| &topic.partitions);
    for data in served.clone() {
        attempt.code(check, broker, None, data.error_code)?;
    }
    let bytes: usize = served.filter_map(|data| data.records.as_ref()).map(Bytes::len).sum();
    let nearest_allowed = bytes.clamp(RECORD_BYTES, MAX_BYTES.unsigned_abs() as usize);
    attempt.compare(check, broker, &nearest_allowed, &bytes);
    Ok(())
}
