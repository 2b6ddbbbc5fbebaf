//! Recognizes a replica that restarts with the high watermark of a deleted topic.
//!
//! Kafka's checkpoint names a partition without its topic ID, and keeps a deleted topic's entry until
//! it is next written. The history must show all of this:
//!
//! - The replica crashed, and returned with uncommitted records below its high watermark. Either a sample
//!   before the crash shows them as uncommitted, or a later one of the leader does.
//! - It logged that high watermark when it began to follow, and so did not get it from a leader.
//! - A log of an earlier topic with the same name had reached that offset.
//! - The symptom cites that replica, while it still had that high watermark.

use checkers::model::replicas::MAX_LOG_DELAY_NS;
use history::{Effect, NodeEvent, Probe};

use crate::causes::Cause;
use crate::evidence::faults::Fault;
use crate::evidence::probes::recreated_name;
use crate::finding::Conclusion;
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

impl Symptom<'_> {
    pub(crate) fn inherited_high_watermark(&self) -> Option<Conclusion> {
        let key = self.example.key.as_deref()?;
        let partition = recreated_name(self.history, key).unwrap_or_else(|| key.to_owned());
        let name = self.history.probed.find(&partition)?;
        let probes: Vec<_> = self.history.probes.iter().filter(|it| it.key == name).collect();
        let mut crashes = self.faults.iter().filter(|it| it.has_any(&[Effect::Crash]));
        let evidence = crashes.find_map(|crash| {
            crash.nodes().iter().find_map(|node| self.inheritance(&partition, &probes, crash, node))
        })?;
        let text = "the replica restarted with the high watermark of a deleted topic with the same \
                    name, and so exposed uncommitted records";
        Some(inferred(Cause::TopicInheritedHighWatermark, text).citing(evidence))
    }

    /// Returns the samples of the deleted topic and of its successor, and the message with the high
    /// watermark after `crash`.
    fn inheritance(
        &self,
        partition: &str,
        probes: &[&Probe],
        crash: &Fault,
        node: &str,
    ) -> Option<[u64; 3]> {
        let (id, crashed) = (self.history.probed.find(node)?, crash.injected());
        let (earlier, later) =
            probes.split_at(probes.partition_point(|it| it.index < crashed.index));
        let mut own = later.iter().filter(|it| it.node == id && it.asked_ns > crashed.time_ns);
        let after = own.clone().next()?;
        let (inherited, is_new) =
            (after.state.high_watermark, |it: &Probe| it.topic_id == after.topic_id);
        let deleted = earlier.iter().find(|it| !is_new(it) && it.state.log_end >= inherited)?;

        let of_topic = earlier.iter().filter(|it| is_new(it));
        let committed = of_topic.clone().map(|it| it.state.high_watermark).max().unwrap_or(0);
        let before = of_topic.clone().rfind(|it| it.node == id);
        let of_leader =
            later.iter().filter(|it| is_new(it) && it.leads && it.asked_ns > crashed.time_ns);
        let uncommitted = before
            .filter(|it| committed < it.state.log_end)
            .or_else(|| of_leader.clone().find(|it| it.state.high_watermark < inherited))?;

        let repaired = own.clone().find(|it| it.state.high_watermark != inherited);
        let until_ns = repaired.map_or(u64::MAX, |it| it.answered_ns);
        let period = crash.end().time_ns..=until_ns.saturating_add(MAX_LOG_DELAY_NS);
        let mut logged = self.history.node_logs.iter().filter(|it| {
            it.value.node == node
                && it.value.partition.as_deref() == Some(partition)
                && period.contains(&it.time_ns)
        });
        let following = logged.find(|it| it.value.event == NodeEvent::Following)?;
        let is_cited = |index| self.example.ops.contains(&index);
        let is_symptom = own.any(|it| it.answered_ns < until_ns && is_cited(it.index))
            || logged.any(|it| is_cited(it.index));
        let is_inherited = committed < inherited && following.value.offset == Some(inherited);
        (is_inherited && is_symptom).then_some([deleted.index, uncommitted.index, following.index])
    }
}
