use history::Event;
use nemesis::internal::parse_steps;
use rig::internal::plan::system::SystemKind;
use rig::internal::process::exit::Exit;
use rig::internal::scenario::{Expectation, find};
use serde_json::json;

use super::align::{Cell, Field, Status, align};
use super::deliberate::{Deliberate, Runs};
use super::report::{Compared, Difference, Outcome, Report};
use super::timeline::Timeline;

const STEPS: &str = "let L = leader of t-0
let F,G = followers of t-0
kill L
await leader of t-0 is not L
attempt 1 to t-0 within 1s
sleep 20s";

/// A run in which F takes over. Each state is `LEADER ISR HW [ERROR]` after one step.
const FAILOVER: [&str; 6] = ["1 123 5", "1 123 5", "1 123 5", "2 23 5", "2 23 6", "2 23 6"];

fn timeline(states: [&str; 6]) -> Timeline {
    let nodes = |ids: &str| ids.chars().map(|id| format!("n{id}")).collect::<Vec<_>>();
    let (mut lines, mut leaders) = (Vec::new(), Vec::new());
    for ((number, state), seconds) in (1..).zip(states).zip([1_u64, 2, 3, 6, 7, 27]) {
        let words: Vec<&str> = state.split(' ').collect();
        let leader = &nodes(words[0])[0];
        leaders.push(words[0]);
        leaders.dedup();
        let epoch = leaders.len();
        let found = match number {
            1 => json!([leader]),
            2 => json!(nodes(&words[1].replace(words[0], ""))),
            _ => json!({ "refused": &words[3..] }),
        };
        let time = seconds * 1_000_000_000;
        let sample = |time: u64, node: &str, epoch: usize| {
            let state = json!({
                "leader": node, "leader_epoch": epoch, "isr": nodes(words[1]),
                "high_watermark": words[2].parse::<i64>().unwrap(),
            });
            let partitions = json!({ "t-0": state });
            let value = json!({ "node": node, "requested_ns": time, "brokers": [], "partitions": partitions });
            (time, "broker-state", value)
        };
        let step = (time, "step", json!({ "number": number, "phase": "done", "found": found }));
        // n9 is a deposed leader that never learns of a newer epoch.
        let stale = sample(time + 1, "n9", 0);
        for (time, f, value) in
            [sample(time - 2, leader, epoch), step, stale, sample(time + 2, leader, epoch)]
        {
            let process = if f == "step" { "nemesis" } else { "observer" };
            let event = json!({
                "index": lines.len(), "time": time, "process": process, "type": "info", "f": f,
                "value": value,
            });
            lines.push(event.to_string());
        }
    }
    let events = Event::read_all(lines.join("\n").as_bytes()).unwrap();
    Timeline::new(&parse_steps(STEPS).unwrap(), &events).unwrap()
}

/// Compares [`FAILOVER`] with a run that ends with the states `tail`, in both orders.
fn differences(tail: &[&str]) -> Vec<(Field, Vec<usize>)> {
    let mut states = FAILOVER;
    states[6 - tail.len()..].copy_from_slice(tail);
    let (one, other) = (timeline(FAILOVER), timeline(states));
    let [forward, backward] = [[&one, &other], [&other, &one]].map(|runs| {
        let found = Difference::find_all(&align(&parse_steps(STEPS).unwrap(), runs));
        found.into_iter().map(|it| (it.cell.field, it.steps)).collect::<Vec<_>>()
    });
    assert_eq!(forward, backward);
    forward
}

#[test]
fn placement_is_not_a_difference() {
    assert_eq!(differences(&["3 123 5", "3 123 5", "3 123 5", "1 12 5", "1 12 6", "1 12 6"]), []);
}

#[test]
fn another_leader_differs_only_if_it_was_not_an_equal_choice() {
    assert_eq!(differences(&["3 23 5", "3 23 6", "3 23 6"]), []);
    assert_eq!(differences(&["1 12 5", "3 3 5", "3 3 6", "3 3 6"])[0].0, Field::Leader);
    assert_eq!(differences(&["1 123 5", "1 123 6", "1 123 6"])[0].0, Field::Leader);
}

#[test]
fn old_leader_is_an_equal_choice_only_if_it_was_elected_again() {
    let is_different = |epoch| {
        let mut old = timeline(["1 123 5"; 6]);
        for it in &mut old.partitions.get_mut("t-0").unwrap()[6..] {
            it.state.leader_epoch = epoch;
        }
        let new = timeline(["1 123 5", "1 123 5", "1 123 5", "2 123 5", "2 123 5", "2 123 5"]);
        !Difference::find_all(&align(&parse_steps(STEPS).unwrap(), [&old, &new])).is_empty()
    };
    assert_eq!([1, 2, 3].map(is_different), [true, true, false]);
}

