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
    let entries = experiments.iter().map(|experiment| Entry {
        experiment,
        attempts: attempts(experiment),
        tie: hash(&experiment.id, seed),
        turn: 0,
    });
    let mut queue: Vec<Entry<'_>> = entries.collect();
    queue.sort_by_key(|entry| (entry.attempts, entry.tie));

    assign_turns(&mut queue, |it| (&it.kind, it.action));
    queue.sort_by_key(|entry| (entry.attempts, entry.turn));

    assign_turns(&mut queue, |it| &it.kind);
    let strides = strides(experiments);
    queue.sort_by_cached_key(|entry| {
        let stride = strides[&Class::of(&entry.experiment.point)];
        // The offset spreads the kinds over the turns in between.
        let offset = hash(&entry.experiment.kind, seed) % stride;
        (entry.attempts, entry.turn * stride + offset, entry.tie)
    });
    queue.into_iter().map(|entry| entry.experiment).collect()
}

struct Entry<'a> {
    experiment: &'a Experiment,
    attempts: u64,
    tie: u64,
    turn: u64,
}

/// Numbers the entries of each group in queue order, starting after the group's earlier attempts.
fn assign_turns<'a, G: Ord>(queue: &mut [Entry<'a>], group: impl Fn(&'a Experiment) -> G) {
    let mut next_turns: BTreeMap<G, u64> = BTreeMap::new();
    for entry in &*queue {
        *next_turns.entry(group(entry.experiment)).or_default() += entry.attempts;
    }
    for entry in queue {
        let next = next_turns.entry(group(entry.experiment)).or_default();
        entry.turn = *next;
        *next += 1;
    }
}

/// Returns the distance between two turns of one kind, for each class.
fn strides(experiments: &[Experiment]) -> BTreeMap<Class, u64> {
    let mut kinds: BTreeMap<Class, BTreeSet<&str>> = BTreeMap::new();
    for experiment in experiments {
        kinds.entry(Class::of(&experiment.point)).or_default().insert(&experiment.kind);
    }
    kinds.into_iter().map(|(class, kinds)| (class, class.spacing() * kinds.len() as u64)).collect()
}
