//! Explains why a member of the ISR or the ELR lacked an exposed record.
//!
//! The record was committed at an unknown moment between two bounds, so several of the controller's
//! states can apply. A rule is named only if it was broken whichever of them was current.

use checkers::model::decisions::state::State;
use checkers::model::replicas::MAX_LOG_DELAY_NS;
use history::fault::{MessageAction, MessageSide};
use history::{NodeEvent, Probe};

use super::exposure::{Exposed, Exposure, blame_controller};
use crate::causes::Cause;
use crate::evidence::faults::{DELIVERY_NS, has_restarted};
use crate::finding::{Basis, Conclusion, node_list};

/// The observation that a replica lacked the record.
#[derive(Clone, Copy)]
pub(super) struct Lack {
    pub(super) from_ns: u64,
    pub(super) to_ns: u64,
    /// The last leader epoch that the replica can have followed until then.
    pub(super) followed: i32,
    pub(super) index: Option<u64>,
}

impl Lack {
    pub(super) const fn in_probe(probe: &Probe) -> Self {
        Self {
            from_ns: probe.asked_ns,
            to_ns: probe.answered_ns,
            followed: probe.state.leader_epoch - probe.leads as i32,
            index: Some(probe.index),
        }
    }
}

pub(super) struct Member<'t> {
    pub(super) exposure: &'t Exposure<'t>,
    pub(super) node: &'t str,
    pub(super) id: i32,
    pub(super) lack: Lack,
}

