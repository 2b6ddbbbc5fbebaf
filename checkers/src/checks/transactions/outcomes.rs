//! Adds the outcome of every transaction to the ledger, and makes the verdict unknown if one is
//! unverified or a transactional workload committed nothing.

use history::topic_of;
use history::{History, OpId, Outcome, TxnWorkloadValue};

use super::final_read::FinalRead;
use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::{Orders, PartitionOrder, recorded_txn};
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::ledger::{TransactionLedger, counted};
use crate::verdict::names::TXN_OUTCOMES;
use crate::verdict::sentence::Sentence;

pub(crate) const CHECKER: Checker = overall(TXN_OUTCOMES, &[], check);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    for workload in &history.transactions.workloads {
        if let Some(missing) = missing_evidence(orders, workload) {
            findings.unknown_due_to(
                GapOrigin::Test,
                Class::Safety,
                format!("the {} workload {missing}", workload.name),
            );
        }
    }
    let Some(function) = recorded_txn(history) else { return };
    let mut is_unverified = vec![false; history.operations.len()];
    for order in &orders.transactional {
        let read = FinalRead::new(order);
        for (sent, summary) in order.log.sends.iter().zip(&order.send_ops) {
            // The records of a committed transaction are in the ledger individually.
            if summary.outcome != Outcome::Ok && !read.covers(sent, history.op(sent.op)) {
                is_unverified[sent.op as usize] = true;
            }
        }
    }
    let mut ledger = TransactionLedger::default();
    let mut first_unverified = None;
    for (id, op) in (0..).zip(&history.operations) {
        // The sends of a transaction that never completed are unknown.
        let is_open = op.outcome == Outcome::Open;
        if op.function != function || (op.sends == 0 && !is_open) {
            continue;
        }
        let count = match (op.outcome, orders.seen_txns.contains(id)) {
            (Outcome::Ok, _) => &mut ledger.committed,
            (Outcome::Fail, true) => &mut ledger.aborted_but_read,
            _ if is_open || is_unverified[id as usize] => {
                first_unverified.get_or_insert(op.invoked);
                &mut ledger.unverified
            }
            (Outcome::Fail, false) => &mut ledger.aborted,
            (_, true) => &mut ledger.indeterminate_committed,
            (_, false) => &mut ledger.indeterminate_aborted,
        };
        *count += 1;
    }
    if let Some(index) = first_unverified {
        let count = counted(ledger.unverified, "aborted or indeterminate transaction");
        let reason =
            Sentence::new(format!("no final read went past {count}, starting with ")).cite(index);
        findings.unknown(Class::Safety, reason);
    }
    findings.ledger.transactions = Some(ledger);
}

/// The records of other workloads or of closing transactions alone would satisfy the ledger.
fn missing_evidence(orders: &Orders<'_>, workload: &TxnWorkloadValue) -> Option<&'static str> {
    let is_own = |order: &&PartitionOrder<'_>| {
        workload.topics.iter().any(|own| own == topic_of(order.name()))
    };
    let commits = orders.transactional.iter().filter(is_own).filter_map(|order| {
        let function = recorded_txn(order.history);
        let closing = order.history.transactions.closing.iter();
        let end_ns = closing.map(|it| it.value.requested_ns).min().unwrap_or(u64::MAX);
        let first = order.log.sends.iter().find_map(|sent| {
            let op = order.history.op(sent.op);
            let is_commit = Some(op.function) == function && op.outcome == Outcome::Ok;
            (is_commit
                && op.invoked_ns < end_ns
                && !is_of_other_workload(order.history, workload, sent.op)
                && order.is_read(order.value_id(sent.value)?))
            .then_some(op)
        })?;
        Some(order.horizon.last_fault.is_none_or(|fault| u64::from(first.invoked) < fault))
    });
    match commits.max() {
        None => Some("committed no transaction that was read back"),
        Some(false) => Some("committed no transaction that began before the last fault ended"),
        Some(true) => None,
    }
}

/// Workloads may share topics, but a transaction with another workload's group is not `workload`'s.
fn is_of_other_workload(history: &History, workload: &TxnWorkloadValue, op: OpId) -> bool {
    let (workloads, offsets) = (&history.transactions.workloads, &history.transactions.offsets);
    offsets.binary_search_by_key(&op, |(op, _)| *op).is_ok_and(|found| {
        let group = Some(&offsets[found].1.value.group);
        workloads.iter().any(|other| other != workload && other.group.as_ref() == group)
    })
}
