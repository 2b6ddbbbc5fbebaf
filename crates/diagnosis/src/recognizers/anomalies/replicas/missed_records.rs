//! Recognizes a replica that was away until compaction had removed a tombstone or a marker.

use checkers::lanes::OutageLength;
use checkers::model::compaction::tombstone_retention_ms;
use history::{Stored, topic_of};

use crate::causes::Cause;
use crate::finding::{Conclusion, duration};
use crate::recognizers::anomalies::patterns::{Symptom, inferred};

impl Symptom<'_> {
    /// Matches if a replica of a lane's compacted topic may have been out of sync for
    /// `delete.retention.ms` since the write.
    pub(crate) fn missed_in_lane(&self) -> Option<Conclusion> {
        let lane = self.lane()?;
        let text = "a replica was out of sync, and missed a tombstone or a marker that the others \
                    compacted away after delete.retention.ms";
        (lane.replicas.outage == Some(OutageLength::OutlastsTombstones))
            .then(|| inferred(Cause::CleanerOvertookReplica, text))
    }

    /// Matches if the wrongly served record is on the disk of a replica, and not on all. That replica
    /// has stopped replicating after it for `delete.retention.ms`, during a fault, and lacks the
    /// offset at which it stopped.
    pub(crate) fn missed_while_away(&self) -> Option<Conclusion> {
        let (history, key) = (self.history, self.example.key.as_deref()?);
        let retention_ms = tombstone_retention_ms(history, topic_of(key))?;
        let (partition, offset) = (history.probed.find(key)?, *self.example.offsets.first()?);
        let holders = |offset: i64| {
            let covers = move |it: &&Stored| {
                it.key == partition
                    && it.batches.iter().any(|it| it.first <= offset && offset <= it.last)
            };
            history.stored.iter().filter(covers).flat_map(|it| it.nodes.iter().copied())
        };
        let replicas = history.disks.iter().filter(|it| it.key == partition).count();
        if holders(offset).count() >= replicas {
            return None;
        }
        let probes = self.probes()?;
        holders(offset).find_map(|node| {
            let name = history.probed.get(node);
            let own: Vec<_> = probes.iter().filter(|it| it.node == node).collect();
            own.array_windows().find_map(|[before, after]| {
                let end = before.state.log_end;
                // A revived value also states the offset of its tombstone.
                let has_stopped_between =
                    offset < end && self.example.offsets.get(1).is_none_or(|missed| end <= *missed);
                if !has_stopped_between || after.state.log_end <= end || holders(end).any(|it| it == node) {
                    return None;
                }
                let since = own.iter().find(|it| it.state.log_end == end)?;
                let fault = self.faults.iter().find(|it| {
                    it.affects(Some(name)) && it.overlaps(since.asked_ns, after.answered_ns)
                })?;
                let away_ms = after.answered_ns.saturating_sub(fault.requested.time_ns) / 1_000_000;
                let text = format!(
                    "{name} stayed at offset {end} for up to {}, longer than \
                     delete.retention.ms={retention_ms}, and so missed a tombstone or a marker that \
                     the other replicas had compacted away",
                    duration(away_ms)
                );
                (away_ms >= retention_ms).then(|| {
                    let conclusion = inferred(Cause::CleanerOvertookReplica, &text).blaming(name);
                    conclusion.citing([fault.requested.index, after.index])
                })
            })
        })
    }
}
