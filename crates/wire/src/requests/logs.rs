//! Requests that read or write partition logs.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, Ordering};

use bytes::Bytes;
use kafka_protocol::messages::delete_records_request::{
    DeleteRecordsPartition, DeleteRecordsTopic,
};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    BrokerId, DeleteRecordsRequest, DescribeProducersRequest, FetchRequest, InitProducerIdRequest,
    ListOffsetsRequest, OffsetForLeaderEpochRequest, ProduceRequest, TopicName,
};

use super::names::topic_name;
use crate::TopicPartition;

/// The replica ID of a consumer.
pub const CONSUMER: BrokerId = BrokerId(-1);
/// The leader epoch that disables fencing and divergence detection.
pub const NO_EPOCH: i32 = -1;
/// `ListOffsets` timestamp for the latest offset, which for consumers is the high watermark.
pub const LATEST: i64 = -1;
/// `ListOffsets` timestamp for the log start offset.
pub const EARLIEST: i64 = -2;
/// `ListOffsets` timestamp for the record with the largest timestamp. Requires version 7.
pub const MAX_TIMESTAMP: i64 = -3;
const ACKS_ALL: i16 = -1;

/// The `max_wait_ms` of [`fetch`]. It belongs to the process, because every probe and reader needs it.
static FETCH_WAIT_MS: AtomicI32 = AtomicI32::new(0);

/// Gives every later [`fetch`] a wait, for brokers that serve nothing without one.
pub fn set_fetch_wait_ms(wait_ms: i32) {
    FETCH_WAIT_MS.store(wait_ms, Ordering::Relaxed);
}

/// A partition to read from.
#[derive(Clone, Copy, Debug)]
pub struct Target<'a> {
    pub topic: &'a str,
    pub partition: i32,
    /// The expected leader epoch. A replica in another epoch rejects the request, unless this is
    /// [`NO_EPOCH`].
    pub leader_epoch: i32,
}

impl<'a> Target<'a> {
    pub fn fenced((topic, partition): &'a TopicPartition, leader_epoch: i32) -> Self {
        Self { topic, partition: *partition, leader_epoch }
    }

    pub fn unfenced(tp: &'a TopicPartition) -> Self {
        Self::fenced(tp, NO_EPOCH)
    }

    /// Returns a fetch position at `offset`. It has no last fetched epoch, so the broker does not
    /// check for log divergence.
    pub const fn at(self, offset: i64) -> FetchPosition<'a> {
        FetchPosition { target: self, offset, last_fetched_epoch: NO_EPOCH }
    }
}

/// One partition of a Fetch request.
#[derive(Clone, Copy, Debug)]
pub struct FetchPosition<'a> {
    pub target: Target<'a>,
    pub offset: i64,
    pub last_fetched_epoch: i32,
}

fn by_topic<'a, P, T>(
    partitions: impl Iterator<Item = (&'a str, P)>,
    topic: fn(TopicName, Vec<P>) -> T,
) -> Vec<T> {
    let mut topics: BTreeMap<&str, Vec<P>> = BTreeMap::new();
    for (name, partition) in partitions {
        topics.entry(name).or_default().push(partition);
    }
    topics.into_iter().map(|(name, partitions)| topic(topic_name(name), partitions)).collect()
}