#[test]
fn lagging_state_differs_only_if_it_never_catches_up() {
    assert_eq!(differences(&["2 23 5", "2 23 5", "2 23 6", "2 23 6"]), []);
    assert_eq!(differences(&["2 23 5", "2 23 6"]), []);
    assert_eq!(differences(&["2 23 5", "2 23 5"]), [(Field::HighWatermark, vec![5, 6])]);
    assert_eq!(differences(&["1 123 5", "1 123 6", "1 123 6"])[0].1, [4, 5, 6]);
}

#[test]
fn high_watermark_may_lag_after_an_election_that_took_long() {
    assert_eq!(differences(&["2 23 4", "2 23 5", "2 23 6"]), []);
}

#[test]
fn offset_may_pass_the_other_run_between_samples_if_they_then_meet() {
    let steps = parse_steps(&"send 2 to t-0\n".repeat(6)).unwrap();
    let run = |offsets: [i64; 6]| {
        let states = offsets.map(|offset| format!("1 123 {offset}"));
        timeline(states.each_ref().map(String::as_str))
    };
    let is_different = |offsets| {
        let aligned = align(&steps, [&run([0, 2, 4, 4, 4, 4]), &run(offsets)]);
        aligned[1].cells.iter().any(|it| it.status == Status::Different)
    };
    assert!(!is_different([0, 1, 4, 4, 4, 4]));
    assert!(is_different([0, 1, 3, 3, 3, 3]));
}

#[test]
fn run_may_catch_up_after_an_action_that_follows_several_waits() {
    let wait = "await isr of t-0 has n2\n";
    let steps = parse_steps(&format!("kill n1\n{wait}{wait}start n1\n{wait}{wait}")).unwrap();
    let differences = |last| {
        let slow = timeline(["1 123 5", "2 2 5", "2 2 5", "2 2 5", last, last]);
        let fast = timeline(["1 123 5", "2 23 5", "2 23 5", "2 23 5", "2 23 5", "2 23 5"]);
        Difference::find_all(&align(&steps, [&slow, &fast])).len()
    };
    assert_eq!([differences("2 23 5"), differences("2 2 5")], [0, 1]);
}

#[test]
fn sample_from_before_the_last_action_is_not_the_state_after_it() {
    let mut silent = timeline(FAILOVER);
    silent.partitions.get_mut("t-0").unwrap().retain(|it| it.received_ns < 2_000_000_000);
    silent.steps[2].end_ns = 2_100_000_000;
    let aligned = align(&parse_steps(STEPS).unwrap(), [&timeline(FAILOVER), &silent]);
    assert_eq!(
        [1, 2].map(|step| aligned[step].cells[1].status),
        [Status::Same, Status::Unobserved]
    );
}

#[test]
fn concurrent_steps_keep_their_results_and_end_at_their_join() {
    let steps = "sleep 1s\ntrack\nattempt 1 to t-0 within 9s\ntrack\nsleep 1s\njoin\nsleep 1s";
    let done = [(1, 1, 0), (5, 2, 0), (3, 9, 1), (7, 10, 0)].into_iter().enumerate();
    let lines = done.map(|(index, (number, time, unanswered))| {
        let value =
            json!({ "number": number, "phase": "done", "found": { "unanswered": unanswered } });
        let event = json!({
            "index": index, "time": time, "process": "nemesis", "type": "info", "f": "step",
            "value": value,
        });
        format!("{event}\n")
    });
    let events = Event::read_all(lines.collect::<Vec<_>>().concat().as_bytes()).unwrap();
    let played = Timeline::new(&parse_steps(steps).unwrap(), &events).unwrap().steps;
    assert_eq!(played.iter().map(|it| it.end_ns).collect::<Vec<_>>(), [1, 9, 9, 9, 9, 9, 10]);
    assert_eq!(played.iter().position(|it| it.result == "timed out"), Some(2));
}

#[test]
fn changing_value_differs_if_the_runs_never_meet() {
    let mut lossy = timeline(FAILOVER);
    let last = lossy.partitions.get_mut("t-0").unwrap().iter_mut().rev();
    for (observation, offset) in last.zip([1, 0]) {
        observation.state.high_watermark = Some(offset);
    }
    let aligned = align(&parse_steps(STEPS).unwrap(), [&timeline(FAILOVER), &lossy]);
    assert_eq!(Difference::find_all(&aligned)[0].cell.field, Field::HighWatermark);
}

#[test]
fn last_stable_offset_differs_only_if_it_never_catches_up() {
    let with_stable = |offsets: [i64; 6]| {
        let mut run = timeline(FAILOVER);
        for (index, it) in run.partitions.get_mut("t-0").unwrap().iter_mut().enumerate() {
            it.state.last_stable = Some(offsets[index / 2]);
        }
        run
    };
    let fields = |offsets| {
        let runs = [&with_stable([5, 5, 5, 5, 6, 6]), &with_stable(offsets)];
        let found = Difference::find_all(&align(&parse_steps(STEPS).unwrap(), runs));
        found.into_iter().map(|it| it.cell.field).collect::<Vec<_>>()
    };
    assert_eq!(fields([5, 5, 5, 5, 5, 6]), []);
    assert_eq!(fields([5; 6]), [Field::LastStableOffset]);
}

