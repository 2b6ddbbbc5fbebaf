//! Checkpoint files in Kafka's formats. Writes are atomic: write a temporary file, fsync it, rename
//! it and fsync the directory.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::Path;

use replication::leader_epoch_cache::{EpochStart, LeaderEpochCache};
use replication::types::{LeaderEpoch, Offset};
use tracing::warn;

use crate::log::LogError;
use crate::log::durable_dir;

const VERSION: &str = "0";
const EPOCHS: &str = "leader-epoch-checkpoint";

/// Offsets by topic and partition.
pub type Offsets = BTreeMap<(String, i32), Offset>;

/// Replaces the contents of `path` atomically and durably.
pub(crate) fn write_atomically(path: &Path, text: &str) -> Result<(), LogError> {
    replace(path, text.as_bytes())
}

/// Like [`write_atomically`], for binary contents.
pub(super) fn replace(path: &Path, bytes: &[u8]) -> Result<(), LogError> {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(".tmp");
    let other = path.with_file_name(name);
    let written = || -> io::Result<()> {
        let mut file = super::file_cache::with_descriptor(|| File::create(&other))?;
        #[cfg(test)]
        super::write_faults::check(super::write_faults::Change::Allocates)?;
        file.write_all(bytes)?;
        durable_dir::sync_file(&file)?;
        fs::rename(&other, path)?;
        durable_dir::sync_parent(path)
    };
    written().map_err(LogError::disk(path))
}

/// Formats a checkpoint: version, entry count, then the entries.
fn text(entries: &[String]) -> String {
    let mut text = format!("{VERSION}\n{}\n", entries.len());
    for entry in entries {
        let _ = writeln!(text, "{entry}");
    }
    text
}

/// Reads a checkpoint's entries. A missing file is treated as empty.
fn read(path: &Path) -> Result<Vec<String>, LogError> {
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(LogError::disk(path)(error)),
    };
    let damaged = |reason: String| LogError::Damaged { path: path.to_owned(), position: 0, reason };
    let mut lines = text.lines();
    if lines.next() != Some(VERSION) {
        return Err(damaged(format!("expected version {VERSION} on line 1")));
    }
    let count: usize = lines
        .next()
        .and_then(|line| line.trim().parse().ok())
        .ok_or_else(|| damaged("expected the entry count on line 2".to_owned()))?;
    let entries: Vec<String> = lines.map(str::to_owned).filter(|line| !line.is_empty()).collect();
    if entries.len() != count {
        return Err(damaged(format!("found {} entries, expected {count}", entries.len())));
    }
    Ok(entries)
}

/// Writes the leader epoch cache of the log in `dir`.
pub(crate) fn write_epochs(dir: &Path, epochs: &LeaderEpochCache) -> Result<(), LogError> {
    let entries: Vec<String> =
        epochs.entries().iter().map(|entry| format!("{} {}", entry.epoch, entry.start)).collect();
    write_atomically(&dir.join(EPOCHS), &text(&entries))
}

/// Reads the leader epoch checkpoint in `dir`. A corrupt file is logged and treated as empty, so
/// the cache is rebuilt from the batches.
pub(crate) fn read_epochs(dir: &Path) -> Result<Vec<EpochStart>, LogError> {
    let path = dir.join(EPOCHS);
    let entries = match read(&path) {
        Ok(entries) => entries,
        Err(error @ LogError::Damaged { .. }) => {
            warn!(%error, "damaged leader-epoch-checkpoint; rebuilding it from the log");
            return Ok(Vec::new());
        }
        Err(error) => return Err(error),
    };
    Ok(entries
        .iter()
        .filter_map(|entry| {
            let (epoch, start) = entry.split_once(' ')?;
            let epoch = LeaderEpoch(epoch.parse().ok()?);
            Some(EpochStart { epoch, start: Offset(start.parse().ok()?) })
        })
        .collect())
}

/// Writes an offset checkpoint with one line per partition.
pub(crate) fn write_offsets(path: &Path, offsets: &Offsets) -> Result<(), LogError> {
    let entries: Vec<String> = offsets
        .iter()
        .map(|((topic, partition), offset)| format!("{topic} {partition} {offset}"))
        .collect();
    write_atomically(path, &text(&entries))
}

/// Reads an offset checkpoint. A corrupt file is logged and treated as empty, as the offsets can be
/// recovered later.
pub(crate) fn read_offsets(path: &Path) -> Result<Offsets, LogError> {
    let entries = match read(path) {
        Ok(entries) => entries,
        Err(error @ LogError::Damaged { .. }) => {
            warn!(%error, "damaged checkpoint file; ignoring it");
            return Ok(Offsets::new());
        }
        Err(error) => return Err(error),
    };
    Ok(entries
        .iter()
        .filter_map(|entry| {
            let mut words = entry.split(' ');
            let topic = words.next()?.to_owned();
            let partition = words.next()?.parse().ok()?;
            let offset = Offset(words.next()?.parse().ok()?);
            Some(((topic, partition), offset))
        })
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoints_round_trip_in_kafka_format() {
        let dir = tempfile::tempdir().unwrap();
        let epochs = LeaderEpochCache::from_entries([
            EpochStart { epoch: LeaderEpoch(0), start: Offset(0) },
            EpochStart { epoch: LeaderEpoch(3), start: Offset(17) },
        ]);
        write_epochs(dir.path(), &epochs).unwrap();
        let text = fs::read_to_string(dir.path().join(EPOCHS)).unwrap();
        assert_eq!(text, "0\n2\n0 0\n3 17\n");
        assert_eq!(read_epochs(dir.path()).unwrap(), epochs.entries());
        let path = dir.path().join("replication-offset-checkpoint");
        let offsets = Offsets::from([(("orders".to_owned(), 3), Offset(9))]);
        write_offsets(&path, &offsets).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "0\n1\norders 3 9\n");
        assert_eq!(read_offsets(&path).unwrap(), offsets);
    }

    #[test]
    fn corrupt_or_missing_checkpoint_reads_as_empty() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read_epochs(dir.path()).unwrap(), []);
        fs::write(dir.path().join(EPOCHS), "0\n5\n0 0\n").unwrap();
        assert_eq!(read_epochs(dir.path()).unwrap(), []);
    }
}
