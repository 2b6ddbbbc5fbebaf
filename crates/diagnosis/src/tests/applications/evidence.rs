//! Several outputs, the application's topics as logs, and the evidence that a verdict needs.

use std::collections::BTreeSet;

use history::History;
use serde_json::{Value, json};

use super::{Fixture, Validity, diagnose, judge, lossy, processor, strict};

fn started() -> Fixture {
    let mut run = processor("at-least-once");
    run.application("started", json!({ "probes": 4 }));
    run
}

impl Fixture {
    fn causes(&mut self) -> BTreeSet<String> {
        let history = self.idle().read_application().history();
        diagnose(&history, &judge(&history, &checkers::Options::default()))
            .into_iter()
            .map(|it| it.cause)
            .collect()
    }

    fn reason(&self) -> String {
        judge(&self.history(), &checkers::Options::default()).reasons().join("; ")
    }
}

#[test]
fn fan_out_requires_each_id_in_every_topic_only_if_declared() {
    for (require_all, expected) in [(false, "valid"), (true, "missing-output.unexplained")] {
        let mut run = processor("at-least-once");
        run.with("require_all", json!(require_all));
        run.inputs(0..2).outputs(&[0, 1]).offsets(2, "app1").idle();
        let read =
            json!({ "location": { "output": "b-0" }, "is_final": true, "records": [[0, "1"]] });
        assert_eq!(
            run.application("records", read.clone()).application("read", read).result(),
            expected
        );
        assert_eq!(json!(run.ledger().outputs), json!({ "b": 1, "out": 2 }));
    }
}

#[test]
fn application_that_passed_its_probes_must_keep_delivering() {
    assert_eq!(started().inputs(0..2).finish(), "application.stalled");
    let dropping = started().inputs(0..2).fault("kill", "n1").heal().offsets(2, "app1").finish();
    assert_eq!(dropping, "application.stopped-delivering");
}

#[test]
fn loss_of_all_inputs_within_one_fault_is_explained_by_that_fault() {
    let mut run = started();
    run.fault("pause", "service-db").inputs(0..2).offsets(2, "app1").heal();
    assert_eq!(run.fault("kill", "app1").heal().finish(), "application.commit-before-output");
}

#[test]
fn lag_of_an_intermediate_topic_excuses_only_as_many_missing_records() {
    for (lag, expected) in [(2, "unknown"), (1, "missing-output.unexplained")] {
        let mut run = lossy();
        run.inputs(1..3).offsets(3, "app1").idle().with("lag", json!({ "retry": lag }));
        assert_eq!(run.result(), expected);
        assert_eq!(run.reason().contains("on retry"), lag == 2);
    }
}

#[test]
fn aborted_input_must_have_no_output_with_exactly_once() {
    let aborting = |mut run: Fixture, outputs: &[i64]| {
        run.inputs(1..2).with("result", json!({ "aborted": 1 })).inputs.pop();
        run.outputs(outputs).offsets(3, "app1").finish()
    };
    assert_eq!(aborting(strict(), &[1]), "application.read-uncommitted");
    assert_eq!([aborting(strict(), &[]), aborting(lossy(), &[1])], ["valid", "valid"]);
}

#[test]
fn undeclared_filter_has_one_cause_although_some_of_its_gaps_fit_a_fault() {
    let mut run = lossy();
    for id in [1, 3, 5] {
        run.inputs(id..id + 2).outputs(&[id + 1]);
    }
    run.fault("kill", "n1").inputs(7..9).outputs(&[8]).heal().offsets(9, "app2");
    assert_eq!(run.causes(), ["missing-output.unexplained".to_owned()].into());
}

#[test]
fn gap_after_the_new_consumer_has_delivered_is_no_offset_reset() {
    let mut run = started();
    run.fault("kill", "app1").heal().inputs(0..3).outputs(&[0, 2]).wait_ms(6_000);
    assert_eq!(run.offsets(3, "app1").finish(), "missing-output.unexplained");
}

#[test]
fn run_is_unknown_if_its_faults_met_an_idle_application_or_missed_their_aims() {
    for (kills, expected) in [(3, "valid"), (4, "unknown")] {
        let mut run = started();
        run.inputs(0..1);
        for _ in 0..kills {
            run.fault("kill", "app1").heal();
        }
        assert_eq!(run.outputs(&[0]).finish(), expected);
    }
    let aims = ["rolling-deploy", "writes-held", "zombie-instance"];
    for (count, expected) in [(2, "valid"), (3, "unknown")] {
        let mut run = lossy();
        run.application("steered", json!({ "aims": aims[..count] })).fault("stop", "app1").heal();
        assert_eq!(run.finish(), expected);
    }
}

#[test]
fn lost_tail_of_an_input_is_in_the_ledger_of_the_run() {
    let mut run = lossy();
    run.inputs(1..3).outputs(&[1, 2]).inputs.truncate(1);
    assert_eq!(run.finish(), "cluster.lost-input");
    let durability = judge(&run.history(), &checkers::Options::default()).durability.unwrap();
    assert_eq!((durability.acknowledged, durability.lost), (4, 2));
}

#[test]
fn output_that_is_read_above_the_high_watermark_violates_visibility() {
    for (high_watermark, expected) in [(1, Validity::False), (2, Validity::True)] {
        let probe = |run: &mut Fixture, high_watermark: i64| {
            run.wait_ms(1).leader(1, 0, 2, &[1]).with("key", json!("out-0"));
            run.with("high_watermark", json!(high_watermark));
        };
        let mut run = lossy();
        let topic = json!({ "replicas": 1, "min_isr": 1, "unclean": false });
        run.observe("promise", json!({ "topics": { "out": topic } }));
        // Without the replicas, an unprobed broker could have deposed the leader.
        let assignment = json!({
            "partition": "out-0", "leader": "n1", "leader_epoch": 0,
            "replicas": ["n1"], "isr": ["n1"], "fenced": [],
        });
        probe(run.observe("assignment", assignment), 1);
        probe(run.inputs(1..2).outputs(&[1]), high_watermark);
        let verdict =
            judge(&run.idle().read_application().history(), &checkers::Options::default());
        assert_eq!(verdict.visibility.unwrap().valid, expected);
    }
}

#[test]
fn no_change_to_an_observed_offset_or_id_is_valid() {
    let mut run = lossy();
    assert_eq!(run.inputs(1..4).outputs(&[1, 2, 1, 3]).offsets(4, "app1").finish(), "valid");
    let events: Vec<Value> = run.text().lines().map(|it| it.parse().unwrap()).collect();
    let fields = (0..5).flat_map(|row| [0, 1].map(|field| format!("records/{row}/{field}")));
    let mut mutants = 0;
    for field in fields.chain(["result/ok".to_owned()]) {
        for (index, number) in (0..events.len()).flat_map(|index| (0..7).map(move |it| (index, it)))
        {
            let mut changed = events.clone();
            let Some(value) = changed[index].pointer_mut(&format!("/value/{field}")) else {
                continue;
            };
            *value = if value.is_string() { json!(number.to_string()) } else { json!(number) };
            let text: String = changed.iter().map(|event| event.to_string() + "\n").collect();
            let valid =
                judge(&History::read(text.as_bytes()).unwrap(), &checkers::Options::default())
                    .valid;
            assert_eq!(valid == Validity::True, changed == events, "{}", changed[index]);
            mutants += 1;
        }
    }
    assert_eq!(mutants, 32 * 7);
}
