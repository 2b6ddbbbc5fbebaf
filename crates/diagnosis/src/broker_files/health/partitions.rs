//! Finds the times at which a partition had no leader, or too few replicas in sync.
//!
//! `KRaft` controllers log neither elections nor ISR changes by default, and a broker learns that a
//! partition is offline only while it runs. So an offline period starts when the last leader was
//! gone, if that was the only ISR member or the next epoch had no leader.
//!
//! Only the leader's log shows the ISR. When a node without a log takes over, the periods that
//! depend on the ISR have no duration.

use std::fmt::Write as _;

use history::Symptom;
use history::broker::{BrokerChange as Change, METADATA_LOG};

use super::nodes::{Absence, Nodes};
use super::period::{
    Condition, End, MAX_RESTART_NS, MINUTE_NS, Period, SECOND_NS, Span, elapsed_ns, later,
};
use crate::evidence::broker_logs::{BrokerLogs, Config, Event};
use crate::evidence::epochs::Epochs;
use crate::evidence::faults::broker_id;
use crate::finding::{Severity, node_list};

const MIN_ISR: &str = "min.insync.replicas";
/// A write that was rejected before an ISR expansion may be logged this much later.
const REJECTION_DELAY_NS: u64 = 2 * SECOND_NS;

struct Offline<'a, 'b> {
    span: Span<'a>,
    /// Only a later epoch ends the period.
    epoch: Option<i32>,
    /// The absence of the last leader, if the period starts with it.
    absence: Option<&'b Absence<'a>>,
    /// The last event that states that there is no leader.
    stated: Option<&'a Event>,
}

/// A time with a small ISR.
struct Shortfall<'a> {
    span: Span<'a>,
    smallest: Option<&'a [i32]>,
    /// True if the leader rejected writes or, for under-replication, dropped a lagging follower.
    is_felt: bool,
    /// The ISR before it began.
    before: &'a [i32],
}

struct Fold<'a, 'b> {
    logs: &'b BrokerLogs<'a>,
    nodes: &'b Nodes<'a>,
    partition: &'a str,
    state: State<'a>,
    offline: Option<Offline<'a, 'b>>,
    under_min: Option<Shortfall<'a>>,
    under_replicated: Option<Shortfall<'a>>,
    periods: Vec<Period>,
}

#[derive(Default)]
struct State<'a> {
    epoch: Option<i32>,
    /// The leader, and the last event that shows it as such.
    leader: Option<(String, &'a Event)>,
    /// The nodes that have led an epoch. Their ISRs are stale once another node leads.
    led: Vec<&'a str>,
    isr: Option<(&'a [i32], &'a Event)>,
    /// The last ISR that had all replicas.
    full_isr: &'a [i32],
    /// A lower bound of the replication factor.
    size: usize,
    /// A lower bound of the effective `min.insync.replicas`.
    min_isr: usize,
    /// The number of times that a lagging follower left the ISR.
    lags: u32,
    config: Option<Config<'a>>,
    /// True if the topic's overrides were logged, so that without one the brokers' default applies.
    has_overrides: bool,
}

pub(super) fn periods<'a>(
    logs: &BrokerLogs<'a>,
    nodes: &Nodes<'a>,
    partition: &'a str,
    epochs: &Epochs<'a>,
) -> Vec<Period> {
    let (state, offline, under_min, under_replicated, periods) = Default::default();
    let mut fold =
        Fold { logs, nodes, partition, state, offline, under_min, under_replicated, periods };
    let deleted_at = epochs.topic_deletion.map_or(u64::MAX, |it| it.index);
    for event in epochs.events.iter().filter(|it| it.index < deleted_at && !nodes.is_past_end(it)) {
        fold.catch_up(Some(event));
        fold.add(event);
    }
    fold.catch_up(epochs.topic_deletion);
    match (epochs.topic_deletion, epochs.events.last().filter(|_| epochs.is_replaced)) {
        (Some(deletion), _) => fold.delete(deletion),
        (None, Some(last)) => fold.forget(last),
        (None, None) => fold.finish(),
    }
    fold.periods
}

