//! Checks the offsets in each response to the log workload: `wrong-lookup`, `wrong-deletion` and
//! `int-nonmonotonic-poll`.

use history::{At, ExtraRecord, ExtraValue, History, ReadFrom};

use super::{describe, example};
use crate::checks::findings::Findings;
use crate::legacy::log_workload::survival::{LogPartition, LogPartitions, Written};
use crate::model::survival::Evidence as _;
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind;

pub(super) fn check(history: &History, partitions: &LogPartitions<'_>, findings: &mut Findings) {
    for seen in &history.extra {
        let name = seen.value.partition();
        let known = &partitions[name];
        for Violation { anomaly, what, because } in
            violations(known, seen).into_iter().chain(early_end(known, seen))
        {
            findings.add(anomaly, Validity::False, || example(name, &what, seen.index, because));
        }
    }
}

/// A violation found in a read.
struct Violation {
    anomaly: AnomalyKind,
    /// Description for the report.
    what: String,
    /// Index of the event that it contradicts.
    because: Option<u64>,
}

fn violations(known: &LogPartition<'_>, seen: &At<ExtraValue>) -> Vec<Violation> {
    let ExtraValue::Read { asked_ns, from, log_start, records, .. } = &seen.value else {
        return Vec::new();
    };
    // The other checks search the records by offset.
    if let Some(violation) = out_of_order(*from, records) {
        return vec![violation];
    }
    let deleted_below = known.removal().deleted_below(seen.time_ns);
    let mut found = Vec::new();
    found.extend(deleted_early(known, deleted_below, (*log_start, seen.time_ns)));
    // Keyed records may have been compacted. `settled_lookups` checks those.
    let must_be_found = |one: &&Written| {
        one.time_ns < *asked_ns
            && one.record.key.is_none()
            && !known.may_lack(one.record.offset, seen.time_ns)
    };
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
                });
            }
            let before = known.between(i64::MIN, first.offset);
            // Fast path: usually every earlier record is older than the target timestamp.
            before.last().filter(|last| last.newest_ms >= *time_ms)?;
            let passed =
                before.iter().filter(must_be_found).find(|one| one.record.time_ms >= *time_ms)?;
            Some(skipped_record(&format!("timestamp {time_ms}"), first, passed))
        })),
        // A record that a full read lacks is lost.
        ReadFrom::Beginning => {}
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
    Some(Violation { anomaly, what, because: None })
}

/// Detects a latest offset or an `OFFSET_OUT_OF_RANGE` error that excludes an already acknowledged
/// record (KIP-207).
fn early_end(known: &LogPartition<'_>, seen: &At<ExtraValue>) -> Option<Violation> {
    let (asked_ns, end, response) = match &seen.value {
        ExtraValue::End { asked_ns, end, .. } => {
            (*asked_ns, *end, format!("ListOffsets returned latest offset {end}"))
        }
        // Fetching at the log end offset is valid.
        ExtraValue::OutOfRange { asked_ns, offset, .. }
            if known.removal().deleted_below(seen.time_ns) <= *offset =>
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
    Some(Violation { anomaly: AnomalyKind::WrongLookup, what, because: Some(passed.index) })
}

/// Detects a log start offset that is higher than `DeleteRecords` and retention allow.
fn deleted_early(
    known: &LogPartition<'_>,
    deleted_below: i64,
    (log_start, time_ns): (i64, u64),
) -> Option<Violation> {
    let first = known.written.first().filter(|_| log_start > deleted_below)?;
    if first.expires_ns.is_none() {
        let what = format!(
            "the log start offset is {log_start}, but DeleteRecords permits at most {deleted_below}"
        );
        return Some(Violation { anomaly: AnomalyKind::WrongDeletion, what, because: None });
    }
    let mut gone = known.between(deleted_below, log_start).iter();
    let too_young = gone.find(|one| one.expires_ns.is_none_or(|due_ns| time_ns < due_ns))?;
    let early_ms = (too_young.expires_ns.unwrap_or(u64::MAX) - time_ns).div_ceil(1_000_000);
    let what = format!(
        "the log start offset is {log_start}, so {} was deleted {early_ms} ms before it expired",
        describe(&too_young.record)
    );
    Some(Violation { anomaly: AnomalyKind::WrongDeletion, what, because: Some(too_young.index) })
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
    }
}
