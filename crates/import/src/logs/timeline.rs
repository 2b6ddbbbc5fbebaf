//! The operations reconstructed from client logs, in compact form, and their expansion to events.

use std::collections::{BTreeMap, BTreeSet};

use history::source::{Origin, printable};
use history::{Draft, Function, Key, Kind, MicroOp, NameId, Names, Process, Value};
use history::{KeyedRecordsValue, ObserverEvent};

use super::row::ABSENT;

/// The role of a [`Step`]. Steps with equal timestamps are taken in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Action {
    Invoke,
    /// The result of a send. If its start was not logged, an untimed invocation is put directly
    /// before it.
    Complete {
        has_start: bool,
        kind: Kind,
    },
    /// A poll of one record, with an untimed invocation.
    Read,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) time_ns: i64,
    /// -1 if unknown.
    pub(crate) offset: i64,
    pub(crate) value: i64,
    /// Index into [`Timeline::partitions`].
    pub(crate) partition: u32,
    /// The client of a read. For a send, the number of the attempt until [`Timeline::finish`]
    /// assigns a process.
    pub(crate) process: u32,
    pub(crate) error: NameId,
    pub(crate) origin: Origin,
    pub(crate) action: Action,
}

#[derive(Debug, Default)]
pub(crate) struct Timeline {
    pub(crate) steps: Vec<Step>,
    pub(crate) partitions: Vec<Key>,
    pub(crate) errors: Names,
    /// The values of the record keys that have a tombstone, by partition, key and being a tombstone.
    pub(crate) keyed: BTreeMap<(u32, String, bool), BTreeSet<i64>>,
}

impl Timeline {
    /// Sorts the steps and gives each send an idle process, numbered from `first_process`.
    pub(crate) fn finish(&mut self, attempts: u32, first_process: u32) {
        self.steps.sort_unstable_by_key(|step| {
            (step.time_ns, step.action, step.origin.file, step.origin.line, step.offset)
        });
        let mut assigned = vec![0; attempts as usize];
        let (mut idle, mut fresh) = (Vec::new(), first_process..);
        for step in self.steps.iter_mut().filter(|step| step.action != Action::Read) {
            let process = &mut assigned[step.process as usize];
            if !matches!(step.action, Action::Complete { has_start: true, .. }) {
                *process = idle.pop().or_else(|| fresh.next()).unwrap_or_default();
            }
            step.process = *process;
            if matches!(step.action, Action::Complete { kind: Kind::Ok | Kind::Fail, .. }) {
                idle.push(*process);
            }
        }
    }

    /// Iterates over the events that state the keys of records.
    pub(crate) fn keyed_records(&self) -> impl Iterator<Item = Draft> {
        self.keyed.iter().map(|((partition, key, tombstones), values)| {
            let value = KeyedRecordsValue {
                partition: self.partitions[*partition as usize].to_string(),
                key: key.clone(),
                tombstones: *tombstones,
                values: values.iter().copied().collect(),
            };
            ObserverEvent::KeyedRecords(value).into()
        })
    }

    /// Returns the one or two events of a step.
    pub(crate) fn events(&self, step: &Step) -> impl Iterator<Item = (Draft, Origin)> + use<> {
        let Step { value, offset, origin, .. } = *step;
        let key = || self.partitions[step.partition as usize].clone();
        let draft = |kind, function, op| {
            Draft::new(Process::Client(step.process.into()), kind, function, Value::Ops(vec![op]))
        };
        let invoke = || draft(Kind::Invoke, Function::Send, MicroOp::Send { key: key(), value });
        let (implied, logged) = match step.action {
            Action::Invoke => (None, invoke()),
            Action::Complete { has_start, kind } => {
                let op = match (offset >= 0).then_some(offset) {
                    None if kind != Kind::Ok => MicroOp::Send { key: key(), value },
                    offset => MicroOp::Sent { key: key(), offset, value },
                };
                let mut completion = draft(kind, Function::Send, op);
                completion.error =
                    (step.error != ABSENT).then(|| printable(self.errors.get(step.error)));
                ((!has_start).then(invoke), completion)
            }
            Action::Read => {
                let polled = MicroOp::Polled([(key(), vec![(offset, value)])].into());
                (
                    Some(draft(Kind::Invoke, Function::Poll, MicroOp::Poll)),
                    draft(Kind::Ok, Function::Poll, polled),
                )
            }
        };
        let implied = implied.map(|draft| (draft, Origin { flags: Origin::UNTIMED, ..origin }));
        implied.into_iter().chain([(logged, origin)])
    }
}
