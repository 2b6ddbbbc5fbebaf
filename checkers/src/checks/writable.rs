//! Reports `unavailable` if a partition accepts no write after all faults were healed.

use history::{At, Expiry, History};

use super::after_recovery::UNAVAILABLE;
use super::checker::{Checker, overall};
use crate::class::Class;
use crate::faults::not_healed_by;
use crate::findings::Findings;
use crate::order::Orders;
use crate::verdict::Example;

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

pub(super) const CHECKER: Checker = overall("writable", &[UNAVAILABLE], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    for At { index, value, .. } in &history.closing {
        if value.errors.is_empty() {
            findings.passed(CHECK, Class::Liveness);
        }
        let excuse = match (not_healed_by(history, *index), value.expiry) {
            (Some(fault), _) => Some(format!("the {} fault was not healed", fault.name)),
            (None, Some(Expiry::Elapsed)) => None,
            (None, Some(_)) => Some("the wait reached its hard limit".to_owned()),
            (None, None) => Some("the client stopped before its deadline".to_owned()),
        };
        for (partition, error) in &value.errors {
            let observed = format!(
                "{partition}: no closing write was acknowledged within {} ms (index {index}): {error}",
                value.waited_ms
            );
            let code = error.split(':').next().unwrap_or_default();
            let by_config = RECORD_ERRORS.contains(&code).then_some("check the topic's config");
            if let Some(excuse) = by_config.or(excuse.as_deref()) {
                findings.inconclusive(CHECK, Class::Liveness, format!("{observed}; {excuse}"));
            } else {
                findings.failed(CHECK, Class::Liveness, UNAVAILABLE, || Example {
                    ops: vec![*index],
                    ..Example::new(partition, format!("{observed}."))
                });
            }
        }
    }
}
