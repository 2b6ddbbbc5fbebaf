//! Corrupts the log segments and checkpoint files of a stopped node's replicas.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use history::Key;
use history::fault::Evidence;
use serde_json::{Value, json};

use crate::faults::storage::on_disk::{EPOCHS, HIGH_WATERMARKS, segments};
use crate::nodes::node::NodeSpec;

/// A way to corrupt a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// Truncates the log by this many bytes.
    CutTail(u64),
    /// Flips the last bit of the log.
    FlipBit,
    /// Empties the leader epoch checkpoint.
    EmptyEpochs,
    /// Removes this many of the latest entries from the leader epoch checkpoint, making it stale.
    StaleEpochs(usize),
    /// Overwrites the checkpointed high watermark.
    SetHighWatermark(i64),
    /// Empties the segment before the active one, as a power loss before its fsync can.
    EmptySegment,
    /// Removes the segment at this position from the oldest, with its indexes.
    MissingSegment(usize),
    /// Removes the partition's directory, and leaves the rest of the log directory as it is.
    MissingDirectory,
    /// Overwrites the first 512 bytes of the last segment that has records with zeros.
    ZeroedSector,
}

impl Corruption {
    /// Returns true if the replica must keep the records up to the first gap in its files. A wrong
    /// checkpoint can make it truncate intact ones, and a missing first segment leaves no gap.
    pub const fn keeps_prefix(self) -> bool {
        !matches!(
            self,
            Self::EmptyEpochs
                | Self::StaleEpochs(_)
                | Self::SetHighWatermark(_)
                | Self::MissingSegment(0)
        )
    }

    /// Corrupts the replica of partition `key` on `node`, which must be stopped. Returns a
    /// description of the previous state.
    ///
    /// # Errors
    /// Fails on an I/O error or if there is nothing to corrupt.
    pub(crate) fn apply(self, node: &NodeSpec, key: &Key) -> io::Result<Value> {
        let dir = node.log_dir_of(key).join(key.as_str());
        match self {
            Self::CutTail(bytes) => {
                let (path, length) = tail(&dir)?;
                let left = length.checked_sub(bytes).ok_or_else(|| {
                    io::Error::other(format!("{} has only {length} bytes", path.display()))
                })?;
                OpenOptions::new().write(true).open(&path)?.set_len(left)?;
                Ok(json!({ "bytes_before": length, "bytes": left }))
            }
            Self::FlipBit => {
                let (path, length) = tail(&dir)?;
                let at =
                    length.checked_sub(1).ok_or_else(|| io::Error::other("the log is empty"))?;
                let file = OpenOptions::new().read(true).write(true).open(&path)?;
                let mut byte = [0];
                file.read_exact_at(&mut byte, at)?;
                file.write_all_at(&[byte[0] ^ 1], at)?;
                Ok(json!({ "position": at, "byte_before": byte[0], "byte": byte[0] ^ 1 }))
            }
            Self::EmptyEpochs => {
                let path = dir.join(EPOCHS);
                let before = fs::read_to_string(&path)?;
                fs::write(&path, "0\n0\n")?;
                Ok(json!({ "before": before }))
            }
            Self::StaleEpochs(dropped) => {
                let path = dir.join(EPOCHS);
                let before = fs::read_to_string(&path)?;
                let now = without_newest(&before, dropped).ok_or_else(|| {
                    io::Error::other(format!("{} has fewer than {dropped} epochs", path.display()))
                })?;
                fs::write(&path, &now)?;
                Ok(json!({ "before": before, "now": now }))
            }
            Self::SetHighWatermark(offset) => set_high_watermark(node, key, offset),
            Self::EmptySegment => empty_segment(&dir),
            Self::MissingSegment(position) => remove_segment(&dir, position),
            Self::MissingDirectory => remove_directory(&dir),
            Self::ZeroedSector => zero_sector(&dir),
        }
    }
}

fn empty_segment(dir: &Path) -> io::Result<Value> {
    let segments = segments(dir)?;
    let [.., (base, path), (end, _)] = &segments[..] else {
        let dir = dir.display();
        return Err(io::Error::other(format!("{dir} has no rolled segment; lower segment.ms")));
    };
    let length = fs::metadata(path)?.len();
    if length == 0 {
        return Err(io::Error::other(format!("{} is already empty", path.display())));
    }
    OpenOptions::new().write(true).open(path)?.set_len(0)?;
    Ok(json!({ "base_offset": base, "end_offset": end, "bytes_before": length }))
}

