//! Reports the failures of lanes, and adds their records to the ledger.
//!
//! The possible consequences of a failure have its signature as their check ID, so that a known issue
//! covers them. They are still reported, so that `--allow` of one anomaly does not hide another.

use history::History;

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::lanes::{Rule, judgments};
use crate::model::order::Orders;
use crate::verdict::Example;
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;

pub(crate) const CHECKER: Checker = gray_box("lanes", Rule::ANOMALIES, check);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    for lane in judgments(history, &orders.permissions) {
        if let Some(main) = lane.main_failure() {
            for failure in &lane.failures {
                let anomaly = failure.signature.rule.anomaly();
                let cause = if failure.signature.rule.is_isolated() { failure } else { main };
                findings.failed(&cause.signature.to_string(), anomaly.class(), anomaly, || {
                    Example {
                        ops: failure.indices.clone(),
                        ..Example::new(&format!("lane {}", lane.name), failure.text.clone())
                    }
                });
            }
        } else if lane.gap.is_none() {
            findings.passed("lanes.modelled", Class::Safety);
        }
        if let Some(gap) =
            lane.gap.filter(|_| lane.failures.is_empty() || lane.ledger.unverified > 0)
        {
            findings.unknown_due_to(
                GapOrigin::Test,
                Class::Safety,
                format!("lane {}: {gap}", lane.name),
            );
        }
        for (rule, permission) in &lane.waived {
            findings.waive(permission, rule.anomaly());
        }
        findings.ledger.append(lane.ledger);
        findings.visibility.append(lane.visibility);
    }
}
