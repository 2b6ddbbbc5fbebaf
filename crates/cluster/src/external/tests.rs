use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::{
    ApiKey, CreateTopicsResponse, DeleteGroupsRequest, DeleteGroupsResponse, DeleteTopicsRequest,
    DeleteTopicsResponse, GroupId, ListGroupsResponse, MetadataResponse,
};
use tokio::net::TcpSocket;
use wire::mock::MockBroker;

use super::*;
use crate::nodes::node::{NodeName, NodeSpec};
use crate::probe::{TopicSpec, create_topics, delete_topic};

async fn serving(metadata: MetadataResponse) -> MockBroker {
    MockBroker::start(move |request| request.reply(&metadata)).await.unwrap()
}

fn nodes(broker: &MockBroker) -> [NodeSpec; 1] {
    [NodeSpec::external(NodeName::new(0), broker.address(), Path::new(""))]
}

#[tokio::test]
async fn every_advertised_address_must_reach_the_same_cluster() {
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = closed.local_addr().unwrap().to_string();
    let advertising = async |address: &str| {
        let (_, port) = address.split_once(':').unwrap();
        let broker = MetadataResponseBroker::default().with_host("127.0.0.1".into());
        let brokers = vec![broker.with_port(port.parse().unwrap())];
        let bootstrap = serving(MetadataResponse::default().with_brokers(brokers)).await;
        discover(&format!("{closed},{}", bootstrap.address()), Duration::MAX).await
    };
    let same = serving(MetadataResponse::default()).await;
    let found = &advertising(same.address()).await.unwrap().nodes[0];
    assert_eq!((found.name.id(), &*found.client_endpoint()), (0, same.address()));
    let error = advertising(&closed).await.unwrap_err().to_string();
    assert!(error.contains(&format!("broker 0 advertises {closed}")), "{error}");
    let other = serving(MetadataResponse::default().with_cluster_id(Some("b".into()))).await;
    let error = advertising(other.address()).await.unwrap_err().to_string();
    assert!(error.contains("another cluster"), "{error}");
}

#[tokio::test]
async fn topic_needs_read_and_write_if_the_broker_reports_permissions() {
    for (granted, is_usable) in
        [(0x118, true), (0x110, false), (0x108, false), (i32::MIN, true), (0, true)]
    {
        let topic = MetadataResponseTopic::default().with_topic_authorized_operations(granted);
        let broker = serving(MetadataResponse::default().with_topics(vec![topic])).await;
        let result = describe_topic(&nodes(&broker), "t", Duration::ZERO).await;
        assert_eq!(result.is_ok(), is_usable, "{granted:x}: {result:?}");
    }
}

#[tokio::test]
async fn only_groups_with_the_prefix_are_deleted() {
    let broker = MockBroker::start(|request| {
        if request.api == ApiKey::ListGroups {
            let groups = ["billing", "run1-a", "run10-a"]
                .map(|id| ListedGroup::default().with_group_id(GroupId(id.into())));
            return request.reply(&ListGroupsResponse::default().with_groups(groups.into()));
        }
        let names = request.decode::<DeleteGroupsRequest>()?.groups_names;
        anyhow::ensure!(names == [GroupId("run1-a".into())]);
        request.reply(&DeleteGroupsResponse::default())
    });
    let broker = broker.await.unwrap();
    assert_eq!(delete_groups(&nodes(&broker), "run1-").await, []);
    assert_eq!(broker.requests(), 2);
}

#[tokio::test]
async fn topics_of_an_old_cluster_are_managed_through_its_controller() {
    let (timeout, apis) = (Duration::from_secs(600), [(3, 7), (19, 3), (20, 3)]);
    let topics = vec![MetadataResponseTopic::default()];
    let metadata = MetadataResponse::default().with_controller_id(9.into()).with_topics(topics);
    let other = serving(metadata.clone()).await.advertising(&apis);
    let controller = MockBroker::start(move |request| match request.api {
        ApiKey::Metadata => request.reply(&metadata),
        ApiKey::CreateTopics => request.reply(&CreateTopicsResponse::default()),
        _ => {
            assert_eq!(request.decode::<DeleteTopicsRequest>()?.topic_names[0].as_str(), "t");
            request.reply(&DeleteTopicsResponse::default())
        }
    });
    let controller = controller.await.unwrap().advertising(&apis);
    let nodes = [(0, &other), (9, &controller)]
        .map(|(id, broker)| NodeSpec::external(NodeName::new(id), broker.address(), Path::new("")));
    let (name, config) = ("t".to_owned(), BTreeMap::new());
    let topic = TopicSpec { name, partitions: 1, replication_factor: 1, config };
    create_topics(&nodes, &[topic], timeout).await.unwrap();
    describe_topic(&nodes, "t", timeout).await.unwrap();
    delete_topic(&nodes, "t", timeout).await.unwrap();
    // The other broker gets only the three Metadata requests.
    assert_eq!((other.requests(), controller.requests()), (3, 3));
}

#[tokio::test]
async fn topic_is_deleted_although_a_quota_outlasts_the_timeout() {
    let broker = MockBroker::start(|request| match (request.api, request.number) {
        (ApiKey::Metadata, _) => request.reply(&MetadataResponse::default()),
        (_, ..=6) => {
            let code = ResponseError::ThrottlingQuotaExceeded.code();
            let results = vec![DeletableTopicResult::default().with_error_code(code)];
            let response = DeleteTopicsResponse::default().with_responses(results);
            request.reply(&response.with_throttle_time_ms(600))
        }
        _ => request.reply(&DeleteTopicsResponse::default()),
    });
    let broker = broker.await.unwrap();
    delete_topic(&nodes(&broker), "t", Duration::from_millis(300)).await.unwrap();
}
