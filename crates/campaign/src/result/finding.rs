//! A violation of one run, and the names that identify it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use checkers::Class;
use checkers::Verdict;
use diagnosis::history_lines::cited_by_line;
use diagnosis::{DefectId, Identified, Violation};
use rig::plan::{ClusterPlan, Plan};
use serde::{Deserialize, Serialize};

use super::command::plan_command;
use super::harm::Harm;

/// The name of a finding that consists in missing evidence. Its check is the source of the gap.
pub(crate) const INCONCLUSIVE: &str = "inconclusive";

/// The subdirectory of a job's directory that holds its rerun.
pub(crate) const RERUN_DIR: &str = "rerun";

/// The checker of lanes, and the subdirectory of a job's directory that holds their failed rounds.
pub(crate) const LANES: &str = "lanes";

/// The name of the run of a lane that was rerun without the others.
pub(crate) const ALONE: &str = "alone";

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
    pub id: DefectId,
    #[serde(flatten)]
    pub release: Release,
}

/// A violation, identified by its anomaly, the check that reported it and its signature.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Finding {
    pub anomaly: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<DefectId>,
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
    /// The defect whose event has reached it, and whose acceptance thus covers it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reached_by: Option<String>,
    /// The partitions to which it is confined. Empty if it can have affected any.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) partitions: BTreeSet<String>,
    /// `None` unless its run is a scenario without load.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) harm: Option<Harm>,
}

impl Finding {
    /// Creates a finding without a signature.
    pub(crate) fn new(anomaly: &str, check: Option<String>, class: Class, example: String) -> Self {
        Self {
            anomaly: anomaly.to_owned(),
            check: check.map(DefectId::from),
            signature: None,
            class,
            example,
            in_rerun: false,
            lane_run: None,
            similar: Vec::new(),
            symptom_of: None,
            reached_by: None,
            partitions: BTreeSet::new(),
            harm: None,
        }
    }

    pub(crate) fn of(violation: &Violation, release: &Release) -> Self {
        let Violation { anomaly, class, check, signature, example, symptom_of, reached_by, .. } =
            violation.clone();
        let signature = signature.map(|id| Signature { id, release: release.clone() });
        let partitions = violation.partitions();
        Self {
            check,
            signature,
            symptom_of,
            reached_by,
            partitions,
            ..Self::new(&anomaly, None, class, example)
        }
    }

    /// Converts the `violations` of the run that has `plan` and `verdict`.
    pub(crate) fn all(violations: &[Violation], plan: &Plan, verdict: &Verdict) -> Vec<Self> {
        let release = Release::of(&plan.cluster);
        let is_fixed = plan.scenario.is_some() && plan.program().is_ok_and(|it| !it.has_load());
        let convert =
            |it| Self { harm: is_fixed.then(|| Harm::of(it, verdict)), ..Self::of(it, &release) };
        violations.iter().map(convert).collect()
    }

    /// Returns the finding's label: `anomaly`, `anomaly (check)` or `anomaly (crash id)`.
    pub(crate) fn label(&self) -> String {
        match self.cause_or_crash().filter(|_| self.is_crash()).or(self.check_id()) {
            Some(check) => format!("{} ({check})", self.anomaly),
            None => self.anomaly.clone(),
        }
    }

    /// Returns what a second sighting must share to confirm the finding.
    pub(crate) fn identity(&self) -> String {
        self.cause_or_crash().map_or_else(|| self.label(), ToString::to_string)
    }

    /// Returns true if the finding needs no rerun, because its proof does not rest on a timeout.
    /// The checkers report a node's exit only if CPU starvation does not explain it. A lane's model
    /// allows for any delay, so a response that contradicts it is wrong on a busy host too.
    pub(crate) fn is_conclusive(&self) -> bool {
        self.violates_safety()
            || (self.class == Class::Conformance && self.is_of_lane())
            || self.anomaly == "node-crash"
    }

    pub(crate) fn violates_safety(&self) -> bool {
        self.class == Class::Safety && !self.is_gap()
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

    pub(crate) fn is_of_reduced_lane(&self) -> bool {
        self.lane_run.as_ref().is_some_and(|run| run.starts_with(Path::new(LANES).join(ALONE)))
    }

    pub(super) fn is_in(&self, findings: &[Self]) -> bool {
        findings.iter().any(|other| other.label() == self.label())
    }
}

impl Identified for Finding {
    fn anomaly(&self) -> &str {
        &self.anomaly
    }

    fn check_id(&self) -> Option<&DefectId> {
        self.check.as_ref()
    }

    fn signature_id(&self) -> Option<&DefectId> {
        self.signature.as_ref().map(|it| &it.id)
    }
}

/// Returns one finding, without a signature, for each anomaly and check that fails `verdict`.
pub(crate) fn findings_of(verdict: &Verdict) -> Vec<Finding> {
    let mut findings = Vec::new();
    for name in verdict.broken() {
        let anomaly = &verdict.anomalies[name];
        let mut examples = BTreeMap::new();
        for example in &anomaly.examples {
            examples
                .entry(example.check.clone())
                .or_insert_with(|| cited_by_line(&example.text, &example.ops));
        }
        if examples.is_empty() {
            examples.insert(None, String::new());
        }
        let class = anomaly.class;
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
