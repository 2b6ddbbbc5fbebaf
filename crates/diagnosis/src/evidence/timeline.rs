//! The timeline of one partition, from every source that a run has about it.
//!
//! | source | shows |
//! |---|---|
//! | the controller's decisions | every leader, ISR and ELR, with bounds on its time |
//! | the nodes' logs | where a leader started its epoch, and each truncation |
//! | the disks | the leader epoch of each record that is left at the end |
//! | probes | the offsets and the leader epoch cache of a replica, at some moments |
//!
//! Any of them can be missing. A probe of Kafka reads the epoch cache through Fetch, so a defect in
//! Fetch falsifies it. If a leader's own log or disk contradicts its probe, no cache of that
//! partition is used, and the diagnosis says so.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use checkers::model::compaction::may_rewrite;
use checkers::model::decisions::Decisions;
use checkers::model::decisions::partition::PartitionRecord;
use checkers::model::decisions::state::{Election, ElectionKind, State};
use checkers::model::downtime::Downtime;
use checkers::model::replicas::{MAX_LOG_DELAY_NS, ReplicatedLog, replicated_logs};
use checkers::model::timeline::{Claim, Timelines};
use history::{At, History, NodeEvent, NodeLogValue, OnDisk, Probe};

use super::false_offsets::has_false_offset;
use super::faults::DISK_DAMAGE;
use super::probes::{epoch_at, epoch_in, leaderless_epochs, recreated_name};
use crate::finding::facts::{Fact, Statement};

/// The timelines of a run. Each is built on its first use.
pub(crate) struct Partitions<'a> {
    history: &'a History,
    decisions: &'a Decisions<'a>,
    logs: &'a [ReplicatedLog<'a>],
    claims: &'a Timelines<'a>,
    has_false_offsets: bool,
    built: Vec<OnceCell<Timeline<'a>>>,
}

/// Calls `read` with the timelines of `history`, which borrow from this function.
pub(crate) fn with_partitions<T>(
    history: &History,
    read: impl for<'a> FnOnce(&'a Partitions<'a>) -> T,
) -> T {
    let decisions = &Decisions::new(history);
    let (logs, claims) = (&replicated_logs(history, decisions), &Timelines::new(history));
    let built = logs.iter().map(|_| OnceCell::new()).collect::<Vec<_>>();
    // A disk can make a leader lose records within its epoch.
    let damages: Vec<_> = history.faults().with_effects(DISK_DAMAGE).collect();
    let mut intact = logs.iter().filter(|log| damages.iter().all(|it| it.spares(log.name)));
    let has_false_offsets = intact.any(|it| has_false_offset(history, it));
    read(&Partitions { history, decisions, logs, claims, has_false_offsets, built })
}

impl<'a> Partitions<'a> {
    /// Iterates over the incarnations of `partition`, which has its name for clients or for
    /// brokers.
    pub(crate) fn all(&self, partition: &str) -> impl Iterator<Item = &Timeline<'a>> {
        let recreated = recreated_name(self.history, partition);
        let name = recreated.as_deref().unwrap_or(partition);
        let positions = self.logs.partition_point(|it| it.name < name)
            ..self.logs.partition_point(|it| it.name <= name);
        let is_meant = move |at: &usize| recreated.is_none() || !self.logs[*at].is_replaced;
        positions.filter(is_meant).map(|at| {
            self.built[at].get_or_init(|| {
                let log = &self.logs[at];
                let decided = self.decisions.of(log.name, log.topic_id);
                let has_false_offsets = self.has_false_offsets;
                Timeline {
                    has_false_offsets,
                    ..Timeline::new(self.history, log, decided, self.claims)
                }
            })
        })
    }

    /// Returns the incarnation that the queue's clients call `partition`.
    pub(crate) fn of_clients(&self, partition: &str) -> Option<&Timeline<'a>> {
        self.all(partition)
            .max_by_key(|it| (it.log.client_name == Some(partition), !it.log.is_replaced))
    }
}

