//! The injected faults of a history, with the nodes and the time that each affected.

use std::collections::BTreeMap;

use history::{Effect, History, Note};

/// Effects that stop a node's process.
pub(crate) const STOPPING: &[Effect] = &[Effect::Crash, Effect::Shutdown, Effect::RollingRestart];

/// A fault that was, or may have been, installed.
pub(crate) struct Fault<'a> {
    /// The event that completed the injection.
    pub(crate) event: &'a Note,
    /// The time at which the injection was requested. The fault takes effect before its completion
    /// is recorded.
    pub(crate) start_ns: u64,
    /// The time at which the fault was healed, or `u64::MAX` if it never was.
    pub(crate) end_ns: u64,
}

impl Fault<'_> {
    pub(crate) fn has_any(&self, effects: &[Effect]) -> bool {
        effects.iter().any(|effect| self.event.has_effect(*effect))
    }

    pub(crate) const fn overlaps(&self, from_ns: u64, to_ns: u64) -> bool {
        self.start_ns <= to_ns && from_ns <= self.end_ns
    }

    /// Returns the targeted nodes, including both ends of each link between nodes.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &str> {
        let value = &self.event.value;
        let list = |field: &str| value[field].as_array().into_iter().flatten();
        let links = list("links").filter_map(|link| link.as_str());
        let links =
            links.chain(value["messages"].as_str()).filter(|link| !link.contains("clients"));
        let ends = links.flat_map(|link| link.split(|c: char| !c.is_alphanumeric()));
        let evidence = value["evidence"].as_object().into_iter().flat_map(|nodes| nodes.keys());
        let ends =
            ends.chain(evidence.map(String::as_str)).filter(|name| broker_id(name).is_some());
        list("nodes").filter_map(|node| node.as_str()).chain(ends)
    }

    /// Returns true if the fault targets `node`, or any node if `node` is unknown.
    pub(crate) fn affects(&self, node: Option<&str>) -> bool {
        self.nodes().any(|target| node.is_none_or(|node| node == target))
    }
}

/// Parses a node name such as `n1`.
pub(super) fn broker_id(node: &str) -> Option<i32> {
    node.strip_prefix('n')?.parse().ok()
}

/// Returns the faults in the order of their requests.
pub(crate) fn faults(history: &History) -> Vec<Fault<'_>> {
    let mut requested = BTreeMap::new();
    let mut faults = BTreeMap::new();
    for event in &history.nemesis {
        let Some(id) = event.value["id"].as_u64() else { continue };
        let start_ns = *requested.entry(id).or_insert(event.time_ns);
        match event.value["outcome"].as_str() {
            Some("installed" | "indeterminate") => {
                faults.entry(id).or_insert(Fault { event, start_ns, end_ns: u64::MAX });
            }
            Some("healed") => {
                faults.entry(id).and_modify(|fault| fault.end_ns = event.time_ns);
            }
            _ => {}
        }
    }
    let mut faults: Vec<_> = faults.into_values().collect();
    faults.sort_by_key(|fault| fault.start_ns);
    faults
}

/// Returns the scenario steps that start with `prefix`.
pub(super) fn steps<'a>(history: &'a History, prefix: &'a str) -> impl Iterator<Item = &'a Note> {
    history.nemesis.iter().filter(move |event| {
        event.value["phase"] == "done"
            && event.value["step"].as_str().is_some_and(|step| step.starts_with(prefix))
    })
}

/// Returns the events that reassign `partition`.
pub(super) fn reassignments<'a>(history: &'a History, partition: &str) -> Vec<&'a Note> {
    let events = history.nemesis.iter().filter(|event| event.value["key"] == partition);
    events.filter(|event| event.value["to"].is_array() && event.value["phase"] != "done").collect()
}
