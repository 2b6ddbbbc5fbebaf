//! Checks `DescribeCluster`, `ApiVersions`, `DescribeProducers` and `DescribeTopicPartitions`
//! pagination, which admin tools rely on.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use cluster::probe::{Dialogue as Connection, topic_name};
use history::conformance::Disturbance;
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::describe_producers_request::TopicRequest as ProducersOf;
use kafka_protocol::messages::describe_topic_partitions_request::{
    Cursor, TopicRequest as PartitionsOf,
};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsRequest, BrokerId, DescribeClusterRequest, DescribeProducersRequest,
    DescribeTopicPartitionsRequest,
};
use kafka_protocol::records::Compression;

use super::attempt::Attempt;
use super::batches::{batch, producer_id, record, write_first};
use super::exchange::{TIMEOUT_MS, bounded};
use super::observation::Abort;
use crate::protocol::messages::{now_ms, produce_batches};

const CLUSTER: RangeInclusive<i16> = 0..=1;
pub(crate) const PARTITIONS: RangeInclusive<i16> = 0..=0;
pub(crate) const PRODUCERS: RangeInclusive<i16> = 0..=0;
/// Byte positions at which a request is fragmented: inside its length prefix, header and body.
const PIECES: [usize; 3] = [2, 9, 17];
const BETWEEN_PIECES: Duration = Duration::from_millis(5);
/// Partition count, chosen to span two pages.
const COUNT: i32 = 3;
const ON_FIRST_PAGE: i32 = 2;

pub(crate) async fn ask(attempt: &mut Attempt) -> Result<(), Abort> {
    let topic = attempt.name.clone();
    let led = attempt.make_topic(&topic, COUNT, &[("min.insync.replicas", "1")]).await?;
    cluster(attempt).await?;
    versions(attempt).await?;
    if let Some(leader) = led.first() {
        producers(attempt, &topic, &leader.address).await?;
    }
    // Last, because a broker without DescribeTopicPartitions skips the rest of the suite.
    pages(attempt, &topic).await
}

async fn cluster(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "describe-cluster";
    attempt.await_metadata().await?;
    for by in attempt.addresses.clone() {
        let known = attempt.brokers(check).await?;
        let request = DescribeClusterRequest::default().with_endpoint_type(1);
        let response = attempt.send(check, &by, CLUSTER, &request).await?;
        attempt.code(check, &by, None, response.error_code)?;
        let brokers = response.brokers.iter();
        let actual: BTreeMap<i32, String> =
            brokers.map(|one| (one.broker_id.0, format!("{}:{}", one.host, one.port))).collect();
        attempt.compare(check, &by, &known, &actual);
    }
    Ok(())
}

/// Checks `ApiVersions`. A client newer than the broker must be able to read the supported versions
/// (KIP-511).
async fn versions(attempt: &mut Attempt) -> Result<(), Abort> {
    let check = "unsupported-api-versions";
    let by = attempt.anybody();
    let exchange = async {
        let mut newer = Connection::open_at(by.clone()).await?;
        newer.ask_in_unknown_version().await
    };
    let response = bounded(check, &by, exchange).await?;
    attempt.code(check, &by, Some(Error::UnsupportedVersion), response.error_code)?;
    let tells = response.api_keys.iter().any(|api| api.api_key == ApiKey::ApiVersions as i16);
    attempt.compare(check, &by, &true, &tells);
    let check = "fragmented-request";
    let exchange = async {
        let mut slow = Connection::open_at(by.clone()).await?;
        slow.ask_in_pieces(0..=2, &ApiVersionsRequest::default(), (&PIECES, BETWEEN_PIECES)).await
    };
    let response = bounded(check, &by, exchange).await?;
    attempt.code(check, &by, None, response.error_code)?;
    let check = "advertises-produce-v0";
    let known = attempt.send(check, &by, 0..=2, &ApiVersionsRequest::default()).await?;
    let produce = known.api_keys.iter().find(|api| api.api_key == ApiKey::Produce as i16);
    attempt.compare(check, &by, &Some(0), &produce.map(|api| api.min_version));
    Ok(())
}

