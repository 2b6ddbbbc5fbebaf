//! Builds the error responses with which the proxy rejects a request.

use anyhow::{Context as _, Result};
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{
    self, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AlterPartitionRequest,
    AlterPartitionResponse, ApiKey, FetchRequest, FetchResponse, ListOffsetsRequest,
    ListOffsetsResponse, OffsetCommitRequest, OffsetCommitResponse, OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochResponse, ProduceRequest, ProduceResponse, ResponseHeader,
    TxnOffsetCommitRequest, TxnOffsetCommitResponse, WriteTxnMarkersRequest,
    WriteTxnMarkersResponse, alter_partition_response,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};

use super::request::RawRequest;

type Builder = fn(&RawRequest, i16) -> Result<Bytes>;

/// Returns the builder of a response that has one error code for the whole request.
macro_rules! whole {
    ($response:ident) => {
        |request, code| encode(request, &messages::$response::default().with_error_code(code))
    };
}

pub(super) const FOR_CLIENTS: &[(ApiKey, Builder)] = &[
    (ApiKey::Produce, produce),
    (ApiKey::Fetch, fetch),
    (ApiKey::OffsetCommit, offset_commit),
    (ApiKey::Heartbeat, whole!(HeartbeatResponse)),
    (ApiKey::InitProducerId, whole!(InitProducerIdResponse)),
    (ApiKey::AddOffsetsToTxn, whole!(AddOffsetsToTxnResponse)),
    (ApiKey::EndTxn, whole!(EndTxnResponse)),
    (ApiKey::AddPartitionsToTxn, add_partitions_to_txn),
    (ApiKey::TxnOffsetCommit, txn_offset_commit),
    (ApiKey::JoinGroup, whole!(JoinGroupResponse)),
    (ApiKey::SyncGroup, whole!(SyncGroupResponse)),
];

/// The APIs of replication, the controller, transactions and KRaft.
pub(super) const FOR_NODES: &[(ApiKey, Builder)] = &[
    (ApiKey::Fetch, fetch),
    (ApiKey::ListOffsets, list_offsets),
    (ApiKey::OffsetForLeaderEpoch, offset_for_leader_epoch),
    (ApiKey::AlterPartition, alter_partition),
    (ApiKey::BrokerHeartbeat, whole!(BrokerHeartbeatResponse)),
    (ApiKey::BrokerRegistration, whole!(BrokerRegistrationResponse)),
    (ApiKey::ControllerRegistration, whole!(ControllerRegistrationResponse)),
    (ApiKey::AllocateProducerIds, whole!(AllocateProducerIdsResponse)),
    (ApiKey::AssignReplicasToDirs, whole!(AssignReplicasToDirsResponse)),
    (ApiKey::Envelope, whole!(EnvelopeResponse)),
    (ApiKey::AddPartitionsToTxn, add_partitions_to_txn),
    (ApiKey::WriteTxnMarkers, write_txn_markers),
    (ApiKey::Vote, whole!(VoteResponse)),
    (ApiKey::BeginQuorumEpoch, whole!(BeginQuorumEpochResponse)),
    (ApiKey::EndQuorumEpoch, whole!(EndQuorumEpochResponse)),
    (ApiKey::FetchSnapshot, whole!(FetchSnapshotResponse)),
    (ApiKey::UpdateRaftVoter, whole!(UpdateRaftVoterResponse)),
];

/// Builds a response to `request` with error `code`, for each partition if it has partitions.
pub(super) fn build(request: &RawRequest, code: i16) -> Result<Bytes> {
    let key = request.api;
    let builder = FOR_CLIENTS.iter().chain(FOR_NODES).find(|(api, _)| *api as i16 == key);
    builder.with_context(|| format!("API key {key} cannot be rejected"))?.1(request, code)
}

fn alter_partition(request: &RawRequest, code: i16) -> Result<Bytes> {
    let topics = decode::<AlterPartitionRequest>(request)?.topics.into_iter().map(|topic| {
        let failed = alter_partition_response::PartitionData::default().with_error_code(code);
        let partitions = topic
            .partitions
            .iter()
            .map(|it| failed.clone().with_partition_index(it.partition_index));
        alter_partition_response::TopicData::default()
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions.collect())
    });
    encode(request, &AlterPartitionResponse::default().with_topics(topics.collect()))
}

fn list_offsets(request: &RawRequest, code: i16) -> Result<Bytes> {
    use messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
    let topics = decode::<ListOffsetsRequest>(request)?.topics.into_iter().map(|topic| {
        let failed = ListOffsetsPartitionResponse::default().with_error_code(code);
        let partitions = topic.partitions.iter();
        let partitions =
            partitions.map(|it| failed.clone().with_partition_index(it.partition_index));
        ListOffsetsTopicResponse::default()
            .with_name(topic.name)
            .with_partitions(partitions.collect())
    });
    encode(request, &ListOffsetsResponse::default().with_topics(topics.collect()))
}

fn offset_for_leader_epoch(request: &RawRequest, code: i16) -> Result<Bytes> {
    use messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
    let topics = decode::<OffsetForLeaderEpochRequest>(request)?.topics.into_iter().map(|topic| {
        let failed = EpochEndOffset::default().with_error_code(code);
        let partitions =
            topic.partitions.iter().map(|it| failed.clone().with_partition(it.partition));
        OffsetForLeaderTopicResult::default()
            .with_topic(topic.topic)
            .with_partitions(partitions.collect())
    });
    encode(request, &OffsetForLeaderEpochResponse::default().with_topics(topics.collect()))
}

