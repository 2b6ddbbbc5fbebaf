//! Runs a plan in a child process.

use std::fs;
use std::path::{Path, PathBuf};

use super::job::{Job, Timeout};
use crate::plan::Plan;
use crate::process::exit::Failure;

/// Empties `dir`, stores `plan` in it, and returns the job that runs the plan.
pub(crate) fn plan_job(plan: &Plan, dir: PathBuf) -> Result<Job, Failure> {
    // Ignore the error: the directory exists only if an interrupted campaign left it behind.
    let _ = fs::remove_dir_all(&dir);
    let file = dir.join("plan.json");
    write_file(&file, &serde_json::json!(plan).to_string())?;
    let args = vec!["test".to_owned(), format!("--plan={}", file.display())];
    Ok(Job::new(args, dir, Timeout::of_plan(plan)))
}

/// Writes a plan or scenario file, creating its parent directories.
pub(crate) fn write_file(path: &Path, text: &str) -> Result<(), Failure> {
    let written =
        path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, text));
    written
        .map_err(|error| Failure::internal(format!("failed to write {}: {error}", path.display())))
}
