//! Derives which records the replicas and the partitions can have lost.
//!
//! A fault damages one replica, and the others must make up for it. Only an election can turn that
//! damage into a loss of the partition.
//!
//! | permission | follows from | records |
//! |---|---|---|
//! | `shorten-replica` | a [`Damage`] | those of the damage; after a corruption, all that it had |
//! | `remove-replica` | a decision that unassigns the replica, or the replacement of its drained disk | all that it had |
//! | `lose-committed` | the election of a damaged replica | those of the damage, from the start of the new epoch on |
//! | `lose-committed` | an unclean election that the config allows | those of earlier leaders, from the winner's high watermark on |
//!
//! A replica need not know which of its corrupted files are sound, so it may discard its log and copy
//! the leader's. Its election still must not lose the intact records.
//!
//! An election counts unless the replica had made up for the damage by then. The evidence is a probe
//! of its log, or its entry into the ISR, which `checks/decisions/members.rs` verifies.
//!
//! Elections and removals come from the controller's record, and without one from the probes and the
//! requests. An election that neither shows is only possible, so its permission has a doubt.
//!
//! Damages are granted in order of time, and an election that one of them has granted is not granted
//! again by a later damage of the same replica. The number of permissions therefore stays linear even
//! if that replica never catches up.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use history::{Effect, History, Probe};

use super::damages::Damage;
use super::election_configs::Configs;
use super::losses::affects;
use super::permission::{Act, Draft, Extent, Loss, Permission, Scope, Size};
use super::topic_of;
use crate::model::decisions::Decisions;
use crate::model::decisions::partition::PartitionRecord;
use crate::model::decisions::state::State;
use crate::model::replicas::ReplicatedLog;
use crate::model::replicas::convergence::Convergence;
use crate::model::replicas::lane_topics::UNCLEAN;
use crate::model::replicas::leadership::Term;

const UNPROBED: &str = "no probe shows the partition's elections or its recovery";
const UNSEEN_ELECTION: &str = "no decision or probe shows such an election";
const UNSEEN_MOVE: &str = "no decision or request shows a reassignment";

