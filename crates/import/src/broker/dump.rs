//! Reads the output of `kafka-dump-log`, and accounts for each of its lines.
//!
//! A line is a heading, a batch, a record, an entry of an index or producer snapshot, a complaint
//! of the tool, or terminal noise. Any other line after the first heading or batch is damage, unless
//! it can continue a record's key or value. A complaint within the stated size of a value is data.

use std::collections::BTreeSet;

use history::METADATA_PARTITION;
use history::broker::Damage;

use super::Evidence;
use super::dump_lines::{self, Batch, starts_like_batch};
use super::fields::{after, exception_class, is_terminal_noise, number, plain};
use super::metadata::{self, Decoded, Metadata, Stamp};
use super::segments::{Segment, UNKNOWN_PARTITION, is_live_segment, locate};
use crate::ImportError;
use crate::source::{Source, read_text};

const HEADINGS: [&str; 3] = ["Log starting offset: ", "Starting offset: ", "Snapshot end offset: "];
/// The starts of lines that show nothing about the batches, or nothing that the batches do not.
const ENTRIES: &[&str] = &[
    "offset: ",
    "timestamp: ",
    "producerId: ",
    "version: ",
    "Index timestamp: 0,",
    "Indexed offset: ",
    "Mismatches in ",
    "Found timestamp mismatch in ",
    "Found out of order timestamp in ",
    "The following indexed offsets",
    "Non-consecutive offsets in ",
    "KRaft bootstrap snapshot",
];

pub(super) fn is_dump(head: &str) -> bool {
    head.lines().take(20).map(str::trim_start).any(|line| {
        HEADINGS.iter().any(|it| line.starts_with(it))
            || dump_lines::batch(line).is_some()
            || dump_lines::segment_path(line).and_then(super::segments::named_offset).is_some()
            || (is_record(line) && metadata::payload(line).is_some())
    })
}

/// With `--skip-record-metadata`, a record's line has only its key and value.
fn is_record(line: &str) -> bool {
    ["| offset: ", "payload: ", "key: "].iter().any(|it| line.starts_with(it))
        || dump_lines::record(line).is_some()
}

fn complaint(line: &str) -> Option<Damage> {
    if line.starts_with("Found ") && line.contains(" invalid bytes at the end of ") {
        Some(Damage::InvalidBytes { bytes: number(line, "Found ")?, resumes_at: None })
    } else if line.starts_with("Index offset: ") || number(line, "Index timestamp: ") > Some(0_i64)
    {
        Some(Damage::IndexMismatch)
    } else if ["Exception in thread ", "org.apache.kafka.", "kafka.common."]
        .iter()
        .any(|it| line.starts_with(it))
    {
        Some(Damage::Exception { class: exception_class(line)?.to_owned() })
    } else {
        None
    }
}

/// The part of a dump that shows one file.
#[derive(Default)]
struct Section<'a> {
    path: &'a str,
    segment: Segment,
    decoded: Decoded,
    is_decoded: bool,
    has_started: bool,
    /// The position of the next metadata record, if its line states none.
    next: Stamp,
    /// The bytes of the last record that its line did not show, while later lines may continue it.
    unprinted: Option<usize>,
}

