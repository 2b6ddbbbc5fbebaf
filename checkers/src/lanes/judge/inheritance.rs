//! Finds the failures that the cleanup configs of a deleted topic would explain.
//!
//! A view shows an inherited config only at the end of a phase. By then the lane has already missed
//! its records, and may have replaced the config or deleted the topic. A failed lane is therefore
//! checked again as if each topic had inherited those configs. A failure that disappears gets its
//! own context if a view of that topic shows an inherited config. If no view could, a broker must
//! have restarted or stalled since the topic's creation, because only then does it apply both
//! topics' metadata at once. It remains a failure in either case.

use history::At;
use history::lane::{AdminRequest, LaneEvent, LaneValue, Request};

use super::judgment::{Judgment, Occurrence};
use super::lane::replay;
use crate::lanes::rules::conditions::Conditions;
use crate::lanes::rules::rule::Rule;
use crate::lanes::topic::cleanup_configs::CLEANUP_CONFIGS;

pub(crate) fn judge<'a>(
    name: &'a str,
    events: &'a [&'a At<LaneValue>],
    conditions: Conditions<'a>,
) -> Judgment<'a> {
    let mut judgment = replay(name, events, conditions, &[]);
    if judgment.occurrences.is_empty() {
        return judgment;
    }
    let remaining = replay(name, events, conditions, CLEANUP_CONFIGS).occurrences;
    let disappears = |it: &&mut Occurrence| remaining.iter().all(|other| other.key != it.key);
    for occurrence in judgment.occurrences.iter_mut().filter(disappears) {
        let is_seen = remaining.iter().any(|it| {
            it.key.rule == Rule::InheritedConfig && it.created_ns == occurrence.created_ns
        });
        let (from_ns, to_ns) = (occurrence.created_ns, occurrence.evidence.time_ns);
        let may_be_unseen = has_unseen_configs(events, occurrence.index)
            && (conditions.has_restart(from_ns, to_ns) || conditions.has_stall(from_ns, to_ns));
        if is_seen || may_be_unseen {
            occurrence.evidence.fits_former_configs = true;
            occurrence.failure.signature.context = Some("former-config".to_owned());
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
