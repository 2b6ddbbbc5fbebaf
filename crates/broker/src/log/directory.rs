//! The log directory of a node (`log.dirs`).

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nix::fcntl::{Flock, FlockArg};
use replication::types::{BrokerEpoch, NodeId, Offset, PartitionId};
use sha2::{Digest as _, Sha256};
use tracing::{info, warn};
use uuid::Uuid;

use crate::log::checkpoint::write_atomically;
use crate::log::clean_shutdown::{CleanShutdown, ClosedLog, log_name};
use crate::log::durable_dir::{self, DELETED_SUFFIX};
use crate::log::log::{Log, STRAY_SUFFIX};
use crate::log::offset_checkpoints::{OffsetCheckpoint, OffsetCheckpoints};
use crate::log::scan::bases;
use crate::log::topic_id::{PARTITION, parse_topic_id, topic_id_text};
use crate::log::{LogError, LogSettings, RecoveryReport};

const META: &str = "meta.properties";
const LOCK: &str = ".lock";

/// A shared handle to a node's log directory. Dropping the last clone releases the file lock.
#[derive(Clone, Debug)]
pub struct LogDirectory(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    path: PathBuf,
    _lock: Flock<File>,
    clean: Option<BrokerEpoch>,
    incarnation_seed: Uuid,
    offsets: Mutex<OffsetCheckpoints>,
    /// The logs that this process has closed, by directory name.
    closed: Mutex<BTreeMap<String, ClosedLog>>,
    /// Likewise, the logs with which the shutdown counted as clean, until they are opened.
    unopened: Mutex<BTreeMap<String, ClosedLog>>,
}

/// Maximum number of characters of the original name kept when renaming a stray log.
const MAX_NAME_PREFIX: usize = 200;

impl LogDirectory {
    /// Opens and exclusively locks the directory.
    ///
    /// # Errors
    ///
    /// Fails on an I/O error, if another process holds the lock, or if the directory belongs to
    /// another node or cluster.
    pub(crate) fn open(path: &Path, node: NodeId, cluster_id: &str) -> Result<Self, LogError> {
        durable_dir::create_all(path).map_err(LogError::disk(path))?;
        let lock_path = path.join(LOCK);
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(&lock_path)
            .map_err(LogError::disk(&lock_path))?;
        let lock = Flock::lock(file, FlockArg::LockExclusiveNonblock).map_err(|(_, errno)| {
            LogError::disk(&lock_path)(io::Error::other(format!(
                "the directory is locked by another process ({errno})"
            )))
        })?;
        check_meta(path, node, cluster_id)?;
        finish_deletions(path)?;
        let offsets = OffsetCheckpoints::read(path)?;
        let marker = CleanShutdown::take(path, &offsets)?;
        let clean = marker.as_ref().map(|marker| marker.broker_epoch);
        let unopened = clean.map(|_| ClosedLog::all_on_disk(path, &offsets)).transpose()?;
        // Persists the marker's removal, and any entry that a killed process left unsynced.
        durable_dir::sync(path).map_err(LogError::disk(path))?;
        info!(path = %path.display(), clean_shutdown = clean.is_some(), "loading logs");
        Ok(Self(Arc::new(Inner {
            path: path.to_owned(),
            _lock: lock,
            clean,
            incarnation_seed: marker
                .and_then(|it| it.incarnation_seed)
                .unwrap_or_else(Uuid::new_v4),
            offsets: Mutex::new(offsets),
            closed: Mutex::default(),
            unopened: Mutex::new(unopened.unwrap_or_default()),
        })))
    }

    fn offsets(&self) -> MutexGuard<'_, OffsetCheckpoints> {
        self.0.offsets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn unopened(&self) -> MutexGuard<'_, BTreeMap<String, ClosedLog>> {
        self.0.unopened.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Fails if the log `name` of the topic `id` has changed since the shutdown counted as clean.
    fn require_unchanged(&self, name: &str, id: PartitionId) -> Result<(), LogError> {
        let path = self.0.path.join(name);
        let expected = self.unopened().get(name).copied();
        if let Some(ClosedLog { bytes, .. }) = expected.filter(|it| it.topic_id == Some(id.topic.0))
            && ClosedLog::on_disk(&path)?.is_none_or(|log| log.bytes != bytes)
        {
            let reason = format!("it had {bytes} bytes when the broker started");
            return Err(LogError::Damaged { path, position: 0, reason });
        }
        self.unopened().remove(name);
        Ok(())
    }

