//! Builders for the histories of unit tests.

use clap::{Args, Command, FromArgMatches};
use diagnosis::Diagnosis;
use history::History;
use rig::plan::options::patch::PlanPatch;
use rig::scenario::Scenario;
use serde_json::{Value, json};

pub(super) fn event(time_ms: u64, process: &str, function: &str, value: &Value) -> Value {
    json!({ "time": time_ms * 1_000_000, "process": process, "type": "info", "f": function, "value": value })
}

pub(super) fn probe(time_ms: u64, id: u32, leads: bool, isr: &[u32]) -> Value {
    let value = json!({
        "node": format!("n{id}"), "id": id, "key": "t-0", "asked_ns": 1, "leads": leads,
        "leader_epoch": time_ms, "partition_epoch": 1, "isr": isr,
        "high_watermark": 0, "log_end": 3, "log_start": 0, "epochs": [],
    });
    event(time_ms, "observer", "probe", &value)
}

/// Returns a nemesis event. `fields` is a JSON object without its braces.
pub(super) fn fault(time_ms: u64, function: &str, fields: &str) -> Value {
    event(time_ms, "nemesis", function, &serde_json::from_str(&format!("{{{fields}}}")).unwrap())
}

/// Returns a broker-log event. `fields` is a `BrokerChange` without its braces.
pub(super) fn logged(time_ms: u64, node: &str, fields: &str) -> Value {
    let change: Value = serde_json::from_str(&format!("{{{fields}}}")).unwrap();
    let value = json!({ "node": node, "file": "server.log", "partition": "t-0", "change": change });
    event(time_ms, "observer", history::broker::BROKER_EVENT, &value)
}

pub(super) fn send(time_ms: u64, partition: &str) -> Value {
    json!({
        "time": time_ms * 1_000_000, "process": time_ms, "type": "invoke", "f": "send",
        "value": [["send", partition, time_ms]],
    })
}

pub(super) fn history(events: impl IntoIterator<Item = Value>) -> History {
    let mut text = String::new();
    for (index, mut event) in events.into_iter().enumerate() {
        event["index"] = json!(index);
        text += &(event.to_string() + "\n");
    }
    History::read(text.as_bytes()).unwrap()
}

pub(super) fn diagnosis(cause: &str) -> Diagnosis {
    Diagnosis { cause: cause.to_owned(), ..Diagnosis::default() }
}

pub(super) fn scenario(steps: &str) -> Scenario {
    Scenario { steps: steps.to_owned(), ..Scenario::default() }
}

/// Parses flags of `test`.
pub(super) fn patch(flags: &str) -> PlanPatch {
    let command = PlanPatch::augment_args(Command::new("test").no_binary_name(true));
    PlanPatch::from_arg_matches(&command.get_matches_from(flags.split_whitespace())).unwrap()
}
