//! Finds the elections that dropped committed records, whether or not a client missed one.
//!
//! A leader epoch *cuts* a partition if it starts below the high watermark of an earlier leader, or
//! if an unclean election gave it to a replica that has other records below its start.
//! That needs no client, so it also applies to internal topics and to lanes.

use checkers::model::timeline::Source;

use super::losses::Loss;
use super::timeline::{Term, Timeline};

/// Returns the records that each cut dropped. Clients call the partition of `timeline` `partition`.
pub(crate) fn cuts<'a>(partition: &'a str, timeline: &Timeline<'_>) -> Vec<Loss<'a>> {
    let (probes, mut previous, mut cuts) = (&timeline.log.probes, i32::MIN, Vec::new());
    for term in &timeline.terms {
        let (epoch, Some(start)) = (term.epoch, term.start) else { continue };
        let start = replaced_from(timeline, term, previous).map_or(start, |it| it.min(start));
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

/// Returns the start of the first epoch from `since` on that has committed a record, and that the
/// uncleanly elected leader of `term` never followed.
fn replaced_from(timeline: &Timeline<'_>, term: &Term<'_>, since: i32) -> Option<i64> {
    let followed = term.epochs.iter().rfind(|it| it.0 < term.epoch);
    let (followed, _) = followed.filter(|_| term.is_unclean() && !timeline.is_compacted)?;
    let missed = timeline.after(*followed).iter().take_while(|it| it.epoch < term.epoch);
    missed.filter(|it| it.epoch >= since).find_map(|missed| {
        let start = missed.start?;
        let mut claims = timeline.claims.iter();
        claims
            .any(|it| {
                matches!(it.source, Source::Replica(own) if own.leads && own.epoch == missed.epoch && own.high_watermark > start)
            })
            .then_some(start)
    })
}
