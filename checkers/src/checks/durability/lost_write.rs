//! Reports acknowledged records that were lost (`lost-write`) or could not be verified (`unseen`),
//! and adds the final state of each record to the ledger.
//!
//! An unacknowledged record must survive too if another part of its transaction was read. The ledger
//! does not count it, so its loss is a `torn-txn`.

use history::{At, LogBoundsValue, Operation, Outcome};

use super::tally::Tally;
use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::checks::transactions::torn_txn::complete_pass;
use crate::model::order::{PartitionOrder, ValueId};
use crate::model::survival::expected_loss::ExpectedLosses;
use crate::model::survival::lost_records::lost_record;
use crate::model::survival::queue::{Committed, Proof, QueueEvidence, Skipped};
use crate::model::survival::{Fate, fate};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::sentence::Sentence;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = per_partition(
    "lost-write",
    &[AnomalyKind::LostWrite, AnomalyKind::Unseen, AnomalyKind::TornTxn],
    check,
);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let evidence = QueueEvidence::new(order);
    let before_fault = |invoked: u32| Some(u64::from(invoked)) < order.horizon.last_fault;
    let (mut tally, mut expected) = (Tally::new(), None);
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
        let fate = fate(&evidence, (value, send));
        let kind = if is_acknowledged { AnomalyKind::LostWrite } else { AnomalyKind::TornTxn };
        // The `torn-txn` checker reports what a complete read lacks.
        if let Fate::Lost(proof) = &fate
            && (is_acknowledged || complete_pass(order, written).is_none())
        {
            findings.add(kind, Validity::False, || match proof {
                Proof::Skipped(by) => skipped(order, value, evidence.last_read(value), by),
                Proof::OutOfBounds(bounds) => out_of_bounds(order, value, send, bounds),
            });
        }
        if !is_acknowledged {
            if let Fate::Removed(permission) = fate {
                findings.waive(permission, AnomalyKind::LostWrite);
            }
            continue;
        }
        tally.add((value, send), &fate, findings);
        findings.ledger.exposed_to_faults += u64::from(before_fault(summary.invoked));
        if matches!(fate, Fate::Unverified) && !order.is_read(value) {
            findings.add(AnomalyKind::Unseen, Validity::Unknown, || unseen(order, value));
        } else if matches!(fate, Fate::Lost(_))
            && let Some(config) = expected
                .get_or_insert_with(|| ExpectedLosses::new(order.history, order.id()))
                .config_for(&lost_record(order, value, written))
        {
            *findings.ledger.expected_losses.entry(config.to_owned()).or_default() += 1;
        }
    }
    let locate = |(value, send): Committed<'_>| {
        Sentence::new(format!("with {}", describe(order, value))).at(send.completed)
    };
    tally.finish(order.name(), locate, findings);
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
    let other = describe(order, beyond.value);
    let other = if beyond.by_offset && same_offset {
        format!("{other} took its place and")
    } else if beyond.by_offset {
        format!("{other}, which is at a later offset,")
    } else {
        format!("{other}, which was sent later (invoked at index {}),", later.unwrap_or_default())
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
    let since = last_read.map_or_default(|read| format!(" after index {}", read.completed));
    let text = format!(
        "{}: {} {acknowledged} but never consumed{since}, although {other} was consumed \
         (index {}).",
        order.name(),
        describe(order, value),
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
