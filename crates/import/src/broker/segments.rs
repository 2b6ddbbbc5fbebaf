//! Turns a log segment, binary or dumped, into events about its batches and its damage.

use std::collections::BTreeMap;

use history::METADATA_PARTITION;
use history::broker::{BrokerChange, BrokerEvent, Damage, DumpedRecord, SegmentProducer};

use super::Evidence;
use super::batches::{Part, Scan};
use super::dump_lines::Batch;
use super::fields::{is_partition, split_path};

/// The length of the zero-padded base offset in a segment's file name.
const OFFSET_DIGITS: usize = 20;
/// The number of damaged places of each kind that are listed for one segment.
const MAX_DAMAGE: usize = 100;
/// A segment with more batches is split across events, to keep the lines of the history short.
const MAX_BATCHES_PER_EVENT: usize = 2_000;
/// The partition of a segment whose path does not name one.
pub(super) const UNKNOWN_PARTITION: &str = "unknown-0";

/// A batch, and its line in a dump.
type Listed = (Batch, Option<u64>);

/// Returns the offset in the name of a segment, index or snapshot.
pub(super) fn named_offset(path: &str) -> Option<i64> {
    Some(split_path(path).1).filter(|it| is_named_by_offset(it))?[..OFFSET_DIGITS].parse().ok()
}

/// Returns true for the name of a segment, index or snapshot.
pub(super) fn is_named_by_offset(name: &str) -> bool {
    name.starts_with('0') && name.bytes().take_while(u8::is_ascii_digit).count() == OFFSET_DIGITS
}

/// Returns true for a segment that is neither being replaced nor awaiting deletion.
pub(super) fn is_live_segment(path: &str) -> bool {
    let (directory, name) = split_path(path);
    let excluded = ["-delete", "-stray", "-future"];
    matches!(name.get(OFFSET_DIGITS..), Some(".log" | ".log.gz" | ".log.zst"))
        && !excluded.iter().any(|suffix| directory.ends_with(suffix))
}

/// Splits the path of a segment into the data directory and the partition.
pub(super) fn locate(segment: &str) -> (&str, &str) {
    let directory = split_path(segment).0;
    Some(split_path(directory))
        .filter(|(_, name)| is_partition(name))
        .unwrap_or((directory, UNKNOWN_PARTITION))
}

/// Returns the partition that the path of a live segment names.
pub(crate) fn partition_of(segment: &str) -> Option<&str> {
    Some(locate(segment).1).filter(|name| *name != UNKNOWN_PARTITION && is_live_segment(segment))
}

/// The records that a dump shows of one segment.
#[derive(Default)]
pub(super) struct Listing {
    /// Each record with its line.
    records: Vec<(DumpedRecord, u64)>,
    /// The number of records that the current batch has yet to show.
    expected: u32,
    has_gaps: bool,
}

impl Listing {
    /// Starts a batch of `count` records.
    pub(super) const fn expect(&mut self, count: u32) {
        self.has_gaps |= self.expected > 0;
        self.expected = count;
    }

    /// Adds a record, which is `None` if its key is illegible.
    pub(super) fn add(&mut self, record: Option<DumpedRecord>, line: u64) {
        self.expected = self.expected.saturating_sub(1);
        self.has_gaps |= record.is_none();
        self.records.extend(record.filter(|_| !self.has_gaps).map(|it| (it, line)));
    }

    fn into_complete(self) -> Option<Vec<(DumpedRecord, u64)>> {
        (!self.has_gaps && self.expected == 0).then_some(self.records)
    }
}

/// What has been read of one segment.
#[derive(Default)]
pub(super) struct Segment {
    pub(super) batches: Vec<Listed>,
    pub(super) listing: Listing,
    /// Each damaged place, with the offset that was expected there and its line in a dump.
    damage: Vec<(Damage, Option<i64>, Option<u64>)>,
    /// The number of damaged places, including those that are not listed.
    pub(super) damage_count: u64,
    base_offset: Option<i64>,
    next_offset: Option<i64>,
    padding_bytes: u64,
}

impl Segment {
    pub(super) fn new(path: &str) -> Self {
        let base_offset = named_offset(path).filter(|_| is_live_segment(path));
        Self { base_offset, next_offset: base_offset, ..Self::default() }
    }

