use std::time::Duration;

use history::Event;
use nemesis::{Program, parse_steps};
use rig::plan::nodes::system::SystemKind;
use rig::process::exit::Exit;
use rig::scenario::{Expectation, find};
use serde_json::{Value as Json, json};

use super::align::align;
use super::cell::{AlignedStep, Cell, Field, Status};
use super::compared::Compared;
use super::deliberate::{Deliberate, Runs};
use super::outcome::Outcome;
use super::report::Report;
use super::rerun::{Rerun, decide};
use super::settling::{MIN_TIMER, timer_of};
use super::timeline::Timeline;
use super::violation::Violation;

/// Has checkpoints after the steps 2, 4 and 6.
const STEPS: &str = "let L = leader of t-0
let F,G = followers of t-0
kill L
await leader of t-0 is not L
attempt 1 to t-0 within 1s
sleep 20s";

/// A run in which F takes over. Each state is `LEADER ISR HW [ERROR [BROKER_ERROR...]]` in one step.
const FAILOVER: [&str; 6] = ["1 123 5", "1 123 5", "1 123 5", "2 23 5", "2 23 6", "2 23 6"];

const MS: u64 = 1_000_000;

/// Builds a run of `steps` in which each step takes 1 s, except that a sleep takes its time.
fn timeline_of(steps: &str, states: &[&str]) -> Timeline {
    let steps = parse_steps(steps).unwrap();
    let nodes = |ids: &str| ids.chars().map(|id| format!("n{id}")).collect::<Vec<_>>();
    let (mut events, mut leaders, mut now) = (Vec::<(u64, &str, Json)>::new(), Vec::new(), 0);
    for ((number, state), step) in (1..).zip(states).zip(&steps) {
        let words: Vec<&str> = state.split(' ').collect();
        let leader = &nodes(words[0])[0];
        leaders.push(words[0]);
        leaders.dedup();
        let sample = |time: u64, node: &str, epoch: usize, checkpoint: &Json| {
            let state = json!({
                "leader": node, "leader_epoch": epoch, "isr": nodes(words[1]),
                "high_watermark": words[2].parse::<i64>().unwrap(), "log_end": 9,
            });
            let value = json!({
                "node": node, "requested_ns": time, "brokers": [], "partitions": { "t-0": state },
                "checkpoint": checkpoint,
            });
            (time, "broker-state", value)
        };
        for _ in 0..5 * step.fixed_duration().as_secs().max(1) {
            now += 200 * MS;
            events.push(sample(now - MS, leader, leaders.len(), &Json::Null));
        }
        let found = match number {
            1 => json!([leader]),
            2 => json!(nodes(&words[1].replace(words[0], ""))),
            _ => json!({ "refused": words.get(3), "broker_errors": words.get(4..) }),
        };
        events.push((now, "step", json!({ "number": number, "phase": "done", "found": found })));
        if steps.get(number).is_none_or(nemesis::Step::acts) {
            let mark = json!({ "after_step": number });
            events.push(sample(now + MS, leader, leaders.len(), &mark));
            // n9 is a deposed leader that never learns of a newer epoch.
            events.push(sample(now + 2 * MS, "n9", 0, &mark));
        }
    }
    let lines = events.iter().enumerate().map(|(index, (time, f, value))| {
        let process = if *f == "step" { "nemesis" } else { "observer" };
        let event = json!({
            "index": index, "time": time, "process": process, "type": "info", "f": f, "value": value,
        });
        event.to_string()
    });
    let events = Event::read_all(lines.collect::<Vec<_>>().join("\n").as_bytes()).unwrap();
    Timeline::new(&steps, &events).unwrap()
}

/// Builds a run that starts like [`FAILOVER`], and ends with the states `tail`.
fn timeline(steps: &str, tail: &[&str]) -> Timeline {
    timeline_of(steps, &[&FAILOVER[..6 - tail.len()], tail].concat())
}

fn aligned(steps: &str, runs: [&Timeline; 2]) -> Vec<AlignedStep> {
    align(&parse_steps(steps).unwrap(), runs, MIN_TIMER)
}

