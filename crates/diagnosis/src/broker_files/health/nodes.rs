//! Finds the times at which each node was out of service.
//!
//! An absence starts with the first of a shutdown, a fatal error, fencing and a start. It ends when
//! the node is ready or unfenced. Everything in between, such as a crash loop, is one absence. If the
//! logs lack that end, it has no duration, and ends when the node is next seen to host a replica or
//! logs anything long after its exit.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use history::broker::{BrokerChange as Change, METADATA_LOG};
use history::{Complaint, Symptom};

use super::period::{
    Condition, End, MAX_RESTART_NS, MINUTE_NS, Period, SECOND_NS, Span, elapsed_ns, later, subject,
};
use super::root_cause::RootCause;
use crate::evidence::broker_logs::{Event, data_files};
use crate::evidence::faults::broker_id;
use crate::finding::Severity;

/// Other nodes keep retrying for this long after a node is back.
const RECONNECT_NS: u64 = 10 * SECOND_NS;
/// A process logs nothing this long after its shutdown has completed, or before it says that it starts.
const LINGER_NS: u64 = MINUTE_NS;

pub(super) struct Absence<'a> {
    pub(super) span: Span<'a>,
    /// `None` for the start with which the node's log begins.
    pub(super) condition: Option<Condition>,
    /// The first event at which the node can no longer have led a partition.
    pub(super) gone: Option<&'a Event>,
    /// The last event that shows the node in service before.
    pub(super) served: Option<&'a Event>,
    started: Option<&'a Event>,
    /// The exit of the last process, until another one starts.
    exited: Option<&'a Event>,
    /// The first line of the node that cannot be from that process.
    revived: Option<&'a Event>,
    /// The first event that suggests that the node is back.
    resumed: Option<&'a Event>,
    error: Option<&'a Complaint>,
    /// The counts of `StartupFailure` and `StartupExit`. An attempt logs either or both.
    failures: (u64, u64),
}

#[derive(Default)]
struct Node<'a> {
    absences: Vec<Absence<'a>>,
    open: Option<Absence<'a>>,
    served: Option<&'a Event>,
    /// The first I/O error of the running process.
    disk_error: Option<&'a Complaint>,
    /// The last event that the node itself logged.
    last: Option<&'a Event>,
    /// The node that last fenced it.
    controller: Option<&'a str>,
    /// True if the metadata log showed it in service, and so stands in for its own log.
    is_in_metadata: bool,
}

pub(super) struct Nodes<'a> {
    all: BTreeMap<String, Node<'a>>,
    /// The start of the shutdown with which all logs end.
    horizon: Option<&'a Event>,
    /// True if a controller's log shows the brokers' sessions. A delay that did harm would then
    /// appear as fencing, whereas in an excerpt it may be the only sign of an outage.
    pub(super) has_sessions: bool,
}

impl<'a> Nodes<'a> {
    /// Ignores the events whose indices are in `foreign`.
    pub(super) fn new(events: &'a [Event], foreign: &BTreeSet<u64>) -> Self {
        let mut all: BTreeMap<String, Node> = BTreeMap::new();
        let data_files = data_files(events);
        for event in events
            .iter()
            .filter(|it| it.value.change.is_from_cluster() && !foreign.contains(&it.index))
        {
            let is_metadata = event.value.node == METADATA_LOG;
            if !is_metadata && data_files.contains(event.value.file.as_str()) {
                continue;
            }
            let author = all.entry(event.value.node.clone()).or_default();
            author.last = Some(event);
            author.add_line(event);
            match event.value.change {
                Change::Fenced { broker }
                | Change::Unfenced { broker }
                | Change::ShutdownRequested { broker } => {
                    let name = format!("n{broker}");
                    // A snapshot shows the state of a broker, but not since when.
                    let may_be_older = is_metadata && !all.contains_key(&name);
                    let node = all.entry(name).or_default();
                    node.is_in_metadata |=
                        is_metadata && matches!(event.value.change, Change::Unfenced { .. });
                    node.add(event);
                    if let Some(absence) = &mut node.open {
                        absence.span.is_exact &= !may_be_older;
                    }
                }
                Change::HadShutDown { broker } => {
                    let open = all.get_mut(&format!("n{broker}")).and_then(|it| it.open.as_mut());
                    if let Some(absence) = open.filter(|it| it.condition == Some(Condition::Fenced))
                    {
                        absence.condition = Some(Condition::Shutdown);
                        absence.span = absence.span.inexact();
                    }
                }
                Change::Omitted if event.value.partition.is_none() => {
                    for node in all.values_mut() {
                        node.close(End::After(event));
                        node.served = None;
                    }
                }
                _ => author.add(event),
            }
        }
        for node in all.values_mut() {
            node.close_if_resumed();
            node.close_if_revived(None);
        }
        let horizon = final_shutdown(&all);
        let ends: BTreeMap<String, _> = all.iter().map(|(id, it)| (id.clone(), it.last)).collect();
        for node in all.values_mut() {
            let Some(open) = &mut node.open else { continue };
            if open.condition == Some(Condition::Shutdown)
                && horizon.is_some_and(|it| it.index <= open.span.first.index)
            {
                open.condition = Some(Condition::FinalShutdown);
            }
            let controller = node.controller.and_then(|it| *ends.get(it)?);
            let last = node.last.into_iter().chain(controller).fold(open.span.last, later);
            node.close(End::Ongoing(last));
        }
        let has_sessions =
            events.iter().any(|it| matches!(it.value.change, Change::Unfenced { .. }));
        Self { all, horizon, has_sessions }
    }

