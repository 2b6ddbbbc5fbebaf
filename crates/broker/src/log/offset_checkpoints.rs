//! The offset checkpoints of a log directory: high watermarks, recovery points, log start offsets
//! and cleaner offsets. Each has its own file, named as in Kafka.
//!
//! Entries are keyed by topic name, and names can be reused. An entry is therefore dropped with its
//! log, and removed from disk before a new log takes the name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use replication::types::{Offset, PartitionId, TopicId};

use crate::log::LogError;
use crate::log::checkpoint::{self, Offsets};

/// The kind of checkpointed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetCheckpoint {
    HighWatermark,
    /// The offset below which the log is durable.
    RecoveryPoint,
    LogStart,
    /// The first dirty offset for compaction.
    CleanedTo,
}

impl OffsetCheckpoint {
    const ALL: [Self; 4] =
        [Self::HighWatermark, Self::RecoveryPoint, Self::LogStart, Self::CleanedTo];

    const fn file_name(self) -> &'static str {
        match self {
            Self::HighWatermark => "replication-offset-checkpoint",
            Self::RecoveryPoint => "recovery-point-offset-checkpoint",
            Self::LogStart => "log-start-offset-checkpoint",
            Self::CleanedTo => "cleaner-offset-checkpoint",
        }
    }
}

/// Topic and partition, as the files name them.
type Place = (String, i32);

/// A checkpoint file and its cached entries.
#[derive(Debug)]
struct CheckpointFile {
    path: PathBuf,
    offsets: Offsets,
    /// True if the file still has entries that were removed from `offsets`.
    is_behind: bool,
}

impl CheckpointFile {
    fn write(&mut self) -> Result<(), LogError> {
        checkpoint::write_offsets(&self.path, &self.offsets)?;
        self.is_behind = false;
        Ok(())
    }
}

/// The checkpoint files of one log directory.
#[derive(Debug)]
pub(super) struct OffsetCheckpoints {
    files: [CheckpointFile; 4],
    /// The topic ID of each open log.
    open: BTreeMap<Place, TopicId>,
    /// Incremented when a log is opened or truncated, which invalidates offsets collected earlier.
    pub(super) changes: u64,
}

impl OffsetCheckpoints {
    /// Loads the checkpoint files in `dir`.
    pub(super) fn read(dir: &Path) -> Result<Self, LogError> {
        let read = |kind: OffsetCheckpoint| -> Result<CheckpointFile, LogError> {
            let path = dir.join(kind.file_name());
            let offsets = checkpoint::read_offsets(&path)?;
            Ok(CheckpointFile { path, offsets, is_behind: false })
        };
        let [high_watermark, recovery_point, log_start, cleaned_to] = OffsetCheckpoint::ALL;
        let files =
            [read(high_watermark)?, read(recovery_point)?, read(log_start)?, read(cleaned_to)?];
        Ok(Self { files, open: BTreeMap::new(), changes: 0 })
    }

    /// Returns the checkpointed offset, or 0 if there is none.
    pub(super) fn get(&self, kind: OffsetCheckpoint, place: &Place) -> Offset {
        self.files[kind as usize].offsets.get(place).copied().unwrap_or(Offset::ZERO)
    }

    /// Registers an open log. Later writes for the partition must match this topic ID.
    pub(super) fn opened(&mut self, place: Place, topic: TopicId) {
        self.changes += 1;
        self.open.insert(place, topic);
    }

    /// Durably removes a partition's entries before a new log reuses its name.
    pub(super) fn make_room(&mut self, place: &Place) -> Result<(), LogError> {
        self.forget(place);
        self.files.iter_mut().filter(|file| file.is_behind).try_for_each(CheckpointFile::write)
    }

    /// Drops a deleted log's entries. The files are updated on the next write, or before the name
    /// is reused.
    pub(super) fn gone(&mut self, place: &Place, topic: TopicId) {
        if self.open.get(place) == Some(&topic) {
            self.open.remove(place);
            self.forget(place);
        }
    }

    fn forget(&mut self, place: &Place) {
        for file in &mut self.files {
            file.is_behind |= file.offsets.remove(place).is_some();
        }
    }

