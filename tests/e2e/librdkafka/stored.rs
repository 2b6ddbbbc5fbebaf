//! Compatibility with data directories from earlier releases (CONTRIBUTING.md, "Promises").

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    ConsumerGroupDescribeRequest, GroupId, OffsetCommitRequest, RequestHeader, ResponseHeader,
    TopicName,
};
use kafka_protocol::protocol::{
    Decodable as _, Encodable as _, HeaderVersion as _, Request, StrBytes,
};
use rdkafka::Offset;
use rdkafka::admin::{AdminOptions, ResourceSpecifier};
use rdkafka::consumer::Consumer as _;
use rdkafka::error::RDKafkaErrorCode;

use super::client::Client;
use super::node::{Cluster, TIMEOUT, eventually};
use super::topics::committed;

/// Starts a node on the data directory `crates/broker/tests/stored/NAME.tar.gz`, and waits until it serves.
pub(crate) fn start_on_stored(name: &str) -> Cluster {
    let archive = format!("crates/broker/tests/stored/{name}.tar.gz");
    let cluster = Cluster::start_on(&Path::new(env!("CARGO_MANIFEST_DIR")).join(archive));
    cluster.await_serving(1, 1);
    cluster
}

/// Loads data directories left by a clean shutdown and by a crash. They have the same contents, but
/// in that of `c959a88d` the group `dynamic` uses the consumer protocol. That of `8f52f42c` also
/// has transactions, and what the tests below describe.
pub(crate) fn data_written_by_earlier_releases_is_readable() {
    let stored = [
        ("b35f487/stopped", false),
        ("b35f487/killed", true),
        ("c959a88d/killed", true),
        ("8f52f42c/killed", true),
    ];
    // Each node mostly waits for timeouts.
    thread::scope(|scope| {
        for (name, was_killed) in stored {
            scope.spawn(move || is_readable(name, was_killed));
        }
    });
}

fn is_readable(name: &str, was_killed: bool) {
    let mut cluster = start_on_stored(name);
    let client = Client::of(&cluster);
    is_there(&client, was_killed, 20);
    client.write("zstd", "k", Some("now"), 0).unwrap();
    cluster.stop(1);
    cluster.begin(1);
    cluster.await_serving(1, 2);
    is_there(&client, was_killed, 21);
}

fn is_there(client: &Client, was_killed: bool, end: i64) {
    assert_eq!(client.ends("plain"), (7, 80));
    // Check only the offsets, because this librdkafka build cannot decompress zstd.
    assert_eq!(client.ends("zstd"), (0, end));
    let plain = client.contents("plain");
    let compressed = ["none", "gzip", "snappy", "lz4"];
    let written =
        compressed.iter().flat_map(|codec| (0..20).map(move |n| (n, format!("{codec}-{n}"))));
    let written = written.map(|(n, value)| (format!("k{n}"), Some(value))).skip(7);
    assert!(written.eq(plain));
    let mut last: BTreeMap<_, _> = client.contents("compacted").into_iter().collect();
    assert_eq!(last.remove("k0").flatten(), None);
    let after = last.remove("k1").unwrap().unwrap();
    assert_eq!(after == "after", was_killed, "{after}");
    assert_eq!(last.len(), 8);
    assert!(last.into_values().all(|value| value == Some("29".repeat(10))));
    for group in ["dynamic", "static"] {
        let group = client.consumer(group, &[]);
        let found = eventually("an offset", || {
            group.committed_offsets(committed("plain", 0), Duration::from_secs(5)).ok()
        });
        assert_eq!(found.elements()[0].offset(), Offset::Offset(50));
    }
    let topic = ResourceSpecifier::Topic("plain");
    let result =
        client.wait(client.admin.describe_configs([&topic], &AdminOptions::new())).unwrap();
    let result = result[0].as_ref().unwrap();
    assert_eq!(result.get("segment.ms").unwrap().value.as_deref(), Some("1010299"));
    assert_eq!(client.delete("gone"), Err(RDKafkaErrorCode::UnknownTopicOrPartition));
}