    /// The broker epoch before this start, if the shutdown was clean.
    pub(crate) fn previous_epoch(&self) -> Option<BrokerEpoch> {
        self.0.clean
    }

    /// Returns the incarnation ID with which this process registers. It repeats that of a process
    /// that stopped cleanly before it was registered, unless their `endpoints` differ.
    pub(crate) fn incarnation(&self, endpoints: &str) -> Uuid {
        let hash = Sha256::new().chain_update(self.0.incarnation_seed).chain_update(endpoints);
        Uuid::from_slice(&hash.finalize()[..16]).unwrap_or(self.0.incarnation_seed)
    }

    /// Opens or creates a partition's log, replacing any log of an earlier topic with the same
    /// name.
    pub(crate) fn open_log(
        &self,
        topic: &str,
        id: PartitionId,
        settings: LogSettings,
    ) -> Result<(Log, RecoveryReport), LogError> {
        let name = log_name(topic, id.index);
        self.require_unchanged(&name, id)?;
        let dir = self.0.path.join(name);
        let topic_partition = (topic.to_owned(), id.index);
        if !belongs_to(&dir, id)? {
            self.offsets().purge_entries(&topic_partition)?;
            begin(&dir, id)?;
        }
        let mut offsets = self.offsets();
        let of = |kind| offsets.get(kind, &topic_partition);
        let (recovery_point, start) =
            (of(OffsetCheckpoint::RecoveryPoint), of(OffsetCheckpoint::LogStart));
        let cleaned_to = of(OffsetCheckpoint::CleanedTo);
        offsets.opened(topic_partition, id.topic);
        drop(offsets);
        let clean = self.0.clean.is_some();
        let (mut log, report) = Log::open(&dir, settings, clean, recovery_point, start)?;
        log.set_cleaned_to(cleaned_to);
        if recovery_point.max(cleaned_to) > log.end() {
            self.cut(topic, id, log.end())?;
        }
        Ok((log, report))
    }

    /// Renames the logs for which `is_part(topic, partition)` is false, so that they are not loaded
    /// as replicas. As in Kafka they are kept, because the metadata may be wrong.
    pub(crate) fn set_strays_aside(
        &self,
        is_part: impl Fn(&str, i32) -> bool,
    ) -> Result<(), LogError> {
        let path = &self.0.path;
        for entry in fs::read_dir(path).map_err(LogError::disk(path))? {
            let entry = entry.map_err(LogError::disk(path))?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let topic_partition = name
                .rsplit_once('-')
                .and_then(|(topic, index)| Some((topic.to_owned(), index.parse::<i32>().ok()?)));
            let Some(topic_partition) =
                topic_partition.filter(|(topic, index)| !is_part(topic, *index))
            else {
                continue;
            };
            if !entry.path().join(PARTITION).exists() {
                continue;
            }
            // Shorten the name, so that it stays within the file name limit with the suffix added.
            let short: String = name.chars().take(MAX_NAME_PREFIX).collect();
            let aside = path.join(format!("{short}.{}{STRAY_SUFFIX}", Uuid::new_v4()));
            warn!(
                log = %entry.path().display(), renamed = %aside.display(),
                "renamed stray log; it can be deleted"
            );
            fs::rename(entry.path(), &aside).map_err(LogError::disk(entry.path()))?;
            durable_dir::sync(path).map_err(LogError::disk(path))?;
            self.offsets().purge_entries(&topic_partition)?;
            self.unopened().remove(&name);
        }
        Ok(())
    }

    /// Returns an open log's checkpointed offset, or 0 if it has none.
    pub(crate) fn checkpointed(&self, kind: OffsetCheckpoint, topic: &str, index: i32) -> Offset {
        self.offsets().get(kind, &(topic.to_owned(), index))
    }

