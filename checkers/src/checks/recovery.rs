//! `leaderless`, `stuck-replica`, `stuck-hw`, `node-crash`, and the expectations of scenarios.
//!
//! These are decided from `wait` events (`waits.rs`). Older histories have only `recovery` events,
//! which list the affected partitions by anomaly; this file decides those.

use history::{At, History, RecoveryValue};

use super::checker::{Checker, gray_box};
use super::expectation::{
    LEADERLESS, NODE_CRASH, STUCK_HW, STUCK_REPLICA, WRONG_LEADER, WRONGLY_ACCEPTED,
};
use super::extra_topics::WRONG_LOOKUP;
use super::replica_state::ISR_INVALID;
use super::waits;
use crate::class::Class;
use crate::faults::not_healed_by;
use crate::findings::Findings;
use crate::order::Orders;
use crate::verdict::{Example, Validity};

type Look = At<RecoveryValue>;

pub(super) const CHECKER: Checker = gray_box(
    "recovery",
    &[
        LEADERLESS,
        STUCK_REPLICA,
        STUCK_HW,
        NODE_CRASH,
        WRONG_LEADER,
        WRONGLY_ACCEPTED,
        WRONG_LOOKUP,
        ISR_INVALID,
    ],
    check,
);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for wait in &history.waits {
        waits::check(history, wait, findings);
    }
    if history.waits.is_empty() {
        check_summaries(history, findings);
    }
}

fn check_summaries(history: &History, findings: &mut Findings) {
    // A scenario's expectation must hold at the time of its step.
    for look in history.recovery.iter().filter(|look| look.value.expected) {
        // A single condition may be required during a fault, but full recovery may not.
        let fault = not_healed_by(history, look.index).filter(|_| look.value.step.is_none());
        match fault.filter(|_| missing(look).next().is_some()) {
            None => accuse(look, "in a scenario step", findings),
            Some(fault) => findings.unknown(
                Class::Liveness,
                format!(
                    "the recovery check (index {}) is inconclusive: the {} fault was not healed",
                    look.index, fault.name
                ),
            ),
        }
    }
    // A later recovery does not undo a missed deadline.
    for look in history.recovery.iter().rev().skip(1).rev() {
        if !look.value.expected && excuse(history, look).is_none() {
            accuse(look, "without any fault", findings);
        }
    }
    let Some(look) = history.recovery.last().filter(|look| !look.value.expected) else {
        return;
    };
    let index = look.index;
    match excuse(history, look) {
        None => accuse(look, "without any fault", findings),
        Some(excuse) if missing(look).next().is_some() => findings.unknown(
            Class::Liveness,
            format!("the recovery check (index {index}) is inconclusive: {excuse}"),
        ),
        Some(_) => {}
    }
    let RecoveryValue { silent, behind, ended, .. } = &look.value;
    for node in silent.iter().filter(|node| !ended.contains_key(*node)) {
        let reason = format!("{node} did not respond by the recovery deadline (index {index})");
        findings.unknown(Class::Safety, reason);
    }
    // A broker with stale metadata has not recovered either, but there is no anomaly for that.
    for node in behind {
        let reason = format!("{node} had stale metadata at the recovery deadline (index {index})");
        findings.unknown(Class::Safety, reason);
    }
}

/// Returns the reason why the cluster was not yet required to have recovered, if any.
fn excuse(history: &History, look: &Look) -> Option<String> {
    if let Some(fault) = not_healed_by(history, look.index) {
        let (installed, _) = fault.installed;
        return Some(format!(
            "the {} fault injected at index {installed} was not healed",
            fault.name
        ));
    }
    let (waited_ms, deadline_ms) = (look.value.waited_ms?, look.value.deadline_ms?);
    (waited_ms < deadline_ms)
        .then(|| format!("the wait ended after {waited_ms} of {deadline_ms} ms"))
}

