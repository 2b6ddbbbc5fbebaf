//! The result of one run, and how a rerun confirms its findings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use checkers::internal::diagnosis::history_lines::by_line;
use checkers::internal::{Pairs, Verdict};
use checkers::{CheckReport, CheckStatus, Class, GapOrigin, Validity};
use serde::{Deserialize, Serialize};

use super::finding::{Finding, LANES, RERUN_DIR, labels};
use super::record_counts::RecordCounts;
use super::situations::SituationCounts;

/// Returns true if neither the host nor the test explains a gap of `origin`.
pub(crate) const fn is_open(origin: GapOrigin) -> bool {
    !matches!(origin, GapOrigin::Host | GapOrigin::Test)
}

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

/// The checkers' results for a run, adjusted by its rerun if it had one.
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
    /// The violations that match a known issue. They do not affect `classes`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<Finding>,
    /// The inconclusive checks, by check id.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub inconclusive: BTreeMap<String, CheckReport>,
    /// The reasons for an unknown result, by checker name. A run without a verdict has the key
    /// `timeout`, `unavailable` or `no-verdict`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) reasons: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "SituationCounts::is_empty")]
    pub(crate) situations: SituationCounts,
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
    /// The key in `reasons`, the class and the origin of each unknown result.
    #[serde(skip)]
    pub(crate) gaps: BTreeSet<(String, Class, GapOrigin)>,
}

impl Assessment {
    /// Merges `verdict` and its `findings` into the assessment.
    pub(crate) fn add(&mut self, verdict: &Verdict, findings: Vec<Finding>) {
        for (class, valid) in &verdict.classes {
            self.worsen(*class, *valid);
        }
        self.findings.extend(findings);
        self.gaps.extend(verdict.gaps.iter().map(|it| (it.checker.clone(), it.class, it.origin)));
        let is_undecided = |name: &String| {
            verdict.anomalies.get(name).is_some_and(|anomaly| anomaly.valid == Validity::Unknown)
        };
        for (id, check) in &verdict.checks {
            if check.status == CheckStatus::Inconclusive {
                self.inconclusive.insert(id.clone(), check.clone());
            }
        }
        for (name, checker) in &verdict.checkers {
            if !checker.reasons.is_empty() {
                self.reasons.insert(name.clone(), by_line(&checker.reasons.join("; ")));
            } else if checker.valid == Validity::Unknown
                || checker.anomalies.iter().any(is_undecided)
            {
                let reason = format!("inconclusive: {}", checker.anomalies.join(", "));
                self.reasons.insert(name.clone(), reason);
            }
        }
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

    /// Sets aside the findings that `is_known` accepts, and the failures to recover from a crash
    /// among them. If no others remain, `outcome` becomes known, or unknown if the invalid verdict
    /// had masked missing evidence.
    pub(crate) fn set_aside(&mut self, outcome: &mut Outcome, is_known: impl Fn(&Finding) -> bool) {
        let Self { classes, findings, unconfirmed, known, reasons, .. } = self;
        let before = known.len();
        for open in [&mut *findings, &mut *unconfirmed] {
            known.extend(open.extract_if(.., |it| is_known(it)));
        }
        for open in [&mut *findings, &mut *unconfirmed] {
            let following: Vec<_> = open.extract_if(.., |it| it.follows_break_in(known)).collect();
            known.extend(following);
        }
        let accepted = &known[before..];
        if accepted.is_empty() {
            return;
        }
        let has = |list: &[Finding], class: Class| list.iter().any(|it| it.class == class);
        for (class, valid) in classes {
            if (*valid == Validity::False || has(accepted, *class)) && !has(findings, *class) {
                let is_decided = reasons.is_empty() && !has(unconfirmed, *class);
                *valid = if is_decided { Validity::True } else { Validity::Unknown };
            }
        }
        if findings.is_empty() {
            let is_decided = reasons.is_empty() && unconfirmed.is_empty();
            *outcome = if is_decided { Outcome::Known } else { Outcome::Unknown };
        }
    }

    /// Makes each open symptom of a defect that `is_known` accepts a finding of its own, because a
    /// known issue does not vouch for anomalies without its signature.
    pub(crate) fn detach_symptoms(&mut self, is_known: impl Fn(&Finding) -> bool) {
        let leads = self.known.iter().filter(|it| is_known(it));
        let names: BTreeSet<String> = leads.map(Finding::own_name).collect();
        for finding in self.findings.iter_mut().chain(&mut self.unconfirmed) {
            finding.symptom_of.take_if(|lead| names.contains(lead));
        }
    }

    /// Returns the most severe finding.
    pub(crate) fn worst(&self) -> Option<&Finding> {
        self.findings.iter().min_by_key(|finding| finding.class)
    }

    /// Joins the reasons for an unknown result.
    pub(crate) fn reason(&self) -> String {
        self.reasons.values().map(String::as_str).collect::<Vec<_>>().join("; ")
    }

    pub(crate) fn worsen(&mut self, class: Class, valid: Validity) {
        let known = self.classes.entry(class).or_default();
        *known = known.merge(valid);
    }

    /// Recomputes the classes after findings have become unconfirmed.
    fn update_classes(&mut self) {
        for valid in self.classes.values_mut() {
            *valid = Validity::Unknown.min(*valid);
        }
        let all = self.unconfirmed.iter().chain(&self.findings);
        let unknown = all.map(|finding| (finding.class, Validity::Unknown));
        let invalid = self
            .findings
            .iter()
            .filter(|finding| !finding.is_gap())
            .map(|finding| (finding.class, Validity::False));
        self.classes.extend(unknown.chain(invalid));
    }
}

/// The result of one job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunRecord {
    pub outcome: Outcome,
    pub(crate) assessment: Assessment,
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
    /// Returns true if the run found a violation, confirmed or not.
    pub(crate) fn has_findings(&self) -> bool {
        !self.assessment.findings.is_empty() || !self.assessment.unconfirmed.is_empty()
    }

