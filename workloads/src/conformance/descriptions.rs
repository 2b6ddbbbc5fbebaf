//! Checks `DescribeCluster`, `ApiVersions`, `DescribeProducers` and `DescribeTopicPartitions`
//! pagination, which admin tools rely on.

use std::collections::BTreeMap;
use std::time::Duration;

use history::conformance::Disturbance;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::{ApiKey, ApiVersionsRequest, BrokerId, DescribeClusterRequest};
use kafka_protocol::records::Compression;
use wire::requests::topic_name;
use wire::versions::Versions;
use wire::{Connection, requests, versions};

use super::attempt::Attempt;
use super::batches::{batch, producer_id, record, write_first};
use super::exchange::{TIMEOUT_MS, bounded};
use super::observation::Abort;
use crate::shared::clock::now_ms;

const DESCRIBE_CLUSTER_VERSIONS: Versions = 0..=1;
/// Byte positions at which a request is fragmented: inside its length prefix, header and body.
const SPLITS: [usize; 3] = [2, 9, 17];
const FRAGMENT_DELAY: Duration = Duration::from_millis(5);
/// Partition count, chosen to span two pages.
const COUNT: i32 = 3;
const PAGE_SIZE: i32 = 2;

pub(crate) async fn run(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let led = attempt.prepare_topic(&topic, COUNT, &[("min.insync.replicas", "1")]).await?;
    cluster(attempt).await?;
    api_versions(attempt).await?;
    if let Some(leader) = led.first() {
        producers(attempt, &topic, &leader.address).await?;
    }
    // Run this check last, because the rest of the suite is skipped if the broker lacks
    // DescribeTopicPartitions.
    pages(attempt, &topic).await
}

async fn cluster(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "describe-cluster";
    attempt.await_metadata().await?;
    for broker in attempt.addresses.clone() {
        let known = attempt.brokers(check).await?;
        let request = DescribeClusterRequest::default().with_endpoint_type(1);
        let response = attempt.send(check, &broker, DESCRIBE_CLUSTER_VERSIONS, &request).await?;
        attempt.code(check, &broker, None, response.error_code)?;
        let brokers = response.brokers.iter();
        let actual: BTreeMap<i32, String> = brokers
            .map(|entry| (entry.broker_id.0, format!("{}:{}", entry.host, entry.port)))
            .collect();
        attempt.compare(check, &broker, &known, &actual);
    }
    Ok(())
}

/// Checks `ApiVersions`. A client newer than the broker must be able to read the supported versions
/// (KIP-511).
async fn api_versions(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "unsupported-api-versions";
    let broker = attempt.any_broker();
    let exchange = async {
        let mut newer = Connection::open(&broker).await?;
        newer.send_unknown_version().await
    };
    let response = bounded(check, &broker, exchange).await?;
    attempt.code(check, &broker, Some(Error::UnsupportedVersion), response.error_code)?;
    let lists_itself =
        response.api_keys.iter().any(|api| api.api_key == ApiKey::ApiVersions as i16);
    attempt.compare(check, &broker, &true, &lists_itself);
    let check = "fragmented-request";
    let exchange = async {
        let mut slow = Connection::open(&broker).await?;
        slow.send_fragmented(0..=2, &ApiVersionsRequest::default(), &SPLITS, FRAGMENT_DELAY).await
    };
    let response = bounded(check, &broker, exchange).await?;
    attempt.code(check, &broker, None, response.error_code)?;
    let check = "advertises-produce-v0";
    let known = attempt.send(check, &broker, 0..=2, &ApiVersionsRequest::default()).await?;
    let produce = known.api_keys.iter().find(|api| api.api_key == ApiKey::Produce as i16);
    attempt.compare(check, &broker, &Some(0), &produce.map(|api| api.min_version));
    Ok(())
}

/// A partition's index, leader, leader epoch, replicas and ISR.
type PartitionSummary = (i32, i32, i32, Vec<BrokerId>, Vec<BrokerId>);

async fn pages(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let check = "paginate-partitions";
    let broker = attempt.any_broker();
    let before = attempt.partitions(check, &broker, topic).await?;
    let known = before.iter().flatten().cloned().map(|entry| {
        let (leader, epoch) = (entry.leader_id.0, entry.leader_epoch);
        (entry.partition_index, leader, epoch, entry.replica_nodes, entry.isr_nodes)
    });
    let known: Vec<PartitionSummary> = known.collect();
    let mut from = None;
    let (first, rest) = known.split_at(known.len().min(PAGE_SIZE as usize));
    for (page, more) in [(first, true), (rest, false)] {
        let request =
            requests::describe_topic_partitions([topic], PAGE_SIZE).with_cursor(from.take());
        let response =
            attempt.send(check, &broker, versions::DESCRIBE_TOPIC_PARTITIONS, &request).await?;
        let mut actual: Vec<PartitionSummary> = Vec::new();
        for topic in response.topics {
            attempt.code(check, &broker, None, topic.error_code)?;
            actual.extend(topic.partitions.into_iter().map(|entry| {
                let (leader, epoch) = (entry.leader_id.0, entry.leader_epoch);
                (entry.partition_index, leader, epoch, entry.replica_nodes, entry.isr_nodes)
            }));
        }
        attempt.compare(check, &broker, &page.to_vec(), &actual);
        let next = response.next_cursor.map(|next| (next.topic_name, next.partition_index));
        attempt.compare(check, &broker, &more.then(|| (topic_name(topic), PAGE_SIZE)), &next);
        from = next.map(|(topic, partition)| requests::cursor(&topic, partition));
    }
    if attempt.partitions(check, &broker, topic).await? != before {
        // A follower left or joined the ISR between the requests.
        attempt.disturb(Disturbance::Stall);
    }
    Ok(())
}

/// Produces three records and checks the producer state that the leader reports.
async fn producers(attempt: &mut Attempt, topic: &str, broker: &str) -> Result<(), Abort> {
    let check = "describe-producers";
    let producer = producer_id(attempt, broker).await?;
    let base_ms = now_ms() - 60_000;
    let records = [1_000, 3_000, 2_000].map(|ms| record(base_ms + ms, [Some("a"), Some("1")], &[]));
    let batch = batch(producer, 0, &records, Compression::None)?;
    write_first(attempt, broker, &requests::produce([(topic, vec![(0, batch)])], TIMEOUT_MS))
        .await?;

    let request = requests::describe_producers(&[&(topic.to_owned(), 0)]);
    let response = attempt.send(check, broker, versions::DESCRIBE_PRODUCERS, &request).await?;
    let mut actual = Vec::new();
    for entry in response.topics.iter().flat_map(|topic| &topic.partitions) {
        attempt.code(check, broker, None, entry.error_code)?;
        let known = entry.active_producers.iter();
        actual.extend(known.map(|known| {
            let (id, epoch) = (known.producer_id.0, known.producer_epoch);
            (id, epoch, known.last_sequence, known.last_timestamp)
        }));
    }
    let expected = vec![(producer.id, i32::from(producer.epoch), 2, base_ms + 3_000)];
    attempt.compare(check, broker, &expected, &actual);
    Ok(())
}
