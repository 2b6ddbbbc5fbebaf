//! Abstracts a history to the state transitions that its replicas went through.
//!
//! A transition is a change between two probes of a replica (role, ISR size, uncommitted tail,
//! leader epoch or truncation), combined with an active fault. Transitions are only reported. They
//! do not guide the search, because one hunt has too few runs to build a useful corpus.

use std::collections::{BTreeMap, BTreeSet};

use history::internal::fault::Fault;
use history::{History, Probe};

/// Returns the distinct transitions, such as `follower, ISR 2, behind -> leader, ISR 1, committed;
/// new epoch; kill elsewhere`. A transition is a change between two probes of one replica.
pub(super) fn transitions(history: &History) -> BTreeSet<String> {
    let mut transitions = BTreeSet::new();
    let mut last: BTreeMap<_, &Probe> = BTreeMap::new();
    for probe in &history.probes {
        let Some(before) = last.insert((probe.node, probe.key, probe.topic_id), probe) else {
            continue;
        };
        let Some(change) = change(before, probe) else { continue };
        let node = history.probed.get(probe.node);
        let faults = history.faults().attempts.iter().filter(|fault| fault.is_verified());
        let active: Vec<&Fault> = faults
            .filter(|it| (it.injected().index..it.end().index).contains(&probe.index))
            .collect();
        transitions
            .extend(active.iter().map(|fault| format!("{change}; {}", describe(fault, node))));
        transitions.extend(active.is_empty().then_some(change));
    }
    transitions
}

fn change(before: &Probe, after: &Probe) -> Option<String> {
    let epoch = match after.state.leader_epoch - before.state.leader_epoch {
        ..=0 => "",
        1 => "; new epoch",
        _ => "; missed an epoch",
    };
    // An epoch that disappears from the cache also shows a truncation that appends have overtaken.
    let is_truncated = after.state.log_end < before.state.log_end
        || before.epochs.last().is_some_and(|(last, _)| {
            after.epochs.first().is_some_and(|(first, _)| first <= last)
                && after.epochs.iter().all(|(epoch, _)| epoch != last)
        });
    let truncation = if is_truncated { "; truncated" } else { "" };
    let (from, to) = (state(before), state(after));
    (from != to || !epoch.is_empty() || is_truncated)
        .then(|| format!("{from} -> {to}{epoch}{truncation}"))
}

fn state(probe: &Probe) -> String {
    let role = match (probe.leads, probe.state.isr.contains(&probe.id)) {
        (true, _) => "leader",
        (false, true) => "follower",
        (false, false) => "out of sync",
    };
    let log = if probe.state.log_end > probe.state.high_watermark {
        "uncommitted tail"
    } else {
        "committed"
    };
    format!("{role}, ISR {}, {log}", probe.state.isr.len().min(3))
}

fn describe(fault: &Fault, node: &str) -> String {
    match &fault.targets.nodes {
        Some(nodes) if nodes.iter().any(|it| it == node) => format!("{} here", fault.name),
        Some(_) => format!("{} elsewhere", fault.name),
        None => fault.name.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_changes_count_and_they_name_the_active_fault() {
        let probe = |leads: bool, leader_epoch: i32, log_end: i64| {
            let value = json!({
                "node": "n1", "id": 1, "key": "t-0", "asked_ns": 0, "leads": leads, "epochs": [],
                "leader_epoch": leader_epoch, "partition_epoch": 0, "isr": [1, 2],
                "high_watermark": 5, "log_end": log_end, "log_start": 0,
            });
            ("observer", "probe", value)
        };
        let pause =
            ("nemesis", "pause", json!({ "id": 1, "outcome": "installed", "nodes": ["n1"] }));
        let events = [probe(true, 0, 8), probe(true, 0, 9), pause, probe(false, 1, 5)];
        let lines = events.iter().enumerate().map(|(index, (process, f, value))| {
            json!({ "index": index, "time": index, "process": process, "type": "info", "f": f, "value": value })
                .to_string()
                + "\n"
        });
        let history = History::read(lines.collect::<String>().as_bytes()).unwrap();
        let expected = "leader, ISR 2, uncommitted tail -> follower, ISR 2, committed; new epoch; \
                        truncated; pause here";
        assert_eq!(Vec::from_iter(transitions(&history)), [expected]);
    }
}
