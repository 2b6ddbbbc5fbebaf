//! The partition leader's state machine, which combines the replication rules. Uses no locks,
//! clocks or I/O.

use std::collections::{BTreeMap, BTreeSet};

use crate::metadata::PartitionState;
use crate::partition::Brokers;
use crate::partition::eligibility::{lags_below_min_isr, may_enter};
use crate::partition::high_watermark::{candidate, effective_min_isr, may_advance, raised};
use crate::partition::isr_change::{
    AfterError, AlterPartitionError, AlterPartitionOk, IsrProposal, ProposalKind, after_error,
    counts, maximal_isr,
};
use crate::partition::progress::FollowerProgress;
use crate::partition::shrink::out_of_sync;
use crate::types::{BrokerEpoch, LeaderEpoch, Millis, NodeId, Offset, PartitionEpoch, Recovery};

/// A partition as the controller committed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    /// Assigned replicas, preferred leader first.
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    pub recovery: Recovery,
}

impl From<&PartitionState> for Assignment {
    fn from(state: &PartitionState) -> Self {
        Self {
            leader_epoch: state.leader_epoch,
            partition_epoch: state.partition_epoch,
            replicas: state.replicas.clone(),
            isr: state.isr.clone(),
            recovery: state.recovery,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Settings {
    /// `replica.lag.time.max.ms`.
    pub lag_max_ms: u64,
    /// `min.insync.replicas`.
    pub min_insync_replicas: usize,
}

/// A follower's fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerFetch {
    pub from: NodeId,
    pub broker_epoch: BrokerEpoch,
    /// The fetch offset, which is the follower's log end offset.
    pub offset: Offset,
    pub now: Millis,
    pub log_start: Offset,
}

/// The reason for rejecting a follower's fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchRefused {
    /// The sender is not in the leader's replica assignment.
    UnknownReplica,
    /// The follower has since re-registered (R7): `NOT_LEADER_OR_FOLLOWER`.
    StaleBrokerEpoch {
        /// The broker epoch in the metadata.
        cached: BrokerEpoch,
    },
}

/// The results of a state transition, for the caller to act on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Effects {
    /// The new high watermark, if it advanced.
    pub high_watermark_rose: Option<Offset>,
    /// A proposal to send to the controller without holding a lock (R13).
    pub propose: Option<IsrProposal>,
    /// The proposal is to be sent again (R16).
    pub retry: bool,
    /// The ISR reverted to its last committed value (R15).
    pub fell_back: bool,
}

/// Too few replicas are in sync for acks=all (R19).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NotEnoughReplicas {
    /// Size of the maximal ISR.
    pub in_sync: usize,
    /// Required ISR size: the effective `min.insync.replicas`.
    pub min: usize,
}

/// Acknowledgement status of an acks=all write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acked {
    Yes,
    /// The high watermark has not passed the write.
    NotYet,
    /// The write is replicated, but the ISR is below its minimum size (R19).
    NotEnoughAfterAppend,
}

/// A read-only view of a follower's fetch state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerSnapshot {
    pub id: NodeId,
    /// Log end offset, or `None` before the first fetch.
    pub log_end: Option<Offset>,
    pub log_start: Offset,
    /// The last time the follower was caught up with the leader.
    pub last_caught_up: Option<Millis>,
    /// The broker epoch of its last fetch.
    pub broker_epoch: Option<BrokerEpoch>,
}

/// The leader of a partition.
#[expect(clippy::struct_field_names, reason = "`leader_epoch` is Kafka's term")]
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Leader {
    me: NodeId,
    leader_epoch: LeaderEpoch,
    partition_epoch: PartitionEpoch,
    replicas: Vec<NodeId>,
    isr: BTreeSet<NodeId>,
    pending: Option<IsrProposal>,
    settings: Settings,
    epoch_start: Offset,
    log_end: Offset,
    high_watermark: Offset,
    followers: BTreeMap<NodeId, FollowerProgress>,
}

