//! Checks the reads of the log workload: `wrong-lookup`, `wrong-compaction`, `wrong-deletion`,
//! `misplaced-record`, `lost-write`, `inconsistent-offsets` and `int-nonmonotonic-poll`.
//! `extra_unacknowledged.rs` checks the records at other offsets than the acknowledged ones.
//!
//! Each partition has a single writer, so every acknowledged record has exactly one offset. A new
//! leader may not serve the latest records yet, so a short read alone proves nothing.

use std::collections::{BTreeMap, BTreeSet};

use history::{At, ExtraRecord, ExtraValue, History, ReadFrom};

use super::extra_ledger::{Entry, ExtraLedger, describe};
use super::extra_unacknowledged;
use crate::checks::checker::{Checker, overall};
use crate::model::order::Orders;
use crate::permissions::Subject;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = overall(
    "extra-topics",
    &[
        AnomalyKind::WrongLookup,
        AnomalyKind::WrongCompaction,
        AnomalyKind::WrongDeletion,
        AnomalyKind::MisplacedRecord,
        AnomalyKind::LostWrite,
        AnomalyKind::InconsistentOffsets,
        AnomalyKind::Duplicate,
        AnomalyKind::NoWriter,
        AnomalyKind::IntNonmonotonicPoll,
    ],
    check,
);

/// A record that was acknowledged.
#[derive(Clone, Copy)]
struct Written {
    record: ExtraRecord,
    /// Index and time of the acknowledgement.
    index: u64,
    time_ns: u64,
    /// The maximum timestamp of this and all earlier records.
    newest_ms: i64,
    /// The earliest time at which `retention.ms` permits deleting the record.
    expires_ns: u64,
}

/// The index of a record's acknowledgement, and its offset.
type WrittenId = (u64, i64);

impl Written {
    const fn id(&self) -> WrittenId {
        (self.index, self.record.offset)
    }

    /// Returns true if retention may have deleted the record by `time_ns`.
    const fn is_expired(&self, time_ns: u64) -> bool {
        self.expires_ns <= time_ns
    }
}

/// The acknowledged writes and requested deletions of a partition.
#[derive(Default)]
struct PartitionWrites {
    /// Sorted by offset.
    written: Vec<Written>,
    /// The time and offset of each `DeleteRecords` request.
    deleted: Vec<(u64, i64)>,
}

impl PartitionWrites {
    /// Returns the offset below which `DeleteRecords` may have removed records by `time_ns`.
    fn may_lack_before(&self, time_ns: u64) -> i64 {
        let requested = self.deleted.iter().take_while(|(asked_ns, _)| *asked_ns < time_ns);
        requested.map(|(_, before)| *before).max().unwrap_or(0)
    }

    /// Returns true if `DeleteRecords` or retention may have removed `offset` by `time_ns`. An
    /// unacknowledged record is a copy of the next acknowledged one, or older.
    fn may_lack(&self, offset: i64, time_ns: u64) -> bool {
        let next = self.between(offset, i64::MAX).first().or(self.written.last());
        offset < self.may_lack_before(time_ns) || next.is_some_and(|one| one.is_expired(time_ns))
    }

    /// Returns the acknowledged records with offsets in `from..to`.
    fn between(&self, from: i64, to: i64) -> &[Written] {
        let position = |offset| self.written.partition_point(|one| one.record.offset < offset);
        let (from, to) = (position(from), position(to));
        self.written.get(from..to).unwrap_or_default()
    }