/// A leader epoch that had a leader.
#[derive(Debug, Default)]
pub(crate) struct Term<'a> {
    pub(crate) epoch: i32,
    pub(crate) leader: Option<String>,
    /// A time at which it had not begun.
    pub(crate) not_before_ns: u64,
    /// A time by which it had begun.
    pub(crate) seen_ns: u64,
    /// The leader's log end offset at its election.
    pub(crate) start: Option<i64>,
    /// The epochs of a log that has this one, and thus those of its leader's log.
    pub(crate) epochs: &'a [(i32, i64)],
    /// The first probe of its leader.
    pub(crate) probe: Option<&'a Probe>,
    /// The controller's last state before it, and its first.
    pub(crate) decided: Option<(&'a State<'a>, &'a State<'a>)>,
    /// The event that shows `start`.
    pub(crate) evidence: Option<u64>,
}

impl Term<'_> {
    /// Returns true if the controller's record shows that an unclean election began it.
    pub(crate) fn is_unclean(&self) -> bool {
        let election =
            self.decided.and_then(|(before, after)| Election::between(before.value, after));
        election.is_some_and(|it| it.kind == ElectionKind::Unclean)
    }
}

pub(crate) struct Timeline<'a> {
    pub(crate) history: &'a History,
    pub(crate) log: &'a ReplicatedLog<'a>,
    pub(crate) decided: Option<&'a PartitionRecord<'a>>,
    pub(crate) downtime: &'a Downtime<'a>,
    /// In order of time.
    pub(crate) claims: Vec<Claim<'a>>,
    /// The terms that any source shows, by epoch.
    pub(crate) terms: Vec<Term<'a>>,
    /// The epochs that are known to have had no leader.
    pub(crate) leaderless: BTreeSet<i32>,
    pub(crate) messages: Vec<&'a At<NodeLogValue>>,
    pub(crate) disks: Vec<&'a OnDisk>,
    /// A leader's probe that its own log or disk contradicts.
    pub(crate) conflict: Option<Fact>,
    /// True if a Produce response of the run, for any partition, had a wrong offset.
    pub(crate) has_false_offsets: bool,
    /// True if compaction can have moved the start of an epoch in a replica's cache.
    pub(crate) is_compacted: bool,
}

impl<'a> Timeline<'a> {
    fn new(
        history: &'a History,
        log: &'a ReplicatedLog<'a>,
        decided: Option<&'a PartitionRecord<'a>>,
        timelines: &'a Timelines<'a>,
    ) -> Self {
        let mut claims = timelines.of(log).claims;
        claims.sort_by_key(|it| it.time_ns);
        let messages = history.node_logs.iter();
        let is_last = !log.is_replaced && decided.is_none_or(|it| it.deleted.is_none());
        let mut timeline = Self {
            history,
            log,
            decided,
            downtime: &timelines.downtime,
            claims,
            terms: Vec::new(),
            leaderless: leaderless_epochs(&log.probes),
            messages: messages
                .filter(|it| it.value.partition.as_deref() == Some(log.name))
                .collect(),
            disks: history.disks.iter().filter(|it| is_last && it.value.key == log.name).collect(),
            conflict: None,
            has_false_offsets: false,
            is_compacted: may_rewrite(history, log.name),
        };
        timeline.find_terms();
        timeline.add_logged_starts();
        timeline.conflict = timeline.terms.iter().find_map(|it| timeline.conflict_in(it));
        timeline.add_caches();
        timeline
    }

