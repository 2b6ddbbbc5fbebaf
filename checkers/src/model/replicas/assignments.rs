//! The nodes that may have held a replica of a partition at each time.
//!
//! A [`Move`] starts with a request for other replicas, and includes the requests that follow
//! before it ends. It ends when the leader reports the last target with a full ISR. Until then, any
//! of its replica sets may apply, because a request may be delayed, rejected or cancelled. If the
//! replicas then change without a request, an earlier one arrived late, and the move resumes.
//! Nothing shows the end of a lane's own move, so its target may apply from its request on.

use std::collections::BTreeSet;

use history::AssignmentValue;
use history::fault::{Fault, Moment};
use history::{At, Effect, History};

use super::ReplicatedLog;
use super::lane_topics::LanePartition;

pub(crate) type Nodes<'a> = BTreeSet<&'a str>;

#[derive(Debug)]
pub(crate) struct Move<'a> {
    pub(crate) fault: &'a Fault,
    pub(crate) requested: Moment,
    pub(crate) completed_ns: Option<u64>,
    /// The replicas before the move, and then each target. `None` stands for unknown ones.
    sets: Vec<Option<Nodes<'a>>>,
}

impl<'a> Move<'a> {
    /// Returns true if the move may have deleted or created the replica on `node`.
    pub(crate) fn involves(&self, node: &str) -> bool {
        let all =
            |has| self.sets.iter().all(|set| set.as_ref().map(|it| it.contains(node)) == Some(has));
        !all(true) && !all(false)
    }

    fn target(&self) -> Option<&Nodes<'a>> {
        self.sets.last()?.as_ref()
    }
}

/// The replicas of a partition during an interval.
pub(crate) struct Replicas<'a> {
    /// The nodes that may have been assigned at some time.
    pub nodes: Nodes<'a>,
    /// The lowest replication factor.
    pub(crate) min_count: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Assignments<'a> {
    initial: Option<Nodes<'a>>,
    /// In order, without overlaps.
    pub(crate) moves: Vec<Move<'a>>,
    /// Each distinct target of a lane, with the time of its first request.
    own_targets: Vec<(u64, Option<Nodes<'a>>)>,
}

impl<'a> Assignments<'a> {
    pub(super) fn new(
        history: &'a History,
        log: &ReplicatedLog<'a>,
        metadata: &[&'a At<AssignmentValue>],
    ) -> Self {
        let mut requests = Vec::new();
        for fault in history.faults().with_effects(&[Effect::Reassignment]) {
            // A hook may reassign any partition.
            if fault.targets.key.as_ref().is_none_or(|key| key == log.name) {
                requests.push((fault.requested, fault, &fault.targets.to));
                requests.extend(fault.heal_requested.map(|at| (at, fault, &fault.targets.back)));
            }
        }
        requests.sort_by_key(|(at, ..)| *at);
        let first_index = requests.first().map_or(u64::MAX, |(at, ..)| at.index);
        let reported = metadata.iter().rfind(|event| event.index < first_index);
        let initial = reported.map(|event| nodes(&event.value.replicas));
        let of_ids = |ids: &[i32]| ids.iter().map(|id| history.brokers.node(*id)).collect();
        let initial = initial
            .or_else(|| of_ids(log.lane.as_ref()?.initial_replicas(first_index)?))
            .or_else(|| probed_replicas(history, log, first_index));
        let mut assignments = Self { initial, ..Self::default() };
        for (requested, target) in log.lane.iter().flat_map(LanePartition::moves) {
            let target: Option<Nodes<'a>> = of_ids(target);
            if assignments.own_targets.iter().all(|(_, known)| *known != target) {
                assignments.own_targets.push((requested.time_ns, target));
            }
        }
        let (mut requests, mut epoch) = (requests.into_iter().peekable(), i32::MIN);
        for event in metadata.iter().map(Some).chain([None]) {
            let index = event.map_or(u64::MAX, |event| event.index);
            while let Some((at, fault, target)) = requests.next_if(|(at, ..)| at.index < index) {
                assignments.request(at, fault, target.as_ref().map(nodes));
            }
            // Omit the samples of a deposed leader.
            if let Some(event) = event.filter(|event| event.value.leader_epoch >= epoch) {
                epoch = event.value.leader_epoch;
                assignments.observe(event);
            }
        }
        assignments
    }

    /// Returns the replicas in the inclusive interval, if they are known.
    pub(crate) fn during(&self, from_ns: u64, to_ns: u64) -> Option<Replicas<'a>> {
        let has_ended = |it: &Move<'_>| it.completed_ns.is_some_and(|ns| ns < from_ns);
        let (ended, later) = self.moves.split_at(self.moves.partition_point(has_ended));
        let settled = ended.last().map_or(self.initial.as_ref(), Move::target)?;
        let mut replicas = Replicas { nodes: settled.clone(), min_count: settled.len() };
        let sets =
            later.iter().take_while(|it| it.requested.time_ns <= to_ns).flat_map(|it| &it.sets);
        let own = self.own_targets.iter().filter(|(requested_ns, _)| *requested_ns <= to_ns);
        for set in sets.chain(own.map(|(_, target)| target)) {
            let set = set.as_ref()?;
            replicas.nodes.extend(set);
            replicas.min_count = replicas.min_count.min(set.len());
        }
        Some(replicas)
    }

    /// Returns true if a move had been requested by `time_ns`.
    pub(crate) fn has_moved(&self, time_ns: u64) -> bool {
        self.moves.first().is_some_and(|first| first.requested.time_ns <= time_ns)
            || self.own_targets.iter().any(|(requested_ns, _)| *requested_ns <= time_ns)
    }

    fn request(&mut self, requested: Moment, fault: &'a Fault, target: Option<Nodes<'a>>) {
        if let Some(pending) = self.moves.last_mut().filter(|it| it.completed_ns.is_none()) {
            return pending.sets.push(target);
        }
        let current = self.moves.last().map_or(self.initial.as_ref(), Move::target).cloned();
        // Another order of the same replicas moves no data.
        if target.is_none() || target != current {
            self.moves.push(Move {
                fault,
                requested,
                completed_ns: None,
                sets: vec![current, target],
            });
        }
    }

    fn observe(&mut self, At { time_ns, value, .. }: &'a At<AssignmentValue>) {
        let Some(last) = self.moves.last_mut() else { return };
        let replicas = Some(nodes(&value.replicas));
        if last.target() != replicas.as_ref() {
            last.completed_ns = None;
            if !last.sets.contains(&replicas) {
                last.sets.insert(0, replicas);
            }
        } else if value.isr == value.replicas {
            last.completed_ns.get_or_insert(*time_ns);
        }
    }
}

fn nodes<'a>(names: impl IntoIterator<Item = &'a String>) -> Nodes<'a> {
    names.into_iter().map(String::as_str).collect()
}

/// Returns the nodes that were probed before event `index`, if they are all of the replicas.
fn probed_replicas<'a>(
    history: &'a History,
    log: &ReplicatedLog<'a>,
    index: u64,
) -> Option<Nodes<'a>> {
    let (mut nodes, mut probed, mut members) = (Nodes::new(), BTreeSet::new(), BTreeSet::new());
    for probe in log.probes.iter().take_while(|probe| probe.index < index) {
        nodes.insert(history.probed.get(probe.node));
        probed.insert(probe.id);
        members.extend(&probe.state.isr);
    }
    let promise = history.promises.iter().find_map(|event| event.value.of(log.name));
    let is_complete = promise.map_or(members.is_subset(&probed), |it| it.replicas == nodes.len());
    (is_complete && !nodes.is_empty()).then_some(nodes)
}
