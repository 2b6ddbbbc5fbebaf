//! A coordinator must forward subscriptions and assignments unchanged, and must start a new
//! generation when a subscription changes.

use std::collections::{BTreeMap, BTreeSet};

use history::observation::{Observed, Participant};

use crate::checks::findings::Findings;
use crate::checks::protocol::observations::series::{Series, Violation};
use crate::verdict::anomaly::AnomalyKind;

#[derive(Default)]
struct Member<'a> {
    /// Subscriptions of failed `JoinGroup` requests, which may reach the coordinator later.
    delayed: BTreeSet<&'a String>,
    /// Assignments sent, by generation. A new coordinator may reuse an unpersisted generation.
    assigned: BTreeSet<(i32, &'a String)>,
    /// The member's last rebalance with a successful `SyncGroup`.
    synced: Option<&'a Participant>,
}

impl<'a> Member<'a> {
    /// Applies this member's part of a rebalance, and describes the violation in it, if any.
    fn apply(&mut self, own: &'a Participant, all: &[Participant]) -> Option<String> {
        let Participant { member, subscription, .. } = own;
        let Some(generation) = own.generation else {
            self.delayed.insert(subscription);
            return None;
        };
        let same_generation = |other: &Participant| {
            other.generation == own.generation && other.coordinator == own.coordinator
        };
        let is_reused = self.synced.is_some_and(same_generation);
        self.assigned.extend(own.assigned.iter().map(|assigned| (generation, assigned)));
        if own.received.is_some() {
            self.synced = Some(own);
        }
        if is_reused {
            return Some(format!(
                "{member} changed its subscription, but the group stayed in generation {generation}"
            ));
        }
        // There is nothing more to check without an assignment. The client sends one only if all
        // members joined the same generation under one group leader.
        let assigned = own.assigned.as_ref()?;
        let mut forwarded = all.iter().filter_map(|leader| leader.subscriptions.get(member));
        if let Some(actual) =
            forwarded.find(|actual| *actual != subscription && !self.delayed.contains(actual))
        {
            return Some(format!(
                "{member} sent {subscription:?} in generation {generation}, but the leader \
                 received {actual:?}"
            ));
        }
        let received = own.received.as_ref()?;
        (!self.assigned.contains(&(generation, received))).then(|| {
            format!(
                "the leader sent {assigned:?} in generation {generation}, but {member} received \
                 {received:?}"
            )
        })
    }
}

pub(super) fn check(series: &Series<'_>, findings: &mut Findings) {
    let mut members: BTreeMap<&str, Member<'_>> = BTreeMap::new();
    for event in &series.events {
        let Observed::Rebalance(all) = event.value else { continue };
        for own in all {
            if let Some(text) = members.entry(&own.member).or_default().apply(own, all) {
                let violation =
                    Violation { anomaly: AnomalyKind::WrongAssignment, index: event.index, text };
                series.fail(violation, findings);
            } else if own.received.is_some() {
                series.pass(findings);
            } else {
                series.skip("no rebalance completed during the workload", findings);
            }
        }
    }
}