    fn at(&self, offset: i64) -> Option<&Written> {
        self.between(offset, offset + 1).first()
    }
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut partitions: BTreeMap<&str, PartitionWrites> = BTreeMap::new();
    let mut origins: BTreeMap<i64, Origin<'_>> = BTreeMap::new();
    for At { index, time_ns, value } in &history.extra {
        let known = partitions.entry(value.partition()).or_default();
        match value {
            ExtraValue::Wrote { partition, records, resent, expires_ns } => {
                // Exempt retried batches from the `misplaced-record` check: a delayed copy may
                // reach a recreated topic with the same name.
                let sent_once = records.iter().filter(|_| !resent);
                origins.extend(sent_once.filter_map(|record| {
                    Some((record.value?, Origin { partition, index: *index }))
                }));
                let skew = orders.permissions.skew(Subject::Partition(partition));
                known.written.extend(records.iter().map(|record| Written {
                    record: *record,
                    index: *index,
                    time_ns: *time_ns,
                    newest_ms: 0,
                    expires_ns: expires_ns.map_or(u64::MAX, |due_ns| skew.earliest(due_ns)),
                }));
            }
            ExtraValue::Deleted { asked_ns, before, .. } => {
                known.deleted.push((*asked_ns, *before));
            }
            // Handled by `check_reads` or `after_recovery`.
            _ => {}
        }
    }
    for (partition, known) in &partitions {
        check_offset_reuse(partition, known, findings);
    }
    for known in partitions.values_mut() {
        known.written.sort_by_key(|one| one.record.offset);
        let mut newest_ms = i64::MIN;
        for one in &mut known.written {
            newest_ms = newest_ms.max(one.record.time_ms);
            one.newest_ms = newest_ms;
        }
    }
    let lost = check_reads(history, &partitions, &origins, findings);
    extra_unacknowledged::check(
        history,
        |partition, value| origins.get(&value).is_some_and(|origin| origin.partition != partition),
        |partition, offset, time_ns| partitions[partition].may_lack(offset, time_ns),
        findings,
    );
    let ledger = ExtraLedger::new(history, &orders.permissions);
    for (partition, known) in &partitions {
        let deleted_before = known.may_lack_before(u64::MAX);
        let entries = known.written.iter().map(|written| Entry {
            record: written.record,
            index: written.index,
            expires_ns: written.expires_ns,
            is_lost: lost.contains(&written.id()),
            is_deleted: written.record.offset < deleted_before,
        });
        ledger.count(partition, entries, findings);
    }
}

/// Checks every read against the acknowledged records, and returns those that are lost.
fn check_reads(
    history: &History,
    partitions: &BTreeMap<&str, PartitionWrites>,
    origins: &BTreeMap<i64, Origin<'_>>,
    findings: &mut Findings,
) -> BTreeSet<WrittenId> {
    let mut all_lost = BTreeSet::new();
    for seen in &history.extra {
        let partition = seen.value.partition();
        let nothing = PartitionWrites::default();
        let known = partitions.get(partition).unwrap_or(&nothing);
        let found = violations(known, seen).into_iter();
        for Violation { anomaly, what, because, lost } in
            found.chain(misplaced(origins, seen)).chain(early_end(known, seen))
        {
            // Report each lost record only once, although every later read lacks it too.
            if lost.is_some_and(|id| !all_lost.insert(id)) {
                continue;
            }
            let class = if lost.is_some() { Class::Safety } else { anomaly.class() };
            findings.add_as(class, anomaly, Validity::False, || {
                let text = format!("{partition}: {what} (index {}).", seen.index);
                let mut example = Example::new(partition, text);
                example.ops = because.into_iter().chain([seen.index]).collect();
                example.ops.sort_unstable();
                example
            });
        }
    }
    all_lost
}

/// Detects reused offsets. The writer is sequential, so acknowledged offsets must increase, even
/// after all earlier records were deleted.
fn check_offset_reuse(partition: &str, known: &PartitionWrites, findings: &mut Findings) {
    let mut highest: Option<&Written> = None;
    for one in &known.written {
        let before = highest.filter(|before| one.record.offset <= before.record.offset);
        if let Some(before) = before {
            findings.add(AnomalyKind::InconsistentOffsets, Validity::False, || {
                let text = format!(
                    "{partition}: offsets were reused: {} was acknowledged after {} (index {}).",
                    describe(&one.record),
                    describe(&before.record),
                    one.index
                );
                let mut example = Example::new(partition, text);
                example.ops = vec![before.index, one.index];
                example
            });
            return;
        }
        highest = Some(one);
    }
}

/// The partition that a value was written to, and the index of the acknowledgement.
struct Origin<'a> {
    partition: &'a str,
    index: u64,
}