    /// Checkpoints the offset that `offsets` returns for each open log.
    ///
    /// `offsets` is called without the checkpoint lock, because a thread that holds a partition
    /// lock may be waiting for it. It is called again if a log was deleted or truncated in the
    /// meantime.
    pub(crate) fn write_checkpoint(
        &self,
        kind: OffsetCheckpoint,
        offsets: impl Fn() -> Vec<(String, PartitionId, Offset)>,
    ) -> Result<(), LogError> {
        loop {
            let changes = self.offsets().changes;
            let found = offsets();
            let mut files = self.offsets();
            if files.changes == changes {
                return files.write(kind, found.into_iter());
            }
        }
    }

    /// Checkpoints an offset of one log.
    pub(crate) fn write_checkpoint_of(
        &self,
        kind: OffsetCheckpoint,
        topic: &str,
        id: PartitionId,
        offset: Offset,
    ) -> Result<(), LogError> {
        self.offsets().write(kind, std::iter::once((topic.to_owned(), id, offset)))
    }

    /// Clamps a log's checkpointed offsets to `end` on truncation, so that they do not apply to
    /// records appended later.
    pub(crate) fn cut(&self, topic: &str, id: PartitionId, end: Offset) -> Result<(), LogError> {
        self.offsets().cut(&(topic.to_owned(), id.index), id.topic, end)
    }

    /// Drops the checkpoint entries of a deleted log.
    pub(crate) fn gone(&self, topic: &str, id: PartitionId) {
        self.offsets().gone(&(topic.to_owned(), id.index), id.topic);
    }

    /// Runs `work` under the checkpoint lock, to simulate a slow checkpoint write.
    #[cfg(test)]
    pub(crate) fn while_writing<T>(&self, work: impl FnOnce() -> T) -> T {
        let _files = self.offsets();
        work()
    }

    /// Records what a closed log must contain at the next start.
    pub(crate) fn log_closed(&self, topic: &str, id: PartitionId, bytes: u64) {
        let log = ClosedLog { bytes, topic_id: Some(id.topic.0) };
        let mut closed = self.0.closed.lock().unwrap_or_else(PoisonError::into_inner);
        closed.insert(log_name(topic, id.index), log);
    }

    /// Writes the clean shutdown marker, so that the next startup skips recovery. All logs must be
    /// closed. `epoch` is the broker epoch of this process, if it has registered.
    pub(crate) fn close(&self, epoch: Option<BrokerEpoch>) -> Result<(), LogError> {
        let Inner { path, clean, incarnation_seed, .. } = &*self.0;
        let (epoch, seed) = match epoch.filter(|epoch| *epoch != BrokerEpoch::BYPASS) {
            Some(epoch) => (epoch, None),
            None => (clean.unwrap_or(BrokerEpoch::BYPASS), Some(*incarnation_seed)),
        };
        let closed = self.0.closed.lock().unwrap_or_else(PoisonError::into_inner).clone();
        CleanShutdown::write(path, (epoch, seed), closed, &self.unopened(), &self.offsets())
    }
}

/// Returns true if `partition.metadata` in `dir` matches the topic ID. A directory with segments
/// but without that file predates topic IDs and is adopted.
fn belongs_to(dir: &Path, id: PartitionId) -> Result<bool, LogError> {
    let path = dir.join(PARTITION);
    match fs::read_to_string(&path) {
        Ok(text) => {
            let found = parse_topic_id(&text);
            // Fail on a corrupt file. Reporting it as a topic ID mismatch would delete the log.
            if found.is_none() && !bases(dir)?.is_empty() {
                let reason = "missing or invalid topic_id".to_owned();
                return Err(LogError::Damaged { path, position: 0, reason });
            }
            Ok(found == Some(id.topic.0))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let is_old = dir.exists() && !bases(dir)?.is_empty();
            if is_old {
                write_partition(dir, id)?;
            }
            Ok(is_old)
        }
        Err(error) => Err(LogError::disk(&path)(error)),
    }
}

/// Creates a partition directory, replacing that of a topic deleted while this node was offline.
fn begin(dir: &Path, id: PartitionId) -> Result<(), LogError> {
    if dir.exists() {
        warn!(log = %dir.display(), "log belongs to a deleted topic of the same name; replacing it");
        durable_dir::remove_all(dir).map_err(LogError::disk(dir))?;
    }
    durable_dir::create_all(dir).map_err(LogError::disk(dir))?;
    write_partition(dir, id)
}

