//! Recognizes why a transaction has a wrong marker, or none.

use std::ops::RangeInclusive;

use checkers::lanes::{LateRequest, Rule};
use history::fault::MessageRule;
use history::lane::DelayedApi;
use history::{History, NodeEvent, NodeLogValue};
use history::{OFFSETS_TOPIC, skipped_transactional_id, topic_of};

use crate::causes::Cause;
use crate::evidence::faults::Fault;
use crate::finding::{Basis, Conclusion};
use crate::recognizers::anomalies::patterns::{Symptom, inferred, logged};

/// Attributes a wrong or missing marker to KAFKA-20734. That needs a coordinator that skipped a
/// marker during `period`, in which the transaction can have ended. `is_own` says whether a message
/// can concern that transaction.
pub(crate) fn skipped_marker(
    history: &History,
    period: RangeInclusive<u64>,
    is_own: impl Fn(&NodeLogValue) -> bool,
) -> Option<Conclusion> {
    let skip = logged(history, NodeEvent::SkippedMarker, period).find(|it| is_own(&it.value))?;
    let text = format!(
        "The coordinator on {} skipped a marker while the partition had no leader, so this \
         transaction stayed open there.",
        skip.value.node
    );
    Some(
        Conclusion::new(Cause::TransactionSkippedMarker, Basis::Inferred, text)
            .citing([skip.index]),
    )
}

/// Returns the conclusion for KAFKA-17754.
pub(crate) fn ended_by_delayed_request() -> Conclusion {
    let text = "a delayed EndTxn request of an earlier transaction ended this one, because both \
                have the same producer epoch (transaction version 1)";
    inferred(Cause::TransactionDelayedEndTxn, text)
}

/// Returns false if Kafka's message about a skipped marker names the transactional ID of another
/// lane.
fn may_name(skip: &NodeLogValue, lane: &str) -> bool {
    skipped_transactional_id(skip).is_none_or(|id| {
        let suffix = id.strip_prefix("lane-").and_then(|it| it.strip_prefix(lane));
        suffix.is_some_and(|it| !it.starts_with(|c: char| c == '-' || c.is_ascii_alphanumeric()))
    })
}

impl Symptom<'_> {
    /// Matches only a marker of the partition that holds the record. Any partition of the offsets
    /// topic can hold an offset.
    pub(crate) fn marker_skipped_in_lane(&self) -> Option<Conclusion> {
        use Rule::{LostTxnOffset, StuckCoordinator, UncommittedOffset};
        let lane = self.lane()?;
        let (topic, partition) = match lane.rule {
            // Without its marker, an offset stays pending, and a stable OffsetFetch keeps failing.
            UncommittedOffset | LostTxnOffset | StuckCoordinator => (OFFSETS_TOPIC, None),
            _ => (lane.site.topic.as_str(), lane.site.partition.as_deref()),
        };
        let is_its =
            |name: &str| topic_of(name) == topic && partition.is_none_or(|own| own == name);
        skipped_marker(self.history, lane.transaction.marker_period.clone(), |skip| {
            skip.partition.as_deref().is_some_and(is_its) && may_name(skip, &lane.lane)
        })
    }

    /// A lane delays its own requests, so it knows which of them can have reached the transaction.
    pub(crate) fn end_txn_delayed_by_lane(&self) -> Option<Conclusion> {
        let end_txn = LateRequest { api: DelayedApi::EndTxn, version: Some(1) };
        (self.lane()?.transaction.late_request == Some(end_txn)).then(ended_by_delayed_request)
    }

    /// Matches only if a broker did not reject a late batch while its metadata was held back.
    pub(crate) fn deposed_coordinator(&self) -> Option<Conclusion> {
        let mut batches = self.lane()?.transaction.late_batches_v1.iter();
        let fault = batches.find_map(|&(broker, sent_ns)| {
            self.held_metadata(sent_ns, |node| self.history.brokers.id(node) == Some(broker))
        })?;
        let text = "a broker with outdated metadata verified a delayed write as the former \
                    coordinator of its transaction";
        Some(inferred(Cause::TransactionDeposedCoordinator, text).citing([fault.requested.index]))
    }

    /// Matches only if the topic replaced another one while some broker's metadata was held back.
    pub(crate) fn marker_for_deleted_topic(&self) -> Option<Conclusion> {
        let fault = self.held_metadata(self.lane()?.changes.recreated_ns?, |_| true)?;
        let text = "a broker with outdated metadata sent the marker to the deleted topic with the \
                    same name";
        Some(
            inferred(Cause::TransactionMarkerForDeletedTopic, text).citing([fault.requested.index]),
        )
    }

    /// Returns a fault that held the metadata log's messages at `time_ns`, on a link of a node that
    /// `is_wanted`.
    fn held_metadata(&self, time_ns: u64, is_wanted: impl Fn(&str) -> bool) -> Option<&Fault> {
        self.history.faults().possible().find(|fault| {
            let rules = fault.targets.rule.iter().filter(|it| it.holds_metadata());
            fault.overlaps(time_ns, time_ns) && rules.flat_map(MessageRule::nodes).any(&is_wanted)
        })
    }
}
