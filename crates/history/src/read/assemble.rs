//! Merges parsed chunks in order and pairs invocations with their completions.

use super::chunk::{Chunk, RawEvent, RawOp, RawValue};
use super::column;
use super::line::LineError;
use super::observed::{self, OfProcess};
use super::processes::{Invocation, InvokedOp, Phase, Processes, State};
use super::records::Records;
use super::version::Version;
use crate::clients::client_error::ClientError;
use crate::clients::commits::At;
use crate::clients::transactions::{IsolationLevel, TxnEndValue};
use crate::event::{Kind, Pair, Process};
use crate::fault::Moment;
use crate::model::operations::{
    Change, History, KeyLog, NEVER, OpId, Operation, Outcome, Sent, Setup, TxnEnd,
};
use crate::names::NameId;
use crate::note::Note;
use crate::observer::ObserverEvent;
use crate::read::error::ReadError;

type Checked = Result<(), LineError>;

/// A history under construction.
#[derive(Default)]
pub(super) struct Assembly {
    history: History,
    processes: Processes,
    /// Indexed by partition name id.
    records: Vec<Records>,
    /// Like `records`, for the polls of `read_uncommitted` consumers.
    uncommitted_records: Vec<Records>,
    /// The id of the function name `txn`.
    txn: Option<NameId>,
    /// The number of lines in all previous chunks.
    lines: u64,
    time_went_back: bool,
    /// The remaining samples of the current chunk.
    samples: std::vec::IntoIter<ObserverEvent>,
    /// The JSON values of the current chunk.
    jsons: Vec<serde_json::Value>,
    version: Version,
}

/// A chunk with the mapping from its local name ids to the history's ids.
struct Part<'a> {
    chunk: &'a Chunk,
    names: Vec<NameId>,
    functions: Vec<NameId>,
}

impl Part<'_> {
    fn name(&self, id: NameId) -> NameId {
        self.names[id as usize]
    }

    /// Returns the history's ids for a list of names, in ascending order.
    fn list(&self, span: super::chunk::Span) -> Vec<NameId> {
        let names = &self.chunk.names[span.range()];
        let mut list: Vec<NameId> = names.iter().map(|name| self.name(*name)).collect();
        list.sort_unstable();
        list
    }
}

impl Assembly {
    /// Adds the next chunk. `ended` is true if it ends with a newline.
    pub(super) fn add(&mut self, mut chunk: Chunk, ended: bool) -> Result<(), ReadError> {
        self.samples = std::mem::take(&mut chunk.samples).into_iter();
        self.jsons = std::mem::take(&mut chunk.jsons);
        if let Some(first) = chunk.events.first().filter(|_| self.history.events == 0) {
            let function = chunk.function_table.get(first.function);
            let value = self.jsons.first().filter(|_| first.value == RawValue::Json(0));
            self.version =
                Version::of(first.process, function, value.unwrap_or(&serde_json::Value::Null))?;
        }
        let history = &mut self.history;
        let names = &mut history.names;
        let functions = &mut history.functions;
        let part = Part {
            chunk: &chunk,
            names: chunk.name_table.iter().map(|n| names.intern(n)).collect(),
            functions: (chunk.function_table.iter()).map(|name| functions.intern(name)).collect(),
        };
        self.txn = functions.find("txn");
        history.logs.resize_with(names.len(), KeyLog::default);
        self.records.resize_with(names.len(), Records::default);
        for event in &chunk.events {
            self.event(event, &part).map_err(|problem| self.at(event.line, problem))?;
        }
        if let Some((line, problem)) = &chunk.failure {
            if ended || !problem.not_json {
                return Err(self.at(*line, problem.clone()));
            }
            let number = self.lines + u64::from(*line) + 1;
            self.history
                .warnings
                .push(format!("the last line ({number}) is truncated and was ignored"));
        }
        self.lines += u64::from(chunk.lines);
        Ok(())
    }

    /// Returns the history. Invocations without a completion become [`Outcome::Open`].
    pub(super) fn finish(mut self) -> Result<History, ReadError> {
        for (process, mut invocation) in self.processes.take_open() {
            let op =
                self.push_operation(process, &invocation, Outcome::Open, NEVER, invocation.time_ns);
            for invoked in &invocation.ops {
                self.push_invoked(op, *invoked);
            }
            self.push_txn_events(op, &mut invocation);
        }
        self.history.processes = self.processes.into_numbers();
        self.history.derive_names();
        self.version.finish(&mut self.history)?;
        Ok(self.history)
    }

    fn at(&self, line: u32, problem: LineError) -> ReadError {
        ReadError::Line {
            line: self.lines + u64::from(line) + 1,
            expected: problem.expected,
            found: problem.found,
        }
    }

