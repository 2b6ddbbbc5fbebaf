//! `isr-thrash`: a leader resends an identical `AlterPartition` request after a non-retriable
//! error, instead of waiting for new metadata (R14). Detected only for errors that the nemesis
//! injected.

use history::fault::MessageRule;
use history::{Effect, History};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

/// `AlterPartition` errors that a leader must not retry (R14).
const NON_RETRIABLE: [&str; 3] =
    ["INVALID_UPDATE_VERSION", "FENCED_LEADER_EPOCH", "INVALID_REQUEST"];

pub(crate) const CHECKER: Checker = gray_box("isr-thrash", &[AnomalyKind::IsrThrash], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for fault in history.faults().with_effects(&[Effect::InterceptedRequests]) {
        let messages = fault.targets.messages.as_deref().unwrap_or_default();
        let error = fault.targets.rule.as_ref().and_then(MessageRule::error);
        if !error.is_some_and(|error| NON_RETRIABLE.contains(&error)) {
            continue;
        }
        for heal in &fault.heals {
            let repeated = heal.evidence.values().find_map(|evidence| evidence.repeated);
            let Some(repeated @ 1..) = repeated else { continue };
            findings.add(AnomalyKind::IsrThrash, Validity::False, || {
                let text = format!(
                    "During `{messages}`, AlterPartition was resent unchanged {repeated} times \
                     after a non-retriable error."
                );
                Example {
                    ops: vec![fault.injected().index, heal.at.index],
                    ..Example::new("", text)
                }
            });
        }
    }
}
