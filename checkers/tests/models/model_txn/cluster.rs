//! The model's logs and transaction coordinator.

use std::collections::{BTreeSet, VecDeque};

use history::Pair;

pub(super) type TxnId = usize;

#[derive(Clone, Copy)]
enum Entry {
    Record { value: i64, txn: Option<TxnId>, is_aborted: bool },
    Marker,
}

/// One partition. An entry's position is its offset.
#[derive(Default)]
pub(super) struct Log {
    entries: Vec<Entry>,
    /// The offsets of the records whose transaction has no marker yet.
    unstable: BTreeSet<usize>,
}

impl Log {
    pub(super) fn append(&mut self, value: i64, txn: Option<TxnId>) -> usize {
        let offset = self.entries.len();
        self.unstable.extend(txn.map(|_| offset));
        self.entries.push(Entry::Record { value, txn, is_aborted: false });
        offset
    }

    fn write_marker(&mut self, id: TxnId, commit: bool) {
        self.unstable.retain(|offset| match &mut self.entries[*offset] {
            Entry::Record { txn, is_aborted, .. } if *txn == Some(id) => {
                *is_aborted = !commit;
                false
            }
            _ => true,
        });
        self.entries.push(Entry::Marker);
    }

    pub(super) fn high_watermark(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn last_stable(&self) -> usize {
        self.unstable.first().copied().unwrap_or(self.entries.len())
    }

    /// Returns the transaction that holds back the last stable offset.
    pub(super) fn oldest_open(&self) -> Option<TxnId> {
        match self.entries[*self.unstable.first()?] {
            Entry::Record { txn, .. } => txn,
            Entry::Marker => None,
        }
    }

    /// Returns the records from offset `from` up to `end`.
    pub(super) fn read(&self, from: usize, end: usize, with_aborted: bool) -> Vec<Pair> {
        let records = (from..end).filter_map(|offset| match self.entries[offset] {
            Entry::Record { value, is_aborted, .. } if with_aborted || !is_aborted => {
                Some((signed(offset), value))
            }
            _ => None,
        });
        records.collect()
    }
}

pub(super) const fn signed(offset: usize) -> i64 {
    (offset as u64).cast_signed()
}

#[derive(Default)]
pub(super) struct Txn {
    pub(super) partitions: BTreeSet<usize>,
    /// The group's offset in the input partition, if the transaction commits.
    pub(super) group_offset: Option<usize>,
    /// `Some(true)` once committed, `Some(false)` once aborted.
    pub(super) decision: Option<bool>,
}

#[derive(Default)]
pub(super) struct Cluster {
    pub(super) logs: Vec<Log>,
    pub(super) txns: Vec<Txn>,
    /// Decided markers that have not reached their partition: partition, transaction and commit.
    pub(super) markers: VecDeque<(usize, TxnId, bool)>,
    pub(super) group_offset: usize,
}

impl Cluster {
    /// Ends the transaction unless it has already ended. Returns true if it is committed.
    pub(super) fn decide(&mut self, id: TxnId, commit: bool) -> bool {
        let txn = &mut self.txns[id];
        if txn.decision.is_none() {
            txn.decision = Some(commit);
            let partitions = std::mem::take(&mut txn.partitions);
            self.markers.extend(partitions.into_iter().map(|partition| (partition, id, commit)));
            self.group_offset = txn.group_offset.filter(|_| commit).unwrap_or(self.group_offset);
        }
        txn.decision == Some(true)
    }

    /// Writes the next marker. Returns false if there is none.
    pub(super) fn write_marker(&mut self) -> bool {
        let marker = self.markers.pop_front();
        marker
            .map(|(partition, id, commit)| self.logs[partition].write_marker(id, commit))
            .is_some()
    }
}
