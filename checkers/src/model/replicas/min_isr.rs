//! Tracks which `min.insync.replicas` may have been in effect at a given time.
//!
//! A change is recorded before it is requested, and each leader enforces it once it has propagated.
//! Probes that report the replica's value show when that happened. Probes that use only the Kafka
//! protocol do not, so any earlier value may still apply. A lane's partition has its lowest value throughout.

use std::collections::BTreeMap;

use history::{History, NameId, Probe, TopicPromise};

use super::ReplicatedLog;

/// The `min.insync.replicas` values of one partition over time.
#[derive(Debug)]
pub(crate) struct MinIsr {
    replicas: usize,
    /// The event index and value of each configuration.
    changes: Vec<(u64, usize)>,
    /// For each node, pairs of a probe time and the index in `changes` of the latest change that
    /// the node is known to have applied by then.
    observed: BTreeMap<NameId, Vec<(u64, usize)>>,
    /// The lowest value of a lane's topic.
    of_lane: Option<usize>,
}

impl MinIsr {
    /// Returns `None` if the history has no durability config for `log`.
    pub(crate) fn new(history: &History, log: &ReplicatedLog<'_>) -> Option<Self> {
        if let Some(lane) = &log.lane {
            let moved = log.assignments.moves.first().map_or(u64::MAX, |it| it.requested.index);
            let replicas = lane.initial_replicas(moved)?.len();
            let lowest = lane.topic.min_isr().min(replicas);
            let (changes, observed) = (vec![(0, lowest)], BTreeMap::new());
            return Some(Self { replicas, changes, observed, of_lane: Some(lowest) });
        }
        let (key, probes) = (log.name, &log.probes);
        let promises = history.promises.iter();
        let promises: Vec<(u64, TopicPromise)> =
            promises.filter_map(|changes| Some((changes.index, changes.value.of(key)?))).collect();
        let (_, TopicPromise { replicas, .. }) = *promises.first()?;
        let at_most = |min_isr: usize| min_isr.min(replicas);
        let changes: Vec<(u64, usize)> =
            promises.iter().map(|(index, promise)| (*index, at_most(promise.min_isr))).collect();
        let mut observed: BTreeMap<NameId, Vec<(u64, usize)>> = BTreeMap::new();
        for probe in probes.iter().filter(|_| changes.len() > 1) {
            let Some(holds) = probe.state.min_insync_replicas.map(at_most) else { continue };
            let of_node = observed.entry(probe.node).or_default();
            // Nodes apply changes in order, so this node has reached at least the next change with
            // this value.
            let last = of_node.last().map_or(0, |(_, position)| *position);
            let next = changes[last..].iter().position(|(_, value)| *value == holds);
            of_node.push((probe.answered_ns, last + next.unwrap_or(0)));
        }
        Some(Self { replicas, changes, observed, of_lane: None })
    }

    /// Returns the replication factor.
    pub(crate) const fn replicas(&self) -> usize {
        self.replicas
    }

    /// Returns the lowest value that a node may have applied between two of its probes, or `None`
    /// if the run's config was never changed.
    pub(crate) fn min_between(&self, first: &Probe, second: &Probe) -> Option<usize> {
        let Some(applied) = self.observed.get(&first.node) else { return self.of_lane };
        let known = applied.partition_point(|(time_ns, _)| *time_ns <= first.answered_ns);
        let from = known.checked_sub(1).map_or(0, |last| applied[last].1);
        let requested = self.changes[from..].iter().take_while(|(index, _)| *index < second.index);
        requested.map(|(_, value)| *value).min()
    }

    /// Returns the lowest value that a node which `may_lead` may have applied from `since_ns` until
    /// event `until`.
    pub(crate) fn min_since(
        &self,
        since_ns: u64,
        until: u64,
        may_lead: impl Fn(NameId) -> bool,
    ) -> usize {
        let count = self.changes.partition_point(|(index, _)| *index < until).max(1);
        let observed =
            self.observed.iter().filter(|(node, _)| may_lead(**node)).map(|(_, of_node)| {
                let before = of_node.partition_point(|(time_ns, _)| *time_ns <= since_ns);
                before.checked_sub(1).map_or(0, |last| of_node[last].1)
            });
        // Rule out older values only if every replica reported its value. One that did not may be
        // the leader and may not have applied any change.
        let all = self.observed.len() == self.replicas;
        let from = observed.min().filter(|_| all).unwrap_or(0).min(count - 1);
        self.changes[from..count].iter().map(|(_, value)| *value).min().unwrap_or(0)
    }
}
