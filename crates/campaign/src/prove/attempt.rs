//! A single run, either with a seeded bug enabled or without it as a control.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use checkers::is_gray_box;
use diagnosis::excused;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::patch::options::Config;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::scenario::find;
use rig::store;
use serde::{Deserialize, Serialize};

use super::case::Case;
use crate::known::{BUILT_IN_NAME, KnownIssues, load};
use crate::result::{Finding, Outcome, RunRecord};
use crate::rounds::{Goal, Search, Session};
use crate::runner::{Job, JobTemplate, SEEDED_BUGS, Timeout, assess};

const PROBE_INTERVAL: Duration = Duration::from_millis(100);
const RECOVERY_LIMIT: Duration = Duration::from_secs(10);
/// Short enough that the budget of one bug covers several clusters.
const SESSION_BUDGET: Duration = Duration::from_secs(30);

/// The test to run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum TestKind {
    Scenario(String),
    /// `highwater test` with these flags.
    Random(String),
    /// A session of rounds.
    Rounds,
}

impl TestKind {
    /// Returns a short label.
    pub(crate) fn words(&self) -> &str {
        match self {
            Self::Scenario(name) => name,
            Self::Random(_) => "random schedule",
            Self::Rounds => "rounds",
        }
    }

    /// Returns the runs of this test, with the defaults of a proof.
    pub(super) fn template(&self) -> Result<JobTemplate, Failure> {
        let mut patch = PlanPatch::default();
        patch.probing.probe_interval = Some(PROBE_INTERVAL);
        patch.nemesis.recovery_limit = Some(RECOVERY_LIMIT);
        match self {
            Self::Scenario(name) => {
                Ok(JobTemplate::of_scenarios(find(std::slice::from_ref(name))?, patch))
            }
            Self::Rounds => Ok(JobTemplate::default()),
            Self::Random(flags) => {
                let mut template =
                    JobTemplate::read(&flags.split_whitespace().collect::<Vec<_>>())?;
                template.patch = patch.then(&template.patch);
                Ok(template)
            }
        }
    }
}

/// Context shared by all runs of a proof.
pub(super) struct Context {
    /// Where runs are stored.
    pub(super) results: PathBuf,
    /// Whether to ignore anomalies that are visible to the observer but not to clients.
    pub(super) black_box_only: bool,
    /// Broker config overrides, as `KEY=VALUE`.
    pub(super) system_config: Vec<String>,
    /// The built-in known issues.
    pub(super) known: Arc<KnownIssues>,
    /// The interrupt signals, which are forwarded to the runs.
    pub(super) interrupts: Interrupts,
}

/// Returns the options of `course` with `bug` enabled, or without a bug as the control, and the
/// directory of its run.
fn prepare(
    context: &Context,
    case: &Case,
    bug: Option<&str>,
    course: &TestKind,
    seed: u64,
) -> Result<(JobTemplate, PathBuf), Failure> {
    let kind = if bug.is_some() { "bug" } else { "control" };
    let run = context.results.join(format!("{}-{kind}-{seed}-{}", case.bug, slug(course)));
    let configs = context.system_config.iter().cloned();
    let configs = configs.chain(bug.map(|bug| format!("{SEEDED_BUGS}={bug}"))).map(Config);
    let mut template = course.template()?;
    template.patch.cluster.system_config.get_or_insert_default().extend(configs);
    Ok((template, run))
}

/// Builds the job of a scenario or a random run, with `bug` enabled or as the control.
pub(super) fn job(
    context: &Context,
    case: &Case,
    bug: Option<&str>,
    course: &TestKind,
    seed: u64,
    timeout: Timeout,
) -> Result<Job, Failure> {
    let (template, run) = prepare(context, case, bug, course, seed)?;
    Ok(template.job(seed, run, timeout))
}

/// Builds the job of a session of rounds with the bug, which follows `ordinal` other sessions.
pub(super) fn session_job(
    context: &Context,
    case: &Case,
    (seed, ordinal): (u64, u64),
    timeout: Timeout,
) -> Result<Job, Failure> {
    let (template, run) = prepare(context, case, Some(case.bug), &TestKind::Rounds, seed)?;
    let search = Search::open(&template.patch, (*context.known).clone(), &context.results, None)?;
    let search = search.map_err(Failure::usage)?;
    let mut session = search.session((seed, Goal::FirstFinding), timeout.wall_time(), ordinal)?;
    session.budget = session.budget.min(SESSION_BUDGET);
    Ok(Job { timeout, ..session.job(run)? })
}

