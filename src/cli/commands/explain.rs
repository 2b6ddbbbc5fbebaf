//! `highwater explain`: the cause and timeline of a finding, record or partition.

use checkers::Validity;
use report::internal::explain::{self, Context, diagnose, explanation_report, subjects};
use report::internal::terminal::{headline, warnings};
use rig::internal::process::console::print;
use rig::internal::process::exit::{Exit, Failure};

use super::stored::print_json;
use crate::cli::{ExplainArgs, Format};

const HINT: &str = "To see a timeline, add a partition (orders-0), an offset (orders-0@123) or a record id (orders-0:17).";

/// Prints an explanation of each selected subject.
///
/// # Errors
/// Fails if the input is missing or corrupt, or does not contain the selected subject.
pub(super) fn explain(args: &ExplainArgs) -> Result<Exit, Failure> {
    let (input, selector) = args.split_selector();
    let input = input.load(&args.results)?;
    let context = Context::of(&input);
    let Context { history, verdict, .. } = context;
    let subjects = subjects(history, verdict, &diagnose(history, verdict), selector.as_deref())
        .map_err(|error| Failure::bad_data(format!("{}: {error:#}", input.name)))?;
    let explanations: Vec<_> =
        subjects.into_iter().map(|it| explain::explain(&context, it)).collect();
    if args.format == Format::Json {
        print_json(&explanations)?;
    } else {
        let body = if !explanations.is_empty() {
            explanation_report(&explanations, history.source.info.started_ns)
        } else if input.run_dir.is_some() && history.operations.is_empty() {
            "The workload never started; see driver.log in the run directory.\n".to_owned()
        } else if verdict.valid == Validity::Unknown {
            format!("No violations found; `highwater show` lists the missing evidence.\n{HINT}\n")
        } else {
            format!("No violations found.\n{HINT}\n")
        };
        print(format!("{}\n{body}\n{}", headline(verdict), warnings(verdict)).trim_end())?;
    }
    // The process is about to exit, and dropping a million operations takes longer than the
    // explanation itself.
    std::mem::forget(input);
    Ok(Exit::Valid)
}
