//! Decides the conformance checks from the attempts that clients recorded.
//!
//! `wrong-answer` requires a definite response that differs from the expected one. Timeouts and
//! retriable errors are inconclusive, or `unavailable` if they persist on a stable cluster that
//! has enough CPU.
//!
//! - A check passes if the last attempt got the expected response. A mismatch in an earlier attempt
//!   is reported as intermittent.
//! - It fails as `wrong-answer` if three undisturbed attempts got a different value, a different
//!   non-retriable error code or a malformed response.
//! - It fails as `unavailable` if the retry time ran out, and the last three attempts were
//!   undisturbed and stopped at this check with a timeout, a connection failure or a retriable
//!   error.
//! - Any other unexpected outcome of the last attempt is inconclusive.
//! - `interrupted-session`, `restart` and `failover` cannot be repeated, so one undisturbed attempt
//!   decides them. They may change the offsets of a group that has an `apply-commit` permission.
//!
//! An attempt is disturbed, and no evidence against the cluster, if a leader epoch of the canary
//! topic changed (`broker-fenced`) or that topic was unavailable (`unverified`); if a response took
//! 1 s or more, a member's session may have expired, or an ISR changed between two compared
//! requests (`stall`); or if a step of a session may or may not have been applied
//! (`indeterminate-request`).

use std::collections::BTreeMap;

use history::conformance::{AttemptValue, CONFIRMING_ATTEMPTS, Observation, Outcome};
use history::observation::Check;
use history::{At, Expiry, History};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::checks::liveness::recovery::unhealthy_reason;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Permissions, Subject};
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::check_report::CheckStatus;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

pub(crate) const CHECKER: Checker = overall(
    "conformance",
    &[
        AnomalyKind::WrongAnswer,
        AnomalyKind::Unavailable,
        AnomalyKind::LateFetch,
        AnomalyKind::SilentFailure,
        AnomalyKind::StuckGroup,
        AnomalyKind::WrongTopic,
    ],
    check,
);

/// The checks that are older than their suites, and keep their IDs and anomalies.
const NAMED: [(Check, AnomalyKind); 8] = [
    (Check::AcksZeroDisconnects, AnomalyKind::SilentFailure),
    (Check::DeleteRecords, AnomalyKind::Unavailable),
    (Check::FetchWakesUp, AnomalyKind::LateFetch),
    (Check::FutureTimestamp, AnomalyKind::WrongTopic),
    (Check::LastMember, AnomalyKind::StuckGroup),
    (Check::PastTimestamp, AnomalyKind::WrongTopic),
    (Check::RecordSize, AnomalyKind::WrongTopic),
    (Check::WithinLimits, AnomalyKind::WrongTopic),
];

fn own_anomaly(observation: &Observation) -> Option<AnomalyKind> {
    NAMED.iter().find(|it| it.0.id() == observation.check).map(|it| it.1)
}

/// The check that compares a group's offsets before and after a restart or a failover.
const GROUP_OFFSETS: &str = "group-offsets";

type Attempt = At<AttemptValue>;

/// A confirmed failure of one check.
struct Failure {
    anomaly: AnomalyKind,
    /// Event indices of the attempts that show it.
    evidence: Vec<u64>,
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut suites: BTreeMap<_, Vec<&Attempt>> = BTreeMap::new();
    for attempt in &history.conformance {
        suites.entry((&attempt.value.suite, attempt.value.session)).or_default().push(attempt);
    }
    for attempts in suites.values() {
        check_suite(history, &orders.permissions, attempts, findings);
    }
    note_intermittent_mismatches(history, findings);
}

/// Reports the result of each check in the suite's last attempt. Earlier attempts are used only to
/// confirm a failure.
fn check_suite(
    history: &History,
    permissions: &Permissions<'_>,
    attempts: &[&Attempt],
    findings: &mut Findings,
) {
    let Some(last) = attempts.last() else { return };
    let excuse = unhealthy_reason(history, last.index);
    for observation in &last.value.observations {
        let id = check_id(last, observation);
        let class = own_anomaly(observation).map_or(Class::Conformance, AnomalyKind::class);
        if let Outcome::Skipped(reason) = &observation.actual {
            findings.skipped(&id, class, reason.clone());
        } else if observation.actual == observation.expected {
            findings.passed(&id, class);
        } else if observation.check == GROUP_OFFSETS
            && let Some(permission) =
                permissions.at(Act::ApplyCommit, Subject::Group(&observation.subject), last.time_ns)
        {
            findings.waive(permission, AnomalyKind::WrongAnswer);
        } else if let (None, Some(failure)) = (&excuse, confirm(attempts, observation)) {
            findings.failed(&id, failure.anomaly.class(), failure.anomaly, || {
                let broker = &observation.broker;
                let text = format!("{broker}: {id}: {}.", describe(last, observation));
                Example { ops: failure.evidence, ..Example::new(broker, text) }
            });
        } else {
            let cause = excuse.as_ref().map_or_default(|excuse| format!("; {excuse}"));
            findings.inconclusive(&id, class, describe(last, observation).then(cause));
        }
    }
}

