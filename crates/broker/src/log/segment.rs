//! One segment: records, a sparse offset index, a sparse time index, in Kafka's formats.
//!
//! The indexes are kept in memory. Their files are written when the segment is closed and read only
//! at startup, so they need no descriptor once they are synced.

use std::fs;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use nix::fcntl::{FallocateFlags, fallocate};
use replication::types::Offset;
use tracing::debug;

use crate::blocking;
use crate::log::batch::{Batch, HEADER_BYTES};
use crate::log::file_cache::{CachedFile, with_descriptor};
use crate::log::{LogError, checkpoint, durable_dir};

/// Size of an offset index entry: relative offset and file position.
const INDEX_ENTRY: usize = 8;
/// Size of a time index entry: timestamp and relative offset.
const TIME_ENTRY: usize = 12;
const INDEXES: [&str; 2] = ["index", "timeindex"];

#[derive(Clone, Debug)]
pub(super) struct LogSegment {
    /// The base offset.
    pub(super) base: Offset,
    dir: PathBuf,
    /// The `.log` file, shared with readers and pending fsyncs.
    pub(super) file: Arc<CachedFile>,
    /// Total size of the segment's batches, in bytes.
    pub(super) size: u64,
    /// Number of truncations.
    pub(super) cuts: Arc<AtomicU64>,
    /// The indexes are shared with a fork until either changes them.
    index: Arc<Vec<(u32, u32)>>,
    times: Arc<Vec<(i64, u32)>>,
    bytes_since_index: u64,
    /// True while the active segment has the index files of the last clean shutdown.
    pub(super) has_index_files: bool,
    /// The largest timestamp and the last offset of the batch that has it. The timestamp is -1
    /// while the segment is empty.
    pub(super) max_timestamp: (i64, Offset),
    /// Timestamp of the first record, for `segment.ms`.
    pub(super) first_timestamp: Option<i64>,
}

/// Returns the path of a segment file, such as `00000000000000000042.log`.
pub(super) fn path(dir: &Path, base: Offset, extension: &str) -> PathBuf {
    dir.join(format!("{:020}.{extension}", base.0))
}

/// Reads a file, treating a missing one as empty.
fn read_all(path: &Path) -> Result<Vec<u8>, LogError> {
    match with_descriptor(|| fs::read(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(LogError::disk(path)),
    }
}

fn remove(path: &Path) -> Result<(), LogError> {
    blocking::assert_allowed();
    #[cfg(test)]
    super::write_faults::check(super::write_faults::Change::Frees).map_err(LogError::disk(path))?;
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(LogError::disk(path)(error)),
        _ => Ok(()),
    }
}

impl LogSegment {
    /// Opens or creates a segment. The caller must validate its indexes with [`Self::indexes_fit`].
    pub(super) fn open(dir: &Path, base: Offset) -> Result<Self, LogError> {
        let log_path = path(dir, base, "log");
        let file = CachedFile::create(log_path.clone()).map_err(LogError::disk(&log_path))?;
        let size = file.metadata().map_err(LogError::disk(&log_path))?.len();
        let [index, times] = INDEXES.map(|extension| read_all(&path(dir, base, extension)));
        let index =
            entries::<INDEX_ENTRY, _>(&index?, |entry| (number(&entry[..4]), number(&entry[4..])));
        let times = entries::<TIME_ENTRY, _>(&times?, |entry| {
            let mut timestamp = [0; 8];
            timestamp.copy_from_slice(&entry[..8]);
            (i64::from_be_bytes(timestamp), number(&entry[8..]))
        });
        let max_timestamp = largest_timestamp(base, &times);
        Ok(Self {
            base,
            dir: dir.to_owned(),
            file,
            size,
            cuts: Arc::default(),
            index: Arc::new(index),
            times: Arc::new(times),
            bytes_since_index: 0,
            has_index_files: false,
            max_timestamp,
            first_timestamp: None,
        })
    }

    /// Returns the largest record timestamp in epoch ms. Falls back to the file's mtime, then to
    /// `i64::MAX`.
    pub(super) fn newest_ms(&self) -> i64 {
        if self.max_timestamp.0 >= 0 {
            return self.max_timestamp.0;
        }
        self.modified_ms().unwrap_or(i64::MAX)
    }

