//! Tests of what broker files show without client records.

use std::fmt::Write as _;

use history::History;
use serde_json::{Value, json};

use super::overview::{Overview, overview};
use crate::{Basis, Severity, diagnose};

/// Builds a history of partition `t-0` from messages that are separated by `;`, one second apart.
/// Each is a node, a `kind` and `field=JSON` pairs.
fn history(messages: &str) -> History {
    const OF_NODE: [&str; 4] = ["started", "unclean-start", "version", "config"];
    let mut text = String::new();
    for (index, message) in (0_u64..).zip(messages.split(';')) {
        let mut words = message.split_whitespace();
        let (node, kind) = (words.next().unwrap(), words.next().unwrap());
        let mut change = json!({ "kind": kind });
        for (name, value) in words.map(|word| word.split_once('=').unwrap()) {
            change[name] = serde_json::from_str(value).unwrap_or_else(|_| Value::from(value));
        }
        let partition = (!OF_NODE.contains(&kind)).then_some("t-0");
        let value = json!({ "node": node, "file": node, "line": index + 1, "partition": partition, "change": change });
        let event = json!({
            "index": index, "time": index * 1_000_000_000, "process": "observer", "type": "info",
            "f": "broker-event", "value": value,
        });
        writeln!(text, "{event}").unwrap();
    }
    History::read(text.as_bytes()).unwrap()
}

/// Returns each finding about records as `cause first-last`, with a `?` unless it is observed.
fn findings(messages: &str) -> Vec<String> {
    let history = history(messages);
    let all = diagnose(&history, &crate::judge(&history, &checkers::Options::default()));
    let found = all.into_iter().filter(|it| it.anomaly != "outage").map(|it| {
        let offsets = it.offsets.map(|(first, last)| format!(" {first}-{last}"));
        let mark = if it.basis == Basis::Observed { "" } else { "?" };
        format!("{}{mark}{}", it.cause, offsets.unwrap_or_default())
    });
    found.collect()
}

fn summary(messages: &str) -> Overview {
    overview(&history(messages), &[]).unwrap()
}

const START: &str = "n1 leader epoch=0 log_end=0 high_watermark=0 isr=[1,2]; \
                     n2 follower epoch=0 log_end=0 high_watermark=0 leader=1";
const N2_LEADS: &str = "n2 leader epoch=1 log_end=10 high_watermark=10 isr=[2]";
const N1_RETURNS: &str = "n1 started; n1 follower epoch=1 log_end=20 high_watermark=0 leader=2; \
                          n1 truncated offset=10";

#[test]
fn truncation_after_a_clean_election_suggests_acks_1_and_after_an_unclean_one_does_not() {
    let case = |middle: &str| findings(&format!("{START}; {middle} {N2_LEADS}; {N1_RETURNS}"));
    assert_eq!(case(""), ["acks-1.unreplicated-writes? 10-19"]);
    let proposal = "n1 isr-shrink-requested isr=[1] high_watermark=10 log_end=20;";
    assert_eq!(case(proposal), ["acks-1.isolated-leader? 10-19"]);
    assert_eq!(case("n1 isr isr=[1];"), ["election.outside-isr 10-19"]);
    assert_eq!(case("n1 isr isr=[1]; n2 leader-recovering;"), ["unclean-election 10-19"]);
}

#[test]
fn cause_is_inferred_if_an_epoch_or_the_commit_of_a_shrink_has_no_line() {
    let later = N2_LEADS.replace("epoch=1", "epoch=3");
    assert_eq!(findings(&format!("{START}; n1 isr isr=[1]; {later}")), ["election.outside-isr?"]);
    let old = |shrinks: &str| {
        findings(&format!(
            "n1 leader epoch=0 log_end=0; {shrinks} n2 leader epoch=1 log_end=10; \
             n1 truncated offset=10 high_watermark=20"
        ))
    };
    let shrink = "n1 isr-shrink-requested isr=[1];";
    assert_eq!(old(shrink), ["election.outside-isr? 10-19"]);
    assert_eq!(old(&format!("{shrink} n1 isr-change-rejected;")), ["log.truncated 10-19"]);
    // A leader repeats a shrink that was rejected.
    assert_eq!(old(&shrink.repeat(2)), ["log.truncated 10-19"]);
}

