//! Tests the correction in `fetcher.c`.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::fetch_response::{
    FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{
    ApiKey, ApiVersionsResponse, FetchResponse, MetadataResponse, TopicName,
};
use kafka_protocol::protocol::Encodable as _;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::{ClientConfig, ClientContext, Offset, TopicPartitionList};
use uuid::Uuid;

const TOPIC_ID: Uuid = Uuid::from_u128(1);
const PARTITIONS: i32 = 8;

struct Updates(Sender<String>);

impl ClientContext for Updates {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        if facility == "METADATAUPDATE" {
            drop(self.0.send(message.to_owned()));
        }
    }
}

impl ConsumerContext for Updates {}

/// Encodes the response of a broker that has lost all partitions. Only the first has a new leader.
fn respond(key: ApiKey, version: i16, port: i32, body: &mut BytesMut) -> anyhow::Result<()> {
    if key == ApiKey::Metadata {
        let partition = MetadataResponsePartition::default().with_leader_id(1.into());
        let partitions = (0..PARTITIONS).map(|it| partition.clone().with_partition_index(it));
        let topic = MetadataResponseTopic::default().with_name(Some(TopicName("t".into())));
        let broker = MetadataResponseBroker::default().with_host("127.0.0.1".into());
        return MetadataResponse::default()
            .with_brokers(vec![broker.with_node_id(1.into()).with_port(port)])
            .with_topics(vec![topic.with_topic_id(TOPIC_ID).with_partitions(partitions.collect())])
            .encode(body, version);
    }
    if key == ApiKey::Fetch {
        let partitions = (0..PARTITIONS).map(|index| {
            let leader = LeaderIdAndEpoch::default().with_leader_epoch(1);
            PartitionData::default()
                .with_partition_index(index)
                .with_error_code(ResponseError::NotLeaderOrFollower.code())
                .with_current_leader(leader.with_leader_id(if index == 0 { 1 } else { -1 }.into()))
        });
        let topic = FetchableTopicResponse::default().with_topic_id(TOPIC_ID);
        let endpoint = NodeEndpoint::default().with_host("127.0.0.1".into());
        return FetchResponse::default()
            .with_responses(vec![topic.with_partitions(partitions.collect())])
            .with_node_endpoints(vec![endpoint.with_node_id(1.into()).with_port(port)])
            .encode(body, version);
    }
    let apis = [(ApiKey::Produce, 9), (ApiKey::Fetch, 16), (ApiKey::Metadata, 12)];
    let apis = apis.map(|(key, newest)| {
        ApiVersion::default().with_api_key(key as i16).with_max_version(newest)
    });
    ApiVersionsResponse::default().with_api_keys(apis.into()).encode(body, version)
}

fn serve(mut stream: TcpStream) -> anyhow::Result<()> {
    loop {
        let mut length = [0; 4];
        stream.read_exact(&mut length)?;
        let mut request = vec![0; u32::from_be_bytes(length).try_into()?];
        stream.read_exact(&mut request)?;
        let mut request = Bytes::from(request);
        let (key, version) = (ApiKey::try_from(request.get_i16()).unwrap(), request.get_i16());
        let mut response = BytesMut::from(&request[..4]);
        if key.response_header_version(version) > 0 {
            response.extend([0]);
        }
        respond(key, version, stream.local_addr()?.port().into(), &mut response)?;
        stream
            .write_all(&[&u32::try_from(response.len())?.to_be_bytes(), &response[..]].concat())?;
    }
}

#[test]
fn fetch_response_with_leaderless_partitions_makes_librdkafka_read_no_garbage() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (sender, updates) = channel();
    let consumer: BaseConsumer<_> = ClientConfig::new()
        .set("bootstrap.servers", listener.local_addr().unwrap().to_string())
        .set("group.id", "g")
        .set("enable.auto.commit", "false")
        .set("fetch.error.backoff.ms", "1")
        .set("debug", "metadata")
        .set_log_level(RDKafkaLogLevel::Debug)
        .create_with_context(Updates(sender))
        .unwrap();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(|| serve(stream));
        }
    });
    let mut assignment = TopicPartitionList::new();
    assignment.add_partition_range("t", 0, PARTITIONS - 1);
    assignment.set_all_offsets(Offset::Offset(0)).unwrap();
    consumer.assign(&assignment).unwrap();
    let (deadline, mut seen) = (Instant::now() + Duration::from_secs(60), 0);
    while seen < 20 {
        assert!(Instant::now() < deadline, "librdkafka has applied {seen} hints");
        drop(consumer.poll(Duration::from_millis(10)));
        for update in updates.try_iter().filter(|it| it.contains("Partition t(")) {
            assert!(update.ends_with("[0]: updated with leader 1 and epoch 1"), "{update}");
            seen += 1;
        }
    }
}
