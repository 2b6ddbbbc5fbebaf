use diagnosis::facts::{Fact, Statement};
use rig::plan::options::resolve::resolve;
use serde_json::{Value, json};

use super::super::fixtures::{fault, history, patch, probe};
use super::*;

/// Records a step that succeeds after `took_ms`.
fn step(time_ms: u64, took_ms: u64, text: &str) -> Vec<Value> {
    let fields = format!(r#""number":{time_ms},"step":"{text}""#);
    vec![
        fault(time_ms, "step", &format!(r#"{fields},"phase":"begun""#)),
        fault(
            time_ms + took_ms,
            "step",
            &format!(r#"{fields},"phase":"done","result":"satisfied""#),
        ),
    ]
}

fn injected(time_ms: u64, name: &str, targets: &str) -> Value {
    fault(
        time_ms,
        name,
        &format!(r#""id":{time_ms},"phase":"done","outcome":"installed",{targets}"#),
    )
}

fn healed(time_ms: u64, id: u64) -> Value {
    fault(time_ms, "heal", &format!(r#""id":{id},"phase":"done","outcome":"healed""#))
}

/// Records the step that holds the Fetch responses of `leader` to n1.
fn hold(time_ms: u64, leader: &str) -> Vec<Value> {
    let rule = json!({"action": "hold", "side": "responses", "api": "Fetch", "from": [leader], "to": ["n1"]});
    let text = format!("try hold responses Fetch from {leader} to n1 as {time_ms}");
    [step(time_ms, 0, &text), vec![injected(time_ms, "intercept", &format!(r#""rule":{rule}"#))]]
        .concat()
}

/// Returns the first tier for a run that ends with the election of n1 in place of n2.
fn first_starts(replicas: &[u32], mut events: Vec<Value>) -> Vec<Scenario> {
    events.extend([probe(1, 2, true, replicas), probe(9_000, 1, true, &[1])]);
    events.sort_by_key(|it| it["time"].as_u64());
    let (history, elected) = (&history(events.clone()), events.len() as u64 - 1);
    let statement = Statement::Elected { leader: None, epoch: 1, start: 0, truncated_by: None };
    let diagnosis = Diagnosis {
        cause: Cause::ElectionOutsideIsr.id().to_owned(),
        partition: Some("t-0".to_owned()),
        old_leader: Some("n2".to_owned()),
        new_leader: Some("n1".to_owned()),
        facts: vec![Fact { statement, events: vec![elected] }],
        events: vec![0, elected],
        ..Diagnosis::default()
    };
    let (plan, verdict) = (&resolve(&[&patch("--controllers 1")]).unwrap(), &Verdict::default());
    Recording { plan, history, verdict, diagnoses: &[&diagnosis] }.starts().remove(0)
}

fn first_tier(events: Vec<Value>) -> Vec<Vec<String>> {
    let tier = first_starts(&[2, 1, 3], events);
    assert!(tier.iter().all(|it| it.topic.partitions == 1 && it.load.workloads.is_empty()));
    tier.iter().map(|it| it.steps.lines().skip(2).map(str::to_owned).collect()).collect()
}

#[test]
fn slice_has_the_faults_on_its_partition_and_decides_the_election() {
    let events = [
        step(10, 0, "aim fenced-follower"),
        step(20, 0, "try kill n3"),
        step(30, 0, "heal"),
        step(100, 0, "aim deposed-leader"),
        hold(200, "n2"),
        // n3 leads only other partitions.
        hold(300, "n3"),
        step(310, 90, "try await responses Fetch from n3 to n1 intercepted"),
        step(400, 300, "try await isr of other-1 lacks n1"),
        step(800, 0, "try kill n2 as 7"),
        step(810, 900, "then try await n2 is fenced"),
        step(2_000, 0, "try pause n1 as 8"),
        step(2_100, 800, "probe"),
        step(3_000, 0, "heal"),
    ];
    let expected = [
        "try hold responses Fetch from n1 to n2",
        "sleep 400ms",
        "try kill n1",
        "then try await n1 is fenced",
        "try pause n2 as 1",
        "sleep 200ms",
        "try heal 1",
        "try await leader of t-0 is not n1 within 8s",
        "heal",
    ];
    assert_eq!(first_tier(events.concat()), [expected]);
}

#[test]
fn race_with_a_timed_crash_gets_a_late_fetch() {
    let kill = injected(5_000, "kill", r#""nodes":["n2"]"#);
    let found = first_tier(vec![injected(10, "pause", r#""nodes":["n3"]"#), healed(900, 10), kill]);
    let plain = ["try kill n1", "try await leader of t-0 is not n1 within 8s", "heal"];
    let late = ["try hold responses Fetch from n1 to n2", "sleep 400ms"];
    assert_eq!(found, [[&late[..], &plain].concat(), plain.into()]);
}

#[test]
fn slice_has_as_many_replicas_as_its_partition_had() {
    let kill = injected(5_000, "kill", r#""nodes":["n2"]"#);
    let start = first_starts(&[2, 1], vec![kill]).remove(0);
    assert_eq!(start.topic.replication_factor, Some(2));
    assert!(start.steps.contains("try kill n1"), "{}", start.steps);
}

#[test]
fn long_pause_becomes_a_wait_for_the_change_during_it() {
    let [pause, kill] = [(10, "pause", "n1"), (7_000, "kill", "n2")]
        .map(|(time_ms, name, node)| injected(time_ms, name, &format!(r#""nodes":["{node}"]"#)));
    let found = first_tier(vec![pause.clone(), probe(4_000, 2, true, &[2, 3]), kill.clone()]);
    assert_eq!(
        found[0][1..4],
        ["try await isr of t-0 lacks n2 within 15s", "sleep 400ms", "try kill n1"]
    );
    assert_eq!(first_tier(vec![pause, kill])[0][1..3], ["sleep 7s", "try kill n1"]);
}

#[test]
fn variations_of_every_lane_of_the_mix_are_valid_and_start_with_one_partition() {
    let slice = "try kill n1\nthen try await n1 is fenced\nheal".parse::<Program>().unwrap().steps;
    for lane in workloads::mix_lanes(1, 60_000) {
        let all = [lane.clone()];
        for (steps, lane) in
            [without_faults(&all), around(&all, &slice), with_faults(&lane, &slice)]
        {
            let created = json!(lane[0].phases[0][0]);
            assert_eq!(created["replicas"].as_array().map(Vec::len), Some(1), "{created}");
            let steps = Program { steps }.to_string();
            assert_eq!(Scenario { steps, lane, ..Scenario::default() }.validate(), Ok(()));
        }
    }
}

#[test]
fn missed_deadline_of_a_lane_may_be_shown_by_any_traffic() {
    let searched = |anomaly: &str| {
        let signature = "lane.rule".to_owned();
        let lane = FailedLane { topic: "t".to_owned(), partition: None, signature };
        let main =
            Diagnosis { anomaly: anomaly.to_owned(), lane: Some(lane), ..Diagnosis::default() };
        let (plan, history) =
            (&resolve(&[&patch("--controllers 1")]).unwrap(), &history(Vec::new()));
        let target = Target {
            anomalies: vec![anomaly.to_owned()],
            defects: vec![DefectId::parse("lane.rule")],
        };
        Recording { plan, history, verdict: &Verdict::default(), diagnoses: &[&main] }
            .searched(&target)
            .defects
    };
    assert!(searched("stuck-replica").is_empty());
    assert_eq!(searched("G1a"), ["lane.rule"]);
}

#[test]
fn pending_shrink_replaces_the_wait_for_its_result() {
    let steps = |text: &str| text.parse::<Program>().unwrap().steps;
    let leader = Selector::Node(NodeName::new(1));
    let expected = "try hold requests AlterPartition from n1 to controllers\npause n2\n\
                    try await requests AlterPartition from n1 to controllers intercepted\n\
                    sleep 1s\nkill n1";
    let recorded = steps("pause n2\nawait isr of t-0 lacks n2\nkill n1");
    assert_eq!(with_pending_shrink(&recorded, &leader), Some(steps(expected)));
    assert_eq!(with_pending_shrink(&steps("pause n2\nkill n1"), &leader), None);
}
