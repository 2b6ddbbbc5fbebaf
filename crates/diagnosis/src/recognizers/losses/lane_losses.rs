//! Determines the causes of the records that lanes have lost.
//!
//! If the probes show the election or the deletion, the rules of all other losses apply. If they
//! show that no election dropped the records, the way in which the lane missed them decides.

use checkers::lanes::{Fate, LostRecord, Site};
use history::Probe;

use crate::causes::Cause;
use crate::evidence::course::Course;
use crate::evidence::losses::{Loss, MAX_GAP_NS, split};
use crate::evidence::probes::unchanged_leader;
use crate::evidence::timeline::{Partitions, Timeline};
use crate::finding::{Conclusion, offset_range};
use crate::recognizers::anomalies::patterns::inferred;

/// Records of a lane that disappeared together.
pub(crate) struct LaneLoss<'a> {
    pub(crate) loss: Loss<'a>,
    pub(crate) fate: Fate,
    pub(crate) timeline: &'a Timeline<'a>,
    /// True if an election dropped the records.
    pub(crate) is_dropped: bool,
    uncommitted: Option<&'a Probe>,
}

impl<'a> LaneLoss<'a> {
    fn new(loss: Loss<'a>, fate: Fate, timeline: &'a Timeline<'a>) -> Self {
        let loss = Loss { is_replaced: fate == Fate::Missing, ..loss };
        // An election that precedes their first attempt has only dropped an older record there.
        let is_dropped = matches!(Course::of(timeline, &loss), Course::Dropped(it) if loss.first_sent_ns <= it.by.seen_ns);
        let uncommitted = uncommitted(&loss, fate, &timeline.log.probes);
        Self { loss, fate, timeline, is_dropped, uncommitted }
    }

    /// Returns true if a read skipped the records in a log without compaction, for no known reason.
    pub(crate) fn is_hole(&self) -> bool {
        self.fate == Fate::Skipped { is_compacted: false }
            && !self.is_dropped
            && self.uncommitted.is_none()
    }

    /// Returns true if a leader's log ended below an earlier high watermark, which no cleaner
    /// causes.
    fn has_cut_log(&self) -> bool {
        let mut committed = (0, 0);
        self.timeline.log.probes.iter().filter(|it| it.leads).any(|it| {
            let is_cut = it.state.leader_epoch > committed.0 && it.state.log_end < committed.1;
            committed = committed.max((it.state.leader_epoch, it.state.high_watermark));
            is_cut
        })
    }
}

/// Returns a sample of the leader that shows that no election dropped the records, because it had
/// not committed them, or because it still led when a read did not reach them.
fn uncommitted<'a>(loss: &Loss<'_>, fate: Fate, probes: &[&'a Probe]) -> Option<&'a Probe> {
    let leader = unchanged_leader(probes, loss).filter(|_| loss.anomaly == "lost-write")?;
    if leader.state.high_watermark <= loss.offsets?.0 {
        return Some(leader);
    }
    let missed = loss.events.iter().max().filter(|_| fate == Fate::Missing)?;
    let later = probes.iter().copied().find(|it| it.leads && it.index > *missed)?;
    (later.state.leader_epoch == leader.state.leader_epoch).then_some(later)
}

/// One lost record, with its anomaly and the events that show the loss.
pub(crate) type Missed<'a> = (&'static str, &'a Site, &'a [u64]);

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

/// Groups the records of the probed partitions, and splits them by the election that dropped them.
pub(crate) fn lane_losses<'a>(
    partitions: &'a Partitions<'_>,
    missed: &[Missed<'a>],
) -> Vec<LaneLoss<'a>> {
    let mut located: Vec<_> = missed.iter().filter_map(Located::new).collect();
    located.sort_by_key(|it| (it.log(), it.record.committed_ns, it.offset));
    // Each read that misses a record reports it.
    located.dedup_by_key(|it| (it.log(), it.record.sent, it.offset));
    let mut losses = Vec::new();
    for group in located.chunk_by(Located::is_followed_by) {
        let mut timelines = partitions.all(group[0].partition);
        let Some(timeline) =
            timelines.find(|it| it.log.topic_id == group[0].topic_id && !it.log.probes.is_empty())
        else {
            continue;
        };
        let loss = |part: &[Located<'a>]| {
            LaneLoss::new(summarize(part, timeline), part[0].record.fate, timeline)
        };
        let parts = split(group, |it| match Course::of(timeline, &loss(&[*it]).loss) {
            Course::Dropped(dropped) => Some(dropped.by.epoch),
            Course::Kept | Course::Unknown => None,
        });
        losses.extend(parts.into_iter().map(loss));
    }
    losses
}