impl Leader {
    /// Creates a leader whose epoch starts at `log_end` (R4, R21).
    pub fn elected(
        me: NodeId,
        assignment: Assignment,
        settings: Settings,
        log_end: Offset,
        high_watermark: Offset,
        now: Millis,
    ) -> Self {
        let isr: BTreeSet<NodeId> = assignment.isr.iter().copied().collect();
        let followers = assignment
            .replicas
            .iter()
            .filter(|id| **id != me)
            .map(|id| (*id, begin(isr.contains(id), now)))
            .collect();
        Self {
            me,
            leader_epoch: assignment.leader_epoch,
            partition_epoch: assignment.partition_epoch,
            replicas: assignment.replicas,
            isr,
            pending: None,
            settings,
            epoch_start: log_end,
            log_end,
            high_watermark,
            followers,
        }
    }

    /// Counts only the records below `stored_end` as stored on a newly elected leader, until
    /// [`Self::appended`] reports more. The epoch still starts at the log end offset.
    #[must_use]
    pub fn with_stored_end(self, stored_end: Offset) -> Self {
        Self { log_end: stored_end.max(self.high_watermark).min(self.log_end), ..self }
    }

    /// Applies newer metadata within the same leader epoch and clears any pending proposal.
    pub fn assigned(
        &mut self,
        assignment: Assignment,
        now: Millis,
        brokers: &impl Brokers,
    ) -> Effects {
        if assignment.partition_epoch <= self.partition_epoch {
            return Effects::default();
        }
        self.partition_epoch = assignment.partition_epoch;
        self.isr = assignment.isr.iter().copied().collect();
        self.pending = None;
        let (me, isr) = (self.me, &self.isr);
        self.followers.retain(|id, _| assignment.replicas.contains(id));
        for id in assignment.replicas.iter().filter(|id| **id != me) {
            self.followers.entry(*id).or_insert_with(|| begin(isr.contains(id), now));
        }
        self.replicas = assignment.replicas;
        self.raise(now, brokers)
    }

    pub fn set_settings(&mut self, settings: Settings) {
        self.settings = settings;
    }

    /// Advances the log end offset after an append, or after an fsync if only flushed records
    /// count.
    pub fn appended(&mut self, log_end: Offset, now: Millis, brokers: &impl Brokers) -> Effects {
        self.log_end = self.log_end.max(log_end);
        self.raise(now, brokers)
    }

    /// R7: records a follower's fetch, which may propose an ISR expansion (R1) and advance the high
    /// watermark. A rejected fetch changes no state.
    pub fn fetched(
        &mut self,
        fetch: FollowerFetch,
        brokers: &impl Brokers,
    ) -> Result<Effects, FetchRefused> {
        let Some(progress) = self.followers.get_mut(&fetch.from) else {
            return Err(FetchRefused::UnknownReplica);
        };
        let cached = brokers.broker(fetch.from).map(|broker| broker.epoch);
        if let Some(cached) = cached
            && fetch.broker_epoch != BrokerEpoch::BYPASS
            && fetch.broker_epoch < cached
        {
            return Err(FetchRefused::StaleBrokerEpoch { cached });
        }
        progress.fetched(
            fetch.offset,
            self.log_end,
            fetch.now,
            fetch.broker_epoch,
            fetch.log_start,
        );
        let progress = *progress;
        let entered = may_enter(
            fetch.from,
            &progress,
            self.pending.is_some(),
            self.isr.contains(&fetch.from),
            (self.high_watermark, self.epoch_start),
            brokers,
        );
        let lags = lags_below_min_isr(
            &progress,
            !may_advance(self.isr.len(), self.effective_min_isr()),
            (self.log_end, fetch.now, self.settings.lag_max_ms),
        );
        let propose = (entered && !lags).then(|| {
            let mut isr = self.isr.clone();
            isr.insert(fetch.from);
            self.propose(ProposalKind::Expand(fetch.from), &isr, brokers)
        });
        let effects = self.raise(fetch.now, brokers);
        Ok(Effects { propose, ..effects })
    }

