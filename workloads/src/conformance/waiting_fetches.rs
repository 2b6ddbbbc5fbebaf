//! Checks `max_wait_ms` and `min_bytes` of delayed fetches, and large responses to a slow reader.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;
use wire::records::{Payload, decode_batches};
use wire::{Connection, TopicPartition, requests, versions};

use super::attempt::Attempt;
use super::batches::{consumed, fetched, record, single, write, write_each, write_first, written};
use super::exchange::{TIMEOUT_MS, bounded};
use super::observation::Abort;
use super::records::{FETCH_MAX_BYTES, TOPIC_CONFIGS};
use crate::shared::clock::now_ms;

/// `max_wait_ms` of a Fetch whose `min_bytes` of 1 MiB is never reached.
const MAX_WAIT_MS: i32 = 500;
const WRITE_INTERVAL: Duration = Duration::from_millis(60);
/// Enough records to fill the socket buffers between the broker and the slow reader.
const LARGE_RECORDS: u8 = 40;
const LARGE_BYTES: usize = 50_000;
const RECEIVE_BUFFER_BYTES: u32 = 32 * 1024;
/// Size of the record in each of two partitions.
const HALF_BYTES: usize = 1_000;

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let led = attempt.prepare_topic(&topic, 1, &TOPIC_CONFIGS).await?;
    let [leader] = &led[..] else { return Ok(()) };
    let broker = leader.address.as_str();
    let tp = (topic.clone(), 0);
    let small = || record(now_ms(), [None, Some("a")], &[]);
    write_first(attempt, broker, &single(&topic, small())?).await?;

    // Each record wakes the Fetch without satisfying `min_bytes`. That must not restart its
    // timeout.
    let check = "max-wait";
    let patient = requests::fetch_from(&[(tp.clone(), 0)], FETCH_MAX_BYTES)
        .with_min_bytes(1 << 20)
        .with_max_wait_ms(MAX_WAIT_MS);
    let writing = async {
        loop {
            sleep(WRITE_INTERVAL).await;
            write(attempt, check, broker, &single(&topic, small())?).await?;
        }
    };
    let (code, _) = tokio::select! {
        response = fetched(attempt, check, broker, &patient) => response?,
        error = writing => return error,
    };
    attempt.code(check, broker, None, code)?;
    read_together(attempt).await?;
    read_slowly(attempt).await
}

/// Checks that `min_bytes` applies to the sum over all partitions.
async fn read_together(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "min-bytes-across-partitions";
    let topic = format!("{}-together", attempt.name);
    // With more partitions than brokers, two have the same leader.
    let count = i32::try_from(attempt.brokers(check).await?.len() + 1).unwrap_or(1);
    let led = attempt.prepare_topic(&topic, count, &TOPIC_CONFIGS).await?;
    let mut seen: BTreeMap<&str, TopicPartition> = BTreeMap::new();
    let tps = (0..).map(|partition| (topic.clone(), partition));
    let two = led.iter().zip(tps).find_map(|(leader, tp)| {
        let broker = leader.address.as_str();
        Some((broker, [seen.insert(broker, tp.clone())?, tp]))
    });
    let Some((broker, tps)) = two else {
        return Err(Abort::skipped(check, "no broker leads two partitions"));
    };
    let value = Bytes::from(vec![b'x'; HALF_BYTES]);
    let half = [Payload { value: Some(value), time_ms: now_ms(), ..Payload::default() }];
    for tp in &tps {
        write_each(attempt, check, broker, tp, &half).await?;
    }
    let enough = i32::try_from(HALF_BYTES * 3 / 2).unwrap_or(i32::MAX);
    let from = tps.map(|tp| (tp, 0));
    let request = requests::fetch_from(&from, FETCH_MAX_BYTES)
        .with_min_bytes(enough)
        .with_max_wait_ms(TIMEOUT_MS);
    // If the broker wrongly keeps waiting for `min_bytes`, this request times out.
    let (code, _) = fetched(attempt, check, broker, &request).await?;
    attempt.code(check, broker, None, code)?;
    Ok(())
}

/// Checks that a client with a small receive buffer gets intact records.
async fn read_slowly(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "slow-reader";
    let topic = format!("{}-large", attempt.name);
    let led = attempt.prepare_topic(&topic, 1, &TOPIC_CONFIGS).await?;
    let [leader] = &led[..] else { return Ok(()) };
    let broker = leader.address.as_str();
    let large = |number: u8| Payload {
        value: Some(Bytes::from(vec![number; LARGE_BYTES])),
        time_ms: 1,
        ..Payload::default()
    };
    let records: Vec<Payload> = (0..LARGE_RECORDS).map(large).collect();
    let tp = (topic, 0);
    write_each(attempt, check, broker, &tp, &records).await?;
    let request = requests::fetch_from(&[(tp, 0)], FETCH_MAX_BYTES);
    let exchange = async {
        let mut reader =
            Connection::open_with_receive_buffer(broker, Some(RECEIVE_BUFFER_BYTES)).await?;
        reader.send(versions::FETCH, &request).await
    };
    let response = bounded(check, broker, exchange).await?;
    for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
        attempt.code(check, broker, None, data.error_code)?;
    }
    let served = response.responses.into_iter().flat_map(|topic| topic.partitions);
    let served = served.filter_map(|data| data.records).collect::<Vec<Bytes>>().concat();
    let (served, _) =
        decode_batches(served.into(), 0).map_err(|error| Abort::malformed(check, broker, error))?;
    // A broker may be configured to return only one batch per Fetch.
    let served = consumed(served, 0);
    let expected = written(&records, 0);
    let same = expected.iter().zip(&served).take_while(|(entry, other)| entry == other).count();
    attempt.compare(check, broker, &served.len(), &same);
    attempt.compare(check, broker, &true, &!served.is_empty());
    Ok(())
}
