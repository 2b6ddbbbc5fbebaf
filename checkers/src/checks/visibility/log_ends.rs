//! Infers from later probes which replicas lacked a committed offset.
//!
//! Committed records are never truncated, so a replica whose log ends before a committed offset did
//! not have that record earlier either, unless a loss can have taken it in between. Logs otherwise
//! grow, so only the next probe and those with a shorter log than their predecessor can show that.

use std::collections::BTreeMap;

use history::Probe;

use crate::model::permissions::{Losses, Missing};
use crate::model::replicas::ReplicatedLog;
use crate::model::timeline::Claim;

/// The probes of one replica, by request time.
#[derive(Default)]
struct Replica<'a> {
    probes: Vec<&'a Probe>,
    /// Those in which the log had shrunk, each with the lowest log end offset from then on.
    truncated: Vec<(&'a Probe, i64)>,
}

impl<'a> Replica<'a> {
    /// Returns the first probe from `from_ns` on whose log ends below `end`.
    fn first_below(&self, end: i64, from_ns: u64) -> Option<&'a Probe> {
        let next = self.probes.get(self.probes.partition_point(|it| it.asked_ns < from_ns))?;
        let earlier = self.truncated.partition_point(|(it, _)| it.asked_ns < from_ns);
        let later = self.truncated[earlier..].iter().take_while(|(_, lowest)| *lowest < end);
        [*next].into_iter().chain(later.map(|(it, _)| *it)).find(|it| it.state.log_end < end)
    }
}

pub(super) struct LogEnds<'a> {
    replicas: BTreeMap<&'a str, Replica<'a>>,
    losses: &'a Losses<'a>,
}

impl<'a> LogEnds<'a> {
    pub(super) fn new(log: &ReplicatedLog<'a>, losses: &'a Losses<'a>) -> Self {
        let mut replicas: BTreeMap<_, Replica<'_>> = BTreeMap::new();
        for (node, probe) in log.probes_from(0) {
            replicas.entry(node).or_default().probes.push(probe);
        }
        for Replica { probes, truncated } in replicas.values_mut() {
            probes.sort_by_key(|probe| probe.asked_ns);
            let mut lowest = i64::MAX;
            for pair in
                probes.windows(2).rev().filter(|it| it[1].state.log_end < it[0].state.log_end)
            {
                lowest = lowest.min(pair[1].state.log_end);
                truncated.push((pair[1], lowest));
            }
            truncated.reverse();
        }
        Self { replicas, losses }
    }

    /// Returns the nodes that had reported a replica before `time_ns`.
    pub(super) fn probed_before(&self, time_ns: u64) -> impl Iterator<Item = &'a str> {
        let is_earlier =
            move |it: &Replica<'_>| it.probes.first().is_some_and(|it| it.answered_ns < time_ns);
        self.replicas.iter().filter(move |(_, it)| is_earlier(it)).map(|(node, _)| *node)
    }

    /// Returns the nodes whose log ends below `claim` in a later probe, although they have lost none
    /// of its records.
    pub(super) fn lacking(&self, claim: Claim<'_>) -> impl Iterator<Item = (&'a str, &'a Probe)> {
        self.replicas.iter().filter_map(move |(node, replica)| {
            let probe = replica.first_below(claim.end, claim.time_ns)?;
            let missing = claim.missing(probe.state.log_end, probe.answered_ns);
            self.losses
                .of(node, Missing { asked_ns: probe.asked_ns, ..missing })
                .is_none()
                .then_some((*node, probe))
        })
    }
}
