//! Recognizes a retry that was acknowledged with the offsets of its truncated first attempt.
//!
//! The record then looks like one that a deposed leader acknowledged too early. But such a response
//! is sent before its broker truncates, and this one arrives after the broker has been elected again.

use history::NodeEvent;
use history::fault::{Link, MessageRule};

use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::finding::{Basis, Conclusion};

pub(super) fn acknowledged_after_truncation(case: &Case) -> Option<Conclusion> {
    let Case { history, loss, .. } = case;
    let dropped = case.dropped().filter(|_| loss.anomaly == "lost-write" && loss.count > 0)?;
    let period = dropped.by.not_before_ns.max(loss.first_sent_ns)..loss.first_acked_ns;
    let mut earlier = dropped.timeline.messages.iter().filter(|it| period.contains(&it.time_ns));
    let election = earlier.rfind(|it| it.value.event == NodeEvent::Election)?;
    let node = &election.value.node;
    let truncation = earlier.rfind(|it| {
        it.value.event == NodeEvent::Truncation
            && it.value.node == *node
            && it.value.offset.is_some_and(|to| to <= dropped.offset)
    })?;
    let may_be_late = history.faults().possible().any(|it| {
        let is_of_clients = it.targets.links.iter().flatten().any(Link::involves_clients)
            || it.targets.rule.iter().any(MessageRule::involves_clients);
        is_of_clients && it.overlaps(period.start, period.end)
    });
    if may_be_late || !history.producers.iter().any(|it| it.value.idempotent) {
        return None;
    }
    let text = format!(
        "{node} truncated {} and was elected, and only then was the write acknowledged. It appears to \
         have taken the retry for a duplicate of the truncated batch.",
        case.records()
    );
    let conclusion = Conclusion::new(Cause::ProducerStateNotTruncated, Basis::Inferred, text);
    Some(conclusion.blaming(node).citing([truncation.index, election.index]))
}
