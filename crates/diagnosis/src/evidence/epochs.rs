//! Reconstructs the leader epochs of one partition from imported broker logs.
//!
//! One pass over the partition's events collects each epoch's leader, start offset and last ISR,
//! and each truncation with the state of the node that logged it. Every later query is a lookup.
//!
//! Events of different nodes are related by epochs and offsets where possible, because their clocks
//! and time zones may differ. Any node's log may be missing, so what no line shows is recorded in
//! [`Failover::unlogged`].

use std::collections::{BTreeMap, BTreeSet};

use history::broker::{BrokerChange as Change, Election};

use super::broker_logs::{BrokerLogs, Event};
use super::failover::{Damage, Failover, Replication};
use super::faults::broker_id;
use super::losses::Loss;

/// The number of epochs with the same start offset that are searched for an irregular election.
const MAX_IDLE_EPOCHS: usize = 32;
const UNLOGGED_ISR: &str = "the ISR at the time of the election";

/// The start of a leader epoch, as its leader logged it.
pub(crate) struct Term<'a> {
    pub(crate) event: &'a Event,
    pub(crate) epoch: i32,
    pub(crate) start: i64,
    pub(crate) isr: Option<&'a [i32]>,
    /// The message that the leader took over in the `RECOVERING` state.
    pub(crate) recovering: Option<u64>,
    pub(crate) damage: Damage,
    /// The highest high watermark that the leader logged.
    high_watermark: Option<(i64, u64)>,
    /// The last ISR shrink that the leader proposed, with its log end offset.
    shrink: Option<(i64, u64)>,
    /// A high watermark of an earlier epoch that exceeds `start`.
    pub(crate) committed: Option<(i64, u64)>,
    /// The base offset of the last segment that the leader started.
    pub(crate) rolled: Option<(i64, u64)>,
}

/// A logged truncation.
pub(crate) struct Truncation<'a> {
    pub(crate) event: &'a Event,
    pub(crate) offset: i64,
    /// The log end offset before the truncation.
    pub(crate) log_end: Option<i64>,
    /// The high watermark, if Kafka warned that it exceeded `offset`.
    pub(crate) high_watermark: Option<i64>,
    /// The node's preceding transition to follower.
    pub(crate) follower: Option<&'a Event>,
    /// The discarded records were written in this epoch or a later one.
    min_epoch: i32,
    /// True if the node was a leader and has not restarted since.
    kept_running: bool,
    /// The last election that a controller logged since the node's previous truncation.
    elected: Option<&'a Event>,
}

/// A logged ISR.
#[derive(Clone, Copy)]
struct LoggedIsr<'a> {
    event: &'a Event,
    members: &'a [i32],
    /// True if only the time of the message links it to its epoch.
    is_undated: bool,
}

/// What one node has logged about its replica so far.
#[derive(Default)]
struct Replica<'a> {
    /// The epoch and log end offset of the last role change.
    role: Option<(i32, i64)>,
    /// The epoch and log end offset of the role change before that.
    previous_role: Option<(i32, i64)>,
    /// The last epoch that the node led, and the index of its start.
    led: Option<(i32, u64)>,
    is_leader: bool,
    follower: Option<&'a Event>,
    log_end: Option<i64>,
    /// The position in `Epochs::truncations` of a truncation since the last role change.
    truncation: Option<usize>,
    truncated_at: Option<u64>,
    loaded_at: Option<u64>,
    recovering: Option<u64>,
    damage: Damage,
}

