//! Reads `__cluster_metadata` from segments, snapshots and decoded dumps, into the events that a
//! controller would log.
//!
//! Every node has a copy, so the files of one cluster are merged into one log:
//!
//! - A record is identified by its offset and its quorum epoch, and is applied once.
//! - It is discarded if a later epoch starts at or before its offset, because it was never committed.
//! - The records of an aborted transaction (KIP-868) are discarded, because no node applied them.
//! - A snapshot is applied before the record at its end offset, and so bridges missing segments.
//! - Event times never decrease, although they come from the clocks of successive controllers.
//!
//! A run instead reads the committed batches from the controllers (`committed.rs`,
//! `applied_entries.rs`), and records the states that they produce (`states.rs`).

pub(super) mod applied_entries;
pub(super) mod committed;
mod image;
mod record;
pub(super) mod states;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use history::METADATA_PARTITION;
use history::broker::{BrokerChange as Change, BrokerEvent, METADATA_LOG};
use rustc_hash::FxHashSet;

use self::image::{Image, Scope};
use self::record::Record;
use super::batches::{HEADER_BYTES, Part, Scan};
use super::dump_lines::Batch;
use super::fields::{after, name};
use super::segments::{UNKNOWN_PARTITION, locate, named_offset};

/// The number of batches that are inspected if the path does not name the partition.
const MAX_INSPECTED: usize = 100;

/// Returns the end offset of the snapshot at `path`, or `None` if it is another file.
pub(super) fn snapshot_end(path: &str) -> Option<i64> {
    let plain = path.trim_end_matches(".gz").trim_end_matches(".zst");
    named_offset(path).filter(|_| plain.ends_with(".checkpoint"))
}

/// Returns true for a segment or snapshot of the metadata log.
pub(super) fn is_metadata(path: &str, bytes: &[u8]) -> bool {
    let is_typical = |(part, bytes): (Part, &[u8])| {
        let Part::Batch(batch) = part else { return false };
        let records = bytes.get(HEADER_BYTES..).and_then(record::split).unwrap_or_default();
        // A LeaderChange control record, or a NoOpRecord.
        matches!(
            (batch.is_marker, &records[..]),
            (true, [([0, 0, 0, 2], _), ..]) | (false, [([], [1, 20, 0, 0])])
        )
    };
    snapshot_end(path).is_some()
        || match locate(path).1 {
            UNKNOWN_PARTITION => Scan::new(bytes).take(MAX_INSPECTED).any(is_typical),
            partition => partition == METADATA_PARTITION,
        }
}

/// Returns the decoded metadata record in a line of a dump.
pub(super) fn payload(line: &str) -> Option<&str> {
    after(line, "payload: ")
        .filter(|json| name(json, "{\"type\":\"").is_some_and(|it| it.ends_with("_RECORD")))
}

/// The position and time of a record.
#[derive(Clone, Copy, Default)]
pub(super) struct Stamp {
    pub(super) offset: i64,
    /// `None` in an excerpt of a dump without batch lines.
    pub(super) epoch: Option<i32>,
    pub(super) time_ms: Option<i64>,
    pub(super) line: Option<u64>,
}

impl Stamp {
    pub(super) const fn of(batch: &Batch) -> Self {
        Self {
            offset: batch.mark.first,
            epoch: Some(batch.mark.epoch),
            time_ms: batch.timestamp_ms,
            line: None,
        }
    }
}

/// The relevant records of one segment or snapshot.
#[derive(Default)]
pub(super) struct Decoded {
    records: Vec<(Stamp, Record)>,
    /// The runs of consecutive offsets, each with its epoch.
    ranges: Vec<(Range<i64>, i32)>,
    end_ms: Option<i64>,
    /// True if the last batch has a control record, as the footer of a snapshot is.
    has_footer: bool,
}

impl Decoded {
    /// Notes that the file has `batch`.
    pub(super) fn cover(&mut self, Batch { mark, timestamp_ms, is_marker, is_valid, .. }: &Batch) {
        let end = mark.last.saturating_add(1);
        match self.ranges.last_mut() {
            _ if !is_valid => return,
            Some((range, epoch)) if range.end == mark.first && *epoch == mark.epoch => {
                range.end = end;
            }
            _ => self.ranges.push((mark.first..end, mark.epoch)),
        }
        (self.end_ms, self.has_footer) =
            (self.end_ms.max(*timestamp_ms), *is_marker && mark.first > 0);
    }