#[test]
fn isr_that_keeps_the_old_leader_differs_from_the_election_on() {
    assert_eq!(differences(&["2 123 5", "2 123 6", "2 123 6"]), [(Field::Isr, vec![4, 5, 6])]);
}

#[test]
fn error_code_differs_but_a_short_timeout_does_not() {
    assert_eq!(differences(&["2 23 6 not-enough-replicas", "2 23 6"]), [(Field::Result, vec![5])]);
    assert_eq!(differences(&["2 23 6 message-timed-out", "2 23 6"]), []);
}

#[test]
fn long_timeout_differs_from_success_but_a_late_retry_does_not() {
    let steps = parse_steps(&STEPS.replace("1s", "9s")).unwrap();
    let [lost, retried] = ["2 23 5", "2 23 6"].map(|last| {
        let mut states = FAILOVER;
        states[4..].copy_from_slice(&["2 23 5 message-timed-out", last]);
        timeline(states)
    });
    assert!(Difference::find_all(&align(&steps, [&lost, &retried])).is_empty());
    let found = Difference::find_all(&align(&steps, [&timeline(FAILOVER), &retried]));
    assert_eq!(found[0].cell.field, Field::Result);
}

#[test]
fn deliberate_differences_name_existing_scenarios_and_match_exact_values() {
    let deliberate = Deliberate::built_in().unwrap();
    let scenarios = find(&["all".to_owned()]).unwrap();
    for case in deliberate.difference.iter().flat_map(|entry| &entry.cases) {
        assert!(scenarios.iter().any(|it| it.name == case.scenario), "{}", case.scenario);
        assert_eq!(case.values.is_empty(), case.field == Field::Verdict, "{}", case.scenario);
    }
    let is_documented = |systems, values: [&str; 2]| {
        let runs = Runs { scenario: "lookup-after-deletion", systems, differ_as_expected: true };
        deliberate.reason(&runs, &different(Field::Result, values)).is_some()
    };
    assert!(is_documented(["highwater", "kafka"], ["ok", "not satisfied"]));
    assert!(is_documented(["kafka", "highwater"], ["not satisfied", "ok"]));
    assert!(!is_documented(["kafka", "kafka"], ["ok", "not satisfied"]));
    assert!(!is_documented(["highwater", "kafka"], ["ok", "timed out"]));
}

fn different(field: Field, values: [&str; 2]) -> Cell {
    let values = values.map(|value| Some(value.to_owned()));
    Cell { partition: None, field, values, status: Status::Different }
}

#[test]
fn verdicts_differ_deliberately_only_if_both_are_as_a_documented_scenario_expects() {
    let deliberate = Deliberate::built_in().unwrap();
    for (scenario, anomalies, differ_as_expected, is_documented) in [
        ("rejected-expansion-arrives", "lost-write", true, true),
        ("rejected-expansion-arrives", "lost-write, realtime-order", true, true),
        ("rejected-expansion-arrives", "lost-write", false, false),
        ("calm", "lost-write", true, false),
    ] {
        let runs = Runs { scenario, systems: ["highwater", "kafka"], differ_as_expected };
        let reason = deliberate.reason(&runs, &different(Field::Verdict, ["valid", anomalies]));
        assert_eq!(reason.is_some(), is_documented, "{scenario}: {anomalies}");
    }
}

#[test]
fn scenarios_that_expect_different_verdicts_are_documented() {
    let deliberate = Deliberate::built_in().unwrap();
    let cases: Vec<_> = deliberate.difference.iter().flat_map(|entry| &entry.cases).collect();
    for scenario in find(&["all".to_owned()]).unwrap() {
        let [ours, kafka] =
            [SystemKind::Highwater, SystemKind::Kafka].map(|it| scenario.expected(it));
        let is_compared =
            ![&ours, &kafka].iter().any(|it| matches!(it, Expectation::Unsupported(_)));
        if is_compared && ours != kafka {
            assert!(cases.iter().any(|it| it.scenario == scenario.name), "{}", scenario.name);
        }
    }
}

#[test]
fn page_escapes_text_and_nothing_compared_is_not_a_success() {
    let run = timeline(FAILOVER);
    let compared = Compared {
        scenario: "<x>".to_owned(),
        systems: ["<x>", "b"].map(str::to_owned),
        runs: [None, None],
        outcome: Outcome::Unsupported,
        problems: vec!["`<x>`".to_owned()],
        warnings: Vec::new(),
        differences: Vec::new(),
        steps: align(&parse_steps(STEPS).unwrap(), [&run, &Timeline::default()]),
    };
    let report = Report { scenarios: vec![compared] };
    let page = super::page(&report);
    assert!(page.contains("F,G,L") && !page.contains("<x>") && !page.contains("n9"), "{page}");
    assert_eq!(report.exit(), Exit::Unknown);
}
