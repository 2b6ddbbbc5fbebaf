//! Recognizes the defects of tiered storage.

use checkers::lanes::{Detail, Rule};

use crate::causes::Cause;
use crate::finding::Conclusion;
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

impl Symptom<'_> {
    /// Matches only a record that was only in the remote store, if a replica was added, moved or
    /// out of sync since its write.
    pub(crate) fn deleted_producer_snapshot(&self) -> Option<Conclusion> {
        let lane = self.lane()?;
        let is_rebuilt = lane.replicas.has_moved || lane.replicas.outage.is_some();
        let text = "a new replica deleted the producer snapshot that it had restored from the \
                    remote store";
        (is_rebuilt && lane.record.is_remote)
            .then(|| inferred(Cause::TieredProducerSnapshotDeleted, text))
    }

    /// Matches a failed wait, or the deletion of a record from before the change. Only a segment
    /// that was uploaded before it is not uploaded again.
    pub(crate) fn remote_storage_enabled_again(&self) -> Option<Conclusion> {
        let lane = self.lane()?;
        let enabled = lane.changes.tiered_again_index?;
        let is_deleted = lane.detail == Some(Detail::Lost { is_deleted: true });
        let is_affected = matches!(lane.rule, Rule::ShareStuck | Rule::Unreadable)
            || (is_deleted && lane.earlier < Some(enabled));
        let text = "after remote storage was enabled again, segments that had been deleted from \
                    the remote store still counted as uploaded";
        is_affected.then(|| inferred(Cause::TieredEnabledAgain, text).citing([enabled]))
    }

    pub(crate) fn remote_max_timestamp(&self) -> Option<Conclusion> {
        let text = "ListOffsets searched only the local segments for the largest timestamp";
        self.lane()?.record.is_remote.then(|| inferred(Cause::TieredMaxTimestampIgnored, text))
    }
}
