//! `torn-txn`: only some of a transaction's writes became visible.
//!
//! A write counts as missing if, after the transaction ended, a consumer read its partition from
//! the beginning up to a value sent after that end. A `read_committed` consumer cannot pass an open
//! transaction, so the transaction was decided by then.

use std::collections::BTreeMap;

use history::{History, NEVER, OpId, Outcome, Sent};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::passes::{Pass, Start};
use crate::model::order::{Orders, PartitionOrder, ValueId};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

type Write<'a, 'h> = (&'a PartitionOrder<'h>, ValueId);

pub(crate) const CHECKER: Checker = overall("torn-txn", &[AnomalyKind::TornTxn], check);

fn check(orders: &Orders<'_>, _: &History, findings: &mut Findings) {
    let mut torn = BTreeMap::new();
    for order in &orders.transactional {
        // An unread write can be proven missing only if its transaction ended before this event
        // index, because no full read covers later transactions.
        let last = order.passes().iter().filter_map(|pass| read_whole(order, pass)).max();
        for (sent, op) in order.log.sends.iter().zip(&order.send_ops) {
            if let Some(value) = order.value_id(sent.value)
                && !order.is_read(value)
                && orders.seen_txns.contains(sent.op)
                && Some(op.completed) < last
                && let Some(pass) = complete_pass(order, sent)
            {
                torn.entry(sent.op).or_insert((order, value, pass));
            }
        }
    }
    for (op, missing) in torn {
        let seen = orders.transactional.iter().find_map(|order| {
            let mut values = order.sends_of(op).iter().filter_map(|it| order.value_id(it.value));
            Some((order, values.find(|value| order.is_read(*value))?))
        });
        if let Some(seen) = seen {
            findings.add(AnomalyKind::TornTxn, Validity::False, || example(op, seen, missing));
        }
    }
}

/// Returns a pass that had to return `sent`: it read from the log start, began after the
/// transaction completed, and reached a record sent after that.
pub(crate) fn complete_pass<'a>(order: &'a PartitionOrder<'_>, sent: &Sent) -> Option<&'a Pass> {
    let op = order.history.op(sent.op);
    if op.completed == NEVER || op.outcome == Outcome::Fail {
        return None;
    }
    order.passes().iter().find(|pass| {
        read_whole(order, pass) > Some(op.completed)
            && !order.removal.permits(sent.offset().unwrap_or(0), Some(op), pass.completed_ns)
    })
}

/// For a pass from the beginning, returns an event index such that the pass must contain every
/// write completed before it.
fn read_whole(order: &PartitionOrder<'_>, pass: &Pass) -> Option<u32> {
    match pass.start {
        Start::Beginning(assign) => Some(order.history.op(assign).invoked.min(pass.newest)),
        Start::Unspecified | Start::Unknown => None,
    }
}

fn example(
    op: OpId,
    (seen, there): Write<'_, '_>,
    (order, value, pass): (&PartitionOrder<'_>, ValueId, &Pass),
) -> Example {
    let op = order.history.op(op);
    let sighted = seen.reader(there).map_or(0, |batch| seen.batch_op(batch).completed);
    let last = pass.batch_of(order, pass.newest_value);
    let last = last.map_or(0, |batch| order.batch_op(batch).completed);
    let (visible, missing) = (seen.value(there), order.value(value));
    let newest = order.value(pass.newest_value);
    let text = format!(
        "{}: partial transaction (index {}): value {visible} on partition {} was consumed (index \
         {sighted}), but value {missing} on partition {} never was, although that partition was \
         read from the beginning up to value {newest} (index {last}).",
        order.name(),
        op.completed,
        seen.name(),
        order.name(),
    );
    Example::new(order.name(), text).values([visible, missing]).lines([
        op.invoked,
        op.completed,
        sighted,
        last,
    ])
}
