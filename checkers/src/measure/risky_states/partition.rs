//! Recognizes the risky states of one partition.
//!
//! The *term* is the highest epoch that a leader has reported, with that leader's ISR. Each replica
//! keeps its last sample and the last one from an earlier epoch. Nodes are probed independently, so
//! the rules that compare replicas run after every probe, whichever replica responds first.

use std::collections::{BTreeMap, BTreeSet};

use history::AssignmentValue;
use history::TopicPromise;
use history::risky_state::RiskyState;

use super::fact::{BrokerId, Probed, broker_id};
use super::outages::Outages;
use super::sample::Sample;

/// The time for which a restart or an ISR expansion counts as recent.
const RECENT_NS: u64 = 5_000_000_000;
/// The longest time between two failures that count as simultaneous.
const SIMULTANEOUS_NS: u64 = 500_000_000;

/// What the rules know beyond their partition, and their output.
pub(super) struct Context<'a> {
    pub(super) now_ns: u64,
    pub(super) outages: &'a Outages,
    pub(super) promise: Option<TopicPromise>,
    pub(super) has_weak_acks: bool,
    pub(super) reach: &'a mut dyn FnMut(RiskyState),
}

impl Context<'_> {
    fn reach_if(&mut self, risky_state: RiskyState, is_shown: bool) {
        if is_shown {
            (self.reach)(risky_state);
        }
    }

    const fn is_recent(&self, time_ns: u64) -> bool {
        self.now_ns.saturating_sub(time_ns) <= RECENT_NS
    }
}

#[derive(Debug, Default)]
struct Term {
    epoch: i32,
    leader: BrokerId,
    /// When the epoch was first reported.
    seen_ns: u64,
    /// When `isr` and `fenced` were last reported.
    updated_ns: u64,
    isr: BTreeSet<BrokerId>,
    fenced: BTreeSet<BrokerId>,
    /// The previous leader and its epoch, if this epoch began with a failover.
    predecessor: Option<(BrokerId, i32)>,
    /// The previous leader, until it is in the ISR again.
    absent: Option<BrokerId>,
    /// When this leader added each member.
    joined_ns: BTreeMap<BrokerId, u64>,
}

#[derive(Debug)]
struct Replica {
    last: Sample,
    /// The last sample from before the epoch of `last`.
    earlier: Option<Sample>,
    /// The highest offset of the sends that were pending at the last sample as a follower.
    pending_offset: Option<i64>,
}

impl Replica {
    fn samples(&self) -> impl Iterator<Item = &Sample> {
        std::iter::once(&self.last).chain(&self.earlier)
    }
}

#[derive(Debug, Default)]
pub(super) struct Partition {
    /// The topic ids of all incarnations. The other fields describe the last.
    topic_ids: BTreeSet<String>,
    topic_id: String,
    term: Option<Term>,
    replicas: BTreeMap<BrokerId, Replica>,
    /// True if `assignment` events report the ISR. Probes are not ordered with those, so using both
    /// would show changes that did not happen.
    has_assignments: bool,
}

impl Partition {
    pub(super) fn assignment(&mut self, value: &AssignmentValue, context: &mut Context<'_>) {
        let ids = |nodes: &BTreeSet<String>| -> BTreeSet<BrokerId> {
            nodes.iter().filter_map(|node| broker_id(node)).collect()
        };
        let Some(leader) = broker_id(&value.leader) else { return };
        let (isr, fenced, epoch) = (ids(&value.isr), ids(&value.fenced), value.leader_epoch);
        self.has_assignments = true;
        if let Some(term) = self.term.as_ref().filter(|it| it.leader == leader && it.epoch <= epoch)
        {
            let eligible = &ids(&value.replicas) - &fenced;
            let lags = |id: &BrokerId| eligible.contains(id) && context.outages.is_running(*id);
            let has_lagging = term.isr.difference(&isr).any(lags);
            // After a gap in the epochs, the partition may have had no leader and no ISR.
            let is_continuous = epoch <= term.epoch.saturating_add(1);
            context.reach_if(RiskyState::LaggingFollower, has_lagging && is_continuous);
        }
        self.advance(Term { epoch, leader, isr, fenced, ..Term::default() }, context);
    }

    pub(super) fn probe(&mut self, probe: Probed<'_>, context: &mut Context<'_>) {
        let (id, epoch) = (probe.id, probe.state.leader_epoch);
        if epoch < 0 || !self.enter_incarnation(probe.topic_id) {
            return;
        }
        let previous = self.replicas.remove(&id);
        let last = Sample::new(probe, context.now_ns, previous.as_ref().map(|it| &it.last));
        let pending_offset =
            previous.as_ref().filter(|_| probe.leads).and_then(|it| it.pending_offset);
        let earlier =
            previous.and_then(|it| if it.last.epoch < epoch { Some(it.last) } else { it.earlier });
        self.replicas.insert(id, Replica { last, earlier, pending_offset });
        let is_new = self.term.as_ref().is_none_or(|term| term.epoch < epoch);
        if probe.leads && (is_new || !self.has_assignments) {
            let isr = probe.state.isr.iter().copied().collect();
            let fenced = self.term.as_ref().map_or_default(|term| &term.fenced - &isr);
            self.advance(Term { epoch, leader: id, isr, fenced, ..Term::default() }, context);
        }
        self.check_replica(id, context);
        self.check_failover(context);
    }

