//! The result of one run, and how a rerun confirms its findings.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use checkers::internal::diagnosis::history_lines::by_line;
use checkers::internal::{LaneSignature, Pairs, Verdict};
use checkers::{CheckReport, CheckStatus, Class, GapOrigin, Validity};
use rig::internal::plan::ClusterPlan;
use serde::{Deserialize, Serialize};

use super::crash::is_crash_id;
use super::job::command_line;
use super::record_counts::RecordCounts;
use super::situations::SituationCounts;

/// The name of a finding that consists in missing evidence. Its check is the source of the gap.
pub(super) const INCONCLUSIVE: &str = "inconclusive";

/// The subdirectory of a job's directory that holds its rerun.
pub(super) const RERUN_DIR: &str = "rerun";

/// The checker of lanes, and the subdirectory of a job's directory that holds their failed rounds.
pub(super) const LANES: &str = "lanes";

/// The name of the run of a lane that was rerun without the others.
pub(super) const ALONE: &str = "alone";

/// Returns true if neither the host nor the test explains a gap of `origin`.
pub(super) const fn is_open(origin: GapOrigin) -> bool {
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

/// The version of a system under test, or both versions of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    pub system: String,
    pub version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) upgraded_to: Option<String>,
}

impl Release {
    pub fn of(cluster: &ClusterPlan) -> Self {
        Self {
            system: cluster.system.portable_name(),
            version: cluster.version.clone(),
            upgraded_to: cluster.upgrade.as_ref().map(|upgrade| upgrade.version.clone()),
        }
    }

    pub(crate) fn versions(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.version.as_str()).chain(self.upgraded_to.as_deref())
    }
}

/// The properties of a finding that a known issue must match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Signature {
    /// The diagnosed cause, or else the id of a crash, or else the check id.
    pub id: String,
    #[serde(flatten)]
    pub release: Release,
}

/// A violation, identified by its anomaly, the check that reported it and its signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub anomaly: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// `None` if the finding was not diagnosed, or has neither a cause nor a check id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) signature: Option<Signature>,
    pub(crate) class: Class,
    /// The text of the first example.
    pub example: String,
    /// True if the evidence is in the rerun rather than in the original run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) in_rerun: bool,
    /// The run that shows the failure of a lane, relative to the job's directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lane_run: Option<PathBuf>,
    /// Descriptions of the known issues that resemble the finding, but do not match it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) similar: Vec<String>,
    /// The defect under which the finding is listed, if it does not lead one itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) symptom_of: Option<String>,
}

impl Finding {
    /// Creates a finding without a signature.
    pub(crate) fn new(anomaly: &str, check: Option<String>, class: Class, example: String) -> Self {
        Self {
            anomaly: anomaly.to_owned(),
            check,
            signature: None,
            class,
            example,
            in_rerun: false,
            lane_run: None,
            similar: Vec::new(),
            symptom_of: None,
        }
    }

    /// Returns the finding's identity: `anomaly`, `anomaly (check)` or `anomaly (crash id)`.
    pub(crate) fn label(&self) -> String {
        match self.cause().filter(|id| is_crash_id(id)).or(self.check.as_deref()) {
            Some(check) => format!("{} ({check})", self.anomaly),
            None => self.anomaly.clone(),
        }
    }

    /// Returns the id of the diagnosed cause or of the crash.
    pub(crate) fn cause(&self) -> Option<&str> {
        let id = self.signature.as_ref()?.id.as_str();
        (self.check.as_deref() != Some(id)).then_some(id)
    }

    /// Returns true if the finding needs no rerun, because its proof does not rest on a timeout.
    /// The checkers report a node's exit only if CPU starvation does not explain it. A lane's model
    /// allows for any delay, so a response that contradicts it is wrong on a busy host too.
    pub(super) fn is_conclusive(&self) -> bool {
        (self.class == Class::Safety && !self.is_gap())
            || (self.class == Class::Conformance && self.is_of_lane())
            || self.anomaly == "node-crash"
    }

    /// Returns true if the finding is missing evidence, which leaves its class unknown.
    pub(crate) fn is_gap(&self) -> bool {
        self.anomaly == INCONCLUSIVE
    }

    /// Returns the directory that holds the evidence, given the job's directory.
    pub(crate) fn evidence(&self, dir: &Path) -> PathBuf {
        match &self.lane_run {
            Some(run) => dir.join(run),
            None if self.in_rerun => dir.join(RERUN_DIR),
            None => dir.to_owned(),
        }
    }

    /// Returns the command that repeats the finding, given the job's directory and command.
    pub(crate) fn command(&self, dir: &Path, of_job: &str) -> String {
        self.lane_run.as_ref().map_or_else(|| of_job.to_owned(), |run| plan_command(&dir.join(run)))
    }

    pub(crate) fn is_of_lane(&self) -> bool {
        self.check.as_ref().is_some_and(|check| check.starts_with(LaneSignature::PREFIX))
    }