/// Finds a fetched record that was written to another partition or to an earlier incarnation of the
/// topic.
fn misplaced(origins: &BTreeMap<i64, Origin<'_>>, seen: &At<ExtraValue>) -> Option<Violation> {
    let ExtraValue::Read { partition, records, .. } = &seen.value else { return None };
    let mut elsewhere = records.iter().filter_map(|record| {
        let origin = origins.get(&record.value?)?;
        (origin.partition != partition).then_some((record, origin))
    });
    let (record, origin) = elsewhere.next()?;
    Some(Violation {
        anomaly: AnomalyKind::MisplacedRecord,
        what: format!(
            "Fetch returned {}, which was produced to {}",
            describe(record),
            origin.partition
        ),
        because: Some(origin.index),
        lost: None,
    })
}

/// A violation found in a read.
struct Violation {
    anomaly: AnomalyKind,
    /// Description for the report.
    what: String,
    /// Index of the event that it contradicts.
    because: Option<u64>,
    /// The acknowledged record that the read proves to be lost.
    lost: Option<WrittenId>,
}

fn violations(known: &PartitionWrites, seen: &At<ExtraValue>) -> Vec<Violation> {
    let ExtraValue::Read {
        asked_ns,
        from,
        log_start,
        high_watermark,
        records,
        keeps_deletions,
        ..
    } = &seen.value
    else {
        return Vec::new();
    };
    // The other checks search the records by offset.
    if let Some(violation) = out_of_order(*from, records) {
        return vec![violation];
    }
    let deleted_below = known.may_lack_before(seen.time_ns);
    let mut found = Vec::new();
    found.extend(deleted_early(known, deleted_below, (*log_start, seen.time_ns)));
    for record in records {
        let other = known.at(record.offset).filter(|one| one.record != *record);
        found.extend(other.map(|one| Violation {
            anomaly: AnomalyKind::WrongLookup,
            what: format!(
                "a Fetch of offset {} returned {}, but {} was acknowledged",
                record.offset,
                describe(record),
                describe(&one.record)
            ),
            because: Some(one.index),
            lost: Some(one.id()),
        }));
    }
    let was_there = |one: &&Written| {
        one.time_ns < *asked_ns
            && one.record.offset >= deleted_below
            && !one.is_expired(seen.time_ns)
    };
    // Keyed records may have been compacted. `settled_lookups` checks those.
    let must_be_found = |one: &&Written| was_there(one) && one.record.key.is_none();
    match from {
        ReadFrom::Offset(offset) => found.extend(records.first().and_then(|first| {
            let passed = known.between(*offset, first.offset).iter().find(must_be_found)?;
            Some(skipped_record(&format!("offset {offset}"), first, passed))
        })),
        ReadFrom::Time(time_ms) => found.extend(records.first().and_then(|first| {
            if first.time_ms < *time_ms {
                return Some(Violation {
                    anomaly: AnomalyKind::WrongLookup,
                    what: format!(
                        "ListOffsets for timestamp {time_ms} found the older {}",
                        describe(first)
                    ),
                    because: None,
                    lost: None,
                });
            }
            let before = known.between(i64::MIN, first.offset);
            // Fast path: usually every earlier record is older than the target timestamp.
            before.last().filter(|last| last.newest_ms >= *time_ms)?;
            let passed =
                before.iter().filter(must_be_found).find(|one| one.record.time_ms >= *time_ms)?;
            Some(skipped_record(&format!("timestamp {time_ms}"), first, passed))
        })),
        ReadFrom::Beginning => {
            let required = known.between(deleted_below, *high_watermark).iter().filter(was_there);
            found.extend(missing(required, records, *keeps_deletions));
        }
    }
    found
}

/// Detects offsets that do not increase, or that start below the requested one.
fn out_of_order(from: ReadFrom, records: &[ExtraRecord]) -> Option<Violation> {
    let first = records.first()?;
    let (anomaly, what) = match from {
        ReadFrom::Offset(offset) if first.offset < offset => (
            AnomalyKind::WrongLookup,
            format!("a read from offset {offset} started with {}", describe(first)),
        ),
        _ => {
            let pair = records.windows(2).find(|pair| pair[0].offset >= pair[1].offset)?;
            let (before, after) = (describe(&pair[0]), describe(&pair[1]));
            (AnomalyKind::IntNonmonotonicPoll, format!("a read returned {before} and then {after}"))
        }
    };
    Some(Violation { anomaly, what, because: None, lost: None })
}

