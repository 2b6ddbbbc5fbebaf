//! Executes a nightly's runs concurrently until its time budget is spent.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use tokio::task::spawn_blocking;
use tracing::info;

use super::agenda::{Agenda, Planned};
use super::entry::Entry;
use super::suite::{Cell, Kind};
use crate::campaign::comparison::sample;
use crate::campaign::{
    Archive, Job, Outcome, Priority, RunRecord, Runner, Timeout, default_jobs, strip,
};
use crate::plan::durations::as_millis;
use crate::plan::system::SystemKind;
use crate::process::exit::Failure;
use crate::process::interrupt::Interrupts;
use crate::report::figures::Figures;
use crate::run::store;

/// The minimum free disk space required to start a run. A run can use several hundred MB.
const MIN_FREE_BYTES: u64 = 2 << 30;

/// The parameters of a new or resumed nightly.
#[derive(Debug)]
pub(crate) struct Night {
    pub(crate) dir: PathBuf,
    pub(crate) cells: Vec<Cell>,
    /// The entries of earlier nightlies, newest first.
    pub(crate) nights: Vec<Vec<Entry>>,
    /// Directories of earlier runs that count against the disk quota, oldest first.
    pub(crate) kept: Vec<PathBuf>,
    /// Seed of the first run.
    pub(crate) seed: u64,
    pub(crate) budget_ms: u64,
    /// Maximum number of concurrent runs of the in-repo broker.
    pub(crate) jobs: usize,
    /// Total disk quota for runs that did not pass.
    pub(crate) keep_bytes: u64,
}

/// The result of a nightly.
#[derive(Debug)]
pub(crate) struct Over {
    /// The finished runs, in completion order.
    pub(crate) done: Vec<Entry>,
    /// Time budget used, including the time before a resume.
    pub(crate) spent_ms: u64,
    /// The reason why the nightly ended before its budget was spent.
    pub(crate) ended_early: Option<String>,
    /// The runs whose history, logs and data were deleted for lack of space.
    pub(crate) evicted: Vec<PathBuf>,
    /// True if a signal stopped the nightly, which can then be resumed.
    pub(crate) interrupted: bool,
}

/// Runs the rest of `night`, and calls `on_entry` with each result.
///
/// # Errors
/// The rig itself failed.
pub(crate) async fn run(
    night: &Night,
    mut done: Vec<Entry>,
    interrupts: &Interrupts,
    mut on_entry: impl FnMut(&Entry),
) -> Result<Over, Failure> {
    let mut archive = Archive::new(night.keep_bytes);
    for dir in &night.kept {
        archive.track(dir, Priority::Normal);
    }
    let mut runner = Runner::adaptive(night.jobs, interrupts).await;
    let mut agenda = Agenda::new(&night.cells, &night.nights, &done, night.seed);
    let before_ms = done.last().map_or(0, |entry| entry.ended_ms);
    let started = Instant::now();
    let spent_ms = move || before_ms + as_millis(started.elapsed());
    let mut ended_early = None;
    loop {
        let source = || {
            let reserved = archive.reserve(&night.dir, MIN_FREE_BYTES);
            ended_early = reserved.as_ref().err().map(ToString::to_string);
            reserved.ok()?;
            let planned = agenda.next(night.budget_ms.saturating_sub(spent_ms()))?;
            Some((planned, prepare_job(night, planned)))
        };
        let Some((planned, record)) = runner.next(source).await? else { break };
        // An interrupted run is repeated when the night resumes, unless that would lose a finding.
        if record.interrupted && !record.has_findings() {
            continue;
        }
        let (cell, dir) = (&night.cells[planned.cell], record.dir.clone());
        let figures = if cell.kind == Kind::Test { figures(dir.clone()).await } else { None };
        let entry = Entry { ended_ms: spent_ms(), figures, ..entry(cell, planned, record) };
        if entry.outcome == Outcome::Passed {
            strip(&dir);
        } else {
            archive.keep(&dir, Priority::Normal).await;
        }
        entry.write(&dir)?;
        on_entry(&entry);
        done.push(entry);
        agenda.leave_out(unavailable(&night.cells, &done));
    }
    let (evicted, interrupted) = (archive.into_evicted(), interrupts.is_stopped());
    Ok(Over { done, spent_ms: spent_ms(), ended_early, evicted, interrupted })
}