fn write_partition(dir: &Path, id: PartitionId) -> Result<(), LogError> {
    let text = format!("version: 0\ntopic_id: {}\n", topic_id_text(id.topic.0));
    write_atomically(&dir.join(PARTITION), &text)
}

fn check_meta(path: &Path, node: NodeId, cluster_id: &str) -> Result<(), LogError> {
    let file = path.join(META);
    let requested = [("cluster.id", cluster_id.to_owned()), ("node.id", node.to_string())];
    match fs::read_to_string(&file) {
        Ok(text) => {
            let stored =
                |name: &str| text.lines().find_map(|line| line.strip_prefix(&format!("{name}=")));
            for (name, value) in requested {
                let found = stored(name).unwrap_or_default();
                if found != value {
                    return Err(LogError::Damaged {
                        path: file,
                        position: 0,
                        reason: format!(
                            "stored {name} `{found}` does not match the configured `{value}`; \
                             fix the config or use a different log.dirs"
                        ),
                    });
                }
            }
            Ok(())
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let mut text = String::from("version=1\n");
            for (name, value) in requested {
                let _ = writeln!(text, "{name}={value}");
            }
            let _ = writeln!(text, "directory.id={}", topic_id_text(Uuid::new_v4()));
            write_atomically(&file, &text)
        }
        Err(error) => Err(LogError::disk(&file)(error)),
    }
}