    fn find_terms(&mut self) {
        let mut terms = BTreeMap::new();
        let states = self.decided.map_or(&[][..], |it| &it.states);
        for (position, state) in states.iter().enumerate() {
            let (epoch, before) = (state.value.leader_epoch, states[..position].last());
            let Some(leader) = state.value.leader else {
                self.leaderless.insert(epoch);
                continue;
            };
            self.leaderless.remove(&epoch);
            terms.entry(epoch).or_insert_with(|| Term {
                epoch,
                leader: Some(self.history.brokers.name(leader)),
                not_before_ns: state.at.earliest_ns,
                seen_ns: state.at.latest_ns,
                decided: before.map(|before| (before, state)),
                ..Term::default()
            });
        }
        let sampled = &self.log.leadership.terms;
        let led = sampled.iter().filter(|it| !it.1.leaders.is_empty()).map(|it| *it.0);
        let listed = self.caches().flat_map(|it| it.epochs).map(|it| it.0);
        for epoch in led.chain(listed).filter(|it| !self.leaderless.contains(it)) {
            let (own, range) = (sampled.get(&epoch), sampled.range(..=epoch).next_back());
            terms.entry(epoch).or_insert_with(|| Term {
                epoch,
                leader: own.and_then(|it| it.leaders.first()).map(ToString::to_string),
                not_before_ns: range.map_or(0, |it| it.1.not_before_ns),
                seen_ns: sampled.range(epoch..).find_map(|it| it.1.seen_ns).unwrap_or(u64::MAX),
                ..Term::default()
            });
        }
        for probe in self.log.probes.iter().filter(|it| it.leads) {
            if let Some(term) = terms.get_mut(&probe.state.leader_epoch) {
                term.probe.get_or_insert(*probe);
            }
        }
        self.terms = terms.into_values().collect();
    }

    /// A message names no epoch. It belongs to a term if its node logged no other election from
    /// then until its next term, and cannot have been late with that of its previous one.
    fn add_logged_starts(&mut self) {
        let nodes: BTreeSet<_> = self.terms.iter().filter_map(|it| it.leader.clone()).collect();
        let known_until_ns = self.decided.map_or(0, |it| it.known_until_ns);
        for node in nodes {
            let is_own = |it: &&&At<NodeLogValue>| {
                it.value.event == NodeEvent::Election && it.value.node == node
            };
            let logged: Vec<_> = self.messages.iter().filter(is_own).collect();
            let until = |time_ns| logged.partition_point(|it| it.time_ns < time_ns);
            let own = self.terms.iter_mut().filter(|it| it.leader.as_ref() == Some(&node));
            let (mut own, mut unlogged_until_ns) = (own.peekable(), 0);
            while let Some(term) = own.next() {
                let end_ns = own.peek().map_or(u64::MAX, |it| it.not_before_ns).min(known_until_ns);
                match logged.get(until(term.not_before_ns)..until(end_ns)) {
                    Some([only]) if unlogged_until_ns <= only.time_ns => {
                        term.start = only.value.offset.filter(|_| term.decided.is_some());
                        term.evidence = term.start.map(|_| only.index);
                    }
                    Some([_, ..]) => {}
                    _ => unlogged_until_ns = term.seen_ns.saturating_add(MAX_LOG_DELAY_NS),
                }
            }
        }
    }

    /// Returns the first probe of the leader of `term` that has another start than its log or its
    /// disk.
    fn conflict_in(&self, term: &Term<'_>) -> Option<Fact> {
        let node = term.leader.clone()?;
        let on_disk = || {
            let disk = Cache::of_disk(self.disks.iter().find(|it| it.value.node == node)?);
            disk.start_of(term.epoch).zip(Some(disk.index)).filter(|_| !self.is_compacted)
        };
        let (start, index) = term.start.zip(term.evidence).or_else(on_disk)?;
        let mut own = self.log.probes.iter().filter(|it| {
            it.leads
                && it.state.leader_epoch == term.epoch
                && !it.is_atomic()
                && it.state.log_start < start
        });
        own.find_map(|probe| {
            let probed = Cache::of_probe(probe).start_of(term.epoch);
            // An epoch without records may be missing, and a failed request leaves an empty cache.
            let is_omitted =
                start < probe.state.high_watermark && probe.epochs.last()?.0 < term.epoch;
            (is_omitted || probed.is_some_and(|it| it != start)).then(|| {
                let (node, epoch, is_logged) = (node.clone(), term.epoch, term.start.is_some());
                Statement::Conflict { node, epoch, start, is_logged, probed }
                    .citing([index, probe.index])
            })
        })
    }

