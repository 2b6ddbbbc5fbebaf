//! Loads the history that a command works on: a stored run, a history file or imported files.

mod files;
mod progress;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use checkers::Verdict;
use history::{Event, History};
use import::convert_with_progress;
use import::{Conversion, Options, Source};

use self::files::{InputFile, bad_data};
use super::RunDir;
use crate::process::exit::Failure;

/// A history with its verdict.
pub struct Input {
    /// The input as the user named it.
    pub name: String,
    /// The history file, or the first imported file.
    pub path: PathBuf,
    pub history: History,
    /// The run's stored verdict if there is one, and otherwise a verdict computed from the history.
    pub verdict: Verdict,
    /// Present if the input is a stored run.
    pub run_dir: Option<RunDir>,
}

impl Input {
    /// Returns the Unix time, in nanoseconds, at which the history starts.
    pub fn started_ns(&self) -> Option<i64> {
        let of_run = || import::time_of(&self.run_dir.as_ref()?.read_test().ok()?.started_at).ok();
        self.history.source.info.started_ns.or_else(of_run)
    }
}

/// Reads one history from `paths`.
pub fn load(paths: &[PathBuf], results: &Path, options: &Options) -> Result<Input, Failure> {
    let files = HistoryFiles::one(paths, results, options)?;
    let history = files.read()?;
    let run_dir = files.run_dir.clone();
    let stored = run_dir.as_ref().and_then(|run| {
        let warn =
            |error: &anyhow::Error| tracing::warn!("{error:#}; checking the history instead");
        run.read_verdict().inspect_err(warn).ok().flatten()
    });
    let verdict =
        stored.unwrap_or_else(|| diagnosis::judge(&history, &checkers::Options::default()));
    let (name, path) = (files.name.clone(), files.files[0].path.clone());
    Ok(Input { name, path, history, verdict, run_dir })
}

/// The files that make up one history.
pub struct HistoryFiles {
    pub name: String,
    /// The input files. There is always at least one.
    files: Vec<InputFile>,
    is_native: bool,
    pub run_dir: Option<RunDir>,
    options: Options,
}

impl HistoryFiles {
    /// Resolves `paths` to histories. Each run or Highwater history file is a separate history, and
    /// all other files are merged into one.
    pub fn all(paths: &[PathBuf], results: &Path, options: &Options) -> Result<Vec<Self>, Failure> {
        let mut histories: Vec<Self> = Vec::new();
        for path in paths {
            let (files, run_dir) = files::resolve(path, results)?;
            let name = path.display().to_string();
            let is_native = match files.as_slice() {
                [file] => import::is_native(file, options)?,
                _ => false,
            };
            match histories.iter_mut().find(|history| !history.is_native && !is_native) {
                Some(merged) => {
                    merged.name = format!("{}, {name}", merged.name);
                    merged.files.extend(files);
                }
                None => histories.push(Self {
                    name,
                    files,
                    is_native,
                    run_dir,
                    options: options.clone(),
                }),
            }
        }
        Ok(histories)
    }

    /// Like [`HistoryFiles::all`], for commands that take a single history.
    pub fn one(paths: &[PathBuf], results: &Path, options: &Options) -> Result<Self, Failure> {
        let latest = ["latest".into()];
        let all = Self::all(if paths.is_empty() { &latest } else { paths }, results, options)?;
        <[Self; 1]>::try_from(all).map(|[only]| only).map_err(|_| {
            Failure::usage("a run or a Highwater history cannot be combined with other inputs")
        })
    }

    pub fn read(&self) -> Result<History, Failure> {
        let mut history = if self.is_native {
            self.read_native(|file| History::read(file))?
        } else {
            self.convert()?.into_history()?
        };
        for config in &self.options.assume {
            config.apply(&mut history.source.info);
        }
        Ok(history)
    }

    pub fn events(&self) -> Result<Vec<Event>, Failure> {
        if self.is_native {
            return self.read_native(|file| Event::read_all(file));
        }
        Ok(self.convert()?.events().collect())
    }

    pub fn convert(&self) -> Result<Conversion, Failure> {
        if self.is_native {
            return Err(bad_data(&self.name, "this is already a Highwater history"));
        }
        let files: Vec<&dyn Source> = self.files.iter().map(|file| file as &dyn Source).collect();
        let bar = progress::Bar::new();
        Ok(convert_with_progress(&files, &self.options, &|read, total| bar.update(read, total))?)
    }

    fn read_native<T>(
        &self,
        read: impl FnOnce(&mut dyn std::io::Read) -> Result<T, history::ReadError>,
    ) -> Result<T, Failure> {
        let file = &self.files[0];
        self.options.reject_for_history(file.name())?;
        let mut input = file.open().map_err(|error| bad_data(file.name(), error))?;
        read(&mut input).map_err(|error| bad_data(file.name(), error))
    }
}
