//! Reads a broker's partition metadata with `DescribeTopicPartitions`, which returns the ISR and
//! ELR together. Falls back to Metadata if the broker does not support it.

use std::collections::{BTreeMap, BTreeSet};

use history::Key;
use kafka_protocol::messages::{
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, MetadataResponse,
};
use wire::versions::DESCRIBE_TOPIC_PARTITIONS;
use wire::{Connection, WireError, requests};

use super::identities::name_of;
use super::versions;
use super::view::{PartitionView, metadata_request, read_metadata};

/// Page size. The broker may enforce a lower limit.
const MAX_PARTITIONS: i32 = 2000;

/// One broker's metadata for a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PartitionMetadata {
    pub(super) view: PartitionView,
    /// Empty if not reported.
    pub(super) topic_id: String,
    /// The eligible leader replicas, or `None` if not reported.
    pub(super) elr: Option<Vec<i32>>,
}

/// Returns the metadata of all partitions of the topics in `keys`.
pub(super) async fn partitions(
    connection: &mut Connection,
    keys: &[Key],
) -> Result<BTreeMap<Key, PartitionMetadata>, WireError> {
    let mut request = describe(keys);
    let mut metadata = BTreeMap::new();
    loop {
        let response = match connection.send(DESCRIBE_TOPIC_PARTITIONS, &request).await {
            Err(WireError::Unsupported { .. }) => return without_elr(connection, keys).await,
            response => response?,
        };
        metadata.extend(read(&response));
        let Some(next) = response.next_cursor else { return Ok(metadata) };
        request.cursor = Some(requests::cursor(&next.topic_name, next.partition_index));
    }
}

async fn without_elr(
    connection: &mut Connection,
    keys: &[Key],
) -> Result<BTreeMap<Key, PartitionMetadata>, WireError> {
    let response = connection.send(versions::METADATA_WITH_EPOCHS, &metadata_request(keys)).await?;
    Ok(read_without_elr(&response))
}

fn read_without_elr(response: &MetadataResponse) -> BTreeMap<Key, PartitionMetadata> {
    // Metadata has topic ids from version 10 on.
    let with_id = response.topics.iter().filter(|topic| !topic.topic_id.is_nil());
    let ids: BTreeMap<&str, String> = with_id
        .filter_map(|topic| Some((topic.name.as_ref()?.0.as_str(), topic.topic_id.to_string())))
        .collect();
    let entry = |(key, view): (Key, PartitionView)| {
        let topic_id = key.split().and_then(|(topic, _)| ids.get(topic)).cloned();
        (key, PartitionMetadata { view, topic_id: topic_id.unwrap_or_default(), elr: None })
    };
    read_metadata(response).keys.into_iter().map(entry).collect()
}

fn describe(keys: &[Key]) -> DescribeTopicPartitionsRequest {
    let topics: BTreeSet<&str> =
        keys.iter().filter_map(|key| key.split().map(|(topic, _)| topic)).collect();
    requests::describe_topic_partitions(topics, MAX_PARTITIONS)
}

fn read(response: &DescribeTopicPartitionsResponse) -> BTreeMap<Key, PartitionMetadata> {
    let named = response.topics.iter().filter_map(|topic| Some((topic.name.as_ref()?, topic)));
    named
        .flat_map(|(name, topic)| {
            topic.partitions.iter().map(move |entry| {
                let nodes = [&entry.replica_nodes, &entry.isr_nodes, &entry.offline_replicas];
                let elr = entry.eligible_leader_replicas.as_ref();
                let metadata = PartitionMetadata {
                    view: PartitionView::new(name_of, entry.leader_id, entry.leader_epoch, nodes),
                    topic_id: topic.topic_id.to_string(),
                    elr: elr.map(|elr| {
                        elr.iter().filter_map(|id| Some(name_of(*id)?.id().cast_signed())).collect()
                    }),
                };
                (Key::new(name.0.as_str(), entry.partition_index), metadata)
            })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::BrokerId;
    use kafka_protocol::messages::describe_topic_partitions_response::{
        DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
    };

    use kafka_protocol::messages::metadata_response::{
        MetadataResponsePartition, MetadataResponseTopic,
    };
    use wire::requests::topic_name;

    use super::*;

    #[test]
    fn request_lists_each_topic_once() {
        let request = describe(&["a-0", "b-0", "a-1"].map(Key::from));
        let names: Vec<&str> = request.topics.iter().map(|topic| topic.name.0.as_str()).collect();
        assert_eq!(names, ["a", "b"]);
    }

    #[test]
    fn metadata_provides_the_topic_id_if_it_has_one() {
        const ID: &str = "00000000-0000-0000-0000-000000000007";
        let topic = |name| {
            MetadataResponseTopic::default()
                .with_name(Some(topic_name(name)))
                .with_partitions(vec![MetadataResponsePartition::default()])
        };
        let topics = vec![topic("a").with_topic_id(ID.parse().unwrap()), topic("b")];
        let metadata = read_without_elr(&MetadataResponse::default().with_topics(topics));
        let ids: Vec<_> = metadata.into_values().map(|entry| entry.topic_id).collect();
        assert_eq!(ids, [ID, ""]);
    }

    #[test]
    fn null_elr_differs_from_empty_elr() {
        let partition = |index, elr: Option<Vec<BrokerId>>| {
            DescribeTopicPartitionsResponsePartition::default()
                .with_partition_index(index)
                .with_isr_nodes(vec![BrokerId(1)])
                .with_eligible_leader_replicas(elr)
        };
        let partitions = vec![
            partition(0, None),
            partition(1, Some(vec![])),
            partition(2, Some(vec![BrokerId(2)])),
        ];
        let topic = DescribeTopicPartitionsResponseTopic::default()
            .with_name(Some(topic_name("t")))
            .with_partitions(partitions);
        let metadata = read(&DescribeTopicPartitionsResponse::default().with_topics(vec![topic]));
        let elr: Vec<_> = metadata.into_values().map(|entry| entry.elr).collect();
        assert_eq!(elr, [None, Some(vec![]), Some(vec![2])]);
    }
}