/// Detects a latest offset or an `OFFSET_OUT_OF_RANGE` error that excludes an already acknowledged
/// record (KIP-207).
fn early_end(known: &PartitionWrites, seen: &At<ExtraValue>) -> Option<Violation> {
    let (asked_ns, end, response) = match &seen.value {
        ExtraValue::End { asked_ns, end, .. } => {
            (*asked_ns, *end, format!("ListOffsets returned latest offset {end}"))
        }
        // Fetching at the log end offset is valid.
        ExtraValue::OutOfRange { asked_ns, offset, .. }
            if known.may_lack_before(seen.time_ns) <= *offset =>
        {
            (
                *asked_ns,
                offset - 1,
                format!("a Fetch of offset {offset} returned OFFSET_OUT_OF_RANGE"),
            )
        }
        _ => return None,
    };
    let mut later = known.between(end, i64::MAX).iter();
    let passed = later.find(|one| one.time_ns < asked_ns)?;
    let what = format!("{response}, but {} had been acknowledged", describe(&passed.record));
    Some(Violation {
        anomaly: AnomalyKind::WrongLookup,
        what,
        because: Some(passed.index),
        lost: None,
    })
}

/// Detects a log start offset that is higher than `DeleteRecords` and retention allow.
fn deleted_early(
    known: &PartitionWrites,
    deleted_below: i64,
    (log_start, time_ns): (i64, u64),
) -> Option<Violation> {
    let first = known.written.first().filter(|_| log_start > deleted_below)?;
    if first.expires_ns == u64::MAX {
        let what = format!(
            "the log start offset is {log_start}, but DeleteRecords permits at most {deleted_below}"
        );
        return Some(Violation {
            anomaly: AnomalyKind::WrongDeletion,
            what,
            because: None,
            lost: None,
        });
    }
    let mut gone = known.between(deleted_below, log_start).iter();
    let too_young = gone.find(|one| !one.is_expired(time_ns))?;
    let early_ms = (too_young.expires_ns - time_ns).div_ceil(1_000_000);
    let what = format!(
        "the log start offset is {log_start}, so {} was deleted {early_ms} ms before it expired",
        describe(&too_young.record)
    );
    Some(Violation {
        anomaly: AnomalyKind::WrongDeletion,
        what,
        because: Some(too_young.index),
        lost: None,
    })
}

fn skipped_record(requested: &str, first: &ExtraRecord, passed: &Written) -> Violation {
    Violation {
        anomaly: AnomalyKind::WrongLookup,
        what: format!(
            "a read from {requested} started with {} and skipped {}",
            describe(first),
            describe(&passed.record)
        ),
        because: Some(passed.index),
        lost: None,
    }
}

/// Finds the records missing from a full read. In a compacted topic, only the latest record of each
/// key is required.
fn missing<'a>(
    required: impl Iterator<Item = &'a Written>,
    records: &[ExtraRecord],
    keeps_deletions: bool,
) -> Vec<Violation> {
    let mut last_required: BTreeMap<i64, &Written> = BTreeMap::new();
    let mut found = Vec::new();
    for one in required {
        if let Some(key) = one.record.key {
            last_required.insert(key, one);
        } else if records.binary_search_by_key(&one.record.offset, |record| record.offset).is_err()
        {
            found.push(Violation {
                anomaly: AnomalyKind::LostWrite,
                what: format!("{} was acknowledged but is missing", describe(&one.record)),
                because: Some(one.index),
                lost: Some(one.id()),
            });
        }
    }
    let last_there: BTreeMap<i64, &ExtraRecord> =
        records.iter().filter_map(|record| Some((record.key?, record))).collect();
    for (key, one) in last_required {
        let there = last_there.get(&key);
        // A tombstone may be removed after `delete.retention.ms`. A replica that was offline for
        // longer never receives it, and keeps the key's old value.
        let may_be_gone = one.record.value.is_none() && !keeps_deletions;
        let is_kept = may_be_gone || there.is_some_and(|record| record.offset >= one.record.offset);
        if !is_kept {
            let instead = there.map_or_else(|| "no record".to_owned(), |record| describe(record));
            found.push(Violation {
                anomaly: AnomalyKind::WrongCompaction,
                what: format!(
                    "the latest write of key {key} is {}, but the log has {instead}",
                    describe(&one.record)
                ),
                because: Some(one.index),
                lost: Some(one.id()),
            });
        }
    }
    found
}
