//! Tests each rule for `observation` events with a violation and with similar cases that do not
//! violate it.
#![cfg(test)]

use checkers::Class;
use checkers::Verdict;
use serde_json::{Value, json};

/// An `as_of_ns` later than every event, which marks a read as up to date. The time of an event is
/// its index plus one.
const FRESH: u64 = 1_000;

fn verdict(check: &str, events: &[Value]) -> Verdict {
    let lines = events.iter().enumerate().map(|(index, event)| {
        let mut value = event.clone();
        let f = if value.get("silent").is_some() {
            "recovery"
        } else {
            value["check"] = json!(check);
            value["subject"] = json!("t");
            "observation"
        };
        let line = json!({"index": index, "time": index + 1, "process": "observer", "type": "info",
            "f": f, "value": value});
        line.to_string() + "\n"
    });
    diagnosis::judge(
        &history::History::read(lines.collect::<String>().as_bytes()).unwrap(),
        &checkers::Options::default(),
    )
}

/// Returns the anomalies found, or else the status of the check.
fn result(check: &str, events: &[Value]) -> String {
    let verdict = verdict(check, events);
    let names = &verdict.checkers["observations"].anomalies;
    if names.is_empty() { verdict.checks[check].status.to_string() } else { names.join(",") }
}

fn write(value: &Value, outcome: &str) -> Value {
    json!({"write": {"value": value, "outcome": outcome}})
}

fn read(value: &Value, as_of_ns: u64) -> Value {
    json!({"read": {"broker": "n1:9092", "as_of_ns": as_of_ns, "value": value}})
}

fn expired(expiry: &str, pending: &Value) -> Value {
    json!({"waited": {"waited_ms": 9, "unmet": {"expiry": expiry, "pending": pending}}})
}

fn error(kind: &str) -> Value {
    json!({"error": {"kind": kind, "message": "n1"}})
}

#[test]
fn register_allows_the_last_acknowledged_and_any_indeterminate_write() {
    let value = |count: i32| json!({"iterations": count});
    let after_writes = |last: &[Value]| {
        let writes = [(1, "ok"), (2, "info"), (3, "ok"), (4, "fail")]
            .map(|(count, outcome)| write(&value(count), outcome));
        result("admin.user.credential", &[&writes, last].concat())
    };
    for (count, expected) in [(1, "wrong-user"), (2, "passed"), (3, "passed"), (4, "wrong-user")] {
        assert_eq!(after_writes(&[read(&value(count), FRESH)]), expected, "{count}");
    }
    assert_eq!(after_writes(&[read(&json!("absent"), FRESH)]), "wrong-user");
}

#[test]
fn stale_failed_and_missing_reads_are_inconclusive() {
    let check = "admin.topic.altered-config";
    let (old, new) = (json!({"configs": {}}), json!({"configs": {"retention.bytes": "1"}}));
    assert_eq!(result(check, &[write(&new, "ok"), read(&old, 1)]), "wrong-topic");
    assert_eq!(result(check, &[write(&new, "ok"), read(&old, 0)]), "inconclusive");
    assert_eq!(result(check, &[write(&new, "ok")]), "inconclusive");
    let failed = expired("elapsed", &error("timeout"));
    assert_eq!(result(check, &[write(&new, "ok"), failed, read(&new, FRESH)]), "inconclusive");
    assert_eq!(result(check, &[write(&new, "ok"), json!({"skipped": "unsupported"})]), "skipped");
}

#[test]
fn cancellation_restores_the_replicas_before_the_reassignment() {
    let on = |id: i32| json!({"replicas": [id]});
    let allowed = |steps: &[Value]| -> Vec<i32> {
        let passes = |id: &i32| {
            let events = [&[json!({"initial": on(1)})], steps, &[read(&on(*id), FRESH)]].concat();
            result("admin.reassignment.replicas", &events) == "passed"
        };
        (1..=4).filter(passes).collect()
    };
    let to = |id| write(&on(id), "ok");
    let cancel = |outcome: &str| json!({"cancel": outcome});
    assert_eq!(allowed(&[to(2)]), [2]);
    assert_eq!(allowed(&[to(2), cancel("ok")]), [1]);
    assert_eq!(allowed(&[to(2), cancel("fail")]), [1, 2]);
    assert_eq!(allowed(&[to(2), to(3), cancel("ok")]), [1, 2]);
    assert_eq!(allowed(&[to(2), json!({"not-reassigning": {}}), to(3), cancel("ok")]), [2]);
    assert_eq!(allowed(&[cancel("info"), to(2), to(3)]), [1, 2, 3]);
    assert_eq!(allowed(&[write(&on(2), "info"), to(3), cancel("ok")]), [1, 2, 3]);
}

