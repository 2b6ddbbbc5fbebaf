//! Looks for the reason why a broker fenced a transactional producer, or rejected its request in the
//! transaction's state.
//!
//! A commit shows that the producer was intact, so the reason must follow its last commit, or else the
//! request for its epoch. The protocol demands such an error in these cases:
//!
//! - Another producer may have taken the transactional ID over.
//! - A transaction lasted for `transaction.timeout.ms`, or the ID may have expired.
//! - The previous transaction was aborted with sends in flight, which can arrive during this one.
//!
//! A fault's `reorder` permission covers it too, because an old request or a retry may then change the
//! epoch. That of a fault which disrupts nothing does not. Neither does that of one which only drops the
//! clients' messages, because the same coordinator must accept a retry. None covers the rejection of a sequence number.

use std::sync::Arc;

use history::client_error::{ClientError, ErrorCode};
use history::fault::MessageAction;
use history::{At, History, OpId, Operation, Outcome, TxnInitValue};
use rustc_hash::FxHashMap;

use super::{broker_config_ms, may_have_elapsed};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Permission, Subject};

/// The shortest `transaction.timeout.ms` that the rig's producers have by default.
const DEFAULT_TIMEOUT_MS: u64 = 5_000;
/// The name under which the verdict counts the waived errors.
const WAIVED: &str = "ended-transactions";

/// Returns the `errors` that have no such reason.
pub(super) fn unexplained(
    orders: &Orders<'_>,
    history: &History,
    mut errors: Vec<ClientError>,
    findings: &mut Findings,
) -> Vec<ClientError> {
    if errors.is_empty() {
        return errors;
    }
    // Each producer is one process.
    let mut transactions: FxHashMap<u32, Vec<OpId>> =
        errors.iter().map(|it| (history.op(it.op).process, Vec::new())).collect();
    for (id, op) in (0..).zip(&history.operations) {
        transactions.entry(op.process).and_modify(|all| all.push(id));
    }
    let inits = history.transactions.inits.iter();
    let inits: FxHashMap<_, _> = inits.map(|it| (it.value.producer, it)).collect();
    errors.retain(|error| {
        let op = history.op(error.op);
        let Some(init) = inits.get(&history.processes[op.process as usize]) else { return true };
        let earlier = &transactions[&op.process];
        let earlier = &earlier[..earlier.partition_point(|id| *id < error.op)];
        let commit = earlier.iter().rposition(|id| history.op(*id).outcome == Outcome::Ok);
        let since_ns =
            commit.map_or(init.value.requested_ns, |it| history.op(earlier[it]).invoked_ns);
        let aborted = &earlier[commit.map_or(0, |it| it + 1)..];
        let mut uncommitted = aborted.iter().map(|id| history.op(*id)).chain([op]);
        if is_taken_over(history, init, op)
            || uncommitted.any(|it| may_have_timed_out(orders, history, it))
            || broker_config_ms(history, "transactional.id.expiration.ms")
                .is_some_and(|ms| may_have_elapsed(orders, ms, since_ns, op.completed_ns))
            || aborted.last().is_some_and(|id| has_unacknowledged_send(orders, *id))
        {
            return false;
        }
        let code = ErrorCode::of(history.error_texts.get(error.text));
        let permission =
            reordering(orders, history, since_ns, op).filter(|_| code != Some(ErrorCode::Sequence));
        permission.inspect(|it| findings.waivers.add(it, WAIVED, 1)).is_none()
    });
    errors
}

/// Of two concurrent initializations, either may have the higher epoch.
fn is_taken_over(history: &History, own: &At<TxnInitValue>, op: &Operation) -> bool {
    let inits = &history.transactions.inits;
    inits[inits.partition_point(|it| it.time_ns < own.value.requested_ns)..].iter().any(|other| {
        other.index != own.index
            && other.value.transactional_id == own.value.transactional_id
            && other.value.requested_ns <= op.completed_ns
    })
}

fn may_have_timed_out(orders: &Orders<'_>, history: &History, op: &Operation) -> bool {
    let configured = history.plan.as_ref().and_then(|plan| {
        plan["queue"]["producer"]["extra"]["transaction.timeout.ms"].as_str()?.parse().ok()
    });
    let timeout_ms = configured.unwrap_or(DEFAULT_TIMEOUT_MS);
    may_have_elapsed(orders, timeout_ms, op.invoked_ns, op.completed_ns)
}

fn has_unacknowledged_send(orders: &Orders<'_>, op: OpId) -> bool {
    orders.transactional.iter().flat_map(|it| it.sends_of(op)).any(|it| it.offset().is_none())
}

fn reordering<'a>(
    orders: &'a Orders<'_>,
    history: &History,
    since_ns: u64,
    op: &Operation,
) -> Option<&'a Arc<Permission>> {
    let is_harmless = |permission: &Permission| {
        let mut faults = history.faults().possible();
        let fault = faults.find(|it| Some(it.requested.index) == permission.evidence);
        fault.is_some_and(|it| !it.is_disruptive())
            || fault.and_then(|it| it.targets.rule.as_ref()).is_some_and(|rule| {
                rule.involves_clients()
                    && matches!(rule.action, MessageAction::Drop | MessageAction::Observe)
            })
    };
    let mut started =
        orders.permissions.started_by(Act::Reorder, Subject::Cluster, op.completed_ns);
    started.find(|it| since_ns <= it.until_ns && !is_harmless(it))
}
