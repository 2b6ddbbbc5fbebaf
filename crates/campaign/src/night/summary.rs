//! The result of a nightly and of each of its cells.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use checkers::{Class, Validity};
use report::internal::plain_text::shell_path;
use serde::Serialize;

use super::cell::CellInfo;
use super::entry::Entry;
use super::news::{News, news};
use super::shards::ShardReport;
use super::shortfall::{Shortfall, shortfalls};
use super::software::Builds;
use super::untested::{Untested, untested, verdict};
use crate::known::{IssueStatus, KnownIssues, NewFindings, Sighting, statuses};
use crate::rounds::Coverage;
use crate::situations::SituationCounts;
use crate::{Assessment, Finding, Outcome, Shard, labels};

/// The results of a nightly, as stored in `summary.json`.
#[derive(Clone, Debug, Serialize)]
pub struct Summary<'a> {
    /// The result that determines the exit code.
    pub outcome: Outcome,
    /// Start time in UTC.
    pub begun_at: String,
    pub host: String,
    software: Builds,
    /// What the night ran without, with the reasons.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    omitted: BTreeSet<String>,
    /// The nightly's directory, as shown in suggested commands.
    #[serde(skip)]
    pub dir: PathBuf,
    /// Seed of the first run.
    pub seed: u64,
    pub budget_ms: u64,
    /// Elapsed time, excluding the time between an interruption and its resume.
    pub spent_ms: u64,
    /// The reason why the nightly ended before its budget was spent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_early: Option<String>,
    #[serde(skip)]
    pub interrupted: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    shard: Option<Shard>,
    /// The shards of a merged night.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) shards: Vec<ShardReport>,
    /// The inputs that a merge did not use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ignored: Vec<String>,
    /// The number of `entry.json` files, by which a merge detects an incomplete copy.
    entries: usize,
    /// The findings that match no known issue.
    pub new_findings: NewFindings,
    pub(super) known_issues: Vec<IssueStatus>,
    pub(super) untested: Vec<Untested<'a>>,
    /// The result per class, over all runs.
    pub(crate) classes: BTreeMap<Class, Validity>,
    /// The situations that the runs reached, by system.
    pub(super) situations: BTreeMap<&'a str, SituationCounts>,
    /// The systems whose steered runs reached too few of them. Empty for one of several shards.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) too_few_situations: Vec<Shortfall<'a>>,
    /// The runs with a finding that no rerun reproduced.
    pub unconfirmed: Vec<&'a Entry>,
    /// The runs whose history, logs and data were deleted for lack of space.
    pub evicted: Vec<PathBuf>,
    /// Changes since earlier nightlies.
    pub new: Vec<News<'a>>,
    /// Number of earlier nightlies that were compared.
    pub(crate) nights_before: usize,
    /// Results per cell, in suite order, without the cells that were not run.
    pub cells: Vec<CellLine<'a>>,
}

/// The aggregated result of one cell.
#[derive(Clone, Debug, Serialize)]
pub struct CellLine<'a> {
    pub name: &'a str,
    /// The value of `--system`.
    pub system: String,
    /// The outcome of the `worst` run.
    pub outcome: Outcome,
    /// Number of passed runs.
    pub passed: usize,
    /// Number of runs whose findings are all known.
    pub known: usize,
    /// Number of failed runs.
    pub failed: usize,
    /// Number of inconclusive runs.
    pub unknown: usize,
    /// The number of unknown runs that have an unconfirmed finding.
    pub unconfirmed: usize,
    /// The result per class, over the cell's runs.
    pub(crate) classes: BTreeMap<Class, Validity>,
    #[serde(skip)]
    pub runs: Vec<&'a Entry>,
    /// Total duration of the runs.
    pub(crate) took_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) experiments: Option<Coverage>,
    /// The run that determines the cell's result. See [`Entry::precedence`].
    pub worst: &'a Entry,
}