impl Member<'_> {
    /// Returns `None` if the controller's record does not show it as a member since the commit.
    pub(super) fn explain(&self) -> Option<Conclusion> {
        let rule = self.broken_rule()?;
        Some(self.forgotten_by_leader().unwrap_or(rule))
    }

    fn broken_rule(&self) -> Option<Conclusion> {
        let exposure = self.exposure;
        let committed_ns =
            exposure.confirmation().map_or(u64::MAX, |it| it.time_ns).min(exposure.time_ns);
        let states = exposure.states_until(committed_ns)?;
        let has_stale_elr =
            |it: &&State<'_>| it.value.elr.contains(&self.id) && !is_below_min_isr(it);
        let is_member = |it: &State<'_>| it.value.has_member(self.id);
        let last = states.last()?;
        let entry = self.last_entry(states.first()?);
        if !states.iter().all(is_member) {
            let joined = entry?;
            let is_later = last.at.index < joined.at.index;
            return Some(
                self.joined(joined, last)
                    .filter(|_| is_later)
                    .unwrap_or_else(|| self.lacked(joined)),
            );
        }
        if let Some(state) = states.iter().find(has_stale_elr) {
            return Some(self.stayed_in_elr(state));
        }
        let state = states.iter().rfind(|it| it.value.leader.is_some())?;
        let rejoined = || self.joined(entry.filter(|it| last.at.index < it.at.index)?, last);
        Some(
            self.skipped(states, state, committed_ns)
                .or_else(rejoined)
                .unwrap_or_else(|| self.lacked(state)),
        )
    }

    /// Returns the last state after `first` that made it a member or moved it into the ISR, other
    /// than by electing it.
    fn last_entry(&self, first: &State<'_>) -> Option<&State<'_>> {
        let Exposure { timeline, epochs, .. } = self.exposure;
        let role = |it: &State<'_>| (it.value.has_member(self.id), it.value.isr.contains(&self.id));
        let entries = timeline.decided?.transitions().filter(|(before, after)| {
            first.at.index < after.at.index
                && after.at.earliest_ns < self.lack.to_ns
                && after.value.leader_epoch < epochs.end
                && after.value.leader != Some(self.id)
                && role(before) < role(after)
        });
        entries.last().map(|(_, after)| after)
    }

    /// Names only what the rules below have in common.
    fn lacked(&self, state: &State<'_>) -> Conclusion {
        let (node, Exposure { records, kind, .. }) = (self.node, self.exposure);
        let them = records.pronoun();
        let set = if state.value.isr.contains(&self.id) { "ISR" } else { "ELR" };
        let text = format!(
            "{node} was in the {set}, but lacked {records}, which had been {}. The evidence does not \
             show whether {node} joined without {them}, was not waited for, or dropped {them}.",
            kind.verb()
        );
        Conclusion::new(Cause::IsrMemberLackedRecords, Basis::Observed, text)
            .citing([state.at.index])
            .citing(self.lack.index)
    }

    /// Matches if it entered the ISR or the ELR in `joined`, after the record was committed in
    /// `before`.
    fn joined(&self, joined: &State<'_>, before: &State<'_>) -> Option<Conclusion> {
        let (node, exposure @ Exposure { timeline, records, .. }) = (self.node, self.exposure);
        if !joined.value.isr.contains(&self.id) {
            return Some(self.stayed_in_elr(joined));
        }
        // Otherwise the record may have been exposed early, and not have been committed at the
        // join.
        let is_confirmed =
            exposure.confirmation().is_some_and(|it| it.time_ns <= joined.at.earliest_ns);
        let is_replicated = || before.value.isr.iter().all(|id| self.was_held_by(*id, joined));
        if !is_confirmed && (is_below_min_isr(before) || !is_replicated()) {
            return None;
        }
        let lack = self.lacked_since(joined.at.earliest_ns, joined.value.leader_epoch)?;
        let leader = timeline.history.brokers.name(joined.value.leader?);
        let text = format!(
            "Leader {leader} had {node} added to the ISR although {node} lacked {records}, which had \
             already been committed."
        );
        let conclusion = Conclusion::new(Cause::IsrJoinedWithoutRecords, Basis::Observed, "");
        let conclusion = match self.outdated_request(&leader, joined) {
            Some(fault) => {
                let predicate = format!(
                    "added {node} to the ISR without {records}, right after a delayed AlterPartition \
                     request of {leader} arrived. The partition epoch had changed meanwhile"
                );
                let inferred = Conclusion { basis: Basis::Inferred, ..conclusion }.citing([fault]);
                blame_controller(timeline, joined.at.index, inferred, &predicate)
            }
            None => conclusion.adding(&text).blaming(&leader).citing([joined.at.index]),
        };
        Some(conclusion.citing(lack.index))
    }

    /// Returns the release of a request that `leader` had sent before the state that precedes
    /// `joined`, if `joined` follows at once. The controller must reject such a request.
    fn outdated_request(&self, leader: &str, joined: &State<'_>) -> Option<u64> {
        let timeline = self.exposure.timeline;
        let previous = timeline.decided?.states.iter().rfind(|it| it.at.index < joined.at.index)?;
        timeline.history.faults().possible().find_map(|fault| {
            let (rule, released) = (fault.targets.rule.as_ref()?, fault.heal_requested?);
            let is_delayed = rule.api == "AlterPartition"
                && rule.side == MessageSide::Requests
                && matches!(rule.action, MessageAction::Hold | MessageAction::Detach)
                && rule.from.iter().any(|it| it.node() == Some(leader));
            (is_delayed
                && (fault.requested.time_ns..released.time_ns).contains(&previous.at.earliest_ns)
                && released.time_ns <= joined.at.latest_ns
                && joined.at.earliest_ns <= fault.end().time_ns.saturating_add(DELIVERY_NS))
            .then_some(released.index)
        })
    }

    /// Returns true if broker `id` is known to have had the record before `state`.
    fn was_held_by(&self, id: i32, state: &State<'_>) -> bool {
        let Exposure { timeline, offset, epochs, .. } = self.exposure;
        let node = timeline.history.brokers.name(id);
        let mut terms = timeline.terms.iter().filter(|it| epochs.contains(&it.epoch));
        terms.any(|it| it.leader.as_ref() == Some(&node) && it.epoch <= state.value.leader_epoch)
            || timeline.probes_of(&node).any(|it| {
                it.answered_ns <= state.at.earliest_ns
                    && timeline.epoch_at(it, *offset) == Some(epochs.start)
            })
    }

    fn stayed_in_elr(&self, state: &State<'_>) -> Conclusion {
        let (node, Exposure { timeline, records, .. }) = (self.node, self.exposure);
        let predicate = format!(
            "had {node} in the ELR beside the ISR {} with min.insync.replicas={}, so {node} stayed \
             eligible without {records}",
            node_list(&state.value.isr),
            state.configs.highest_min_isr
        );
        let conclusion = Conclusion::new(Cause::ElrMemberLackedRecords, Basis::Observed, "");
        blame_controller(timeline, state.at.index, conclusion, &predicate).citing(self.lack.index)
    }

    /// Returns the request to shrink the ISR that `leader` has logged since `state`, and by `time_ns`.
    fn pending_shrink(&self, leader: &str, state: &State<'_>, time_ns: u64) -> Option<u64> {
        // An earlier one can be the request that has led to `state`.
        let period = state.at.latest_ns.saturating_add(MAX_LOG_DELAY_NS)..=time_ns;
        let request = self.exposure.timeline.history.node_logs.iter().find(|it| {
            it.value.event == NodeEvent::IsrShrink
                && period.contains(&it.time_ns)
                && it.value.node == leader
                && it.value.partition.as_ref() == Some(&state.value.key)
        });
        request.map(|it| it.index)
    }

    /// Matches if the leader of `last` exposed the record without it. It was a member in all
    /// `states`.
    fn skipped(
        &self,
        states: &[State<'_>],
        last: &State<'_>,
        committed_ns: u64,
    ) -> Option<Conclusion> {
        let (node, exposure @ Exposure { timeline, records, kind, .. }) =
            (self.node, self.exposure);
        let is_in_isr = |it: &State<'_>| it.value.isr.contains(&self.id);
        let lack = if states.iter().any(is_in_isr) {
            self.lacked_since(committed_ns, last.value.leader_epoch)?
        } else {
            self.lack
        };
        // Several leaders can have exposed the record. The first one had it before the others.
        let mut leaders = states.iter().filter_map(|it| it.value.leader);
        let first = leaders.next()?;
        let leader = leaders.all(|it| it == first).then(|| timeline.history.brokers.name(first));
        let subject = leader.as_ref().map_or("A leader".to_owned(), |it| format!("Leader {it}"));
        let confirmation = exposure
            .confirmation()
            .filter(|it| it.time_ns <= self.lack.from_ns || self.lack.index.is_none());
        let confirmed = confirmation.and_then(|it| exposure.states_until(it.time_ns));
        let throughout =
            |holds: &dyn Fn(&State<'_>) -> bool| confirmed.is_some_and(|it| it.iter().all(holds));
        let (isr, min_isr) = (node_list(&last.value.isr), last.configs.lowest_min_isr);
        let (them, set) = (records.pronoun(), if is_in_isr(last) { "ISR" } else { "ELR" });
        let pending = leader.as_deref().zip(confirmation).zip(confirmed.and_then(<[_]>::last));
        let pending = pending
            .and_then(|((leader, it), state)| self.pending_shrink(leader, state, it.time_ns))
            .filter(|_| throughout(&is_in_isr));
        let (cause, text) = if throughout(&is_in_isr) {
            let request = pending.map_or("", |_| ", and its request to shrink the ISR was pending");
            let text = format!(
                "advanced its high watermark past {records} while {node} was in the ISR {isr} \
                 without {them}{request}"
            );
            (Cause::LeaderHwPassedMember, text)
        } else if throughout(&is_below_min_isr) {
            let text = format!(
                "committed {records} while the ISR {isr} was smaller than \
                 min.insync.replicas={min_isr}, and {node} was in the ELR without {them}"
            );
            (Cause::LeaderCommittedBelowMinIsr, text)
        } else {
            let acks = if *kind == Exposed::Acknowledged { " with acks=all" } else { "" };
            let verb = kind.verb();
            let text =
                format!("{verb} {records}{acks} while {node} was in the {set} without {them}");
            (Cause::LeaderDidNotWait, text)
        };
        let conclusion = Conclusion::new(cause, Basis::Observed, format!("{subject} {text}."));
        let events = [Some(last.at.index), lack.index, confirmation.map(|it| it.index), pending];
        Some(Conclusion { node: leader, ..conclusion }.citing(events.into_iter().flatten()))
    }

    /// Returns an observation that shows that it already lacked the record at `time_ns`, in leader
    /// epoch `epoch`. A replica truncates only when it starts or follows a new epoch, and logs
    /// that.
    fn lacked_since(&self, time_ns: u64, epoch: i32) -> Option<Lack> {
        let Exposure { timeline, offset, since_ns, .. } = *self.exposure;
        let mut probes = timeline
            .probes_of(self.node)
            .filter(|it| it.asked_ns >= time_ns && it.asked_ns <= self.lack.from_ns);
        let lack = probes.find(|it| it.state.log_end <= offset).map_or(self.lack, Lack::in_probe);
        let has_restarted = timeline.history.faults().possible().any(|it| {
            has_restarted(it) && it.affects(Some(self.node)) && it.overlaps(time_ns, lack.to_ns)
        });
        let has_no_truncation = !timeline.messages.is_empty()
            && !timeline.messages.iter().any(|it| {
                (it.value.event, it.value.node.as_str()) == (NodeEvent::Truncation, self.node)
                    && it.value.offset.is_none_or(|it| it <= offset)
                    && (time_ns..lack.to_ns.saturating_add(MAX_LOG_DELAY_NS)).contains(&it.time_ns)
            });
        let was_down = timeline.downtime.exit_before(self.node, since_ns, time_ns).is_some();
        (was_down || (!has_restarted && (lack.followed <= epoch || has_no_truncation)))
            .then_some(lack)
    }
}

pub(super) fn is_below_min_isr(state: &State<'_>) -> bool {
    state.value.isr.len() < state.configs.highest_min_isr
}
