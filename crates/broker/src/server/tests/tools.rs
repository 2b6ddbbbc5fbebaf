//! Requests of Kafka's tools, for features that this broker has only in part.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::fetch_request::ReplicaState;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{
    ApiKey, DescribeAclsRequest, DescribeClientQuotasRequest, DescribeConfigsRequest,
    InitProducerIdRequest, ListOffsetsRequest, ListTransactionsRequest, TransactionalId,
};

use super::*;

impl TestNode {
    /// Looks up each timestamp in partition 0. Returns the error codes and offsets.
    async fn list_offsets(&mut self, version: i16, timestamps: &[i64]) -> Vec<(i16, i64)> {
        let partitions =
            timestamps.iter().map(|it| ListOffsetsPartition::default().with_timestamp(*it));
        let topic =
            ListOffsetsTopic::default().with_name(topic()).with_partitions(partitions.collect());
        let request =
            ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![topic]);
        let response = self.client.call(version, &request, TIMEOUT).await.unwrap();
        response.topics[0].partitions.iter().map(|it| (it.error_code, it.offset)).collect()
    }
}

#[tokio::test]
async fn no_offset_is_tiered_and_a_request_searches_a_partition_once() {
    let mut node = TestNode::start().await;
    node.produce(0, 1).await;
    assert_eq!(node.list_offsets(9, &[-5]).await, [(0, -1)]);
    assert_eq!(node.list_offsets(8, &[-5]).await, [(ResponseError::UnsupportedVersion.code(), -1)]);
    assert_eq!(node.list_offsets(11, &[-6]).await, [(0, -1)]);
    assert_eq!(
        node.list_offsets(10, &[-6]).await,
        [(ResponseError::UnsupportedVersion.code(), -1)]
    );
    let repeated = (ResponseError::InvalidRequest.code(), -1);
    assert_eq!(node.list_offsets(9, &[0, -3, -1]).await, [(0, 0), repeated, (0, 1)]);
}

#[tokio::test]
async fn broker_has_no_authorizer_no_quotas_and_one_logger() {
    let mut node = TestNode::start().await;
    let acls = node.client.call(3, &DescribeAclsRequest::default(), TIMEOUT).await.unwrap();
    assert_eq!(acls.error_code, ResponseError::SecurityDisabled.code());
    let quotas =
        node.client.call(1, &DescribeClientQuotasRequest::default(), TIMEOUT).await.unwrap();
    assert_eq!((quotas.error_code, quotas.entries), (0, Some(Vec::new())));
    let loggers = ["1", "2"].map(|broker| {
        let resource = DescribeConfigsResource::default().with_resource_type(8);
        resource.with_resource_name(broker.into()).with_configuration_keys(None)
    });
    let request = DescribeConfigsRequest::default().with_resources(loggers.into());
    let results = node.client.call(4, &request, TIMEOUT).await.unwrap().results;
    assert_eq!(results[0].configs[0].name.as_str(), "root");
    assert_eq!(results[1].error_code, ResponseError::InvalidRequest.code());
}

/// `kafka-replica-verification` sends the latest version, whichever the broker advertises.
#[tokio::test]
async fn fetch_of_the_debugging_replica_in_the_latest_version_returns_records() {
    let mut node = TestNode::start().await;
    let size = node.produce(0, 1).await;
    let all = MetadataRequest::default().with_topics(None);
    let id = node.client.call(12, &all, TIMEOUT).await.unwrap().topics[0].topic_id;
    let state = ReplicaState::default().with_replica_id((-2).into());
    let mut request = fetch_request(0).with_replica_state(state);
    request.topics[0].topic_id = id;
    let response = node.client.call(ApiKey::Fetch.valid_versions().max, &request, TIMEOUT).await;
    let records = &response.unwrap().responses[0].partitions[0].records;
    assert_eq!(records.as_ref().map(Bytes::len), Some(size));
}

#[tokio::test]
async fn transactions_are_listed_by_a_pattern_of_their_whole_id() {
    let mut node = TestNode::start().await;
    let find = FindCoordinatorRequest::default().with_key("a".into()).with_key_type(1);
    node.client.call(3, &find, TIMEOUT).await.unwrap();
    for id in ["a", "ab", "ba"] {
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(id.into())))
            .with_transaction_timeout_ms(60_000);
        retry("initialize the producer", async || {
            (node.client.call(4, &init, TIMEOUT).await.unwrap().error_code == 0).then_some(())
        })
        .await;
    }
    let invalid = ResponseError::InvalidRegularExpression.code();
    for (pattern, error, expected) in
        [("a.*", 0, &["a", "ab"][..]), ("", 0, &["a", "ab", "ba"]), ("a(", invalid, &[])]
    {
        let list =
            ListTransactionsRequest::default().with_transactional_id_pattern(Some(pattern.into()));
        let response = node.client.call(2, &list, TIMEOUT).await.unwrap();
        let ids = response.transaction_states.iter().map(|it| it.transactional_id.as_str());
        assert_eq!((response.error_code, &ids.collect::<Vec<_>>()[..]), (error, expected));
    }
}