/// Returns a failure if enough undisturbed attempts confirm `observation`, an unexpected outcome of
/// the last attempt.
fn confirm(attempts: &[&Attempt], observation: &Observation) -> Option<Failure> {
    let last = &attempts.last()?.value;
    let shows = |attempt: &Attempt, is_evidence: fn(&Outcome) -> bool| {
        let mut unexpected = attempt.value.unexpected();
        attempt.value.disturbance.is_none()
            && unexpected.any(|seen| seen.is_same_check(observation) && is_evidence(&seen.actual))
    };
    let latest_first = attempts.iter().rev();
    let (anomaly, evidence): (_, Vec<_>) = if observation.actual.is_definite() {
        (
            AnomalyKind::WrongAnswer,
            latest_first.filter(|one| shows(one, Outcome::is_definite)).collect(),
        )
    } else if last.expiry == Some(Expiry::Elapsed) {
        (AnomalyKind::Unavailable, latest_first.take_while(|one| shows(one, is_stuck)).collect())
    } else {
        return None;
    };
    let required = if last.one_shot { 1 } else { CONFIRMING_ATTEMPTS };
    let evidence: Vec<u64> = evidence.iter().rev().map(|attempt| attempt.index).collect();
    // A request that keeps failing does not show what its check is about.
    let is_on_topic =
        observation.actual.is_definite() || matches!(observation.actual, Outcome::Pending { .. });
    let anomaly = own_anomaly(observation).filter(|_| is_on_topic).unwrap_or(anomaly);
    (evidence.len() >= required).then_some(Failure { anomaly, evidence })
}

/// Returns true for a lack of progress that CPU starvation does not explain.
const fn is_stuck(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Outcome::Retriable(_)
            | Outcome::Transport(_)
            | Outcome::Timeout(Expiry::Elapsed)
            | Outcome::Pending { expiry: Expiry::Elapsed, .. }
    )
}

/// Attaches the first mismatch to the report of each check that passed on a retry.
fn note_intermittent_mismatches(history: &History, findings: &mut Findings) {
    for attempt in &history.conformance {
        for mismatch in attempt.value.unexpected().filter(|seen| seen.actual.is_definite()) {
            let id = check_id(attempt, mismatch);
            if let Some(report) = findings.checks.get_mut(&id)
                && report.status == CheckStatus::Passed
                && report.reason.is_none()
            {
                let reason = Sentence::new("intermittent: ").then(describe(attempt, mismatch));
                report.reason = Some(reason);
            }
        }
    }
}

fn check_id(attempt: &Attempt, observation: &Observation) -> String {
    match own_anomaly(observation) {
        Some(_) => observation.check.clone(),
        None => format!("conformance.{}.{}", attempt.value.suite, observation.check),
    }
}

fn describe(At { index, value, .. }: &Attempt, observation: &Observation) -> Sentence {
    let Observation { subject, expected, actual, .. } = observation;
    let separator = if subject.is_empty() { "" } else { ": " };
    let disturbance = value.disturbance.map_or_default(|cause| format!("; {cause}"));
    Sentence::new(format!("{subject}{separator}expected {expected}, got {actual}"))
        .then(format!(" (attempt {}, ", value.attempt))
        .cite(*index)
        .then(format!("{disturbance})"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns the report of a check that expects success and sees one outcome per attempt.
    fn report(outcomes: &[Value]) -> (CheckStatus, Option<String>) {
        let attempts = (1..).zip(outcomes).map(|(index, actual)| {
            let seen = json!({"check": "c", "expected": "success", "actual": actual});
            let value = json!({"suite": "s", "attempt": index, "observations": [seen]});
            At { index, time_ns: 0, value: serde_json::from_value(value).unwrap() }
        });
        let mut history = History::default();
        history.conformance.extend(attempts);
        let mut findings = Findings::default();
        check(&Orders::new(&history), &history, &mut findings);
        let report = findings.checks.remove("conformance.s.c").unwrap();
        (report.status, report.reason.map(|it| it.to_string()))
    }

    #[test]
    fn skipped_check_keeps_its_reason() {
        let skipped = report(&[json!({"skipped": "no such API"})]);
        assert_eq!(skipped, (CheckStatus::Skipped, Some("no such API".to_owned())));
    }

    #[test]
    fn check_that_passes_on_retry_reports_mismatches_but_not_timeouts() {
        let reason = "intermittent: expected success, got InvalidRecord (attempt 1, index 1)";
        let after = |first| report(&[first, json!("success")]);
        let passed = CheckStatus::Passed;
        assert_eq!(after(json!({"error": "InvalidRecord"})), (passed, Some(reason.to_owned())));
        assert_eq!(after(json!({"timeout": "elapsed"})), (passed, None));
    }
}
