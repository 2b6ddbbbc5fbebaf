//! The result of one run of a nightly, stored in the run's directory. The entries are sufficient to
//! resume a nightly and to compare it with others.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Result;
use checkers::Class;
use report::figures::Figures;
use rig::process::exit::Failure;
use rig::store::write_json;
use serde::{Deserialize, Serialize};

use crate::directories::subdirectories;
use crate::migrate::ENTRY;
use crate::result::{Assessment, Evidence, Finding, Outcome, Policy, decide, labels};
use crate::rounds::Coverage;
use crate::runner::Priority;
use crate::stored_file;

const FILE: &str = "entry.json";
/// The directory of a night with its attempts, in one subdirectory for each follow-up.
pub(super) const ATTEMPTS_DIR: &str = "attempts";
/// The key in [`Assessment::reasons`] of a test case that was not started.
pub(super) const SKIPPED: &str = "skipped";

/// Why a run was chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Why {
    /// The test case failed with this seed in the last nightly that ran it.
    FailedLately,
    /// The test case was never run.
    New,
    /// The test case is the least recently run.
    Oldest,
    /// The test case has had only inconclusive runs tonight.
    NoVerdict,
    /// The scenario has passed, and more runs can show that a defect is gone.
    Verification,
    /// An additional seed that uses the remaining budget.
    Fresh,
}

impl Why {
    /// Returns the description shown in reports.
    pub const fn words(self) -> &'static str {
        match self {
            Self::FailedLately => "failed with this seed lately",
            Self::New => "new",
            Self::Oldest => "not run for the longest time",
            Self::NoVerdict => "no verdict yet",
            Self::Verification => "checking that a defect is gone",
            Self::Fresh => "a fresh seed",
        }
    }
}

/// The result of one run of a nightly.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// Name of the suite test case.
    #[serde(rename = "cell")]
    pub case: String,
    pub seed: u64,
    pub why: Why,
    pub outcome: Outcome,
    /// Names of the anomalies that failed the run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<String>,
    /// An example of the most severe finding, or the reason for an inconclusive result.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[serde(rename = "told")]
    pub detail: String,
    /// The command that repeats the run.
    pub command: String,
    /// The run's directory, relative to the nightly's.
    pub run: PathBuf,
    pub(crate) took_ms: u64,
    /// Elapsed time of the nightly when the run ended.
    pub ended_ms: u64,
    /// Metrics for comparison with other runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub figures: Option<Figures>,
    /// True if the run aimed at the risky states of replication.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) steered: bool,
    /// True for a scenario, whose steps do not depend on the seed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_scenario: bool,
    /// The version and the hash of the software under test, if the run has recorded them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) build: Option<String>,
    /// The same with its commit or label, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shown_build: Option<String>,
    /// The night's `--system-config` values, as a digest. `None` if it had none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) configs: Option<String>,
    /// The ID of the finding whose follow-up has made this run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) attempt_of: Option<String>,
    /// The results of a session of rounds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) experiments: Option<Coverage>,
    /// What the run showed, unless it passed or was skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) evidence: Option<Evidence>,
    /// Classes, findings and checks.
    #[serde(flatten)]
    pub(crate) assessment: Assessment,
}

impl Entry {
    /// Creates the entry of a run without findings, times or metrics.
    pub(super) fn new(case: &str, outcome: Outcome, command: String, run: PathBuf) -> Self {
        Self {
            case: case.to_owned(),
            seed: 0,
            why: Why::New,
            outcome,
            anomalies: Vec::new(),
            detail: String::new(),
            command,
            run,
            took_ms: 0,
            ended_ms: 0,
            figures: None,
            steered: false,
            is_scenario: false,
            build: None,
            shown_build: None,
            configs: None,
            attempt_of: None,
            experiments: None,
            evidence: None,
            assessment: Assessment::default(),
        }
    }

    /// Returns the entry as `policy` decides it.
    pub(super) fn decided(&self, policy: Policy<'_>) -> Self {
        let mut entry = self.clone();
        let Some(evidence) = &self.evidence else { return entry };
        entry.outcome = entry.assessment.adopt(decide(evidence, policy));
        let assessment = &entry.assessment;
        if entry.outcome != self.outcome || assessment.findings != self.failures() {
            entry.anomalies = assessment.anomalies();
            entry.detail =
                match (assessment.worst().or(assessment.unconfirmed.first()), entry.outcome) {
                    (Some(finding), _) => finding.example.clone(),
                    (None, Outcome::Known) => labels(&assessment.known),
                    (None, _) => assessment.reason(),
                };
        }
        entry
    }

