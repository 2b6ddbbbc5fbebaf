use std::path::Path;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use kafka_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState, TopicData};
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::{
    ApiKey, DescribeClusterResponse, DescribeLogDirsResponse, DescribeQuorumResponse,
    MetadataRequest, MetadataResponse,
};
use wire::mock::MockBroker;
use wire::requests::topic_name;

use super::health::{check_health, intolerance};
use crate::nodes::node::{NodeName, NodeSpec};

/// A cluster with the live brokers 1 and 2, and no visible topics.
#[derive(Clone, Copy)]
struct State {
    topic_error: ResponseError,
    quorum_error: Option<ResponseError>,
    has_fenced_broker: bool,
    /// The error for [`OMITTED`], which the brokers store and Metadata does not list.
    omitted_error: ResponseError,
    /// The ID and the lag in milliseconds of each voter.
    voters: &'static [(i32, i64)],
}

const OMITTED: &str = "payments";
const HEALTHY: State = State {
    topic_error: ResponseError::UnknownTopicOrPartition,
    quorum_error: None,
    has_fenced_broker: false,
    omitted_error: ResponseError::UnknownTopicOrPartition,
    voters: &[(1, 0), (2, 500), (3, 2_000)],
};

async fn start(state: State) -> (MockBroker, [NodeSpec; 2]) {
    let broker = MockBroker::start(move |request| match request.api {
        ApiKey::DescribeCluster => {
            let broker = DescribeClusterBroker::default().with_broker_id(4.into());
            let brokers = vec![broker.with_is_fenced(state.has_fenced_broker)];
            request.reply(&DescribeClusterResponse::default().with_brokers(brokers))
        }
        ApiKey::DescribeLogDirs => {
            let topic = DescribeLogDirsTopic::default()
                .with_name(topic_name(OMITTED))
                .with_partitions(vec![DescribeLogDirsPartition::default()]);
            let dir = DescribeLogDirsResult::default().with_topics(vec![topic]);
            request.reply(&DescribeLogDirsResponse::default().with_results(vec![dir]))
        }
        ApiKey::DescribeQuorum => {
            let voters = state.voters.iter().map(|&(id, lag_ms)| {
                let voter = ReplicaState::default().with_replica_id(id.into());
                voter.with_last_fetch_timestamp(1_000_000 - lag_ms)
            });
            let partition = PartitionData::default().with_current_voters(voters.collect());
            let response = DescribeQuorumResponse::default()
                .with_error_code(state.quorum_error.map_or(0, |error| error.code()))
                .with_topics(vec![TopicData::default().with_partitions(vec![partition])]);
            request.reply(&response)
        }
        _ => {
            let metadata = request.decode::<MetadataRequest>()?;
            let requested = metadata.topics.unwrap_or_default();
            anyhow::ensure!(requested.is_empty() || !metadata.allow_auto_topic_creation);
            let topics = requested.into_iter().map(|topic| {
                let is_omitted = topic.name == Some(topic_name(OMITTED));
                let error = if is_omitted { state.omitted_error } else { state.topic_error };
                MetadataResponseTopic::default().with_name(topic.name).with_error_code(error.code())
            });
            let brokers =
                [1, 2].map(|id| MetadataResponseBroker::default().with_node_id(id.into()));
            let response = MetadataResponse::default().with_brokers(brokers.into());
            request.reply(&response.with_topics(topics.collect()))
        }
    });
    let broker = broker.await.unwrap();
    let node = |id| NodeSpec::external(NodeName::new(id), broker.address(), Path::new(""));
    let nodes = [1, 2].map(node);
    (broker, nodes)
}

#[tokio::test]
async fn problem_that_metadata_omits_is_unhealthy() {
    let (_broker, nodes) = start(HEALTHY).await;
    assert_eq!(check_health(&nodes).await, Ok(()));
    let with_quorum_error = |error| State { quorum_error: Some(error), ..HEALTHY };
    for (state, expected) in [
        (State { has_fenced_broker: true, ..HEALTHY }, "broker 4 is fenced"),
        (State { voters: &[(1, 0), (2, 0), (3, 2_001)], ..HEALTHY }, "voter 3"),
        (with_quorum_error(ResponseError::RequestTimedOut), "cannot describe"),
        (with_quorum_error(ResponseError::ClusterAuthorizationFailed), "Describe on the cluster"),
        (State { topic_error: ResponseError::TopicAuthorizationFailed, ..HEALTHY }, "topic `*`"),
    ] {
        let (_broker, nodes) = start(state).await;
        let error = check_health(&nodes).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn cluster_without_a_quorum_can_be_healthy() {
    let (broker, nodes) = start(HEALTHY).await;
    let _broker = broker.advertising(&[(ApiKey::Metadata as i16, 7)]);
    assert_eq!(check_health(&nodes).await, Ok(()));
}

#[tokio::test]
async fn quorum_must_tolerate_the_loss_of_any_broker() {
    for (voters, tolerates) in
        [(HEALTHY.voters, true), (&[(9, 0)], true), (&[(2, 0)], false), (&[(1, 0), (9, 0)], false)]
    {
        let (_broker, nodes) = start(State { voters, ..HEALTHY }).await;
        assert_eq!(intolerance(&nodes).await.unwrap().is_none(), tolerates, "{voters:?}");
    }
}

#[tokio::test]
async fn hidden_topic_is_refused_without_asking_for_a_wildcard() {
    let omitted_error = ResponseError::TopicAuthorizationFailed;
    let (_broker, nodes) = start(State { omitted_error, ..HEALTHY }).await;
    let error = check_health(&nodes).await.unwrap_err();
    assert!(error.ends_with("hidden from it: payments") && !error.contains('*'), "{error}");
    let reason = intolerance(&nodes).await.unwrap().unwrap();
    assert!(reason.contains("payments has replication factor 2"), "{reason}");
}
