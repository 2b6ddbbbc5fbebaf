//! Grants the permissions to lose replicated records.
//!
//! A fault damages one replica, and the others must make up for it. Only an election can turn that
//! damage into a loss of the partition.
//!
//! | permission | scope | from | until |
//! |---|---|---|---|
//! | `shorten-replica` | a replica | a fault that damages it ([`Damage`]) | it has caught up |
//! | `remove-replica` | a replica | a reassignment that adds or removes it, or the replacement of its drained disk | it has caught up |
//! | `lose-committed` | a partition | the election of a damaged replica, or an unclean election | all replicas have converged |
//!
//! A damage has a size: it takes only records that were sent before it, and only from the offset that
//! the fault reports, or else from 0. An election spreads no more than that.
//!
//! An election counts unless the replica had made up for the damage by then. The evidence is a probe
//! of its log, or its entry into the ISR, which `checks/decisions/members.rs` verifies. A partition without probes shows neither
//! elections nor convergence, so it has `lose-committed` from the fault or the config on.
//!
//! Damages are granted in order of time, and an election that one of them has granted is not granted
//! again by a later damage of the same replica. The number of permissions therefore stays linear even
//! if that replica never catches up.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use history::COORDINATOR_TOPICS;
use history::fault::{Fault, Moment};
use history::{Effect, History, Probe};

use super::permission::{Act, Draft, Permission, Scope, Size};
use super::topic_of;
use crate::model::replicas::ReplicatedLog;
use crate::model::replicas::convergence::Convergence;
use crate::model::replicas::entries::Entry;
use crate::model::replicas::lane_topics::UNCLEAN;
use crate::model::replicas::leadership::Term;

const UNPROBED: &str = "no probe shows the partition's elections or its recovery";

/// An occasion on which replicas may have come to lack committed records.
#[derive(Debug)]
pub(super) struct Damage<'a> {
    pub(super) fault: &'a Fault,
    /// `None` for any node.
    pub(super) node: Option<&'a str>,
    /// `None` for all partitions of the node.
    pub(super) partition: Option<&'a str>,
    /// What the replica itself may do. `None` if it loses nothing that it had.
    pub(super) act: Option<Act>,
    pub(super) from_ns: u64,
    /// The earliest time at which the damaged replica may run.
    pub(super) running_ns: u64,
    /// The time by which all damage is done.
    pub(super) done_ns: u64,
    /// True if the node is known to restart with the damage.
    pub(super) restarts: bool,
}

impl Damage<'_> {
    /// Returns false if the controller knows of the loss, and so must not elect the replica.
    pub(super) fn can_spread(&self) -> bool {
        self.act != Some(Act::RemoveReplica)
    }

    /// Returns true if all damage was done before the fetch that led to `entry`. A request to add a
    /// replica can outlive its process, but not the registration of the next one (R3).
    pub(super) fn precedes(&self, entry: &Entry) -> bool {
        if self.restarts {
            let injected_ns = self.fault.injected().time_ns;
            entry
                .registered
                .is_some_and(|at| self.from_ns <= at.earliest_ns && injected_ns <= at.latest_ns)
        } else {
            // A forged fetch can itself cause a late entry.
            self.act.is_some() && self.done_ns <= entry.at.earliest_ns
        }
    }

    /// Returns what the replica of `partition` on `node` may lack.
    fn extent(&self, node: &str, partition: &str) -> Extent {
        let is_down = self.running_ns > self.from_ns;
        Extent {
            from: self.fault.lost_from(node, partition).unwrap_or(0),
            sent_by_ns: if is_down { self.running_ns } else { self.done_ns },
        }
    }
}

/// The records that a replica may lack.
#[derive(Clone, Copy)]
struct Extent {
    from: i64,
    sent_by_ns: u64,
}

impl Extent {
    fn union(self, other: Self) -> Self {
        Self { from: self.from.min(other.from), sent_by_ns: self.sent_by_ns.max(other.sent_by_ns) }
    }

    const fn size(self) -> Size {
        Size::Tail { from: self.from, sent_by_ns: self.sent_by_ns }
    }
}

