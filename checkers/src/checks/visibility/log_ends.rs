//! Infers from later probes which replicas lacked a committed offset.
//!
//! Committed records are never truncated, so a replica whose log ends before a committed offset did
//! not have that record earlier either. For each replica, this holds within a period in which it had
//! no permission to lose records. A damage takes no record that is sent afterwards, so the periods of
//! a record with a known send time start as soon as the damage is done.

use std::collections::BTreeMap;

use history::Probe;

use crate::model::permissions::{Periods, Subject};
use crate::model::replicas::ReplicatedLog;

/// The probes of one replica.
struct Replica<'a> {
    first_probed_ns: u64,
    periods: Periods<'a>,
    /// For each period, the request times in order, each with the shortest log from then on.
    shortest: BTreeMap<usize, Vec<(u64, &'a Probe)>>,
}

pub(super) struct LogEnds<'a>(BTreeMap<&'a str, Replica<'a>>);

impl<'a> LogEnds<'a> {
    pub(super) fn new(
        log: &ReplicatedLog<'a>,
        periods: impl Fn(Subject<'_>) -> Periods<'a>,
    ) -> Self {
        let mut replicas = BTreeMap::new();
        for (node, probe) in log.probes_from(0) {
            let replica = replicas.entry(node).or_insert_with(|| Replica {
                first_probed_ns: probe.answered_ns,
                periods: periods(Subject::Replica { partition: log.name, node }),
                shortest: BTreeMap::new(),
            });
            if let Ok(period) = replica.periods.containing(probe.asked_ns, probe.answered_ns) {
                replica.shortest.entry(period).or_default().push((probe.asked_ns, probe));
            }
        }
        for probes in replicas.values_mut().flat_map(|replica| replica.shortest.values_mut()) {
            probes.sort_by_key(|(requested_ns, _)| *requested_ns);
            for position in (1..probes.len()).rev() {
                if probes[position].1.state.log_end <= probes[position - 1].1.state.log_end {
                    probes[position - 1].1 = probes[position].1;
                }
            }
        }
        Self(replicas)
    }

    /// Returns the number of probes that can show a missing record.
    pub(super) fn count(&self) -> usize {
        self.0.values().flat_map(|replica| replica.shortest.values()).map(Vec::len).sum()
    }

    /// Returns the nodes that had reported a replica before `time_ns`.
    pub(super) fn probed_before(&self, time_ns: u64) -> impl Iterator<Item = &'a str> {
        self.0.iter().filter(move |(_, it)| it.first_probed_ns < time_ns).map(|(node, _)| *node)
    }

    /// Returns the nodes whose log ends below `end` in a probe that was requested after the interval
    /// in which the offsets below `end` were found to be committed.
    pub(super) fn lacking(
        &self,
        end: i64,
        (from_ns, to_ns): (u64, u64),
    ) -> impl Iterator<Item = (&'a str, &'a Probe)> {
        self.0.iter().filter_map(move |(node, replica)| {
            let probes = replica.shortest.get(&replica.periods.containing(from_ns, to_ns).ok()?)?;
            let (_, probe) = probes.get(probes.partition_point(|(time_ns, _)| *time_ns < to_ns))?;
            (probe.state.log_end < end).then_some((*node, *probe))
        })
    }
}
