//! The result of one job, as commands read it and nights store it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use checkers::Pairs;
use checkers::RIG;
use checkers::{CheckReport, Class, GapOrigin, Validity};
use serde::{Deserialize, Serialize};

use super::decision::{Decision, Matcher, Outcome, Policy, decide};
use super::evidence::{Evidence, Execution};
use super::finding::{Finding, labels};
use super::record_counts::RecordCounts;
use super::risky_states::RiskyStateCounts;

/// The source of the gap of a run whose cluster did not start.
pub(crate) const UNAVAILABLE: &str = "unavailable";

/// The latest [`Decision`] on a job, and the statistics of its runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Assessment {
    /// The result per class. Empty if the run has no verdict.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) classes: BTreeMap<Class, Validity>,
    /// The violations that make the run fail.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
    /// The violations that a second run did not reproduce. Safety violations need no confirmation
    /// and never appear here.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unconfirmed: Vec<Finding>,
    /// The violations that are known issues or accepted. They do not affect `classes`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<Finding>,
    /// The inconclusive checks, by check id.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub inconclusive: BTreeMap<String, CheckReport>,
    /// Why each skipped check did not apply, by check id.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) skipped: BTreeMap<String, String>,
    /// The reasons for an unknown result, by checker name. A run without a verdict has the key
    /// `timeout`, `unavailable` or `no-verdict`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) reasons: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "RiskyStateCounts::is_empty")]
    #[serde(rename = "situations")]
    pub(crate) risky_states: RiskyStateCounts,
    #[serde(skip_serializing_if = "RiskyStateCounts::is_empty")]
    pub(crate) combinations: RiskyStateCounts,
    /// The completed episodes of a steered run, and with 0 the omitted ones.
    #[serde(skip_serializing_if = "RiskyStateCounts::is_empty")]
    pub(crate) episodes: RiskyStateCounts,
    #[serde(skip_serializing_if = "Pairs::is_empty")]
    pub(crate) pairs: Pairs,
    #[serde(skip_serializing_if = "RecordCounts::is_empty")]
    pub(crate) records: RecordCounts,
    /// The kinds of fault in the runs that were not valid.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) fault_kinds: BTreeSet<String>,
    /// The first root exception in those runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) root_exception: Option<String>,
    /// Whether each scenario of a known issue reproduced that issue, or was valid.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) issue_scenarios: BTreeMap<String, bool>,
    /// True if a scenario lacked an expected anomaly, which accepting its others does not excuse.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) missed_expectation: bool,
}

impl Assessment {
    /// Replaces the previous decision, and returns the outcome.
    pub(crate) fn adopt(&mut self, decision: Decision) -> Outcome {
        let Decision { outcome, classes, failing, unconfirmed, known, reasons } = decision;
        (self.findings, self.unconfirmed, self.known) = (failing, unconfirmed, known);
        (self.classes, self.reasons) = (classes, reasons);
        outcome
    }

    /// Returns the distinct anomaly names of the findings, sorted.
    pub(crate) fn anomalies(&self) -> Vec<String> {
        let names: BTreeSet<_> = self.findings.iter().map(|finding| &finding.anomaly).collect();
        names.into_iter().cloned().collect()
    }

    /// Returns the findings that nothing accepts, confirmed ones first.
    pub(crate) fn open_findings(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().chain(&self.unconfirmed)
    }

    /// Returns all findings, including the known ones.
    pub(crate) fn violations(&self) -> impl Iterator<Item = &Finding> {
        self.open_findings().chain(&self.known)
    }

    /// Returns the run's counts, with its losses set apart unless they are a finding.
    pub(crate) fn record_counts(&self) -> RecordCounts {
        if self.open_findings().any(|finding| finding.anomaly == "lost-write") {
            self.records
        } else {
            RecordCounts { lost: 0, lost_as_known: self.records.lost, ..self.records }
        }
    }

    /// Returns the most severe finding.
    pub(crate) fn worst(&self) -> Option<&Finding> {
        self.findings.iter().min_by_key(|finding| finding.class)
    }