    /// Replaces the entries of all open logs with `offsets`. Skips logs closed since the offsets
    /// were collected, and keeps the entries of logs not yet opened.
    pub(super) fn write(
        &mut self,
        kind: OffsetCheckpoint,
        offsets: impl Iterator<Item = (String, PartitionId, Offset)>,
    ) -> Result<(), LogError> {
        let open = &self.open;
        let file = &mut self.files[kind as usize];
        let mut now = file.offsets.clone();
        now.retain(|place, _| !open.contains_key(place));
        for (topic, id, offset) in offsets {
            let place = (topic, id.index);
            if open.get(&place) == Some(&id.topic) {
                now.insert(place, offset);
            }
        }
        if now == file.offsets && !file.is_behind && file.path.exists() {
            return Ok(());
        }
        file.offsets = now;
        file.write()
    }

    /// Checkpoints one offset, if the log is open.
    pub(super) fn write_one(
        &mut self,
        kind: OffsetCheckpoint,
        place: Place,
        topic: TopicId,
        offset: Offset,
    ) -> Result<(), LogError> {
        if self.open.get(&place) != Some(&topic) {
            return Ok(());
        }
        let file = &mut self.files[kind as usize];
        if file.offsets.insert(place, offset) == Some(offset) { Ok(()) } else { file.write() }
    }

    /// Clamps all checkpointed offsets of the log to `end`.
    pub(super) fn cut(
        &mut self,
        place: &Place,
        topic: TopicId,
        end: Offset,
    ) -> Result<(), LogError> {
        self.changes += 1;
        if self.open.get(place) != Some(&topic) {
            return Ok(());
        }
        for file in &mut self.files {
            if let Some(offset) = file.offsets.get_mut(place).filter(|offset| **offset > end) {
                *offset = end;
                file.write()?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    fn id(topic: u128) -> PartitionId {
        PartitionId { topic: TopicId(Uuid::from_u128(topic)), index: 0 }
    }

    fn place() -> Place {
        ("t".to_owned(), 0)
    }

    fn told(dir: &Path) -> Offset {
        OffsetCheckpoints::read(dir).unwrap().get(OffsetCheckpoint::LogStart, &place())
    }

    fn note(files: &mut OffsetCheckpoints, topic: u128, offset: i64) {
        let offsets = [("t".to_owned(), id(topic), Offset(offset))];
        files.write(OffsetCheckpoint::LogStart, offsets.into_iter()).unwrap();
    }

    #[test]
    fn deleted_log_is_dropped_from_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.opened(place(), id(1).topic);
        note(&mut files, 1, 100);
        assert_eq!(told(dir.path()), Offset(100));
        files.gone(&place(), id(1).topic);
        // The offset was collected before the deletion and is written after it.
        note(&mut files, 1, 100);
        assert_eq!(told(dir.path()), Offset(0));
    }

    /// The process may be killed at any time after a new log has taken the name.
    #[test]
    fn stale_entry_is_removed_from_disk_before_name_is_reused() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.opened(place(), id(1).topic);
        note(&mut files, 1, 100);
        files.gone(&place(), id(1).topic);
        assert_eq!(told(dir.path()), Offset(100), "the checkpoint has not been rewritten yet");
        files.make_room(&place()).unwrap();
        assert_eq!(told(dir.path()), Offset(0));
        files.opened(place(), id(2).topic);
        note(&mut files, 1, 100);
        assert_eq!(told(dir.path()), Offset(0), "the offset belongs to the deleted topic");
        note(&mut files, 2, 7);
        assert_eq!(told(dir.path()), Offset(7));
    }

    /// Periodic checkpoints can run before the node has opened its logs.
    #[test]
    fn unopened_logs_keep_their_entries() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.opened(place(), id(1).topic);
        note(&mut files, 1, 100);
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.write(OffsetCheckpoint::LogStart, std::iter::empty()).unwrap();
        assert_eq!(told(dir.path()), Offset(100));
    }

    #[test]
    fn new_log_does_not_inherit_log_start_offset() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.opened(place(), id(1).topic);
        note(&mut files, 1, 100);
        files.make_room(&place()).unwrap();
        assert_eq!(told(dir.path()), Offset(0));
    }
}