    /// R8: records that a follower's session has repeated its last fetch at `now`. The log end
    /// offset must have been that fetch's offset until then.
    pub fn fetched_again(&mut self, follower: NodeId, now: Millis) {
        if let Some(progress) = self.followers.get_mut(&follower) {
            progress.fetched_again(now);
        }
    }

    /// Recomputes the high watermark after broker metadata changes, since a replica may have become
    /// ineligible (R17).
    pub fn brokers_changed(&mut self, now: Millis, brokers: &impl Brokers) -> Effects {
        self.raise(now, brokers)
    }

    /// R6: proposes removing lagging followers from the ISR. Call every `lag_max_ms / 2`.
    pub fn tick(&mut self, now: Millis, brokers: &impl Brokers) -> Effects {
        let out = out_of_sync(
            self.me,
            &self.isr,
            &self.followers,
            self.pending.is_some(),
            self.log_end,
            now,
            self.settings.lag_max_ms,
        );
        let propose = (!out.is_empty()).then(|| {
            let isr = self.isr.difference(&out).copied().collect();
            self.propose(ProposalKind::Shrink(out), &isr, brokers)
        });
        let effects = self.raise(now, brokers);
        Effects { propose, ..effects }
    }

    fn propose(
        &mut self,
        kind: ProposalKind,
        isr: &BTreeSet<NodeId>,
        brokers: &impl Brokers,
    ) -> IsrProposal {
        let broker_epoch = |id: &NodeId| {
            if *id == self.me {
                return brokers.broker(self.me).map_or(BrokerEpoch::BYPASS, |me| me.epoch);
            }
            self.followers
                .get(id)
                .and_then(|progress| progress.broker_epoch)
                .unwrap_or(BrokerEpoch::BYPASS)
        };
        let proposal = IsrProposal {
            kind,
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            isr: isr.iter().map(|id| (*id, broker_epoch(id))).collect(),
            recovery: Recovery::Recovered,
        };
        self.pending = Some(proposal.clone());
        proposal
    }

    /// Handles an `AlterPartition` response: R11 and R12, R14 to R16, then R13.
    pub fn on_response(
        &mut self,
        proposal: &IsrProposal,
        response: Result<AlterPartitionOk, AlterPartitionError>,
        now: Millis,
        brokers: &impl Brokers,
    ) -> Effects {
        match response {
            Ok(ok) => {
                let pending = self.pending.as_ref();
                if !counts(pending, proposal, &ok, self.leader_epoch, self.partition_epoch) {
                    return Effects::default();
                }
                self.isr = ok.isr.into_iter().collect();
                self.partition_epoch = ok.partition_epoch;
                self.pending = None;
                self.raise(now, brokers)
            }
            Err(_) if self.pending.as_ref() != Some(proposal) => Effects::default(),
            Err(error) => match after_error(error) {
                AfterError::Wait => Effects::default(),
                AfterError::Retry => Effects { retry: true, ..Effects::default() },
                AfterError::FallBack => {
                    self.pending = None;
                    let effects = self.raise(now, brokers);
                    Effects { fell_back: true, ..effects }
                }
            },
        }
    }

    /// Advances the high watermark if R17 to R19 allow it. Must follow every ISR change (R13).
    fn raise(&mut self, now: Millis, brokers: &impl Brokers) -> Effects {
        if !may_advance(self.isr.len(), self.effective_min_isr()) {
            return Effects::default();
        }
        let candidate = candidate(
            self.me,
            self.log_end,
            &self.maximal_isr(),
            &self.followers,
            now,
            self.settings.lag_max_ms,
            brokers,
        );
        let rose = raised(self.high_watermark, candidate, self.log_end);
        if let Some(rose) = rose {
            self.high_watermark = rose;
        }
        Effects { high_watermark_rose: rose, ..Effects::default() }
    }