/// The epochs of a partition from its creation to its deletion.
#[derive(Default)]
pub(crate) struct Epochs<'a> {
    pub(crate) events: Vec<&'a Event>,
    pub(crate) terms: BTreeMap<i32, Term<'a>>,
    pub(crate) truncations: Vec<Truncation<'a>>,
    /// The elections that a controller logged.
    pub(crate) elections: BTreeMap<i32, &'a Event>,
    /// The first deletion of a replica.
    pub(crate) deleted_at: Option<u64>,
    pub(crate) topic_id: Option<&'a str>,
    /// The event that supplied `topic_id`, until the next role change.
    pub(crate) named_by: Option<&'a Event>,
    pub(crate) topic_deletion: Option<&'a Event>,
    /// True if another topic took over the name.
    pub(crate) is_replaced: bool,
    by_start: BTreeSet<(i64, i32)>,
    isrs: BTreeMap<i32, LoggedIsr<'a>>,
    /// ISR shrinks that were proposed after the ISR in `isrs`. `None` if one was rejected or repeated.
    proposals: BTreeMap<i32, Option<LoggedIsr<'a>>>,
    offline: BTreeSet<i32>,
    replicas: BTreeMap<&'a str, Replica<'a>>,
    /// The last message of another node that showed each broker in an ISR with others.
    in_sync_at: BTreeMap<i32, u64>,
    /// The last truncation by log recovery on any replica.
    recovered_at: Option<u64>,
    /// The release that proposed the last ISR shrink.
    release: Option<(u32, u32)>,
    latest_epoch: Option<i32>,
    last_election: Option<(i32, &'a Event)>,
}

impl<'a> Epochs<'a> {
    /// Matches an empty log whose epoch has gone back. Removing a replica by reassignment increments
    /// the epoch, so epoch 0 cannot follow that either.
    pub(crate) fn is_recreated_by(&self, event: &Event) -> bool {
        let (Change::Leader { epoch, log_end, .. } | Change::Follower { epoch, log_end, .. }) =
            event.value.change
        else {
            return false;
        };
        let role = self.replicas.get(event.value.node.as_str()).and_then(|it| it.role);
        let went_back = role.is_some_and(|(own, _)| epoch < own);
        (epoch == 0 || went_back) && log_end == 0 && (went_back || self.deleted_at.is_some())
    }

    pub(crate) fn has_node(&self, node: &str) -> bool {
        self.replicas.contains_key(node)
    }

    pub(crate) fn add(&mut self, logs: &BrokerLogs, event: &'a Event) {
        self.events.push(event);
        let (node, index) = (event.value.node.as_str(), event.index);
        let replica = self.replicas.entry(node).or_default();
        if matches!(event.value.change, Change::Leader { .. } | Change::Follower { .. }) {
            self.named_by = None;
        }
        match &event.value.change {
            Change::TopicId { id } if self.topic_id.is_none() => {
                (self.topic_id, self.named_by) = (Some(id.as_str()), Some(event));
            }
            Change::Rolled { offset } if replica.is_leader => {
                if let Some(term) = replica.led.and_then(|(epoch, _)| self.terms.get_mut(&epoch)) {
                    term.rolled = Some((*offset, index));
                }
            }
            Change::Leader { .. } => self.add_leader(logs, event),
            Change::Follower { epoch, log_end, .. } => {
                replica.change_role(*epoch, *log_end);
                (replica.follower, replica.recovering) = (Some(event), None);
                self.latest_epoch = self.latest_epoch.max(Some(*epoch));
            }
            Change::Elected { epoch, .. } => {
                self.elections.insert(*epoch, event);
                self.last_election = Some((*epoch, event));
                self.latest_epoch = self.latest_epoch.max(Some(*epoch));
            }
            Change::Isr { isr } => {
                let (epoch, isr) = self.date(event, isr);
                self.set_isr(epoch, isr);
            }
            Change::IsrShrinkRequested { isr, high_watermark, log_end } => {
                let (epoch, isr) = self.date(event, isr);
                self.release = logs.release_line(index);
                let previous = self.proposals.get(&epoch);
                let is_repeated =
                    previous.is_some_and(|it| it.is_none_or(|it| it.members == isr.members));
                self.proposals.insert(epoch, (!is_repeated).then_some(isr));
                if let Some(term) = self.terms.get_mut(&epoch).filter(|_| !isr.is_undated) {
                    term.high_watermark = term.high_watermark.max(high_watermark.zip(Some(index)));
                    term.shrink = term.shrink.max(log_end.zip(Some(index)));
                }
            }
            Change::Truncated { offset, high_watermark } => {
                self.add_truncation(logs, event, *offset, *high_watermark);
            }
            Change::IsrChangeRejected => {
                let (epoch, _) = self.date(event, &[]);
                self.proposals.insert(epoch, None);
            }
            Change::Offline { epoch: Some(epoch) } => {
                self.offline.insert(*epoch);
                let last =
                    self.isrs.values().next_back().filter(|it| is_same_line(it.event, event));
                if let Some(&isr) = last {
                    self.isrs.insert(*epoch, LoggedIsr { is_undated: false, ..isr });
                }
            }
            Change::LeaderRecovering => replica.recovering = Some(index),
            Change::Loaded { log_end } => {
                (replica.log_end, replica.loaded_at) = (Some(*log_end), Some(index));
                (replica.follower, replica.truncation, replica.is_leader) = (None, None, false);
            }
            Change::AheadOfLeader { log_end, .. } => replica.log_end = Some(*log_end),
            Change::RecoveryTruncated => {
                (replica.damage.recovery, self.recovered_at) = (Some(index), Some(index));
            }
            Change::LogCreated => replica.damage.empty_log = Some(index),
            Change::Deleted if replica.role.is_some() || self.latest_epoch != Some(0) => {
                replica.damage.deletion = Some(index);
                self.deleted_at = self.deleted_at.or(Some(index));
            }
            _ => {}
        }
    }