fn ready(partitions: usize) -> Value {
    json!({"topic-ready":
        {"id": "new", "partitions": partitions, "replication_factor": 2, "recreated": true}})
}

fn topic(id: &str, replicas: [i32; 2], offline: &[i32], configs: &Value) -> Value {
    let partition = json!({"replicas": replicas, "isr": replicas, "offline": offline});
    json!({"topic": {"id": id, "partitions": [partition], "configs": configs}})
}

#[test]
fn leftover_config_is_reported_only_for_new_topic_id_without_delayed_write() {
    let configs = json!({"segment.ms": "500"});
    let case = |outcome, id| {
        let altered = write(&json!({"configs": configs}), outcome);
        let events = [altered, ready(1), read(&topic(id, [1, 2], &[], &configs), 0)];
        result("admin.recreated-topic.initial-state", &events)
    };
    assert_eq!(case("ok", "new"), "leftover-settings");
    assert_eq!(case("info", "new"), "passed");
    assert_eq!(case("ok", "old"), "skipped");
}

#[test]
fn new_topic_needs_distinct_replicas_and_an_online_isr() {
    let check = "admin.recreated-topic.initial-state";
    let duplicate = topic("new", [1, 1], &[], &json!({}));
    assert_eq!(result(check, &[ready(1), read(&duplicate, 0)]), "wrong-topic");
    let offline = topic("new", [1, 2], &[2], &json!({}));
    let twice = |as_of_ns| result(check, &[ready(1), read(&offline, 0), read(&offline, as_of_ns)]);
    assert_eq!(twice(FRESH), "wrong-topic");
    assert_eq!(twice(0), "passed");
}

#[test]
fn recreated_topic_must_keep_its_id_and_partitions() {
    let case = |partitions, id, as_of_ns| {
        let events = [ready(partitions), read(&topic(id, [1, 2], &[], &json!({})), as_of_ns)];
        result("admin.recreated-topic.exists", &events)
    };
    assert_eq!(case(1, "new", FRESH), "passed");
    assert_eq!(case(2, "new", FRESH), "wrong-topic");
    assert_eq!(case(1, "old", FRESH), "wrong-topic");
    assert_eq!(case(1, "old", 0), "inconclusive");
}

fn sequence(tries: u32) -> Value {
    json!({"sequence": {"key": "t", "producer_id": 1, "sequence": 5, "error": "E", "tries": tries}})
}

#[test]
fn wait_violates_liveness_only_if_deadline_elapsed_on_recovered_cluster() {
    let removing = |id: i32| json!({"reassignment": {"adding": [1], "removing": [id]}});
    let retention = json!({"retention": {"log_start": 0, "expired_before": 9}});
    for (check, pending, anomaly) in [
        ("admin.reassignment.completes", removing(2), "stuck-reassignment"),
        ("admin.reassignment.completes", removing(1), "contradictory-reassignment"),
        ("group.last-member", json!({"unassigned": ["t-0"]}), "stuck-group"),
        ("log.available", error("timeout"), "unavailable"),
        ("log.delete-records", error("rejected"), "unavailable"),
        ("log.retention", retention, "wrong-deletion"),
        ("producer.pending-batches", sequence(3), "sequence-refused"),
    ] {
        let found = verdict(check, &[expired("elapsed", &pending)]).anomalies;
        assert_eq!(found[anomaly].class, Class::Liveness);
        assert_eq!(result(check, &[expired("hard-limit", &pending)]), "inconclusive");
        let unrecovered = [json!({"silent": ["n1"]}), expired("elapsed", &pending)];
        assert_eq!(result(check, &unrecovered), "inconclusive");
        assert_eq!(result(check, &[json!({"waited": {"waited_ms": 900_000}})]), "passed");
    }
}

#[test]
fn expired_wait_without_evidence_is_inconclusive() {
    for (check, pending) in [
        ("admin.reassignment.completes", error("rejected")),
        ("group.offsets", error("connection")),
        ("log.delete-records", error("timeout")),
        ("producer.pending-batches", sequence(2)),
    ] {
        assert_eq!(result(check, &[expired("elapsed", &pending)]), "inconclusive", "{check}");
    }
}

