//! Checks that each record a consumer reads from a partition has a rank exactly one higher than the
//! previous one. Reports `poll-skip` and `nonmonotonic-poll` between a process's polls, and their
//! `int-` variants within one operation.
//!
//! Ranks are based on offsets, so the check is unaffected by duplicates and by offsets with
//! conflicting values.
//!
//! A group member resumes from the committed offset when it is assigned a partition, so jumps
//! across a rebalance are reported but allowed. The records of a poll may precede or follow a
//! rebalance in that poll, unless the partition was assigned for the first time. If the history
//! records no rebalances at all, every jump between a subscribed process's polls is allowed.
//!
//! Polls in a transaction that did not commit are checked too. Afterwards the consumer may continue
//! or rewind, but not skip.

use history::{Batch, Change, Outcome};
use rustc_hash::FxHashMap;

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::cursor::{Cursors, Mode, PositionChange};
use crate::model::order::{PartitionOrder, Record};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

/// The maximum number of skipped records listed in an example.
const MAX_SKIPPED_SHOWN: u32 = 4;

/// Two records of a partition that one process read consecutively.
struct Step<'a> {
    from: Record,
    to: Record,
    /// The completions that returned them.
    lines: [u32; 2],
    /// The batch that contains `to`.
    batch: &'a Batch,
    /// The reason why Kafka permits a jump here, if it does.
    allowed: Option<&'a str>,
}

pub(crate) const CHECKER: Checker = per_partition(
    "poll-order",
    &[
        AnomalyKind::PollSkip,
        AnomalyKind::NonmonotonicPoll,
        AnomalyKind::IntPollSkip,
        AnomalyKind::IntNonmonotonicPoll,
    ],
    check,
);

pub(crate) fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let mut cursors = Cursors::new(order.history, order.id());
    let mut last: FxHashMap<u32, (Record, u32, Outcome)> = FxHashMap::default();
    let txn = order.history.functions.find("txn");
    let mut before: Option<&Batch> = None;
    for (batch, op) in order.batches() {
        let same_op = before.filter(|before| before.op == batch.op);
        before = Some(batch);
        let (Some(first), Some(end)) = (order.first(batch), order.last(batch)) else {
            continue;
        };
        let is_checked = op.outcome == Outcome::Ok || Some(order.batch_op(batch).function) == txn;
        let since = is_checked.then(|| cursors.advance(batch, op.process));
        let unsure =
            since.map_or_else(|| rebalanced_in(order, batch), |since| since.rebalanced_now);
        if !unsure {
            let before = same_op.and_then(|before| order.last(before));
            within(order, batch, before, findings);
        }
        let Some(since) = since else { continue };
        let known = last.insert(op.process, (end, op.completed, op.outcome));
        if let Some((from, line, outcome)) = known
            && (outcome == Outcome::Ok || first.rank > from.rank)
            && same_op.is_none()
            && since.continues
        {
            let step = Step {
                from,
                to: first,
                lines: [line, op.completed],
                batch,
                allowed: allowed(&since, order.logs_rebalances),
            };
            check_step(
                order,
                &step,
                AnomalyKind::PollSkip,
                AnomalyKind::NonmonotonicPoll,
                findings,
            );
        }
    }
}

/// Checks the steps within `batch`, starting from `before`, the operation's previous record.
fn within(
    order: &PartitionOrder<'_>,
    batch: &Batch,
    before: Option<Record>,
    findings: &mut Findings,
) {
    let mut before = before;
    for run in order.log.id_ranges(batch) {
        // If the run's records have consecutive ranks, as is usual, check only its first record.
        let ids = if order.is_consecutive(*run) { run.start..run.start + 1 } else { run.ids() };
        for to in ids.map(|id| order.record(id)) {
            if let Some(from) = before {
                let op = order.batch_op(batch);
                let step = Step { from, to, lines: [op.completed; 2], batch, allowed: None };
                check_step(
                    order,
                    &step,
                    AnomalyKind::IntPollSkip,
                    AnomalyKind::IntNonmonotonicPoll,
                    findings,
                );
            }
            before = Some(to);
        }
        before = Some(order.record(run.end - 1));
    }
}

