//! Reads the reports of stored campaigns.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use rig::run::store::read_json;
use serde::Deserialize;

use super::entry::{attempts, entries};
use super::store::{Manifest, SUMMARY_FILE, Store};
use super::summary::{Frame, status_of, summary};
use crate::directories::subdirectories;
use crate::reporting::{Point, Report};
use crate::result::Outcome;

/// The most nights in a trend.
const MAX_POINTS: usize = 14;

/// The fields of `summary.json` that the entries do not determine.
#[derive(Deserialize)]
struct Ending {
    outcome: Outcome,
    spent_ms: u64,
}

/// Returns the report of the night or hunt in `dir`. That of a night that is in progress, was killed
/// or comes from an earlier release is derived from its entries.
pub fn stored_report(dir: &Path) -> Option<Report> {
    Some(unlocated(dir)?.located_in(dir))
}

fn unlocated(dir: &Path) -> Option<Report> {
    Report::read(dir).or_else(|| {
        let (manifest, runs) = (Manifest::read(dir).ok()?, entries(dir));
        let ending: Option<Ending> = read_json(&dir.join(SUMMARY_FILE)).ok();
        let last_ms = runs.last().map_or(0, |entry| entry.ended_ms);
        let spent_ms = ending.as_ref().map_or(last_ms, |it| it.spent_ms);
        let frame = Frame::of(dir, &manifest, spent_ms);
        let frame = Frame {
            dir: dir.to_owned(),
            interrupted: ending.is_none(),
            attempts: attempts(dir),
            ..frame
        };
        let mut report = summary(&manifest.cases, &runs, &[], frame).report();
        report.status = ending.map_or(report.status, |it| status_of(it.outcome));
        Some(report)
    })
}

/// Returns the night in `dir` as a point of a trend.
pub fn point(dir: &Path) -> Option<Point> {
    Some(Point::of(dir.file_name()?.to_string_lossy().into_owned(), &unlocated(dir)?))
}

/// Returns the nights before the one in `dir`, oldest first, and then that night with `report`.
pub fn trend(dir: &Path, report: &Report) -> Vec<Point> {
    let name = dir.file_name().unwrap_or_default();
    let mut nights: Vec<PathBuf> = dir.parent().map(subdirectories).unwrap_or_default();
    // A superseded merge has no manifest.
    nights.retain(|it| it.file_name() < Some(name) && Manifest::exists(it));
    let earlier = nights.iter().skip(nights.len().saturating_sub(MAX_POINTS - 1));
    let own = Point::of(name.to_string_lossy().into_owned(), report);
    earlier.filter_map(|it| point(it)).chain([own]).collect()
}

/// Returns the name of each night's directory in `results`, by the id that findings have for it.
pub fn night_names(results: &Path) -> BTreeMap<String, String> {
    let named = |(dir, manifest): (PathBuf, Manifest)| {
        Some((manifest.id(), dir.file_name()?.to_string_lossy().into_owned()))
    };
    Store::new(results, None).nights().filter_map(named).collect()
}
