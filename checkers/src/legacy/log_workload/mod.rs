//! Checks the topics of the log workload.
//!
//! This file reports the acknowledged records that were lost: as `wrong-lookup` if another record
//! has the offset, as `wrong-compaction` if the record has a key, and otherwise as `lost-write`.
//! `lookups.rs` checks the offsets in each response, and `unacknowledged.rs` the records at other
//! offsets than the acknowledged ones.

mod lookups;
mod origins;
mod survival;
mod unacknowledged;

use std::collections::BTreeMap;

use history::{At, ExtraRecord, ExtraValue, History};

use crate::checks::checker::{Checker, overall};
use crate::checks::durability::tally::Tally;
use crate::checks::findings::Findings;
use crate::legacy::log_workload::survival::{Proof, Written, partitions};
use crate::model::order::Orders;
use crate::model::survival::{Fate, fate};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;
use crate::verdict::{Example, Validity};

/// Stored verdicts have this name, from the workload's original flag.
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

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let partitions = partitions(history, &orders.permissions);
    let last_fault = history.faults().last_verified();
    for (name, partition) in &partitions {
        let mut tally = Tally::new();
        for written in &partition.written {
            let fate = fate(partition, *written);
            tally.add(written, &fate, findings);
            findings.ledger.exposed_to_faults += u64::from(Some(written.index) < last_fault);
            if let Fate::Lost(proof) = &fate {
                report_loss(name, written, proof, findings);
            }
        }
        let locate =
            |it: &Written| Sentence::new(format!("at offset {}", it.record.offset)).at(it.index);
        tally.finish(name, locate, findings);
    }
    check_offset_reuse(history, findings);
    lookups::check(history, &partitions, findings);
    unacknowledged::check(history, &partitions, findings);
}

fn report_loss(partition: &str, written: &Written, proof: &Proof, findings: &mut Findings) {
    let record = describe(&written.record);
    let (anomaly, index, what) = match (proof, written.record.key) {
        (Proof::Replaced { index, by }, _) => {
            let (offset, other) = (by.offset, describe(by));
            let what = format!(
                "a Fetch of offset {offset} returned {other}, but {record} was acknowledged"
            );
            (AnomalyKind::WrongLookup, index, what)
        }
        (Proof::Missing { index, latest_of_key }, Some(key)) => {
            let other = latest_of_key.as_ref().map_or_else(|| "no record".to_owned(), describe);
            let what =
                format!("the latest write of key {key} is {record}, but the log has {other}");
            (AnomalyKind::WrongCompaction, index, what)
        }
        (Proof::Missing { index, .. }, None) => {
            (AnomalyKind::LostWrite, index, format!("{record} was acknowledged but is missing"))
        }
    };
    findings.add_as(Class::Safety, anomaly, Validity::False, || {
        example(partition, &what, *index, Some(written.index))
    });
}

/// Reports the first reused offset of each partition. The writer is sequential, so acknowledged
/// offsets must increase, even after all earlier records were deleted.
fn check_offset_reuse(history: &History, findings: &mut Findings) {
    let (mut last, mut reused) = (BTreeMap::new(), BTreeMap::new());
    for At { index, value, .. } in &history.extra {
        let ExtraValue::Wrote { partition, records, .. } = value else { continue };
        for record in records {
            if let Some((earlier_index, earlier)) = last.insert(partition, (*index, record))
                && record.offset <= earlier.offset
            {
                let (later, earlier) = (describe(record), describe(earlier));
                let what = format!("offsets were reused: {later} was acknowledged after {earlier}");
                let example = example(partition, &what, *index, Some(earlier_index));
                reused.entry(partition).or_insert(example);
            }
        }
    }
    for example in reused.into_values() {
        findings.add(AnomalyKind::InconsistentOffsets, Validity::False, || example);
    }
}

/// Describes the event at `index`, which contradicts the one at `other`.
fn example(partition: &str, what: &str, index: u64, other: Option<u64>) -> Example {
    let mut ops: Vec<u64> = other.into_iter().chain([index]).collect();
    ops.sort_unstable();
    Example { ops, ..Example::new(partition, format!("{partition}: {what} (index {index}).")) }
}

pub(crate) fn describe(record: &ExtraRecord) -> String {
    let value =
        record.value.map_or_else(|| "a tombstone".to_owned(), |value| format!("value {value}"));
    format!("{value} at offset {}", record.offset)
}
