//! Tests the diagnoses and timelines of transactional anomalies.

use serde_json::{Value, json};

use crate::diagnose;
use crate::fixture::Fixture;

/// Returns the causes of `anomaly`.
fn causes(fixture: &Fixture, anomaly: &str) -> Vec<String> {
    let history = fixture.history();
    let diagnoses =
        diagnose(&history, &crate::judge(&history, &checkers::Options::default())).into_iter();
    diagnoses.filter(|it| it.anomaly == anomaly).map(|it| it.cause).collect()
}

/// Returns a log with one record of epoch 0 at `offset`, followed by a marker.
fn log(offset: i64, marker_epoch: i16, marker: &str) -> Value {
    json!([[offset, offset, 7, 0, "data"], [offset + 1, offset + 1, 7, marker_epoch, marker]])
}

const DELAYED: &str = "transaction.delayed-end-txn";
const WRONG: &str = "transaction.wrong-marker";

/// Commits a transaction whose record no consumer receives. With `heals`, the last fault ends in it.
fn lose_commit(fixture: &mut Fixture, heals: bool, log: Value) -> Vec<String> {
    fixture.begin();
    if heals {
        fixture.heal();
    }
    fixture.end(true).complete("ok", &[(0, 10)]).send(2, 11).read_at(&[(2, 11)]);
    causes(fixture.markers(log), "lost-write")
}

#[test]
fn delayed_end_txn_needs_the_same_epoch_and_a_detached_request_for_that_marker() {
    for (action, api, earlier_commits, marker_epoch, marker, expected) in [
        ("detach", "EndTxn", false, 0, "abort", DELAYED),
        ("drop", "EndTxn", false, 0, "abort", WRONG),
        ("detach", "Fetch", false, 0, "abort", WRONG),
        ("detach", "EndTxn", true, 0, "abort", WRONG),
        ("detach", "EndTxn", false, 1, "abort", WRONG),
        ("detach", "EndTxn", false, 0, "commit", "transaction.committed-records-skipped"),
    ] {
        let mut fixture = Fixture::default();
        fixture.init(1).begin().intercept(action, api).end(earlier_commits);
        fixture.complete(if earlier_commits { "ok" } else { "fail" }, &[]);
        let found = lose_commit(&mut fixture, true, log(0, marker_epoch, marker));
        assert_eq!(found, [expected], "{action} {api} {earlier_commits} {marker_epoch}");
    }
}

#[test]
fn delayed_end_txn_needs_a_request_that_timed_out_and_could_still_arrive() {
    for (fault, target, in_flight_ms, since_heal_ms, expected) in [
        ("partition", "clients->n1", 5_000, 4_000, DELAYED),
        ("partition", "clients->n1", 5_000, 9_000, WRONG),
        ("partition", "clients->n1", 10, 0, WRONG),
        ("partition", "n1->n2", 5_000, 0, WRONG),
        ("pause", "n1", 5_000, 0, DELAYED),
        ("pause", "n1", 5_000, 4_000, WRONG),
        ("clock", "n1", 5_000, 0, WRONG),
    ] {
        let mut fixture = Fixture::default();
        fixture.init(1).begin().fault(fault, target).end(false).wait_ms(in_flight_ms);
        fixture.complete("fail", &[]).heal().wait_ms(since_heal_ms);
        let found = lose_commit(&mut fixture, false, log(0, 0, "abort"));
        assert_eq!(found, [expected], "{fault} {target} {in_flight_ms} {since_heal_ms}");
    }
}

#[test]
fn delayed_end_txn_does_not_explain_a_transaction_that_ended_before_its_release() {
    let mut fixture = Fixture::default();
    fixture.init(1).begin().intercept("detach", "EndTxn").end(false).complete("fail", &[]);
    fixture.begin().end(true).complete("ok", &[(0, 10)]);
    fixture.begin().heal().end(true).complete("ok", &[(2, 11)]).send(4, 12).read_at(&[(4, 12)]);
    fixture.markers(log(0, 0, "abort")).markers(log(2, 0, "abort"));
    assert_eq!(causes(&fixture, "lost-write"), [DELAYED, WRONG]);
}

#[test]
fn aborted_read_is_attributed_to_the_marker_or_to_the_fetch() {
    for (marker, expected) in
        [("commit", "transaction.wrong-marker"), ("abort", "transaction.aborted-records-served")]
    {
        let mut fixture = Fixture::default();
        fixture.init(1).begin().end(false).complete("fail", &[(0, 10)]).read(&[10]);
        assert_eq!(causes(fixture.markers(log(0, 0, marker)), "G1a"), [expected]);
    }
}

const SKIPPED: &str = "transaction.skipped-marker";

fn skip(partition: &str) -> Value {
    json!({ "node": "n1", "event": "skipped-marker", "line": 7, "partition": partition })
}

