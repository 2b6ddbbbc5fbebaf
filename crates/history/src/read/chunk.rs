//! A block of complete lines, parsed into columns. Chunks are parsed in parallel.

use super::line::LineError;
use crate::clients::transactions::TxnEndValue;
use crate::event::{Event, Kind, MicroOp, Pair, Process, Value};
use crate::model::operations::Sent;
use crate::names::{NameId, Names};
use crate::observer::ObserverEvent;

/// An index range in a column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) start: u32,
    pub(crate) end: u32,
}

impl Span {
    pub(crate) const fn range(self) -> std::ops::Range<usize> {
        self.start as usize..self.end as usize
    }

    pub(crate) const fn is_empty(self) -> bool {
        self.start == self.end
    }
}

/// The location of an event's value in its [`Chunk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RawValue {
    /// Null, or a value that no checker uses.
    Nothing,
    /// A range of `ops`.
    Ops(Span),
    /// A range of `names`.
    Names(Span),
    /// An index into `jsons`.
    Json(u32),
    /// The next element of `samples`.
    Sample,
    /// An index into `txn_ends`.
    TxnEnd(u32),
}

/// One read or write; a poll is followed by its batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RawOp {
    Send { key: NameId, value: i64 },
    Sent { key: NameId, offset: i64, value: i64 },
    Poll,
    Batch { key: NameId, pairs: Span },
}

/// The fixed-size fields of an event. Name ids are local to the chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RawEvent {
    pub(crate) index: u64,
    pub(crate) time_ns: u64,
    pub(crate) scheduled_ns: Option<u64>,
    pub(crate) process: Process,
    /// The 0-based line number within the chunk.
    pub(crate) line: u32,
    pub(crate) function: NameId,
    pub(crate) kind: Kind,
    pub(crate) seek_to_beginning: bool,
    pub(crate) error: Option<NameId>,
    pub(crate) value: RawValue,
    /// The range of `names` that lists the partitions assigned or revoked by a rebalance.
    pub(crate) rebalanced: Span,
}

/// The client operations that the fast path supports.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Known {
    Send,
    Poll,
    Txn,
    Assign,
    Subscribe,
    Crash,
}

/// Parsed lines in columnar form.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Chunk {
    pub(crate) events: Vec<RawEvent>,
    pub(crate) ops: Vec<RawOp>,
    pub(crate) pairs: Vec<Pair>,
    /// Concatenated lists of partition and topic name ids.
    pub(crate) names: Vec<NameId>,
    pub(crate) jsons: Vec<serde_json::Value>,
    pub(crate) samples: Vec<ObserverEvent>,
    pub(crate) txn_ends: Vec<TxnEndValue>,
    /// Partition and topic names.
    pub(crate) name_table: Names,
    /// Values of `f`.
    pub(crate) function_table: Names,
    /// The ids in `function_table` of the operations that the fast path has seen.
    pub(crate) function_ids: [Option<NameId>; Known::Crash as usize + 1],
    /// Errors: a code, optionally followed by ": " and a message.
    pub(crate) error_table: Names,
    /// The line count, including blank lines.
    pub(crate) lines: u32,
    /// The first malformed line and its error.
    pub(crate) failure: Option<(u32, LineError)>,
}

/// Saved column lengths, for rolling back a partially parsed line.
#[derive(Clone, Copy)]
pub(crate) struct Mark {
    ops: usize,
    pairs: usize,
    names: usize,
}

impl Chunk {
    pub(super) fn mark(&self) -> Mark {
        Mark { ops: self.ops.len(), pairs: self.pairs.len(), names: self.names.len() }
    }

    pub(super) fn rewind(&mut self, mark: Mark) {
        self.ops.truncate(mark.ops);
        self.pairs.truncate(mark.pairs);
        self.names.truncate(mark.names);
    }

    pub(crate) fn span(start: usize, end: usize) -> Span {
        // Chunks are only a few MiB, so indices fit in a u32.
        let short = |place: usize| u32::try_from(place).unwrap_or(u32::MAX);
        Span { start: short(start), end: short(end) }
    }

    pub(crate) fn push_event(&mut self, event: Event) {
        let body = event.body;
        let value = match body.value {
            Value::Null => RawValue::Nothing,
            Value::Ops(ops) => self.push_ops(&ops),
            Value::Names(names) => {
                let start = self.names.len();
                let ids = names.iter().map(|name| self.name_table.intern(name));
                self.names.extend(ids);
                RawValue::Names(Self::span(start, self.names.len()))
            }
            Value::Json(json) => self.push_json(body.process, json),
        };
        let start = self.names.len();
        for rebalance in &body.rebalance_log {
            let ids = rebalance.keys.iter().map(|key| self.name_table.intern(key.as_str()));
            self.names.extend(ids);
        }
        let event = RawEvent {
            index: event.index,
            time_ns: event.time_ns,
            scheduled_ns: body.scheduled_ns,
            process: body.process,
            line: self.lines,
            function: self.function_table.intern(body.function.as_str()),
            kind: body.kind,
            seek_to_beginning: body.seek_to_beginning,
            error: body.error.as_deref().map(|error| self.error_table.intern(error)),
            value,
            rebalanced: Self::span(start, self.names.len()),
        };
        self.events.push(event);
    }

    fn push_ops(&mut self, ops: &[MicroOp]) -> RawValue {
        let start = self.ops.len();
        for op in ops {
            match op {
                MicroOp::Send { key, value } => {
                    let key = self.name_table.intern(key.as_str());
                    self.ops.push(RawOp::Send { key, value: *value });
                }
                MicroOp::Sent { key, offset, value } => {
                    let key = self.name_table.intern(key.as_str());
                    self.ops.push(RawOp::Sent {
                        key,
                        offset: offset.unwrap_or(Sent::NOWHERE),
                        value: *value,
                    });
                }
                MicroOp::Poll => self.ops.push(RawOp::Poll),
                MicroOp::Polled(records) => {
                    self.ops.push(RawOp::Poll);
                    for (key, pairs) in records {
                        let key = self.name_table.intern(key.as_str());
                        let first = self.pairs.len();
                        self.pairs.extend_from_slice(pairs);
                        let pairs = Self::span(first, self.pairs.len());
                        self.ops.push(RawOp::Batch { key, pairs });
                    }
                }
            }
        }
        RawValue::Ops(Self::span(start, self.ops.len()))
    }

    /// Stores the value of a nemesis or observer event, and discards that of a client.
    fn push_json(&mut self, process: Process, json: serde_json::Value) -> RawValue {
        if matches!(process, Process::Client(_)) {
            return RawValue::Nothing;
        }
        self.jsons.push(json);
        RawValue::Json(Self::span(0, self.jsons.len() - 1).end)
    }
}