    fn add_leader(&mut self, logs: &BrokerLogs, event: &'a Event) {
        let Change::Leader { epoch, log_end: start, high_watermark, ref isr } = event.value.change
        else {
            return;
        };
        let (node, index) = (event.value.node.as_str(), event.index);
        let in_sync_at = broker_id(node).and_then(|id| self.in_sync_at.get(&id)).copied();
        let replica = self.replicas.entry(node).or_default();
        replica.change_role(epoch, start);
        // A restarted broker resumes the role in its own copy of the metadata, which may be stale.
        if let Some(term) = self.terms.get(&epoch) {
            replica.is_leader = replica.led.is_some_and(|(led, _)| led == term.epoch);
            return;
        }
        // Damage is irrelevant once the replica has caught up.
        let since = in_sync_at.max(replica.led.map(|(_, index)| index));
        let recent = |index: Option<u64>| index.filter(|index| Some(*index) > since);
        let Damage { recovery, deletion, empty_log, .. } = std::mem::take(&mut replica.damage);
        let follows_restart = |index: &u64| recent(logs.start(node, *index)).is_some();
        let crash = recent(logs.crash(node, index));
        let damage = Damage {
            crash,
            recovery: recent(recovery).or(crash.and(recent(self.recovered_at.take()))),
            deletion: recent(deletion),
            empty_log: empty_log.filter(|it| follows_restart(it) && recent(deletion).is_none()),
        };
        (replica.led, replica.is_leader, replica.follower) = (Some((epoch, index)), true, None);
        let term = Term {
            event,
            epoch,
            start,
            isr: isr.as_deref(),
            recovering: replica.recovering.take(),
            damage,
            high_watermark: high_watermark.zip(Some(index)),
            shrink: None,
            committed: None,
            rolled: None,
        };
        self.terms.insert(epoch, term);
        self.by_start.insert((start, epoch));
        self.latest_epoch = self.latest_epoch.max(Some(epoch));
        if let Some(members) = isr {
            self.set_isr(epoch, LoggedIsr { event, members, is_undated: false });
        }
    }

    /// Finds the epoch of an ISR change, which its message does not state.
    fn date(&self, event: &'a Event, members: &'a [i32]) -> (i32, LoggedIsr<'a>) {
        let elected = self.last_election.filter(|(_, it)| is_same_line(it, event));
        let replica = self.replicas.get(event.value.node.as_str()).filter(|it| it.is_leader);
        let known = elected.map(|(epoch, _)| epoch).or(replica.and_then(|it| Some(it.led?.0)));
        let epoch = known.or(self.latest_epoch).unwrap_or(-1);
        (epoch, LoggedIsr { event, members, is_undated: known.is_none() })
    }

    fn set_isr(&mut self, epoch: i32, isr: LoggedIsr<'a>) {
        self.isrs.insert(epoch, isr);
        self.proposals.remove(&epoch);
        if isr.members.len() > 1 {
            let author = broker_id(&isr.event.value.node);
            let others = isr.members.iter().filter(|id| Some(**id) != author);
            self.in_sync_at.extend(others.map(|id| (*id, isr.event.index)));
        }
    }

