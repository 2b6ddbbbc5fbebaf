//! Committed state and pending writes of one `__consumer_offsets` partition.
//!
//! Changes are appended under the shard's lock, so log order matches decision order. They are
//! applied in that order once committed, whether or not a request still awaits them. The state
//! therefore always reflects the committed log. Consumer groups are the exception: they change when
//! their records are appended, and responses wait instead.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use kafka_protocol::ResponseError;
use replication::types::{LeaderEpoch, Offset, TopicId};
use tokio::time::Instant;

use super::consumer::group::ConsumerGroup;
use super::group::{Group, GroupState};
use super::pending_offsets::{PendingOffset, PendingOffsets};
use super::records::{group_key, offset_key, offset_value};
use super::{Committed, TopicPartition};
use crate::deadlines::Deadlines;
use crate::log::Marker;

/// A record's key and value. A `None` value is a tombstone.
pub(super) type Record = (Bytes, Option<Bytes>);

/// The state change that a record represents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// An offset commit or tombstone.
    Offset { group: String, topic_partition: TopicPartition, committed: Option<Committed> },
    /// A group tombstone.
    GroupGone(String),
    /// A snapshot of a classic group's metadata, or a change of a consumer group.
    Stored(String),
    /// The leader's assignment for a generation.
    Assigned { group: String, generation: i32, assignments: Vec<(String, Bytes)> },
}

impl Change {
    /// Encodes the change. `stored` is the group metadata value for `Stored` and `Assigned`.
    pub(super) fn record(&self, stored: Option<&Bytes>) -> Record {
        match self {
            Self::Offset { group, topic_partition: (topic, index), committed } => {
                (offset_key(group, topic, *index), committed.as_ref().map(offset_value))
            }
            Self::GroupGone(group) => (group_key(group), None),
            Self::Stored(group) | Self::Assigned { group, .. } => {
                (group_key(group), stored.cloned())
            }
        }
    }
}

/// Committed offsets by group and partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Offsets {
    by_group: BTreeMap<String, BTreeMap<TopicPartition, Committed>>,
    /// The partition and the group of each offset.
    by_partition: BTreeSet<(TopicPartition, String)>,
}

impl Offsets {
    /// Applies an offset commit or tombstone, either newly committed or replayed.
    pub(super) fn take(
        &mut self,
        group: String,
        topic_partition: TopicPartition,
        committed: Option<Committed>,
    ) {
        if let Some(committed) = committed {
            if self.of(&group).is_none_or(|it| !it.contains_key(&topic_partition)) {
                self.by_partition.insert((topic_partition.clone(), group.clone()));
            }
            self.by_group.entry(group).or_default().insert(topic_partition, committed);
        } else if let Some(known) = self.by_group.get_mut(&group) {
            known.remove(&topic_partition);
            if known.is_empty() {
                self.by_group.remove(&group);
            }
            self.by_partition.remove(&(topic_partition, group));
        }
    }

    pub(super) fn of(&self, group: &str) -> Option<&BTreeMap<TopicPartition, Committed>> {
        self.by_group.get(group)
    }

    /// Iterates over (group, partition, offset).
    pub(super) fn all(&self) -> impl Iterator<Item = (&String, &TopicPartition, &Committed)> {
        let of = |(group, offsets)| std::iter::repeat(group).zip(offsets);
        self.by_group
            .iter()
            .flat_map(of)
            .map(|(group, (topic_partition, committed))| (group, topic_partition, committed))
    }

    /// Like [`Self::all`], for the topic `name`.
    pub(super) fn of_topic<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = (&'a String, &'a TopicPartition, &'a Committed)> {
        let later = self.by_partition.range(((name.to_owned(), i32::MIN), String::new())..);
        let own = later.take_while(move |((topic, _), _)| topic == name);
        own.filter_map(|(partition, group)| {
            Some((group, partition, self.of(group)?.get(partition)?))
        })
    }

    /// Fills in the topic IDs that older record versions lack.
    pub(super) fn complete(&mut self, topic_id: impl Fn(&TopicPartition) -> Option<TopicId>) {
        for (topic_partition, committed) in self.by_group.values_mut().flatten() {
            committed.topic = committed.topic.or_else(|| topic_id(topic_partition));
        }
    }

    /// Returns the groups that have committed offsets.
    pub(super) fn groups(&self) -> impl Iterator<Item = &String> {
        self.by_group.keys()
    }
}

/// The state change that a transactional record represents.
#[derive(Debug)]
pub(super) enum TransactionChange {
    /// Offsets in the transaction of a producer ID.
    Offsets(i64, Vec<PendingOffset>),
    Marker(Marker),
}

/// A write that has been appended to the log but is not committed yet.
#[derive(Debug)]
struct Pending {
    /// Log end offset after the append.
    end: Offset,
    changes: Vec<Change>,
    transaction: Option<TransactionChange>,
}

