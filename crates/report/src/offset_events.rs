//! Every event of a history that concerns one offset of a partition, in order.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::str::FromStr;

use diagnosis::history_lines::source_of;
use diagnosis::transaction_log::is_transaction;
use diagnosis::{epoch_in, node_list, probes_of};
use history::PartitionName;
use history::fault::{Fault, FaultEvent, FaultPhase, FaultValue};
use history::source::Origin;
use history::{History, Key, KeyLog, Note, OpId, Outcome, Probe, Sent};

use crate::application_events::{Selection, application_events, id_at, is_input};
use crate::fault_context::name_with_target;
use crate::plain_text::sanitized;
use crate::timeline_event::{Actor, OffsetEvent};
use crate::transaction_events::{end_event, log_events};

/// The time from which a timeline also shows when a fault was requested.
const SLOW_INJECTION_NS: u64 = 100_000_000;

/// An offset of a partition, written `orders-0@123`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionOffset {
    pub partition: Key,
    offset: i64,
}

impl PartitionOffset {
    /// Creates a reference to `offset` in `partition`, such as `orders-0`.
    pub(crate) fn new(partition: &str, offset: i64) -> Self {
        Self { partition: partition.into(), offset }
    }
}

impl FromStr for PartitionOffset {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let invalid = || format!("expected PARTITION@OFFSET, such as orders-0@123, got `{text}`");
        let (partition, offset) = text.trim().rsplit_once('@').ok_or_else(invalid)?;
        let name = PartitionName::parse(partition).ok_or_else(invalid)?;
        let offset = offset.parse().ok().filter(|offset| *offset >= 0).ok_or_else(invalid)?;
        Ok(Self { partition: Key::new(name.topic, name.index), offset })
    }
}

/// Returns the sends and polls of `partition`.
pub(crate) fn log<'a>(history: &'a History, partition: &str) -> Option<&'a KeyLog> {
    history.logs.get(history.names.find(partition)? as usize)
}

/// Returns true if clients, replica samples or broker files mention partition `name`.
pub(crate) fn has_partition(history: &History, name: &str) -> bool {
    history.names.find(name).or(history.probed.find(name)).is_some()
        || history.broker_events.iter().any(|it| it.value.partition.as_deref() == Some(name))
        || is_input(history, name)
}

/// Returns the timeline of an offset: its sends and polls, each replica's log end offset and high
/// watermark and the last stable offset crossing it in either direction, concurrent faults, and the
/// final state of the log.
/// Returns `None` if the partition is not in the history.
pub fn events_at(history: &History, at: &PartitionOffset) -> Option<Vec<OffsetEvent>> {
    let partition = Some(at.partition.as_str()).filter(|name| has_partition(history, name))?;
    let mut events = crossings(history, partition, at.offset);
    if let Some(log) = log(history, partition) {
        let polled = log.records.iter().filter(|(offset, _)| *offset == at.offset);
        let sent = log.sends.iter().filter(|sent| sent.offset() == Some(at.offset));
        let values: BTreeSet<i64> =
            polled.map(|(_, value)| *value).chain(sent.map(|sent| sent.value)).collect();
        let sends = log.sends.iter().filter(|sent| values.contains(&sent.value));
        events.extend(sends.flat_map(|sent| send_events(history, sent)));
        events.extend(poll_events(history, log, at.offset, "poll"));
    }
    let uncommitted = &history.transactions.uncommitted_polls;
    if let Some(log) = history.names.find(partition).and_then(|id| uncommitted.get(id as usize)) {
        events.extend(poll_events(history, log, at.offset, "read_uncommitted poll"));
    }
    events.extend(log_events(history, partition, at.offset));
    if let Some(id) = id_at(history, partition, at.offset) {
        let (ids, offset, cited) = ([id].into(), Some(at.offset), &BTreeSet::new());
        let selection = Selection { partition, ids, offset, window: 0..=0, cited };
        events.extend(application_events(history, &selection));
    }
    for disk in history.disks.iter().filter(|disk| history.probed.get(disk.key) == partition) {
        let (start, end) = (disk.value.log_start, disk.value.log_end);
        let has = match epoch_in(&disk.value.epochs, at.offset) {
            _ if !(start..end).contains(&at.offset) => "lacks this offset".to_owned(),
            Some(epoch) => format!("spans this offset in leader epoch {epoch}"),
            None => "spans this offset".to_owned(),
        };
        let text = format!("final log on disk {has}: log start {start}, log end {end}");
        events.push(OffsetEvent::new(disk.index, history.duration_ns, &disk.value.node, text));
    }
    let lines = events.iter().map(|event| event.line);
    if let (Some(first), Some(last)) = (lines.clone().min(), lines.max()) {
        let concurrent =
            history.nemesis.iter().filter(|it| (first..=last).contains(&(it.index + 1)));
        events.extend(concurrent.filter_map(|event| fault_event(history, event)));
    }
    events.sort_by_key(|event| event.line);
    for event in &mut events {
        event.source = source_of(history, event.line - 1);
    }
    Some(events)
}

