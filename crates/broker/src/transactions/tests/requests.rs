//! Transaction requests against a single node.

use kafka_protocol::ResponseError::{
    self, IllegalGeneration, InvalidProducerEpoch, InvalidTxnState, TransactionAbortable,
    UnstableOffsetCommit,
};
use kafka_protocol::error::ParseResponseErrorCode as _;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use kafka_protocol::messages::{
    DescribeTransactionsRequest, EndTxnRequest, FindCoordinatorRequest, GroupId,
    InitProducerIdRequest, ListOffsetsRequest, OffsetFetchRequest, ProduceRequest, TransactionalId,
    TxnOffsetCommitRequest, WriteTxnMarkersRequest,
};
use kafka_protocol::protocol::Request;
use replication::types::TopicId;
use uuid::Uuid;

use crate::log::ProducerEpoch;
use crate::log::batch::tests::transactional;
use crate::server::tests::{TIMEOUT, TestNode, retry, topic};
use crate::transactions::leader_view::topic_tags;

/// A producer with the transactional ID `x`.
struct Producer {
    node: TestNode,
    current: ProducerEpoch,
}

fn id() -> TransactionalId {
    TransactionalId("x".into())
}

impl Producer {
    async fn start(timeout_ms: i32) -> Self {
        let node = TestNode::start().await;
        let mut producer = Self { node, current: ProducerEpoch { id: -1, epoch: -1 } };
        let init = InitProducerIdRequest::default()
            .with_transactional_id(Some(id()))
            .with_transaction_timeout_ms(timeout_ms);
        producer.current = retry("initialize the producer", async || {
            for key_type in [0, 1] {
                producer.call(3, &FindCoordinatorRequest::default().with_key_type(key_type)).await;
            }
            let response = producer.call(5, &init).await;
            let current =
                ProducerEpoch { id: *response.producer_id, epoch: response.producer_epoch };
            let has_groups = producer.committed_offset().await.is_ok();
            (response.error_code == 0 && has_groups).then_some(current)
        })
        .await;
        producer
    }

    async fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        self.node.client.call(version, request, TIMEOUT).await.unwrap()
    }

    /// Sends the first record of an epoch, and retries while the coordinator is busy.
    async fn produce(&mut self, version: i16, producer: ProducerEpoch) -> Option<ResponseError> {
        let batch = transactional(producer, 0, 1);
        let data = PartitionProduceData::default().with_records(Some(batch));
        let topic = TopicProduceData::default().with_name(topic()).with_partition_data(vec![data]);
        let request = ProduceRequest::default()
            .with_transactional_id(Some(id()))
            .with_acks(1)
            .with_topic_data(vec![topic]);
        retry("produce", async || {
            let response = self.call(version, &request).await;
            let error = response.responses[0].partition_responses[0].error_code.err();
            error.is_none_or(|error| !error.is_retriable()).then_some(error)
        })
        .await
    }

    async fn commit_offset(&mut self, offset: i64, generation: i32) -> Option<ResponseError> {
        let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(offset);
        let topic = TxnOffsetCommitRequestTopic::default().with_name(topic());
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(id())
            .with_group_id(GroupId("g".into()))
            .with_producer_id(self.current.id.into())
            .with_producer_epoch(self.current.epoch)
            .with_generation_id_or_member_epoch(generation)
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        self.call(5, &request).await.topics[0].partitions[0].error_code.err()
    }

    /// Ends the transaction with version 2 and waits for its markers.
    async fn end(&mut self, committed: bool) {
        let request = EndTxnRequest::default()
            .with_transactional_id(id())
            .with_producer_id(self.current.id.into())
            .with_producer_epoch(self.current.epoch)
            .with_committed(committed);
        let response = self.call(5, &request).await;
        assert_eq!(response.error_code.err(), None);
        self.current = ProducerEpoch { id: *response.producer_id, epoch: response.producer_epoch };
        self.await_state(if committed { "CompleteCommit" } else { "CompleteAbort" }).await;
    }

    async fn await_state(&mut self, expected: &str) {
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id()]);
        retry(expected, async || {
            let states = self.call(0, &request).await.transaction_states;
            (states[0].transaction_state.as_str() == expected).then_some(())
        })
        .await;
    }

    /// Returns the last stable offset and the high watermark.
    async fn latest(&mut self) -> [i64; 2] {
        let partition = ListOffsetsPartition::default().with_timestamp(-1);
        let topic = ListOffsetsTopic::default().with_name(topic()).with_partitions(vec![partition]);
        let request = ListOffsetsRequest::default().with_replica_id((-1).into());
        let mut offsets = [1, 0];
        for offset in &mut offsets {
            let request = request.clone().with_isolation_level(i8::from(*offset == 1));
            let response = self.call(7, &request.with_topics(vec![topic.clone()])).await;
            *offset = response.topics[0].partitions[0].offset;
        }
        offsets
    }

    async fn committed_offset(&mut self) -> Result<i64, ResponseError> {
        let topic = OffsetFetchRequestTopic::default().with_name(topic());
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId("g".into()))
            .with_topics(Some(vec![topic.with_partition_indexes(vec![0])]))
            .with_require_stable(true);
        let partition = &self.call(7, &request).await.topics[0].partitions[0];
        partition.error_code.err().map_or(Ok(partition.committed_offset), Err)
    }
}