    pub(super) fn slow_send(&mut self, offset: i64, invoked_ns: u64, context: &mut Context<'_>) {
        let Some(term) = &self.term else { return };
        // A deposed leader that needs no follower can acknowledge the offsets of its successor.
        let needs_none = context.has_weak_acks || context.promise.is_none_or(|it| it.min_isr < 2);
        let former = term.predecessor.map(|(id, _)| id);
        let may_acknowledge = |id: &BrokerId| {
            let leads = self.replicas.get(id).is_none_or(|it| it.last.leads);
            needs_none && leads && !context.outages.is_down(*id)
        };
        let rivals: Vec<_> =
            former.into_iter().chain([term.leader]).filter(may_acknowledge).collect();
        for (id, replica) in &mut self.replicas {
            let was_pending = replica.samples().any(|it| !it.leads && invoked_ns < it.requested_ns);
            if was_pending && rivals.iter().all(|rival| rival == id) {
                replica.pending_offset = replica.pending_offset.max(Some(offset));
            }
        }
        self.check_failover(context);
    }

    /// Recognizes a former leader's tail that no probe saw, by its truncation to `offset`.
    pub(super) fn truncation(&self, id: BrokerId, offset: i64, context: &mut Context<'_>) {
        let is_former = self.term.as_ref().is_some_and(|term| term.absent == Some(id));
        if is_former && self.leader().and_then(|it| it.last.epoch_start()) == Some(offset) {
            (context.reach)(RiskyState::DivergentReplica);
            // After an unclean election, the records may have been committed.
            context.reach_if(
                RiskyState::UncommittedTail,
                context.promise.is_some_and(|it| !it.unclean),
            );
        }
    }

    /// Returns the leader and its predecessor, as far as they are known.
    pub(super) fn leaders(&self) -> Vec<BrokerId> {
        let Some(term) = &self.term else { return Vec::new() };
        term.predecessor.map(|(id, _)| id).into_iter().chain([term.leader]).collect()
    }

    pub(super) fn has_simultaneous_failures(&self, outages: &Outages) -> bool {
        let Some(term) = &self.term else { return false };
        let Some(first) = outages.failure(term.leader) else { return false };
        let followers = term.isr.iter().filter(|id| **id != term.leader);
        followers
            .filter_map(|id| outages.failure(*id))
            .any(|second| first.requested_ns.abs_diff(second.requested_ns) <= SIMULTANEOUS_NS)
    }

    /// Starts over if the topic was recreated. Returns false for an earlier incarnation.
    fn enter_incarnation(&mut self, topic_id: &str) -> bool {
        if topic_id.is_empty() || topic_id == self.topic_id {
            return true;
        }
        let is_new = self.topic_ids.insert(topic_id.to_owned());
        if is_new && !std::mem::replace(&mut self.topic_id, topic_id.to_owned()).is_empty() {
            (self.term, self.replicas) = (None, BTreeMap::new());
        }
        is_new
    }

    /// Adopts what a leader reports, unless a later epoch is known.
    fn advance(&mut self, mut next: Term, context: &mut Context<'_>) {
        if self.term.as_ref().is_some_and(|term| next.epoch < term.epoch) {
            return;
        }
        let now_ns = context.now_ns;
        (next.seen_ns, next.updated_ns) = (now_ns, now_ns);
        let is_below = |it: TopicPromise| it.replicas > 1 && next.isr.len() < it.min_isr.max(2);
        context.reach_if(RiskyState::BelowMinIsr, context.promise.is_some_and(is_below));
        if let Some(term) = self.term.take() {
            if next.epoch == term.epoch {
                (next.seen_ns, next.predecessor) = (term.seen_ns, term.predecessor);
            } else {
                check_election(&term, &next, context);
            }
            if next.leader == term.leader {
                (next.absent, next.joined_ns) = (term.absent, term.joined_ns);
                next.joined_ns.extend(next.isr.difference(&term.isr).map(|id| (*id, now_ns)));
                next.joined_ns.retain(|id, _| next.isr.contains(id));
            } else {
                (next.absent, next.predecessor) =
                    (Some(term.leader), Some((term.leader, term.epoch)));
            }
        }
        next.absent = next.absent.filter(|id| !next.isr.contains(id));
        self.term = Some(next);
    }