/// Returns the polls in `log` that returned `offset`.
fn poll_events(history: &History, log: &KeyLog, offset: i64, kind: &str) -> Vec<OffsetEvent> {
    let mut events = Vec::new();
    for batch in &log.batches {
        let records = log.ids(batch).map(|id| log.records[id as usize]);
        for (_, value) in records.filter(|(other, _)| *other == offset) {
            let (poll, actor) = (history.op(batch.op), client(history, batch.op, "consumer"));
            let text = format!("{kind} returned {}", history.source.id(value));
            events.push(OffsetEvent::new(poll.completed.into(), poll.completed_ns, actor, text));
        }
    }
    events
}

/// Describes a nemesis event. Returns `None` for events that only announce a quick action.
pub(crate) fn fault_event(history: &History, event: &Note) -> Option<OffsetEvent> {
    let text = match FaultEvent::parse(&event.function, &event.value) {
        Some(FaultEvent::Step(_)) => return None,
        Some(FaultEvent::Crashed(crash)) => format!("{} was down: {}", crash.node, crash.found),
        Some(FaultEvent::Fault { name, value }) => {
            let mut faults = history.all_faults().attempts.iter();
            if value.phase == Some(FaultPhase::Requested) {
                let fault =
                    faults.find(|it| it.requested.index == event.index && it.is_possible())?;
                let took_ns = fault.injected().time_ns.saturating_sub(event.time_ns);
                (took_ns >= SLOW_INJECTION_NS).then(|| format!("{}: requested", label(fault)))?
            } else {
                let healed = faults.find(|it| it.heals.iter().any(|it| it.at.index == event.index));
                let mut value = *value;
                // The heal's own description repeats the nodes, or has a step's names for them.
                let has_nodes =
                    |it: &&Fault| it.targets.listed().is_some() || it.targets.messages.is_some();
                if let Some(fault) = healed.filter(has_nodes) {
                    value.of = Some(label(fault));
                }
                describe_result(&name, value)
            }
        }
        None => event.function.clone(),
    };
    Some(OffsetEvent::new(event.index, event.time_ns, Actor::Nemesis, text))
}

pub(crate) fn label(fault: &Fault) -> String {
    name_with_target(&fault.name, fault.describe_targets().as_deref())
}

/// Describes the result of an injection or heal.
fn describe_result(name: &str, value: FaultValue) -> String {
    let FaultValue { outcome, of, targets, .. } = value;
    let list = targets.listed().map(|names| names.join(", "));
    let moved = targets.key.zip(targets.to).map(|(key, to)| format!("{key} to {}", to.join(", ")));
    let target = list.or(targets.messages).or(moved);
    let outcome = outcome.map_or_default(|outcome| format!(": {outcome}"));
    of.unwrap_or_else(|| name_with_target(name, target.as_deref())) + &outcome
}

/// Names the client of `op`. The process numbers of imported logs mean nothing to the user.
pub(crate) fn client(history: &History, op: OpId, role: &str) -> Actor {
    match history.source.info.client_logs {
        Some(_) => role.into(),
        None => Actor::Process(history.processes[history.op(op).process as usize]),
    }
}

/// Returns a send's invocation, if its time is known, the request that ended its transaction, if
/// any, and its completion.
pub(crate) fn send_events(history: &History, sent: &Sent) -> Vec<OffsetEvent> {
    let (op, actor) = (history.op(sent.op), client(history, sent.op, "producer"));
    let offset = sent.offset().map_or(String::new(), |offset| format!(" at offset {offset}"));
    if is_transaction(history, sent.op) {
        let outcome = match op.outcome {
            Outcome::Ok => "committed",
            Outcome::Fail => "not committed",
            Outcome::Info | Outcome::Open => "outcome unknown",
        };
        let event = |index: u32, time_ns, state: &str| {
            let text = format!("transaction that sends {}{state}", sent.value);
            OffsetEvent::new(index.into(), time_ns, actor.clone(), text)
        };
        let mut events = vec![event(op.invoked, op.invoked_ns, ": begin")];
        events.extend(history.transactions.end(sent.op).map(|end| end_event(history, end)));
        events.push(event(op.completed, op.completed_ns, &format!("{offset}: {outcome}")));
        return events;
    }
    let event = |index: u32, time_ns, state: &str| {
        let text = format!("send {}: {state}", history.source.id(sent.value));
        OffsetEvent::new(index.into(), time_ns, actor.clone(), text)
    };
    let is_timed = !history.source.origin(op.invoked).has(Origin::UNTIMED);
    let mut events = Vec::from_iter(is_timed.then(|| event(op.invoked, op.invoked_ns, "started")));
    let outcome = match op.outcome {
        Outcome::Ok => "acknowledged",
        Outcome::Fail => "failed",
        Outcome::Info => "outcome unknown",
        Outcome::Open => return events,
    };
    events.push(event(op.completed, op.completed_ns, &format!("{outcome}{offset}")));
    events
}

