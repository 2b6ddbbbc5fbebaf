//! One replica of one partition.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use replication::partition::{
    AlterPartitionError, AlterPartitionOk, Assignment, BrokerState, Effects, IsrProposal, Leader,
    Settings,
};
use replication::types::{LeaderEpoch, NodeId, Offset, PartitionEpoch, PartitionId};
use tokio::sync::{Notify, mpsc, watch};
use tracing::{debug, info, warn};

use crate::assertions;
use crate::blocking::LockHeld;
use crate::clock;
use crate::config::Durability;
use crate::fatal::Fatal;
use crate::log::LogSettings;
use crate::replica::cleaned_to::OthersCleanedTo;
use crate::replica::file_locks::FileLocks;
use crate::replica::invariants::Transition;
use crate::replica::store::{Store, StoreError};
use crate::replica::subscribers::Subscribers;
use crate::replica::throttle::{Quota, Quotas};

pub type Brokers = BTreeMap<NodeId, BrokerState>;

/// An ISR change to send to the controller.
#[derive(Clone, Debug)]
pub struct Proposed {
    pub partition: Arc<Partition>,
    pub proposal: IsrProposal,
}

/// Channels from a replica to the rest of the node.
#[derive(Clone, Debug)]
pub struct Outbox {
    /// ISR proposals, sent outside the lock (R13).
    pub proposals: mpsc::UnboundedSender<Proposed>,
    /// Replicas that need an fsync.
    pub unsynced: Option<mpsc::UnboundedSender<Arc<Partition>>>,
    /// Stops the node after a failed write, which leaves the state on disk unknown.
    pub fatal: Fatal,
}

/// The replica state that waiting requests watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Waiters give up when this changes.
    pub leader_epoch: LeaderEpoch,
    pub leads: bool,
    pub high_watermark: Offset,
    pub log_end: Offset,
    /// The first dirty offset.
    pub cleaned_to: Offset,
    /// True once the replica is deleted, reassigned or shut down.
    pub closed: bool,
}

#[derive(Debug)]
pub(super) enum Role {
    Leader(Box<Leader>),
    /// Also used while the partition has no leader.
    Follower(Follower),
}

/// A replica that does not lead.
#[derive(Clone, Debug)]
pub(super) struct Follower {
    pub(super) leader: Option<NodeId>,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) partition_epoch: PartitionEpoch,
    pub(super) high_watermark: Offset,
    pub(super) isr: Vec<NodeId>,
}

/// The topic config that replicas use.
#[derive(Clone, Debug)]
pub struct TopicSettings {
    /// Settings that govern the ISR and the high watermark.
    pub replication: Settings,
    pub log: LogSettings,
}

/// A replica's mutable state.
#[derive(Debug)]
pub(super) struct State {
    pub(super) store: Store,
    pub(super) role: Role,
    pub(super) brokers: Arc<Brokers>,
    pub(super) settings: TopicSettings,
    /// True while a fork of the store is truncated or closed.
    pub(super) is_rewriting: bool,
    /// The offset to which a fork of the store is advancing the log start offset, or 0.
    pub(super) next_log_start: Offset,
    pub(super) subscribers: Subscribers,
    pub(super) others_cleaned_to: OthersCleanedTo,
}

impl State {
    /// Returns an offset below which every replica has compacted its log.
    pub(super) fn all_cleaned_to(&self) -> Offset {
        match &self.role {
            Role::Leader(leader) => self.others_cleaned_to.minimum(leader, self.store.cleaned_to()),
            Role::Follower(_) => self.others_cleaned_to.announced,
        }
    }

    /// Marks the partition `id` in every subscriber.
    fn mark_changed(&mut self, id: PartitionId) {
        self.unpark_followers(id, |_, _| true);
        self.subscribers.mark(id);
    }

    /// Unparks the followers that `selects`, given the follower and this replica if it leads.
    pub(super) fn unpark_followers(
        &mut self,
        id: PartitionId,
        selects: impl Fn(NodeId, Option<&Leader>) -> bool,
    ) {
        let leader = match &mut self.role {
            Role::Leader(leader) => Some(&mut **leader),
            Role::Follower(_) => None,
        };
        self.subscribers.unpark(id, leader, selects);
    }

    /// Brings the times of the parked followers up to date.
    pub(super) fn refresh_parked_followers(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            self.subscribers.refresh(leader);
        }
    }
}

/// The lock on a replica's state.
#[derive(Debug)]
pub(super) struct Locked<'a> {
    state: MutexGuard<'a, State>,
    _held: LockHeld,
}

