//! Reads a stopped node's log segments and checkpoints, whose format all supported systems share.
//! Batches are streamed, so a log is never fully in memory.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use history::{BatchMark, DiskValue, Key};

use crate::nodes::node::NodeSpec;
use crate::shared::batches::{HEADER_BYTES, Numbers, read_header, read_numbers};

pub(crate) const EPOCHS: &str = "leader-epoch-checkpoint";
pub(crate) const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
pub(super) const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
const LOG_STARTS: &str = "log-start-offset-checkpoint";
/// Position in a batch at which CRC coverage starts.
const CHECKED_FROM: usize = 21;
const BUFFER_BYTES: usize = 256 * 1024;

/// A reader of the batches in a replica's log.
pub struct ReplicaLog {
    /// A summary of the replica, which is complete once all batches are read.
    pub replica: DiskValue,
    segments: std::vec::IntoIter<(i64, PathBuf)>,
    reader: Option<Segment>,
    /// The last sequence number by producer id and epoch.
    last_sequences: BTreeMap<(i64, i16), i32>,
    last_batch: Vec<u8>,
}

struct Segment {
    file: BufReader<File>,
    left: u64,
}

impl ReplicaLog {
    /// Opens the node's replica of partition `key`. Returns `None` if it has none.
    pub fn open(node: &NodeSpec, key: &Key) -> io::Result<Option<Self>> {
        let data = node.log_dir_of(key);
        let dir = data.join(key.as_str());
        let mut segments = match segments(&dir) {
            // A missing data directory is an error, unlike a missing replica.
            Err(error) if error.kind() == io::ErrorKind::NotFound && data.is_dir() => {
                return Ok(None);
            }
            found => found?,
        };
        let first = segments.first().map_or(0, |(base, _)| *base);
        let log_start = offset_of(&data.join(LOG_STARTS), key)?.unwrap_or(first).max(first);
        // Skip segments that are entirely below the log start offset and await deletion.
        while segments.get(1).is_some_and(|(next, _)| *next <= log_start) {
            segments.remove(0);
        }
        let replica = DiskValue {
            node: node.name.to_string(),
            key: key.to_string(),
            log_start,
            log_end: segments.last().map_or(log_start, |(base, _)| (*base).max(log_start)),
            high_watermark: offset_of(&data.join(HIGH_WATERMARKS), key)?,
            epochs: pairs(&dir.join(EPOCHS))?,
            torn_bytes: 0,
            damaged: Vec::new(),
            misnumbered: Vec::new(),
            renumbered: Vec::new(),
        };
        let (last_sequences, last_batch) = Default::default();
        let segments = segments.into_iter();
        Ok(Some(Self { replica, segments, reader: None, last_sequences, last_batch }))
    }

    /// Returns the bytes of the batch that [`Self::next_batch`] has just returned.
    pub fn last_batch(&self) -> &[u8] {
        &self.last_batch
    }

    /// Returns the next batch, or `None` at the end of the log or at a torn write.
    pub fn next_batch(&mut self) -> io::Result<Option<BatchMark>> {
        loop {
            let Some(segment) = &mut self.reader else {
                let Some((_, path)) = self.segments.next() else { return Ok(None) };
                let file = File::open(&path)?;
                let left = file.metadata()?.len();
                let file = BufReader::with_capacity(BUFFER_BYTES, file);
                self.reader = Some(Segment { file, left });
                continue;
            };
            let Some(batch) = segment.next(&mut self.last_batch)? else {
                let torn = segment.left;
                self.reader = None;
                if torn > 0 {
                    self.replica.torn_bytes = torn;
                    self.segments = Vec::new().into_iter();
                }
                continue;
            };
            if batch.mark.last < self.replica.log_start {
                continue;
            }
            self.replica.log_end = batch.mark.last + 1;
            if !batch.intact {
                self.replica.damaged.push(batch.mark.first);
            }
            if let Some(numbers) = batch.numbers {
                let (id, epoch) = numbers.producer;
                let mut older = self.last_sequences.range((id, i16::MIN)..(id, epoch));
                let had_older = older.next().is_some();
                let last = self.last_sequences.insert(numbers.producer, numbers.last);
                if had_older && last.is_none() && !numbers.is_transactional {
                    self.replica.renumbered.push(batch.mark.first);
                }
                let next = last.map(|last| last.checked_add(1).unwrap_or(0));
                if next.is_some_and(|next| next != numbers.first) {
                    self.replica.misnumbered.push(batch.mark.first);
                }
            }
            return Ok(Some(batch.mark));
        }
    }
}

