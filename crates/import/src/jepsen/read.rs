//! Parses a Jepsen history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::source::{Origin, SkippedRows, SourceFile, printable};
use history::{
    Draft, Function, Key, Kind, MicroOp, Pair, Process, Rebalance, RebalanceKind, Value,
};
use serde_json::Value as Json;

use super::edn::{Parser, name_of};
use super::faults;
use crate::entry::Entry;
use crate::error::{ImportError, ParseError, Parsed};
use crate::source::LineCounter;

/// Returns the events in `text`, and counts them in `file`.
pub(crate) fn read(
    text: &str,
    file: &mut SourceFile,
    notes: &mut Vec<String>,
) -> Result<Vec<Entry>, ImportError> {
    let (mut parser, mut lines) = (Parser { rest: text }, LineCounter::new(text));
    let mut entries = Vec::new();
    // The operations may be wrapped in a vector or list.
    let mut close = None;
    loop {
        let skipped = parser.skip_ignored(0);
        let (start, line) = (parser.rest, lines.line_of(parser.rest));
        let at = |error: ParseError| error.at(&file.name, line);
        skipped.map_err(at)?;
        match close {
            None if start.is_empty() => break,
            None if parser.eat("[") => close = Some("]"),
            None if parser.eat("(") => close = Some(")"),
            Some(bracket) if parser.eat(bracket) => close = None,
            _ => match parser.value(0) {
                Err(_)
                    if parser.rest.is_empty() && !start.contains('\n') && !entries.is_empty() =>
                {
                    let rows = SkippedRows { count: 1, first_line: Some(line) };
                    file.skipped.insert("truncated last line".to_owned(), rows);
                    break;
                }
                op => entries.push(op.and_then(|op| entry(&op, line)).map_err(at)?),
            },
        }
    }
    if entries.is_empty() {
        return Err(ImportError::new(&file.name, None, "the file contains no operations"));
    }
    file.used = entries.len() as u64;
    complete_excerpt(&mut entries, notes);
    Ok(faults::translate(entries, notes))
}

/// Prepends the events that an excerpt lacks: the invocations of its first completions and, because
/// its consumers do not start at the beginning of the log, a subscription for each.
fn complete_excerpt(entries: &mut Vec<Entry>, notes: &mut Vec<String>) {
    let mut first: BTreeMap<Process, &Entry> = BTreeMap::new();
    let mut consumers = BTreeSet::new();
    for entry in entries.iter().filter(|entry| matches!(entry.draft.process, Process::Client(_))) {
        first.entry(entry.draft.process).or_insert(entry);
        if matches!(entry.draft.function, Function::Poll | Function::Txn) {
            consumers.insert(entry.draft.process);
        }
    }
    if first.values().all(|entry| entry.draft.kind == Kind::Invoke) {
        return;
    }
    let mut implied = Vec::new();
    for (process, Entry { draft, origin, .. }) in first {
        let mut add = |kind, function, value| {
            let draft = Draft::new(process, kind, function, value);
            implied.push(Entry {
                time_ns: entries[0].time_ns,
                draft,
                origin: origin.with(Origin::UNTIMED),
            });
        };
        if consumers.contains(&process) {
            add(Kind::Invoke, Function::Subscribe, Value::Names(Vec::new()));
            add(Kind::Ok, Function::Subscribe, Value::Names(Vec::new()));
        }
        if draft.kind != Kind::Invoke {
            add(Kind::Invoke, draft.function.clone(), as_invoked(draft));
        }
    }
    entries.splice(0..0, implied);
    notes.push(
        "the history is an excerpt: operations without an invocation may have started at any \
         earlier time, and consumers at any offset"
            .to_owned(),
    );
}

fn as_invoked(completion: &Draft) -> Value {
    let invoked = |op: &MicroOp| match op {
        MicroOp::Send { key, value } | MicroOp::Sent { key, value, .. } => {
            MicroOp::Send { key: key.clone(), value: *value }
        }
        MicroOp::Poll | MicroOp::Polled(_) => MicroOp::Poll,
    };
    match &completion.value {
        Value::Ops(ops) => Value::Ops(ops.iter().map(invoked).collect()),
        Value::Null => Value::Ops(Vec::new()),
        other => other.clone(),
    }
}

fn entry(op: &Json, line: u32) -> Parsed<Entry> {
    if !op.is_object() {
        return Err(expected("a map such as {:type :invoke, …}", op));
    }
    let time = required(op, "time")?;
    let time_ns = time.as_u64().ok_or_else(|| expected("nanoseconds as :time", time))?;
    let function = printable(&name_of(required(op, "f")?));
    let process = required(op, "process")?;
    let draft = match (process.as_u64(), process.as_str()) {
        (Some(number), _) => client_event(op, number, function.as_str().into())?,
        (_, Some("nemesis")) => match op["highwater"]["f"].as_str() {
            Some(name) => Draft::note(Process::Nemesis, name, op["highwater"]["value"].clone()),
            None => Draft {
                error: error(op),
                ..Draft::note(Process::Nemesis, &function, op["value"].clone())
            },
        },
        (_, Some("observer")) => Draft::note(Process::Observer, &function, op["value"].clone()),
        _ => return Err(expected("a number or :nemesis as :process", process)),
    };
    Ok(Entry { time_ns, draft, origin: Origin { line, ..Origin::default() } })
}

