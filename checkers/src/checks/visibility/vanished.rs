//! Detects `read-uncommitted-hw` from client operations alone: a consumed record later disappeared.
//!
//! The proof has three parts:
//!
//! 1. A successful poll returned value v at offset o.
//! 2. A later assign sought to the beginning, and its consumer read a value that was sent after
//!    that poll completed, and so must follow v.
//! 3. That consumer started at or before o, but did not return v.
//!
//! Retention may have removed the records before the consumer's first one. They count as missing
//! only if the on-disk logs rule that out. Otherwise they make the verdict unknown, unless the
//! history permits their deletion. The run's retention rules it out too. For an acknowledged record,
//! the ledger decides that.
//!
//! Values of aborted transactions are exempt, because reading them is `G1a`. So are those of
//! indeterminate transactions in imported histories, which do not tell `read_uncommitted` consumers
//! apart.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use history::{NEVER, Outcome, RecordId};

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::order::passes::{Pass, Start};
use crate::model::order::{PartitionOrder, Record, ValueId};
use crate::model::survival::queue::QueueEvidence;
use crate::model::survival::{Fate, fate};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;
use crate::verdict::{Example, Validity};

/// The polled records of a partition, with the event index at which each was first delivered.
struct Delivered {
    /// Record ids in offset order.
    ids: Vec<RecordId>,
    /// The completion index of each record's first successful poll, parallel to `ids`.
    first: Vec<u32>,
    /// Suffix minima: `from[i]` is the minimum of `first[i..]`.
    from: Vec<u32>,
    /// Prefix minima: `before[i]` is the minimum of `first[..i]`. Has one extra element.
    before: Vec<u32>,
}

impl Delivered {
    fn new(order: &PartitionOrder<'_>) -> Self {
        let mut ids: Vec<RecordId> = order.record_ids().collect();
        // The ids are usually sorted already, which makes the stable sort linear.
        ids.sort_by_key(|id| order.record(*id));
        let line = |id: &RecordId| order.first_read_index(*id).unwrap_or(NEVER);
        let first: Vec<u32> = ids.iter().map(line).collect();
        let mut from = first.clone();
        for position in (1..from.len()).rev() {
            from[position - 1] = from[position - 1].min(from[position]);
        }
        let earliest = first.iter().scan(NEVER, |earliest, line| {
            *earliest = (*earliest).min(*line);
            Some(*earliest)
        });
        let before = std::iter::once(NEVER).chain(earliest).collect();
        Self { ids, first, from, before }
    }
}

pub(crate) const CHECKER: Checker =
    per_partition("vanished", &[AnomalyKind::ReadUncommittedHw], check);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let delivered = Delivered::new(order);
    // A record that several passes miss is one finding.
    let mut gone: BTreeMap<Record, (u32, &Pass)> = BTreeMap::new();
    // For each record id, the 1-based number of the last pass that returned it.
    let mut returned = vec![0; order.record_ids().len()];
    let evidence = LazyCell::new(|| QueueEvidence::new(order));
    let mut lost_writes = BTreeMap::new();
    let mut is_lost_write = |value: ValueId| {
        *lost_writes.entry(value).or_insert_with(|| {
            let send = order.writer_op(value).filter(|op| op.outcome == Outcome::Ok);
            send.is_some_and(|send| matches!(fate(&*evidence, (value, send)), Fate::Lost(_)))
        })
    };
    for (number, pass) in (1..).zip(order.passes()) {
        let Start::Beginning(assign) = pass.start else {
            continue;
        };
        let mut end = pass.first;
        for id in pass.ids(order) {
            returned[id as usize] = number;
            end = end.max(order.record(id).rank);
        }
        let limit = order.history.op(assign).invoked.min(pass.newest);
        let may_be_taken = |rank: u32| {
            rank < pass.first && order.kept_from.is_none_or(|from| order.offset(rank) < from)
        };
        let begin = delivered.ids.partition_point(|id| may_be_taken(order.record(*id).rank));
        let must_remain = |id: RecordId| !order.may_be_removed(order.record(id), pass.completed_ns);
        let head = delivered.ids.iter().copied().zip(delivered.first.iter().copied());
        let head = head.take(if delivered.before[begin] < limit { begin } else { 0 });
        let mut is_undecided = false;
        for (id, line) in head.filter(|(id, line)| *line < limit && must_remain(*id)) {
            let record = order.record(id);
            if is_unreported(order, record.value) || is_lost_write(record.value) {
                gone.entry(record).or_insert((line, pass));
            } else {
                is_undecided = true;
            }
        }
        if is_undecided {
            let reason = Sentence::new(format!("{}: a read from the beginning", order.name()))
                .at(order.history.op(assign).invoked)
                .then(format!(" started at offset {}, ", order.offset(pass.first)))
                .then("after previously consumed records; ")
                .then("they were either deleted by retention or lost");
            findings.unknown(Class::Safety, reason);
        }
        for position in begin..delivered.ids.len() {
            let id = delivered.ids[position];
            let record = order.record(id);
            // Past the end of the pass, stop once no remaining record was delivered before `limit`.
            if record.rank > end && delivered.from[position] >= limit {
                break;
            }
            let line = delivered.first[position];
            if line < limit
                && returned[id as usize] != number
                && must_remain(id)
                && !is_uncommitted(order, record.value)
            {
                gone.entry(record).or_insert((line, pass));
            }
        }
    }
    for (record, (line, pass)) in gone {
        findings.add(AnomalyKind::ReadUncommittedHw, Validity::False, || {
            example(order, record, line, pass)
        });
    }
}

/// Returns true if the retention of the run that sent `value` is known, but the ledger omits it.
fn is_unreported(order: &PartitionOrder<'_>, value: ValueId) -> bool {
    order.history.run_config.is_some()
        && order.writer_op(value).is_some_and(|op| op.outcome == Outcome::Info)
        && !is_uncommitted(order, value)
}

fn is_uncommitted(order: &PartitionOrder<'_>, value: ValueId) -> bool {
    order.writer_op(value).is_some_and(|op| {
        let is_exempt = match op.outcome {
            Outcome::Ok => false,
            Outcome::Fail => true,
            Outcome::Info | Outcome::Open => !order.history.transactions.is_recorded(),
        };
        is_exempt && order.history.functions.get(op.function) == "txn"
    })
}

fn example(order: &PartitionOrder<'_>, record: Record, line: u32, pass: &Pass) -> Example {
    let (offset, value) = (order.offset(record.rank), order.value(record.value));
    let newest = order.value(pass.newest_value);
    let sent = order.writer_op(pass.newest_value).map_or(0, |op| op.invoked);
    let assign = match pass.start {
        Start::Beginning(assign) => order.history.op(assign).invoked,
        Start::Unspecified | Start::Unknown => NEVER,
    };
    let poll = pass.batch_of(order, pass.newest_value);
    let poll = poll.map_or(0, |batch| order.batch_op(batch).completed);
    let text = format!(
        "{}: value {value} at offset {offset} was consumed (index {line}) and then disappeared: a \
         read from the beginning (index {assign}) skipped it but returned value {newest} (index \
         {poll}), which was sent later (index {sent}).",
        order.name()
    );
    Example::new(order.name(), text)
        .offsets([offset])
        .values([value, newest])
        .lines([line, assign, sent, poll])
}
