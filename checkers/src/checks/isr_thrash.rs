//! `isr-thrash`: a leader resends an identical `AlterPartition` request after a non-retriable
//! error, instead of waiting for new metadata (R14). Detected only for errors that the nemesis
//! injected.

use std::collections::BTreeMap;

use history::{Effect, History, Note};
use serde_json::Value;

use super::checker::{Checker, gray_box};
use crate::anomaly::AnomalyKind;
use crate::findings::Findings;
use crate::order::Orders;
use crate::verdict::{Example, Validity};

/// `AlterPartition` errors that a leader must not retry (R14).
const NON_RETRIABLE: [&str; 3] =
    ["INVALID_UPDATE_VERSION", "FENCED_LEADER_EPOCH", "INVALID_REQUEST"];

pub(super) const CHECKER: Checker = gray_box("isr-thrash", &[AnomalyKind::IsrThrash], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut injections: BTreeMap<u64, &Note> = BTreeMap::new();
    for done in &history.nemesis {
        let Some(id) = done.value["id"].as_u64() else { continue };
        if injects_non_retriable_error(done) {
            injections.entry(id).or_insert(done);
        }
        let Some(repeated) = repeated(done).filter(|repeated| *repeated > 0) else { continue };
        let Some(asked) = injections.get(&id) else { continue };
        findings.add(AnomalyKind::IsrThrash, Validity::False, || {
            let messages = asked.value["messages"].as_str().unwrap_or_default();
            let mut example = Example::new(
                "",
                format!(
                    "During `{messages}`, AlterPartition was resent unchanged {repeated} times \
                     after a non-retriable error."
                ),
            );
            example.ops = vec![asked.index, done.index];
            example
        });
    }
}

/// Returns the number of retries of rejected requests, if `note` ends an interception.
fn repeated(note: &Note) -> Option<u64> {
    let ended = note.heals_effect(Effect::InterceptedRequests) && note.value["phase"] == "done";
    ended.then(|| note.value["evidence"]["relays"]["repeated"].as_u64())?
}

/// Returns true if `note` starts injecting a non-retriable error.
fn injects_non_retriable_error(note: &Note) -> bool {
    let Value::String(messages) = &note.value["messages"] else { return false };
    let refusal = messages.rsplit_once(" with ").map(|(_, refusal)| refusal);
    note.has_effect(Effect::InterceptedRequests)
        && note.value["phase"] == "done"
        && refusal.is_some_and(|refusal| NON_RETRIABLE.contains(&refusal))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn retry_count_is_read_only_from_event_that_ends_interception() {
        let of = |function: &str, phase: &str| {
            let value = json!({ "phase": phase, "evidence": { "relays": { "repeated": 3 } } });
            repeated(&Note { index: 0, time_ns: 0, function: function.to_owned(), value })
        };
        assert_eq!(of("let-through", "done"), Some(3));
        assert_eq!(of("let-through", "asked"), None);
        assert_eq!(of("reconnect", "done"), None);
    }
}
