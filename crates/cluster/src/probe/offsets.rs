//! Reads log end offsets and high watermarks with `ListOffsets`.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use history::Key;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest, ListOffsetsResponse};
use wire::requests::{LATEST, NO_EPOCH};
use wire::{WireError, requests};

use super::client::{REQUEST_TIMEOUT, send, target};
use super::versions;
use super::view::{Replication, View};
use crate::nodes::node::{NodeName, NodeSpec};

/// The offset to query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogOffset {
    /// The log end offset of the local replica, leader or follower. Requested with Kafka's
    /// debugging replica id, -2.
    End,
    /// The high watermark. Available only from the leader.
    HighWatermark,
    /// The offset of the first record at or after this timestamp in epoch ms, or -1 if there is
    /// none. Available only from the leader.
    Since(i64),
}

impl LogOffset {
    pub(super) const fn replica_id(self) -> BrokerId {
        match self {
            Self::End => BrokerId(-2),
            Self::HighWatermark | Self::Since(_) => BrokerId(-1),
        }
    }

    const fn timestamp(self) -> i64 {
        match self {
            Self::End | Self::HighWatermark => LATEST,
            Self::Since(time_ms) => time_ms,
        }
    }
}

/// The offset or error for each partition.
pub type Offsets = BTreeMap<Key, Result<i64, String>>;

/// Queries `node` for one offset of each partition. Per-partition errors are part of the result.
pub async fn offsets<'a>(
    node: &NodeSpec,
    keys: impl IntoIterator<Item = &'a Key>,
    offset: LogOffset,
) -> Result<Offsets, WireError> {
    offsets_in_epochs(node, keys.into_iter().map(|key| (key, NO_EPOCH)).collect(), offset).await
}

/// Like [`offsets`], with each partition's request fenced by a leader epoch.
pub(super) async fn offsets_in_epochs(
    node: &NodeSpec,
    partitions: Vec<(&Key, i32)>,
    offset: LogOffset,
) -> Result<Offsets, WireError> {
    let is_fenced = partitions.iter().any(|(_, epoch)| *epoch != NO_EPOCH);
    let versions = if is_fenced { versions::FENCED_LIST_OFFSETS } else { versions::LIST_OFFSETS };
    let mut request = request(partitions, offset);
    if request.topics.is_empty() {
        return Ok(Offsets::new());
    }
    let result = send(node, versions, &request, REQUEST_TIMEOUT).await;
    let response = match result {
        // Some brokers report leader epochs, but have no version that could check them.
        Err(WireError::Unsupported { .. }) if is_fenced => {
            for partition in request.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.current_leader_epoch = NO_EPOCH;
            }
            send(node, versions::LIST_OFFSETS, &request, REQUEST_TIMEOUT).await
        }
        result => result,
    }?;
    Ok(read(&response))
}

/// A partition's log end offset and high watermark, as reported by its leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LeaderEnds {
    pub(super) log_end: Option<i64>,
    pub(super) high_watermark: Option<i64>,
}

/// Queries the leaders in `view` for log end offsets and high watermarks. Omits partitions whose
/// leader does not respond. With opaque replication, the log ends at the high watermark.
pub(super) async fn leader_ends(
    nodes: &[NodeSpec],
    view: &View,
    replication: Replication,
) -> BTreeMap<Key, LeaderEnds> {
    let mut led: BTreeMap<NodeName, BTreeSet<&Key>> = BTreeMap::new();
    for (key, partition) in &view.keys {
        if let Some(leader) = partition.leader {
            led.entry(leader).or_default().insert(key);
        }
    }
    let leaders = nodes.iter().filter_map(|node| Some((node, led.get(&node.name)?)));
    let responses = join_all(leaders.map(|(node, keys)| async {
        if replication == Replication::Opaque {
            let watermarks = offsets(node, keys.iter().copied(), LogOffset::HighWatermark).await;
            return (watermarks.clone(), watermarks);
        }
        tokio::join!(
            offsets(node, keys.iter().copied(), LogOffset::End),
            offsets(node, keys.iter().copied(), LogOffset::HighWatermark),
        )
    }))
    .await;
    let mut ends: BTreeMap<Key, LeaderEnds> = BTreeMap::new();
    for (logs, watermarks) in responses {
        for (key, offset) in logs.into_iter().flatten() {
            ends.entry(key).or_default().log_end = offset.ok();
        }
        for (key, offset) in watermarks.into_iter().flatten() {
            ends.entry(key).or_default().high_watermark = offset.ok();
        }
    }
    ends
}

/// Builds a `ListOffsets` request from pairs of partition and current leader epoch.
pub(super) fn request<'a>(
    keys: impl IntoIterator<Item = (&'a Key, i32)>,
    offset: LogOffset,
) -> ListOffsetsRequest {
    let targets: Vec<_> = keys.into_iter().filter_map(|(key, epoch)| target(key, epoch)).collect();
    requests::list_offsets(&targets, offset.timestamp()).with_replica_id(offset.replica_id())
}

pub(super) fn read(response: &ListOffsetsResponse) -> Offsets {
    let topics = response.topics.iter();
    topics
        .flat_map(|topic| topic.partitions.iter().map(|partition| (&topic.name, partition)))
        .map(|(topic, partition)| {
            let offset = match ResponseError::try_from_code(partition.error_code) {
                None => Ok(partition.offset),
                Some(error) => Err(error.to_string()),
            };
            (Key::new(topic.0.as_str(), partition.partition_index), offset)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::list_offsets_response::{
        ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
    };

    use wire::requests::topic_name;

    use super::*;

    #[test]
    fn request_groups_partitions_by_topic() {
        let keys = ["a-0", "b-0", "a-1", "nonsense"].map(Key::from);
        let request = request(keys.iter().map(|key| (key, NO_EPOCH)), LogOffset::End);
        assert_eq!(request.replica_id, BrokerId(-2));
        let topics: Vec<_> = request
            .topics
            .iter()
            .map(|topic| (topic.name.0.as_str(), topic.partitions.len()))
            .collect();
        assert_eq!(topics, [("a", 2), ("b", 1)]);
    }

    #[test]
    fn response_yields_offset_or_error_per_partition() {
        let partition = |index, code, offset| {
            ListOffsetsPartitionResponse::default()
                .with_partition_index(index)
                .with_error_code(code)
                .with_offset(offset)
        };
        let topic = ListOffsetsTopicResponse::default()
            .with_name(topic_name("a"))
            .with_partitions(vec![partition(0, 0, 42), partition(1, 78, -1)]);
        let offsets = read(&ListOffsetsResponse::default().with_topics(vec![topic]));
        assert_eq!(offsets[&Key::from("a-0")], Ok(42));
        assert!(offsets[&Key::from("a-1")].is_err());
    }
}
