//! Checks lookups on idle partitions of the log workload. After a full read, a lookup by offset or
//! timestamp must return the first matching record of that read.
//!
//! A mismatch is `wrong-lookup`, or `lookup-at-deleted` if a deleted or compacted record explains it.

use std::collections::{BTreeMap, BTreeSet};

use history::observation::Check;
use history::{At, ExtraRecord, ExtraValue, History, ReadFrom};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::legacy::log_workload::describe;
use crate::model::order::Orders;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;

pub(crate) const CHECKER: Checker =
    overall("settled-lookups", &[AnomalyKind::WrongLookup, AnomalyKind::LookupAtDeleted], check);

/// The result of a full read of a partition.
struct FullRead<'a> {
    index: u64,
    /// The records that neither compaction nor `DeleteRecords` may remove, in offset order.
    kept: Vec<&'a ExtraRecord>,
}

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut full_reads: BTreeMap<&str, FullRead<'_>> = BTreeMap::new();
    // The highest DeleteRecords offset of each partition. The deletion may be applied late.
    let mut deletions: BTreeMap<&str, i64> = BTreeMap::new();
    let mut expiring: BTreeSet<&str> = BTreeSet::new();
    let mut written: BTreeMap<&str, Vec<&ExtraRecord>> = BTreeMap::new();
    for At { index, value, .. } in &history.extra {
        let partition = value.partition();
        match value {
            ExtraValue::Wrote { records, expires_ns, .. } => {
                full_reads.remove(partition);
                written.entry(partition).or_default().extend(records);
                if expires_ns.is_some() {
                    expiring.insert(partition);
                }
            }
            ExtraValue::Deleted { before, .. } => {
                full_reads.remove(partition);
                let deleted_below = deletions.entry(partition).or_default();
                *deleted_below = (*deleted_below).max(*before);
            }
            ExtraValue::Read { .. } if expiring.contains(partition) => {}
            ExtraValue::Read { from: ReadFrom::Beginning, records, .. } => {
                let deleted_below = deletions.get(partition).copied().unwrap_or(0);
                full_reads.insert(
                    partition,
                    FullRead { index: *index, kept: kept(records, deleted_below) },
                );
            }
            ExtraValue::Read { from, records, high_watermark, .. } => {
                let Some(full_read) = full_reads.get(partition) else { continue };
                let Some(passed) = skipped_record(full_read, *from, records.first()) else {
                    findings.passed(Check::Lookup.id(), Class::Conformance);
                    continue;
                };
                // Accept an empty result if the record is not below the high watermark, which may
                // lag on a new leader.
                if records.is_empty() && *high_watermark <= passed.offset {
                    continue;
                }
                let deleted_below = deletions.get(partition).copied().unwrap_or(0);
                // A match that precedes the first kept one is subject to compaction if it has a key.
                let is_removable = |record: &ExtraRecord| {
                    record.offset < deleted_below
                        || (record.key.is_some() && record.offset < passed.offset)
                };
                let matches_removed = |time_ms: i64| {
                    let mut written = written.get(partition).into_iter().flatten();
                    written.any(|record| is_removable(record) && record.time_ms >= time_ms)
                };
                let anomaly = match from {
                    ReadFrom::Time(time_ms) if records.is_empty() && matches_removed(*time_ms) => {
                        AnomalyKind::LookupAtDeleted
                    }
                    _ => AnomalyKind::WrongLookup,
                };
                findings.failed(Check::Lookup.id(), Class::Conformance, anomaly, || {
                    let found = records.first().map_or_else(|| "no record".to_owned(), describe);
                    let from = match from {
                        ReadFrom::Time(time_ms) => format!("timestamp {time_ms}"),
                        ReadFrom::Offset(offset) => format!("offset {offset}"),
                        ReadFrom::Beginning => "the beginning".to_owned(),
                    };
                    let text = format!(
                        "{partition}: a read from {from} returned {found} (index {index}) instead \
                         of {}, which a full read had returned (index {}).",
                        describe(passed),
                        full_read.index
                    );
                    let mut example = Example::new(partition, text);
                    example.ops = vec![full_read.index, *index];
                    example
                });
            }
            // Neither a write nor a lookup.
            _ => {}
        }
    }
}

/// Returns the records at or after `deleted_below` that survive compaction: unkeyed records, and the latest
/// record of each key unless it is a tombstone.
fn kept(records: &[ExtraRecord], deleted_below: i64) -> Vec<&ExtraRecord> {
    let last: BTreeMap<i64, i64> =
        records.iter().filter_map(|record| Some((record.key?, record.offset))).collect();
    let is_kept = |record: &&ExtraRecord| {
        let is_last = record.key.is_none_or(|key| last.get(&key) == Some(&record.offset));
        record.offset >= deleted_below
            && is_last
            && (record.key.is_none() || record.value.is_some())
    };
    records.iter().filter(is_kept).collect()
}

/// Returns the record that the lookup should have found, if it returned a later record or none.
fn skipped_record<'a>(
    full_read: &FullRead<'a>,
    from: ReadFrom,
    found: Option<&ExtraRecord>,
) -> Option<&'a ExtraRecord> {
    let fits = |record: &&&ExtraRecord| match from {
        ReadFrom::Offset(offset) => record.offset >= offset,
        ReadFrom::Time(time_ms) => record.time_ms >= time_ms,
        ReadFrom::Beginning => true,
    };
    let required = *full_read.kept.iter().find(fits)?;
    found.is_none_or(|found| found.offset > required.offset).then_some(required)
}
