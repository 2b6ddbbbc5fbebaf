//! Lists the steps that a run executed, with nodes in place of names, and groups them into episodes.

use std::collections::BTreeMap;
use std::time::Duration;

use history::History;
use history::fault::FaultPhase;
use nemesis::{Action, Step};
use rig::migrate::upgrade_steps;

use super::aliases::Aliases;
use super::faults::timeline;
use super::removal::is_fault;

/// Replacements for the names of nodes and partitions.
pub(super) type Names = BTreeMap<String, String>;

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

/// Parses `step` with other `names`.
pub(super) fn renamed(step: &str, names: &Names) -> Option<Step> {
    let rename = |list: &str| {
        let items = list.split(',').map(|it| names.get(it).map_or(it, String::as_str));
        items.collect::<Vec<_>>().join(",")
    };
    step.split(' ').map(rename).collect::<Vec<_>>().join(" ").parse().ok()
}

pub(super) fn episodes(history: &History) -> Vec<Episode> {
    let steps = recorded_steps(history);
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

fn recorded_steps(history: &History) -> Vec<Executed> {
    let (mut names, mut starts, mut steps) = (Names::new(), BTreeMap::new(), Vec::new());
    for event in &history.faults().steps {
        let (value, end_ns) = (&event.value, event.time_ns);
        if value.phase == Some(FaultPhase::Started) {
            starts.insert(value.number, end_ns);
        } else if let Ok(Step { action: Action::Let(bound, _), .. }) = value.step.parse() {
            let nodes = value.found.as_array().into_iter().flatten().filter_map(|it| it.as_str());
            let nodes: Vec<_> = nodes.map(str::to_owned).collect();
            let values = if bound.len() == 1 { vec![nodes.join(",")] } else { nodes };
            names.extend(bound.into_iter().zip(values));
        } else if let Some(step) = renamed(&upgrade_steps(&value.step), &names) {
            let start_ns = starts.remove(&value.number).unwrap_or(end_ns);
            steps.push(Executed { step, start_ns, end_ns, is_satisfied: value.is_satisfied() });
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