fn remove_segment(dir: &Path, position: usize) -> io::Result<Value> {
    let segments = segments(dir)?;
    let (base, log) = segments.get(position).ok_or_else(|| {
        let (dir, count) = (dir.display(), segments.len());
        io::Error::other(format!(
            "{dir} has no segment {position}, but only {count} in all; lower segment.ms"
        ))
    })?;
    // A producer snapshot has the same name, but describes the records before the segment.
    for path in ["log", "index", "timeindex", "txnindex"].map(|it| log.with_extension(it)) {
        if path.exists() {
            fs::remove_file(path)?;
        }
    }
    let end = segments.get(position + 1).map(|it| it.0);
    let evidence = Evidence { removed_below: end.filter(|_| position == 0), ..Evidence::default() };
    Ok(evidence.with_details(json!({ "base_offset": base, "end_offset": end })))
}

fn zero_sector(dir: &Path) -> io::Result<Value> {
    const SECTOR: [u8; 512] = [0; 512];
    let (path, length) = tail(dir)?;
    let bytes = usize::try_from(length).unwrap_or(usize::MAX).min(SECTOR.len());
    OpenOptions::new().write(true).open(&path)?.write_all_at(&SECTOR[..bytes], 0)?;
    Ok(json!({ "bytes": length, "zeroed_bytes": bytes }))
}

fn remove_directory(dir: &Path) -> io::Result<Value> {
    let with_path = |error| io::Error::other(format!("cannot remove {}: {error}", dir.display()));
    let segments = segments(dir).map_err(with_path)?.len();
    fs::remove_dir_all(dir).map_err(with_path)?;
    Ok(json!({ "segments_before": segments }))
}

/// Returns the path and length of the last non-empty segment.
fn tail(dir: &Path) -> io::Result<(PathBuf, u64)> {
    // The in-repo broker keeps its metadata in one file.
    let metadata_log = Some(dir.join("metadata.log")).filter(|it| it.exists());
    for path in segments(dir)?.into_iter().rev().map(|(_, path)| path).chain(metadata_log) {
        let length = fs::metadata(&path)?.len();
        if length > 0 {
            return Ok((path, length));
        }
    }
    Err(io::Error::other(format!("{} contains no records", dir.display())))
}

/// Removes the last `dropped` entries from a checkpoint (version, entry count, one entry per line).
fn without_newest(text: &str, dropped: usize) -> Option<String> {
    let mut lines = text.lines();
    let (version, _number) = (lines.next()?, lines.next()?);
    let entries: Vec<&str> = lines.collect();
    let kept = &entries[..entries.len().checked_sub(dropped)?];
    let mut now = format!("{version}\n{}\n", kept.len());
    for entry in kept {
        now.push_str(entry);
        now.push('\n');
    }
    Some(now)
}