#[test]
fn election_whose_isr_expansion_is_missing_from_the_logs_is_not_a_finding() {
    let messages = "n1 leader epoch=4 log_end=5 isr=[1]; n2 leader epoch=5 log_end=9 isr=[1,2]";
    assert_eq!(findings(messages), [""; 0]);
    assert_eq!(summary(messages).partitions[0].severity, Severity::Changed);
}

#[test]
fn crash_explains_a_loss_only_until_the_replica_is_in_sync_again() {
    let crash = "n2 started; n2 unclean-start";
    let committed = N1_RETURNS.replace("high_watermark=0", "high_watermark=20");
    let case = |middle: &str, end: &str| findings(&format!("{START}; {middle}; {N2_LEADS}{end}"));
    assert_eq!(case(crash, &format!("; {committed}")), ["disk.unsynced-data-lost? 10-19"]);
    assert_eq!(case(crash, ""), ["failover.leader-crashed?"]);
    let torn = format!("{crash}; n1 recovery-truncated");
    assert_eq!(case(&torn, ""), ["disk.unsynced-data-lost?"]);
    let rejoined = format!("{crash}; n1 isr isr=[1,2]");
    assert_eq!(case(&rejoined, &format!("; {committed}")), ["isr.member-lacked-records? 10-19"]);
    assert_eq!(case(&rejoined, ""), [""; 0]);
}

#[test]
fn election_of_the_last_known_leader_names_no_cause_without_evidence_of_a_loss() {
    let elected = "n3 elected leader=2 epoch=1 election=last-known-leader; n2 leader-recovering";
    assert_eq!(findings(&format!("{START}; {elected}; {N2_LEADS}")), ["failover.leader-crashed?"]);
}

#[test]
fn stale_role_after_a_restart_does_not_hide_the_crash() {
    let messages = format!(
        "{START}; n1 isr isr=[1]; n1 started; n1 unclean-start; \
         n1 leader epoch=0 log_end=10 isr=[1,2]; n1 leader epoch=2 log_end=10 isr=[1]; \
         n2 truncated offset=10 high_watermark=20"
    );
    assert_eq!(findings(&messages), ["disk.unsynced-data-lost? 10-19"]);
}

#[test]
fn leader_that_starts_below_an_earlier_high_watermark_lost_records() {
    let case = |middle: &str| {
        findings(&format!(
            "n1 version version=4.1.0; {START}; n1 leader epoch=1 log_end=10 high_watermark=10 {middle}; \
             n2 log-created; n2 leader epoch=2 log_end=0 high_watermark=0 isr=[2]"
        ))
    };
    assert_eq!(case("isr=[1]; n2 deleted"), ["elr.reassigned-replica-elected? 0-9"]);
    assert_eq!(case("isr=[1,2]; n2 started"), ["disk.replaced-or-corrupted? 0-9"]);
}

#[test]
fn recreated_topic_loses_new_records_only_if_it_inherits_the_old_retention() {
    let config = r#"n1 config topic=t name=retention.ms value="1000""#;
    let recreated = format!(
        "{config}; {START}; n1 leader epoch=1 log_end=9 high_watermark=9 isr=[1]; n1 deleted; \
         n2 deleted; {START}"
    );
    let deletion = "n1 started; n1 leader epoch=2 log_end=5 isr=[1,2]; \
                    n1 log-start offset=5 reason=x; \
                    n1 segment-deleted base_offset=0 config=retention.ms limit=1000";
    assert_eq!(
        findings(&format!("{recreated}; {deletion}")),
        ["topic.inherited-configs? 0-4", "topic.deleted 0-8"]
    );
    assert_eq!(findings(&format!("{recreated}; {config}; {deletion}")), ["topic.deleted 0-8"]);
}

