//! Plays the scenarios of a comparison, and compares the stored runs.

use std::collections::BTreeSet;
use std::fs::File;
use std::ops::ControlFlow::Continue;
use std::path::PathBuf;

use anyhow::{Context as _, anyhow, bail, ensure};
use checkers::Validity;
use checkers::internal::Verdict;
use checkers::internal::diagnosis::history_lines::by_line;
use history::Event;
use nemesis::internal::{Step, parse_steps};
use rig::internal::plan::Plan;
use rig::internal::process::exit::Failure;
use rig::internal::process::interrupt::Interrupts;
use rig::internal::run::store::{self, RunDir};
use rig::internal::scenario::{self, Expectation, compare_run};
use tracing::info;

use super::align::align;
use super::deliberate::{Deliberate, Runs};
use super::report::{Compared, Difference, Outcome, Report};
use super::timeline::Timeline;
use crate::record::findings_of;
use crate::{plan_job, repeat};

/// One system's part of a comparison.
pub struct Side {
    pub name: String,
    pub dir: PathBuf,
    /// One plan per scenario, in the same order on every side.
    pub plans: Vec<Plan>,
}

impl Side {
    /// Returns the directory for `plan`, and its stored run. A run of another scenario, version,
    /// client or config keeps its directory, so that a mistaken `--resume` destroys no result.
    fn locate(&self, plan: &Plan) -> (PathBuf, Option<RunDir>) {
        let (mut dir, mut number) = (self.dir.join(&plan.name), 1);
        loop {
            let run = store::newest(&dir).and_then(|run| Some((run.read_test().ok()?.plan, run)));
            match run {
                None => return (dir, None),
                Some((stored, run)) if is_same_test(&stored, plan) => return (dir, Some(run)),
                Some(_) => number += 1,
            }
            dir = self.dir.join(format!("{}~{number}", plan.name));
        }
    }

    fn stored(&self, plan: &Plan) -> Option<RunDir> {
        self.locate(plan).1
    }

    fn needs_run(&self, plan: &Plan) -> bool {
        let verdict = self.stored(plan).and_then(|run| run.read_verdict().ok().flatten());
        verdict.is_none_or(|verdict| verdict.valid == Validity::Unknown)
    }
}

fn is_same_test(stored: &Plan, plan: &Plan) -> bool {
    stored.steps() == plan.steps()
        && stored.cluster == plan.cluster
        && stored.client == plan.client
        && stored.topic_config == plan.topic_config
        && stored.lanes == plan.lanes
        && stored.queue == plan.queue
}

fn expected(plan: &Plan) -> Option<&Expectation> {
    Some(&plan.scenario.as_ref()?.expected)
}

/// The verdict of a side's run, or the reason why there is none.
type StoredVerdict = Result<Verdict, String>;

fn read_verdict(run: Option<&RunDir>) -> StoredVerdict {
    let stored =
        run.map_or(Ok(None), RunDir::read_verdict).map_err(|error| format!("{error:#}"))?;
    stored.ok_or_else(|| "the run ended without a verdict".to_owned())
}

fn is_as_expected(plan: &Plan, run: Option<&RunDir>, verdict: &StoredVerdict) -> bool {
    let outcome = || Some(compare_run(expected(plan)?, verdict.as_ref().ok()?, &run?.history()));
    outcome() == Some(scenario::Outcome::AsExpected)
}

fn unsupported(plan: &Plan) -> Option<&str> {
    match expected(plan)? {
        Expectation::Unsupported(reason) => Some(reason),
        _ => None,
    }
}

/// Plays each scenario that has no conclusive stored run. Returns the error of the first run whose
/// cluster could not be started.
pub async fn play_missing(sides: &[Side], jobs: usize) -> Result<Option<Failure>, Failure> {
    let mut wanted = Vec::new();
    for (index, baseline) in sides[0].plans.iter().enumerate() {
        let mut plans: Vec<_> = sides.iter().map(|side| (side, &side.plans[index])).collect();
        plans.retain(|(_, plan)| unsupported(plan).is_none());
        if unsupported(baseline).is_none() && plans.len() > 1 {
            wanted.extend(plans);
        }
    }
    let (missing, reused): (Vec<_>, Vec<_>) =
        wanted.into_iter().partition(|(side, plan)| side.needs_run(plan));
    if !reused.is_empty() {
        let (reused, missing) = (reused.len(), missing.len());
        info!("stored runs that are reused, with their own seeds: {reused}; to play: {missing}");
    }
    let (mut finished, mut unavailable) = (0, None);
    // Create jobs lazily, because each one deletes the run that it replaces.
    let pending = missing
        .iter()
        .enumerate()
        .map(|(index, (side, plan))| Ok((index, plan_job(plan, side.locate(plan).0)?)));
    repeat(pending, jobs, &Interrupts::watch()?, |index, record| {
        let (side, plan) = missing[index];
        finished += 1;
        let run = format!("{} on {}", plan.name, side.name);
        if record.outcome == crate::Outcome::Unavailable {
            let message = format!("{run}: {}", record.last_line);
            info!("{finished}/{}: {message}", missing.len());
            unavailable.get_or_insert(Failure::unavailable(message));
        } else {
            info!("{finished}/{}: {run} took {} s", missing.len(), record.took.as_secs());
        }
        if let Some(run) = side.stored(plan).filter(|_| !plan.keep_data && !record.has_findings()) {
            run.remove_data();
        }
        Ok(Continue(()))
    })
    .await?;
    Ok(unavailable)
}

