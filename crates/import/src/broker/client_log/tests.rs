//! Tests each stage on single entries. `crates/report/src/explain/log_tests/` has whole logs.

use history::{ClientSymptom as Symptom, LogLevel};

use super::assembly::Assembly;
use super::entry::{Author, Entry};
use super::meaning::Meaning;
use super::{Survey, positions};
use crate::container::rows::Row;
use crate::times::{DAY_NS, HOUR_NS};

/// Returns the entries of `log` with their sources.
fn entries(log: &str) -> Vec<(String, Entry)> {
    let (mut assembly, mut found) = (Assembly::default(), Vec::new());
    let mut sink = |source: &str, entry| found.push((source.to_owned(), entry));
    for (number, line) in (1..).zip(log.lines()) {
        assembly.add(number, Row::Text(line, None), &mut sink);
    }
    assembly.finish(&mut sink);
    found
}

#[track_caller]
fn only(log: &str) -> Entry {
    let mut found = entries(log);
    assert_eq!(found.len(), 1, "{log}: {found:?}");
    found.remove(0).1
}

fn symptom(log: &str) -> Option<Symptom> {
    Meaning::of(&only(log)).sign.map(|it| it.symptom)
}

/// Each of these is the error `It broke`, at ten o'clock.
const LAYOUTS: &[&str] = &[
    "[2026-03-04 10:00:00,100] ERROR It broke (com.example.Shop:12)",
    "2026-03-04T10:00:00.100Z ERROR 41 --- [shop] [a[0] b] [    ] c.e.Shop   : It broke",
    "10:00:00.100 [main] ERROR com.example.Shop - It broke",
    "2026-03-04 10:00:00 ERROR Shop:75 - It broke",
    "2026-03-04 10:00:00,100 ERROR [com.exa.Shop] (executor-1) It broke",
    "26/03/04 10:00:00 ERROR c.e.Shop: It broke",
    "04-Mar-2026 10:00:00.100 SEVERE [main] com.example.Shop.run It broke",
    "ERROR [2026-03-04 10:00:00,100] com.example.Shop: It broke",
    "2026-03-04 10:00:00,100 - shop - ERROR - It broke",
    "2026-03-04 10:00:00.100 | ERROR    | shop.main:run:12 - It broke",
    "[2026-03-04 10:00:00,100: ERROR/MainProcess] It broke",
    "2026-03-04T10:00:00Z [error    ] It broke",
    "2026-03-04T10:00:00.100Z\terror\tshop/main.go:12\tIt broke\t{\"id\": 7}",
    "2026/03/04 10:00:00 ERROR It broke",
    "E0304 10:00:00.100000      12 main.go:7] It broke",
    "time=\"2026-03-04T10:00:00Z\" level=error msg=\"It broke\" id=7",
    "2026-03-04T10:00:00.100Z error: It broke",
    "[Nest] 12  - 03/04/2026, 10:00:00 AM   ERROR [Shop] It broke",
    "[10:00:00 ERR] It broke",
    "2026-03-04 10:00:00.100 +00:00 [ERR] It broke",
    "2026-03-04 10:00:00.1000|ERROR|Shop.Orders|It broke",
    "[2026-03-04T10:00:00Z ERROR shop::orders] It broke",
    "2026-03-04T10:00:00.100000Z ERROR shop::orders: It broke",
    "%3|1772618400.100|FAIL|shop#producer-1| [thrd:main]: It broke",
    r#"2026-03-04T10:00:00.100Z {"level":"error","msg":"It broke"}"#,
    "2026-03-04 10:00:00 level=error It broke",
    r#"{"level":50,"time":1772618400100,"pid":1,"msg":"It broke"}"#,
    r#"{"@t":"2026-03-04T10:00:00Z","@l":"Error","@mt":"It broke"}"#,
    r#"{"asctime":"2026-03-04 10:00:00,100","levelname":"ERROR","levelno":40,"message":"It broke"}"#,
    r#"{"timestamp":"2026-03-04T10:00:00Z","level":"error","event":"It broke"}"#,
    r#"{"timestamp":"2026-03-04T10:00:00Z","level":"ERROR","fields":{"message":"It broke"}}"#,
    r#"{"severity":"INFO","textPayload":"2026-03-04 10:00:00 ERROR a.Shop - It broke"}"#,
];

