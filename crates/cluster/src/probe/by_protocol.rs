//! Reads a node's replica state using only the Kafka protocol, so it works with any compatible
//! system.
//!
//! | request | result |
//! |---|---|
//! | `DescribeTopicPartitions`, or Metadata | the node's cached leader, leader epoch, ISR and ELR |
//! | `ListOffsets` as replica -2 | log end offset of the local replica, leader or follower |
//! | Fetch at that offset | high watermark and log start offset, without records |
//! | Fetches far past the log end | leader epoch cache (`leader_epoch_caches.rs`) |
//! | `ListOffsets` again | a log end offset that bounds the earlier high watermark |
//!
//! The epoch cache is read after the high watermark, below which it cannot change. All later
//! requests carry the leader epoch from the first, so a replica in another epoch rejects them (R31)
//! and the results belong to one epoch. They share a connection, so they reach one process.
//!
//! Kafka updates its metadata cache before its logs, and a recreated topic starts again in epoch 0.
//! The Fetch therefore names the topic by its ID, so that the deleted topic's log rejects it.

use std::collections::BTreeMap;
use std::time::Duration;

use history::{Key, ReplicaState};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ApiKey, FetchRequest, FetchResponse};
use wire::{Connection, Pool, WireError, requests};

use super::client::{fetched_partitions, observer_address, request_timeout, target};
use super::leader_epoch_caches::leader_epoch_caches;
use super::offsets::LogOffset;
use super::partition_metadata::PartitionMetadata;
use super::replicas::Replica;
use super::{offsets, partition_metadata, versions};
use crate::nodes::node::{NodeName, NodeSpec};

/// Returns the state of the node's replicas of these partitions. Omits replicas that are missing or
/// have changed leader epoch.
///
/// # Errors
/// Fails on a malformed response or after `timeout`.
pub async fn replicas_by_protocol(
    node: &NodeSpec,
    keys: &[Key],
    timeout: Duration,
) -> Result<Vec<Replica>, WireError> {
    let address = observer_address(node);
    let exchange = async {
        let mut connection = Pool::shared().lease(&address).await?;
        let mut metadata = partition_metadata::partitions(&mut connection, keys).await?;
        metadata.retain(|_, entry| entry.view.replicas.contains(&node.name));
        let before = log_ends(&mut connection, &metadata).await?;
        if before.is_empty() {
            return Ok(Vec::new());
        }
        let mut request = fetch(&metadata, &before);
        // Before Kafka 2.4, a follower serves only the debugging replica ID.
        let served = connection.supported_versions(ApiKey::Fetch as i16);
        if served.as_ref().is_some_and(|served| served.end() < versions::FETCH.end()) {
            request.replica_id = LogOffset::End.replica_id();
        }
        let has_ids = served.is_some_and(|it| it.contains(versions::FETCH_BY_ID.start()))
            && request.topics.iter().all(|it| !it.topic_id.is_nil());
        let versions = if has_ids { versions::FETCH_BY_ID } else { versions::FENCED_FETCH };
        let fetch_offsets = read_fetch(&request, connection.send(versions, &request).await?);
        let epochs = fetch_offsets
            .keys()
            .filter_map(|key| Some((key, metadata.get(key)?.view.leader_epoch)));
        let mut caches = leader_epoch_caches(&mut connection, epochs).await?;
        let after = log_ends(&mut connection, &metadata).await?;
        let mut replicas = combine(node.name, &metadata, &before, &fetch_offsets, &after);
        for replica in &mut replicas {
            replica.epochs = caches.remove(&Key::from(&*replica.key)).unwrap_or_default();
        }
        Ok(replicas)
    };
    request_timeout(timeout).run(&address, exchange).await
}

/// The offsets in a Fetch response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FetchOffsets {
    high_watermark: i64,
    log_start: i64,
}

async fn log_ends(
    connection: &mut Connection,
    metadata: &BTreeMap<Key, PartitionMetadata>,
) -> Result<BTreeMap<Key, i64>, WireError> {
    if metadata.is_empty() {
        return Ok(BTreeMap::new());
    }
    let epochs = metadata.iter().map(|(key, entry)| (key, entry.view.leader_epoch));
    let request = offsets::request(epochs, LogOffset::End);
    let response = connection.send(versions::FENCED_LIST_OFFSETS, &request).await?;
    let ends = offsets::read(&response).into_iter();
    Ok(ends.filter_map(|(key, end)| Some((key, end.ok()?))).collect())
}

/// Builds a fetch at each partition's log end offset, so that no records are returned.
fn fetch(metadata: &BTreeMap<Key, PartitionMetadata>, ends: &BTreeMap<Key, i64>) -> FetchRequest {
    let positions = ends.iter().filter_map(|(key, end)| {
        let leader_epoch = metadata.get(key)?.view.leader_epoch;
        Some(target(key, leader_epoch)?.at(*end))
    });
    let mut request = requests::fetch(&positions.collect::<Vec<_>>(), 1);
    for topic in &mut request.topics {
        let key = topic.partitions.first().map(|it| Key::new(&topic.topic, it.partition));
        let id = key.and_then(|it| metadata.get(&it)?.topic_id.parse().ok());
        topic.topic_id = id.unwrap_or_default();
    }
    request
}

