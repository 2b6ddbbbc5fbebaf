//! The leader epochs of a partition: who led each, from when, and from which offset.
//!
//! Samples show an election late or not at all, so every value is a bound. A node has not led an
//! epoch while it still reports an earlier one. If the leader of an epoch is unknown, that must hold
//! for every replica that may have led it.
//!
//! A node that is not probed would thus seem to lead from its last probe on. Two rules bound the
//! time in which an epoch can have committed records:
//!
//! - A node that is down or paused commits nothing. It cannot have committed a record that was sent
//!   after it stopped, and was observed before it ran again.
//! - An epoch without an entry in a later leader's epoch cache has appended no committed record, but
//!   may have committed inherited ones. To do so, its whole ISR had truncated to its leader's log, so
//!   that leader had every earlier record that the later leader has. It was therefore elected after
//!   the last of them was appended.
//!
//! The second rule assumes clean elections, so the permissions do not rely on these bounds.

use std::collections::{BTreeMap, BTreeSet};

use history::AssignmentValue;
use history::{At, Capability, History, Probe};

use super::{ReplicatedLog, Response, Sample};
use crate::model::capabilities::lacks;
use crate::model::compaction::may_rewrite;
use crate::model::downtime::Downtime;

/// The number of epochs that are ruled out for one record at most, to keep time linear.
const MAX_EXCLUDED_TERMS: usize = 64;

/// A leader epoch, or a range of epochs that no sample shows.
#[derive(Debug, Default)]
pub struct Term<'a> {
    /// The nodes that were seen to lead it. A correct cluster has at most one.
    pub leaders: BTreeSet<&'a str>,
    followers: BTreeSet<&'a str>,
    /// When this epoch or a later one was first reported. `None` for the epochs after the last.
    pub seen_ns: Option<u64>,
    /// A time at which no node had led it yet.
    pub not_before_ns: u64,
    /// A time at which it had not committed anything yet. At least `not_before_ns`.
    idle_until_ns: u64,
    /// The nodes that may have led it, each with a time at which it had not. Empty if unknown.
    candidates: Vec<(&'a str, u64)>,
    /// An upper bound for the leader's log end offset at its election, with the evidence.
    pub(crate) start: Option<(i64, Sample<'a>)>,
    /// When it was first seen to have a leader, on a system that does not show where epochs start.
    pub(crate) led_ns: Option<u64>,
}

impl Term<'_> {
    pub(crate) fn may_be_led_by(&self, node: &str) -> bool {
        self.leaders.contains(node) || (self.leaders.is_empty() && !self.followers.contains(node))
    }

    /// Returns false if no leader of this epoch can have run during the inclusive interval.
    fn may_commit(&self, downtime: &Downtime<'_>, from_ns: u64, to_ns: u64) -> bool {
        let may_run = |&(node, before_ns): &(&str, u64)| {
            before_ns < to_ns && downtime.exit_before(node, from_ns.max(before_ns), to_ns).is_none()
        };
        self.idle_until_ns < to_ns
            && (self.candidates.is_empty() || self.candidates.iter().any(may_run))
    }
}

/// Pairs of the highest epoch so far and a time until which there was no higher one.
#[derive(Debug, Default)]
struct Progress(Vec<(i32, u64)>);

impl Progress {
    fn push(&mut self, epoch: i32, time_ns: u64) {
        match self.0.last_mut() {
            Some((last, until_ns)) if *last == epoch => *until_ns = time_ns.max(*until_ns),
            Some((last, _)) if *last > epoch => {}
            _ => self.0.push((epoch, time_ns)),
        }
    }

    fn before(&self, epoch: i32) -> Option<u64> {
        let earlier = self.0.partition_point(|(known, _)| *known < epoch);
        self.0[..earlier].last().map(|(_, time_ns)| *time_ns)
    }
}

#[derive(Debug, Default)]
pub struct Leadership<'a> {
    pub terms: BTreeMap<i32, Term<'a>>,
    by_node: BTreeMap<&'a str, Progress>,
    /// From the leader lookups to which every broker responded.
    of_cluster: Progress,
    /// Each epoch, with the time until which no later one committed anything. Both ascend.
    current_until: Vec<(i32, u64)>,
    /// Each epoch with its [`Term::seen_ns`], or `u64::MAX`. Both ascend.
    first_seen: Vec<(i32, u64)>,
}

