//! DescribeTopicPartitions: paginated topic metadata, including the ELR (KIP-966).

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition as Partition,
    DescribeTopicPartitionsResponseTopic as Topic,
};
use kafka_protocol::messages::{
    BrokerId, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, TopicName,
    describe_topic_partitions_request,
};
use kafka_protocol::protocol::StrBytes;
use replication::controller::topics;
use replication::metadata::Image;

use super::authorized;
use super::metadata::{ids, offline};
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{Request, array, int32, string, structure};

/// Maximum number of partitions per response.
const MAX_PARTITIONS: usize = 2000;

pub(in crate::server) static DESCRIBE_TOPIC_PARTITIONS: ServedApi = ServedApi::by_brokers(
    (0, 0),
    Request::of::<DescribeTopicPartitionsRequest>(&[
        array("topics").of::<describe_topic_partitions_request::TopicRequest>(&[string("name")]),
        int32("response_partition_limit"),
        structure("cursor").nullable().of::<describe_topic_partitions_request::Cursor>(&[
            string("topic_name"),
            int32("partition_index"),
        ]),
    ]),
    handled_by!(handle),
);

async fn handle(
    request: DescribeTopicPartitionsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> DescribeTopicPartitionsResponse {
    let metadata = services.image();
    let image = &metadata.0;
    let mut names: Vec<String> = if request.topics.is_empty() {
        image.topics().map(|topic| topic.name.clone()).collect()
    } else {
        request.topics.iter().map(|topic| topic.name.to_string()).collect()
    };
    names.sort();
    names.dedup();
    let (first, mut from) = match &request.cursor {
        Some(cursor) => (cursor.topic_name.to_string(), cursor.partition_index),
        None => (String::new(), 0),
    };
    let goes_on = request.cursor.is_none() || request.topics.is_empty() || names.contains(&first);
    if !goes_on {
        let rejected = request.topics.into_iter().map(|topic| {
            Topic::default()
                .with_name(Some(topic.name))
                .with_error_code(ResponseError::InvalidRequest.code())
        });
        return DescribeTopicPartitionsResponse::default().with_topics(rejected.collect());
    }
    let requested = usize::try_from(request.response_partition_limit).unwrap_or(0);
    let mut left = if requested == 0 { MAX_PARTITIONS } else { requested.min(MAX_PARTITIONS) };
    let mut response = DescribeTopicPartitionsResponse::default();
    for name in names.into_iter().filter(|name| *name >= first) {
        let begin = if name == first { std::mem::take(&mut from) } else { 0 };
        if left == 0 {
            response.next_cursor = Some(cursor(&name, begin));
            break;
        }
        let (topic, next) = describe_topic(image, &name, begin, left);
        left -= topic.partitions.len().min(left);
        response.topics.push(topic);
        if let Some(next) = next {
            response.next_cursor = Some(cursor(&name, next));
            break;
        }
    }
    response
}

fn cursor(name: &str, partition: i32) -> Cursor {
    Cursor::default()
        .with_topic_name(TopicName(StrBytes::from_string(name.to_owned())))
        .with_partition_index(partition)
}

/// Describes a topic starting at partition `from`. Also returns the next page's first partition.
fn describe_topic(image: &Image, name: &str, from: i32, most: usize) -> (Topic, Option<i32>) {
    let response = Topic::default()
        .with_name(Some(TopicName(StrBytes::from_string(name.to_owned()))))
        .with_topic_authorized_operations(authorized::ON_TOPICS);
    let Some(topic) = image.topic_by_name(name) else {
        return (response.with_error_code(ResponseError::UnknownTopicOrPartition.code()), None);
    };
    let mut rest = topic.partitions.range(from..);
    let partitions = rest.by_ref().take(most).map(|(index, partition)| {
        let error = match partition.leader {
            None => ResponseError::LeaderNotAvailable.code(),
            Some(_) => 0,
        };
        Partition::default()
            .with_error_code(error)
            .with_partition_index(*index)
            .with_leader_id(BrokerId(partition.leader.map_or(-1, |id| id.0)))
            .with_leader_epoch(partition.leader_epoch.0)
            .with_replica_nodes(ids(&partition.replicas))
            .with_isr_nodes(ids(&partition.isr))
            .with_eligible_leader_replicas(Some(ids(&partition.elr)))
            .with_last_known_elr(Some(ids(&partition.last_known_elr)))
            .with_offline_replicas(offline(image, &partition.replicas))
    });
    let response = response
        .with_topic_id(topic.id.0)
        .with_is_internal(topics::is_internal(&topic.name))
        .with_partitions(partitions.collect());
    (response, rest.next().map(|(index, _)| *index))
}

#[cfg(test)]
mod tests {
    use replication::metadata::Record;
    use replication::types::PartitionId;

    use super::*;
    use crate::server::api::metadata::tests::topic;

    #[test]
    fn next_page_starts_after_last_returned_partition() {
        let topic = topic();
        let mut image = Image::default();
        image.apply(1, &Record::Topic { name: topic.name, id: topic.id }).unwrap();
        for index in 0..3 {
            let id = PartitionId { topic: topic.id, index };
            let state = topic.partitions[&0].clone();
            image.apply(1, &Record::Partition { id, state }).unwrap();
        }
        assert_eq!(describe_topic(&image, "t", 0, 1).1, Some(1));
    }
}