    /// Returns the leader's replica, if it was probed in the current term.
    fn leader(&self) -> Option<&Replica> {
        let term = self.term.as_ref()?;
        self.replicas.get(&term.leader).filter(|it| it.last.leads && it.last.epoch == term.epoch)
    }

    /// Compares the new sample of replica `id` with what was known before its request.
    fn check_replica(&self, id: BrokerId, context: &mut Context<'_>) {
        let Some((term, Replica { last, .. })) = self.term.as_ref().zip(self.replicas.get(&id))
        else {
            return;
        };
        let is_deposed = last.leads && id != term.leader && last.epoch < term.epoch;
        context
            .reach_if(RiskyState::DeposedLeader, is_deposed && term.seen_ns <= last.requested_ns);
        if term.isr.contains(&id) || last.requested_ns < term.updated_ns {
            return;
        }
        let outages = context.outages;
        let has_failed = |id: &BrokerId| {
            outages.failure(*id).is_some_and(|it| it.installed_ns <= last.requested_ns)
        };
        let is_alone = outages.failure(id).is_none() && term.isr.iter().all(has_failed);
        context.reach_if(RiskyState::OnlyOutOfSyncAlive, is_alone && !term.isr.is_empty());
        if last.leads || last.epoch != term.epoch || !outages.is_running(term.leader) {
            return;
        }
        let committed = self.leader().and_then(|it| it.last.high_watermark_by(last.requested_ns));
        let lacks_committed = Some(last.log_end) < committed;
        let is_fenced = term.fenced.contains(&id);
        context.reach_if(RiskyState::FencedFollower, is_fenced);
        context.reach_if(RiskyState::FollowerCatchingUp, !is_fenced && lacks_committed);
    }

    /// Compares the leader's log with the logs from before its epoch.
    fn check_failover(&self, context: &mut Context<'_>) {
        let Some((term, replica)) = self.term.as_ref().zip(self.leader()) else { return };
        let leader = &replica.last;
        let followers =
            self.replicas.values().filter(|it| !it.last.leads && it.last.epoch == term.epoch);
        if followers.filter_map(|it| it.earlier.as_ref()).any(|it| it.diverges_from(leader)) {
            (context.reach)(RiskyState::DivergentReplica);
            context.reach_if(RiskyState::EmptyEpoch, leader.has_empty_epoch());
        }
        let Some(((former, epoch), start)) = term.predecessor.zip(leader.epoch_start()) else {
            return;
        };
        let was_stalled = replica.earlier.as_ref().is_some_and(|it| !it.leads && it.is_stalled);
        let is_stale = leader.high_watermark < start || was_stalled;
        context.reach_if(RiskyState::ElectedWithStaleHighWatermark, is_stale);
        context.reach_if(RiskyState::RetryOnNewLeader, replica.pending_offset >= Some(start));
        let mut samples = self.replicas.get(&former).into_iter().flat_map(Replica::samples);
        if let Some(old) = samples.find(|it| it.leads && it.epoch == epoch) {
            let has_tail = old.is_stalled || old.high_watermark.max(start) < old.log_end;
            context.reach_if(RiskyState::UncommittedTail, has_tail);
            context.reach_if(RiskyState::EmptyEpoch, old.has_empty_epoch() && start <= old.log_end);
        }
    }
}

/// Checks the circumstances in which the epoch of `next` followed that of `term`.
fn check_election(term: &Term, next: &Term, context: &mut Context<'_>) {
    let is_failover = next.leader != term.leader;
    // A leader that keeps running also gets a new epoch when its replicas change.
    let has_restarted = context.outages.restarted_ns(next.leader).is_some_and(|restarted_ns| {
        context.is_recent(restarted_ns) && (is_failover || term.seen_ns < restarted_ns)
    });
    context.reach_if(RiskyState::ElectedAfterRestart, has_restarted);
    if !is_failover {
        return;
    }
    // An unclean election can end this risky state before any probe sees it.
    let is_unclean =
        context.promise.is_some_and(|it| it.unclean) && term.isr.is_disjoint(&next.isr);
    // Lost heartbeats or a stall also fence a broker.
    let has_failed = |id| context.outages.failure(id).is_some() || next.fenced.contains(&id);
    let have_failed = term.isr.iter().copied().all(has_failed);
    context.reach_if(
        RiskyState::OnlyOutOfSyncAlive,
        is_unclean && have_failed && !term.isr.is_empty(),
    );
    let has_joined = term.joined_ns.get(&next.leader).is_some_and(|ns| context.is_recent(*ns));
    context.reach_if(RiskyState::ElectedAfterJoining, has_joined);
    // A replica that shares the new ISR with others must have rejoined between two samples.
    let is_absent = term.absent.is_some_and(|id| !next.isr.contains(&id) || next.isr.len() == 1);
    context.reach_if(RiskyState::RepeatedFailover, is_absent);
    context.reach_if(RiskyState::ControlledShutdown, context.outages.is_shutting_down(term.leader));
}
