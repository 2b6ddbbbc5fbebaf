//! `highwater report`: renders a run as HTML or SVG.

use std::fs;
use std::path::{Path, PathBuf};

use checkers::Verdict;
use history::History;

use super::stored::{Recorded, read_history, recorded};
use crate::cli::ReportArgs;
use crate::process::console::print;
use crate::process::exit::{Exit, Failure};
use crate::report::page::{page_of_history, page_of_run, picture};

/// Writes the report of a stored run or a history file.
///
/// # Errors
/// Returns a bad-data failure if the run is missing or corrupt, and a usage failure if the output
/// cannot be written.
pub(super) fn report(args: &ReportArgs) -> Result<Exit, Failure> {
    let file = Path::new(&args.run);
    let (history, verdict, page, place): (History, Verdict, _, PathBuf) = if file.is_file() {
        let history = read_history(file)?;
        let verdict = checkers::judge(&history);
        let name = file.display().to_string();
        let page = page_of_history(&history, &verdict, &name);
        (history, verdict, page, file.with_extension("html"))
    } else {
        let Recorded { run, history, verdict, .. } = recorded(&args.results, &args.run)?;
        let page = page_of_run(&run, &history, &verdict, false);
        (history, verdict, page, run.path().join("report.html"))
    };
    let wrong = |path: &Path, error: std::io::Error| {
        Failure::usage(format!("{} cannot be written: {error}", path.display()))
    };
    if let Some(path) = &args.svg {
        let drawn = picture(&history, &verdict, "").map_err(Failure::internal)?;
        fs::write(path, drawn).map_err(|error| wrong(path, error))?;
        print(&path.display().to_string())?;
        return Ok(Exit::Valid);
    }
    let place = args.output.clone().unwrap_or(place);
    fs::write(&place, page?).map_err(|error| wrong(&place, error))?;
    print(&place.display().to_string())?;
    Ok(Exit::Valid)
}
