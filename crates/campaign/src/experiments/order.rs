//! Orders experiments so that any prefix is as varied as possible, and deals them to shards.
//!
//! The order is a round robin on two levels. Kinds of point take turns, and within a kind the
//! actions take turns. Pairs do not wait for the single faults, which outlast most budgets. Earlier
//! attempts count as turns that were already taken, so untried kinds come first and each campaign
//! continues the previous one. No experiment is repeated while another has had fewer attempts. The
//! seed breaks ties.
//!
//! Each class of point gets a fixed share of the turns, however many kinds it has: the more kinds
//! and the smaller the share, the further apart are the turns of one kind.

use std::collections::{BTreeMap, BTreeSet};

use rig::internal::run::trace::Point;

use super::enumerate::Experiment;
use crate::Shard;

/// An odd multiplier that spreads consecutive numbers over all 64 bits.
const MIXER: u64 = 0x9e37_79b9_7f4a_7c15;

fn hash(id: &str, seed: u64) -> u64 {
    (u64::from(crc32c::crc32c(id.as_bytes())) ^ seed).wrapping_mul(MIXER) >> 32
}

/// Points that share a part of the budget.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Message,
    /// File system calls and logged events.
    Node,
    Method,
}

impl Class {
    const fn of(point: &Point) -> Self {
        match point {
            Point::Message { .. } => Self::Message,
            Point::FileCall { .. } | Point::Logged { .. } => Self::Node,
            Point::Method { .. } => Self::Method,
        }
    }

    /// Returns the inverse of the share. Most known bugs need one mistimed message.
    const fn spacing(self) -> u64 {
        match self {
            Self::Message => 2,
            Self::Node => 3,
            Self::Method => 6,
        }
    }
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
    let mut kinds: BTreeMap<Class, BTreeSet<&str>> = BTreeMap::new();
    let mut queue = Vec::new();
    for it in experiments {
        let attempts = attempts(it);
        *of_action.entry((&it.kind, it.action)).or_insert(0) += attempts;
        *of_kind.entry(&it.kind).or_insert(0) += attempts;
        kinds.entry(Class::of(&it.point)).or_default().insert(&it.kind);
        queue.push((attempts, hash(&it.id, seed), it));
    }
    let take_turn = |turns: &mut u64| std::mem::replace(turns, *turns + 1);
    queue.sort_by_key(|(attempts, tie, _)| (*attempts, *tie));
    queue.sort_by_cached_key(|(attempts, _, it)| {
        let turn = of_action.get_mut(&(&it.kind, it.action)).map(take_turn);
        (*attempts, turn)
    });
    queue.sort_by_cached_key(|(attempts, tie, it)| {
        let class = Class::of(&it.point);
        let stride = class.spacing() * kinds[&class].len() as u64;
        // The offset spreads the kinds over the turns in between.
        let turn = of_kind.get_mut(&it.kind).map(take_turn).unwrap_or_default();
        (*attempts, turn * stride + hash(&it.kind, seed) % stride, *tie)
    });
    queue.into_iter().map(|(_, _, it)| it).collect()
}