fn summarize<'a>(group: &[Located<'a>], timeline: &Timeline<'_>) -> Loss<'a> {
    let (first, last) = (group[0], group[group.len() - 1]);
    let is_enabled =
        timeline.log.lane.as_ref().is_some_and(|it| it.topic.may_enable_unclean_elections());
    // Otherwise the brokers' default applies, which only the queue's topics show.
    let mut promised =
        timeline.history.promises.iter().flat_map(|it| it.value.topics.values()).peekable();
    let is_disabled = promised.peek().is_some() && promised.all(|it| !it.unclean);
    Loss {
        anomaly: first.anomaly,
        partition: first.partition,
        count: group.len() as u64,
        offsets: Some((first.offset, last.offset)),
        first_sent: first.record.sent.0,
        first_sent_ns: first.record.sent.1,
        first_acked_ns: first.record.committed_ns,
        last_acked_ns: last.record.committed_ns,
        has_acks_all: true,
        allows_unclean_election: (is_enabled || is_disabled).then_some(is_enabled),
        events: first.events.to_vec(),
        ..Loss::default()
    }
}

/// Explains a loss that no election and no deletion accounts for. The cleaner is not to blame if
/// `has_other_holes`, in logs without compaction, or if the log has also lost its end.
pub(crate) fn without_election(it: &LaneLoss<'_>, has_other_holes: bool) -> Option<Conclusion> {
    let records = offset_range(it.loss.offsets?);
    let uncommitted = it.uncommitted.filter(|_| it.fate != Fate::Retried);
    let (cause, text) = match it.fate {
        _ if uncommitted.is_some() => (
            Cause::AckNotCommitted,
            format!("a broker acknowledged {records}, which the leader had not committed"),
        ),
        Fate::Retried => (
            Cause::ProducerRetryMisplaced,
            format!("the leader acknowledged a retry at {records} instead of its first offset"),
        ),
        Fate::Skipped { is_compacted: true } if !has_other_holes && !it.has_cut_log() => (
            Cause::CleanerRemovedLiveRecord,
            format!(
                "the cleaner removed records at {records}, which no later record of their keys replaces"
            ),
        ),
        Fate::Skipped { .. } => (
            Cause::LogRecordSkipped,
            format!("the log lacks records at {records}, or Fetch skips them"),
        ),
        Fate::Missing | Fate::Deleted => return None,
    };
    Some(
        inferred(cause, &text)
            .citing(it.loss.events.iter().copied())
            .citing(uncommitted.map(|it| it.index)),
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::evidence::timeline::with_partitions;
    use crate::fixture::Fixture;

    fn cause_of(history: &history::History, loss: Loss<'static>, fate: Fate) -> Option<Cause> {
        with_partitions(history, |all| {
            without_election(&LaneLoss::new(loss, fate, all.of_clients("t-0")?), false)?.cause
        })
    }

    #[test]
    fn record_that_two_reads_miss_is_lost_once() {
        let history = Fixture::default().leader(1, 0, 3, &[1]).history();
        let name = |id| history.probed.get(id).to_owned();
        let site = |offset| Site {
            topic: "t".to_owned(),
            partition: Some(name(history.probes[0].key)),
            offset: Some(offset),
            topic_id: name(history.probes[0].topic_id),
            lost: Some(LostRecord { fate: Fate::Missing, sent: (0, 0), committed_ns: 0 }),
            like: checkers::AnomalyKind::LostWrite,
        };
        let sites = [1, 2, 1].map(site);
        let missed = sites.each_ref().map(|it| ("lost-write", it, &[0][..]));
        with_partitions(&history, |all| {
            assert!(lane_losses(all, &missed).iter().map(|it| it.loss.count).eq([2]));
        });
    }

    #[test]
    fn cleaner_is_not_blamed_for_a_hole_in_a_log_that_was_cut() {
        for (log_end, cause) in [(9, Cause::CleanerRemovedLiveRecord), (8, Cause::LogRecordSkipped)]
        {
            let mut fixture = Fixture::default();
            fixture.leader(1, 0, 9, &[1]).with("high_watermark", json!(9));
            let history =
                fixture.leader(1, 1, log_end, &[1]).with("epochs", json!([[0, 0]])).history();
            let loss = Loss { anomaly: "lost-write", offsets: Some((1, 1)), ..Loss::default() };
            let fate = Fate::Skipped { is_compacted: true };
            assert_eq!(cause_of(&history, loss, fate), Some(cause));
        }
    }

    #[test]
    fn record_was_not_committed_only_if_its_leader_shows_that() {
        let skipped = Fate::Skipped { is_compacted: false };
        for (fate, high_watermark, last_epoch, expected) in [
            (skipped, 1, 0, Some(Cause::AckNotCommitted)),
            (skipped, 3, 0, Some(Cause::LogRecordSkipped)),
            (Fate::Missing, 3, 0, Some(Cause::AckNotCommitted)),
            (Fate::Missing, 3, 1, None),
        ] {
            // The samples are 1 ms apart. The write precedes the second, and the read the third.
            let mut fixture = Fixture::default();
            fixture.leader(1, 0, 1, &[1]).wait_ms(9).leader(1, 0, 3, &[1]);
            fixture.with("high_watermark", json!(high_watermark)).leader(1, last_epoch, 3, &[1]);
            let history = fixture.with("epochs", json!([[0, 0]])).history();
            let loss = Loss {
                anomaly: "lost-write",
                offsets: Some((1, 1)),
                first_sent_ns: 2_000_000,
                first_acked_ns: 3_000_000,
                events: vec![1],
                ..Loss::default()
            };
            assert_eq!(cause_of(&history, loss, fate), expected);
        }
    }
}