/// The metadata of a nightly, copied into its [`Summary`].
#[derive(Clone, Debug, Default)]
pub struct Frame {
    pub dir: PathBuf,
    pub begun_at: String,
    pub host: String,
    pub seed: u64,
    pub budget_ms: u64,
    pub spent_ms: u64,
    pub ended_early: Option<String>,
    pub evicted: Vec<PathBuf>,
    pub interrupted: bool,
    pub shard: Option<Shard>,
    pub shards: Vec<ShardReport>,
    pub ignored: Vec<String>,
    pub known: KnownIssues,
    pub software: Builds,
    pub omitted: BTreeSet<String>,
}

/// Summarizes `tonight` and compares it with the earlier `nights`, which are ordered newest first.
pub fn summary<'a>(
    cells: &'a [CellInfo],
    tonight: &'a [Entry],
    nights: &[Vec<Entry>],
    frame: Frame,
) -> Summary<'a> {
    let has_all_shards = frame.shards.iter().all(ShardReport::is_finished);
    let not_run = if !has_all_shards {
        "no merged shard ran it"
    } else if frame.interrupted || frame.ended_early.is_some() {
        "the night ended early"
    } else {
        "did not fit the budget"
    };
    let untested = untested(cells, tonight, nights, not_run);
    let has_started =
        |cell: &CellInfo| tonight.iter().any(|it| it.cell == cell.name && !it.lacks_cluster());
    let tested = cells.iter().filter(|cell| verdict(cell, tonight).is_some() && has_started(cell));
    let tested: Vec<_> = tested.map(|cell| &cell.release).collect();
    let earlier: Vec<_> = nights.iter().map(|night| assessments(night)).collect();
    // A shard has only a part of the night's runs, so the merge decides.
    let is_whole = frame.shard.is_none_or(|shard| shard.count() == 1);
    let too_few_situations = if is_whole { shortfalls(cells, tonight) } else { Vec::new() };
    let is_complete = has_all_shards
        && !frame.interrupted
        && untested.iter().all(|it| it.cell.optional)
        && too_few_situations.is_empty();
    Summary {
        outcome: outcome(tonight, is_complete),
        new_findings: new_findings(cells, tonight, &frame.dir),
        known_issues: statuses(&frame.known, &tested, &assessments(tonight), &earlier),
        untested,
        entries: tonight.len(),
        dir: frame.dir,
        begun_at: frame.begun_at,
        host: frame.host,
        software: frame.software,
        omitted: frame.omitted,
        seed: frame.seed,
        budget_ms: frame.budget_ms,
        spent_ms: frame.spent_ms,
        ended_early: frame.ended_early,
        interrupted: frame.interrupted,
        shard: frame.shard,
        shards: frame.shards,
        ignored: frame.ignored,
        classes: classes(&Vec::from_iter(tonight)),
        situations: situations(cells, tonight),
        too_few_situations,
        unconfirmed: tonight.iter().filter(|run| !run.assessment.unconfirmed.is_empty()).collect(),
        evicted: frame.evicted,
        new: news(tonight, nights),
        nights_before: nights.len(),
        cells: cells.iter().filter_map(|cell| line(cell, tonight)).collect(),
    }
}

/// Returns the worst outcome of any run. A night that was interrupted, or that lacks a shard, the
/// verdict of a required cell or most situations, is unknown at best.
fn outcome(tonight: &[Entry], is_complete: bool) -> Outcome {
    if !tonight.is_empty() && tonight.iter().all(Entry::lacks_cluster) {
        return Outcome::Unavailable;
    }
    match tonight.iter().min_by_key(|entry| entry.precedence()).map(|entry| entry.outcome) {
        Some(Outcome::Passed | Outcome::Known) if !is_complete => Outcome::Unknown,
        worst => worst.unwrap_or(Outcome::Unknown),
    }
}

fn assessments(night: &[Entry]) -> Vec<&Assessment> {
    night.iter().map(|entry| &entry.assessment).collect()
}

