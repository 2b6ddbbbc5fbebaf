//! The fast-path parser, which reads common events directly into columns.
//!
//! It returns `None` for anything else, such as an unknown field, an escape sequence, a signed or
//! fractional number, or a `value` that precedes `f`. The caller must then roll back the columns
//! and fall back to [`super::line`].

use super::chunk::{Chunk, Known, RawEvent, RawOp, RawValue, Span};
use super::samples;
use super::scanner::Scanner;
use crate::clients::transactions::{TXN_END, TxnEndValue};
use crate::event::{Kind, Process};
use crate::model::operations::Sent;
use crate::names::NameId;

/// Parses one line, given without its newline.
pub(crate) fn parse(line: &[u8], chunk: &mut Chunk) -> Option<RawEvent> {
    let mut scanner = Scanner { rest: line };
    let mut fields = Fields::default();
    scanner.expect(b'{')?;
    // Try the field order of `Event::write_line` first, which needs no dispatch on field names.
    if scanner.skip(br#""index":"#) {
        fields.index = Some(scanner.unsigned()?);
    } else {
        fields.read(&mut scanner, chunk)?;
    }
    if scanner.skip(br#","time":"#) {
        once(&mut fields.time_ns, scanner.unsigned()?)?;
    }
    if scanner.skip(br#","process":"#) {
        if scanner.skip(br#""observer","type":"info","f":"#) {
            return sample(fields.index?, fields.time_ns?, scanner, chunk);
        }
        once(&mut fields.process, scanner.unsigned()?)?;
    }
    if scanner.skip(br#","type":"invoke""#) {
        once(&mut fields.kind, Kind::Invoke)?;
    } else if scanner.skip(br#","type":"ok""#) {
        once(&mut fields.kind, Kind::Ok)?;
    }
    if scanner.skip(br#","f":"send","value":"#) {
        once(&mut fields.function, Known::Send)?;
        once(&mut fields.value, scanner.ops(fields.kind?, Known::Send, chunk)?)?;
    }
    if scanner.skip(br#","f":"txn","value":"#) {
        fields.process?;
        once(&mut fields.function, Known::Txn)?;
        once(&mut fields.value, scanner.ops(fields.kind?, Known::Txn, chunk)?)?;
    }
    if scanner.skip(br#","scheduled":"#) {
        once(&mut fields.scheduled_ns, scanner.unsigned()?)?;
    }
    loop {
        match scanner.next()? {
            b',' => fields.read(&mut scanner, chunk)?,
            b'}' if scanner.peek().is_none() => return fields.finish(chunk),
            _ => return None,
        }
    }
}

/// Parses the rest of an observer event, starting at the value of `f`, if it is a sample or
/// a `txn-end`.
fn sample(
    index: u64,
    time_ns: u64,
    mut scanner: Scanner<'_>,
    chunk: &mut Chunk,
) -> Option<RawEvent> {
    let function = str::from_utf8(scanner.string()?).ok()?;
    let value = scanner.rest.strip_prefix(br#","value":"#)?.strip_suffix(b"}")?;
    let value = if function == TXN_END {
        chunk.txn_ends.push(txn_end(value)?);
        RawValue::TxnEnd(u32::try_from(chunk.txn_ends.len() - 1).ok()?)
    } else {
        chunk.samples.push(samples::parse(function, str::from_utf8(value).ok()?)?);
        RawValue::Sample
    };
    Some(RawEvent {
        index,
        time_ns,
        scheduled_ns: None,
        process: Process::Observer,
        line: chunk.lines,
        function: chunk.function_table.intern(function),
        kind: Kind::Info,
        seek_to_beginning: false,
        error: None,
        value,
        rebalanced: Span::default(),
    })
}

/// Parses the value of a `txn-end` event, of which there is one per transaction.
fn txn_end(value: &[u8]) -> Option<TxnEndValue> {
    let mut scanner = Scanner { rest: value };
    let (mut process, mut producer, mut commit) = (None, None, None);
    for separator in *b"{,," {
        scanner.expect(separator)?;
        let name = scanner.string()?;
        scanner.expect(b':')?;
        match name {
            b"process" => process = Some(scanner.unsigned()?),
            b"producer" => producer = Some(scanner.unsigned()?),
            b"commit" => commit = Some(scanner.boolean()?),
            _ => return None,
        }
    }
    (scanner.rest == b"}").then_some(())?;
    Some(TxnEndValue { process: process?, producer: producer?, commit: commit? })
}

/// The fields parsed so far. Each may occur only once.
#[derive(Default)]
struct Fields {
    index: Option<u64>,
    time_ns: Option<u64>,
    scheduled_ns: Option<u64>,
    process: Option<u64>,
    kind: Option<Kind>,
    function: Option<Known>,
    value: Option<RawValue>,
    seek_to_beginning: Option<bool>,
    error: Option<NameId>,
    rebalanced: Option<Span>,
}

impl Known {
    const fn name(self) -> &'static str {
        match self {
            Self::Send => "send",
            Self::Poll => "poll",
            Self::Txn => "txn",
            Self::Assign => "assign",
            Self::Subscribe => "subscribe",
            Self::Crash => "crash",
        }
    }
}

