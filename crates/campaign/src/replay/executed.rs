//! Lists the steps that a run executed, with nodes in place of names, and groups them into episodes.

use std::time::Duration;

use history::History;
use history::fault::Moment;
use nemesis::{Action, Step};

use super::aliases::{Aliases, Names, renamed};
use super::faults::timeline;
use super::removal::is_fault;
use super::started::{Started, started_steps};

#[derive(Clone, Debug)]
pub(super) struct Executed {
    pub(super) step: Step,
    pub(super) start_ns: u64,
    pub(super) end_ns: u64,
    /// False if it failed, or timed out.
    pub(super) is_satisfied: bool,
}

/// The steps from one fault on a healthy cluster up to the next such fault.
pub(super) type Episode = Vec<Executed>;

pub(super) fn episodes(history: &History) -> Vec<Episode> {
    let steps = completed_steps(history);
    let has_aims = steps.iter().any(|it| it.step.aims().is_some());
    let is_calm = |time_ns: u64| {
        let mut faults = history.faults().possible();
        faults.all(|it| time_ns <= it.requested.time_ns || it.end().time_ns < time_ns)
    };
    let (mut episodes, mut has_aimed) = (Vec::<Episode>::new(), false);
    for it in if has_aims { steps } else { timed_steps(history) } {
        has_aimed |= it.step.aims().is_some();
        let is_first = || if has_aims { has_aimed } else { is_calm(it.start_ns) };
        if is_fault(&it.step) && is_first() {
            episodes.push(Vec::new());
            has_aimed = false;
        }
        if let Some(episode) = episodes.last_mut() {
            episode.push(it);
        }
    }
    episodes
}

fn completed_steps(history: &History) -> Vec<Executed> {
    let (mut names, mut steps) = (Names::new(), Vec::new());
    let mut started = started_steps(history).steps;
    started.retain(|it| it.end != Moment::NEVER);
    started.sort_by_key(|it| it.end);
    for Started { step, start, end, is_satisfied, nodes, .. } in started {
        if let Action::Let(bound, _) = step.action {
            let values = if bound.len() == 1 { vec![nodes.join(",")] } else { nodes };
            names.extend(bound.into_iter().zip(values));
        } else if let Some(step) = renamed(&step.command(), &names) {
            let (start_ns, end_ns) = (start.time_ns, end.time_ns);
            steps.push(Executed { step, start_ns, end_ns, is_satisfied });
        }
    }
    steps
}

/// Returns the faults and heals of a run that follows a timer, with the pauses between them.
fn timed_steps(history: &History) -> Vec<Executed> {
    let mut steps: Vec<Executed> = Vec::new();
    for (time_ns, action) in timeline(history, &Aliases::default()).steps {
        let executed =
            |step, start_ns| Executed { step, start_ns, end_ns: time_ns, is_satisfied: true };
        if let Some(previous_ns) = steps.last().map(|it| it.end_ns) {
            let pause = Action::Wait(Duration::from_nanos(time_ns.saturating_sub(previous_ns)));
            steps.push(executed(pause.into(), previous_ns));
        }
        steps.push(executed(action.may_fail(), time_ns));
    }
    steps
}