    /// Returns false if a record of `batch` cannot be decoded.
    pub(super) fn add_batch(&mut self, batch: &Batch, bytes: &[u8]) -> bool {
        self.cover(batch);
        let Some(records) = bytes.get(HEADER_BYTES..).and_then(record::split) else { return false };
        let mut is_intact = true;
        for (offset, (_, value)) in (batch.mark.first..=batch.mark.last).zip(records) {
            is_intact &= batch.is_marker
                || self.push(Record::from_bytes(value), Stamp { offset, ..Stamp::of(batch) });
        }
        is_intact
    }

    /// Returns false if `json` cannot be parsed.
    pub(super) fn add_json(&mut self, json: &str, stamp: Stamp) -> bool {
        self.end_ms = self.end_ms.max(stamp.time_ms);
        self.push(Record::from_json(json).ok(), stamp)
    }

    fn push(&mut self, record: Option<Record>, stamp: Stamp) -> bool {
        let Some(record) = record else { return false };
        self.records.extend((record != Record::Other).then_some((stamp, record)));
        true
    }
}

struct File {
    name: String,
    snapshot_end: Option<i64>,
    decoded: Decoded,
}

/// The metadata files of an import.
#[derive(Default)]
pub(super) struct Metadata {
    files: Vec<File>,
    /// The ID in the `meta.properties` of each data directory.
    pub(super) cluster_ids: BTreeMap<String, String>,
}

impl Metadata {
    /// Adds the segment or snapshot at `path`, which the file `name` is or shows.
    pub(super) fn add(&mut self, name: &str, path: &str, decoded: Decoded) {
        self.files.push(File { name: name.to_owned(), snapshot_end: snapshot_end(path), decoded });
    }

    /// Adds the events of all clusters to `logged`, in chronological order. They replace the same
    /// decisions in a controller's log. A broker's own log is the better record of its disks.
    pub(super) fn merge_into(self, logged: &mut Vec<BrokerEvent>, notes: &mut Vec<String>) {
        let mut clusters: BTreeMap<Option<&String>, Vec<File>> = BTreeMap::new();
        for file in self.files {
            let id =
                self.cluster_ids.get(locate(&file.name).0).or(self.cluster_ids.values().next());
            clusters.entry(id).or_default().push(file);
        }
        match clusters.len() {
            0 => return,
            1 => {}
            count => {
                notes.push(format!("the metadata logs belong to {count} different cluster IDs"));
            }
        }
        let mut events: Vec<_> =
            clusters.into_values().flat_map(|files| replay(files, notes)).collect();
        let authors: BTreeSet<&str> = logged.iter().map(|it| it.node.as_str()).collect();
        events.retain(|it| {
            !authors.contains(it.node.as_str()) || matches!(it.change, Change::Config { .. })
        });
        let decided: FxHashSet<_> = events.iter().filter_map(decision).collect();
        logged.retain(|event| decision(event).is_none_or(|it| !decided.contains(&it)));
        // A decision precedes its effects in the same millisecond.
        logged.splice(..0, events);
        logged.sort_by_key(|it| it.wall_ns.unwrap_or(i64::MAX));
    }
}

/// Identifies an election or an assignment, which controllers log again whenever they replay it.
fn decision(event: &BrokerEvent) -> Option<(String, Option<i32>, Vec<i32>)> {
    match &event.change {
        Change::Elected { leader, epoch, .. } => {
            Some((event.partition.clone()?, Some(*epoch), vec![*leader]))
        }
        Change::Assigned { replicas } => Some((event.partition.clone()?, None, replicas.clone())),
        _ => None,
    }
}

/// Returns the first offset of each epoch, and notes the offsets that no segment has.
fn epoch_starts(files: &[File], notes: &mut Vec<String>) -> BTreeMap<i64, i32> {
    let segments = files.iter().filter(|it| it.snapshot_end.is_none());
    let mut ranges: Vec<_> = segments.flat_map(|it| &it.decoded.ranges).collect();
    ranges.sort_by_key(|(range, _)| range.start);
    let (mut starts, mut gaps, mut latest) = (BTreeMap::new(), Vec::new(), i32::MIN);
    let first = ranges.first().map(|(range, _)| range.start);
    let mut end = files
        .iter()
        .filter_map(|it| it.snapshot_end)
        .filter(|it| *it > 0 && Some(*it) <= first)
        .max();
    for (range, epoch) in ranges {
        gaps.extend(end.filter(|end| *end < range.start).map(|end| (end, range.start - 1)));
        (end, latest) = (end.max(Some(range.end)), latest.max(*epoch));
        starts.insert(range.start, latest);
    }
    if let Some((first, last)) = gaps.first() {
        notes.push(format!(
            "elections may be missing and leader epochs too low, because the metadata log has gaps: \
             {}, starting with offsets {first}-{last}",
            gaps.len()
        ));
    }
    starts
}

