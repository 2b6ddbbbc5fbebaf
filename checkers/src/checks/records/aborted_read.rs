//! `G1a`: a successful poll returned a value whose send failed.

use history::Outcome;

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::order::{PartitionOrder, ValueId};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = per_partition("aborted-read", &[AnomalyKind::G1a], check);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    for value in order.value_ids().filter(|value| order.is_read(*value)) {
        if order.writer_summary(value).is_some_and(|op| op.outcome == Outcome::Fail) {
            findings.add(AnomalyKind::G1a, Validity::False, || example(order, value));
        }
    }
}

pub(crate) fn example(order: &PartitionOrder<'_>, value: ValueId) -> Example {
    let number = order.value(value);
    let reader = order.reader(value).map(|batch| order.batch_op(batch));
    let line = reader.map(|op| op.completed);
    let offset = order.span(value).map(|(first, _)| order.offset(first));
    let writer = order.writer_op(value);
    let cause = match writer {
        Some(op) if order.is_transactional(value) => {
            format!("its transaction ended without a commit request (index {})", op.completed)
        }
        Some(op) => format!("its send failed (index {})", op.completed),
        None => "no operation in this history sent it".to_owned(),
    };
    let text = format!(
        "{}: value {number} was consumed at offset {} (index {}), although {cause}.",
        order.name(),
        offset.unwrap_or_default(),
        line.unwrap_or_default(),
    );
    Example::new(order.name(), text)
        .offsets(offset)
        .values([number])
        .lines(writer.into_iter().flat_map(|op| [op.invoked, op.completed]))
        .lines(line)
}
