//! Finds when a replica, or a whole partition, has recovered from a loss of data.

use std::collections::{BTreeMap, BTreeSet};

use history::Probe;

use super::{ReplicatedLog, Response};

impl<'a> ReplicatedLog<'a> {
    /// Returns the time by which `node` was in the ISR and had committed all that its leader's log
    /// held at some time after `from_ns`. It then has every record that it had reported to a leader
    /// before, and that can still be committed.
    pub(crate) fn caught_up_ns(&self, node: &str, from_ns: u64) -> Option<u64> {
        // For each leader epoch, the leader's first log end offset and its latest ISR.
        let mut leaders: BTreeMap<i32, (i64, &[i32])> = BTreeMap::new();
        self.probes_from(from_ns).find_map(|(probed, probe)| {
            let state = &probe.state;
            if probe.leads {
                leaders.entry(state.leader_epoch).or_insert((state.log_end, &[])).1 = &state.isr;
            }
            let (log_end, isr) = leaders.get(&state.leader_epoch).filter(|_| probed == node)?;
            (state.high_watermark >= *log_end && isr.contains(&probe.id))
                .then_some(probe.answered_ns)
        })
    }

    /// Returns the time by which all replicas had the log of one leader of `epoch` or a later one.
    ///
    /// That is certain once all of them, in one leader epoch, have committed a record that was
    /// appended after `from_ns`: a follower truncates before it fetches in an epoch, and its high
    /// watermark is within its own log.
    pub(crate) fn converged_ns(&self, epoch: i32, from_ns: u64) -> Option<u64> {
        // For each leader epoch, the leader's first log end offset and the nodes that have passed it.
        let mut epochs: BTreeMap<i32, (i64, BTreeSet<&str>)> = BTreeMap::new();
        self.probes_from(from_ns).find_map(|(node, probe)| {
            let state = &probe.state;
            if probe.leads && state.leader_epoch >= epoch {
                epochs.entry(state.leader_epoch).or_insert((state.log_end, BTreeSet::new()));
            }
            let (log_end, nodes) = epochs.get_mut(&state.leader_epoch)?;
            // A follower that has not truncated yet still has the high watermark of another log.
            let (last_epoch, _) = probe.epochs.last()?;
            if *last_epoch == state.leader_epoch && state.high_watermark > *log_end {
                nodes.insert(node);
            }
            let replicas = self.assignments.during(probe.asked_ns, probe.answered_ns)?;
            replicas.nodes.is_subset(nodes).then_some(probe.answered_ns)
        })
    }

    /// Iterates over the probes that were requested at `from_ns` or later, with their nodes.
    pub(crate) fn probes_from(&self, from_ns: u64) -> impl Iterator<Item = (&'a str, &'a Probe)> {
        let earlier = self.samples.partition_point(|sample| sample.received_ns < from_ns);
        self.samples[earlier..].iter().filter_map(move |sample| match sample.response {
            Response::Probe(probe) if probe.asked_ns >= from_ns => Some((sample.node, probe)),
            _ => None,
        })
    }
}