fn rebalanced_in(order: &PartitionOrder<'_>, batch: &Batch) -> bool {
    let Some(setups) = order.history.setups.get(&order.batch_op(batch).process) else {
        return false;
    };
    let position = setups.partition_point(|setup| setup.op < batch.op);
    setups[position..].iter().take_while(|setup| setup.op == batch.op).any(|setup| {
        match &setup.change {
            Change::Rebalance { keys } => keys.binary_search(&order.id()).is_ok(),
            _ => false,
        }
    })
}

fn allowed(since: &PositionChange, logged: bool) -> Option<&'static str> {
    if since.rebalanced {
        Some("the group rebalanced")
    } else if since.mode == Mode::Subscribed && !logged {
        Some("the history does not record the group's rebalances")
    } else {
        None
    }
}

fn check_step(
    order: &PartitionOrder<'_>,
    step: &Step<'_>,
    skip: AnomalyKind,
    back: AnomalyKind,
    findings: &mut Findings,
) {
    let valid = if step.allowed.is_some() { Validity::True } else { Validity::False };
    if step.to.rank <= step.from.rank {
        return findings.add(back, valid, || nonmonotonic(order, step));
    }
    let mut permission = None;
    for rank in step.from.rank + 1..step.to.rank {
        let record = Record { rank, value: order.at(rank) };
        permission = order.removal_of(record, order.batch_op(step.batch).completed_ns);
        if permission.is_none() {
            return findings.add(skip, valid, || skipped(order, step));
        }
    }
    if let Some(permission) = permission {
        findings.waive(permission, skip);
    }
}

fn describe_step(order: &PartitionOrder<'_>, step: &Step<'_>) -> String {
    let [from, to] = [step.from, step.to].map(|record| {
        let (offset, value) = (order.offset(record.rank), order.value(record.value));
        format!("value {value} at offset {offset}")
    });
    let [first, second] = step.lines;
    if first == second {
        format!("{from} and then {to} (both at index {second})")
    } else {
        format!("{from} (index {first}) and then {to} (index {second})")
    }
}

fn whether_allowed(step: &Step<'_>) -> String {
    let allowed = step.allowed.map(|why| format!("; allowed because {why}"));
    allowed.unwrap_or_default()
}

fn of_step(order: &PartitionOrder<'_>, step: &Step<'_>, text: String) -> Example {
    let both = [step.from, step.to];
    Example::new(order.name(), text)
        .offsets(both.map(|record| order.offset(record.rank)))
        .values(both.map(|record| order.value(record.value)))
        .lines(step.lines)
}

fn nonmonotonic(order: &PartitionOrder<'_>, step: &Step<'_>) -> Example {
    let text = format!(
        "{}: a consumer read {}, so its offset did not increase{}.",
        order.name(),
        describe_step(order, step),
        whether_allowed(step)
    );
    of_step(order, step, text)
}

fn skipped(order: &PartitionOrder<'_>, step: &Step<'_>) -> Example {
    let between = step.from.rank + 1..step.to.rank;
    let count = between.len();
    let shown: Vec<u32> = between.take(MAX_SKIPPED_SHOWN as usize).collect();
    let lines: Vec<u32> =
        shown.iter().filter_map(|rank| order.first_observation(*rank, order.at(*rank))).collect();
    let listed: Vec<String> = shown
        .iter()
        .zip(&lines)
        .map(|(rank, line)| {
            let (offset, value) = (order.offset(*rank), order.value(order.at(*rank)));
            format!("value {value} at offset {offset} (index {line})")
        })
        .collect();
    let more = count - shown.len();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let text = format!(
        "{}: a consumer read {}, skipping {}{more}{}.",
        order.name(),
        describe_step(order, step),
        listed.join(", "),
        whether_allowed(step)
    );
    let mut example = of_step(order, step, text).lines(lines);
    let ranks = shown.iter();
    example.values.extend(ranks.map(|rank| order.value(order.at(*rank))));
    example
}
