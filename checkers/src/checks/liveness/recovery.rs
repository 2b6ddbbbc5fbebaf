//! Reports `leaderless`, `stuck-replica`, `stuck-hw`, `node-crash` and unmet scenario expectations.
//!
//! These are decided from `wait` events (`waits.rs`). A history without any is held to its
//! `recovery` events, which list the affected partitions by anomaly; this file decides those.

use history::{At, History, RecoveryValue};

use super::waits;
use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;
use crate::verdict::{Example, Validity};

type Summary = At<RecoveryValue>;

pub(crate) const CHECKER: Checker = gray_box(
    "recovery",
    &[
        AnomalyKind::Leaderless,
        AnomalyKind::StuckReplica,
        AnomalyKind::StuckHw,
        AnomalyKind::NodeCrash,
        AnomalyKind::WrongLeader,
        AnomalyKind::WronglyAccepted,
        AnomalyKind::WrongLookup,
        AnomalyKind::WrongAnswer,
        AnomalyKind::IsrInvalid,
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
    for summary in history.recovery.iter().filter(|summary| summary.value.expected) {
        // An active fault excuses a failure to recover fully, but not a failure to meet a step's
        // specific condition.
        let fault =
            history.faults().active_at(summary.index).filter(|_| summary.value.step.is_none());
        match fault.filter(|_| problems(summary).next().is_some()) {
            None => report(summary, "in a scenario step", findings),
            Some(fault) => findings.unknown(
                Class::Liveness,
                inconclusive(summary).then(format!("the {} fault was not healed", fault.name)),
            ),
        }
    }
    // Check the earlier waits too: a missed deadline counts even if the cluster recovered later.
    for summary in history.recovery.iter().rev().skip(1).rev() {
        if !summary.value.expected && exemption(history, summary).is_none() {
            report(summary, "without any fault", findings);
        }
    }
    let Some(summary) = history.recovery.last().filter(|summary| !summary.value.expected) else {
        return;
    };
    let index = summary.index;
    match exemption(history, summary) {
        None => report(summary, "without any fault", findings),
        Some(exemption) if problems(summary).next().is_some() => {
            findings.unknown(Class::Liveness, inconclusive(summary).then(exemption));
        }
        Some(_) => {}
    }
    let RecoveryValue { silent, behind, ended, .. } = &summary.value;
    for node in silent.iter().filter(|node| !ended.contains_key(*node)) {
        let reason =
            Sentence::new(format!("{node} did not respond by the recovery deadline")).at(index);
        findings.unknown(Class::Safety, reason);
    }
    // Make the result unknown if a broker has stale metadata: it has not recovered, but no anomaly
    // covers this case.
    for node in behind {
        let reason =
            Sentence::new(format!("{node} had stale metadata at the recovery deadline")).at(index);
        findings.unknown(Class::Safety, reason);
    }
}

/// Starts the reason why `summary` proves nothing.
fn inconclusive(summary: &Summary) -> Sentence {
    Sentence::new("the recovery check").at(summary.index).then(" is inconclusive: ")
}

/// Returns the reason why the cluster was not yet required to have recovered, if any.
fn exemption(history: &History, summary: &Summary) -> Option<Sentence> {
    if let Some(fault) = history.faults().active_at(summary.index) {
        let start = Sentence::new(format!("the {} fault injected at ", fault.name));
        return Some(start.cite(fault.injected().index).then(" was not healed"));
    }
    let (waited_ms, deadline_ms) = (summary.value.waited_ms?, summary.value.deadline_ms?);
    (waited_ms < deadline_ms)
        .then(|| format!("the wait ended after {waited_ms} of {deadline_ms} ms").into())
}

/// Reports that event `index` violates a guarantee of a recovered cluster. If the cluster had not
/// recovered by then, the result is unknown instead.
pub(crate) fn fail_if_recovered(
    history: &History,
    index: u64,
    (anomaly, key, what): (AnomalyKind, &str, &str),
    findings: &mut Findings,
) {
    if let Some(exemption) = unhealthy_reason(history, index) {
        findings.unknown(
            Class::Safety,
            Sentence::new(format!("{key}: {what}"))
                .at(index)
                .then(format!("; inconclusive because {exemption}")),
        );
        return;
    }
    // These findings depend on a timeout, so none is a safety finding.
    findings.add_as(anomaly.class().max(Class::Liveness), anomaly, Validity::False, || {
        let mut example = Example::new(key, format!("{key}: {what} (index {index})."));
        example.ops.push(index);
        example
    });
}

/// Returns the reason why the cluster cannot be assumed healthy at event `index`, if any.
pub(crate) fn unhealthy_reason(history: &History, index: u64) -> Option<String> {
    if let Some(fault) = history.faults().active_at(index) {
        return Some(format!("the {} fault was not healed", fault.name));
    }
    let summary = history
        .recovery
        .iter()
        .rfind(|summary| summary.index < index && !summary.value.expected)?;
    (!has_recovered(summary)).then(|| "the cluster had not recovered".to_owned())
}

/// Returns true if the event lists no problems and every broker responded with current metadata.
fn has_recovered(summary: &Summary) -> bool {
    problems(summary).next().is_none()
        && summary.value.silent.is_empty()
        && summary.value.behind.is_empty()
}

/// Returns the event's problems as (anomaly, partition or node, description).
fn problems(summary: &Summary) -> impl Iterator<Item = (AnomalyKind, &str, String)> {
    let RecoveryValue { leaderless, wrong_leader, stuck_hw, stuck_replica, isr_invalid, .. } =
        &summary.value;
    let accepted = summary.value.wrongly_accepted.iter();
    let accepted = accepted
        .map(|key| (AnomalyKind::WronglyAccepted, key, "accepted an invalid request".to_owned()));
    let wrong_lookup = summary.value.wrong_lookup.iter();
    let wrong_lookup = wrong_lookup.map(|key| {
        (AnomalyKind::WrongLookup, key, "returned the wrong offset for a timestamp".to_owned())
    });
    let without =
        leaderless.iter().map(|key| (AnomalyKind::Leaderless, key, "had no leader".to_owned()));
    let wrong = wrong_leader.iter();
    let wrong =
        wrong.map(|key| (AnomalyKind::WrongLeader, key, "had an unexpected leader".to_owned()));
    let stuck = stuck_hw.iter().map(|key| {
        (AnomalyKind::StuckHw, key, "did not acknowledge a write with acks=all".to_owned())
    });
    let members = [
        (AnomalyKind::StuckReplica, stuck_replica, "had live replicas outside its ISR"),
        (AnomalyKind::IsrInvalid, isr_invalid, "had unexpected replicas in its ISR"),
    ];
    let members = members.into_iter().flat_map(|(anomaly, keys, what)| {
        let named = keys.iter().filter(|(_, nodes)| !nodes.is_empty());
        named.map(move |(key, nodes)| (anomaly, key, format!("{what}: {}", nodes.join(", "))))
    });
    let ended =
        summary.value.ended.iter().map(|(node, how)| (AnomalyKind::NodeCrash, node, how.clone()));
    without
        .chain(ended)
        .chain(wrong)
        .chain(accepted)
        .chain(wrong_lookup)
        .chain(stuck)
        .chain(members)
        .map(|(anomaly, key, text)| (anomaly, &**key, text))
}

fn report(summary: &Summary, when: &str, findings: &mut Findings) {
    let RecoveryValue { waited_ms, step, found, .. } = &summary.value;
    let waited = waited_ms.map_or_else(String::new, |ms| format!(" after {ms} ms"));
    let failed_step = step.as_ref().map(|step| {
        let found = found.as_deref().unwrap_or("the condition was false");
        format!("`{step}` did not hold{waited}: {found}")
    });
    for (anomaly, key, what) in problems(summary) {
        let class = waits::class_of_timeout(anomaly, Class::Liveness);
        findings.add_as(class, anomaly, Validity::False, || {
            let otherwise = || format!("{what}{waited} {when}");
            let what = failed_step.clone().unwrap_or_else(otherwise);
            let text = format!("{key}: {what} (index {}).", summary.index);
            let mut example = Example::new(key, text);
            example.ops.push(summary.index);
            example
        });
    }
}
