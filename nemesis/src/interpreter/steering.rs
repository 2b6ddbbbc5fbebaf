//! Chooses which block of a track runs next, from the situations that the run has reached.
//!
//! A block is an `aim` step and the steps up to the next one. Blocks with the same aims are of one
//! kind. The next block is of the kind that has run least often, where a run counts half while one of
//! its aims is missing. Ties go to the block with more missing aims, and then to the earlier one.
//!
//! Invariants:
//!
//! - Every kind runs once before any runs twice. Reaching a situation by chance is no substitute
//!   for its block, which also injects the fault that exposes it.
//! - A situation that the system cannot reach gets at most twice its share of the blocks.
//! - Blocks are only reordered. None is split, repeated or dropped.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::internal::situation::Situation;

use crate::program::step::Step;

/// The number of blocks among which the next is chosen, which keeps a long run's cost linear.
const MAX_CANDIDATES: usize = 64;

/// How often each kind of block has run.
#[derive(Default)]
pub(super) struct Steering<'p>(BTreeMap<&'p [Situation], usize>);

impl<'p> Steering<'p> {
    /// Returns the positions in `steps` of the block to run next, and counts it as run.
    pub(super) fn choose(
        &mut self,
        steps: impl Iterator<Item = &'p Step>,
        reached: &BTreeSet<Situation>,
    ) -> Range<usize> {
        let mut blocks: Vec<(&[Situation], Range<usize>)> = Vec::new();
        for (index, step) in steps.enumerate() {
            match step.aims() {
                Some(_) if blocks.len() == MAX_CANDIDATES => break,
                Some(aims) => blocks.push((aims, index..index)),
                None => {}
            }
            if let Some((_, positions)) = blocks.last_mut() {
                positions.end += 1;
            }
        }
        let best = blocks.into_iter().min_by_key(|(aims, _)| {
            let missing = aims.iter().filter(|aim| !reached.contains(aim)).count();
            let runs = self.0.get(aims).copied().unwrap_or(0);
            (if missing == 0 { 2 * runs } else { runs }, Reverse(missing))
        });
        let Some((aims, positions)) = best else { return 0..0 };
        *self.0.entry(aims).or_default() += 1;
        positions
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::step::Program;

    fn choices(reached: &[Situation], count: usize) -> Vec<Range<usize>> {
        let text = "aim empty-epoch\nheal\naim deposed-leader, below-min-isr\nprobe\nheal";
        let program: Program = text.parse().unwrap();
        let (mut steering, reached) = (Steering::default(), reached.iter().copied().collect());
        (0..count).map(|_| steering.choose(program.steps.iter(), &reached)).collect()
    }

    #[test]
    fn block_with_more_missing_situations_runs_first() {
        assert_eq!(choices(&[], 2), [2..5, 0..2]);
        assert_eq!(choices(&[Situation::DeposedLeader], 2), [0..2, 2..5]);
    }

    #[test]
    fn missing_situation_is_retried_without_starving_other_blocks() {
        assert_eq!(choices(&[Situation::EmptyEpoch], 6), [2..5, 0..2, 2..5, 2..5, 0..2, 2..5]);
        assert_eq!(choices(Situation::ALL, 4), [0..2, 2..5, 0..2, 2..5]);
    }
}
