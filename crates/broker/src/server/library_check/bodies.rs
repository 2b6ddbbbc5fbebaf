//! Validation of well-formed, malformed and hostile request bodies.

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    DeleteRecordsRequest, FetchRequest, IncrementalAlterConfigsRequest, MetadataRequest,
    ProduceRequest, TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};

use super::requests;
use crate::wire::field::{Field, Request, Value};
use crate::wire::shape::{MAX_ELEMENTS, ShapeError};
use crate::wire::{FieldError, shape};

fn request(api_key: i16) -> &'static Request {
    requests().find(|request| request.key == api_key).unwrap()
}

fn check(api_key: i16, version: i16, body: &[u8]) -> Result<(), ShapeError> {
    shape::check(request(api_key), version, body)
}

fn measure(api_key: i16, version: i16, body: &[u8]) -> Result<shape::Measure, ShapeError> {
    shape::measure(request(api_key), version, body)
}

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
const METADATA: i16 = 3;
const DELETE_RECORDS: i16 = 21;
const DELETE_GROUPS: i16 = 42;
const DESCRIBE_TOPIC_PARTITIONS: i16 = 75;

fn encoded(request: &impl Encodable, version: i16) -> Vec<u8> {
    let mut body = Vec::new();
    request.encode(&mut body, version).unwrap();
    body
}

fn what(api_key: i16, version: i16, body: &[u8]) -> FieldError {
    match check(api_key, version, body) {
        Err(ShapeError::Malformed(malformed)) => malformed.what,
        other => panic!("{other:?}"),
    }
}

fn topic_name(number: usize) -> TopicName {
    StrBytes::from_string(format!("topic-{number}")).into()
}

fn produce() -> ProduceRequest {
    let partition =
        |index, records| PartitionProduceData::default().with_index(index).with_records(records);
    let topic = TopicProduceData::default().with_name(topic_name(1)).with_partition_data(vec![
        partition(0, Some(Bytes::from_static(b"opaque record"))),
        partition(1, None),
    ]);
    ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic])
}

#[test]
fn tiny_frame_declaring_two_billion_topics_is_rejected() {
    let body = [0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0];
    assert_eq!(
        check(METADATA, 1, &body).unwrap_err().to_string(),
        "Metadata v1: topics at byte 0 claims 2147483647 elements of at least 2 bytes, \
         4 bytes are left"
    );
    let compact = [0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0, 0];
    assert_eq!(
        what(METADATA, 12, &compact),
        FieldError::Elements { claimed: 4_294_967_294, least_bytes: 18, left: 3 }
    );
}

#[test]
fn error_reports_field_path_and_position() {
    let mut body = encoded(&produce(), 3);
    let records = body.windows(4).position(|window| window == [0, 0, 0, 13]).unwrap();
    body[records] = 0x80;
    assert_eq!(
        check(PRODUCE, 3, &body).unwrap_err().to_string(),
        format!(
            "Produce v3: topic_data[0].partition_data[0].records at byte {records} \
             has the negative length -2147483635"
        )
    );
}

#[test]
fn unsupported_version_is_distinct_from_malformed_body() {
    let error = check(FETCH, 3, &[]).unwrap_err();
    assert_eq!(error.to_string(), "unsupported Fetch version 3, expected 4 to 18");
    assert!(matches!(check(18, 99, &[]), Err(ShapeError::UnsupportedVersion { .. })));
    assert!(matches!(check(18, -1, &[]), Err(ShapeError::UnsupportedVersion { .. })));
}

#[test]
fn null_is_accepted_only_in_versions_where_field_is_nullable() {
    let null_topics = [0xff; 4];
    assert_eq!(what(METADATA, 0, &null_topics), FieldError::Null);
    assert_eq!(check(METADATA, 1, &null_topics), Ok(()));
    let null_group = [2, 0, 0];
    assert_eq!(what(DELETE_GROUPS, 2, &null_group), FieldError::Null);
}

#[test]
fn trailing_bytes_are_ignored() {
    let mut body = encoded(&produce(), 9);
    let used_bytes = body.len();
    body.extend([1, 2, 3]);
    assert_eq!(measure(PRODUCE, 9, &body).unwrap().used_bytes, used_bytes);
}

