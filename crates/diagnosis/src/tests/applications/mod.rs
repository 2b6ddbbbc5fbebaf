//! The verdict and the cause for minimal runs of an application.

mod evidence;

use checkers::{ApplicationLedger, Validity};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use crate::diagnose;
use crate::diagnosed_violations;
use crate::fixture::Fixture;
use crate::judge;

fn processor(guarantee: &str) -> Fixture {
    let mut fixture = Fixture::default();
    fixture.declare("processor", guarantee);
    fixture
}

/// Starts a run whose first input was processed and committed by `app1`.
fn running(guarantee: &str) -> Fixture {
    let mut fixture = processor(guarantee);
    fixture.inputs(0..1).outputs(&[0]).offsets(1, "app1");
    fixture
}

fn lossy() -> Fixture {
    running("at-least-once")
}

fn strict() -> Fixture {
    running("exactly-once")
}

fn source(guarantee: &str) -> Fixture {
    let mut fixture = Fixture::default();
    fixture.declare("source", guarantee).report(0).outputs(&[0]);
    fixture
}

fn mirror() -> Fixture {
    let mut fixture = Fixture::default();
    fixture.declare("mirror", "at-least-once").with("failover", json!(true));
    fixture.inputs(0..2).outputs(&[0, 1]).done();
    fixture
}

impl Fixture {
    fn report(&mut self, id: i64) -> &mut Self {
        self.application("reported", json!({ "instance": "app1", "ids": [id.to_string()] }))
    }

    /// Ends the wait for an application that has finished.
    fn done(&mut self) -> &mut Self {
        self.application("settled", json!({}))
    }

    fn disaster(&mut self) -> &mut Self {
        self.fault("kill", "n1").application("disaster", json!({})).idle().heal()
    }

    fn translate(&mut self, committed: i64, offset: Option<i64>) -> &mut Self {
        let value = json!({
            "group": "g", "input": "in-0", "committed": committed, "output": "out-0",
            "offset": offset,
        });
        self.application("translated", value)
    }

    /// Returns the first cause, or else the validity.
    fn result(&mut self) -> String {
        let history = self.read_application().history();
        let verdict = judge(&history, &checkers::Options::default());
        let cause = diagnose(&history, &verdict).first().map(|it| it.cause.clone());
        assert_eq!(cause.is_some(), verdict.valid == Validity::False, "{verdict:?}");
        cause.unwrap_or_else(|| verdict.valid.to_string())
    }

    fn finish(&mut self) -> String {
        self.idle().result()
    }

    fn ledger(&self) -> ApplicationLedger {
        judge(&self.history(), &checkers::Options::default()).ledger.unwrap().application.unwrap()
    }

    fn lost(&self) -> u64 {
        let ledger = self.ledger();
        ledger.lost_by_application + ledger.lost_by_cluster + ledger.lost_by_either
    }
}

#[test]
fn commit_before_output_names_the_instance_the_offset_and_the_records() {
    let mut run = lossy();
    run.inputs(1..3).offsets(3, "app1").fault("kill", "app1").heal();
    run.inputs(3..4).outputs(&[3]).offsets(4, "app2").finish();
    let history = run.history();
    let verdict = judge(&history, &checkers::Options::default());
    assert_eq!(verdict.headline(), "the application lost 2 of 4 records (at-least-once)");
    let summary = diagnose(&history, &verdict).remove(0).summary;
    let expected = "app1 committed offset 3 before it delivered offsets 1 to 2 (ids 1 to 2), \
                    and then was killed.";
    assert!(summary.starts_with(expected), "{summary}");
    let found = diagnosed_violations(&history, &checkers::Verdict::default(), |_, _| None);
    let signatures: Vec<_> = found.iter().map(|it| it.signature.as_deref()).collect();
    assert_eq!(signatures, [Some("application.commit-before-output")]);
}

#[test]
fn kill_explains_a_loss_only_if_it_hit_the_owner_after_the_commit() {
    let killing =
        |node| lossy().inputs(1..2).offsets(2, "app1").fault("kill", node).heal().finish();
    assert_eq!(killing("app1"), "application.commit-before-output");
    assert_eq!(killing("app2"), "missing-output.unexplained");
    let mut run = lossy();
    run.inputs(1..3).outputs(&[2]).offsets(3, "app1").wait_ms(20_000);
    assert_eq!(run.fault("kill", "app1").heal().finish(), "missing-output.unexplained");
}

