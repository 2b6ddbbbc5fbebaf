//! Reports the broken invariants that nodes log themselves: `truncation-below-hw`, `dead-thread`
//! and `fatal-fault`. Messages that an injected fault explains are allowed.

use std::collections::BTreeMap;

use history::{At, Effect, History, LogMeaning, NodeEvent, NodeLogValue, Note};

use super::checker::{Checker, gray_box};
use crate::anomaly::AnomalyKind;
use crate::class::Class;
use crate::faults::{attempted, first_destructive};
use crate::findings::Findings;
use crate::order::Orders;
use crate::verdict::{Example, Validity};

const CHECK: &str = "logs.scanned";

/// Faults with which a node's storage fails, so that the node or one of its threads may stop.
const BREAKS_STORAGE: [Effect; 5] = [
    Effect::DiskFull,
    Effect::DiskError,
    Effect::LogDirFailure,
    Effect::ReplicaCorruption,
    Effect::UnsyncedDataLoss,
];

pub(super) const CHECKER: Checker = gray_box(
    "node-logs",
    &[AnomalyKind::TruncationBelowHw, AnomalyKind::DeadThread, AnomalyKind::FatalFault],
    check,
);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut patterns = history.system.iter().flat_map(|system| &system.log_patterns);
    if !history.node_logs.is_empty() {
        findings.passed(CHECK, Class::Safety);
    } else if patterns.any(|pattern| matches!(pattern.meaning, LogMeaning::Event { .. })) {
        findings.skipped(CHECK, Class::Safety, "the nodes logged no known message".to_owned());
    }
    // The offset of each replica's last truncation in its current leader epoch.
    let mut truncated = BTreeMap::new();
    for logged in &history.node_logs {
        let NodeLogValue { node, event, partition, offset, .. } = &logged.value;
        let (anomaly, cause) = match event {
            NodeEvent::Truncation => {
                truncated.insert((node, partition), *offset);
                continue;
            }
            NodeEvent::Following | NodeEvent::Election => {
                truncated.remove(&(node, partition));
                continue;
            }
            // A follower also lowers its high watermark to that of a new leader, which is correct.
            NodeEvent::HighWatermarkDecrease
                if truncated.remove(&(node, partition)) != Some(*offset) =>
            {
                continue;
            }
            NodeEvent::HighWatermarkDecrease | NodeEvent::TruncationBelowHighWatermark => {
                (AnomalyKind::TruncationBelowHw, cause_of_loss(history, logged))
            }
            NodeEvent::ThreadDeath => (AnomalyKind::DeadThread, storage_fault(history, logged)),
            NodeEvent::FatalFault => (AnomalyKind::FatalFault, storage_fault(history, logged)),
            NodeEvent::Panic => (AnomalyKind::FatalFault, None),
            _ => continue,
        };
        let valid = if cause.is_some() { Validity::True } else { Validity::False };
        findings.add(anomaly, valid, || example(logged, cause));
    }
}

fn storage_fault(history: &History, logged: &At<NodeLogValue>) -> Option<String> {
    let is_on_node = |note: &&Note| {
        let nodes = note.value["nodes"].as_array();
        nodes.is_none_or(|nodes| nodes.iter().any(|node| *node == *logged.value.node))
    };
    let earlier = attempted(history).take_while(|note| note.index < logged.index);
    let fault = earlier
        .filter(is_on_node)
        .find(|note| BREAKS_STORAGE.iter().any(|it| note.has_effect(*it)))?;
    Some(format!("the {} fault at index {}", fault.function, fault.index))
}

fn cause_of_loss(history: &History, logged: &At<NodeLogValue>) -> Option<String> {
    if let Some(fault) = first_destructive(history).filter(|fault| fault.index < logged.index) {
        return Some(format!("the {} fault at index {}", fault.function, fault.index));
    }
    may_elect_unclean(history, logged.value.partition.as_deref())
        .then(|| "unclean leader elections".to_owned())
}

/// Returns true if unclean elections were ever enabled for the topic of `partition`. If that
/// topic's config was not recorded, returns true if the run enabled them anywhere.
fn may_elect_unclean(history: &History, partition: Option<&str>) -> bool {
    let promises = || history.promises.iter().map(|event| &event.value);
    let recorded = promises().filter_map(|promises| Some(promises.of(partition?)?.unclean)).max();
    recorded.unwrap_or_else(|| {
        promises().flat_map(|promises| promises.topics.values()).any(|topic| topic.unclean)
            || history.plan.as_ref().is_some_and(|plan| {
                let configs = [&plan["topic_config"], &plan["cluster"]["system_config"]];
                configs.iter().any(|configs| configs["unclean.leader.election.enable"] == "true")
            })
    })
}

fn example(logged: &At<NodeLogValue>, cause: Option<String>) -> Example {
    let NodeLogValue { node, line, partition, offset, message, .. } = &logged.value;
    let expected =
        cause.map(|cause| format!(" This is expected with {cause}.")).unwrap_or_default();
    let text = format!(
        "{node} logged (line {line} of its stdout.log): {}.{expected}",
        message.as_deref().unwrap_or_default().trim_end_matches('.')
    );
    let example = Example::new(partition.as_ref().unwrap_or(node), text).offsets(*offset);
    Example { ops: vec![logged.index], ..example }
}