impl<'a> Leadership<'a> {
    pub(super) fn new(
        history: &History,
        log: &ReplicatedLog<'a>,
        metadata: &[&'a At<AssignmentValue>],
    ) -> Self {
        let mut leadership = Self::default();
        for sample in log.samples.iter().filter(|sample| sample.epoch >= 0) {
            let has_probes = !lacks(history, Capability::ReplicaProbes);
            leadership.add(sample, has_probes);
            if sample.leads && !has_probes && history.discovery.is_some() {
                let term = leadership.seen(sample.epoch, sample.received_ns);
                term.led_ns.get_or_insert(sample.received_ns);
            }
        }
        for At { time_ns, value, .. } in metadata {
            leadership.seen(value.leader_epoch, *time_ns).leaders.insert(&value.leader);
        }
        let successors: Vec<i32> = leadership.terms.keys().map(|it| it.saturating_add(1)).collect();
        let mut terms = std::mem::take(&mut leadership.terms);
        for epoch in successors {
            terms.entry(epoch).or_default();
        }
        // The cache of a replica that has copied a compacted log lacks epochs that had records.
        if !may_rewrite(history, log.name) {
            bound_empty_terms(&log.probes, &mut terms);
        }
        let replicas = log.assignments.during(0, u64::MAX).map(|replicas| replicas.nodes);
        let (mut seen_ns, mut until_ns) = (None, None::<u64>);
        for (epoch, term) in terms.iter_mut().rev() {
            seen_ns = seen_ns.into_iter().chain(term.seen_ns).min();
            term.seen_ns = seen_ns;
            let candidates = Some(&term.leaders).filter(|it| !it.is_empty()).or(replicas.as_ref());
            let nodes = candidates.into_iter().flatten().filter(|node| term.may_be_led_by(node));
            term.candidates = nodes.map(|node| (*node, leadership.before(node, *epoch))).collect();
            let earliest = term.candidates.iter().map(|(_, time_ns)| *time_ns).min();
            // If every replica followed, the epoch had no leader.
            let otherwise = seen_ns.filter(|_| candidates.is_some());
            term.not_before_ns = earliest
                .or(otherwise)
                .or_else(|| leadership.of_cluster.before(*epoch))
                .unwrap_or(0);
            term.idle_until_ns = term.idle_until_ns.max(term.not_before_ns);
            leadership.current_until.extend(until_ns.map(|until_ns| (*epoch, until_ns)));
            leadership.first_seen.push((*epoch, seen_ns.unwrap_or(u64::MAX)));
            until_ns = Some(term.idle_until_ns.min(until_ns.unwrap_or(u64::MAX)));
        }
        leadership.current_until.reverse();
        leadership.first_seen.reverse();
        Self { terms, ..leadership }
    }

    /// Returns the latest epoch that `node` can have been in at `time_ns`, if a later probe bounds it.
    pub(crate) fn latest_on(&self, node: &str, time_ns: u64) -> Option<i32> {
        let Progress(epochs) = self.by_node.get(node)?;
        let ended = epochs.partition_point(|(_, until_ns)| *until_ns < time_ns);
        epochs.get(ended).map(|(epoch, _)| *epoch)
    }

    /// Returns a time at which `node` had not yet reached `epoch`.
    pub(crate) fn before(&self, node: &str, epoch: i32) -> u64 {
        self.before_on(node, epoch).max(self.of_cluster.before(epoch)).unwrap_or(0)
    }

    /// Returns when the last probe of `node` was requested before it first reported `epoch`.
    pub(crate) fn before_on(&self, node: &str, epoch: i32) -> Option<u64> {
        self.by_node.get(node)?.before(epoch)
    }

    /// Returns the lowest epoch that had not been reported before `time_ns`.
    pub(crate) fn first_unseen(&self, time_ns: u64) -> Option<i32> {
        let seen = self.first_seen.partition_point(|(_, seen_ns)| *seen_ns < time_ns);
        self.first_seen.get(seen).map(|(epoch, _)| *epoch)
    }

    /// Like [`Self::latest_at`], for a record that was sent at `sent_ns` or later.
    pub fn latest_since(&self, downtime: &Downtime<'_>, sent_ns: u64, time_ns: u64) -> Option<i32> {
        let latest = self.latest_at(time_ns);
        let terms = self.terms.range(..=latest.unwrap_or(i32::MAX)).rev();
        let found =
            terms.take(MAX_EXCLUDED_TERMS).find(|it| it.1.may_commit(downtime, sent_ns, time_ns));
        found.map_or(latest, |(epoch, term)| term.seen_ns.map(|_| *epoch))
    }

    /// Returns the latest epoch that can have committed a record by `time_ns`, if the samples bound
    /// it.
    pub fn latest_at(&self, time_ns: u64) -> Option<i32> {
        let ended = self.current_until.partition_point(|(_, until_ns)| *until_ns < time_ns);
        self.current_until.get(ended).map(|(epoch, _)| *epoch)
    }

    fn seen(&mut self, epoch: i32, time_ns: u64) -> &mut Term<'a> {
        let term = self.terms.entry(epoch).or_default();
        term.seen_ns = Some(time_ns.min(term.seen_ns.unwrap_or(u64::MAX)));
        term
    }

