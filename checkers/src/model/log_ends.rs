//! Infers from later probes which replicas lacked a committed offset.
//!
//! Committed records are never truncated, so a replica whose log ends before a committed offset did
//! not have that record earlier either. This holds only within a period in which no replica may have
//! lost records ([`Losses::intact_period`]).

use std::collections::BTreeMap;

use history::{History, NameId};

use crate::model::losses::Losses;
use crate::model::topic_ids::attributable_probes;

/// A replica's lowest log end offset from `asked_ns` onward, and the index of the probe that shows
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEnd {
    asked_ns: u64,
    pub(crate) offset: i64,
    pub(crate) index: u64,
}

/// The log end offsets of one partition.
#[derive(Debug)]
pub(crate) struct LogEnds<'a> {
    key: NameId,
    losses: &'a Losses,
    /// By intact period and node, in time order.
    periods: BTreeMap<usize, BTreeMap<NameId, Vec<LogEnd>>>,
}

impl<'a> LogEnds<'a> {
    /// Collects the usable probes by (partition, topic id), both interned in [`History::probed`].
    pub(crate) fn by_topic(
        history: &History,
        losses: &'a Losses,
    ) -> BTreeMap<(NameId, NameId), Self> {
        let mut by_key: BTreeMap<(NameId, NameId), Self> = BTreeMap::new();
        for probe in attributable_probes(history) {
            let (key, during_ns) = (probe.key, (probe.asked_ns, probe.answered_ns));
            let Some(period) = losses.intact_period(key, during_ns) else { continue };
            let empty = || Self { key, losses, periods: BTreeMap::new() };
            let ends = by_key.entry((key, probe.topic_id)).or_insert_with(empty);
            let ends = ends.periods.entry(period).or_default().entry(probe.node).or_default();
            let (offset, index) = (probe.state.log_end, probe.index);
            ends.push(LogEnd { asked_ns: probe.asked_ns, offset, index });
        }
        by_key
            .values_mut()
            .flat_map(|ends| ends.periods.values_mut().flat_map(BTreeMap::values_mut))
            .for_each(|ends| apply_suffix_minimum(ends));
        by_key
    }

    /// Returns the nodes whose log end offset is at most `offset` in a probe sent after
    /// `during_ns`, the interval in which the offset was found to be committed.
    pub(crate) fn lacking(
        &self,
        offset: i64,
        during_ns @ (_, from_ns): (u64, u64),
    ) -> impl Iterator<Item = (NameId, LogEnd)> + '_ {
        let period = self.losses.intact_period(self.key, during_ns);
        let nodes = period.and_then(|period| self.periods.get(&period)).into_iter().flatten();
        nodes.filter_map(move |(node, ends)| {
            let after = ends.partition_point(|end| end.asked_ns < from_ns);
            Some((*node, *ends.get(after)?)).filter(|(_, end)| end.offset <= offset)
        })
    }
}

/// Sorts by request time and replaces each offset with the minimum from that time onward.
fn apply_suffix_minimum(ends: &mut [LogEnd]) {
    ends.sort_by_key(|end| end.asked_ns);
    let mut least: Option<LogEnd> = None;
    for end in ends.iter_mut().rev() {
        match least {
            Some(lower) if lower.offset <= end.offset => {
                (end.offset, end.index) = (lower.offset, lower.index);
            }
            _ => least = Some(*end),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::permissions::Permissions;

    /// Builds one replica's log ends from (request time, offset) pairs, with event indices from 0.
    fn probes<'a>(losses: &'a Losses, probes: &[(u64, i64)]) -> LogEnds<'a> {
        let mut ends: Vec<LogEnd> = (0..)
            .zip(probes)
            .map(|(index, (asked_ns, offset))| LogEnd {
                asked_ns: *asked_ns,
                offset: *offset,
                index,
            })
            .collect();
        apply_suffix_minimum(&mut ends);
        LogEnds { key: 0, losses, periods: [(0, [(7, ends)].into())].into() }
    }

    #[test]
    fn lacking_uses_lowest_later_log_end() {
        let mut history = History::default();
        history.probed.intern("t-0");
        let losses = Losses::new(&history, &Permissions::new(&history));
        let log = probes(&losses, &[(30, 8), (10, 9), (20, 5), (40, 12)]);
        let shown = |offset, from_ns| {
            log.lacking(offset, (from_ns, from_ns)).map(|(node, end)| (node, end.index)).next()
        };
        assert_eq!(shown(5, 0), Some((7, 2)), "a later probe has log end offset 5");
        assert_eq!(shown(4, 0), None);
        assert_eq!(shown(5, 20), Some((7, 2)), "the start time is inclusive");
        assert_eq!(shown(5, 21), None);
        assert_eq!(shown(8, 21), Some((7, 0)));
        assert_eq!(shown(99, 41), None, "there is no later probe");
    }
}
