//! Explains a loss by an election in imported broker logs. A run has a timeline instead, for the
//! rules in `replication/`.

use history::broker::Election;

use super::reassignments::elected_after_removal;
use crate::causes::Cause;
use crate::evidence::case::{Acks, Case};
use crate::evidence::failover::Replication;
use crate::finding::facts::Standing;
use crate::finding::{Basis, Conclusion};

/// Attributes the loss to an unclean election if a broker logged one, or if the config allowed one
/// and the new leader was out of sync.
pub(crate) fn unclean_election(loss_case: &Case) -> Option<Conclusion> {
    let failover = &loss_case.failover;
    let is_possible = failover.election.is_none()
        && loss_case.allows_unclean_election() == Some(true)
        && (loss_case.was_committed() || loss_case.acks() != Acks::One);
    let evidence = if failover.election == Some(Election::Unclean) {
        "The broker logs record an unclean election"
    } else if is_possible && failover.was_ineligible() {
        "unclean.leader.election.enable=true permitted an unclean election"
    } else {
        return None;
    };
    let isr = failover.isr.clone().filter(|_| failover.was_in_isr() == Some(false));
    let acks = if loss_case.acks() == Acks::One { "The producer used acks=1." } else { "" };
    let conclusion =
        Conclusion::new(Cause::UncleanElection, Basis::Observed, format!("{evidence}."));
    let lacked = loss_case.lacked(Standing::OutsideIsr(isr));
    Some(conclusion.stating(lacked).adding(acks).stating(loss_case.outcome()))
}

pub(crate) fn elected_from_elr(loss_case: &Case) -> Option<Conclusion> {
    loss_case.failover.epoch.filter(|_| loss_case.failover.was_in_elr())?;
    elected_after_removal(loss_case).or_else(|| {
        let conclusion = Conclusion::new(Cause::ElrMemberLackedRecords, Basis::Observed, "");
        Some(conclusion.stating(loss_case.lacked(Standing::InElr)).stating(loss_case.outcome()))
    })
}

pub(crate) fn elected_outside_isr(loss_case: &Case) -> Option<Conclusion> {
    let failover = &loss_case.failover;
    let conclude = |cause, standing| {
        let conclusion = Conclusion::new(cause, Basis::Observed, "");
        conclusion.stating(loss_case.lacked(standing)).stating(loss_case.outcome())
    };
    let had_no_candidate =
        failover.isr.as_ref().is_some_and(Vec::is_empty) && failover.elr.is_empty();
    if had_no_candidate || failover.election == Some(Election::LastKnownLeader) {
        return Some(conclude(Cause::ElectionNoEligibleReplica, Standing::NoCandidate));
    }
    let isr = failover.isr.clone().filter(|_| failover.was_ineligible())?;
    let conclusion = conclude(Cause::ElectionOutsideIsr, Standing::OutsideIsr(Some(isr)));
    Some(loss_case.with_unclean_config(conclusion))
}

pub(crate) fn elected_from_isr(loss_case: &Case) -> Option<Conclusion> {
    let failover = &loss_case.failover;
    let isr = failover.isr.as_ref().filter(|_| failover.was_in_isr() == Some(true))?;
    let (cause, reason) = if failover.had_records {
        (Cause::IsrMemberLostRecords, "It had them earlier.")
    } else if loss_case.must_have_had_records() {
        let reason = match failover.replication {
            Replication::Committed => "They had been committed.",
            _ if loss_case.loss.anomaly == "read-uncommitted-hw" => "A consumer had received them.",
            _ if loss_case.loss.count > 0 => "They had been acknowledged.",
            _ if loss_case.was_committed() => "They had been committed.",
            _ => "",
        };
        (Cause::IsrMemberLackedRecords, reason)
    } else {
        return None;
    };
    let conclusion = Conclusion::new(cause, Basis::Observed, "");
    let lacked = conclusion.stating(loss_case.lacked(Standing::InIsr(isr.clone()))).adding(reason);
    Some(lacked.stating(loss_case.outcome()))
}
