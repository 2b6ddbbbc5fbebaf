//! Computes a verdict from the stored history of a run.

use std::fs::File;
use std::path::Path;

use checkers::CustomChecker;
use checkers::{Options, Verdict};
use history::History;

use crate::process::exit::Failure;

/// Runs the built-in and `custom` checkers on the history in `path`, which may be compressed.
///
/// # Errors
/// Returns a bad-data failure with the file name and, for a parse error, the line number.
pub fn judge(path: &Path, custom: &[&dyn CustomChecker]) -> Result<Verdict, Failure> {
    Ok(diagnosis::judge(&read_history(path)?, &Options { custom, ..Options::default() }))
}

/// Reads the history in `path`, with the errors of [`judge`].
pub fn read_history(path: &Path) -> Result<History, Failure> {
    let bad_data = |reason: String| Failure::bad_data(format!("{}: {reason}", path.display()));
    let file = File::open(path).map_err(|error| bad_data(error.to_string()))?;
    History::read(file).map_err(|error| bad_data(error.to_string()))
}
