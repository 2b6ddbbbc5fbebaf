//! Checks `max_wait_ms` and `min_bytes` of delayed fetches, and large responses to a slow reader.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use cluster::probe::{Dialogue as Connection, fetches};
use tokio::time::sleep;

use super::attempt::Attempt;
use super::batches::{fetched, record, seen, single, write, write_each, write_first, written};
use super::exchange::{TIMEOUT_MS, bounded};
use super::observation::Abort;
use super::records::{MANY_BYTES, SETTINGS};
use crate::protocol::brokers::TopicPartition;
use crate::protocol::messages::{Payload, now_ms};
use crate::protocol::reads::{fetch, records_in};

/// `max_wait_ms` of a Fetch whose `min_bytes` of 1 MiB is never reached.
const LONGEST_WAIT_MS: i32 = 500;
const BETWEEN_WRITES: Duration = Duration::from_millis(60);
/// Enough records to fill the socket buffers between the broker and the slow reader.
const LARGE_RECORDS: u8 = 40;
const LARGE_BYTES: usize = 50_000;
const READERS_BUFFER_BYTES: u32 = 32 * 1024;
/// Size of the record in each of two partitions.
const HALF_BYTES: usize = 1_000;

pub(super) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let led = attempt.make_topic(&topic, 1, &SETTINGS).await?;
    let [leader] = &led[..] else { return Ok(()) };
    let by = leader.address.as_str();
    let place = (topic.clone(), 0);
    let small = || record(now_ms(), [None, Some("a")], &[]);
    write_first(attempt, by, &single(&topic, small())?).await?;

    // Each record wakes the Fetch without satisfying `min_bytes`. That must not restart its
    // timeout.
    let check = "max-wait";
    let patient =
        fetch(&[(place.clone(), 0)], (1 << 20, LONGEST_WAIT_MS), (MANY_BYTES, MANY_BYTES));
    let writing = async {
        loop {
            sleep(BETWEEN_WRITES).await;
            write(attempt, check, by, &single(&topic, small())?).await?;
        }
    };
    let (code, _) = tokio::select! {
        response = fetched(attempt, check, by, &patient) => response?,
        error = writing => return error,
    };
    attempt.code(check, by, None, code)?;
    read_together(attempt).await?;
    read_slowly(attempt).await
}

/// Checks that `min_bytes` applies to the sum over all partitions.
async fn read_together(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "min-bytes-across-partitions";
    let topic = format!("{}-together", attempt.name);
    // With more partitions than brokers, two have the same leader.
    let count = i32::try_from(attempt.brokers(check).await?.len() + 1).unwrap_or(1);
    let led = attempt.make_topic(&topic, count, &SETTINGS).await?;
    let mut seen: BTreeMap<&str, TopicPartition> = BTreeMap::new();
    let places = (0..).map(|partition| (topic.clone(), partition));
    let two = led.iter().zip(places).find_map(|(leader, place)| {
        let by = leader.address.as_str();
        Some((by, [seen.insert(by, place.clone())?, place]))
    });
    let Some((by, places)) = two else {
        return Err(Abort::skipped(check, "no broker leads two partitions"));
    };
    let value = Bytes::from(vec![b'x'; HALF_BYTES]);
    let half = [Payload { value: Some(value), time_ms: now_ms(), ..Payload::default() }];
    for place in &places {
        write_each(attempt, check, by, (place, &half)).await?;
    }
    let enough = i32::try_from(HALF_BYTES * 3 / 2).unwrap_or(i32::MAX);
    let from = places.map(|place| (place, 0));
    let request = fetch(&from, (enough, TIMEOUT_MS), (MANY_BYTES, MANY_BYTES));
    // A broker that keeps waiting runs into the request timeout.
    let (code, _) = fetched(attempt, check, by, &request).await?;
    attempt.code(check, by, None, code)?;
    Ok(())
}

/// Checks that a client with a small receive buffer gets intact records.
async fn read_slowly(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "slow-reader";
    let topic = format!("{}-large", attempt.name);
    let led = attempt.make_topic(&topic, 1, &SETTINGS).await?;
    let [leader] = &led[..] else { return Ok(()) };
    let by = leader.address.as_str();
    let large = |number: u8| Payload {
        value: Some(Bytes::from(vec![number; LARGE_BYTES])),
        time_ms: 1,
        ..Payload::default()
    };
    let records: Vec<Payload> = (0..LARGE_RECORDS).map(large).collect();
    let place = (topic, 0);
    write_each(attempt, check, by, (&place, &records)).await?;
    let request = fetch(&[(place, 0)], (0, 0), (MANY_BYTES, MANY_BYTES));
    let exchange = async {
        let mut reader = Connection::open_slowly(by.to_owned(), READERS_BUFFER_BYTES).await?;
        reader.ask(fetches::VERSIONS, &request).await
    };
    let response = bounded(check, by, exchange).await?;
    for data in response.responses.iter().flat_map(|topic| &topic.partitions) {
        attempt.code(check, by, None, data.error_code)?;
    }
    let served = response.responses.into_iter().flat_map(|topic| topic.partitions);
    let served = served.filter_map(|data| data.records).collect::<Vec<Bytes>>().concat();
    let (served, _) =
        records_in(served.into(), 0).map_err(|error| Abort::malformed(check, by, error))?;
    // A broker may be configured to return only one batch per Fetch.
    let served = seen(served, 0);
    let expected = written(&records, 0);
    let same = expected.iter().zip(&served).take_while(|(one, other)| one == other).count();
    attempt.compare(check, by, &served.len(), &same);
    attempt.compare(check, by, &true, &!served.is_empty());
    Ok(())
}