    /// Reads a binary segment. `decode` gets each valid batch, and returns false if it is unreadable.
    pub(super) fn scan(
        path: &str,
        bytes: &[u8],
        mut decode: impl FnMut(&Batch, &[u8]) -> bool,
    ) -> Self {
        let mut segment = Self::new(path);
        for (part, content) in Scan::new(bytes) {
            let bytes = content.len() as u64;
            match part {
                Part::Batch(batch) => {
                    if batch.is_valid && !decode(&batch, content) {
                        segment.add_damage(Damage::Unreadable, None);
                    }
                    segment.add_batch(batch, None);
                    segment.listing.has_gaps = true;
                }
                Part::Invalid { resumes_at } => {
                    segment.add_damage(Damage::InvalidBytes { bytes, resumes_at }, None);
                }
                Part::Torn => segment.add_damage(Damage::TornTail { bytes }, None),
                Part::Padding => segment.padding_bytes = bytes,
            }
        }
        segment
    }

    pub(super) fn add_batch(&mut self, mut batch: Batch, line: Option<u64>) {
        if batch.is_valid && Some(batch.mark.first) < self.next_offset {
            self.add_damage(Damage::OffsetRegression { found: batch.mark.first }, line);
        }
        if let Some(next) = self.next_offset.filter(|_| batch.is_wrapper) {
            batch.mark.first = batch.mark.first.min(next);
        }
        // The last offset of a batch with a bad CRC may be any number.
        if let Some((previous, _)) = self.batches.last_mut().filter(|(it, _)| !it.is_valid) {
            let mark = &mut previous.mark;
            mark.last = mark.last.min(batch.mark.first.saturating_sub(1)).max(mark.first);
        }
        let last = if batch.is_valid { batch.mark.last } else { batch.mark.first };
        self.next_offset = Some(last.saturating_add(1));
        self.batches.push((batch, line));
    }

    pub(super) fn add_damage(&mut self, damage: Damage, line: Option<u64>) {
        self.damage_count += 1;
        let kind = std::mem::discriminant(&damage);
        let listed = self.damage.iter().filter(|(it, ..)| std::mem::discriminant(it) == kind);
        if listed.count() < MAX_DAMAGE {
            self.damage.push((damage, self.next_offset, line));
        }
    }

    /// Adds the segment to `evidence`, as a part of the replica `node`.
    pub(super) fn emit(mut self, evidence: &mut Evidence, file: &str, node: &str, partition: &str) {
        if partition == UNKNOWN_PARTITION {
            evidence.notes.push(format!(
                "{file}: the segment's path names no partition; treating it as a replica of {partition}"
            ));
        }
        let mut push = |line, change| {
            let (node, file, partition) =
                (node.to_owned(), file.to_owned(), Some(partition.to_owned()));
            evidence.events.push(BrokerEvent {
                node,
                file,
                line,
                wall_ns: None,
                partition,
                change,
            });
        };
        // An idle controller appends two batches per second, which are not worth listing.
        let is_listed = partition != METADATA_PARTITION;
        self.batches.retain(|(batch, _)| is_listed || !batch.is_valid);
        let Self { batches, base_offset, padding_bytes, .. } = self;
        let empty = (batches.is_empty() && is_listed).then_some(batches.as_slice());
        for chunk in batches.chunks(MAX_BATCHES_PER_EVENT).chain(empty) {
            let headers = chunk.iter().map(|(batch, _)| batch);
            let damaged = headers.clone().filter(|batch| !batch.is_valid);
            let line = chunk.first().and_then(|(_, line)| *line);
            let contents = BrokerChange::Contents {
                batches: headers.clone().map(|batch| batch.mark).collect(),
                damaged: damaged.map(|batch| batch.mark.first).collect(),
            };
            push(line, contents);
            let producers = producers(headers);
            if !producers.is_empty() {
                push(
                    line,
                    BrokerChange::Transactions { producers, max_timestamp_ms: newest(chunk) },
                );
            }
        }
        let is_intact = self.damage_count == 0 && batches.iter().all(|(it, _)| it.is_valid);
        let records = self.listing.into_complete().filter(|_| is_listed && is_intact);
        for chunk in records.iter().flat_map(|it| it.chunks(MAX_BATCHES_PER_EVENT)) {
            let records = chunk.iter().map(|(record, _)| record.clone()).collect();
            push(Some(chunk[0].1), BrokerChange::Records { records });
        }
        for (damage, offset, line) in self.damage {
            if let Damage::TornTail { bytes } = damage {
                evidence
                    .notes
                    .push(format!("{file}: the last {bytes} bytes are not a complete batch"));
            }
            push(line, BrokerChange::SegmentDamage { offset, damage });
        }
        push(
            None,
            BrokerChange::Segment {
                base_offset,
                max_timestamp_ms: newest(&batches),
                padding_bytes,
                has_records: records.is_some(),
            },
        );
    }
}

fn newest(batches: &[Listed]) -> Option<i64> {
    batches.iter().filter(|(it, _)| it.is_valid).filter_map(|(it, _)| it.timestamp_ms).max()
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
