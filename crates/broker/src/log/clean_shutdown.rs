//! The clean shutdown marker, with which a broker proves that it has lost no records (KIP-966).
//!
//! A broker whose shutdown counts as clean stays in its ELRs and may be elected without a copy from
//! any other replica. One that counts as crashed uses up the failure bound. Both errors can
//! therefore lose acknowledged writes.
//!
//! # Invariants
//!
//! - The marker exists only while the node is stopped.
//! - It counts only if each log opens with everything that the broker had in it: the same topic ID,
//!   size and end offset, and no invalid batch. That is decided before the broker registers.
//! - The sizes are those that the broker knew, because files can also disappear while it runs. Until
//!   it opens a log, that is the size at its start. A log that has changed by then fails to open.
//! - A process that stops before it learns its broker epoch passes on the previous epoch, and also
//!   its incarnation, because the controller may have committed its registration.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

use replication::types::BrokerEpoch;
use serde::{Deserialize, Serialize};
use tracing::warn;
use uuid::Uuid;

use crate::blocking;
use crate::log::checkpoint::write_atomically;
use crate::log::damage::Damage;
use crate::log::offset_checkpoints::OffsetCheckpoints;
use crate::log::scan::bases;
use crate::log::topic_id::stored_topic_id;
use crate::log::{Log, LogError, LogSettings, OffsetCheckpoint, segment};

const FILE: &str = ".kafka_cleanshutdown";

/// Contents of the marker. Kafka's has only the first two fields.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CleanShutdown {
    version: i32,
    pub(super) broker_epoch: BrokerEpoch,
    /// Set if the process never learned the result of its registration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) incarnation_seed: Option<Uuid>,
    /// The size of each log's segments, by directory name. Earlier releases did not write it.
    #[serde(default)]
    log_bytes: Option<BTreeMap<String, u64>>,
    /// Likewise, the topic ID of each log.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    topic_ids: BTreeMap<String, Uuid>,
}

/// A log as it was closed.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClosedLog {
    pub(super) bytes: u64,
    pub(super) topic_id: Option<Uuid>,
}

impl ClosedLog {
    /// Describes the log in `dir`, unless it has no segment.
    pub(super) fn on_disk(dir: &Path) -> Result<Option<Self>, LogError> {
        Ok(size_of_log(dir)?.map(|bytes| Self { bytes, topic_id: stored_topic_id(dir) }))
    }

    /// Describes the logs that have an entry in `offsets`, by directory name.
    pub(super) fn all_on_disk(
        path: &Path,
        offsets: &OffsetCheckpoints,
    ) -> Result<BTreeMap<String, Self>, LogError> {
        let logs = blocking::in_parallel(&names(offsets).collect::<Vec<_>>(), |name| {
            Ok(Self::on_disk(&path.join(name))?.map(|log| (name.clone(), log)))
        });
        logs.into_iter().filter_map(Result::transpose).collect()
    }
}

/// Returns the name of a partition's directory.
pub(super) fn log_name(topic: &str, index: i32) -> String {
    format!("{topic}-{index}")
}

fn names(offsets: &OffsetCheckpoints) -> impl Iterator<Item = String> {
    offsets.logs().map(|(topic, index)| log_name(topic, *index))
}

impl CleanShutdown {
    /// Writes the marker of the log directory `path`. It lists the `closed` logs, and the others in
    /// `offsets` as they are in `unopened`, or else on disk.
    pub(super) fn write(
        path: &Path,
        (broker_epoch, incarnation_seed): (BrokerEpoch, Option<Uuid>),
        mut closed: BTreeMap<String, ClosedLog>,
        unopened: &BTreeMap<String, ClosedLog>,
        offsets: &OffsetCheckpoints,
    ) -> Result<(), LogError> {
        for name in names(offsets) {
            if !closed.contains_key(&name) {
                let log = match unopened.get(&name) {
                    Some(log) => Some(*log),
                    None => ClosedLog::on_disk(&path.join(&name))?,
                };
                closed.extend(log.map(|log| (name, log)));
            }
        }
        let log_bytes = Some(closed.iter().map(|(name, log)| (name.clone(), log.bytes)).collect());
        let topic_ids =
            closed.into_iter().filter_map(|(name, log)| Some((name, log.topic_id?))).collect();
        let marker = Self { version: 0, broker_epoch, incarnation_seed, log_bytes, topic_ids };
        write_atomically(&path.join(FILE), &serde_json::to_string(&marker).unwrap_or_default())
    }

