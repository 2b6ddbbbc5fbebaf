//! `duplicate-output` and `missing-output`: a group that consumes, transforms and produces in
//! transactions must have exactly one visible output for each input below its committed offset.

use std::collections::{BTreeMap, BTreeSet};

use history::{At, CommittedValue, History, OpId, Operation, Outcome, Sent};

use super::final_read::FinalRead;
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::delivery::{Delivery, Visibility, delivery};
use crate::model::order::{Orders, PartitionOrder};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;

const CHECK: &str = "transactions.exactly-once";

pub(crate) const CHECKER: Checker =
    overall("exactly-once", &[AnomalyKind::DuplicateOutput, AnomalyKind::MissingOutput], check)
        .listing(&[(CHECK, Class::Safety, "the eos workload did not run")]);

/// An attempt to write the output of an input record.
struct Output<'a> {
    input_offset: i64,
    partition: &'a str,
    sent: &'a Sent,
    visibility: Visibility,
}

/// The processing of one input partition.
#[derive(Default)]
struct Input<'a> {
    outputs: Vec<Output<'a>>,
    /// The highest committed offset, and the index of the event that shows it.
    committed: (i64, u64),
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let transforming = history.transactions.workloads.iter().filter_map(|it| it.group.as_deref());
    // Without a final fetch, `offset-commit` has nothing to compare a group's commits with.
    let others: BTreeSet<&str> =
        history.transactions.offsets.iter().map(|(_, event)| event.value.group.as_str()).collect();
    for group in others.difference(&transforming.clone().collect()) {
        if final_offsets(history, group).is_none() {
            findings.unknown(
                Class::Safety,
                format!("the final offsets of group {group} were not read"),
            );
        }
    }
    for group in transforming {
        let mut inputs = inputs(orders, history, group);
        let fetch = final_offsets(history, group);
        for (partition, offset) in fetch.iter().flat_map(|fetch| &fetch.value.offsets) {
            let input = inputs.entry(partition).or_default();
            let fetched = (offset.unwrap_or(0), fetch.map_or(0, |fetch| fetch.index));
            input.committed = input.committed.max(fetched);
        }
        let mut has_output = false;
        for (partition, input) in &mut inputs {
            if fetch.is_none_or(|fetch| !fetch.value.offsets.contains_key(*partition)) {
                let reason = format!("{partition}: the final offset of group {group} was not read");
                findings.inconclusive(CHECK, Class::Safety, reason);
            }
            input.outputs.sort_by_key(|output| output.input_offset);
            has_output |= input.outputs.iter().any(|output| output.visibility == Visibility::Read);
            check_duplicates(history, partition, &input.outputs, findings);
            if let Some(order) = orders.find(partition) {
                check_missing(order, input, findings);
            }
        }
        if has_output {
            findings.passed(CHECK, Class::Safety);
        } else {
            let reason = format!("no output of group {group} was read back");
            findings.inconclusive_due_to(GapOrigin::Test, CHECK, Class::Safety, reason);
        }
    }
}

/// Returns the last offset fetch of `group`, if it followed all of the group's transactions.
fn final_offsets<'a>(history: &'a History, group: &str) -> Option<&'a At<CommittedValue>> {
    let fetch = history.committed.iter().rfind(|fetch| fetch.value.group == group)?;
    let mut commits = history.transactions.offsets.iter().filter(|(_, it)| it.value.group == group);
    commits.all(|(op, _)| u64::from(history.op(*op).completed) < fetch.index).then_some(fetch)
}

fn inputs<'a>(
    orders: &'a Orders<'_>,
    history: &'a History,
    group: &str,
) -> BTreeMap<&'a str, Input<'a>> {
    let partitions = orders.transactional.iter();
    let partitions: BTreeMap<&str, _> =
        partitions.map(|order| (order.name(), (order, FinalRead::new(order)))).collect();
    let mut inputs: BTreeMap<&str, Input<'_>> = BTreeMap::new();
    for (op, event) in history.transactions.offsets.iter().filter(|(_, it)| it.value.group == group)
    {
        let is_committed = orders.is_committed(history, *op);
        for (partition, offset) in event.value.offsets.iter().filter(|_| is_committed) {
            let input = inputs.entry(partition).or_default();
            input.committed = input.committed.max((*offset, event.index));
        }
        for derived in &event.value.outputs {
            let Some((order, read)) = partitions.get(derived.output.as_str()) else { continue };
            let Some(sent) = order.value_id(derived.output_value).and_then(|id| order.writer(id))
            else {
                continue;
            };
            inputs.entry(&derived.input).or_default().outputs.push(Output {
                input_offset: derived.input_offset,
                partition: order.name(),
                sent,
                visibility: visibility(order, read, sent, *op),
            });
        }
    }
    inputs
}

