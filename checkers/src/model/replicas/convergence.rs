//! Finds when a replica, or a whole partition, has recovered from a loss of data.
//!
//! A probe shows a recovery from all damage that was done by some time: the latest time at which
//! the leader's log ended within what the replicas have now committed. One pass over the probes
//! computes that time for each of them. A query is a binary search over the running maximum, so its
//! cost does not depend on how long the recovery took, or on whether there was one.

use std::collections::BTreeMap;

use history::Probe;

use super::ReplicatedLog;

/// A probe that shows a recovery from the damage that was done by `since_ns`.
struct Recovery<'a> {
    probe: &'a Probe,
    since_ns: u64,
    /// The highest `since_ns` of this recovery and the earlier ones.
    max_since_ns: u64,
}

/// In history order.
#[derive(Default)]
struct Recoveries<'a>(Vec<Recovery<'a>>);

impl<'a> Recoveries<'a> {
    fn push(&mut self, probe: &'a Probe, since_ns: u64) {
        let max_since_ns = self.0.last().map_or(since_ns, |it| it.max_since_ns.max(since_ns));
        self.0.push(Recovery { probe, since_ns, max_since_ns });
    }

    /// Iterates over the probes that show a recovery from damage at `time_ns`.
    fn after(&self, time_ns: u64) -> impl Iterator<Item = &'a Probe> {
        let earlier = self.0.partition_point(|it| it.max_since_ns < time_ns);
        self.0[earlier..].iter().filter(move |it| it.since_ns >= time_ns).map(|it| it.probe)
    }
}

/// What the probes so far show of one leader epoch.
#[derive(Default)]
struct Epoch<'a> {
    /// The leader's log end offsets in ascending order, each with the last request that returned it.
    log_ends: Vec<(i64, u64)>,
    /// The leader's latest ISR.
    isr: &'a [i32],
    /// For each node, the latest time after which a record was appended that it has committed.
    committed_since_ns: BTreeMap<&'a str, u64>,
}

impl<'a> Epoch<'a> {
    fn add_leader(&mut self, probe: &'a Probe) {
        let lower = self.log_ends.partition_point(|(end, _)| *end < probe.state.log_end);
        self.log_ends.truncate(lower);
        self.log_ends.push((probe.state.log_end, probe.asked_ns));
        self.isr = &probe.state.isr;
    }

    /// Returns the latest time before `probe` at which the leader's log ended below `offset`.
    fn ended_below_ns(&self, offset: i64, probe: &Probe) -> Option<u64> {
        let lower = self.log_ends.partition_point(|(end, _)| *end < offset);
        self.log_ends[..lower].last().map(|(_, time_ns)| probe.asked_ns.min(*time_ns))
    }
}

/// The recoveries of one partition.
#[derive(Default)]
pub(crate) struct Convergence<'a> {
    by_node: BTreeMap<&'a str, Recoveries<'a>>,
    /// The probes in which a follower's log had the length of its leader's.
    refilled: BTreeMap<&'a str, Recoveries<'a>>,
    of_partition: Recoveries<'a>,
}

impl<'a> Convergence<'a> {
    pub(crate) fn new(log: &ReplicatedLog<'a>) -> Self {
        let mut convergence = Self::default();
        let mut epochs: BTreeMap<i32, Epoch<'a>> = BTreeMap::new();
        for (node, probe) in log.probes_from(0) {
            let state = &probe.state;
            let epoch = epochs.entry(state.leader_epoch).or_default();
            if probe.leads {
                epoch.add_leader(probe);
            }
            let reached_ns = epoch.ended_below_ns(state.high_watermark.saturating_add(1), probe);
            if let Some(since_ns) = reached_ns.filter(|_| epoch.isr.contains(&probe.id)) {
                convergence.by_node.entry(node).or_default().push(probe, since_ns);
            }
            let refilled_ns = epoch.ended_below_ns(state.log_end.saturating_add(1), probe);
            if let Some(since_ns) = refilled_ns.filter(|_| !probe.leads) {
                convergence.refilled.entry(node).or_default().push(probe, since_ns);
            }
            // A follower that has not truncated yet still has the high watermark of another log.
            let has_truncated = probe.epochs.last().is_some_and(|it| it.0 == state.leader_epoch);
            let passed_ns = epoch.ended_below_ns(state.high_watermark, probe);
            if let Some(since_ns) = passed_ns.filter(|_| has_truncated) {
                let known_ns = epoch.committed_since_ns.entry(node).or_default();
                *known_ns = since_ns.max(*known_ns);
            }
            let replicas = log.assignments.during(probe.asked_ns, probe.answered_ns);
            let all_ns = replicas.and_then(|replicas| {
                replicas.nodes.iter().map(|it| epoch.committed_since_ns.get(it).copied()).min()?
            });
            if let Some(since_ns) = all_ns {
                convergence.of_partition.push(probe, since_ns);
            }
        }
        convergence
    }

    /// Returns the first probe in which `node` was in the ISR and had committed all that its leader's
    /// log held at some time after `from_ns`. It then has every record that it had reported to a
    /// leader before, and that can still be committed.
    pub(crate) fn caught_up(&self, node: &str, from_ns: u64) -> Option<&'a Probe> {
        self.by_node.get(node)?.after(from_ns).next()
    }

    /// Like [`Self::caught_up`], for `epoch` or a later one. Returns the time of the response.
    pub(crate) fn rejoined_ns(&self, node: &str, epoch: i32, from_ns: u64) -> Option<u64> {
        let mut probes = self.by_node.get(node)?.after(from_ns);
        probes.find(|probe| probe.state.leader_epoch >= epoch).map(|probe| probe.answered_ns)
    }

    /// Returns the first probe in which the follower on `node` had as long a log as its leader at some
    /// time after `from_ns`. It then has again whatever it had reported to that leader before.
    pub(crate) fn refilled(&self, node: &str, from_ns: u64) -> Option<&'a Probe> {
        self.refilled.get(node)?.after(from_ns).next()
    }

    /// Returns the time by which all replicas had the log of one leader of `epoch` or a later one.
    ///
    /// That is certain once all of them, in one leader epoch, have committed a record that was
    /// appended after `from_ns`: a follower truncates before it fetches in an epoch, and its high
    /// watermark is within its own log.
    pub(crate) fn converged_ns(&self, epoch: i32, from_ns: u64) -> Option<u64> {
        let mut probes = self.of_partition.after(from_ns);
        probes.find(|probe| probe.state.leader_epoch >= epoch).map(|probe| probe.answered_ns)
    }
}
