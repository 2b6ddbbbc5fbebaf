use rig::plan::options::resolve::resolve;
use rig::plan::{Expectation, ScenarioPlan};
use serde_json::json;

use super::super::fixtures::{event, fault, history, patch};
use super::*;

/// Builds a history from lines of `TIME_MS NUMBER STEP`. A step ends at once and is satisfied. With `!`
/// it fails, and with `<` it only starts, and ends at a line whose step is `>`. `~` is a step that fails
/// although its fault takes effect.
fn run(lines: &str) -> History {
    let mut events = Vec::new();
    for line in lines.split(';').map(str::trim) {
        let [time, number, text] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let (time, number): (u64, u64) = (time.parse().unwrap(), number.parse().unwrap());
        let step = |phase, result: Option<&str>| {
            let step = text.trim_start_matches(['!', '<', '~']);
            let value = json!({ "number": number, "step": step, "phase": phase, "result": result });
            event(time, "nemesis", "step", &value)
        };
        let result = if text.starts_with(['!', '~']) { "unsatisfied" } else { "satisfied" };
        events.extend((text != ">").then(|| step("begun", None)));
        events.extend(
            text.starts_with('~').then(|| fault(time, "kill", r#""id":9,"phase":"asked""#)),
        );
        events.extend((!text.starts_with('<')).then(|| step("done", Some(result))));
    }
    history(events)
}

fn text(program: &Program) -> String {
    program.to_string().replace('\n', "; ")
}

fn replayed(plan: &Plan, lines: &str, pace: Pace) -> String {
    text(&recorded_steps(plan, &run(lines), &Key::new("t", 0), pace).program)
}

fn scenario(steps: &str) -> Plan {
    let (name, steps) = ("s".to_owned(), steps.replace("; ", "\n"));
    Plan::default()
        .with_scenario(ScenarioPlan { name, steps, expected: Expectation::Valid })
        .unwrap()
}

#[test]
fn steps_do_not_depend_on_the_seed_or_on_the_generator_of_the_plan() {
    let lines = "0 1 load on; 0 2 await progress; 1 12 aim empty-epoch; 1 13 try kill n3 as 4; \
                 2 4 <try await cycle within 9s; 3 14 heal; 4 7 aim empty-epoch; 4 8 try pause n1 as 1; \
                 5 4 >; 5 5 end";
    for flags in ["", "--nemesis-rhythm incidents", "--nemesis kill"] {
        for seed in [1, 2] {
            let plan = resolve(&[&patch(&format!("--seed {seed} {flags}"))]).unwrap();
            let expected = "load on; try kill n3 as 4; heal; try pause n1 as 1";
            assert_eq!(replayed(&plan, lines, Pace::Condition), expected, "{flags}");
        }
    }
}

#[test]
fn fault_without_effect_is_omitted_with_its_heal() {
    let lines = "0 1 load on; 1 2 !try kill n1 as 1; 2 3 !try heal 1; 3 4 ~try kill n2,n3 as 9; \
                 4 5 try heal 9; 5 6 !try pause n2 as 3; 6 7 try resume n2";
    assert_eq!(
        replayed(&Plan::default(), lines, Pace::Condition),
        "load on; try kill n2,n3 as 9; try heal 9; try resume n2"
    );
}

#[test]
fn concurrent_steps_keep_their_times_in_a_track_and_paced_episodes_their_pauses() {
    let lines = "0 1 load on; 0 2 <await progress; 100 2 >; 100 9 try kill n1 as 1; 100 10 <sleep 2s; \
                 1100 6 try kill n2 as 7; 2100 10 >; 2100 11 heal; 4100 7 try heal 7; 5100 12 try kill n3 as 2";
    assert_eq!(
        replayed(&Plan::default(), lines, Pace::Condition),
        "load on; await progress; track; at 1s: try kill n2 as 7; at 4s: try heal 7; \
         track; try kill n1 as 1; sleep 2s; heal; sleep 3s; try kill n3 as 2"
    );
}

#[test]
fn steps_by_time_have_no_waits_and_name_the_failed_expectation_that_they_lack() {
    let lines = "0 1 load on; 0 2 await progress; 1000 3 try kill n1 as 1; 1000 4 <try await n1 is fenced; \
                 3000 4 >; 3000 5 then try kill n2 as 2; 3000 6 !expect isr of t-0 has n3; 3000 7 <sleep 1s; 4000 7 >";
    let by_time = |limit| {
        recorded_steps(&Plan::default(), &run(lines), &Key::new("t", 0), Pace::Time { limit })
    };
    let start = "load on; await progress; at 1s: try kill n1 as 1";
    assert_eq!(
        text(&by_time(None).program),
        format!("{start}; at 3s: try kill n2 as 2; at 4s: load off")
    );
    assert_eq!(Vec::from_iter(by_time(None).unsupported), ["expect isr of t-0 has n3"]);
    assert_eq!(
        text(&by_time(Some(Duration::from_secs(2))).program),
        format!("{start}; at 2s: load off")
    );
}

#[test]
fn scenario_keeps_its_starts_and_tracks_but_no_step_that_never_ran() {
    let plan = scenario(
        "load on; track; at 1s: try kill n1 as 1; then kill n2; at 9s: kill n3; track; at 8s: pause n2; \
         track; with 1: writes off; when n1 is fenced: end",
    );
    let lines = "0 1 load on; 1000 3 !try kill n1 as 1; 1000 9 writes off; 2000 10 end";
    assert_eq!(
        replayed(&plan, lines, Pace::Condition),
        "load on; track; at 1s: writes off; when n1 is fenced: end"
    );
}

#[test]
fn blocks_of_a_scenario_are_replayed_in_the_order_in_which_they_ran() {
    let plan = scenario(
        "load on; aim empty-epoch; kill n1; aim empty-epoch; kill n2; aim empty-epoch; kill n3",
    );
    let lines = "0 1 load on; 1 6 aim empty-epoch; 1 7 kill n3; 2 2 aim empty-epoch; 2 3 kill n1";
    assert_eq!(replayed(&plan, lines, Pace::Condition), "load on; kill n3; kill n1");
}

#[test]
fn events_outrank_a_scenario_that_they_contradict() {
    let replayed =
        replayed(&scenario("load on; kill n1"), "0 1 load on; 1 2 pause n2", Pace::Condition);
    assert_eq!(replayed, "load on; pause n2");
}

#[test]
fn suspected_episodes_end_with_the_one_of_the_event() {
    let steps = "load on; await progress; aim empty-epoch; kill n1; aim empty-epoch; \
                 kill n2; kill n3; then sleep 1s; heal; aim empty-epoch; kill n4";
    let lines = (1..).zip(steps.split("; ")).map(|(number, step)| format!("0 {number} {step}"));
    let history = run(&lines.collect::<Vec<_>>().join(";"));
    // The evidence is the end of the step with this number.
    let texts = |number: u64| {
        suspected_episodes(&history, &[2 * number - 1]).iter().map(text).collect::<Vec<_>>()
    };
    let head = "kill n2; kill n3; then sleep 1s";
    let expected = [
        format!("load on; {head}"),
        format!("load on; {head}; heal"),
        format!("load on; kill n1; {head}; heal"),
    ];
    assert_eq!(texts(6), expected);
    assert_eq!(texts(4), ["load on; kill n1"]);
    assert!(texts(2).is_empty());
}

#[test]
fn only_an_election_before_the_first_fault_is_omitted() {
    let election = "elect all\nawait leader of t-0 is L";
    let program: Program = format!("let L = n1\n{election}\nkill L\n{election}").parse().unwrap();
    let steps = without_first_election(without_first_election(program.steps));
    assert_eq!(Program { steps }.to_string(), format!("let L = n1\nkill L\n{election}"));
}