/// Reports that event `index` violates a guarantee of a recovered cluster. If the cluster had not
/// recovered by then, the result is unknown instead.
pub(super) fn owed(
    history: &History,
    index: u64,
    (anomaly, key, what): (&'static str, &str, &str),
    findings: &mut Findings,
) {
    if let Some(excuse) = why_not_owed(history, index) {
        findings.unknown(
            Class::Safety,
            format!("{key}: {what} (index {index}); inconclusive because {excuse}"),
        );
        return;
    }
    // These findings depend on a timeout, so none is a safety finding.
    findings.add_as(Class::of(anomaly).max(Class::Liveness), anomaly, Validity::False, || {
        let mut example = Example::new(key, format!("{key}: {what} (index {index})."));
        example.ops.push(index);
        example
    });
}

/// Returns the reason why the cluster cannot be assumed healthy at event `index`, if any.
pub(super) fn why_not_owed(history: &History, index: u64) -> Option<String> {
    if let Some(fault) = not_healed_by(history, index) {
        return Some(format!("the {} fault was not healed", fault.name));
    }
    let look = history.recovery.iter().rfind(|look| look.index < index && !look.value.expected)?;
    (!has_recovered(look)).then(|| "the cluster had not recovered".to_owned())
}

/// Returns true if the event lists no problems and every broker responded with current metadata.
fn has_recovered(look: &Look) -> bool {
    missing(look).next().is_none() && look.value.silent.is_empty() && look.value.behind.is_empty()
}

/// Returns the event's problems as (anomaly, partition or node, description).
fn missing(look: &Look) -> impl Iterator<Item = (&'static str, &str, String)> {
    let RecoveryValue { leaderless, wrong_leader, stuck_hw, stuck_replica, isr_invalid, .. } =
        &look.value;
    let accepted = look.value.wrongly_accepted.iter();
    let accepted =
        accepted.map(|key| (WRONGLY_ACCEPTED, key, "accepted an invalid request".to_owned()));
    let wrong_lookup = look.value.wrong_lookup.iter();
    let wrong_lookup = wrong_lookup
        .map(|key| (WRONG_LOOKUP, key, "returned the wrong offset for a timestamp".to_owned()));
    let without = leaderless.iter().map(|key| (LEADERLESS, key, "had no leader".to_owned()));
    let wrong = wrong_leader.iter();
    let wrong = wrong.map(|key| (WRONG_LEADER, key, "had an unexpected leader".to_owned()));
    let unanswered = stuck_hw
        .iter()
        .map(|key| (STUCK_HW, key, "did not acknowledge a write with acks=all".to_owned()));
    let members = [
        (STUCK_REPLICA, stuck_replica, "had live replicas outside its ISR"),
        (ISR_INVALID, isr_invalid, "had unexpected replicas in its ISR"),
    ];
    let members = members.into_iter().flat_map(|(anomaly, keys, what)| {
        let named = keys.iter().filter(|(_, nodes)| !nodes.is_empty());
        named.map(move |(key, nodes)| (anomaly, key, format!("{what}: {}", nodes.join(", "))))
    });
    let ended = look.value.ended.iter().map(|(node, how)| (NODE_CRASH, node, how.clone()));
    without
        .chain(ended)
        .chain(wrong)
        .chain(accepted)
        .chain(wrong_lookup)
        .chain(unanswered)
        .chain(members)
        .map(|(anomaly, key, text)| (anomaly, &**key, text))
}

fn accuse(look: &Look, when: &str, findings: &mut Findings) {
    let RecoveryValue { waited_ms, step, found, .. } = &look.value;
    let waited = waited_ms.map_or_else(String::new, |ms| format!(" after {ms} ms"));
    let failed_step = step.as_ref().map(|step| {
        let found = found.as_deref().unwrap_or("the condition was false");
        format!("`{step}` did not hold{waited}: {found}")
    });
    for (anomaly, key, what) in missing(look) {
        let class = waits::class_of_timeout(anomaly, Class::Liveness);
        findings.add_as(class, anomaly, Validity::False, || {
            let otherwise = || format!("{what}{waited} {when}");
            let what = failed_step.clone().unwrap_or_else(otherwise);
            let text = format!("{key}: {what} (index {}).", look.index);
            let mut example = Example::new(key, text);
            example.ops.push(look.index);
            example
        });
    }
}