    /// Joins the reasons for an unknown result. A failure of the rig explains all others.
    pub(crate) fn reason(&self) -> String {
        let all = || self.reasons.values().map(String::as_str).collect::<Vec<_>>().join("; ");
        self.reasons.get(RIG).cloned().unwrap_or_else(all)
    }

    pub(crate) fn has_rig_failed(&self) -> bool {
        self.reasons.contains_key(RIG)
    }

    /// Returns true if the run's cluster did not start.
    pub(crate) fn lacks_cluster(&self) -> bool {
        self.reasons.contains_key(UNAVAILABLE)
    }
}

/// The result of one job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunRecord {
    pub outcome: Outcome,
    pub(crate) assessment: Assessment,
    pub(crate) evidence: Evidence,
    /// The last line that the run printed, or its error.
    pub last_line: String,
    /// True if a signal, a cancellation or the end of the budget ended the run early.
    pub interrupted: bool,
    /// The job's directory.
    pub dir: PathBuf,
    /// The wall time of the run, without its rerun.
    pub(crate) took: Duration,
}

impl RunRecord {
    /// Creates the record of `run`, with the statistics of `assessment`.
    pub(crate) fn new(run: Execution, assessment: Assessment, is_issue: Matcher<'_>) -> Self {
        let mut assessment =
            Assessment { missed_expectation: run.missed_expectation, ..assessment };
        let evidence = Evidence { run, ..Evidence::default() };
        Self {
            outcome: assessment.adopt(decide(&evidence, Policy::of_issues(is_issue))),
            assessment,
            interrupted: evidence.run.is_interrupted,
            evidence,
            last_line: String::new(),
            dir: PathBuf::new(),
            took: Duration::ZERO,
        }
    }

    /// Decides again, after evidence has been added.
    pub(crate) fn decide(&mut self, is_issue: Matcher<'_>) {
        self.outcome = self.assessment.adopt(decide(&self.evidence, Policy::of_issues(is_issue)));
    }

    /// Returns true if the run found a violation, confirmed or not.
    pub(crate) fn has_findings(&self) -> bool {
        !self.assessment.findings.is_empty() || !self.assessment.unconfirmed.is_empty()
    }

    /// Returns true if the run was ended before it had a result, so that it says nothing about the
    /// cluster.
    pub(crate) fn is_stopped(&self) -> bool {
        self.interrupted && self.outcome == Outcome::Unknown && !self.has_findings()
    }

    /// Returns true if the host kept the cluster from starting, as one without a prerequisite does.
    pub(crate) fn lacks_prerequisite(&self) -> bool {
        self.evidence
            .run
            .gaps
            .iter()
            .any(|it| it.source == UNAVAILABLE && it.origin == GapOrigin::Host)
    }

    /// Adds the `rerun`, if there was one, and the sightings of other jobs, which `is_trusted` matches.
    pub(crate) fn confirm(
        &mut self,
        rerun: Option<Self>,
        is_trusted: Matcher<'_>,
        is_issue: Matcher<'_>,
    ) {
        if let Some(rerun) = rerun {
            self.assessment.records += rerun.assessment.records;
            self.evidence.rerun = Some(rerun.evidence.run);
        }
        let runs = std::iter::once(&self.evidence.run).chain(&self.evidence.rerun);
        let all = runs.flat_map(|run| [run.violations.clone(), run.unexplained_gaps()].concat());
        self.evidence.corroborated = Some(all.filter(is_trusted).map(|it| it.identity()).collect());
        self.decide(is_issue);
    }
}

impl fmt::Display for RunRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Assessment { findings, unconfirmed, known, .. } = &self.assessment;
        match self.outcome {
            Outcome::Passed => f.write_str("valid"),
            Outcome::Known => write!(f, "known: {}", labels(known)),
            Outcome::Failed if findings.is_empty() => f.write_str(&self.last_line),
            Outcome::Failed => f.write_str(&labels(findings)),
            _ if self.is_stopped() => f.write_str("stopped"),
            _ if unconfirmed.is_empty() => write!(f, "unknown: {}", self.assessment.reason()),
            _ => write!(f, "unconfirmed: {}", labels(unconfirmed)),
        }
    }
}