fn situations<'a>(cells: &'a [CellInfo], tonight: &[Entry]) -> BTreeMap<&'a str, SituationCounts> {
    let mut by_system: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for cell in cells {
        let runs = tonight.iter().filter(|entry| entry.cell == cell.name);
        by_system.entry(&cell.system).or_default().extend(runs.map(|it| &it.assessment.situations));
    }
    by_system.into_iter().map(|(system, runs)| (system, SituationCounts::sum(runs))).collect()
}

fn new_findings(cells: &[CellInfo], tonight: &[Entry], dir: &Path) -> NewFindings {
    let mut found = NewFindings::default();
    for entry in tonight.iter().filter(|entry| entry.outcome == Outcome::Failed) {
        let cell = cells.iter().find(|cell| cell.name == entry.cell);
        let system = cell.map_or(&entry.cell, |cell| &cell.system);
        let run = Sighting { system, command: &entry.command, dir: &dir.join(&entry.run) };
        found.add(&entry.assessment.findings, run);
        // A scenario or a seeded bug also fails if the expected anomaly does not occur.
        if entry.assessment.findings.is_empty() {
            let finding = Finding {
                anomaly: entry.anomalies.join(", "),
                check: Some(entry.cell.clone()),
                signature: None,
                class: Class::Conformance,
                example: entry.detail.clone(),
                in_rerun: false,
                lane_run: None,
                similar: Vec::new(),
            };
            found.add(&[finding], run);
        }
    }
    found
}

/// Aggregates the runs of `cell`. Returns `None` if it did not run.
fn line<'a>(cell: &'a CellInfo, tonight: &'a [Entry]) -> Option<CellLine<'a>> {
    let runs: Vec<&Entry> = tonight.iter().filter(|entry| entry.cell == cell.name).collect();
    let count = |wanted: Outcome| runs.iter().filter(|entry| entry.outcome == wanted).count();
    let worst = *runs.iter().min_by_key(|entry| entry.precedence())?;
    Some(CellLine {
        name: &cell.name,
        system: cell.system.clone(),
        outcome: worst.outcome,
        passed: count(Outcome::Passed),
        known: count(Outcome::Known),
        failed: count(Outcome::Failed),
        unknown: count(Outcome::Unknown),
        took_ms: runs.iter().map(|entry| entry.took_ms).sum(),
        unconfirmed: runs.iter().filter(|entry| entry.is_unconfirmed()).count(),
        classes: classes(&runs),
        experiments: Coverage::combine(runs.iter().filter_map(|run| run.experiments.as_ref())),
        worst,
        runs,
    })
}

/// Combines the results per class by the same rule as [`Entry::precedence`].
fn classes(runs: &[&Entry]) -> BTreeMap<Class, Validity> {
    let combined = |class: Class| {
        let results = || runs.iter().filter_map(|run| run.assessment.classes.get(&class).copied());
        let mut findings = runs
            .iter()
            .flat_map(|run| run.assessment.findings.iter().chain(&run.assessment.unconfirmed));
        let worst = results().max()?;
        let has_finding =
            worst == Validity::False || findings.any(|finding| finding.class == class);
        Some((class, if has_finding { worst } else { results().min()? }))
    };
    Class::ALL.into_iter().filter_map(combined).collect()
}

impl CellLine<'_> {
    /// Returns the number of runs whose cluster started.
    pub(super) const fn started(&self) -> usize {
        self.passed + self.known + self.failed + self.unknown
    }

    /// Describes why the cell did not pass, with the classes that are invalid.
    pub(super) fn problem(&self) -> String {
        let known = labels(self.runs.iter().flat_map(|run| &run.assessment.known));
        if matches!(self.outcome, Outcome::Passed | Outcome::Known) && !known.is_empty() {
            return format!("known: {known}");
        }
        if self.outcome != Outcome::Failed {
            return self.worst.detail.clone();
        }
        let names: BTreeSet<&str> =
            self.runs.iter().flat_map(|run| &run.anomalies).map(String::as_str).collect();
        let names = Vec::from_iter(names).join(", ");
        let invalid = self.classes.iter().filter(|(_, valid)| **valid == Validity::False);
        let classes: Vec<&str> = invalid.map(|(class, _)| class.name()).collect();
        if classes.is_empty() { names } else { format!("{names} ({})", classes.join(", ")) }
    }
}

