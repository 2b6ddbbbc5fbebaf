//! Infers from later probes which replicas lacked a committed offset.
//!
//! Committed records are never truncated, so a replica whose log ends before a committed offset did
//! not have that record earlier either, unless a loss can have taken it in between. Logs otherwise
//! grow, so only the next probe and those with a shorter log than their predecessor can show that.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use history::Probe;

use crate::model::permissions::{Losses, Missing};
use crate::model::replicas::ReplicatedLog;
use crate::model::timeline::Claim;

/// The probes of one replica.
#[derive(Default)]
struct Replica<'a> {
    /// By request time.
    probes: Vec<&'a Probe>,
    /// The position of the last probe of each run that has one log end offset.
    run_ends: Vec<usize>,
    /// The positions at which the log had shrunk, each with the lowest log end offset from then on.
    truncated: Vec<(usize, i64)>,
}

impl<'a> Replica<'a> {
    fn index(&mut self) {
        self.probes.sort_by_key(|probe| probe.asked_ns);
        let mut lowest = i64::MAX;
        for (position, pair) in self.probes.windows(2).enumerate().rev() {
            let (before, after) = (pair[0].state.log_end, pair[1].state.log_end);
            self.run_ends.extend((before != after).then_some(position));
            if after < before {
                lowest = lowest.min(after);
                self.truncated.push((position + 1, lowest));
            }
        }
        self.run_ends.reverse();
        self.truncated.reverse();
    }

    /// Returns the last probe with the shortest log from `from_ns` on, if that ends below `end`. Stops
    /// at the first such log that `is_excused`.
    fn shortest(
        &self,
        end: i64,
        from_ns: u64,
        is_excused: impl Fn(&Probe) -> bool,
    ) -> Option<&'a Probe> {
        let next = self.probes.partition_point(|it| it.asked_ns < from_ns);
        let later = self.truncated[self.truncated.partition_point(|(it, _)| *it <= next)..].iter();
        let later = later.take_while(|(_, lowest)| *lowest < end).map(|(position, _)| *position);
        let candidates =
            [next].into_iter().chain(later).filter_map(|it| Some((it, *self.probes.get(it)?)));
        let (position, _) = (candidates.filter(|(_, probe)| probe.state.log_end < end))
            .take_while(|(_, probe)| !is_excused(probe))
            .min_by_key(|(position, probe)| (probe.state.log_end, Reverse(*position)))?;
        let last = self.run_ends.get(self.run_ends.partition_point(|it| *it < position));
        let run = &self.probes[position..last.map_or(self.probes.len(), |it| it + 1)];
        run[..run.partition_point(|it| !is_excused(it)).max(1)].last().copied()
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
        replicas.values_mut().for_each(Replica::index);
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
            let is_excused = |probe: &Probe| {
                let missing = claim.missing(probe.state.log_end, probe.answered_ns);
                self.losses.of(node, Missing { asked_ns: probe.asked_ns, ..missing }).is_some()
            };
            Some((*node, replica.shortest(claim.end, claim.time_ns, is_excused)?))
        })
    }
}
