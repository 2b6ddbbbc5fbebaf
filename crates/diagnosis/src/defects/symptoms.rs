//! Attaches the occurrences without a cause to the events that reached them.
//!
//! An event *reaches* an occurrence if [`REACH`] says that it can produce that anomaly, and if the
//! occurrence is on its partition, does not precede it, and involves its offsets. Whoever accepts the
//! event accepts that occurrence too.
//!
//! Sampling misses many events, or sees them late. Two defects are therefore *listed* together if one
//! can produce the other on a partition that has both. Each still needs its own acceptance. Only a
//! cause shows that the occurrences on two partitions are one defect.
//!
//! Invariant: nothing reaches a lost write, or an occurrence with a cause.

use std::collections::{BTreeMap, BTreeSet};

#[allow(clippy::enum_glob_use, reason = "the tables name half of the anomalies")]
use checkers::AnomalyKind::{self as Kind, *};
use checkers::Class;
use history::{COORDINATOR_TOPICS, OFFSETS_TOPIC, topic_of};

const ORDER: &[Kind] = &[
    IntNonmonotonicPoll,
    IntNonmonotonicSend,
    IntPollSkip,
    NonmonotonicPoll,
    NonmonotonicSend,
    PollSkip,
    ProducerReorder,
    ReadBeforeSend,
    RealtimeOrder,
];
/// The signs that a leader's producer state differs from its earlier responses.
const PRODUCER_STATE: &[Kind] = &[MisnumberedBatch, SequenceRefused];
const CONTENTS: &[Kind] = &[InconsistentOffsets, ReadUncommittedHw, ReplicaDivergence];
const TRANSACTIONS: &[Kind] = &[G1a, HangingTxn, TornTxn, ZombieWrite];
const GROUPS: &[Kind] = &[FencedCommit, OffsetCommitAhead, OffsetCommitLost, WrongAssignment];

/// What each kind of event can produce on its partition. Each precedes everything that it produces.
const REACH: &[(Kind, &[&[Kind]])] = &[
    (
        IllegalDecision,
        &[&[
            UncheckedIsrChange,
            IsrInvalid,
            TruncationBelowHw,
            HwRegression,
            LostWrite,
            WrongLeader,
        ]],
    ),
    (
        UncheckedIsrChange,
        &[&[IsrInvalid, HwViolation, AckUnderReplicated, HwRegression, LostWrite]],
    ),
    (MissingLeaderEpoch, &[CONTENTS, &[TruncationBelowHw, LostWrite, WrongLookup, StuckReplica]]),
    (
        ReplicaBounds,
        &[&[TruncationBelowHw, HwViolation, HwRegression, FalseOutOfRange, ReplicaDivergence]],
    ),
    (TruncationBelowHw, &[CONTENTS, &[IsrInvalid, HwRegression, LostWrite]]),
    (IsrInvalid, &[&[HwViolation, AckUnderReplicated, HwRegression, LostWrite]]),
    (
        HwViolation,
        &[CONTENTS, PRODUCER_STATE, &[AckUnderReplicated, HwRegression, LsoViolation, LostWrite]],
    ),
    (AckUnderReplicated, &[PRODUCER_STATE, &[HwRegression, LostWrite]]),
    (CorruptRecord, &[CONTENTS, &[ForeignRecord, NoWriter, Unavailable]]),
    (ForeignRecord, &[CONTENTS, ORDER, PRODUCER_STATE, &[NoWriter, G1a, LostWrite]]),
    (NoWriter, &[CONTENTS, ORDER, &[LostWrite]]),
    (WrongDeletion, &[&[LostWrite, FalseOutOfRange]]),
    (
        LostWrite,
        &[
            CONTENTS,
            ORDER,
            PRODUCER_STATE,
            &[Duplicate, FalseOutOfRange, HwRegression, LsoRegression, TornTxn, WrongCompaction],
            &[WrongLookup, StuckReplica, Unavailable],
        ],
    ),
    (HwRegression, &[CONTENTS, PRODUCER_STATE, &[LsoRegression, FalseOutOfRange, StuckReplica]]),
    (Duplicate, &[ORDER, PRODUCER_STATE, &[InconsistentOffsets]]),
    (ReplicaDivergence, &[&[ReadUncommittedHw, InconsistentOffsets, StuckReplica]]),
    (ReadUncommittedHw, &[ORDER, &[InconsistentOffsets, FalseOutOfRange]]),
    (InconsistentOffsets, &[ORDER]),
    (MisnumberedBatch, &[&[G1a, HangingTxn]]),
    (LsoViolation, &[&[ReadBeyondLso, G1a]]),
    (ReadBeyondLso, &[&[G1a]]),
    // Once one consumer has read an aborted record, the others seem to skip it.
    (G1a, &[&[TornTxn, HangingTxn, ZombieWrite, PollSkip, IntPollSkip]]),
];

