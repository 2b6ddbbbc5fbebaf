//! History events and their serialization as JSON lines.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::ser::{SerializeMap, SerializeSeq, SerializeTuple};
use serde::{Serialize, Serializer};

use crate::partition_name::PartitionName;

/// A topic-partition, named like its log directory: `orders-0`. Jepsen calls this a key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct Key(Arc<str>);

impl Key {
    pub fn new(topic: &str, partition: i32) -> Self {
        Self(PartitionName { topic, index: partition }.to_string().into())
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the topic and partition index, if the name has the form `topic-partition`.
    pub fn split(&self) -> Option<(&str, i32)> {
        PartitionName::parse(&self.0).map(|name| (name.topic, name.index))
    }
}

impl From<&str> for Key {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The source of an event.
///
/// A client process is never reused after an operation completes as `info`. Its thread continues
/// under a new process number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Process {
    /// A logical client thread with at most one operation in flight.
    Client(u64),
    /// The fault injector.
    Nemesis,
    /// The component that samples the state of replicas.
    Observer,
}

impl Serialize for Process {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Client(number) => out.serialize_u64(*number),
            Self::Nemesis => out.serialize_str("nemesis"),
            Self::Observer => out.serialize_str("observer"),
        }
    }
}

/// The `type` field: an invocation or one of three kinds of completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The operation is about to start.
    Invoke,
    /// The operation succeeded.
    Ok,
    /// The operation definitely did not take effect.
    Fail,
    /// The outcome is indeterminate.
    Info,
}

/// The `f` field: the name of the operation or event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Function {
    /// Produces records.
    Send,
    /// Consumes the next records.
    Poll,
    /// Sends and polls in one transaction.
    Txn,
    /// Replaces the consumer's partition assignment.
    Assign,
    /// Subscribes to topics as a group member.
    Subscribe,
    /// Drops the client and replaces it with a new one.
    Crash,
    /// A fault, an observer event, or another tool's extension.
    Other(Arc<str>),
}

impl Function {
    /// Returns the name used in history files.
    pub fn as_str(&self) -> &str {
        match self {
            Self::Send => "send",
            Self::Poll => "poll",
            Self::Txn => "txn",
            Self::Assign => "assign",
            Self::Subscribe => "subscribe",
            Self::Crash => "crash",
            Self::Other(name) => name,
        }
    }
}

impl From<&str> for Function {
    fn from(name: &str) -> Self {
        match name {
            "send" => Self::Send,
            "poll" => Self::Poll,
            "txn" => Self::Txn,
            "assign" => Self::Assign,
            "subscribe" => Self::Subscribe,
            "crash" => Self::Crash,
            other => Self::Other(other.into()),
        }
    }
}

impl Serialize for Function {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(self.as_str())
    }
}

/// A record's offset and value: `[42,17]`.
pub type Pair = (i64, i64);

/// One read or write inside an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MicroOp {
    /// `["send","orders-0",17]` as invoked.
    Send {
        /// The partition written to.
        key: Key,
        /// The value, unique within the partition.
        value: i64,
    },
    /// `["send","orders-0",[42,17]]` as completed.
    Sent {
        /// The partition written to.
        key: Key,
        /// The record's offset, if the client knows it.
        offset: Option<i64>,
        /// The value, unique within the partition.
        value: i64,
    },
    /// `["poll"]` as invoked.
    Poll,
    /// `["poll",{"orders-0":[[40,12],[42,17]]}]` as completed.
    Polled(BTreeMap<Key, Vec<Pair>>),
}

impl Serialize for MicroOp {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Send { key, value } => {
                let mut tuple = out.serialize_tuple(3)?;
                tuple.serialize_element("send")?;
                tuple.serialize_element(key)?;
                tuple.serialize_element(value)?;
                tuple.end()
            }
            Self::Sent { key, offset, value } => {
                let mut tuple = out.serialize_tuple(3)?;
                tuple.serialize_element("send")?;
                tuple.serialize_element(key)?;
                tuple.serialize_element(&(offset, value))?;
                tuple.end()
            }
            Self::Poll => {
                let mut tuple = out.serialize_tuple(1)?;
                tuple.serialize_element("poll")?;
                tuple.end()
            }
            Self::Polled(records) => {
                let mut tuple = out.serialize_tuple(2)?;
                tuple.serialize_element("poll")?;
                tuple.serialize_element(records)?;
                tuple.end()
            }
        }
    }
}

/// The `value` field of an event.
#[derive(Clone, Debug, PartialEq, Default)]
pub enum Value {
    /// `null`, as used by `crash`.
    #[default]
    Null,
    /// The micro-operations of a `send`, `poll` or `txn`.
    Ops(Vec<MicroOp>),
    /// The partitions of an `assign` or the topics of a `subscribe`.
    Names(Vec<Arc<str>>),
    /// The payload of a fault, an observer event, or another tool's extension.
    Json(serde_json::Value),
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => out.serialize_unit(),
            Self::Ops(ops) => {
                let mut list = out.serialize_seq(Some(ops.len()))?;
                for op in ops {
                    list.serialize_element(op)?;
                }
                list.end()
            }
            Self::Names(names) => names.serialize(out),
            Self::Json(json) => json.serialize(out),
        }
    }
}

/// A change to a consumer's assignment during a poll.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rebalance {
    pub event: RebalanceKind,
    /// The assigned or revoked partitions.
    pub keys: Vec<Key>,
}