    /// Returns the findings that fail the run. A scenario or a seeded bug also fails without a
    /// violation, if the expected one does not occur.
    pub(super) fn failures(&self) -> Vec<Finding> {
        if self.outcome == Outcome::Failed && self.assessment.findings.is_empty() {
            vec![self.mismatch()]
        } else {
            self.assessment.findings.clone()
        }
    }

    /// Returns the finding that the test case did not give its expected result.
    fn mismatch(&self) -> Finding {
        let (anomaly, check) = (self.anomalies.join(", "), Some(self.case.clone()));
        Finding::new(&anomaly, check, Class::Conformance, self.detail.clone())
    }

    /// Returns the names of the defects that keep the run from passing.
    pub fn defects(&self) -> BTreeSet<String> {
        self.failures().iter().chain(&self.assessment.unconfirmed).map(Finding::defect).collect()
    }

    /// Returns true if the run is unknown because none of its findings was confirmed.
    pub(crate) fn is_unconfirmed(&self) -> bool {
        self.outcome == Outcome::Unknown && !self.assessment.unconfirmed.is_empty()
    }

    /// Returns a sort key. The run with the lowest key determines the result of its test case. A passed
    /// run sorts before an inconclusive one that the host or the test explains. Any other
    /// inconclusive run has a finding.
    pub fn precedence(&self) -> u8 {
        match self.outcome {
            Outcome::Failed => 0,
            Outcome::Unknown if self.is_unconfirmed() => 1,
            Outcome::Known => 2,
            Outcome::Passed => 3,
            Outcome::Unknown => 4,
            Outcome::Unavailable => 5,
        }
    }

    /// Compares by precedence, then by the class of the most severe finding.
    pub(super) fn is_worse_than(&self, other: &Self) -> bool {
        let key = |entry: &Self| {
            let class = entry.assessment.worst().map(|finding| finding.class);
            (entry.precedence(), class.is_none(), class)
        };
        key(self) < key(other)
    }

    /// Returns true if no cluster started for this entry.
    pub(super) fn lacks_cluster(&self) -> bool {
        self.outcome == Outcome::Unavailable
            || (self.assessment.lacks_cluster()
                && !self.experiments.as_ref().is_some_and(Coverage::has_verdicts))
    }

    /// Returns true if the entry only records why its test case was not started.
    pub fn is_skipped(&self) -> bool {
        self.assessment.reasons.contains_key(SKIPPED)
    }

    pub(super) fn priority(&self) -> Priority {
        match self.outcome {
            Outcome::Passed => Priority::Passed,
            Outcome::Known => Priority::Low,
            _ => Priority::Normal,
        }
    }

    /// Returns the directory that shows the most severe finding, relative to the night's.
    pub fn worst_run(&self) -> PathBuf {
        self.assessment.worst().map_or_else(|| self.run.clone(), |worst| worst.evidence(&self.run))
    }

    pub(super) fn read(folder: &Path) -> Result<Option<Self>, Failure> {
        stored_file::read_if_intact(ENTRY, &folder.join(FILE))
    }

    /// Writes `entry.json` into the run directory `folder`.
    pub fn write(&self, folder: &Path) -> Result<()> {
        write_json(&folder.join(FILE), &ENTRY.stamp(self))
    }
}

/// Reads the entries of `night` in completion order. Interrupted runs have no entry and are
/// skipped.
pub fn entries(night: &Path) -> Result<Vec<Entry>, Failure> {
    in_order(subdirectories(&night.join("runs")))
}

/// Reads the attempts that the follow-ups of `night` have made on its own builds.
pub(super) fn attempts(night: &Path) -> Result<Vec<Entry>, Failure> {
    let follow_ups = subdirectories(&night.join(ATTEMPTS_DIR));
    in_order(follow_ups.iter().flat_map(|it| subdirectories(it)))
}

fn in_order(folders: impl IntoIterator<Item = PathBuf>) -> Result<Vec<Entry>, Failure> {
    let stored = folders.into_iter().filter_map(|it| Entry::read(&it).transpose());
    let mut entries = stored.collect::<Result<Vec<_>, _>>()?;
    entries.sort_by_key(|entry| entry.ended_ms);
    Ok(entries)
}

