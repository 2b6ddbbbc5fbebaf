//! `precommitted-read`: a transaction polled one of its own writes before it committed.

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::order::PartitionOrder;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    per_partition("precommitted-read", &[AnomalyKind::PrecommittedRead], check);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    for (batch, op) in order.batches() {
        if !op.has_sends {
            continue;
        }
        for record in order.log.ids(batch).map(|id| order.record(id)) {
            let own = order.writer(record.value).is_some_and(|sent| sent.op == batch.op);
            if !own {
                continue;
            }
            findings.add(AnomalyKind::PrecommittedRead, Validity::False, || {
                let (offset, value) = (order.offset(record.rank), order.value(record.value));
                let text = format!(
                    "{}: a transaction (index {}) consumed its own uncommitted value {value} at \
                     offset {offset}.",
                    order.name(),
                    op.completed
                );
                Example::new(order.name(), text)
                    .offsets([offset])
                    .values([value])
                    .lines([op.invoked, op.completed])
            });
        }
    }
}
