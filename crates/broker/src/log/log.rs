//! All segments of a partition's log.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use replication::leader_epoch_cache::LeaderEpochCache;
use replication::types::{LeaderEpoch, Offset};
use tracing::info;

use crate::blocking;
use crate::log::batch::{Batch, PLACED_BYTES, batches, place};
use crate::log::checkpoint;
use crate::log::damage::Damage;
use crate::log::durable_dir;
use crate::log::file_cache::CachedFile;
use crate::log::segment::LogSegment;
use crate::log::segments::Segments;
use crate::log::{LogError, LogSettings};

/// Suffix of a stray log's directory, as in Kafka.
pub(super) const STRAY_SUFFIX: &str = "-stray";
/// Maximum size of an index entry in bytes.
const MAX_INDEX_ENTRY: usize = 12;

/// A replica's log, guarded by its owner's lock. Reads and writes use the page cache. A
/// [`SyncTicket`] lets the fsync run outside the lock, and a fork all other slow operations.
#[derive(Debug)]
pub struct Log {
    pub(super) dir: PathBuf,
    pub(super) settings: LogSettings,
    /// Segments by base offset. Never empty; the last is the active segment.
    pub(super) segments: Segments,
    pub(super) epochs: LeaderEpochCache,
    /// True if the cache has epochs that are not checkpointed. They must be checkpointed before the
    /// next sync, because recovery scans only unsynced batches for epochs.
    pub(super) epochs_unwritten: bool,
    pub(super) start: Offset,
    pub(super) end: Offset,
    pub(super) synced_end: Offset,
    /// Segments that start above this offset have no gap before them.
    pub(super) gap_limit: Offset,
    /// Bytes appended that no fsync or writeback has covered. A truncation does not lower it.
    pub(super) dirty_bytes: u64,
    /// First dirty offset for compaction.
    pub(super) cleaned_to: Offset,
    pub(super) damage: Damage,
    /// Number of truncations.
    pub(super) cuts: u64,
    /// Files other than the active segment that need an fsync.
    pub(super) unsynced: Vec<Arc<CachedFile>>,
    /// Incremented when a segment is created, so that only the next sync pays for a directory fsync.
    pub(super) dir_version: u64,
    /// The latest `dir_version` that is durable.
    pub(super) synced_dir_version: u64,
}

/// A pending fsync of everything the log contained when the ticket was created.
#[derive(Debug)]
pub struct SyncTicket {
    pub(super) files: Vec<Arc<CachedFile>>,
    /// The log's directory, if it has entries that are not durable yet.
    dir: Option<PathBuf>,
    dir_version: u64,
    end: Offset,
    /// The log's truncation count when the ticket was created.
    cuts: u64,
}

