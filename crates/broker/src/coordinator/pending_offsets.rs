//! Offsets that transactions have written but not yet committed or aborted (T15).
//!
//! Compaction retains the last record of a key, so the order of the offset records decides which
//! offset applies, not the order of the markers.

use std::collections::{BTreeMap, BTreeSet};

use super::{Committed, TopicPartition};
use crate::log::{Marker, Outcome};

/// An offset that applies if its transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PendingOffset {
    pub(super) group: String,
    pub(super) partition: TopicPartition,
    pub(super) committed: Committed,
}

/// The offsets of one group and partition with their producer IDs, in log order.
type Candidates = Vec<(i64, PendingOffset)>;

/// The offsets of open transactions. An operation visits only those of its group or producer.
#[derive(Debug, Default)]
pub(super) struct PendingOffsets {
    /// No entry is empty.
    by_group: BTreeMap<String, BTreeMap<TopicPartition, Candidates>>,
    /// The groups and partitions of each transaction, including those whose offset is superseded.
    by_producer: BTreeMap<i64, BTreeSet<(String, TopicPartition)>>,
}

impl PendingOffsets {
    pub(super) fn iter(&self) -> impl Iterator<Item = &PendingOffset> {
        self.by_group.values().flat_map(BTreeMap::values).flatten().map(|(_, offset)| offset)
    }

    pub(super) fn partitions_of(&self, group: &str) -> impl Iterator<Item = &TopicPartition> {
        self.by_group.get(group).into_iter().flat_map(BTreeMap::keys)
    }

    pub(super) fn add(&mut self, producer_id: i64, offsets: Vec<PendingOffset>) {
        for offset in offsets {
            let (group, partition) = (offset.group.clone(), offset.partition.clone());
            let keys = self.by_producer.entry(producer_id).or_default();
            keys.insert((group.clone(), partition.clone()));
            let candidates = self.by_group.entry(group).or_default().entry(partition).or_default();
            candidates.push((producer_id, offset));
        }
    }

    /// Drops the offsets that a later non-transactional commit or tombstone replaces.
    pub(super) fn supersede(&mut self, group: &str, partition: &TopicPartition) {
        self.edit(group, partition, Vec::clear);
    }

    /// Ends a transaction. Returns the offsets to apply, at most one for each group and partition.
    pub(super) fn end(&mut self, marker: &Marker) -> Vec<PendingOffset> {
        let (id, mut committed) = (marker.producer.id, Vec::new());
        for (group, partition) in self.by_producer.remove(&id).unwrap_or_default() {
            self.edit(&group, &partition, |candidates| {
                let Some(last) = candidates.iter().rposition(|(of, _)| *of == id) else { return };
                if marker.outcome == Outcome::Commit {
                    committed.extend(candidates.drain(..=last).next_back().map(|(_, it)| it));
                } else {
                    candidates.retain(|(of, _)| *of != id);
                }
            });
        }
        committed
    }

    fn edit(
        &mut self,
        group: &str,
        partition: &TopicPartition,
        edit: impl FnOnce(&mut Candidates),
    ) {
        let Some(partitions) = self.by_group.get_mut(group) else { return };
        let Some(candidates) = partitions.get_mut(partition) else { return };
        edit(candidates);
        if candidates.is_empty() {
            partitions.remove(partition);
        }
        if partitions.is_empty() {
            self.by_group.remove(group);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::ProducerEpoch;

    /// Returns the pending offsets 10 of producer 1 and 20 of producer 2, for one partition.
    fn two_transactions() -> PendingOffsets {
        let mut pending = PendingOffsets::default();
        for id in [1, 2] {
            let (offset, metadata) = (id * 10, String::new());
            let committed =
                Committed { offset, leader_epoch: -1, metadata, timestamp_ms: 0, topic: None };
            let (group, partition) = ("g".to_owned(), ("t".to_owned(), 0));
            pending.add(id, vec![PendingOffset { group, partition, committed }]);
        }
        pending
    }

    fn end(pending: &mut PendingOffsets, id: i64, outcome: Outcome) -> Vec<i64> {
        let producer = ProducerEpoch { id, epoch: 0 };
        let marker = Marker { producer, outcome, coordinator_epoch: 0, decided_at: None };
        pending.end(&marker).iter().map(|offset| offset.committed.offset).collect()
    }

    #[test]
    fn t15_last_committed_record_wins_regardless_of_marker_order() {
        for (first, expected) in
            [(Outcome::Commit, [vec![20], vec![]]), (Outcome::Abort, [vec![], vec![10]])]
        {
            let mut pending = two_transactions();
            let applied = [end(&mut pending, 2, first), end(&mut pending, 1, Outcome::Commit)];
            assert_eq!(applied, expected);
        }
        let mut pending = two_transactions();
        assert_eq!(end(&mut pending, 1, Outcome::Commit), [10]);
        pending.supersede("other", &("t".to_owned(), 0));
        assert_eq!(pending.iter().count(), 1);
        pending.supersede("g", &("t".to_owned(), 0));
        assert!(end(&mut pending, 2, Outcome::Commit).is_empty());
    }

    #[test]
    fn partition_is_pending_until_its_last_transaction_ends() {
        let mut pending = two_transactions();
        let again = pending.iter().next().cloned().unwrap();
        let committed = Committed { offset: 11, ..again.committed.clone() };
        pending.add(1, vec![PendingOffset { committed, ..again }]);
        assert!(end(&mut pending, 2, Outcome::Abort).is_empty());
        assert_eq!(["g", "other"].map(|group| pending.partitions_of(group).count()), [1, 0]);
        assert_eq!(end(&mut pending, 1, Outcome::Commit), [11]);
        assert!(pending.by_group.is_empty() && pending.by_producer.is_empty());
    }
}