    fn event(&mut self, event: &RawEvent, part: &Part<'_>) -> Checked {
        let next = self.history.events;
        if event.index != next {
            let reason = if event.index > next { ", so lines are missing before it" } else { "" };
            let found = format!("index {}{reason}", event.index);
            return Err(LineError::new(format!("index {next}"), found));
        }
        let Some(index) = u32::try_from(next).ok().filter(|index| *index < NEVER) else {
            return Err(LineError::new(format!("at most {NEVER} lines"), "one more"));
        };
        self.history.events += 1;
        self.watch_clock(event);
        match event.process {
            Process::Client(number) => self.client_event(event, number, index, part),
            Process::Nemesis | Process::Observer => self.note(event, index, part),
        }
    }

    fn watch_clock(&mut self, event: &RawEvent) {
        let last = self.history.duration_ns;
        if event.time_ns >= last {
            self.history.duration_ns = event.time_ns;
        } else if !self.time_went_back {
            self.time_went_back = true;
            let warning = format!(
                "time decreases from {last} to {} ns at index {}; timings are unreliable",
                event.time_ns, event.index
            );
            self.history.warn_at(event.index, warning);
        }
    }

    fn note(&mut self, event: &RawEvent, index: u32, part: &Part<'_>) -> Checked {
        if let RawValue::TxnEnd(position) = event.value {
            return self.end_txn(part.chunk.txn_ends[position as usize], index, event.time_ns);
        }
        let function = part.chunk.function_table.get(event.function);
        let mut value = match event.value {
            RawValue::Json(position) => self.jsons[position as usize].take(),
            _ => serde_json::Value::Null,
        };
        self.version.upgrade_event(event.process, function, &mut value);
        if event.process == Process::Observer {
            let at = (event.index, event.time_ns);
            if event.value == RawValue::Sample
                && let Some(sample) = self.samples.next()
            {
                return self.observe(sample, index, event.time_ns);
            }
            let Some(observed) = observed::parse(&mut self.history, function, at, &value)? else {
                return Ok(());
            };
            return self.observe(observed, index, event.time_ns);
        }
        self.history.nemesis.push(Note {
            index: event.index,
            time_ns: event.time_ns,
            function: function.to_owned(),
            value,
        });
        Ok(())
    }

    /// Adds an observer event to the history, or to the operation or process that it describes.
    fn observe(&mut self, event: ObserverEvent, index: u32, time_ns: u64) -> Checked {
        // `end_txn` keeps the time of a `txn-end` event, which usually does not pass through here.
        let is_untimed = matches!(
            event,
            ObserverEvent::Disk(_)
                | ObserverEvent::Log(_)
                | ObserverEvent::DiskUnread(_)
                | ObserverEvent::TxnEnd(_)
        );
        if !is_untimed {
            self.history.observed_at.push(Moment { index: index.into(), time_ns });
        }
        match observed::store(&mut self.history, (index.into(), time_ns), event)? {
            None => {}
            Some(OfProcess::TxnEnd(value)) => self.end_txn(value, index, time_ns)?,
            Some(OfProcess::TxnOffsets(value)) => {
                let offsets = &mut self.open_txn(value.process)?.txn_offsets;
                offsets.push(At { index: index.into(), time_ns, value });
            }
            Some(OfProcess::Isolation(value)) => match value.level {
                IsolationLevel::ReadUncommitted => {
                    self.processes.set_reads_uncommitted(value.process);
                }
                IsolationLevel::ReadCommitted => {}
            },
        }
        Ok(())
    }

    fn open_txn(&mut self, process: u64) -> Result<&mut Invocation, LineError> {
        let open = self.processes.in_flight(process).filter(|op| Some(op.function) == self.txn);
        open.ok_or_else(|| {
            LineError::new(format!("a `txn` operation of process {process} in flight"), "none")
        })
    }

    fn end_txn(&mut self, value: TxnEndValue, index: u32, time_ns: u64) -> Checked {
        let TxnEndValue { process, producer, commit } = value;
        let end = &mut self.open_txn(process)?.txn_end;
        if end.is_none_or(|earlier| commit && !earlier.commit) {
            *end = Some(TxnEnd { op: NEVER, index, time_ns, producer, commit });
        }
        Ok(())
    }

    fn push_txn_events(&mut self, op: OpId, invocation: &mut Invocation) {
        let transactions = &mut self.history.transactions;
        if let Some(end) = invocation.txn_end.take() {
            column::push(&mut transactions.ends, TxnEnd { op, ..end });
        }
        transactions.offsets.extend(invocation.txn_offsets.drain(..).map(|event| (op, event)));
    }

