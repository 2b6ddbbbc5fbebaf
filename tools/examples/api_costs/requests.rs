//! The requests that both build up state and are part of a session. Most concern partition 0 of `t`.

use bytes::{Bytes, BytesMut};
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AlterPartitionReassignmentsRequest,
    AlterUserScramCredentialsRequest, BrokerId, CreateTopicsRequest, CreateTopicsResponse,
    ElectLeadersRequest, EndTxnRequest, GroupId, IncrementalAlterConfigsRequest,
    InitProducerIdRequest, OffsetCommitRequest, ProduceRequest, ProducerId, TopicName,
    TransactionalId, TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::StrBytes;
use kafka_protocol::records::{
    Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};

use crate::Fallible;
use crate::cluster::{Cluster, To};

pub(crate) const TIMEOUT_MS: i32 = 30_000;
pub(crate) const TOPIC_RESOURCE: i8 = 2;

pub(crate) fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

pub(crate) fn topic(name: &str) -> TopicName {
    TopicName(text(name))
}

/// The writer of a batch.
#[derive(Clone, Debug)]
pub(crate) struct Producer {
    pub(crate) name: Option<TransactionalId>,
    pub(crate) id: ProducerId,
    pub(crate) epoch: i16,
}

impl Producer {
    pub(crate) const PLAIN: Self = Self { name: None, id: ProducerId(-1), epoch: -1 };

    /// Encodes its first batch, which has one record.
    fn batch(&self) -> Fallible<Bytes> {
        let record = Record {
            transactional: self.name.is_some(),
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: self.id.0,
            producer_epoch: self.epoch,
            timestamp_type: TimestampType::Creation,
            offset: 0,
            sequence: if self.id.0 < 0 { -1 } else { 0 },
            timestamp: std::time::UNIX_EPOCH.elapsed()?.as_millis().try_into()?,
            key: None,
            value: Some(Bytes::from_static(&[7; 100])),
            headers: IndexMap::default(),
        };
        let (mut bytes, compression) = (BytesMut::new(), Compression::None);
        RecordBatchEncoder::encode(
            &mut bytes,
            [&record],
            &RecordEncodeOptions { version: 2, compression },
        )?;
        Ok(bytes.freeze())
    }

    fn transactional_id(&self) -> TransactionalId {
        self.name.clone().unwrap_or_default()
    }
}

impl Cluster {
    /// Creates topics with one partition on `replicas`.
    pub(crate) async fn create(
        &mut self,
        names: &[String],
        replicas: &[i32],
    ) -> Fallible<CreateTopicsResponse> {
        let broker_ids: Vec<_> = replicas.iter().copied().map(BrokerId).collect();
        let topics = names.iter().map(|name| {
            let assignment =
                message!(CreatableReplicaAssignment { broker_ids: broker_ids.clone() });
            message!(CreatableTopic {
                name: topic(name),
                num_partitions: -1,
                replication_factor: -1,
                assignments: vec![assignment]
            })
        });
        let request =
            message!(CreateTopicsRequest { topics: topics.collect(), timeout_ms: TIMEOUT_MS });
        self.call(To::Controller, 7, &request, |it| it.topics[0].error_code).await
    }

    pub(crate) async fn configure(&mut self, name: &str, value: i64) -> Fallible {
        let config =
            message!(AlterableConfig { name: text(name), value: Some(text(&value.to_string())) });
        let resource = message!(AlterConfigsResource {
            resource_type: TOPIC_RESOURCE,
            resource_name: text("t"),
            configs: vec![config]
        });
        let request = message!(IncrementalAlterConfigsRequest { resources: vec![resource] });
        self.call(To::Controller, 1, &request, |it| it.responses[0].error_code).await.map(drop)
    }

    pub(crate) async fn produce(&mut self, to: To, producer: &Producer) -> Fallible {
        let partition = message!(PartitionProduceData { records: Some(producer.batch()?) });
        let data = message!(TopicProduceData { name: topic("t"), partition_data: vec![partition] });
        let request = message!(ProduceRequest {
            transactional_id: producer.name.clone(),
            acks: -1,
            timeout_ms: TIMEOUT_MS,
            topic_data: vec![data]
        });
        self.call(to, 9, &request, |it| it.responses[0].partition_responses[0].error_code)
            .await
            .map(drop)
    }