/// The groups and offsets stored in one `__consumer_offsets` partition.
#[derive(Debug)]
pub(super) struct Shard {
    /// This node's leader epoch for the partition.
    pub(super) epoch: LeaderEpoch,
    /// True once the partition's log has been replayed.
    pub(super) loaded: bool,
    /// The classic groups, and an empty entry for each consumer group.
    pub(super) groups: BTreeMap<String, Group>,
    pub(super) consumer_groups: BTreeMap<String, ConsumerGroup>,
    pub(super) offsets: Offsets,
    pub(super) in_transactions: PendingOffsets,
    pending: VecDeque<Pending>,
    /// The groups that may have changed since the timer last ran.
    pub(super) touched: BTreeSet<String>,
    /// The next deadline of each group, as of the timer's last visit.
    pub(super) deadlines: Deadlines<Instant>,
}

impl Shard {
    /// Creates an empty shard that is not loaded yet.
    pub(super) fn new(epoch: LeaderEpoch) -> Self {
        Self {
            epoch,
            loaded: false,
            groups: BTreeMap::new(),
            consumer_groups: BTreeMap::new(),
            offsets: Offsets::default(),
            in_transactions: PendingOffsets::default(),
            pending: VecDeque::new(),
            touched: BTreeSet::new(),
            deadlines: Deadlines::default(),
        }
    }

    /// Makes the timer visit `group`, whose deadlines may have changed.
    pub(super) fn touch(&mut self, group: &str) {
        if !self.touched.contains(group) {
            self.touched.insert(group.to_owned());
        }
    }

    /// Queues appended `changes` until the log is committed up to `end`.
    pub(super) fn wrote(&mut self, end: Offset, changes: Vec<Change>) {
        self.pending.push_back(Pending { end, changes, transaction: None });
    }

    /// Like [`wrote`](Self::wrote), for transactional offsets and markers.
    pub(super) fn wrote_transactional(&mut self, end: Offset, change: TransactionChange) {
        self.pending.push_back(Pending { end, changes: Vec::new(), transaction: Some(change) });
    }

    /// Applies the pending changes below `committed`, in log order.
    pub(super) fn settle(&mut self, committed: Offset, now: Instant) {
        while self.pending.front().is_some_and(|pending| pending.end <= committed) {
            let Some(Pending { changes, transaction, .. }) = self.pending.pop_front() else {
                return;
            };
            for change in changes {
                self.make(change, now);
            }
            match transaction {
                Some(TransactionChange::Offsets(producer_id, offsets)) => {
                    for offset in &offsets {
                        self.groups.entry(offset.group.clone()).or_default();
                    }
                    self.in_transactions.add(producer_id, offsets);
                }
                Some(TransactionChange::Marker(marker)) => {
                    for offset in self.in_transactions.end(&marker) {
                        self.groups.entry(offset.group.clone()).or_default();
                        self.offsets.take(offset.group, offset.partition, Some(offset.committed));
                    }
                }
                None => {}
            }
        }
    }

    fn make(&mut self, change: Change, now: Instant) {
        match change {
            Change::Offset { group, topic_partition, committed } => {
                if committed.is_some() {
                    self.groups.entry(group.clone()).or_default();
                }
                self.in_transactions.supersede(&group, &topic_partition);
                self.offsets.take(group, topic_partition, committed);
            }
            // Keep the group if a member has joined since. Its metadata is written later.
            Change::GroupGone(group) => {
                self.touch(&group);
                if self.groups.get(&group).is_some_and(Group::is_abandoned)
                    && !self.consumer_groups.contains_key(&group)
                {
                    self.groups.remove(&group);
                }
            }
            Change::Stored(_) => {}
            Change::Assigned { group, generation, assignments } => {
                self.touch(&group);
                let Some(group) = self.groups.get_mut(&group) else { return };
                if group.state == GroupState::CompletingRebalance && group.generation == generation
                {
                    group.assigned(&assignments, now);
                }
            }
        }
    }

    /// T15: returns the partitions for which `group` has an offset in an open transaction, even if
    /// that write is not replicated yet.
    pub(super) fn unstable(&self, group: &str) -> BTreeSet<TopicPartition> {
        let unreplicated = self.unreplicated().filter(|it| it.group == group);
        let replicated = self.in_transactions.partitions_of(group);
        replicated.chain(unreplicated.map(|it| &it.partition)).cloned().collect()
    }

    /// Yields the transactional offsets that are appended but not committed.
    fn unreplicated(&self) -> impl Iterator<Item = &PendingOffset> {
        self.pending.iter().flat_map(|pending| match &pending.transaction {
            Some(TransactionChange::Offsets(_, offsets)) => &offsets[..],
            _ => &[],
        })
    }

    /// Returns the partitions for which `group` has a committed offset or a pending write.
    pub(super) fn topic_partitions(&self, group: &str) -> Vec<TopicPartition> {
        let mut topic_partitions: Vec<TopicPartition> = self
            .offsets
            .of(group)
            .into_iter()
            .flatten()
            .map(|(topic_partition, _)| topic_partition.clone())
            .collect();
        let on_their_way = self.pending.iter().flat_map(|pending| &pending.changes);
        topic_partitions.extend(on_their_way.filter_map(|change| match change {
            Change::Offset { group: of, topic_partition, .. } if of == group => {
                Some(topic_partition.clone())
            }
            _ => None,
        }));
        topic_partitions.extend(self.unstable(group));
        topic_partitions.sort_unstable();
        topic_partitions.dedup();
        topic_partitions
    }

