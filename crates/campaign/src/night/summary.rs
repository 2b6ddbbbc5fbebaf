//! The result of a nightly and of each of its test cases.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use checkers::Pairs;
use checkers::{Class, Validity};
use rig::store::near;
use serde::Serialize;

use super::case::TestCaseInfo;
use super::entry::Entry;
use super::news::{News, news};
use super::shards::ShardReport;
use super::shortfall::{Shortfall, shortfalls};
use super::software::Builds;
use super::store::Manifest;
use super::untested::{Untested, untested, verdict};
use crate::code_coverage::Executed;
use crate::findings::{Defects, NewFindings, Register, Sighting, State, Tracked};
use crate::known::{IssueStatus, KnownIssues, statuses};
use crate::notify::{Announcement, Fix};
use crate::reporting::{Report, Status};
use crate::result::{Assessment, Finding, LOST_WRITE, Outcome, RiskyStateCounts};
use crate::rounds::Coverage;
use crate::runner::Shard;

/// The results of a nightly, as stored in `summary.json`.
#[derive(Clone, Debug, Serialize)]
pub struct Summary<'a> {
    /// The result that determines the exit code.
    pub outcome: Outcome,
    #[serde(flatten)]
    pub frame: Frame,
    /// The number of `entry.json` files, by which a merge detects an incomplete copy.
    entries: usize,
    #[serde(flatten)]
    pub defects: Defects,
    #[serde(skip)]
    pub(super) tonight: &'a [Entry],
    #[serde(skip)]
    pub(super) nights: &'a [Vec<Entry>],
    #[serde(skip)]
    pub(super) suite: &'a [TestCaseInfo],
    pub(super) known_issues: Vec<IssueStatus>,
    pub(super) untested: Vec<Untested<'a>>,
    /// The result per class, over all runs.
    pub(crate) classes: BTreeMap<Class, Validity>,
    /// The risky states that the runs reached, by system.
    #[serde(rename = "situations")]
    pub(super) risky_states: BTreeMap<&'a str, RiskyStateCounts>,
    /// The combinations of a follower's state and an event that they covered, by system.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) combinations: BTreeMap<&'a str, RiskyStateCounts>,
    /// The episodes that the steered runs completed, by system.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) episodes: BTreeMap<&'a str, RiskyStateCounts>,
    /// The pairs of those risky states with the operations of lanes, by system.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) pairs: BTreeMap<&'a str, Pairs>,
    /// The systems whose steered runs reached too few risky states. Empty for one of several shards.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "too_few_situations")]
    pub(super) too_few_risky_states: Vec<Shortfall<'a>>,
    /// The runs with a finding that no rerun reproduced.
    pub unconfirmed: Vec<&'a Entry>,
    /// Changes since earlier nightlies.
    pub new: Vec<News<'a>>,
    /// Number of earlier nightlies that were compared.
    pub(crate) nights_before: usize,
    /// Results per test case, in suite order, without the test cases that were not run.
    #[serde(rename = "cells")]
    pub cases: Vec<TestCaseLine<'a>>,
}

/// The aggregated result of one test case.
#[derive(Clone, Debug, Serialize)]
pub struct TestCaseLine<'a> {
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
    /// The result per class, over the test case's runs.
    pub(crate) classes: BTreeMap<Class, Validity>,
    #[serde(skip)]
    pub runs: Vec<&'a Entry>,
    /// Total duration of the runs.
    pub(crate) took_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) experiments: Option<Coverage>,
    /// The run that determines the test case's result. See [`Entry::precedence`].
    pub worst: &'a Entry,
}

/// What a [`Summary`] has apart from the night's runs.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Frame {
    /// The nightly's directory, as shown in suggested commands.
    #[serde(skip)]
    pub dir: PathBuf,
    /// Start time in UTC.
    pub begun_at: String,
    pub host: String,
    pub software: Builds,
    /// What the night ran without, with the reasons.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub omitted: BTreeSet<String>,
    /// Seed of the first run.
    pub seed: u64,
    pub budget_ms: u64,
    /// Elapsed time, excluding the time between an interruption and its resume.
    pub spent_ms: u64,
    /// The reason why the nightly ended before its budget was spent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_early: Option<String>,
    /// The runs whose history, logs and data were deleted for lack of space.
    pub evicted: Vec<PathBuf>,
    #[serde(skip)]
    pub interrupted: bool,
    /// True while the runs wait for a follow-up.
    #[serde(skip)]
    pub is_paused: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    /// The shards of a merged night.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ShardReport>,
    /// The inputs that a merge did not use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<String>,
    #[serde(skip)]
    pub known: KnownIssues,
    /// The night's id in the register.
    #[serde(skip)]
    pub night: String,
    #[serde(skip)]
    pub register: Register,
    /// The runs that follow-ups have made on tonight's builds. They give no test case its verdict.
    #[serde(skip)]
    pub attempts: Vec<Entry>,
    /// The known issues that their scenarios have ruled out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub retired: Vec<String>,
    /// The code coverage of each build that has any, by the flags that select it.
    #[serde(rename = "coverage", skip_serializing_if = "BTreeMap::is_empty")]
    pub executed: BTreeMap<String, Executed>,
}

