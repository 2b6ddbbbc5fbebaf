//! `highwater explain`: the cause and timeline of a finding, record or partition.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use campaign::findings::{Located, locate};
use campaign::known::candidates;
use campaign::night::relative_system_of;
use checkers::Validity;
use diagnosis::overview::{Overview, overview};
use history::History;
use report::explain::{
    self, Context, Diagnosis, Explanation, Screenful, diagnose, explanation_report,
    overview_report, subjects,
};
use report::plain_text::{sanitized, shell_path};
use report::terminal::{headline, notice_lines, warnings};
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};
use rig::store::input::Input;
use rig::store::{RunDir, near};
use serde::Serialize;

use super::stored::{notices_of, print_json};
use crate::cli::{ExplainArgs, Format, GivenFlag, campaigns, given_flags};

const NO_VERDICT: &str = "do not show which writes were acknowledged";

/// An element of the JSON output. The first one carries the overview and the known issues.
#[derive(Serialize)]
struct Entry {
    #[serde(skip_serializing_if = "Option::is_none")]
    overview: Option<Overview>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    known_issues: Vec<String>,
    #[serde(flatten)]
    explanation: Explanation,
}

fn entries(
    mut explanations: Vec<Explanation>,
    mut overview: Option<Overview>,
    mut known: Vec<String>,
) -> Vec<Entry> {
    if overview.is_some() && explanations.is_empty() {
        explanations.push(Explanation::default());
    }
    explanations
        .into_iter()
        .map(|explanation| Entry {
            overview: overview.take(),
            known_issues: std::mem::take(&mut known),
            explanation,
        })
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

/// Returns what precedes and what follows the explanations.
fn frame(input: &Input, overview: Option<&Overview>) -> (String, String) {
    let Input { history, verdict, .. } = input;
    let warnings = Some(warnings(verdict)).filter(|it| !it.is_empty());
    let warnings = warnings.map_or_default(|it| format!("\n{it}"));
    let head = format!("{}\n{}", headline(verdict), notice_lines(&notices_of(input)));
    match overview.map(|it| (it, overview_report(it))) {
        Some((overview, summary)) if history.operations.is_empty() => {
            let files =
                if overview.examined.has_broker_files { "broker files" } else { "these logs" };
            (summary, format!("\nThe verdict is unknown: {files} {NO_VERDICT}.\n{warnings}"))
        }
        Some((_, summary)) if !summary.is_empty() => (format!("{head}\n{summary}"), warnings),
        _ => (head, warnings),
    }
}

/// Says why there is nothing to explain, or how to select something.
fn without_subject(input: &Input, overview: Option<&Overview>) -> String {
    let Input { history, verdict, .. } = input;
    if let Some(overview) = overview.filter(|_| history.operations.is_empty()) {
        let named = overview.partitions.iter().map(|it| &it.partition);
        let logged = history.broker_events.iter().filter_map(|it| it.value.partition.as_ref());
        let hint = |name: &String| {
            format!("\nTo see a timeline, add a partition ({}).\n", sanitized(name))
        };
        named.chain(logged).next().map_or_default(hint)
    } else if input.run_dir.is_some() && history.operations.is_empty() {
        "The workload never started; see driver.log in the run directory.\n".to_owned()
    } else if verdict.valid == Validity::Unknown {
        format!(
            "No violations found; `highwater show` lists the missing evidence.\n{}",
            hint(history)
        )
    } else {
        format!("No violations found.\n{}", hint(history))
    }
}

/// Names the flag that shows everything, and the command that reduces `main` if it is a violation.
fn next_steps(input: &Input, paths: &[PathBuf], main: &Explanation) -> Result<String, Failure> {
    let mut text = "\nAdd --all for every cause and its whole timeline.\n".to_owned();
    let is_violation = |name: &&String| input.verdict.broken().any(|it| it == *name);
    let anomaly = main.subject.anomaly.as_ref().filter(is_violation);
    let Some(anomaly) = anomaly.filter(|_| paths.iter().all(|it| it.as_os_str() != "-")) else {
        return Ok(text);
    };
    let run = input.run_dir.as_ref().map(|it| vec![near(it.path())]);
    let mut words: Vec<_> =
        run.as_deref().unwrap_or(paths).iter().map(|it| shell_path(it)).collect();
    let flags = given_flags(std::env::args_os());
    let flags = flags.iter().filter(|it| it.name != "format").flat_map(GivenFlag::words);
    words.extend(flags.map(|it| shell_path(Path::new(&it))));
    let system = input.run_dir.as_ref().map_or(Ok(None), |it| relative_system_of(it.path()))?;
    words.extend(system.map(|it| format!("--system {}", shell_path(Path::new(&it)))));
    let own = main.subject.diagnoses.first().filter(|it| it.anomaly == *anomaly);
    let target = own.and_then(Diagnosis::known_cause).map_or(anomaly.as_str(), |it| it.id());
    let _ = writeln!(text, "Next: highwater shrink {} --anomaly {target}", words.join(" "));
    Ok(text)
}

/// Prints an explanation of each selected subject.
///
/// # Errors
/// Fails if the input is missing or corrupt, or does not contain the selected subject.
pub(super) fn explain(args: &ExplainArgs) -> Result<Exit, Failure> {
    let (input, mut selector) = args.split_selector();
    if let Some(campaign) = campaigns::named(&args.results, &input.paths)
        && let Err(reason) = campaigns::failed_run(&campaign)?
        && selector.is_none()
    {
        return match args.format {
            Format::Json => print_json(&entries(Vec::new(), None, Vec::new())),
            Format::Human => print(&format!("Nothing to explain: {reason}.")),
        }
        .map(|()| Exit::Valid);
    }
    let paths = input.paths.clone();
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
        // The run may have the same anomaly with a cause, which is another finding.
        let same = subjects.iter().enumerate().filter(|it| it.1.anomaly.as_ref() == Some(&anomaly));
        let same = same.min_by_key(|it| it.1.diagnoses.iter().any(|it| it.known_cause().is_some()));
        let own = own.or(same.map(|it| it.0));
        subjects = own.map(|at| vec![subjects.remove(at)]).unwrap_or(subjects);
    }
    // Whoever selects a partition or a record wants its whole timeline.
    let is_brief = args.format == Format::Human
        && !args.all
        && subjects.first().is_some_and(|it| it.anomaly.is_some());
    subjects.truncate(if is_brief { 1 } else { usize::MAX });
    let explanations: Vec<_> =
        subjects.into_iter().map(|it| explain::explain(&context, it)).collect();
    let overview = if selector.is_none() { overview_of(&input, Some(&diagnoses))? } else { None };
    if args.format == Format::Json {
        print_json(&entries(explanations, overview, notices_of(&input).known_issues))?;
    } else {
        let (head, mut tail) = frame(&input, overview.as_ref());
        let started_ns = history.source.info.started_ns;
        let body = match explanations.first() {
            Some(main) if is_brief => {
                tail += &next_steps(&input, &paths, main)?;
                let others = selector.is_none().then_some((verdict, &diagnoses[..]));
                let other_lines = if overview.is_some() { 0 } else { head.lines().count() };
                Screenful { main, others, started_ns }.text(other_lines + tail.lines().count())
            }
            Some(_) => explanation_report(&explanations, started_ns),
            None => without_subject(&input, overview.as_ref()),
        };
        print(format!("{head}{body}{tail}").trim_end())?;
    }
    // The process is about to exit, and dropping a million operations takes longer than the
    // explanation itself.
    std::mem::forget(input);
    Ok(Exit::Valid)
}
