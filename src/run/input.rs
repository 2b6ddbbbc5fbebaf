//! Loads the history that a command works on: a stored run, a history file or imported files.

use std::fs;
use std::path::{Path, PathBuf};

use checkers::Verdict;
use history::{Event, History};

use super::store::{self, RunDir};
use crate::process::exit::Failure;

/// A history with its verdict.
pub(crate) struct Input {
    /// The input as the user named it.
    pub(crate) name: String,
    /// The history file, or the first imported file.
    pub(crate) path: PathBuf,
    pub(crate) history: History,
    /// The stored verdict of a run if it has one, and otherwise a fresh one.
    pub(crate) verdict: Verdict,
    /// Present if the input is a stored run.
    pub(crate) run_dir: Option<RunDir>,
    bytes: Vec<u8>,
}

impl Input {
    /// Reads the history again as raw events.
    pub(crate) fn events(&self) -> Result<Vec<Event>, Failure> {
        Event::read_all(self.bytes.as_slice()).map_err(|error| bad_data(&self.path, error))
    }

    /// Returns the Unix time, in nanoseconds, at which the history starts.
    pub(crate) fn started_ns(&self) -> Option<i64> {
        let of_run = || import::time_of(&self.run_dir.as_ref()?.read_test().ok()?.started_at).ok();
        self.history.source.info.started_ns.or_else(of_run)
    }
}

/// Reads one history from `paths`.
pub(crate) fn load(
    paths: &[PathBuf],
    results: &Path,
    format: &Option<import::Format>,
) -> Result<Input, Failure> {
    let first = paths.first().map_or(Path::new("latest"), PathBuf::as_path);
    let name = first.display().to_string();
    let run_dir = (!first.is_file()).then(|| store::find(results, &name)).transpose();
    let run_dir = run_dir.map_err(|error| Failure::bad_data(format!("{error:#}")))?;
    let path = run_dir.as_ref().map_or_else(|| first.to_owned(), RunDir::history);
    let read = |path: &Path| fs::read(path).map_err(|error| bad_data(path, error));
    let mut bytes = Vec::new();
    if let Some(format) = format {
        let mut files = Vec::new();
        for path in paths {
            files.push(import::Input { name: path.display().to_string(), bytes: read(path)? });
        }
        let imported = import::import(*format, &files);
        for event in imported.map_err(|error| Failure::bad_data(error.to_string()))?.events {
            event.write_line(&mut bytes).map_err(|error| bad_data(&path, error))?;
        }
    } else {
        bytes = read(&path)?;
    }
    let history = History::read(bytes.as_slice()).map_err(|error| bad_data(&path, error))?;
    let stored = run_dir.as_ref().and_then(|run| run.read_verdict().ok().flatten());
    let verdict = stored.unwrap_or_else(|| checkers::judge(&history));
    Ok(Input { name, path, history, verdict, run_dir, bytes })
}

fn bad_data(path: &Path, error: impl std::fmt::Display) -> Failure {
    Failure::bad_data(format!("{}: {error}", path.display()))
}
