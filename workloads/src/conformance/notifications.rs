//! Checks that a broker does not leave a client waiting: a Fetch returns when a record arrives,
//! `DeleteRecords` completes without further writes, and a failed Produce with acks=0 disconnects.

use std::time::Duration;

use cluster::deadline::{Deadline, timeout};
use history::Expiry;
use history::observation::{Check, FETCH_WAKEUP_MS};
use kafka_protocol::messages::ProduceRequest;
use tokio::time::sleep;
use wire::{Connection, WireError, requests, versions};

use super::attempt::Attempt;
use super::batches::{fetched, record, single, write, write_first};
use super::exchange::{TIMEOUT_MS, bounded};
use super::observation::{Abort, pending, values};
use super::records::{FETCH_MAX_BYTES, TOPIC_CONFIGS};
use crate::shared::clock::now_ms;

const FETCH_MAX_WAIT_MS: i32 = 4_000;
/// Lets the Fetch reach the broker before the Produce. A client cannot observe when its Fetch
/// starts waiting.
const PRODUCE_DELAY: Duration = Duration::from_millis(100);
const DISCONNECT_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let led = attempt.prepare_topic(&topic, 1, &TOPIC_CONFIGS).await?;
    let [leader] = &led[..] else { return Ok(()) };
    let broker = leader.address.as_str();
    let request = single(&topic, record(now_ms(), [None, Some("a")], &[]))?;
    write_first(attempt, broker, &request).await?;
    produce_during_fetch(attempt, broker, &topic, &request).await?;
    produce_to_follower(attempt, broker, request).await?;

    let check = Check::DeleteRecords.id();
    let request = requests::delete_records(&topic, 0, 2, TIMEOUT_MS);
    let response = attempt.send(check, broker, versions::DELETE_RECORDS, &request).await?;
    let mut results = response.topics.iter().flat_map(|topic| &topic.partitions);
    results.try_for_each(|result| attempt.code(check, broker, None, result.error_code))
}

async fn produce_during_fetch(
    attempt: &mut Attempt,
    broker: &str,
    topic: &str,
    produce: &ProduceRequest,
) -> Result<(), Abort> {
    let check = Check::FetchWakesUp.id();
    let request = requests::fetch_from(&[((topic.to_owned(), 0), 1)], FETCH_MAX_BYTES)
        .with_min_bytes(1)
        .with_max_wait_ms(FETCH_MAX_WAIT_MS);
    let writing = async {
        sleep(PRODUCE_DELAY).await;
        let results = write(attempt, check, broker, produce).await?;
        Ok::<_, Abort>((results, Deadline::after(Duration::from_millis(FETCH_WAKEUP_MS))))
    };
    let (response, written) = tokio::join!(fetched(attempt, check, broker, &request), writing);
    let ((code, _), (results, deadline)) = (response?, written?);
    for code in results.into_iter().map(|it| it.0).chain([code]) {
        attempt.code("produce-during-fetch", broker, None, code)?;
    }
    let expected = "a response when the record is acknowledged";
    let late = values(check, broker, expected, "a response after max_wait_ms");
    attempt.observe(match deadline.expiry() {
        None => values(check, broker, expected, expected),
        Some(Expiry::Elapsed) => late,
        Some(expiry) => pending(late, expiry),
    });
    Ok(())
}

/// Closing the connection is a broker's only way to report the error of a Produce with acks=0.
async fn produce_to_follower(
    attempt: &mut Attempt,
    leader: &str,
    produce: ProduceRequest,
) -> Result<(), Abort> {
    let check = Check::AcksZeroDisconnects.id();
    let Some(broker) = attempt.addresses.iter().find(|other| *other != leader).cloned() else {
        attempt.skip(check, "the cluster has one broker");
        return Ok(());
    };
    let (produce, next) = (produce.with_acks(0), requests::metadata(&[]));
    let exchange = async {
        let mut connection = Connection::open(&broker).await?;
        // Requests are handled in order, so a response to the next one proves that the broker
        // handled the Produce and kept the connection. The timeout alone proves nothing.
        let result =
            match timeout(DISCONNECT_TIMEOUT, connection.send(versions::PRODUCE, &produce)).await {
                Ok(result) => result.map(|_| "a response"),
                Err(_) => {
                    connection.send(versions::METADATA, &next).await.map(|_| "an open connection")
                }
            };
        if let Err(WireError::Broken { .. }) = result { Ok("a disconnection") } else { result }
    };
    let actual = bounded(check, &broker, exchange).await?;
    attempt.observe(values(check, &broker, "a disconnection", actual));
    Ok(())
}
