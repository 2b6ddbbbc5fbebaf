//! Reads the reports of stored campaigns.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use rig::process::exit::Failure;
use serde::Deserialize;

use super::entry::{attempts, entries};
use super::store::{Manifest, SUMMARY_FILE, Store};
use super::summary::{Frame, status_of, summary};
use crate::directories::subdirectories;
use crate::findings::Register;
use crate::migrate::SUMMARY;
use crate::reporting::{Point, Report};
use crate::result::Outcome;
use crate::runner::Shard;
use crate::stored_file;

/// The most nights in a trend.
const MAX_POINTS: usize = 14;

/// The fields of `summary.json` that the entries do not determine.
#[derive(Deserialize)]
struct Ending {
    outcome: Outcome,
    spent_ms: u64,
}

impl Ending {
    fn read(night: &Path) -> Result<Option<Self>, Failure> {
        stored_file::read_if_intact(SUMMARY, &night.join(SUMMARY_FILE))
    }
}

/// Returns the report of the night or hunt in `dir`. A night without a stored one, such as one in
/// progress, gets it from its entries.
pub fn stored_report(dir: &Path) -> Result<Option<Report>, Failure> {
    Ok(unlocated(dir)?.map(|report| report.located_in(dir)))
}

fn unlocated(dir: &Path) -> Result<Option<Report>, Failure> {
    if let Some(report) = Report::read(dir)? {
        return Ok(Some(report));
    }
    let Some(manifest) = Manifest::read(dir)? else { return Ok(None) };
    let (runs, ending) = (entries(dir)?, Ending::read(dir)?);
    let last_ms = runs.last().map_or(0, |entry| entry.ended_ms);
    let spent_ms = ending.as_ref().map_or(last_ms, |it| it.spent_ms);
    let frame = Frame {
        dir: dir.to_owned(),
        interrupted: ending.is_none(),
        attempts: attempts(dir)?,
        ..Frame::of(dir, &manifest, spent_ms)
    };
    let mut report = summary(&manifest.cases, &runs, &[], frame).report();
    report.status = ending.map_or(report.status, |it| status_of(it.outcome));
    Ok(Some(report))
}

/// Fails if the register, or a file of the nights that a night of `shard` reads, has a newer format.
/// Call this before anything is written, because some of them are read only at the end of the night.
pub fn check_formats(results: &Path, shard: Option<Shard>) -> Result<(), Failure> {
    Register::read(results)?;
    for shard in BTreeSet::from([None, shard]) {
        for (dir, _) in Store::new(results, shard).nights()? {
            Report::read(&dir)?;
            Ending::read(&dir)?;
            entries(&dir)?;
            attempts(&dir)?;
        }
    }
    Ok(())
}

/// Returns the night in `dir` as a point of a trend.
pub fn point(dir: &Path) -> Result<Option<Point>, Failure> {
    let point = |(name, report): (&OsStr, Report)| Point::of(name.display().to_string(), &report);
    Ok(dir.file_name().zip(unlocated(dir)?).map(point))
}

/// Returns the nights before the one in `dir`, oldest first, and then that night with `report`.
pub fn trend(dir: &Path, report: &Report) -> Result<Vec<Point>, Failure> {
    let name = dir.file_name().unwrap_or_default();
    let mut nights: Vec<PathBuf> = dir.parent().map_or_default(subdirectories);
    // A superseded merge has no manifest.
    nights.retain(|it| it.file_name() < Some(name) && Manifest::exists(it));
    let earlier = nights.iter().skip(nights.len().saturating_sub(MAX_POINTS - 1));
    let own = Point::of(name.to_string_lossy().into_owned(), report);
    earlier.filter_map(|it| point(it).transpose()).chain([Ok(own)]).collect()
}

/// Returns the name of each night's directory in `results`, by the id that findings have for it.
pub fn night_names(results: &Path) -> Result<BTreeMap<String, String>, Failure> {
    let named = |(dir, manifest): (PathBuf, Manifest)| {
        Some((manifest.id(), dir.file_name()?.to_string_lossy().into_owned()))
    };
    Ok(Store::new(results, None).nights()?.into_iter().filter_map(named).collect())
}