    fn add_truncation(
        &mut self,
        logs: &BrokerLogs,
        event: &'a Event,
        offset: i64,
        high_watermark: Option<i64>,
    ) {
        let node = event.value.node.as_str();
        let replica = self.replicas.entry(node).or_default();
        // Kafka logs a truncation below the high watermark more than once.
        if let Some(previous) = replica.truncation.and_then(|it| self.truncations.get_mut(it))
            && previous.offset == offset
        {
            previous.high_watermark = previous.high_watermark.max(high_watermark);
            return;
        }
        // The node has fetched since, so its last role change says nothing about this truncation.
        if replica.log_end.is_some_and(|end| end <= offset) {
            (replica.follower, replica.previous_role) = (None, replica.role);
        }
        let restarted_at = logs.start(node, event.index).max(replica.loaded_at);
        let lacked = replica.previous_role.filter(|(_, log_end)| *log_end <= offset);
        let elected = self.last_election.map(|(_, event)| event);
        replica.truncation = Some(self.truncations.len());
        self.truncations.push(Truncation {
            event,
            offset,
            log_end: replica.log_end.replace(offset).filter(|end| *end > offset),
            high_watermark,
            follower: replica.follower,
            min_epoch: replica.led.map(|it| it.0).max(lacked.map(|it| it.0)).unwrap_or(0),
            kept_running: replica.led.is_some_and(|(_, index)| Some(index) > restarted_at),
            elected: elected.filter(|it| Some(it.index) > replica.truncated_at),
        });
        (replica.truncated_at, replica.is_leader) = (Some(event.index), false);
    }

