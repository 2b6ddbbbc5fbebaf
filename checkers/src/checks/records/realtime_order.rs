//! `realtime-order`: send A was acknowledged before send B to the same partition was invoked, but A
//! has the higher offset.

use history::Outcome;

use crate::algorithms::search::partition_point_near;
use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::order::PartitionOrder;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

/// A send with a known offset.
#[derive(Clone, Copy)]
struct Placed {
    /// Index into the partition's sends.
    send: usize,
    rank: u32,
    invoked: u32,
    completed: u32,
}

pub(crate) const CHECKER: Checker =
    per_partition("realtime-order", &[AnomalyKind::RealtimeOrder], check);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    // The acknowledged sends that raised the highest rank, in completion order.
    let mut highest: Vec<Placed> = Vec::new();
    let mut violations = Vec::new();
    for (send, op) in order.send_ops.iter().enumerate() {
        let Some(rank) = order.written_rank(send) else { continue };
        let placed = Placed { send, rank, invoked: op.invoked, completed: op.completed };
        if highest.last().is_none_or(|last| rank > last.rank) {
            highest.extend((op.outcome == Outcome::Ok).then_some(placed));
            continue;
        }
        let earlier =
            partition_point_near(&highest, highest.len(), |done| done.completed < op.invoked);
        if let Some(before) = highest[..earlier].last().filter(|before| before.rank > rank) {
            violations.push((*before, placed));
        }
    }
    violations.sort_by_key(|(_, after)| after.invoked);
    for (before, after) in violations {
        findings.add(AnomalyKind::RealtimeOrder, Validity::False, || example(order, before, after));
    }
}

fn example(order: &PartitionOrder<'_>, before: Placed, after: Placed) -> Example {
    let value = |placed: Placed| order.log.sends[placed.send].value;
    let text = format!(
        "{}: value {} was acknowledged at offset {} (index {}) before value {} was sent (index \
         {}), but the latter has the lower offset {}.",
        order.name(),
        value(before),
        order.offset(before.rank),
        before.completed,
        value(after),
        after.invoked,
        order.offset(after.rank),
    );
    let both = [before, after];
    let seen = both.iter().filter_map(|placed| {
        let sent = &order.log.sends[placed.send];
        let hidden = sent.offset().is_none();
        let value = order.value_id(sent.value).filter(|_| hidden)?;
        order.first_observation(placed.rank, value)
    });
    Example::new(order.name(), text)
        .offsets(both.map(|placed| order.offset(placed.rank)))
        .values(both.map(value))
        .lines(both.iter().flat_map(|placed| [placed.invoked, placed.completed]))
        .lines(seen)
}
