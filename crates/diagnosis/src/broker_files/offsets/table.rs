//! Fills the table of one partition from logs, the metadata log and the output of tools.

use std::collections::{BTreeMap, BTreeSet};

use history::broker::BrokerChange as Change;

use crate::evidence::broker_logs::{BrokerLogs, Event};
use crate::evidence::epochs::{Epochs, Term};
use crate::evidence::faults::broker_id;

/// The end of a replica's log, while that had no record of an epoch after `epoch`.
#[derive(Clone, Copy)]
pub(crate) struct Tail<'a> {
    pub(crate) event: &'a Event,
    pub(crate) log_end: i64,
    pub(crate) high_watermark: Option<i64>,
    /// True if the replica had led that epoch, and could not append to it any more.
    pub(crate) is_final: bool,
    epoch: i32,
}

/// What any source says about a leader epoch.
#[derive(Default)]
pub(super) struct Epoch<'a> {
    /// `None` for an epoch without a leader, or whose leader no line names.
    pub(super) leader: Option<String>,
    pub(super) is_offline: bool,
    /// The leader's own line, which has the start offset.
    pub(super) term: Option<&'a Term<'a>>,
    /// True if the leader's log shows where this epoch ended.
    pub(super) has_end: bool,
    /// True if the leader restarted in it, and no line shows a graceful shutdown.
    pub(super) is_interrupted: bool,
}

/// A row of `kafka-consumer-groups --describe`.
pub(super) struct Commit<'a> {
    pub(super) event: &'a Event,
    pub(super) group: &'a str,
    pub(super) offset: i64,
    pub(super) log_end: i64,
}

/// The highest log start offset.
#[derive(Clone, Copy)]
pub(super) struct LogStart<'a> {
    pub(super) event: &'a Event,
    pub(super) offset: i64,
    /// False if only a deleted segment shows it, so that it may be higher.
    pub(super) is_exact: bool,
}

/// What one replica has logged so far.
#[derive(Default)]
struct Replica {
    /// The latest epoch in which it had a role, and the index of that line.
    role: Option<(i32, u64)>,
    has_restarted: bool,
    /// The last ISR of another node that had it.
    in_sync_at: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Table<'a> {
    pub(super) epochs: BTreeMap<i32, Epoch<'a>>,
    pub(super) log_start: Option<LogStart<'a>>,
    pub(super) commits: Vec<Commit<'a>>,
    /// The lines in which a follower compared its log end with its leader's.
    pub(crate) ahead: Vec<&'a Event>,
    /// True if a log, and not only a tool, shows an ISR.
    pub(super) has_logged_isr: bool,
    tails: Vec<Tail<'a>>,
    replicas: BTreeMap<String, Replica>,
}

impl<'a> Table<'a> {
    pub(crate) fn new(logs: &BrokerLogs, source: &'a Epochs<'a>) -> Self {
        let mut table = Self::default();
        for (number, term) in &source.terms {
            table.add_epoch(*number, Some(term.event.value.node.clone())).term = Some(term);
        }
        let (mut bases, mut deleted) = (BTreeSet::new(), None);
        for &event in &source.events {
            table.add_role(logs, source, event);
            match event.value.change {
                Change::LogStart { offset, .. } | Change::LogReset { offset } => {
                    table.raise_log_start(LogStart { event, offset, is_exact: true });
                }
                Change::SegmentDeleted { base_offset, .. } => {
                    deleted = deleted
                        .filter(|(base, _)| *base > base_offset)
                        .or(Some((base_offset, event)));
                }
                Change::Rolled { offset } => drop(bases.insert((&event.value.node, offset))),
                Change::AheadOfLeader { .. } => table.ahead.push(event),
                Change::GroupOffset {
                    ref group,
                    committed: Some(offset @ 0..),
                    log_end: Some(log_end @ 0..),
                    ..
                } => {
                    table.commits.push(Commit { event, group, offset, log_end });
                }
                _ => {}
            }
        }
        if let Some((base, event)) = deleted {
            // The segment ended at the next roll only if the files have the roll that began it.
            let (node, offset) = (&event.value.node, base.saturating_add(1));
            let next = bases.range((node, offset)..=(node, i64::MAX)).next();
            let next = next.filter(|_| base == 0 || bases.contains(&(node, base)));
            if table.log_start.is_none_or(|it| it.offset < offset) {
                let offset = next.map_or(offset, |it| it.1);
                table.log_start = Some(LogStart { event, offset, is_exact: false });
            }
        }
        table
    }

