//! The events of one window, and the records that they mention.

use std::collections::BTreeMap;
use std::io::{self, BufRead, Write as _};
use std::ops::Range;

use history::ObserverKind;
use history::{Draft, Event, Function, Key, Kind, MicroOp, Pair, Process, Value};

/// A process number above any that clients use.
const FIRST_UNUSED_PROCESS: u64 = 1 << 48;

/// The offsets and values of one partition for which a window needs the final reads.
#[derive(Default)]
pub(super) struct Mentions {
    pub(super) offsets: Vec<i64>,
    pub(super) values: Vec<i64>,
}

#[derive(Default)]
pub(super) struct Window {
    /// Serialized events, which take much less memory than parsed ones.
    text: Vec<u8>,
    /// The original index of each event, and its text after that index.
    lines: Vec<(u64, Range<usize>)>,
    pub(super) mentions: BTreeMap<Key, Mentions>,
    /// The values in the window by partition, and whether their sends were added or ruled out.
    is_resolved: BTreeMap<Key, BTreeMap<i64, bool>>,
    /// The index and time of the earliest event.
    first: Option<(u64, u64)>,
}

impl Window {
    /// Adds an event. Events are ordered by their index, and then by the order of these calls.
    pub(super) fn push(&mut self, event: &Event) -> io::Result<()> {
        let start = self.text.len();
        event.write_line(&mut self.text)?;
        // `index` is the first field of a line.
        let comma = self.text[start..].iter().position(|byte| *byte == b',').unwrap_or(0);
        self.lines.push((event.index, start + comma..self.text.len()));
        self.first = self.first.into_iter().chain([(event.index, event.time_ns)]).min();
        if let Some(send) = send_of(event) {
            self.is_resolved.entry(send.key.clone()).or_default().insert(send.value, true);
        }
        for (key, records) in polled(event) {
            let values = self.is_resolved.entry(key.clone()).or_default();
            for (_, value) in records {
                values.entry(*value).or_default();
            }
        }
        Ok(())
    }

    /// Adds a send that never completes, and so is not in the window's ledger.
    pub(super) fn push_open_send(&mut self, mut send: Event) -> io::Result<()> {
        send.body.process = Process::Client(FIRST_UNUSED_PROCESS + self.lines.len() as u64);
        self.push(&send)
    }

    /// Adds a send for each polled value that another window sent, which would otherwise be a
    /// `no-writer` anomaly. It spans the whole window, so it implies no order. Each call considers
    /// only the values that are new since the last one.
    pub(super) fn add_other_sends(
        &mut self,
        was_sent: impl Fn(&Key, i64) -> bool,
    ) -> io::Result<()> {
        let (index, time_ns) = self.first.unwrap_or_default();
        let mut all = std::mem::take(&mut self.is_resolved);
        for (key, values) in &mut all {
            for (&value, is_resolved) in values {
                if !std::mem::replace(is_resolved, true) && was_sent(key, value) {
                    let value = Value::Ops(vec![MicroOp::Send { key: key.clone(), value }]);
                    let body = Draft::new(Process::Client(0), Kind::Invoke, Function::Send, value);
                    self.push_open_send(Event { index, time_ns, body })?;
                }
            }
        }
        self.is_resolved = all;
        Ok(())
    }

    /// Adds a completed poll or assign, with an invocation at the same time.
    pub(super) fn push_with_invocation(&mut self, completion: &Event) -> io::Result<()> {
        let Draft { process, function, value, .. } = &completion.body;
        let is_poll = *function == Function::Poll;
        let value = if is_poll { Value::Ops(vec![MicroOp::Poll]) } else { value.clone() };
        let body = Draft::new(*process, Kind::Invoke, function.clone(), value);
        self.push(&Event { body, ..*completion })?;
        self.push(completion)
    }

    /// Requests the final reads of the records in `event`.
    pub(super) fn mention(&mut self, event: &Event) {
        if let Some(send) = send_of(event) {
            let mentions = self.mentions.entry(send.key.clone()).or_default();
            mentions.values.push(send.value);
            mentions.offsets.extend(send.offset);
        }
        for (key, records) in polled(event) {
            let offsets = &mut self.mentions.entry(key.clone()).or_default().offsets;
            // The next offset reveals a consumer that skipped records of another window.
            offsets.extend(records.iter().flat_map(|(at, _)| [*at, at.saturating_add(1)]));
        }
    }

    /// Returns a history file with consecutive indices, and the original index of each line.
    pub(super) fn into_history(mut self) -> io::Result<(Vec<u8>, Vec<u64>)> {
        self.lines.sort_by_key(|(index, _)| *index);
        let mut text = Vec::with_capacity(self.text.len() + self.lines.len());
        for (index, (_, rest)) in self.lines.iter().enumerate() {
            write!(text, "{{\"index\":{index}")?;
            text.extend_from_slice(&self.text[rest.clone()]);
        }
        Ok((text, self.lines.into_iter().map(|(index, _)| index).collect()))
    }
}

pub(super) struct SentRecord<'a> {
    pub(super) key: &'a Key,
    pub(super) value: i64,
    pub(super) offset: Option<i64>,
}

fn micro_op(event: &Event) -> Option<&MicroOp> {
    match &event.body.value {
        Value::Ops(ops) => ops.first(),
        _ => None,
    }
}

/// Returns a field of an observer event's value.
pub(super) fn field<'a>(event: &'a Event, name: &str) -> Option<&'a serde_json::Value> {
    match &event.body.value {
        Value::Json(value) => value.get(name),
        _ => None,
    }
}

pub(super) fn is_record_check(event: &Event, phase: &str) -> bool {
    event.body.function.as_str() == ObserverKind::RecordCheck.name()
        && field(event, "phase").is_some_and(|actual| actual == phase)
}

pub(super) fn send_of(event: &Event) -> Option<SentRecord<'_>> {
    match *micro_op(event)? {
        MicroOp::Send { ref key, value } => Some(SentRecord { key, value, offset: None }),
        MicroOp::Sent { ref key, value, offset } => Some(SentRecord { key, value, offset }),
        MicroOp::Poll | MicroOp::Polled(_) => None,
    }
}

pub(super) fn polled(event: &Event) -> impl Iterator<Item = (&Key, &Vec<Pair>)> {
    let records = match micro_op(event) {
        Some(MicroOp::Polled(records)) => Some(records),
        _ => None,
    };
    records.into_iter().flatten()
}

/// Returns a copy of the completion `poll` that returns only `records`.
pub(super) fn with_records(poll: &Event, records: BTreeMap<Key, Vec<Pair>>) -> Event {
    let value = Value::Ops(vec![MicroOp::Polled(records)]);
    // Only a successful poll reads a record back.
    let kind = if poll.body.kind == Kind::Ok { Kind::Ok } else { Kind::Fail };
    Event { body: Draft::new(poll.body.process, kind, Function::Poll, value), ..*poll }
}

/// Reads the next line into `line` and parses it.
pub(super) fn read_event(input: &mut impl BufRead, line: &mut Vec<u8>) -> io::Result<Event> {
    line.clear();
    input.read_until(b'\n', line)?;
    Event::from_line(line).map_err(|error| {
        let message = format!("expected {}, found {}", error.expected, error.found);
        io::Error::new(io::ErrorKind::InvalidData, message)
    })
}