impl Deref for Locked<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.state
    }
}

impl DerefMut for Locked<'_> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.state
    }
}

/// One replica of one partition. All its state is behind one lock, held for short page-cache
/// writes and reads, never over an await, rename, unlink or fsync.
#[derive(Debug)]
pub struct Partition {
    pub id: PartitionId,
    pub topic: Arc<str>,
    pub(super) me: NodeId,
    pub(super) fsync: bool,
    outbox: Outbox,
    /// Self-reference for outbox messages.
    own: Weak<Self>,
    state: Mutex<State>,
    pub(super) file_locks: FileLocks,
    progress: watch::Sender<Progress>,
    /// Wakes the writes that wait for an fsync.
    pub(super) flushed: Notify,
    /// Not part of the state, so that a replica without quotas is not locked to find that out.
    quotas: Mutex<Quotas>,
}

impl Partition {
    /// Creates a replica from its stored log. It has no leader until metadata is applied.
    pub(super) fn new(
        id: PartitionId,
        topic: Arc<str>,
        (me, durability): (NodeId, Durability),
        outbox: Outbox,
        store: Store,
        high_watermark: Offset,
        settings: TopicSettings,
    ) -> Arc<Self> {
        let high_watermark = high_watermark.clamp(store.log_start(), store.log_end());
        let follower = Follower {
            leader: None,
            leader_epoch: LeaderEpoch::UNDEFINED,
            partition_epoch: PartitionEpoch(-1),
            high_watermark,
            isr: Vec::new(),
        };
        let progress = Progress {
            leader_epoch: LeaderEpoch::UNDEFINED,
            leads: false,
            high_watermark,
            log_end: store.log_end(),
            cleaned_to: store.cleaned_to(),
            closed: false,
        };
        let state = State {
            store,
            role: Role::Follower(follower),
            brokers: Arc::default(),
            settings,
            is_rewriting: false,
            next_log_start: Offset::ZERO,
            subscribers: Subscribers::default(),
            others_cleaned_to: OthersCleanedTo::default(),
        };
        Arc::new_cyclic(|own| Self {
            id,
            topic,
            me,
            fsync: durability == Durability::Fsync,
            outbox,
            own: Weak::clone(own),
            state: Mutex::new(state),
            file_locks: FileLocks::default(),
            flushed: Notify::new(),
            quotas: Mutex::default(),
            progress: watch::Sender::new(progress),
        })
    }

    /// Returns the partition name, such as `orders-0`.
    pub(crate) fn key(&self) -> String {
        format!("{}-{}", self.topic, self.id.index)
    }

    /// Subscribes to progress updates.
    pub(crate) fn watch(&self) -> watch::Receiver<Progress> {
        self.progress.subscribe()
    }

    pub(crate) fn progress(&self) -> Progress {
        *self.progress.borrow()
    }

    /// Wakes the waiting requests after a change that [`Progress`] does not show: a new log start
    /// offset.
    pub(super) fn wake_watchers(&self) {
        self.progress.send_modify(|_| {});
        self.lock().mark_changed(self.id);
    }

    pub(super) fn quotas(&self) -> MutexGuard<'_, Quotas> {
        self.quotas.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the quota for the records that this leader sends to `follower`. Members of the ISR
    /// are not throttled, because writes wait for them.
    pub(crate) fn leader_quota(&self, follower: NodeId) -> Option<Quota> {
        let quota = self.quotas().leader.clone()?;
        matches!(&self.lock().role, Role::Leader(it) if !it.isr().contains(&follower))
            .then_some(quota)
    }

    /// Like [`Self::leader_quota`], for the records that this follower fetches.
    pub(super) fn follower_quota(&self) -> Option<Quota> {
        let quota = self.quotas().follower.clone()?;
        matches!(&self.lock().role, Role::Follower(it) if !it.isr.contains(&self.me))
            .then_some(quota)
    }

    pub(crate) fn log_start(&self) -> Offset {
        self.lock().store.log_start()
    }

