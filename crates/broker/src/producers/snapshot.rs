//! Snapshots of producer state, which save startup from reading every batch.
//!
//! Kafka stores only each producer's last batch. These store all cached batches, so retries are
//! deduplicated across restarts. A snapshot includes the leader epoch of its last record: a log
//! with that epoch at that offset has the same prefix (R21), despite any later truncation.
//!
//! A log keeps its newest snapshot and an earlier one of committed records, from which a truncation
//! replays.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use replication::leader_epoch_cache::LeaderEpochCache;
use replication::types::{LeaderEpoch, Offset};
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::ProducerStates;
use crate::log::LogError;
use crate::log::checkpoint::write_atomically;
use crate::log::durable_dir::sync_parent;

const FILE: &str = "producers.json";
const EARLIER_FILE: &str = "producers-earlier.json";
const VERSION: u32 = 1;

/// The producer state at an offset.
#[derive(Debug, Serialize, Deserialize)]
pub struct Snapshot {
    version: u32,
    /// The snapshot covers all batches below this offset.
    offset: Offset,
    /// Leader epoch of the record before `offset`, if any.
    epoch: Option<LeaderEpoch>,
    producers: ProducerStates,
}

fn epoch_before(offset: Offset, epochs: &LeaderEpochCache) -> Option<LeaderEpoch> {
    epochs.epoch_of(Offset(offset.0 - 1))
}

impl Snapshot {
    /// Creates a snapshot of a log that ends at `end`.
    pub(crate) fn new(end: Offset, epochs: &LeaderEpochCache, producers: ProducerStates) -> Self {
        Self { version: VERSION, offset: end, epoch: epoch_before(end, epochs), producers }
    }

    /// Writes the snapshot to `dir`, prefixed with its checksum.
    pub(crate) fn write(&self, dir: &Path) -> Result<(), LogError> {
        let path = dir.join(FILE);
        let json =
            serde_json::to_string(self).map_err(|error| LogError::disk(&path)(error.into()))?;
        write_atomically(&path, &format!("{:08x} {json}\n", crc32c::crc32c(json.as_bytes())))
    }

    /// Makes the newest snapshot in `dir` the earlier one. The next write makes that durable.
    pub(crate) fn keep_as_earlier(dir: &Path) -> Result<(), LogError> {
        match fs::rename(dir.join(FILE), dir.join(EARLIER_FILE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            renamed => renamed.map_err(LogError::disk(dir.join(FILE))),
        }
    }

    /// Loads the producer state and its offset. Returns `None` if the snapshot is missing, corrupt
    /// or inconsistent with `end` and `epochs`.
    pub(crate) fn read(
        dir: &Path,
        end: Offset,
        epochs: &LeaderEpochCache,
    ) -> Result<Option<(ProducerStates, Offset)>, LogError> {
        Self::read_file(&dir.join(FILE), end, epochs)
    }

    /// Like [`Self::read`], for the earlier snapshot.
    pub(crate) fn read_earlier(
        dir: &Path,
        end: Offset,
        epochs: &LeaderEpochCache,
    ) -> Result<Option<(ProducerStates, Offset)>, LogError> {
        Self::read_file(&dir.join(EARLIER_FILE), end, epochs)
    }

    fn read_file(
        path: &Path,
        end: Offset,
        epochs: &LeaderEpochCache,
    ) -> Result<Option<(ProducerStates, Offset)>, LogError> {
        let bytes = match fs::read(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(LogError::disk(path))?,
        };
        let Some(snapshot) = Self::parse(&bytes) else {
            warn!(path = %path.display(), "damaged producer snapshot; rebuilding producer state from the log");
            return Ok(None);
        };
        let is_of_this_log = snapshot.offset <= end
            && snapshot.epoch.is_some()
            && snapshot.epoch == epoch_before(snapshot.offset, epochs);
        Ok(is_of_this_log.then_some((snapshot.producers, snapshot.offset)))
    }

    /// Removes the snapshots in `dir` durably.
    pub(crate) fn remove(dir: &Path) -> Result<(), LogError> {
        [EARLIER_FILE, FILE].into_iter().map(|name| dir.join(name)).try_for_each(|path| {
            match fs::remove_file(&path) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                removed => removed.and_then(|()| sync_parent(&path)).map_err(LogError::disk(&path)),
            }
        })
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let (checksum, json) = std::str::from_utf8(bytes).ok()?.trim_end().split_once(' ')?;
        let is_whole = u32::from_str_radix(checksum, 16).ok()? == crc32c::crc32c(json.as_bytes());
        let snapshot: Self = serde_json::from_str(json).ok().filter(|_| is_whole)?;
        (snapshot.version == VERSION).then_some(snapshot)
    }
}

#[cfg(test)]
mod tests {
    use replication::leader_epoch_cache::EpochStart;

    use super::*;
    use crate::log::Batch;
    use crate::log::batch::tests::from_producer;
    use crate::producers::BatchFacts;

    fn epochs(starts: &[(i32, i64)]) -> LeaderEpochCache {
        let entry = |(epoch, start): &(i32, i64)| EpochStart {
            epoch: LeaderEpoch(*epoch),
            start: Offset(*start),
        };
        LeaderEpochCache::from_entries(starts.iter().map(entry))
    }

    #[test]
    fn snapshot_loads_only_if_intact_and_matching_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let mut producers = ProducerStates::default();
        let batch = Batch::header(&from_producer(10, 2, 3, 77, 1, 40)).unwrap();
        producers.appended(&BatchFacts::of(&batch).unwrap());
        let read = |end, epochs: &LeaderEpochCache| {
            Snapshot::read(dir.path(), Offset(end), epochs).unwrap()
        };
        let then = epochs(&[(1, 0), (2, 10)]);
        assert_eq!(read(13, &then), None);
        Snapshot::new(Offset(13), &then, producers.clone()).write(dir.path()).unwrap();
        assert_eq!(read(13, &then), Some((producers.clone(), Offset(13))));
        assert_eq!(read(40, &epochs(&[(1, 0), (2, 10), (5, 13)])), Some((producers, Offset(13))));
        assert_eq!(read(12, &then), None, "the log was truncated");
        assert_eq!(
            read(40, &epochs(&[(1, 0), (2, 10), (5, 12)])),
            None,
            "the log was truncated and rewritten"
        );
        let path = dir.path().join(FILE);
        let text = fs::read_to_string(&path).unwrap().replace("77", "78");
        fs::write(&path, text).unwrap();
        assert_eq!(read(13, &then), None);
    }
}
