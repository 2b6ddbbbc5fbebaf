//! Loads stored runs and nightlies as table rows.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use campaign::Outcome;
use campaign::comparison::{Column, Comparison, compare, differing_plans, sample};
use campaign::night::{Entry, entries, point};
use campaign::reporting::Point;
use campaign::subdirectories;
use rig::process::exit::Failure;
use rig::store::build::software_name;
use rig::store::{self, RunDir};
use serde::{Deserialize, Serialize};

use super::place::{Place, place};

/// A run counts as in progress if its history was modified within this time.
const FRESH: Duration = Duration::from_secs(15);
/// Maximum number of runs listed.
const MAX_ROWS: usize = 500;
/// Maximum number of nightlies, limited by the width of the grid.
const MAX_NIGHTS: usize = 30;

/// Query parameters of the run list. An empty field matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    pub(super) verdict: String,
    pub(super) system: String,
    pub(super) fault: String,
    pub(super) anomaly: String,
    pub(super) seed: String,
    pub(super) name: String,
}

/// A stored run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct RunRow {
    /// Path relative to the results directory.
    pub(super) run: String,
    pub(super) started_at: String,
    pub(super) system: String,
    /// `valid`, `invalid`, `unknown`, `running`, or `none`.
    pub(super) verdict: String,
    pub(super) anomalies: Vec<String>,
    pub(super) faults: Vec<String>,
    pub(super) seed: u64,
    pub(super) seconds: u64,
}

impl RunRow {
    fn fits(&self, filter: &Filter) -> bool {
        let is = |wanted: &str, value: &str| {
            wanted.is_empty() || value.to_lowercase().contains(&wanted.trim().to_lowercase())
        };
        let any = |wanted: &str, values: &[String]| {
            wanted.is_empty() || values.iter().any(|value| is(wanted, value))
        };
        (filter.verdict.is_empty() || filter.verdict == self.verdict)
            && is(&filter.system, &self.system)
            && is(&filter.name, &self.run)
            && any(&filter.fault, &self.faults)
            && any(&filter.anomaly, &self.anomalies)
            && (filter.seed.is_empty() || filter.seed.trim() == self.seed.to_string())
    }
}

/// The grid of results by test case and nightly.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Nights {
    /// Directory names, newest first.
    pub(super) nights: Vec<String>,
    #[serde(rename = "cells")]
    pub(super) cases: Vec<TestCaseRow>,
}

/// The results of one test case across nightlies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct TestCaseRow {
    #[serde(rename = "cell")]
    pub(super) case: String,
    /// One result per nightly, or `None` if the test case did not run.
    pub(super) nights: Vec<Option<TestCaseInNight>>,
}

/// The result of one test case in one nightly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct TestCaseInNight {
    pub(super) outcome: Outcome,
    pub(super) runs: usize,
    pub(super) anomalies: Vec<String>,
    /// The names of the defects that kept its runs from passing.
    pub(super) findings: BTreeSet<String>,
    /// The first run with this outcome, relative to the results directory.
    pub(super) run: String,
    /// True if that run has a `report.html`.
    pub(super) has_report: bool,
    /// True if the test case failed, but did not fail in the previous nightly that ran it.
    pub(super) is_new: bool,
}

/// A reader of the results directory.
pub(super) struct Rows {
    store: PathBuf,
    /// Cache of finished runs, which never change.
    known: Mutex<HashMap<PathBuf, RunRow>>,
}

impl Rows {
    pub(super) fn new(store: PathBuf) -> Self {
        Self { store, known: Mutex::default() }
    }

    pub(super) fn place(&self, asked: &str) -> Option<Place> {
        place(&self.store, asked)
    }

    /// Returns the runs that match `filter`, newest first.
    pub(super) fn runs(&self, filter: &Filter) -> Result<Vec<RunRow>, Failure> {
        let mut runs = store::list(&self.store)?;
        runs.extend(nightly_runs(&self.store));
        runs.sort_by(|a, b| b.path().file_name().cmp(&a.path().file_name()));
        let rows = runs.iter().filter_map(|run| self.row(run)).filter(|row| row.fits(filter));
        Ok(rows.take(MAX_ROWS).collect())
    }

    fn row(&self, run: &RunDir) -> Option<RunRow> {
        let known = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(row) = known().get(run.path()) {
            return Some(row.clone());
        }
        let test = run.read_test().ok()?;
        let verdict = run.read_verdict().ok().flatten();
        let plan = &test.plan;
        let word = match &verdict {
            Some(verdict) => verdict.valid.to_string(),
            None if is_going_on(run.path()) => "running".to_owned(),
            None => "none".to_owned(),
        };
        let stats = verdict.as_ref().map(|verdict| &verdict.stats);
        let faults: BTreeSet<String> = stats
            .into_iter()
            .flat_map(|stats| &stats.fault_windows)
            .map(|window| window.fault.clone())
            .collect();
        let row = RunRow {
            run: run.path().strip_prefix(&self.store).ok()?.display().to_string(),
            started_at: test.started_at.clone(),
            system: software_name(&plan.cluster, test.build.as_ref()),
            verdict: word,
            anomalies: verdict
                .iter()
                .flat_map(checkers::Verdict::broken)
                .map(str::to_owned)
                .collect(),
            faults: faults.into_iter().collect(),
            seed: plan.seed,
            seconds: stats.map_or(0, |stats| stats.duration_ns / 1_000_000_000),
        };
        if verdict.is_some() {
            known().insert(run.path().to_owned(), row.clone());
        }
        Some(row)
    }

