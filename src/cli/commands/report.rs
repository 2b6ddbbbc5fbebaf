//! `highwater report`: renders a history as HTML or SVG, or bundles its finding.

use std::fs;
use std::path::PathBuf;

use report::page::{Known, page_of_input, svg_chart};
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use rig::process::new_file::write_new;
use rig::store::input::Input;

use super::explain::overview_of;
use super::stored::notices_of;
use crate::cli::ReportArgs;
use crate::known_issues::with_defects;

/// Writes the report and prints its path.
///
/// # Errors
/// Returns a bad-data failure if the input is missing or corrupt, and a usage failure if the output
/// cannot be written.
pub(super) fn report(args: &ReportArgs) -> Result<Exit, Failure> {
    let input = args.input.load(&args.results)?;
    if let Some(dir) = &args.bundle {
        return super::bundle::write(args, &input, dir);
    }
    let contents = match &args.svg {
        Some(_) => svg_chart(&input.history, &input.verdict),
        None => page_of_input(&input, overview_of(&input, None)?.as_ref(), &known_of(&input))?,
    };
    let of_run = input.run_dir.as_ref().map(|run| run.path().join("report.html"));
    let path = match args.svg.clone().or_else(|| args.output.clone()).or(of_run) {
        Some(path) => {
            fs::write(&path, contents).map_err(|error| {
                Failure::usage(format!("cannot write {}: {error}", path.display()))
            })?;
            path
        }
        None => write_new(&usual_path(&args.input.paths), &contents)?,
    };
    print(&path.display().to_string())?;
    Ok(Exit::Valid)
}

fn known_of(input: &Input) -> Known {
    let notices = notices_of(input);
    match &input.run_dir {
        Some(run) => with_defects(notices, run, &input.verdict),
        None => Known { notices, ..Known::default() },
    }
}

fn usual_path(inputs: &[PathBuf]) -> PathBuf {
    match inputs {
        [file] if file.is_file() => file.with_extension("html"),
        _ => "report.html".into(),
    }
}