#[test]
fn every_layout_yields_time_level_and_message_behind_every_prefix() {
    for (prefix, source) in [
        ("", ""),
        ("shop-1  | ", "shop-1"),
        ("[pod/shop-0/main] ", "shop-0/main"),
        ("2026-03-04T10:00:00.123456789Z ", ""),
        ("2026-03-04T10:00:00.123456789Z stderr F ", ""),
        ("Mar  4 10:00:00 host shop[12]: ", "host shop"),
    ] {
        for layout in LAYOUTS {
            let line = format!("{prefix}{layout}");
            let found = entries(&line);
            let [(name, entry)] = &found[..] else { panic!("{line}: {found:?}") };
            let hour = entry.time.map(|it| it.local_ns % DAY_NS / HOUR_NS);
            let parts = (name.as_str(), hour, entry.level, entry.message.as_str());
            assert_eq!(parts, (source, Some(10), Some(LogLevel::Error), "It broke"), "{line}");
        }
    }
}

#[test]
fn words_of_a_message_are_no_part_of_the_header() {
    for message in ["read error: it broke", "due at 2026-03-05 10:00:00", "b1.example:9092 is back"]
    {
        let entry = only(&format!("2026/03/04 10:00:00 {message}"));
        assert_eq!((entry.level, entry.message.as_str()), (None, message));
    }
    let entry = only("2026-03-04 10:00:00 INFO State changed to ERROR");
    assert_eq!(entry.level, Some(LogLevel::Info));
    assert_eq!(only("2026-03-04 10:00:00 INFO Configs:\n\tlog.level = ERROR").level, entry.level);
}

#[test]
fn root_exception_is_found_in_the_trace_of_each_runtime() {
    for trace in [
        "a.WrapperException: outer\n\tat a.B.c(B.java:1)\nCaused by: a.RootError: inner\n\t... 1 more",
        "Traceback (most recent call last):\n  File \"a.py\", line 1\n    f()\na.RootError: inner\n\
         During handling of the above exception, another exception occurred:\n\
         Traceback (most recent call last):\n  File \"a.py\", line 2\nWrapper: outer",
        "Error: outer\n    at f (a.js:1:1) {\n  [cause]: RootError: inner\n}",
        "System.AggregateException: outer\n ---> A.RootError`2[B,C]: inner\n   at A.B()",
    ] {
        let json = serde_json::json!({"level": "error", "msg": "It broke", "stack_trace": trace});
        let text = format!("2026-03-04 10:00:00 ERROR It broke\n{trace}");
        let prefixed = text.lines().flat_map(|line| ["shop-0 main ", line, "\n"]).collect();
        for log in [text, prefixed, json.to_string()] {
            let entry = only(&log);
            let root = entry.root().map(|it| (it.class, it.message));
            assert_eq!(root, Some(("RootError", "inner")), "{log}");
        }
    }
}

