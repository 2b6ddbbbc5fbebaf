//! Attributes a loss to a shutdown that the controller wrongly took for clean or for unclean.

use history::{Effect, Probe};

use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::faults::{DISK_DAMAGE, broker_id};
use crate::finding::{Basis, Conclusion};

/// The effects after which a broker rightly leaves the ELR, or may lack records.
const UNCLEAN: &[Effect] = &[
    Effect::Crash,
    Effect::UnsyncedDataLoss,
    Effect::DiskLoss,
    Effect::DiskFull,
    Effect::DiskError,
    Effect::ReplicaCorruption,
];

/// Returns an ELR member other than the new leader that had no unclean fault, and a sample that
/// lists it.
fn intact_elr_member<'a>(loss_case: &Case<'a>) -> Option<(&'a str, &'a Probe)> {
    let Case { history, probes, failover, loss, .. } = loss_case;
    let period = loss.last_acked_ns..loss_case.lost_by_ns();
    probes.iter().filter(|it| period.contains(&it.asked_ns)).find_map(|&listing| {
        let elr = listing.state.elr.as_ref()?;
        let mut nodes = probes.iter().map(|it| history.probed.get(it.node));
        let member = nodes.find(|node| {
            broker_id(node).is_some_and(|id| elr.contains(&id))
                && failover.new_leader.as_deref() != Some(node)
                && loss_case.faults_on(Some(node), UNCLEAN).next().is_none()
        })?;
        Some((member, listing))
    })
}

/// Matches if the new leader started empty, and its only unclean fault removed the partition's
/// directory.
pub(crate) fn elected_without_log(loss_case: &Case) -> Option<Conclusion> {
    let Case { failover, faults, .. } = loss_case;
    let node = failover.new_leader.as_deref().filter(|_| matches!(failover.epoch, Some((_, 0))))?;
    let mut own = faults.iter().filter(|it| it.affects(Some(node)) && it.has_any(UNCLEAN));
    let removal = own.next().filter(|it| {
        it.targets.removes_log == Some(true)
            && loss_case.is_target_of(it)
            && it.requested.time_ns > loss_case.loss.last_acked_ns
    })?;
    if own.any(|it| it.requested.time_ns <= loss_case.lost_by_ns()) {
        return None;
    }
    let (member, listing) = intact_elr_member(loss_case)?;
    let text = format!(
        "The partition's directory was removed from {node} after a clean shutdown. It was elected \
         with an empty log, although {member} was in the ELR with {}.",
        loss_case.records(),
    );
    let conclusion = Conclusion::new(Cause::ElrMissingLogElected, Basis::Observed, text);
    Some(conclusion.stating(loss_case.outcome()).citing([listing.index, removal.injected().index]))
}

/// Matches if the new leader had lost data, and an intact ELR member was stopped a second time
/// before any sample showed it running.
pub(crate) fn interrupted_start(loss_case: &Case) -> Option<Conclusion> {
    let node = loss_case.failover.new_leader.as_deref()?;
    let damage = loss_case.faults_on(Some(node), DISK_DAMAGE).last()?;
    let (member, listing) = intact_elr_member(loss_case)?;
    let stops: Vec<_> = loss_case.faults_on(Some(member), &[Effect::Shutdown]).collect();
    let [.., first, second] = stops[..] else { return None };
    let start = first.heal_requested?.index..second.requested.index;
    let has_served =
        |it: &&Probe| start.contains(&it.index) && loss_case.history.probed.get(it.node) == member;
    if listing.index > start.start || loss_case.probes.iter().any(has_served) {
        return None;
    }
    let text = format!(
        "{member} was in the ELR with {}, and was stopped while it started, which appears to have \
         counted as an unclean shutdown. {node}, which had lost them, was elected instead.",
        loss_case.records(),
    );
    let conclusion = Conclusion::new(Cause::ElrInterruptedStart, Basis::Inferred, text);
    Some(conclusion.stating(loss_case.outcome()).citing([
        listing.index,
        second.injected().index,
        damage.injected().index,
    ]))
}