#[test]
fn sampled_check_fails_only_if_every_sample_is_a_confirmed_violation() {
    let produce = |age_ms: i64, bytes: usize, code: i16| {
        let limits = json!({"before_max_ms": 60, "after_max_ms": 10, "max_bytes": 100});
        json!({"produce": {"limits": limits, "age_ms": age_ms, "bytes": bytes, "error_code": code}})
    };
    let resend = |offset: i64| json!({"resend": {"original_offset": 5, "offset": offset}});
    let rejected = json!({"resend": {"original_offset": 5, "error": "E"}});
    let fetch = |ms: u64, expiry: Option<&str>| json!({"waiting-fetch": {"delay_ms": ms, "expiry": expiry}});
    let acks_zero = |closed: bool| json!({"acks-zero": {"disconnected": closed}});
    let event = |sample: &Value| json!({"sample": {"broker": "n1:9092", "sample": sample}});
    for (check, bad, good, expected) in [
        ("log.limits.accepts-valid", produce(30, 9, 32), produce(30, 9, 0), "wrong-topic"),
        ("log.limits.past-timestamp", produce(61, 9, 0), produce(61, 9, 32), "wrong-topic"),
        ("log.limits.future-timestamp", produce(-30, 9, 0), produce(-30, 9, 32), "wrong-topic"),
        ("log.limits.record-size", produce(0, 101, 0), produce(0, 101, 10), "wrong-topic"),
        ("producer.resent-batch", resend(8), resend(5), "wrong-answer"),
        ("producer.resent-batch", rejected, resend(5), "wrong-answer"),
        ("producer.acks-zero-disconnects", acks_zero(false), acks_zero(true), "silent-failure"),
        ("log.fetch-wakes-up", fetch(2_900, Some("elapsed")), fetch(3, None), "late-fetch"),
        ("log.fetch-wakes-up", fetch(2_900, None), fetch(3, None), "inconclusive"),
    ] {
        assert_eq!(result(check, &[&bad; 3].map(event)), expected, "{check}");
        assert_eq!(result(check, &[&bad; 2].map(event)), "inconclusive", "{check}");
        assert_eq!(result(check, &[&bad, &bad, &good].map(event)), "passed", "{check}");
    }
}

#[test]
fn coordinator_must_forward_the_current_subscription_and_assignment() {
    let first = json!({"member": "m", "coordinator": "n1", "subscription": "s1", "generation": 1,
        "subscriptions": {"m": "s1"}, "assigned": "a1", "received": "a1"});
    let timed_out = json!({"member": "m", "subscription": "s1"});
    let after = |first: &Value, coordinator: &str, generation: i32, seen: [&str; 2]| {
        let second = json!({"member": "m", "coordinator": coordinator, "subscription": "s2",
            "generation": generation, "subscriptions": {"m": seen[0]}, "assigned": "a2",
            "received": seen[1]});
        result("group.rebalance", &[first, &second].map(|member| json!({"rebalance": [member]})))
    };
    assert_eq!(after(&first, "n1", 2, ["s2", "a2"]), "passed");
    assert_eq!(after(&first, "n1", 2, ["s2", "a1"]), "wrong-assignment");
    assert_eq!(after(&first, "n1", 2, ["s1", "a2"]), "wrong-assignment");
    assert_eq!(after(&timed_out, "n1", 2, ["s1", "a2"]), "passed");
    assert_eq!(after(&first, "n1", 1, ["s2", "a2"]), "wrong-assignment");
    assert_eq!(after(&first, "n2", 1, ["s2", "a2"]), "passed");
    assert_eq!(result("group.rebalance", &[json!({"rebalance": [timed_out]})]), "skipped");
}

#[test]
fn overdue_retention_in_an_older_history_is_a_liveness_finding() {
    let value = json!({"did": "overdue", "partition": "t-0", "log_start": 0, "before": 9,
        "waited_ms": 20_000});
    let line = json!({"index": 0, "time": 1, "process": "observer", "type": "info", "f": "extra",
        "value": value});
    let verdict = diagnosis::judge(
        &history::History::read(format!("{line}\n").as_bytes()).unwrap(),
        &checkers::Options::default(),
    );
    assert_eq!(verdict.anomalies["wrong-deletion"].class, Class::Liveness);
}