    /// Removes the marker, and returns it unless a log has lost records since. Marks such logs as
    /// damaged first, because a gap in a compacted log leaves no other evidence.
    pub(super) fn take(path: &Path, offsets: &OffsetCheckpoints) -> Result<Option<Self>, LogError> {
        let file = path.join(FILE);
        let marker: Option<Self> = match fs::read_to_string(&file) {
            Ok(text) => serde_json::from_str(&text).ok(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(LogError::disk(&file)(error)),
        };
        let changed = marker.as_ref().map_or_default(|it| it.changed_logs(path, offsets));
        for (log, reason) in &changed {
            warn!(
                log,
                reason, "log was removed or changed after a clean shutdown; treating it as unclean"
            );
            if size_of_log(&path.join(log))?.is_some() {
                Damage::record(&path.join(log), reason)?;
            }
        }
        // Without the marker, a later crash is detected as an unclean shutdown.
        fs::remove_file(&file).map_err(LogError::disk(&file))?;
        Ok(marker.filter(|_| changed.is_empty()))
    }

    /// Returns the names of the logs that have lost records, with the evidence.
    fn changed_logs(&self, path: &Path, offsets: &OffsetCheckpoints) -> Vec<(String, String)> {
        let names: BTreeSet<String> = match &self.log_bytes {
            Some(log_bytes) => log_bytes.keys().cloned().collect(),
            None => names(offsets).collect(),
        };
        let losses = blocking::in_parallel(&Vec::from_iter(names), |name| {
            let loss = self.loss(path, name, offsets).unwrap_or_else(|it| Some(it.to_string()));
            loss.map(|reason| (name.clone(), reason))
        });
        losses.into_iter().flatten().collect()
    }

    /// Opens a log, and describes what it lacks.
    fn loss(
        &self,
        path: &Path,
        name: &str,
        offsets: &OffsetCheckpoints,
    ) -> Result<Option<String>, LogError> {
        let dir = path.join(name);
        let Some(bytes) = size_of_log(&dir)? else { return Ok(Some("it has no segment".into())) };
        let expected = self.log_bytes.as_ref().and_then(|it| it.get(name));
        if let Some(expected) = expected.filter(|expected| **expected != bytes) {
            return Ok(Some(format!("it has {bytes} bytes, expected {expected}")));
        }
        // A log without a topic ID is adopted, and one with an unreadable ID stops the broker.
        if self.topic_ids.get(name).zip(stored_topic_id(&dir)).is_some_and(|(old, new)| *old != new)
        {
            return Ok(Some("its topic ID has changed".into()));
        }
        let parts = name.rsplit_once('-');
        let log = parts.and_then(|(topic, index)| Some((topic.to_owned(), index.parse().ok()?)));
        let [end, start] = [OffsetCheckpoint::RecoveryPoint, OffsetCheckpoint::LogStart]
            .map(|kind| offsets.get(kind, &log.clone().unwrap_or_default()));
        // The topic's config is not known yet. It affects only the spacing of rebuilt indexes.
        let (log, report) = Log::open(&dir, LogSettings::default(), true, end, start)?;
        let is_short =
            || (log.end() < end).then(|| format!("it ends at {}, expected {end}", log.end()));
        Ok(report.cut.map(|cut| cut.reason).or_else(is_short))
    }
}

/// Returns the total size of the segments in `dir`, or `None` if it has none.
fn size_of_log(dir: &Path) -> Result<Option<u64>, LogError> {
    if !dir.exists() {
        return Ok(None);
    }
    let mut total = None;
    for base in bases(dir)? {
        let path = segment::path(dir, base, "log");
        *total.get_or_insert(0) += fs::metadata(&path).map_err(LogError::disk(&path))?.len();
    }
    Ok(total)
}

#[cfg(test)]
mod tests {
    use replication::types::{NodeId, Offset, PartitionId, TopicId};
    use tempfile::TempDir;

    use super::*;
    use crate::log::batch::tests::batch;
    use crate::log::{LogDirectory, LogSettings, OffsetCheckpoint};

    const SEGMENT: &str = "t-0/00000000000000000000.log";

    fn open(disk: &TempDir) -> LogDirectory {
        LogDirectory::open(disk.path(), NodeId(1), "c").unwrap()
    }

    /// Returns a directory with one log, which a broker with epoch 7 has closed.
    fn stopped() -> TempDir {
        let disk = tempfile::tempdir().unwrap();
        let directory = open(&disk);
        let id = PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
        let (mut log, _) = directory.open_log("t", id, LogSettings::default()).unwrap();
        log.append(&batch(0, 0, 3)).unwrap();
        log.close().unwrap();
        directory.write_checkpoint_of(OffsetCheckpoint::HighWatermark, "t", id, Offset(3)).unwrap();
        directory.close(Some(BrokerEpoch(7))).unwrap();
        disk
    }

