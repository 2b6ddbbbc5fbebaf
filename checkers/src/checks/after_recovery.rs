//! Checks the log workload after recovery: `unavailable`, `late-fetch`, `silent-failure`, and
//! `wrong-deletion` for expired records that were not deleted.

use history::{At, ExtraValue, History};

use super::checker::{Checker, overall};
use super::extra_topics::WRONG_DELETION;
use super::recovery::fail_if_recovered;
use crate::faults::clocks_jumped;
use crate::findings::Findings;
use crate::order::Orders;

pub(crate) const LATE_FETCH: &str = "late-fetch";
pub(crate) const SILENT_FAILURE: &str = "silent-failure";
pub(crate) const UNAVAILABLE: &str = "unavailable";

pub(super) const CHECKER: Checker =
    overall("after-recovery", &[WRONG_DELETION, UNAVAILABLE, LATE_FETCH, SILENT_FAILURE], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let clocks_jumped = clocks_jumped(history);
    for At { index, value, .. } in &history.extra {
        let Some((anomaly, what)) = violation(value) else { continue };
        if clocks_jumped && anomaly == WRONG_DELETION {
            continue;
        }
        fail_if_recovered(history, *index, (anomaly, value.partition(), &what), findings);
    }
}

/// Returns the anomaly and its description, if the event reports a failure.
fn violation(value: &ExtraValue) -> Option<(&'static str, String)> {
    Some(match value {
        ExtraValue::Overdue { log_start, before, waited_ms, .. } => (
            WRONG_DELETION,
            format!(
                "{waited_ms} ms after recovery, the log start offset was {log_start}, although \
                 all records before {before} had expired"
            ),
        ),
        ExtraValue::Stuck { reads, why, waited_ms, deadline_ms, .. }
            if waited_ms >= deadline_ms =>
        {
            let api = if *reads { "Fetch" } else { "Produce" };
            (UNAVAILABLE, format!("{api} kept failing for {waited_ms} ms after recovery: {why}"))
        }
        ExtraValue::Undeleted { why, waited_ms, .. } => (
            UNAVAILABLE,
            format!("DeleteRecords kept failing for {waited_ms} ms after recovery: {why}"),
        ),
        ExtraValue::Late { late_ms, .. } => (
            LATE_FETCH,
            format!(
                "a waiting Fetch repeatedly returned {late_ms} ms after the next record was \
                 acknowledged"
            ),
        ),
        ExtraValue::Unheard { by, .. } => (
            SILENT_FAILURE,
            format!(
                "{by} is not the leader, but kept the connection open after a Produce with acks=0"
            ),
        ),
        _ => return None,
    })
}
