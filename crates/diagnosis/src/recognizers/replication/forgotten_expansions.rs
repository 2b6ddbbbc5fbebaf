//! Recognizes a leader that drops a pending ISR expansion when the record of its earlier shrink arrives.
//!
//! A probe through the Kafka protocol has the ISR of the broker's metadata, so the leader's probes show
//! when that record was still on its way. A leader that ignores every pending expansion has the same
//! anomalies, but needs no such lag.

use history::Probe;

use super::members::Member;
use crate::causes::Cause;
use crate::finding::{Basis, Conclusion};

impl Member<'_> {
    /// Matches if it caught up after its leader had removed it, before the leader's metadata showed that
    /// removal, and the record was exposed before that metadata showed its return.
    pub(super) fn forgotten_by_leader(&self) -> Option<Conclusion> {
        let (node, timeline) = (self.node, self.exposure.timeline);
        let states = &timeline.decided?.states;
        let [before, shrunk, joined] = states.array_windows().rfind(|[_, outside, inside]| {
            inside.at.earliest_ns < self.lack.to_ns
                && !outside.value.isr.contains(&self.id)
                && inside.value.isr.contains(&self.id)
        })?;
        let epoch = before.value.leader_epoch;
        // The controller itself removes an inactive broker, and the leader learns of that only once.
        let is_own_shrink = before.value.isr.contains(&self.id)
            && !shrunk.inactive.contains(&self.id)
            && joined.value.leader_epoch == epoch
            && self.exposure.epochs.contains(&epoch);
        let leader = timeline.history.brokers.name(before.value.leader.filter(|_| is_own_shrink)?);
        let is_later = |it: &&Probe| it.asked_ns >= shrunk.at.latest_ns;
        let is_listed = |it: &&Probe| it.state.isr.contains(&self.id);
        let views = timeline.probes_of(&leader).filter(is_later);
        let views: Vec<_> =
            views.filter(|it| !it.is_atomic() && it.state.leader_epoch == epoch).collect();
        let (stale, rest) = views.split_at(views.iter().position(|it| !is_listed(it))?);
        let (stale, applied) = (stale.last()?, rest.first()?);
        let caught_up = timeline.probes_of(node).filter(is_later).find(|it| {
            it.answered_ns <= applied.answered_ns && it.state.log_end >= stale.state.high_watermark
        })?;
        let until_ns = rest.iter().copied().find(is_listed).map_or(u64::MAX, |it| it.answered_ns);
        (stale.asked_ns <= self.exposure.time_ns && self.exposure.since_ns <= until_ns).then(|| {
            let text = format!(
                "{node} caught up before the metadata of leader {leader} showed that it had left the ISR. That \
                 record appears to have cancelled the pending expansion, so {leader} did not wait until {node} had {}.",
                self.exposure.records
            );
            let events = [shrunk.at.index, stale.index, caught_up.index, applied.index, joined.at.index];
            Conclusion::new(Cause::LeaderForgotExpansion, Basis::Inferred, text).blaming(&leader).citing(events)
        })
    }
}
