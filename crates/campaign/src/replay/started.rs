//! Reads the steps that a run started from its `step` events.
//!
//! An event has the text and the number of its step, but neither its track nor what started it. Tracks
//! are derived. Steps with consecutive numbers belong to one track, because a `track` line takes a number
//! and has no event. A track runs one step at a time, so two such sequences that overlap in time belong
//! to different tracks. Each sequence, from the highest number down, joins the first track with which it
//! does not overlap. The episodes come last in a generated program, and so become track 0.

use std::collections::{BTreeMap, BTreeSet};

use history::History;
use history::fault::{FaultPhase, Moment};
use nemesis::{Action, Step};
use rig::migrate::upgrade_steps;

use super::removal::refers_to;

#[derive(Clone, Debug)]
pub(super) struct Started {
    /// The one-based position in the run's program.
    pub(super) number: u64,
    pub(super) step: Step,
    pub(super) start: Moment,
    /// [`Moment::NEVER`] if the step did not end.
    pub(super) end: Moment,
    /// False if it failed, or timed out.
    pub(super) is_satisfied: bool,
    /// The nodes that a `let` step selected.
    pub(super) nodes: Vec<String>,
    pub(super) track: usize,
}

#[derive(Default)]
pub(super) struct StartedSteps {
    /// In the order of their starts. Faults that had no effect are omitted, with the steps that refer
    /// to them, because they might have one in a replay.
    pub(super) steps: Vec<Started>,
    /// The texts that are not valid steps.
    pub(super) invalid: BTreeSet<String>,
}

pub(super) fn started_steps(history: &History) -> StartedSteps {
    let StartedSteps { mut steps, invalid } = read(history);
    assign_tracks(&mut steps);
    let mut is_kept: Vec<bool> = Vec::with_capacity(steps.len());
    for (position, it) in steps.iter().enumerate() {
        let fault = || steps[..position].iter().rposition(|other| refers_to(&it.step, &other.step));
        is_kept.push(
            it.is_satisfied
                || !is_failed_fault(it, history) && fault().is_none_or(|it| is_kept[it]),
        );
    }
    let steps = steps.into_iter().zip(is_kept).filter_map(|(it, is_kept)| is_kept.then_some(it));
    StartedSteps { steps: steps.collect(), invalid }
}

fn read(history: &History) -> StartedSteps {
    let (mut read, mut running) = (StartedSteps::default(), BTreeMap::new());
    for event in &history.faults().steps {
        let (value, at) = (&event.value, Moment { index: event.index, time_ns: event.time_ns });
        let Some(number) = value.number else { continue };
        if value.phase != Some(FaultPhase::Started) {
            if let Some(it) = running.remove(&number).and_then(|it| read.steps.get_mut(it)) {
                let it: &mut Started = it;
                let nodes = value.found.as_array().into_iter().flatten();
                it.nodes = nodes.filter_map(|node| Some(node.as_str()?.to_owned())).collect();
                (it.end, it.is_satisfied) = (at, value.is_satisfied());
            }
        } else if let Ok(step) = upgrade_steps(&value.step).parse() {
            running.insert(number, read.steps.len());
            let (start, end, nodes) = (at, Moment::NEVER, Vec::new());
            read.steps.push(Started {
                number,
                step,
                start,
                end,
                is_satisfied: false,
                nodes,
                track: 0,
            });
        } else {
            read.invalid.insert(value.step.clone());
        }
    }
    read
}

/// Returns true if a step should have injected a fault, and did not. One that failed on only some of
/// its targets had an effect.
fn is_failed_fault(it: &Started, history: &History) -> bool {
    let Some(kind) = it.step.fault() else { return false };
    !history.all_faults().possible().any(|fault| {
        (it.start..it.end).contains(&fault.requested)
            && fault.name == kind.spec().name
            && (it.step.id.is_none() || it.step.id == fault.id)
    })
}

fn assign_tracks(steps: &mut [Started]) {
    // These wait beside the other tracks in order to end the program.
    let is_own = |it: &&mut Started| !ends_program(&it.step);
    let mut numbered: Vec<_> = steps.iter_mut().filter(is_own).collect();
    numbered.sort_by_key(|it| it.number);
    // Steering reorders the blocks, so a sequence also ends with its block.
    let sequences =
        numbered.chunk_by_mut(|a, b| b.number - a.number <= 1 && b.step.aims().is_none());
    let mut tracks: Vec<Vec<(Moment, Moment)>> = Vec::new();
    for sequence in sequences.rev() {
        let start = sequence.iter().map(|it| it.start).min().unwrap_or(Moment::NEVER);
        let end = sequence.iter().map(|it| it.end).max().unwrap_or(Moment::NEVER);
        let is_free =
            |spans: &Vec<(Moment, Moment)>| spans.iter().all(|it| it.1 < start || end < it.0);
        let track = tracks.iter().position(is_free).unwrap_or(tracks.len());
        tracks.resize(tracks.len().max(track + 1), Vec::new());
        tracks[track].push((start, end));
        for it in sequence {
            it.track = track;
        }
    }
}

/// Returns true for the steps with which a generated program ends at its time limit.
pub(super) const fn ends_program(step: &Step) -> bool {
    matches!(step.action, Action::End | Action::AwaitHealed | Action::AwaitCycle(_))
}