#[test]
fn loss_during_a_fault_is_an_ignored_failure() {
    let mut run = lossy();
    run.fault("kill", "service-db").inputs(1..2).offsets(2, "app1").heal();
    assert_eq!(run.finish(), "application.failed-write-ignored");
    let mut run = lossy();
    run.fault("kill", "service-db").heal().inputs(1..2).offsets(2, "app1");
    assert_eq!(run.finish(), "missing-output.unexplained");
}

#[test]
fn loss_before_the_first_commit_is_an_offset_reset() {
    let restarting = |run: &mut Fixture| {
        run.fault("kill", "app1").inputs(1..2).heal().inputs(2..3).outputs(&[2]);
        run.offsets(3, "app2").finish()
    };
    let uncommitted = restarting(processor("at-least-once").inputs(0..1).outputs(&[0]));
    assert_eq!(uncommitted, "application.offset-reset");
    assert_eq!(restarting(&mut lossy()), "missing-output.unexplained");
}

#[test]
fn record_that_the_group_has_not_passed_is_a_stall_and_not_a_loss() {
    assert_eq!(lossy().inputs(1..3).outputs(&[2]).finish(), "application.stalled");
    let mut run = lossy();
    run.inputs(1..2).idle().with("exited", json!({ "app1": "exited with code 1" }));
    assert_eq!(run.result(), "application.exited");
    assert_eq!((run.ledger().pending, run.lost()), (1, 0));
    let allowing = judge(
        &run.history(),
        &checkers::Options { allow: &["liveness".to_owned()], ..checkers::Options::default() },
    );
    assert_eq!(allowing.valid, Validity::Unknown);
}

#[test]
fn missing_output_is_unknown_unless_the_application_was_idle_on_a_healed_cluster() {
    let passed = || {
        let mut run = lossy();
        run.inputs(1..2).offsets(2, "app1");
        run
    };
    assert_eq!(passed().finish(), "missing-output.unexplained");
    assert_eq!(passed().result(), "unknown");
    assert_eq!(passed().idle().with("expiry", json!("hard-limit")).result(), "unknown");
    assert_eq!(passed().idle().with("expiry", json!(null)).result(), "unknown");
    assert_eq!(passed().fault("pause", "app1").idle().heal().result(), "unknown");
}

#[test]
fn failed_final_read_of_an_output_is_never_valid() {
    let mut run = lossy();
    run.idle()
        .application("read", json!({ "location": { "output": "out-1" }, "error": "timeout" }));
    assert_eq!(run.result(), "unknown");
}

#[test]
fn unidentified_outputs_excuse_only_as_many_missing_records() {
    let missing = |count: i64| {
        let mut run = lossy();
        run.inputs(1..1 + count).outputs(&[99]).offsets(1 + count, "app1").finish()
    };
    assert_eq!(
        [0, 1, 2].map(missing),
        ["invented-output.unexplained", "unknown", "missing-output.unexplained"]
    );
}

#[test]
fn output_that_precedes_its_input_is_no_evidence() {
    let with_output = |is_left_over: bool| {
        let mut run = strict();
        if is_left_over {
            run.outputs(&[1]).inputs(1..2);
        } else {
            run.inputs(1..2).outputs(&[1]);
        }
        run
    };
    assert_eq!(with_output(false).offsets(2, "app1").finish(), "valid");
    assert_eq!(with_output(true).offsets(2, "app1").finish(), "unknown");
    assert_eq!(with_output(true).outputs(&[1]).offsets(2, "app1").finish(), "unknown");
}

#[test]
fn application_without_any_output_is_unknown_with_its_log() {
    let mut run = processor("at-least-once");
    run.inputs(0..2).offsets(2, "app1").idle().with("logs", json!({ "app1": "a\nImportError\n" }));
    assert_eq!(run.result(), "unknown");
    let verdict = judge(&run.history(), &checkers::Options::default());
    assert_eq!(verdict.headline(), "nothing was tested (the application processed no record)");
    assert!(verdict.reasons()[0].ends_with("app1/logs ends with: a | ImportError"), "{verdict:?}");
}

#[test]
fn application_is_not_blamed_for_an_indeterminate_input() {
    let indeterminate = |is_stored: bool, committed| {
        let mut run = lossy();
        run.inputs(1..2).with("result", json!("info")).inputs.truncate(1 + usize::from(is_stored));
        run.offsets(committed, "app1").finish()
    };
    assert_eq!(indeterminate(false, 1), "valid");
    assert_eq!(indeterminate(true, 1), "valid", "it may have arrived after the wait");
    assert_eq!(indeterminate(true, 2), "unknown");
}