#[tokio::test]
async fn t10_write_outside_a_transaction_is_rejected_unless_version_2_adds_it() {
    let mut producer = Producer::start(900_000).await;
    let first = producer.current;
    assert_eq!(producer.produce(10, first).await, Some(InvalidTxnState));
    assert_eq!(producer.produce(11, first).await, Some(TransactionAbortable));
    assert_eq!(producer.produce(12, first).await, None);
    assert_eq!(producer.latest().await, [0, 1]);
    producer.end(true).await;
    assert_eq!(producer.latest().await, [2, 2]);
    assert_eq!(producer.produce(12, first).await, Some(InvalidProducerEpoch));
    assert_eq!(producer.produce(12, producer.current).await, None);
    assert_eq!(producer.latest().await, [2, 3]);
}

#[tokio::test]
async fn t7_timed_out_transaction_is_aborted() {
    let mut producer = Producer::start(1).await;
    assert_eq!(producer.commit_offset(5, -1).await.filter(|e| *e != InvalidProducerEpoch), None);
    producer.await_state("CompleteAbort").await;
    assert_eq!(producer.committed_offset().await, Ok(-1));
    assert_eq!(producer.produce(12, producer.current).await, Some(InvalidProducerEpoch));
}

#[tokio::test]
async fn t15_transactional_offset_is_unstable_until_its_marker() {
    let mut producer = Producer::start(900_000).await;
    for (offset, committed) in [(5, true), (9, false)] {
        assert_eq!(producer.commit_offset(offset, -1).await, None);
        assert_eq!(producer.committed_offset().await, Err(UnstableOffsetCommit));
        producer.end(committed).await;
        assert_eq!(producer.committed_offset().await, Ok(5));
    }
}

#[tokio::test]
async fn t16_offset_of_a_generation_of_an_unknown_group_is_rejected() {
    let mut producer = Producer::start(900_000).await;
    assert_eq!(producer.commit_offset(5, 3).await, Some(IllegalGeneration));
    assert_eq!(producer.committed_offset().await, Ok(-1));
}

#[tokio::test]
async fn t11_marker_for_another_topic_of_the_same_name_is_not_appended() {
    let mut producer = Producer::start(900_000).await;
    assert_eq!(producer.produce(12, producer.current).await, None);
    let topic = WritableTxnMarkerTopic::default()
        .with_name(topic())
        .with_partition_indexes(vec![0])
        .with_unknown_tagged_fields(topic_tags(Some(TopicId(Uuid::from_u128(7)))));
    let marker = WritableTxnMarker::default().with_producer_id(producer.current.id.into());
    let request =
        WriteTxnMarkersRequest::default().with_markers(vec![marker.with_topics(vec![topic])]);
    let response = producer.call(1, &request).await;
    let error = response.markers[0].topics[0].partitions[0].error_code.err();
    assert_eq!(
        (error, producer.latest().await),
        (Some(ResponseError::NotLeaderOrFollower), [0, 1])
    );
}