    pub(super) fn results(&self) -> &Path {
        &self.store
    }

    /// Returns the directory names of the nightlies, newest first.
    pub(super) fn night_names(&self) -> Vec<String> {
        let folder = self.store.join("nightly");
        let mut names = names(&folder);
        names.retain(|name| folder.join(name).join("night.json").exists() && name != "latest");
        names.reverse();
        names
    }

    /// Returns the result and the builds of each of `nights`.
    pub(super) fn points(&self, nights: &Nights) -> Result<Vec<Option<Point>>, Failure> {
        nights.nights.iter().map(|name| point(&self.store.join("nightly").join(name))).collect()
    }

    /// Builds the grid of the most recent nightlies.
    pub(super) fn nights(&self) -> Result<Nights, Failure> {
        let (folder, mut names) = (self.store.join("nightly"), self.night_names());
        names.truncate(MAX_NIGHTS);
        let all = names.iter().map(|name| entries(&folder.join(name)));
        let all = all.collect::<Result<Vec<_>, _>>()?;
        let mut nights = side_by_side(names, &all);
        for one in nights.cases.iter_mut().flat_map(|row| &mut row.nights).flatten() {
            // Link to the report in the nested run directory, if it was kept.
            let inside = store::find(&self.store.join(&one.run), "latest");
            let inside = inside.ok().filter(|run| run.path().join("report.html").exists());
            let path =
                inside.and_then(|run| Some(run.path().strip_prefix(&self.store).ok()?.to_owned()));
            if let Some(path) = path {
                one.run = path.display().to_string();
                one.has_report = true;
            }
        }
        Ok(nights)
    }

    /// Compares `runs`, with one column per run.
    pub(super) fn side_by_side(&self, runs: &[String]) -> Result<Comparison, Failure> {
        let (mut columns, mut dirs) = (Vec::new(), Vec::new());
        for run in runs {
            let place = self.place(run).filter(|place| place.path.join("test.json").exists());
            let place = place.ok_or_else(|| Failure::bad_data(format!("run {run} not found")))?;
            let dir = RunDir::open(place.path);
            columns.push(Column { name: run.clone(), samples: vec![sample(&dir)?] });
            dirs.push(dir);
        }
        let mut comparison = compare(&columns, 0);
        comparison.conclusion.splice(..0, differing_plans(&dirs));
        Ok(comparison)
    }
}

/// Returns the runs and reruns of the most recent nights and shards. A run that has been merged is
/// listed only under the merged night.
fn nightly_runs(results: &Path) -> Vec<RunDir> {
    let mut runs: Vec<RunDir> = Vec::new();
    let mut merged = BTreeSet::new();
    for name in names(results).iter().filter(|name| name.starts_with("nightly")) {
        let nights = subdirectories(&results.join(name)).into_iter().rev();
        let nights = nights.filter(|night| night.join("night.json").exists()).take(MAX_NIGHTS);
        let jobs = nights.flat_map(|night| subdirectories(&night.join("runs")));
        let dirs = jobs.flat_map(|job| [job.join("rerun"), job]);
        for run in dirs.flat_map(|dir| store::list(&dir).unwrap_or_default()) {
            let stamp_and_name: PathBuf = run.path().iter().rev().take(2).collect();
            if name == "nightly" {
                merged.insert(stamp_and_name);
            } else if merged.contains(&stamp_and_name) {
                continue;
            }
            runs.push(run);
        }
    }
    runs
}

fn side_by_side(names: Vec<String>, all: &[Vec<Entry>]) -> Nights {
    let cases: BTreeSet<&String> = all.iter().flatten().map(|entry| &entry.case).collect();
    let mut rows: Vec<TestCaseRow> = cases
        .into_iter()
        .map(|case| {
            let mut nights: Vec<Option<TestCaseInNight>> = all
                .iter()
                .zip(&names)
                .map(|(entries, night)| in_night(case, entries, night))
                .collect();
            for place in 0..nights.len() {
                let failed = |one: Option<&Option<TestCaseInNight>>| {
                    one.and_then(Option::as_ref).map(|one| one.outcome == Outcome::Failed)
                };
                let before = nights[place + 1..].iter().find(|one| one.is_some());
                let is_new =
                    failed(nights.get(place)) == Some(true) && failed(before) != Some(true);
                if let Some(one) = &mut nights[place] {
                    one.is_new = is_new;
                }
            }
            TestCaseRow { case: case.clone(), nights }
        })
        .collect();
    let failed_last = |row: &TestCaseRow| {
        let last = row.nights.first().and_then(Option::as_ref);
        last.is_none_or(|last| last.outcome != Outcome::Failed)
    };
    rows.sort_by_key(failed_last);
    Nights { nights: names, cases: rows }
}

