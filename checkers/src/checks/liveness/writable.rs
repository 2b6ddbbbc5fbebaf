//! Reports `unavailable` if a partition accepts no write after all faults were healed.

use history::{At, Expiry, History};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::sentence::Sentence;

const CHECK: &str = "recovery.accepts-writes";

/// Errors that reject the record itself. A healthy broker may return them because of a topic
/// config, so they do not prove unavailability.
const RECORD_ERRORS: [&str; 5] = [
    "invalid-message-size",
    "invalid-record",
    "invalid-timestamp",
    "message-batch-too-large",
    "message-size-too-large",
];

/// Errors of a producer that has failed as a whole. All partitions share one, and a rejected record
/// can be fatal to it.
const PRODUCER_ERRORS: [&str; 3] = ["fatal", "purge-inflight", "purge-queue"];

pub(crate) const CHECKER: Checker = overall("writable", &[AnomalyKind::Unavailable], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in &history.closing {
        if value.errors.is_empty() {
            findings.passed(CHECK, Class::Liveness);
        }
        let excuse = match (history.faults().active_at(*index), value.expiry) {
            (Some(fault), _) => Some(format!("the {} fault was not healed", fault.name)),
            (None, Some(Expiry::Elapsed)) => None,
            (None, Some(_)) => Some("the wait reached its hard limit".to_owned()),
            (None, None) => Some("the client stopped before its deadline".to_owned()),
        };
        let rejects_records = value.errors.values().any(|error| is_one_of(error, &RECORD_ERRORS));
        for (partition, error) in &value.errors {
            let observed = format!(
                "{partition}: no closing write was acknowledged within {} ms",
                value.waited_ms
            );
            let observed = Sentence::new(observed).at(*index).then(format!(": {error}"));
            let by_config = is_one_of(error, &RECORD_ERRORS)
                || (rejects_records && is_one_of(error, &PRODUCER_ERRORS));
            let origin = if by_config { GapOrigin::Test } else { GapOrigin::Unexplained };
            let by_config = by_config.then_some("check the topic's config");
            if let Some(excuse) = by_config.or(excuse.as_deref()) {
                findings.inconclusive_due_to(
                    origin,
                    CHECK,
                    Class::Liveness,
                    observed.then(format!("; {excuse}")),
                );
            } else {
                findings.failed(CHECK, Class::Liveness, AnomalyKind::Unavailable, || Example {
                    ops: vec![*index],
                    ..Example::new(partition, format!("{observed}."))
                });
            }
        }
    }
}

fn is_one_of(error: &str, codes: &[&str]) -> bool {
    codes.contains(&error.split(':').next().unwrap_or_default())
}
