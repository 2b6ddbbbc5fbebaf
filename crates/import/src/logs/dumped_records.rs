//! Turns the payloads in `kafka-dump-log` output into reads.
//!
//! A record that is missing between two reads counts as lost, and so does one whose offset holds
//! another id. A partition's payloads are therefore used only if all of them are legible, and if
//! at least one is the id of a send. Where replicas differ, the higher leader epoch prevails, as it
//! does in Kafka.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use history::PartitionName;
use history::source::SourceFile;
use rustc_hash::FxHashSet;

use super::parser::RowParser;
use super::row::{RowKind, Rows};
use crate::broker::dump_lines::{self, Payload};
use crate::broker::partition_of;
use crate::container::cells::Cells;
use crate::error::{ImportError, Parsed};
use crate::options::Options;
use crate::source::{Lines, Source};
use crate::vocabulary::configs::LoggedConfigs;

const FORMAT: &str = "kafka-dump-log payloads";

struct Record {
    file: usize,
    line: u32,
    epoch: i32,
    /// The transactional producer.
    producer: Option<i64>,
    key: Option<String>,
    value: Value,
}

#[derive(PartialEq, Eq)]
enum Value {
    Text(String),
    Unavailable,
    /// Replicas differ, and no epoch shows which is right.
    Disputed,
    Marker {
        is_abort: bool,
    },
}

/// The records of one partition, by offset.
#[derive(Default)]
struct Log {
    records: BTreeMap<i64, Record>,
    /// The batches that were dumped without their records.
    bare_batches: Vec<(i64, i64)>,
    has_payloads: bool,
}

/// Adds the records of `dumps` to `rows`, for the topics that `rows` already has.
pub(super) fn add(
    dumps: &[&dyn Source],
    options: &Options,
    rows: &mut Rows,
    files: &mut Vec<SourceFile>,
    notes: &mut Vec<String>,
) -> Result<(), ImportError> {
    let mut logs = BTreeMap::new();
    for (file, dump) in dumps.iter().enumerate() {
        scan(Lines::open(*dump)?, file, rows, &mut logs)?;
    }
    logs.retain(|_, log| log.has_payloads);
    if logs.is_empty() {
        return Ok(());
    }
    let mut kinds = rows.records.iter().chain(&rows.transaction_ends).map(|row| row.kind);
    let knows_aborts = kinds.any(|kind| kind == RowKind::Aborted);
    let sends = rows.records.iter().filter(|row| row.kind != RowKind::Read);
    let sent: FxHashSet<_> = sends.map(|row| row.id).collect();
    let mut indices: BTreeMap<usize, u16> = BTreeMap::new();
    for (partition, log) in logs {
        let (row_count, mut used) = (rows.records.len(), Vec::new());
        let outcome = log.readable(knows_aborts).and_then(|records| {
            for group in records.chunk_by(|a, b| a.1.file == b.1.file) {
                let (file, name) = (group[0].1.file, dumps[group[0].1.file].name());
                let index = match indices.entry(file) {
                    Entry::Occupied(known) => *known.get(),
                    Entry::Vacant(new) => {
                        let index =
                            u16::try_from(files.len()).map_err(|_| "there are too many files")?;
                        let (name, format) = (name.to_owned(), FORMAT.to_owned());
                        files.push(SourceFile { name, format, ..SourceFile::default() });
                        *new.insert(index)
                    }
                };
                let mut configs = LoggedConfigs::default();
                let mut parser = RowParser::new(name, index, options, rows, &mut configs);
                parser.format = FORMAT;
                parse(&mut parser, &partition, group).map_err(|error| error.to_string())?;
                used.push((usize::from(index), parser.file));
            }
            let mut added = rows.records[row_count..].iter();
            let advice = "none is the id of a send; name the member of a JSON payload that holds \
                          the id with --map value=NAME";
            if added.any(|row| sent.contains(&row.id)) { Ok(()) } else { Err(advice.to_owned()) }
        });
        match outcome {
            Ok(()) => used.into_iter().for_each(|(index, part)| {
                files[index].used += part.used;
                files[index].columns = part.columns;
            }),
            Err(reason) => {
                rows.records.truncate(row_count);
                notes.push(format!(
                    "the dumped payloads of {partition} are not used as reads: {reason}"
                ));
            }
        }
    }
    Ok(())
}

