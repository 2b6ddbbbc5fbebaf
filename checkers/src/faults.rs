//! Derives the intervals in which faults were active from nemesis events.
//!
//! A fault has four events with the same `id`: the request and the completion of its injection and
//! of its heal. Nemesis events in other tools' formats yield no
//! faults.

use std::collections::BTreeMap;
use std::ops::Range;

use history::{Effect, History, Note};
use serde_json::Value as Json;

/// An injected fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) id: u64,
    /// The `f` of the injection event.
    pub(crate) name: String,
    /// Description of the affected nodes or links.
    pub(crate) target: Option<String>,
    /// Index and time of the event that reported the injection.
    pub(crate) installed: (u64, u64),
    /// Index and time of the event that reported the result of the heal.
    pub(crate) ended: Option<(u64, u64)>,
    /// True if the heal succeeded.
    pub(crate) healed: bool,
    /// True if the fault is an ordinary admin operation, which never excuses an anomaly.
    is_admin_only: bool,
}

/// Returns true if a fault that can exhaust disk space was requested.
pub(crate) fn disk_may_be_full(history: &History) -> bool {
    history.nemesis.iter().any(|note| note.has_effect(Effect::DiskFull))
}

/// Returns true if `notes[position]` belongs to a fault that was skipped for lack of a target.
pub(crate) fn had_no_target(notes: &[Note], position: usize) -> bool {
    let note = &notes[position];
    let is_result =
        |other: &&Note| other.value["id"] == note.value["id"] && other.value["phase"] == "done";
    note.value.get("effects").is_some()
        && note.value["nodes"].as_array().is_none_or(Vec::is_empty)
        && notes[position..]
            .iter()
            .find(is_result)
            .is_some_and(|it| it.value["outcome"] == "skipped")
}

/// Returns the nemesis events, except those of faults without a target.
pub(crate) fn attempted(history: &History) -> impl Iterator<Item = &Note> {
    let notes = history.nemesis.iter().enumerate();
    notes.filter(|(position, _)| !had_no_target(&history.nemesis, *position)).map(|(_, note)| note)
}

/// Returns the first request for a fault after which replicas may lack committed records.
pub(crate) fn first_destructive(history: &History) -> Option<&Note> {
    const EFFECTS: [Effect; 6] = [
        Effect::UnsyncedDataLoss,
        Effect::DiskLoss,
        Effect::ReplicaCorruption,
        Effect::ForgedFetches,
        Effect::DiskFull,
        Effect::DiskError,
    ];
    // No partition depends on the disk of a drained broker.
    attempted(history).find(|note| {
        EFFECTS.iter().any(|effect| note.has_effect(*effect)) && note.value["drains"] != true
    })
}

/// Returns true if a clock fault was injected, which can make a broker expire records early.
pub(crate) fn clocks_jumped(history: &History) -> bool {
    let mut installed = history.nemesis.iter().filter(|note| note.value["outcome"] == "installed");
    installed.any(|note| note.has_effect(Effect::ClockSkew))
}

/// Returns the ranges of event indices in which a fault held back offset commits. A broker may
/// receive such a request at any later time, even after it has acknowledged a retry.
pub(crate) fn reordered_requests(history: &History) -> Vec<Range<u64>> {
    let mut windows = BTreeMap::new();
    for note in &history.nemesis {
        let Some(id) = note.value["id"].as_u64() else { continue };
        if note.value["reorders_requests"] == true {
            windows.entry(id).or_insert(note.index..u64::MAX);
        }
        match note.value["outcome"].as_str() {
            Some("healed") => drop(windows.entry(id).and_modify(|window| window.end = note.index)),
            Some("skipped") => drop(windows.remove(&id)),
            _ => {}
        }
    }
    windows.into_values().collect()
}

/// Returns a fault that was active at event `index`, whatever its target. Any node that is down may
/// hold the only copy of the latest records, or be needed for the controller quorum. An
/// injection that could not be confirmed may still have taken effect.
pub(crate) fn not_healed_by(history: &History, index: u64) -> Option<Fault> {
    let healed = |fault: &Fault| fault.healed && fault.ended.is_some_and(|(end, _)| end < index);
    injections(history, &["installed", "indeterminate"])
        .into_iter()
        .find(|fault| fault.installed.0 < index && !healed(fault) && !fault.is_admin_only)
}

/// Returns the confirmed faults in injection order.
pub(crate) fn faults(history: &History) -> Vec<Fault> {
    injections(history, &["installed"])
}

/// Returns the faults whose injection had one of `outcomes`.
fn injections(history: &History, outcomes: &[&str]) -> Vec<Fault> {
    let mut faults: Vec<Fault> = Vec::new();
    let mut by_id: BTreeMap<u64, usize> = BTreeMap::new();
    let mut request: BTreeMap<u64, &Note> = BTreeMap::new();
    for note in &history.nemesis {
        let Some(id) = note.value.get("id").and_then(Json::as_u64) else {
            continue;
        };
        let text = |field: &str| note.value.get(field).and_then(Json::as_str);
        if text("phase") != Some("done") {
            request.entry(id).or_insert(note);
            continue;
        }
        let here = (note.index, note.time_ns);
        match text("outcome") {
            Some(outcome) if outcomes.contains(&outcome) => {
                by_id.insert(id, faults.len());
                faults.push(Fault {
                    id,
                    name: note.function.clone(),
                    target: affected(note, request.get(&id).copied()),
                    installed: here,
                    ended: None,
                    healed: false,
                    is_admin_only: note.has_effect(Effect::AdminOnly),
                });
            }
            Some(end @ ("healed" | "failed")) => {
                if let Some(fault) = by_id.get(&id).and_then(|position| faults.get_mut(*position)) {
                    fault.ended = Some(here);
                    fault.healed = end == "healed";
                }
            }
            _ => {}
        }
    }
    faults
}