    /// Returns true if `event` belongs to the shutdown with which the logs end.
    pub(super) fn is_past_end(&self, event: &Event) -> bool {
        // An event without a time, such as the output of a tool, may be from any time.
        self.horizon.is_some_and(|it| {
            it.index <= event.index && it.value.wall_ns.is_some() == event.value.wall_ns.is_some()
        })
    }

    /// Returns the last event of `node`, or the start of the final shutdown if that is earlier.
    pub(super) fn end_of(&self, node: &str) -> Option<&'a Event> {
        let last = self.all.get(node)?.last?;
        if self.is_past_end(last) { self.horizon } else { Some(last) }
    }

    fn absences(&self, node: &str) -> &[Absence<'a>] {
        self.all.get(node).map_or(&[], |it| &it.absences)
    }

    /// Returns the first absence in which `node` was gone after `event`.
    pub(super) fn next_absence(&self, node: &str, event: &Event) -> Option<&Absence<'a>> {
        let all = self.absences(node);
        all.get(all.partition_point(|it| it.gone.unwrap_or(it.span.last).index <= event.index))
    }

    /// Returns the absence of `node` that includes `event`, or that has only just ended.
    pub(super) fn absence_at(&self, node: &str, event: &Event) -> Option<&Absence<'a>> {
        let all = self.absences(node);
        let past = all.partition_point(|it| {
            let is_recent = it.span.last.index >= event.index
                || (1..=RECONNECT_NS).contains(&elapsed_ns(it.span.last, event));
            !it.span.is_ongoing && !is_recent
        });
        all.get(past).filter(|it| {
            // A node fails some time before any log shows it.
            let since = if it.condition == Some(Condition::Shutdown) { None } else { it.served };
            it.span.first.index <= event.index
                || (since.is_none_or(|it| it.index < event.index)
                    && it.condition != Some(Condition::FinalShutdown)
                    && (1..MINUTE_NS).contains(&elapsed_ns(event, it.span.first)))
        })
    }

    pub(super) fn periods(&self) -> Vec<Period> {
        let absences = self.all.iter().flat_map(|(name, node)| {
            node.absences.iter().filter_map(move |absence| absence.period(name))
        });
        absences.collect()
    }
}

/// Returns the start of the graceful shutdown after which no node that has a log was in service.
fn final_shutdown<'a>(all: &BTreeMap<String, Node<'a>>) -> Option<&'a Event> {
    let mut starts = Vec::new();
    let metadata_end = all.get(METADATA_LOG).and_then(|it| it.last);
    for (name, node) in all.iter().filter(|(_, node)| node.last.is_some() || node.is_in_metadata) {
        match &node.open {
            // The controllers kept running, so this was an outage.
            Some(it)
                if node.last.is_none()
                    && metadata_end
                        .is_some_and(|end| elapsed_ns(it.span.first, end) > MINUTE_NS) => {}
            None if broker_id(name).is_some() => return None,
            Some(it) if it.condition == Some(Condition::Shutdown) && it.started.is_none() => {
                starts.push(it.span.first);
            }
            _ => {}
        }
    }
    let last = starts.iter().copied().reduce(later)?;
    starts.into_iter().filter(|it| elapsed_ns(it, last) < MINUTE_NS / 2).min_by_key(|it| it.index)
}

impl<'a> Node<'a> {
    /// Notes that the node itself logged `event`.
    fn add_line(&mut self, event: &'a Event) {
        self.close_if_revived(Some(event));
        if let Some(absence) = &mut self.open
            && absence.exited.is_some_and(|it| elapsed_ns(it, event) > LINGER_NS)
        {
            absence.revived.get_or_insert(event);
        }
    }

