//! `highwater check`, `import` and `export`.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use checkers::{Validity, Verdict};
use history::{Event, History};
use import::{Format as From, Imported, Input, to_jepsen};

use super::stored::{history_of, print_json};
use crate::cli::{CheckArgs, ExportArgs, Format, ImportArgs, SourceFormat};
use crate::process::console::{print, print_notice};
use crate::process::exit::{Exit, Failure};
use crate::report::terminal::{Shown, verdict_report};
use crate::run::judge;
use crate::run::store;

/// Checks stored histories and returns the exit code of the worst verdict.
pub(super) fn check(args: &CheckArgs) -> Result<Exit, Failure> {
    let verdicts = if let Some(from) = args.from {
        let imported = imported(from, &args.paths)?;
        let verdict = History::read(lines(&imported.events)?.as_slice())
            .map(|history| checkers::judge_allowing(&history, &args.allow.names))
            .map_err(|error| Failure::bad_data(format!("{}: {error}", shown(&args.paths))))?;
        vec![(shown(&args.paths), verdict)]
    } else {
        let judged = |path: &PathBuf| Ok((path.display().to_string(), judged(args, path)?));
        args.paths.iter().map(judged).collect::<Result<Vec<_>, Failure>>()?
    };
    match (args.format, verdicts.as_slice()) {
        (Format::Json, [(_, one)]) => print_json(one)?,
        (Format::Json, all) => {
            let all: BTreeMap<_, _> = all.iter().map(|(path, verdict)| (path, verdict)).collect();
            print_json(&all)?;
        }
        (Format::Human, all) => {
            for (path, verdict) in all {
                let name = if all.len() > 1 { format!("{path}: ") } else { String::new() };
                if args.quiet {
                    print(&format!("{name}{}", verdict.valid))?;
                } else {
                    print(&format!(
                        "{name}{}",
                        verdict_report(verdict, &[], Shown::FirstOf("--format json"))
                    ))?;
                }
            }
        }
    }
    let worst = verdicts.iter().map(|(_, verdict)| verdict.valid).max();
    Ok(worst.unwrap_or(Validity::Unknown).into())
}

/// Checks the history in a file, on standard input or in a stored run.
fn judged(args: &CheckArgs, path: &Path) -> Result<Verdict, Failure> {
    if path.as_os_str() == "-" {
        return History::read(io::stdin().lock())
            .map(|history| checkers::judge_allowing(&history, &args.allow.names))
            .map_err(|error| Failure::bad_data(format!("standard input: {error}")));
    }
    if !path.exists()
        && let Ok(run) = store::find(&args.results, &path.to_string_lossy())
    {
        return judge(&run.history(), &args.allow.names);
    }
    judge(&history_of(path)?, &args.allow.names)
        .map_err(|failure| Failure { message: failure.message + other_format(path), ..failure })
}

/// Returns a hint, based on the extension, for a file that is not a Highwater history.
fn other_format(path: &Path) -> &'static str {
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    match extension.as_str() {
        "csv" | "tsv" | "txt" => "; `--from records` reads tables of sends and reads",
        "edn" => "; `--from jepsen` reads histories of Jepsen",
        "json" => "; a run's history is its history.jsonl",
        _ => "",
    }
}

/// Converts another tool's output to a Highwater history.
pub(super) fn import(args: &ImportArgs) -> Result<Exit, Failure> {
    let Imported { events, notes } = imported(args.from, &args.files)?;
    write(args.output.as_deref(), &lines(&events)?)?;
    for note in notes {
        print_notice(&format!("note: {note}"));
    }
    Ok(Exit::Valid)
}

/// Converts a history to Jepsen's EDN format.
pub(super) fn export(args: &ExportArgs) -> Result<Exit, Failure> {
    let path = history_of(&args.path)?;
    let wrong = |error: String| Failure::bad_data(format!("{}: {error}", path.display()));
    let file = File::open(&path).map_err(|error| wrong(error.to_string()))?;
    let events = Event::read_all(file).map_err(|error| wrong(error.to_string()))?;
    write(args.output.as_deref(), to_jepsen(&events).as_bytes())?;
    Ok(Exit::Valid)
}

fn imported(from: SourceFormat, paths: &[PathBuf]) -> Result<Imported, Failure> {
    let input = |path: &PathBuf| {
        let name = path.display().to_string();
        let bytes =
            fs::read(path).map_err(|error| Failure::bad_data(format!("{name}: {error}")))?;
        Ok(Input { name, bytes })
    };
    let files = paths.iter().map(input).collect::<Result<Vec<_>, Failure>>()?;
    let from = match from {
        SourceFormat::Jepsen => From::Jepsen,
        SourceFormat::Verifiable => From::Verifiable,
        SourceFormat::Records => From::Records,
    };
    import::import(from, &files).map_err(|error| Failure::bad_data(error.to_string()))
}

fn lines(events: &[Event]) -> Result<Vec<u8>, Failure> {
    let mut text = Vec::new();
    for event in events {
        event.write_line(&mut text).map_err(|error| Failure::internal(error.to_string()))?;
    }
    Ok(text)
}

fn write(output: Option<&Path>, bytes: &[u8]) -> Result<(), Failure> {
    let Some(path) = output else {
        return match io::stdout().write_all(bytes) {
            // The reader closed the pipe early, as `head` does.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            done => done.map_err(|error| Failure::internal(format!("cannot write: {error}"))),
        };
    };
    fs::write(path, bytes)
        .map_err(|error| Failure::usage(format!("--output {}: {error}", path.display())))
}

fn shown(paths: &[PathBuf]) -> String {
    paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
}