fn in_night(case: &str, entries: &[Entry], night: &str) -> Option<TestCaseInNight> {
    let runs: Vec<&Entry> = entries.iter().filter(|entry| entry.case == case).collect();
    let worst = runs.iter().min_by_key(|entry| entry.precedence())?;
    let failed = runs.iter().flat_map(|entry| &entry.anomalies).cloned();
    Some(TestCaseInNight {
        outcome: worst.outcome,
        runs: runs.len(),
        anomalies: failed.collect::<BTreeSet<String>>().into_iter().collect(),
        findings: runs.iter().flat_map(|entry| entry.defects()).collect(),
        run: format!("nightly/{night}/{}", worst.worst_run().display()),
        has_report: false,
        is_new: false,
    })
}

/// Returns true if the run's history was modified recently.
pub(super) fn is_going_on(run: &Path) -> bool {
    let written = fs::metadata(run.join("history.jsonl")).and_then(|data| data.modified());
    written.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < FRESH))
}

/// Returns the sorted entry names of a directory.
pub(super) fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Counts the runs per verdict.
pub(super) fn counts(rows: &[RunRow]) -> BTreeMap<&str, usize> {
    let mut counts = BTreeMap::new();
    for row in rows {
        *counts.entry(row.verdict.as_str()).or_default() += 1;
    }
    counts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nightly_runs_and_reruns_are_listed_once() {
        let results = tempfile::tempdir().unwrap();
        let test = store::TestFile::begin(crate::Plan::default(), BTreeMap::new());
        let runs = [
            "nightly-shard-1-of-2/n/runs/b/queue/3",
            "nightly/n/runs/a/rerun/queue/2",
            "nightly/n/runs/a/queue/1",
            "nightly-shard-1-of-2/n/runs/a/queue/1",
        ];
        for run in runs {
            fs::create_dir_all(results.path().join(run)).unwrap();
            RunDir::open(results.path().join(run)).write_test(&test).unwrap();
            let night = results.path().join(run.split("/runs").next().unwrap());
            fs::write(night.join("night.json"), "{}").unwrap();
        }
        let rows = Rows::new(results.path().to_owned()).runs(&Filter::default()).unwrap();
        assert_eq!(rows.into_iter().map(|row| row.run).collect::<Vec<_>>(), runs[..3]);
    }

    #[test]
    fn failure_is_marked_new_unless_the_previous_nightly_failed() {
        let entry = |case: &str, outcome: Outcome| -> Entry {
            let stored = serde_json::json!({
                "cell": case, "seed": 7, "why": "failed-lately", "outcome": outcome, "anomalies": [],
                "told": "", "command": "", "run": "runs/x", "took_ms": 1, "ended_ms": 0,
            });
            serde_json::from_value(stored).unwrap()
        };
        let (failed, passed) = (Outcome::Failed, Outcome::Passed);
        let nights = [
            vec![entry("a", passed), entry("b", failed), entry("c", failed)],
            vec![entry("b", failed), entry("c", passed)],
        ];
        let nights = side_by_side(vec!["2".into(), "1".into()], &nights);
        let actual: Vec<(&str, Vec<Option<bool>>)> = nights
            .cases
            .iter()
            .map(|row| {
                (
                    row.case.as_str(),
                    row.nights.iter().map(|one| Some(one.as_ref()?.is_new)).collect(),
                )
            })
            .collect();
        assert_eq!(
            actual,
            [
                ("b", vec![Some(false), Some(true)]),
                ("c", vec![Some(true), Some(false)]),
                ("a", vec![Some(false), None]),
            ]
        );
    }

    #[test]
    fn filters_match_substrings_except_verdict_and_seed() {
        let row = RunRow {
            run: "kafka-queue/1".into(),
            started_at: String::new(),
            system: "kafka 4.4.0".into(),
            verdict: "invalid".into(),
            anomalies: vec!["lost-write".into()],
            faults: vec!["kill".into()],
            seed: 12,
            seconds: 0,
        };
        let filter = |change: fn(&mut Filter)| {
            let mut filter = Filter::default();
            change(&mut filter);
            row.fits(&filter)
        };
        assert!(filter(|_| {}) && filter(|f| f.anomaly = "LOST ".into()));
        assert!(filter(|f| f.seed = "12".into()) && !filter(|f| f.seed = "1".into()));
        assert!(!filter(|f| f.verdict = "valid".into()) && !filter(|f| f.fault = "pause".into()));
    }
}