impl<'a, 'b> Fold<'a, 'b> {
    fn add(&mut self, event: &'a Event) {
        let node = event.value.node.as_str();
        let is_deposed = self.state.led.contains(&node) && !self.is_leader(node);
        match &event.value.change {
            Change::Assigned { replicas } => {
                (self.state.size, self.state.has_overrides) = (replicas.len(), true);
                self.compare(event, false);
            }
            Change::LogCreated => self.state.has_overrides = true,
            Change::Leader { epoch, isr, .. } => self.add_leader(event, *epoch, isr.as_deref()),
            Change::Elected { leader, epoch, .. }
            | Change::Follower { leader: Some(leader), epoch, .. }
                if self.is_new(*epoch) =>
            {
                let leader = format!("n{leader}");
                if self.nodes.end_of(&leader).is_none_or(|end| end.index < event.index)
                    && self.state.isr.is_some_and(|(_, it)| self.is_leader(&it.value.node))
                {
                    self.forget_isr(event);
                }
                self.elect(event, *epoch, leader);
            }
            // A node can learn of an epoch without a leader after its successor has started.
            Change::Offline { epoch } if epoch.is_none() || *epoch > self.state.epoch => {
                self.add_offline(event, *epoch);
            }
            Change::Isr { isr } if !is_deposed => self.set_isr(event, isr),
            Change::IsrShrinkRequested { isr, .. } if !is_deposed => {
                self.state.leader = Some((node.to_owned(), event));
                self.state.size = self.state.size.max(isr.len() + 1);
                let shortfall = self.under_replicated.get_or_insert(Shortfall::new(event, true));
                shortfall.is_felt = true;
                shortfall.observe(event, Some(isr));
            }
            Change::UnderMinIsr => {
                let own = self.state.isr.filter(|(_, it)| it.value.line == event.value.line);
                if let Some((isr, _)) = own {
                    self.state.min_isr = self.state.min_isr.max(isr.len() + 1);
                    let is_exact =
                        self.under_replicated.as_ref().is_some_and(|it| it.span.is_exact);
                    self.compare(event, is_exact);
                }
            }
            Change::Complaint(it) if it.symptom == Symptom::NotEnoughReplicas => {
                self.add_rejection(event, it.number, is_deposed);
            }
            Change::Deleted => self.remove_replica(event),
            Change::Omitted => self.forget(event),
            _ => {}
        }
    }

    fn is_leader(&self, node: &str) -> bool {
        self.state.leader.as_ref().is_some_and(|(leader, _)| leader == node)
    }

    fn is_new(&self, epoch: i32) -> bool {
        Some(epoch) > self.state.epoch.max(self.offline.as_ref().and_then(|it| it.epoch))
    }

    /// Returns the leader's first absence since it was last seen, if it was gone before `until`.
    fn leader_absence(&self, until: Option<&Event>) -> Option<(&'b Absence<'a>, &'a Event)> {
        let (leader, seen) = self.state.leader.as_ref()?;
        let absence = self.nodes.next_absence(leader, seen)?;
        let gone = absence.gone.filter(|gone| !self.nodes.is_past_end(gone))?;
        until.is_none_or(|it| gone.index < it.index).then_some((absence, gone))
    }

    /// Applies the changes of the config and of the leader's node that precede `until`.
    fn catch_up(&mut self, until: Option<&'a Event>) {
        let before = until.map_or(u64::MAX, |it| it.index);
        let config = self.logs.topic_config(self.partition, MIN_ISR, before);
        let default = || self.logs.broker_config(None, MIN_ISR, before);
        let config = (config.filter(|it| !it.value.is_empty()))
            .or_else(|| self.state.has_overrides.then(default)?);
        if let Some(new) =
            config.filter(|it| self.state.config.is_none_or(|old| old.value != it.value))
        {
            let is_change = self.state.config.replace(new).is_some();
            if is_change {
                self.state.min_isr = 0;
            }
            let at = self.state.isr.map_or(new.event, |(_, it)| later(it, new.event));
            self.compare(at, is_change);
        }
        while self.follow_leader(until) {}
    }

    /// Applies the leader's next absence before `until`. Returns true if it ended without an
    /// election, so that another may follow.
    fn follow_leader(&mut self, until: Option<&'a Event>) -> bool {
        let is_alone = self
            .state
            .isr
            .is_some_and(|(isr, it)| isr.len() == 1 && self.is_leader(&it.value.node));
        if is_alone && self.offline.is_none() {
            self.offline = self.leader_absence(until).map(|it| self.offline_since(it));
        }
        if self.offline.is_none() {
            self.offline = self.crash_of_isr(until).map(|it| self.offline_since(it));
        }
        let absence = match &self.offline {
            Some(offline) => offline.absence.filter(|_| offline.stated.is_none()),
            None => self.leader_absence(until).map(|it| it.0),
        };
        let Some(span) = absence.map(|it| it.span).filter(|it| !it.is_ongoing) else {
            return false;
        };
        // The metadata log has every election, so a broker that registers again kept its leadership.
        let is_complete = [span.first, span.last].iter().all(|it| it.value.node == METADATA_LOG);
        let is_over = |it: &Event| {
            elapsed_ns(span.last, it) > if is_complete { SECOND_NS } else { MINUTE_NS }
        };
        if !until.is_none_or(is_over) || (self.offline.is_none() && !is_complete) {
            return false;
        }
        if is_complete {
            if self.offline.is_none() {
                self.offline = self.leader_absence(until).map(|it| self.offline_since(it));
            }
            self.end_offline(End::At(span.last));
        } else {
            // The leader came back, but the logs do not show its election.
            self.end_offline(End::After(span.last));
            self.forget_isr(span.last);
        }
        let leader = self.state.leader.as_mut().filter(|(_, seen)| seen.index < span.last.index);
        leader.map(|(_, seen)| *seen = span.last).is_some()
    }