    fn client_event(
        &mut self,
        event: &RawEvent,
        number: u64,
        index: u32,
        part: &Part<'_>,
    ) -> Checked {
        let process = self.processes.number(number);
        let function = part.functions[event.function as usize];
        let state = self.processes.state(process);
        if event.kind == Kind::Invoke {
            may_begin(state, number)?;
            state.phase = Phase::Open;
            begin(&mut state.invocation, event, function, index, part);
            return Ok(());
        }
        may_complete(state, number)?;
        if state.invocation.function != function {
            return Err(LineError::new(
                format!(
                    "the completion of `{}`, which process {number} invoked at index {}",
                    self.history.functions.get(state.invocation.function),
                    state.invocation.index
                ),
                format!("a completion of `{}`", self.history.functions.get(function)),
            ));
        }
        state.phase = if event.kind == Kind::Info { Phase::Retired } else { Phase::Idle };
        state.ended = index;
        // Take the invocation and put it back, so that each process reuses one allocation.
        let mut invocation = std::mem::take(&mut state.invocation);
        let result = self.complete(event, process, &mut invocation, index, part);
        self.processes.state(process).invocation = invocation;
        result
    }

    fn complete(
        &mut self,
        event: &RawEvent,
        process: u32,
        invocation: &mut Invocation,
        index: u32,
        part: &Part<'_>,
    ) -> Checked {
        let outcome = match event.kind {
            Kind::Ok => Outcome::Ok,
            Kind::Fail => Outcome::Fail,
            Kind::Info | Kind::Invoke => Outcome::Info,
        };
        let is_txn = Some(invocation.function) == self.txn;
        // An interactive transaction does not know its sends when it begins.
        if is_txn && invocation.ops.is_empty() {
            list_ops(invocation, event, part);
        }
        let op = self.push_operation(process, invocation, outcome, index, event.time_ns);
        if is_txn {
            self.push_txn_events(op, invocation);
        }
        if let RawValue::Ops(span) = event.value {
            self.push_ops(op, process, invocation, &part.chunk.ops[span.range()], part)?;
        } else {
            for invoked in &invocation.ops {
                self.push_invoked(op, *invoked);
            }
        }
        self.push_setup(event, process, op, part);
        if let Some(error) = event.error {
            let text = part.chunk.error_table.get(error);
            let code = text.split_once(": ").map_or(text, |(code, _)| code).to_owned();
            *self.history.errors.entry((invocation.function, code)).or_default() += 1;
            let text = self.history.error_texts.intern(text);
            self.history.client_errors.push(ClientError { op, text });
        }
        Ok(())
    }

    fn push_operation(
        &mut self,
        process: u32,
        invocation: &Invocation,
        outcome: Outcome,
        completed: u32,
        completed_ns: u64,
    ) -> OpId {
        let operations = &mut self.history.operations;
        // The conversion cannot fail, because there are fewer operations than lines.
        let op = OpId::try_from(operations.len()).unwrap_or(NEVER);
        let sends = invocation.ops.iter().filter(|invoked| **invoked != InvokedOp::Poll).count();
        column::push(
            operations,
            Operation {
                process,
                function: invocation.function,
                outcome,
                sends: u32::try_from(sends).unwrap_or(u32::MAX),
                invoked: invocation.index,
                completed,
                wanted_ns: invocation.wanted_ns,
                invoked_ns: invocation.time_ns,
                completed_ns,
            },
        );
        op
    }

    fn push_invoked(&mut self, op: OpId, invoked: InvokedOp) {
        if let InvokedOp::Send { key, value } = invoked {
            column::push(
                &mut self.history.logs[key as usize].sends,
                Sent { op, offset: Sent::NOWHERE, value },
            );
        }
    }

    /// Adds a completion's sends and polls, and checks that they match the invocation.
    fn push_ops(
        &mut self,
        op: OpId,
        process: u32,
        invocation: &Invocation,
        ops: &[RawOp],
        part: &Part<'_>,
    ) -> Checked {
        let mut invoked_ops = invocation.ops.iter().copied();
        for raw in ops {
            match *raw {
                RawOp::Send { key, value } => {
                    self.push_sent(op, invoked_ops.next(), part.name(key), Sent::NOWHERE, value)?;
                }
                RawOp::Sent { key, offset, value } => {
                    self.push_sent(op, invoked_ops.next(), part.name(key), offset, value)?;
                }
                RawOp::Poll => {
                    let invoked = invoked_ops.next();
                    if invoked != Some(InvokedOp::Poll) {
                        return Err(self.mismatch(invoked, "a poll".to_owned()));
                    }
                }
                RawOp::Batch { key, pairs } => {
                    let key = part.name(key) as usize;
                    let pairs = &part.chunk.pairs[pairs.range()];
                    if self.processes.state(process).reads_uncommitted {
                        self.push_uncommitted(op, key, pairs);
                    } else {
                        self.records[key].add(&mut self.history.logs[key], op, pairs);
                    }
                }
            }
        }
        match invoked_ops.next() {
            None => Ok(()),
            missing => Err(self.mismatch(missing, "no further send or poll".to_owned())),
        }
    }