pub(super) fn permissions(
    history: &History,
    logs: &[ReplicatedLog<'_>],
    damages: &[Damage<'_>],
) -> Vec<Permission> {
    let configs = Configs::new(history);
    let mut permissions = without_probes(&configs, damages);
    let mut damages: Vec<_> = damages.iter().collect();
    damages.sort_by_key(|damage| damage.running_ns);
    for log in logs.iter().filter(|log| !log.probes.is_empty()) {
        let mut grants = Grants::new(log, history.closing.is_empty());
        let probed: BTreeSet<&str> = log.probes_from(0).map(|(node, _)| node).collect();
        let assigned = log.assignments.during(0, u64::MAX).map(|replicas| replicas.nodes);
        let nodes = assigned.as_ref().map_or(probed.clone(), |assigned| assigned | &probed);
        let mut own = damages.clone();
        own.retain(|it| it.partition.is_none_or(|name| name == log.name));
        for (position, damage) in own.iter().enumerate() {
            let later = &own[position + 1..];
            match damage.node {
                Some(node) if assigned.is_some() && !nodes.contains(node) => {}
                Some(node) => grants.damage(damage, node, later),
                None => nodes.iter().for_each(|node| grants.damage(damage, node, later)),
            }
        }
        for moved in &log.assignments.moves {
            for node in nodes.iter().filter(|node| moved.involves(node)) {
                let draft =
                    Permission::of_fault(Act::RemoveReplica, moved.fault, grants.replica(node));
                let caught_up =
                    moved.completed_ns.and_then(|ns| grants.convergence().caught_up(node, ns));
                let end_ns = caught_up.map(|probe| probe.answered_ns);
                grants.add(draft.starting(moved.requested.time_ns), end_ns);
            }
        }
        if let Some(draft) = configs.unclean_election(log) {
            grants.unclean_elections(&draft);
        }
        permissions.append(&mut grants.permissions);
        permissions.extend(configs.unrecorded_moves(log));
    }
    permissions
}

fn without_probes(configs: &Configs<'_>, damages: &[Damage<'_>]) -> Vec<Permission> {
    let unprobed = |scope| Scope::Unprobed(Box::new(scope));
    let mut drafts = Vec::new();
    for damage in damages {
        let nodes = damage.node.map_or(Scope::All, |node| Scope::Nodes(vec![node.to_owned()]));
        let scope = damage.partition.map_or(nodes, |name| Scope::Replicas(name.to_owned()));
        let act = if damage.can_spread() { Act::LoseCommitted } else { Act::RemoveReplica };
        drafts.push(Permission::of_fault(act, damage.fault, unprobed(scope)));
    }
    for fault in configs.history.faults().with_effects(&[Effect::Reassignment]) {
        let scope = fault.targets.key.clone().map_or(Scope::All, Scope::Replicas);
        drafts.push(Permission::of_fault(Act::RemoveReplica, fault, unprobed(scope)));
    }
    let history = configs.history;
    let logged = history.node_logs.iter().filter_map(|event| event.value.partition.as_deref());
    let stored = history.disks.iter().map(|disk| disk.value.key.as_str());
    let topics = logged.chain(stored).map(topic_of).chain(configs.unclean.keys().copied());
    for topic in topics.collect::<BTreeSet<_>>() {
        drafts.extend(configs.enabled(topic, unprobed(Scope::Topic(topic.to_owned()))));
    }
    drafts.into_iter().map(|draft| draft.open(UNPROBED)).collect()
}

/// What the history states about unclean leader elections.
struct Configs<'a> {
    history: &'a History,
    /// The topics with a recorded guarantee, and when each first enabled such elections. Disabling
    /// them is ignored, because no event shows when the controller applies that.
    unclean: BTreeMap<&'a str, Option<Moment>>,
    is_enabled_anywhere: bool,
    client_topics: BTreeSet<&'a str>,
}

impl<'a> Configs<'a> {
    fn new(history: &'a History) -> Self {
        let mut unclean: BTreeMap<&str, Option<Moment>> = BTreeMap::new();
        for event in &history.promises {
            let at = Moment { index: event.index, time_ns: event.time_ns };
            for (topic, promise) in &event.value.topics {
                let first = unclean.entry(topic).or_default();
                *first = first.or(promise.unclean.then_some(at));
            }
        }
        let is_enabled_anywhere = unclean.values().any(Option::is_some)
            || history.plan.as_ref().is_some_and(|plan| {
                let configs = [&plan["topic_config"], &plan["cluster"]["system_config"]];
                configs.iter().any(|configs| configs[UNCLEAN] == "true")
            });
        let client_topics = history.names.iter().map(topic_of).collect();
        Self { history, unclean, is_enabled_anywhere, client_topics }
    }

    /// Returns false for a topic that a workload may reassign and reconfigure without an event.
    fn is_recorded(&self, topic: &str) -> bool {
        self.unclean.contains_key(topic)
            || self.client_topics.contains(topic)
            || COORDINATOR_TOPICS.contains(&topic)
    }

