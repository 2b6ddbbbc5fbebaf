//! Converts the shutdowns, restarts and fencings in broker logs to scenario steps.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use diagnosis::Diagnosis;
use history::broker::{BrokerChange, BrokerEvent};
use history::{At, History, Key};
use nemesis::constructors::NodeFault::{self, Kill, Pause, Stop};
use nemesis::{Action, Program};

use super::aliases::Aliases;
use super::faults::workload_start_ns;

/// Longer gaps are shortened to this, which still exceeds the rig's session and lag timeouts.
const MAX_GAP: Duration = Duration::from_secs(10);
/// The number of restarts and fencings that are repeated from logs without client records.
const MAX_OUTAGE_EVENTS: usize = 20;

/// Returns the brokers that `event` shows to be replicas of its partition.
pub(super) fn replicas(event: &BrokerEvent) -> Vec<String> {
    match &event.change {
        BrokerChange::Assigned { replicas: ids }
        | BrokerChange::Isr { isr: ids }
        | BrokerChange::Leader { isr: Some(ids), .. } => {
            ids.iter().map(|id| format!("n{id}")).collect()
        }
        BrokerChange::Leader { .. } | BrokerChange::Follower { .. } => vec![event.node.clone()],
        _ => Vec::new(),
    }
}

/// Returns the broker that `event` is about.
fn subject(event: &BrokerEvent) -> String {
    match event.change {
        BrokerChange::Fenced { broker } | BrokerChange::Unfenced { broker } => format!("n{broker}"),
        _ => event.node.clone(),
    }
}

/// Returns the steps that repeat the outages of the replicas of `partition` under load, or `None`
/// if the logs show none after the clients started. Without clients, only the outages between the
/// first and last evidence of `diagnosis` count.
pub(super) fn outage_steps(
    history: &History,
    partition: &Key,
    diagnosis: &Diagnosis,
) -> Option<Program> {
    let mut events = history.broker_events.as_slice();
    let mut previous_ns = workload_start_ns(history);
    let mut logged = partition.as_str();
    if history.operations.is_empty() {
        events = &events[..events.partition_point(|at| at.index <= diagnosis.last_event())];
        let mut outages = events.iter().rev().filter(|at| {
            matches!(at.value.change, BrokerChange::Started | BrokerChange::Fenced { .. })
        });
        let first = events.iter().find(|at| diagnosis.events.contains(&at.index));
        previous_ns =
            first.into_iter().chain(outages.nth(MAX_OUTAGE_EVENTS)).map(|at| at.time_ns).max()?;
        logged = diagnosis.partition.as_deref()?;
    }
    let (before, during) = events.split_at(events.partition_point(|at| at.time_ns < previous_ns));
    let is_relevant = |at: &&At<BrokerEvent>| at.value.partition.as_deref() == Some(logged);
    let is_election = |at: &&At<BrokerEvent>| {
        is_relevant(at) && matches!(at.value.change, BrokerChange::Leader { .. })
    };
    let nodes: BTreeSet<String> =
        events.iter().filter(is_relevant).flat_map(|at| replicas(&at.value)).collect();
    // Without an earlier election, assume that the first replica to fail was the leader.
    let leader = before.iter().rfind(is_election).into_iter().chain(during);
    let leader = leader.map(|at| subject(&at.value)).find(|node| nodes.contains(node))?;
    let aliases = Aliases::new(&leader, nodes.iter().map(String::as_str));
    // The fault that took each node down.
    let mut down: BTreeMap<String, NodeFault> = BTreeMap::new();
    let mut steps = Vec::new();
    for (index, at) in during.iter().enumerate() {
        let node = subject(&at.value);
        let (injected, healed) = match (&at.value.change, down.get(&node).copied()) {
            _ if !nodes.contains(&node) => continue,
            (BrokerChange::ShuttingDown, None) => (Some(Stop), None),
            (BrokerChange::Fenced { .. }, None) if survives(&node, &during[index..]) => {
                (Some(Pause), None)
            }
            (BrokerChange::Fenced { .. }, None) => (Some(Kill), None),
            (BrokerChange::Unfenced { .. }, Some(Pause)) => (None, Some(Pause)),
            (BrokerChange::Started, Some(_)) => (None, Some(Kill)),
            (BrokerChange::Started, None) => (Some(Kill), Some(Kill)),
            _ => continue,
        };
        let selector = aliases.of(&node)?;
        let step = |fault: NodeFault| fault.on(vec![selector.clone()]);
        let gap = Duration::from_millis(at.time_ns.saturating_sub(previous_ns) / 1_000_000);
        let actions = [
            Some(Action::Wait(gap.min(MAX_GAP))),
            injected.map(step).map(Action::FaultStep),
            healed.and_then(|fault| step(fault).heal()).map(Action::HealStep),
        ];
        steps.extend(actions.into_iter().flatten().map(Into::into));
        previous_ns = at.time_ns;
        match (injected, healed) {
            (Some(fault), None) => down.insert(node, fault),
            _ => down.remove(&node),
        };
    }
    (!steps.is_empty()).then(|| aliases.under_load(partition, steps))
}

/// Returns true if a fenced broker is unfenced without a restart.
fn survives(node: &str, later: &[At<BrokerEvent>]) -> bool {
    let changes = later.iter().filter(|at| subject(&at.value) == node).map(|at| &at.value.change);
    let mut until_restart = changes.take_while(|change| **change != BrokerChange::Started);
    until_restart.any(|change| matches!(change, BrokerChange::Unfenced { .. }))
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::{history, logged, send};
    use super::*;

    #[test]
    fn fenced_broker_is_killed_if_it_restarted_and_paused_otherwise() {
        let events = [
            logged(0, "n102", r#""kind":"started""#),
            logged(1, "n102", r#""kind":"leader","epoch":0,"log_end":0,"isr":[101,102]"#),
            send(1_000, "t-0"),
            logged(2_000, "n9", r#""kind":"fenced","broker":101"#),
            logged(3_000, "n9", r#""kind":"fenced","broker":102"#),
            logged(3_500, "n7", r#""kind":"shutting-down""#),
            logged(4_000, "n9", r#""kind":"unfenced","broker":101"#),
            logged(900_000, "n102", r#""kind":"started""#),
            logged(901_000, "n9", r#""kind":"unfenced","broker":102"#),
        ];
        let partition = &Key::new("t", 0);
        let diagnosis = &Diagnosis::default();
        assert_eq!(outage_steps(&history(events[..3].to_vec()), partition, diagnosis), None);
        assert_eq!(
            outage_steps(&history(events), partition, diagnosis)
                .unwrap()
                .to_string()
                .replace('\n', "; "),
            "load on; let A = leader of t-0; let B = followers of t-0; sleep 1s; pause B; \
             sleep 1s; kill A; sleep 1s; resume B; sleep 10s; start A; sleep 2s"
        );
    }
}