    /// Ends the absence if the node has been logging again without a start, by `now` or the end.
    fn close_if_revived(&mut self, now: Option<&Event>) {
        if let Some(Absence { revived: Some(revived), span, .. }) = &self.open
            && now.is_none_or(|now| elapsed_ns(revived, now) > LINGER_NS)
        {
            self.close(End::After(span.last));
            self.served = None;
        }
    }

    fn add(&mut self, event: &'a Event) {
        match &event.value.change {
            Change::ShuttingDown | Change::ShutdownRequested { .. } => {
                self.close_if_resumed();
                if event.value.change == Change::ShuttingDown {
                    self.close_if_revived(None);
                    // The start between two shutdowns is missing.
                    if let Some(absence) = self.open.as_mut().filter(|it| it.exited.is_some()) {
                        absence.span = absence.span.inexact();
                    }
                }
                self.absence(event, true).condition.get_or_insert(Condition::Shutdown);
                if matches!(event.value.change, Change::ShutdownRequested { .. }) {
                    self.controller = Some(&event.value.node);
                }
            }
            Change::Stopped => {
                self.close_if_revived(None);
                let absence = self.gone(event, false);
                absence.condition.get_or_insert(Condition::Shutdown);
                absence.span.is_exact &= absence.exited.replace(event).is_none();
            }
            Change::Fenced { .. } => {
                let resumed = self.open.as_ref().and_then(|it| it.resumed);
                if resumed.is_some_and(|it| elapsed_ns(it, event) > MINUTE_NS) {
                    self.close_if_resumed();
                }
                self.controller = Some(&event.value.node);
                let is_again =
                    self.open.as_ref().is_some_and(|it| it.condition == Some(Condition::Fenced));
                let absence = self.gone(event, true);
                absence.span.is_exact &= !is_again;
                if absence.condition != Some(Condition::Shutdown) {
                    absence.raise(Condition::Fenced);
                }
            }
            Change::Started | Change::ControllerStarted => {
                self.close_if_resumed();
                self.disk_error = None;
                let absence = self.gone(event, false);
                (absence.started, absence.exited, absence.revived) = (Some(event), None, None);
                if absence.served.is_some() {
                    absence.condition.get_or_insert(Condition::Restarted);
                }
            }
            Change::UncleanStart => {
                let absence = self.gone(event, false);
                absence.started.get_or_insert(event);
                (absence.exited, absence.revived) = (None, None);
                absence.raise(Condition::Crashed);
            }
            Change::Ready | Change::Unfenced { .. } => {
                // Without a start, this may follow any number of restarts.
                let has_start = self
                    .open
                    .as_ref()
                    .is_none_or(|it| it.revived.is_none_or(|it| it.index == event.index));
                self.close(if has_start { End::At(event) } else { End::After(event) });
                // A node's log may start later than the controller's, and then omit a shutdown.
                self.served = self.last.and(Some(event));
            }
            Change::Leader { .. }
            | Change::Follower { .. }
            | Change::IsrShrinkRequested { .. }
            | Change::Rolled { .. } => self.add_activity(event),
            Change::Complaint(complaint) => self.add_complaint(event, complaint),
            _ => {}
        }
    }

    fn add_activity(&mut self, event: &'a Event) {
        let is_elected = matches!(event.value.change, Change::Leader { .. });
        if let Some(absence) = &mut self.open {
            let is_back = match absence.condition {
                _ if absence.started.is_some() => true,
                Some(Condition::Fenced) => is_elected,
                _ => absence.gone.is_some_and(|gone| elapsed_ns(gone, event) > MINUTE_NS),
            };
            absence.resumed = absence.resumed.or(is_back.then_some(event));
        }
        self.served = Some(event);
    }

    fn add_complaint(&mut self, event: &'a Event, complaint: &'a Complaint) {
        let (condition, error) = match complaint.symptom {
            Symptom::DiskError => {
                self.disk_error = self.disk_error.or(Some(complaint));
                return;
            }
            Symptom::StartupFailure | Symptom::StartupExit => (Condition::StartupFailed, complaint),
            Symptom::FatalExit => (Condition::Exited, complaint),
            Symptom::AllLogDirsFailed => {
                (Condition::LogDirFailed, self.disk_error.unwrap_or(complaint))
            }
            _ => return,
        };
        if condition != Condition::StartupFailed {
            self.close_if_resumed();
        }
        let absence = self.gone(event, condition != Condition::StartupFailed);
        let is_better = absence.condition == Some(condition)
            && absence.error.is_none_or(|it| it.exception.is_none() && error.exception.is_some());
        if is_better || absence.condition < Some(condition) {
            absence.error = Some(error);
        }
        absence.raise(condition);
        (absence.started, absence.resumed) = (None, None);
        (absence.exited, absence.revived) = (Some(event), None);
        match complaint.symptom {
            Symptom::StartupFailure => absence.failures.0 += complaint.count,
            Symptom::StartupExit => absence.failures.1 += complaint.count,
            _ => {}
        }
    }

