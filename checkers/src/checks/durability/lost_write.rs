//! Reports acknowledged records that were lost (`lost-write`) or could not be verified (`unseen`),
//! and adds the final state of each record to the ledger.

use history::{At, LogBoundsValue, Operation, Outcome};

use crate::checks::checker::{Checker, per_partition};
use crate::model::expected_loss::ExpectedLosses;
use crate::model::order::{PartitionOrder, ValueId};
use crate::model::survival::{Fate, Proof, Skipped, Survival};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::findings::Findings;
use crate::verdict::ledger::{RecordState, counted};
use crate::verdict::lost_records::lost_record;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    per_partition("lost-write", &[AnomalyKind::LostWrite, AnomalyKind::Unseen], check);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let survival = Survival::new(order);
    let before_fault = |invoked: u32| Some(u64::from(invoked)) < order.horizon.last_fault;
    let (mut unverified, mut expected) = (Vec::new(), None);
    for value in order.value_ids().filter(|value| order.is_committed(*value)) {
        let Some((written, summary)) = order.writer(value).zip(order.writer_summary(value)) else {
            continue;
        };
        let send = order.history.op(written.op);
        let is_acknowledged = summary.outcome == Outcome::Ok;
        if !is_acknowledged && let Some(read) = order.reader(value) {
            // The `vanished` checker covers records that were read but never acknowledged.
            findings.ledger.exposed_unacknowledged +=
                u64::from(before_fault(order.batch_op(read).invoked));
            continue;
        }
        let state = match survival.fate(value, send) {
            Fate::ReadBack => RecordState::ReadBack,
            Fate::Removed(permission) => {
                findings.waive(permission, AnomalyKind::LostWrite);
                RecordState::Removed
            }
            Fate::Unverified => RecordState::Unverified,
            Fate::Lost(proof) => {
                findings.add(AnomalyKind::LostWrite, Validity::False, || match &proof {
                    Proof::Skipped(by) => skipped(order, value, survival.last_read(value), by),
                    Proof::OutOfBounds(bounds) => out_of_bounds(order, value, send, bounds),
                });
                RecordState::Lost
            }
        };
        if !is_acknowledged {
            continue;
        }
        findings.ledger.count(state);
        findings.ledger.exposed_to_faults += u64::from(before_fault(summary.invoked));
        if state == RecordState::Unverified {
            unverified.push((value, send.completed));
            if !order.is_read(value) {
                findings.add(AnomalyKind::Unseen, Validity::Unknown, || unseen(order, value));
            }
        } else if state == RecordState::Lost
            && let Some(config) = expected
                .get_or_insert_with(|| ExpectedLosses::new(order.history, order.id()))
                .config_for(&lost_record(order, value, written))
        {
            *findings.ledger.expected_losses.entry(config.to_owned()).or_default() += 1;
        }
    }
    if let Some((first, index)) = unverified.first() {
        findings.unknown(
            Class::Safety,
            format!(
                "{}: no final read returned {}, starting with {} (index {index})",
                order.name(),
                counted(unverified.len() as u64, "acknowledged record"),
                describe(order, *first),
            ),
        );
    }
}

fn out_of_bounds(
    order: &PartitionOrder<'_>,
    value: ValueId,
    send: &Operation,
    bounds: &At<LogBoundsValue>,
) -> Example {
    let LogBoundsValue { leader, leader_epoch, log_start, log_end, .. } = &bounds.value;
    let log_end = log_end.map_or_else(String::new, |end| format!(" and log end offset {end}"));
    let text = format!(
        "{}: {} was acknowledged (index {}), but leader {leader} later reported log start offset \
         {log_start}{log_end} in epoch {leader_epoch} (index {}).",
        order.name(),
        describe(order, value),
        send.completed,
        bounds.index,
    );
    Example::new(order.name(), text)
        .offsets(order.span(value).map(|(first, _)| order.offset(first)))
        .values([order.value(value)])
        .lines([send.invoked, send.completed])
        .lines(u32::try_from(bounds.index))
}

fn describe(order: &PartitionOrder<'_>, value: ValueId) -> String {
    let number = order.value(value);
    match order.span(value) {
        Some((first, _)) => format!("value {number} at offset {}", order.offset(first)),
        None => format!("value {number}"),
    }
}

fn skipped(
    order: &PartitionOrder<'_>,
    value: ValueId,
    last_read: Option<&Operation>,
    beyond: &Skipped<'_>,
) -> Example {
    let writer = order.writer_op(value);
    let poll = beyond.pass.batch_of(order, beyond.value);
    let poll_line = poll.map(|batch| order.batch_op(batch).completed);
    let later = order.writer_op(beyond.value).map(|op| op.invoked);
    let same_offset = order.span(value) == order.span(beyond.value);
    let why = if beyond.by_offset && same_offset {
        "is at the same offset".to_owned()
    } else if beyond.by_offset {
        "is at a later offset".to_owned()
    } else {
        let index = later.unwrap_or_default();
        format!("was sent later (invoked at index {index})")
    };
    let acknowledged = match writer {
        Some(op) if op.outcome == Outcome::Ok => {
            format!("was acknowledged (index {})", op.completed)
        }
        Some(op) => format!(
            "belongs to a transaction that was partly consumed (invoked at index {})",
            op.invoked
        ),
        None => "was written".to_owned(),
    };
    let since =
        last_read.map(|read| format!(" after index {}", read.completed)).unwrap_or_default();
    let text = format!(
        "{}: {} {acknowledged} but never consumed{since}, although {}, which {why}, was consumed \
         (index {}).",
        order.name(),
        describe(order, value),
        describe(order, beyond.value),
        poll_line.unwrap_or_default(),
    );
    let both = [value, beyond.value];
    let offsets = both.iter().filter_map(|value| order.span(*value));
    let later = later.filter(|_| !beyond.by_offset);
    Example::new(order.name(), text)
        .offsets(offsets.map(|(first, _)| order.offset(first)))
        .values(both.map(|value| order.value(value)))
        .lines(writer.into_iter().flat_map(|op| [op.invoked, op.completed]))
        .lines(poll_line.into_iter().chain(later).chain(last_read.map(|read| read.completed)))
}

fn unseen(order: &PartitionOrder<'_>, value: ValueId) -> Example {
    let writer = order.writer_op(value);
    let text = format!(
        "{}: {} was acknowledged (index {}) but never consumed. No read covered its offset, so it \
         may still be in the log.",
        order.name(),
        describe(order, value),
        writer.map_or(0, |op| op.completed),
    );
    let offset = order.span(value).map(|(first, _)| order.offset(first));
    Example::new(order.name(), text)
        .offsets(offset)
        .values([order.value(value)])
        .lines(writer.into_iter().flat_map(|op| [op.invoked, op.completed]))
}