    /// Returns the permission for the reassignments of a partition that are not faults.
    fn unrecorded_moves(&self, log: &ReplicatedLog<'_>) -> Option<Permission> {
        let (topic, scope) = (topic_of(log.name), Scope::Replicas(log.name.to_owned()));
        let cause = "a workload's own reassignments";
        let draft = Permission::draft(Act::RemoveReplica, cause, scope, Size::Unbounded);
        match &log.lane {
            Some(lane) => lane.moves().first().map(|(at, _)| {
                draft.since(at.index, at.time_ns).open("the workload keeps moving replicas")
            }),
            None => {
                (!self.is_recorded(topic)).then(|| draft.open("the history does not record them"))
            }
        }
    }

    /// Returns the permission of a topic for which the run enabled unclean elections.
    fn enabled(&self, topic: &str, scope: Scope) -> Option<Draft> {
        let cause = format!("{UNCLEAN}=true");
        let draft = Permission::draft(Act::LoseCommitted, cause, scope, Size::Unbounded);
        match self.unclean.get(topic) {
            Some(first) => first.map(|at| draft.since(at.index, at.time_ns)),
            None => self.is_enabled_anywhere.then_some(draft),
        }
    }

    /// Returns the permission that an unclean election grants, unless the config rules one out.
    fn unclean_election(&self, log: &ReplicatedLog<'_>) -> Option<Draft> {
        let (topic, scope) = (topic_of(log.name), Scope::Replicas(log.name.to_owned()));
        let is_unknown = match &log.lane {
            Some(lane) if lane.topic.may_enable_unclean_elections() => {
                let cause = format!("{UNCLEAN}=true");
                return Some(Permission::draft(Act::LoseCommitted, cause, scope, Size::Unbounded));
            }
            Some(lane) => !lane.topic.has_clean_elections(),
            None => self.unclean.is_empty() || !self.is_recorded(topic),
        };
        self.enabled(topic, scope.clone()).or_else(|| {
            let cause = format!("an election with an unknown {UNCLEAN}");
            is_unknown.then(|| Permission::draft(Act::LoseCommitted, cause, scope, Size::Unbounded))
        })
    }
}

/// Adds the permissions of one probed partition.
struct Grants<'a> {
    log: &'a ReplicatedLog<'a>,
    /// True if an election may have followed the last sample.
    is_interrupted: bool,
    convergence: OnceCell<Convergence<'a>>,
    /// The probes in which each node leads, in history order.
    leading: BTreeMap<&'a str, Vec<&'a Probe>>,
    /// For each node, the lowest epoch for which none of its damages has granted an election.
    ungranted: BTreeMap<&'a str, i32>,
    permissions: Vec<Permission>,
}

impl<'a> Grants<'a> {
    fn new(log: &'a ReplicatedLog<'a>, is_interrupted: bool) -> Self {
        let mut leading: BTreeMap<&str, Vec<&Probe>> = BTreeMap::new();
        for (node, probe) in log.probes_from(0).filter(|(_, probe)| probe.leads) {
            leading.entry(node).or_default().push(probe);
        }
        Self {
            log,
            is_interrupted,
            convergence: OnceCell::new(),
            leading,
            ungranted: BTreeMap::new(),
            permissions: Vec::new(),
        }
    }

