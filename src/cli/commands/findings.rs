//! `highwater findings`.

use std::path::Path;

use campaign::findings::Register;
use campaign::known::DEFAULT_ACCEPTANCE;
use campaign::night;
use chrono::{NaiveDate, Utc};
use report::table::Format as TableFormat;
use rig::process::console::print;
use rig::process::exit::{Exit, Failure};

use super::stored::print_json;
use crate::cli::Format;
use crate::cli::register::FindingsCommand;

pub(super) fn dispatch(command: &FindingsCommand) -> Result<Exit, Failure> {
    match command {
        FindingsCommand::List { store, format } => list(&store.results, *format),
        FindingsCommand::Show { finding, store, format } => {
            let register = Register::read(&store.results)?;
            match format {
                Format::Json => print_json(&register.find(finding)?.json()),
                Format::Human => print(&register.find(finding)?.text(&store.results)),
            }
        }
        FindingsCommand::Accept { findings, reason, until, store } => {
            accept(&store.results, findings, reason.as_deref(), *until)
        }
        FindingsCommand::Reopen { finding, store } => {
            change(&store.results, finding, |it| night::reopen((&store.results, it), finding))
        }
        FindingsCommand::Merge { duplicate, into, store } => {
            change(&store.results, into, |it| Ok(it.merge(duplicate, into)?.text(&store.results)))
        }
        FindingsCommand::Split { name, store } => {
            change(&store.results, name, |it| night::split((&store.results, it), name))
        }
        FindingsCommand::Export(store) => {
            print(&Register::read_existing(&store.results)?.export()?)
        }
    }?;
    Ok(Exit::Valid)
}

fn list(results: &Path, format: Format) -> Result<(), Failure> {
    let register = Register::read_existing(results)?;
    let table = register.table(|_, name| name.into());
    match format {
        Format::Json => print_json(&register.json()),
        Format::Human if table.is_empty() => {
            print(&format!("no night under {} has had a finding", results.display()))
        }
        Format::Human => print(&table.lines(TableFormat::Terminal).join("\n")),
    }
}

fn accept(
    results: &Path,
    findings: &[String],
    reason: Option<&str>,
    until: Option<NaiveDate>,
) -> Result<(), Failure> {
    let today = Utc::now().date_naive();
    let until = until.unwrap_or(today + DEFAULT_ACCEPTANCE);
    if until < today {
        return Err(Failure::usage(format!("--until {until} is in the past")));
    }
    change(results, &findings[0], |register| {
        // A misspelled ID must not leave the others in a file.
        findings.iter().try_for_each(|finding| register.find(finding).map(drop))?;
        let texts = findings.iter().map(|finding| {
            night::accept(
                (results, register),
                finding,
                reason.map(str::to_owned),
                &until.to_string(),
            )
        });
        Ok(texts.collect::<Result<Vec<_>, Failure>>()?.join("\n"))
    })
}

/// Changes the register, which must have `finding`, and prints what `apply` returns.
fn change(
    results: &Path,
    finding: &str,
    apply: impl FnOnce(&mut Register) -> Result<String, Failure>,
) -> Result<(), Failure> {
    // Fail before locking, which would create a results directory in the wrong place.
    Register::read(results)?.find(finding)?;
    print(&Register::update(results, apply)?)
}