/// Describes a fault's target: the network partition's shape, if any, and the nodes or links.
fn affected(done: &Note, request: Option<&Note>) -> Option<String> {
    let first_of = |fields: &[&str]| {
        let notes = [Some(done), request];
        notes
            .into_iter()
            .flatten()
            .find_map(|note| fields.iter().find_map(|field| names(note.value.get(field)?)))
    };
    let targets = first_of(&["nodes", "links", "messages", "target"]);
    match (first_of(&["partition"]), targets) {
        (Some(shape), Some(targets)) => Some(format!("{shape}: {targets}")),
        (shape, targets) => shape.or(targets),
    }
}

fn names(json: &Json) -> Option<String> {
    match json {
        Json::String(text) => Some(text.clone()),
        Json::Array(list) => {
            let names: Vec<&str> = list.iter().filter_map(Json::as_str).collect();
            (!names.is_empty()).then(|| names.join(", "))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Builds a history of nemesis events from (`f`, value) pairs.
    fn history(notes: &[(&str, Json)]) -> History {
        let mut text = String::new();
        for (index, (f, value)) in notes.iter().enumerate() {
            let line = json!({
                "index": index, "time": 1_000 * index, "process": "nemesis", "type": "info", "f": f,
                "value": value,
            });
            text += &line.to_string();
            text.push('\n');
        }
        History::read(text.as_bytes()).unwrap()
    }

    fn done(id: u64, outcome: &str) -> Json {
        json!({"id": id, "phase": "done", "outcome": outcome})
    }

    #[test]
    fn fault_is_active_until_heal_succeeds() {
        let history = history(&[
            ("kill", done(1, "installed")),
            ("start", done(1, "healed")),
            ("cut", done(2, "installed")),
            ("join", done(2, "failed")),
            ("reassign", done(3, "installed")),
        ]);
        let excuse = |index| not_healed_by(&history, index).map(|fault| fault.id);
        assert_eq!(excuse(0), None, "the fault is not yet injected");
        assert_eq!(excuse(1), Some(1));
        assert_eq!(excuse(2), None);
        assert_eq!(excuse(4), Some(2), "its heal failed");
        assert_eq!(excuse(9), Some(2), "an admin operation is not an excuse");
    }

    #[test]
    fn unknown_fault_is_interpreted_by_its_effects() {
        let interpret = |effect: &str, outcome: &str| {
            let mut value = done(1, outcome);
            value["effects"] = json!([effect]);
            let history = history(&[("custom", value)]);
            (
                clocks_jumped(&history),
                disk_may_be_full(&history),
                not_healed_by(&history, 1).is_some(),
            )
        };
        assert_eq!(interpret("clock-skew", "installed"), (true, false, true));
        assert_eq!(interpret("clock-skew", "skipped"), (false, false, false));
        assert_eq!(interpret("disk-full", "installed"), (false, true, true));
        assert_eq!(interpret("admin-only", "installed"), (false, false, false));
    }

    #[test]
    fn fault_target_comes_from_request_or_completion() {
        let installed = |more: Json| {
            let mut value = done(1, "installed");
            value.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            value
        };
        let target = |request: Json, more: Json| {
            let request = [("cut", request), ("cut", installed(more))];
            faults(&history(&request)).remove(0).target
        };
        let none = || json!({});
        let request = json!({"id": 1, "phase": "asked", "nodes": ["n1", "n2"]});
        assert_eq!(target(request.clone(), none()).as_deref(), Some("n1, n2"));
        assert_eq!(target(request.clone(), json!({"nodes": ["n3"]})).as_deref(), Some("n3"));
        let shape = json!({"partition": "halves"});
        assert_eq!(target(request, shape.clone()).as_deref(), Some("halves: n1, n2"));
        assert_eq!(target(none(), shape).as_deref(), Some("halves"));
        assert_eq!(target(none(), json!({"nodes": []})), None);
    }

    #[test]
    fn skipped_fault_reorders_no_requests() {
        let request = json!({"id": 1, "phase": "asked", "reorders_requests": true});
        let windows = |outcome| {
            reordered_requests(&history(&[("hold", request.clone()), ("hold", done(1, outcome))]))
        };
        assert_eq!(windows("installed"), [Range { start: 0, end: u64::MAX }]);
        assert_eq!(windows("skipped"), []);
    }

    #[test]
    fn unconfirmed_fault_is_active_until_heal_succeeds() {
        let history = history(&[("cut", done(1, "indeterminate")), ("join", done(1, "healed"))]);
        assert!(not_healed_by(&history, 1).is_some() && not_healed_by(&history, 2).is_none());
        assert_eq!(faults(&history), []);
    }
}
