//! The rules that determine the cause of a loss.

mod acks_one;
mod clean_shutdowns;
mod delayed_metadata;
mod deletions;
pub(crate) mod disks;
pub(crate) mod early_deletions;
mod emptied_logs;
mod holes;
pub(crate) mod lane_losses;
pub(crate) mod logged_elections;
mod reassignments;
mod remembered_batches;

use history::Effect;

use self::acks_one::unreplicated;
use self::clean_shutdowns::{elected_without_log, interrupted_start};
use self::delayed_metadata::{delayed_expansion, unseen_min_isr};
use self::deletions::log_start_advanced;
use self::disks::{damaged_log, damaged_metadata_log, disk_lost_records, truncated_by_recovery};
use self::emptied_logs::truncated_when_empty;
use self::holes::{kept_by_recovery, kept_without_start};
use self::logged_elections::{elected_from_elr, elected_from_isr, elected_outside_isr};
use self::reassignments::elected_after_removal;
use self::remembered_batches::acknowledged_after_truncation;
use super::anomalies::client::early_ack;
use super::anomalies::replicas::divergence::untruncated_follower;
use super::anomalies::transactions::hidden_records;
use super::replication::elections::{first_broken_rule, unclean_election};
use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::course::Course;
use crate::evidence::failover::Failover;
use crate::finding::facts::{Standing, Statement};
use crate::finding::{Basis, Conclusion};

/// The way in which lost records disappeared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    /// They are in the log, but consumers skip them.
    Skipped,
    /// The log start offset passed them.
    Deleted,
    /// One replica lacks them but has later offsets.
    Hole,
    /// They were replaced before the high watermark passed them.
    Uncommitted,
    /// A leader lacked them although they were committed, or the mechanism is unknown.
    Truncated,
    /// As `Truncated`, by a leader from outside the ISR.
    ElectedOutOfSync,
}

type Rule = fn(&Case) -> Option<Conclusion>;

/// The first rule that applies determines the cause. A known defect or an injected fault says more
/// than the rule of replication that it breaks, and so comes first.
const RULES: &[(Rule, Mechanism)] = &[
    (hidden_records, Mechanism::Skipped),
    (kept_without_start, Mechanism::Deleted),
    (log_start_advanced, Mechanism::Deleted),
    (kept_by_recovery, Mechanism::Hole),
    (truncated_when_empty, Mechanism::Truncated),
    (early_ack, Mechanism::Truncated),
    (unclean_election, Mechanism::ElectedOutOfSync),
    (|it| logged(it, logged_elections::unclean_election), Mechanism::ElectedOutOfSync),
    (kept_by_diverged_member, Mechanism::Truncated),
    (elected_without_log, Mechanism::Truncated),
    (interrupted_start, Mechanism::Truncated),
    (disk_lost_records, Mechanism::Truncated),
    (damaged_log, Mechanism::Truncated),
    (truncated_by_recovery, Mechanism::Truncated),
    (unreplicated, Mechanism::Uncommitted),
    (damaged_metadata_log, Mechanism::ElectedOutOfSync),
    (unseen_min_isr, Mechanism::ElectedOutOfSync),
    (delayed_expansion, Mechanism::ElectedOutOfSync),
    (elected_after_removal, Mechanism::ElectedOutOfSync),
    (spoofed_fetch, Mechanism::Truncated),
    (acknowledged_after_truncation, Mechanism::Truncated),
    (
        |it| first_broken_rule(it).filter(|_| it.failover.was_in_isr() == Some(true)),
        Mechanism::Truncated,
    ),
    (first_broken_rule, Mechanism::ElectedOutOfSync),
    (|it| logged(it, elected_from_elr), Mechanism::ElectedOutOfSync),
    (|it| logged(it, elected_outside_isr), Mechanism::ElectedOutOfSync),
    (|it| logged(it, elected_from_isr), Mechanism::Truncated),
];

/// Applies `rule` only to an election from imported logs.
fn logged(loss_case: &Case, rule: Rule) -> Option<Conclusion> {
    loss_case.dropped().is_none().then(|| rule(loss_case))?
}