/// Builds the job that repeats the failed round of the session in `dir` without its bug. The same
/// seed could choose other precise faults, because they depend on traces.
pub(super) fn control_of_round(context: &Context, case: &Case, dir: &Path) -> Result<Job, Failure> {
    let mut plan = store::find(dir, &dir.to_string_lossy())?.read_test()?.plan;
    plan.cluster.system_config.remove(SEEDED_BUGS);
    let run = context.results.join(format!("{}-control-{}-rounds", case.bug, plan.seed));
    Session::new(plan, Goal::Repeat, Duration::ZERO, (*context.known).clone()).job(run)
}

pub(super) fn built_in_issues() -> Result<KnownIssues, Failure> {
    // Without a start time, no issue has expired.
    Ok(KnownIssues::new(load(&[BUILT_IN_NAME.to_owned()], &[])?, ""))
}

/// Describes a run's result for the proof's table.
pub(super) fn describe(record: &RunRecord, black_box_only: bool) -> String {
    let found = anomalies(record, black_box_only);
    match record.outcome {
        Outcome::Passed | Outcome::Known => "nothing".to_owned(),
        Outcome::Failed if !found.is_empty() => found.join(", "),
        Outcome::Failed if record.has_findings() => {
            "no verdict: only gray-box anomalies were found".to_owned()
        }
        Outcome::Failed => format!("no verdict: {}", record.last_line),
        Outcome::Unknown if record.is_stopped() || !record.assessment.unconfirmed.is_empty() => {
            format!("no verdict: {record}")
        }
        Outcome::Unknown | Outcome::Unavailable => {
            format!("no verdict: {}", record.assessment.reason())
        }
    }
}

/// Returns the anomalies that count as catching a bug, those visible to clients first.
pub(super) fn anomalies(record: &RunRecord, black_box_only: bool) -> Vec<String> {
    let mut names = record.assessment.anomalies();
    names.retain(|name| !(black_box_only && is_gray_box(name)));
    names.sort_by_key(|name| is_gray_box(name));
    names
}

/// Returns the signatures of the built-in known issues that together accept every finding of the
/// runs in `dir`. Empty if a finding remains, so that a night would fail. Blocks the thread.
pub(super) fn accepting_issues(
    dir: &Path,
    known: &KnownIssues,
) -> Result<BTreeSet<String>, Failure> {
    let assessed = assess(&store::list(dir)?, Some(known))?;
    let findings = if assessed.run.missed_expectation { &[][..] } else { &assessed.run.violations };
    Ok(signatures_if_known(findings, known))
}

fn signatures_if_known(findings: &[Finding], known: &KnownIssues) -> BTreeSet<String> {
    let matched = findings.iter().filter(|it| known.matches(it));
    let is_known = !excused(findings, |it| known.matches(it)).contains(&false);
    matched
        .filter(|_| is_known)
        .filter_map(|it| Some(it.signature.as_ref()?.id.to_string()))
        .collect()
}

fn slug(course: &TestKind) -> String {
    course.words().replace(['/', ' ', '.'], "-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::fixtures::{caused_by, record, rerun};

    #[test]
    fn catch_is_known_only_if_every_finding_is() {
        let known = built_in_issues().unwrap();
        let cause = "transaction.delayed-end-txn";
        let mut findings = caused_by(cause, &["lost-write", "torn-txn"]).assessment.findings;
        assert_eq!(signatures_if_known(&findings, &known), [cause.to_owned()].into());
        findings.extend(caused_by("transaction.wrong-marker", &["G1a"]).assessment.findings);
        assert!(signatures_if_known(&findings, &known).is_empty());
    }

    #[test]
    fn unconfirmed_finding_is_named() {
        let record = rerun(&["stuck-hw"], &[]);
        assert_eq!(describe(&record, false), "no verdict: unconfirmed: stuck-hw");
    }

    #[test]
    fn gray_box_anomalies_sort_last_and_can_be_excluded() {
        let record = record(&["hw-regression", "lost-write"]);
        assert_eq!(anomalies(&record, false), ["lost-write", "hw-regression"]);
        assert_eq!(anomalies(&record, true), ["lost-write"]);
    }
}
