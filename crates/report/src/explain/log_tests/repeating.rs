//! Tests the unrecognized messages that a node keeps logging.

use diagnosis::Severity;
use diagnosis::overview::Overview;

use super::{assert_has, overview_of_files, screen};

const ERROR: &str = "ERROR [KafkaApi-1] Cannot polish partition t-0\na.OddException: no cloth";
const WAIT: &str = "INFO [Polisher id=1] Still waiting for cloths to arrive.";
const REPEATING: &str = "kept repeating";

/// Logs `message` at each of these seconds after 10:00. Its `$` stands for the second.
fn log(message: &str, seconds: impl IntoIterator<Item = u32>) -> String {
    let entry = |at: u32| {
        let time = format!("{}:{:02}:{:02}", 10 + at / 3_600, at / 60 % 60, at % 60);
        format!("[2026-03-04 {time},000] {}\n", message.replace('$', &at.to_string()))
    };
    seconds.into_iter().map(entry).collect()
}

fn minutes(count: u32) -> impl DoubleEndedIterator<Item = u32> {
    (0..count).map(|it| it * 60)
}

fn overview(text: &str) -> Overview {
    let start = "[2026-03-04 09:00:00,000] INFO [Broker id=1] Idle (kafka.server.A)\n";
    overview_of_files(&[("server.log", &format!("{start}{text}"))])
}

fn explain(text: &str) -> String {
    screen(&overview(text))
}

#[test]
fn error_that_keeps_repeating_has_its_duration_and_partition() {
    let overview = overview(&log(ERROR, minutes(21)));
    assert_eq!((overview.severity(), overview.examined.partitions), (Some(Severity::Degraded), 1));
    assert_has(
        &screen(&overview),
        &[
            "Broker files show an unrecognized error about t-0 that kept repeating for 20 min. The \
             files do not show a full recovery.",
            "n1 logged this error about t-0 21 times in 20 min, until its log ends: [KafkaApi-1] \
             Cannot polish partition t-0 Caused by OddException: no cloth",
            "21 unexplained",
        ],
        &["21 x ERROR"],
    );
    let ended = log(ERROR, minutes(21)) + &log("INFO [Broker id=1] Idle", [7_200]);
    assert_has(&explain(&ended), &["21 times in 20 min:"], &["full recovery"]);
    assert_has(&explain(&log(ERROR, minutes(21).rev())), &["21 times in 20 min"], &[]);
}

#[test]
fn burst_and_sporadic_errors_are_only_unexplained() {
    let burst_and_straggler = [0; 50].into_iter().chain([600]);
    for text in [
        log(ERROR, minutes(4)),
        log(ERROR, 0..50),
        log(ERROR, burst_and_straggler),
        log(ERROR, minutes(9).map(|it| it * 16)),
    ] {
        assert_has(&explain(&text), &["no known failure", "x ERROR from n1"], &[REPEATING]);
    }
}

#[test]
fn pause_is_not_part_of_the_duration() {
    let text = explain(&log(ERROR, minutes(6).chain(minutes(11).map(|it| it + 7_200))));
    assert_has(&text, &["11 times in 10 min", "One of 2 such cases"], &[]);
}

#[test]
fn rotated_files_are_joined_and_copies_are_not_added() {
    for error in [ERROR, "ERROR Odd (kafka.server.A)"] {
        let (old, new) = (log(error, minutes(3)), log(error, minutes(6).skip(3)));
        let rotated = overview_of_files(&[("server.log", &new), ("server.log.1", &old)]);
        assert_has(&screen(&rotated), &["6 times in 5 min, until its log ends"], &[]);
        let apart = overview_of_files(&[("a/server.log", &new), ("b/server.log", &old)]);
        assert_eq!(apart.repeating.is_empty(), error != ERROR);
    }
    let (all, part) = (log(ERROR, minutes(9)), log(ERROR, minutes(7)));
    let copied = overview_of_files(&[("server.log", &all), ("kafkaServer.out", &part)]);
    assert_has(&screen(&copied), &["9 times in 8 min"], &["such cases"]);
}

#[test]
fn warning_must_last_longer_and_be_kafkas_and_not_harmless() {
    let with = |message: &str, count| explain(&log(message, minutes(count)));
    let warning = "WARN Odd (kafka.server.A)";
    assert_has(&with(warning, 6), &["unrecognized warning that kept repeating for 5 min"], &[]);
    assert_has(&with(warning, 5), &["5 x WARN"], &[REPEATING]);
    assert_has(&with("WARN Odd (com.example.Agent)", 30), &["not Kafka"], &[REPEATING]);
    assert_has(&with("ERROR Odd (com.example.Agent)", 30), &[REPEATING], &[]);
    assert_has(&with("WARN The format is deprecated", 30), &["30 harmless"], &[REPEATING]);
}

#[test]
fn wait_is_reported_only_if_one_process_keeps_waiting_for_one_thing() {
    assert_has(
        &explain(&log(WAIT, minutes(31))),
        &["waiting message that kept repeating for 30 min", "Still waiting for cloths"],
        &["no failure"],
    );
    let retry = "INFO Retrying the polish of partition t-";
    assert_has(&explain(&log(&format!("{retry}4"), minutes(9))), &["message about t-4"], &[]);
    let start = "INFO [BrokerServer id=1] Transition from SHUTDOWN to STARTING";
    let restarts = minutes(9).map(|at| log(start, [at]) + &log(WAIT, [at + 1, at + 20]));
    for text in [
        restarts.collect(),
        log(WAIT, 0..200),
        log(&format!("{retry}$"), minutes(31)),
        log("INFO Finished waiting for cloths", minutes(31)),
        log("INFO Polished 3 knobs", minutes(31)),
    ] {
        assert_has(&explain(&text), &[], &[REPEATING]);
    }
}
