//! Checks the conditions that clients waited for after recovery. A timeout is a finding only if CPU
//! starvation does not explain it and the last observed state violates liveness. Any other timeout
//! is inconclusive.

use history::observation::{Check, ErrorKind, Observed, Pending, Unmet};
use history::{Expiry, History};

use super::series::{Series, Violation};
use crate::checks::findings::Findings;
use crate::model::permissions::{Act, Permissions, Subject};
use crate::verdict::anomaly::AnomalyKind;

/// The time that retention may need in addition to the delay from a clock fault. That delay is at
/// most twice the skew: once for a timestamp, and once for a timer on the same clock.
const RETENTION_MARGIN_MS: u64 = 20_000;

/// The number of consecutive rejections required for a finding. A single rejection may come from a
/// former leader with stale metadata.
pub(crate) const MIN_REJECTIONS: u32 = 3;

pub(super) fn check(
    series: &Series<'_>,
    history: &History,
    permissions: &Permissions<'_>,
    findings: &mut Findings,
) {
    for event in &series.events {
        match event.value {
            Observed::Skipped(reason) => series.skip(reason, findings),
            Observed::ReadFailed(error) => series.skip(&error.message, findings),
            Observed::Waited { unmet: None, .. } => series.pass(findings),
            Observed::Waited { waited_ms, unmet: Some(Unmet { expiry, pending }) } => {
                let text = format!("after {waited_ms} ms, {pending}");
                let subject = Subject::Partition(series.subject);
                let permitted = |act| permissions.at(act, subject, event.time_ns);
                if matches!(pending, Pending::Retention { .. })
                    && let Some((skew, skew_ms)) = permissions.skew(subject).at(event.time_ns)
                    && *waited_ms < skew_ms.saturating_mul(2).saturating_add(RETENTION_MARGIN_MS)
                {
                    findings.waive(skew, AnomalyKind::WrongDeletion);
                    series.skip("a clock fault changed the apparent age of records", findings);
                } else if series.check == Check::PendingBatches
                    && let Some(deletion) = permitted(Act::DeleteTopic)
                {
                    findings.waive(deletion, AnomalyKind::SequenceRefused);
                    series.skip("the topic was deleted", findings);
                } else if let Some(anomaly) = anomaly(series.check, pending) {
                    if *expiry == Expiry::Elapsed {
                        let violation = Violation { anomaly, index: event.index, text };
                        series.fail_if_recovered(violation, history, findings);
                    } else {
                        let cause = "the run was starved of CPU or still making progress";
                        series.inconclusive(&format!("{text}, but {cause}"), findings);
                    }
                } else {
                    series.inconclusive(&text, findings);
                }
            }
            _ => {}
        }
    }
}

fn anomaly(check: Check, pending: &Pending) -> Option<AnomalyKind> {
    match (check, pending) {
        (_, Pending::Reassignment(state)) => {
            Some(reassignment_anomaly(&state.adding, &state.removing))
        }
        (_, Pending::Unassigned(_)) => Some(AnomalyKind::StuckGroup),
        (_, Pending::Retention { .. }) => Some(AnomalyKind::WrongDeletion),
        (_, Pending::Sequence(batch)) if batch.tries >= MIN_REJECTIONS => {
            Some(AnomalyKind::SequenceRefused)
        }
        (Check::Available, Pending::Error(_)) => Some(AnomalyKind::Unavailable),
        (Check::DeleteRecords, Pending::Error(error)) if error.kind == ErrorKind::Rejected => {
            Some(AnomalyKind::Unavailable)
        }
        _ => None,
    }
}

/// Returns the anomaly for a reassignment that does not complete.
pub(crate) fn reassignment_anomaly(adding: &[i32], removing: &[i32]) -> AnomalyKind {
    let contradictory = adding.iter().any(|broker| removing.contains(broker));
    if contradictory {
        AnomalyKind::ContradictoryReassignment
    } else {
        AnomalyKind::StuckReassignment
    }
}
