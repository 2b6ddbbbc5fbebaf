//! Reads the batch headers of log segments and of their `kafka-dump-log` output.

use std::collections::{BTreeMap, BTreeSet};

use history::BatchMark;
use history::broker::{BrokerChange, BrokerEvent, SegmentProducer};

use super::Evidence;
use super::dump_lines::{self, Batch};
use super::fields::{is_partition, plain, split_path};
use crate::{ImportError, Input};

/// The length of the zero-padded base offset in a segment's file name.
const OFFSET_DIGITS: usize = 20;
/// The size of a batch header with magic 2.
const HEADER_BYTES: usize = 61;
/// The position in a batch at which CRC coverage starts.
const CRC_START: usize = 21;
/// Bits in the low byte of a batch's attributes.
const TRANSACTIONAL: u8 = 0x10;
const CONTROL: u8 = 0x20;
/// A segment with more batches is split across events, to keep the lines of the history short.
const MAX_BATCHES_PER_EVENT: usize = 2_000;
/// The partition of a segment whose path does not name one.
const UNKNOWN_PARTITION: &str = "unknown-0";

/// A batch, and its line in a dump.
type Listed = (Batch, Option<u64>);

pub(super) fn is_dump(head: &str) -> bool {
    head.lines().take(20).map(str::trim_start).any(|line| {
        ["Log starting offset: ", "Starting offset: "].iter().any(|it| line.starts_with(it))
            || dump_lines::batch(line).is_some()
    })
}

/// Returns true for the name of a segment, index or snapshot.
pub(super) fn is_named_by_offset(name: &str) -> bool {
    name.starts_with('0') && name.bytes().take_while(u8::is_ascii_digit).count() == OFFSET_DIGITS
}

/// Returns true for a segment that is neither being replaced nor awaiting deletion.
pub(super) fn is_live_segment(path: &str) -> bool {
    let (directory, name) = split_path(path);
    let excluded = ["-delete", "-stray", "-future", "__cluster_metadata-0"];
    matches!(name.get(OFFSET_DIGITS..), Some(".log" | ".log.gz" | ".log.zst"))
        && !excluded.iter().any(|suffix| directory.ends_with(suffix))
}

/// Splits the path of a segment into the data directory and the partition.
fn locate(segment: &str) -> (&str, &str) {
    let directory = split_path(segment).0;
    Some(split_path(directory))
        .filter(|(_, name)| is_partition(name))
        .unwrap_or((directory, UNKNOWN_PARTITION))
}

/// Returns the partition that the path of a live segment names.
pub(crate) fn partition_of(segment: &str) -> Option<&str> {
    Some(locate(segment).1).filter(|name| *name != UNKNOWN_PARTITION && is_live_segment(segment))
}

/// Parses the batch at the start of `bytes`. Returns it and the remaining bytes.
fn parse_batch(bytes: &[u8]) -> Option<(Batch, &[u8])> {
    let field = |at: usize| Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
    let size = usize::try_from(field(8)?).ok()?.checked_add(12)?;
    let (batch, rest) = bytes.split_at_checked(size)?;
    let first = i64::from_be_bytes(*batch.first_chunk()?);
    if size < HEADER_BYTES || batch[16] != 2 || first < 0 {
        return None;
    }
    let last = first.checked_add(field(23)?.into())?;
    let mark = BatchMark { first, last, epoch: field(12)?.cast_signed(), crc: field(17)? };
    let is_valid = crc32c::crc32c(&batch[CRC_START..]) == mark.crc;
    let long = |at: usize| Some(i64::from_be_bytes(*batch[at..].first_chunk()?));
    let producer = (long(43)?, i16::from_be_bytes(*batch[51..].first_chunk()?));
    let attributes = batch[22];
    let batch = Batch {
        mark,
        is_valid,
        timestamp_ms: long(35).filter(|timestamp| *timestamp >= 0),
        producer: (is_valid && attributes & TRANSACTIONAL != 0).then_some(producer),
        is_marker: attributes & CONTROL != 0,
        is_wrapper: false,
    };
    Some((batch, rest))
}

