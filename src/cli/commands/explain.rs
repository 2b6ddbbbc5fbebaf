//! `highwater explain`: the timeline and root cause of a lost record.

use super::stored::{Recorded, print_json, recorded};
use crate::cli::{ExplainArgs, Format};
use crate::process::console::print;
use crate::process::exit::{Exit, Failure};
use crate::report::explain::{story, subjects, texts};

/// Prints an explanation of each selected record.
///
/// # Errors
/// Fails if the run, record or anomaly does not exist, or the run's files are corrupt.
pub(super) fn explain(args: &ExplainArgs) -> Result<Exit, Failure> {
    let Recorded { run, path, history, verdict } = recorded(&args.results, &args.run)?;
    let begun_ns = run.read_test().ok().and_then(|test| import::time_of(&test.started_at).ok());
    let found = subjects(&history, &verdict, args.what.as_ref())
        .map_err(|error| Failure::bad_data(format!("{}: {error}", path.display())))?;
    let stories: Vec<_> =
        found.into_iter().map(|subject| story(&history, run.path(), begun_ns, subject)).collect();
    match args.format {
        Format::Json => print_json(&stories)?,
        Format::Human if stories.is_empty() && history.operations.is_empty() => {
            print("This run never began: its history has no operation. Its driver.log says why.")?;
        }
        Format::Human if stories.is_empty() => print(
            "Nothing was found in this run that must not be. A record is explained by its place, such as orders-0@123, or its value, orders-0:17.",
        )?,
        Format::Human => print(&texts(&stories))?,
    }
    // The process is about to exit, and dropping a million operations takes longer than the
    // explanation itself.
    std::mem::forget(history);
    Ok(Exit::Valid)
}