    fn raise_log_start(&mut self, start: LogStart<'a>) {
        self.log_start = self.log_start.filter(|it| it.offset >= start.offset).or(Some(start));
    }

    fn add_epoch(&mut self, number: i32, leader: Option<String>) -> &mut Epoch<'a> {
        let epoch = self.epochs.entry(number).or_default();
        epoch.leader = epoch.leader.take().or(leader);
        epoch
    }

    fn add_role(&mut self, logs: &BrokerLogs, source: &Epochs<'a>, event: &'a Event) {
        let name = |id: i32| (id >= 0).then(|| format!("n{id}"));
        let node = &event.value.node;
        match event.value.change {
            Change::Elected { epoch, leader, .. } => drop(self.add_epoch(epoch, name(leader))),
            Change::Offline { epoch: Some(epoch) } => self.add_epoch(epoch, None).is_offline = true,
            Change::PreviousRole { epoch: epoch @ 0.., leader: Some(leader) } => {
                self.add_epoch(epoch, name(leader)).is_offline |= leader < 0;
            }
            Change::PreviousRole { epoch: ..0, .. } => self.replica(node).has_restarted = true,
            Change::Leader { epoch, log_end, high_watermark, ref isr } => {
                self.add_end(logs, event, Some(epoch), (log_end, high_watermark));
                self.add_isr(event, isr.as_deref().unwrap_or_default());
            }
            Change::Follower { epoch, log_end, high_watermark, leader } => {
                self.add_epoch(epoch, leader.and_then(name));
                self.add_end(logs, event, Some(epoch), (log_end, high_watermark));
            }
            Change::Loaded { log_end } => {
                self.replica(node).has_restarted = true;
                if self.is_dated(source, event) {
                    self.add_end(logs, event, None, (log_end, None));
                }
            }
            Change::IsrShrinkRequested { log_end: Some(log_end), high_watermark, .. } => {
                let role = self.replica(node).role.filter(|_| self.is_dated(source, event));
                let tail =
                    |(epoch, _)| Tail { event, log_end, high_watermark, is_final: false, epoch };
                self.tails.extend(role.map(tail));
            }
            Change::Isr { ref isr } => {
                self.has_logged_isr |= broker_id(node).is_some();
                self.add_isr(event, isr);
            }
            Change::Assigned { ref replicas } => {
                for id in replicas {
                    self.replica(&format!("n{id}"));
                }
            }
            // What it logs next may be about other records.
            Change::Deleted | Change::Omitted | Change::LogReset { .. } => {
                *self.replica(node) = Replica::default();
            }
            _ => {}
        }
    }

    fn replica(&mut self, node: &str) -> &mut Replica {
        self.replicas.entry(node.to_owned()).or_default()
    }

    fn add_isr(&mut self, event: &Event, isr: &[i32]) {
        for id in isr {
            self.replica(&format!("n{id}")).in_sync_at = Some(event.index);
        }
    }

    /// Returns true if the replica cannot have fetched in a later epoch than its last logged one. That
    /// would take a role change, whose line may be missing, and lead back into the ISR.
    fn is_dated(&self, source: &Epochs<'a>, event: &Event) -> bool {
        let replica = self.replicas.get(&event.value.node);
        let Some(&Replica { role: Some((epoch, _)), in_sync_at, .. }) = replica else {
            return false;
        };
        let next = source.terms.range(epoch.saturating_add(1)..).next();
        next.is_none_or(|(_, next)| {
            event.index < next.event.index
                || (next.isr.is_some()
                    && broker_id(&event.value.node).is_some()
                    && in_sync_at < Some(next.event.index))
        })
    }

    /// Enters the offsets with which a replica loaded its log, or began a role in `epoch`.
    fn add_end(
        &mut self,
        logs: &BrokerLogs,
        event: &'a Event,
        epoch: Option<i32>,
        (log_end, high_watermark): (i64, Option<i64>),
    ) {
        let node = &event.value.node;
        let replica = self.replica(node);
        let (previous, has_restarted) = (replica.role, replica.has_restarted);
        if let Some(epoch) = epoch {
            replica.role = Some((previous.map_or(epoch, |it| it.0.max(epoch)), event.index));
            replica.has_restarted = false;
        }
        let Some((before, since)) = previous else {
            // The files begin with a restart, after which it resumes its earlier role.
            let row = epoch.and_then(|it| self.epochs.get_mut(&it));
            if let Some(row) = row.filter(|it| has_restarted && it.leader.as_ref() == Some(node)) {
                row.is_interrupted |= log_end > 0 && !logs.stopped_cleanly(node, 0, event.index);
            }
            return;
        };
        let has_restarted = has_restarted || logs.start(node, event.index) > Some(since);
        // A replica that was away may have missed nothing but the line of its previous role.
        let is_next = epoch.is_none_or(|it| it <= before.saturating_add(1));
        let row = self.epochs.entry(before).or_default();
        let has_led = row.leader.as_ref() == Some(node);
        if has_led {
            let is_clean = !has_restarted || logs.stopped_cleanly(node, since, event.index);
            row.is_interrupted |= !is_clean;
            row.has_end |= epoch.is_none_or(|it| it > before);
        }
        let mut between =
            self.epochs.range(before.saturating_add(1)..).take_while(|it| Some(*it.0) < epoch);
        if is_next || has_restarted || between.all(|it| it.1.leader.is_none()) {
            let is_final = has_led && epoch.is_none_or(|it| it > before);
            self.tails.push(Tail { event, log_end, high_watermark, is_final, epoch: before });
        }
    }

    /// Returns each epoch that starts below an earlier log end, with the longest such log.
    pub(crate) fn discarded(&self) -> BTreeMap<i32, (&'a Term<'a>, Tail<'a>)> {
        let terms: BTreeMap<_, _> =
            self.epochs.iter().filter_map(|(at, it)| Some((*at, it.term?))).collect();
        let mut found: BTreeMap<i32, (&Term, Tail)> = BTreeMap::new();
        for tail in &self.tails {
            let next = terms.range(tail.epoch.saturating_add(1)..).next().map(|it| *it.1);
            // A leader whose own log shrank is a finding of `log_ends.rs`.
            let is_below = |it: &&Term| {
                it.start < tail.log_end && it.event.value.node != tail.event.value.node
            };
            if let Some(term) = next.filter(is_below) {
                let known = &mut found.entry(term.epoch).or_insert((term, *tail)).1;
                let high_watermark = known.high_watermark.max(tail.high_watermark);
                if (tail.log_end, tail.is_final) > (known.log_end, known.is_final) {
                    *known = *tail;
                }
                known.high_watermark = high_watermark;
            }
        }
        found
    }

    /// Returns the replicas that have logged no role in `epoch` or later.
    pub(super) fn silent_since(&self, epoch: i32) -> impl Iterator<Item = &str> {
        let silent = self.replicas.iter().filter(move |it| it.1.role.is_none_or(|it| it.0 < epoch));
        silent.map(|it| it.0.as_str()).filter(|it| broker_id(it).is_some())
    }

    pub(super) fn has_role_of(&self, node: &str) -> bool {
        self.replicas.get(node).is_some_and(|it| it.role.is_some())
    }
}
