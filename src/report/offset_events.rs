//! Every event of a history that concerns one offset of a partition, in order.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::str::FromStr;

use history::{History, Key, KeyLog, NEVER, OpId, Outcome, Probe};
use serde::Serialize;

/// An offset of a partition, written `orders-0@123`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyOffset {
    key: Key,
    offset: i64,
}

impl KeyOffset {
    /// Creates a reference to `offset` in the partition `key`, such as `orders-0`.
    pub(crate) fn new(key: &str, offset: i64) -> Self {
        Self { key: key.into(), offset }
    }
}

impl FromStr for KeyOffset {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("`{text}` is not KEY@OFFSET, like orders-0@123");
        let (key, offset) = text.trim().rsplit_once('@').ok_or_else(wrong)?;
        let (topic, partition) = key.rsplit_once('-').ok_or_else(wrong)?;
        let partition = partition.parse().map_err(|_| wrong())?;
        let offset = offset.parse().ok().filter(|offset| *offset >= 0).ok_or_else(wrong)?;
        Ok(Self { key: Key::new(topic, partition), offset })
    }
}

/// Returns the sends and polls of partition `key`.
pub(crate) fn log<'a>(history: &'a History, key: &str) -> Option<&'a KeyLog> {
    history.logs.get(history.names.find(key)? as usize)
}

/// One entry in the timeline of an offset.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct OffsetEvent {
    /// History line number, starting at 1.
    pub(crate) line: u64,
    /// Nanoseconds since the run began.
    pub(crate) time_ns: u64,
    /// The actor, such as `process 17`, `n2` or `nemesis`.
    pub(crate) who: String,
    /// Description of the event.
    pub(crate) what: String,
}

/// Returns the timeline of an offset: its sends and polls, each replica's log end offset and high
/// watermark crossing it in either direction, concurrent faults, and the final state on disk.
///
/// # Errors
/// Fails if the partition is not in the history.
pub(crate) fn events_at(history: &History, at: &KeyOffset) -> Result<Vec<OffsetEvent>, String> {
    let key = at.key.as_str();
    let log = log(history, key);
    let replica_key = history.probed.find(key);
    if log.is_none() && replica_key.is_none() {
        return Err(format!("the history knows no partition {key}"));
    }
    let mut events = Vec::new();
    if let Some(log) = log {
        let polled = log.records.iter().filter(|(offset, _)| *offset == at.offset);
        let sent = log.sends.iter().filter(|sent| sent.offset() == Some(at.offset));
        let values: BTreeSet<i64> =
            polled.map(|(_, value)| *value).chain(sent.map(|sent| sent.value)).collect();
        for sent in log.sends.iter().filter(|sent| values.contains(&sent.value)) {
            let landed = sent.offset().map_or(String::new(), |offset| format!(" at {offset}"));
            operation(history, sent.op, &format!("send {}", sent.value), &landed, &mut events);
        }
        for batch in &log.batches {
            let records = log.ids(batch).map(|id| log.records[id as usize]);
            for (_, value) in records.filter(|(offset, _)| *offset == at.offset) {
                let poll = history.op(batch.op);
                events.push(OffsetEvent {
                    line: u64::from(poll.completed) + 1,
                    time_ns: poll.completed_ns,
                    who: process(history, batch.op),
                    what: format!("poll returned {value}"),
                });
            }
        }
    }
    let looks = history.probes.iter().filter(|probe| Some(probe.key) == replica_key);
    passing(history, looks, at.offset, &mut events);
    for disk in history.disks.iter().filter(|disk| Some(disk.key) == replica_key) {
        let held = (disk.value.log_start..disk.value.log_end).contains(&at.offset);
        let (start, end) = (disk.value.log_start, disk.value.log_end);
        let has = if held { "has" } else { "lacks" };
        events.push(OffsetEvent {
            line: disk.index + 1,
            time_ns: history.duration_ns,
            who: disk.value.node.clone(),
            what: format!("its disk after the run {has} this offset: log from {start} to {end}"),
        });
    }
    let lines = events.iter().map(|event| event.line);
    if let (Some(first), Some(last)) = (lines.clone().min(), lines.max()) {
        let meanwhile = first..=last;
        let notes = history.nemesis.iter().filter(|note| meanwhile.contains(&(note.index + 1)));
        events.extend(notes.filter_map(|note| {
            Some(OffsetEvent {
                line: note.index + 1,
                time_ns: note.time_ns,
                who: "nemesis".to_owned(),
                what: fault(&note.function, &note.value)?,
            })
        }));
    }
    events.sort_by_key(|event| event.line);
    Ok(events)
}

/// Describes a nemesis event. Returns `None` for events that only announce an action.
pub(crate) fn fault(function: &str, value: &serde_json::Value) -> Option<String> {
    let is_begun = ["asked", "begun"].iter().any(|phase| value["phase"] == *phase);
    if is_begun || function == "step" {
        return None;
    }
    let words = |name: &str| match &value[name] {
        serde_json::Value::String(text) => Some(text.clone()),
        serde_json::Value::Array(all) => {
            Some(all.iter().filter_map(|one| one.as_str()).collect::<Vec<_>>().join(", "))
        }
        _ => None,
    };
    let outcome = words("outcome").map(|outcome| format!(": {outcome}")).unwrap_or_default();
    if let Some(healed) = words("of") {
        return Some(format!("{healed}{outcome}"));
    }
    let whom = ["nodes", "links", "messages"].into_iter().find_map(words).unwrap_or_default();
    Some(format!("{function} {whom}{outcome}"))
}

fn process(history: &History, op: OpId) -> String {
    format!("process {}", history.processes[history.op(op).process as usize])
}