fn client_event(op: &Json, process: u64, function: Function) -> Parsed<Draft> {
    let kind = match required(op, "type")?.as_str() {
        Some("invoke") => Kind::Invoke,
        Some("ok") => Kind::Ok,
        Some("fail") => Kind::Fail,
        Some("info") => Kind::Info,
        _ => return Err(expected(":invoke, :ok, :fail or :info as :type", &op["type"])),
    };
    let value = match (&function, &op["value"]) {
        (_, Json::Null) => Value::Null,
        (Function::Send | Function::Poll | Function::Txn, ops) => {
            Value::Ops(list(ops)?.iter().map(|op| micro_op(op, kind)).collect::<Parsed<_>>()?)
        }
        (Function::Assign | Function::Subscribe, names) => {
            Value::Names(list(names)?.iter().map(|name| Arc::from(name_of(name))).collect())
        }
        (_, other) => Value::Json(other.clone()),
    };
    Ok(Draft {
        error: error(op),
        seek_to_beginning: op["seek-to-beginning?"] == true,
        rebalance_log: list(&op["rebalance-log"])?.iter().map(rebalance).collect::<Parsed<_>>()?,
        scheduled_ns: op["scheduled"].as_u64(),
        ..Draft::new(Process::Client(process), kind, function, value)
    })
}

fn error(op: &Json) -> Option<String> {
    op.get("error").filter(|error| !error.is_null()).map(name_of)
}

fn required<'a>(op: &'a Json, name: &str) -> Parsed<&'a Json> {
    let value = op.get(name).filter(|value| !value.is_null());
    value.ok_or_else(|| ParseError(format!("the operation has no :{name}")))
}

fn list(value: &Json) -> Parsed<&[Json]> {
    match value {
        Json::Array(items) => Ok(items),
        Json::Null => Ok(&[]),
        other => Err(expected("a vector", other)),
    }
}

fn micro_op(op: &Json, kind: Kind) -> Parsed<MicroOp> {
    let malformed = || expected("[:send KEY VALUE] or [:poll …]", op);
    let integer = |value: &Json| value.as_i64().ok_or_else(malformed);
    Ok(match (op[0].as_str(), list(op)?) {
        (Some("send"), [_, key, content]) => {
            let key = Key::from(name_of(key).as_str());
            match content.as_array().map(Vec::as_slice) {
                None if kind == Kind::Ok => {
                    MicroOp::Sent { key, offset: None, value: integer(content)? }
                }
                None => MicroOp::Send { key, value: integer(content)? },
                Some([offset, value]) if offset.is_null() || offset.is_i64() => {
                    let offset = offset.as_i64().filter(|offset| *offset >= 0);
                    MicroOp::Sent { key, offset, value: integer(value)? }
                }
                Some(_) => return Err(malformed()),
            }
        }
        (Some("poll"), [_] | [_, Json::Null]) if kind == Kind::Ok => {
            MicroOp::Polled(BTreeMap::new())
        }
        (Some("poll"), [_] | [_, Json::Null]) => MicroOp::Poll,
        (Some("poll"), [_, Json::Object(records)]) => {
            let mut polled = BTreeMap::new();
            for (key, pairs) in records {
                polled.insert(
                    key.as_str().into(),
                    list(pairs)?.iter().map(pair).collect::<Parsed<_>>()?,
                );
            }
            MicroOp::Polled(polled)
        }
        _ => return Err(malformed()),
    })
}

fn pair(pair: &Json) -> Parsed<Pair> {
    let integers = pair[0].as_i64().zip(pair[1].as_i64()).filter(|_| pair.get(2).is_none());
    integers.ok_or_else(|| expected("[OFFSET VALUE] with integers", pair))
}

fn rebalance(change: &Json) -> Parsed<Rebalance> {
    let event = match change["type"].as_str() {
        Some("assigned") => RebalanceKind::Assign,
        // Jepsen's checker needs only the keys, so clients may omit the type.
        Some("revoked" | "lost") | None if change.is_object() => RebalanceKind::Revoke,
        _ => return Err(expected(":assigned, :revoked or :lost", change)),
    };
    let keys = list(&change["keys"])?.iter().map(|key| Key::from(name_of(key).as_str())).collect();
    Ok(Rebalance { event, keys })
}

fn expected(what: &str, found: &Json) -> ParseError {
    ParseError(format!("expected {what}, found {}", printable(&found.to_string())))
}
