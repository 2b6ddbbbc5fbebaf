//! Returns the steps that a run executed, as a program.
//!
//! Invariant: a replay injects only faults that the history shows. No generator and no seed of the plan
//! is used, so a stored history has the same steps in every release.
//!
//! | the run had | the steps come from |
//! |---|---|
//! | a scenario, such as a hunt's round | its stored text, without the steps that never started |
//! | episodes | the `step` events (`started.rs`) |
//! | a timed schedule, or faults of another tool | the events of the faults (`scheduled.rs`) |

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::fault::Moment;
use history::{History, Key};
use nemesis::{Action, ApplicationStep, Condition, Program, Start, Step};
use rig::plan::Plan;

use super::scheduled::{from_faults, sleep};
use super::started::{Started, StartedSteps, ends_program, started_steps};
use super::{Pace, Recorded};

/// A shorter gap between two steps of a track is the rig's own delay.
const MIN_PAUSE: Duration = Duration::from_millis(500);

/// Returns the steps of the run of `plan`. Those of a timed schedule are relative to `partition`.
pub fn recorded_steps(plan: &Plan, history: &History, partition: &Key, pace: Pace) -> Recorded {
    let StartedSteps { steps, invalid: mut unsupported } = started_steps(history);
    if steps.is_empty() {
        return from_faults(plan, history, partition, pace);
    }
    let written = plan.scenario.as_ref().and_then(|it| it.steps.parse().ok());
    let program = written
        .and_then(|it| of_scenario(&it, &steps))
        .unwrap_or_else(|| of_events(&steps, pace, &mut unsupported));
    Recorded { program, unsupported }
}

/// Returns the start at `moment` on the program's clock, which `await progress` restarts.
fn start_time(moment: Moment, all: &[Started]) -> Start {
    let earlier = all.iter().take_while(|it| it.start < moment);
    let restarts = earlier.filter_map(|it| match it.step.action {
        Action::AwaitProgress(Duration::ZERO) => Some(it.end),
        Action::AwaitProgress(_) => Some(it.start),
        _ => None,
    });
    let origin = restarts.last().or(all.first().map(|it| it.start)).unwrap_or(moment);
    let time_ms = moment.time_ns.saturating_sub(origin.time_ns) / 1_000_000;
    Start::At(Duration::from_millis(time_ms), None)
}

/// Returns the steps of `written` that were started, or `None` if the events show another program.
fn of_scenario(written: &Program, started: &[Started]) -> Option<Program> {
    let by_number: BTreeMap<u64, &Started> = started.iter().map(|it| (it.number, it)).collect();
    let numbered: Vec<(u64, &Step)> = (1..).zip(&written.steps).collect();
    let is_written = |it: &Started| {
        let step = usize::try_from(it.number).ok().and_then(|it| numbered.get(it.checked_sub(1)?));
        step.is_some_and(|(_, step)| step.action == it.step.action)
    };
    if !started.iter().all(is_written) {
        return None;
    }
    let is_marker = |step: &Step| matches!(step.action, Action::Track | Action::Join);
    let mut program = Program::default();
    for part in numbered.chunk_by(|_, next| !is_marker(next.1)) {
        let mut own: Vec<_> = part
            .iter()
            .filter_map(|(number, step)| Some((*by_number.get(number)?, *step)))
            .collect();
        // Without their `aim` steps, the blocks keep the order in which they ran.
        if own.iter().any(|(_, step)| step.aims().is_some()) {
            own.retain(|(_, step)| step.aims().is_none());
            own.sort_by_key(|(it, _)| it.start);
        }
        let marker = part[0].1;
        if marker.action == Action::Join || marker.action == Action::Track && !own.is_empty() {
            program.steps.push(marker.clone());
        }
        program.steps.extend(own.into_iter().map(|(it, step)| match step.start {
            Start::With(id) if started.iter().all(|other| other.step.id != Some(id)) => {
                Step { start: start_time(it.start, started), ..step.clone() }
            }
            _ => step.clone(),
        }));
    }
    Some(program)
}

/// Returns true for a step that only decided which steps ran, or for how long.
fn is_of_generator(step: &Step) -> bool {
    ends_program(step) || step.aims().is_some()
}