impl SyncTicket {
    /// Runs the fsyncs. Blocks on disk I/O and holds no lock. After an error, the state on disk is
    /// unknown.
    pub(crate) fn run(&self) -> io::Result<()> {
        blocking::assert_allowed();
        for file in &self.files {
            file.for_sync()?.map_or(Ok(()), |file| durable_dir::sync_file(&file))?;
        }
        match self.dir.as_deref().map_or(Ok(()), durable_dir::sync) {
            // Ignore a missing directory: the log has been deleted.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }
}

impl Log {
    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the log start offset.
    pub(crate) const fn start(&self) -> Offset {
        self.start
    }

    /// The next offset to be written.
    pub(crate) const fn end(&self) -> Offset {
        self.end
    }

    /// Returns the offset below which all records are durable.
    pub(crate) const fn synced_end(&self) -> Offset {
        self.synced_end
    }

    /// The leader epoch cache (R21).
    pub(crate) const fn epochs(&self) -> &LeaderEpochCache {
        &self.epochs
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.damage == Damage::Known
    }

    pub(crate) const fn settings(&self) -> &LogSettings {
        &self.settings
    }

    pub(crate) fn set_settings(&mut self, settings: LogSettings) {
        self.settings = settings;
    }

    /// Bytes of all segments.
    pub(crate) fn size(&self) -> u64 {
        self.segments.bytes()
    }

    pub(super) fn last(&mut self) -> Result<&mut LogSegment, LogError> {
        if self.segments.is_empty() {
            self.begin_segment(self.end)?;
        }
        match self.segments.active_mut() {
            Some(segment) => Ok(segment),
            None => Err(LogError::Disk {
                path: self.dir.clone(),
                reason: io::Error::other("the log has no segments"),
            }),
        }
    }

    /// Returns the base offset of each segment.
    pub(crate) fn segment_starts(&self) -> impl Iterator<Item = Offset> + '_ {
        self.segments.keys().copied()
    }

    /// Starts `epoch` at the log end offset and checkpoints it before returning (R21).
    #[cfg(test)]
    pub(crate) fn begin_epoch(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        self.assign_epoch(epoch);
        if self.epochs_unwritten { self.write_epochs() } else { Ok(()) }
    }

    /// Starts `epoch` at the log end offset (R21). Until it is checkpointed, recovery finds it in
    /// the unsynced batches.
    pub(crate) fn assign_epoch(&mut self, epoch: LeaderEpoch) {
        self.epochs_unwritten |= self.epochs.assign(epoch, self.end);
        if self.is_damaged() {
            self.damage = Damage::Accepted;
        }
    }

    /// Returns the leader epochs if they differ from their checkpoint.
    pub(crate) fn unwritten_epochs(&self) -> Option<&LeaderEpochCache> {
        self.epochs_unwritten.then_some(&self.epochs)
    }

    /// Records that the owner has checkpointed `epochs`.
    pub(crate) fn epochs_written(&mut self, epochs: &LeaderEpochCache) {
        self.epochs_unwritten &= self.epochs.entries() != epochs.entries();
    }

    pub(super) fn write_epochs(&mut self) -> Result<(), LogError> {
        checkpoint::write_epochs(&self.dir, &self.epochs)?;
        // Writing a checkpoint ends with an fsync of its directory.
        self.synced_dir_version = self.dir_version;
        self.epochs_unwritten = false;
        Ok(())
    }

    /// Appends complete batches whose offsets and leader epochs are already assigned. If the log is
    /// empty, its start offset may fall inside the first batch, as after `DeleteRecords`.
    ///
    /// # Errors
    ///
    /// Fails on an I/O error. Also fails, without appending anything, if a batch is malformed or
    /// overlaps earlier offsets.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> Result<Vec<Batch>, LogError> {
        let start = self.start;
        if let Some(Ok((_, first))) = batches(bytes).next()
            && start == self.end
            && (first.base_offset..=first.last_offset()).contains(&start)
            && first.base_offset < start
        {
            self.truncate_fully_and_start_at(first.base_offset)?;
            let appended = self.append_all(bytes);
            self.start = start;
            self.end = self.end.max(start);
            return appended;
        }
        self.append_all(bytes)
    }

    /// Appends one valid batch at the log end offset, in `epoch`. Only its first bytes are copied.
    pub(crate) fn append_placed(
        &mut self,
        bytes: &[u8],
        epoch: LeaderEpoch,
    ) -> Result<(), LogError> {
        let batch = Batch { base_offset: self.end, leader_epoch: epoch, ..Batch::header(bytes)? };
        let mut head = [0; PLACED_BYTES];
        let (old_head, rest) = bytes.split_at(PLACED_BYTES);
        head.copy_from_slice(old_head);
        place(&mut head, self.end, epoch);
        self.write(&[batch], &mut [IoSlice::new(&head), IoSlice::new(rest)])
    }

    fn append_all(&mut self, bytes: &[u8]) -> Result<Vec<Batch>, LogError> {
        let mut found = Vec::with_capacity(1);
        let mut expected = self.end;
        for batch in batches(bytes) {
            let (_, batch) = batch?;
            // Offset gaps are accepted because compaction creates them.
            if batch.base_offset < expected {
                return Err(LogError::Gap { expected, found: batch.base_offset });
            }
            expected = batch.next_offset();
            found.push(batch);
        }
        let per_write = if self.lacks_room_for(&found)? { 1 } else { found.len().max(1) };
        let mut rest = bytes;
        for together in found.chunks(per_write) {
            let own;
            (own, rest) = rest.split_at(together.iter().map(|it| it.bytes).sum());
            self.write(together, &mut [IoSlice::new(own)])?;
        }
        Ok(found)
    }

