//! Checks the records that the log workload read at offsets that no write was acknowledged for:
//! `misplaced-record`, `duplicate` and `no-writer`.
//!
//! A partition's writer is idempotent, sends increasing values, and retries each batch before it
//! sends the next. The history has only acknowledged batches, so an unknown value may belong to a
//! batch whose response was lost, but only if it lies between the values around its offset. A full
//! read normally follows the last retry, so such a value in it makes the verdict unknown.
//!
//! These records are exempt:
//!
//! - a second copy of a retried batch, if the first may have been removed, because the broker may
//!   then have lost the producer's state;
//! - values that a delayed request to an earlier incarnation of a recreated topic may deliver;
//! - tombstones that differ from every acknowledged one, because the acks=0 check sends some.

use std::collections::{BTreeMap, BTreeSet};

use history::{At, ExtraRecord, ExtraValue, History, ReadFrom};

use super::origins::Origins;
use super::{describe, example};
use crate::checks::findings::Findings;
use crate::legacy::log_workload::survival::{LogPartition, LogPartitions, Written};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

/// The content of a record. The key and timestamp identify a tombstone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Content {
    Value(i64),
    Tombstone { key: Option<i64>, time_ms: i64 },
}

impl From<&ExtraRecord> for Content {
    fn from(record: &ExtraRecord) -> Self {
        let tombstone = Self::Tombstone { key: record.key, time_ms: record.time_ms };
        record.value.map_or(tombstone, Self::Value)
    }
}

/// The first known copy of a record.
#[derive(Clone, Copy)]
struct Original {
    offset: i64,
    /// The index of its acknowledgement, or else of its first read.
    index: u64,
    time_ns: u64,
    may_be_resent: bool,
}

#[derive(Default)]
struct Partition {
    /// The offsets that were acknowledged, or have been reported.
    offsets: BTreeSet<i64>,
    /// The acknowledged values by offset.
    values: BTreeMap<i64, i64>,
    originals: BTreeMap<Content, Original>,
}

impl Partition {
    fn new(log: &LogPartition<'_>) -> Self {
        let mut known = Self::default();
        for &Written { ref record, index, time_ns, resent, .. } in &log.written {
            let offset = record.offset;
            known.offsets.insert(offset);
            known.values.extend(record.value.map(|value| (offset, value)));
            let original = Original { offset, index, time_ns, may_be_resent: resent };
            known.originals.insert(record.into(), original);
        }
        known
    }

    /// Returns true if the writer may have sent `value` between its acknowledged records.
    fn may_have_sent(&self, value: i64, offset: i64) -> bool {
        self.values.range(..offset).next_back().is_none_or(|(_, before)| *before < value)
            && self.values.range(offset..).next().is_none_or(|(_, after)| value < *after)
    }
}

pub(super) fn check(history: &History, logs: &LogPartitions<'_>, findings: &mut Findings) {
    let (origins, mut partitions) = (Origins::new(logs), BTreeMap::new());
    for At { index, time_ns, value } in &history.extra {
        let ExtraValue::Read { partition, from, records, .. } = value else { continue };
        let log = &logs[partition.as_str()];
        let known = partitions.entry(partition).or_insert_with(|| Partition::new(log));
        let misplaced = |record: &ExtraRecord| origins.misplaced(partition, record.value?);
        if let Some((record, (origin, written))) =
            records.iter().find_map(|record| Some((record, misplaced(record)?)))
        {
            findings.add(AnomalyKind::MisplacedRecord, Validity::False, || {
                let record = describe(record);
                let what = format!("Fetch returned {record}, which was produced to {origin}");
                example(partition, &what, *index, Some(written.index))
            });
        }
        for record in records {
            let is_exempt = |value| {
                origins.misplaced(partition, value).is_some()
                    || origins.may_be_late(partition, value)
            };
            if known.offsets.contains(&record.offset) || record.value.is_some_and(is_exempt) {
                continue;
            }
            let read = Original {
                offset: record.offset,
                index: *index,
                time_ns: *time_ns,
                may_be_resent: true,
            };
            let original = *known.originals.entry(record.into()).or_insert(read);
            let example = |what: String, other: Option<u64>| {
                let text = format!(
                    "{partition}: Fetch returned {} (index {index}), {what}.",
                    describe(record)
                );
                let example = Example::new(partition, text).offsets([record.offset]);
                let ops: BTreeSet<u64> = other.into_iter().chain([*index]).collect();
                Example { ops: ops.into_iter().collect(), ..example.values(record.value) }
            };
            if original.offset != record.offset {
                let lower = original.offset.min(record.offset);
                let has_both = records.iter().any(|other| other.offset == original.offset);
                let is_removed = !has_both && log.may_lack(lower, original.time_ns.max(*time_ns));
                if original.may_be_resent && is_removed {
                    continue;
                }
                findings.add(AnomalyKind::Duplicate, Validity::False, || {
                    let Original { offset, index, .. } = original;
                    example(
                        format!("which is also at offset {offset} (index {index})"),
                        Some(index),
                    )
                });
            } else if record.value.is_some_and(|value| {
                !known.may_have_sent(value, record.offset)
                    && !origins.may_be_among_first(partition, value)
            }) {
                findings.add(AnomalyKind::NoWriter, Validity::False, || {
                    example("which the partition's only writer never sent".to_owned(), None)
                });
            } else if record.value.is_some() && *from == ReadFrom::Beginning {
                findings.add(AnomalyKind::NoWriter, Validity::Unknown, || {
                    example("for which no write was acknowledged".to_owned(), None)
                });
            } else {
                continue;
            }
            known.offsets.insert(record.offset);
        }
    }
}
