//! `highwater explain`: the cause and timeline of a finding, record or partition.

use campaign::internal::findings::{Located, locate};
use campaign::internal::known::candidates;
use checkers::Validity;
use checkers::internal::diagnosis::overview::{Overview, overview};
use history::History;
use report::internal::explain::{
    self, Context, Diagnosis, Explanation, diagnose, explanation_report, overview_report, subjects,
};
use report::internal::plain_text::sanitized;
use report::internal::terminal::{headline, warnings};
use rig::internal::process::console::print;
use rig::internal::process::exit::{Exit, Failure};
use rig::internal::run::input::Input;
use rig::internal::run::store::RunDir;
use serde::Serialize;

use super::stored::print_json;
use crate::cli::{ExplainArgs, Format, campaigns};

const NO_VERDICT: &str = "do not show which writes were acknowledged";

/// An element of the JSON output. The first one carries the overview.
#[derive(Serialize)]
struct Entry {
    #[serde(skip_serializing_if = "Option::is_none")]
    overview: Option<Overview>,
    #[serde(flatten)]
    explanation: Explanation,
}

fn entries(mut explanations: Vec<Explanation>, mut overview: Option<Overview>) -> Vec<Entry> {
    if overview.is_some() && explanations.is_empty() {
        explanations.push(Explanation::default());
    }
    explanations
        .into_iter()
        .map(|explanation| Entry { overview: overview.take(), explanation })
        .collect()
}

/// Says how to select a timeline, with a partition of `history` as the example.
fn hint(history: &History) -> String {
    let mut logs = history.names.iter().zip(&history.logs);
    let used = logs.find(|(_, log)| !log.sends.is_empty() || !log.batches.is_empty());
    let Some(name) = used.map(|(name, _)| sanitized(name)) else { return String::new() };
    format!(
        "To see a timeline, add a partition ({name}), an offset ({name}@123) or a record id \
         ({name}:17).\n"
    )
}

/// Summarizes the broker files of `input`, if it has any. Diagnoses it unless `diagnoses` is given.
pub(super) fn overview_of(
    input: &Input,
    diagnoses: Option<&[Diagnosis]>,
) -> Result<Option<Overview>, Failure> {
    let Input { history, verdict, .. } = input;
    let found = match diagnoses {
        _ if input.run_dir.is_some() => None,
        Some(diagnoses) => overview(history, diagnoses),
        None => overview(history, &diagnose(history, verdict)),
    };
    found.map(|it| Ok(Overview { candidates: candidates(&it)?, ..it })).transpose()
}

/// Prints an explanation of each selected subject.
///
/// # Errors
/// Fails if the input is missing or corrupt, or does not contain the selected subject.
pub(super) fn explain(args: &ExplainArgs) -> Result<Exit, Failure> {
    let (input, mut selector) = args.split_selector();
    if let Some(campaign) = campaigns::named(&args.results, &input.paths)
        && let Err(reason) = campaigns::failed_run(&campaign)
        && selector.is_none()
    {
        return match args.format {
            Format::Json => print_json(&entries(Vec::new(), None)),
            Format::Human => print(&format!("Nothing to explain: {reason}.")),
        }
        .map(|()| Exit::Valid);
    }
    let (input, mut finding) = input.load_finding(&args.results)?;
    if let Some((id, run)) = selector.as_ref().zip(input.run_dir.as_ref())
        && let Some(found) = locate(&args.results, id, Some(RunDir::open(run.path().to_owned())))?
    {
        (selector, finding) = (None, Some(found));
    }
    let context = Context::of(&input);
    let Context { history, verdict, .. } = context;
    let diagnoses = explain::diagnose_with_configs(history, verdict, context.run_dir);
    let mut subjects = subjects(history, verdict, &diagnoses, selector.as_deref())
        .map_err(|error| Failure::bad_data(format!("{}: {error:#}", input.name)))?;
    if let Some(Located { anomaly: Some(anomaly), cause, .. }) =
        finding.filter(|_| selector.is_none())
    {
        let has_cause = |it: &Diagnosis| Some(&it.cause) == cause.as_ref();
        let own = subjects.iter().position(|it| it.diagnoses.first().is_some_and(has_cause));
        let own =
            own.or_else(|| subjects.iter().position(|it| it.anomaly.as_ref() == Some(&anomaly)));
        subjects = own.map(|at| vec![subjects.remove(at)]).unwrap_or(subjects);
    }
    let explanations: Vec<_> =
        subjects.into_iter().map(|it| explain::explain(&context, it)).collect();
    let overview = if selector.is_none() { overview_of(&input, Some(&diagnoses))? } else { None };
    if args.format == Format::Json {
        print_json(&entries(explanations, overview))?;
    } else {
        let summary = overview.as_ref().map(overview_report).unwrap_or_default();
        let has_only_broker_files = overview.is_some() && history.operations.is_empty();
        let mut body = if !explanations.is_empty() {
            explanation_report(&explanations, history.source.info.started_ns)
        } else if has_only_broker_files {
            let named = overview.iter().flat_map(|it| &it.partitions).map(|it| &it.partition);
            let logged = history.broker_events.iter().filter_map(|it| it.value.partition.as_ref());
            let hint = |name: &String| {
                format!("\nTo see a timeline, add a partition ({}).\n", sanitized(name))
            };
            named.chain(logged).next().map(hint).unwrap_or_default()
        } else if input.run_dir.is_some() && history.operations.is_empty() {
            "The workload never started; see driver.log in the run directory.\n".to_owned()
        } else if verdict.valid == Validity::Unknown {
            format!(
                "No violations found; `highwater show` lists the missing evidence.\n{}",
                hint(history)
            )
        } else {
            format!("No violations found.\n{}", hint(history))
        };
        let head = if has_only_broker_files {
            let has_brokers = overview.as_ref().is_some_and(|it| it.examined.has_broker_files);
            let files = if has_brokers { "broker files" } else { "these logs" };
            body.extend(["\nThe verdict is unknown: ", files, " ", NO_VERDICT, ".\n"]);
            summary
        } else if summary.is_empty() {
            format!("{}\n", headline(verdict))
        } else {
            format!("{}\n\n{summary}", headline(verdict))
        };
        print(format!("{head}{body}\n{}", warnings(verdict)).trim_end())?;
    }
    // The process is about to exit, and dropping a million operations takes longer than the
    // explanation itself.
    std::mem::forget(input);
    Ok(Exit::Valid)
}
