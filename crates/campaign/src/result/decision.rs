//! Derives the outcome of a job from its [`Evidence`] and a [`Policy`]. Nothing else sets an outcome.
//!
//! 1. The findings of an execution are its violations. Once all of those are known, a missed
//!    expectation is a finding too, and then so is each unexplained gap.
//! 2. A finding is *known* if the policy covers it, or if that makes it [excused].
//! 3. Any other finding is *failing* if it is conclusive, or if it was seen a second time: in both
//!    executions, in another job or in another round. Otherwise it is *unconfirmed*.
//! 4. The job fails with a failing finding. It is unknown with an unconfirmed one, or if it is incomplete.
//!
//! Invariants, which `decision/tests.rs` checks on generated evidence:
//! - The order of the violations is irrelevant.
//! - A further violation or gap never makes a job pass.
//! - Accepting a violation changes the status only of it and of what follows from it.

use std::collections::BTreeMap;

use checkers::{Class, Validity};
use diagnosis::excused;
use serde::{Deserialize, Serialize};

use super::evidence::{Ending, Evidence, Execution, is_open};
use super::finding::{Finding, LANES};

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// The run was valid, or the scenario gave its expected result.
    Passed,
    /// The run was invalid, but every finding is a known issue and no evidence is missing.
    Known,
    /// The run was invalid or repeatedly inconclusive, or the scenario gave another result.
    Failed,
    /// The run was inconclusive, or none of its findings was confirmed.
    Unknown,
    /// The cluster could not be started.
    Unavailable,
}

impl Outcome {
    /// Returns true if the run reached a definite verdict.
    pub(crate) const fn is_judged(self) -> bool {
        matches!(self, Self::Passed | Self::Known | Self::Failed)
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Known => "known",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
            Self::Unavailable => "unavailable",
        }
    }
}

/// Selects findings.
pub(crate) type Matcher<'a> = &'a dyn Fn(&Finding) -> bool;

/// The findings that do not fail a job.
#[derive(Clone, Copy)]
pub(crate) struct Policy<'a> {
    /// Matches known issues.
    pub(crate) is_issue: Matcher<'a>,
    /// Matches the acceptances of a ledger.
    pub(crate) is_accepted: Matcher<'a>,
}

impl<'a> Policy<'a> {
    pub(crate) fn of_issues(is_issue: Matcher<'a>) -> Self {
        Self { is_issue, is_accepted: &|_| false }
    }
}

/// The result of a job. [`Assessment`](super::Assessment) describes the fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Decision {
    pub(super) outcome: Outcome,
    pub(super) classes: BTreeMap<Class, Validity>,
    pub(super) failing: Vec<Finding>,
    pub(super) unconfirmed: Vec<Finding>,
    pub(super) known: Vec<Finding>,
    pub(super) reasons: BTreeMap<String, String>,
}

pub(crate) fn decide(evidence: &Evidence, policy: Policy<'_>) -> Decision {
    let Evidence { run, rerun, rounds, .. } = evidence;
    let mut found = Triaged::of(run, evidence, policy);
    if let Some(rerun) = rerun {
        found.add_rerun(Triaged::of(rerun, evidence, policy));
    }
    let (mut ending, mut classes, mut reasons) =
        (run.ending, run.classes.clone(), run.reasons.clone());
    let mut lanes = Triaged::default();
    if let Some(rounds) = rounds {
        // The rounds before a stopped one stand, unless the cluster has missed a deadline in that one.
        let is_stopped = run.is_interrupted && !run.gaps.iter().any(|it| is_open(it.origin));
        if rounds.is_judged && is_stopped && found.open.is_empty() {
            (ending, classes, reasons) = (Ending::Complete, BTreeMap::new(), BTreeMap::new());
        }
        let is_intact =
            ending == Ending::Complete && found.open.is_empty() && found.known.is_empty();
        if is_intact && rounds.is_judged {
            let judged = [Class::Safety, Class::Liveness, Class::Conformance];
            classes.extend(judged.map(|class| (class, Validity::True)));
        } else if is_intact {
            ending = Ending::Incomplete;
            reasons.insert(LANES.to_owned(), "no round of the search reached a verdict".to_owned());
        }
        // A stopped round or a rerun may have repeated a lane.
        for list in [&mut found.open, &mut found.known] {
            list.retain(|it| rounds.failures.iter().all(|lane| lane.check != it.check));
        }
        lanes.add(&rounds.failures, policy);
    }
    let confirmed = confirmation(evidence, policy.is_issue);
    let (mut failing, mut unconfirmed): (Vec<_>, Vec<_>) =
        found.open.into_iter().partition(confirmed);
    for lane in lanes.open {
        let has_recurred = rounds.iter().any(|it| it.recurred.contains(&lane.identity()));
        if lane.is_conclusive() || has_recurred { &mut failing } else { &mut unconfirmed }
            .push(lane);
    }
    let known = [found.known, lanes.known].concat();
    let outcome = match ending {
        _ if !failing.is_empty() || found.has_unnamed_mismatch => Outcome::Failed,
        _ if !unconfirmed.is_empty() => Outcome::Unknown,
        Ending::Complete if known.is_empty() => Outcome::Passed,
        Ending::Complete => Outcome::Known,
        Ending::Unavailable if known.is_empty() => Outcome::Unavailable,
        Ending::Unavailable | Ending::Incomplete => Outcome::Unknown,
    };
    // An invalid class has masked whatever evidence it lacks.
    let masked = if ending == Ending::Complete { Validity::True } else { Validity::Unknown };
    classes.values_mut().filter(|valid| **valid == Validity::False).for_each(|it| *it = masked);
    classes.extend(unconfirmed.iter().chain(&failing).map(|it| (it.class, Validity::Unknown)));
    classes.extend(failing.iter().filter(|it| !it.is_gap()).map(|it| (it.class, Validity::False)));
    let known = [run.expected.clone(), known].concat();
    Decision { outcome, classes, failing, unconfirmed, known, reasons }
}