fn can_produce(event: Kind, kind: Kind) -> bool {
    REACH.iter().filter(|it| it.0 == event).flat_map(|it| it.1).any(|it| it.contains(&kind))
}

/// Returns true if two anomalies are the same violation of safety, or one can produce the other. A
/// lost write can produce almost any, so that does not count.
pub fn are_related(one: &str, other: &str) -> bool {
    let leads_to = |event, kind| event != LostWrite && can_produce(event, kind);
    Kind::named(one).zip(Kind::named(other)).is_some_and(|(one, other)| {
        (one == other && one.class() == Class::Safety)
            || leads_to(one, other)
            || leads_to(other, one)
    })
}

/// One occurrence of an anomaly.
#[derive(Clone, Debug)]
pub(crate) struct Seen<'a> {
    /// The name that it has without its cause.
    pub(crate) name: String,
    pub(crate) cause: Option<String>,
    pub(crate) kind: Option<Kind>,
    pub(crate) class: Class,
    /// Its partition or node, or the topic of a lane's failure that has neither.
    pub(crate) place: Option<&'a str>,
    pub(crate) offsets: Option<(i64, i64)>,
    /// The indices of its first and last events.
    pub(crate) events: Option<(u64, u64)>,
}

/// Where one occurrence belongs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attribution {
    /// The defect under which it is listed, unless it leads that itself.
    pub(crate) symptom_of: Option<String>,
    /// The defect whose event has reached it.
    pub(crate) reached_by: Option<String>,
}

/// The occurrences of one kind that one defect has on one partition.
struct Event {
    defect: String,
    kind: Kind,
    offsets: Option<(i64, i64)>,
    events: Option<(u64, u64)>,
}

fn overlap<T: Ord>(a: Option<(T, T)>, b: Option<(T, T)>) -> Option<bool> {
    a.zip(b).map(|(a, b)| a.0 <= b.1 && b.0 <= a.1)
}

fn union<T: Copy + Ord>(a: Option<(T, T)>, b: Option<(T, T)>) -> Option<(T, T)> {
    a.zip(b).map(|(a, b)| (a.0.min(b.0), a.1.max(b.1))).or(a).or(b)
}

impl Event {
    /// Without offsets, only the time shows that a violation of safety concerns the same records.
    fn is_in_time_for(&self, seen: &Seen<'_>, needs_overlap: bool) -> bool {
        self.events.zip(seen.events).is_some_and(|(own, its)| {
            own.0 <= its.1 && (its.0 <= own.1 || !needs_overlap || seen.class != Class::Safety)
        })
    }

    fn reaches(&self, kind: Kind, seen: &Seen<'_>) -> bool {
        let shared = overlap(self.offsets, seen.offsets);
        can_produce(self.kind, kind)
            && shared != Some(false)
            && self.is_in_time_for(seen, shared.is_none() && self.offsets.is_some())
    }
}

#[derive(Default)]
struct Events<'a>(BTreeMap<&'a str, Vec<Event>>);

impl<'a> Events<'a> {
    fn add(&mut self, defect: &str, seen: &Seen<'a>) {
        let Some((place, kind)) = seen.place.zip(seen.kind) else { return };
        let all = self.0.entry(place).or_default();
        let &Seen { offsets, events, .. } = seen;
        // Ranges that do not touch stay apart, so that nothing between them counts as reached.
        let is_same = |it: &&mut Event| {
            let around = offsets.map(|(low, high)| (low.saturating_sub(1), high.saturating_add(1)));
            it.defect == defect && it.kind == kind && overlap(it.offsets, around) != Some(false)
        };
        match all.iter_mut().rev().find(is_same) {
            Some(it) => {
                (it.offsets, it.events) = (union(it.offsets, offsets), union(it.events, events));
            }
            None => all.push(Event { defect: defect.to_owned(), kind, offsets, events }),
        }
    }

