//! Finds the elections that dropped committed records, whether or not a client missed one.
//!
//! A leader epoch *cuts* a partition if it starts below the high watermark of an earlier leader.
//! That needs no client, so it also applies to internal topics and to lanes.

use super::losses::Loss;
use super::timeline::Timeline;
use crate::model::timeline::Source;

/// Returns the records that each cut dropped. Clients call the partition of `timeline` `partition`.
pub(in crate::diagnosis) fn cuts<'a>(partition: &'a str, timeline: &Timeline<'_>) -> Vec<Loss<'a>> {
    let (probes, mut previous, mut cuts) = (&timeline.log.probes, i32::MIN, Vec::new());
    for (epoch, start) in timeline.terms.iter().filter_map(|it| Some((it.epoch, it.start?))) {
        let committed = timeline.claims.iter().filter(|it| {
            matches!(it.source, Source::Replica(own) if own.leads && (previous..epoch).contains(&own.epoch) && own.high_watermark > start)
        });
        let end = committed.clone().map(|it| it.end).max();
        let Some((first, end)) = committed.clone().next().zip(end) else { continue };
        let mut earlier = probes
            .iter()
            .filter(|it| it.leads && it.index < first.index && it.state.leader_epoch < epoch);
        let before = earlier.rfind(|it| it.state.log_end <= start).or(probes.first());
        cuts.push(Loss {
            partition,
            offsets: Some((start, end - 1)),
            first_sent: before.map_or(0, |it| it.index),
            first_sent_ns: before.map_or(0, |it| it.answered_ns),
            first_acked_ns: first.time_ns,
            last_acked_ns: first.time_ns,
            was_read: true,
            is_replaced: true,
            has_acks_all: true,
            events: vec![first.index],
            ..Loss::default()
        });
        previous = epoch;
    }
    cuts
}