/// Sets `field`. Returns `None` if it was already set.
fn once<T>(field: &mut Option<T>, value: T) -> Option<()> {
    field.replace(value).is_none().then_some(())
}

impl Fields {
    fn read(&mut self, scanner: &mut Scanner<'_>, chunk: &mut Chunk) -> Option<()> {
        let name = scanner.string()?;
        scanner.expect(b':')?;
        match name {
            b"index" => once(&mut self.index, scanner.unsigned()?),
            b"time" => once(&mut self.time_ns, scanner.unsigned()?),
            b"scheduled" => once(&mut self.scheduled_ns, scanner.unsigned()?),
            b"process" => once(&mut self.process, scanner.unsigned()?),
            b"type" => {
                let kind = match scanner.string()? {
                    b"invoke" => Kind::Invoke,
                    b"ok" => Kind::Ok,
                    b"fail" => Kind::Fail,
                    b"info" => Kind::Info,
                    _ => return None,
                };
                once(&mut self.kind, kind)
            }
            b"f" => {
                let function = match scanner.string()? {
                    b"send" => Known::Send,
                    b"poll" => Known::Poll,
                    b"txn" => Known::Txn,
                    b"assign" => Known::Assign,
                    b"subscribe" => Known::Subscribe,
                    b"crash" => Known::Crash,
                    _ => return None,
                };
                once(&mut self.function, function)
            }
            b"value" => {
                // The value's shape depends on other fields. Fall back if they have not been seen
                // yet.
                self.process?;
                let value = match self.function? {
                    known @ (Known::Send | Known::Poll | Known::Txn) => {
                        scanner.ops(self.kind?, known, chunk)?
                    }
                    Known::Assign | Known::Subscribe => RawValue::Names(scanner.names(chunk)?),
                    Known::Crash => {
                        scanner.null()?;
                        RawValue::Nothing
                    }
                };
                once(&mut self.value, value)
            }
            b"seek-to-beginning" => once(&mut self.seek_to_beginning, scanner.boolean()?),
            b"error" => {
                let text = str::from_utf8(scanner.string()?).ok()?;
                once(&mut self.error, chunk.error_table.intern(text))
            }
            b"rebalance-log" => once(&mut self.rebalanced, scanner.rebalance_log(chunk)?),
            _ => None,
        }
    }

    fn finish(self, chunk: &mut Chunk) -> Option<RawEvent> {
        let known = self.function?;
        let function = *chunk.function_ids[known as usize]
            .get_or_insert_with(|| chunk.function_table.intern(known.name()));
        Some(RawEvent {
            index: self.index?,
            time_ns: self.time_ns?,
            scheduled_ns: self.scheduled_ns,
            process: Process::Client(self.process?),
            line: chunk.lines,
            function,
            kind: self.kind?,
            seek_to_beginning: self.seek_to_beginning.unwrap_or(false),
            error: self.error,
            value: self.value?,
            rebalanced: self.rebalanced.unwrap_or_default(),
        })
    }
}