/// Builds a sessionless consumer Fetch that returns immediately. `max_bytes` limits both each
/// partition and the whole response.
pub fn fetch(positions: &[FetchPosition<'_>], max_bytes: i32) -> FetchRequest {
    let partitions = positions.iter().map(|position| {
        let partition = FetchPartition::default()
            .with_partition(position.target.partition)
            .with_current_leader_epoch(position.target.leader_epoch)
            .with_fetch_offset(position.offset)
            .with_last_fetched_epoch(position.last_fetched_epoch)
            .with_partition_max_bytes(max_bytes);
        (position.target.topic, partition)
    });
    let topics = by_topic(partitions, |name, partitions| {
        FetchTopic::default().with_topic(name).with_partitions(partitions)
    });
    FetchRequest::default()
        .with_replica_id(CONSUMER)
        .with_max_wait_ms(FETCH_WAIT_MS.load(Ordering::Relaxed))
        .with_min_bytes(0)
        .with_max_bytes(max_bytes)
        .with_session_epoch(-1)
        .with_topics(topics)
}

/// Like [`fetch`], but takes (partition, offset) pairs and sends no leader epoch.
pub fn fetch_from(offsets: &[(TopicPartition, i64)], max_bytes: i32) -> FetchRequest {
    let positions: Vec<_> =
        offsets.iter().map(|(tp, offset)| Target::unfenced(tp).at(*offset)).collect();
    fetch(&positions, max_bytes)
}

/// Builds a consumer's `ListOffsets` request for the first record at or after `timestamp`, which is
/// in epoch ms or a special value such as [`LATEST`].
pub fn list_offsets(targets: &[Target<'_>], timestamp: i64) -> ListOffsetsRequest {
    let partitions = targets.iter().map(|target| {
        let partition = ListOffsetsPartition::default()
            .with_partition_index(target.partition)
            .with_current_leader_epoch(target.leader_epoch)
            .with_timestamp(timestamp);
        (target.topic, partition)
    });
    let topics = by_topic(partitions, |name, partitions| {
        ListOffsetsTopic::default().with_name(name).with_partitions(partitions)
    });
    ListOffsetsRequest::default().with_replica_id(CONSUMER).with_topics(topics)
}

/// Like [`list_offsets`], but takes one partition and sends no leader epoch.
pub fn list_offset(tp: &TopicPartition, timestamp: i64) -> ListOffsetsRequest {
    list_offsets(&[Target::unfenced(tp)], timestamp)
}

/// Builds a request for the end offset of one leader epoch per partition.
pub fn offset_for_leader_epoch(epochs: &[(Target<'_>, i32)]) -> OffsetForLeaderEpochRequest {
    let partitions = epochs.iter().map(|(target, epoch)| {
        let partition = OffsetForLeaderPartition::default()
            .with_partition(target.partition)
            .with_current_leader_epoch(target.leader_epoch)
            .with_leader_epoch(*epoch);
        (target.topic, partition)
    });
    let topics = by_topic(partitions, |name, partitions| {
        OffsetForLeaderTopic::default().with_topic(name).with_partitions(partitions)
    });
    OffsetForLeaderEpochRequest::default().with_replica_id(CONSUMER).with_topics(topics)
}

pub fn describe_producers(partitions: &[&TopicPartition]) -> DescribeProducersRequest {
    let partitions = partitions.iter().map(|(topic, partition)| (topic.as_str(), *partition));
    let topics = by_topic(partitions, |name, partitions| {
        TopicRequest::default().with_name(name).with_partition_indexes(partitions)
    });
    DescribeProducersRequest::default().with_topics(topics)
}

/// Builds a non-transactional `InitProducerId` request.
pub fn init_producer_id() -> InitProducerIdRequest {
    InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(60_000)
}

/// Builds an acks=all Produce request from encoded batches, grouped by topic.
pub fn produce<'a>(
    topics: impl IntoIterator<Item = (&'a str, Vec<(i32, Bytes)>)>,
    timeout_ms: i32,
) -> ProduceRequest {
    let topics = topics.into_iter().map(|(name, batches)| {
        let data = batches.into_iter().map(|(partition, records)| {
            PartitionProduceData::default().with_index(partition).with_records(Some(records))
        });
        TopicProduceData::default().with_name(topic_name(name)).with_partition_data(data.collect())
    });
    ProduceRequest::default()
        .with_transactional_id(None)
        .with_acks(ACKS_ALL)
        .with_timeout_ms(timeout_ms)
        .with_topic_data(topics.collect())
}

/// Builds a request that deletes the records below offset `before`. The leader waits up to
/// `timeout_ms` for its followers.
pub fn delete_records(
    topic: &str,
    partition: i32,
    before: i64,
    timeout_ms: i32,
) -> DeleteRecordsRequest {
    let partition =
        DeleteRecordsPartition::default().with_partition_index(partition).with_offset(before);
    let topic =
        DeleteRecordsTopic::default().with_name(topic_name(topic)).with_partitions(vec![partition]);
    DeleteRecordsRequest::default().with_timeout_ms(timeout_ms).with_topics(vec![topic])
}
