//! Reports `G1a` for a record that was read although a broker rejected it as invalid.
//!
//! A client records such a send as indeterminate, because an earlier attempt may have been appended.
//! But a broker validates every attempt in the same way, unless a config or its clock has changed.

use std::collections::BTreeSet;

use history::client_error::ErrorCode;
use history::{History, Outcome};

use crate::checks::findings::Findings;
use crate::checks::records::aborted_read::example;
use crate::model::capabilities::is_unmanaged;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Subject};
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind::G1a;

/// `codes` holds the meaning of each of the history's error texts.
pub(super) fn check(
    orders: &Orders<'_>,
    history: &History,
    codes: &[Option<ErrorCode>],
    findings: &mut Findings,
) {
    let errors = history.client_errors.iter();
    let invalid = errors.filter(|it| codes[it.text as usize] == Some(ErrorCode::InvalidRecord));
    let contradictory = invalid.map(|error| error.op).filter(|op| {
        let op = history.op(*op);
        let mut faults = history.faults().possible();
        op.outcome == Outcome::Info && !faults.any(|it| it.overlaps(op.invoked_ns, op.completed_ns))
    });
    let contradictory: BTreeSet<_> = contradictory.collect();
    if contradictory.is_empty() || is_unmanaged(history) {
        return;
    }
    let examples = orders.map(|order| {
        // Once a topic is compacted, it rejects the records without a key that it accepted before.
        let mut compaction = orders.permissions.all(Act::Compact, Subject::Partition(order.name()));
        let is_compacted = compaction.next().is_some();
        let read = order.value_ids().filter(|it| !is_compacted && order.is_read(*it));
        read.filter(|it| order.writer(*it).is_some_and(|sent| contradictory.contains(&sent.op)))
            .filter(|it| !order.is_transactional(*it))
            .map(|value| example(order, value))
            .collect::<Vec<_>>()
    });
    for example in examples.into_iter().flatten() {
        findings.add(G1a, Validity::False, || example);
    }
}