fn set_high_watermark(node: &NodeSpec, key: &Key, offset: i64) -> io::Result<Value> {
    let path = node.log_dir_of(key).join(HIGH_WATERMARKS);
    let text = fs::read_to_string(&path)?;
    let (topic, partition) =
        key.split().ok_or_else(|| io::Error::other("invalid partition name"))?;
    let of_key = format!("{topic} {partition} ");
    let mut before = None;
    let lines = text.lines().map(|line| match line.strip_prefix(&of_key) {
        Some(old) => {
            before = Some(old.to_owned());
            format!("{of_key}{offset}\n")
        }
        None => format!("{line}\n"),
    });
    let new: String = lines.collect();
    let before = before
        .ok_or_else(|| io::Error::other(format!("{} has no entry for {key}", path.display())))?;
    fs::write(&path, new)?;
    Ok(json!({ "before": before, "now": offset }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_rolled_segment_is_emptied() {
        let dir = tempfile::tempdir().unwrap();
        let paths = [0, 4, 9].map(|base| dir.path().join(format!("{base:020}.log")));
        fs::write(&paths[0], b"ab").unwrap();
        assert!(empty_segment(dir.path()).is_err(), "the only segment is active");
        for path in &paths {
            fs::write(path, b"ab").unwrap();
        }
        let evidence = json!({ "base_offset": 4, "end_offset": 9, "bytes_before": 2 });
        assert_eq!(empty_segment(dir.path()).unwrap(), evidence);
        assert_eq!(paths.map(|path| fs::read(path).unwrap().len()), [2, 0, 2]);
        assert!(empty_segment(dir.path()).is_err(), "nothing is left to remove");
    }

    #[test]
    fn segment_is_removed_with_its_indexes() {
        let dir = tempfile::tempdir().unwrap();
        let paths = [(0, "log"), (4, "log"), (4, "index"), (4, "snapshot"), (9, "log")]
            .map(|(base, extension)| dir.path().join(format!("{base:020}.{extension}")));
        for path in &paths {
            fs::write(path, b"ab").unwrap();
        }
        let evidence = json!({ "base_offset": 4, "end_offset": 9 });
        assert_eq!(remove_segment(dir.path(), 1).unwrap(), evidence);
        assert_eq!(paths.map(|it| it.exists()), [true, false, false, true, true]);
        assert!(remove_segment(dir.path(), 2).unwrap_err().to_string().contains("only 2 in all"));
        assert_eq!(remove_segment(dir.path(), 0).unwrap()["removed_below"], 9);
    }

    #[test]
    fn removal_of_a_partition_directory_keeps_the_checkpoints() {
        let dir = tempfile::tempdir().unwrap();
        let (partition, marks) = (dir.path().join("t-0"), dir.path().join(HIGH_WATERMARKS));
        fs::create_dir(&partition).unwrap();
        fs::write(partition.join("00000000000000000000.log"), b"ab").unwrap();
        fs::write(&marks, "0\n1\nt 0 7\n").unwrap();
        assert_eq!(remove_directory(&partition).unwrap(), json!({ "segments_before": 1 }));
        assert!(!partition.exists() && marks.exists());
        assert!(remove_directory(&partition).unwrap_err().to_string().contains("t-0"));
    }

    #[test]
    fn each_corruption_changes_only_its_target() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::sample(1, dir.path());
        let key = Key::from("t-0");
        let log_dir = node.data_dir().join("t-0");
        fs::create_dir_all(&log_dir).unwrap();
        let log = log_dir.join("00000000000000000000.log");
        fs::write(&log, b"abcd").unwrap();
        fs::write(log_dir.join("00000000000000000004.log"), b"").unwrap();
        Corruption::FlipBit.apply(&node, &key).unwrap();
        assert_eq!(fs::read(&log).unwrap(), b"abce");
        Corruption::CutTail(3).apply(&node, &key).unwrap();
        assert_eq!(fs::read(&log).unwrap(), b"a");
        Corruption::ZeroedSector.apply(&node, &key).unwrap();
        assert_eq!(fs::read(&log).unwrap(), [0]);
        assert!(Corruption::CutTail(3).apply(&node, &key).is_err());
        assert!(Corruption::EmptyEpochs.apply(&node, &key).is_err(), "the checkpoint is missing");
        fs::write(log_dir.join(EPOCHS), "0\n1\n0 0\n").unwrap();
        Corruption::EmptyEpochs.apply(&node, &key).unwrap();
        assert_eq!(fs::read_to_string(log_dir.join(EPOCHS)).unwrap(), "0\n0\n");
        fs::write(log_dir.join(EPOCHS), "0\n2\n0 0\n3 7\n").unwrap();
        Corruption::StaleEpochs(1).apply(&node, &key).unwrap();
        assert_eq!(fs::read_to_string(log_dir.join(EPOCHS)).unwrap(), "0\n1\n0 0\n");
        assert!(Corruption::StaleEpochs(2).apply(&node, &key).is_err(), "only one epoch is left");
        let marks = node.data_dir().join(HIGH_WATERMARKS);
        fs::write(&marks, "0\n2\nt 0 7\nt 1 8\n").unwrap();
        Corruption::SetHighWatermark(3).apply(&node, &key).unwrap();
        assert_eq!(fs::read_to_string(&marks).unwrap(), "0\n2\nt 0 3\nt 1 8\n");
        assert!(Corruption::SetHighWatermark(3).apply(&node, &Key::from("u-0")).is_err());
    }
}