    /// Returns true if `group` has a pending offset write for the partition.
    pub(super) fn is_moving(&self, group: &str, topic_partition: &TopicPartition) -> bool {
        self.unreplicated().any(|it| it.group == group && it.partition == *topic_partition) ||
        self.pending.iter().flat_map(|pending| &pending.changes).any(|change| {
            matches!(change, Change::Offset { group: of, topic_partition: at, .. } if of == group && at == topic_partition)
        })
    }

    /// Returns true if `group` has any pending write.
    pub(super) fn is_changing(&self, group: &str) -> bool {
        self.pending.iter().flat_map(|pending| &pending.changes).any(|change| {
            let (Change::Offset { group: of, .. }
            | Change::GroupGone(of)
            | Change::Stored(of)
            | Change::Assigned { group: of, .. }) = change;
            of == group
        })
    }

    /// Returns the end of the last write of `group`'s metadata, unless it is committed.
    pub(super) fn uncommitted_end(&self, group: &str) -> Option<Offset> {
        let is_of_group = |change: &Change| matches!(change, Change::Stored(of) if of == group);
        self.pending.iter().rfind(|it| it.changes.iter().any(is_of_group)).map(|it| it.end)
    }

    /// Returns true if `group` is a consumer group with members.
    pub(super) fn has_consumers(&self, group: &str) -> bool {
        self.consumer_groups.get(group).is_some_and(|group| !group.members.is_empty())
    }

    /// Returns true if `group` has a pending tombstone.
    pub(super) fn is_going(&self, group: &str) -> bool {
        let mut changes = self.pending.iter().flat_map(|pending| &pending.changes);
        changes.any(|change| matches!(change, Change::GroupGone(gone) if gone == group))
    }

    /// Fails all pending requests with `NOT_COORDINATOR`.
    pub(super) fn dismiss(&mut self) {
        for group in self.groups.values_mut() {
            group.dismiss(ResponseError::NotCoordinator);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn committed(offset: i64) -> Committed {
        let metadata = String::new();
        Committed { offset, leader_epoch: -1, metadata, timestamp_ms: 0, topic: None }
    }

    fn topic_partition() -> TopicPartition {
        ("t".to_owned(), 0)
    }

    fn commits(offset: i64) -> Change {
        Change::Offset {
            group: "g".to_owned(),
            topic_partition: topic_partition(),
            committed: Some(committed(offset)),
        }
    }

    fn deletes() -> Vec<Change> {
        let gone = Change::Offset {
            group: "g".to_owned(),
            topic_partition: topic_partition(),
            committed: None,
        };
        vec![gone, Change::GroupGone("g".to_owned())]
    }

    fn known(shard: &Shard) -> Option<i64> {
        Some(shard.offsets.of("g")?.get(&topic_partition())?.offset)
    }

    #[tokio::test]
    async fn changes_apply_in_log_order_once_committed() {
        let mut shard = Shard::new(LeaderEpoch(1));
        shard.wrote(Offset(1), vec![commits(10)]);
        shard.wrote(Offset(2), vec![commits(20)]);
        shard.settle(Offset(0), Instant::now());
        assert_eq!(known(&shard), None);
        shard.settle(Offset(1), Instant::now());
        assert_eq!(known(&shard), Some(10));
        shard.settle(Offset(2), Instant::now());
        assert_eq!(known(&shard), Some(20));
    }

    #[tokio::test]
    async fn group_deletion_also_deletes_pending_offsets() {
        let mut shard = Shard::new(LeaderEpoch(1));
        shard.wrote(Offset(1), vec![commits(10)]);
        assert_eq!(shard.topic_partitions("g"), [topic_partition()]);
        shard.wrote(Offset(3), deletes());
        shard.settle(Offset(3), Instant::now());
        assert_eq!(known(&shard), None);
        assert!(shard.groups.is_empty());
    }

    #[tokio::test]
    async fn commit_after_group_deletion_is_retained() {
        let mut shard = Shard::new(LeaderEpoch(1));
        shard.wrote(Offset(2), deletes());
        shard.wrote(Offset(3), vec![commits(7)]);
        shard.settle(Offset(3), Instant::now());
        assert_eq!(known(&shard), Some(7));
        assert!(shard.groups.contains_key("g"));
    }

    #[test]
    fn commit_does_not_change_offsets_of_other_partitions() {
        let mut offsets = Offsets::default();
        for index in 0..2 {
            let committed = Committed { timestamp_ms: i64::from(index), ..committed(7) };
            offsets.take("g".to_owned(), ("t".to_owned(), index), Some(committed));
        }
        assert_eq!(offsets.all().count(), 2);
    }
}
