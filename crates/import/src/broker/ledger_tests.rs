//! Tests of the accounting for warnings and errors.

use std::fmt::Write as _;

use history::broker::BrokerChange;
use history::{Disposition, LogLevel, LogMessages};
use proptest::prelude::*;

use super::entry_text::quote;
use super::ledger::MAX_GROUPS;
use super::server_log::log_messages;
use crate::Input;

/// Replaces each `@` with a timestamp.
fn input(text: &str) -> Input {
    Input {
        name: "server.log".into(),
        bytes: text.replace('@', "[2026-12-20 12:00:00,000]").into(),
    }
}

fn groups(text: &str) -> Vec<LogMessages> {
    log_messages(&input(text)).unwrap()
}

#[test]
fn root_exception_is_found_in_every_layout() {
    let trace = "a.OuterException: x\n\tat a.B.onError(B.java:1)\nCaused by: b.RootException: why";
    let prefixed = |prefix: &str| {
        format!("{prefix}@ ERROR Broke\n{trace}").replace('\n', &format!("\n{prefix}"))
    };
    for text in [
        prefixed(""),
        prefixed("kafka-1  | "),
        prefixed("[pod/kafka-1/kafka] "),
        prefixed("prod kafka-1 kafka "),
        prefixed("2026-12-20T12:00:00.1Z stdout F "),
        format!("ERROR @ Broke\n{trace}"),
        format!("12:00:00.000 [main] ERROR Broke\n{trace}\n\tSuppressed: c.OtherException"),
        "ERROR Broke\na.OuterException: b.RootException: why".to_owned(),
        trace.to_owned(),
        serde_json::json!({"level": "error", "message": "Broke", "stack_trace": trace}).to_string(),
        serde_json::json!({"level": "ERROR", "message": "Broke", "thrown": {
            "name": "a.OuterException", "cause": {"name": "b.RootException", "message": "why"}
        }})
        .to_string(),
    ] {
        let found = groups(&text);
        let found: Vec<_> = found
            .iter()
            .map(|it| (it.level, it.exception.as_deref(), it.detail.as_deref()))
            .collect();
        assert_eq!(found, [(LogLevel::Error, Some("RootException"), Some("why"))], "{text}");
    }
}

#[test]
fn trace_of_an_info_entry_does_not_belong_to_the_previous_error() {
    let found = groups("@ ERROR Broke\n@ INFO Retrying\njava.io.IOException: closed\n@ INFO Done");
    assert_eq!((found.len(), &found[0].exception), (1, &None));
}

#[test]
fn messages_that_differ_only_in_values_share_a_template() {
    let found = groups(
        "@ WARN Odd [a-0, b-1] of group x in /d\n@ WARN Odd [c-7] of group y in /e\n@ WARN Even",
    );
    let found: Vec<_> = found.iter().map(|it| (it.template.as_str(), it.count)).collect();
    assert_eq!(found, [("Odd [*] of group * in *", 2), ("Even", 1)]);
}

#[test]
fn common_warning_is_unexplained_if_its_exception_is_unusual() {
    for message in ["Error in response for fetch request", "No checkpointed highwatermark"] {
        let is_unexplained = |class| {
            groups(&format!("@ WARN {message}\njava.{class}"))[0].disposition
                == Disposition::Unexplained
        };
        assert_eq!(["IOException", "NullPointerException"].map(is_unexplained), [false, true]);
    }
}

#[test]
fn failure_at_info_or_without_a_level_is_unexplained() {
    let (error, warning) = (Some(LogLevel::Error), Some(LogLevel::Warn));
    for (line, level) in [
        ("kafka-1 exited with code 137", error),
        ("kafka-1 exited with code 143", None),
        ("kafka.service: Main process exited, code=killed, status=9/KILL", error),
        ("kafka.service: Main process exited, code=exited, status=0/SUCCESS", None),
        ("Out of memory: Killed process 12 (java)", error),
        ("Error: Could not create the Java Virtual Machine.", error),
        ("@ INFO Principal = User:a is Denied operation = WRITE", warning),
        ("@ INFO A marker has failed with NotEnoughReplicasException, retrying", warning),
        ("@ DEBUG Principal = User:a is Denied operation = WRITE", None),
        ("@ INFO Cached zkVersion 3 not equal to that in zookeeper, skip updating ISR", warning),
    ] {
        let found = groups(&format!("@ INFO Idle\n{line}\n@ INFO Idle\n"));
        let unexplained = found.iter().find(|it| it.disposition == Disposition::Unexplained);
        assert_eq!(unexplained.map(|it| it.level), level, "{line}");
    }
}

