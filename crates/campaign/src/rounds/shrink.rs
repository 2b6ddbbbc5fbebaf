//! Minimizes a failed lane.
//!
//! A round costs about the same for one lane as for many, so each pass tests all its candidates at
//! once. The first half of a pass tests single edits, each of which removes some steps or simplifies
//! one. The second half combines the edits that kept the failure, and adopts the largest
//! combination that still fails. Passes repeat until no edit keeps the failure.
//!
//! Invariant: the result has failed in some round, even if the failure depends on timing.

use std::collections::BTreeSet;
use std::ops::Range;

use rand::seq::SliceRandom as _;
use workloads::rng::stream;

/// The most lanes in one round.
const MAX_CANDIDATES: usize = 48;

type Phases<T> = Vec<Vec<T>>;

/// Replaces the steps at these positions, counted across phases.
struct Edit<T> {
    steps: Range<usize>,
    replacement: Option<T>,
}

/// Returns the smallest lane that `fails`, which tests the candidates of one round. It returns no
/// results once the time is up.
pub(super) async fn shrink<T: Clone, E>(
    lane: Phases<T>,
    simpler: fn(&T) -> Vec<T>,
    mut fails: impl AsyncFnMut(Vec<Phases<T>>) -> Result<Vec<bool>, E>,
) -> Result<Phases<T>, E> {
    let mut shrinker = Shrinker::new(lane, simpler);
    while !shrinker.is_done() {
        shrinker.advance(&fails(shrinker.candidates()).await?);
    }
    Ok(shrinker.finish())
}

/// The search for one lane, for a caller that tests the candidates of several in one round.
pub(crate) struct Shrinker<T> {
    lane: Phases<T>,
    simpler: fn(&T) -> Vec<T>,
    stage: Stage<T>,
}

enum Stage<T> {
    Single(Vec<Edit<T>>),
    Combined(Vec<Phases<T>>),
}

impl<T: Clone> Shrinker<T> {
    pub(crate) fn new(lane: Phases<T>, simpler: fn(&T) -> Vec<T>) -> Self {
        Self { stage: Stage::Single(edits(&lane, simpler)), lane, simpler }
    }

    pub(crate) fn is_done(&self) -> bool {
        matches!(&self.stage, Stage::Single(edits) if edits.is_empty())
    }

    pub(crate) fn candidates(&self) -> Vec<Phases<T>> {
        match &self.stage {
            Stage::Single(edits) => edits.iter().map(|edit| apply(&self.lane, &[edit])).collect(),
            Stage::Combined(lanes) => lanes.clone(),
        }
    }

    /// Takes whether each candidate failed. One without a result did not.
    pub(crate) fn advance(&mut self, failed: &[bool]) {
        match std::mem::replace(&mut self.stage, Stage::Single(Vec::new())) {
            Stage::Single(edits) => {
                let viable: Vec<_> =
                    edits.iter().zip(failed).filter(|it| *it.1).map(|it| it.0).collect();
                let Some(first) = viable.first() else { return };
                let combined: Vec<_> =
                    combinations(&viable).iter().map(|it| apply(&self.lane, it)).collect();
                self.lane = apply(&self.lane, &[first]);
                if !combined.is_empty() {
                    self.stage = Stage::Combined(combined);
                    return;
                }
            }
            Stage::Combined(lanes) => {
                if let Some((largest, _)) = lanes.into_iter().zip(failed).find(|it| *it.1) {
                    self.lane = largest;
                }
            }
        }
        self.stage = Stage::Single(edits(&self.lane, self.simpler));
    }

    pub(crate) const fn lane(&self) -> &Phases<T> {
        &self.lane
    }

    /// Returns the number of steps of the smallest lane so far.
    pub(crate) fn step_count(&self) -> usize {
        self.lane.iter().map(Vec::len).sum()
    }

    pub(crate) fn finish(self) -> Phases<T> {
        self.lane
    }
}

/// Lists the removals from the end, where no step depends on them, and then the simplifications.
fn edits<T>(lane: &Phases<T>, simpler: impl Fn(&T) -> Vec<T>) -> Vec<Edit<T>> {
    let count = lane.iter().flatten().count();
    let size = count.div_ceil(MAX_CANDIDATES).max(1);
    let starts = (0..count).step_by(size).rev();
    let removals = starts.map(|start| Edit { steps: start..start + size, replacement: None });
    let replacements = lane.iter().flatten().enumerate().flat_map(|(index, step)| {
        let end = index + 1;
        simpler(step).into_iter().map(move |it| Edit { steps: index..end, replacement: Some(it) })
    });
    removals.chain(replacements).take(MAX_CANDIDATES).collect()
}

/// Lists distinct sets of two or more edits, largest first: all of them, and random ones of every
/// size. Of the steps that can stand in for each other, one must stay, and it can be anywhere.
fn combinations<'a, T>(edits: &[&'a Edit<T>]) -> Vec<Vec<&'a Edit<T>>> {
    let (count, mut rng) = (edits.len(), stream(edits.len() as u64, "combinations"));
    let sets = (0..MAX_CANDIDATES).map(|index| {
        // Most sets omit only a few edits.
        let omitted = (count * index * index).div_ceil(MAX_CANDIDATES * MAX_CANDIDATES);
        let mut positions: Vec<_> = (0..count).collect();
        positions.shuffle(&mut rng);
        (omitted, BTreeSet::from_iter(positions.split_off(omitted)))
    });
    let sets: BTreeSet<_> = sets.filter(|(_, set)| set.len() > 1).collect();
    sets.iter().map(|(_, set)| set.iter().map(|position| edits[*position]).collect()).collect()
}

/// Applies the first of `edits` that covers each step.
fn apply<T: Clone>(lane: &Phases<T>, edits: &[&Edit<T>]) -> Phases<T> {
    let mut positions = 0..;
    let edited = |(step, position): (&T, usize)| {
        let edit = edits.iter().find(|edit| edit.steps.contains(&position));
        edit.map_or_else(|| Some(step.clone()), |edit| edit.replacement.clone())
    };
    lane.iter().map(|phase| phase.iter().zip(&mut positions).filter_map(edited).collect()).collect()
}