fn write_txn_markers(request: &RawRequest, code: i16) -> Result<Bytes> {
    use messages::write_txn_markers_response::{
        WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    };
    let failed = WritableTxnMarkerPartitionResult::default().with_error_code(code);
    let markers = decode::<WriteTxnMarkersRequest>(request)?.markers.into_iter().map(|marker| {
        let topics = marker.topics.into_iter().map(|topic| {
            let indexes = topic.partition_indexes.iter();
            let partitions = indexes.map(|index| failed.clone().with_partition_index(*index));
            WritableTxnMarkerTopicResult::default()
                .with_name(topic.name)
                .with_partitions(partitions.collect())
        });
        WritableTxnMarkerResult::default()
            .with_producer_id(marker.producer_id)
            .with_topics(topics.collect())
    });
    encode(request, &WriteTxnMarkersResponse::default().with_markers(markers.collect()))
}

/// Clients send one transaction, in versions up to 3. Brokers send several, in later versions.
fn add_partitions_to_txn(request: &RawRequest, code: i16) -> Result<Bytes> {
    use messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
    use messages::add_partitions_to_txn_response::{
        AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
    };
    let failed = AddPartitionsToTxnPartitionResult::default().with_partition_error_code(code);
    let result = |topic: AddPartitionsToTxnTopic| {
        let partitions = topic.partitions.iter().map(|it| failed.clone().with_partition_index(*it));
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name)
            .with_results_by_partition(partitions.collect())
    };
    let body = decode::<AddPartitionsToTxnRequest>(request)?;
    let transactions = body.transactions.into_iter().map(|transaction| {
        AddPartitionsToTxnResult::default()
            .with_transactional_id(transaction.transactional_id)
            .with_topic_results(transaction.topics.into_iter().map(result).collect())
    });
    let topics = body.v3_and_below_topics.into_iter().map(result);
    let response = AddPartitionsToTxnResponse::default()
        .with_results_by_transaction(transactions.collect())
        .with_results_by_topic_v3_and_below(topics.collect());
    encode(request, &response)
}

fn txn_offset_commit(request: &RawRequest, code: i16) -> Result<Bytes> {
    use messages::txn_offset_commit_response::{
        TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
    };
    let topics = decode::<TxnOffsetCommitRequest>(request)?.topics.into_iter().map(|topic| {
        let failed = TxnOffsetCommitResponsePartition::default().with_error_code(code);
        let partitions = topic.partitions.iter();
        let partitions =
            partitions.map(|it| failed.clone().with_partition_index(it.partition_index));
        TxnOffsetCommitResponseTopic::default()
            .with_name(topic.name)
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions.collect())
    });
    encode(request, &TxnOffsetCommitResponse::default().with_topics(topics.collect()))
}

fn produce(request: &RawRequest, code: i16) -> Result<Bytes> {
    let topics = decode::<ProduceRequest>(request)?.topic_data.into_iter().map(|topic| {
        let failed = PartitionProduceResponse::default().with_error_code(code).with_base_offset(-1);
        let partitions = topic.partition_data.iter().map(|it| failed.clone().with_index(it.index));
        TopicProduceResponse::default()
            .with_name(topic.name)
            .with_topic_id(topic.topic_id)
            .with_partition_responses(partitions.collect())
    });
    encode(request, &ProduceResponse::default().with_responses(topics.collect()))
}

/// The response has session ID 0, which ends a fetch session (KIP-227). The client's next request
/// therefore lists all its partitions.
fn fetch(request: &RawRequest, code: i16) -> Result<Bytes> {
    let topics = decode::<FetchRequest>(request)?.topics.into_iter().map(|topic| {
        let failed = PartitionData::default().with_error_code(code).with_high_watermark(-1);
        let partitions =
            topic.partitions.iter().map(|it| failed.clone().with_partition_index(it.partition));
        FetchableTopicResponse::default()
            .with_topic(topic.topic)
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions.collect())
    });
    encode(request, &FetchResponse::default().with_responses(topics.collect()))
}

fn offset_commit(request: &RawRequest, code: i16) -> Result<Bytes> {
    let topics = decode::<OffsetCommitRequest>(request)?.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            OffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code)
        });
        OffsetCommitResponseTopic::default()
            .with_name(topic.name)
            .with_topic_id(topic.topic_id)
            .with_partitions(partitions.collect())
    });
    encode(request, &OffsetCommitResponse::default().with_topics(topics.collect()))
}

fn decode<R: Decodable>(request: &RawRequest) -> Result<R> {
    R::decode(&mut request.split()?.1, request.version)
}

fn encode<R: Encodable + HeaderVersion>(request: &RawRequest, response: &R) -> Result<Bytes> {
    let version = request.version;
    let mut bytes = BytesMut::new();
    ResponseHeader::default()
        .with_correlation_id(request.correlation_id)
        .encode(&mut bytes, R::header_version(version))?;
    response.encode(&mut bytes, version)?;
    Ok(bytes.freeze())
}