    /// R19: checks the ISR size before an acks=all append.
    pub fn refuse_acks_all(&self) -> Option<NotEnoughReplicas> {
        let (in_sync, min) = (self.maximal_isr().len(), self.effective_min_isr());
        (in_sync < min).then_some(NotEnoughReplicas { in_sync, min })
    }

    /// R19: checks a write after the append. `required` is the offset after its last record.
    pub fn acked(&self, required: Offset) -> Acked {
        if self.high_watermark < required {
            Acked::NotYet
        } else if self.refuse_acks_all().is_some() {
            Acked::NotEnoughAfterAppend
        } else {
            Acked::Yes
        }
    }

    pub const fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    pub const fn partition_epoch(&self) -> PartitionEpoch {
        self.partition_epoch
    }

    /// Returns the start offset of the current leader epoch.
    pub const fn epoch_start(&self) -> Offset {
        self.epoch_start
    }

    /// Returns the log end offset that bounds the high watermark.
    pub const fn log_end(&self) -> Offset {
        self.log_end
    }

    pub const fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// The ISR as committed.
    pub const fn isr(&self) -> &BTreeSet<NodeId> {
        &self.isr
    }

    /// Returns the replicas that a write must reach (R9, R10).
    pub fn maximal_isr(&self) -> BTreeSet<NodeId> {
        maximal_isr(&self.isr, self.pending.as_ref())
    }

    /// Returns the unconfirmed ISR proposal.
    pub const fn pending(&self) -> Option<&IsrProposal> {
        self.pending.as_ref()
    }

    pub fn replicas(&self) -> &[NodeId] {
        &self.replicas
    }

    /// R19: returns `min.insync.replicas`, capped at the replica count.
    pub fn effective_min_isr(&self) -> usize {
        effective_min_isr(self.settings.min_insync_replicas, self.replicas.len())
    }

    pub fn followers(&self) -> impl Iterator<Item = FollowerSnapshot> {
        self.followers.iter().map(|(id, progress)| FollowerSnapshot {
            id: *id,
            log_end: progress.log_end,
            log_start: progress.log_start,
            last_caught_up: progress.last_caught_up,
            broker_epoch: progress.broker_epoch,
        })
    }
}