/// Lists the cells that are neither the same nor unobserved, as `STEP FIELD STATUS`.
fn unequal(steps: &[AlignedStep]) -> Vec<String> {
    let cells = steps.iter().flat_map(|step| step.cells.iter().map(|cell| (step.number, cell)));
    let cells = cells.filter(|(_, it)| !matches!(it.status, Status::Same | Status::Unobserved));
    cells.map(|(number, it)| format!("{number} {:?} {:?}", it.field, it.status)).collect()
}

/// Compares two runs of `steps` that end with these states, in both orders.
fn compare(steps: &str, one: &[&str], other: &[&str]) -> Vec<String> {
    let (one, other) = (timeline(steps, one), timeline(steps, other));
    let [forward, backward] =
        [[&one, &other], [&other, &one]].map(|it| unequal(&aligned(steps, it)));
    assert_eq!(forward, backward);
    forward
}

fn differences(tail: &[&str]) -> Vec<String> {
    compare(STEPS, &[], tail)
}

/// [`STEPS`] with a last step that acts at once.
fn hurried() -> String {
    STEPS.replace("sleep 20s", "kill F")
}

fn report(steps: Vec<AlignedStep>, deliberate: &Deliberate) -> Report {
    let mut compared = Compared {
        scenario: "<x>".to_owned(),
        systems: ["highwater@./<x>", "kafka"].map(str::to_owned),
        runs: [None, None],
        outcome: Outcome::Unsupported,
        problems: Vec::new(),
        warnings: Vec::new(),
        differences: Vec::new(),
        undecided: Vec::new(),
        reruns: Vec::new(),
        steps,
        violations: Vec::new(),
    };
    let systems = [["highwater@./<x>", "highwater"], ["kafka"; 2]];
    let runs = Runs { scenario: "<x>", systems, differ_as_expected: false };
    compared.conclude(|cell| deliberate.reason(&runs, cell));
    Report { scenarios: vec![compared], builds: Vec::new(), responses: Vec::new() }
}

fn built_in() -> Deliberate {
    Deliberate::load(&[]).unwrap()
}

#[test]
fn placement_is_not_a_difference() {
    assert!(
        differences(&["3 123 5", "3 123 5", "3 123 5", "1 12 5", "1 12 6", "1 12 6"]).is_empty()
    );
}

#[test]
fn another_leader_differs_only_if_it_was_not_an_equal_choice() {
    assert!(differences(&["3 23 5", "3 23 6", "3 23 6"]).is_empty());
    assert_eq!(differences(&["1 12 5", "3 3 5", "3 3 6", "3 3 6"])[0], "4 Leader Different");
    assert_eq!(differences(&["1 123 5", "1 123 6", "1 123 6"])[0], "4 Leader Different");
}

#[test]
fn old_leader_is_an_equal_choice_only_if_it_was_elected_again() {
    let is_different = |epoch| {
        let mut old = timeline(STEPS, &["1 123 5"; 6]);
        for it in old.partitions.get_mut("t-0").unwrap() {
            it.state.leader_epoch = if it.requested_ns > 3_000 * MS { epoch } else { 1 };
        }
        !unequal(&aligned(STEPS, [&old, &timeline(STEPS, &["2 123 5"; 3])])).is_empty()
    };
    assert_eq!([1, 2, 3].map(is_different), [true, true, false]);
}

#[test]
fn value_without_time_to_settle_is_undecided_and_prevents_same() {
    let steps = hurried();
    let runs = [["2 23 6", "3 3 6"], ["2 23 5", "3 3 6"]].map(|tail| timeline(&steps, &tail));
    let report = report(aligned(&steps, runs.each_ref()), &built_in());
    assert_eq!((report.scenarios[0].outcome, report.exit()), (Outcome::Undecided, Exit::Unknown));
    let text = report.text();
    assert!(text.contains("undecided: step 5") && text.contains("1 undecided"), "{text}");
}

#[test]
fn lagging_state_differs_only_if_it_never_catches_up() {
    assert!(differences(&["2 23 5", "2 23 6"]).is_empty());
    assert_eq!(differences(&["2 23 5", "2 23 5"]), ["6 HighWatermark Different"]);
    assert_eq!(
        differences(&["2 123 5", "2 123 6", "2 123 6"]),
        ["4 Isr Different", "6 Isr Different"]
    );
}

