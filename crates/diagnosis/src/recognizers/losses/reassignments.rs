//! Attributes a loss to a member of the ELR whose replica a reassignment had deleted.

use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::course::Dropped;
use crate::evidence::faults::{broker_id, reassignments};
use crate::finding::facts::Standing;
use crate::finding::{Basis, Conclusion};

pub(super) fn elected_after_removal(loss_case: &Case) -> Option<Conclusion> {
    loss_case.failover.epoch.filter(|_| loss_case.failover.was_in_elr())?;
    let removal = decided_removal(loss_case)
        .or_else(|| lasting_removal(loss_case))
        .or(loss_case.failover.damage.deletion)?;
    let conclusion = Conclusion::new(Cause::ElrReassignedReplicaElected, Basis::Observed, "");
    let lacked = conclusion.citing([removal]).stating(loss_case.lacked(Standing::InElr));
    Some(lacked.adding("A reassignment had deleted its replica.").stating(loss_case.outcome()))
}

/// Returns the decision that unassigned the new leader since it was last in the ISR, whoever
/// requested it.
fn decided_removal(loss_case: &Case) -> Option<u64> {
    let Dropped { timeline, by, .. } = loss_case.dropped()?;
    let (_, elected) = by.decided?;
    let id = elected.value.leader?;
    let earlier =
        timeline.decided?.states.iter().rev().skip_while(|it| it.value.leader_epoch >= by.epoch);
    let mut outside = earlier.take_while(|it| !it.value.isr.contains(&id));
    outside
        .find(|it| !it.value.replicas.contains(&id) && it.value.elr.contains(&id))
        .map(|it| it.at.index)
}

/// Returns the reassignment that removed the new leader's replica, unless the replica was in the
/// ISR again before its election, and so had rebuilt its log.
fn lasting_removal(loss_case: &Case) -> Option<u64> {
    let (node, (epoch, _)) = (loss_case.new_leader(), loss_case.failover.epoch?);
    let id = broker_id(node)?;
    let mut requests = reassignments(loss_case.history, loss_case.loss.partition);
    requests.retain(|request| request.time_ns < loss_case.lost_by_ns());
    let position = requests.iter().rposition(|it| it.value.iter().all(|other| other != node))?;
    let removal = &requests[position];
    // The heal of a reassignment restores the earlier replicas.
    let fault = loss_case.faults.iter().find(|it| it.requested.index == removal.index);
    let healed_ns = fault.and_then(|it| it.heal_requested).map(|heal| heal.time_ns);
    let added_ns = healed_ns.or(requests.get(position + 1).map(|it| it.time_ns));
    let leaders = loss_case.probes.iter().filter(|it| {
        it.leads && it.id != id && it.state.leader_epoch < epoch && it.asked_ns >= removal.time_ns
    });
    let mut since = leaders
        .skip_while(|it| it.state.isr.contains(&id) && added_ns.is_none_or(|ns| it.asked_ns < ns));
    since.all(|it| !it.state.isr.contains(&id)).then_some(removal.index)
}
