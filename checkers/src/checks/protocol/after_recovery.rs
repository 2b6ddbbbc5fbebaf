//! Checks the log workload after recovery: `unavailable`, `late-fetch`, `silent-failure`, and
//! `wrong-deletion` for expired records that were not deleted.

use history::{At, ExtraValue, History};

use crate::checks::checker::{Checker, overall};
use crate::checks::liveness::recovery::fail_if_recovered;
use crate::model::order::Orders;
use crate::permissions::{Act, Subject};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;

pub(crate) const CHECKER: Checker = overall(
    "after-recovery",
    &[
        AnomalyKind::WrongDeletion,
        AnomalyKind::Unavailable,
        AnomalyKind::LateFetch,
        AnomalyKind::SilentFailure,
    ],
    check,
);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, time_ns, value } in &history.extra {
        let Some((anomaly, what)) = violation(value) else { continue };
        let subject = Subject::Partition(value.partition());
        if anomaly == AnomalyKind::WrongDeletion
            && let Some(skew) = orders.permissions.at(Act::SkewTimers, subject, *time_ns)
        {
            findings.waive(skew, anomaly);
            continue;
        }
        fail_if_recovered(history, *index, (anomaly, value.partition(), &what), findings);
    }
}

/// Returns the anomaly and its description, if the event reports a failure.
fn violation(value: &ExtraValue) -> Option<(AnomalyKind, String)> {
    Some(match value {
        ExtraValue::Overdue { log_start, before, waited_ms, .. } => (
            AnomalyKind::WrongDeletion,
            format!(
                "{waited_ms} ms after recovery, the log start offset was {log_start}, although \
                 all records before {before} had expired"
            ),
        ),
        ExtraValue::Stuck { reads, why, waited_ms, deadline_ms, .. }
            if waited_ms >= deadline_ms =>
        {
            let api = if *reads { "Fetch" } else { "Produce" };
            (
                AnomalyKind::Unavailable,
                format!("{api} kept failing for {waited_ms} ms after recovery: {why}"),
            )
        }
        ExtraValue::Undeleted { why, waited_ms, .. } => (
            AnomalyKind::Unavailable,
            format!("DeleteRecords kept failing for {waited_ms} ms after recovery: {why}"),
        ),
        ExtraValue::Late { late_ms, .. } => (
            AnomalyKind::LateFetch,
            format!(
                "a waiting Fetch repeatedly returned {late_ms} ms after the next record was \
                 acknowledged"
            ),
        ),
        ExtraValue::Unheard { by, .. } => (
            AnomalyKind::SilentFailure,
            format!(
                "{by} is not the leader, but kept the connection open after a Produce with acks=0"
            ),
        ),
        _ => return None,
    })
}