/// Appends an operation's invocation and completion to `events`.
fn operation(
    history: &History,
    op: OpId,
    asked: &str,
    result: &str,
    events: &mut Vec<OffsetEvent>,
) {
    let (who, op) = (process(history, op), history.op(op));
    events.push(OffsetEvent {
        line: u64::from(op.invoked) + 1,
        time_ns: op.invoked_ns,
        who: who.clone(),
        what: format!("{asked}: invoke"),
    });
    let outcome = match op.outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "info",
        Outcome::Open => return,
    };
    debug_assert_ne!(op.completed, NEVER);
    events.push(OffsetEvent {
        line: u64::from(op.completed) + 1,
        time_ns: op.completed_ns,
        who,
        what: format!("{asked}: {outcome}{result}"),
    });
}

/// A replica's state: `((log end > offset, high watermark > offset, is leader), ISR if leader)`.
type Told<'a> = ((bool, bool, bool), &'a [i32]);

/// Appends the probes in which a replica crosses `offset` in either direction, gains or loses
/// leadership, or reports a new ISR as leader.
fn passing<'a>(
    history: &History,
    probes: impl Iterator<Item = &'a Probe>,
    offset: i64,
    events: &mut Vec<OffsetEvent>,
) {
    let mut last: BTreeMap<_, Told<'_>> = BTreeMap::new();
    for probe in probes {
        let state = &probe.state;
        let now = (state.log_end > offset, state.high_watermark > offset, probe.leads);
        let isr: &[i32] = if probe.leads { &state.isr } else { &[] };
        if last.insert(probe.node, (now, isr)).unwrap_or_default() == (now, isr) {
            continue;
        }
        let side = |past| if past { "past it" } else { "not past it" };
        events.push(OffsetEvent {
            line: probe.index + 1,
            time_ns: probe.answered_ns,
            who: history.probed.get(probe.node).to_owned(),
            what: format!(
                "log end {} ({}), high watermark {} ({}), leader epoch {}, ISR {:?}{}",
                state.log_end,
                side(now.0),
                state.high_watermark,
                side(now.1),
                state.leader_epoch,
                state.isr,
                if probe.leads { ", leads" } else { "" }
            ),
        });
    }
}

/// Formats the events as a table.
pub(crate) fn offset_report(at: &KeyOffset, events: &[OffsetEvent]) -> String {
    let mut text = format!("{}@{}, by the lines of the history\n\n", at.key, at.offset);
    for event in events {
        let seconds = std::time::Duration::from_nanos(event.time_ns).as_secs_f64();
        let OffsetEvent { line, who, what, .. } = event;
        let _ = writeln!(text, "{line:>9}  {seconds:>9.3} s  {who:<14} {what}");
    }
    if events.is_empty() {
        text.push_str("nobody was seen to write or read there\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const HISTORY: &str = r#"{"index":0,"time":1,"process":3,"type":"invoke","f":"send","value":[["send","orders-0",7]]}
{"index":1,"time":2,"process":3,"type":"ok","f":"send","value":[["send","orders-0",[40,7]]]}
{"index":2,"time":3,"process":4,"type":"invoke","f":"send","value":[["send","orders-0",8]]}
{"index":3,"time":4,"process":4,"type":"info","f":"send","value":[["send","orders-0",8]],"error":"timeout"}
{"index":4,"time":5,"process":"nemesis","type":"info","f":"kill","value":{"phase":"done","nodes":["n1","n2"],"outcome":"installed"}}
{"index":5,"time":6,"process":5,"type":"invoke","f":"poll","value":[["poll"]]}
{"index":6,"time":7,"process":5,"type":"ok","f":"poll","value":[["poll",{"orders-0":[[40,8],[41,9]]}]]}
{"index":7,"time":8,"process":"nemesis","type":"info","f":"start","value":{"phase":"done","of":"kill leader: n1","outcome":"healed"}}
{"index":8,"time":9,"process":"observer","type":"info","f":"disk","value":{"node":"n1","key":"orders-0","log_start":0,"log_end":40,"high_watermark":40,"epochs":[[0,0]],"torn_bytes":0,"damaged":[]}}
"#;

    fn events(at: &str) -> Vec<(u64, String)> {
        let history = History::read(HISTORY.as_bytes()).unwrap();
        let events = events_at(&history, &at.parse().unwrap()).unwrap();
        events.into_iter().map(|event| (event.line, event.what)).collect()
    }

    #[test]
    fn offset_timeline_lists_all_events_in_history_order() {
        let told = events("orders-0@40");
        let expected = [
            (1, "send 7: invoke"),
            (2, "send 7: ok at 40"),
            (3, "send 8: invoke"),
            (4, "send 8: info"),
            (5, "kill n1, n2: installed"),
            (7, "poll returned 8"),
            (8, "kill leader: n1: healed"),
            (9, "its disk after the run lacks this offset: log from 0 to 40"),
        ];
        assert_eq!(told, expected.map(|(line, what)| (line, what.to_owned())));
        assert!(events("orders-0@39")[0].1.contains("has this offset"));
        let history = History::read(HISTORY.as_bytes()).unwrap();
        assert!(events_at(&history, &"orders-1@40".parse().unwrap()).is_err());
    }

    #[test]
    fn partition_at_offset_syntax_is_parsed_and_validated() {
        let at: KeyOffset = " a-b-12@0".parse().unwrap();
        assert_eq!((at.key.as_str(), at.offset), ("a-b-12", 0));
        for wrong in ["", "orders-0", "orders@1", "orders-0@", "orders-0@-1", "orders-0@x"] {
            assert!(wrong.parse::<KeyOffset>().unwrap_err().contains("orders-0@123"), "{wrong}");
        }
    }
}