#[test]
fn high_watermark_that_settles_early_differs_although_the_runs_meet_later() {
    let steps = STEPS.replace("attempt 1 to t-0 within 1s", "sleep 3s");
    let found = compare(&steps, &["2 23 5", "2 2 6"], &["2 23 6", "2 2 6"]);
    assert_eq!(found, ["6 HighWatermark Different"]);
    assert!(
        compare(&steps.replace("3s", "1s"), &["2 23 5", "2 2 6"], &["2 23 6", "2 2 6"]).is_empty()
    );
}

#[test]
fn isr_settles_only_after_the_brokers_timers() {
    let configs = |lag| json!({ "n1": { "replica.lag.time.max.ms": lag, "broker.session.timeout.ms": "4000" } });
    assert_eq!(timer_of(&configs("3000")), MIN_TIMER);
    let runs = ["2 23 6", "2 2 6"].map(|last| timeline(STEPS, &[last]));
    let found = align(&parse_steps(STEPS).unwrap(), runs.each_ref(), timer_of(&configs("30000")));
    assert_eq!(unequal(&found), ["6 Isr Undecided"]);
}

#[test]
fn sample_from_before_a_checkpoint_is_not_its_state() {
    let mut silent = timeline(STEPS, &[]);
    let start_ns = silent.checkpoints[&5].start_ns;
    silent.partitions.get_mut("t-0").unwrap().retain(|it| it.requested_ns < start_ns);
    assert_eq!(unequal(&aligned(STEPS, [&timeline(STEPS, &[]), &silent]))[0], "6 Leader Undecided");
    assert_eq!(aligned(STEPS, [&silent, &silent])[5].cells[1].status, Status::Unobserved);
}

#[test]
fn equal_value_that_is_still_changing_is_undecided() {
    let mut changing = timeline(STEPS, &["2 23 5"]);
    changing.partitions.get_mut("t-0").unwrap().last_mut().unwrap().state.high_watermark = Some(6);
    changing.checkpoints.get_mut(&5).unwrap().is_overdue = true;
    let found = unequal(&aligned(STEPS, [&timeline(STEPS, &[]), &changing]));
    assert_eq!(found, ["6 HighWatermark Undecided"]);
}

#[test]
fn last_stable_offset_differs_only_if_it_never_catches_up() {
    let with_stable = |from_ms: u64| {
        let mut run = timeline(STEPS, &[]);
        for it in run.partitions.get_mut("t-0").unwrap() {
            it.state.last_stable = Some(if it.requested_ns > from_ms * MS { 6 } else { 5 });
        }
        run
    };
    let found = |from_ms| unequal(&aligned(STEPS, [&with_stable(5_000), &with_stable(from_ms)]));
    assert!(found(9_000).is_empty());
    assert_eq!(found(99_000), ["6 LastStableOffset Different"]);
}

#[test]
fn error_code_differs_and_a_short_timeout_is_undecided() {
    assert_eq!(differences(&["2 23 6 not-enough-replicas", "2 23 6"]), ["5 Result Different"]);
    let late = ["2 23 6 message-timed-out", "2 23 6"];
    assert_eq!(differences(&late), ["5 Result Undecided"]);
    assert_eq!(compare(&STEPS.replace("1s", "9s"), &[], &late), ["5 Result Different"]);
}

#[test]
fn acknowledgement_differs_from_a_short_timeout_if_a_violation_occurred_during_its_step() {
    let runs = [timeline(STEPS, &["2 23 6 message-timed-out", "2 23 6"]), timeline(STEPS, &[])];
    for (side, time_ms, expected) in [
        (1, 4_500, "Different"),
        (1, 3_500, "Undecided"),
        (1, 5_500, "Undecided"),
        (0, 4_500, "Undecided"),
    ] {
        let mut steps = aligned(STEPS, runs.each_ref());
        violation(side, time_ms).decide(&runs[side], &mut steps);
        assert_eq!(unequal(&steps), [format!("5 Result {expected}")], "{side} {time_ms}");
    }
}

fn violation(side: usize, time_ms: u64) -> Violation {
    let (anomaly, summary) = ("truncation-below-hw".to_owned(), "n1 logged <x>.".to_owned());
    Violation { side, anomaly, summary, times_ns: vec![time_ms * MS] }
}

