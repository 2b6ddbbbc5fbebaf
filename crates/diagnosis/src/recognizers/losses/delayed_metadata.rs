//! Losses after a delayed message between the old leader and the controller, which let the
//! controller trust a replica that the leader did not wait for.
//!
//! Probes sample only brokers, and so can miss the controller's ISR and ELR. These rules infer the
//! cause from the intercepted messages instead.

use history::fault::{MessageAction, MessageRule};

use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::faults::Fault;
use crate::finding::{Basis, Conclusion};

/// Returns a fault that held matching messages of the old leader while it acknowledged all the lost
/// records, if another replica was then elected that never had them.
fn holding<'a>(loss_case: &Case<'a>, matches: impl Fn(&MessageRule) -> bool) -> Option<&'a Fault> {
    let Case { loss, failover, faults, .. } = loss_case;
    let leader = failover.old_leader.as_deref()?;
    if failover.had_records || failover.new_leader.as_deref()? == leader {
        return None;
    }
    faults.iter().copied().find(|fault| {
        let rule = fault.targets.rule.as_ref();
        rule.is_some_and(|rule| matches(rule) && rule.nodes().any(|node| node == leader))
            && [loss.first_acked_ns, loss.last_acked_ns].iter().all(|ns| fault.overlaps(*ns, *ns))
    })
}

pub(crate) fn unseen_min_isr(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, loss, .. } = loss_case;
    let fault = holding(loss_case, MessageRule::holds_metadata)?;
    let min_isr_at = |time_ns| {
        let mut earlier = history.promises.iter().rev().filter(|it| it.time_ns <= time_ns);
        earlier.find_map(|it| Some((it.value.of(loss.partition)?.min_isr, it.index)))
    };
    let (old, _) = min_isr_at(fault.injected().time_ns)?;
    let (new, raised) = min_isr_at(loss.first_acked_ns).filter(|(new, _)| *new > old)?;
    let text = format!(
        "min.insync.replicas rose from {old} to {new} while the leader's metadata was delayed, so \
         it appears to have committed {} while {} was in the ELR.",
        loss_case.records(),
        loss_case.new_leader(),
    );
    let conclusion = Conclusion::new(Cause::ElrRaisedMinIsrUnseen, Basis::Inferred, text);
    Some(conclusion.stating(loss_case.outcome()).citing([fault.injected().index, raised]))
}

pub(crate) fn delayed_expansion(loss_case: &Case) -> Option<Conclusion> {
    let fault =
        holding(loss_case, |it| it.api == "AlterPartition" && it.action == MessageAction::Detach)?;
    let delivery = fault.heal_requested.unwrap_or_else(|| fault.end());
    let text = format!(
        "An AlterPartition request arrived after its retry, and appears to have added {} to the \
         ISR without {}.",
        loss_case.new_leader(),
        loss_case.records(),
    );
    let conclusion = Conclusion::new(Cause::IsrDelayedExpansion, Basis::Inferred, text);
    (delivery.time_ns < loss_case.lost_by_ns()).then(|| {
        conclusion.stating(loss_case.outcome()).citing([fault.injected().index, delivery.index])
    })
}
