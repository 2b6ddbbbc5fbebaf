//! Synthesizes error responses for requests that the proxy does not forward.

use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::{
    AlterPartitionRequest, AlterPartitionResponse, RequestHeader, ResponseHeader,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};

/// Builds a response to the `AlterPartition` request in `frame`, with error `code` for every
/// partition. Fails if `frame` is not such a request.
pub(super) fn alter_partition(frame: &Bytes, code: i16) -> anyhow::Result<Bytes> {
    let mut rest = frame.clone();
    let version = frame.clone().try_get_i32().map(|head| (head & 0xffff) as i16)?;
    let header = RequestHeader::decode(&mut rest, AlterPartitionRequest::header_version(version))?;
    anyhow::ensure!(
        header.request_api_key == AlterPartitionRequest::KEY,
        "expected an AlterPartition request, got API key {}",
        header.request_api_key
    );
    let request = AlterPartitionRequest::decode(&mut rest, version)?;
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            PartitionData::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code)
        });
        TopicData::default().with_topic_id(topic.topic_id).with_partitions(partitions.collect())
    });
    let response = AlterPartitionResponse::default().with_topics(topics.collect());
    let mut bytes = BytesMut::new();
    ResponseHeader::default()
        .with_correlation_id(header.correlation_id)
        .encode(&mut bytes, AlterPartitionResponse::header_version(version))?;
    response.encode(&mut bytes, version)?;
    Ok(bytes.freeze())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::alter_partition_request as alter_request;
    use kafka_protocol::messages::{BrokerId, FetchRequest};

    use super::*;

    fn frame<R: Request>(request: &R, version: i16) -> Bytes {
        let mut bytes = BytesMut::new();
        RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(9)
            .encode(&mut bytes, R::header_version(version))
            .unwrap();
        request.encode(&mut bytes, version).unwrap();
        bytes.freeze()
    }

    #[test]
    fn response_has_correlation_id_and_partition_error_code() {
        let partition = alter_request::PartitionData::default().with_partition_index(4);
        let topic = alter_request::TopicData::default().with_partitions(vec![partition]);
        let request =
            AlterPartitionRequest::default().with_broker_id(BrokerId(1)).with_topics(vec![topic]);
        let mut response = alter_partition(&frame(&request, 3), 107).unwrap();
        let header =
            ResponseHeader::decode(&mut response, AlterPartitionResponse::header_version(3))
                .unwrap();
        assert_eq!(header.correlation_id, 9);
        let response = AlterPartitionResponse::decode(&mut response, 3).unwrap();
        let result = &response.topics[0].partitions[0];
        assert_eq!((result.partition_index, result.error_code, response.error_code), (4, 107, 0));
    }

    #[test]
    fn other_api_or_truncated_request_is_an_error() {
        assert!(alter_partition(&frame(&FetchRequest::default(), 12), 107).is_err());
        assert!(alter_partition(&Bytes::from_static(b"\0\x38"), 107).is_err());
    }
}