#[test]
fn exception_object_gives_its_class_and_message_but_no_source() {
    for member in [
        r#""throwable":{"className":"a.RootError","message":"inner","stepArray":[{"fileName":"B.java"}]}"#,
        r#""exception":{"exceptionType":"a.B","causedBy":{"exception":{"exceptionType":"a.RootError","message":"inner"}}}"#,
        r#""err":{"type":"RootError","message":"inner"}"#,
    ] {
        let found = entries(&format!(r#"{{"level":"ERROR","message":"It broke",{member}}}"#));
        let root = found[0].1.root().map(|it| (it.class, it.message));
        assert_eq!((found[0].0.as_str(), root), ("", Some(("RootError", "inner"))), "{member}");
    }
}

#[test]
fn traceback_after_a_calm_entry_is_an_error_of_its_own() {
    let found =
        entries("10:00:00 INFO Ready\nTraceback (most recent call last):\n  f()\na.Lost: x");
    let levels: Vec<_> = found.iter().map(|it| Meaning::of(&it.1).level).collect();
    assert_eq!(levels, [LogLevel::Info, LogLevel::Error]);
}

#[test]
fn panic_is_no_part_of_the_previous_error() {
    let count = |line| entries(&format!("10:00:00 ERROR Odd\n{line}")).len();
    assert_eq!(["panic: odd", "and more"].map(count), [2, 1]);
}

#[test]
fn members_that_follow_a_message_supply_its_error() {
    let members = r#"{"logger":"kafkajs","error":"The coordinator is not aware of this member"}"#;
    assert_eq!(symptom(&format!("10:00:00 ERROR Response {members}")), Some(Symptom::Evicted));
    assert_eq!(symptom(r#"10:00:00 ERROR Response {"logger":"kafkajs","error":"Odd"}"#), None);
}

#[test]
fn author_comes_from_the_logger_or_the_context() {
    for (line, author) in [
        ("ERROR:kafka.conn:Odd", Author::Library),
        ("[sarama] 2026/03/04 10:00:00 Odd", Author::Library),
        ("10:00:00 INFO a.B - [Consumer clientId=c] Odd", Author::Library),
        ("10:00:00 INFO o.s.k.l.Container - Odd", Author::Framework),
        ("10:00:00 INFO com.example.kafka.Listener - Odd", Author::Application),
    ] {
        assert_eq!(only(line).author, author, "{line}");
    }
}

#[test]
fn code_is_known_by_its_name_class_or_text() {
    for error in [
        "NOT_ENOUGH_REPLICAS",
        "org.apache.kafka.common.errors.NotEnoughReplicasException",
        "[Error 19] NotEnoughReplicasError",
        "[19] Not Enough Replicas",
        "Broker: Not enough in-sync replicas",
        "kafka server: Messages are rejected since there are fewer in-sync replicas than required",
    ] {
        let sign = Meaning::of(&only(&format!("10:00:00 ERROR Could not store it: {error}"))).sign;
        let found = sign.map(|it| (it.symptom, it.error));
        assert_eq!(
            found,
            Some((Symptom::WriteFailed, Some("NOT_ENOUGH_REPLICAS".into()))),
            "{error}"
        );
    }
}

#[test]
fn meaning_of_a_code_depends_on_the_operation_and_its_outcome() {
    for (message, expected) in [
        ("ERROR Failed to send a record: NOT_LEADER_OR_FOLLOWER", Some(Symptom::WriteFailed)),
        ("ERROR Failed to send a heartbeat: NOT_LEADER_OR_FOLLOWER", Some(Symptom::WrongLeader)),
        ("ERROR Error sending FindRequest: KafkaConnectionError", Some(Symptom::Disconnected)),
        (
            "WARN Failed to send a record, retrying: NOT_LEADER_OR_FOLLOWER",
            Some(Symptom::WriteRetried),
        ),
        ("WARN Failed to fetch: NOT_LEADER_OR_FOLLOWER", Some(Symptom::WrongLeader)),
        ("DEBUG Failed to send: NOT_LEADER_OR_FOLLOWER", None),
        ("INFO Counting NOT_LEADER_OR_FOLLOWER", None),
        ("ERROR Commit failed: The group is rebalancing", Some(Symptom::CommitFailed)),
        ("ERROR Heartbeat failed: The group is rebalancing", Some(Symptom::Rebalancing)),
        ("ERROR Join failed: MEMBER_ID_REQUIRED", None),
    ] {
        assert_eq!(symptom(&format!("10:00:00 {message}")), expected, "{message}");
    }
}

#[test]
fn request_that_a_library_repeats_is_no_failed_write() {
    for (line, expected) in [
        (
            "WARN [Producer clientId=p] Received an error in produce request: NETWORK_EXCEPTION",
            Symptom::WriteRetried,
        ),
        (
            "[sarama] producer/broker/2 state change to [closing] because of error EOF",
            Symptom::WriteRetried,
        ),
        (
            "WARNING:kafka.producer:Failed to produce messages: NETWORK_EXCEPTION",
            Symptom::WriteFailed,
        ),
    ] {
        let line = line.replace("[sarama]", "[sarama] 2026/03/04 10:00:00");
        assert_eq!(symptom(&line), Some(expected), "{line}");
    }
}

#[test]
fn standard_text_of_an_error_names_no_operation() {
    let error = "Tried to send a message to a replica that is not the leader for some partition";
    assert_eq!(symptom(&format!("ERROR Cannot read: {error}")), Some(Symptom::WrongLeader));
    assert_eq!(symptom(&format!("ERROR Cannot publish: {error}")), Some(Symptom::WriteFailed));
}

#[test]
fn warning_of_a_config_class_is_harmless() {
    let harmless = |logger| Meaning::of(&only(&format!("WARN {logger} - Odd"))).harmless;
    assert!(harmless("org.apache.kafka.streams.StreamsConfig").is_some());
    assert!(harmless("org.apache.kafka.streams.KafkaStreams").is_none());
}

#[test]
fn consumer_never_has_a_failed_write() {
    let timeout =
        "org.apache.kafka.common.errors.TimeoutException: Failed to send request after 9 ms.";
    for (message, expected) in [
        ("INFO [Consumer clientId=c] Error sending fetch request to node 2:", Symptom::FetchFailed),
        ("WARN [Consumer clientId=c] Auto-commit of offsets {} failed", Symptom::CommitFailed),
        ("WARN [Consumer clientId=c] Could not send it", Symptom::RequestTimedOut),
    ] {
        assert_eq!(symptom(&format!("10:00:00 {message}\n{timeout}")), Some(expected), "{message}");
    }
}

#[test]
fn common_error_counts_only_if_it_is_kafkas() {
    for (message, expected) in [
        ("dial tcp 10.0.0.7:9092: connection refused", Some(Symptom::BrokerUnreachable)),
        ("dial tcp 10.0.0.7:7000: connection refused", None),
        ("Cannot reach Kafka: connection refused", Some(Symptom::BrokerUnreachable)),
        ("Cannot store the Kafka record in db:5432: connection refused", None),
        ("Failed to send to topic t", Some(Symptom::WriteFailed)),
        ("com.example.kafka.Listener - Failed to send an email", None),
        ("Invalid record in the upload", None),
        ("Kafka: Request Timed Out", Some(Symptom::RequestTimedOut)),
        ("no messages received from kafka within the allocated time: Request Timed Out", None),
    ] {
        assert_eq!(symptom(&format!("10:00:00 ERROR {message}")), expected, "{message}");
    }
}

#[test]
fn member_is_evicted_when_it_enters_the_fenced_state() {
    let moved = |states| {
        symptom(&format!("INFO [Consumer clientId=c] Member m transitioned from {states}."))
    };
    assert_eq!(moved("STABLE to FENCED"), Some(Symptom::Evicted));
    assert_eq!(moved("FENCED to JOINING"), None);
}

#[test]
fn partition_comes_only_from_a_placeholder_or_a_member() {
    for (text, expected) in [
        (
            "ERROR Send failed for TopicPartition(topic='t.a', partition=2): NOT_ENOUGH_REPLICAS",
            Some("t.a-2"),
        ),
        ("ERROR Send failed for t.a [2]: NOT_ENOUGH_REPLICAS", Some("t.a-2")),
        ("INFO producer/broker/1 state change to [retrying] on t.a/2 because x", Some("t.a-2")),
        (
            r#"{"level":"error","msg":"NOT_ENOUGH_REPLICAS","topic":"t.a","partition":2}"#,
            Some("t.a-2"),
        ),
        (
            r#"{"level":"error","msg":"NOT_ENOUGH_REPLICAS","payload":{"topic":"t","partition":2}}"#,
            None,
        ),
        ("ERROR Cart with items [3] failed: NOT_ENOUGH_REPLICAS", None),
        (
            "ERROR Exception when sending with key='7' and payload='for partition a-1' to topic t:",
            None,
        ),
    ] {
        let sign = Meaning::of(&only(text)).sign.unwrap_or_else(|| panic!("{text}"));
        assert_eq!(sign.fields.partition().as_deref(), expected, "{text}");
    }
}

#[test]
fn position_needs_a_partition() {
    let lost = "lost records; the client consumed to offset 9 but was reset to offset 4";
    let (partition, changes) = positions::find(&format!("topic t partition 1 {lost}")).unwrap();
    let change =
        history::broker::BrokerChange::TruncationDetected { position: Some(9), offset: Some(4) };
    assert_eq!((partition.as_str(), changes), ("t-1", vec![change]));
    assert_eq!(positions::find(lost), None);
}

#[test]
fn text_is_a_log_if_it_has_entries() {
    for (text, is_log) in [
        ("2026/03/04 10:00:00 started", true),
        (r#"{"level":"info","msg":"started"}"#, true),
        ("a.OddException: x\n\tat a.B.c(B.java:1)", true),
        ("Notes\nWe\nmet\nat 10:00:00 in\nthe\nhall", false),
        ("2026-03-04 10:00:00,send,7", false),
        ("log4j.rootLogger=INFO, stdout", false),
    ] {
        assert_eq!(Survey::of(text.as_bytes()).is_log, is_log, "{text}");
    }
}
