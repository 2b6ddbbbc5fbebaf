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
pub(crate) enum OffsetCheckpoint {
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

/// The key of a checkpoint entry: topic name and partition index.
pub(super) type TopicPartition = (String, i32);

/// A checkpoint file and its cached entries.
#[derive(Debug)]
struct CheckpointFile {
    path: PathBuf,
    offsets: Offsets,
    /// True if the file may differ from `offsets`.
    is_behind: bool,
}

impl CheckpointFile {
    fn write(&mut self) -> Result<(), LogError> {
        self.is_behind = true;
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
    open: BTreeMap<TopicPartition, TopicId>,
    /// Incremented when a log is deleted or truncated, which invalidates offsets collected earlier.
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
    pub(super) fn get(&self, kind: OffsetCheckpoint, topic_partition: &TopicPartition) -> Offset {
        self.files[kind as usize].offsets.get(topic_partition).copied().unwrap_or(Offset::ZERO)
    }

    /// Returns the logs that have a checkpointed high watermark. After a clean shutdown, all do.
    pub(super) fn logs(&self) -> impl Iterator<Item = &TopicPartition> {
        self.files[OffsetCheckpoint::HighWatermark as usize].offsets.keys()
    }

    /// Registers an open log. Later writes for the partition must match this topic ID.
    pub(super) fn opened(&mut self, topic_partition: TopicPartition, topic: TopicId) {
        self.open.insert(topic_partition, topic);
    }

    /// Durably removes a partition's entries before a new log reuses its name.
    pub(super) fn purge_entries(
        &mut self,
        topic_partition: &TopicPartition,
    ) -> Result<(), LogError> {
        self.forget(topic_partition);
        self.files.iter_mut().filter(|file| file.is_behind).try_for_each(CheckpointFile::write)
    }

    /// Drops a deleted log's entries. The files are updated on the next write, or before the name
    /// is reused.
    pub(super) fn gone(&mut self, topic_partition: &TopicPartition, topic: TopicId) {
        if self.open.get(topic_partition) == Some(&topic) {
            self.changes += 1;
            self.open.remove(topic_partition);
            self.forget(topic_partition);
        }
    }

    fn forget(&mut self, topic_partition: &TopicPartition) {
        for file in &mut self.files {
            file.is_behind |= file.offsets.remove(topic_partition).is_some();
        }
    }

    /// Updates the entries in `offsets`, except those of logs closed since they were collected.
    pub(super) fn write(
        &mut self,
        kind: OffsetCheckpoint,
        offsets: impl Iterator<Item = (String, PartitionId, Offset)>,
    ) -> Result<(), LogError> {
        let file = &mut self.files[kind as usize];
        for (topic, id, offset) in offsets {
            let topic_partition = (topic, id.index);
            if self.open.get(&topic_partition) == Some(&id.topic) {
                file.is_behind |= file.offsets.insert(topic_partition, offset) != Some(offset);
            }
        }
        if file.is_behind || !file.path.exists() { file.write() } else { Ok(()) }
    }

    /// Clamps all checkpointed offsets of the log to `end`.
    pub(super) fn cut(
        &mut self,
        topic_partition: &TopicPartition,
        topic: TopicId,
        end: Offset,
    ) -> Result<(), LogError> {
        self.changes += 1;
        if self.open.get(topic_partition) != Some(&topic) {
            return Ok(());
        }
        for file in &mut self.files {
            if let Some(offset) =
                file.offsets.get_mut(topic_partition).filter(|offset| **offset > end)
            {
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

    fn topic_partition() -> TopicPartition {
        ("t".to_owned(), 0)
    }

    fn stored_offset(dir: &Path) -> Offset {
        OffsetCheckpoints::read(dir).unwrap().get(OffsetCheckpoint::LogStart, &topic_partition())
    }

    fn note(files: &mut OffsetCheckpoints, topic: u128, offset: i64) {
        let offsets = [("t".to_owned(), id(topic), Offset(offset))];
        files.write(OffsetCheckpoint::LogStart, offsets.into_iter()).unwrap();
    }

    #[test]
    fn deleted_log_is_dropped_from_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.opened(topic_partition(), id(1).topic);
        note(&mut files, 1, 100);
        assert_eq!(stored_offset(dir.path()), Offset(100));
        files.gone(&topic_partition(), id(1).topic);
        // The offset was collected before the deletion and is written after it.
        note(&mut files, 1, 100);
        assert_eq!(stored_offset(dir.path()), Offset(0));
    }

    /// The process may be killed at any time after a new log has taken the name.
    #[test]
    fn stale_entry_is_removed_from_disk_before_name_is_reused() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.opened(topic_partition(), id(1).topic);
        note(&mut files, 1, 100);
        files.gone(&topic_partition(), id(1).topic);
        assert_eq!(
            stored_offset(dir.path()),
            Offset(100),
            "the checkpoint has not been rewritten yet"
        );
        files.purge_entries(&topic_partition()).unwrap();
        assert_eq!(stored_offset(dir.path()), Offset(0));
        files.opened(topic_partition(), id(2).topic);
        note(&mut files, 1, 100);
        assert_eq!(stored_offset(dir.path()), Offset(0), "the offset belongs to the deleted topic");
        note(&mut files, 2, 7);
        assert_eq!(stored_offset(dir.path()), Offset(7));
    }

    /// Periodic checkpoints can run before the node has opened its logs.
    #[test]
    fn unopened_logs_keep_their_entries() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.opened(topic_partition(), id(1).topic);
        note(&mut files, 1, 100);
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.write(OffsetCheckpoint::LogStart, std::iter::empty()).unwrap();
        assert_eq!(stored_offset(dir.path()), Offset(100));
    }

    #[test]
    fn new_log_does_not_inherit_log_start_offset() {
        let dir = tempfile::tempdir().unwrap();
        let mut files = OffsetCheckpoints::read(dir.path()).unwrap();
        files.opened(topic_partition(), id(1).topic);
        note(&mut files, 1, 100);
        files.purge_entries(&topic_partition()).unwrap();
        assert_eq!(stored_offset(dir.path()), Offset(0));
    }
}