/// Builds a program from events alone. Adds the failed expectations that it lacks to `unsupported`.
fn of_events(started: &[Started], pace: Pace, unsupported: &mut BTreeSet<String>) -> Program {
    let own = || started.iter().filter(|it| !is_of_generator(&it.step));
    let has_tracks = own().any(|it| it.track > 0);
    let is_timed = |it: &Started| it.track > 0 || pace != Pace::Condition;
    let is_prelude = |it: &&Started| {
        it.track == 0
            && matches!(
                it.step.action,
                Action::Load(true)
                    | Action::AwaitProgress(_)
                    | Action::Application(ApplicationStep::EvictExited)
            )
    };
    let prelude: Vec<&Started> = own().take_while(is_prelude).collect();
    let needs_clock = has_tracks || pace != Pace::Condition;
    let steps = prelude.iter().map(|it| it.step.clone());
    let steps = steps.filter(|it| needs_clock || !matches!(it.action, Action::AwaitProgress(_)));
    let mut program = Program { steps: steps.collect() };
    let mut tracks: BTreeMap<usize, Vec<Step>> = BTreeMap::new();
    let mut previous = prelude.last().map(|it| it.end);
    for it in own().skip(prelude.len()) {
        let track = tracks.entry(it.track).or_default();
        if !is_timed(it) {
            // The episodes of `--nemesis-interval` start at fixed times.
            let pause = previous.and_then(|end| sleep(end.time_ns, it.start.time_ns));
            track.extend(
                pause.filter(|pause| pause.fixed_duration() >= MIN_PAUSE && !it.step.follows),
            );
            track.push(it.step.clone());
            previous = Some(it.end);
            continue;
        }
        match it.step.action {
            _ if pace == Pace::Condition => {}
            Action::Wait(_) | Action::Await(..) => continue,
            // A correct cluster can fail these, once the waits before them are gone.
            Action::Expect(..) | Action::ExpectFor(..) | Action::ExpectRejected(_) => {
                unsupported.extend((!it.is_satisfied).then(|| it.step.action.to_string()));
                continue;
            }
            _ => {}
        }
        let step = Step { start: start_time(it.start, started), follows: false, ..it.step.clone() };
        track.extend(Some(step).filter(|step| pace.includes(step)));
    }
    if let Pace::Time { limit } = pace
        && program.has_load()
        && let Some(last) = started.iter().rfind(|it| !is_of_generator(&it.step))
    {
        // The load continues for as long as the last step took, which may have been a wait.
        let end = if last.end == Moment::NEVER { last.start } else { last.end };
        let recorded = || start_time(end, started);
        let start = limit.map_or_else(recorded, |limit| Start::At(limit, None));
        tracks.entry(0).or_default().push(Step { start, ..Action::Load(false).into() });
    }
    for track in tracks.into_values().rev() {
        if has_tracks {
            program.add_track(track);
        } else {
            program.steps.extend(track);
        }
    }
    program
}

/// Returns the parts of a steered run in which an anomaly with the events `evidence` most likely
/// began: the episode of the last such event up to that event, all of it, and its predecessor too.
pub fn suspected_episodes(history: &History, evidence: &[u64]) -> Vec<Program> {
    // The final reads prove a loss, but not when it happened.
    let end = history.faults().steps.last().map_or(0, |step| step.index);
    let Some(event) = evidence.iter().copied().filter(|index| *index <= end).max() else {
        return Vec::new();
    };
    let mut started = started_steps(history).steps;
    started.retain(|it| it.track == 0 && !ends_program(&it.step));
    let blocks: Vec<_> = started.chunk_by(|_, next| next.step.aims().is_none()).collect();
    let Some(last) = blocks.iter().rposition(|it| it[0].start.index <= event).filter(|it| *it > 0)
    else {
        return Vec::new();
    };
    let steps_of =
        |block: &[Started]| block[1..].iter().map(|it| it.step.clone()).collect::<Vec<_>>();
    let own = steps_of(blocks[last]);
    // With the `aim` step, this counts one more: the next step may make the evidence last.
    let mut head = blocks[last].iter().filter(|it| it.start.index <= event).count().min(own.len());
    head += own[head..].iter().take_while(|step| step.follows).count();
    let both = (last > 1).then(|| [steps_of(blocks[last - 1]), own.clone()].concat());
    let parts = [Some(own[..head].to_vec()), Some(own), both];
    let load =
        blocks[0].iter().map(|it| &it.step).filter(|it| matches!(it.action, Action::Load(_)));
    let programs = parts.into_iter().flatten().map(|part| Program {
        steps: load.clone().cloned().chain(without_first_election(part)).collect(),
    });
    let mut programs: Vec<_> = programs.collect();
    programs.dedup();
    programs
}

/// Omits the election with which an episode starts, because a new cluster has its preferred leaders.
fn without_first_election(mut steps: Vec<Step>) -> Vec<Step> {
    let first = steps.iter().take_while(|step| matches!(step.action, Action::Let(..))).count();
    if let [election, wait, ..] = &steps[first..]
        && election.action == Action::ElectAll
        && matches!(wait.action, Action::Await(Condition::LeaderIs(..), _))
    {
        steps.drain(first..first + 2);
    }
    steps
}

#[cfg(test)]
mod tests;
