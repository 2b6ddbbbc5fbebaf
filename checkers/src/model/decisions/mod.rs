//! The controller's own record: every state of every partition, in the order of the metadata log.
//!
//! The order is exact, but the time of a decision is known only within the bounds of its batch.
//! A state is therefore certain from its own latest time until the earliest time of the next one.
//! Brokers learn of a decision later, and may act on the previous state until they do.
//!
//! The record is always a prefix of the decisions. It ends early at a [`Gap`], and says nothing about
//! the time after that. It starts with the state before the workload, so a round does not show the
//! elections of earlier rounds.

mod configs;
pub mod partition;
mod replay;
pub mod state;

use std::collections::BTreeMap;

use history::METADATA_PARTITION;
use history::decision::{DecisionValue, GapReason};
use history::{At, Effect, History};

use self::partition::PartitionRecord;
pub(crate) use self::replay::Departure;
use self::replay::Replay;
use self::state::Bounds;
use crate::verdict::sentence::Sentence;

/// Kafka's controller splits a heartbeat or a registration into batches of this many records.
const MAX_BATCH_RECORDS: u16 = 10_000;

/// Why the record is incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gap {
    NotRecorded,
    Unread(GapReason),
    /// The run did not finish.
    Truncated,
    /// The event with this index does not continue the record, which no run writes.
    Misplaced(u64),
    /// The log could not be followed after a fault had damaged it.
    Damaged,
}

impl Gap {
    pub(crate) fn reason(self) -> Sentence {
        match self {
            Self::NotRecorded => "the history has no metadata log".into(),
            Self::Unread(reason) => reason.to_string().into(),
            Self::Truncated => "the history has only part of the metadata log".into(),
            Self::Misplaced(index) => {
                let summary = "decisions are missing, repeated or out of order";
                Sentence::summarized(summary, "none was checked from ").cite(index).then(" on")
            }
            Self::Damaged => "a fault damaged the metadata log".into(),
        }
    }
}

/// What became of the part of an operation that did not fit into a batch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rest {
    None,
    Follows,
    /// The controller failed before it wrote that part.
    Lost,
}

impl Rest {
    /// Takes the offset, the epoch and the number of changes of a batch.
    fn of((offset, epoch, count): (i64, i32, usize), next: Option<&DecisionValue>) -> Self {
        let Some(DecisionValue::Batch { offset: next, epoch: own, .. }) = next else {
            return Self::None;
        };
        if *own == epoch && next.checked_sub(offset) == Some(MAX_BATCH_RECORDS.into()) {
            Self::Follows
        } else if *own != epoch && count >= MAX_BATCH_RECORDS.into() {
            Self::Lost
        } else {
            Self::None
        }
    }
}

#[derive(Debug, Default)]
pub struct Decisions<'a> {
    /// The incarnations of each partition, oldest first, by the brokers' name for it.
    partitions: BTreeMap<&'a str, Vec<PartitionRecord<'a>>>,
    pub(crate) departures: Vec<Departure<'a>>,
    /// When each broker registered a process, in order.
    pub(crate) registrations: BTreeMap<i32, Vec<Bounds>>,
    /// The event of each change of a broker's registration, and whether it left the broker active.
    activity: BTreeMap<i32, Vec<(u64, bool)>>,
    pub(crate) gap: Option<Gap>,
    /// Every decision before this time is in the record.
    pub(crate) known_until_ns: u64,
}