#[test]
fn deletion_is_early_only_if_the_logs_contradict_its_reason() {
    let case = |before: &str, timestamp: u64| {
        findings(&format!(
            "{before}; n1 segment-deleted base_offset=0 config=retention.ms limit=604800000 \
             largest_timestamp_ms={timestamp}; n1 log-start offset=5 reason=x"
        ))
    };
    assert_eq!(case("n1 started; n1 unclean-start", 0), ["retention.time-index-lost? 0-4"]);
    assert_eq!(case("n1 unclean-start; n1 started", 0), ["retention.index-not-closed? 0-4"]);
    assert_eq!(case(START, 7), ["retention.old-timestamps? 0-4"]);
    let hours = |count| format!(r#"n1 config name=log.retention.hours value="{count}""#);
    assert_eq!(case(&hours(720), 7), ["retention.broker-config-ignored? 0-4"]);
    assert_eq!(case(&hours(168), 7), [""; 0]);
}

#[test]
fn high_watermark_that_rose_after_following_began_is_not_a_committed_loss() {
    let messages = format!("{START}; {N2_LEADS}; {N1_RETURNS} high_watermark=15");
    assert_eq!(findings(&messages), ["follower.hw-adopted-before-truncation? 10-19"]);
}

#[test]
fn hole_is_a_finding_unless_the_topic_is_compacted() {
    let dump = "a contents batches=[[0,1,0,7],[4,5,0,8]] damaged=[]";
    assert_eq!(findings(dump), ["log.hole 2-3"]);
    let compacted = format!("n1 config topic=t name=cleanup.policy value=compact; {dump}");
    assert_eq!(findings(&compacted), [""; 0]);
}

#[test]
fn transaction_is_open_until_any_segment_has_a_later_marker() {
    let segment = |node: &str, state: &str| {
        format!(
            r#"{node} transactions producers=[{{"id":7,"epoch":1,{state}}}] max_timestamp_ms=1000000"#
        )
    };
    let open = segment("a", r#""last_marker":1,"open_from":2,"timestamp_ms":0"#);
    let continued = format!("{open}; {}", segment("a", r#""open_from":6"#));
    let found = summary(&continued).open_transactions;
    let found: Vec<_> = found.iter().map(|it| (it.last_stable_offset, it.is_hanging)).collect();
    assert_eq!(found, [(2, true)]);
    let ended = format!("{open}; {}", segment("b", r#""last_marker":3"#));
    assert_eq!(summary(&ended).open_transactions, []);
}

#[test]
fn overview_counts_each_change_once_and_names_the_permitting_config() {
    let overview = summary(&format!(
        r#"n3 config name=unclean.leader.election.enable value="true"; {START};
           n1 isr-shrink-requested isr=[1]; n1 isr isr=[1]; n2 offline epoch=1; n3 offline epoch=1;
           n3 elected leader=2 epoch=2 election=unclean; n2 leader epoch=2 log_end=10 isr=[2];
           n1 offline epoch=1; n1 truncated offset=10 high_watermark=20; n1 truncated offset=10"#
    ));
    let (partition, activity) = (&overview.partitions[0], &overview.partitions[0].activity);
    assert_eq!((partition.severity, partition.at_risk.len()), (Severity::Lost, 1));
    assert_eq!((activity.elections, activity.truncations_below_hw), (1, 1));
    assert_eq!(
        (activity.offline_periods, activity.offline_ms, activity.is_offline),
        (1, 2000, false)
    );
    assert_eq!(overview.configs[0].source.as_deref(), Some("n3:1"));
    assert_eq!(summary(START).partitions, []);
}