/// Completes deletions that a crash interrupted.
fn finish_deletions(path: &Path) -> Result<(), LogError> {
    for entry in fs::read_dir(path).map_err(LogError::disk(path))? {
        let entry = entry.map_err(LogError::disk(path))?;
        if entry.file_name().to_string_lossy().ends_with(DELETED_SUFFIX) {
            fs::remove_dir_all(entry.path()).map_err(LogError::disk(entry.path()))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use replication::types::TopicId;

    use super::*;

    #[test]
    fn open_fails_if_locked_or_node_or_cluster_id_differs() {
        let dir = tempfile::tempdir().unwrap();
        let open = |node, cluster: &str| LogDirectory::open(dir.path(), NodeId(node), cluster);
        let held = open(1, "c").unwrap();
        assert!(open(1, "c").unwrap_err().to_string().contains("another process"));
        drop(held);
        assert!(open(2, "c").unwrap_err().to_string().contains("node.id"));
        assert!(open(1, "d").unwrap_err().to_string().contains("cluster.id"));
        assert!(open(1, "c").is_ok());
    }

    #[test]
    fn clean_shutdown_marker_is_consumed_on_open() {
        let dir = tempfile::tempdir().unwrap();
        let open = || LogDirectory::open(dir.path(), NodeId(1), "c").unwrap();
        let first = open();
        assert_eq!(first.previous_epoch(), None);
        first.close(Some(BrokerEpoch(7))).unwrap();
        drop(first);
        assert_eq!(open().previous_epoch(), Some(BrokerEpoch(7)));
        assert_eq!(open().previous_epoch(), None);
    }

    #[test]
    fn log_with_different_topic_id_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let directory = LogDirectory::open(dir.path(), NodeId(1), "c").unwrap();
        let id = |topic| PartitionId { topic: TopicId(Uuid::from_u128(topic)), index: 0 };
        let (mut log, _) = directory.open_log("t", id(1), LogSettings::default()).unwrap();
        log.append(&crate::log::batch::tests::batch(0, 0, 3)).unwrap();
        drop(log);
        let (log, _) = directory.open_log("t", id(1), LogSettings::default()).unwrap();
        assert_eq!(log.end(), Offset(3));
        let (log, _) = directory.open_log("t", id(2), LogSettings::default()).unwrap();
        assert_eq!(log.end(), Offset(0));
    }

    #[test]
    fn corrupt_partition_metadata_fails_without_deleting_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let directory = LogDirectory::open(dir.path(), NodeId(1), "c").unwrap();
        let id = PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
        let open = || directory.open_log("t", id, LogSettings::default());
        open().unwrap().0.append(&crate::log::batch::tests::batch(0, 0, 3)).unwrap();
        let metadata = dir.path().join("t-0").join(PARTITION);
        fs::write(&metadata, "version: 0\ntopic_i").unwrap();
        assert!(matches!(open(), Err(LogError::Damaged { .. })));
        fs::remove_file(metadata).unwrap();
        assert_eq!(open().unwrap().0.end(), Offset(3));
    }

    /// The topic was deleted while the node was offline.
    #[test]
    fn stray_log_is_renamed_and_keeps_its_records() {
        let dir = tempfile::tempdir().unwrap();
        let id = |index| PartitionId { topic: TopicId(Uuid::from_u128(1)), index };
        let directory = LogDirectory::open(dir.path(), NodeId(1), "c").unwrap();
        let longest = "n".repeat(249);
        for (topic, index) in [("t", 0), ("t", 1), (longest.as_str(), 0)] {
            let (mut log, _) =
                directory.open_log(topic, id(index), LogSettings::default()).unwrap();
            log.append(&crate::log::batch::tests::batch(0, 0, 3)).unwrap();
        }
        fs::create_dir(dir.path().join("notes-2")).unwrap();
        directory.set_strays_aside(|topic, index| (topic, index) == ("t", 0)).unwrap();
        let entries = fs::read_dir(dir.path()).unwrap();
        let names: Vec<String> =
            entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
        let has = |name: &str| names.iter().any(|known| known == name);
        assert!(has("t-0") && has("notes-2") && !has("t-1"), "{names:?}");
        let strays: Vec<_> = names.iter().filter(|name| name.ends_with("-stray")).collect();
        assert_eq!(strays.len(), 2, "{names:?}");
        for stray in strays {
            let log = dir.path().join(stray).join("00000000000000000000.log");
            assert!(fs::metadata(log).unwrap().len() > 0);
        }
    }

    /// Regression test: checkpointing deadlocked with a fetcher that held a partition lock and
    /// waited for the checkpoint lock.
    #[test]
    fn checkpoint_collects_offsets_unlocked_and_retries_after_truncation() {
        let dir = tempfile::tempdir().unwrap();
        let directory = LogDirectory::open(dir.path(), NodeId(1), "c").unwrap();
        let id = PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
        directory.open_log("t", id, LogSettings::default()).unwrap();
        let end = std::cell::Cell::new(Offset(100));
        let found = || {
            let found = end.get();
            if found == Offset(100) {
                end.set(Offset(40));
                directory.cut("t", id, Offset(40)).unwrap();
            }
            vec![("t".to_owned(), id, found)]
        };
        directory.write_checkpoint(OffsetCheckpoint::RecoveryPoint, found).unwrap();
        assert_eq!(directory.checkpointed(OffsetCheckpoint::RecoveryPoint, "t", 0), Offset(40));
    }

    /// Stale checkpoints would lose records of the new topic or resurrect deleted keys.
    #[test]
    fn recreated_topic_does_not_inherit_checkpoints() {
        let dir = tempfile::tempdir().unwrap();
        let id = |topic| PartitionId { topic: TopicId(Uuid::from_u128(topic)), index: 0 };
        let kinds = [
            OffsetCheckpoint::HighWatermark,
            OffsetCheckpoint::RecoveryPoint,
            OffsetCheckpoint::LogStart,
            OffsetCheckpoint::CleanedTo,
        ];
        let open = || LogDirectory::open(dir.path(), NodeId(1), "c").unwrap();
        let directory = open();
        directory.open_log("t", id(1), LogSettings::default()).unwrap();
        for kind in kinds {
            directory
                .write_checkpoint(kind, || vec![("t".to_owned(), id(1), Offset(100))])
                .unwrap();
        }
        drop(directory);
        // The topic was recreated while the node was offline.
        let directory = open();
        let (log, _) = directory.open_log("t", id(2), LogSettings::default()).unwrap();
        assert_eq!((log.start(), log.end(), log.cleaned_to()), (Offset(0), Offset(0), Offset(0)));
        assert_eq!(kinds.map(|kind| directory.checkpointed(kind, "t", 0)), [Offset(0); 4]);
        drop((log, directory));
        // The node was killed before checkpointing the new topic.
        let (log, _) = open().open_log("t", id(2), LogSettings::default()).unwrap();
        assert_eq!((log.start(), log.end(), log.cleaned_to()), (Offset(0), Offset(0), Offset(0)));
    }
}
