//! Orders experiments so that any prefix is as varied as possible, and deals them to shards.
//!
//! The order is a round robin on two levels. Kinds of point take turns, and within a kind the
//! actions take turns, single faults before pairs. Earlier attempts count as turns that were already
//! taken, so untried kinds come first and each campaign continues the previous one. No experiment is
//! repeated while another has had fewer attempts. The seed breaks ties.

use std::collections::BTreeMap;

use rig::internal::run::trace::Point;

use super::enumerate::Experiment;
use crate::Shard;

/// A trace has about three kinds of file system call for each kind of message. Slower turns give
/// both the same share of the budget.
const FILE_CALL_STRIDE: u64 = 3;
/// An odd multiplier that spreads consecutive numbers over all 64 bits.
const MIXER: u64 = 0x9e37_79b9_7f4a_7c15;

fn hash(id: &str, seed: u64) -> u64 {
    (u64::from(crc32c::crc32c(id.as_bytes())) ^ seed).wrapping_mul(MIXER) >> 32
}

pub(super) fn belongs_to(experiment: &Experiment, shard: Shard) -> bool {
    hash(&experiment.id, 0) % shard.count() as u64 == shard.position() as u64
}

/// Returns `experiments` in the order in which to run them, given their `attempts` so far.
pub(super) fn order(
    experiments: &[Experiment],
    attempts: impl Fn(&Experiment) -> u64,
    seed: u64,
) -> Vec<&Experiment> {
    let (mut of_action, mut of_kind) = (BTreeMap::new(), BTreeMap::new());
    let mut queue = Vec::new();
    for it in experiments {
        let attempts = attempts(it);
        *of_action.entry((&it.kind, it.action)).or_insert(0) += attempts;
        *of_kind.entry(&it.kind).or_insert(0) += attempts;
        queue.push((attempts, hash(&it.id, seed), it));
    }
    let take_turn = |turns: &mut u64| std::mem::replace(turns, *turns + 1);
    queue.sort_by_key(|(attempts, tie, _)| (*attempts, *tie));
    queue.sort_by_cached_key(|(attempts, _, it)| {
        let turn = of_action.get_mut(&(&it.kind, it.action)).map(take_turn);
        (*attempts, turn, it.action.is_pair())
    });
    queue.sort_by_cached_key(|(attempts, tie, it)| {
        let stride = if matches!(it.point, Point::FileCall { .. }) { FILE_CALL_STRIDE } else { 1 };
        // The offset spreads the slower kinds over the turns in between.
        let turn = of_kind.get_mut(&it.kind).map(take_turn).unwrap_or_default();
        (*attempts, turn * stride + hash(&it.kind, seed) % stride, *tie)
    });
    queue.into_iter().map(|(_, _, it)| it).collect()
}
