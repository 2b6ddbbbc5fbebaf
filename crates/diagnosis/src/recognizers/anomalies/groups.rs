//! Recognizes the defects of consumer groups and share groups.

use checkers::lanes::{Detail, Rule};
use checkers::model::permissions::SETTLE_NS;
use history::NodeEvent;

use super::patterns::{Symptom, inferred};
use crate::causes::Cause;
use crate::finding::Conclusion;

pub(super) fn endless_rebalance() -> Conclusion {
    let text = "the group's members requested two assignors equally often, so each heartbeat \
                changed the preferred one";
    inferred(Cause::GroupEndlessRebalance, text)
}

impl Symptom<'_> {
    /// Matches a group that used both protocols. Of two owners, one must be a classic member.
    pub(super) fn rebalance_dropped_in_migration(&self) -> Option<Conclusion> {
        let lane = self.lane()?;
        let is_mixed = lane.members.used_classic_protocol && lane.members.used_consumer_protocol;
        let is_affected = lane.rule != Rule::TwoOwners || lane.detail == Some(Detail::ClassicOwner);
        let text = "the conversion between a classic group and a consumer group dropped a \
                    rebalance in progress";
        (is_mixed && is_affected && !lane.members.has_failed_first_join)
            .then(|| inferred(Cause::GroupRebalanceDroppedInMigration, text))
    }

    pub(super) fn upgrade_after_topic_shrank(&self) -> Option<Conclusion> {
        let lane = self.lane()?;
        let text = "the conversion of a classic group kept partitions that its recreated topic \
                    does not have";
        (lane.changes.has_shrunk && lane.members.used_classic_protocol)
            .then(|| inferred(Cause::GroupUpgradeAfterTopicShrank, text))
    }

    pub(super) fn upgrade_of_forming_group(&self) -> Option<Conclusion> {
        let text = "the conversion of a classic group failed before its first generation";
        let has_failed = self.lane()?.members.has_failed_first_join;
        has_failed.then(|| inferred(Cause::GroupUpgradeWhileForming, text))
    }

    pub(super) fn share_start_by_duration(&self) -> Option<Conclusion> {
        let lane = self.lane()?;
        let text = "the share partition did not wait for the timestamp lookup of a tiered topic";
        (lane.configs.is_tiered && lane.share.starts_by_duration)
            .then(|| inferred(Cause::ShareTieredLookupNotAwaited, text))
    }

    /// Matches only if a share coordinator has just rejected an initialization. Kafka's message
    /// names no group.
    pub(super) fn share_fenced_by_deleted_state(&self) -> Option<Conclusion> {
        let lane = self.lane().filter(|it| it.share.was_deleted)?;
        let recent = lane.time_ns.saturating_sub(SETTLE_NS)..=lane.time_ns;
        let rejection = self.history.node_logs.iter().rfind(|it| {
            it.value.event == NodeEvent::FencedShareState && recent.contains(&it.time_ns)
        })?;
        let text = "the state of a deleted share group fenced the next group with that name";
        Some(inferred(Cause::ShareFencedByDeletedState, text).citing([rejection.index]))
    }

    pub(super) fn share_start_in_aborted_batch(&self) -> Option<Conclusion> {
        let text = "ShareFetch failed after it had acquired records, because the start offset was \
                    inside an aborted batch";
        let has_failed = self.lane()?.share.follows_filter_error;
        has_failed.then(|| inferred(Cause::ShareStartInAbortedBatch, text))
    }

    pub(super) fn share_start_compacted(&self) -> Option<Conclusion> {
        let text = "a new leader waits for the acquisition of records that the cleaner has removed";
        (self.lane()?.replicas.may_have_failed_over && self.is_compacted())
            .then(|| inferred(Cause::ShareStartOffsetCompacted, text))
    }
}
