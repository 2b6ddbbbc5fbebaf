//! Checks an application's partitions as logs, and enters its inputs in the run's ledger.

use history::source::printable;

use crate::application::model::fate::{Fate, Fates, Loss};
use crate::application::model::logs::{Conflict, conflicts};
use crate::application::model::observations::name_of;
use crate::checks::findings::Findings;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::ledger::RecordState;
use crate::verdict::{Example, Validity};

pub(super) fn check(fates: &Fates<'_>, findings: &mut Findings) {
    count_inputs(fates, findings);
    for ((seen, id), conflict) in conflicts(&fates.seen) {
        let anomaly = match conflict {
            Conflict::Uncommitted => AnomalyKind::G1a,
            Conflict::Vanished => AnomalyKind::ReadUncommittedHw,
            _ => AnomalyKind::InconsistentOffsets,
        };
        findings.add(anomaly, Validity::False, || {
            let record = id.map_or("a record".to_owned(), |id| format!("id {}", printable(id)));
            let (partition, offset) = (name_of(seen.location), seen.offset);
            let text = format!(
                "{partition}: {record} was read at offset {offset}, but {}.",
                describe(conflict)
            );
            Example::new(partition, text).offsets([offset]).lines(u32::try_from(seen.at.index))
        });
    }
}

fn describe(conflict: Conflict) -> String {
    let text = match conflict {
        Conflict::Moved(offset) => return format!("it was acknowledged at offset {offset}"),
        Conflict::Misplaced => "the read had already passed that offset",
        Conflict::Unsent => "it was never sent to this partition",
        Conflict::Uncommitted => "its send had failed or was aborted",
        Conflict::Vanished => "the final read lacks it",
        Conflict::Appeared => "an earlier read had passed that offset without it",
    };
    text.to_owned()
}

fn count_inputs(fates: &Fates<'_>, findings: &mut Findings) {
    let seen = &fates.seen;
    let (last_fault, mut unverified) = (seen.history.faults().last_verified(), None);
    for (record, fate) in seen.records.iter().zip(&fates.of) {
        if record.acknowledged_offset().is_none() || seen.is_in_disaster(record.started) {
            continue;
        }
        findings.ledger.exposed_to_faults += u64::from(Some(record.started.index) < last_fault);
        findings.ledger.count(if *fate == Fate::Lost(Loss::Input) {
            RecordState::Lost
        } else if !record.copies.is_empty() {
            RecordState::ReadBack
        } else if seen.is_compacted(record.stream) {
            RecordState::Removed
        } else {
            unverified.get_or_insert(record);
            RecordState::Unverified
        });
    }
    if let Some(record) = unverified {
        let (partition, id) = (record.stream, printable(record.id));
        let reason =
            format!("{partition}: no final read covers the acknowledged input with id {id}");
        findings.unknown(Class::Safety, reason);
    }
}
