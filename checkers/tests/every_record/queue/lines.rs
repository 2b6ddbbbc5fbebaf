//! Selects the lines of a history that concern one partition. Parsing the others would take most of
//! the test's time, so this relies on the recorder's order of fields.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

/// The observer's events that apply to all partitions.
const GENERAL: [&str; 10] = [
    "header",
    "system",
    "discovery",
    "run-config",
    "promise",
    "consumer-group",
    "record-check",
    "recovery",
    "starved",
    "closing",
];
/// The events that name partitions, but say nothing about their records and committed offsets.
const UNRELATED: [&str; 4] = ["plan", "wait", "session-fetch", "lane"];

/// A line without its index, and the text of its first fields.
pub(super) struct Line<'a> {
    text: &'a str,
    process: &'a str,
    kind: &'a str,
    f: &'a str,
    /// Starts with the value.
    rest: &'a str,
}

impl<'a> Line<'a> {
    pub(super) fn split(line: &'a str) -> Option<Self> {
        let text = line.split_once(',')?.1;
        let (process, rest) = text.split_once(r#""process":"#)?.1.split_once(r#","type":""#)?;
        let (kind, rest) = rest.split_once(r#"","f":""#)?;
        let (f, rest) = rest.split_once('"')?;
        Some(Self { text, process, kind, f, rest })
    }

    fn parse(&self) -> Json {
        let text = format!("{{{}", self.text);
        text.parse().unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    /// Returns the partition of the first record of a send or transaction.
    fn written(&self) -> Option<&'a str> {
        Some(self.rest.strip_prefix(r#","value":[["send",""#)?.split_once('"')?.0)
    }
}

/// Returns the partitions with an acknowledged record.
pub(super) fn partitions<'a>(lines: &[Line<'a>]) -> BTreeSet<&'a str> {
    lines.iter().filter(|line| line.kind == "ok").filter_map(Line::written).collect()
}

/// Returns the events about `key`, and the faults. Transactions span partitions, so a history with
/// those stays whole.
pub(super) fn events_of(lines: &[Line<'_>], key: &str) -> Vec<Json> {
    if lines.iter().any(|line| line.f == "txn-workload") {
        return lines.iter().map(Line::parse).collect();
    }
    let quoted = format!("\"{key}\"");
    let mut kept = vec![false; lines.len()];
    // The last invocation of a poll, or `producer` event, of each process.
    let mut preludes = BTreeMap::new();
    for (at, line) in lines.iter().enumerate() {
        kept[at] = match (line.f, line.kind) {
            ("producer", _) => {
                let process =
                    line.rest.split_once(r#""process":"#).and_then(|it| it.1.split_once(','));
                preludes.extend(process.map(|(process, _)| (process, at)));
                false
            }
            ("poll", "invoke") => {
                preludes.insert(line.process, at);
                false
            }
            ("poll", "ok") => line.rest.contains(&quoted),
            ("send", _) => line.written() == Some(key),
            ("step", _) => !line.rest.contains(r#""action":"other""#),
            _ if line.process != r#""observer""# || GENERAL.contains(&line.f) => true,
            _ => !UNRELATED.contains(&line.f) && line.rest.contains(&quoted),
        };
        if kept[at]
            && let Some(prelude) = preludes.remove(line.process)
        {
            kept[prelude] = true;
        }
    }
    let kept = lines.iter().zip(kept).filter(|(_, is_kept)| *is_kept);
    kept.map(|(line, _)| restrict(line, key)).collect()
}

/// Parses an event without the other partitions, and without what only a run needs.
fn restrict(line: &Line<'_>, key: &str) -> Json {
    let mut event = match line.text.split_once(r#"[["poll",{"#).zip(line.rest.split_once("}]]")) {
        Some(((head, polled), (_, tail))) => {
            let own =
                polled.split_once(&format!("\"{key}\":")).and_then(|it| it.1.split_once("]]"));
            let own = own.map_or_default(|(pairs, _)| format!("\"{key}\":{pairs}]]"));
            Line { text: &format!("{head}[[\"poll\",{{{own}}}]]{tail}"), ..*line }.parse()
        }
        None => line.parse(),
    };
    if let Some(Json::Object(offsets)) = event.pointer_mut("/value/offsets") {
        offsets.retain(|name, _| name == key);
    } else if line.f == "system" {
        event["value"]["log_patterns"] = json!([]);
    }
    event
}
