//! Runs a plan in a child process.

use std::fs;
use std::path::{Path, PathBuf};

use clap::builder::Resettable;
use clap::{CommandFactory as _, Parser};
use rig::plan::Plan;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::resolve::resolve;
use rig::plan::syntax::flag::{GivenFlag, flags_of};
use rig::process::exit::Failure;
use rig::process::output::{Format, OutputArgs};
use rig::scenario::{Expectation, PlannedScenario, Scenario, plan_all};
use serde_json::{Value as Json, json};

use super::job::{Job, Timeout};

pub(super) const PLAN_FILE: &str = "plan.json";

/// Empties `dir`, stores `plan` in it, and returns the job that runs the plan.
pub fn plan_job(plan: &Plan, dir: PathBuf) -> Result<Job, Failure> {
    // Ignore the error: the directory exists only if an interrupted campaign left it behind.
    let _ = fs::remove_dir_all(&dir);
    let args = vec!["test".to_owned(), store_plan(&json!(plan), &dir)?];
    Ok(Job::new(args, dir, Timeout::of_plan(plan)))
}

/// Like [`plan_job`], but the job passes with the anomalies that the plan's scenario expects.
pub(crate) fn expecting_job(plan: &Plan, dir: PathBuf) -> Result<Job, Failure> {
    let job = plan_job(plan, dir)?;
    let Some(scenario) = plan.scenario.as_ref().filter(|it| it.expected != Expectation::Valid)
    else {
        return Ok(job);
    };
    let (name, expected) = (scenario.name.clone(), scenario.expected.clone());
    let planned = json!([PlannedScenario { name, expected, plan: plan.clone() }]);
    let args = vec!["scenario".to_owned(), "run".to_owned(), store_plan(&planned, &job.dir)?];
    Ok(Job { args, ..job })
}

/// Returns the plans of `scenarios` with `patch`, or without any, the plan of `patch`.
pub(crate) fn resolve_plans(patch: &PlanPatch, scenarios: &[Scenario]) -> Result<Json, Failure> {
    Ok(if scenarios.is_empty() {
        json!(resolve(&[patch])?)
    } else {
        json!(plan_all(scenarios, patch)?)
    })
}

/// Stores `plan` in `dir`, and returns the flag that runs it.
pub(crate) fn store_plan(plan: &Json, dir: &Path) -> Result<String, Failure> {
    let file = dir.join(PLAN_FILE);
    write_file(&file, &plan.to_string())?;
    Ok(format!("--plan={}", file.display()))
}

/// The runs of a suite's test case or of a seeded bug, which differ only in their seeds.
#[derive(Clone, Debug, Default, Parser)]
#[command(name = "highwater test", no_binary_name = true, disable_help_flag = true)]
pub(crate) struct JobTemplate {
    #[command(flatten)]
    pub patch: PlanPatch,
    #[command(flatten)]
    output: OutputArgs,
    /// The scenarios that `patch` applies to. Empty for random schedules.
    #[arg(skip)]
    scenarios: Vec<Scenario>,
}

impl JobTemplate {
    pub(crate) fn of_scenarios(scenarios: Vec<Scenario>, patch: PlanPatch) -> Self {
        Self { patch, scenarios, ..Self::default() }
    }

    /// Parses the flags of `highwater test` that a file lists.
    pub(crate) fn read(words: &[impl AsRef<str>]) -> Result<Self, Failure> {
        Self::try_parse_from(words.iter().map(AsRef::as_ref))
            .map_err(|error| Failure::usage(error.to_string().trim()))
    }

    /// Returns the flags in `words`, in their order. They may be only a part of a command line.
    pub(crate) fn flags(words: &[String]) -> Result<Vec<GivenFlag>, Failure> {
        let mut command = Self::command().mut_args(|flag| flag.requires(Resettable::Reset));
        command.build();
        let matches = command.try_get_matches_from_mut(words);
        let matches = matches.map_err(|error| Failure::usage(error.to_string().trim()))?;
        let mut flags = flags_of(&command, &matches);
        flags.sort_by_key(|flag| {
            let definition = command.get_arguments().find(|it| it.get_long() == Some(&flag.name));
            matches.index_of(definition?.get_id().as_str())
        });
        Ok(flags)
    }

    pub(crate) fn scenarios(&self) -> &[Scenario] {
        &self.scenarios
    }

    /// Returns the plans of the scenarios, if any.
    pub(crate) fn scenario_plans(&self) -> Result<Vec<Plan>, Failure> {
        self.scenarios.iter().map(|scenario| scenario.plan(&self.patch)).collect()
    }

    /// Returns the job for `seed`.
    pub(crate) fn job(&self, seed: u64, dir: PathBuf, timeout: Timeout) -> Job {
        let mut job = Job::test(&self.patch, seed, dir, timeout);
        if !self.scenarios.is_empty() {
            // Only this command compares a verdict with the expected one.
            job.args = vec!["scenario".to_owned(), "run".to_owned()];
            job.scenarios.clone_from(&self.scenarios);
        }
        let OutputArgs { quiet, verbose, format } = self.output;
        let flags = [
            ("--quiet", usize::from(quiet)),
            ("--verbose", usize::from(verbose)),
            ("--format=json", usize::from(format == Format::Json)),
        ];
        job.args.extend(flags.into_iter().flat_map(|(flag, count)| vec![flag.to_owned(); count]));
        job
    }
}

/// Writes a plan or scenario file, creating its parent directories.
pub fn write_file(path: &Path, text: &str) -> Result<(), Failure> {
    let written =
        path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, text));
    written
        .map_err(|error| Failure::internal(format!("failed to write {}: {error}", path.display())))
}
