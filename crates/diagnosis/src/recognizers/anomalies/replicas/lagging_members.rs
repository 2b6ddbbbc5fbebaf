//! Recognizes the defects of `delayed_metadata.rs` when the member that lacks records is not elected,
//! so that nothing is lost.

use checkers::model::decisions::Decisions;
use checkers::model::decisions::partition::Membership;
use checkers::model::decisions::state::State;
use history::fault::{MessageAction, MessageRule};

use crate::causes::Cause;
use crate::evidence::faults::{DELIVERY_NS, Fault};
use crate::finding::Conclusion;
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

impl Symptom<'_> {
    pub(crate) fn member_after_unseen_min_isr(&self) -> Option<Conclusion> {
        let fault =
            self.interception(MessageRule::holds_metadata, |fault, membership, states| {
                let joined = membership.joined;
                let before = states.iter().rfind(|it| it.at.index < fault.requested.index);
                // By the minimum that the leader knew, this ISR could commit.
                let committing = before.map_or(usize::MAX, |it| it.configs.lowest_min_isr)
                    ..joined.configs.lowest_min_isr;
                !membership.is_in_isr
                    && fault.overlaps(joined.at.earliest_ns, joined.at.latest_ns)
                    && committing.contains(&joined.value.isr.len())
            })?;
        let text = "min.insync.replicas rose while the leader's metadata was delayed, so it committed \
                    records without a member of the ELR";
        Some(inferred(Cause::ElrRaisedMinIsrUnseen, text).citing([fault.injected().index]))
    }

    pub(crate) fn member_after_delayed_expansion(&self) -> Option<Conclusion> {
        let detaches =
            |it: &MessageRule| it.api == "AlterPartition" && it.action == MessageAction::Detach;
        let fault = self.interception(detaches, |fault, membership, states| {
            let (joined, released) =
                (membership.joined.at, fault.heal_requested.unwrap_or_else(|| fault.end()));
            // After any other change, the controller must have rejected the request's partition epoch.
            let previous = states.iter().rfind(|it| it.at.index < joined.index);
            membership.is_in_isr
                && previous.is_some_and(|it| it.at.earliest_ns < fault.injected().time_ns)
                && released.index < joined.index
                && joined.earliest_ns <= fault.end().time_ns.saturating_add(DELIVERY_NS)
        })?;
        let text =
            "an AlterPartition request arrived after its retry, and added the replica to the ISR";
        Some(inferred(Cause::IsrDelayedExpansion, text).citing([fault.injected().index]))
    }

    /// Returns a fault that intercepted matching messages of the leader, and `explains` the latest
    /// membership of the probed replica.
    fn interception(
        &self,
        matches: impl Fn(&MessageRule) -> bool,
        explains: impl Fn(&Fault, &Membership<'_>, &[State<'_>]) -> bool,
    ) -> Option<&Fault> {
        let Self { history, faults, example } = self;
        let rules = faults.iter().filter_map(|it| Some((*it, it.targets.rule.as_ref()?)));
        let mut rules = rules.filter(|(_, rule)| matches(rule)).peekable();
        // Other kinds of `isr-invalid` name no offsets.
        rules.peek().and(example.offsets.first())?;
        let position =
            history.probes.binary_search_by_key(example.ops.last()?, |it| it.index).ok()?;
        let (probe, decisions) = (&history.probes[position], Decisions::new(history));
        let record =
            decisions.of(history.probed.get(probe.key), history.probed.get(probe.topic_id))?;
        let memberships = record.memberships(probe.id);
        let membership = memberships.iter().rfind(|it| it.joined.at.latest_ns <= probe.asked_ns)?;
        let leader = history.brokers.name(membership.joined.value.leader?);
        let found = rules.find(|(fault, rule)| {
            rule.nodes().any(|node| node == leader) && explains(fault, membership, &record.states)
        });
        found.map(|(fault, _)| fault)
    }
}