    /// Returns the defect of the first event that can have produced `seen`.
    fn source(&self, seen: &Seen<'_>) -> Option<&str> {
        let (kind, place) = (seen.kind?, seen.place?);
        let own = seen.cause.as_ref().unwrap_or(&seen.name);
        let on = |is_wanted: &dyn Fn(&str) -> bool| -> Vec<&Event> {
            self.0.iter().filter(|it| is_wanted(it.0)).flat_map(|it| it.1).collect()
        };
        let mut here =
            self.0.get(place).map_or_else(|| on(&|it| topic_of(it) == place), Vec::from_iter);
        here.retain(|it| it.defect != *own && it.reaches(kind, seen));
        if here.is_empty() && (GROUPS.contains(&kind) || TRANSACTIONS.contains(&kind)) {
            // A coordinator keeps its state in any partition of its topic.
            here = on(&|it| {
                COORDINATOR_TOPICS.contains(&topic_of(it))
                    && (topic_of(it) == OFFSETS_TOPIC) == GROUPS.contains(&kind)
            });
            here.retain(|it| it.kind == HwRegression && it.is_in_time_for(seen, true));
        }
        here.first().map(|it| it.defect.as_str())
    }
}

/// Returns the attribution of each of `all`, which are the occurrences of one run.
pub(crate) fn attribute(all: &[Seen<'_>]) -> Vec<Attribution> {
    let rank = |it: &Seen<'_>| REACH.iter().position(|(kind, _)| Some(*kind) == it.kind);
    let mut order: Vec<usize> = (0..all.len()).collect();
    order.sort_by_key(|at| (all[*at].cause.is_none(), rank(&all[*at]).unwrap_or(usize::MAX)));
    let (mut events, mut found) = (Events::default(), vec![Attribution::default(); all.len()]);
    for at in order {
        let seen = &all[at];
        if seen.cause.is_none() && seen.kind != Some(LostWrite) {
            found[at].reached_by = events.source(seen).map(str::to_owned);
        }
        events.add(root(seen, &found[at]), seen);
    }
    let leads = leads(all, &found, &events);
    let causes: BTreeSet<&str> = all.iter().filter_map(|it| it.cause.as_deref()).collect();
    let listed = all.iter().zip(&found).map(|(seen, it)| {
        let root = root(seen, it);
        let lead = leads.get(&(root, seen.place.filter(|_| !causes.contains(root))));
        let lead = lead.copied().unwrap_or(root);
        let own = seen.cause.as_ref().unwrap_or(&seen.name);
        Attribution { symptom_of: (lead != own).then(|| lead.to_owned()), ..it.clone() }
    });
    listed.collect()
}

/// Returns the name of the defect that `seen` is evidence of.
fn root<'a>(seen: &'a Seen<'_>, attribution: &'a Attribution) -> &'a str {
    attribution.reached_by.as_ref().or(seen.cause.as_ref()).unwrap_or(&seen.name)
}

/// The name of a defect, and its place unless it has a cause.
type Defect<'a> = (&'a str, Option<&'a str>);

