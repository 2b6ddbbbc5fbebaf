//! Decides whether a cluster had to survive that the new leader lost its unsynced data.
//!
//! With eligible leader replicas (KIP-966), a broker that returns from a crash is no member until it
//! has caught up. Its loss is then harmless while any other member is intact, so the fault that caused
//! it is not the cause of a lost record.

use history::Effect;

use super::exposure::blame_controller;
use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::course::Dropped;
use crate::evidence::faults::{DISK_DAMAGE, Fault, broker_on};
use crate::finding::{Basis, Conclusion};

/// A power loss of the new leader, and another member that had neither crashed nor lost anything.
pub(crate) struct SurvivableCrash<'a> {
    fault: &'a Fault,
    intact: String,
}

impl<'a> SurvivableCrash<'a> {
    /// Returns `None` only if the evidence rules it out. Samples do not show that the feature is off,
    /// and can miss a member, so without the controller's record every replica may be one.
    pub(crate) fn of(case: &'a Case<'a>) -> Option<Self> {
        let Case { history, failover, probes, .. } = case;
        let node = failover.new_leader.as_deref();
        let decided = case.dropped().and_then(|it| it.by.decided);
        let may_have_elr = match decided {
            Some((before, _)) => before.configs.has_elr,
            None => probes.iter().any(|it| it.state.elr.is_some()),
        };
        let is_power_loss = |it: &Fault| it.has_any(&[Effect::UnsyncedDataLoss]);
        let fault = case.faults_on(node, DISK_DAMAGE).last().filter(|_| may_have_elr)?;
        case.faults_on(node, DISK_DAMAGE).all(is_power_loss).then_some(())?;
        let is_intact = |other: &String| {
            let mut crashes =
                case.faults_on(None, &[Effect::Crash]).chain(case.faults_on(None, DISK_DAMAGE));
            Some(&**other) != node && !crashes.any(|it| it.affects(Some(other)))
        };
        let are_members_known = decided.is_some()
            || case.dropped().is_some_and(|it| it.changes_since_sample() == Some(1));
        let unseen = probes.iter().filter(|_| !are_members_known);
        let unseen = unseen.flat_map(|it| it.state.isr.iter().chain([&it.id]));
        let members = failover.isr.iter().flatten().chain(&failover.elr).chain(unseen);
        let intact = members.map(|id| history.brokers.name(*id)).find(is_intact)?;
        Some(Self { fault, intact })
    }

    /// Matches if the new leader was a member from before its crash until its election.
    pub(super) fn kept_member(&self, case: &Case, dropped: &Dropped<'_>) -> Option<Conclusion> {
        let (timeline, (before, after), node) =
            (dropped.timeline, dropped.by.decided?, case.new_leader());
        let id = broker_on(timeline.history, node)?;
        let states =
            timeline.decided?.during(self.fault.requested.time_ns, after.at.earliest_ns)?;
        states.iter().chain([before]).all(|it| it.value.has_member(id)).then_some(())?;
        let predicate = format!(
            "kept {node} eligible after its crash, and elected it without {}, although {} was a \
             member too. Either {node} reported a clean shutdown, or the controller ignored that it \
             had not",
            case.records(),
            self.intact
        );
        let conclusion = Conclusion::new(Cause::ElrCrashedMemberKept, Basis::Observed, "");
        let conclusion = conclusion.citing([self.fault.injected().index]);
        Some(blame_controller(timeline, after.at.index, conclusion, &predicate))
    }
}