#[test]
fn deprecation_is_harmless_only_as_a_warning() {
    let found = groups("@ WARN The format is deprecated\n@ ERROR The format is deprecated");
    assert!(matches!(found[0].disposition, Disposition::Harmless(_)));
    assert_eq!(found[1].disposition, Disposition::Unexplained);
}

#[test]
fn distinct_warnings_are_counted_in_bounded_groups_and_do_not_displace_an_error() {
    let mut text = String::new();
    for number in 0..MAX_GROUPS + 100 {
        let word: String = number.to_string().bytes().map(|it| char::from(it + 49)).collect();
        writeln!(text, "WARN {word}").unwrap();
    }
    let found = groups(&(text + "ERROR Broke"));
    let last: Vec<_> = found[MAX_GROUPS..].iter().map(|it| (&*it.template, it.count)).collect();
    assert_eq!(last, [("", 100), ("Broke", 1)]);
}

#[test]
fn flood_of_one_symptom_keeps_its_count_and_both_ends_in_few_events() {
    let mut text = String::new();
    for second in 0..3_600 {
        let time = format!("[2026-12-20 12:{:02}:{:02},000]", second / 60, second % 60);
        writeln!(text, "{time} INFO Unable to send a heartbeat because it timed out").unwrap();
    }
    let events = super::read(&[input(&text)], Some(0)).unwrap().events;
    let count = |change: &_| if let BrokerChange::Complaint(it) = change { it.count } else { 0 };
    assert_eq!(events.iter().map(|it| count(&it.change)).sum::<u64>(), 3_600);
    assert_eq!((events[0].line, events.last().unwrap().line), (Some(1), Some(3_600)));
    assert!(events.len() < 300, "{}", events.len());
}

#[test]
fn log_ends_at_its_last_line_that_is_not_blank() {
    let log = input("@ ERROR Broke\n[2026-12-20 13:00:00,000] INFO Idle\n\n \n");
    let last = super::read(&[log], Some(0)).unwrap().events.pop().unwrap();
    assert_eq!((last.change, last.line), (BrokerChange::LastLine, Some(2)));
}

#[test]
fn quotation_ends_before_a_credential() {
    for text in [
        "Bad login module username=\"a\" password=\"hunter\";",
        "{\"clientSecret\": \"hunter\"}",
        "Invalid value hunter for configuration ssl.key.password",
        "Cannot reach https://a:hunter@idp/",
        "Value not specified for key 'hunter' in JAAS config",
    ] {
        assert!(!quote(text).contains("hunter"), "{text}");
    }
    assert_eq!(quote("keystore password was incorrect"), "keystore password was incorrect");
}

proptest! {
    #[test]
    fn every_warning_and_error_is_counted_once(
        entries in prop::collection::vec((0..4_usize, 0..4_usize, "[ -?A-z\u{e9}\u{20ac}]{0,60}"), 1..12)
    ) {
        let known = ["", "Exiting Kafka", "Partition t-0 marked as failed", "is deprecated"];
        let mut text = String::new();
        for (level, message, rest) in &entries {
            let level = ["INFO", "WARN", "ERROR", "FATAL"][*level];
            writeln!(text, "@ {level} {} {rest}", known[*message]).unwrap();
        }
        let expected = entries.iter().filter(|entry| entry.0 > 0).count() as u64;
        prop_assert_eq!(groups(&text).iter().map(|it| it.count).sum::<u64>(), expected);
    }
}
