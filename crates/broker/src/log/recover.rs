//! Log recovery: opening a log, also after an unclean shutdown.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use replication::leader_epoch_cache::{EpochStart, LeaderEpochCache};
use replication::types::Offset;
use tracing::warn;

use crate::log::checkpoint;
use crate::log::durable_dir;
use crate::log::log::Log;
use crate::log::scan::{bases, find_epochs, resume, scan};
use crate::log::segment::Segment;
use crate::log::{LogError, LogSettings, swap};

/// The repairs made while opening a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecoveryReport {
    pub cut: Option<Cut>,
    /// Number of segments whose indexes were rebuilt.
    pub indexes_rebuilt: usize,
}

/// A log tail that recovery truncated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cut {
    pub bytes: u64,
    /// The new log end offset.
    pub at: Offset,
    pub reason: String,
}

impl Log {
    /// Opens the log in `dir`. After an unclean shutdown, validates it from `recovery_point` and
    /// truncates at the first torn or corrupt batch. `start` is the checkpointed log start offset.
    pub fn open(
        dir: &Path,
        settings: LogSettings,
        clean: bool,
        recovery_point: Offset,
        start: Offset,
    ) -> Result<(Self, RecoveryReport), LogError> {
        durable_dir::create_all(dir).map_err(LogError::disk(dir))?;
        swap::recover(dir)?;
        let mut segments = BTreeMap::new();
        for base in bases(dir)? {
            segments.insert(base, Segment::open(dir, base)?);
        }
        let mut log = Self {
            dir: dir.to_owned(),
            settings,
            segments,
            epochs: LeaderEpochCache::default(),
            epochs_unwritten: false,
            start,
            end: start,
            synced_end: start,
            dirty_bytes: 0,
            cleaned_to: Offset::ZERO,
            cuts: 0,
            unsynced: Vec::new(),
            // Start with the directory marked as needing an fsync: a killed process may have left
            // entries unsynced, and recovery rewrites index files.
            dir_version: 1,
            synced_dir_version: 0,
        };
        let checkpointed = checkpoint::read_epochs(dir)?;
        let report = log.recover(clean, recovery_point, &checkpointed)?;
        log.last()?;
        // After a crash, records past the recovery point may be only in the page cache.
        log.synced_end = if clean { log.end } else { log.start.max(recovery_point.min(log.end)) };
        Ok((log, report))
    }

    fn recover(
        &mut self,
        clean: bool,
        recovery_point: Offset,
        checkpointed: &[EpochStart],
    ) -> Result<RecoveryReport, LogError> {
        let mut report = RecoveryReport::default();
        let bases: Vec<Offset> = self.segments.keys().copied().collect();
        let last = bases.last().copied();
        let mut found: Vec<EpochStart> = Vec::new();
        let mut end = bases.first().copied().unwrap_or(self.start).max(self.start);
        let compacts = self.settings.compacts;
        // End offset of the records actually present.
        let mut written = end;
        for (number, base) in bases.iter().enumerate() {
            if !clean && !compacts && *base > written.max(recovery_point) {
                break;
            }
            let next = bases.get(number + 1);
            let settled = next.is_some_and(|next| clean || *next <= recovery_point);
            let Some(segment) = self.segments.get_mut(base) else { continue };
            if settled && segment.indexes_fit() {
                if checkpointed.is_empty() {
                    find_epochs(segment, &mut found)?;
                }
                end = next.copied().unwrap_or(end);
                written = end;
                continue;
            }
            let interval = self.settings.index_interval_bytes;
            if clean
                && next.is_none()
                && !checkpointed.is_empty()
                && let Some(tail) = resume(segment, interval, &mut found)?
            {
                end = tail.max(end);
                continue;
            }
            let scanned = scan(segment, !clean, interval, &mut found)?;
            if Some(*base) != last {
                report.indexes_rebuilt += 1;
                let in_cache = !clean && next.is_some_and(|next| *next > recovery_point);
                write_indexes(segment, in_cache.then_some(&mut self.unsynced))?;
            }
            end = scanned.end.unwrap_or(*base).max(end);
            written = scanned.end.unwrap_or(written).max(written);
            if let Some((position, reason)) = scanned.bad {
                report.cut = Some(self.cut(*base, position, end, reason)?);
                break;
            }
        }
        let synced = written.max(recovery_point);
        if !clean && report.cut.is_none() && last.is_some_and(|last| last > synced) {
            // Compaction may have removed synced records, but their offsets must not be reused.
            end = if compacts { synced } else { written };
            report.cut = Some(self.forget_beyond(end)?);
        }
        self.end = end.max(self.start);
        if self.segments.keys().next().is_some_and(|first| self.start < *first) {
            self.start = self.segments.keys().next().copied().unwrap_or(self.start);
        }
        let known = checkpointed.iter().copied().filter(|entry| entry.start <= self.end);
        let mut all: Vec<EpochStart> = known.chain(found).collect();
        all.sort_by_key(|entry| (entry.epoch, entry.start));
        self.epochs = LeaderEpochCache::from_entries(all);
        self.epochs.truncate_from_start(self.start);
        self.epochs_unwritten = self.epochs.entries() != checkpointed;
        Ok(report)
    }

    /// Truncates the segment at `base` to `position` and removes all later segments.
    fn cut(
        &mut self,
        base: Offset,
        position: u64,
        end: Offset,
        reason: String,
    ) -> Result<Cut, LogError> {
        let mut bytes = 0;
        if let Some(segment) = self.segments.get_mut(&base) {
            bytes += segment.size - position;
            segment.truncate(position)?;
            segment.sync()?;
        }
        bytes += self.remove_from(base + 1)?;
        Ok(self.log_truncation(Cut { bytes, at: end, reason }))
    }

    /// Removes the segments that start after `end`. A power loss can empty a segment while the next
    /// segment's file survives. Keeping that file would leave a gap in a replica that appears
    /// caught up.
    fn forget_beyond(&mut self, end: Offset) -> Result<Cut, LogError> {
        let bytes = self.remove_from(end + 1)?;
        let reason = "records are missing before the next segment".to_owned();
        Ok(self.log_truncation(Cut { bytes, at: end, reason }))
    }

    fn log_truncation(&self, cut: Cut) -> Cut {
        let Cut { bytes, at, reason } = &cut;
        let log = self.dir.display();
        warn!(%log, bytes, to_offset = %at, reason, "truncating log in recovery");
        cut
    }
}

/// Writes and fsyncs a segment's indexes. If its records may not be durable, queues all its files
/// in `unsynced` instead, to be synced before the recovery point passes them.
fn write_indexes(
    segment: &mut Segment,
    unsynced: Option<&mut Vec<Arc<File>>>,
) -> Result<(), LogError> {
    let indexes = segment.write_indexes()?;
    if let Some(unsynced) = unsynced {
        unsynced.push(Arc::clone(&segment.file));
        unsynced.extend(indexes);
        return Ok(());
    }
    indexes
        .iter()
        .try_for_each(|index| index.sync_data())
        .map_err(LogError::disk(segment.log_path()))
}