impl Frame {
    pub fn of(dir: &Path, manifest: &Manifest, spent_ms: u64) -> Self {
        let machine = nix::sys::utsname::uname();
        let host = machine.map(|machine| machine.nodename().to_string_lossy().into_owned());
        Self {
            dir: near(dir),
            begun_at: manifest.begun_at.clone(),
            host: host.unwrap_or_default(),
            seed: manifest.seed,
            budget_ms: manifest.budget_ms,
            spent_ms,
            shard: manifest.shard,
            known: manifest.known(),
            software: manifest.software.clone(),
            omitted: manifest.omitted.clone(),
            night: manifest.id(),
            ..Self::default()
        }
    }
}

/// Summarizes `tonight` and compares it with the earlier `nights`, which are ordered newest first.
pub fn summary<'a>(
    cases: &'a [TestCaseInfo],
    tonight: &'a [Entry],
    nights: &'a [Vec<Entry>],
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
    let untested = untested(cases, tonight, nights, not_run);
    let has_started =
        |case: &TestCaseInfo| tonight.iter().any(|it| it.case == case.name && !it.lacks_cluster());
    let tested = cases.iter().filter(|case| verdict(case, tonight).is_some() && has_started(case));
    let tested: Vec<_> = tested.map(|case| &case.release).collect();
    let earlier: Vec<_> = nights.iter().map(|night| assessments(night)).collect();
    // A shard has only a part of the night's runs, so the merge decides.
    let is_whole = frame.shard.is_none_or(|shard| shard.count() == 1);
    let too_few_risky_states = if is_whole { shortfalls(cases, tonight) } else { Vec::new() };
    let is_complete = has_all_shards
        && !frame.interrupted
        && untested.iter().all(|it| it.case.optional)
        && too_few_risky_states.is_empty();
    let group = |select: fn(&Entry) -> Vec<Finding>| defects(cases, tonight, &frame, select);
    let mut episodes = by_system(cases, tonight, |it| &it.episodes);
    episodes.retain(|_, counts| !counts.is_empty());
    let mut combinations = by_system(cases, tonight, |it| &it.combinations);
    combinations.retain(|_, counts| !counts.reached().is_empty());
    Summary {
        outcome: outcome(tonight, &frame.attempts, is_complete),
        defects: Defects {
            failing: group(Entry::failures),
            unconfirmed: group(|entry| entry.assessment.unconfirmed.clone()),
            known: group(|entry| entry.assessment.known.clone()),
        },
        tonight,
        nights,
        suite: cases,
        known_issues: statuses(&frame.known, &tested, &assessments(tonight), &earlier),
        untested,
        entries: tonight.len(),
        classes: classes(&tonight.iter().chain(&frame.attempts).collect::<Vec<_>>()),
        risky_states: by_system(cases, tonight, |it| &it.risky_states),
        combinations,
        episodes,
        pairs: pairs(cases, tonight),
        too_few_risky_states,
        unconfirmed: tonight.iter().filter(|run| !run.assessment.unconfirmed.is_empty()).collect(),
        new: news(tonight, nights),
        nights_before: nights.len(),
        cases: cases.iter().filter_map(|case| line(case, tonight)).collect(),
        frame,
    }
}

/// Returns the worst outcome of any run. A night that was interrupted, or that lacks a shard, the
/// verdict of a required test case or most risky states, is unknown at best.
fn outcome(tonight: &[Entry], attempts: &[Entry], is_complete: bool) -> Outcome {
    let failed = attempts.iter().filter(|it| it.outcome == Outcome::Failed || it.is_unconfirmed());
    if !tonight.is_empty() && tonight.iter().chain(failed.clone()).all(Entry::lacks_cluster) {
        return Outcome::Unavailable;
    }
    match tonight
        .iter()
        .chain(failed)
        .min_by_key(|entry| entry.precedence())
        .map(|entry| entry.outcome)
    {
        Some(Outcome::Passed | Outcome::Known) if !is_complete => Outcome::Unknown,
        worst => worst.unwrap_or(Outcome::Unknown),
    }
}

pub(super) const fn status_of(outcome: Outcome) -> Status {
    match outcome {
        Outcome::Passed | Outcome::Known => Status::Passed,
        Outcome::Failed => Status::Failed,
        Outcome::Unknown | Outcome::Unavailable => Status::Incomplete,
    }
}

fn assessments(night: &[Entry]) -> Vec<&Assessment> {
    night.iter().map(|entry| &entry.assessment).collect()
}

