//! Tests what a held or retried request excuses and explains.

use serde_json::json;

use crate::diagnose;
use crate::fixture::Fixture;
use crate::judge;

#[test]
fn held_commit_may_overwrite_only_commits_sent_before_it_can_last_arrive() {
    for (fault, target, in_flight_ms, since_heal_ms, is_lost) in [
        ("impair", "clients->n1", 3_000, 4_000, false),
        ("impair", "clients->n1", 3_000, 6_000, true),
        ("impair", "n2->n1", 3_000, 0, true),
        ("pause", "n1", 3_000, 0, false),
        ("pause", "n1", 10, 0, true),
    ] {
        let commit =
            |id, phase| json!({ "id": id, "group": "g", "phase": phase, "offsets": { "t-0": id } });
        let mut fixture = Fixture::default();
        fixture.fault(fault, target).observe("commit", commit(1, "asked")).wait_ms(in_flight_ms);
        fixture.observe("commit", commit(1, "acknowledged")).heal().wait_ms(since_heal_ms);
        fixture.observe("commit", commit(2, "asked")).observe("commit", commit(2, "acknowledged"));
        let fetched =
            json!({ "group": "g", "asked_ns": 20_000_000_000_u64, "offsets": { "t-0": 1 } });
        let verdict = judge(
            &fixture.wait_ms(20_000).observe("committed", fetched).history(),
            &checkers::Options::default(),
        );
        let found = verdict.broken().any(|name| name == "offset-commit-lost");
        assert_eq!(found, is_lost, "{fault} {target} {in_flight_ms} {since_heal_ms}");
    }
}

#[test]
fn only_a_held_send_may_reach_a_recreated_topic_and_only_until_its_release() {
    for (action, partition, value, since_heal_ms, is_foreign) in [
        ("detach", "t.2-0", 11, 0, false),
        ("drop", "t.2-0", 11, 0, true),
        ("detach", "t.2-1", 11, 0, true),
        ("detach", "t.2-0", 10, 0, true),
        ("detach", "t.2-0", 11, 5_000, true),
    ] {
        let mut fixture = Fixture::default();
        fixture.send(0, 10).intercept(action, "Produce").send(1, 11);
        fixture.observe("deleted", json!({ "keys": ["t-0", "t-1"] })).heal().wait_ms(since_heal_ms);
        fixture.push(1, "invoke", "send", json!([["send", partition, 20]]));
        fixture.push(1, "ok", "send", json!([["send", partition, [0, 20]]]));
        fixture.push(2, "invoke", "poll", json!([["poll"]]));
        fixture.push(2, "ok", "poll", json!([["poll", { partition: [[0, 20], [1, value]] }]]));
        let mismatch = json!({
            "phase": "mismatch", "reader": "consumer", "defect": "other-incarnation",
            "at": { "partition": partition, "offset": 1 }, "expected": "", "actual": "",
        });
        let verdict = judge(
            &fixture.observe("record-check", mismatch).history(),
            &checkers::Options::default(),
        );
        let found = verdict.broken().any(|name| name == "foreign-record");
        assert_eq!(found, is_foreign, "{action} {partition} {value} {since_heal_ms}");
    }
}

#[test]
fn duplicate_is_expected_only_of_a_producer_that_retries_without_idempotence() {
    for (idempotent, retries, is_expected) in
        [(false, true, true), (true, true, false), (false, false, false)]
    {
        let producer = json!({
            "process": 1, "producer": 1, "idempotent": idempotent, "max_in_flight": 1, "retries": retries
        });
        let mut fixture = Fixture::default();
        fixture.observe("producer", producer);
        fixture.push(1, "invoke", "send", json!([["send", "t-0", 10]]));
        fixture.push(1, "ok", "send", json!([["send", "t-0", [1, 10]]]));
        let verdict = judge(&fixture.read(&[10, 10]).history(), &checkers::Options::default());
        assert!(verdict.broken().any(|name| name == "duplicate"));
        let note = "1 duplicate expected with enable.idempotence=false";
        assert_eq!(verdict.headline().ends_with(note), is_expected);
    }
}

#[test]
fn producer_expiry_explains_only_a_send_that_was_pending_for_that_long() {
    for (pending_ms, is_expected) in [(600, true), (400, false)] {
        let configs = json!({ "producer.id.expiration.ms": "500" });
        let mut fixture = Fixture::default();
        fixture.observe("plan", json!({ "cluster": { "system_config": configs } }));
        fixture.push(1, "invoke", "send", json!([["send", "t-0", 10]])).wait_ms(pending_ms);
        fixture.push(1, "ok", "send", json!([["send", "t-0", [1, 10]]]));
        let history = fixture.read(&[10, 10]).history();
        let verdict = judge(&history, &checkers::Options::default());
        assert!(verdict.broken().any(|name| name == "duplicate"));
        let note = "1 duplicate expected with producer.id.expiration.ms=500";
        assert_eq!(verdict.headline().ends_with(note), is_expected);
        assert_eq!(diagnose(&history, &verdict)[0].cause == "producer.id-expired", is_expected);
    }
}
