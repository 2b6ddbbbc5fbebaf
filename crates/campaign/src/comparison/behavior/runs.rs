//! Compares the stored runs of a comparison.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use checkers::Validity;
use checkers::Verdict;
use diagnosis::Identified;
use history::lane::LanePlan;
use nemesis::{Action, Step, parse_steps};
use report::explain::diagnose_run;
use rig::plan::Plan;
use rig::process::exit::Failure;
use rig::scenario::{self, Expectation, compare_run};
use rig::store::RunDir;

use super::align::{align, extend_differences};
use super::cell::{Cell, Field, Status};
use super::compared::Compared;
use super::deliberate::{Deliberate, Runs};
use super::failure::{self, Failed};
use super::outcome::Outcome;
use super::rerun::{Rerun, decide};
use super::settling::{MIN_TIMER, timer_of};
use super::side::{Side, names, read_timeline};
use super::timeline::Timeline;
use super::violation::Violation;
use crate::result::{RecordCounts, findings_of};
use crate::run_findings::all_findings;

const VALID: &str = "valid";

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

pub(super) fn unsupported(plan: &Plan) -> Option<&str> {
    match expected(plan)? {
        Expectation::Unsupported(reason) => Some(reason),
        _ => None,
    }
}

/// Compares one scenario. Also returns the next rerun of each undecided step that lacks one.
pub(super) fn compare(
    sides: [&Side; 2],
    index: usize,
    deliberate: &Deliberate,
) -> Result<(Compared, Vec<Rerun>), Failure> {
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
        undecided: Vec::new(),
        reruns: Vec::new(),
        steps: Vec::new(),
        violations: Vec::new(),
    };
    if !compared.problems.is_empty() {
        return Ok((compared, Vec::new()));
    }
    let steps = parse_steps(&scenario.steps).map_err(Failure::bad_data)?;
    let mut timelines = [Timeline::default(), Timeline::default()];
    let verdicts = runs.each_ref().map(|run| read_verdict(run.as_ref()));
    let stored = || runs.iter().map(Option::as_ref).zip(&verdicts);
    for ((side, (run, verdict)), timeline) in sides.iter().zip(stored()).zip(&mut timelines) {
        let warnings = verdict.iter().flat_map(Verdict::warnings_with_lines);
        compared.warnings.extend(warnings.map(|text| format!("{}: {text}", side.name)));
        if let Err(error) = load(run, verdict, &steps, &plans[0].lanes, timeline) {
            timeline.keep_satisfied_steps();
            compared.problems.push(format!("{}: {error:#}", side.name));
        }
    }
    let tests = runs.iter().flatten().filter_map(|run| run.read_test().ok());
    let timer = tests.map(|test| timer_of(&test.settings)).fold(MIN_TIMER, Duration::max);
    if runs.iter().all(Option::is_some) {
        compared.steps = align(&steps, timelines.each_ref(), timer);
    }
    let as_expected =
        [0, 1].map(|side| is_as_expected(plans[side], runs[side].as_ref(), &verdicts[side]));
    let expect_the_same = expected(plans[0]) == expected(plans[1]);
    let [one, other] =
        timelines.each_ref().map(|it| it.verdict.as_deref().filter(|it| *it != VALID));
    if let (Some(end), true) = (compared.steps.last_mut(), one.is_some() && one == other) {
        let [one, other] = [0, 1].map(|side| -> Result<_, Failure> {
            Ok(Failed {
                is_as_expected: as_expected[side],
                findings: runs[side].as_ref().map_or(Ok(Vec::new()), all_findings)?,
                records: verdicts[side].as_ref().map_or_default(RecordCounts::of),
            })
        });
        let has_load = steps.iter().any(|step| step.action == Action::Load(true));
        end.cells.extend(failure::cells(&[one?, other?], expect_the_same, has_load));
    }
    let pair = Runs {
        scenario: &scenario.name,
        systems: names(sides, index),
        differ_as_expected: !expect_the_same && as_expected == [true; 2],
    };
    let reason = |cell: &Cell| deliberate.reason(&pair, cell);
    let mut cells = compared.steps.iter().flat_map(|it| &it.cells);
    let verdict = cells.rfind(|it| it.field == Field::Verdict);
    if verdict.is_some_and(|it| it.status == Status::Different && reason(it).is_none()) {
        compared.violations = violations(&runs, &verdicts);
    }
    for violation in &compared.violations {
        violation.decide(&timelines[violation.side], &mut compared.steps);
    }
    let is_open = |cell: &Cell| cell.status == Status::Undecided && reason(cell).is_none();
    let mut missing = Vec::new();
    for step in 0..compared.steps.len().min(steps.len()) {
        for rerun in Rerun::ladder(&steps, &compared.steps[step], timer) {
            if !compared.steps[step].cells.iter().any(is_open) {
                break;
            }
            let played = [0, 1]
                .map(|side| sides[side].finished_rerun(&rerun.plan(plans[side]), &rerun.steps));
            let [Some(one), Some(other)] = played else {
                missing.push(rerun);
                break;
            };
            decide(
                &mut compared.steps[step],
                &align(&rerun.steps, [&one.1, &other.1], timer)[step],
            );
            extend_differences(&mut compared.steps);
            compared.reruns.extend([one.0, other.0].map(|run| run.path().to_owned()));
        }
    }
    compared.conclude(reason);
    Ok((compared, missing))
}

fn violations(runs: &[Option<RunDir>; 2], verdicts: &[StoredVerdict; 2]) -> Vec<Violation> {
    let [Ok(one), Ok(other)] = verdicts else { return Vec::new() };
    let of = |side: usize| {
        let diagnoses = diagnose_run(runs[side].as_ref()?, [one, other][side]);
        Violation::new(side, [one, other], &diagnoses)
    };
    [1, 0].into_iter().filter_map(of).collect()
}

/// Joins the anomalies that fail `verdict`, those of lanes with their signatures.
fn anomalies(verdict: &Verdict, lanes: &[LanePlan]) -> String {
    // The verdict of a compared lane is compared with its responses.
    let has_other_lanes = lanes.is_empty() || lanes.iter().any(|lane| !lane.compared);
    let findings =
        findings_of(verdict).into_iter().filter(|it| has_other_lanes || !it.is_of_lane());
    let names: BTreeSet<_> =
        findings.map(|it| if it.is_of_lane() { it.label() } else { it.anomaly }).collect();
    Vec::from_iter(names).join(", ")
}

/// Reads as much of `run` into `timeline` as possible. Fails unless the run is complete.
fn load(
    run: Option<&RunDir>,
    verdict: &StoredVerdict,
    steps: &[Step],
    lanes: &[LanePlan],
    timeline: &mut Timeline,
) -> anyhow::Result<()> {
    let run = run.context("no stored run has this build and these steps and configs")?;
    *timeline = read_timeline(run, steps)?;
    let verdict = verdict.as_ref().map_err(|reason| anyhow!("{reason}"))?;
    ensure!(verdict.valid != Validity::Unknown, "{}", verdict.reasons_with_lines().join("; "));
    if let Some(step) = timeline.missed_interception(steps) {
        bail!("`{step}` saw no such message");
    }
    let anomalies = anomalies(verdict, lanes);
    timeline.verdict = Some(if anomalies.is_empty() { VALID.to_owned() } else { anomalies });
    ensure!(!timeline.partitions.is_empty(), "no broker reported a partition state");
    ensure!(
        !timeline.checkpoints.is_empty(),
        "the run has no stable states; play it with --resume"
    );
    Ok(())
}
