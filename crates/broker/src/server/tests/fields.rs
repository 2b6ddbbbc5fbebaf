//! Fields of responses whose values are Kafka's, although the protocol would permit others.

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;

use super::*;
use crate::log::batch::tests::from_producer;

#[tokio::test]
async fn only_a_read_committed_fetch_has_a_list_of_aborted_transactions() {
    let mut node = TestNode::start().await;
    node.produce(0, 1).await;
    for (level, expected) in [(0, None), (1, Some(Vec::new()))] {
        let request = fetch_request(1).with_isolation_level(level);
        let response = node.client.call(12, &request, TIMEOUT).await.unwrap();
        assert_eq!(response.responses[0].partitions[0].aborted_transactions, expected);
    }
}

#[tokio::test]
async fn rejected_sequence_has_the_log_start_offset_but_a_corrupt_batch_does_not() {
    let mut node = TestNode::start().await;
    node.produce(0, 2).await;
    node.delete_records(2).await;
    let batch = |sequence| from_producer(0, 0, 1, 7, 0, sequence);
    let mut corrupt = batch(1);
    *corrupt.last_mut().unwrap() ^= 1;
    for (records, error, log_start) in [
        (batch(0), None, 2),
        (batch(5), Some(ResponseError::OutOfOrderSequenceNumber), 2),
        (corrupt, Some(ResponseError::CorruptMessage), -1),
    ] {
        let data = PartitionProduceData::default().with_records(Some(records.into()));
        let topic = TopicProduceData::default().with_name(topic()).with_partition_data(vec![data]);
        let request = ProduceRequest::default().with_acks(1).with_topic_data(vec![topic]);
        let response = node.client.call(9, &request, TIMEOUT).await.unwrap();
        let result = &response.responses[0].partition_responses[0];
        let found = (ResponseError::try_from_code(result.error_code), result.log_start_offset);
        assert_eq!(found, (error, log_start));
    }
}

#[tokio::test]
async fn configs_have_kafkas_types_and_default_synonyms() {
    let mut node = TestNode::start().await;
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name("t".into())
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default()
        .with_resources(vec![resource])
        .with_include_synonyms(true);
    let response = node.client.call(4, &request, TIMEOUT).await.unwrap();
    let (int, long) = (3, 5);
    for (name, expected) in [
        ("compression.gzip.level", (int, 1)),
        ("compression.lz4.level", (int, 1)),
        ("retention.bytes", (long, 1)),
        ("retention.ms", (long, 0)),
    ] {
        let config = response.results[0].configs.iter().find(|it| it.name.as_str() == name);
        assert_eq!(config.map(|it| (it.config_type, it.synonyms.len())), Some(expected), "{name}");
    }
}