/// A partition's index, leader, leader epoch, replicas and ISR.
type Told = (i32, i32, i32, Vec<BrokerId>, Vec<BrokerId>);

async fn pages(attempt: &mut Attempt, topic: &str) -> Result<(), Abort> {
    let check = "paginate-partitions";
    let by = attempt.anybody();
    let before = attempt.partitions(check, &by, topic).await?;
    let known = before.iter().flatten().cloned().map(|one| {
        let (leader, epoch) = (one.leader_id.0, one.leader_epoch);
        (one.partition_index, leader, epoch, one.replica_nodes, one.isr_nodes)
    });
    let known: Vec<Told> = known.collect();
    let mut from = None;
    let (first, rest) = known.split_at(known.len().min(ON_FIRST_PAGE as usize));
    for (page, more) in [(first, true), (rest, false)] {
        let request = DescribeTopicPartitionsRequest::default()
            .with_topics(vec![PartitionsOf::default().with_name(topic_name(topic))])
            .with_response_partition_limit(ON_FIRST_PAGE)
            .with_cursor(from.take());
        let response = attempt.send(check, &by, PARTITIONS, &request).await?;
        let mut actual: Vec<Told> = Vec::new();
        for topic in response.topics {
            attempt.code(check, &by, None, topic.error_code)?;
            actual.extend(topic.partitions.into_iter().map(|one| {
                let (leader, epoch) = (one.leader_id.0, one.leader_epoch);
                (one.partition_index, leader, epoch, one.replica_nodes, one.isr_nodes)
            }));
        }
        attempt.compare(check, &by, &page.to_vec(), &actual);
        let next = response.next_cursor.map(|next| (next.topic_name, next.partition_index));
        attempt.compare(check, &by, &more.then(|| (topic_name(topic), ON_FIRST_PAGE)), &next);
        from = next.map(|(topic, partition)| {
            Cursor::default().with_topic_name(topic).with_partition_index(partition)
        });
    }
    if attempt.partitions(check, &by, topic).await? != before {
        // A follower left or joined the ISR between the requests.
        attempt.disturb(Disturbance::Stall);
    }
    Ok(())
}

/// A `DescribeProducers` request for one partition.
pub(crate) fn producers_of(topic: &str, partition: i32) -> DescribeProducersRequest {
    let partition =
        ProducersOf::default().with_name(topic_name(topic)).with_partition_indexes(vec![partition]);
    DescribeProducersRequest::default().with_topics(vec![partition])
}

/// Produces three records and checks the producer state that the leader reports.
async fn producers(attempt: &mut Attempt, topic: &str, by: &str) -> Result<(), Abort> {
    let check = "describe-producers";
    let producer = producer_id(attempt, by).await?;
    let base_ms = now_ms() - 60_000;
    let records = [1_000, 3_000, 2_000].map(|ms| record(base_ms + ms, [Some("a"), Some("1")], &[]));
    let batch = batch(producer, 0, &records, Compression::None)?;
    write_first(attempt, by, &produce_batches([(topic, vec![(0, batch)])], TIMEOUT_MS)).await?;

    let request = producers_of(topic, 0);
    let response = attempt.send(check, by, PRODUCERS, &request).await?;
    let mut actual = Vec::new();
    for one in response.topics.iter().flat_map(|topic| &topic.partitions) {
        attempt.code(check, by, None, one.error_code)?;
        let known = one.active_producers.iter();
        actual.extend(known.map(|known| {
            let (id, epoch) = (known.producer_id.0, known.producer_epoch);
            (id, epoch, known.last_sequence, known.last_timestamp)
        }));
    }
    let expected = vec![(producer.id, i32::from(producer.epoch), 2, base_ms + 3_000)];
    attempt.compare(check, by, &expected, &actual);
    Ok(())
}