#[test]
fn tagged_field_length_and_version_are_validated() {
    let with_cluster = FetchRequest::default().with_cluster_id(Some("cluster".into()));
    let body = encoded(&with_cluster, 12);
    assert_eq!(check(FETCH, 12, &body), Ok(()));
    let said = body.windows(3).position(|window| window == [0, 8, 8]).unwrap() + 1;
    for length in [7, 9] {
        let mut lying = body.clone();
        lying[said] = length;
        let says = FieldError::TagLength { said: length.into(), takes: 8 };
        assert_eq!(what(FETCH, 12, &lying), says);
    }
    let mut of_version_15 = body;
    of_version_15[said - 1] = 1;
    assert_eq!(what(FETCH, 12, &of_version_15), FieldError::TagOfOtherVersion);
}

#[test]
fn ambiguous_nullable_struct_marker_is_rejected() {
    let body = |mark: u8| [1, 0, 0, 0, 9, mark, 0];
    assert_eq!(check(DESCRIBE_TOPIC_PARTITIONS, 0, &body(0xff)), Ok(()));
    assert_eq!(what(DESCRIBE_TOPIC_PARTITIONS, 0, &body(0)), FieldError::Mark(0));
    assert_eq!(what(DESCRIBE_TOPIC_PARTITIONS, 0, &body(2)), FieldError::Mark(2));
    assert_eq!(what(DESCRIBE_TOPIC_PARTITIONS, 0, &body(1)), FieldError::Null);
}

#[test]
fn element_limit_applies_regardless_of_frame_size() {
    let names = |count: u32| {
        let mut body = vec![0, 0, 0, 0];
        body[..4].copy_from_slice(&count.to_be_bytes());
        body.resize(4 + 2 * count as usize, 0);
        body
    };
    assert_eq!(measure(DELETE_GROUPS, 0, &names(1_000_000)).unwrap().elements, MAX_ELEMENTS);
    assert!(matches!(
        what(DELETE_GROUPS, 0, &names(1_000_001)),
        FieldError::TooManyElements { elements: 1_000_001, .. }
    ));
}

#[test]
fn memory_is_limited_in_proportion_to_the_frame() {
    // Each topic has an empty name, no partitions and an empty unknown tagged field, so it expands
    // about 100-fold when decoded.
    const TOPICS: usize = 1 << 14;
    let mut body = vec![0x81, 0x80, 0x01];
    body.extend([1, 1, 1, 0x64, 0].repeat(TOPICS));
    body.extend([0, 0, 0, 0, 0]);
    let decoded = DeleteRecordsRequest::decode(&mut Bytes::from(body.clone()), 2).unwrap();
    assert_eq!(decoded.topics.len(), TOPICS);
    let what = what(DELETE_RECORDS, 2, &body);
    assert!(matches!(what, FieldError::TooMuchMemory { .. }), "{what}");
}

#[test]
fn large_valid_requests_pass() {
    let partition = |index| FetchPartition::default().with_partition(index);
    let topics = (0..20_000).map(|number| {
        FetchTopic::default()
            .with_topic(topic_name(number))
            .with_partitions((0..5).map(partition).collect())
    });
    let fetch = FetchRequest::default().with_topics(topics.collect());
    for version in [4, 12] {
        let measured = measure(FETCH, version, &encoded(&fetch, version)).unwrap();
        assert_eq!(measured.elements, 120_000);
    }
    let topic = |number| MetadataRequestTopic::default().with_name(Some(topic_name(number)));
    let topics = (0..100_000).map(topic).collect();
    let metadata = MetadataRequest::default().with_topics(Some(topics));
    assert_eq!(check(METADATA, 13, &encoded(&metadata, 13)), Ok(()));
    let setting = AlterableConfig::default().with_name("retention.ms".into());
    let resource = |number| {
        AlterConfigsResource::default()
            .with_resource_name(topic_name(number).0)
            .with_configs(vec![setting.clone()])
    };
    let alter = IncrementalAlterConfigsRequest::default()
        .with_resources((0..50_000).map(resource).collect());
    assert_eq!(check(44, 1, &encoded(&alter, 1)), Ok(()));
}

#[test]
fn schema_depth_is_bounded() {
    fn depth(fields: &[Field]) -> usize {
        let inside = fields.iter().map(|field| match field.value {
            Value::Struct(inner, _) => 1 + depth(inner),
            _ => 0,
        });
        inside.max().unwrap_or_default()
    }
    let deepest = requests().map(|request| depth(request.fields)).max();
    assert_eq!(deepest, Some(3));
}
