//! Builds the error responses with which the proxy rejects a request.

use anyhow::{Context as _, Result};
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{
    AddOffsetsToTxnResponse, AlterPartitionRequest, AlterPartitionResponse, ApiKey, EndTxnResponse,
    FetchRequest, FetchResponse, HeartbeatResponse, InitProducerIdResponse, OffsetCommitRequest,
    OffsetCommitResponse, ProduceRequest, ProduceResponse, ResponseHeader,
    alter_partition_response,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion};
use uuid::Uuid;

use super::request::{RawRequest, compact_length};

type Builder = fn(&RawRequest, i16) -> Result<Bytes>;

pub(super) const FOR_CLIENTS: &[(ApiKey, Builder)] = &[
    (ApiKey::Produce, produce),
    (ApiKey::Fetch, fetch),
    (ApiKey::OffsetCommit, offset_commit),
    (ApiKey::Heartbeat, |request, code| {
        encode(request, &HeartbeatResponse::default().with_error_code(code))
    }),
    (ApiKey::InitProducerId, |request, code| {
        encode(request, &InitProducerIdResponse::default().with_error_code(code))
    }),
    (ApiKey::AddOffsetsToTxn, |request, code| {
        encode(request, &AddOffsetsToTxnResponse::default().with_error_code(code))
    }),
    (ApiKey::EndTxn, |request, code| {
        encode(request, &EndTxnResponse::default().with_error_code(code))
    }),
];

const FOR_NODES: &[(ApiKey, Builder)] = &[(ApiKey::AlterPartition, alter_partition)];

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
    let topics = match request.version {
        10 => commit_topics_v10(&request.split()?.1).context("cannot decode OffsetCommit v10")?,
        _ => decode::<OffsetCommitRequest>(request)?.topics,
    };
    let topics = topics.into_iter().map(|topic| {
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

/// Decodes the topics of `OffsetCommit` v10, for which `kafka-protocol` has only the response. It
/// differs from v9 in having topic IDs instead of names.
fn commit_topics_v10(mut body: &[u8]) -> Option<Vec<OffsetCommitRequestTopic>> {
    // Skip the group ID with the generation after it, the member ID and the instance ID.
    for following_bytes in [4, 0, 0] {
        let length = compact_length(&mut body)?;
        body = body.get(length + following_bytes..)?;
    }
    let mut topics = Vec::new();
    for _ in 0..compact_length(&mut body)? {
        let id = Uuid::from_slice(body.split_off(..16)?).ok()?;
        let mut topic = OffsetCommitRequestTopic::default().with_topic_id(id);
        for _ in 0..compact_length(&mut body)? {
            topic.partitions.push(OffsetCommitRequestPartition::decode(&mut body, 9).ok()?);
        }
        // A topic has no tagged fields.
        body = body.strip_prefix(&[0])?;
        topics.push(topic);
    }
    Some(topics)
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