    /// Writes `parts`, which hold the consecutive `batches`, to one segment.
    fn write(&mut self, batches: &[Batch], parts: &mut [IoSlice<'_>]) -> Result<(), LogError> {
        if self.last()?.size > 0 && self.lacks_room_for(batches)? {
            // A follower's batch can start later. Recovery would take that gap for lost records.
            self.roll(self.end)?;
        }
        let (interval, mut position) = (self.settings.index_interval_bytes, self.last()?.size);
        self.last()?.append(parts)?;
        for batch in batches {
            self.last()?.note(batch, position, interval);
            position += batch.bytes as u64;
            // A gap before an epoch's first batch belongs to that epoch (R21).
            self.epochs_unwritten |= self.epochs.assign(batch.leader_epoch, self.end);
            self.end = batch.next_offset();
            self.dirty_bytes += batch.bytes as u64;
        }
        Ok(())
    }

    /// Returns true if the batches in `next` could take the active segment past one of its limits.
    fn lacks_room_for(&mut self, next: &[Batch]) -> Result<bool, LogError> {
        let (bytes, max_index) = (self.settings.segment_bytes, self.settings.index_bytes);
        let base = self.last()?.base;
        let age = longest_age_ms(&self.settings, &(&self.dir, base));
        let segment = self.last()?;
        let full = segment.size + next.iter().map(|it| it.bytes as u64).sum::<u64>() > bytes;
        let since = segment.first_timestamp.or(next.first().map(|it| it.max_timestamp));
        let is_late =
            |it: &Batch| since.is_some_and(|ms| it.max_timestamp.saturating_sub(ms) > age);
        // Roll before the offset overflows the indexes, which store it in 32 bits relative to the
        // base offset.
        let is_far = |it: &Batch| it.last_offset() - segment.base > i64::from(i32::MAX);
        let is_index_full = segment.index_bytes() + MAX_INDEX_ENTRY * next.len() > max_index;
        Ok(full || is_index_full || next.iter().any(|it| is_late(it) || is_far(it)))
    }

    /// Rolls a new segment at `base`.
    pub(super) fn roll(&mut self, base: Offset) -> Result<(), LogError> {
        let reserves = self.settings.preallocate;
        let segment = self.last()?;
        if reserves {
            segment.release()?;
        }
        let indexes = segment.write_indexes()?;
        let file = Arc::clone(&segment.file);
        self.unsynced.push(file);
        self.unsynced.extend(indexes);
        self.begin_segment(base)
    }

    fn begin_segment(&mut self, base: Offset) -> Result<(), LogError> {
        let segment = LogSegment::open(&self.dir, base)?;
        if self.settings.preallocate {
            segment.reserve(self.settings.segment_bytes);
        }
        self.segments.insert(segment);
        self.dir_version += 1;
        Ok(())
    }

    /// Makes the entries of the log's directory durable.
    pub(super) fn sync_dir(&mut self) -> Result<(), LogError> {
        durable_dir::sync(&self.dir).map_err(LogError::disk(&self.dir))?;
        self.synced_dir_version = self.dir_version;
        Ok(())
    }

    const fn is_dir_dirty(&self) -> bool {
        self.synced_dir_version < self.dir_version
    }

    /// Returns true if an fsync would change nothing.
    pub(crate) fn is_synced(&self) -> bool {
        self.synced_end >= self.end
            && self.unsynced.is_empty()
            && !self.epochs_unwritten
            && !self.is_dir_dirty()
    }

    /// Prepares an fsync to run outside the owner's lock. First checkpoints new leader epochs,
    /// because recovery does not scan synced segments for them.
    pub(crate) fn begin_sync(&mut self) -> Result<SyncTicket, LogError> {
        if self.epochs_unwritten {
            self.write_epochs()?;
        }
        self.dirty_bytes = 0;
        let mut files = self.unsynced.clone();
        files.extend(self.segments.values().next_back().map(|segment| Arc::clone(&segment.file)));
        let dir = self.is_dir_dirty().then(|| self.dir.clone());
        Ok(SyncTicket { files, dir, dir_version: self.dir_version, end: self.end, cuts: self.cuts })
    }

    /// Records that `ticket` has run. The synced offset does not advance if the log was truncated
    /// since, because the same offsets may now hold other records.
    pub(crate) fn synced(&mut self, ticket: &SyncTicket) {
        self.synced_dir_version = self.synced_dir_version.max(ticket.dir_version);
        if ticket.cuts != self.cuts || ticket.end < self.synced_end {
            return;
        }
        self.synced_end = ticket.end;
        let active = self.segments.keys().next_back().copied().unwrap_or_default();
        if ticket.end >= active {
            // Segments rolled since the ticket have no new records, but their indexes still need an
            // fsync.
            let synced: BTreeSet<_> = ticket.files.iter().map(Arc::as_ptr).collect();
            self.unsynced.retain(|file| !synced.contains(&Arc::as_ptr(file)));
        }
    }

    /// Fsyncs the log before returning.
    pub(crate) fn flush(&mut self) -> Result<(), LogError> {
        self.begin_sync()?.run().map_err(LogError::disk(&self.dir))?;
        self.synced_end = self.end;
        self.synced_dir_version = self.dir_version;
        self.unsynced.clear();
        Ok(())
    }

    /// Truncates to `offset`, or to the start of the batch that contains it. At or past the log end
    /// offset, this only removes an empty leader epoch, which no other replica has.
    pub(crate) fn truncate_to(&mut self, offset: Offset) -> Result<(), LogError> {
        if offset >= self.end {
            let known = self.epochs.entries().len();
            self.epochs.truncate_from_end(offset);
            return if self.epochs.entries().len() < known { self.write_epochs() } else { Ok(()) };
        }
        self.cuts += 1;
        let first = self.segments.keys().next().copied().unwrap_or_default();
        if offset <= first {
            return self.truncate_fully_and_start_at(offset.max(Offset::ZERO));
        }
        self.remove_from(offset)?;
        let (position, end) = self.position_of(offset)?;
        let interval = self.settings.index_interval_bytes;
        let segment = self.last()?;
        segment.truncate(position)?;
        // Otherwise a power loss could restore the records, before newer segments and epochs.
        segment.sync()?;
        segment.truncate_indexes(interval)?;
        let batches_end = segment.end()?;
        self.end = end;
        self.start = self.start.min(end);
        self.synced_end = self.synced_end.min(end);
        self.cleaned_to = self.cleaned_to.min(end);
        self.epochs.truncate_from_end(end);
        self.write_epochs()?;
        self.clamp_gap_limit()?;
        // After a truncation into a gap, the next segment may start at `end`.
        if batches_end < end { self.raise_gap_limit(end) } else { Ok(()) }
    }

    /// Removes the segments that start at or after `offset` and returns their total size.
    pub(super) fn remove_from(&mut self, offset: Offset) -> Result<u64, LogError> {
        let beyond: Vec<Offset> = self.segments.range(offset..).map(|(base, _)| *base).collect();
        beyond.into_iter().rev().map(|base| self.remove_segment(base)).sum()
    }

    /// Removes the first or last segment durably and returns its size. If several removals shared an
    /// fsync, a power loss could undo only some of them and leave a hole.
    fn remove_segment(&mut self, base: Offset) -> Result<u64, LogError> {
        let Some(segment) = self.segments.remove(base) else { return Ok(0) };
        let bytes = segment.size;
        segment.remove()?;
        self.sync_dir()?;
        Ok(bytes)
    }

    /// Removes all records and restarts the log at `offset`.
    pub(crate) fn truncate_fully_and_start_at(&mut self, offset: Offset) -> Result<(), LogError> {
        self.remove_from(Offset::ZERO)?;
        self.unsynced.clear();
        self.cuts += 1;
        self.start = offset;
        self.end = offset;
        self.synced_end = offset;
        self.cleaned_to = Offset::ZERO;
        self.epochs.clear();
        self.write_epochs()?;
        self.clamp_gap_limit()?;
        self.last()?;
        self.sync_dir()?;
        self.damage.forget(&self.dir)
    }

    /// Advances the log start offset and deletes the segments entirely below it, except the active
    /// one.
    pub(crate) fn advance_start(&mut self, offset: Offset) -> Result<(), LogError> {
        let offset = offset.min(self.end);
        if offset < self.start {
            return Ok(());
        }
        let moves = offset > self.start;
        self.start = offset;
        let bases: Vec<Offset> = self.segments.range(..=offset).map(|(base, _)| *base).collect();
        if bases.len() > 1 && self.is_dir_dirty() {
            // Make new segments durable before deleting old ones. Otherwise a power loss could
            // leave no segment at all, and offsets would be reused.
            self.sync_dir()?;
        }
        for pair in bases.windows(2) {
            self.remove_segment(pair[0])?;
        }
        if !moves {
            return Ok(());
        }
        self.epochs.truncate_from_start(offset);
        self.write_epochs()
    }

    /// Deletes segments below `high_watermark` that exceed the retention time or size, and returns
    /// the bytes freed. This includes the active segment, because an idle log may never roll.
    #[cfg(test)]
    pub(crate) fn apply_retention(
        &mut self,
        high_watermark: Offset,
        now_ms: i64,
    ) -> Result<u64, LogError> {
        let before = self.size();
        if let Some(start) = self.begin_retention(high_watermark, now_ms)? {
            self.advance_start(start)?;
        }
        Ok(before - self.size())
    }

    /// Returns the log start offset that retention requires, or `None` if it has nothing to delete.
    /// Rolls the active segment if it has expired.
    pub(crate) fn begin_retention(
        &mut self,
        high_watermark: Offset,
        now_ms: i64,
    ) -> Result<Option<Offset>, LogError> {
        if !self.settings.deletes {
            return Ok(None);
        }
        let mut left = self.size();
        let mut start = self.start;
        let active = self.segments.keys().next_back().copied();
        let ends = self.segments.keys().skip(1).copied().chain([self.end]);
        for (segment, end) in self.segments.values().zip(ends) {
            let age_ms = now_ms.saturating_sub(segment.newest_ms());
            let old = self.settings.retention_ms.is_some_and(|most| age_ms > most);
            let many =
                self.settings.retention_bytes.is_some_and(|least| left - segment.size >= least);
            if segment.size > 0 && end <= high_watermark && (old || many) {
                left -= segment.size;
                start = end;
            } else if segment.size > 0 {
                // Only a non-empty segment ends the scan. Those emptied by compaction are skipped.
                break;
            }
        }
        if start == self.end && active.is_some_and(|base| base < start) {
            self.roll(start)?;
        }
        let has_segment_below = self.segment_starts().nth(1).is_some_and(|second| second <= start);
        Ok((start > self.start || has_segment_below).then_some(start))
    }

    /// Writes the indexes and leader epochs, then fsyncs the log. Skips what has not changed.
    pub(crate) fn close(&mut self) -> Result<(), LogError> {
        if !self.is_damaged() {
            self.damage.forget(&self.dir)?;
        }
        let reserves = self.settings.preallocate;
        let segment = self.last()?;
        if reserves {
            segment.release()?;
        }
        if segment.size > 0 && !segment.has_index_files {
            let indexes = segment.write_indexes()?;
            self.unsynced.extend(indexes);
            self.dir_version += 1;
        }
        if self.is_synced() { Ok(()) } else { self.flush() }
    }

    /// Deletes the log. The directory is renamed first, so that a crash cannot leave a partial log.
    #[cfg(test)]
    pub(crate) fn delete(&mut self) -> Result<(), LogError> {
        let renamed = self.mark_deleted()?;
        durable_dir::remove_marked(&renamed).map_err(LogError::disk(renamed))
    }

    /// Frees the log's name durably, and returns the directory that remains to be removed.
    pub(crate) fn mark_deleted(&mut self) -> Result<PathBuf, LogError> {
        for segment in std::mem::take(&mut self.segments).values() {
            segment.file.retire();
        }
        self.unsynced.clear();
        // A later sync must not try to write the checkpoint.
        self.epochs_unwritten = false;
        info!(log = %self.dir.display(), "deleting log");
        durable_dir::mark_deleted(&self.dir).map_err(LogError::disk(&self.dir))
    }
}

pub(super) fn owned(bytes: Vec<u8>) -> Bytes {
    Bytes::from(bytes)
}

/// Returns the age at which a segment rolls: `segment.ms` minus up to `segment.jitter.ms`. The
/// jitter is a hash of `place`, so that logs do not all roll at once.
fn longest_age_ms(settings: &LogSettings, place: &impl Hash) -> i64 {
    let most = if settings.compacts {
        settings.segment_ms.min(settings.max_compaction_lag_ms)
    } else {
        settings.segment_ms
    };
    let jitter = u64::try_from(settings.segment_jitter_ms.min(most)).unwrap_or(0);
    if jitter == 0 {
        return most;
    }
    let mut hasher = DefaultHasher::new();
    place.hash(&mut hasher);
    most - i64::try_from(hasher.finish() % jitter).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roll_age_respects_jitter_and_max_compaction_lag() {
        let settings =
            LogSettings { segment_ms: 1_000, segment_jitter_ms: 400, ..LogSettings::default() };
        let ages: BTreeSet<i64> =
            (0..1_000).map(|place| longest_age_ms(&settings, &place)).collect();
        assert!(ages.len() > 300, "{}", ages.len());
        assert!(ages.iter().all(|age| (601..=1_000).contains(age)), "{ages:?}");
        let settings = LogSettings { segment_jitter_ms: 0, ..settings };
        assert_eq!(longest_age_ms(&settings, &1), 1_000);
        let settings = LogSettings { compacts: true, max_compaction_lag_ms: 300, ..settings };
        assert_eq!(
            longest_age_ms(&settings, &1),
            300,
            "a segment must roll before it can be compacted"
        );
    }
}