/// The direction of an assignment change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RebalanceKind {
    Assign,
    Revoke,
}

/// An event that has not been given an index and a timestamp yet.
#[derive(Clone, Debug, PartialEq)]
pub struct Draft {
    pub process: Process,
    pub kind: Kind,
    pub function: Function,
    /// The operation's arguments or result.
    pub value: Value,
    /// The error of a `fail` or `info` completion: a kebab-case code, optionally followed by ": "
    /// and a message.
    pub error: Option<String>,
    /// True if an `assign` or `subscribe` seeks to the beginning of every partition.
    pub seek_to_beginning: bool,
    /// Assignment changes during this poll.
    pub rebalance_log: Vec<Rebalance>,
    /// An invocation's start time in the open-loop schedule, in nanoseconds since the start of the
    /// run. Latency is measured from this time.
    pub scheduled_ns: Option<u64>,
}

impl Draft {
    /// Creates an event with only the required fields.
    pub fn new(process: Process, kind: Kind, function: Function, value: Value) -> Self {
        Self {
            process,
            kind,
            function,
            value,
            error: None,
            seek_to_beginning: false,
            rebalance_log: Vec::new(),
            scheduled_ns: None,
        }
    }

    /// Creates an `info` event of the nemesis or the observer.
    pub fn note(process: Process, function: &str, value: serde_json::Value) -> Self {
        Self::new(process, Kind::Info, Function::from(function), Value::Json(value))
    }

    /// Sets the error of a failed or indeterminate operation.
    #[must_use]
    pub fn with_error(mut self, error: impl Into<String>) -> Self {
        self.error = Some(error.into());
        self
    }
}

/// One line of a history.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// Position in the history. Indices are consecutive and start at 0.
    pub index: u64,
    /// Nanoseconds since the start of the run, on a monotonic clock.
    pub time_ns: u64,
    pub body: Draft,
}

impl Event {
    /// Appends the event to `text` as a newline-terminated JSON line.
    ///
    /// # Errors
    /// Fails if a [`Value::Json`] cannot be serialized, leaving a partial line in `text`.
    pub fn write_line(&self, text: &mut Vec<u8>) -> serde_json::Result<()> {
        serde_json::to_writer(&mut *text, self)?;
        text.push(b'\n');
        Ok(())
    }
}

impl Serialize for Event {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let body = &self.body;
        let mut map = out.serialize_map(None)?;
        map.serialize_entry("index", &self.index)?;
        map.serialize_entry("time", &self.time_ns)?;
        map.serialize_entry("process", &body.process)?;
        map.serialize_entry("type", &body.kind)?;
        map.serialize_entry("f", &body.function)?;
        map.serialize_entry("value", &body.value)?;
        if let Some(error) = &body.error {
            map.serialize_entry("error", error)?;
        }
        if body.seek_to_beginning {
            map.serialize_entry("seek-to-beginning", &true)?;
        }
        if !body.rebalance_log.is_empty() {
            map.serialize_entry("rebalance-log", &body.rebalance_log)?;
        }
        if let Some(scheduled) = body.scheduled_ns {
            map.serialize_entry("scheduled", &scheduled)?;
        }
        map.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(body: Draft) -> String {
        let event = Event { index: 7, time_ns: 1_500, body };
        serde_json::to_string(&event).unwrap()
    }

    #[test]
    fn send_serializes_in_history_format() {
        let key = Key::new("orders", 0);
        let invoke = Draft::new(
            Process::Client(3),
            Kind::Invoke,
            Function::Send,
            Value::Ops(vec![MicroOp::Send { key: key.clone(), value: 17 }]),
        );
        assert_eq!(
            line(invoke),
            r#"{"index":7,"time":1500,"process":3,"type":"invoke","f":"send","value":[["send","orders-0",17]]}"#
        );
        let ok = Draft::new(
            Process::Client(3),
            Kind::Ok,
            Function::Send,
            Value::Ops(vec![MicroOp::Sent { key, offset: Some(42), value: 17 }]),
        );
        assert_eq!(
            line(ok),
            r#"{"index":7,"time":1500,"process":3,"type":"ok","f":"send","value":[["send","orders-0",[42,17]]]}"#
        );
    }

    #[test]
    fn poll_serializes_records_by_partition_and_rebalance_log() {
        let key = Key::new("orders", 0);
        let mut poll = Draft::new(
            Process::Client(3),
            Kind::Ok,
            Function::Poll,
            Value::Ops(vec![MicroOp::Polled(BTreeMap::from([(
                key.clone(),
                vec![(40, 12), (42, 17)],
            )]))]),
        );
        poll.rebalance_log = vec![Rebalance { event: RebalanceKind::Revoke, keys: vec![key] }];
        assert_eq!(
            line(poll),
            r#"{"index":7,"time":1500,"process":3,"type":"ok","f":"poll","value":[["poll",{"orders-0":[[40,12],[42,17]]}]],"rebalance-log":[{"event":"revoke","keys":["orders-0"]}]}"#
        );
    }

    #[test]
    fn partition_name_splits_at_last_dash() {
        assert_eq!(Key::from("a-b-3").split(), Some(("a-b", 3)));
        assert_eq!(Key::from("ab").split(), None);
        assert_eq!(Key::from("a--1").split(), Some(("a-", 1)));
    }
}