    fn convergence(&self) -> &Convergence<'a> {
        self.convergence.get_or_init(|| Convergence::new(self.log))
    }

    fn replica(&self, node: &str) -> Scope {
        Scope::Replica { partition: self.log.name.to_owned(), node: node.to_owned() }
    }

    /// Adds a permission that lasts until `end_ns`, or else as long as this incarnation of the topic.
    fn add(&mut self, draft: Draft, end_ns: Option<u64>) {
        let last = self.log.samples.last().filter(|_| self.log.is_replaced);
        let until_ns = end_ns.or(last.map(|sample| sample.received_ns)).unwrap_or(u64::MAX);
        self.permissions.extend(Some(draft.until(until_ns)).filter(|it| it.from_ns <= until_ns));
    }

    /// Iterates over the epochs from `lowest` on whose leader may have been elected at `from_ns` or
    /// later.
    fn elections(
        &self,
        from_ns: u64,
        lowest: i32,
    ) -> impl Iterator<Item = (i32, &'a Term<'a>)> + use<'a> {
        let (leadership, is_interrupted) = (&self.log.leadership, self.is_interrupted);
        let first = leadership.first_unseen(from_ns).into_iter();
        let later = first.flat_map(move |first| leadership.terms.range(first.max(lowest)..));
        let later = later.filter(move |(_, term)| term.seen_ns.is_some() || is_interrupted);
        later.map(|(epoch, term)| (*epoch, term))
    }

    /// Grants `damage` to the replica on `node`. The `later` damages are in order of time.
    fn damage(&mut self, damage: &Damage<'_>, node: &'a str, later: &[&Damage<'_>]) {
        let Damage { fault, running_ns, done_ns, .. } = *damage;
        let (log, caught_up) = (self.log, self.convergence().caught_up(node, done_ns));
        let (end_ns, extent) = (caught_up.map(|it| it.answered_ns), damage.extent(node, log.name));
        if let Some(act) = damage.act {
            let draft = Permission::of_fault(act, fault, self.replica(node));
            let size = if damage.can_spread() { extent.size() } else { Size::Unbounded };
            self.add(draft.starting(damage.from_ns).sized(size), end_ns);
        }
        if !damage.can_spread() || running_ns == u64::MAX {
            return;
        }
        let draft =
            Permission::of_fault(Act::LoseCommitted, fault, Scope::Replicas(log.name.to_owned()));
        // An election after the replica has its records again loses nothing.
        let refilled = self.convergence().refilled(node, extent.sent_by_ns);
        let probed = caught_up.into_iter().chain(refilled).map(|probe| probe.state.leader_epoch);
        let entry = log.entries.iter().find(|it| it.node == node && damage.precedes(it));
        let last_epoch = probed.chain(entry.map(|it| it.leader_epoch)).min().unwrap_or(i32::MAX);
        let lowest = self.ungranted.get(node).copied().unwrap_or(1);
        self.ungranted.insert(node, lowest.max(last_epoch.saturating_add(1)));
        let elected = self
            .elections(running_ns, lowest)
            .take_while(|(epoch, _)| *epoch <= last_epoch)
            .filter(|(_, term)| term.may_be_led_by(node))
            .map(|(epoch, term)| (epoch, log.leadership.before(node, epoch), term.seen_ns));
        let resumed = self.resumed(damage, node, end_ns.unwrap_or(u64::MAX));
        let resumed =
            resumed.map(|probe| (probe.state.leader_epoch, running_ns, Some(probe.asked_ns)));
        for (epoch, from_ns, seen_ns) in elected.chain(resumed) {
            let end_ns = seen_ns.and_then(|ns| self.convergence().converged_ns(epoch, ns));
            // The later damages do not grant this election again.
            let done = later.iter().take_while(|it| seen_ns.is_none_or(|ns| it.running_ns <= ns));
            let done = done.filter(|it| it.node.is_none_or(|own| own == node));
            let size = done.map(|it| it.extent(node, log.name)).fold(extent, Extent::union).size();
            self.add(draft.clone().starting(from_ns.max(running_ns)).sized(size), end_ns);
        }
    }

    /// Returns the last probe in which the damaged replica leads an epoch from before the damage.
    /// Without KRaft, a leader that restarts within its session keeps its epoch.
    fn resumed(&self, damage: &Damage<'_>, node: &str, until_ns: u64) -> Option<&'a Probe> {
        let probes = self.leading.get(node).filter(|_| damage.restarts)?;
        let new_epoch = self.log.leadership.first_unseen(damage.running_ns)?.max(1);
        let older = probes
            .partition_point(|it| it.answered_ns <= until_ns && it.state.leader_epoch < new_epoch);
        probes[..older].last().copied().filter(|it| it.asked_ns >= damage.running_ns)
    }

    fn unclean_elections(&mut self, draft: &Draft) {
        let log = self.log;
        let atomic = log.probes.iter().filter(|probe| probe.is_atomic());
        let states: BTreeMap<i32, _> =
            atomic.clone().map(|it| (it.state.partition_epoch, &it.state)).collect();
        // The election was clean if the partition's preceding state has the new leader in its ISR.
        let clean = atomic.filter(|probe| {
            let before = states.get(&(probe.state.partition_epoch - 1)).filter(|_| probe.leads);
            before.is_some_and(|it| {
                it.leader_epoch < probe.state.leader_epoch && it.isr.contains(&probe.id)
            })
        });
        let clean: BTreeSet<i32> = clean.map(|probe| probe.state.leader_epoch).collect();
        for (epoch, term) in self.elections(draft.start_ns(), 1) {
            let previous = log.leadership.terms.get(&(epoch - 1));
            let keeps_leader =
                previous.is_some_and(|it| !it.leaders.is_empty() && it.leaders == term.leaders);
            // A term also stands for the epochs up to the next one.
            let next = log.leadership.terms.range(epoch.saturating_add(1)..).next();
            let epochs = epoch..next.map_or(i32::MAX, |(next, _)| *next);
            let is_recorded =
                log.unclean_elections.as_ref().map(|it| it.range(epochs).next().is_some());
            if !keeps_leader && is_recorded.unwrap_or(!clean.contains(&epoch)) {
                let end_ns = term.seen_ns.and_then(|ns| self.convergence().converged_ns(epoch, ns));
                self.add(draft.clone().starting(term.not_before_ns.max(draft.start_ns())), end_ns);
            }
        }
    }
}