#[test]
fn cluster_is_blamed_for_the_inputs_and_outputs_that_it_lost() {
    let mut run = lossy();
    run.inputs(1..2).inputs.pop();
    assert_eq!(run.inputs(2..3).outputs(&[2]).offsets(2, "app1").finish(), "cluster.lost-input");

    let mut run = lossy();
    run.inputs(1..2).outputs(&[1]).offsets(2, "app1").inputs.pop();
    run.inputs(2..4).outputs(&[3]).offsets(3, "app1").finish();
    let history = run.history();
    let causes: Vec<_> = diagnose(&history, &judge(&history, &checkers::Options::default()))
        .into_iter()
        .map(|it| it.cause)
        .collect();
    assert_eq!(causes, ["cluster.lost-input", "cluster.reused-offsets"]);
    assert_eq!((run.ledger().lost_by_cluster, run.ledger().lost_by_application), (2, 0));

    let mut run = lossy();
    run.inputs(1..3).inputs.truncate(1);
    run.inputs(3..5).outputs(&[3, 4]).finish();
    let anomaly = &judge(&run.history(), &checkers::Options::default()).anomalies["lost-write"];
    assert_eq!((anomaly.count, anomaly.examples.len()), (2, 1), "reused offsets split the range");

    for (mode, cause) in [("processor", "cluster.lost-output"), ("mirror", "service.lost-output")] {
        let mut run = Fixture::default();
        run.declare(mode, "at-least-once").inputs(0..2).outputs(&[0]).outputs.pop();
        assert_eq!(run.outputs(&[1]).finish(), cause);
    }
}

#[test]
fn loss_is_not_attributed_while_the_cluster_may_lose_committed_records() {
    for (node, by_either) in [("n1", 1), ("service-db", 0)] {
        let mut run = lossy();
        run.inputs(1..2).fault("power-off", node).heal().offsets(2, "app1").finish();
        assert_eq!((run.ledger().lost_by_either, run.lost()), (by_either, 1));
    }
}

#[test]
fn repetition_is_attributed_to_a_stop_a_rebalance_or_a_retry() {
    let repeating = |between: fn(&mut Fixture) -> &mut Fixture| {
        between(strict().inputs(1..2).outputs(&[1])).outputs(&[1]).finish()
    };
    assert_eq!(repeating(|it| it.fault("kill", "app1").heal()), "application.replay-after-stop");
    assert_eq!(repeating(|it| it.fault("kill", "app2").heal()), "duplicate-output.unexplained");
    assert_eq!(repeating(|it| it.offsets(1, "app2")), "application.replay-after-rebalance");
    assert_eq!(
        repeating(|it| it.offsets(2, "app1").offsets(2, "app2")),
        "duplicate-output.unexplained"
    );
    let revoked = repeating(|it| it.offsets(1, "app1").with("owners", json!({})));
    assert_eq!(revoked, "application.replay-after-rebalance");
    assert_eq!(repeating(|it| it.fault("kill", "n1").heal()), "application.retry-after-fault");
}

#[test]
fn each_guarantee_permits_only_its_own_deviation() {
    for (guarantee, may_lose, may_repeat) in [
        ("at-least-once", false, true),
        ("at-most-once", true, false),
        ("exactly-once", false, false),
    ] {
        let losing = running(guarantee).inputs(1..2).offsets(2, "app1").finish();
        let repeating = running(guarantee).outputs(&[0]).finish();
        assert_eq!(
            (losing == "valid", repeating == "valid"),
            (may_lose, may_repeat),
            "{guarantee}"
        );
    }
}

#[test]
fn input_that_the_cluster_stored_twice_may_have_two_outputs() {
    for (outputs, expected) in [(&[0][..], "valid"), (&[0, 0], "duplicate-output.unexplained")] {
        let mut run = strict();
        run.inputs.push(0);
        assert_eq!(run.outputs(outputs).finish(), expected);
    }
}

#[test]
fn order_is_that_of_first_outputs() {
    let ordered = || {
        let mut run = Fixture::default();
        run.declare("processor", "at-least-once").with("ordered", json!(true)).inputs(0..3);
        run
    };
    assert_eq!(ordered().outputs(&[0, 1, 0, 1, 2, 1]).finish(), "valid");
    assert_eq!(ordered().outputs(&[0, 2, 1]).finish(), "application.concurrent-processing");
    let in_fault = ordered().fault("kill", "n1").heal().outputs(&[0, 2, 1]).finish();
    assert_eq!(in_fault, "application.reordered-in-fault");
    assert_eq!(processor("at-least-once").inputs(0..2).outputs(&[1, 0]).finish(), "valid");
}