/// Returns the offset below which the recovery of a damaged replica must keep every record.
///
/// That is where the first batch is missing or damaged, but at most the checkpointed high watermark.
/// A power loss can undo a truncation, so the records above that may be ones that the replica had
/// replaced.
pub(crate) fn kept_below(node: &NodeSpec, key: &Key) -> io::Result<Option<i64>> {
    let Some(mut log) = ReplicaLog::open(node, key)? else { return Ok(None) };
    let mut end = log.replica.log_start;
    while let Some(batch) = log.next_batch()?
        && batch.first <= end
        && log.replica.damaged.is_empty()
    {
        end = batch.last.saturating_add(1);
    }
    Ok(log.replica.high_watermark.map(|high_watermark| high_watermark.min(end)))
}

struct Batch {
    mark: BatchMark,
    intact: bool,
    numbers: Option<Numbers>,
}

impl Segment {
    /// Reads the next complete batch into `bytes`.
    fn next(&mut self, bytes: &mut Vec<u8>) -> io::Result<Option<Batch>> {
        let mut header = [0; HEADER_BYTES];
        if self.left < HEADER_BYTES as u64 {
            return Ok(None);
        }
        self.file.read_exact(&mut header)?;
        let Some((mark, size)) = read_header(&header).filter(|(_, size)| *size as u64 <= self.left)
        else {
            return Ok(None);
        };
        *bytes = vec![0; size];
        bytes[..HEADER_BYTES].copy_from_slice(&header);
        self.file.read_exact(&mut bytes[HEADER_BYTES..])?;
        self.left -= size as u64;
        let crc = crc32c::crc32c(&bytes[CHECKED_FROM..]);
        Ok(Some(Batch { mark, intact: crc == mark.crc, numbers: read_numbers(&header) }))
    }
}

/// Returns the base offsets and paths of a log's segments, in order.
pub(crate) fn segments(dir: &Path) -> io::Result<Vec<(i64, PathBuf)>> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let base = name.strip_suffix(".log").and_then(|digits| digits.parse().ok());
        segments.extend(base.map(|base| (base, path.clone())));
    }
    segments.sort_unstable();
    Ok(segments)
}

