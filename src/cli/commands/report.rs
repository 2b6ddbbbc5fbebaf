//! `highwater report`: renders a history as HTML or SVG, or bundles its finding.

use std::fs;
use std::path::PathBuf;

use report::page::{Known, page_of_input, svg_chart};
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use rig::run::input::Input;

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
    let (path, contents) = match &args.svg {
        Some(path) => (path.clone(), svg_chart(&input.history, &input.verdict)),
        None => (
            args.output.clone().unwrap_or_else(|| default_path(args, &input)),
            page_of_input(&input, overview_of(&input, None)?.as_ref(), &known_of(&input))?,
        ),
    };
    fs::write(&path, contents)
        .map_err(|error| Failure::usage(format!("cannot write {}: {error}", path.display())))?;
    print(&path.display().to_string())?;
    Ok(Exit::Valid)
}

fn known_of(input: &Input) -> Known {
    let sentences = notices_of(input);
    match &input.run_dir {
        Some(run) => with_defects(sentences, run, &input.verdict),
        None => Known { sentences, ..Known::default() },
    }
}

fn default_path(args: &ReportArgs, input: &Input) -> PathBuf {
    match (&input.run_dir, args.input.paths.as_slice()) {
        (Some(run), _) => run.path().join("report.html"),
        (None, [file]) if file.is_file() => file.with_extension("html"),
        _ => "report.html".into(),
    }
}
