//! Infers from later probes which replicas lacked a committed offset.
//!
//! Committed records are never truncated, so a replica whose log ends before a committed offset did
//! not have that record earlier either. Probes are ignored from the time that committed records may
//! have been lost ([`Losses`]).

use std::collections::BTreeMap;

use history::{History, NameId, Probe};

use crate::losses::Losses;
use crate::topic_ids::attributable_probes;

/// A replica's lowest log end offset from `asked_ns` onward, and the index of the probe that shows
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEnd {
    asked_ns: u64,
    pub(crate) offset: i64,
    pub(crate) index: u64,
}

/// The log end offsets of one partition, by node and in time order.
#[derive(Debug, Default)]
pub(crate) struct LogEnds(BTreeMap<NameId, Vec<LogEnd>>);

impl LogEnds {
    /// Collects the usable probes by (partition, topic id), both interned in [`History::probed`].
    pub(crate) fn by_topic(history: &History, losses: &Losses) -> BTreeMap<(NameId, NameId), Self> {
        let proves = |probe: &&Probe| losses.before(probe).is_none();
        let mut by_key: BTreeMap<(NameId, NameId), Self> = BTreeMap::new();
        for probe in attributable_probes(history).filter(proves) {
            let ends = by_key.entry((probe.key, probe.topic_id)).or_default();
            let ends = ends.0.entry(probe.node).or_default();
            let (offset, index) = (probe.state.log_end, probe.index);
            ends.push(LogEnd { asked_ns: probe.asked_ns, offset, index });
        }
        by_key
            .values_mut()
            .flat_map(|ends| ends.0.values_mut())
            .for_each(|ends| apply_suffix_minimum(ends));
        by_key
    }

    /// Returns the nodes whose log end offset is at most `offset` in a probe sent at or after
    /// `from_ns`.
    pub(crate) fn lacking(
        &self,
        offset: i64,
        from_ns: u64,
    ) -> impl Iterator<Item = (NameId, LogEnd)> + '_ {
        self.0.iter().filter_map(move |(node, ends)| {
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

    /// Builds one replica's log ends from (request time, offset) pairs, with event indices from 0.
    fn probes(probes: &[(u64, i64)]) -> LogEnds {
        let mut ends: Vec<LogEnd> = (0..)
            .zip(probes)
            .map(|(index, (asked_ns, offset))| LogEnd {
                asked_ns: *asked_ns,
                offset: *offset,
                index,
            })
            .collect();
        apply_suffix_minimum(&mut ends);
        LogEnds(BTreeMap::from([(7, ends)]))
    }

    #[test]
    fn lacking_uses_lowest_later_log_end() {
        let log = probes(&[(30, 8), (10, 9), (20, 5), (40, 12)]);
        let shown = |offset, from_ns| {
            log.lacking(offset, from_ns).map(|(node, end)| (node, end.index)).next()
        };
        assert_eq!(shown(5, 0), Some((7, 2)), "a later probe has log end offset 5");
        assert_eq!(shown(4, 0), None);
        assert_eq!(shown(5, 20), Some((7, 2)), "the start time is inclusive");
        assert_eq!(shown(5, 21), None);
        assert_eq!(shown(8, 21), Some((7, 0)));
        assert_eq!(shown(99, 41), None, "there is no later probe");
    }
}