impl<'a> Decisions<'a> {
    pub fn new(history: &'a History) -> Self {
        let missing = |gap| Self { gap: Some(gap), ..Self::default() };
        let Some((first, rest)) = history.decisions.split_first() else {
            return missing(Gap::NotRecorded);
        };
        let (controllers, initial) = match &first.value {
            DecisionValue::Start { controllers, changes } => (controllers, changes),
            DecisionValue::Gap { reason } => return missing(Gap::Unread(*reason)),
            _ => return missing(Gap::Misplaced(first.index)),
        };
        let (mut replay, damaged) = (Replay::new(controllers), first_damage(history, controllers));
        replay.apply(
            Bounds { index: first.index, earliest_ns: 0, latest_ns: first.time_ns },
            &[initial],
            false,
        );
        let mut parts = Vec::new();
        let (mut gap, mut known_until_ns) = (Some(Gap::Truncated), 0);
        let mut following = rest.iter().skip(1);
        for (expected, &At { index, time_ns, ref value }) in (0..).zip(rest) {
            let next = following.next();
            match value {
                DecisionValue::Batch { number, offset, epoch, asked_ns, changes }
                    if *number == expected =>
                {
                    if parts.is_empty() {
                        known_until_ns = time_ns.min(*asked_ns).max(known_until_ns);
                    }
                    parts.push(changes.as_slice());
                    let rest = Rest::of((*offset, *epoch, changes.len()), next.map(|it| &it.value));
                    if rest != Rest::Follows {
                        let at = Bounds { index, earliest_ns: known_until_ns, latest_ns: time_ns };
                        replay.apply(at, &std::mem::take(&mut parts), rest == Rest::Lost);
                    }
                    continue;
                }
                DecisionValue::End { batches, asked_ns }
                    if *batches == expected && rest.last().is_some_and(|it| it.index == index) =>
                {
                    (gap, known_until_ns) = (None, *asked_ns);
                }
                DecisionValue::Gap { .. } if damaged.is_some_and(|it| it < index) => {
                    gap = Some(Gap::Damaged);
                }
                DecisionValue::Gap { reason } => gap = Some(Gap::Unread(*reason)),
                _ => gap = Some(Gap::Misplaced(index)),
            }
            break;
        }
        let Replay { mut partitions, departures, registrations, activity, .. } = replay;
        for record in partitions.values_mut().flatten() {
            record.is_complete = gap.is_none() || record.deleted.is_some();
            record.known_until_ns = record.deleted.map_or(known_until_ns, |it| it.earliest_ns);
        }
        Self { partitions, departures, registrations, activity, gap, known_until_ns }
    }

    pub fn all(&self) -> impl Iterator<Item = &PartitionRecord<'a>> {
        self.partitions.values().flatten()
    }

    /// Returns false if the decisions before the event `index` had `broker` unregistered, fenced or in
    /// controlled shutdown.
    pub(crate) fn is_active_before(&self, broker: i32, index: u64) -> bool {
        let changes = self.activity.get(&broker).map_or(&[][..], Vec::as_slice);
        changes[..changes.partition_point(|it| it.0 < index)].last().is_some_and(|it| it.1)
    }

    /// Returns the record of `partition`, as brokers name it. An empty `topic_id` matches only if the
    /// partition had a single incarnation.
    pub fn of(&self, partition: &str, topic_id: &str) -> Option<&PartitionRecord<'a>> {
        match self.partitions.get(partition)?.as_slice() {
            [only] if topic_id.is_empty() => Some(only),
            all => all.iter().find(|it| it.topic_id == topic_id),
        }
    }
}

/// Returns the index of the first fault that destroyed synced metadata of a voter. A controller that
/// is replaced leaves the voters instead.
fn first_damage(history: &History, controllers: &[i32]) -> Option<u64> {
    let voters: Vec<String> = controllers.iter().map(|id| history.brokers.name(*id)).collect();
    let damages = history.faults().possible().filter(|fault| {
        let is_corrupted = fault.has_any(&[Effect::ReplicaCorruption])
            && fault.targets.key.as_deref() == Some(METADATA_PARTITION);
        let is_wiped = fault.has_any(&[Effect::DiskLoss]) && !fault.has_any(&[Effect::VoterChange]);
        (is_corrupted || is_wiped) && fault.nodes().iter().any(|node| voters.contains(node))
    });
    damages.map(|fault| fault.requested.index).min()
}
