//! Requests that describe or change topics and their replicas.

use std::collections::BTreeSet;

use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, CreatePartitionsRequest, CreateTopicsRequest,
    DeleteTopicsRequest, DescribeTopicPartitionsRequest, ElectLeadersRequest, MetadataRequest,
};
use uuid::Uuid;

use super::names::{broker_ids, string, topic_name};
use crate::TopicPartition;

const PREFERRED_ELECTION: i8 = 0;
const REASSIGNMENT_TIMEOUT_MS: i32 = 4_000;

/// Builds a Metadata request that names each of `topics` once, with auto-creation disabled.
pub fn metadata(topics: &[&str]) -> MetadataRequest {
    let topics: BTreeSet<_> = topics.iter().collect();
    let topics = topics
        .into_iter()
        .map(|topic| MetadataRequestTopic::default().with_name(Some(topic_name(topic))));
    MetadataRequest::default()
        .with_topics(Some(topics.collect()))
        .with_allow_auto_topic_creation(false)
}

pub fn metadata_of_all_topics() -> MetadataRequest {
    MetadataRequest::default().with_topics(None)
}

/// Builds a request for the first `page_size` partitions. Set a [`cursor`] for later pages.
pub fn describe_topic_partitions(
    topics: impl IntoIterator<Item = impl AsRef<str>>,
    page_size: i32,
) -> DescribeTopicPartitionsRequest {
    let topics = topics
        .into_iter()
        .map(|topic| TopicRequest::default().with_name(topic_name(topic.as_ref())));
    DescribeTopicPartitionsRequest::default()
        .with_topics(topics.collect())
        .with_response_partition_limit(page_size)
}

pub fn cursor(topic: &str, partition: i32) -> Cursor {
    Cursor::default().with_topic_name(topic_name(topic)).with_partition_index(partition)
}

pub fn create_topics(topics: Vec<CreatableTopic>, timeout_ms: i32) -> CreateTopicsRequest {
    CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms)
}

/// Describes a topic for [`create_topics`]. A count of -1 selects the broker's default.
pub fn new_topic(name: &str, partitions: i32, replication_factor: i16) -> CreatableTopic {
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(partitions)
        .with_replication_factor(replication_factor)
}

/// Like [`new_topic`], with the broker IDs of each partition's replicas.
pub fn new_assigned_topic(name: &str, replicas: &[Vec<i32>]) -> CreatableTopic {
    let assignments = (0..).zip(replicas).map(|(partition, ids)| {
        CreatableReplicaAssignment::default()
            .with_partition_index(partition)
            .with_broker_ids(broker_ids(ids))
    });
    new_topic(name, -1, -1).with_assignments(assignments.collect())
}

/// Converts (name, value) pairs to the configs of a [`new_topic`].
pub fn topic_configs(configs: &[(impl AsRef<str>, impl AsRef<str>)]) -> Vec<CreatableTopicConfig> {
    let configs = configs.iter().map(|(name, value)| {
        CreatableTopicConfig::default()
            .with_name(string(name.as_ref()))
            .with_value(Some(string(value.as_ref())))
    });
    configs.collect()
}

pub fn create_partitions(
    topics: Vec<CreatePartitionsTopic>,
    timeout_ms: i32,
) -> CreatePartitionsRequest {
    CreatePartitionsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms)
}

/// Describes a topic for [`create_partitions`]. `replicas` assigns the new partitions.
pub fn new_partitions(
    topic: &str,
    total: i32,
    replicas: Option<&[Vec<i32>]>,
) -> CreatePartitionsTopic {
    let assign =
        |ids: &Vec<i32>| CreatePartitionsAssignment::default().with_broker_ids(broker_ids(ids));
    CreatePartitionsTopic::default()
        .with_name(topic_name(topic))
        .with_count(total)
        .with_assignments(replicas.map(|replicas| replicas.iter().map(assign).collect()))
}

pub fn delete_topics_by_id(ids: &[Uuid], timeout_ms: i32) -> DeleteTopicsRequest {
    let topics =
        ids.iter().map(|id| DeleteTopicState::default().with_name(None).with_topic_id(*id));
    DeleteTopicsRequest::default().with_topics(topics.collect()).with_timeout_ms(timeout_ms)
}

pub fn delete_topics_by_name(names: &[impl AsRef<str>], timeout_ms: i32) -> DeleteTopicsRequest {
    let names = names.iter().map(|name| topic_name(name.as_ref()));
    DeleteTopicsRequest::default().with_topic_names(names.collect()).with_timeout_ms(timeout_ms)
}

/// Builds a preferred leader election for `partitions`, or for all partitions if `None`.
pub fn elect_leaders(
    partitions: Option<&[TopicPartition]>,
    timeout_ms: i32,
) -> ElectLeadersRequest {
    let entry = |(topic, partition): &TopicPartition| {
        TopicPartitions::default().with_topic(topic_name(topic)).with_partitions(vec![*partition])
    };
    ElectLeadersRequest::default()
        .with_election_type(PREFERRED_ELECTION)
        .with_topic_partitions(partitions.map(|partitions| partitions.iter().map(entry).collect()))
        .with_timeout_ms(timeout_ms)
}

/// Builds a request that reassigns a partition, or cancels its reassignment if `replicas` is
/// `None`.
pub fn reassignment(
    topic: &str,
    partition: i32,
    replicas: Option<&[i32]>,
) -> AlterPartitionReassignmentsRequest {
    let moved = ReassignablePartition::default()
        .with_partition_index(partition)
        .with_replicas(replicas.map(broker_ids));
    let topic =
        ReassignableTopic::default().with_name(topic_name(topic)).with_partitions(vec![moved]);
    AlterPartitionReassignmentsRequest::default()
        .with_timeout_ms(REASSIGNMENT_TIMEOUT_MS)
        .with_topics(vec![topic])
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::BrokerId;

    use super::*;

    #[test]
    fn reassignment_preserves_replica_order_and_none_cancels() {
        let request = reassignment("t", 3, Some(&[2, 1]));
        let moved = &request.topics[0].partitions[0];
        assert_eq!(moved.partition_index, 3);
        assert_eq!(moved.replicas, Some(vec![BrokerId(2), BrokerId(1)]));
        let cancelled = reassignment("t", 3, None);
        assert_eq!(
            cancelled.topics[0].partitions[0].replicas, None,
            "KIP-455: null replicas cancel"
        );
    }
}