    #[test]
    fn shutdown_is_unclean_if_a_log_has_lost_records_since() {
        let epoch_after = |change: fn(&Path) -> io::Result<()>| {
            let disk = stopped();
            change(disk.path()).unwrap();
            open(&disk).previous_epoch()
        };
        assert_eq!(epoch_after(|root| fs::remove_dir_all(root.join("t-0"))), None);
        assert_eq!(epoch_after(|root| fs::remove_file(root.join(SEGMENT))), None);
        assert_eq!(epoch_after(|root| fs::write(root.join(SEGMENT), "")), None);
        let zeroed = |root: &Path| fs::write(root.join(SEGMENT), vec![0; batch(0, 0, 3).len()]);
        assert_eq!(epoch_after(zeroed), None);
        let other_topic = |root: &Path| {
            let text = format!("version: 0\ntopic_id: {}\n", "A".repeat(22));
            fs::write(root.join("t-0/partition.metadata"), text)
        };
        assert_eq!(epoch_after(other_topic), None);
        let without_index =
            |root: &Path| fs::remove_file(root.join(SEGMENT).with_extension("index"));
        assert_eq!(epoch_after(without_index), Some(BrokerEpoch(7)));
    }

    #[test]
    fn shutdown_is_unclean_if_a_segment_was_removed_before_it() {
        for (is_removed, expected) in [(false, Some(BrokerEpoch(7))), (true, None)] {
            let disk = tempfile::tempdir().unwrap();
            let directory = open(&disk);
            let id = PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
            let settings = LogSettings { segment_bytes: 1, ..LogSettings::default() };
            let (mut log, _) = directory.open_log("t", id, settings).unwrap();
            log.append(&[batch(0, 0, 3), batch(3, 0, 3)].concat()).unwrap();
            if is_removed {
                fs::remove_file(disk.path().join(SEGMENT)).unwrap();
            }
            log.close().unwrap();
            directory.log_closed("t", id, log.size());
            directory.close(Some(BrokerEpoch(7))).unwrap();
            drop(directory);
            assert_eq!(open(&disk).previous_epoch(), expected);
        }
    }

    #[test]
    fn segment_that_is_removed_before_its_log_opens_is_noticed() {
        let id = PartitionId { topic: TopicId(Uuid::from_u128(1)), index: 0 };
        for (is_removed, expected) in [(false, Some(BrokerEpoch(7))), (true, None)] {
            let started = || {
                let disk = stopped();
                let directory = open(&disk);
                if is_removed {
                    fs::remove_file(disk.path().join(SEGMENT)).unwrap();
                }
                (disk, directory)
            };
            let (disk, directory) = started();
            directory.close(None).unwrap();
            drop(directory);
            assert_eq!(open(&disk).previous_epoch(), expected);
            let (_disk, directory) = started();
            assert_eq!(directory.open_log("t", id, LogSettings::default()).is_err(), is_removed);
        }
    }

    #[test]
    fn marker_with_topic_ids_keeps_its_fields() {
        let stored = concat!(
            r#"{"version":0,"brokerEpoch":7,"logBytes":{"t-0":85},"#,
            r#""topicIds":{"t-0":"00000000-0000-0000-0000-000000000001"}}"#
        );
        let marker: CleanShutdown = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&marker).unwrap(), stored);
    }

    #[test]
    fn marker_of_877d77e4_keeps_its_fields() {
        let stored = concat!(
            r#"{"version":0,"brokerEpoch":7,"#,
            r#""incarnationSeed":"0105765d-1118-4fde-b704-5137d87652e7","logBytes":{"t-0":85}}"#
        );
        let marker: CleanShutdown = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&marker).unwrap(), stored);
    }

    #[test]
    fn marker_without_sizes_requires_the_checkpointed_logs() {
        for (is_removed, expected) in [(false, Some(BrokerEpoch(7))), (true, None)] {
            let disk = stopped();
            fs::write(disk.path().join(FILE), r#"{"version":0,"brokerEpoch":7}"#).unwrap();
            if is_removed {
                fs::remove_dir_all(disk.path().join("t-0")).unwrap();
            }
            assert_eq!(open(&disk).previous_epoch(), expected);
        }
    }

    #[test]
    fn stop_before_registration_keeps_the_previous_epoch_and_the_incarnation() {
        let disk = stopped();
        let run_until = |epoch| {
            let directory = open(&disk);
            directory.close(Some(epoch)).unwrap();
            (directory.previous_epoch().unwrap().0, directory.incarnation("a:1"))
        };
        let runs = [BrokerEpoch::BYPASS, BrokerEpoch(9), BrokerEpoch(12)].map(run_until);
        assert_eq!(runs.map(|(previous, _)| previous), [7, 7, 9]);
        assert_eq!(runs[0].1, runs[1].1);
        assert_ne!(runs[1].1, runs[2].1);
        let directory = open(&disk);
        assert_ne!(directory.incarnation("a:1"), directory.incarnation("a:2"));
    }
}