    /// Returns the file's mtime in epoch ms.
    pub(super) fn modified_ms(&self) -> Option<i64> {
        let modified = self.file.metadata().and_then(|metadata| metadata.modified()).ok();
        let since = modified.and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        since.and_then(|since| i64::try_from(since.as_millis()).ok())
    }

    /// Returns the first batch's largest timestamp, if any.
    pub(super) fn oldest_ms(&self) -> Option<i64> {
        let first = self.header_at(0).ok().flatten();
        first.map(|batch| batch.max_timestamp).filter(|time| *time >= 0)
    }

    pub(super) fn log_path(&self) -> PathBuf {
        path(&self.dir, self.base, "log")
    }

    /// Returns true if the indexes are sorted and point inside the file.
    pub(super) fn indexes_fit(&self) -> bool {
        let rises =
            self.index.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 < pair[1].1);
        let times_rise = self.times.windows(2).all(|pair| pair[0].0 <= pair[1].0);
        let within = self.index.last().is_none_or(|(_, at)| u64::from(*at) < self.size);
        // A non-empty segment has a time index entry, unless its records have no timestamps.
        let is_whole = self.size == 0 || !self.times.is_empty();
        rises && times_rise && within && is_whole
    }

    /// Returns the size in bytes of the offset index or the time index, whichever is larger.
    pub(super) fn index_bytes(&self) -> usize {
        (self.index.len() * INDEX_ENTRY).max(self.times.len() * TIME_ENTRY)
    }

    /// Returns the last offset index entry: a batch's last offset and its position.
    pub(super) fn last_entry(&self) -> Option<(Offset, u64)> {
        self.index.last().map(|(offset, at)| (self.base + i64::from(*offset), u64::from(*at)))
    }

    /// Removes the index files, which become stale when the segment is modified.
    fn remove_index_files(&mut self) -> Result<(), LogError> {
        self.has_index_files = false;
        INDEXES.iter().try_for_each(|extension| remove(&path(&self.dir, self.base, extension)))
    }

    /// Returns the contents of the offset index and the time index.
    fn encode_indexes(&mut self) -> [Vec<u8>; 2] {
        self.note_time();
        let index: Vec<u8> = self
            .index
            .iter()
            .flat_map(|(offset, position)| [offset.to_be_bytes(), position.to_be_bytes()])
            .flatten()
            .collect();
        let mut times = Vec::with_capacity(self.times.len() * TIME_ENTRY);
        for (timestamp, offset) in self.times.iter() {
            times.extend(timestamp.to_be_bytes());
            times.extend(offset.to_be_bytes());
        }
        [index, times]
    }

    /// Writes the index files atomically and durably. Below the recovery point, a partial time index
    /// would be trusted, and hide the segment's largest timestamp.
    pub(super) fn replace_indexes(&mut self) -> Result<(), LogError> {
        INDEXES.into_iter().zip(self.encode_indexes()).try_for_each(|(extension, bytes)| {
            checkpoint::replace(&path(&self.dir, self.base, extension), &bytes)
        })
    }

    /// Writes the index files and returns them for the caller to fsync.
    pub(super) fn write_indexes(&mut self) -> Result<[Arc<CachedFile>; 2], LogError> {
        let [index, times] = self.encode_indexes();
        let write = |extension: &str, bytes: &[u8]| -> Result<_, LogError> {
            let path = path(&self.dir, self.base, extension);
            let file = CachedFile::create(path.clone()).map_err(LogError::disk(&path))?;
            let written = file.set_len(0).and_then(|()| file.write_all_at(bytes, 0));
            written.map(|()| file).map_err(LogError::disk(&path))
        };
        Ok([write(INDEXES[0], &index)?, write(INDEXES[1], &times)?])
    }

    /// Clears the indexes so that [`Self::note`] can rebuild them.
    pub(super) fn clear_indexes(&mut self) -> Result<(), LogError> {
        self.index = Arc::default();
        self.times = Arc::default();
        self.bytes_since_index = 0;
        self.max_timestamp = (-1, Offset::UNDEFINED);
        self.first_timestamp = None;
        self.remove_index_files()
    }

    /// Updates the indexes after a truncation. Reads only the batches after their last entry.
    pub(super) fn truncate_indexes(&mut self, interval_bytes: u64) -> Result<(), LogError> {
        let (size, index) = (self.size, Arc::make_mut(&mut self.index));
        index.truncate(index.partition_point(|(_, position)| u64::from(*position) < size));
        let last = index.last().map(|(offset, _)| *offset);
        let times = Arc::make_mut(&mut self.times);
        times.truncate(times.partition_point(|(_, offset)| Some(*offset) <= last));
        self.max_timestamp = largest_timestamp(self.base, times);
        self.bytes_since_index = 0;
        self.first_timestamp = self.header_at(0)?.map(|batch| batch.max_timestamp);
        let mut position = self.last_entry().map_or(0, |(_, position)| position);
        while let Some(batch) = self.header_at(position)? {
            self.note(&batch, position, interval_bytes);
            position += batch.bytes as u64;
        }
        self.remove_index_files()
    }

    /// Appends complete batches to the `.log` file.
    pub(super) fn append(&mut self, parts: &mut [IoSlice<'_>]) -> Result<(), LogError> {
        self.has_index_files = false;
        let end = self.file.write_parts_at(parts, self.size);
        self.size = end.map_err(LogError::disk(self.log_path()))?;
        Ok(())
    }

    /// Tracks the batch at `position`, adding index entries every `interval_bytes`.
    pub(super) fn note(&mut self, batch: &Batch, position: u64, interval_bytes: u64) {
        self.first_timestamp.get_or_insert(batch.max_timestamp);
        if batch.max_timestamp > self.max_timestamp.0 {
            self.max_timestamp = (batch.max_timestamp, batch.last_offset());
        }
        if self.bytes_since_index > interval_bytes {
            self.note_entries(batch.last_offset(), position);
            self.bytes_since_index = 0;
        }
        self.bytes_since_index += batch.bytes as u64;
    }

    fn note_entries(&mut self, last_offset: Offset, position: u64) {
        let relative = |offset: Offset| u32::try_from(offset - self.base).ok();
        let (Some(offset), Ok(position)) = (relative(last_offset), u32::try_from(position)) else {
            // Skip an entry that does not fit in 32 bits. Segments roll long before that, and a
            // missing entry only lengthens scans.
            return;
        };
        Arc::make_mut(&mut self.index).push((offset, position));
        self.note_time();
    }

    /// Adds the largest timestamp so far to the time index.
    fn note_time(&mut self) {
        let (timestamp, offset) = self.max_timestamp;
        let Ok(relative) = u32::try_from(offset - self.base) else { return };
        if self.times.last().is_none_or(|(last, _)| *last < timestamp) {
            Arc::make_mut(&mut self.times).push((timestamp, relative));
        }
    }

    /// Returns a file position at or before the batch containing `offset`.
    pub(super) fn floor(&self, offset: Offset) -> u64 {
        let requested = u32::try_from(offset - self.base).unwrap_or(0);
        // Each index entry pairs a batch's last offset with the position at which the batch starts.
        let next = self.index.partition_point(|(last, _)| *last < requested);
        let at = next.checked_sub(1).and_then(|entry| self.index.get(entry));
        at.map_or(0, |(_, position)| u64::from(*position))
    }

    /// Returns the position of the last indexed batch that starts at or before byte `limit` and
    /// ends below offset `end`.
    pub(super) fn last_entry_within(&self, end: Offset, limit: u64) -> Option<u64> {
        let is_within =
            |(last, at): &(u32, u32)| self.base + i64::from(*last) < end && u64::from(*at) <= limit;
        let next = self.index.partition_point(is_within);
        next.checked_sub(1).and_then(|entry| self.index.get(entry)).map(|(_, at)| u64::from(*at))
    }

    /// Returns the offset at which to start searching for `timestamp`.
    pub(super) fn floor_by_time(&self, timestamp: i64) -> Offset {
        let next = self.times.partition_point(|(time, _)| *time < timestamp);
        let at = next.checked_sub(1).and_then(|entry| self.times.get(entry));
        at.map_or(self.base, |(_, relative)| self.base + i64::from(*relative))
    }

    /// Truncates the file to `position`. Does not update the indexes.
    pub(super) fn truncate(&mut self, position: u64) -> Result<(), LogError> {
        self.cuts.fetch_add(1, Ordering::AcqRel);
        self.file.set_len(position).map_err(LogError::disk(self.log_path()))?;
        self.size = position;
        Ok(())
    }

    /// Preallocates `bytes`, if the file system supports it.
    pub(super) fn reserve(&self, bytes: u64) {
        let flags = FallocateFlags::FALLOC_FL_KEEP_SIZE;
        let length = i64::try_from(bytes).unwrap_or(i64::MAX);
        let reserved = self.file.get().and_then(|file| Ok(fallocate(&file, flags, 0, length)?));
        if let Err(error) = reserved {
            debug!(path = %self.log_path().display(), %error, "cannot preallocate the segment");
        }
    }

    /// Releases unused preallocated space.
    pub(super) fn release(&self) -> Result<(), LogError> {
        self.file.set_len(self.size).map_err(LogError::disk(self.log_path()))
    }

    /// Fsyncs the `.log` file.
    pub(super) fn sync(&self) -> Result<(), LogError> {
        let synced = self.file.get().and_then(|file| durable_dir::sync_file(&file));
        synced.map_err(LogError::disk(self.log_path()))
    }

    /// Deletes the segment's log and index files.
    pub(super) fn remove(self) -> Result<(), LogError> {
        self.file.retire();
        remove_files(&self.dir, self.base)
    }

    /// Returns the offset after the last batch, or the base offset if there is none.
    pub(super) fn end(&self) -> Result<Offset, LogError> {
        let mut position = self.last_entry().map_or(0, |(_, position)| position);
        let mut end = self.base;
        while let Some(batch) = self.header_at(position)? {
            position += batch.bytes as u64;
            end = batch.next_offset();
        }
        Ok(end)
    }

    /// Reads the batch header at `position`. Returns `None` at the end of the segment.
    pub(super) fn header_at(&self, position: u64) -> Result<Option<Batch>, LogError> {
        if position + HEADER_BYTES as u64 > self.size {
            return Ok(None);
        }
        let mut header = [0; HEADER_BYTES];
        self.file.read_exact_at(&mut header, position).map_err(LogError::disk(self.log_path()))?;
        let damaged =
            |reason: String| LogError::Damaged { path: self.log_path(), position, reason };
        let batch = Batch::header(&header).map_err(|error| damaged(error.to_string()))?;
        Ok(Some(batch))
    }
}