#[test]
fn page_says_what_is_wrong_before_the_details() {
    let runs = [timeline(STEPS, &[]), timeline(STEPS, &["2 23 5"])];
    let mut report = report(aligned(STEPS, runs.each_ref()), &built_in());
    let top = |report: &Report| {
        super::page(report, "".as_ref()).split("<details").next().unwrap().to_owned()
    };
    assert!(top(&report).contains("first differ at step 6 (sleep 20s): high watermark of t-0"));
    report.scenarios[0].violations.push(violation(1, 0));
    let expected = "Only on kafka, a replica truncated committed records \
                    (<code>truncation-below-hw</code>). n1 logged &lt;x&gt;.";
    assert!(top(&report).contains(expected), "{}", top(&report));
}

#[test]
fn retried_error_code_is_compared_although_both_sends_time_out() {
    let found = |limit: &str, codes: &str| {
        let [one, other] =
            ["NOT_ENOUGH_REPLICAS", codes].map(|it| format!("2 23 5 timed-out {it}"));
        compare(&STEPS.replace("1s", limit), &[&one, "2 23 5"], &[&other, "2 23 6"])
    };
    assert!(found("1s", "REQUEST_TIMED_OUT NOT_ENOUGH_REPLICAS").is_empty());
    assert_eq!(found("1s", "REQUEST_TIMED_OUT"), ["5 Result Undecided"]);
    assert_eq!(found("11s", "REQUEST_TIMED_OUT"), ["5 Result Different"]);
}

#[test]
fn rerun_decides_only_values_that_were_on_their_way() {
    for (first, settled, expected) in [
        (["2 23 6", "2 23 5"], ["2 23 6", "2 23 6"], "5 HighWatermark Timing"),
        (["2 23 6", "2 23 5"], ["2 23 6", "2 23 5"], "5 HighWatermark Different"),
        (["2 23 6", "2 23 5"], ["2 23 5", "2 23 5"], "5 HighWatermark Undecided"),
        (["2 23 6", "2 123 6"], ["2 123 6", "2 123 6"], "5 Isr Timing"),
        (["2 23 6", "2 2 6"], ["2 23 6", "2 23 6"], "5 Isr Undecided"),
        (["2 23 6", "2 23 6 timed-out"], ["2 23 6", "2 23 6"], "5 Result Timing"),
        (["2 23 6", "2 23 6 timed-out X"], ["2 23 6", "2 23 6"], "5 Result Undecided"),
    ] {
        let runs = first.map(|state| timeline(&hurried(), &[state, "3 3 6"]));
        let mut steps = aligned(&hurried(), runs.each_ref());
        // The sleep stands for the wait at the end of a rerun.
        let reruns = settled.map(|state| timeline(STEPS, &[state; 2]));
        let mut rerun = aligned(STEPS, reruns.each_ref());
        rerun[5].cells[0] = rerun[4].cells[0].clone();
        decide(&mut steps[4], &rerun[5]);
        assert_eq!(unequal(&steps), [expected], "{first:?} {settled:?}");
    }
}

