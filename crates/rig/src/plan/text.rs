//! Formats a plan for `--print-plan`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use checkers::counted;
use nemesis::{Action, Injection, Program, Start, Step};

use crate::plan::Plan;

/// Formats the seed, the randomized options and the program.
pub fn plan_text(plan: &Plan) -> String {
    let program = match plan.steps() {
        Some(steps) => {
            let end =
                if plan.completes_cycle() { "every episode has run" } else { "the time limit" };
            format!("  steps (until {end})\n    {}\n", steps.replace('\n', "\n    "))
        }
        None => timetable(&plan.generated_program()),
    };
    format!("{}{}\n{program}", heading(plan), drawn_text(&plan.drawn))
}

fn heading(plan: &Plan) -> String {
    let mut text = format!(
        "{}, {}, {:.0} operations per second for {}{:.0} s, seed {}\n",
        plan.cluster.label(),
        counted(plan.cluster.brokers.into(), "broker"),
        plan.queue.rate_per_s,
        if plan.completes_cycle() { "about " } else { "" },
        plan.expected_ms() as f64 / 1000.0,
        plan.seed
    );
    if !plan.workloads().is_empty() {
        let _ = writeln!(text, "workload {}", plan.workload);
    }
    if !plan.client.is_built_in() {
        let _ = writeln!(text, "client {}", plan.client);
    }
    if let Some(app) = &plan.cluster.app {
        let _ = writeln!(text, "application {}, {} instances", app.file.display(), app.instances);
    }
    text
}

/// Formats the randomized options, one per line. Returns an empty string if there are none.
pub fn drawn_text(drawn: &[String]) -> String {
    let mut text = String::new();
    if !drawn.is_empty() {
        text.push_str("\n  randomized options\n");
    }
    for flag in drawn {
        let _ = writeln!(text, "    {flag}");
    }
    text
}

/// Formats the timed steps of all tracks as one table, in the order of their start.
fn timetable(program: &Program) -> String {
    let mut rows = rows(program);
    if rows.is_empty() {
        return "no faults\n".to_owned();
    }
    rows.sort_by_key(|row| row.start);
    let mut text = "  from       to         fault\n".to_owned();
    for Row { start, end, what } in rows {
        let end = end.map_or_default(seconds);
        let _ = writeln!(text, "  {:<10} {end:<10} {what}", seconds(start));
    }
    text
}

/// A step, and the time of the step that reverts it.
struct Row {
    start: Duration,
    end: Option<Duration>,
    what: String,
}

fn rows(program: &Program) -> Vec<Row> {
    let (mut starts, mut heals) = (BTreeMap::new(), BTreeMap::new());
    for step in &program.steps {
        starts.extend(step.id.zip(step.time()));
        if let (Action::Heal(id), Some(time)) = (&step.action, step.time()) {
            heals.insert(*id, time);
        }
    }
    let row = |(index, step): (usize, &Step)| {
        let start = match step.start {
            Start::With(id) => *starts.get(&id)?,
            _ => step.time()?,
        };
        let end = if step.action == Action::Writes(false) {
            let resume = program.steps[index..].iter().find(|it| it.action == Action::Writes(true));
            resume.and_then(Step::time)
        } else {
            step.id.and_then(|id| heals.get(&id).copied())
        };
        Some(Row { start, end, what: describe(step)? })
    };
    program.steps.iter().enumerate().filter_map(row).collect()
}

/// Returns `None` for a step that only ends another one.
fn describe(step: &Step) -> Option<String> {
    Some(match &step.action {
        Action::Heal(_) | Action::Writes(true) | Action::Load(false) => return None,
        Action::Writes(false) => "pause writes".to_owned(),
        Action::Ensure(upgrade) => upgrade.to_string(),
        Action::Inject(injection) => describe_injection(injection, &step.start),
        action => action.to_string(),
    })
}

fn describe_injection(injection: &Injection, start: &Start) -> String {
    let Injection { fault, shape, target, prefers_logger, .. } = injection;
    let what = match (shape, target) {
        (Some(shape), _) => format!("{fault} {shape}"),
        (None, Some(target)) => format!("{fault} {target}"),
        (None, None) => fault.to_string(),
    };
    let Start::At(_, Some(trigger)) = start else { return what };
    let events = trigger.events.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ");
    let node = if *prefers_logger { "on the node that" } else { "when a node" };
    format!("{what} (or up to {} earlier, {node} logs {events})", seconds(trigger.lead))
}

fn seconds(time: Duration) -> String {
    format!("{:.1} s", time.as_millis() as f64 / 1000.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::options::patch::tests::plan;

    #[test]
    fn printed_plan_shows_every_track_and_trigger() {
        let text = |flags: &str| plan_text(&plan(&format!("--seed 1 {flags}")).unwrap());
        let kills = "--nemesis kill --nemesis-rhythm steady";
        for (base, flag, expected) in [
            ("--nemesis none", "--upgrade-to highwater", " finalize-upgrade\n"),
            (kills, "--nemesis-trigger election", "on the node that logs election)\n"),
            (kills, "--pause-writes", " pause writes\n"),
        ] {
            assert!(text(&format!("{base} {flag}")).contains(expected), "{flag}");
            assert!(!text(base).contains(expected), "{flag}");
        }
        assert!(text("--nemesis none").ends_with("\nno faults\n"));
    }

    #[test]
    fn timetable_merges_tracks_and_pairs_each_step_with_its_end() {
        let program = "track\nat 2s: inject kill zone as 7\nat 3s: heal 7\n\
                       track\nwith 7: writes off\nat 4500ms: writes on\n\
                       track\nat 1s: ensure upgrade n1\ntrack\nat 9s: load off";
        assert_eq!(
            timetable(&program.parse().unwrap()).lines().collect::<Vec<_>>(),
            [
                "  from       to         fault",
                "  1.0 s                 upgrade n1",
                "  2.0 s      3.0 s      kill zone",
                "  2.0 s      4.5 s      pause writes",
            ]
        );
    }
}