/// Adds a binary segment to `evidence`. Returns the numbers of batches used and skipped.
pub(super) fn read_segment(
    file: &Input,
    evidence: &mut Evidence,
) -> Result<(u64, u64), ImportError> {
    let (mut batches, mut rest) = (Vec::new(), file.bytes.as_slice());
    while let Some((batch, remaining)) = parse_batch(rest) {
        batches.push((batch, None));
        rest = remaining;
    }
    // Trailing zeros are preallocated space, not a torn write.
    let is_torn = rest.iter().any(|byte| *byte != 0);
    if batches.is_empty() && is_torn && rest.get(16).is_some_and(|magic| *magic != 2) {
        let reason = "expected record batches in message format 2 (Kafka 0.11 or later)";
        return Err(ImportError::new(&file.name, None, reason));
    }
    if is_torn {
        let (name, bytes) = (&file.name, rest.len());
        evidence.notes.push(format!("{name}: the last {bytes} bytes are not a complete batch"));
    }
    let (directory, partition) = locate(&file.name);
    let node = if directory.is_empty() { "." } else { directory };
    add(evidence, &file.name, node, partition, &batches);
    Ok((batches.len() as u64, is_torn.into()))
}

/// Adds `kafka-dump-log` output to `evidence`. Returns the numbers of lines used and skipped.
pub(super) fn read_dump(file: &Input, evidence: &mut Evidence) -> Result<(u64, u64), ImportError> {
    let text = plain(&crate::decode(&file.bytes));
    let mut segments: Vec<(&str, Vec<Listed>)> = vec![("", Vec::new())];
    let (mut used, mut skipped) = (0, 0);
    let mut lines = (1..).zip(text.lines()).peekable();
    while let Some((number, line)) = lines.next() {
        if let Some(path) = dump_lines::segment_path(line) {
            segments.push((path, Vec::new()));
            used += 1;
        } else if let Some((mut batch, (_, batches))) =
            dump_lines::batch(line).zip(segments.last_mut())
        {
            if let Some((previous, _)) = batches.last().filter(|_| batch.is_wrapper) {
                batch.mark.first = batch.mark.first.min(previous.mark.last.saturating_add(1));
            }
            batches.push((batch, Some(number)));
            used += 1;
        } else if dump_lines::starts_like_batch(line) && lines.peek().is_some() {
            let reason = "expected lastOffset, partitionLeaderEpoch, crc and isvalid in a batch";
            return Err(ImportError::new(&file.name, number, reason));
        } else {
            skipped += 1;
        }
    }
    segments.retain(|(path, batches)| !batches.is_empty() || is_live_segment(path));
    // Brokers usually have the same data directory, so the dump's own name identifies the replica.
    let directories: BTreeSet<&str> = segments.iter().map(|(path, _)| locate(path).0).collect();
    for (path, batches) in &segments {
        let (directory, partition) = locate(path);
        let node = match directories.len() {
            1 => file.name.clone(),
            _ => format!("{} ({directory})", file.name),
        };
        add(evidence, &file.name, &node, partition, batches);
    }
    Ok((used, skipped))
}

fn add(evidence: &mut Evidence, file: &str, node: &str, partition: &str, batches: &[Listed]) {
    if partition == UNKNOWN_PARTITION {
        evidence.notes.push(format!(
            "{file}: the segment's path names no partition; treating it as a replica of {partition}"
        ));
    }
    let mut push = |line, change| {
        let (node, file, partition) =
            (node.to_owned(), file.to_owned(), Some(partition.to_owned()));
        evidence.events.push(BrokerEvent { node, file, line, wall_ns: None, partition, change });
    };
    let empty = batches.is_empty().then_some(batches);
    for chunk in batches.chunks(MAX_BATCHES_PER_EVENT).chain(empty) {
        let headers = chunk.iter().map(|(batch, _)| batch);
        let damaged = headers.clone().filter(|batch| !batch.is_valid);
        let line = chunk.first().and_then(|(_, line)| *line);
        let contents = BrokerChange::Contents {
            batches: headers.clone().map(|batch| batch.mark).collect(),
            damaged: damaged.map(|batch| batch.mark.first).collect(),
        };
        push(line, contents);
        let producers = producers(headers.clone());
        if !producers.is_empty() {
            let max_timestamp_ms = headers.filter_map(|batch| batch.timestamp_ms).max();
            push(line, BrokerChange::Transactions { producers, max_timestamp_ms });
        }
    }
}

/// Returns the state of each transactional producer after `batches`.
fn producers<'a>(batches: impl Iterator<Item = &'a Batch>) -> Vec<SegmentProducer> {
    let mut producers: BTreeMap<i64, SegmentProducer> = BTreeMap::new();
    for batch in batches {
        let Some((id, epoch)) = batch.producer else { continue };
        let state = producers.entry(id).or_default();
        (state.id, state.epoch) = (id, epoch);
        if batch.is_marker {
            (state.last_marker, state.open_from, state.timestamp_ms) =
                (Some(batch.mark.first), None, None);
        } else if state.open_from.is_none() {
            (state.open_from, state.timestamp_ms) = (Some(batch.mark.first), batch.timestamp_ms);
        }
    }
    producers.into_values().collect()
}
