//! Keeps a diagnosis from blaming the cluster for what a client driver may have misreported.

use crate::is_gray_box;

use super::case::{Acks, Case};
use super::finding::{Basis, Conclusion, Diagnosis};

/// Attributes a loss to the client if nothing shows that a broker ever had the records.
pub(super) fn early_ack(case: &Case) -> Option<Conclusion> {
    let Case { history, loss, failover, .. } = case;
    if history.client.is_empty() || loss.was_read {
        return None;
    }
    let evidence = if loss.offsets.is_none() {
        "without an offset"
    } else if case.acks() == Acks::All && failover.epoch.is_none() && case.faults.is_empty() {
        "in a run without faults"
    } else {
        return None;
    };
    let text = format!(
        "The client acknowledged these records {evidence}, and no consumer received them. It \
         appears to report success without a successful Produce response."
    );
    Some(Conclusion::new("client.early-ack", Basis::Inferred, text))
}

/// Adds a caveat to a diagnosis that relies on the results that `client` reported.
pub(super) fn qualify(diagnosis: &mut Diagnosis, client: &str) {
    let uses_client =
        !is_gray_box(&diagnosis.anomaly) || diagnosis.anomaly == "ack-under-replicated";
    if uses_client && !diagnosis.cause.starts_with("client.") {
        diagnosis.summary = format!(
            "{} The cause may also be in the client, {client}; `highwater replay --client \
             librdkafka` tests the cluster without it.",
            diagnosis.summary
        );
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::diagnose;
    use super::super::fixture::Fixture;

    #[test]
    fn loss_is_attributed_to_the_client_only_if_nothing_else_explains_it() {
        let diagnosis = |has_driver: bool, has_fault: bool| {
            let mut fixture = Fixture::default();
            fixture.observe("run-config", json!({ "acks": "all" }));
            if has_driver {
                fixture.observe("client", json!({ "phase": "started", "name": "acme 1" }));
            }
            fixture.send(0, 0).send(1, 1);
            if has_fault {
                fixture.fault("kill", "n1").heal();
            }
            let history = fixture.send(1, 2).read(&[0, 2]).history();
            diagnose(&history, &crate::judge(&history)).remove(0)
        };
        assert_eq!(diagnosis(true, false).cause, "client.early-ack");
        assert!(diagnosis(true, true).summary.contains("may also be in the client, acme 1"));
        assert!(!diagnosis(false, false).summary.contains("client"));
    }
}