    /// Returns true if the run was ended before it had a result, so that it says nothing about the
    /// cluster.
    pub(crate) fn is_stopped(&self) -> bool {
        self.interrupted && self.outcome == Outcome::Unknown && !self.has_findings()
    }

    /// Removes the failures of lanes, which their session has reported, and their gaps unless one
    /// is open. The session has not seen a stopped round or a rerun, whose conclusive findings
    /// therefore stay.
    pub(crate) fn discard_lanes(&mut self) {
        let is_unseen = self.interrupted || self.dir.ends_with(RERUN_DIR);
        let assessment = &mut self.assessment;
        assessment.findings.retain(|it| !it.is_of_lane() || (is_unseen && it.is_conclusive()));
        if !assessment.gaps.iter().any(|(checker, _, origin)| checker == LANES && is_open(*origin))
        {
            assessment.gaps.retain(|(checker, ..)| checker != LANES);
            assessment.reasons.remove(LANES);
        }
        assessment.update_classes();
        if self.outcome == Outcome::Failed && assessment.findings.is_empty() {
            self.outcome = Outcome::Unknown;
        }
    }

    /// Applies known issues, which accept the findings for which `is_known` returns true.
    pub(crate) fn accept_known(&mut self, is_known: impl Fn(&Finding) -> bool) {
        self.assessment.set_aside(&mut self.outcome, &is_known);
        self.assessment.detach_symptoms(is_known);
    }

