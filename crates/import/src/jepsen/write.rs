//! Writes a history as Jepsen EDN.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use history::{Draft, Event, Kind, MicroOp, Process, RebalanceKind, Value};
use serde_json::{Value as Json, json};

use super::edn::{string, write};

/// Formats a history as Jepsen EDN, one operation per line. Events without an equivalent in
/// `jepsen.tests.kafka` keep their names. Faults are written as Jepsen's nemesis operations, with
/// the original event under `:highwater`.
pub fn to_jepsen(events: &[Event]) -> String {
    let mut out = String::new();
    let mut victims = BTreeMap::new();
    for event in events {
        let body = &event.body;
        let _ = write!(out, "{{:index {}, :time {}, :type :", event.index, event.time_ns);
        out.push_str(match body.kind {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        });
        let _ = match body.process {
            Process::Client(number) => write!(out, ", :process {number}"),
            Process::Nemesis => write!(out, ", :process :nemesis"),
            Process::Observer => write!(out, ", :process :observer"),
        };
        if let Some((function, value)) = nemesis_op(body, &mut victims) {
            let _ = write!(out, ", :f :{function}, :value {value}, :highwater ");
            write(&json!({ "f": body.function, "value": body.value }), &mut out);
        } else {
            let _ = write!(out, ", :f :{}, :value ", body.function.as_str());
            value(&body.value, &mut out);
        }
        if let Some(scheduled_ns) = body.scheduled_ns {
            let _ = write!(out, ", :scheduled {scheduled_ns}");
        }
        if let Some(error) = &body.error {
            out.push_str(", :error ");
            string(error, &mut out);
        }
        if body.seek_to_beginning {
            out.push_str(", :seek-to-beginning? true");
        }
        if !body.rebalance_log.is_empty() {
            out.push_str(", :rebalance-log ");
            vector(&body.rebalance_log, &mut out, |item, out| {
                let event =
                    if item.event == RebalanceKind::Assign { "assigned" } else { "revoked" };
                let _ = write!(out, "{{:type :{event}, :keys ");
                vector(&item.keys, out, |key, out| name(key.as_str(), out));
                out.push('}');
            });
        }
        out.push_str("}\n");
    }
    out
}

fn value(value: &Value, out: &mut String) {
    match value {
        Value::Null => out.push_str("nil"),
        Value::Ops(ops) => vector(ops, out, micro_op),
        Value::Names(names) => vector(names, out, |item, out| name(item, out)),
        Value::Json(json) => write(json, out),
    }
}

fn micro_op(op: &MicroOp, out: &mut String) {
    match op {
        MicroOp::Send { key, value } => {
            out.push_str("[:send ");
            name(key.as_str(), out);
            let _ = write!(out, " {value}]");
        }
        MicroOp::Sent { key, offset, value } => {
            out.push_str("[:send ");
            name(key.as_str(), out);
            let offset = offset.map_or_else(|| "nil".to_owned(), |offset| offset.to_string());
            let _ = write!(out, " [{offset} {value}]]");
        }
        MicroOp::Poll => out.push_str("[:poll]"),
        MicroOp::Polled(records) => {
            out.push_str("[:poll {");
            for (index, (key, pairs)) in records.iter().enumerate() {
                out.push_str(if index > 0 { ", " } else { "" });
                name(key.as_str(), out);
                out.push(' ');
                vector(pairs, out, |(offset, value), out| {
                    let _ = write!(out, "[{offset} {value}]");
                });
            }
            out.push_str("}]");
        }
    }
}

fn vector<T>(items: &[T], out: &mut String, write_item: impl Fn(&T, &mut String)) {
    out.push('[');
    for (index, item) in items.iter().enumerate() {
        out.push_str(if index > 0 { " " } else { "" });
        write_item(item, out);
    }
    out.push(']');
}

/// Writes a name as an integer if it is one, as Jepsen's keys are, and otherwise as a string.
fn name(text: &str, out: &mut String) {
    match text.parse::<i64>() {
        Ok(number) if number.to_string() == text => drop(write!(out, "{number}")),
        _ => string(text, out),
    }
}

/// Returns the `:f` and `:value` that Jepsen's combined nemesis would log for a fault event.
/// `victims` keeps the nodes of each fault, because heal events do not repeat them.
fn nemesis_op(event: &Draft, victims: &mut BTreeMap<u64, Json>) -> Option<(&'static str, String)> {
    let (Process::Nemesis, Value::Json(value)) = (event.process, &event.value) else { return None };
    let known = victims.entry(value["id"].as_u64()?).or_default();
    if let Some(list) = value.get("links").or(value.get("nodes")) {
        known.clone_from(list);
    }
    let victims: Vec<&str> = known.as_array()?.iter().filter_map(Json::as_str).collect();
    let quoted = |names: &[&str], suffix: &str| {
        let names = names.iter().map(|name| format!("{}{suffix}", Json::from(*name)));
        names.collect::<Vec<_>>().join(" ")
    };
    let list = format!("[{}]", quoted(&victims, ""));
    let results = |result: &str| format!("{{{}}}", quoted(&victims, &format!(" {result}")));
    let (function, request, result) = match event.function.as_str() {
        "kill" | "stop" | "power-off" | "lose-tail" | "crash-at" => {
            ("kill", list, results(":killed"))
        }
        "start" | "power-on" => ("start", list, results(":started")),
        "pause" => ("pause", list, results(":paused")),
        "resume" => ("resume", list, results(":resumed")),
        "clock" => {
            let offsets = results(&value["offset_ms"].as_i64()?.to_string());
            ("bump-clock", offsets.clone(), offsets)
        }
        "set-right" => ("reset-clock", list.clone(), list),
        "heal" => ("stop-partition", "nil".to_owned(), ":network-healed".to_owned()),
        "partition" => {
            // A grudge maps each node to the nodes whose packets it drops.
            let mut grudge: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
            for (sender, receiver) in victims.iter().filter_map(|link| link.split_once("->")) {
                grudge.entry(receiver).or_default().push(sender);
            }
            let entries = grudge.iter().map(|(node, senders)| {
                format!("{} #{{{}}}", Json::from(*node), quoted(senders, ""))
            });
            let grudge = format!("{{{}}}", entries.collect::<Vec<_>>().join(", "));
            ("start-partition", grudge.clone(), format!("[:isolated {grudge}]"))
        }
        _ => return None,
    };
    Some(match value["outcome"].as_str() {
        None => (function, request),
        Some("installed" | "healed") => (function, result),
        Some(_) => (function, format!("nil, :error {}", value["outcome"])),
    })
}
