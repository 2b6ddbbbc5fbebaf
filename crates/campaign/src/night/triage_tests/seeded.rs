//! Decides nights from recorded default runs of seeded bugs.
//!
//! `recorded/` has `BUG.N.jsonl.zst` for the runs of one bug, and `BUG+OTHER.jsonl.zst` for a run with
//! a second bug. `reduce.py` there has kept only a few of the partitions that failed.
//! `HIGHWATER_RECORDINGS` names a directory of whole histories instead, and then the test only prints.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::{env, thread};

use checkers::Verdict;
use diagnosis::diagnosed_violations;
use history::History;

use super::{Entry, Finding, Nights, Report, Status, entry, execution, record_of};
use crate::result::fixtures::kafka;

/// The number of runs whose findings are accepted.
const ACCEPTED_RUNS: usize = 2;

fn diagnosed(path: &Path) -> Vec<Finding> {
    let history = History::read(File::open(path).unwrap()).unwrap();
    let found = diagnosed_violations(&history, &Verdict::default(), |_, _| None);
    found.iter().map(|it| Finding::of(it, &kafka("4.4.0"))).collect()
}

/// Returns a run with a seed of its own for each recording, by the name of that.
fn runs(directory: &Path) -> BTreeMap<String, Entry> {
    let files = fs::read_dir(directory).unwrap().map(|it| it.unwrap().path());
    let name = |it: &Path| Some(it.file_name()?.to_str()?.split_once(".jsonl")?.0.to_owned());
    let files: Vec<_> = files.filter_map(|it| Some((name(&it)?, it))).collect();
    let diagnose = |part: &[(String, PathBuf)]| -> Vec<_> {
        part.iter().map(|(name, path)| (name.clone(), diagnosed(path))).collect()
    };
    let (first, second) = files.split_at(files.len() / 2);
    let all = thread::scope(|scope| {
        let other = scope.spawn(|| diagnose(second));
        [diagnose(first), other.join().unwrap()].concat()
    });
    let run = |seed, found| Entry { seed, ..entry("kafka a", record_of(execution(found))) };
    (1..).zip(all).map(|(seed, (name, found))| (name, run(seed, found))).collect()
}

/// Runs a night of `later` after accepting every finding of the first `runs`.
fn after_acceptance(runs: &[Entry], later: &[Entry]) -> Report {
    let mut nights = Nights::new("");
    for finding in nights.run("1", runs[..ACCEPTED_RUNS].to_vec()).findings {
        nights.accept(&finding.id.unwrap(), "2026-12-31");
    }
    nights.run("1", later.to_vec())
}

fn open(report: &Report) -> Vec<String> {
    let open = report.findings.iter().filter(|it| it.standing.is_open());
    open.map(|it| format!("{} {:?} {}", it.name, it.merged, it.past.clone().unwrap_or_default()))
        .collect()
}

#[test]
fn seeded_bug_is_one_finding_whose_acceptance_hides_no_second_bug() {
    let whole = env::var_os("HIGHWATER_RECORDINGS").map(PathBuf::from);
    let reduced = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/night/triage_tests/recorded");
    let all = runs(whole.as_ref().unwrap_or(&reduced));
    let (mut bugs, mut held) = (0, [0; 3]);
    for bug in all.keys().filter_map(|name| name.strip_suffix(".1")) {
        let named = |separator: char| -> Vec<Entry> {
            let own = all.iter().filter(|it| it.0.starts_with(&format!("{bug}{separator}")));
            own.map(|(_, run)| run.clone()).collect()
        };
        let runs = named('.');
        let together = open(&Nights::new("").run("1", runs.clone()));
        let later = after_acceptance(&runs, &runs[ACCEPTED_RUNS..]);
        let mixed = after_acceptance(&runs, &named('+'));
        println!(
            "{bug}\n  all: {together:?}\n  later: {:?}\n  mixed: {:?}",
            open(&later),
            open(&mixed)
        );
        let holds =
            [together.len() == 1, later.status == Status::Passed, mixed.status == Status::Failed];
        held.iter_mut().zip(holds).for_each(|(count, it)| *count += usize::from(it));
        bugs += 1;
    }
    println!("of {bugs} bugs, [one finding, passes once accepted, fails with another]: {held:?}");
    assert!(bugs > 0 && (whole.is_some() || held == [bugs; 3]));
}
