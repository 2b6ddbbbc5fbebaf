//! Recognizes the failures that the cleanup configs of a deleted topic would explain.
//!
//! A view shows an inherited config only at the end of a phase. By then the lane has already missed
//! its records, and may have replaced the config or deleted the topic. A failed lane is therefore
//! checked again as if each topic had inherited those configs. A failure that disappears gets its
//! own context, unless the views contradict that explanation. It remains a failure in either case.

use history::At;
use history::internal::lane::{AdminRequest, LaneEvent, LaneValue, Request};

use super::conditions::Conditions;
use super::lane::{Judgment, replay};
use super::rule::Rule;

const CLEANUP_CONFIGS: &[&str] =
    &["cleanup.policy", "delete.retention.ms", "retention.bytes", "retention.ms"];

pub(super) fn judge<'a>(
    name: &'a str,
    events: &[&'a At<LaneValue>],
    conditions: Conditions<'_>,
) -> Judgment<'a> {
    let mut judgment = replay(name, events, conditions, &[]);
    if judgment.failures.is_empty() {
        return judgment;
    }
    let remaining = replay(name, events, conditions, CLEANUP_CONFIGS).failures;
    let remains = |rule: Rule| remaining.iter().any(|it| it.signature.rule == rule);
    for failure in judgment.failures.iter_mut().filter(|it| !remains(it.signature.rule)) {
        if remains(Rule::InheritedConfig)
            || failure.indices.last().is_some_and(|index| has_unseen_configs(events, *index))
        {
            failure.signature.context = Some("former-config".to_owned());
        }
    }
    judgment
}

/// Returns true if the lane changed or deleted its topic between the views around `index`.
fn has_unseen_configs(events: &[&At<LaneValue>], index: u64) -> bool {
    let mut phases = events.split(|it| matches!(it.value.event, LaneEvent::View(_)));
    let phase = phases.find(|phase| phase.iter().any(|it| it.index == index));
    phase.into_iter().flatten().any(|it| {
        let LaneEvent::Write(write) = &it.value.event else { return false };
        match &write.request {
            Request::Admin(AdminRequest::Configure { name, .. }) => {
                CLEANUP_CONFIGS.contains(&name.as_str())
            }
            Request::Admin(AdminRequest::Delete { .. } | AdminRequest::ReplaceConfigs(_)) => true,
            _ => false,
        }
    })
}