impl Summary<'_> {
    /// Returns the cells in which a cluster started.
    pub(super) fn started(&self) -> impl Iterator<Item = &CellLine<'_>> {
        self.cells.iter().filter(|line| line.started() > 0)
    }

    /// Returns the changes to list. In the first night they would only repeat the new findings.
    pub(super) fn changes(&self) -> &[News<'_>] {
        if self.nights_before == 0 { &[] } else { &self.new }
    }

    /// Returns the command that explains `finding` of `entry`.
    pub(super) fn explain(&self, entry: &Entry, finding: &Finding) -> String {
        format!("highwater explain {}", shell_path(&self.dir.join(finding.evidence(&entry.run))))
    }

    pub(super) fn unconfirmed_findings(&self) -> impl Iterator<Item = (&Entry, &Finding)> {
        self.unconfirmed.iter().flat_map(|entry| {
            entry.assessment.unconfirmed.iter().map(move |finding| (*entry, finding))
        })
    }

    /// Returns the lines that follow the headline.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if !self.classes.is_empty() {
            let classes = self.classes.iter().map(|(class, valid)| format!("{class}: {valid}"));
            let has_known = self.known_issues.iter().any(|issue| issue.runs > 0);
            let caveat = if has_known { " (apart from known issues)" } else { "" };
            notes.push(classes.collect::<Vec<_>>().join(", ") + caveat);
        }
        let shortfalls = self.too_few_situations.iter();
        notes.extend(shortfalls.map(|it| format!("incomplete: {}", it.describe())));
        notes.extend(self.software.describe());
        notes.extend(self.omitted.iter().map(|part| format!("not tested: {part}")));
        let coverage =
            |it: &CellLine<'_>| Some(format!("{}: {}", it.name, it.experiments.as_ref()?));
        notes.extend(self.cells.iter().filter_map(coverage));
        notes.extend(self.shard.map(|shard| format!("shard {shard}, seed {}", self.seed)));
        notes.extend(self.shards.iter().map(ShardReport::describe));
        notes.extend(self.ignored.iter().map(|input| format!("ignored: {input}")));
        notes.extend(self.ended_early.iter().map(|reason| format!("ended early: {reason}")));
        if !self.evicted.is_empty() {
            let count = self.evicted.len();
            notes.push(format!("runs evicted for lack of space: {count} (listed in driver.log)"));
        }
        notes
    }

    pub fn headline(&self) -> String {
        let runs: usize = self.cells.iter().map(CellLine::started).sum();
        let failed = self.cells.iter().filter(|line| line.outcome == Outcome::Failed).count();
        let new = self.new_findings.0.len();
        let minutes = self.spent_ms / 60_000;
        let time = if minutes < 100 {
            format!("{minutes} min")
        } else {
            format!("{:.1} h", self.spent_ms as f64 / 3_600_000.0)
        };
        let tested = self.cells.iter().filter(|line| line.started() > line.unknown).count();
        let cells = tested + self.untested.len();
        let optional = self.untested.iter().filter(|it| it.cell.optional).count();
        let mut parts = vec![
            format!("{runs} runs in {time}: {failed} of {cells} cells failed"),
            format!("{new} new findings"),
        ];
        for (count, what) in [
            (self.known_issues.iter().filter(|issue| issue.runs > 0).count(), "known"),
            (self.unconfirmed_findings().count(), "unconfirmed"),
            (self.changes().iter().filter(|it| it.change.is_bad()).count(), "regressions"),
            (self.shards.iter().filter(|it| !it.is_finished()).count(), "incomplete shards"),
            (self.too_few_situations.len(), "systems with too few situations"),
            (self.untested.len() - optional, "required cells not tested"),
            (optional, "optional cells not tested"),
        ] {
            parts.extend((count > 0).then(|| format!("{count} {what}")));
        }
        parts.join(", ")
    }
}
