//! `highwater runs` and `show`, and helpers for loading stored runs.

use std::fmt::Write as _;
use std::fs::File;
use std::path::{Path, PathBuf};

use checkers::Verdict;
use history::History;
use serde::Serialize;
use serde_json::json;

use crate::cli::{Format, RunsArgs, ShowArgs};
use crate::process::console::print;
use crate::process::exit::{Exit, Failure};
use crate::report::offset_events::{KeyOffset, events_at, offset_report};
use crate::report::terminal::run_report;
use crate::run::store::{self, RunDir};

/// Resolves `path`, a history file or a run directory, to an existing history file.
pub(super) fn history_of(path: &Path) -> Result<PathBuf, Failure> {
    if !path.exists() {
        return Err(Failure::bad_data(format!("{}: there is no such file", path.display())));
    }
    if !path.is_dir() {
        return Ok(path.to_owned());
    }
    let history = RunDir::open(path.to_owned()).history();
    if history.exists() {
        Ok(history)
    } else {
        Err(Failure::bad_data(format!(
            "{}: the folder holds no history.jsonl (nor history.jsonl.zst)",
            path.display()
        )))
    }
}

/// Reads a history, adding the path to any error.
pub(super) fn read_history(path: &Path) -> Result<History, Failure> {
    let wrong = |error: String| Failure::bad_data(format!("{}: {error}", path.display()));
    let file = File::open(path).map_err(|error| wrong(error.to_string()))?;
    History::read(file).map_err(|error| wrong(error.to_string()))
}

/// A stored run with its history and verdict.
pub(super) struct Recorded {
    pub(super) run: RunDir,
    /// Path of the history file.
    pub(super) path: PathBuf,
    pub(super) history: History,
    pub(super) verdict: Verdict,
}

/// Loads the run named by `text`. Runs the checkers if it has no readable verdict.
///
/// # Errors
/// Returns a bad-data failure if the run is missing or its history is corrupt.
pub(super) fn recorded(results: &Path, text: &str) -> Result<Recorded, Failure> {
    let run = store::find(results, text).map_err(bad_data)?;
    let path = history_of(run.path())?;
    let history = read_history(&path)?;
    let verdict = match run.read_verdict() {
        Ok(Some(verdict)) => verdict,
        _ => checkers::judge(&history),
    };
    Ok(Recorded { run, path, history, verdict })
}

/// Lists stored runs.
pub(super) fn runs(args: &RunsArgs) -> Result<Exit, Failure> {
    let runs = store::list(&args.results).map_err(bad_data)?;
    let rows: Vec<serde_json::Value> = runs.iter().map(row).collect();
    if args.format == Format::Json {
        print_json(&rows)?;
        return Ok(Exit::Valid);
    }
    let mut text = String::new();
    for row in &rows {
        let word = |name: &str| row[name].as_str().unwrap_or_default().to_owned();
        let _ = writeln!(
            text,
            "{:<48} {:<14} {:<10} seed {:<18} {}",
            word("run"),
            word("system"),
            word("verdict"),
            row["seed"],
            word("anomalies")
        );
    }
    if rows.is_empty() {
        let _ = writeln!(text, "no runs under {}", args.results.display());
    }
    print(&text)?;
    Ok(Exit::Valid)
}

fn row(run: &RunDir) -> serde_json::Value {
    let path = run.path();
    let parent = path.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy();
    let stamp = path.file_name().unwrap_or_default().to_string_lossy();
    let test = run.read_test();
    let (system, seed) = match &test {
        Ok(test) => (
            format!("{} {}", test.plan.cluster.system, test.plan.cluster.version),
            test.plan.seed.into(),
        ),
        Err(error) => (format!("? ({error:#})"), serde_json::Value::Null),
    };
    let cluster = test.as_ref().ok().map(|test| &test.plan.cluster);
    let found = run.read_verdict().ok().flatten();
    let found: Vec<&str> = found.iter().flat_map(Verdict::broken).collect();
    let (verdict, anomalies) = match run.read_verdict() {
        Ok(Some(verdict)) => {
            let names: Vec<&str> = verdict.anomalies.keys().map(String::as_str).collect();
            (verdict.valid.to_string(), names.join(" "))
        }
        Ok(None) => {
            ("none".into(), "did not come to a verdict; `highwater check` judges it".into())
        }
        Err(error) => ("broken".into(), format!("{error:#}")),
    };
    json!({
        "run": format!("{parent}/{stamp}"),
        "system": system,
        "seed": seed,
        "verdict": verdict,
        "anomalies": anomalies,
        "path": path,
        "started_at": test.as_ref().ok().map(|test| &test.started_at),
        "system_name": cluster.map(|cluster| cluster.system),
        "system_version": cluster.map(|cluster| &cluster.version),
        "backend": cluster.map(|cluster| cluster.backend),
        "workload": test.as_ref().ok().map(|test| &test.plan.workload),
        "broken": found,
    })
}

/// Prints the report of a stored run, or the events for the offset given with `--at`.
pub(super) fn show(args: &ShowArgs) -> Result<Exit, Failure> {
    let run = store::find(&args.results, &args.run).map_err(bad_data)?;
    if let Some(at) = &args.at {
        return show_offset(&run, at, args.format);
    }
    let test = run.read_test().map_err(bad_data)?;
    let verdict = run.read_verdict().map_err(bad_data)?;
    if args.format == Format::Json {
        print_json(&json!({ "path": run.path(), "test": test, "verdict": verdict }))?;
        return Ok(Exit::Valid);
    }
    match verdict {
        Some(verdict) => print(&run_report(&run, &test, &verdict, args.all))?,
        None => print(&format!(
            "{}: started {}, seed {}; it did not come to a verdict\nto judge what there is: highwater check {0}",
            run.path().display(),
            test.started_at,
            test.plan.seed
        ))?,
    }
    Ok(Exit::Valid)
}

fn show_offset(run: &RunDir, at: &KeyOffset, format: Format) -> Result<Exit, Failure> {
    let path = history_of(run.path())?;
    let history = read_history(&path)?;
    let events = events_at(&history, at)
        .map_err(|error| Failure::bad_data(format!("{}: {error}", path.display())))?;
    match format {
        Format::Human => print(&offset_report(at, &events))?,
        Format::Json => print_json(&events)?,
    }
    Ok(Exit::Valid)
}

/// Prints `value` as one JSON document.
pub(super) fn print_json(value: &impl Serialize) -> Result<(), Failure> {
    let text = serde_json::to_string_pretty(value)
        .map_err(|error| Failure::internal(format!("cannot be written as JSON: {error}")))?;
    print(&text)
}

#[expect(clippy::needless_pass_by_value, reason = "shaped for map_err")]
pub(super) fn bad_data(error: anyhow::Error) -> Failure {
    Failure::bad_data(format!("{error:#}"))
}
