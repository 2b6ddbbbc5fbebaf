//! Decides whether a cluster had to survive that the new leader lost its unsynced data.
//!
//! With eligible leader replicas (KIP-966), a broker that returns from a crash is no member until it
//! has caught up. Its loss is then harmless while any other member is intact, so the fault that caused
//! it is not the cause of a lost record.

use history::Effect;

use super::exposure::blame_controller;
use crate::diagnosis::causes::Cause;
use crate::diagnosis::evidence::case::Case;
use crate::diagnosis::evidence::course::Dropped;
use crate::diagnosis::evidence::faults::{DISK_DAMAGE, Fault, broker_on};
use crate::diagnosis::finding::{Basis, Conclusion};

/// A power loss of the new leader, and another member that had neither crashed nor lost anything.
pub(in crate::diagnosis) struct SurvivableCrash<'a> {
    fault: &'a Fault,
    intact: String,
}

impl<'a> SurvivableCrash<'a> {
    pub(in crate::diagnosis) fn of(case: &'a Case<'a>, dropped: &Dropped<'_>) -> Option<Self> {
        let Case { history, failover, .. } = case;
        let node = failover.new_leader.as_deref()?;
        let has_elr = match dropped.by.decided {
            Some((before, _)) => before.configs.has_elr,
            None => {
                case.probes.iter().any(|it| it.state.elr.as_ref().is_some_and(|it| !it.is_empty()))
            }
        };
        let is_power_loss = |it: &Fault| it.has_any(&[Effect::UnsyncedDataLoss]);
        let fault = case.faults_on(Some(node), DISK_DAMAGE).last().filter(|_| has_elr)?;
        case.faults_on(Some(node), DISK_DAMAGE).all(is_power_loss).then_some(())?;
        let is_intact = |other: &String| {
            let mut crashes =
                case.faults_on(None, &[Effect::Crash]).chain(case.faults_on(None, DISK_DAMAGE));
            other != node && !crashes.any(|it| it.affects(Some(other)))
        };
        let members = failover.isr.iter().flatten().chain(&failover.elr);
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