    /// Returns the leader's absence and the event from which the whole ISR was down, if it crashed
    /// before a controller could fence any member.
    fn crash_of_isr(&self, until: Option<&Event>) -> Option<(&'b Absence<'a>, &'a Event)> {
        let (absence, mut since) = self.leader_absence(until)?;
        let (members, seen) = self.state.isr.filter(|(isr, _)| isr.len() > 1)?;
        let mut back = until.map_or(u64::MAX, |it| it.index);
        for id in members {
            let other = self.nodes.next_absence(&format!("n{id}"), seen)?;
            let is_crash = other.condition >= Some(Condition::Crashed);
            let gone =
                other.gone.filter(|it| is_crash && broker_id(&it.value.node) == Some(*id))?;
            since = later(since, gone);
            if !other.span.is_ongoing {
                back = back.min(other.span.last.index);
            }
        }
        (since.index < back).then_some((absence, since))
    }

    fn offline_since(&self, (absence, gone): (&'b Absence<'a>, &'a Event)) -> Offline<'a, 'b> {
        let span = Span::new(gone, matches!(gone.value.change, Change::Fenced { .. }));
        Offline { span, epoch: self.state.epoch, absence: Some(absence), stated: None }
    }

    fn add_offline(&mut self, event: &'a Event, epoch: Option<i32>) {
        let is_next = epoch.is_none() || epoch == self.state.epoch.map(|it| it.saturating_add(1));
        let mut offline = self.offline.take().unwrap_or_else(|| {
            // A node that is starting reports a state of any age.
            let is_exact = is_next
                && self.state.epoch.is_some()
                && self.nodes.absence_at(&event.value.node, event).is_none();
            let (span, epoch) = (Span::new(event, is_exact), self.state.epoch);
            // An absence that ended long ago did not cause this.
            let absence = self.leader_absence(Some(event)).filter(|(it, _)| {
                is_next && (it.span.is_ongoing || elapsed_ns(it.span.last, event) <= MINUTE_NS)
            });
            absence.map_or(Offline { span, epoch, absence: None, stated: None }, |it| {
                self.offline_since(it)
            })
        });
        (offline.epoch, offline.stated) = (offline.epoch.max(epoch), Some(event));
        offline.span.last = event;
        self.offline = Some(offline);
    }

    fn add_leader(&mut self, event: &'a Event, epoch: i32, isr: Option<&'a [i32]>) {
        let node = event.value.node.as_str();
        if self.is_new(epoch) {
            self.elect(event, epoch, node.to_owned());
        } else if Some(epoch) < self.state.epoch || self.leader_absence(Some(event)).is_some() {
            // A restarted broker resumes the role in its own copy of the metadata.
            return;
        }
        if !self.state.led.contains(&node) {
            self.state.led.push(node);
        }
        match isr {
            Some(isr) => self.set_isr(event, isr),
            None => self.forget_isr(event),
        }
    }

    fn elect(&mut self, event: &'a Event, epoch: i32, leader: String) {
        let is_late = matches!(event.value.change, Change::Follower { .. })
            && self.nodes.absence_at(&event.value.node, event).is_some_and(|it| it.gone.is_some())
            && self.nodes.end_of(&leader).is_none();
        match &self.offline {
            // Another replica took over at once, or at a time that no log shows.
            Some(it) if it.stated.is_none() && !self.is_leader(&leader) => {
                self.offline.take_if(|it| is_late || elapsed_ns(it.span.first, event) < SECOND_NS);
            }
            Some(it) if is_late => self.end_offline(End::After(it.span.last)),
            _ => {}
        }
        self.end_offline(End::At(event));
        (self.state.epoch, self.state.leader) = (Some(epoch), Some((leader, event)));
    }

    fn set_isr(&mut self, event: &'a Event, isr: &'a [i32]) {
        let node = &event.value.node;
        if self.is_leader(node) && self.offline.is_none() {
            self.state.leader = Some((node.clone(), event));
        }
        let previous = self.state.isr.replace((isr, event)).map(|it| it.0);
        // A replica that is new here joined at a time that no line shows.
        let is_election = matches!(event.value.change, Change::Leader { .. });
        if is_election
            && previous.is_some_and(|old| isr.len() > 1 && isr.iter().any(|id| !old.contains(id)))
        {
            self.end_under_min(End::After(event));
            self.end_under_replication(End::After(event));
        }
        let is_change = previous.is_some();
        // A later, larger ISR may belong to a reassignment.
        if self.state.size == 0 {
            self.state.size = isr.len();
        }
        self.compare(event, is_change);
    }

    /// Starts or ends the periods that depend on the size of the ISR.
    fn compare(&mut self, event: &'a Event, is_exact: bool) {
        let State { isr: Some((isr @ [_, ..], _)), size, min_isr, config, .. } = self.state else {
            return;
        };
        // An election adds no replica to the ISR, so the expansion before it is missing.
        let is_election = matches!(event.value.change, Change::Leader { .. });
        let end = if is_election { End::After(event) } else { End::At(event) };
        let configured = config.and_then(|it| it.value.parse().ok()).unwrap_or(0_usize);
        if isr.len() < min_isr.max(configured.min(size)) {
            self.under_min.get_or_insert(Shortfall::new(event, is_exact)).observe(event, Some(isr));
        } else {
            self.end_under_min(end);
        }
        if isr.len() < size {
            let shortfall = self.under_replicated.get_or_insert(Shortfall::new(event, is_exact));
            // A proposal stands for the shrink only until that is committed.
            if matches!(shortfall.span.first.value.change, Change::IsrShrinkRequested { .. }) {
                shortfall.span.first = event;
            }
            shortfall.observe(event, Some(isr));
            shortfall.before = self.state.full_isr;
        } else {
            self.end_under_replication(end);
            self.state.full_isr = isr;
        }
    }

    fn add_rejection(&mut self, event: &'a Event, required: Option<i64>, is_deposed: bool) {
        if self.under_min.is_none() {
            let required = required.and_then(|it| usize::try_from(it).ok()).unwrap_or(2);
            match self.state.isr.filter(|(isr, _)| isr.len() >= required) {
                Some((_, it))
                    if is_deposed || (1..REJECTION_DELAY_NS).contains(&elapsed_ns(it, event)) =>
                {
                    return;
                }
                // The logs lack a shrink.
                Some(_) => self.state.isr = None,
                None => {}
            }
            self.state.min_isr = required;
        }
        let shortfall = self.under_min.get_or_insert(Shortfall::new(event, false));
        shortfall.is_felt = true;
        shortfall.observe(event, self.state.isr.map(|(isr, _)| isr));
    }

    fn remove_replica(&mut self, event: &'a Event) {
        let id = broker_id(&event.value.node);
        let is_member = self.state.isr.is_none_or(|(isr, _)| id.is_none_or(|id| isr.contains(&id)));
        if is_member || self.offline.is_some() {
            self.delete(event);
        } else if let Some((isr, _)) = self.state.isr {
            self.state.size = self.state.size.saturating_sub(1).max(isr.len());
            self.compare(event, false);
        }
    }

    fn delete(&mut self, event: &'a Event) {
        // A `ZooKeeper`-mode controller empties the ISR and removes the leader to delete a partition.
        let is_part = |span: Span| elapsed_ns(span.first, event) < MINUTE_NS;
        self.offline.take_if(|it| it.absence.is_none() && is_part(it.span));
        self.under_min.take_if(|it| !it.is_felt && is_part(it.span));
        self.under_replicated.take_if(|it| !it.is_felt && is_part(it.span));
        self.forget(event);
    }

    /// Ends all periods, because the logs do not show the state after `event`.
    fn forget(&mut self, event: &'a Event) {
        self.end_offline(End::After(event));
        self.forget_isr(event);
        self.state = State::default();
    }

    fn forget_isr(&mut self, event: &'a Event) {
        let last =
            self.leader_absence(Some(event)).map_or(event, |(it, gone)| it.served.unwrap_or(gone));
        self.end_under_min(End::After(last));
        self.end_under_replication(End::After(last));
        self.state.isr = None;
    }

    fn finish(&mut self) {
        let nodes = self.nodes;
        let end = |event: &'a Event| nodes.end_of(&event.value.node).unwrap_or(event);
        if let Some(it) = &self.offline {
            self.end_offline(End::Ongoing(end(it.span.last)));
        }
        if let Some(it) = &self.under_min {
            // Without the ISR, only further rejections would show that the period continued.
            let last = it.span.last;
            self.end_under_min(End::Ongoing(if self.state.isr.is_some() {
                end(last)
            } else {
                last
            }));
        }
        if let Some(it) = &self.under_replicated {
            // A controller does not log the expansions that a leader requests.
            let (last, node) = (it.span.last, &it.span.last.value.node);
            let is_blind =
                broker_id(node).is_some() && self.state.leader.is_some() && !self.is_leader(node);
            self.end_under_replication(if is_blind {
                End::After(last)
            } else {
                End::Ongoing(end(last))
            });
        }
    }

    fn push(&mut self, span: Span, condition: Condition, severity: Severity, text: &str) {
        let period = span.period(condition, severity, &format!("{} {text}", self.partition));
        let node = self.state.leader.as_ref().map(|(leader, _)| leader.clone());
        self.periods.push(Period { node, partition: Some(self.partition.to_owned()), ..period });
    }

    fn end_offline(&mut self, end: End<'a>) {
        let Some(Offline { span, absence, .. }) = self.offline.take() else { return };
        let span = span.closed(end);
        let mut text = format!("was offline{}", span.length());
        if let Some((leader, _)) = absence.and(self.state.leader.as_ref()) {
            let is_alone = self.state.isr.is_some_and(|(isr, _)| isr.len() == 1);
            let role = if is_alone { "only ISR member" } else { "leader" };
            let is_fenced = matches!(span.first.value.change, Change::Fenced { .. });
            let how = if is_fenced { "was fenced" } else { "stopped" };
            let _ = write!(text, ", since its {role} {leader} {how}");
        }
        self.push(span, Condition::Offline, Severity::Unavailable, &text);
    }

    fn end_under_min(&mut self, end: End<'a>) {
        let Some(it) = self.under_min.take() else { return };
        let span = it.span.closed(end);
        let effect = if it.is_felt { "rejected writes" } else { "could not accept acks=all" };
        let text = format!("was below its minimum ISR{}{}, and {effect}", span.length(), it.isr());
        self.push(span, Condition::UnderMinIsr, Severity::Unavailable, &text);
    }

    fn end_under_replication(&mut self, end: End<'a>) {
        let Some(it) = self.under_replicated.take() else { return };
        let span = it.span.closed(end);
        let reason = if it.is_felt { ", because a follower lagged" } else { "" };
        let text = format!("was under-replicated{}{}{reason}", span.length(), it.isr());
        self.state.lags += u32::from(it.is_felt);
        let is_blip =
            self.nodes.has_sessions && self.state.lags == 1 && span.length_ns() < 5 * SECOND_NS;
        let lost = it.before.iter().filter(|id| it.smallest.is_some_and(|isr| !isr.contains(id)));
        let absence = |id: &i32| self.nodes.absence_at(&format!("n{id}"), span.first);
        let is_restart =
            lost.clone().map(|id| absence(id).is_some_and(Absence::is_routine)).min() == Some(true);
        let is_alarm = (it.is_felt && !is_blip)
            || (span.is_ongoing && !is_restart)
            || ((span.is_ongoing || span.is_exact) && span.length_ns() > MAX_RESTART_NS);
        let severity = if is_alarm { Severity::Degraded } else { Severity::Changed };
        self.push(span, Condition::UnderReplicated, severity, &text);
        let mut lost = lost;
        if let (Some(id), None, Some(period)) = (lost.next(), lost.next(), self.periods.last_mut())
        {
            let is_explained = self.nodes.absence_at(&format!("n{id}"), span.first).is_some();
            period.departed = (is_alarm && !is_explained).then_some(*id);
        }
    }
}

impl<'a> Shortfall<'a> {
    const fn new(event: &'a Event, is_exact: bool) -> Self {
        Self { span: Span::new(event, is_exact), smallest: None, is_felt: false, before: &[] }
    }

    fn observe(&mut self, event: &'a Event, isr: Option<&'a [i32]>) {
        self.span.last = event;
        self.smallest = self.smallest.into_iter().chain(isr).min_by_key(|it| it.len());
    }

    fn isr(&self) -> String {
        let describe = |isr| format!(" (smallest ISR {})", node_list(isr));
        self.smallest.map_or_default(describe)
    }
}