/// One record of the log, or all records of a snapshot.
struct Entry {
    file: usize,
    records: Vec<(Stamp, Record)>,
}

/// Returns the committed entries by offset. The flag is false for a snapshot, which sorts first.
fn entries(files: &mut [File], notes: &mut Vec<String>) -> BTreeMap<(i64, bool), Entry> {
    let (starts, mut entries) = (epoch_starts(files, notes), BTreeMap::new());
    for (file, File { snapshot_end, decoded, .. }) in files.iter_mut().enumerate() {
        let records = std::mem::take(&mut decoded.records);
        if let Some(end) = *snapshot_end {
            entries.entry((end, false)).or_insert(Entry { file, records });
            continue;
        }
        for (stamp, record) in records {
            let epoch = starts.range(..=stamp.offset).next_back().map(|(_, epoch)| *epoch);
            if stamp.epoch.is_none() || stamp.epoch >= epoch {
                entries
                    .entry((stamp.offset, true))
                    .or_insert(Entry { file, records: vec![(stamp, record)] });
            }
        }
    }
    drop_aborted(&mut entries, notes);
    entries
}

/// Removes the records between the start of each aborted transaction and its abort.
fn drop_aborted(entries: &mut BTreeMap<(i64, bool), Entry>, notes: &mut Vec<String>) {
    let (mut begin, mut aborted) = (None, Vec::new());
    for (&key, entry) in &*entries {
        match entry.records.first() {
            // No snapshot is taken during a transaction.
            _ if !key.1 => begin = None,
            Some((_, Record::BeginTransaction)) => begin = Some(key),
            Some((_, Record::EndTransaction)) => begin = None,
            Some((_, Record::AbortTransaction)) => {
                let records = begin.take().into_iter().flat_map(|begin| entries.range(begin..key));
                aborted.extend(records.map(|(key, _)| *key));
            }
            _ => {}
        }
    }
    for key in &aborted {
        entries.remove(key);
    }
    if let Some((offset, _)) = aborted.first() {
        notes.push(format!(
            "the records of aborted metadata transactions were ignored, starting at offset {offset}"
        ));
    }
    notes.extend(begin.map(|(offset, _)| {
        format!(
            "the metadata log lacks the end of the transaction at offset {offset}, so its records \
             may not have taken effect"
        )
    }));
}

fn replay(mut files: Vec<File>, notes: &mut Vec<String>) -> Vec<BrokerEvent> {
    let entries = entries(&mut files, notes);
    let (mut image, mut events, mut now_ms) = (Image::default(), Vec::new(), None);
    image.seed(
        entries
            .iter()
            .flat_map(|((_, is_log), it)| it.records.iter().map(|(_, record)| (record, !*is_log))),
    );
    let mut entries = entries.into_iter().peekable();
    while let Some(((_, is_log), Entry { file, records })) = entries.next() {
        let File { name, decoded, .. } = &files[file];
        // A snapshot is written some time after its last record.
        let next_ms =
            entries.peek().filter(|_| !is_log).and_then(|(_, it)| it.records.first()?.0.time_ms);
        if !is_log && decoded.has_footer && decoded.ranges.len() == 1 {
            image.retain_topics(records.iter().map(|(_, record)| record));
        }
        for (stamp, record) in records {
            image.apply(record, !is_log);
            for (scope, change) in image.changes.drain(..) {
                now_ms = now_ms.max(stamp.time_ms.into_iter().chain(next_ms).min());
                events.push(event(name, stamp.line, now_ms, scope, change));
            }
        }
    }
    if let Some(File { name, decoded, .. }) = files.iter().max_by_key(|it| it.decoded.end_ms) {
        events.push(event(
            name,
            None,
            now_ms.max(decoded.end_ms),
            Scope::Cluster,
            Change::LastLine,
        ));
    }
    if image.lacks_start {
        notes.push(
            "the metadata lacks the creation of some partitions, so their topics are named by ID and \
             their leader epochs are too low; add the .checkpoint snapshots".to_owned(),
        );
    }
    events
}

fn event(
    file: &str,
    line: Option<u64>,
    time_ms: Option<i64>,
    scope: Scope,
    change: Change,
) -> BrokerEvent {
    let (node, partition) = match scope {
        Scope::Cluster => (METADATA_LOG.to_owned(), None),
        Scope::Broker(id) => (format!("n{id}"), None),
        Scope::Partition(name) => (METADATA_LOG.to_owned(), Some(name)),
    };
    let wall_ns = time_ms.and_then(|it| it.checked_mul(1_000_000));
    BrokerEvent { node, file: file.to_owned(), line, wall_ns, partition, change }
}