/// Removes the files of the segment at `base`.
pub(super) fn remove_files(dir: &Path, base: Offset) -> Result<(), LogError> {
    let extensions = ["log", "index", "timeindex", "snapshot"];
    extensions.iter().try_for_each(|extension| remove(&path(dir, base, extension)))
}

/// Removes the index files that have no segment. A new segment of the same name would load them.
pub(super) fn remove_orphaned_indexes(dir: &Path) -> Result<(), LogError> {
    for entry in fs::read_dir(dir).map_err(LogError::disk(dir))? {
        let path = entry.map_err(LogError::disk(dir))?.path();
        let is_index = path.extension().is_some_and(|it| INDEXES.iter().any(|index| it == *index));
        if is_index && !path.with_extension("log").exists() {
            remove(&path)?;
        }
    }
    Ok(())
}

/// Returns the last entry of a time index, with an absolute offset.
fn largest_timestamp(base: Offset, times: &[(i64, u32)]) -> (i64, Offset) {
    let absolute = |(timestamp, offset): &(i64, u32)| (*timestamp, base + i64::from(*offset));
    times.last().map_or((-1, Offset::UNDEFINED), absolute)
}

fn number(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

/// Parses fixed-size entries, ignoring a torn one at the end.
fn entries<const N: usize, T>(bytes: &[u8], read: impl Fn(&[u8]) -> T) -> Vec<T> {
    bytes.as_chunks::<N>().0.iter().map(|entry| read(entry)).collect()
}