    fn push_uncommitted(&mut self, op: OpId, key: usize, pairs: &[Pair]) {
        let logs = &mut self.history.transactions.uncommitted_polls;
        logs.resize_with(self.records.len(), KeyLog::default);
        self.uncommitted_records.resize_with(self.records.len(), Records::default);
        self.uncommitted_records[key].add(&mut logs[key], op, pairs);
    }

    fn push_sent(
        &mut self,
        op: OpId,
        invoked: Option<InvokedOp>,
        key: NameId,
        offset: i64,
        value: i64,
    ) -> Checked {
        if invoked != Some(InvokedOp::Send { key, value }) {
            let found = format!("a send of {value} to {}", self.history.names.get(key));
            return Err(self.mismatch(invoked, found));
        }
        let sent = Sent { op, offset, value };
        column::push(&mut self.history.logs[key as usize].sends, sent);
        Ok(())
    }

    fn mismatch(&self, invoked: Option<InvokedOp>, found: String) -> LineError {
        let expected = match invoked {
            None => "no further send or poll".to_owned(),
            Some(InvokedOp::Poll) => "a poll".to_owned(),
            Some(InvokedOp::Send { key, value }) => {
                format!("a send of {value} to {}", self.history.names.get(key))
            }
        };
        LineError::new(format!("{expected}, as in the invocation"), found)
    }

    fn push_setup(&mut self, event: &RawEvent, process: u32, op: OpId, part: &Part<'_>) {
        let certain = event.kind != Kind::Fail;
        let seek_to_beginning = event.seek_to_beginning;
        let change = match part.chunk.function_table.get(event.function) {
            "assign" if certain => {
                let keys = match event.value {
                    RawValue::Names(span) => part.list(span),
                    _ => Vec::new(),
                };
                Change::Assign { keys, seek_to_beginning }
            }
            "subscribe" if certain => Change::Subscribe { seek_to_beginning },
            "crash" => Change::Crash,
            _ if !event.rebalanced.is_empty() => {
                Change::Rebalance { keys: part.list(event.rebalanced) }
            }
            _ => return,
        };
        let setups = self.history.setups.entry(process).or_default();
        setups.push(Setup { op, change });
    }
}

fn may_begin(state: &State, number: u64) -> Checked {
    match state.phase {
        Phase::Idle => Ok(()),
        Phase::Open => Err(LineError::new(
            format!(
                "the completion of the operation that process {number} invoked at index {}",
                state.invocation.index
            ),
            "another invocation",
        )),
        Phase::Retired => Err(LineError::new(
            format!(
                "no reuse of process {number} after its info completion at index {}",
                state.ended
            ),
            "an invocation",
        )),
    }
}

fn may_complete(state: &State, number: u64) -> Checked {
    let found = match state.phase {
        Phase::Open => return Ok(()),
        Phase::Idle => "no pending invocation".to_owned(),
        Phase::Retired => format!("an info completion at index {}", state.ended),
    };
    Err(LineError::new(format!("an invocation by process {number} before this completion"), found))
}

fn begin(
    invocation: &mut Invocation,
    event: &RawEvent,
    function: NameId,
    index: u32,
    part: &Part<'_>,
) {
    invocation.index = index;
    invocation.function = function;
    invocation.time_ns = event.time_ns;
    invocation.wanted_ns = event.scheduled_ns.unwrap_or(event.time_ns);
    invocation.ops.clear();
    list_ops(invocation, event, part);
}

/// Appends the sends and polls of `event` to `invocation`.
fn list_ops(invocation: &mut Invocation, event: &RawEvent, part: &Part<'_>) {
    if let RawValue::Ops(span) = event.value {
        let ops = part.chunk.ops[span.range()].iter();
        invocation.ops.extend(ops.filter_map(|op| match *op {
            RawOp::Send { key, value } | RawOp::Sent { key, value, .. } => {
                let key = part.name(key);
                Some(InvokedOp::Send { key, value })
            }
            RawOp::Poll => Some(InvokedOp::Poll),
            RawOp::Batch { .. } => None,
        }));
    }
}