fn by_system<'a>(
    cases: &'a [TestCaseInfo],
    tonight: &[Entry],
    counts: fn(&Assessment) -> &RiskyStateCounts,
) -> BTreeMap<&'a str, RiskyStateCounts> {
    let mut by_system: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for case in cases {
        let runs = tonight.iter().filter(|entry| entry.case == case.name);
        by_system.entry(&case.system).or_default().extend(runs.map(|it| counts(&it.assessment)));
    }
    by_system.into_iter().map(|(system, runs)| (system, RiskyStateCounts::sum(runs))).collect()
}

fn pairs<'a>(cases: &'a [TestCaseInfo], tonight: &[Entry]) -> BTreeMap<&'a str, Pairs> {
    let mut by_system: BTreeMap<&str, Pairs> = BTreeMap::new();
    for case in cases {
        for entry in tonight.iter().filter(|it| it.case == case.name) {
            by_system.entry(&case.system).or_default().add(&entry.assessment.pairs);
        }
    }
    by_system.retain(|_, pairs| !pairs.is_empty());
    by_system
}

/// Groups the findings that `select` takes from each run. A defect's example is its smallest run.
fn defects(
    cases: &[TestCaseInfo],
    tonight: &[Entry],
    frame: &Frame,
    select: fn(&Entry) -> Vec<Finding>,
) -> NewFindings {
    let mut runs: Vec<_> = tonight.iter().chain(&frame.attempts).collect();
    // The shortest run is often one that the budget stopped before it could prove its loss.
    let has_loss = |entry: &Entry| entry.assessment.violations().any(|it| it.anomaly == LOST_WRITE);
    runs.sort_by_key(|entry| {
        (!has_loss(entry), entry.attempt_of.is_some(), !entry.is_scenario, entry.took_ms)
    });
    let mut found = NewFindings::default();
    for entry in runs {
        let case = cases.iter().find(|case| case.name == entry.case);
        let system = case.map_or(&entry.case, |case| &case.system);
        let run = Sighting { system, command: &entry.command, dir: &frame.dir.join(&entry.run) };
        found.add_as(&select(entry), run, |finding| frame.register.name_of(system, finding));
    }
    for finding in &mut found.0 {
        let tracked = frame.register.of(&finding.system, &finding.name);
        (finding.id, finding.state) = tracked.map(|it| (it.id.clone(), it.state())).unzip();
        finding.conclusions = tracked.and_then(Tracked::conclusions);
        let mut own = cases.iter().filter(|case| case.system == finding.system);
        finding.build =
            own.find_map(|case| frame.software.of_case(&case.name)).map(ToString::to_string);
    }
    found
}

/// Aggregates the runs of `case`. Returns `None` if it did not run.
fn line<'a>(case: &'a TestCaseInfo, tonight: &'a [Entry]) -> Option<TestCaseLine<'a>> {
    let runs: Vec<&Entry> = tonight.iter().filter(|entry| entry.case == case.name).collect();
    let count = |wanted: Outcome| runs.iter().filter(|entry| entry.outcome == wanted).count();
    let worst = *runs.iter().min_by_key(|entry| entry.precedence())?;
    Some(TestCaseLine {
        name: &case.name,
        system: case.system.clone(),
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

impl TestCaseLine<'_> {
    /// Returns the number of runs whose cluster started.
    pub(super) const fn started(&self) -> usize {
        self.passed + self.known + self.failed + self.unknown
    }

    /// Returns the names of the defects that keep the test case from passing.
    pub(super) fn defects(&self) -> Vec<String> {
        Vec::from_iter(self.runs.iter().flat_map(|run| run.defects()).collect::<BTreeSet<_>>())
    }
}

impl Summary<'_> {
    pub const fn is_shard(&self) -> bool {
        self.frame.shard.is_some()
    }

    /// Returns the findings that fail the night and that no webhook has received since they appeared or
    /// came back, and tonight's fixes of those that one has received.
    pub fn unannounced(&self, report: &Report) -> Announcement {
        let headline = report.headline();
        let Frame { register, software, night, .. } = &self.frame;
        let mut findings = self.defects.failing.clone();
        findings
            .0
            .retain(|it| !register.of(&it.system, &it.name).is_some_and(|it| it.is_announced));
        let is_fixed = |it: &&Tracked| it.is_announced && it.state_in(night) == Some(State::Fixed);
        let fix = |Tracked { id, name, system, .. }: &Tracked| {
            let mut own = self.cases.iter().filter(|case| case.system == *system);
            let build = own.find_map(|case| software.of_case(case.name)).map(ToString::to_string);
            Fix { id: id.clone(), name: name.clone(), system: system.clone(), build }
        };
        let builds: BTreeSet<_> = software.iter().map(|(_, build, _)| build.to_string()).collect();
        Announcement {
            status: report.status,
            summary: format!("Highwater nightly on {}: {headline}", self.frame.host),
            builds: Vec::from_iter(builds),
            findings,
            fixed: register.findings().into_iter().filter(is_fixed).map(fix).collect(),
        }
    }
}