/// Returns a checkpoint's entries, skipping the version and count lines. A missing file has none.
fn lines(path: &Path) -> io::Result<Vec<String>> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(text.lines().skip(2).map(str::to_owned).collect()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Parses a leader epoch checkpoint into (epoch, start offset) pairs.
fn pairs(path: &Path) -> io::Result<Vec<(i32, i64)>> {
    let read = |line: &String| {
        let (a, b) = line.split_once(' ')?;
        Some((a.parse().ok()?, b.parse().ok()?))
    };
    Ok(lines(path)?.iter().filter_map(read).collect())
}

/// Looks up a partition in an offset checkpoint, whose lines hold topic, partition and offset.
pub(super) fn offset_of(path: &Path, key: &Key) -> io::Result<Option<i64>> {
    let read = |line: &String| {
        let mut words = line.split(' ');
        let (topic, partition) = (words.next()?, words.next()?.parse().ok()?);
        (Key::new(topic, partition) == *key).then(|| words.next()?.parse().ok())?
    };
    Ok(lines(path)?.iter().find_map(read))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::batches::tests::{batch, mark};

    /// Creates a batch with a valid CRC.
    fn intact(first: i64, last: i64, epoch: i32) -> (BatchMark, Vec<u8>) {
        let bytes = batch(mark(first, last, epoch, 0), 9);
        let crc = crc32c::crc32c(&bytes[CHECKED_FROM..]);
        let mark = mark(first, last, epoch, crc);
        (mark, batch(mark, 9))
    }

    fn all(log: &mut ReplicaLog) -> Vec<BatchMark> {
        std::iter::from_fn(|| log.next_batch().unwrap()).collect()
    }

    #[test]
    fn batches_are_read_across_segments_until_torn_write() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::sample(1, dir.path());
        let log_dir = node.data_dir().join("t-0");
        fs::create_dir_all(&log_dir).unwrap();
        let (a, a_bytes) = intact(3, 4, 1);
        let (b, b_bytes) = intact(5, 5, 2);
        let corrupt = batch(mark(6, 7, 2, 99), 9);
        fs::write(log_dir.join("00000000000000000003.log"), &a_bytes).unwrap();
        let second = [&b_bytes[..], &corrupt, &a_bytes[..20]].concat();
        fs::write(log_dir.join("00000000000000000005.log"), second).unwrap();
        fs::write(log_dir.join(EPOCHS), "0\n2\n1 3\n2 5\n").unwrap();
        let marks = "0\n2\nt 1 9\nt 0 6\n";
        fs::write(node.data_dir().join(HIGH_WATERMARKS), marks).unwrap();
        let mut log = ReplicaLog::open(&node, &Key::from("t-0")).unwrap().unwrap();
        assert_eq!(all(&mut log), [a, b, mark(6, 7, 2, 99)]);
        let replica = log.replica;
        assert_eq!((replica.log_start, replica.log_end), (3, 8));
        assert_eq!((replica.high_watermark, replica.torn_bytes), (Some(6), 20));
        assert_eq!((replica.epochs, replica.damaged), (vec![(1, 3), (2, 5)], vec![6]));
        assert!(ReplicaLog::open(&node, &Key::from("t-1")).unwrap().is_none());
    }

    #[test]
    fn producer_epoch_bumps_and_sequence_gaps_are_recorded() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::sample(1, dir.path());
        let log_dir = node.data_dir().join("t-0");
        fs::create_dir_all(&log_dir).unwrap();
        let numbered = |(offset, epoch, first): (i64, i16, i32)| {
            let mut bytes = batch(mark(offset, offset, 0, 0), 0);
            bytes[51..53].copy_from_slice(&epoch.to_be_bytes());
            bytes[53..57].copy_from_slice(&first.to_be_bytes());
            bytes
        };
        let batches = [(0, 0, 7), (1, 0, 8), (2, 1, 0), (3, 1, 1), (4, 1, 3)];
        let bytes: Vec<u8> = batches.into_iter().flat_map(numbered).collect();
        fs::write(log_dir.join("00000000000000000000.log"), bytes).unwrap();
        let mut log = ReplicaLog::open(&node, &Key::from("t-0")).unwrap().unwrap();
        assert_eq!(all(&mut log).len(), 5);
        assert_eq!((log.replica.renumbered, log.replica.misnumbered), (vec![2], vec![4]));
    }

    #[test]
    fn kept_records_end_at_a_gap_a_damaged_batch_or_the_high_watermark() {
        let dir = tempfile::tempdir().unwrap();
        let (node, key) = (NodeSpec::sample(1, dir.path()), Key::from("t-0"));
        let log_dir = node.data_dir().join("t-0");
        fs::create_dir_all(&log_dir).unwrap();
        let damaged = batch(mark(5, 6, 1, 0), 0);
        for (second, high_watermark, expected) in [
            (intact(5, 6, 1).1, 9, 9),
            (intact(5, 6, 1).1, 3, 3),
            (damaged, 9, 5),
            (Vec::new(), 9, 5),
        ] {
            let bytes = [intact(0, 4, 1).1, second, intact(7, 8, 1).1].concat();
            fs::write(log_dir.join("00000000000000000000.log"), bytes).unwrap();
            let checkpoint = format!("0\n1\nt 0 {high_watermark}\n");
            fs::write(node.data_dir().join(HIGH_WATERMARKS), checkpoint).unwrap();
            assert_eq!(kept_below(&node, &key).unwrap(), Some(expected));
        }
    }

    #[test]
    fn batches_below_log_start_offset_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeSpec::sample(1, dir.path());
        let log_dir = node.data_dir().join("t-0");
        fs::create_dir_all(&log_dir).unwrap();
        let (_, a_bytes) = intact(0, 4, 1);
        let (b, b_bytes) = intact(5, 5, 2);
        let bytes = [a_bytes, b_bytes].concat();
        fs::write(log_dir.join("00000000000000000000.log"), bytes).unwrap();
        fs::write(node.data_dir().join(LOG_STARTS), "0\n1\nt 0 5\n").unwrap();
        let mut log = ReplicaLog::open(&node, &Key::from("t-0")).unwrap().unwrap();
        assert_eq!(all(&mut log), [b]);
        assert_eq!((log.replica.log_start, log.replica.log_end), (5, 6));
        assert_eq!(log.replica.high_watermark, None);
    }
}