#[test]
fn skipped_marker_explains_only_its_partition_and_a_transaction_that_had_begun() {
    for (before, after, expected) in [("t-1", "t-0", SKIPPED), ("t-0", "t-1", WRONG)] {
        let mut fixture = Fixture::default();
        fixture.init(1).observe("node-log", skip(before));
        fixture.begin().end(false).complete("fail", &[(0, 10)]);
        fixture.observe("node-log", skip(after)).read(&[10]).markers(log(0, 0, "commit"));
        assert_eq!(causes(&fixture, "G1a"), [expected]);
    }
}

#[test]
fn skipped_marker_does_not_explain_a_transaction_whose_successor_had_committed() {
    for (delay_ms, expected) in [(1_000, SKIPPED), (3_000, WRONG)] {
        let mut fixture = Fixture::default();
        fixture.init(1).begin().end(false).complete("fail", &[(0, 10)]);
        fixture.begin().end(true).complete("ok", &[]).wait_ms(delay_ms);
        fixture.observe("node-log", skip("t-0")).read(&[10]).markers(log(0, 0, "commit"));
        assert_eq!(causes(&fixture, "G1a"), [expected]);
    }
}

#[test]
fn zombie_write_is_diagnosed_from_its_commit_marker() {
    let mut fixture = Fixture::default();
    fixture.init(1).begin().init(2).end(true).complete("ok", &[(0, 10)]).read(&[10]);
    assert_eq!(causes(&fixture, "zombie-write"), ["zombie-write.unexplained"]);
    fixture.markers(log(0, 0, "commit"));
    assert_eq!(causes(&fixture, "zombie-write"), ["transaction.zombie-committed"]);
}

#[test]
fn hanging_transaction_is_attributed_to_the_coordinator_only_without_a_marker() {
    let unmarked = json!([[0, 0, 7, 0, "data"], [1, 1, 8, 0, "abort"]]);
    for (batches, skipped, expected) in [
        (unmarked.clone(), "t-1", "transaction.missing-marker"),
        (unmarked, "t-0", SKIPPED),
        (log(0, 1, "abort"), "t-0", "lso.marker-ignored"),
    ] {
        let mut fixture = Fixture::default();
        let wait = json!({
            "partition": "t-0", "target": 2, "last_stable": 0, "transaction_timeout_ms": 1,
            "budget_ms": 2, "expiry": "elapsed",
        });
        fixture.init(1).begin().complete("fail", &[(0, 10)]);
        fixture.observe("node-log", skip(skipped)).observe("lso-wait", wait);
        assert_eq!(causes(fixture.markers(batches), "hanging-txn"), [expected]);
    }
}

#[test]
fn read_of_open_transaction_is_diagnosed_from_the_next_sample() {
    for (last_stable, high_watermark, expected) in [
        (0, 1, "fetch.lso-ignored"),
        (1, 1, "lso.open-transaction-ignored"),
        (2, 2, "transaction.wrong-marker"),
    ] {
        let mut fixture = Fixture::default();
        fixture.init(1).begin().read(&[10]).last_stable(0, last_stable, high_watermark);
        fixture.end(true).complete("ok", &[(0, 10)]).markers(log(0, 0, "commit"));
        assert_eq!(causes(&fixture, "read-beyond-lso"), [expected]);
    }
}

#[test]
fn early_abort_marker_is_wrong_only_if_the_commit_was_acknowledged() {
    for (outcome, is_wrong) in [("ok", true), ("info", false)] {
        let mut fixture = Fixture::default();
        fixture.init(1).begin().read(&[10]).last_stable(0, 2, 2);
        fixture.end(true).complete(outcome, &[(0, 10)]).markers(log(0, 1, "abort"));
        let found = causes(&fixture, "read-beyond-lso");
        assert_eq!((found.len(), found[0] == WRONG), (1, is_wrong), "{outcome}");
    }
}

#[test]
fn lso_regression_is_attributed_to_an_election_only_if_the_high_watermark_fell_too() {
    for (high_watermark, expected) in
        [(1, "lso.stale-after-election"), (2, "lso-regression.unexplained")]
    {
        let mut fixture = Fixture::default();
        fixture.init(1).send(0, 10).last_stable(0, 2, 2).last_stable(1, 1, high_watermark);
        assert_eq!(causes(&fixture, "lso-regression"), [expected]);
    }
}

#[test]
fn exactly_once_violations_are_attributed_to_the_offsets() {
    for (history, expected) in [
        (
            include_str!("../../../../checkers/tests/cases/duplicate-output/caught.jsonl"),
            "transaction.offsets-not-applied",
        ),
        (
            include_str!(
                "../../../../checkers/tests/cases/missing-output/caught-offsets-committed-without-output.jsonl"
            ),
            "transaction.aborted-offsets-applied",
        ),
    ] {
        let history = history::History::read(history.as_bytes()).unwrap();
        assert_eq!(
            diagnose(&history, &crate::judge(&history, &checkers::Options::default()))[0].cause,
            expected
        );
    }
}
