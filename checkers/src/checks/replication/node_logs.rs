//! Reports the broken invariants that nodes log themselves: `truncation-below-hw`, `dead-thread`,
//! `controller-fault` and `fatal-fault`. Messages that an injected fault explains are allowed.
//!
//! A decrease of the high watermark counts only if the replica truncated to that offset in the same
//! leader epoch, because a follower also adopts the lower high watermark of a new leader. The log
//! must also be the one that it truncated: a follower that discarded it to continue at the leader's
//! start moves its empty log back to the first offset of the batch that contains that start.

use std::collections::BTreeMap;

use history::{At, History, LogMeaning, NodeEvent, NodeLogValue};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Missing, Subject};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;

const CHECK: &str = "logs.scanned";
/// The time by which the rig has read a message, even on a busy host.
pub(super) const MAX_READ_DELAY_NS: u64 = 10_000_000_000;

pub(crate) const CHECKER: Checker = gray_box(
    "node-logs",
    &[
        AnomalyKind::TruncationBelowHw,
        AnomalyKind::ControllerFault,
        AnomalyKind::DeadThread,
        AnomalyKind::FatalFault,
    ],
    check,
)
.listing(&[(CHECK, Class::Safety, "no message of the nodes' logs was read")]);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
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
        let written_ns = logged.time_ns.saturating_sub(MAX_READ_DELAY_NS);
        let exit =
            || orders.permissions.find(Act::Exit, Subject::Node(node), written_ns..=logged.time_ns);
        let (anomaly, permission) = match event {
            NodeEvent::Truncation => {
                truncated.insert((node, partition), *offset);
                continue;
            }
            NodeEvent::Following | NodeEvent::Election | NodeEvent::LogReset => {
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
                let missing = Missing::new(offset.unwrap_or(i64::MAX), written_ns, logged.time_ns);
                let permission = match partition {
                    Some(partition) => {
                        orders.permissions.losses(partition).of_truncated(node, missing)
                    }
                    None => orders.permissions.loss_anywhere(missing),
                };
                (AnomalyKind::TruncationBelowHw, permission)
            }
            NodeEvent::ControllerFault | NodeEvent::RegistrationFault => {
                (AnomalyKind::ControllerFault, exit())
            }
            NodeEvent::ThreadDeath => (AnomalyKind::DeadThread, exit()),
            NodeEvent::FatalFault => (AnomalyKind::FatalFault, exit()),
            NodeEvent::Panic => (AnomalyKind::FatalFault, None),
            _ => continue,
        };
        findings.add_unless(permission, anomaly, || example(logged));
    }
}

fn example(logged: &At<NodeLogValue>) -> Example {
    let NodeLogValue { node, line, partition, offset, message, .. } = &logged.value;
    let text = format!(
        "{node} logged (line {line} of its stdout.log): {}.",
        message.as_deref().unwrap_or_default().trim_end_matches('.')
    );
    let example = Example::new(partition.as_ref().unwrap_or(node), text).offsets(*offset);
    Example { ops: vec![logged.index], ..example }
}
