//! Tests the diagnoses and timelines of transactional anomalies.

use serde_json::{Value, json};

use super::diagnose;
use super::fixture::Fixture;

/// Returns the causes of `anomaly`.
fn causes(fixture: &Fixture, anomaly: &str) -> Vec<String> {
    let history = fixture.history();
    let diagnoses = diagnose(&history, &crate::judge(&history)).into_iter();
    diagnoses.filter(|it| it.anomaly == anomaly).map(|it| it.cause).collect()
}

/// Returns a log with one record of epoch 0 at `offset`, followed by a marker.
fn log(offset: i64, marker_epoch: i16, marker: &str) -> Value {
    json!([[offset, offset, 7, 0, "data"], [offset + 1, offset + 1, 7, marker_epoch, marker]])
}

#[test]
fn wrong_marker_is_a_delayed_end_txn_only_with_the_same_epoch_and_an_earlier_request_in_a_fault() {
    for (has_fault, earlier_commits, marker_epoch, marker, expected) in [
        (true, false, 0, "abort", "transaction.delayed-end-txn"),
        (false, false, 0, "abort", "transaction.wrong-marker"),
        (true, true, 0, "abort", "transaction.wrong-marker"),
        (true, false, 1, "abort", "transaction.wrong-marker"),
        (true, false, 0, "commit", "transaction.committed-records-skipped"),
    ] {
        let mut fixture = Fixture::default();
        fixture.init(1).begin();
        if has_fault {
            fixture.fault("partition", "n1->n2");
        }
        fixture
            .end(earlier_commits)
            .complete(if earlier_commits { "ok" } else { "fail" }, &[])
            .heal();
        fixture.begin().end(true).complete("ok", &[(0, 10)]).send(2, 11).read_at(&[(2, 11)]);
        fixture.markers(log(0, marker_epoch, marker));
        assert_eq!(causes(&fixture, "lost-write"), [expected]);
    }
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
    for (batches, expected) in [
        (json!([[0, 0, 7, 0, "data"], [1, 1, 8, 0, "abort"]]), "transaction.missing-marker"),
        (log(0, 1, "abort"), "lso.marker-ignored"),
    ] {
        let mut fixture = Fixture::default();
        let wait = json!({
            "partition": "t-0", "target": 2, "last_stable": 0, "transaction_timeout_ms": 1,
            "budget_ms": 2, "expiry": "elapsed",
        });
        fixture.init(1).begin().complete("fail", &[(0, 10)]).observe("lso-wait", wait);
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
            include_str!("../../../checkers/tests/cases/duplicate-output/caught.jsonl"),
            "transaction.offsets-not-applied",
        ),
        (
            include_str!(
                "../../../checkers/tests/cases/missing-output/caught-offsets-committed-without-output.jsonl"
            ),
            "transaction.aborted-offsets-applied",
        ),
    ] {
        let history = history::History::read(history.as_bytes()).unwrap();
        assert_eq!(diagnose(&history, &crate::judge(&history))[0].cause, expected);
    }
}
