//! Offsets that transactions have written but not yet committed or aborted (T15).
//!
//! Compaction retains the last record of a key, so the order of the offset records decides which
//! offset applies, not the order of the markers.

use super::{Committed, TopicPartition};
use crate::log::{Marker, Outcome};

/// An offset that applies if its transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PendingOffset {
    pub(super) group: String,
    pub(super) partition: TopicPartition,
    pub(super) committed: Committed,
}

/// The offsets of open transactions with their producer IDs, in log order.
#[derive(Debug, Default)]
pub(super) struct PendingOffsets(Vec<(i64, PendingOffset)>);

impl PendingOffsets {
    pub(super) fn iter(&self) -> impl Iterator<Item = &PendingOffset> {
        self.0.iter().map(|(_, offset)| offset)
    }

    pub(super) fn add(&mut self, producer_id: i64, offsets: Vec<PendingOffset>) {
        self.0.extend(offsets.into_iter().map(|offset| (producer_id, offset)));
    }

    /// Drops the offsets that a later non-transactional commit or tombstone replaces.
    pub(super) fn supersede(&mut self, group: &str, partition: &TopicPartition) {
        self.0.retain(|(_, offset)| offset.group != group || offset.partition != *partition);
    }

    /// Ends a transaction. Returns the offsets to apply, in log order.
    pub(super) fn end(&mut self, marker: &Marker) -> Vec<PendingOffset> {
        let mut committed = Vec::new();
        for (producer_id, offset) in std::mem::take(&mut self.0) {
            if producer_id != marker.producer.id {
                self.0.push((producer_id, offset));
            } else if marker.outcome == Outcome::Commit {
                self.supersede(&offset.group, &offset.partition);
                committed.push(offset);
            }
        }
        committed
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
}