pub(super) fn permissions(
    history: &History,
    decisions: &Decisions<'_>,
    logs: &[ReplicatedLog<'_>],
    damages: &[Damage<'_>],
) -> Vec<Permission> {
    let configs = Configs::new(history);
    let mut permissions = Vec::new();
    if decisions.gap.is_some() {
        permissions = without_probes(history, &configs, damages);
    }
    let mut damages: Vec<_> = damages.iter().collect();
    damages.sort_by_key(|damage| damage.running_ns);
    let mut granted = BTreeSet::new();
    for log in logs.iter().filter(|log| !log.probes.is_empty()) {
        let record = decisions.of(log.name, log.topic_id).filter(|it| it.is_complete);
        granted.extend(record.map(|it| (it.name, it.topic_id)));
        permissions
            .append(&mut Grants::new(history, decisions, log, record).all(&configs, &damages));
    }
    for record in decisions.all().filter(|_| decisions.gap.is_none()) {
        if !granted.contains(&(record.name, record.topic_id)) {
            let log = ReplicatedLog::unprobed(history, decisions, record);
            permissions.append(
                &mut Grants::new(history, decisions, &log, Some(record)).all(&configs, &damages),
            );
        }
    }
    permissions
}

fn without_probes(
    history: &History,
    configs: &Configs<'_>,
    damages: &[Damage<'_>],
) -> Vec<Permission> {
    let unprobed = |scope| Scope::Unprobed(Box::new(scope));
    let mut drafts = Vec::new();
    for damage in damages {
        let nodes = damage.node.map_or(Scope::All, |node| Scope::Nodes(vec![node.to_owned()]));
        let scope = damage.partition.map_or(nodes, |name| Scope::Replicas(name.to_owned()));
        let extent =
            damage.extent(damage.node.unwrap_or_default(), damage.partition.unwrap_or_default());
        let draft =
            |loss| Permission::of_fault(Act::Lose(loss), damage.fault, unprobed(scope.clone()));
        if damage.can_spread() {
            let election = draft(Loss::Committed).doubted(Some(UNSEEN_ELECTION));
            drafts.push(election.sized(Size::Tail(extent)));
        } else {
            drafts.push(draft(Loss::Removed));
        }
    }
    for fault in history.faults().with_effects(&[Effect::Reassignment]) {
        let scope = fault.targets.key.clone().map_or(Scope::All, Scope::Replicas);
        drafts.push(Permission::of_fault(Act::Lose(Loss::Removed), fault, unprobed(scope)));
    }
    let logged = history.node_logs.iter().filter_map(|event| event.value.partition.as_deref());
    let stored = history.disks.iter().map(|disk| disk.value.key.as_str());
    let topics = logged.chain(stored).map(topic_of).chain(configs.topics());
    for topic in topics.collect::<BTreeSet<_>>() {
        let draft = configs.enabled(topic, unprobed(Scope::Topic(topic.to_owned())));
        drafts.extend(draft.map(|it| it.doubted(Some(UNSEEN_ELECTION))));
    }
    drafts.into_iter().map(|draft| draft.open(UNPROBED)).collect()
}

/// The start of a leader epoch.
#[derive(Clone, Copy)]
struct Election {
    epoch: i32,
    from_ns: u64,
    /// `None` if it can only have followed the last sample.
    by_ns: Option<u64>,
    doubt: Option<&'static str>,
}

impl Election {
    fn recorded(State { at, value, .. }: &State<'_>) -> Self {
        let epoch = value.leader_epoch;
        Self { epoch, from_ns: at.earliest_ns, by_ns: Some(at.latest_ns), doubt: None }
    }

    fn sampled(epoch: i32, term: &Term<'_>, from_ns: u64) -> Self {
        let doubt = term.leaders.is_empty().then_some(UNSEEN_ELECTION);
        Self { epoch, from_ns, by_ns: term.seen_ns, doubt }
    }
}

/// Adds the permissions of one incarnation of a partition.
struct Grants<'a> {
    history: &'a History,
    decisions: &'a Decisions<'a>,
    log: &'a ReplicatedLog<'a>,
    /// Set only if it is complete.
    record: Option<&'a PartitionRecord<'a>>,
    convergence: OnceCell<Convergence<'a>>,
    /// The probes of each node, in history order.
    probes: OnceCell<BTreeMap<&'a str, Vec<&'a Probe>>>,
    /// The epochs that the record gives each node, in order.
    terms: OnceCell<BTreeMap<String, Vec<Election>>>,
    /// For each node, the lowest epoch for which none of its damages has granted an election.
    ungranted: BTreeMap<String, i32>,
    permissions: Vec<Permission>,
}

impl<'a> Grants<'a> {
    const fn new(
        history: &'a History,
        decisions: &'a Decisions<'a>,
        log: &'a ReplicatedLog<'a>,
        record: Option<&'a PartitionRecord<'a>>,
    ) -> Self {
        Self {
            history,
            decisions,
            log,
            record,
            convergence: OnceCell::new(),
            probes: OnceCell::new(),
            terms: OnceCell::new(),
            ungranted: BTreeMap::new(),
            permissions: Vec::new(),
        }
    }

    /// `damages` are those of all partitions, in order of time.
    fn all(mut self, configs: &Configs<'_>, damages: &[&Damage<'_>]) -> Vec<Permission> {
        let (log, brokers) = (self.log, &self.history.brokers);
        let states = self.record.iter().flat_map(|it| &it.states);
        let ids: BTreeSet<i32> = states.flat_map(|it| &it.value.replicas).copied().collect();
        let assigned = log.assignments.during(0, u64::MAX).map(|replicas| replicas.nodes);
        let is_known = assigned.is_some() || self.record.is_some();
        let probed: BTreeSet<_> = log.probes.iter().map(|it| it.node).collect();
        let probed = probed.into_iter().map(|it| self.history.probed.get(it));
        let others = probed.chain(assigned.into_iter().flatten()).map(str::to_owned);
        let nodes: BTreeSet<String> =
            ids.iter().map(|id| brokers.name(*id)).chain(others).collect();
        let mut own = damages.to_vec();
        own.retain(|it| it.partition.is_none_or(|name| name == log.name));
        for (position, damage) in own.iter().enumerate() {
            let later = &own[position + 1..];
            match damage.node {
                Some(node) if is_known && !nodes.contains(node) => {}
                Some(node) => self.damage(damage, node, later),
                None => nodes.iter().for_each(|node| self.damage(damage, node, later)),
            }
        }
        if let Some(record) = self.record {
            for id in ids {
                self.recorded_removals(record, id);
            }
            self.recorded_unclean_elections(record);
        } else {
            for node in &nodes {
                self.requested_removals(configs, node);
            }
            if let Some(draft) = configs.unclean_election(log) {
                self.sampled_unclean_elections(&draft);
            }
        }
        self.permissions
    }

    fn convergence(&self) -> &Convergence<'a> {
        self.convergence.get_or_init(|| Convergence::new(self.log))
    }

    fn probes(&self, node: &str) -> &[&'a Probe] {
        let by_node = self.probes.get_or_init(|| {
            let mut by_node: BTreeMap<_, Vec<_>> = BTreeMap::new();
            for (node, probe) in self.log.probes_from(0) {
                by_node.entry(node).or_default().push(probe);
            }
            by_node
        });
        by_node.get(node).map_or(&[], Vec::as_slice)
    }

    /// Splits the probes of `node` where it first reported `epoch` or a later one.
    fn probes_around(&self, node: &str, epoch: i32) -> (&[&'a Probe], &[&'a Probe]) {
        let (probes, before_ns) = (self.probes(node), self.log.leadership.before_on(node, epoch));
        probes.split_at(probes.partition_point(|it| Some(it.asked_ns) <= before_ns))
    }

    fn terms(&self) -> &BTreeMap<String, Vec<Election>> {
        self.terms.get_or_init(|| {
            let (mut terms, mut epoch) = (BTreeMap::<_, Vec<_>>::new(), None);
            for state in self.record.iter().flat_map(|it| &it.states) {
                let is_new =
                    epoch.replace(state.value.leader_epoch) != Some(state.value.leader_epoch);
                if let Some(leader) = state.value.leader.filter(|_| is_new) {
                    let node = self.history.brokers.name(leader);
                    terms.entry(node).or_default().push(Election::recorded(state));
                }
            }
            terms
        })
    }

    fn replica(&self, node: &str) -> Scope {
        Scope::Replica { partition: self.log.name.to_owned(), node: node.to_owned() }
    }

    fn partition(&self) -> Scope {
        Scope::Replicas(self.log.name.to_owned())
    }

    /// Adds a loss from which the replicas have recovered at `end_ns`, or else not in this
    /// incarnation of the topic.
    fn add(&mut self, draft: Draft, extent: Extent, end_ns: Option<u64>) {
        let last = self.log.samples.last().filter(|_| self.log.is_replaced);
        // A lane can lose records and delete its topic before the next sample.
        let deleted_ns = self.record.and_then(|it| it.deleted).map_or(0, |it| it.latest_ns);
        let until_ns = end_ns.or(last.map(|it| it.received_ns.max(deleted_ns))).unwrap_or(u64::MAX);
        let permission = draft.sized(Size::Tail(extent)).until(until_ns);
        self.permissions.extend(Some(permission).filter(|it| it.from_ns <= until_ns));
    }

    fn add_election(&mut self, draft: &Draft, election: Election, extent: Extent) {
        let Election { epoch, from_ns, by_ns, doubt } = election;
        let end_ns = by_ns.and_then(|ns| self.convergence().converged_ns(epoch, ns));
        self.add(
            draft.clone().starting(from_ns.max(draft.start_ns())).doubted(doubt),
            extent,
            end_ns,
        );
    }

    /// Iterates over the epochs from `lowest` on whose leader may have been elected at `from_ns` or
    /// later, according to the samples.
    fn sampled_terms(
        &self,
        from_ns: u64,
        lowest: i32,
    ) -> impl Iterator<Item = (i32, &'a Term<'a>)> + use<'a> {
        // An election may have followed the last sample of an interrupted run.
        let (leadership, is_interrupted) = (&self.log.leadership, self.history.closing.is_empty());
        let first = leadership.first_unseen(from_ns).into_iter();
        let later = first.flat_map(move |first| leadership.terms.range(first.max(lowest)..));
        let later = later.filter(move |(_, term)| term.seen_ns.is_some() || is_interrupted);
        later.map(|(epoch, term)| (*epoch, term))
    }

    /// Returns the elections that `node` may have won at `from_ns` or later, in the inclusive range.
    fn won_by(&self, node: &str, from_ns: u64, (lowest, last): (i32, i32)) -> Vec<Election> {
        if self.record.is_some() {
            let terms = self.terms().get(node).map_or(&[][..], Vec::as_slice);
            let earlier = terms.partition_point(|it| it.epoch < lowest || it.by_ns < Some(from_ns));
            return terms[earlier..].iter().copied().take_while(|it| it.epoch <= last).collect();
        }
        let terms = self.sampled_terms(from_ns, lowest).take_while(|(epoch, _)| *epoch <= last);
        let own = terms.filter(|(_, term)| term.may_be_led_by(node));
        let before = |epoch| self.log.leadership.before(node, epoch);
        own.map(|(epoch, term)| Election::sampled(epoch, term, before(epoch))).collect()
    }

    /// Grants `damage` to the replica on `node`. The `later` damages are in order of time.
    fn damage(&mut self, damage: &Damage<'_>, node: &str, later: &[&Damage<'_>]) {
        let Damage { fault, running_ns, done_ns, .. } = *damage;
        let (log, caught_up) = (self.log, self.convergence().caught_up(node, done_ns));
        let entry = log.entries.iter().find(|it| it.node == node && damage.precedes(it));
        let entered_ns = entry.filter(|_| log.probes.is_empty()).map(|it| it.at.latest_ns);
        let (end_ns, extent) =
            (caught_up.map(|it| it.answered_ns).or(entered_ns), damage.extent(node, log.name));
        let is_corruption = fault.has_any(&[Effect::ReplicaCorruption]);
        if let Some(loss) = damage.loss {
            let draft = Permission::of_fault(Act::Lose(loss), fault, self.replica(node));
            let extent = if damage.can_spread() { extent } else { Extent::ALL };
            let from = if is_corruption { 0 } else { extent.from };
            let extent = Extent { from, rejoined: entry.map(|it| it.at.latest()), ..extent };
            self.add(draft.starting(damage.from_ns), extent, end_ns);
        }
        if !damage.can_spread() || running_ns == u64::MAX {
            return;
        }
        let draft = Permission::of_fault(Act::Lose(Loss::Committed), fault, self.partition());
        let draft = draft.starting(running_ns);
        // The later damages do not grant the same election again.
        let all_until = |by_ns: Option<u64>| {
            let done =
                later.iter().take_while(move |it| by_ns.is_none_or(|ns| it.running_ns <= ns));
            let done = done.filter(|it| it.node.is_none_or(|own| own == node));
            done.map(|it| it.extent(node, log.name)).fold(extent, Extent::union)
        };
        // An election after the replica has its records again loses nothing.
        let refilled = self.convergence().refilled(node, extent.sent_by_ns);
        let probed = caught_up.into_iter().chain(refilled).map(|probe| probe.state.leader_epoch);
        let last_epoch = probed.chain(entry.map(|it| it.leader_epoch)).min().unwrap_or(i32::MAX);
        let lowest = self.ungranted.get(node).copied().unwrap_or(1);
        self.ungranted.insert(node.to_owned(), lowest.max(last_epoch.saturating_add(1)));
        let lowest = lowest.max(self.first_epoch_of_process(damage, node).unwrap_or(0));
        for election in self.won_by(node, running_ns, (lowest, last_epoch)) {
            let mut extent = Extent { epoch: Some(election.epoch), ..all_until(election.by_ns) };
            // A corruption can leave a gap below the end of the log.
            if !is_corruption {
                extent.from = extent.from.max(self.start_of(node, election.epoch).unwrap_or(0));
            }
            self.add_election(&draft, election, extent);
        }
        if let Some(probe) = self.resumed(damage, node, end_ns.unwrap_or(u64::MAX)) {
            let (epoch, by_ns) = (probe.state.leader_epoch, Some(probe.asked_ns));
            let election = Election { epoch, from_ns: running_ns, by_ns, doubt: None };
            self.add_election(&draft, election, all_until(by_ns));
        }
    }

    /// Returns the lowest epoch that the process which starts with `damage` can lead.
    fn first_epoch_of_process(&self, damage: &Damage<'_>, node: &str) -> Option<i32> {
        let states = &self.record.filter(|_| damage.restarts)?.states;
        let mut all = self.decisions.registrations.iter();
        let (_, own) = all.find(|(id, _)| self.history.brokers.name(**id) == node)?;
        let registered = own.get(own.partition_point(|it| it.latest_ns < damage.from_ns))?;
        let earlier = &states[..states.partition_point(|it| it.at.index < registered.index)];
        Some(earlier.last()?.value.leader_epoch.saturating_add(1))
    }

    /// Returns the log end offset with which `node` began to lead `epoch`, if its cache shows that.
    fn start_of(&self, node: &str, epoch: i32) -> Option<i64> {
        let probe = self.probes_around(node, epoch).1.first().filter(|it| it.leads)?;
        let &(own, start) = probe.epochs.last()?;
        // A deletion moves the start of the first epoch.
        (own == epoch && start > probe.state.log_start).then_some(start)
    }

    /// Returns the last probe in which the damaged replica leads an epoch from before the damage.
    /// Without KRaft, a leader that restarts within its session keeps its epoch.
    fn resumed(&self, damage: &Damage<'_>, node: &str, until_ns: u64) -> Option<&'a Probe> {
        let new_epoch = self.log.leadership.first_unseen(damage.running_ns)?.max(1);
        let older = self.probes_around(node, new_epoch).0.iter().rev();
        let mut since = older.take_while(|it| damage.restarts && it.asked_ns >= damage.running_ns);
        since.find(|it| it.leads && it.answered_ns <= until_ns).copied()
    }

    /// Grants each interval in which `broker` was not assigned. It may delete its log at any time until
    /// it has caught up again.
    fn recorded_removals(&mut self, record: &PartitionRecord<'_>, broker: i32) {
        let node = &self.history.brokers.name(broker);
        let is_assigned = |state: &State<'_>| state.value.replicas.contains(&broker);
        let mut runs = record.states.chunk_by(|a, b| is_assigned(a) == is_assigned(b)).peekable();
        while let Some(run) = runs.next() {
            let Some(removal) = run.first().filter(|it| !is_assigned(it)) else { continue };
            let assigned = runs.peek().copied().unwrap_or_default();
            let member = assigned.iter().find(|it| it.value.isr.contains(&broker));
            let end_ns = assigned.first().zip(member).and_then(|(first, member)| {
                self.convergence().rejoined_ns(node, member.value.leader_epoch, first.at.latest_ns)
            });
            // The record dates a decision only roughly, but a broker deletes nothing until it knows.
            let unaware = self.probes_around(node, removal.value.leader_epoch).0.last();
            let unaware_ns =
                unaware.map_or(0, |it| removal.at.latest_ns.min(it.answered_ns.saturating_add(1)));
            let (cause, scope) = ("the reassignment", self.replica(node));
            let draft = Permission::draft(Act::Lose(Loss::Removed), cause, scope, Size::Unbounded)
                .since(removal.at.index, removal.at.earliest_ns.max(unaware_ns));
            self.add(
                draft,
                Extent { rejoined: member.map(|it| it.at.latest()), ..Extent::ALL },
                end_ns,
            );
        }
    }

    fn requested_removals(&mut self, configs: &Configs<'_>, node: &str) {
        let (log, act) = (self.log, Act::Lose(Loss::Removed));
        for moved in log.assignments.moves.iter().filter(|it| it.involves(node)) {
            let draft = Permission::of_fault(act, moved.fault, self.replica(node));
            let caught_up =
                moved.completed_ns.and_then(|ns| self.convergence().caught_up(node, ns));
            let end_ns = caught_up.map(|probe| probe.answered_ns);
            self.add(draft.starting(moved.requested.time_ns), Extent::ALL, end_ns);
        }
        let cause = "a workload's own reassignments";
        let draft = Permission::draft(act, cause, self.replica(node), Size::Unbounded);
        let permission = match &log.lane {
            Some(lane) => {
                let is_own = |id: &i32| self.history.brokers.node(*id) == Some(node);
                lane.first_removal(is_own).map(|at| draft.since(at.index, at.time_ns))
            }
            None => {
                (!configs.is_recorded(topic_of(log.name))).then(|| draft.doubted(Some(UNSEEN_MOVE)))
            }
        };
        self.permissions.extend(permission.map(|it| it.open("no event shows their end")));
    }

    fn recorded_unclean_elections(&mut self, record: &PartitionRecord<'_>) {
        let elections = record.elections();
        for election in elections.filter(|it| !it.is_clean() && it.state.configs.allows_unclean) {
            let (at, node) = (election.state.at, &self.history.brokers.name(election.leader));
            let (act, cause) = (Act::Lose(Loss::Committed), format!("{UNCLEAN}=true"));
            let draft = Permission::draft(act, cause, self.partition(), Size::Unbounded);
            let election = Election::recorded(election.state);
            let others = self.terms().iter().filter(|(other, _)| *other != node);
            let deposed_ns =
                others.map(|(other, terms)| self.deposed_ns(other, terms, election.epoch));
            let sent_by_ns = deposed_ns.fold(at.latest_ns, u64::max);
            let extent = Extent { sent_by_ns, ..self.beyond_winner(node, election) };
            self.add_election(&draft.since(at.index, at.earliest_ns), election, extent);
        }
    }

    /// Returns a time after which `node` appends nothing as the leader of its `terms` before `epoch`.
    fn deposed_ns(&self, node: &str, terms: &[Election], epoch: i32) -> u64 {
        let Some(last) = terms[..terms.partition_point(|it| it.epoch < epoch)].last() else {
            return 0;
        };
        let informed = self.probes_around(node, last.epoch.saturating_add(1)).1.first();
        // The next process registers anew, and so leads no epoch of this one.
        let mut crashes = self.history.faults().with_effects(&[Effect::Crash]);
        let killed_ns = crashes.find_map(|fault| {
            let report = fault.injection.as_ref()?;
            report.evidence.get(node)?.code?;
            (last.by_ns <= Some(fault.requested.time_ns)).then_some(report.at.time_ns)
        });
        informed.map(|it| it.answered_ns).into_iter().chain(killed_ns).min().unwrap_or(u64::MAX)
    }

    /// Returns the records that `node` may have lacked when it won `election`. Above its high
    /// watermark, its log can differ from the committed one.
    fn beyond_winner(&self, node: &str, election: Election) -> Extent {
        let probe = self.probes_around(node, election.epoch).0.last();
        // A move between log directories can replace the log with a shorter copy.
        let is_moved = self.history.faults().with_effects(&[Effect::LogDirMove]).next().is_some();
        let from = probe.filter(|_| !is_moved).map_or(0, |probe| {
            let since = self.permissions.iter().filter(|it| {
                affects(it, node)
                    && probe.asked_ns <= it.until_ns
                    && election.by_ns.is_none_or(|ns| it.from_ns <= ns)
            });
            let committed = probe.state.high_watermark.min(probe.state.log_end);
            since.map(|it| Extent::of(it).from).fold(committed, i64::min)
        });
        Extent { from, epoch: Some(election.epoch), ..Extent::ALL }
    }

    fn sampled_unclean_elections(&mut self, draft: &Draft) {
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
        for (epoch, term) in self.sampled_terms(draft.start_ns(), 1) {
            let previous = log.leadership.terms.get(&(epoch - 1));
            let keeps_leader =
                previous.is_some_and(|it| !it.leaders.is_empty() && it.leaders == term.leaders);
            if !keeps_leader && !clean.contains(&epoch) {
                let election = Election::sampled(epoch, term, term.not_before_ns);
                // A leader that no sample shows may have lacked any record.
                let is_direct = previous.is_some_and(|it| !it.leaders.is_empty());
                let extent = match term.leaders.first().filter(|_| is_direct) {
                    Some(node) => self.beyond_winner(node, election),
                    None => Extent { epoch: Some(epoch), ..Extent::ALL },
                };
                self.add_election(draft, election, extent);
            }
        }
    }
}
