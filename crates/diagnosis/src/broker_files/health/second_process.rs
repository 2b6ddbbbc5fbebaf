//! Finds the starts that belong to a second process, while the node's first one kept running.
//!
//! Both write to the same log. A start is a second process's if the node was ready and had logged no
//! shutdown, and the start then fails on the lock of a log directory, which only a live process
//! holds. The shutdown and the exit that directly follow that failure are the second process's too.

use std::collections::{BTreeMap, BTreeSet};

use history::Symptom;
use history::broker::BrokerChange as Change;

use super::period::{Condition, Period, SECOND_NS, Span, elapsed_ns, subject};
use super::root_cause::RootCause;
use crate::evidence::broker_logs::Event;
use crate::finding::Severity;

/// A process that failed to start has exited within this time.
const MAX_EXIT_NS: u64 = 30 * SECOND_NS;

#[derive(Default)]
enum State<'a> {
    #[default]
    NotRunning,
    Running,
    /// A process starts although the node was running, and has logged these events.
    Starting(Vec<u64>),
    /// The second process failed at this event.
    Exiting(&'a Event),
}

#[derive(Default)]
pub(super) struct SecondProcesses {
    /// The indices of their events, which say nothing about the node.
    pub(super) events: BTreeSet<u64>,
    pub(super) periods: Vec<Period>,
}

impl SecondProcesses {
    pub(super) fn find(events: &[Event]) -> Self {
        let (mut found, mut states) = (Self::default(), BTreeMap::<&str, State>::new());
        for event in events {
            let state = states.entry(&event.value.node).or_default();
            *state = found.next(std::mem::take(state), event);
        }
        found
    }

    fn next<'a>(&mut self, state: State<'a>, event: &'a Event) -> State<'a> {
        let change = &event.value.change;
        let failure = match change {
            Change::Complaint(it)
                if matches!(it.symptom, Symptom::StartupFailure | Symptom::StartupExit) =>
            {
                Some(it)
            }
            _ => None,
        };
        let is_start = matches!(change, Change::Started | Change::ControllerStarted);
        let is_stop = matches!(
            change,
            Change::ShuttingDown | Change::ShutdownRequested { .. } | Change::Stopped
        );
        match (state, failure) {
            (State::Exiting(failed), _) if elapsed_ns(failed, event) > MAX_EXIT_NS || is_start => {
                self.next(State::Running, event)
            }
            (State::Exiting(failed), _) => {
                self.events.extend((is_stop || failure.is_some()).then_some(event.index));
                let has_exited = failure.is_some_and(|it| it.symptom == Symptom::StartupExit);
                if has_exited { State::Running } else { State::Exiting(failed) }
            }
            (State::Running, _) if is_start => State::Starting(vec![event.index]),
            (State::Starting(mut own), _) if is_start => {
                own.push(event.index);
                State::Starting(own)
            }
            (State::Starting(own), Some(it)) if RootCause::of(it) == Some(RootCause::Locked) => {
                self.events.extend(own.into_iter().chain([event.index]));
                let node = subject(&event.value.node);
                let text = format!(
                    "{node} was running when a second process tried to start: {}",
                    it.text()
                );
                let span = Span::new(event, true);
                self.periods.push(span.period(Condition::SecondProcess, Severity::Degraded, &text));
                State::Exiting(event)
            }
            _ if is_stop || failure.is_some() => State::NotRunning,
            _ if *change == Change::Ready => State::Running,
            (state, _) => state,
        }
    }
}