    /// Updates the record with the result of its rerun. `rerun` is `None` if it had none.
    ///
    /// A finding of either run is confirmed if `is_trusted` accepts it or if both runs have it. All
    /// others become unconfirmed, so the result is never [`Outcome::Passed`].
    pub(crate) fn confirm(&mut self, rerun: Option<Self>, is_trusted: impl Fn(&Finding) -> bool) {
        // A scenario also fails if an expected anomaly is missing, which leaves no finding.
        let failed_again = rerun
            .as_ref()
            .is_some_and(|rerun| rerun.outcome == Outcome::Failed && !rerun.has_findings());
        let Assessment { findings: second, known, records, .. } =
            rerun.map(|rerun| rerun.assessment).unwrap_or_default();
        self.assessment.records += records;
        self.assessment.known.extend(known.into_iter().map(|it| Finding { in_rerun: true, ..it }));
        let first = std::mem::take(&mut self.assessment.findings);
        let is_new = |finding: &&Finding| {
            !first.iter().any(|old| {
                old.label() == finding.label()
                    && old.signature == finding.signature
                    && old.class <= finding.class
            })
        };
        let new = second.iter().filter(is_new);
        let new = new.map(|finding| Finding { in_rerun: true, ..finding.clone() });
        (self.assessment.findings, self.assessment.unconfirmed) =
            first.iter().cloned().chain(new).partition(|finding| {
                is_trusted(finding) || (finding.is_in(&first) && finding.is_in(&second))
            });
        self.assessment.update_classes();
        if self.assessment.findings.is_empty() && !failed_again {
            self.outcome = Outcome::Unknown;
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::finding::findings_of;
    use crate::result::fixtures::{record, rerun};
    use std::path::Path;

    #[test]
    fn examples_are_grouped_by_check() {
        let record = record(&["wrong-answer/b", "wrong-answer/a", "wrong-answer/b"]);
        assert_eq!(record.assessment.findings.len(), 2);
        assert_eq!(record.to_string(), "wrong-answer (a), wrong-answer (b)");
        assert_eq!(record.assessment.anomalies(), ["wrong-answer"]);
    }

    #[test]
    fn allowed_anomaly_is_not_a_finding() {
        let allowed = checkers::Anomaly { count: 1, valid: Validity::True, ..Default::default() };
        let anomalies = [("duplicate".to_owned(), allowed)].into();
        assert_eq!(findings_of(&Verdict { anomalies, ..Verdict::default() }), []);
    }

    #[test]
    fn undecided_anomaly_of_a_failed_checker_is_a_reason() {
        let verdict = r#"{"valid": false,
            "anomalies": {"unseen": {"count": 1, "valid": "unknown", "examples": []}},
            "checkers": {"ledger": {"valid": false, "anomalies": ["unseen"]}}}"#;
        let mut assessment = Assessment::default();
        assessment.add(&serde_json::from_str(verdict).unwrap(), Vec::new());
        assert_eq!(assessment.reason(), "inconclusive: unseen");
    }

    #[test]
    fn recurring_finding_is_confirmed() {
        assert_eq!(rerun(&["stuck-hw"], &["stuck-hw"]), record(&["stuck-hw"]));
    }

    #[test]
    fn outcome_is_unknown_if_rerun_does_not_reproduce_the_finding() {
        let record = rerun(&["stuck-hw"], &[]);
        assert_eq!(record.outcome, Outcome::Unknown);
        assert_eq!(record.to_string(), "unconfirmed: stuck-hw");
        assert_eq!(record.assessment.classes[&Class::Liveness], Validity::Unknown);
        assert_eq!(record.assessment.classes[&Class::Safety], Validity::True);
    }

    #[test]
    fn same_anomaly_from_a_different_check_does_not_confirm_a_finding() {
        let record = rerun(&["wrong-answer/a"], &["wrong-answer/b"]);
        assert_eq!(record.to_string(), "unconfirmed: wrong-answer (a), wrong-answer (b)");
    }

    #[test]
    fn safety_finding_in_the_rerun_is_reported_with_its_evidence() {
        let record = rerun(&["stuck-hw"], &["lost-write"]);
        assert_eq!(record.outcome, Outcome::Failed);
        assert_eq!(record.assessment.classes[&Class::Safety], Validity::False);
        assert_eq!(
            record.assessment.worst().unwrap().evidence(&record.dir),
            Path::new("run/rerun")
        );
    }

    #[test]
    fn scenario_that_misses_its_expectation_twice_stays_failed() {
        let mut first = record(&["stuck-hw"]);
        first.confirm(Some(RunRecord { outcome: Outcome::Failed, ..record(&[]) }), |_| false);
        assert_eq!(first.outcome, Outcome::Failed);
    }
}