impl Scanner<'_> {
    fn name(&mut self, chunk: &mut Chunk) -> Option<NameId> {
        chunk.name_table.intern_bytes(self.string()?)
    }

    fn names(&mut self, chunk: &mut Chunk) -> Option<Span> {
        let start = chunk.names.len();
        self.list(|scanner| {
            let name = scanner.name(chunk)?;
            chunk.names.push(name);
            Some(())
        })?;
        Some(Chunk::span(start, chunk.names.len()))
    }

    fn ops(&mut self, kind: Kind, known: Known, chunk: &mut Chunk) -> Option<RawValue> {
        let start = chunk.ops.len();
        self.list(|scanner| {
            if known != Known::Poll && scanner.skip(br#"["send""#) {
                return scanner.send(kind, chunk);
            }
            scanner.expect(b'[')?;
            match scanner.string()? {
                b"send" if known != Known::Poll => scanner.send(kind, chunk),
                b"poll" if known != Known::Send => scanner.poll(kind, chunk),
                _ => None,
            }
        })?;
        Some(RawValue::Ops(Chunk::span(start, chunk.ops.len())))
    }

    /// Parses the rest of `["send",KEY,VALUE]` or `["send",KEY,[OFFSET,VALUE]]`.
    fn send(&mut self, kind: Kind, chunk: &mut Chunk) -> Option<()> {
        self.expect(b',')?;
        let key = self.name(chunk)?;
        self.expect(b',')?;
        let op = if self.peek()? == b'[' {
            if kind == Kind::Invoke {
                return None;
            }
            self.expect(b'[')?;
            let offset = if self.peek()? == b'n' {
                self.null()?;
                Sent::NOWHERE
            } else {
                self.integer()?
            };
            self.expect(b',')?;
            let value = self.integer()?;
            self.expect(b']')?;
            RawOp::Sent { key, offset, value }
        } else {
            if kind == Kind::Ok {
                return None;
            }
            let value = self.integer()?;
            RawOp::Send { key, value }
        };
        chunk.ops.push(op);
        self.expect(b']')
    }

    /// Parses the rest of `["poll"]` or `["poll",{KEY:[[OFFSET,VALUE],…],…}]`.
    fn poll(&mut self, kind: Kind, chunk: &mut Chunk) -> Option<()> {
        chunk.ops.push(RawOp::Poll);
        match (self.next()?, kind) {
            (b']', Kind::Invoke | Kind::Fail | Kind::Info) => Some(()),
            (b',', Kind::Ok | Kind::Fail | Kind::Info) => {
                self.records(chunk)?;
                self.expect(b']')
            }
            _ => None,
        }
    }

    fn records(&mut self, chunk: &mut Chunk) -> Option<()> {
        self.expect(b'{')?;
        if self.peek()? == b'}' {
            return self.expect(b'}');
        }
        let mut last: &[u8] = b"";
        loop {
            let name = self.string()?;
            // Requiring ascending names rules out duplicates.
            if name <= last {
                return None;
            }
            last = name;
            let key = chunk.name_table.intern_bytes(name)?;
            self.expect(b':')?;
            let first = chunk.pairs.len();
            self.list(|scanner| {
                scanner.expect(b'[')?;
                let offset = scanner.integer()?;
                scanner.expect(b',')?;
                let value = scanner.integer()?;
                chunk.pairs.push((offset, value));
                scanner.expect(b']')
            })?;
            let pairs = Chunk::span(first, chunk.pairs.len());
            chunk.ops.push(RawOp::Batch { key, pairs });
            match self.next()? {
                b',' => {}
                b'}' => return Some(()),
                _ => return None,
            }
        }
    }

    /// Parses `[{"event":"assign","keys":[…]},…]`, keeping only the partitions.
    fn rebalance_log(&mut self, chunk: &mut Chunk) -> Option<Span> {
        let start = chunk.names.len();
        self.list(|scanner| {
            scanner.expect(b'{')?;
            if scanner.string()? != b"event" {
                return None;
            }
            scanner.expect(b':')?;
            if !matches!(scanner.string()?, b"assign" | b"revoke") {
                return None;
            }
            scanner.expect(b',')?;
            if scanner.string()? != b"keys" {
                return None;
            }
            scanner.expect(b':')?;
            scanner.names(chunk)?;
            scanner.expect(b'}')
        })?;
        Some(Chunk::span(start, chunk.names.len()))
    }
}
