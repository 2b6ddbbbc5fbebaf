//! Reads the metadata quorum's leader and replication progress with `DescribeQuorum`.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::{
    PartitionData as PartitionResponse, ReplicaState,
};
use kafka_protocol::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use serde::Serialize;
use wire::requests::topic_name;
use wire::versions::Versions;

use super::client::{REQUEST_TIMEOUT, send_to_port};
use super::identities::name_of;
use crate::nodes::node::{CONTROLLER_PORT, NodeName, NodeSpec};

const VERSIONS: Versions = 0..=2;
const MAX_FORWARDERS: usize = 3;
const METADATA_TOPIC: &str = "__cluster_metadata";

/// The metadata quorum as its leader sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct QuorumView {
    /// The active controller.
    pub leader: Option<NodeName>,
    /// The quorum's leader epoch.
    pub epoch: i32,
    /// High watermark of the metadata log.
    pub high_watermark: i64,
    /// Log end offset of each voter, or -1 if unknown.
    pub voters: BTreeMap<NodeName, i64>,
    /// Log end offset of each observer (non-voting broker), or -1 if unknown.
    pub observers: BTreeMap<NodeName, i64>,
}

/// Queries all controllers concurrently and returns the view of the leader with the highest epoch.
/// Returns `None` if no leader responds.
pub async fn quorum_view(nodes: &[NodeSpec]) -> Option<QuorumView> {
    quorum_within(nodes, REQUEST_TIMEOUT).await
}

pub(crate) fn describe_metadata_quorum() -> DescribeQuorumRequest {
    let partition = PartitionData::default().with_partition_index(0);
    let topic = TopicData::default()
        .with_topic_name(topic_name(METADATA_TOPIC))
        .with_partitions(vec![partition]);
    DescribeQuorumRequest::default().with_topics(vec![topic])
}

/// Like [`quorum_view`], with a custom timeout.
pub(super) async fn quorum_within(nodes: &[NodeSpec], timeout: Duration) -> Option<QuorumView> {
    query(nodes, timeout).await.as_ref().map(read)
}

/// Like [`quorum_view`], but returns the whole response.
pub(crate) async fn leader_response(nodes: &[NodeSpec]) -> Option<PartitionResponse> {
    query(nodes, REQUEST_TIMEOUT).await
}

async fn query(nodes: &[NodeSpec], timeout: Duration) -> Option<PartitionResponse> {
    let request = &describe_metadata_quorum();
    // External controllers are unreachable, but brokers forward the request to them.
    let forwarders = nodes.iter().filter(|node| node.is_external()).take(MAX_FORWARDERS);
    let controllers = nodes.iter().filter(|node| node.role.is_controller()).chain(forwarders);
    let responses = join_all(
        controllers.map(|node| send_to_port(node, CONTROLLER_PORT, VERSIONS, request, timeout)),
    )
    .await;
    newest(responses.into_iter().flatten())
}

fn newest(responses: impl Iterator<Item = DescribeQuorumResponse>) -> Option<PartitionResponse> {
    responses
        .filter(|response| response.error_code == 0)
        .flat_map(|response| response.topics)
        .flat_map(|topic| topic.partitions)
        .filter(|partition| partition.error_code == 0)
        .max_by_key(|partition| partition.leader_epoch)
}

fn read(partition: &PartitionResponse) -> QuorumView {
    let ends = |replicas: &[ReplicaState]| {
        replicas
            .iter()
            .filter_map(|replica| Some((name_of(replica.replica_id)?, replica.log_end_offset)))
            .collect()
    };
    QuorumView {
        leader: name_of(partition.leader_id),
        epoch: partition.leader_epoch,
        high_watermark: partition.high_watermark,
        voters: ends(&partition.current_voters),
        observers: ends(&partition.observers),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::BrokerId;
    use kafka_protocol::messages::describe_quorum_response::TopicData as TopicResponse;

    use super::*;

    fn response(leader: i32, epoch: i32, error_code: i16) -> DescribeQuorumResponse {
        let voter =
            |id| ReplicaState::default().with_replica_id(BrokerId(id)).with_log_end_offset(40);
        let partition = PartitionResponse::default()
            .with_error_code(error_code)
            .with_leader_id(BrokerId(leader))
            .with_leader_epoch(epoch)
            .with_high_watermark(39)
            .with_current_voters(vec![voter(1), voter(2)]);
        let topic = TopicResponse::default().with_partitions(vec![partition]);
        DescribeQuorumResponse::default().with_topics(vec![topic])
    }

    #[test]
    fn quorum_view_uses_highest_epoch_and_ignores_error_responses() {
        let not_leader = 6;
        let responses = [response(1, 3, 0), response(2, 4, 0), response(3, 9, not_leader)];
        let view = read(&newest(responses.into_iter()).unwrap());
        assert_eq!((view.leader, view.epoch, view.high_watermark), (Some(NodeName::new(2)), 4, 39));
        assert_eq!(view.voters, [(NodeName::new(1), 40), (NodeName::new(2), 40)].into());
        assert_eq!(newest([response(3, 9, not_leader)].into_iter()), None);
    }
}
