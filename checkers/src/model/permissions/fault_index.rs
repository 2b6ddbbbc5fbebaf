//! Indexes the faults by node and time, so that a grant does not scan all the other faults.
//!
//! The index is built in one pass over the faults for each node with a faulty disk or a move between
//! log directories. Each query is a binary search.

use std::collections::{BTreeMap, BTreeSet};

use history::Effect;
use history::fault::{Fault, Faults, Moment};

use crate::model::downtime::STOPPING;

/// The effects that can leave a batch partly written.
pub(super) const FAILING_DISK: [Effect; 2] = [Effect::DiskFull, Effect::DiskError];
/// The effects whose consequences appear when the node restarts.
const AWAITING_RESTART: [Effect; 4] =
    [Effect::DiskFull, Effect::DiskError, Effect::ReplicaCorruption, Effect::LogDirMove];
/// How long before an exit is recorded its node may have been started again.
pub(super) const EXIT_DELAY_NS: u64 = 10_000_000_000;

/// The faults of one node.
pub(super) struct NodeFaults<'a> {
    /// The inclusive intervals in which the node restarted, by their start times.
    restarts: Vec<(u64, u64)>,
    /// For each restart, the latest end among it and the earlier ones.
    max_ends_ns: Vec<u64>,
    /// The requests of the verified crashes, in order.
    crashes: Vec<Moment>,
    /// The faults with a [`FAILING_DISK`] effect on all partitions, in request order.
    failing_disks: Vec<&'a Fault>,
}

impl<'a> NodeFaults<'a> {
    fn new(faults: &'a Faults, node: Option<&str>) -> Self {
        let stops =
            faults.with_effects(STOPPING).filter(|it| it.nodes().is_empty() || it.affects(node));
        let crashes = stops.clone().filter(|it| it.is_verified() && it.has_any(&[Effect::Crash]));
        let exits =
            faults.crashes.iter().filter(|it| node.is_none_or(|node| it.value.node == node));
        let exits = exits.map(|exit| (exit.time_ns.saturating_sub(EXIT_DELAY_NS), exit.time_ns));
        let mut restarts: Vec<_> =
            stops.map(|it| (it.requested.time_ns, it.end().time_ns)).chain(exits).collect();
        restarts.sort_unstable();
        let max_ends_ns = restarts.iter().scan(0, |max_ns: &mut u64, (_, end_ns)| {
            *max_ns = (*max_ns).max(*end_ns);
            Some(*max_ns)
        });
        let failing_disks = faults
            .with_effects(&FAILING_DISK)
            .filter(|it| it.targets.key.is_none() && targets(it).any(|target| target == node));
        Self {
            max_ends_ns: max_ends_ns.collect(),
            restarts,
            crashes: crashes.map(|it| it.requested).collect(),
            failing_disks: failing_disks.collect(),
        }
    }

    /// Iterates over the restarts that overlap the inclusive interval. None starts before it.
    pub(super) fn restarts(&self, from_ns: u64, to_ns: u64) -> impl Iterator<Item = (u64, u64)> {
        let ended = self.max_ends_ns.partition_point(|end_ns| *end_ns < from_ns);
        let started = self.restarts[ended..].iter().take_while(move |it| it.0 <= to_ns);
        started.filter(move |it| from_ns <= it.1).map(move |it| (it.0.max(from_ns), it.1))
    }

    /// Returns the request of the first verified crash after `moment`.
    pub(super) fn crash_after(&self, moment: Moment) -> Option<Moment> {
        self.crashes.get(self.crashes.partition_point(|it| *it <= moment)).copied()
    }

    /// Returns the failures of the whole disk that were requested after `moment`.
    pub(super) fn failing_disks_after(&self, moment: Moment) -> &[&'a Fault] {
        &self.failing_disks[self.failing_disks.partition_point(|it| it.requested <= moment)..]
    }
}

pub(super) struct FaultIndex<'a> {
    /// `None` stands for any node.
    by_node: BTreeMap<Option<&'a str>, NodeFaults<'a>>,
    /// The disjoint, inclusive intervals in which a disruptive fault was active, in order.
    disruptions: Vec<(u64, u64)>,
}

impl<'a> FaultIndex<'a> {
    pub(super) fn new(faults: &'a Faults) -> Self {
        let nodes: BTreeSet<_> = faults.with_effects(&AWAITING_RESTART).flat_map(targets).collect();
        let mut disruptions: Vec<(u64, u64)> = Vec::new();
        for fault in faults.attempts.iter().filter(|it| it.is_disruptive()) {
            let (from_ns, to_ns) = (fault.requested.time_ns, fault.end().time_ns);
            match disruptions.last_mut() {
                Some((_, until_ns)) if from_ns <= *until_ns => *until_ns = to_ns.max(*until_ns),
                _ => disruptions.push((from_ns, to_ns)),
            }
        }
        let by_node = nodes.into_iter().map(|node| (node, NodeFaults::new(faults, node)));
        Self { by_node: by_node.collect(), disruptions }
    }

    /// Returns the faults of `node`, if it is among the [`targets`] of a fault with one of
    /// [`AWAITING_RESTART`].
    pub(super) fn of(&self, node: Option<&'a str>) -> Option<&NodeFaults<'a>> {
        self.by_node.get(&node)
    }

    /// Returns the time until which disruptive faults were active without a gap from `from_ns` on.
    pub(super) fn disrupted_until_ns(&self, from_ns: u64) -> u64 {
        let started = self.disruptions.partition_point(|(start_ns, _)| *start_ns <= from_ns);
        self.disruptions[..started].last().map_or(from_ns, |(_, end_ns)| from_ns.max(*end_ns))
    }
}

/// Iterates over the targeted nodes. A fault without any may have affected each, which is `None`.
pub(super) fn targets(fault: &Fault) -> impl Iterator<Item = Option<&str>> {
    let nodes = fault.nodes();
    nodes.iter().map(|node| Some(node.as_str())).chain(nodes.is_empty().then_some(None))
}