/// Compares each side's stored runs with those of the first.
pub fn compare_stored(sides: &[Side]) -> Result<Report, Failure> {
    let deliberate =
        Deliberate::built_in().map_err(|error| Failure::internal(error.to_string()))?;
    let mut scenarios = Vec::new();
    for other in &sides[1..] {
        for index in 0..other.plans.len() {
            scenarios.push(compare([&sides[0], other], index, &deliberate)?);
        }
    }
    scenarios.sort_by_key(|scenario| scenario.outcome);
    Ok(Report { scenarios })
}

fn compare(sides: [&Side; 2], index: usize, deliberate: &Deliberate) -> Result<Compared, Failure> {
    let plans = sides.map(|side| &side.plans[index]);
    let scenario = plans[0].scenario.as_ref().context("the plan has no scenario")?;
    let runs = sides.map(|side| side.stored(&side.plans[index]));
    let reasons = sides
        .iter()
        .filter_map(|side| Some(format!("{}: {}", side.name, unsupported(&side.plans[index])?)));
    let mut compared = Compared {
        scenario: scenario.name.clone(),
        systems: sides.map(|side| side.name.clone()),
        runs: runs.each_ref().map(|run| Some(run.as_ref()?.path().to_owned())),
        outcome: Outcome::Unsupported,
        problems: reasons.collect(),
        warnings: Vec::new(),
        differences: Vec::new(),
        steps: Vec::new(),
    };
    if !compared.problems.is_empty() {
        return Ok(compared);
    }
    let steps = parse_steps(&scenario.steps).map_err(Failure::bad_data)?;
    let mut timelines = [Timeline::default(), Timeline::default()];
    let verdicts = runs.each_ref().map(|run| read_verdict(run.as_ref()));
    let stored = || runs.iter().map(Option::as_ref).zip(&verdicts);
    for ((side, (run, verdict)), timeline) in sides.iter().zip(stored()).zip(&mut timelines) {
        let warnings = verdict.iter().flat_map(|verdict| &verdict.stats.warnings);
        compared.warnings.extend(warnings.map(|text| format!("{}: {}", side.name, by_line(text))));
        if let Err(error) = load(run, verdict, &steps, timeline) {
            timeline.keep_satisfied_steps();
            compared.problems.push(format!("{}: {error:#}", side.name));
        }
    }
    if runs.iter().all(Option::is_some) {
        compared.steps = align(&steps, timelines.each_ref());
    }
    compared.differences = Difference::find_all(&compared.steps);
    let pair = Runs {
        scenario: &scenario.name,
        systems: plans.map(|plan| plan.cluster.system.name()),
        differ_as_expected: expected(plans[0]) != expected(plans[1])
            && plans.iter().zip(stored()).all(|(plan, (run, it))| is_as_expected(plan, run, it)),
    };
    for difference in &mut compared.differences {
        difference.deliberate = deliberate.reason(&pair, &difference.cell).map(str::to_owned);
    }
    compared.outcome = if compared.differences.iter().any(|it| it.deliberate.is_none()) {
        Outcome::Different
    } else if !compared.problems.is_empty() {
        Outcome::Incomplete
    } else if compared.differences.is_empty() {
        Outcome::Same
    } else {
        Outcome::Deliberate
    };
    Ok(compared)
}

/// Joins the anomalies that fail `verdict`, those of lanes with their signatures.
fn anomalies(verdict: &Verdict) -> String {
    let findings = findings_of(verdict).into_iter();
    let names: BTreeSet<_> =
        findings.map(|it| if it.is_of_lane() { it.label() } else { it.anomaly }).collect();
    Vec::from_iter(names).join(", ")
}

/// Reads as much of `run` into `timeline` as possible. Fails unless the run is complete.
fn load(
    run: Option<&RunDir>,
    verdict: &StoredVerdict,
    steps: &[Step],
    timeline: &mut Timeline,
) -> anyhow::Result<()> {
    let run = run.context("no stored run has these steps and configs")?;
    let read = || -> anyhow::Result<Timeline> {
        Ok(Timeline::new(steps, &Event::read_all(File::open(run.history())?)?)?)
    };
    *timeline = read().with_context(|| format!("cannot read {}", run.history().display()))?;
    let verdict = verdict.as_ref().map_err(|reason| anyhow!("{reason}"))?;
    ensure!(verdict.valid != Validity::Unknown, "{}", by_line(&verdict.reasons().join("; ")));
    if let Some(step) = timeline.missed_interception(steps) {
        bail!("`{step}` saw no such message");
    }
    let anomalies = anomalies(verdict);
    timeline.verdict = Some(if anomalies.is_empty() { "valid".to_owned() } else { anomalies });
    ensure!(!timeline.partitions.is_empty(), "no broker reported a partition state");
    Ok(())
}
