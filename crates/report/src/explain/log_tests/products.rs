//! Tests the logs that neither Kafka nor one of its clients wrote.

use import::{LogKind, Options};

use super::{assert_has, explain, overview_of_files, overview_with, screen};

const REDPANDA: &str = "INFO  2026-03-04 10:00:00,000 [shard 0:main] cluster - a.cc:9 - Idle\n\
    WARN  2026-03-04 10:00:01,000 [shard 1:kafk] kafka - b.h:7 - produce failed: NOT_ENOUGH_REPLICAS\n";
const UNATTRIBUTED: &str = "is recognizably from a Kafka broker or client";

#[test]
fn log_of_another_server_is_named_and_not_judged() {
    for (name, log, product) in [
        ("a.log", REDPANDA, "Redpanda"),
        (
            "server.log",
            "[2026-03-04 10:00:00,000] WARN Odd (org.apache.zookeeper.server.Main)",
            "ZooKeeper",
        ),
        ("a.log", "2026-03-04 10:00:00,000 [myid:2] - WARN  [main:Peer@1] - Odd", "ZooKeeper"),
        (
            "a.log",
            "2026-03-04T10:00:00,000+0000 [io-1] WARN  org.apache.pulsar.broker.service.A - Odd",
            "Apache Pulsar",
        ),
        ("a.log", "2026-03-04 10:00:00.000000+00:00 [warning] <0.812.0> Odd", "RabbitMQ"),
    ] {
        let text = screen(&overview_of_files(&[(name, log)]));
        assert!(text.starts_with(&format!("{name} is a log of {product}, and not")), "{text}");
        assert_has(&text, &["not Kafka 1 x WARN"], &["Client logs", "client log", "clients"]);
    }
}

#[test]
fn other_server_does_not_hide_the_findings_of_kafkas_logs() {
    let failure = "2026-03-04 10:00:00 ERROR [Producer clientId=p] Failed to produce to topic t\n";
    let beside = screen(&overview_of_files(&[("a.log", REDPANDA), ("app.log", failure)]));
    assert_has(&beside, &["Client logs show failed writes. a.log is a log of Redpanda"], &[]);
    let merged = screen(&overview_of_files(&[("a.log", &format!("{REDPANDA}{failure}"))]));
    assert_has(&merged, &["Client logs show failed writes"], &["log of Redpanda"]);
    let shared = explain(&[
        "10:00:00 INFO Idle (org.apache.zookeeper.server.Main)",
        "10:00:01 ERROR [KafkaApi-1] Odd",
    ]);
    assert_has(&shared, &["1 x ERROR from n1"], &["log of ZooKeeper"]);
}

#[test]
fn log_without_a_line_of_kafka_says_so_unless_its_kind_is_stated() {
    let other = "10:00:00 INFO checkpoint complete";
    assert_has(&explain(&[other]), &["No line of app.log", UNATTRIBUTED], &[]);
    let client = "10:00:01 INFO [Consumer clientId=c] Idle";
    assert_has(&explain(&[other, client]), &[], &[UNATTRIBUTED]);
    let options = Options { log_kind: Some(LogKind::Client), ..Options::default() };
    let stated = screen(&overview_with("a.log", REDPANDA.as_bytes(), &options));
    assert_has(&stated, &["Client logs show"], &[UNATTRIBUTED, "Redpanda"]);
}
