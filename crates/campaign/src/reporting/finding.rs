//! The entry of one finding in a report.

use std::path::{Path, PathBuf};

use checkers::Class;
use checkers::{clause_of, counted, is_zero, listed};
use report::plain_text::shell_path;
use serde::{Deserialize, Serialize};

use crate::findings::{Conclusions, Defects, NewFinding, State, Tracked, headline, results_flag};

/// The most anomalies that an entry names beside the most severe one.
const MAX_OTHER_ANOMALIES: usize = 3;
const NOT_TESTED: &str = "None of its test cases had a result tonight.";

/// Returns the results directory of the campaign in `dir`.
fn results_of(dir: &Path) -> &Path {
    dir.ancestors().nth(2).unwrap_or(Path::new(""))
}

/// What a finding means for one campaign, most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Standing {
    New,
    Back,
    Ongoing,
    /// It rests on a timeout, and no second run has had it.
    Unconfirmed,
    Fixed,
    /// It is open, and no run had it, but too few have passed to show that it is fixed.
    NotSeen,
    Accepted,
    /// It matches a known issue.
    Known,
}

impl Standing {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::New => "new",
            Self::Back => "back",
            Self::Ongoing => "ongoing",
            Self::Unconfirmed => "unconfirmed",
            Self::Fixed => "fixed",
            Self::NotSeen => "did not recur",
            Self::Accepted => "accepted",
            Self::Known => "known",
        }
    }

    pub(crate) fn is_failure(self) -> bool {
        self <= Self::Ongoing
    }

    /// Returns true if the finding keeps its campaign from passing.
    pub(crate) fn is_open(self) -> bool {
        self <= Self::Unconfirmed
    }

    /// Returns true if the finding still needs a fix or an acceptance.
    fn needs_action(self) -> bool {
        self.is_open() || self == Self::NotSeen
    }

    pub(super) fn counted(self, count: u64) -> String {
        match self {
            Self::Back => format!("{} back", counted(count, "finding")),
            Self::NotSeen => format!("{} that did not recur", counted(count, "open finding")),
            Self::Known => counted(count, "known issue"),
            _ => counted(count, &format!("{} finding", self.name())),
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Reported {
    pub(crate) standing: Standing,
    /// The id in the register. The findings of a hunt or a shard have none.
    pub(crate) id: Option<String>,
    pub(crate) name: String,
    pub(crate) system: String,
    pub(crate) class: Class,
    /// The most severe anomaly, and then the others.
    pub(crate) anomalies: Vec<String>,
    /// The other causes and names that the register counts as this defect.
    pub(crate) merged: Vec<String>,
    pub(crate) runs: u64,
    /// Those of them that lack the most severe anomaly.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) runs_with_others: u64,
    /// The cause in one run.
    pub(crate) example: String,
    /// What earlier nights have shown.
    pub(crate) past: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) conclusions: Option<Conclusions>,
    /// The known issues that it resembles.
    pub(crate) similar: Vec<String>,
    /// The directory of that run, as long as it has a history.
    pub(crate) run: Option<PathBuf>,
    /// The HTML report of that run.
    pub(crate) page: Option<PathBuf>,
    pub(crate) rerun: Option<String>,
    pub(crate) known_issue_entry: Option<String>,
}

impl Reported {
    /// Returns an entry for each defect of the campaign in `dir`, with its most urgent standing.
    pub(crate) fn list(dir: &Path, defects: &Defects) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for (findings, standing) in [
            (&defects.failing, Standing::New),
            (&defects.unconfirmed, Standing::Unconfirmed),
            (&defects.known, Standing::Known),
        ] {
            for finding in &findings.0 {
                if !all.iter().any(|it| it.name == finding.name && it.system == finding.system) {
                    all.push(Self::of(finding, standing, dir));
                }
            }
        }
        all
    }

    fn of(finding: &NewFinding, standing: Standing, dir: &Path) -> Self {
        let others = finding.anomalies.iter().filter(|name| **name != finding.anomaly);
        Self {
            standing,
            id: None,
            name: finding.name.clone(),
            system: finding.system.clone(),
            class: finding.class,
            anomalies: std::iter::once(&finding.anomaly).chain(others).cloned().collect(),
            merged: Vec::new(),
            runs: finding.runs as u64,
            runs_with_others: (finding.runs - finding.runs_with_anomaly) as u64,
            example: finding.example.clone(),
            past: None,
            conclusions: None,
            similar: finding.similar.iter().cloned().collect(),
            run: Some(finding.run.strip_prefix(dir).unwrap_or(&finding.run).to_owned()),
            page: None,
            rerun: Some(finding.command.clone()),
            known_issue_entry: finding.known_issue_entry.clone(),
        }
    }

    /// Returns the entry of a finding that no run has had in the night in `dir`, whose ID is `night`.
    pub(crate) fn absent(tracked: &Tracked, standing: Standing, dir: &Path, night: &str) -> Self {
        let is_open = standing == Standing::NotSeen;
        let untested = tracked.state_in(night).is_none().then(|| NOT_TESTED.to_owned());
        let past: Vec<_> = tracked.past().into_iter().chain(untested).collect();
        Self {
            standing,
            id: Some(tracked.id.clone()),
            name: tracked.name.clone(),
            system: tracked.system.clone(),
            class: tracked.class,
            anomalies: Vec::new(),
            merged: Vec::new(),
            runs: 0,
            runs_with_others: 0,
            example: if is_open { tracked.example_text().to_owned() } else { String::new() },
            past: (!past.is_empty()).then(|| past.join(" ")),
            conclusions: tracked.conclusions().filter(|_| is_open),
            similar: Vec::new(),
            run: is_open.then(|| Path::new("../..").join(tracked.run())),
            page: None,
            rerun: is_open.then(|| tracked.rerun(results_of(dir))),
            known_issue_entry: None,
        }
    }

    /// Adds what the register knows.
    pub(crate) fn track(&mut self, tracked: &Tracked) {
        (self.id, self.past) = (Some(tracked.id.clone()), tracked.past());
        self.conclusions = tracked.conclusions();
        self.merged = tracked.merged.iter().cloned().collect();
        self.standing = match (self.standing, tracked.state()) {
            (Standing::New, State::New) => Standing::New,
            (Standing::New, State::Back) => Standing::Back,
            (Standing::New, _) => Standing::Ongoing,
            (Standing::Known, _) => Standing::Accepted,
            (standing, _) => standing,
        };
    }

    /// Returns its ID, and what broke.
    pub(crate) fn title(&self) -> String {
        let id = self.id.as_ref().map_or_default(|id| format!("{id} "));
        format!("{id}{}", headline(&self.name, self.anomalies.iter()))
    }

    /// Returns the sentences below the title. Only an open finding needs more than one.
    pub(crate) fn sentences(&self) -> Vec<String> {
        let subject = format!("{} on {} [{}]", self.name, self.system, self.class);
        let runs = counted(self.runs.saturating_sub(self.runs_with_others), "run");
        let runs = match self.runs_with_others {
            0 => runs,
            more => format!("{runs}, and only its other anomalies in {more} more"),
        };
        let mut first = vec![match self.anomalies.first() {
            None => format!("{subject}."),
            Some(anomaly) if self.name.starts_with(anomaly) => format!("{subject} in {runs}."),
            Some(anomaly) => format!("{subject}: {anomaly} in {runs}."),
        }];
        // A follow-up has made further attempts, and states their result.
        if self.standing == Standing::Unconfirmed && self.conclusions.is_none() {
            first.push("No rerun has reproduced it.".to_owned());
        }
        first.extend(self.past.clone());
        let mut sentences = vec![first.join(" ")];
        if self.standing.needs_action() {
            sentences.push(self.example.clone());
            if let [_, others @ ..] = self.anomalies.as_slice()
                && !others.is_empty()
            {
                let others = others.iter().map(|name| clause_of(name).unwrap_or(name));
                sentences.push(format!("Also found: {}.", listed(others, MAX_OTHER_ANOMALIES)));
            }
            // An undiagnosed anomaly has been merged under its own name, and is listed above.
            let causes = self.merged.iter().filter(|it| !self.anomalies.contains(it));
            let causes = listed(causes, usize::MAX);
            if !causes.is_empty() {
                sentences.push(format!("Also diagnosed as: {causes}."));
            }
            sentences.extend(self.similar.iter().map(|issue| format!("It may be: {issue}")));
        }
        // An accepted finding needs only the evidence for that.
        let facts = self.conclusions.iter().flat_map(Conclusions::facts);
        let facts = facts.take(if self.standing.needs_action() {
            usize::MAX
        } else {
            self.conclusions.iter().flat_map(|it| &it.ownership).count()
        });
        sentences.extend(
            facts.map(|(label, text)| {
                format!("{}{}: {text}.", label[..1].to_uppercase(), &label[1..])
            }),
        );
        sentences.retain(|sentence| !sentence.is_empty());
        sentences
    }

    /// Returns the commands for an open finding of the campaign in `dir`, with their labels.
    pub(crate) fn commands(&self, dir: &Path) -> Vec<(&'static str, String)> {
        if !self.standing.needs_action() {
            return Vec::new();
        }
        let results_dir = results_of(dir);
        let results = results_flag(results_dir);
        // The ID selects this finding among the others of its run.
        let explain = |run: &PathBuf| match &self.id {
            Some(id) if self.runs == 0 => format!("highwater explain {id}{results}"),
            Some(id) => format!("highwater explain {} {id}{results}", shell_path(&dir.join(run))),
            None => format!("highwater explain {}", shell_path(&dir.join(run))),
        };
        let mut commands = Vec::from_iter(self.run.as_ref().map(|run| ("why", explain(run))));
        commands.extend(self.rerun.clone().map(|it| ("rerun", it)));
        if let Some(id) = &self.id {
            commands.extend(
                self.conclusions.iter().flat_map(|it| it.commands(id, &self.system, results_dir)),
            );
            commands.push(("accept", format!("highwater findings accept {id}{results}")));
        }
        commands
    }

    /// Returns the known-issues entry that accepts an open finding which no register has.
    pub(super) fn entry_to_paste(&self) -> Option<&str> {
        self.known_issue_entry.as_deref().filter(|_| self.id.is_none() && self.standing.is_open())
    }
}
