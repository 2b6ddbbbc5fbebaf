//! Reports the failures and gaps of lanes, and adds their records to the ledger.

use history::History;

use super::judgment::Recognize;
use crate::checks::checker::{Checker, Scope};
use crate::checks::findings::Findings;
use crate::lanes::rules::rule::Rule;
use crate::lanes::with_judgments;
use crate::model::order::Orders;
use crate::verdict::Validity;
use crate::verdict::class::Class;
use crate::verdict::lane_report::LaneGap;

const MODELLED: &str = "lanes.modelled";

pub(crate) const CHECKER: Checker = Checker {
    name: "lanes",
    anomalies: Rule::ANOMALIES,
    scope: Scope::Lanes,
    is_gray_box: true,
    requires: None,
    input: None,
    listed: &[(MODELLED, Class::Safety, "no lane ran, or none is valid")],
};

pub(crate) fn check(
    orders: &Orders<'_>,
    history: &History,
    recognize: Recognize,
    findings: &mut Findings,
) {
    with_judgments(history, &orders.replicas, &orders.permissions, recognize, |lane| {
        let (result, key) = (lane.result(), format!("lane {}", lane.name));
        for failure in &result.failures {
            let anomaly = failure.signature.rule.anomaly();
            findings.failed(&failure.id(), anomaly.class(), anomaly, || failure.example(lane.name));
        }
        let broken: Vec<_> = result.failures.iter().map(|it| it.signature.rule).collect();
        lane.preset_checks.report(result.valid, &broken, findings);
        if result.valid == Validity::True {
            findings.passed(MODELLED, Class::Safety);
        }
        if let Some(LaneGap { origin, reason, .. }) = &result.gap {
            findings.unknown_due_to(*origin, Class::Safety, format!("{key}: {reason}"));
        }
        for (occurrence, permission) in &lane.waived {
            findings.waive(permission, occurrence.rule.anomaly());
        }
        lane.exemptions.report(lane.name, &mut findings.waivers);
        findings.lanes.push(result.into_report(&lane));
        findings.ledger.append(lane.ledger);
    });
}
