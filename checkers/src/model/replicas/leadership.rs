//! The leader epochs of a partition: who led each, from when, and from which offset.
//!
//! Samples show an election late or not at all, so every value is a bound. A node has not led an
//! epoch while it still reports an earlier one. If the leader of an epoch is unknown, that must hold
//! for every replica that may have led it.

use std::collections::{BTreeMap, BTreeSet};

use history::internal::AssignmentValue;
use history::{At, Capability, History};

use super::{ReplicatedLog, Response, Sample};
use crate::model::capabilities::lacks;

/// A leader epoch, or a range of epochs that no sample shows.
#[derive(Debug, Default)]
pub(crate) struct Term<'a> {
    /// The nodes that were seen to lead it. A correct cluster has at most one.
    pub(crate) leaders: BTreeSet<&'a str>,
    followers: BTreeSet<&'a str>,
    /// When this epoch or a later one was first reported. `None` for the epochs after the last.
    pub(crate) seen_ns: Option<u64>,
    /// A time at which no node had led it yet.
    pub(crate) not_before_ns: u64,
    /// An upper bound for the leader's log end offset at its election, with the evidence.
    pub(crate) start: Option<(i64, Sample<'a>)>,
}

impl Term<'_> {
    pub(crate) fn may_be_led_by(&self, node: &str) -> bool {
        self.leaders.contains(node) || (self.leaders.is_empty() && !self.followers.contains(node))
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

    fn before(&self, epoch: i32) -> u64 {
        let earlier = self.0.partition_point(|(known, _)| *known < epoch);
        self.0[..earlier].last().map_or(0, |(_, time_ns)| *time_ns)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Leadership<'a> {
    pub(crate) terms: BTreeMap<i32, Term<'a>>,
    by_node: BTreeMap<&'a str, Progress>,
    /// From the leader lookups to which every broker responded.
    of_cluster: Progress,
    /// Each epoch, with the time until which no later one had a leader. Both ascend.
    current_until: Vec<(i32, u64)>,
}

impl<'a> Leadership<'a> {
    pub(super) fn new(
        history: &History,
        log: &ReplicatedLog<'a>,
        metadata: &[&'a At<AssignmentValue>],
    ) -> Self {
        let mut leadership = Self::default();
        for sample in log.samples.iter().filter(|sample| sample.epoch >= 0) {
            leadership.add(sample, !lacks(history, Capability::ReplicaProbes));
        }
        for At { time_ns, value, .. } in metadata {
            leadership.seen(value.leader_epoch, *time_ns).leaders.insert(&value.leader);
        }
        let successors: Vec<i32> = leadership.terms.keys().map(|it| it.saturating_add(1)).collect();
        let mut terms = std::mem::take(&mut leadership.terms);
        for epoch in successors {
            terms.entry(epoch).or_default();
        }
        let replicas = log.assignments.during(0, u64::MAX).map(|replicas| replicas.nodes);
        let (mut seen_ns, mut until_ns) = (None, None::<u64>);
        for (epoch, term) in terms.iter_mut().rev() {
            seen_ns = seen_ns.into_iter().chain(term.seen_ns).min();
            term.seen_ns = seen_ns;
            let candidates = Some(&term.leaders).filter(|it| !it.is_empty()).or(replicas.as_ref());
            let times = candidates.into_iter().flatten().filter(|node| term.may_be_led_by(node));
            let earliest = times.map(|node| leadership.before(node, *epoch)).min();
            // If every replica followed, the epoch had no leader.
            let otherwise = seen_ns.filter(|_| candidates.is_some());
            term.not_before_ns =
                earliest.or(otherwise).unwrap_or_else(|| leadership.of_cluster.before(*epoch));
            leadership.current_until.extend(until_ns.map(|until_ns| (*epoch, until_ns)));
            until_ns = Some(term.not_before_ns.min(until_ns.unwrap_or(u64::MAX)));
        }
        leadership.current_until.reverse();
        Self { terms, ..leadership }
    }

    /// Returns a time at which `node` had not yet reached `epoch`.
    pub(crate) fn before(&self, node: &str, epoch: i32) -> u64 {
        let own_ns = self.by_node.get(node).map_or(0, |progress| progress.before(epoch));
        own_ns.max(self.of_cluster.before(epoch))
    }

    /// Returns the latest epoch that can have had a leader at `time_ns`, if the samples bound it.
    pub(crate) fn latest_at(&self, time_ns: u64) -> Option<i32> {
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
