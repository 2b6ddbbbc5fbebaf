//! `highwater track-record`.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use campaign::migrate::TRACK_RECORD_ROW;
use campaign::track_record::{Case, Row, page, play, text};
use campaign::write_file;
use checkers::Validity;
use cluster::no_such;
use rig::plan::fresh_seed;
use rig::process::console::Console;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use rig::scenario::{Scenario, find, track_record as built_in};
use rig::store::{RunDir, can_store_in, write_json};
use serde::Serialize;
use tracing::info;

use crate::cli::Format;
use crate::cli::track_record::TrackRecordArgs;

pub(super) fn track_record(args: &TrackRecordArgs) -> Result<Exit, Failure> {
    let cases = select(&args.bugs)?.iter().map(Case::new).collect::<Result<Vec<_>, _>>()?;
    args.page.as_deref().map(read_page).transpose()?;
    can_store_in(&args.results)?;
    rig::plan::nodes::preflight::namespaces()?;
    let dir = RunDir::create_beside(&args.results, "track-record")?;
    let console = Console::begin(&args.output, Some(dir.path()))
        .map_err(|error| Failure::internal(format!("cannot write driver.log: {error}")))?;
    let (seed, count) = (args.seed.unwrap_or_else(fresh_seed), cases.len());
    info!("seed {seed}; results are stored in {}", dir.path().display());
    let rows = super::runtime()?.block_on(async {
        let (interrupts, mut rows) = (Interrupts::watch()?, Vec::new());
        for case in cases {
            let seeds = (0..args.runs).map(|run| seed.wrapping_add(run.into()));
            let Some(row) = play(case, seeds, dir.path(), &interrupts).await? else { break };
            if let Some(path) = &args.page {
                write_file(path, &page(&read_page(path)?, &row))?;
            }
            rows.push(row);
            write_json(&dir.path().join("track-record.json"), &stamped(&rows))?;
        }
        Ok::<_, Failure>(rows)
    })?;
    match args.output.format {
        Format::Json => super::stored::print_json(&stamped(&rows))?,
        Format::Human => console.print(&text(&rows))?,
    }
    let initial = if rows.len() < count { Validity::Unknown } else { Validity::True };
    Ok(rows.iter().map(Row::validity).fold(initial, Validity::merge).into())
}

fn stamped(rows: &[Row]) -> Vec<impl Serialize> {
    rows.iter().map(|row| TRACK_RECORD_ROW.stamp(row)).collect()
}

fn read_page(path: &Path) -> Result<String, Failure> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|error| Failure::usage(format!("--page {}: {error}", path.display()))),
    }
}

fn select(bugs: &[String]) -> Result<Vec<Scenario>, Failure> {
    let all = built_in()?;
    if bugs.is_empty() {
        return Ok(all);
    }
    let mut selected = Vec::new();
    for bug in bugs {
        match all.iter().find(|scenario| scenario.name.eq_ignore_ascii_case(bug)) {
            Some(scenario) => selected.push(scenario.clone()),
            None if Path::new(bug).extension().is_some() => {
                selected.extend(find(std::slice::from_ref(bug))?);
            }
            None => {
                let names = all.iter().map(|scenario| scenario.name.as_str());
                return Err(Failure::usage(no_such("bug", &bug.to_lowercase(), names)));
            }
        }
    }
    Ok(selected)
}