/// Builds the job for `planned`, and removes what an interrupted attempt left in its directory.
fn prepare_job(night: &Night, planned: Planned) -> Job {
    let cell = &night.cells[planned.cell];
    let dir = night.dir.join(run_dir(&cell.name, planned.seed));
    let _ = fs::remove_dir_all(&dir);
    info!("{}, seed {}: {}", cell.name, planned.seed, planned.why.words());
    Job {
        args: cell.words(planned.seed),
        dir,
        timeout: cell.timeout.unwrap_or_else(|| Timeout::expecting(planned.expected_ms)),
        // `--jobs` is measured in runs of the in-repo broker, so a run of a more expensive system
        // occupies several slots.
        weight: (default_jobs(SystemKind::Highwater) / default_jobs(cell.system_kind()))
            .clamp(1, night.jobs),
        group: cell.name.clone(),
    }
}

/// Converts a record to its stored form, without end time and metrics.
fn entry(cell: &Cell, planned: Planned, record: RunRecord) -> Entry {
    let assessment = &record.assessment;
    let (anomalies, message) = match (record.outcome, cell.kind) {
        (Outcome::Passed, _) => (Vec::new(), String::new()),
        (Outcome::Failed, Kind::Test) => {
            let example = assessment.worst().map(|finding| finding.example.clone());
            (assessment.anomalies(), example.unwrap_or_default())
        }
        (Outcome::Failed, Kind::Scenario) => (vec!["not-as-expected".to_owned()], record.last_line),
        (Outcome::Failed, Kind::Bug) => (vec!["not-caught".to_owned()], record.last_line),
        _ if record.has_findings() => (Vec::new(), record.to_string()),
        _ => (Vec::new(), assessment.reason()),
    };
    Entry {
        cell: cell.name.clone(),
        seed: planned.seed,
        why: planned.why,
        outcome: record.outcome,
        anomalies,
        detail: message,
        command: cell.command(planned.seed),
        run: run_dir(&cell.name, planned.seed),
        took_ms: as_millis(record.took),
        ended_ms: 0,
        figures: None,
        assessment: record.assessment,
    }
}

/// Computes the metrics of the run in `dir`. Returns `None` if it has no verdict.
async fn figures(dir: PathBuf) -> Option<Figures> {
    let compute = move || {
        let run = store::newest(&dir)?;
        run.read_verdict().ok()??;
        Some(sample(&run).ok()?.figures)
    };
    spawn_blocking(compute).await.ok()?
}

/// Returns the cells to skip: those that were unavailable, and all cells of a system that was
/// unavailable at least twice and never started.
fn unavailable(cells: &[Cell], done: &[Entry]) -> BTreeSet<usize> {
    let mut systems: BTreeMap<&str, (usize, usize)> = BTreeMap::new();
    let mut off = BTreeSet::new();
    for entry in done {
        let Some(place) = cells.iter().position(|cell| cell.name == entry.cell) else { continue };
        let (gone, ran) = systems.entry(&cells[place].system).or_default();
        if entry.outcome == Outcome::Unavailable {
            *gone += 1;
            off.insert(place);
        } else {
            *ran += 1;
        }
    }
    let dead = |cell: &Cell| {
        systems.get(cell.system.as_str()).is_some_and(|(gone, ran)| *gone > 1 && *ran == 0)
    };
    off.extend(cells.iter().enumerate().filter(|(_, cell)| dead(cell)).map(|(place, _)| place));
    off
}

/// Returns a run's directory relative to the night's, with a name that any file system accepts.
fn run_dir(cell: &str, seed: u64) -> PathBuf {
    let legal = |letter: char| letter.is_alphanumeric() || ".-_".contains(letter);
    let name: String =
        cell.chars().map(|letter| if legal(letter) { letter } else { '-' }).take(100).collect();
    Path::new("runs").join(format!("{name}-{seed}"))
}

#[cfg(test)]
mod tests {
    use super::super::suite::cells;
    use super::*;

    #[test]
    fn system_that_never_starts_is_skipped_while_others_continue() {
        let suite = "systems = [\"highwater\", \"kafka\"]\n[faults]\na = \"\"\nb = \"\"\nc = \"\"";
        let cells = cells(suite, &[]).unwrap();
        let entry = Entry::example;
        let names = |done: &[Entry]| {
            let off = unavailable(&cells, done).into_iter();
            off.map(|cell| cells[cell].name.clone()).collect::<Vec<_>>()
        };
        let mut done =
            vec![entry("kafka a", Outcome::Unavailable), entry("highwater a", Outcome::Passed)];
        assert_eq!(names(&done), ["kafka a"]);
        done.push(entry("kafka b", Outcome::Unavailable));
        assert_eq!(names(&done), ["kafka a", "kafka b", "kafka c"]);
        done.push(entry("kafka c", Outcome::Passed));
        assert_eq!(names(&done), ["kafka a", "kafka b"]);
    }
}
