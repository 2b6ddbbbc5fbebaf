//! The start offset of each leader epoch in a replica's log, like Kafka's `LeaderEpochFileCache`.
//!
//! | rule | function |
//! |---|---|
//! | R21 | [`LeaderEpochCache::assign`] |
//! | R22 | [`LeaderEpochCache::end_of`] |

use serde::{Deserialize, Serialize};

use crate::types::{LeaderEpoch, Offset};

/// A leader epoch and its start offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EpochStart {
    pub epoch: LeaderEpoch,
    /// The offset of the epoch's first record, which may not have been appended yet.
    pub start: Offset,
}

/// An epoch and its end offset (R22).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct EpochEnd {
    /// The largest known epoch that does not exceed the requested one.
    pub epoch: LeaderEpoch,
    /// The offset after that epoch's last record.
    pub end: Offset,
}

/// Epoch start offsets, strictly increasing in both epoch and offset. Only the last epoch may be
/// empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LeaderEpochCache {
    entries: Vec<EpochStart>,
}

impl LeaderEpochCache {
    /// Builds a cache from checkpointed `entries`, dropping any that would break the strictly
    /// increasing order.
    pub fn from_entries(entries: impl IntoIterator<Item = EpochStart>) -> Self {
        let mut epochs = Self::default();
        for entry in entries {
            epochs.assign(entry.epoch, entry.start);
        }
        epochs
    }

    /// The entries, oldest first.
    pub fn entries(&self) -> &[EpochStart] {
        &self.entries
    }

    pub fn latest(&self) -> Option<EpochStart> {
        self.entries.last().copied()
    }

    /// R21: records that `epoch` starts at `start`, and returns true if it was added. A leader
    /// calls this before its first append, a follower for each batch with a new epoch.
    ///
    /// Ignores epochs that are not newer than the latest. Removes entries at or after `start`,
    /// which have no records.
    pub fn assign(&mut self, epoch: LeaderEpoch, start: Offset) -> bool {
        if epoch < LeaderEpoch(0) || start < Offset::ZERO {
            return false;
        }
        if self.latest().is_some_and(|last| epoch <= last.epoch) {
            return false;
        }
        self.entries.truncate(self.entries.partition_point(|entry| entry.start < start));
        self.entries.push(EpochStart { epoch, start });
        true
    }

    /// R22: returns the end offset of `epoch` in a log that ends at `log_end`. Returns `None`
    /// (undefined, in Kafka's terms) if the cache is empty, or `epoch` is negative or newer than
    /// the latest.
    pub fn end_of(&self, epoch: LeaderEpoch, log_end: Offset) -> Option<EpochEnd> {
        let last = self.latest()?;
        let first = self.entries.first()?;
        if epoch < LeaderEpoch(0) || epoch > last.epoch {
            return None;
        }
        if epoch == last.epoch {
            return Some(EpochEnd { epoch, end: log_end });
        }
        if epoch < first.epoch {
            return Some(EpochEnd { epoch, end: first.start });
        }
        let next = self.entries.partition_point(|entry| entry.epoch <= epoch);
        let at = self.entries.get(next.checked_sub(1)?)?;
        Some(EpochEnd { epoch: at.epoch, end: self.entries.get(next)?.start })
    }

