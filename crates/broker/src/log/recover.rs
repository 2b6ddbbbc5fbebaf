//! Log recovery: opening a log, also after an unclean shutdown.

use std::path::Path;
use std::sync::Arc;

use replication::leader_epoch_cache::{EpochStart, LeaderEpochCache};
use replication::types::Offset;
use tracing::warn;

use crate::log::checkpoint;
use crate::log::damage::Damage;
use crate::log::durable_dir;
use crate::log::log::Log;
use crate::log::scan::{bases, end_of, find_epochs, resume, scan};
use crate::log::segment::{LogSegment, remove_orphaned_indexes};
use crate::log::segments::Segments;
use crate::log::{LogError, LogSettings, gaps, swap};

/// The repairs made while opening a log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecoveryReport {
    pub cut: Option<Cut>,
    /// Number of segments whose indexes were rebuilt.
    pub indexes_rebuilt: usize,
}

/// A log tail that recovery truncated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cut {
    pub bytes: u64,
    /// The new log end offset.
    pub at: Offset,
    pub reason: String,
}

impl Log {
    /// Opens the log in `dir`. After an unclean shutdown, validates it from `recovery_point` and
    /// truncates at the first torn, corrupt or missing batch. `start` is the checkpointed log start
    /// offset.
    pub(crate) fn open(
        dir: &Path,
        settings: LogSettings,
        clean: bool,
        recovery_point: Offset,
        start: Offset,
    ) -> Result<(Self, RecoveryReport), LogError> {
        durable_dir::create_all(dir).map_err(LogError::disk(dir))?;
        let stored_gap_limit = gaps::read_limit(dir)?;
        if !clean && stored_gap_limit.is_some() {
            // A killed process may have left a removal or a rename unsynced.
            durable_dir::sync(dir).map_err(LogError::disk(dir))?;
        }
        remove_orphaned_indexes(dir)?;
        swap::recover(dir)?;
        let mut segments = Segments::default();
        for base in bases(dir)? {
            segments.insert(LogSegment::open(dir, base)?);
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
            gap_limit: stored_gap_limit.unwrap_or_default(),
            dirty_bytes: 0,
            cleaned_to: Offset::ZERO,
            damage: Damage::read(dir)?,
            cuts: 0,
            unsynced: Vec::new(),
            // After a crash, the directory needs an fsync: the process may have left entries
            // unsynced, and recovery rewrites index files.
            dir_version: u64::from(!clean),
            synced_dir_version: 0,
        };
        let checkpointed = checkpoint::read_epochs(dir)?;
        let gap_limit = stored_gap_limit.unwrap_or_else(|| log.assumed_gap_limit());
        let report = log.recover(clean, recovery_point, gap_limit, &checkpointed)?;
        let is_new = log.segments.is_empty();
        log.last()?;
        // After a crash, records past the recovery point may be only in the page cache.
        log.synced_end = if clean { log.end } else { log.start.max(recovery_point.min(log.end)) };
        if checkpointed.last().is_some_and(|last| last.start > log.end) {
            // After another crash, the lost epoch would apply to the records appended next.
            log.write_epochs()?;
        }
        log.clamp_gap_limit()?;
        if stored_gap_limit.is_none() {
            log.initialize_gap_limit()?;
        } else if is_new {
            // Without its first segment, the log would appear to start at the second.
            log.sync_dir()?;
        }
        Ok((log, report))
    }

    /// Returns the gap limit of a log that has not stored one. If it is compacted, any gap between
    /// its records may be intended.
    fn assumed_gap_limit(&self) -> Offset {
        let last = self.segments.values().rfind(|segment| segment.size > 0);
        last.filter(|_| self.settings.compacts).map_or(Offset::ZERO, |segment| segment.base)
    }

    fn recover(
        &mut self,
        clean: bool,
        recovery_point: Offset,
        gap_limit: Offset,
        checkpointed: &[EpochStart],
    ) -> Result<RecoveryReport, LogError> {
        let mut report = RecoveryReport::default();
        let bases: Vec<Offset> = self.segments.keys().copied().collect();
        let mut found: Vec<EpochStart> = Vec::new();
        let mut end = bases.first().copied().unwrap_or(self.start).max(self.start);
        // Without a checkpoint of the log start offset, the first leader epoch shows it.
        let known_start = checkpointed.first().map(|it| it.start.max(self.start));
        if let Some(start) = known_start.filter(|start| !clean && *start < end) {
            self.note_missing(start, end)?;
        }
        for (number, base) in bases.iter().enumerate() {
            if !clean && *base > end.max(recovery_point).max(gap_limit) {
                report.cut = Some(self.forget_beyond(end)?);
                break;
            }
            if !clean && *base > end.max(gap_limit) {
                self.note_missing(end, *base)?;
            }
            let next = bases.get(number + 1);
            // A segment that ends at the recovery point may have rolled after the fsync.
            let settled = next.is_some_and(|next| clean || *next < recovery_point);
            let Some(segment) = self.segments.get_mut(*base) else { continue };
            if settled && segment.indexes_fit() {
                if checkpointed.is_empty() {
                    find_epochs(segment, &mut found)?;
                }
                // After a crash, the log start offset can be beyond segments that remain.
                let may_be_short = !clean && next > Some(&gap_limit);
                let own_end = if may_be_short { Some(end_of(segment)) } else { next.copied() };
                end = own_end.unwrap_or(end).max(end);
                continue;
            }
            let interval = self.settings.index_interval_bytes;
            if clean
                && next.is_none()
                && !checkpointed.is_empty()
                && let Some(tail) = resume(segment, interval, &mut found)
            {
                end = tail.max(end);
                continue;
            }
            let scanned = scan(segment, !clean, interval, &mut found)?;
            if next.is_some() {
                report.indexes_rebuilt += 1;
                if !clean && next.is_some_and(|next| *next > recovery_point) {
                    self.unsynced.push(Arc::clone(&segment.file));
                    self.unsynced.extend(segment.write_indexes()?);
                } else {
                    segment.replace_indexes()?;
                }
            }
            end = scanned.end.unwrap_or(*base).max(end);
            if let Some((position, reason)) = scanned.bad {
                report.cut = Some(self.cut(*base, position, end, reason)?);
                break;
            }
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

    /// Records that synced records from offset `from` up to `to` are gone.
    fn note_missing(&mut self, from: Offset, to: Offset) -> Result<(), LogError> {
        if !self.is_damaged() {
            let reason = format!("no segment has the offsets from {from} up to {to}");
            self.damage = Damage::record(&self.dir, &reason)?;
        }
        Ok(())
    }

    /// Truncates the segment at `base` to `position` and removes all later segments.
    fn cut(
        &mut self,
        base: Offset,
        position: u64,
        end: Offset,
        reason: String,
    ) -> Result<Cut, LogError> {
        // Truncate last, so that an interrupted recovery finds the invalid batch again.
        let mut bytes = self.remove_from(base + 1)?;
        if let Some(segment) = self.segments.get_mut(base) {
            bytes += segment.size - position;
            segment.truncate(position)?;
            segment.sync()?;
        }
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