    pub(crate) fn is_of_reduced_lane(&self) -> bool {
        self.lane_run.as_ref().is_some_and(|run| run.starts_with(Path::new(LANES).join(ALONE)))
    }

    fn is_in(&self, findings: &[Self]) -> bool {
        findings.iter().any(|other| other.label() == self.label())
    }
}

/// Returns the command that repeats the stored run in `dir`.
pub(crate) fn plan_command(dir: &Path) -> String {
    command_line(&["test".to_owned(), format!("--plan={}", dir.join("test.json").display())])
}

/// Returns one finding, without a signature, for each anomaly and check that fails `verdict`.
pub(super) fn findings_of(verdict: &Verdict) -> Vec<Finding> {
    let mut findings = Vec::new();
    for name in verdict.broken() {
        let anomaly = &verdict.anomalies[name];
        let mut examples = BTreeMap::new();
        for example in &anomaly.examples {
            examples.entry(example.check.clone()).or_insert_with(|| by_line(&example.text));
        }
        if examples.is_empty() {
            examples.insert(None, String::new());
        }
        let class = anomaly.class.unwrap_or_else(|| Class::of(name));
        let examples = examples.into_iter();
        findings.extend(examples.map(|(check, text)| Finding::new(name, check, class, text)));
    }
    findings
}

/// Joins the distinct labels of `findings` in alphabetical order.
pub(crate) fn labels<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    let labels: BTreeSet<String> = findings.into_iter().map(Finding::label).collect();
    Vec::from_iter(labels).join(", ")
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
    pub(super) fn add(&mut self, verdict: &Verdict, findings: Vec<Finding>) {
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

    pub(super) fn worsen(&mut self, class: Class, valid: Validity) {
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
    pub(super) fn discard_lanes(&mut self) {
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
    pub(super) fn accept_known(&mut self, is_known: impl Fn(&Finding) -> bool) {
        self.assessment.set_aside(&mut self.outcome, &is_known);
        self.assessment.detach_symptoms(is_known);
    }

    /// Updates the record with the result of its rerun. `rerun` is `None` if it had none.
    ///
    /// A finding of either run is confirmed if `is_trusted` accepts it or if both runs have it. All
    /// others become unconfirmed, so the result is never [`Outcome::Passed`].
    pub(super) fn confirm(&mut self, rerun: Option<Self>, is_trusted: impl Fn(&Finding) -> bool) {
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
pub(crate) mod fixtures {
    use checkers::{Anomaly, Example};

    use super::*;

    /// Builds the record of a run that found these violations, each `anomaly` or `anomaly/check`.
    pub(crate) fn record(violations: &[&str]) -> RunRecord {
        let classes = Class::ALL.map(|class| (class, Validity::True)).into();
        let mut verdict = Verdict { classes, ..Verdict::default() };
        for violation in violations {
            let mut parts = violation.split('/').map(str::to_owned);
            let (name, check) = (parts.next().unwrap(), parts.next());
            verdict.classes.insert(Class::of(&name), Validity::False);
            let text = format!("example of {name} (index 1)");
            let invalid = Anomaly { valid: Validity::False, ..Anomaly::default() };
            let anomaly = verdict.anomalies.entry(name).or_insert(invalid);
            anomaly.examples.push(Example { check, text, ..Example::default() });
        }
        let mut assessment = Assessment::default();
        assessment.add(&verdict, findings_of(&verdict));
        RunRecord {
            outcome: if violations.is_empty() { Outcome::Passed } else { Outcome::Failed },
            assessment,
            last_line: String::new(),
            interrupted: false,
            dir: "run".into(),
            took: Duration::ZERO,
        }
    }

    /// Builds the record of a run whose records were not read back.
    pub(crate) fn undecided(origin: GapOrigin) -> RunRecord {
        let mut record = RunRecord { outcome: Outcome::Unknown, ..record(&[]) };
        record.assessment.classes.insert(Class::Safety, Validity::Unknown);
        record.assessment.gaps.insert(("ledger".into(), Class::Safety, origin));
        record.assessment.reasons.insert("ledger".into(), "unread".into());
        record
    }

    /// Builds the record of a run on Kafka 4.4.0 whose violations all have the signature `id`.
    pub(crate) fn caused_by(id: &str, violations: &[&str]) -> RunRecord {
        let mut record = record(violations);
        for finding in &mut record.assessment.findings {
            finding.signature = Some(Signature { id: id.into(), release: kafka("4.4.0") });
        }
        record
    }

    pub(crate) fn kafka(version: &str) -> Release {
        Release { system: "kafka".into(), version: version.into(), upgraded_to: None }
    }

    /// Builds the record of a run that found `first`, and whose rerun found `second`.
    pub(crate) fn rerun(first: &[&str], second: &[&str]) -> RunRecord {
        let mut first = record(first);
        first.confirm(Some(record(second)), |finding| finding.class == Class::Safety);
        first
    }
}

#[cfg(test)]
mod tests {
    use super::fixtures::{record, rerun};
    use super::*;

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