    /// Completes each term from the caches, of which its leader's own is the best.
    fn add_caches(&mut self) {
        // An empty follower lists epochs that it never had, also some that had a leader.
        let echoed = leaderless_epochs(&self.log.probes);
        let mut best: BTreeMap<i32, (bool, Cache<'a>)> = BTreeMap::new();
        for cache in self.caches() {
            for &(epoch, _) in cache.epochs.iter().filter(|it| !echoed.contains(&it.0)) {
                let leader = self.term(epoch).and_then(|it| it.leader.as_deref());
                let is_own = leader == Some(self.history.probed.get(cache.node));
                let known = best.entry(epoch).or_insert((is_own, cache));
                let rank = |(is_own, it): (bool, Cache<'_>)| (it.start_of(epoch).is_some(), is_own);
                if rank((is_own, cache)) > rank(*known) {
                    *known = (is_own, cache);
                }
            }
        }
        for term in &mut self.terms {
            let Some((_, cache)) = best.get(&term.epoch) else { continue };
            term.epochs = cache.epochs;
            if term.start.is_none() {
                // Deletions raise the start of the oldest epoch, which is then only an upper bound.
                let entry = cache.epochs.iter().find(|it| it.0 == term.epoch);
                (term.start, term.evidence) = (entry.map(|it| it.1), Some(cache.index));
            }
        }
    }

    /// Iterates over the epoch caches that can be trusted, in history order.
    pub(crate) fn caches(&self) -> impl Iterator<Item = Cache<'a>> {
        let probes = self.log.probes.iter().filter(|_| self.conflict.is_none());
        probes.map(|it| Cache::of_probe(it)).chain(self.disks.iter().map(|it| Cache::of_disk(it)))
    }

    pub(crate) fn term(&self, epoch: i32) -> Option<&Term<'a>> {
        self.terms.binary_search_by_key(&epoch, |it| it.epoch).ok().map(|at| &self.terms[at])
    }

    /// Returns true if each of `epochs` is a term, or had no leader.
    pub(crate) fn knows(&self, mut epochs: RangeInclusive<i32>) -> bool {
        epochs.all(|it| self.leaderless.contains(&it) || self.term(it).is_some())
    }

    /// Returns the terms after `epoch`.
    pub(crate) fn after(&self, epoch: i32) -> &[Term<'a>] {
        &self.terms[self.terms.partition_point(|it| it.epoch <= epoch)..]
    }

    /// Iterates over the probes of `node`.
    pub(crate) fn probes_of(
        &self,
        node: &str,
    ) -> impl DoubleEndedIterator<Item = &'a Probe> + Clone + use<'a> {
        let node = self.history.probed.find(node);
        self.log.probes.iter().copied().filter(move |it| Some(it.node) == node)
    }

    /// Returns the leader epoch of the record that `probe` has at `offset`, if its cache can be
    /// trusted.
    pub(crate) fn epoch_at(&self, probe: &Probe, offset: i64) -> Option<i32> {
        epoch_at(probe, offset).filter(|_| self.conflict.is_none())
    }
}

/// The leader epochs of one replica's log, from a probe or from its disk.
#[derive(Clone, Copy)]
pub(crate) struct Cache<'a> {
    pub(crate) index: u64,
    pub(crate) node: history::NameId,
    pub(crate) epochs: &'a [(i32, i64)],
    log_start: i64,
    log_end: i64,
}

impl<'a> Cache<'a> {
    fn of_probe(Probe { index, node, epochs, state, .. }: &'a Probe) -> Self {
        Self {
            index: *index,
            node: *node,
            epochs,
            log_start: state.log_start,
            log_end: state.log_end,
        }
    }

    fn of_disk(OnDisk { index, node, value, .. }: &'a OnDisk) -> Self {
        let (log_start, log_end) = (value.log_start, value.log_end);
        Self { index: *index, node: *node, epochs: &value.epochs, log_start, log_end }
    }

    /// Returns the start of `epoch`, unless a deletion may have raised it.
    fn start_of(&self, epoch: i32) -> Option<i64> {
        let (_, start) = self.epochs.iter().find(|it| it.0 == epoch)?;
        Some(*start).filter(|it| self.log_start == 0 || self.log_start < *it)
    }

    pub(crate) fn epoch_at(&self, offset: i64) -> Option<i32> {
        epoch_in(self.epochs, offset).filter(|_| (self.log_start..self.log_end).contains(&offset))
    }
}