    /// Draws the conclusions that need all events.
    pub(crate) fn finish(&mut self, logs: &BrokerLogs<'a>, partition: &str) {
        self.find_regressions();
        let since = |event: Option<&Event>| {
            let all = logs.deletions(partition);
            all[all.partition_point(|it| event.is_some_and(|event| it.index < event.index))..]
                .iter()
        };
        let id_of = |event: &'a Event| match &event.value.change {
            Change::TopicDeleted { id, .. } => id.as_deref(),
            _ => None,
        };
        let first = self.events.first().copied();
        let last_term = self.terms.values().next_back().map(|term| term.event);
        // A restarted controller logs old deletions again, so without IDs only the order is evidence.
        let by_id = self.topic_id.and_then(|id| since(first).find(|it| id_of(it) == Some(id)));
        let by_order =
            since(last_term.or(first)).next().filter(|it| self.topic_id.and(id_of(it)).is_none());
        self.topic_deletion = by_id.or(by_order).copied();
    }

    /// Marks the epochs that started below an offset that an earlier leader had committed.
    fn find_regressions(&mut self) {
        let mut committed: Option<(i64, u64)> = None;
        for term in self.terms.values_mut() {
            let lost = committed.take_if(|(offset, _)| *offset > term.start);
            term.committed = lost.filter(|(_, index)| *index < term.event.index);
            committed = committed.max(term.high_watermark);
        }
    }

    pub(crate) fn without(&self, logs: &BrokerLogs, loss: &Loss) -> Option<Failover> {
        let (first, last) = loss.offsets?;
        let covering = self.truncations.iter().filter(|it| {
            let is_later = it.event.time_ns >= loss.first_acked_ns;
            it.offset <= first
                && (is_later || it.offset == first)
                && it.log_end.is_none_or(|end| end > first)
        });
        // Prefer the node that had all the records, which is the old leader.
        let best = covering.min_by_key(|it| {
            let is_partial = it.log_end.is_some_and(|end| end <= last);
            (it.event.time_ns < loss.first_acked_ns, first.abs_diff(it.offset), is_partial)
        });
        best.and_then(|truncation| self.before(logs, truncation)).or_else(|| {
            // The old leader never returned, or its log is missing.
            let new = self.terms.values().find(|term| {
                term.epoch > 0 && term.start <= first && term.event.time_ns >= loss.first_acked_ns
            })?;
            let mut failover = self.starting(logs, new);
            if new.committed.is_some_and(|(offset, _)| offset <= first) {
                failover.replication = Replication::Unknown;
            }
            Some(failover)
        })
    }

    /// Reconstructs the leader change that caused `truncation`.
    pub(crate) fn before(&self, logs: &BrokerLogs, truncation: &Truncation) -> Option<Failover> {
        let Truncation { event, offset, follower, min_epoch, .. } = *truncation;
        let (followed, leader, high_watermark) = match follower.map(|it| &it.value.change) {
            Some(&Change::Follower { epoch, leader, high_watermark, .. }) => {
                (Some(epoch), leader, high_watermark)
            }
            _ => (None, None, None),
        };
        let later = self.by_start.range((offset, min_epoch.saturating_add(1))..);
        let mut candidates = later
            .take_while(|(start, epoch)| *start == offset && followed.is_none_or(|it| *epoch <= it))
            .take(MAX_IDLE_EPOCHS)
            .filter_map(|(_, epoch)| Some(self.starting(logs, self.terms.get(epoch)?)));
        let mut failover = if let Some(first) = candidates.next() {
            let is_irregular = |it: &Failover| it.was_ineligible() || it.damage.is_any();
            if is_irregular(&first) {
                first
            } else {
                candidates.find(is_irregular).unwrap_or(first)
            }
        } else if let Some((event, epoch)) = follower.zip(followed) {
            let mut failover =
                self.election(event, (epoch, offset), leader.map(|id| format!("n{id}")));
            // Without the new leader's line, only a log that reaches the election shows that the
            // new leader had not rejoined the ISR.
            let last_isr = self.isrs.range(..epoch).next_back();
            if failover.election.is_none()
                && failover.was_ineligible()
                && last_isr.is_some_and(|it| logs.ends_before(&it.1.event.value.node, event.index))
            {
                (failover.isr, failover.unlogged) = (None, Some(UNLOGGED_ISR));
            }
            failover
        } else {
            // Without state-change.log, only the controller names the new leader.
            let event = truncation.elected?;
            let Change::Elected { leader, epoch, .. } = event.value.change else { return None };
            self.election(event, (epoch, offset), Some(format!("n{leader}")))
        };
        if truncation.is_below_high_watermark() {
            failover.replication = Replication::Committed;
        } else if let Some(high_watermark) = high_watermark
            // After a restart the high watermark comes from a checkpoint, which may be seconds old.
            && truncation.kept_running
            && failover.replication != Replication::Committed
        {
            failover.replication = Replication::StalledAt(high_watermark);
        }
        failover.truncated_by = Some(event.value.node.clone());
        failover.events.extend(follower.into_iter().chain([event]).map(|event| event.index));
        Some(failover)
    }

    /// Collects the facts about the election that started `term`.
    pub(crate) fn starting(&self, logs: &BrokerLogs, term: &Term) -> Failover {
        let Term { event, epoch, start, damage, .. } = *term;
        let mut failover = self.election(event, (epoch, start), Some(event.value.node.clone()));
        failover.damage = damage;
        if let Some((_, index)) = term.committed {
            failover.replication = Replication::Committed;
            failover.events.push(index);
        }
        let is_marked = failover.election.is_some();
        match term.isr {
            _ if is_marked => {}
            // A leader from outside the ISR starts as its only member.
            Some(isr @ [_, _, ..]) => {
                if failover.was_in_isr() != Some(true) {
                    failover.isr = Some(isr.to_vec());
                }
                failover.unlogged = None;
            }
            _ if !failover.was_ineligible() => {}
            _ if term.recovering.is_some() => {
                (failover.election, failover.unlogged) = (Some(Election::Unclean), None);
                failover.events.extend(term.recovering);
            }
            // Kafka 4 logs RECOVERING after every unclean election, and a crash ends ELR membership.
            Some(_) if logs.release_line(event.index) >= Some((4, 0)) && damage.crash.is_none() => {
                failover.election = Some(Election::Elr);
                failover.unlogged = Some("that the new leader was in the ELR");
            }
            _ => {}
        }
        failover
    }

    /// Collects the facts that other nodes logged about the epoch that `event` first shows.
    fn election(
        &self,
        event: &Event,
        (epoch, start): (i32, i64),
        new_leader: Option<String>,
    ) -> Failover {
        let old = self.terms.range(..epoch).next_back().map(|(_, term)| term);
        let elected = self.elections.get(&epoch);
        let named = elected.and_then(|event| match event.value.change {
            Change::Elected { leader, .. } => Some(format!("n{leader}")),
            _ => None,
        });
        let mut failover = Failover {
            old_leader: old.map(|term| term.event.value.node.clone()),
            new_leader: new_leader.or(named),
            epoch: Some((epoch, start)),
            seen_ns: Some(event.time_ns),
            isolation: old
                .and_then(|old| old.shrink)
                .filter(|(log_end, index)| *log_end > start && *index < event.index)
                .map(|(_, index)| index),
            unlogged: Some(UNLOGGED_ISR),
            events: vec![event.index],
            ..Failover::default()
        };
        self.add_last_isr(&mut failover, event, epoch);
        if let Some(event) = elected
            && let Change::Elected { previous_isr, election, .. } = &event.value.change
            && *election != Election::Unmarked
        {
            (failover.election, failover.unlogged) = (Some(*election), None);
            failover.isr = previous_isr.clone().filter(|isr| !isr.is_empty()).or(failover.isr);
            failover.events.push(event.index);
        }
        failover
    }

    fn add_last_isr(&self, failover: &mut Failover, event: &Event, epoch: i32) {
        let precedes = |isr: &LoggedIsr| {
            isr.event.index < event.index
                && failover.new_leader.as_ref() != Some(&isr.event.value.node)
        };
        let committed = self.isrs.range(..epoch).next_back();
        let committed = committed.filter(|(_, isr)| !isr.is_undated || precedes(isr));
        // Older releases, which also omit the ISR when a leader starts, log only rejected shrinks.
        let states_isr = || self.terms.values().next().is_none_or(|term| term.isr.is_some());
        let logs_commits = self.release.map_or_else(states_isr, |release| release >= (2, 7));
        let proposed = self.proposals.range(..epoch).next_back().filter(|_| !logs_commits);
        let proposed = proposed
            .and_then(|(epoch, isr)| Some((epoch, isr.as_ref().filter(|it| precedes(it))?)))
            .filter(|(epoch, _)| committed.is_none_or(|(other, _)| other <= *epoch));
        let Some((&of_epoch, isr)) = proposed.or(committed) else { return };
        // Only an epoch without a leader may lie between, since any other can change the ISR.
        let is_current = of_epoch + 1 == epoch
            || (of_epoch.saturating_add(2) == epoch && self.offline.contains(&(of_epoch + 1)));
        failover.isr = Some(isr.members.to_vec());
        failover.events.push(isr.event.index);
        if proposed.is_some() {
            failover.unlogged = Some("that the controller accepted the ISR shrink");
        } else if is_current && !isr.is_undated && failover.was_in_isr() == Some(false) {
            // The converse does not hold: a controller can remove a member without a message.
            failover.unlogged = None;
        }
    }
}

fn is_same_line(Event { value: a, .. }: &Event, Event { value: b, .. }: &Event) -> bool {
    // The records of a binary metadata log have only a time.
    (a.line.is_some() || (a.wall_ns.is_some() && a.wall_ns == b.wall_ns))
        && a.line == b.line
        && a.file == b.file
}

impl Truncation<'_> {
    pub(crate) fn is_below_high_watermark(&self) -> bool {
        let logged = self.follower.and_then(|event| match event.value.change {
            Change::Follower { high_watermark, .. } => high_watermark,
            _ => None,
        });
        self.high_watermark.is_some() || logged > Some(self.offset)
    }
}

impl Replica<'_> {
    fn change_role(&mut self, epoch: i32, log_end: i64) {
        if epoch == 0 && self.role.is_none() {
            self.damage = Damage::default();
        }
        self.previous_role = self.role.replace((epoch, log_end));
        (self.log_end, self.truncation, self.is_leader) = (Some(log_end), None, false);
    }
}
