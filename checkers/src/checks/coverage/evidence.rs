//! Makes the verdict unknown if the history has too little evidence to check.

use history::fault::{FaultOutcome, StepValue};
use history::{At, History, Outcome};

use super::unconfirmed_faults::unconfirmed_faults;
use super::{failed_writes, trials};
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::{Orders, Partition, polling_txn};
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::sentence::{GapKind, Sentence};

/// The maximum number of partitions named in one message.
const MAX_PARTITIONS_SHOWN: usize = 8;

pub(crate) const CHECKER: Checker = overall("coverage", &[], check);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    // An awaited condition is a precondition of the test. Only `expect` steps bind the cluster.
    // On a discovered system, a fault without effect is a gap of the test in the same way.
    let without_effect = history.discovery.iter().flat_map(|_| unconfirmed_faults(history));
    for reason in unmet_steps(history).chain(without_effect) {
        findings.unknown_due_to(GapOrigin::Test, Class::Safety, reason);
    }
    for reason in missing_evidence(orders, history) {
        findings.unknown(Class::Safety, reason);
    }
    trials::check(history, findings);
    failed_writes::check(orders, history, findings);
}

fn missing_evidence(orders: &Orders<'_>, history: &History) -> Vec<Sentence> {
    if history.is_empty() {
        return vec!["the history is empty".into()];
    }
    let mut reasons = Vec::new();
    if !orders.partitions.iter().any(is_acknowledged) {
        reasons.push("no send was acknowledged".into());
    }
    // A failed heal is only a warning in the statistics. It affects the verdict if it prevents
    // reads.
    // Require healed faults only in Highwater runs, where an unhealed fault means that the run
    // stopped early. Jepsen tests need not heal theirs.
    let faults = &history.all_faults().attempts;
    let must_heal = faults.iter().all(|fault| fault.targets.jepsen.is_none());
    let installed = faults.iter().filter(|fault| fault.outcome() == Some(FaultOutcome::Installed));
    for fault in installed.filter(|fault| must_heal && fault.heals.is_empty()) {
        let (name, index) = (&fault.name, fault.injected().index);
        let start = Sentence::new(format!("the {name} fault injected at "));
        reasons.push(start.cite(index).then(" was never healed"));
    }
    if history.discovery.is_none() {
        reasons.extend(unconfirmed_faults(history));
    }
    // Reads must continue after the last nemesis event, even one in another tool's format.
    let last_fault = history.faults().last_event;
    reasons.extend(no_poll(history, last_fault));
    reasons.extend(
        orders.partitions.iter().filter_map(|partition| not_read_since(partition, last_fault)),
    );
    reasons.extend(unread_disks(history));
    let resent: Vec<&str> = orders
        .partitions
        .iter()
        .filter(|partition| partition.has_resent_values())
        .map(Partition::name)
        .take(MAX_PARTITIONS_SHOWN)
        .collect();
    if !resent.is_empty() {
        reasons.push(Sentence::new(format!(
            "values must be unique, but some were sent more than once to {}",
            resent.join(", ")
        )));
    }
    reasons
}

/// Reports scenario steps whose condition was never met, which leaves the scenario untested.
fn unmet_steps(history: &History) -> impl Iterator<Item = Sentence> + '_ {
    history.faults().steps.iter().filter_map(|At { index, value, .. }| {
        let StepValue { step, unmet, .. } = value;
        let reason = unmet.as_ref()?;
        let start = Sentence::new(format!("the condition of step `{step}` was never met"));
        Some(start.at(*index).then(format!(": {reason}")).of_kind(GapKind::UnmetStep))
    })
}

/// Reports replicas that could not be read from disk, and so were not compared with the others.
fn unread_disks(history: &History) -> Option<Sentence> {
    let first = history.unread.first()?;
    let value = &first.value;
    let disk =
        value.node.as_ref().map_or("any disk".to_owned(), |node| format!("the disk of {node}"));
    let more = history.unread.len() - 1;
    let more =
        if more > 0 { format!("; {more} more replicas were unreadable") } else { String::new() };
    let start = Sentence::new(format!("{} could not be read from {disk}", value.key));
    Some(start.at(first.index).then(format!(": {}{more}", value.reason)))
}

fn no_poll(history: &History, last_fault: Option<u64>) -> Option<Sentence> {
    let polls = [history.functions.find("poll"), polling_txn(history)];
    let after = last_fault.unwrap_or(0);
    let polled = history.operations.iter().rev().any(|op| {
        op.outcome == Outcome::Ok
            && polls.contains(&Some(op.function))
            && u64::from(op.invoked) >= after
    });
    match last_fault {
        _ if polled => None,
        Some(index) => Some(Sentence::new("no poll succeeded after the last fault").at(index)),
        None => Some("no poll succeeded".into()),
    }
}

fn is_acknowledged(partition: &Partition<'_>) -> bool {
    let mut sends = partition.log.sends.iter();
    sends.any(|sent| partition.history.op(sent.op).outcome == Outcome::Ok)
}

/// Returns true if there is nothing to read back, because every send definitely failed or the topic
/// was deleted intentionally.
fn has_no_records(partition: &Partition<'_>) -> bool {
    let mut sends = partition.log.sends.iter();
    partition.history.deleted.contains(partition.name())
        || sends.all(|sent| partition.history.op(sent.op).outcome == Outcome::Fail)
}

/// Reports a partition that has only indeterminate sends and was not read after the last fault.
/// The ledger covers partitions with acknowledged sends.
fn not_read_since(partition: &Partition<'_>, last_fault: Option<u64>) -> Option<Sentence> {
    let after = last_fault.unwrap_or(0);
    let read = partition.log.batches.iter().rev().any(|batch| {
        let op = partition.history.op(batch.op);
        op.outcome == Outcome::Ok && u64::from(op.invoked) >= after
    });
    if read || is_acknowledged(partition) || has_no_records(partition) {
        return None;
    }
    let reason = Sentence::new(format!("no record of {} was read", partition.name()));
    Some(match last_fault {
        Some(index) => reason.then(" after the last fault").at(index),
        None => reason,
    })
}
