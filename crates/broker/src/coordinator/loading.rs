//! Loads and unloads group metadata when the leader of a partition of `__consumer_offsets` changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use replication::types::{LeaderEpoch, Offset};
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::consumer::records::Replay;
use super::group::{Group, GroupState, NewMember};
use super::pending_offsets::{PendingOffset, PendingOffsets};
use super::records::{Key, StoredGroup, read_group, read_key, read_offset};
use super::shard::{Offsets, Shard};
use super::{Coordinator, LoggedRecord, TransactionalRecord};
use crate::clock;

/// Delay before retrying a failed read.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

impl Coordinator {
    /// Starts loading the groups of `partition` in the background after this node becomes its
    /// leader.
    pub(crate) fn elected(self: &Arc<Self>, partition: i32, epoch: LeaderEpoch) {
        let mut shards = self.lock();
        if let Some(mut old) = shards.insert(partition, Shard::new(epoch)) {
            old.dismiss();
        }
        drop(shards);
        tokio::spawn(Arc::clone(self).load(partition, epoch));
    }

    /// Unloads the groups and offsets of `partition` after this node loses leadership.
    pub(crate) fn resigned(&self, partition: i32) {
        let mut shards = self.lock();
        let Some(shard) = shards.get_mut(&partition) else { return };
        info!(
            partition,
            groups = shard.groups.len(),
            "unloaded offsets and group metadata of __consumer_offsets"
        );
        shard.dismiss();
        shards.remove(&partition);
    }

    async fn load(self: Arc<Self>, partition: i32, epoch: LeaderEpoch) {
        let started = Instant::now();
        let mut from = Offset::ZERO;
        let mut read = Read::default();
        loop {
            let is_current = self.lock().get(&partition).is_some_and(|shard| shard.epoch == epoch);
            if !is_current {
                return;
            }
            // Records above the local high watermark may have been acknowledged by the previous
            // leader, or may still be truncated. Wait until everything read is committed.
            let read_on = match self.store.read_with_transactions(partition, epoch, from).await {
                Ok((_, next)) if next == from => {
                    let counts = self.store.await_committed(partition, epoch, from).await;
                    match self.store.committed(partition, epoch) {
                        // Committed offsets can be served even if the ISR is too small.
                        Ok(committed) if committed >= from => break,
                        _ => counts,
                    }
                }
                Ok((records, next)) => {
                    for record in records {
                        read.take(record);
                        consume_budget().await;
                    }
                    from = next;
                    Ok(())
                }
                Err(error) => Err(error),
            };
            if let Err(error) = read_on {
                warn!(partition, error = ?error.0, "cannot load offsets and group metadata from __consumer_offsets yet");
                sleep(RETRY_BACKOFF).await;
            }
        }
        let now = Instant::now();
        let mut shards = self.lock();
        let Some(shard) = shards.get_mut(&partition).filter(|shard| shard.epoch == epoch) else {
            return;
        };
        shard.offsets = read.offsets;
        shard.in_transactions = read.in_transactions;
        shard.offsets.complete(|(topic, index)| self.store.topic_id(topic, *index));
        let now_ms = clock::wall_ms();
        let restored = |(name, stored)| (name, restored(stored, now, now_ms));
        shard.groups = read.groups.into_iter().map(restored).collect();
        for group in shard.offsets.groups() {
            shard.groups.entry(group.clone()).or_default();
        }
        for group in read.committers {
            shard.groups.entry(group).or_default();
        }
        shard.consumer_groups =
            read.consumer_groups.into_groups(now, |name| self.session_timeout(name));
        let entries = shard.consumer_groups.keys().map(|name| (name.clone(), Group::default()));
        shard.groups.extend(entries);
        shard.touched = shard.groups.keys().cloned().collect();
        shard.loaded = true;
        info!(
            partition,
            leader_epoch = epoch.0,
            groups = shard.groups.len(),
            took_ms = started.elapsed().as_millis(),
            "loaded offsets and group metadata from __consumer_offsets"
        );
        drop(shards);
        self.changed.notify_one();
    }
}

