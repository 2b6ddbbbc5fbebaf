//! Validates the controller's record (`model/decisions/`) against the replication rules.
//!
//! A broken rule loses records only if the right replicas then fail. These checks need no such fault:
//!
//! | module | checks |
//! |---|---|
//! | `transitions` | each state of a partition, given the previous one |
//! | `departures` | what a fenced, stopping or crashed broker remains a member of |
//! | `members` | that each member of the ISR and the ELR holds the committed records |
//! | `adoption` | that replicas use only the roles and ISRs in the record |
//! | `sampled_elr` | the ELRs in probes that the record does not cover |
//!
//! The rules are the ones that Kafka and the in-repo broker share, and use the code of neither.

mod adoption;
mod departures;
mod members;
pub(crate) mod rule;
mod sampled_elr;
#[cfg(test)]
mod tests;
mod transitions;

use history::decision::{DecisionValue, GapReason};
use history::{At, History, METADATA_PARTITION, Unrecorded};

use self::rule::Rule;
use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::decisions::Gap;
use crate::model::order::Orders;
use crate::model::probe_interval::probe_interval_ns;
use crate::verdict::anomaly::AnomalyKind::{IllegalDecision, IsrInvalid};
use crate::verdict::class::Class;
use crate::verdict::gaps::GapOrigin;
use crate::verdict::names::DECISIONS_COMPLETE;

pub(crate) const CHECKER: Checker = gray_box("decisions", &[IllegalDecision, IsrInvalid], check);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let decisions = &orders.decisions;
    if let Some(gap) = decisions.gap {
        report_gap(gap, history, findings);
        sampled_elr::check(orders, history, findings);
    } else {
        findings.passed(DECISIONS_COMPLETE, Class::Safety);
    }
    if decisions.all().next().is_none() {
        return;
    }
    transitions::check(decisions, history.declared_application().is_some(), findings);
    departures::check(orders, history, findings);
    let members = members::Evidence::new(orders, history);
    for log in &orders.replicas {
        if let Some(record) = decisions.of(log.name, log.topic_id) {
            adoption::check(log, record, findings);
            members.check(log, record, findings);
        }
    }
}

/// Reports a record that ends early. Only the plan can excuse that: with a cluster whose log the rig
/// cannot read, without probes, or with a fault that destroys metadata.
fn report_gap(gap: Gap, history: &History, findings: &mut Findings) {
    let is_planned = probe_interval_ns(history).is_some() && !history.omits(Unrecorded::Decisions);
    let origin = match gap {
        Gap::Unread(GapReason::Replaced) => {
            let is_gap = |it: &&At<DecisionValue>| matches!(it.value, DecisionValue::Gap { .. });
            let events: Vec<_> =
                history.decisions.iter().filter(is_gap).map(|it| it.index).collect();
            let text =
                || "a controller had other records than the rig had read as committed".into();
            Rule::Durable.report(findings, METADATA_PARTITION, &events, text);
            None
        }
        Gap::Misplaced(_) => Some(GapOrigin::Unexplained),
        Gap::Unread(GapReason::Inaccessible) | Gap::Damaged => None,
        _ if !is_planned => None,
        Gap::Unread(GapReason::Unavailable) => Some(GapOrigin::Cluster),
        Gap::Unread(GapReason::Deleted) => Some(GapOrigin::Test),
        Gap::Unread(GapReason::Malformed) | Gap::NotRecorded | Gap::Truncated => {
            Some(GapOrigin::Unexplained)
        }
    };
    if let Some(origin) = origin {
        findings.inconclusive_due_to(origin, DECISIONS_COMPLETE, Class::Safety, gap.reason());
    } else if history.system.is_some() || !history.decisions.is_empty() {
        // An import has no samples either.
        findings.skipped(DECISIONS_COMPLETE, Class::Safety, gap.reason());
    }
}
