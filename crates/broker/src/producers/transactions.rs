//! The transactions of one partition: the last stable offset (T12) and the aborted-transaction
//! index (T13). Every replica derives them from its log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use replication::types::Offset;
use serde::{Deserialize, Serialize};

use crate::log::{AbortedTransaction, Outcome};

/// An entry of the aborted-transaction index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct IndexEntry {
    transaction: AbortedTransaction,
    /// No transaction that ends later starts below this offset, so a lookup can stop here.
    later_start_from: Offset,
}

/// The open and aborted transactions of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PartitionTransactions {
    /// First offset of each open transaction, by producer ID.
    open: BTreeMap<i64, Offset>,
    /// The values of `open`, in order.
    open_offsets: BTreeSet<Offset>,
    /// First offset and marker offset of transactions whose marker may not be replicated yet, in
    /// marker order.
    ended: VecDeque<(Offset, Offset)>,
    /// Aborted transactions in marker order.
    aborted: VecDeque<IndexEntry>,
}

impl PartitionTransactions {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty() && self.ended.is_empty() && self.aborted.is_empty()
    }

    /// Returns the first offset of the producer's open transaction.
    pub(crate) fn first_offset(&self, producer_id: i64) -> Option<Offset> {
        self.open.get(&producer_id).copied()
    }

    /// Records a transactional batch, which opens a transaction if the producer has none.
    pub(super) fn batch_appended(&mut self, producer_id: i64, base_offset: Offset) {
        let first_offset = *self.open.entry(producer_id).or_insert(base_offset);
        self.open_offsets.insert(first_offset);
    }

    /// Ends the producer's open transaction, if any.
    pub(super) fn marker_appended(
        &mut self,
        producer_id: i64,
        outcome: Outcome,
        marker_offset: Offset,
    ) {
        let Some(first_offset) = self.open.remove(&producer_id) else { return };
        self.open_offsets.remove(&first_offset);
        self.ended.push_back((first_offset, marker_offset));
        if outcome == Outcome::Abort {
            self.aborted.push_back(IndexEntry {
                transaction: AbortedTransaction { producer_id, first_offset, marker_offset },
                later_start_from: self.open_offsets.first().copied().unwrap_or(marker_offset),
            });
        }
    }

    /// T12: returns the first offset of the earliest transaction without a marker below the high
    /// watermark, or the high watermark if that is lower.
    pub(crate) fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let unreplicated = self.ended.iter().rev().take_while(|(_, at)| *at >= high_watermark);
        let unreplicated = unreplicated.map(|(first_offset, _)| *first_offset);
        unreplicated.chain(self.open_offsets.first().copied()).fold(high_watermark, Offset::min)
    }

    /// T13: returns the aborted transactions that overlap `from..end`.
    pub(crate) fn aborted_between(&self, from: Offset, end: Offset) -> Vec<AbortedTransaction> {
        let first = self.aborted.partition_point(|entry| entry.transaction.marker_offset < from);
        let mut overlapping = Vec::new();
        for entry in self.aborted.range(first..) {
            if entry.transaction.first_offset < end {
                overlapping.push(entry.transaction);
            }
            if entry.later_start_from >= end {
                break;
            }
        }
        overlapping
    }

    /// Drops the entries that no read can need at these offsets.
    pub(crate) fn prune(&mut self, log_start: Offset, high_watermark: Offset) {
        while self.ended.front().is_some_and(|(_, marker)| *marker < high_watermark) {
            self.ended.pop_front();
        }
        while self.aborted.front().is_some_and(|it| it.transaction.marker_offset < log_start) {
            self.aborted.pop_front();
        }
    }

    /// Drops the index entries of the sorted `markers`, which compaction removed. A consumer that
    /// got such an entry would wait for the marker and skip the producer's committed records.
    pub(crate) fn markers_removed(&mut self, markers: &[Offset]) {
        self.aborted.retain(|it| markers.binary_search(&it.transaction.marker_offset).is_err());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn t12_last_stable_offset_waits_for_the_marker_to_replicate() {
        let mut transactions = PartitionTransactions::default();
        transactions.batch_appended(1, Offset(3));
        transactions.batch_appended(1, Offset(4));
        assert_eq!(transactions.last_stable_offset(Offset(2)), Offset(2));
        assert_eq!(transactions.last_stable_offset(Offset(5)), Offset(3));
        transactions.marker_appended(1, Outcome::Commit, Offset(5));
        assert_eq!(transactions.last_stable_offset(Offset(5)), Offset(3));
        assert_eq!(transactions.last_stable_offset(Offset(6)), Offset(6));
    }

    proptest! {
        /// Each step is a producer and a batch (`None`) or a marker.
        #[test]
        fn t13_index_and_last_stable_offset_match_a_full_scan(
            steps in prop::collection::vec((0..4_i64, any::<Option<bool>>()), 0..40),
            (from, length, high_watermark) in (0..40_i64, 1..20_i64, 0..40_i64),
        ) {
            let (from, end) = (Offset(from), Offset(from + length));
            let high_watermark = Offset(high_watermark);
            let mut transactions = PartitionTransactions::default();
            let (mut open, mut aborted, mut stable) = (BTreeMap::new(), Vec::new(), high_watermark);
            for (offset, (producer_id, committed)) in (0..).map(Offset).zip(steps) {
                let Some(committed) = committed else {
                    transactions.batch_appended(producer_id, offset);
                    open.entry(producer_id).or_insert(offset);
                    continue;
                };
                let outcome = Outcome::from_committed(committed);
                transactions.marker_appended(producer_id, outcome, offset);
                let Some(first_offset) = open.remove(&producer_id) else { continue };
                if offset >= high_watermark {
                    stable = stable.min(first_offset);
                }
                if !committed && first_offset < end && offset >= from {
                    let marker_offset = offset;
                    aborted.push(AbortedTransaction { producer_id, first_offset, marker_offset });
                }
            }
            transactions.prune(from, high_watermark);
            let stable = open.into_values().fold(stable, Offset::min);
            prop_assert_eq!(transactions.last_stable_offset(high_watermark), stable);
            prop_assert_eq!(transactions.aborted_between(from, end), aborted);
        }
    }
}
