//! Groups the findings that no known issue matches, for summaries and notifications.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use checkers::Class;
use diagnosis::{DefectId, Identified};
use report::plain_text::{sanitized, shell_path};
use serde::Serialize;

use super::conclusions::Conclusions;
use super::life::State;
use crate::known::numeric_version;
use crate::result::{Finding, LOST_WRITE, on_system};

/// A failed run.
#[derive(Clone, Copy)]
pub(crate) struct Sighting<'a> {
    /// The value of `--system`.
    pub system: &'a str,
    pub command: &'a str,
    pub dir: &'a Path,
}

/// The findings of one defect on one system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct NewFinding {
    /// The id in the register of findings. A hunt and a shard have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<State>,
    /// The diagnosed cause, or else the anomaly and its check id.
    pub name: String,
    pub system: String,
    /// The build of a night's system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) build: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) conclusions: Option<Conclusions>,
    pub(crate) class: Class,
    /// The most severe of `anomalies`.
    pub(crate) anomaly: String,
    pub anomalies: BTreeSet<String>,
    pub runs: usize,
    /// Those of them that had `anomaly`.
    #[serde(skip)]
    pub(crate) runs_with_anomaly: usize,
    /// An example from the first run.
    pub example: String,
    /// The command that repeats the first run.
    pub command: String,
    /// The directory of the first run.
    pub run: PathBuf,
    /// The TOML table that would make the finding known. `None` if it has no signature.
    pub(crate) known_issue_entry: Option<String>,
    /// Descriptions of the known issues that it resembles.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) similar: BTreeSet<String>,
}

impl NewFinding {
    pub(crate) fn title(&self) -> String {
        let Self { name, system, class, runs, .. } = self;
        let conclusions = self.conclusions.iter().flat_map(Conclusions::summary);
        conclusions
            .fold(format!("{name} on {system} x {runs} [{class}]"), |text, it| text + "; " + &it)
    }

    pub(crate) fn explain(&self) -> String {
        format!("highwater explain {}", shell_path(&self.run))
    }
}

/// The new findings of a campaign, most severe first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct NewFindings(pub(crate) Vec<NewFinding>);

impl NewFindings {
    /// Adds the findings of one run.
    pub(crate) fn add(&mut self, findings: &[Finding], run: Sighting<'_>) {
        self.add_as(findings, run, Finding::defect);
    }

    /// Like [`Self::add`], with the names that `name_of` gives the findings' defects.
    pub(crate) fn add_as(
        &mut self,
        findings: &[Finding],
        run: Sighting<'_>,
        name_of: impl Fn(&Finding) -> String,
    ) {
        let (mut counted, mut with_anomaly) = (BTreeSet::new(), BTreeSet::new());
        let mut findings = Vec::from_iter(findings);
        findings.sort_by_key(|it| (it.symptom_of.is_some(), it.class, it.anomaly != LOST_WRITE));
        for finding in findings {
            let name = name_of(finding);
            let existing = self.0.iter().position(|it| it.name == name && it.system == run.system);
            let index = existing.unwrap_or_else(|| {
                let (evidence, command) =
                    (finding.evidence(run.dir), finding.command(run.dir, run.command));
                self.0.push(NewFinding {
                    id: None,
                    state: None,
                    build: None,
                    conclusions: None,
                    name,
                    anomaly: finding.anomaly.clone(),
                    system: run.system.to_owned(),
                    class: finding.class,
                    anomalies: BTreeSet::new(),
                    runs: 0,
                    runs_with_anomaly: 0,
                    example: finding.example.clone(),
                    command: if finding.lane_run.is_some() {
                        on_system(command, run.system)
                    } else {
                        command
                    },
                    known_issue_entry: entry(finding, &evidence),
                    run: evidence,
                    similar: BTreeSet::new(),
                });
                self.0.len() - 1
            });
            let group = &mut self.0[index];
            group.runs += usize::from(counted.insert(index));
            group.class = group.class.min(finding.class);
            group.similar.extend(finding.similar.iter().cloned());
            group.anomalies.insert(finding.anomaly.clone());
            if finding.anomaly == LOST_WRITE && group.anomaly != LOST_WRITE {
                (group.anomaly, group.runs_with_anomaly) = (LOST_WRITE.to_owned(), 0);
                with_anomaly.remove(&index);
            }
            let is_first = finding.anomaly == group.anomaly && with_anomaly.insert(index);
            group.runs_with_anomaly += usize::from(is_first);
        }
        self.0.sort_by_key(|group| (group.class, group.anomaly != LOST_WRITE));
    }

    /// Returns the ids of the findings that the register has.
    pub(crate) fn ids(&self) -> Vec<String> {
        self.0.iter().filter_map(|finding| finding.id.clone()).collect()
    }
}

/// The defects of a campaign, by whether they fail it. Only those that do are stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Defects {
    /// The defects that fail the campaign, whether or not an earlier one had them.
    #[serde(rename = "new_findings")]
    pub failing: NewFindings,
    #[serde(skip)]
    pub(crate) unconfirmed: NewFindings,
    #[serde(skip)]
    pub(crate) known: NewFindings,
}

/// Formats the narrowest entry that matches `finding`, unless it would match other defects too.
fn entry(finding: &Finding, evidence: &Path) -> Option<String> {
    let is_narrow = |id: &DefectId| id.is_specific() && !id.is_recovery_check();
    let signature = finding.signature.as_ref().filter(|it| is_narrow(&it.id))?;
    let version = numeric_version(&signature.release.version);
    let mut text = "[[issue]]\n".to_owned();
    let mut set = |key: &str, value: &str| {
        let _ = writeln!(text, "{key} = {}", toml::Value::from(sanitized(value)));
    };
    set("system", &signature.release.system);
    set("versions", &version.map_or_else(|| "*".to_owned(), |it| it.to_string()));
    set("signature", &signature.id);
    if finding.cause_or_crash().is_none() {
        set("anomaly", &finding.anomaly);
    }
    set("link", &evidence.to_string_lossy());
    Some(text)
}
