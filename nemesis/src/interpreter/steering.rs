//! Chooses which block of a track runs next, from the risky states that the run has reached.
//!
//! A block is an `aim` step and the steps up to the next one. Blocks with the same name, or without
//! one the same aims, are of one kind. A cycle has every kind once. The next block is of the kind that
//! has run least often, where a run counts half while one of its aims is missing. Ties go to the block
//! with the higher [weight](Block::weight), and then to the earlier one.
//!
//! Invariants:
//!
//! - Every kind runs once before any runs twice. Reaching a risky state by chance is no substitute
//!   for its block, which also injects the fault that exposes it.
//! - A risky state that the system cannot reach gets at most twice its share of the blocks.
//! - Blocks are only reordered. None is split, repeated or dropped.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::risky_state::RiskyState;

use crate::faults::FaultKind;
use crate::program::step::{Action, Step};

/// The number of blocks among which the next is chosen, which keeps a long run's cost linear.
const MAX_CANDIDATES: usize = 64;

/// The faults that every user expects of a run.
const BASIC_FAULTS: [FaultKind; 3] = [FaultKind::KILL, FaultKind::PAUSE, FaultKind::PARTITION];
/// The number of missing aims that the first of each is worth.
const FAULT_WEIGHT: usize = 2;

#[derive(Default)]
pub(super) struct Steering {
    /// How often each kind of block has started.
    runs: BTreeMap<String, usize>,
    /// The basic faults of those blocks.
    faults: Vec<FaultKind>,
    /// The kind of the block that is running.
    current: Option<String>,
    /// Whether each kind of the track has run to its end.
    completed: BTreeMap<String, bool>,
}

struct Block<'p> {
    kind: String,
    aims: &'p [RiskyState],
    is_named: bool,
    positions: Range<usize>,
    /// Its basic faults that no earlier block had.
    new_faults: Vec<FaultKind>,
}

impl Block<'_> {
    /// Lets a short run have each basic fault. An application's run is judged by its risky states, so
    /// only those count for it. For named blocks they choose just the first: the same ones would
    /// come last in every run, and so never run within a time limit.
    fn weight(&self, missing: usize, is_first: bool) -> usize {
        if self.aims.iter().any(|aim| aim.is_of_application()) {
            return missing;
        }
        (if self.is_named && !is_first { 0 } else { missing })
            + FAULT_WEIGHT * self.new_faults.len()
    }
}

impl Steering {
    pub(super) fn of<'p>(track: impl Iterator<Item = &'p Step>) -> Self {
        let completed = track.filter_map(Step::block_name).map(|kind| (kind, false)).collect();
        Self { completed, ..Self::default() }
    }

    /// Notes that the running block, if there is one, has no further step.
    pub(super) fn complete_block(&mut self) {
        self.completed.extend(self.current.take().map(|kind| (kind, true)));
    }

    /// Returns whether each kind of block has run to its end.
    pub(super) const fn completed(&self) -> &BTreeMap<String, bool> {
        &self.completed
    }

    /// Returns the number of kinds that the cycle still lacks, or `None` if the track has no block.
    pub(super) fn remaining(&self) -> Option<usize> {
        (!self.completed.is_empty()).then(|| self.completed.values().filter(|it| !**it).count())
    }

    /// Returns the positions in `steps` of the block to run next, and counts it as started.
    pub(super) fn choose<'p>(
        &mut self,
        steps: impl Iterator<Item = &'p Step>,
        reached: &BTreeSet<RiskyState>,
    ) -> Range<usize> {
        let mut blocks: Vec<Block<'p>> = Vec::new();
        for (index, step) in steps.enumerate() {
            if let (Action::Aim(aims, name), Some(kind)) = (&step.action, step.block_name()) {
                if blocks.len() == MAX_CANDIDATES {
                    break;
                }
                let (is_named, positions) = (name.is_some(), index..index);
                blocks.push(Block { kind, aims, is_named, positions, new_faults: Vec::new() });
            }
            let Some(Block { positions, new_faults, .. }) = blocks.last_mut() else { continue };
            positions.end += 1;
            let is_new = |it: &FaultKind| {
                BASIC_FAULTS.contains(it) && !self.faults.contains(it) && !new_faults.contains(it)
            };
            let new = step.fault().filter(is_new);
            new_faults.extend(new);
        }
        let best = blocks.into_iter().min_by_key(|block| {
            let missing = block.aims.iter().filter(|aim| !reached.contains(aim)).count();
            let runs = self.runs.get(&block.kind).copied().unwrap_or(0);
            let weight = block.weight(missing, self.runs.is_empty());
            (if missing == 0 { 2 * runs } else { runs }, Reverse(weight))
        });
        let Some(Block { kind, positions, new_faults, .. }) = best else { return 0..0 };
        *self.runs.entry(kind.clone()).or_default() += 1;
        self.current = Some(kind);
        self.faults.extend(new_faults);
        positions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::step::Program;

    fn choices(reached: &[RiskyState], count: usize) -> Vec<Range<usize>> {
        let text = "aim empty-epoch\nheal\naim deposed-leader, below-min-isr\nprobe\nheal";
        let program: Program = text.parse().unwrap();
        let (mut steering, reached) = (Steering::default(), reached.iter().copied().collect());
        (0..count).map(|_| steering.choose(program.steps.iter(), &reached)).collect()
    }

    #[test]
    fn block_with_more_missing_risky_states_runs_first() {
        assert_eq!(choices(&[], 2), [2..5, 0..2]);
        assert_eq!(choices(&[RiskyState::DeposedLeader], 2), [0..2, 2..5]);
    }

    #[test]
    fn basic_fault_has_precedence_until_a_block_had_it() {
        let text = "aim empty-epoch\nkill n1\naim divergent-replica\nkill n2\n\
                    aim deposed-leader, below-min-isr\nstop n1";
        let (program, mut steering) = (text.parse::<Program>().unwrap(), Steering::default());
        let chosen = [(); 3].map(|()| steering.choose(program.steps.iter(), &BTreeSet::new()));
        assert_eq!(chosen, [0..2, 4..6, 2..4]);
    }

    #[test]
    fn named_blocks_keep_their_order_after_the_first_and_a_cycle_needs_the_end_of_each() {
        let text = "aim empty-epoch named a\naim empty-epoch, below-min-isr named b\n\
                    aim empty-epoch, below-min-isr, deposed-leader named c";
        let steps = text.parse::<Program>().unwrap().steps;
        let mut steering = Steering::of(steps.iter());
        for expected in [2..3, 0..1, 1..2] {
            assert_eq!(steering.choose(steps.iter(), &BTreeSet::new()), expected);
            assert!(steering.remaining() > Some(0) && !steering.completed()["b"]);
            steering.complete_block();
        }
        assert_eq!(steering.remaining(), Some(0));
    }

    #[test]
    fn missing_risky_state_is_retried_without_starving_other_blocks() {
        assert_eq!(choices(&[RiskyState::EmptyEpoch], 6), [2..5, 0..2, 2..5, 2..5, 0..2, 2..5]);
        assert_eq!(choices(RiskyState::ALL, 4), [0..2, 2..5, 0..2, 2..5]);
    }
}