/// Returns the name under which each defect is listed: the most severe one that it is linked to.
fn leads<'a>(
    all: &'a [Seen<'_>],
    found: &'a [Attribution],
    events: &'a Events<'_>,
) -> BTreeMap<Defect<'a>, &'a str> {
    let (mut severities, mut links) = (BTreeMap::new(), BTreeSet::new());
    for (seen, attribution) in all.iter().zip(found).filter(|it| it.1.reached_by.is_none()) {
        let (root, is_loss) = (root(seen, attribution), seen.kind == Some(LostWrite));
        let position = REACH.iter().position(|(kind, _)| Some(*kind) == seen.kind);
        let own =
            (seen.cause.is_none(), seen.class, !is_loss, position.unwrap_or(usize::MAX), root);
        let defect = (root, seen.place.filter(|_| seen.cause.is_none()));
        let worst = severities.entry(defect).or_insert(own);
        *worst = own.min(*worst);
    }
    for (place, own) in &events.0 {
        let defect = |it: &'a Event| {
            let defects = [Some(*place), None].map(|place| (it.defect.as_str(), place));
            Some((defects.into_iter().find(|it| severities.contains_key(it))?, it.kind))
        };
        let distinct: BTreeMap<_, _> =
            own.iter().filter_map(defect).map(|it| ((it.0, it.1.name()), it)).collect();
        for (event, kind) in distinct.values() {
            // A cause can be missing for only some occurrences of an anomaly.
            let is_linked = |(other, its): &&(Defect<'_>, Kind)| {
                can_produce(*kind, *its) || (kind == its && *its != LostWrite && other.1.is_some())
            };
            links.extend(distinct.values().filter(is_linked).map(|it| (*event, it.0)));
        }
    }
    // Each link passes on the more severe lead, until none changes.
    let mut is_changing = true;
    while std::mem::take(&mut is_changing) {
        for (one, other) in &links {
            let worst = severities[one].min(severities[other]);
            for defect in [*one, *other] {
                is_changing |= severities.insert(defect, worst) != Some(worst);
            }
        }
    }
    severities.into_iter().map(|(defect, worst)| (defect, worst.4)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses `ANOMALY PLACE OFFSET INDEX [CAUSE]`, in which `-` is no offset.
    fn seen(text: &str) -> Seen<'_> {
        let words: Vec<&str> = text.split(' ').collect();
        Seen {
            name: words[0].to_owned(),
            cause: words.get(4).map(ToString::to_string),
            kind: Kind::named(words[0]),
            class: Class::of(words[0]),
            place: Some(words[1]),
            offsets: words[2].parse().ok().map(|it| (it, it)),
            events: words[3].parse().ok().map(|it: u64| (it, it + 2)),
        }
    }

    /// Returns what has reached the last occurrence, and under what it is listed.
    fn last(all: &[&str]) -> (String, String) {
        let found = attribute(&all.iter().map(|it| seen(it)).collect::<Vec<_>>()).pop().unwrap();
        (found.reached_by.unwrap_or_default(), found.symptom_of.unwrap_or_default())
    }

    const LOSS: &str = "lost-write t-0 5 10 a.b";
    const CUT: &str = "hw-regression __consumer_offsets-1 5 10 a.b";

    #[test]
    fn event_reaches_only_what_it_can_produce_on_its_records() {
        for (event, other, expected) in [
            (LOSS, "duplicate t-0 5 20", "a.b"),
            (LOSS, "duplicate t-0 6 20", ""),
            (LOSS, "duplicate t-1 5 20", ""),
            (LOSS, "duplicate t-0 5 1", ""),
            (LOSS, "duplicate t-0 5 20 c.d", ""),
            (LOSS, "G1a t-0 5 20", ""),
            (LOSS, "lost-write t-0 5 20", ""),
            (LOSS, "hw-regression t-0 - 11", "a.b"),
            (LOSS, "hw-regression t-0 - 20", ""),
            (LOSS, "stuck-replica t - 20", "a.b"),
            (
                "missing-leader-epoch t-0 - 1",
                "truncation-below-hw t-0 5 20",
                "missing-leader-epoch",
            ),
            ("missing-leader-epoch t-0 - 1", "duplicate t-0 5 20", ""),
            ("G1a t-0 5 10 a.b", "poll-skip t-0 5 20", "a.b"),
            ("G1a t-0 5 10 a.b", "poll-skip t-0 9 20", ""),
            (CUT, "offset-commit-lost t-0 7 11", "a.b"),
            (CUT, "offset-commit-lost t-0 7 20", ""),
            (CUT, "torn-txn t-0 7 11", ""),
        ] {
            assert_eq!(last(&[event, other]).0, expected, "{other}");
        }
    }

    #[test]
    fn failure_that_was_not_reached_is_listed_only_with_an_event_on_its_partition() {
        let listed = |name: &str| (String::new(), name.to_owned());
        assert_eq!(last(&[LOSS, "duplicate t-0 5 20", "duplicate t-1 9 30"]), listed(""));
        assert_eq!(last(&[LOSS, "isr-invalid t-0 - 1", "isr-invalid t-1 - 1"]), listed(""));
        assert_eq!(last(&["isr-invalid t-0 - 9 a.b", "isr-invalid t-0 - 1"]), listed("a.b"));
        assert_eq!(last(&[LOSS, "isr-invalid t-0 - 1"]), listed("a.b"));
        assert_eq!(last(&[LOSS, "duplicate t-0 9 30"]), listed("a.b"));
        assert_eq!(last(&[LOSS, "duplicate t-1 5 10"]), listed(""));
        assert_eq!(last(&[LOSS, "lost-write t-0 6 10"]), listed(""));
    }

    #[test]
    fn each_event_precedes_those_that_it_can_produce() {
        for (position, (kind, produced)) in REACH.iter().enumerate() {
            for (earlier, _) in &REACH[..=position] {
                assert!(produced.iter().all(|it| !it.contains(earlier)), "{kind}: {earlier}");
            }
        }
    }
}
