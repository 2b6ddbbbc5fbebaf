//! Tells fetch sessions which of their partitions have changed, so that a fetch visits only those.
//!
//! A session *parks* a partition once another fetch of it would return nothing and decide nothing.
//! Any change of the partition marks it in the session, whose next fetch visits it again.
//!
//! A follower's fetch also tells the leader that the follower is caught up (R8). For a parked
//! partition, the session keeps that time. The partition copies it when it is unparked, which is
//! before the time can matter: a follower at the log end is caught up in any case.
//!
//! # Invariants
//!
//! - A leader has the same state as if each fetch had visited every partition of its session, except
//!   for the times of parked followers.
//! - A follower is parked only while it is in the ISR, has the whole log, and all of it is committed.
//!   Otherwise its fetch could expand the ISR or advance the high watermark.
//! - A fetch starts, and a partition is marked, each in one step under the subscriber's lock. So a
//!   fetch either visits a partition or counts for it as parked, but never both or neither.
//! - The subscriber's lock is taken after a partition's.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::replica::partition::{Partition, Role, State};
use crate::replica::read::{Isolation, ReadRequest, Requester, readable_end};
use crate::replica::subscribers::{Key, Slot, Subscriber, key};

impl State {
    /// Returns true if repeating `read`, which has just succeeded, would have no effect.
    fn is_idle_for(&self, read: &ReadRequest, isolation: Isolation) -> bool {
        if self.is_rewriting || read.from < readable_end(self, &read.requester, isolation) {
            return false;
        }
        let Requester::Follower(fetch) = read.requester else { return true };
        let Role::Leader(leader) = &self.role else { return false };
        // Another connection may have recorded another position since.
        let is_recorded = leader.followers().any(|it| {
            (it.id, it.log_end, it.log_start, it.broker_epoch)
                == (fetch.from, Some(read.from), fetch.log_start, Some(fetch.broker_epoch))
        });
        is_recorded && leader.isr().contains(&fetch.from) && leader.high_watermark() == read.from
    }
}

impl Partition {
    /// Reports all changes of this replica to `subscriber`, starting with its current state.
    pub(super) fn report_changes_to(&self, subscriber: &Arc<Subscriber>) {
        self.lock().subscribers.all.insert(key(subscriber, 0), Arc::clone(subscriber));
        subscriber.mark(0, self.id);
    }
}

/// A subscription, which ends on drop.
#[derive(Debug)]
struct Subscription {
    partition: Arc<Partition>,
    key: Key,
}

impl Subscription {
    fn unpark(&self, state: &mut State) {
        let mut parked = state.subscribers.parked_followers.iter();
        if let Some((&own, _)) = parked.find(|(_, key)| **key == self.key) {
            state.unpark_followers(self.partition.id, |follower, _| follower == own);
        }
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut state = self.partition.lock();
        self.unpark(&mut state);
        state.subscribers.all.remove(&self.key);
    }
}

/// The partitions of a fetch session, or of a single fetch.
#[derive(Debug, Default)]
pub(crate) struct Watchlist {
    subscriber: Arc<Subscriber>,
    subscriptions: BTreeMap<Slot, Subscription>,
    /// The slots that are not parked.
    active: BTreeSet<Slot>,
}

impl Watchlist {
    pub(crate) fn subscriber(&self) -> Arc<Subscriber> {
        Arc::clone(&self.subscriber)
    }

    /// Makes the next fetch visit `slot`, whose request is new or has changed.
    pub(crate) fn activate(&mut self, slot: Slot) {
        if self.active.insert(slot)
            && let Some(subscription) = self.subscriptions.get(&slot)
        {
            subscription.unpark(&mut subscription.partition.lock());
        }
    }

    pub(crate) fn remove(&mut self, slot: Slot) {
        self.active.remove(&slot);
        self.subscriptions.remove(&slot);
    }

    /// Starts a fetch, after its changes of the session. Returns the slots that it must visit.
    pub(crate) fn begin_fetch(&mut self) -> &BTreeSet<Slot> {
        let changed = self.subscriber.take().into_iter().map(|(slot, _)| slot);
        self.active.extend(changed.filter(|slot| self.subscriptions.contains_key(slot)));
        &self.active
    }

    /// Subscribes `slot` to `partition`. Must precede the fetch's first read of it.
    pub(crate) fn watch(&mut self, slot: Slot, partition: &Arc<Partition>) {
        if self.subscriptions.get(&slot).is_some_and(|it| Arc::ptr_eq(&it.partition, partition)) {
            return;
        }
        let key = key(&self.subscriber, slot);
        partition.lock().subscribers.all.insert(key, self.subscriber());
        self.subscriptions.insert(slot, Subscription { partition: Arc::clone(partition), key });
    }

    /// Parks `slot` if it is idle. The client must know the result of `read`, which had no error.
    pub(crate) fn park(&mut self, slot: Slot, read: &ReadRequest, isolation: Isolation) {
        self.activate(slot);
        let Some(Subscription { partition, key }) = self.subscriptions.get(&slot) else { return };
        let mut state = partition.lock();
        let has_changed = self.subscriber.has_changed(slot, partition.id);
        if has_changed || !state.is_idle_for(read, isolation) {
            return;
        }
        if let Requester::Follower(fetch) = read.requester {
            state.unpark_followers(partition.id, |follower, _| follower == fetch.from);
            state.subscribers.parked_followers.insert(fetch.from, *key);
        }
        self.active.remove(&slot);
    }
}
