//! Upgrades the sessions of rounds, their reports and their store.
#![expect(clippy::unnecessary_wraps, reason = "the signature of an upgrade")]

use std::time::Duration;

use serde_json::{Value, json};

use super::{Object, supply};
use crate::result::RecordCounts;

fn no_aims() -> Value {
    json!({ "episodes": {}, "pairs": {} })
}

pub(super) fn session(session: &mut Object, _from: u64) -> Result<(), String> {
    let budget = ("reduction_budget", json!(Duration::ZERO));
    supply(session, [("aims", no_aims()), ("tries_episodes", json!(false)), budget]);
    Ok(())
}

pub(super) fn report(report: &mut Object, _from: u64) -> Result<(), String> {
    let (records, time) = (json!(RecordCounts::default()), json!(Duration::ZERO));
    supply(report, [("aims", no_aims()), ("records", records), ("reduction_time", time)]);
    if let Some(Value::Object(fields)) = report.get_mut("coverage") {
        // A session stored no `lanes` before its first round had ended.
        supply(fields, [("lanes", json!({}))]);
        coverage(fields);
    }
    Ok(())
}

/// The first stores have `traces`, `tried` and `failed` instead of `classes`.
pub(super) fn store(store: &mut Object, _from: u64) -> Result<(), String> {
    supply(store, [("classes", json!({}))]);
    Ok(())
}

/// Upgrades the counts of a session. Before `4fada472`, there were no lanes, and the shards divided
/// the classes of fault among them.
pub(super) fn coverage(coverage: &mut Object) {
    if !coverage.contains_key("lanes") {
        supply(coverage, [("lanes", json!({})), ("has_own_classes", json!(true))]);
    }
    for count in ["judged", "unreached", "unknown", "covered", "enumerated"] {
        supply(coverage, [(count, json!(0))]);
    }
    if let Some(Value::Object(lanes)) = coverage.get_mut("lanes") {
        supply(lanes, ["judged", "unknown", "further_failures"].map(|it| (it, json!(0))));
        supply(lanes, [("failed", json!({}))]);
    }
    if let Some(Value::Array(untraced)) = coverage.remove("untraced")
        && let Value::Array(omitted) = coverage.entry("omitted").or_insert(json!([]))
    {
        let names = untraced.iter().filter_map(Value::as_str);
        omitted.extend(names.map(|it| json!(format!("precise faults in {it} (not traced)"))));
    }
}