/// The state replayed so far. Later records replace earlier ones.
#[derive(Debug, Default)]
struct Read {
    groups: BTreeMap<String, StoredGroup>,
    consumer_groups: Replay,
    offsets: Offsets,
    in_transactions: PendingOffsets,
    /// The groups that have written an offset. One exists until it expires, even without offsets.
    committers: BTreeSet<String>,
}

impl Read {
    fn take(&mut self, (record, transaction): LoggedRecord) {
        let producer_id = match transaction {
            Some(TransactionalRecord::Marker(marker)) => {
                for offset in self.in_transactions.end(&marker) {
                    self.offsets.take(offset.group, offset.partition, Some(offset.committed));
                }
                return;
            }
            Some(TransactionalRecord::Data(producer_id)) => Some(producer_id),
            None => None,
        };
        let Some(key) = record.key else { return };
        match read_key(key.clone()) {
            Some(Key::Offset { group, topic, partition }) => match record.value.map(read_offset) {
                Some(None) => {
                    warn!(offset = %record.offset, "unreadable offset commit in __consumer_offsets");
                }
                committed => {
                    if committed.is_some() && !self.committers.contains(&group) {
                        self.committers.insert(group.clone());
                    }
                    if let (Some(id), Some(Some(committed))) = (producer_id, &committed) {
                        let (partition, committed) = ((topic, partition), committed.clone());
                        let offset = PendingOffset { group, partition, committed };
                        return self.in_transactions.add(id, vec![offset]);
                    }
                    self.in_transactions.supersede(&group, &(topic.clone(), partition));
                    self.offsets.take(group, (topic, partition), committed.flatten());
                }
            },
            Some(Key::Group(group)) => match record.value.map(read_group) {
                Some(Some(stored)) => drop(self.groups.insert(group, stored)),
                Some(None) => {
                    warn!(offset = %record.offset, "unreadable group metadata in __consumer_offsets");
                }
                None => {
                    self.groups.remove(&group);
                    self.committers.remove(&group);
                }
            },
            Some(Key::Unknown(_)) => {
                let applied = self.consumer_groups.apply(key, record.value);
                if applied.is_none() {
                    warn!(offset = %record.offset, "unreadable consumer group record in __consumer_offsets");
                }
            }
            None => {}
        }
    }
}

/// Restores a group from stored metadata. Each member starts a new session.
fn restored(stored: StoredGroup, now: Instant, now_ms: i64) -> Group {
    let mut group = Group::default();
    group.protocol_type = stored.protocol_type;
    group.generation = stored.generation;
    group.protocol.clone_from(&stored.protocol);
    group.leader = stored.leader;
    let millis = |ms: i32| Duration::from_millis(u64::try_from(ms).unwrap_or(0));
    let mut assignments = Vec::new();
    for member in stored.members {
        let protocol = stored.protocol.clone().unwrap_or_default();
        let new = NewMember {
            id: member.id.clone(),
            instance_id: member.instance_id,
            client_id: member.client_id,
            client_host: member.client_host,
            session_timeout: millis(member.session_timeout_ms),
            rebalance_timeout: millis(member.rebalance_timeout_ms),
            protocols: vec![(protocol, member.subscription)],
        };
        group.restore(new, now);
        assignments.push((member.id, member.assignment));
    }
    if assignments.is_empty() {
        let since_ms = stored.since_ms.unwrap_or(now_ms);
        let past = u64::try_from(now_ms.saturating_sub(since_ms)).unwrap_or(0);
        group.empty_since = Some(now.checked_sub(Duration::from_millis(past)).unwrap_or(now));
    } else {
        group.assigned(&assignments, now);
        group.state = GroupState::Stable;
    }
    group
}