impl Section<'_> {
    fn add_batch(&mut self, batch: Batch, text: &str, line: u64) {
        // A record in an old format stands for its batch, and old releases print no count.
        let count = number(text, " count: ").filter(|_| starts_like_batch(text));
        self.segment.listing.expect(count.unwrap_or(1));
        self.segment.add_batch(batch, Some(line));
        self.decoded.cover(&batch);
        (self.next, self.unprinted) = (Stamp::of(&batch), None);
    }

    fn add_record(&mut self, text: &str, line: u64) {
        let producer = self.segment.batches.last().and_then(|(it, _)| Some(it.producer?.0));
        self.segment.listing.add(dump_lines::keyed_record(text, producer), line);
        let may_be_metadata =
            [METADATA_PARTITION, UNKNOWN_PARTITION].contains(&locate(self.path).1);
        let offset = number(text, "offset: ").filter(|_| !text.starts_with("payload"));
        let stamp = Stamp {
            offset: offset.unwrap_or(self.next.offset),
            time_ms: number(text, " CreateTime: ").or(self.next.time_ms),
            line: Some(line),
            ..self.next
        };
        (self.next.offset, self.unprinted) = (stamp.offset.saturating_add(1), None);
        if let Some(json) = metadata::payload(text).filter(|_| may_be_metadata) {
            self.is_decoded = true;
            if !self.decoded.add_json(json, stamp) {
                self.segment.add_damage(Damage::Unreadable, Some(line));
            }
        } else if may_be_metadata && text.contains("payload: Error at ") {
            self.segment.add_damage(Damage::Unreadable, Some(line));
        } else if let Some(printed) = after(text, "payload: ").or(after(text, "key: ")) {
            let size = dump_lines::value_size(text).and_then(|it| usize::try_from(it).ok());
            // Binary or decoded values are not printed in their stated size.
            let is_text = !printed.contains('\u{fffd}') && !locate(self.path).1.starts_with("__");
            if size != Some(printed.len()) || !is_text {
                self.unprinted =
                    Some(size.filter(|_| is_text).unwrap_or(0).saturating_sub(printed.len()));
            }
        }
    }

    /// Accounts for a line that is no heading, batch or record. Returns true if it is damage.
    fn add_other(&mut self, raw: &str, line: u64) -> bool {
        let text = raw.trim();
        if let Some(rest) = self.unprinted.and_then(|it| it.checked_sub(raw.len() + 1)) {
            self.unprinted = Some(rest);
            return false;
        }
        let is_known = !self.has_started
            || self.unprinted.is_some()
            || is_terminal_noise(text)
            || ENTRIES.iter().any(|it| text.starts_with(it))
            || [" is followed by ", " passed sanity check", " is empty."]
                .iter()
                .any(|it| text.contains(it));
        let is_unreadable = !is_known || starts_like_batch(text);
        let Some(damage) = complaint(text).or(is_unreadable.then_some(Damage::Unreadable)) else {
            return false;
        };
        self.segment.add_damage(damage, Some(line));
        true
    }
}

/// Adds a dump to `evidence` and `metadata`. Returns the numbers of lines used and skipped.
pub(super) fn read(
    file: &dyn Source,
    evidence: &mut Evidence,
    metadata: &mut Metadata,
) -> Result<(u64, u64), ImportError> {
    let text = plain(&read_text(file)?);
    let (mut sections, mut current) = (Vec::new(), Section::default());
    let (mut used, mut total) = (0, 0);
    let mut lines = (1..).zip(text.lines()).peekable();
    while let Some((number, raw)) = lines.next() {
        let line = raw.trim_start();
        total = number;
        if let Some(path) = dump_lines::segment_path(line) {
            let next = Section { path, segment: Segment::new(path), ..Section::default() };
            sections.push(std::mem::replace(&mut current, next));
            used += 1;
        } else if let Some(batch) = dump_lines::batch(line) {
            current.add_batch(batch, line, number);
            if !starts_like_batch(line) {
                current.add_record(line, number);
            }
            used += 1;
        } else if starts_like_batch(line) && lines.peek().is_some() {
            let reason = "expected lastOffset, partitionLeaderEpoch, crc and isvalid in a batch";
            return Err(ImportError::new(file.name(), number, reason));
        } else if is_record(line) {
            current.add_record(line, number);
            used += u64::from(current.is_decoded);
        } else if !HEADINGS.iter().any(|it| line.starts_with(it)) {
            used += u64::from(current.add_other(raw, number));
            continue;
        }
        current.has_started = true;
    }
    sections.push(current);
    sections.retain(|Section { path, segment, is_decoded, .. }| {
        !segment.batches.is_empty()
            || segment.damage_count > 0
            || *is_decoded
            || is_live_segment(path)
    });
    // Brokers usually have the same data directory, so the dump's own name identifies the replica.
    let directories: BTreeSet<&str> = sections.iter().map(|it| locate(it.path).0).collect();
    let has_decoded = sections.iter().any(|it| it.is_decoded);
    if !has_decoded && sections.iter().any(|it| locate(it.path).1 == METADATA_PARTITION) {
        evidence.notes.push(format!(
            "{}: the metadata records were not examined; dump them with --cluster-metadata-decoder",
            file.name()
        ));
    }
    for Section { path, segment, decoded, is_decoded, .. } in sections {
        let (directory, mut partition) = locate(path);
        let node = match directories.len() {
            1 => file.name().to_owned(),
            _ => format!("{} ({directory})", file.name()),
        };
        if is_decoded || (has_decoded && partition == METADATA_PARTITION) {
            partition = METADATA_PARTITION;
            metadata.add(file.name(), path, decoded);
        }
        segment.emit(evidence, file.name(), &node, partition);
    }
    Ok((used, total - used))
}