#[test]
fn source_must_deliver_what_it_reported_and_keep_reporting() {
    let killed = |outputs: &[i64]| {
        let mut run = source("at-least-once");
        run.report(1).fault("kill", "app1").heal().report(2).outputs(outputs);
        run
    };
    assert_eq!(killed(&[2]).finish(), "application.report-before-ack");
    let reported_after = |ms| {
        let mut run = source("at-least-once");
        run.fault("kill", "app1").wait_ms(ms).report(1).heal().report(2).outputs(&[2]).finish()
    };
    assert_eq!(reported_after(200), "application.report-before-ack");
    assert_eq!(reported_after(9_000), "missing-output.unexplained");
    assert_eq!(killed(&[1, 2, 3]).done().result(), "valid");
    assert_eq!(killed(&[1, 2]).finish(), "application.stalled");
    assert_eq!(source("at-least-once").done().report(1).result(), "valid");
    assert_eq!(source("exactly-once").report(0).done().result(), "valid");
    let twice = source("exactly-once").report(0).outputs(&[0]).done().result();
    assert_eq!(twice, "application.id-reported-twice");
}

#[test]
fn unmirrored_tail_is_a_figure_but_a_gap_is_a_loss() {
    let mut run = mirror();
    run.inputs(2..4).wait_ms(500).inputs(4..5).outputs(&[2]).disaster();
    assert_eq!(run.result(), "valid");
    assert_eq!((run.ledger().unmirrored, run.ledger().failover.unwrap().lost_ms), (2, 503));
    assert!(
        judge(&run.history(), &checkers::Options::default())
            .headline()
            .ends_with("lost the last 2 of 5 records")
    );
    let gap = mirror().inputs(2..4).outputs(&[3]).disaster().result();
    assert_eq!(gap, "missing-output.unexplained");
    assert_eq!(mirror().result(), "unknown", "the disaster never happened");
}

#[test]
fn translated_offset_may_repeat_records_but_not_skip_them() {
    let resuming = |offset| mirror().disaster().translate(1, offset).result();
    let results = [Some(0), Some(1), Some(2), None].map(resuming);
    assert_eq!(results, ["valid", "valid", "mirror.offset-too-far", "unknown"]);
}

#[test]
fn faults_on_the_application_grant_the_cluster_nothing() {
    for (target, is_of_cluster) in
        [("app1", false), ("n2->app1", false), ("n1->n2", true), ("n1", true)]
    {
        let mut run = lossy();
        let history = run.fault("partition", target).heal().history();
        assert_eq!(history.faults().attempts.len(), usize::from(is_of_cluster), "{target}");
        assert_eq!(judge(&history, &checkers::Options::default()).stats.fault_windows.len(), 1);
    }
    let crashing = |node: &str| {
        let mut run = lossy();
        run.idle().read_application();
        run.nemesis(
            "crashed",
            json!({ "node": node, "found": "its process had exited with code 1" }),
        );
        judge(&run.history(), &checkers::Options::default()).valid
    };
    assert_eq!(
        ["app1", "service-db", "n1"].map(crashing),
        [Validity::True, Validity::True, Validity::False]
    );
}

/// Simulates a consumer that is killed at random, and that commits before or after its outputs.
#[test]
fn ledger_matches_a_simulated_consumer() {
    for seed in 0..40 {
        let (mut random, commits_first) = (ChaCha8Rng::seed_from_u64(seed), seed % 2 == 0);
        let mut run = Fixture::default();
        run.declare("processor", "at-least-once").with("ordered", json!(true));
        run.inputs(0..2).outputs(&[0, 1]).offsets(2, "app1");
        let (mut end, mut position, mut committed) = (2, 2, 2);
        for _ in 0..40 {
            match random.random_range(0..9) {
                0..3 => {
                    run.inputs(end..end + 1);
                    end += 1;
                }
                3..7 if position < end => {
                    run.outputs(&[position]);
                    position += 1;
                }
                7 => {
                    run.fault("kill", "app1").heal();
                    position = committed;
                }
                _ => {
                    committed = if commits_first { end } else { position };
                    run.offsets(committed, "app1");
                }
            }
        }
        let result =
            run.outputs(&(position..end).collect::<Vec<_>>()).offsets(end, "app1").finish();
        let outputs = |id: i64| run.outputs.iter().filter(|output| **output == id).count();
        let count =
            |wanted: usize| (0..end).filter(|id| outputs(*id).min(2) == wanted).count() as u64;
        let ledger = run.ledger();
        let found = [ledger.lost_by_application, ledger.delivered, ledger.repeated];
        assert_eq!(found, [0, 1, 2].map(count), "seed {seed}");
        let expected = if count(0) == 0 { "valid" } else { "application.commit-before-output" };
        assert_eq!(result, expected, "seed {seed}");
    }
}
