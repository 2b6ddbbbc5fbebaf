//! Determines the causes of the records that lanes have lost.
//!
//! If the probes show the election or the deletion, the rules of all other losses apply. If they show
//! that no election dropped the records, the way in which the lane missed them decides.

use history::{History, Probe};

use super::causes::Cause;
use super::failover::Failover;
use super::finding::{Conclusion, offset_range};
use super::losses::{Loss, MAX_GAP_NS};
use super::patterns::inferred;
use super::probes::failover;
use crate::lanes::{Fate, LostRecord, Site};

/// Records of a lane that disappeared together.
pub(super) struct LaneLoss<'a> {
    pub(super) loss: Loss<'a>,
    pub(super) fate: Fate,
    pub(super) probes: Vec<&'a Probe>,
}

impl LaneLoss<'_> {
    /// Returns the election that dropped the records. One that precedes their first attempt has only
    /// dropped an older record at that offset.
    pub(super) fn election(&self, history: &History) -> Option<Failover> {
        let found = failover(history, &self.probes, &self.loss)?;
        found.seen_ns.is_none_or(|ns| self.loss.first_sent_ns <= ns).then_some(found)
    }
}

/// One lost record, with its anomaly and the events that show the loss.
pub(super) type Missed<'a> = (&'static str, &'a Site, &'a [u64]);

#[derive(Clone, Copy)]
struct Located<'a> {
    partition: &'a str,
    topic_id: &'a str,
    anomaly: &'static str,
    record: LostRecord,
    offset: i64,
    events: &'a [u64],
}

impl<'a> Located<'a> {
    fn new(&(anomaly, site, events): &Missed<'a>) -> Option<Self> {
        let (partition, topic_id) = (site.partition.as_deref()?, site.topic_id.as_str());
        Some(Self {
            partition,
            topic_id,
            anomaly,
            record: site.lost?,
            offset: site.offset?,
            events,
        })
    }

    const fn log(&self) -> (&'a str, &'a str, &'static str) {
        (self.partition, self.topic_id, self.anomaly)
    }

    fn is_followed_by(&self, next: &Self) -> bool {
        let gap_ns = next.record.committed_ns.saturating_sub(self.record.committed_ns);
        (self.log(), self.record.fate) == (next.log(), next.record.fate)
            && self.offset < next.offset
            && (self.offset + 1 == next.offset || gap_ns <= MAX_GAP_NS)
    }
}

/// Groups the records of the partitions that were probed.
pub(super) fn lane_losses<'a>(history: &'a History, missed: &[Missed<'a>]) -> Vec<LaneLoss<'a>> {
    let mut located: Vec<_> = missed.iter().filter_map(Located::new).collect();
    located.sort_by_key(|it| (it.log(), it.record.committed_ns, it.offset));
    let groups = located.chunk_by(Located::is_followed_by).map(|group| {
        let (first, last) = (group[0], group[group.len() - 1]);
        let loss = Loss {
            anomaly: first.anomaly,
            partition: first.partition,
            count: group.len() as u64,
            offsets: Some((first.offset, last.offset)),
            first_sent: first.record.sent.0,
            first_sent_ns: first.record.sent.1,
            first_acked_ns: first.record.committed_ns,
            last_acked_ns: last.record.committed_ns,
            has_acks_all: true,
            events: first.events.to_vec(),
            ..Loss::default()
        };
        let ids = (history.probed.find(first.partition), history.probed.find(first.topic_id));
        let probes = history.probes.iter().filter(|it| (Some(it.key), Some(it.topic_id)) == ids);
        LaneLoss { loss, fate: first.record.fate, probes: probes.collect() }
    });
    groups.filter(|it| !it.probes.is_empty()).collect()
}

/// Explains a loss that no election and no deletion accounts for. The cleaner is not to blame if
/// `has_other_holes`, in logs without compaction.
pub(super) fn without_election(it: &LaneLoss<'_>, has_other_holes: bool) -> Option<Conclusion> {
    let records = offset_range(it.loss.offsets?);
    let (cause, text) = match it.fate {
        Fate::Retried => (
            Cause::ProducerRetryMisplaced,
            format!("the leader acknowledged a retry at {records} instead of its first offset"),
        ),
        Fate::Skipped { is_compacted: true } if !has_other_holes => (
            Cause::CleanerRemovedLiveRecord,
            format!("the cleaner removed {records} without a later record of the same key"),
        ),
        Fate::Skipped { .. } => {
            (Cause::LogRecordSkipped, format!("the log has a hole at {records}, or Fetch skips it"))
        }
        Fate::Missing | Fate::Deleted => return None,
    };
    Some(inferred(cause, &text).citing(it.loss.events.iter().copied()))
}