/// Returns the findings of `run` that another sighting could confirm. They include the gaps that its
/// violations still mask, because a ledger may accept those later.
pub(crate) fn suspects(run: &Execution, is_issue: Matcher<'_>) -> Vec<Finding> {
    let mut found = Triaged::default();
    found.add(&run.violations, Policy::of_issues(is_issue));
    [found.open, run.unexplained_gaps()].concat()
}

/// Returns whether an open finding of an execution is confirmed.
fn confirmation(evidence: &Evidence, is_issue: Matcher<'_>) -> impl Fn(&Finding) -> bool {
    let first = suspects(&evidence.run, is_issue);
    let second = evidence.rerun.as_ref().map_or_default(|it| suspects(it, is_issue));
    move |finding| {
        finding.is_conclusive()
            || evidence.corroborated.as_ref().is_none_or(|it| it.contains(&finding.identity()))
            || finding.is_in(evidence.mismatch.as_slice())
            || (finding.is_in(&first) && finding.is_in(&second))
    }
}

/// Findings, by whether the policy covers them.
#[derive(Default)]
struct Triaged {
    open: Vec<Finding>,
    known: Vec<Finding>,
    /// True if an expectation was missed, and no finding says so.
    has_unnamed_mismatch: bool,
}

impl Triaged {
    fn of(run: &Execution, evidence: &Evidence, policy: Policy<'_>) -> Self {
        let mut found = Self::default();
        found.add(&run.violations, policy);
        if found.open.is_empty() && run.missed_expectation {
            found.has_unnamed_mismatch = evidence.mismatch.is_none();
            found.add(evidence.mismatch.as_slice(), policy);
        }
        if found.open.is_empty() && evidence.corroborated.is_some() {
            found.add(&run.unexplained_gaps(), policy);
        }
        found
    }

    /// Adds the findings of one cluster. One that is only listed with a known issue becomes a
    /// finding of its own, and may have been accepted as such.
    fn add(&mut self, findings: &[Finding], Policy { is_issue, is_accepted }: Policy<'_>) {
        let is_covered = |finding: &Finding| is_issue(finding) || is_accepted(finding);
        let issues =
            findings.iter().filter(|it| is_issue(it)).map(Finding::own_name).collect::<Vec<_>>();
        for (finding, mut is_known) in findings.iter().zip(excused(findings, is_covered)) {
            let mut finding = finding.clone();
            if is_issue(&finding) {
                finding = finding.detached();
            } else if !is_known && finding.symptom_of.as_ref().is_some_and(|it| issues.contains(it))
            {
                finding.symptom_of.clone_from(&finding.reached_by);
                is_known = is_accepted(&finding);
            }
            if is_known { &mut self.known } else { &mut self.open }.push(finding);
        }
    }

    /// Adds the findings that only the rerun has.
    fn add_rerun(&mut self, rerun: Self) {
        self.has_unnamed_mismatch |= rerun.has_unnamed_mismatch;
        for (own, mut its) in [(&mut self.open, rerun.open), (&mut self.known, rerun.known)] {
            its.retain(|new| {
                !own.iter().any(|old| {
                    old.label() == new.label()
                        && old.signature == new.signature
                        && old.class <= new.class
                })
            });
            own.extend(its.into_iter().map(|it| Finding { in_rerun: true, ..it }));
        }
    }
}

#[cfg(test)]
mod tests;