pub(crate) fn conclude(loss_case: &Case) -> (Conclusion, Mechanism) {
    let found = RULES.iter().find_map(|(rule, mechanism)| Some((rule(loss_case)?, *mechanism)));
    let (conclusion, mechanism) =
        found.unwrap_or_else(|| (unexplained(loss_case), Mechanism::Truncated));
    let events = loss_case.loss.events.iter().chain(&loss_case.failover.events).copied();
    let conclusion = qualified(conclusion, &loss_case.failover).citing(events);
    // The cause follows the plan, so that a build with another default is not excused by it.
    let differing = loss_case.history.reported_configs.iter().filter(|it| it.value.differs());
    let facts = differing.map(|it| Statement::Config(it.value.clone()).citing([it.index]));
    let facts = facts.chain(loss_case.dropped().and_then(|it| it.timeline.conflict.clone()));
    (facts.fold(conclusion, Conclusion::stating), mechanism)
}

/// What distinguishes neighboring lost records: the epoch that dropped them, and their cause.
pub(crate) fn evidence(loss_case: &Case) -> (Option<i32>, Option<Cause>) {
    // The truncation times in imported logs are too imprecise to distinguish records.
    if loss_case.dropped().is_none() && !loss_case.logs.of(loss_case.loss.partition).is_empty() {
        return (None, None);
    }
    let (Conclusion { cause, basis, .. }, _) = conclude(loss_case);
    let cause = cause.filter(|_| basis != Basis::Unknown && !loss_case.probes.is_empty());
    (loss_case.dropped().map(|it| it.by.epoch), cause.map(Cause::defect))
}

/// Marks an observed cause as inferred if a step of the leader change has no line in the logs.
pub(crate) fn qualified(conclusion: Conclusion, failover: &Failover) -> Conclusion {
    match failover.unlogged {
        Some(step) if conclusion.basis == Basis::Observed => {
            let inferred = Conclusion { basis: Basis::Inferred, ..conclusion };
            inferred.adding(&format!("No line shows {step}."))
        }
        _ => conclusion,
    }
}

/// Matches if no election dropped the records, but the members had different ones at their offsets.
/// Consumers then see whichever the current leader has.
fn kept_by_diverged_member(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, loss, probes, is_compacted, .. } = loss_case;
    let (first, _) = loss.offsets.filter(|_| !is_compacted && loss_case.dropped().is_none())?;
    untruncated_follower(history, probes, first)
}

fn spoofed_fetch(loss_case: &Case) -> Option<Conclusion> {
    let Case { failover, loss, faults, .. } = loss_case;
    let isr = failover.isr.clone().filter(|_| failover.was_in_isr() == Some(true))?;
    let spoof = faults.iter().find(|fault| {
        fault.has_any(&[Effect::ForgedFetches])
            && loss_case.is_target_of(fault)
            && fault.overlaps(loss.first_sent_ns, loss.last_acked_ns)
    })?;
    let conclusion = Conclusion::new(Cause::IsrSpoofedFetch, Basis::Observed, "");
    let lacked = conclusion.stating(loss_case.lacked(Standing::InIsr(isr)));
    let reason = "Fetch requests forged in its name had advanced the high watermark past them.";
    Some(lacked.adding(reason).stating(loss_case.outcome()).citing([spoof.injected().index]))
}

fn unexplained(loss_case: &Case) -> Conclusion {
    let missing = if matches!(loss_case.course, Course::Kept) {
        "the last leader's log still covers these offsets in their leader epoch, so no election dropped them"
    } else if loss_case.probes.is_empty() && loss_case.logs.of(loss_case.loss.partition).is_empty()
    {
        "the input has no broker logs or replica samples for this partition"
    } else {
        "the recorded replica state does not show why the records are missing"
    };
    let unknown = format!("Root cause unknown: {missing}.");
    if loss_case.failover.epoch.is_none() && loss_case.loss.reused_by.is_none() {
        return Conclusion::unexplained(unknown);
    }
    let conclusion = if loss_case.failover.epoch.is_some() || loss_case.may_have_failed_over() {
        Conclusion::new(Cause::FailoverOffsetsReused, Basis::Unknown, "")
    } else {
        Conclusion::unexplained("")
    };
    conclusion.stating(loss_case.outcome()).adding(&unknown)
}