fn visibility(order: &PartitionOrder<'_>, read: &FinalRead, sent: &Sent, op: OpId) -> Visibility {
    let (history, offset) = (order.history, sent.offset().unwrap_or(0));
    let txn = history.op(op);
    if order.value_id(sent.value).is_some_and(|value| order.is_read(value)) {
        Visibility::Read
    } else if txn.outcome != Outcome::Fail && may_be_removed(order, offset, Some(txn)) {
        Visibility::Removed
    } else if read.covers(sent, txn) {
        Visibility::Absent
    } else {
        Visibility::Unverified
    }
}

fn may_be_removed(order: &PartitionOrder<'_>, offset: i64, send: Option<&Operation>) -> bool {
    let is_trimmed = order.bounds.iter().any(|bounds| offset < bounds.value.log_start);
    order.history.deleted.contains(order.name())
        || (is_trimmed && order.removal.permits(offset, send, order.history.duration_ns))
}

fn check_duplicates(
    history: &History,
    partition: &str,
    outputs: &[Output<'_>],
    findings: &mut Findings,
) {
    for attempts in outputs.chunk_by(|a, b| a.input_offset == b.input_offset) {
        if delivery(attempts.iter().map(|output| output.visibility), 1) != Delivery::Repeated {
            continue;
        }
        let mut visible = attempts.iter().filter(|output| output.visibility == Visibility::Read);
        let Some((first, second)) = visible.next().zip(visible.next()) else { continue };
        findings.failed(CHECK, Class::Safety, AnomalyKind::DuplicateOutput, || {
            let [one, other] = [first, second].map(|output| describe(history, output));
            let offset = first.input_offset;
            let text = format!(
                "{partition}: the input at offset {offset} has more than one visible output: {one} \
                 and {other}."
            );
            let txns = [first, second].map(|output| history.op(output.sent.op));
            Example::new(partition, text)
                .offsets([offset])
                .lines(txns.iter().flat_map(|op| [op.invoked, op.completed]))
        });
    }
}

fn check_missing(order: &PartitionOrder<'_>, input: &Input<'_>, findings: &mut Findings) {
    let (history, partition, (committed, index)) = (order.history, order.name(), input.committed);
    for rank in 0..order.ranks_below(committed) {
        let (value, offset) = (order.at(rank), order.offset(rank));
        let first = input.outputs.partition_point(|output| output.input_offset < offset);
        let attempts = input.outputs[first..].iter().take_while(|it| it.input_offset == offset);
        let delivery = delivery(attempts.clone().map(|output| output.visibility), 1);
        // An input that no consumer received is lost or unverified, which the ledger reports.
        if matches!(delivery, Delivery::Delivered | Delivery::Repeated)
            || !(order.is_read(value) && order.is_committed(value))
            || may_be_removed(order, offset, order.writer_op(value))
        {
            continue;
        }
        if delivery == Delivery::Unverified {
            let reason = format!("{partition}: no final read covers the output of offset {offset}");
            findings.inconclusive(CHECK, Class::Safety, reason);
            continue;
        }
        findings.failed(CHECK, Class::Safety, AnomalyKind::MissingOutput, || {
            let attempt = attempts.clone().last();
            let cause = attempt.map_or_else(
                || "no transaction processed it".to_owned(),
                |output| format!("its output, {}, is not visible", describe(history, output)),
            );
            let text = format!(
                "{partition}: the group committed offset {committed} (index {index}), past the \
                 input at offset {offset}, but {cause}."
            );
            let txn = attempt.map(|output| history.op(output.sent.op));
            Example::new(partition, text)
                .offsets([offset])
                .values([order.value(value)])
                .lines(txn.into_iter().flat_map(|op| [op.invoked, op.completed]))
                .lines(u32::try_from(index))
        });
    }
}

fn describe(history: &History, output: &Output<'_>) -> String {
    let index = history.op(output.sent.op).completed;
    format!("value {} in {} (index {index})", output.sent.value, output.partition)
}