/// The broker has compacted a log. It registered with `min.insync.replicas=2`, and later with the
/// default. A broker that ignored the stored gap limit or minimum would write a new one.
pub(crate) fn gap_limit_and_static_min_isr_of_8f52f42c_are_kept() {
    let cluster = start_on_stored("8f52f42c/killed");
    assert_eq!(Client::of(&cluster).ends("compacted"), (0, 302));
    assert_eq!(cluster.data_file(1, "compacted-0/gap-limit"), b"280\n");
    let log = cluster.data_file(1, "__cluster_metadata-0/metadata.log");
    assert_eq!(String::from_utf8_lossy(&log).matches("min.insync.replicas.1").count(), 2);
}

/// The only member of the group `growing` got `plain-0` in one epoch, and `zstd-0` in the next. It
/// may commit with the first of them only for the partition that it had then (KIP-1251).
pub(crate) fn consumer_group_of_8f52f42c_keeps_its_assignment_epochs() {
    let cluster = start_on_stored("8f52f42c/killed");
    let group = GroupId(StrBytes::from_static_str("growing"));
    let describe = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group.clone()]);
    let member = eventually("the group's member", || {
        call(&cluster, 0, &describe).groups.pop()?.members.pop()
    });
    assert_eq!(member.subscribed_topic_names.len(), 2);
    assert_eq!(member.assignment.topic_partitions.len(), 2);
    assert_eq!(member.target_assignment, member.assignment);
    for (topic, error_code) in [("plain", 0), ("zstd", ResponseError::StaleMemberEpoch.code())] {
        let offsets = OffsetCommitRequestTopic::default()
            .with_name(TopicName(StrBytes::from_static_str(topic)))
            .with_partitions(vec![OffsetCommitRequestPartition::default()]);
        let commit = OffsetCommitRequest::default()
            .with_group_id(group.clone())
            .with_member_id(member.member_id.clone())
            .with_generation_id_or_member_epoch(member.member_epoch - 1)
            .with_topics(vec![offsets]);
        let response = call(&cluster, 9, &commit);
        assert_eq!(response.topics[0].partitions[0].error_code, error_code, "{topic}");
    }
}

/// The broker was stopped after three transactions, of which the second was aborted.
pub(crate) fn transactions_and_offsets_of_86e889a5_are_kept() {
    let cluster = start_on_stored("86e889a5/stopped");
    let client = Client::of(&cluster);
    assert_eq!(client.ends("t"), (0, 6));
    let visible = ["first", "last"].map(|it| (it.to_owned(), Some(it.to_owned())));
    assert_eq!(client.contents("t"), visible);
    let group = client.consumer("stored", &[]);
    let found = eventually("an offset", || {
        group.committed_offsets(committed("t", 0), Duration::from_secs(5)).ok()
    });
    assert_eq!(found.elements()[0].offset(), Offset::Offset(2));
}

/// Sends a request that librdkafka cannot be made to send.
fn call<R: Request>(cluster: &Cluster, version: i16, request: &R) -> R::Response {
    let header =
        RequestHeader::default().with_request_api_key(R::KEY).with_request_api_version(version);
    let mut bytes = Vec::new();
    header.encode(&mut bytes, R::header_version(version)).unwrap();
    request.encode(&mut bytes, version).unwrap();
    let mut size = u32::try_from(bytes.len()).unwrap().to_be_bytes();
    let mut stream = TcpStream::connect(cluster.address(1)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.write_all(&[&size[..], &bytes].concat()).unwrap();
    stream.read_exact(&mut size).unwrap();
    let mut bytes = vec![0; u32::from_be_bytes(size) as usize];
    stream.read_exact(&mut bytes).unwrap();
    let mut bytes = Bytes::from(bytes);
    ResponseHeader::decode(&mut bytes, R::Response::header_version(version)).unwrap();
    R::Response::decode(&mut bytes, version).unwrap()
}