pub(crate) fn sample_event(history: &History, probe: &Probe) -> OffsetEvent {
    let state = &probe.state;
    let elr = state.elr.as_ref().filter(|elr| !elr.is_empty());
    let text = format!(
        "{} in epoch {}: log end {}, high watermark {}, ISR {}{}",
        if probe.leads { "leader" } else { "follower" },
        state.leader_epoch,
        state.log_end,
        state.high_watermark,
        node_list(&state.isr),
        elr.map_or_else(String::new, |elr| format!(", ELR {}", node_list(elr)))
    );
    OffsetEvent::new(probe.index, probe.answered_ns, history.probed.get(probe.node), text)
}

/// Returns the samples in which a replica crosses `offset` in either direction, gains or loses
/// leadership, or reports a new ISR as leader.
fn crossings(history: &History, partition: &str, offset: i64) -> Vec<OffsetEvent> {
    let mut last = BTreeMap::new();
    let changed = probes_of(history, partition).into_iter().filter(|&probe| {
        let state = &probe.state;
        let now = (
            state.log_end > offset,
            state.high_watermark > offset,
            probe.leads.then_some(&state.isr),
        );
        last.insert(probe.node, now).unwrap_or_default() != now
    });
    changed.map(|probe| sample_event(history, probe)).collect()
}

/// Formats the events as a table.
pub fn offset_report(at: &PartitionOffset, events: &[OffsetEvent]) -> String {
    let mut text =
        format!("Events for {}@{}, with their line numbers\n\n", at.partition, at.offset);
    for OffsetEvent { line, source, time_ns, actor, description } in events {
        let location = source.clone().unwrap_or_else(|| line.to_string());
        let row =
            format!("{location:>9}  {:>9.3} s  {actor:<14} {description}", *time_ns as f64 / 1e9);
        let _ = writeln!(text, "{}", sanitized(&row));
    }
    if events.is_empty() {
        text.push_str("No send or read of this offset was recorded.\n");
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
        events.into_iter().map(|event| (event.line, event.description)).collect()
    }

    #[test]
    fn offset_timeline_lists_all_events_in_history_order() {
        let actual = events("orders-0@40");
        let expected = [
            (1, "send 7: started"),
            (2, "send 7: acknowledged at offset 40"),
            (3, "send 8: started"),
            (4, "send 8: outcome unknown"),
            (5, "kill n1, n2: installed"),
            (7, "poll returned 8"),
            (8, "kill leader: n1: healed"),
            (9, "final log on disk lacks this offset: log start 0, log end 40"),
        ];
        assert_eq!(actual, expected.map(|(line, text)| (line, text.to_owned())));
        assert!(events("orders-0@39")[0].1.contains("spans this offset"));
        let history = History::read(HISTORY.as_bytes()).unwrap();
        assert!(events_at(&history, &"orders-1@40".parse().unwrap()).is_none());
    }

    #[test]
    fn slow_fault_is_listed_from_its_request_and_its_heal_names_each_node_once() {
        let lines = |done_ns: u64| {
            let events = [
                (0, "stop", r#""phase":"asked","nodes":["n2","n3"]"#),
                (done_ns, "stop", r#""phase":"done","nodes":["n2","n3"],"outcome":"installed""#),
                (done_ns, "start", r#""phase":"done","of":"stop n2+n3: n2 n3","outcome":"healed""#),
            ];
            let lines = events.iter().enumerate().map(|(index, (time, f, value))| {
                format!(
                    r#"{{"index":{index},"time":{time},"process":"nemesis","type":"info","f":"{f}","value":{{"id":1,{value}}}}}"#
                ) + "\n"
            });
            let history = History::read(lines.collect::<Vec<_>>().concat().as_bytes()).unwrap();
            let events = history.nemesis.iter().filter_map(|event| fault_event(&history, event));
            events.map(|event| event.description).collect::<Vec<_>>()
        };
        let expected = ["requested", "installed", "healed"].map(|it| format!("stop n2, n3: {it}"));
        assert_eq!(lines(SLOW_INJECTION_NS), expected);
        assert_eq!(lines(1), expected[1..]);
    }

    #[test]
    fn partition_at_offset_syntax_is_parsed_and_validated() {
        let at: PartitionOffset = " a-b-12@0".parse().unwrap();
        assert_eq!((at.partition.as_str(), at.offset), ("a-b-12", 0));
        for invalid in ["", "orders-0", "orders@1", "orders-0@", "orders-0@-1", "orders-0@x"] {
            assert!(
                invalid.parse::<PartitionOffset>().unwrap_err().contains("orders-0@123"),
                "{invalid}"
            );
        }
    }
}
