//! Checks the order of a process's sends to a partition: `int-send-skip` and
//! `int-nonmonotonic-send` within one operation, and `nonmonotonic-send` between operations.
//!
//! Concurrent transactions interleave, so skips within an operation are reported but allowed.

use history::Sent;
use rustc_hash::FxHashMap;

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::order::PartitionOrder;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = per_partition(
    "send-order",
    &[AnomalyKind::IntSendSkip, AnomalyKind::IntNonmonotonicSend, AnomalyKind::NonmonotonicSend],
    check,
);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let sends = &order.log.sends;
    let mut last: FxHashMap<u32, (usize, u32)> = FxHashMap::default();
    for (position, sent) in sends.iter().enumerate() {
        let Some(rank) = order.written_rank(position) else {
            continue;
        };
        let process = order.send_ops[position].process;
        let Some((before, from)) = last.insert(process, (position, rank)) else {
            continue;
        };
        let before = &sends[before];
        let step = [(before, from), (sent, rank)];
        match (before.op == sent.op, rank <= from) {
            (true, true) => {
                findings.add(AnomalyKind::IntNonmonotonicSend, Validity::False, || {
                    example(order, step)
                });
            }
            (true, false) if rank - from > 1 => {
                findings.add(AnomalyKind::IntSendSkip, Validity::True, || example(order, step));
            }
            (false, true) => findings
                .add(AnomalyKind::NonmonotonicSend, Validity::False, || example(order, step)),
            _ => {}
        }
    }
}

fn example(order: &PartitionOrder<'_>, step: [(&Sent, u32); 2]) -> Example {
    let [first, second] = step.map(|(sent, rank)| {
        let op = order.history.op(sent.op);
        let offset = order.offset(rank);
        format!("value {} at offset {offset} (invoked at index {})", sent.value, op.invoked)
    });
    let [(_, from), (_, to)] = step;
    let verdict = if to <= from {
        "so the offset did not increase".to_owned()
    } else {
        format!(
            "with {} other records in between; allowed because transactions interleave",
            to - from - 1
        )
    };
    let text = format!("{}: a producer wrote {first} and then {second}, {verdict}.", order.name());
    let lines = step.iter().flat_map(|(sent, rank)| {
        let op = order.history.op(sent.op);
        let value = order.value_id(sent.value);
        // If the send has no offset, cite the poll that revealed it.
        let seen = value.and_then(|value| order.first_observation(*rank, value));
        [Some(op.invoked), Some(op.completed), seen.filter(|_| sent.offset().is_none())]
    });
    Example::new(order.name(), text)
        .offsets(step.map(|(_, rank)| order.offset(rank)))
        .values(step.map(|(sent, _)| sent.value))
        .lines(lines.flatten())
}
