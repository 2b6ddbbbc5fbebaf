//! `highwater check`, `import` and `export`.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use campaign::known::notices;
use checkers::{CustomChecker, Options, StoredChecker, Validity};
use diagnosis::judge;
use import::to_jepsen;
use report::Notices;
use report::explain::{Diagnosed, diagnose_with_configs};
use report::inputs::inputs_report;
use report::terminal::{Shown, verdict_report};
use rig::process::console::{print, print_notice};
use rig::process::exit::{Exit, Failure};
use rig::store::RunDir;
use rig::store::input::HistoryFiles;

use super::stored::print_json;
use crate::cli::{CheckArgs, ExportArgs, Format, ImportArgs};

/// Checks each history and returns the exit code of the worst verdict.
pub(super) fn check(args: &CheckArgs) -> Result<Exit, Failure> {
    let inputs = HistoryFiles::all(&args.paths, &args.results, &args.options.to_options())?;
    let mut verdicts = Vec::new();
    for input in &inputs {
        let history = input.read()?;
        let allow = args.allow.allow.as_deref().unwrap_or_default();
        // The history alone decides everything else, so a damaged verdict is no obstacle.
        let stored = input.run_dir.as_ref().and_then(|run| run.read_verdict().ok().flatten());
        let custom = stored.as_ref().map_or_default(StoredChecker::all);
        let custom: Vec<&dyn CustomChecker> = custom.iter().map(|it| it as _).collect();
        let verdict = judge(&history, &Options { custom: &custom, allow, ..Options::default() });
        let is_quiet = args.quiet && args.format == Format::Human;
        let run_dir = input.run_dir.as_ref().map(RunDir::path);
        let diagnoses =
            if is_quiet { Vec::new() } else { diagnose_with_configs(&history, &verdict, run_dir) };
        let known =
            if is_quiet { Notices::default() } else { notices(&history, &verdict, run_dir) };
        let name = if inputs.len() > 1 { format!("{}: ", input.name) } else { String::new() };
        if is_quiet {
            print(&format!("{name}{}", verdict.valid))?;
        } else if args.format == Format::Human {
            let report =
                verdict_report(&verdict, &diagnoses, &known, Shown::FirstOf("--format json"));
            print(&format!("{name}{}{report}", inputs_report(&history.source.info)))?;
        }
        verdicts.push((verdict, diagnoses, known));
    }
    let results: Vec<_> = verdicts
        .iter()
        .map(|(verdict, diagnoses, Notices { known_issues, .. })| Diagnosed {
            diagnoses,
            known_issues,
            verdict,
        })
        .collect();
    match (args.format, results.as_slice()) {
        (Format::Json, [only]) => print_json(only)?,
        (Format::Json, all) => {
            print_json(
                &inputs.iter().map(|input| &input.name).zip(all).collect::<BTreeMap<_, _>>(),
            )?;
        }
        (Format::Human, _) => {}
    }
    let worst = verdicts.iter().map(|(verdict, ..)| verdict.valid).max();
    Ok(worst.unwrap_or(Validity::Unknown).into())
}

/// Converts other tools' output to a Highwater history.
pub(super) fn import(args: &ImportArgs) -> Result<Exit, Failure> {
    let files = HistoryFiles::one(&args.files, Path::new("results"), &args.options.to_options())?;
    let conversion = files.convert()?;
    write(args.output.as_deref(), |output| conversion.write(output))?;
    inputs_report(conversion.info()).lines().for_each(print_notice);
    for note in conversion.notes() {
        print_notice(&format!("note: {note}"));
    }
    Ok(Exit::Valid)
}

/// Converts a history to Jepsen's EDN format.
pub(super) fn export(args: &ExportArgs) -> Result<Exit, Failure> {
    let events =
        HistoryFiles::one(&args.paths, &args.results, &args.options.to_options())?.events()?;
    write(args.output.as_deref(), |output| output.write_all(to_jepsen(&events).as_bytes()))?;
    Ok(Exit::Valid)
}

fn write(
    path: Option<&Path>,
    content: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> Result<(), Failure> {
    let Some(path) = path else {
        return match content(&mut io::stdout().lock()) {
            // The reader closed the pipe early, as `head` does.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            result => result.map_err(|error| {
                Failure::internal(format!("cannot write to standard output: {error}"))
            }),
        };
    };
    File::create(path)
        .and_then(|mut file| content(&mut file))
        .map_err(|error| Failure::usage(format!("--output {}: {error}", path.display())))
}