    /// Returns the current absence, or starts one.
    fn absence(&mut self, event: &'a Event, is_exact: bool) -> &mut Absence<'a> {
        let absence = self.open.get_or_insert(Absence {
            span: Span::new(event, is_exact),
            condition: None,
            gone: None,
            served: self.served,
            started: None,
            exited: None,
            revived: None,
            resumed: None,
            error: None,
            failures: (0, 0),
        });
        absence.span.last = event;
        absence
    }

    fn gone(&mut self, event: &'a Event, is_exact: bool) -> &mut Absence<'a> {
        let absence = self.absence(event, is_exact);
        absence.gone.get_or_insert(event);
        absence
    }

    fn close(&mut self, end: End<'a>) {
        let closed = self.open.take().map(|it| Absence { span: it.span.closed(end), ..it });
        self.absences.extend(closed);
    }

    fn close_if_resumed(&mut self) {
        if let Some(Absence { resumed: Some(resumed), started, span, .. }) = &self.open {
            let is_prompt = started.is_some_and(|it| elapsed_ns(it, resumed) < MINUTE_NS);
            self.close(End::After(if is_prompt { resumed } else { span.last }));
        }
    }
}

impl Absence<'_> {
    /// The conditions of an absence are declared from the least to the most specific.
    fn raise(&mut self, condition: Condition) {
        self.condition = self.condition.max(Some(condition));
    }

    /// Returns true for a restart or a first start that has shown no failure, and has not taken long.
    pub(super) fn is_routine(&self) -> bool {
        let is_brief = self.span.length_ns() <= MAX_RESTART_NS;
        self.condition <= Some(Condition::Restarted) && is_brief
    }

    fn period(&self, name: &str) -> Option<Period> {
        let condition = self.condition.or(self.span.is_ongoing.then_some(Condition::Starting))?;
        let node = subject(name);
        let is_crash = condition == Condition::Crashed;
        // A process dies some time before its session expires.
        let span = if is_crash { self.span.inexact() } else { self.span };
        let length = span.length();
        let mut text = match (condition, self.failures.0.max(self.failures.1)) {
            // A broker that leads no partition shuts down without a record of its request.
            (Condition::Fenced, _) if span.first.value.node == METADATA_LOG => {
                format!("{node} was fenced{length}")
            }
            (Condition::Fenced, _) => {
                format!("{node} was fenced{length}, after its session expired")
            }
            (Condition::Crashed, _) => format!("{node} restarted without a clean shutdown"),
            (Condition::Restarted, _) => {
                format!("{node} restarted, and the files do not show how it had stopped")
            }
            (Condition::Exited, _) => format!("{node} exited after a fatal error"),
            (Condition::LogDirFailed, _) => {
                format!("{node} exited because its log directory failed")
            }
            (Condition::StartupFailed, 1) => format!("{node} failed to start"),
            (Condition::StartupFailed, count) => format!("{node} failed to start {count} times"),
            (Condition::Starting, _) => format!("{node} had not completed its startup"),
            _ => format!("{node} was shut down"),
        };
        if !length.is_empty() && !matches!(condition, Condition::Fenced | Condition::FinalShutdown)
        {
            let _ = write!(text, ", and was down{length}");
        }
        if let Some(error) = self.error {
            let _ = write!(text, ": {}", error.text());
        }
        let severity = match condition {
            Condition::FinalShutdown | Condition::Restarted => Severity::Changed,
            Condition::Shutdown | Condition::Starting if self.is_routine() => Severity::Changed,
            Condition::Shutdown | Condition::Starting => Severity::Degraded,
            _ => Severity::Unavailable,
        };
        // A start reads other files too, such as its properties.
        let applies = |it: &RootCause| condition == Condition::LogDirFailed || it.is_unambiguous();
        let remedy = self.error.and_then(RootCause::of).filter(applies).map(RootCause::remedy);
        Some(Period {
            node: Some(name.to_owned()),
            remedy,
            ..span.period(condition, severity, &text)
        })
    }
}