#[test]
fn rerun_ends_at_its_step_or_stage_and_gives_an_undecided_send_more_time() {
    let text = "kill n1\ntrack\nattempt 1 to t-0 within 1s\ntrack\nkill n2\njoin\nkill n3";
    let rerun = |number, status| {
        let cells = vec![Cell { status, ..different(Field::Result, ["ok", "timed out"]) }];
        let step = AlignedStep { number, text: String::new(), end_ms: [None; 2], cells };
        let [_, long] = Rerun::ladder(&parse_steps(text).unwrap(), &step, Duration::from_secs(7));
        Program { steps: long.steps }.to_string()
    };
    assert_eq!(rerun(1, Status::Same), "kill n1");
    assert!(rerun(3, Status::Undecided).ends_with("within 9s\ntrack\nkill n2"));
    assert!(rerun(6, Status::Same).ends_with("kill n2\njoin"));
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
fn deliberate_differences_name_existing_scenarios_and_match_exact_values() {
    let deliberate = built_in();
    let scenarios = find(&["all".to_owned()]).unwrap();
    for case in deliberate.difference.iter().flat_map(|entry| &entry.cases) {
        assert!(scenarios.iter().any(|it| it.name == case.scenario), "{}", case.scenario);
        assert_eq!(case.values.is_empty(), case.field == Field::Verdict, "{}", case.scenario);
    }
    let is_documented = |systems: [&str; 2], values: [&str; 2]| {
        let systems = systems.map(|name| [name; 2]);
        let runs = Runs { scenario: "lookup-after-deletion", systems, differ_as_expected: true };
        deliberate.reason(&runs, &different(Field::Result, values)).is_some()
    };
    assert!(is_documented(["highwater", "kafka"], ["ok", "not satisfied"]));
    assert!(is_documented(["kafka", "highwater"], ["not satisfied", "ok"]));
    assert!(!is_documented(["kafka", "kafka"], ["ok", "not satisfied"]));
    assert!(!is_documented(["highwater", "kafka"], ["ok", "timed out"]));
}

#[test]
fn template_accepts_exactly_its_differences_once_it_has_reasons() {
    let outcome = |last: &str, deliberate: &Deliberate| {
        let runs = [timeline(STEPS, &[]), timeline(STEPS, &[last])];
        report(aligned(STEPS, runs.each_ref()), deliberate)
    };
    let template = outcome("2 23 5", &built_in()).acceptance_template().unwrap();
    assert!(Deliberate::parse(&template).unwrap_err().contains("`reason` is empty"));
    let text = template.replace("reason = \"\"", "reason = 'ours'");
    for text in [text.replace("highwater@./<x>", "highwater"), text] {
        let accepted = Deliberate::parse(&text).unwrap();
        let outcomes =
            ["2 23 5", "2 23 4"].map(|last| outcome(last, &accepted).scenarios[0].outcome);
        assert_eq!(outcomes, [Outcome::Deliberate, Outcome::Different], "{text}");
    }
    let lacking = "[[difference]]\nreason = 'x'\ncases = [{ scenario = 'a', field = 'isr' }]";
    assert!(Deliberate::parse(lacking).unwrap_err().contains("the value of each system"));
}

#[test]
fn only_a_case_of_the_user_that_matches_nothing_is_unused() {
    let case = |scenario| {
        format!("{{ scenario = '{scenario}', field = 'isr', highwater = 'L', kafka = 'F' }}")
    };
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = format!("[[difference]]\nreason = 'x'\ncases = [{}, {}]", case("a"), case("b"));
    std::fs::write(&file, text).unwrap();
    let deliberate = Deliberate::load(&[file.path().to_owned()]).unwrap();
    let systems = [["highwater"; 2], ["kafka"; 2]];
    let runs = Runs { scenario: "a", systems, differ_as_expected: false };
    assert_eq!(deliberate.reason(&runs, &different(Field::Isr, ["L", "F"])), Some("x"));
    assert_eq!(deliberate.unused(), ["ISR of b"]);
}

fn different(field: Field, values: [&str; 2]) -> Cell {
    Cell::new(None, field, values.map(|value| Some(value.to_owned())))
}

#[test]
fn verdicts_differ_deliberately_only_if_both_are_as_a_documented_scenario_expects() {
    let deliberate = built_in();
    for (scenario, anomalies, differ_as_expected, is_documented) in [
        ("rejected-expansion-arrives", "lost-write", true, true),
        ("rejected-expansion-arrives", "lost-write, realtime-order", true, true),
        ("rejected-expansion-arrives", "lost-write", false, false),
        ("calm", "lost-write", true, false),
    ] {
        let runs = Runs { scenario, systems: [["highwater"; 2], ["kafka"; 2]], differ_as_expected };
        let reason = deliberate.reason(&runs, &different(Field::Verdict, ["valid", anomalies]));
        assert_eq!(reason.is_some(), is_documented, "{scenario}: {anomalies}");
    }
}

#[test]
fn scenarios_that_expect_different_verdicts_are_documented() {
    let deliberate = built_in();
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
    let steps = aligned(STEPS, [&timeline(STEPS, &[]), &Timeline::default()]);
    let mut report = report(steps, &built_in());
    report.scenarios[0].outcome = Outcome::Unsupported;
    report.scenarios[0].problems.push("`<x>`".to_owned());
    let page = super::page(&report, "".as_ref());
    assert!(page.contains("F,G,L") && !page.contains("<x>") && !page.contains("n9"), "{page}");
    assert_eq!(report.exit(), Exit::Unknown);
}