    /// Lets the second broker lead and then the first again, each with a write in its epoch.
    pub(crate) async fn alternate_leaders(&mut self) -> Fallible {
        for (replicas, leader) in [([2, 1], To::Second), ([1, 2], To::First)] {
            let partition =
                message!(ReassignablePartition { replicas: Some(replicas.map(BrokerId).into()) });
            let moved =
                message!(ReassignableTopic { name: topic("t"), partitions: vec![partition] });
            let request = message!(AlterPartitionReassignmentsRequest {
                timeout_ms: TIMEOUT_MS,
                topics: vec![moved]
            });
            self.call(To::Controller, 0, &request, |it| it.responses[0].partitions[0].error_code)
                .await?;
            let elected = message!(TopicPartitions { topic: topic("t"), partitions: vec![0] });
            let request = message!(ElectLeadersRequest {
                topic_partitions: Some(vec![elected]),
                timeout_ms: TIMEOUT_MS
            });
            self.call(To::Controller, 2, &request, |it| {
                it.replica_election_results[0].partition_result[0].error_code
            })
            .await?;
            self.produce(leader, &Producer::PLAIN).await?;
        }
        Ok(())
    }

    pub(crate) async fn commit_offset(&mut self, group: &str) -> Fallible {
        let partition = message!(OffsetCommitRequestPartition { committed_offset: 1 });
        let offsets =
            message!(OffsetCommitRequestTopic { name: topic("t"), partitions: vec![partition] });
        let request =
            message!(OffsetCommitRequest { group_id: GroupId(text(group)), topics: vec![offsets] });
        self.call(To::First, 8, &request, |it| it.topics[0].partitions[0].error_code)
            .await
            .map(drop)
    }

    pub(crate) async fn set_password(&mut self, user: &str) -> Fallible {
        let upsertion = message!(ScramCredentialUpsertion {
            name: text(user),
            mechanism: 1,
            iterations: 4096,
            salt: Bytes::from_static(b"salt"),
            salted_password: Bytes::from_static(&[7; 32]),
        });
        let request = message!(AlterUserScramCredentialsRequest { upsertions: vec![upsertion] });
        self.call(To::Controller, 0, &request, |it| it.results[0].error_code).await.map(drop)
    }

    pub(crate) async fn init_producer(&mut self, name: &str) -> Fallible<Producer> {
        let name = Some(TransactionalId(text(name)));
        let request = message!(InitProducerIdRequest {
            transactional_id: name.clone(),
            transaction_timeout_ms: 900_000
        });
        let response = self.call(To::First, 4, &request, |it| it.error_code).await?;
        Ok(Producer { name, id: response.producer_id, epoch: response.producer_epoch })
    }

    pub(crate) async fn produce_in_transaction(&mut self, producer: &Producer) -> Fallible {
        let added = message!(AddPartitionsToTxnTopic { name: topic("t"), partitions: vec![0] });
        let request = message!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: producer.transactional_id(),
            v3_and_below_producer_id: producer.id,
            v3_and_below_producer_epoch: producer.epoch,
            v3_and_below_topics: vec![added],
        });
        self.call(To::First, 3, &request, |it| {
            it.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await?;
        self.produce(To::First, producer).await
    }

    pub(crate) async fn commit_in_transaction(
        &mut self,
        producer: &Producer,
        group: &str,
    ) -> Fallible {
        let request = message!(AddOffsetsToTxnRequest {
            transactional_id: producer.transactional_id(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            group_id: GroupId(text(group)),
        });
        self.call(To::First, 3, &request, |it| it.error_code).await?;
        let partition = message!(TxnOffsetCommitRequestPartition { committed_offset: 1 });
        let offsets =
            message!(TxnOffsetCommitRequestTopic { name: topic("t"), partitions: vec![partition] });
        let request = message!(TxnOffsetCommitRequest {
            transactional_id: request.transactional_id,
            group_id: request.group_id,
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            topics: vec![offsets],
        });
        self.call(To::First, 3, &request, |it| it.topics[0].partitions[0].error_code)
            .await
            .map(drop)
    }

    pub(crate) async fn end_transaction(
        &mut self,
        producer: &Producer,
        committed: bool,
    ) -> Fallible {
        let request = message!(EndTxnRequest {
            transactional_id: producer.transactional_id(),
            producer_id: producer.id,
            producer_epoch: producer.epoch,
            committed: committed,
        });
        self.call(To::First, 3, &request, |it| it.error_code).await.map(drop)
    }
}