#[cfg(test)]
impl Entry {
    pub(crate) fn of_record(case: &str, record: crate::result::RunRecord) -> Self {
        let mismatch = Some(Self::example(case, Outcome::Failed).mismatch());
        let evidence = Some(Evidence { mismatch, ..record.evidence });
        Self { assessment: record.assessment, evidence, ..Self::example(case, record.outcome) }
    }

    /// Returns the entry as it is read from a file of format 1 that has only its decision.
    pub(crate) fn with_derived_evidence(self) -> Self {
        ENTRY.read(serde_json::json!(Self { evidence: None, ..self })).unwrap()
    }

    /// Builds a minimal entry for tests.
    pub(crate) fn example(case: &str, outcome: Outcome) -> Self {
        Self {
            seed: 7,
            why: Why::Fresh,
            anomalies: if outcome == Outcome::Failed { vec!["lost-write".into()] } else { vec![] },
            took_ms: 1,
            ..Self::new(case, outcome, "highwater test --seed=7".to_owned(), "runs/x".into())
        }
    }
}

#[cfg(test)]
mod tests {
    use diagnosis::{DefectId, Identified};

    use super::*;
    use crate::result::fixtures::rerun;

    /// An entry in the first storage format, which must stay readable for comparisons.
    const FORMAT_1: &str = r#"{
        "cell": "kafka drawn", "seed": 7, "why": "failed-lately", "outcome": "failed",
        "anomalies": ["lost-write"], "told": "how", "command": "highwater test --seed=7",
        "run": "runs/kafka-drawn-7", "took_ms": 21000, "ended_ms": 34000,
        "figures": { "longest_gap_ms": 900.5, "quiet": { "send_p99_ms": 12.0 }, "faults": { "kill": { "times": 2 } } }
    }"#;

    #[test]
    fn assessment_round_trips_through_stored_entry() {
        let entry = Entry::of_record("a", rerun(&["wrong-answer/a"], &["lost-write"]));
        let json = serde_json::to_string(&entry).unwrap();
        assert_eq!(serde_json::from_str::<Entry>(&json).unwrap(), entry);
    }

    #[test]
    fn stored_evidence_is_read_completely_and_gives_the_stored_decision() {
        let stored: serde_json::Value = include_str!("entry-with-evidence.json").parse().unwrap();
        let entry: Entry = ENTRY.read(stored.clone()).unwrap();
        assert_eq!(serde_json::json!(entry)["evidence"], stored["evidence"]);
        let is_accepted = &|finding: &Finding| finding.anomaly == "unchecked-fetch";
        assert_eq!(entry.decided(Policy { is_issue: &|_| false, is_accepted }), entry);
        assert_eq!(entry.decided(Policy::of_issues(&|_| false)).outcome, Outcome::Failed);
    }

    #[test]
    fn attempt_and_its_harm_are_read_completely() {
        let stored: serde_json::Value = include_str!("entry-of-attempt.json").parse().unwrap();
        let entry: Entry = ENTRY.read(stored.clone()).unwrap();
        assert_eq!(serde_json::json!(entry), stored);
    }

    #[test]
    fn entry_with_a_known_finding_is_read() {
        let known = r#""known", "known": [{"anomaly": "lost-write", "class": "safety",
            "example": "", "signature": {"id": "a.b", "system": "kafka", "version": "4.4.0"}}]"#;
        let entry: Entry = ENTRY.parse(FORMAT_1.replace(r#""failed""#, known).as_bytes()).unwrap();
        assert_eq!(
            (entry.outcome, entry.assessment.known[0].cause_or_crash().map(DefectId::as_str)),
            (Outcome::Known, Some("a.b"))
        );
    }

    #[test]
    fn entries_of_the_first_format_are_read() {
        let entry: Entry = ENTRY.parse(FORMAT_1.as_bytes()).unwrap();
        assert_eq!(entry.decided(Policy::of_issues(&|_| false)).failures(), entry.failures());
        assert_eq!(entry.decided(Policy::of_issues(&|_| false)).outcome, Outcome::Failed);
        assert_eq!((entry.outcome, entry.why), (Outcome::Failed, Why::FailedLately));
        let figures = entry.figures.unwrap();
        assert_eq!(figures.faults["kill"].times, 2);
        assert_eq!(figures.quiet.send_p99_ms, Some(12.0));
    }
}