fn scan(
    mut lines: Lines<'_>,
    file: usize,
    rows: &Rows,
    logs: &mut BTreeMap<String, Log>,
) -> Result<(), ImportError> {
    let (mut partition, mut batch) = (None, None);
    while lines.advance()? {
        if let Some(path) = dump_lines::segment_path(&lines.text) {
            let is_known = |name: &&str| {
                PartitionName::parse(name).is_some_and(|it| rows.topics.find(it.topic).is_some())
            };
            partition = partition_of(path).filter(is_known).map(str::to_owned);
        }
        let Some(name) = &partition else { continue };
        let log = logs.entry(name.clone()).or_default();
        if let Some(header) = dump_lines::batch(&lines.text) {
            log.bare_batches
                .extend((!header.is_marker).then_some((header.mark.first, header.mark.last)));
            batch = Some(header);
        }
        let Some((record, batch)) = dump_lines::record(&lines.text).zip(batch) else { continue };
        log.bare_batches.pop_if(|last| *last == (batch.mark.first, batch.mark.last));
        log.has_payloads |= matches!(record.payload, Payload::Text(_));
        let value = match record.payload {
            Payload::Text(text) if batch.is_valid => Value::Text(text.to_owned()),
            Payload::Null => Value::Text(String::new()),
            Payload::Marker { is_abort } => Value::Marker { is_abort },
            Payload::Text(_) | Payload::Unavailable => Value::Unavailable,
        };
        let (epoch, producer) = (batch.mark.epoch, batch.producer.map(|(id, _)| id));
        let is_better = |known: &Record| {
            epoch > known.epoch
                || (epoch == known.epoch && matches!(known.value, Value::Unavailable))
        };
        if log.records.get(&record.offset).is_none_or(is_better) {
            let key = record.key.map(str::to_owned);
            let line = lines.number;
            log.records.insert(record.offset, Record { file, line, epoch, producer, key, value });
        } else if let Some(known) = log.records.get_mut(&record.offset)
            && known.epoch == epoch
            && ![&known.value, &Value::Unavailable].contains(&&value)
        {
            known.value = Value::Disputed;
        }
    }
    Ok(())
}

impl Log {
    /// Returns the records that a consumer would receive, or the reason why that is unknown.
    ///
    /// Aborted and open transactions are left out only if the clients logged aborts. Otherwise
    /// their acknowledged records would appear to be lost.
    fn readable(&self, knows_aborts: bool) -> Result<Vec<(i64, &Record)>, String> {
        let bounds = self.records.keys().next().zip(self.records.keys().next_back());
        let is_gap = |&&(first, last): &&(i64, i64)| {
            bounds.is_some_and(|(low, high)| *low < first && first <= last && last < *high)
                && self.records.range(first..=last).next().is_none()
        };
        if let Some((first, _)) = self.bare_batches.iter().find(is_gap) {
            return Err(format!("offset {first} was dumped without --print-data-log"));
        }
        let (mut records, mut epoch) = (Vec::new(), i32::MIN);
        let (mut open, mut aborted) = (BTreeMap::<i64, Vec<i64>>::new(), BTreeSet::new());
        for (&offset, record) in &self.records {
            // This is the tail of a replica that has yet to truncate it.
            if (0..epoch).contains(&record.epoch) {
                continue;
            }
            epoch = epoch.max(record.epoch);
            match (&record.value, record.producer) {
                (Value::Unavailable, _) => {
                    return Err(format!("the one at offset {offset} is not a single line of text"));
                }
                (Value::Disputed, _) => return Err(format!("the dumps differ at offset {offset}")),
                (Value::Marker { is_abort }, producer) => {
                    let ended = producer.and_then(|id| open.remove(&id));
                    aborted.extend(ended.filter(|_| *is_abort).into_iter().flatten());
                }
                (Value::Text(_), producer) => {
                    if let Some(id) = producer.filter(|_| knows_aborts) {
                        open.entry(id).or_default().push(offset);
                    }
                    records.push((offset, record));
                }
            }
        }
        let last_stable = open.values().flatten().copied().min().unwrap_or(i64::MAX);
        records.retain(|(offset, _)| *offset < last_stable && !aborted.contains(offset));
        Ok(records)
    }
}

fn parse(parser: &mut RowParser<'_>, partition: &str, records: &[(i64, &Record)]) -> Parsed<()> {
    let (topic, index) = partition.rsplit_once('-').unwrap_or_default();
    let mut cells = Cells::default();
    for (offset, record) in records {
        let Value::Text(value) = &record.value else { continue };
        cells.clear();
        for (name, text) in [
            ("event", "read"),
            ("topic", topic),
            ("partition", index),
            ("offset", &offset.to_string()),
            ("key", record.key.as_deref().unwrap_or_default()),
            ("value", value),
        ] {
            cells.push(name, text)?;
        }
        parser.add(record.line, &cells)?;
    }
    Ok(())
}
