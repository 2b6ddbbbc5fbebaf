//! Finds the elections that dropped committed records, whether or not a client missed one.
//!
//! A leader epoch *cuts* a partition if it starts below the high watermark of an earlier leader. That
//! needs only the probes, so it also applies to internal topics and to lanes.

use std::collections::BTreeMap;

use history::Probe;

use super::losses::Loss;
use super::probes::leaderless_epochs;

/// Returns the records that each cut dropped. `probes` are those of one incarnation of `partition`.
pub(in crate::diagnosis) fn cuts<'a>(partition: &'a str, probes: &[&Probe]) -> Vec<Loss<'a>> {
    let (leaderless, mut starts) = (leaderless_epochs(probes), BTreeMap::new());
    for &(epoch, start) in probes.iter().flat_map(|it| &it.epochs) {
        // A deletion raises the start of the oldest epoch.
        let lowest = starts.entry(epoch).or_insert(start);
        *lowest = start.min(*lowest);
    }
    let (mut previous, mut cuts) = (i32::MIN, Vec::new());
    for (epoch, start) in starts.into_iter().filter(|(epoch, _)| !leaderless.contains(epoch)) {
        let leaders = || probes.iter().filter(|it| it.leads);
        let committed = leaders().filter(|it| {
            (previous..epoch).contains(&it.state.leader_epoch) && it.state.high_watermark > start
        });
        let end = committed.clone().map(|it| it.state.high_watermark).max();
        let Some((first, end)) = committed.clone().next().zip(end) else { continue };
        let before = leaders().rfind(|it| it.index < first.index && it.state.log_end <= start);
        let before = before.unwrap_or(&probes[0]);
        cuts.push(Loss {
            partition,
            offsets: Some((start, end - 1)),
            first_sent: before.index,
            first_sent_ns: before.answered_ns,
            first_acked_ns: first.answered_ns,
            last_acked_ns: first.answered_ns,
            was_read: true,
            has_acks_all: true,
            ..Loss::default()
        });
        previous = epoch;
    }
    cuts
}