    fn add(&mut self, sample: &Sample<'a>, batches_have_epochs: bool) {
        let Sample { node, epoch, requested_ns, .. } = *sample;
        let term = self.seen(epoch, sample.received_ns);
        if sample.leads { &mut term.leaders } else { &mut term.followers }.insert(node);
        if let Some(log_end) = sample.log_end().filter(|_| sample.leads) {
            self.starts_by(epoch, log_end, sample);
        }
        match sample.response {
            Response::Probe(probe) => {
                self.by_node.entry(node).or_default().push(epoch, requested_ns);
                for (epoch, start) in probe.epochs.iter().filter(|_| probe.leads) {
                    self.starts_by(*epoch, *start, sample);
                }
            }
            Response::Fetch(fetch) if batches_have_epochs => {
                if let Some(batch) = fetch.batches.iter().find(|batch| batch.epoch == epoch) {
                    self.starts_by(epoch, batch.first, sample);
                }
            }
            Response::Bounds(bounds) if bounds.unreachable.is_empty() => {
                self.of_cluster.push(epoch, requested_ns);
            }
            _ => {}
        }
    }

    fn starts_by(&mut self, epoch: i32, offset: i64, sample: &Sample<'a>) {
        let term = self.seen(epoch, sample.received_ns);
        if term.start.is_none_or(|(known, _)| offset < known) {
            term.start = Some((offset, *sample));
        }
    }
}

/// Sets [`Term::idle_until_ns`] for the epochs without a known leader that lie between the last two
/// entries of a leader's epoch cache.
fn bound_empty_terms(probes: &[&Probe], terms: &mut BTreeMap<i32, Term<'_>>) {
    let mut leaders: BTreeMap<i32, Vec<&Probe>> = BTreeMap::new();
    for probe in probes.iter().filter(|probe| probe.leads) {
        leaders.entry(probe.state.leader_epoch).or_default().push(probe);
    }
    for (epoch, probes) in &leaders {
        let entries = probes.iter().find_map(|probe| match probe.epochs[..] {
            [.., (previous, _), (own, start)] if previous < own && own == *epoch => {
                Some((previous, start))
            }
            _ => None,
        });
        let Some((previous, start)) = entries else { continue };
        let mut earlier = leaders.get(&previous).into_iter().flatten();
        let Some(shorter) = earlier.rfind(|probe| probe.state.log_end < start) else { continue };
        let between = terms.range_mut(previous + 1..*epoch).rev().take(MAX_EXCLUDED_TERMS);
        for (_, term) in between.filter(|it| it.1.leaders.is_empty() && it.1.start.is_none()) {
            term.idle_until_ns = term.idle_until_ns.max(shorter.asked_ns);
        }
    }
}