    pub(super) fn lock(&self) -> Locked<'_> {
        // Ignore lock poisoning: after a handler panics, its append has either happened or not, so
        // the log is still usable.
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        Locked { state, _held: LockHeld::enter() }
    }

    /// Returns the offset below which records count as stored on this replica: the log end offset,
    /// unless `log.durability` or `flush.messages` requires an fsync first.
    pub(super) fn stored_end(&self, store: &Store) -> Offset {
        let log_end = store.log_end();
        if self.fsync || store.awaits_flush(log_end) { store.synced_end() } else { log_end }
    }

    /// Becomes leader, or updates the assignment within the current epoch. Returns true if the
    /// epoch is new. Waits for a truncation that is in progress.
    pub(super) fn lead(&self, assignment: Assignment) -> bool {
        let _tail = self.file_locks.tail();
        let now = clock::now();
        let mut guard = self.lock();
        let state = &mut *guard;
        let stored_end = self.stored_end(&state.store);
        let mut is_new = false;
        let epoch = assignment.leader_epoch;
        let effects = match &mut state.role {
            Role::Leader(leader) if leader.leader_epoch() == epoch => {
                leader.set_settings(state.settings.replication);
                leader.assigned(assignment, now, &*state.brokers)
            }
            role => {
                let high_watermark = role.high_watermark();
                is_new = true;
                // Record the new leader epoch before accepting any append (R21).
                state.store.assign_epoch(epoch);
                if stored_end < state.store.log_end() {
                    self.wants_sync();
                }
                info!(
                    partition = self.key(),
                    leader_epoch = epoch.0,
                    isr = ?ids(&assignment.isr),
                    log_end_offset = %state.store.log_end(),
                    %high_watermark,
                    "became leader"
                );
                let leader = Leader::elected(
                    self.me,
                    assignment,
                    state.settings.replication,
                    state.store.log_end(),
                    high_watermark,
                    now,
                );
                let mut leader = Box::new(leader.with_stored_end(stored_end));
                let effects = leader.appended(stored_end, now, &*state.brokers);
                *role = Role::Leader(leader);
                effects
            }
        };
        self.settle(guard, effects);
        is_new
    }

    /// Becomes a follower of `leader`, if any. Returns true if the role or leader epoch changed.
    pub(super) fn follow(&self, leader: Option<NodeId>, assignment: &Assignment) -> bool {
        let mut guard = self.lock();
        let state = &mut *guard;
        let high_watermark = state.role.high_watermark();
        let is_new = assignment.leader_epoch != state.role.leader_epoch()
            || matches!(state.role, Role::Leader(_));
        if is_new {
            info!(
                partition = self.key(),
                leader_epoch = assignment.leader_epoch.0,
                leader = leader.map(|id| id.0),
                log_end_offset = %state.store.log_end(),
                %high_watermark,
                "became follower"
            );
        }
        state.role = Role::Follower(Follower {
            leader,
            leader_epoch: assignment.leader_epoch,
            partition_epoch: assignment.partition_epoch,
            high_watermark,
            isr: assignment.isr.clone(),
        });
        self.publish(&mut guard);
        is_new
    }

    /// Applies changed broker metadata.
    pub(super) fn set_brokers(&self, brokers: Arc<Brokers>) {
        let mut guard = self.lock();
        let state = &mut *guard;
        if Arc::ptr_eq(&state.brokers, &brokers) {
            return;
        }
        state.brokers = brokers;
        // A follower's broker epoch may be stale now (R7).
        state.unpark_followers(self.id, |_, _| true);
        if let Role::Leader(leader) = &mut state.role {
            let effects = leader.brokers_changed(clock::now(), &*state.brokers);
            self.settle(guard, effects);
        }
    }

    /// Stores the topic's config. A leader adopts its replication settings in [`Self::lead`],
    /// together with the ISR of the same image. With a lowered minimum and an outdated ISR, it could
    /// commit records that the ELR lacks (R30).
    pub(super) fn set_settings(&self, settings: TopicSettings) {
        let mut guard = self.lock();
        let state = &mut *guard;
        state.store.set_settings(settings.log.clone());
        state.settings = settings;
    }

    /// Checks for lagging followers (R6). Called twice per `replica.lag.time.max.ms`.
    pub(super) fn tick(&self) {
        let mut guard = self.lock();
        let state = &mut *guard;
        if let Role::Leader(leader) = &mut state.role {
            let effects = leader.tick(clock::now(), &*state.brokers);
            self.settle(guard, effects);
        }
    }

    /// Handles the controller's response to `proposal` (R11, R12, R14 to R16). Returns true to
    /// retry.
    pub(super) fn on_response(
        &self,
        proposal: &IsrProposal,
        response: Result<AlterPartitionOk, AlterPartitionError>,
    ) -> bool {
        let mut guard = self.lock();
        let state = &mut *guard;
        let Role::Leader(leader) = &mut state.role else { return false };
        let before = leader.isr().clone();
        let error = response.as_ref().err().copied();
        let effects = leader.on_response(proposal, response, clock::now(), &*state.brokers);
        if let Some(error) = error {
            debug!(
                partition = self.key(),
                ?error,
                retry = effects.retry,
                "AlterPartition rejected for this partition"
            );
        } else if *leader.isr() != before {
            info!(
                partition = self.key(),
                leader_epoch = leader.leader_epoch().0,
                partition_epoch = leader.partition_epoch().0,
                old_isr = ?ids(&before),
                isr = ?ids(leader.isr()),
                expanded = leader.isr().len() > before.len(),
                "ISR changed"
            );
        }
        let retry = effects.retry;
        self.settle(guard, effects);
        retry
    }

    /// Marks the replica closed and wakes waiting requests.
    pub(super) fn close(&self) {
        self.progress.send_modify(|progress| progress.closed = true);
        self.lock().mark_changed(self.id);
    }

    /// Publishes progress, releases the lock and then sends any ISR proposal (R13).
    pub(super) fn settle(&self, mut guard: Locked<'_>, effects: Effects) {
        self.publish(&mut guard);
        drop(guard);
        if let Some(proposal) = effects.propose {
            debug!(
                partition = self.key(),
                leader_epoch = proposal.leader_epoch.0,
                partition_epoch = proposal.partition_epoch.0,
                isr = ?ids(proposal.isr.iter().map(|(id, _)| id)),
                "requesting ISR change (AlterPartition)"
            );
            self.propose(proposal);
        }
    }

    fn propose(&self, proposal: IsrProposal) {
        let Some(partition) = self.own.upgrade() else { return };
        if self.outbox.proposals.send(Proposed { partition, proposal }).is_err() {
            warn!(
                partition = self.key(),
                "cannot request an ISR change: the node is shutting down"
            );
        }
    }

    /// Stops the node if `error` is a storage failure, so that leadership moves and a restart
    /// recovers the actual state on disk.
    pub(super) fn wrote_nothing(&self, error: &StoreError) {
        if !error.is_bad_data() {
            self.fail_fatally(&format!("{}: {error}", self.key()));
        }
    }

    /// Stops the node with a fatal error.
    pub(super) fn fail_fatally(&self, reason: &str) {
        self.outbox.fatal.stop(reason);
    }

    /// Queues the replica for group commit.
    pub(super) fn wants_sync(&self) {
        if let (Some(unsynced), Some(partition)) = (&self.outbox.unsynced, self.own.upgrade()) {
            // Sending fails only during shutdown, which syncs all logs anyway.
            let _ = unsynced.send(partition);
        }
    }

    fn assert_invariants(&self, state: &State) {
        let previous = self.progress();
        let transition = Transition {
            log_start: state.store.log_start(),
            high_watermark: state.role.high_watermark(),
            log_end: state.store.log_end(),
            leader_epoch: state.role.leader_epoch(),
            epoch_cache: state.store.epochs().entries(),
            leader_in_isr: match &state.role {
                Role::Leader(leader) => Some(leader.isr().contains(&self.me)),
                Role::Follower(_) => None,
            },
            previous_leader_epoch: previous.leader_epoch,
            previous_high_watermark: previous.high_watermark,
        };
        assert_eq!(transition.violation(), None, "{}: {transition:?}", self.key());
    }

    pub(super) fn publish(&self, state: &mut State) {
        if assertions::enabled() {
            self.assert_invariants(state);
        }
        let (leads, high_watermark) =
            (matches!(state.role, Role::Leader(_)), state.role.high_watermark());
        let (leader_epoch, log_end) = (state.role.leader_epoch(), state.store.log_end());
        let has_changed = self.progress.send_if_modified(|progress| {
            let (cleaned_to, closed) = (state.store.cleaned_to(), progress.closed);
            let new = Progress { leader_epoch, leads, high_watermark, log_end, cleaned_to, closed };
            std::mem::replace(progress, new) != new
        });
        if has_changed {
            state.mark_changed(self.id);
        } else {
            state.unpark_followers(self.id, |follower, leader| {
                leader.is_none_or(|leader| !leader.isr().contains(&follower))
            });
        }
    }
}

/// Converts broker IDs for logging.
fn ids<'a>(brokers: impl IntoIterator<Item = &'a NodeId>) -> Vec<i32> {
    brokers.into_iter().map(|id| id.0).collect()
}

impl Role {
    pub(super) fn high_watermark(&self) -> Offset {
        match self {
            Self::Leader(leader) => leader.high_watermark(),
            Self::Follower(follower) => follower.high_watermark,
        }
    }

    pub(super) fn leader_epoch(&self) -> LeaderEpoch {
        match self {
            Self::Leader(leader) => leader.leader_epoch(),
            Self::Follower(follower) => follower.leader_epoch,
        }
    }
}