fn begin(in_isr: bool, now: Millis) -> FollowerProgress {
    if in_isr { FollowerProgress::begin(now) } else { FollowerProgress::begin_outside() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::BrokerState;
    use crate::partition::eligibility::epochs_match;

    type Known = BTreeMap<NodeId, BrokerState>;

    fn ids(ids: &[i32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// Brokers 1 to 3, broker N with the broker epoch 10 + N.
    fn brokers() -> Known {
        (1..=3)
            .map(|id| {
                let epoch = BrokerEpoch(10 + i64::from(id));
                (NodeId(id), BrokerState { epoch, fenced: false, in_controlled_shutdown: false })
            })
            .collect()
    }

    fn assignment(isr: &[i32], partition_epoch: i32) -> Assignment {
        Assignment {
            leader_epoch: LeaderEpoch(5),
            partition_epoch: PartitionEpoch(partition_epoch),
            replicas: ids(&[1, 2, 3]),
            isr: ids(isr),
            recovery: Recovery::Recovered,
        }
    }

    /// Creates node 1 as leader, with its epoch start and high watermark at offset 10.
    fn leader(isr: &[i32]) -> Leader {
        let settings = Settings { lag_max_ms: 1_000, min_insync_replicas: 1 };
        Leader::elected(NodeId(1), assignment(isr, 7), settings, Offset(10), Offset(10), Millis(0))
    }

    fn fetch(from: i32, offset: i64, now: u64) -> FollowerFetch {
        FollowerFetch {
            from: NodeId(from),
            broker_epoch: BrokerEpoch(10 + i64::from(from)),
            offset: Offset(offset),
            now: Millis(now),
            log_start: Offset(0),
        }
    }

    fn ok(isr: &[i32], partition_epoch: i32) -> AlterPartitionOk {
        AlterPartitionOk {
            leader_epoch: LeaderEpoch(5),
            partition_epoch: PartitionEpoch(partition_epoch),
            isr: ids(isr),
            recovery: Recovery::Recovered,
        }
    }

    /// Returns true if the last fetch of `id` matches its broker epoch in the metadata (R3).
    fn has_current_broker_epoch(leader: &Leader, id: NodeId) -> bool {
        let stored = leader.followers.get(&id).and_then(|progress| progress.broker_epoch);
        epochs_match(stored, brokers().broker(id).map(|broker| broker.epoch))
    }

    #[test]
    fn r4_follower_joins_an_isr_below_its_minimum_only_once_it_has_caught_up() {
        let joins = |min_insync_replicas, offsets: [i64; 3]| {
            let mut leader = leader(&[1, 2]);
            leader.set_settings(Settings { lag_max_ms: 1_000, min_insync_replicas });
            offsets.into_iter().zip(1..).position(|(offset, round)| {
                // Broker 2 does not fetch, so the high watermark stays at 10 in either case.
                let _ = leader.appended(Offset(round * 100), Millis(1), &brokers());
                leader.fetched(fetch(3, offset, 1), &brokers()).unwrap().propose.is_some()
            })
        };
        assert_eq!(joins(3, [10, 99, 199]), None);
        assert_eq!(joins(3, [10, 99, 200]), Some(2), "the log end as of its previous fetch");
        assert_eq!(joins(3, [100, 100, 100]), Some(0));
        assert_eq!(joins(2, [10, 99, 199]), Some(0), "the ISR has its minimum size");
    }

    #[test]
    fn r7_a_fetch_with_a_stale_broker_epoch_stores_nothing() {
        let mut leader = leader(&[1, 2]);
        let stale = FollowerFetch { broker_epoch: BrokerEpoch(11), ..fetch(2, 10, 1) };
        assert_eq!(
            leader.fetched(stale, &brokers()),
            Err(FetchRefused::StaleBrokerEpoch { cached: BrokerEpoch(12) })
        );
        assert!(leader.followers().all(|follower| follower.log_end.is_none()));
        // A broker epoch that is newer than the metadata is stored, but the follower is ineligible
        // until the metadata catches up.
        let newer = FollowerFetch { broker_epoch: BrokerEpoch(99), ..fetch(2, 10, 1) };
        assert!(leader.fetched(newer, &brokers()).is_ok());
        assert!(!has_current_broker_epoch(&leader, NodeId(2)));
        assert_eq!(leader.fetched(fetch(9, 10, 1), &brokers()), Err(FetchRefused::UnknownReplica));
    }

    #[test]
    fn r9_high_watermark_waits_for_pending_isr_member() {
        let mut leader = leader(&[1, 2]);
        let _ = leader.fetched(fetch(2, 10, 1), &brokers()).unwrap();
        let effects = leader.fetched(fetch(3, 10, 1), &brokers()).unwrap();
        let proposal = effects.propose.expect("an ISR expansion should be proposed");
        assert_eq!(
            proposal.isr,
            [
                (NodeId(1), BrokerEpoch(11)),
                (NodeId(2), BrokerEpoch(12)),
                (NodeId(3), BrokerEpoch(13))
            ]
        );
        let _ = leader.appended(Offset(11), Millis(2), &brokers());
        // Broker 3 is no longer caught up, and the proposal is still pending.
        let late = leader.fetched(fetch(2, 11, 9_000), &brokers()).unwrap();
        assert_eq!((late.high_watermark_rose, leader.high_watermark()), (None, Offset(10)));
    }

    #[test]
    fn r11_leader_adopts_isr_from_response() {
        let mut leader = leader(&[1, 2]);
        let requested = leader.fetched(fetch(3, 10, 1), &brokers()).unwrap().propose.unwrap();
        let _ = leader.on_response(&requested, Ok(ok(&[1, 3], 9)), Millis(2), &brokers());
        assert_eq!(leader.isr().iter().copied().collect::<Vec<_>>(), ids(&[1, 3]));
        assert_eq!((leader.partition_epoch(), leader.pending()), (PartitionEpoch(9), None));
    }

    #[test]
    fn r13_after_a_shrink_the_high_watermark_rises_at_once() {
        let mut leader = leader(&[1, 2]);
        let _ = leader.appended(Offset(11), Millis(1), &brokers());
        let requested = leader
            .tick(Millis(2_000), &brokers())
            .propose
            .expect("an ISR shrink should be proposed");
        assert_eq!(requested.isr, [(NodeId(1), BrokerEpoch(11))]);
        assert_eq!(leader.high_watermark(), Offset(10), "R10: the shrink is not committed yet");
        let effects = leader.on_response(&requested, Ok(ok(&[1], 8)), Millis(2_001), &brokers());
        assert_eq!(effects.high_watermark_rose, Some(Offset(11)));
        assert_eq!(leader.acked(Offset(11)), Acked::Yes);
    }

    #[test]
    fn r15_after_a_refusal_the_replica_may_be_proposed_again() {
        let mut leader = leader(&[1, 2]);
        let requested = leader.fetched(fetch(3, 10, 1), &brokers()).unwrap().propose.unwrap();
        let rejected = Err(AlterPartitionError::IneligibleReplica);
        assert!(leader.on_response(&requested, rejected, Millis(2), &brokers()).fell_back);
        assert!(leader.fetched(fetch(3, 10, 3), &brokers()).unwrap().propose.is_some());
    }

    #[test]
    fn r16_proposal_stays_pending_and_is_retried_on_other_errors() {
        let mut leader = leader(&[1, 2]);
        let requested = leader.fetched(fetch(3, 10, 1), &brokers()).unwrap().propose.unwrap();
        let effects =
            leader.on_response(&requested, Err(AlterPartitionError::Other), Millis(2), &brokers());
        assert!(effects.retry);
        assert_eq!(leader.pending(), Some(&requested));
    }

    #[test]
    fn r19_write_fails_if_isr_shrinks_below_minimum_after_append() {
        let mut leader = leader(&[1, 2]);
        leader.set_settings(Settings { lag_max_ms: 1_000, min_insync_replicas: 2 });
        assert_eq!(leader.refuse_acks_all(), None);
        let _ = leader.appended(Offset(11), Millis(1), &brokers());
        assert_eq!(leader.acked(Offset(11)), Acked::NotYet);
        let _ = leader.fetched(fetch(2, 11, 2), &brokers()).unwrap();
        assert_eq!(leader.acked(Offset(11)), Acked::Yes);
        let _ = leader.assigned(assignment(&[1], 8), Millis(3), &brokers());
        assert_eq!(leader.acked(Offset(11)), Acked::NotEnoughAfterAppend);
        assert_eq!(leader.refuse_acks_all(), Some(NotEnoughReplicas { in_sync: 1, min: 2 }));
        // An acks=1 write does not advance the high watermark either.
        let effects = leader.appended(Offset(12), Millis(4), &brokers());
        assert_eq!(effects.high_watermark_rose, None);
    }

    #[test]
    fn r3_fetch_without_broker_epoch_is_never_stale() {
        let mut leader = leader(&[1, 2]);
        let without = FollowerFetch { broker_epoch: BrokerEpoch::BYPASS, ..fetch(2, 10, 1) };
        assert!(leader.fetched(without, &brokers()).is_ok());
        assert!(has_current_broker_epoch(&leader, NodeId(2)));
        assert!(!has_current_broker_epoch(&leader, NodeId(3)), "the follower has not fetched");
    }

    #[test]
    fn r12_older_metadata_changes_nothing() {
        let mut leader = leader(&[1, 2]);
        for partition_epoch in [6, 7] {
            let _ = leader.assigned(assignment(&[1], partition_epoch), Millis(1), &brokers());
            assert_eq!(leader.isr().len(), 2);
        }
        let _ = leader.assigned(assignment(&[1], 8), Millis(1), &brokers());
        assert_eq!((leader.isr().len(), leader.partition_epoch()), (1, PartitionEpoch(8)));
    }

    #[test]
    fn r12_an_error_about_an_earlier_proposal_changes_nothing() {
        let mut leader = leader(&[1, 2]);
        let earlier = leader.fetched(fetch(3, 10, 1), &brokers()).unwrap().propose.unwrap();
        let _ = leader.assigned(assignment(&[1], 8), Millis(2), &brokers());
        let later = leader.fetched(fetch(3, 10, 3), &brokers()).unwrap().propose.unwrap();
        let rejected = Err(AlterPartitionError::IneligibleReplica);
        let effects = leader.on_response(&earlier, rejected, Millis(4), &brokers());
        assert_eq!((effects, leader.pending()), (Effects::default(), Some(&later)));
    }

    #[test]
    fn r17_fenced_replica_stops_blocking_high_watermark() {
        let mut leader = leader(&[1]);
        let _ = leader.fetched(fetch(2, 10, 1), &brokers()).unwrap();
        let pending = leader.pending().unwrap().clone();
        let rejected = Err(AlterPartitionError::IneligibleReplica);
        let _ = leader.on_response(&pending, rejected, Millis(2), &brokers());
        let waits = leader.appended(Offset(11), Millis(3), &brokers());
        assert_eq!(waits.high_watermark_rose, None);
        let mut known = brokers();
        known.get_mut(&NodeId(2)).unwrap().fenced = true;
        let effects = leader.brokers_changed(Millis(4), &known);
        assert_eq!(effects.high_watermark_rose, Some(Offset(11)));
    }

    #[test]
    fn assignment_adds_and_removes_followers() {
        let mut leader = leader(&[1, 2]);
        let _ = leader.fetched(fetch(2, 10, 1), &brokers()).unwrap();
        let moved = Assignment { replicas: ids(&[1, 2, 4]), ..assignment(&[1, 2, 4], 8) };
        let _ = leader.assigned(moved, Millis(500), &brokers());
        assert_eq!(leader.replicas(), ids(&[1, 2, 4]));
        let followers: Vec<_> = leader
            .followers()
            .map(|follower| (follower.id.0, follower.log_end, follower.last_caught_up))
            .collect();
        // Broker 4 is in the ISR, so it has `lag_max_ms` to start fetching (R6).
        let expected = [(2, Some(Offset(10)), Some(Millis(1))), (4, None, Some(Millis(500)))];
        assert_eq!(followers, expected);
        assert_eq!(
            leader.fetched(fetch(3, 10, 501), &brokers()),
            Err(FetchRefused::UnknownReplica)
        );
    }

    #[test]
    fn epoch_start_is_log_end_at_election() {
        let mut leader = leader(&[1]);
        let _ = leader.appended(Offset(12), Millis(1), &brokers());
        assert_eq!((leader.epoch_start(), leader.log_end()), (Offset(10), Offset(12)));
        assert_eq!(leader.leader_epoch(), LeaderEpoch(5));
    }

    #[test]
    fn a_replica_that_was_added_since_the_election_may_fetch() {
        let mut leader = leader(&[1, 2]);
        let more = Assignment { replicas: ids(&[1, 2, 3, 4]), ..assignment(&[1, 2], 8) };
        let _ = leader.assigned(more, Millis(1), &brokers());
        assert!(leader.fetched(fetch(4, 10, 2), &brokers()).is_ok());
    }
}
