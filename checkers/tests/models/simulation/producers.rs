//! Simulated producers. A send's append and its completion are separate steps.

use history::{Draft, Function, Kind, MicroOp, Process, Value};
use rand::RngExt;

use super::World;

/// The predetermined outcome of a send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// Appended and acknowledged, with or without its offset.
    Acknowledged { offset: bool },
    /// Appended, but the acknowledgement is lost.
    AckLost,
    /// Times out and is appended afterwards.
    AppendedLate,
    /// Times out and is never appended.
    Lost,
    /// Rejected by the broker.
    Rejected,
}

/// An in-flight send.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenSend {
    process: u64,
    key: usize,
    value: i64,
    fate: Fate,
    landed: Option<i64>,
    completed: bool,
}

impl World<'_> {
    fn send_value(&self, key: usize, value: i64) -> Value {
        let key = self.keys[key].clone();
        Value::Ops(vec![MicroOp::Send { key, value }])
    }

    fn sent_value(&self, key: usize, offset: Option<i64>, value: i64) -> Value {
        let key = self.keys[key].clone();
        Value::Ops(vec![MicroOp::Sent { key, offset, value }])
    }

    pub(super) fn begin_send(&mut self) {
        let key = self.below(self.keys.len());
        let value = self.fresh_value(key);
        let process = match self.idle.pop_first() {
            Some(process) => process,
            None => self.fresh_process(),
        };
        let invoked = self.send_value(key, value);
        let mut invoke =
            Draft::new(Process::Client(process), Kind::Invoke, Function::Send, invoked);
        if self.rng.random_bool(0.9) {
            invoke.scheduled_ns = Some(self.time_ns);
        }
        self.record(invoke);
        let fate = if self.trouble() {
            match self.below(5) {
                0 => Fate::Acknowledged { offset: false },
                1 => Fate::AckLost,
                2 => Fate::AppendedLate,
                3 => Fate::Lost,
                _ => Fate::Rejected,
            }
        } else {
            Fate::Acknowledged { offset: true }
        };
        self.open.push(OpenSend { process, key, value, fate, landed: None, completed: false });
    }

    /// Advances a random in-flight send by one step.
    pub(super) fn step_send(&mut self) {
        if self.open.is_empty() {
            return;
        }
        let index = self.below(self.open.len());
        let mut send = self.open[index];
        let lands =
            matches!(send.fate, Fate::Acknowledged { .. } | Fate::AckLost | Fate::AppendedLate);
        let completes_first = send.fate == Fate::AppendedLate;
        if lands && send.landed.is_none() && (send.completed || !completes_first) {
            send.landed = Some(self.append(send.key, send.value));
        } else {
            self.complete_send(&send);
            send.completed = true;
        }
        if send.completed && (send.landed.is_some() || !lands) {
            self.open.swap_remove(index);
        } else {
            self.open[index] = send;
        }
    }

    fn complete_send(&mut self, send: &OpenSend) {
        let (kind, error) = match send.fate {
            Fate::Acknowledged { .. } => (Kind::Ok, None),
            Fate::AckLost | Fate::AppendedLate | Fate::Lost => {
                (Kind::Info, Some("timed-out: no response"))
            }
            Fate::Rejected => (Kind::Fail, Some("refused")),
        };
        let value = match send.fate {
            Fate::Acknowledged { offset } => {
                let known = send.landed.filter(|_| offset);
                self.sent_value(send.key, known, send.value)
            }
            _ => self.send_value(send.key, send.value),
        };
        let mut event = Draft::new(Process::Client(send.process), kind, Function::Send, value);
        event.error = error.map(str::to_owned);
        self.record(event);
        if kind != Kind::Info {
            self.idle.insert(send.process);
        }
    }

    /// Writes a final acknowledged record to the partition.
    pub(super) fn closing_write(&mut self, key: usize) {
        let value = self.fresh_value(key);
        let process = self.fresh_process();
        let invoked = self.send_value(key, value);
        self.client(process, Kind::Invoke, Function::Send, invoked);
        let offset = self.append(key, value);
        let done = self.sent_value(key, Some(offset), value);
        self.client(process, Kind::Ok, Function::Send, done);
    }
}