    /// Returns the epoch of the record at `offset`.
    pub fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        let next = self.entries.partition_point(|entry| entry.start <= offset);
        Some(self.entries.get(next.checked_sub(1)?)?.epoch)
    }

    /// Removes epochs that start at or after `log_end`.
    pub fn truncate_from_end(&mut self, log_end: Offset) {
        self.entries.retain(|entry| entry.start < log_end);
    }

    /// Moves the start of the epoch containing `log_start` to that offset and removes earlier
    /// epochs.
    pub fn truncate_from_start(&mut self, log_start: Offset) {
        let next = self.entries.partition_point(|entry| entry.start <= log_start);
        let Some(covering) = next.checked_sub(1) else { return };
        self.entries.drain(..covering);
        if let Some(first) = self.entries.first_mut() {
            first.start = first.start.max(log_start);
        }
    }

    pub fn clear(&mut self) {
        self.entries.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn epochs(entries: &[(i32, i64)]) -> LeaderEpochCache {
        LeaderEpochCache::from_entries(
            entries.iter().map(|(epoch, start)| EpochStart {
                epoch: LeaderEpoch(*epoch),
                start: Offset(*start),
            }),
        )
    }

    fn end(epochs: &LeaderEpochCache, epoch: i32, log_end: i64) -> Option<(i32, i64)> {
        epochs
            .end_of(LeaderEpoch(epoch), Offset(log_end))
            .map(|response| (response.epoch.0, response.end.0))
    }

    #[test]
    fn r21_epoch_is_recorded_before_its_first_append() {
        let mut two_quick_elections = epochs(&[(1, 0)]);
        assert!(two_quick_elections.assign(LeaderEpoch(2), Offset(5)));
        assert!(two_quick_elections.assign(LeaderEpoch(3), Offset(5)));
        assert_eq!(two_quick_elections, epochs(&[(1, 0), (3, 5)]));
        assert!(!two_quick_elections.assign(LeaderEpoch(2), Offset(9)));
    }

    #[test]
    fn r22_lookup_returns_epoch_and_end_offset() {
        let log = epochs(&[(2, 10), (4, 20), (7, 30)]);
        assert_eq!(end(&log, 7, 42), Some((7, 42)), "the latest epoch ends at the LEO");
        assert_eq!(end(&log, 4, 42), Some((4, 30)), "an epoch ends where the next starts");
        assert_eq!(end(&log, 5, 42), Some((4, 30)), "a missing epoch maps to the previous one");
        assert_eq!(end(&log, 1, 42), Some((1, 10)), "epoch before the first entry");
        assert_eq!(end(&log, 8, 42), None, "epoch after the last entry");
        assert_eq!(end(&log, -1, 42), None, "undefined");
        assert_eq!(end(&epochs(&[]), 0, 42), None, "empty cache");
    }

    #[test]
    fn truncation_removes_epochs_outside_log() {
        let mut log = epochs(&[(2, 10), (4, 20), (7, 30)]);
        log.truncate_from_end(Offset(30));
        assert_eq!(log, epochs(&[(2, 10), (4, 20)]));
        log.truncate_from_start(Offset(25));
        assert_eq!(log, epochs(&[(4, 25)]));
        assert_eq!(log.epoch_of(Offset(24)), None);
        assert_eq!(log.epoch_of(Offset(25)), Some(LeaderEpoch(4)));
    }

    #[test]
    fn r21_negative_epochs_and_offsets_are_ignored() {
        let mut log = LeaderEpochCache::default();
        assert!(!log.assign(LeaderEpoch(-1), Offset(0)));
        assert!(!log.assign(LeaderEpoch(0), Offset(-1)));
        assert!(log.assign(LeaderEpoch(0), Offset(0)));
        assert!(!log.assign(LeaderEpoch(0), Offset(5)), "the epoch is already cached");
        assert_eq!(log.entries(), [EpochStart { epoch: LeaderEpoch(0), start: Offset(0) }]);
        assert_eq!(end(&log, 0, 5), Some((0, 5)));
        log.clear();
        assert_eq!(log.entries(), []);
    }

    #[test]
    fn r22_the_first_of_several_epochs_ends_where_the_next_begins() {
        assert_eq!(end(&epochs(&[(2, 10), (4, 20)]), 2, 42), Some((2, 20)));
        assert_eq!(end(&epochs(&[(0, 0), (4, 20)]), 0, 42), Some((0, 20)));
    }

    #[test]
    fn log_start_at_epoch_boundary_drops_earlier_epochs() {
        let mut log = epochs(&[(2, 10), (4, 20), (7, 30)]);
        log.truncate_from_start(Offset(9));
        assert_eq!(log, epochs(&[(2, 10), (4, 20), (7, 30)]));
        log.truncate_from_start(Offset(20));
        assert_eq!(log, epochs(&[(4, 20), (7, 30)]));
        assert_eq!(log.epoch_of(Offset(30)), Some(LeaderEpoch(7)));
    }

    /// If the follower kept this epoch, which no other log has, the leader would report divergence
    /// on every fetch.
    #[test]
    fn truncation_removes_epoch_starting_at_log_end() {
        let mut log = epochs(&[(1, 0), (3, 10)]);
        log.truncate_from_end(Offset(10));
        assert_eq!(log.latest().map(|latest| latest.epoch.0), Some(1));
    }

    /// Epoch 2 ends at offset 20. A follower requests epoch 3, which only it has.
    #[test]
    fn epoch_containing_log_start_is_retained() {
        let mut log = epochs(&[(2, 10), (4, 20)]);
        log.truncate_from_start(Offset(15));
        let end = log.end_of(LeaderEpoch(3), Offset(30)).unwrap();
        assert_eq!((end.epoch.0, log.epoch_of(Offset(15)).map(|epoch| epoch.0)), (2, Some(2)));
    }
}