fn read_fetch(request: &FetchRequest, mut response: FetchResponse) -> BTreeMap<Key, FetchOffsets> {
    let names: BTreeMap<_, _> = request.topics.iter().map(|it| (it.topic_id, &it.topic)).collect();
    for topic in response.responses.iter_mut().filter(|it| !it.topic_id.is_nil()) {
        topic.topic = names.get(&topic.topic_id).map_or_default(|it| (*it).clone());
    }
    fetched_partitions(&response)
        .filter(|(_, partition)| ResponseError::try_from_code(partition.error_code).is_none())
        .map(|(key, partition)| {
            let fetch_offsets = FetchOffsets {
                high_watermark: partition.high_watermark,
                log_start: partition.log_start_offset,
            };
            (key, fetch_offsets)
        })
        .collect()
}

/// Combines the responses. Omits replicas that failed a request or were truncated between requests.
fn combine(
    node: NodeName,
    metadata: &BTreeMap<Key, PartitionMetadata>,
    before: &BTreeMap<Key, i64>,
    fetch_offsets: &BTreeMap<Key, FetchOffsets>,
    after: &BTreeMap<Key, i64>,
) -> Vec<Replica> {
    let replica = |(key, PartitionMetadata { view, topic_id, elr }): (&Key, &PartitionMetadata)| {
        let (fetch_offsets, log_end) = (fetch_offsets.get(key)?, *after.get(key)?);
        if log_end < *before.get(key)? {
            return None;
        }
        let id = |node: &NodeName| i32::try_from(node.id()).unwrap_or(i32::MAX);
        Some(Replica {
            key: key.to_string(),
            topic_id: topic_id.clone(),
            role: if view.leader == Some(node) { "leader" } else { "follower" }.to_owned(),
            state: ReplicaState {
                leader_epoch: view.leader_epoch,
                partition_epoch: -1,
                isr: view.isr.iter().map(id).collect(),
                elr: elr.clone(),
                min_insync_replicas: None,
                high_watermark: fetch_offsets.high_watermark,
                log_end,
                log_start: fetch_offsets.log_start,
            },
            epochs: Vec::new(),
        })
    };
    metadata.iter().filter_map(replica).collect()
}

#[cfg(test)]
mod tests {
    use super::super::view::PartitionView;

    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use wire::requests::CONSUMER;

    use super::*;

    const ID: &str = "e6e24cd6-e0ec-43d2-a6cf-f71ccf65b859";

    fn metadata(leader: u32) -> BTreeMap<Key, PartitionMetadata> {
        let view = PartitionView {
            leader: Some(NodeName::new(leader)),
            leader_epoch: 7,
            isr: [NodeName::new(1), NodeName::new(2)].into(),
            replicas: [NodeName::new(1), NodeName::new(2)].into(),
            ..PartitionView::default()
        };
        let metadata = PartitionMetadata { view, topic_id: ID.to_owned(), elr: Some(vec![3]) };
        [(Key::from("t-0"), metadata)].into()
    }

    fn at(offset: i64) -> BTreeMap<Key, i64> {
        [(Key::from("t-0"), offset)].into()
    }

    fn fetch_offsets() -> BTreeMap<Key, FetchOffsets> {
        [(Key::from("t-0"), FetchOffsets { high_watermark: 9, log_start: 2 })].into()
    }

    #[test]
    fn replica_state_combines_metadata_and_offsets() {
        let replicas = combine(NodeName::new(2), &metadata(1), &at(9), &fetch_offsets(), &at(11));
        let [replica] = &replicas[..] else { panic!("{replicas:?}") };
        assert_eq!(replica.role, "follower");
        assert_eq!((&replica.state.isr[..], &replica.state.elr), (&[1, 2][..], &Some(vec![3])));
        let state = &replica.state;
        assert_eq!((state.leader_epoch, state.log_start, state.log_end), (7, 2, 11));
        let led = combine(NodeName::new(1), &metadata(1), &at(9), &fetch_offsets(), &at(9));
        assert_eq!(led[0].role, "leader");
    }

    #[test]
    fn truncated_or_failing_replica_is_omitted() {
        let none = BTreeMap::new();
        let me = NodeName::new(1);
        assert_eq!(combine(me, &metadata(1), &at(9), &fetch_offsets(), &at(8)), []);
        assert_eq!(combine(me, &metadata(1), &at(9), &BTreeMap::new(), &at(9)), []);
        assert_eq!(combine(me, &metadata(1), &at(9), &fetch_offsets(), &none), []);
    }

    #[test]
    fn log_of_a_deleted_topic_is_not_read_as_that_of_its_successor() {
        let request = fetch(&metadata(1), &at(9));
        let id = request.topics[0].topic_id;
        assert_eq!(id.to_string(), ID);
        let read = |error_code| {
            let partition = PartitionData::default().with_error_code(error_code);
            let partitions = vec![partition.with_high_watermark(9).with_log_start_offset(2)];
            let topic =
                FetchableTopicResponse::default().with_topic_id(id).with_partitions(partitions);
            read_fetch(&request, FetchResponse::default().with_responses(vec![topic]))
        };
        assert_eq!(read(0), fetch_offsets());
        assert!(read(ResponseError::InconsistentTopicId.code()).is_empty());
    }

    #[test]
    fn fetch_is_fenced_by_leader_epoch() {
        let request = fetch(&metadata(1), &at(9));
        let partition = &request.topics[0].partitions[0];
        assert_eq!((partition.current_leader_epoch, partition.fetch_offset), (7, 9));
        assert_eq!((request.replica_id, request.max_wait_ms), (CONSUMER, 0));
    }
}
