//! Runs a plan in a child process.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Parser;
use rig::internal::plan::Plan;
use rig::internal::plan::patch::PlanPatch;
use rig::internal::process::exit::Failure;
use rig::internal::process::output::{Format, OutputArgs};

use super::job::{Job, Timeout};

/// Empties `dir`, stores `plan` in it, and returns the job that runs the plan.
pub fn plan_job(plan: &Plan, dir: PathBuf) -> Result<Job, Failure> {
    // Ignore the error: the directory exists only if an interrupted campaign left it behind.
    let _ = fs::remove_dir_all(&dir);
    let args = vec!["test".to_owned(), store_plan(plan, &dir)?];
    Ok(Job::new(args, dir, Timeout::of_plan(plan)))
}

/// Stores `plan` in `dir`, and returns the flag that runs it.
pub(super) fn store_plan(plan: &Plan, dir: &Path) -> Result<String, Failure> {
    let file = dir.join("plan.json");
    write_file(&file, &serde_json::json!(plan).to_string())?;
    Ok(format!("--plan={}", file.display()))
}

/// The flags of `highwater test` that a suite or a seeded bug lists.
#[derive(Clone, Debug, Parser)]
#[command(name = "highwater test", no_binary_name = true, disable_help_flag = true)]
pub(crate) struct ListedFlags {
    #[command(flatten)]
    pub patch: PlanPatch,
    #[command(flatten)]
    output: OutputArgs,
}

impl ListedFlags {
    pub(crate) fn read(words: &[impl AsRef<str>]) -> Result<Self, Failure> {
        Self::try_parse_from(words.iter().map(AsRef::as_ref))
            .map_err(|error| Failure::usage(error.to_string().trim()))
    }

    /// Returns the job that runs these flags with `seed`.
    pub(crate) fn job(&self, seed: u64, dir: PathBuf, timeout: Timeout) -> Job {
        let mut job = Job::test(&self.patch, seed, dir, timeout);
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
