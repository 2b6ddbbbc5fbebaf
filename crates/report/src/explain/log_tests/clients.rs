//! Tests what is inferred from an application's entries, and how it is worded.

use import::LogKind;
use import::Options;

use super::{assert_has, explain, overview_with, screen};

const REFUSED: &str =
    "WARN [Producer clientId=p] Connection to node 1 (b1/10.0.0.7:9092) could not be established.";

#[test]
fn limit_is_below_the_result_and_only_where_it_applies() {
    let condition = "limits If the application does not log the results of its sends";
    let calm = "Client logs show no failed write, lost position or eviction.";
    let consumer =
        explain(&["10:00:00 INFO [Consumer clientId=c] Discovered group coordinator b1"]);
    assert_has(&consumer, &[calm], &["send"]);
    let producer = explain(&["10:00:00 INFO [Producer clientId=p] ProducerId set to 1"]);
    assert_has(&producer, &[calm, condition], &[]);
    assert_has(
        &explain(&["10:00:00 ERROR Failed to produce to topic t"]),
        &["failed writes"],
        &[condition],
    );
}

#[test]
fn log_is_an_applications_unless_a_broker_wrote_it() {
    for (logger, files) in [
        ("kafka.coordinator.consumer", "Client logs"),
        ("com.example.kafka.server.Main", "Client logs"),
        ("kafka.coordinator.group.GroupCoordinator", "Broker files"),
    ] {
        let text = explain(&[&format!("10:00:00 ERROR {logger} - Odd")]);
        assert!(text.starts_with(files) && text.contains("1 x ERROR"), "{text}");
    }
}

#[test]
fn stated_kind_of_a_log_overrides_the_detected_one() {
    for (kind, files) in [(LogKind::Client, "Client logs"), (LogKind::Broker, "Broker files")] {
        let options = Options { log_kind: Some(kind), ..Options::default() };
        let text = screen(&overview_with("a", b"ERROR [KafkaApi-1] Odd\nERROR Odd too", &options));
        assert!(text.starts_with(files), "{text}");
    }
}

#[test]
fn skipped_text_file_is_named_in_the_headline() {
    let log = b"10:00:00 INFO [Broker id=1] Leader t-0 starts at leader epoch 0 from offset 0";
    let mut overview = overview_with("n1", log, &Options::default());
    assert_has(&screen(&overview), &["Nothing found"], &["not read"]);
    overview.examined.skipped_text.push("app.out".to_owned());
    assert_has(&screen(&overview), &["The text file app.out was not read."], &["Nothing found"]);
}

#[test]
fn expired_records_are_counted_once_per_batch() {
    let expired = |size, index| {
        format!("10:00:00 ERROR a.TimeoutException: Expiring {size} record(s) for t-{index}:9 ms")
    };
    let text = explain(&[&expired(14, 2), &expired(14, 2), &expired(3, 5)]);
    assert_has(&text, &["At least 14 records of t-2 and 3 records of t-5 expired."], &[]);
}

#[test]
fn recurring_error_has_its_subject_count_and_times() {
    let dial = |time| {
        format!("{time} read error: failed to open connection to b1:9092: connection refused")
    };
    let text = explain(&[&dial("10:00:00"), &dial("10:03:00"), &dial("10:06:30")]);
    assert_has(
        &text,
        &["connect to b1:9092 3 times in 6 min 30 s", "retriable errors"],
        &["at least"],
    );
    let json = |second| {
        format!(
            r#"{{"level":"warn","ts":{second},"msg":"odd","topic":"t","partition":3,"error":"LEADER_NOT_AVAILABLE"}}"#
        )
    };
    let log = [1_772_618_400, 1_772_618_640, 1_772_618_880].map(json).join("\n");
    let text = screen(&overview_with("a", log.as_bytes(), &Options::default()));
    assert_has(&text, &["found no leader of t-3 3 times in 8 min"], &[]);
}

#[test]
fn time_of_day_gives_a_length_even_past_midnight() {
    let log = format!("23:59:00 {REFUSED}\n00:01:00 {REFUSED}");
    let text = screen(&overview_with("a", log.as_bytes(), &Options::default()));
    assert_has(&text, &["2 times in 2 min"], &[]);
}

#[test]
fn own_warning_is_listed_apart_unless_it_mentions_kafka() {
    assert_has(
        &explain(&["10:00:00 WARN The cache is cold"]),
        &["no failed write", "not Kafka 1 x WARN"],
        &[],
    );
    assert_has(
        &explain(&["10:00:00 WARN The topic is cold"]),
        &["no known failure", "unexplained 1 x WARN"],
        &[],
    );
}

#[test]
fn skipped_record_has_its_offset_and_threads_do_not_split_a_message() {
    let text = explain(&[
        "10:00:00 ERROR 41 --- [shop] [a{b='c'}-1] [6f9a-8a7b] c.e.Charges : Declined",
        "10:00:01 ERROR 41 --- [shop] [a{b='c'}-1] [         ] c.e.Charges : Declined",
        "10:00:02 ERROR 41 --- [shop] [main] o.s.k.l.Handler : Backoff Fixed{a=0} exhausted for t-0@47",
    ]);
    assert_has(&text, &["skipped the record t-0@47", "2 x ERROR from app.log: Declined"], &[]);
}

#[test]
fn rebalance_is_retriable_but_an_eviction_is_an_alarm() {
    let told = "10:00:03 ERROR kafkajs - Response Heartbeat: The group is rebalancing";
    let joined = "10:00:04 INFO kafkajs - Consumer has joined the group";
    let evicted =
        "10:00:44 ERROR kafkajs - Response Heartbeat: The coordinator is not aware of this member";
    assert_has(&explain(&[told, joined]), &["retriable errors (rebalances)"], &["evicted"]);
    assert_has(&explain(&[told, evicted]), &["evicted consumers", "UNKNOWN_MEMBER_ID"], &[]);
}

#[test]
fn secret_in_an_entry_is_not_stored() {
    let log = b"10:00:00 ERROR Kafka login with password=hunter: SaslAuthenticationException\n\
        10:00:01 ERROR Exiting, with token=hunter";
    let json = serde_json::to_string(&overview_with("a", log, &Options::default())).unwrap();
    assert_has(&json, &["denied", "Exiting"], &["hunter"]);
}

#[test]
fn exception_with_non_breaking_spaces_is_no_wrapped_line() {
    let entry = format!("10:00:00 ERROR Odd {}\na.RootException:\u{a0}inner", "word ".repeat(12));
    assert_has(&explain(&[&entry]), &["Caused by RootException: inner"], &[]);
}

#[test]
fn message_in_brackets_is_not_taken_for_a_thread() {
    let text = explain(&[
        r#"10:00:00 [ERROR] [main.go:7] ["commit failed"] [error="Broker: Unknown member"]"#,
    ]);
    assert_has(&text, &["UNKNOWN_MEMBER_ID", "1 explained, 0 unexplained"], &[]);
    assert_has(&explain(&["10:00:00 ERROR [main] [odd state]"]), &["odd state"], &["[main]"]);
}

#[test]
fn failure_that_an_application_logs_at_debug_counts_if_it_is_kafkas() {
    let with = |class| {
        explain(&[&format!("10:00:00 DEBUG failed to send message\n{class}: Batch Expired")])
    };
    assert_has(&with("org.apache.kafka.common.errors.TimeoutException"), &["failed writes"], &[]);
    assert_has(&with("java.io.IOException"), &[], &["failed writes", "unexplained"]);
}
