//! Generates a hunt's jobs and stores their results.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use history::History;
use rig::internal::plan::durations::as_millis;
use rig::internal::plan::patch::PlanPatch;
use rig::internal::process::exit::Failure;
use rig::internal::process::interrupt::Interrupts;
use rig::internal::run::store;
use tokio::task::spawn_blocking;
use tracing::info;

use super::coverage::transitions;
use super::findings::{Findings, Origin, crashes};
use crate::known::{KnownIssues, Sighting, statuses};
use crate::{
    Archive, Job, Outcome, Priority, Release, RunRecord, Runner, Shard, Timeout, command_line,
};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum free disk space required to start a run.
const MIN_FREE_BYTES: u64 = 256 << 20;

/// The parameters of a hunt.
#[derive(Clone, Debug)]
pub struct Hunt {
    /// The seed of the first run.
    pub seed: u64,
    pub shard: Option<Shard>,
    /// The value of `--system`.
    pub system: String,
    pub release: Release,
    pub known: KnownIssues,
    /// The time limit. Except for the first, a run starts only if it is expected to end within it.
    pub budget: Duration,
    /// The maximum number of concurrent runs.
    pub jobs: usize,
    /// The number of distinct confirmed findings that ends the hunt.
    pub stop_at: Option<usize>,
    /// The duration of each run's workload.
    pub time_limit: Duration,
    pub timeout: Timeout,
    /// The options of each run.
    pub patch: PlanPatch,
    /// The arguments that repeat a run, without its seed.
    pub args: Vec<String>,
    /// The hunt's directory.
    pub results: PathBuf,
    /// The disk quota for runs that were not valid.
    pub keep_bytes: u64,
}

impl Hunt {
    fn job(&self, seed: u64) -> Job {
        Job::test(&self.patch, seed, self.results.join(seed.to_string()), self.timeout)
    }
}

/// Runs until the budget is spent, enough has been found or a signal arrives.
///
/// # Errors
/// No cluster can be started, or the rig failed.
pub async fn hunt(hunt: &Hunt, interrupts: &Interrupts) -> Result<Findings, Failure> {
    let mut runner = Runner::adaptive(hunt.jobs, interrupts)
        .await
        .with_known_issues(hunt.known.clone())
        .with_budget(hunt.budget);
    let mut archive = Archive::new(hunt.keep_bytes).with_budget(hunt.budget);
    let mut findings = Findings { seed: hunt.seed, shard: hunt.shard, ..Findings::default() };
    let mut seeds = hunt.shard.unwrap_or(Shard::WHOLE).seeds(hunt.seed);
    let mut is_first = true;
    let mut with_known = Vec::new();
    let mut longest_run = hunt.time_limit;
    let mut had_cluster = false;
    let started = Instant::now();
    let mut last_progress = started;
    loop {
        let source = || {
            if !is_first && started.elapsed() + longest_run > hunt.budget {
                return None;
            }
            let reserved = archive.reserve(&hunt.results, MIN_FREE_BYTES);
            findings.ended_early = reserved.as_ref().err().map(ToString::to_string);
            reserved.ok()?;
            is_first = false;
            let seed = seeds.take();
            Some((seed, hunt.job(seed)))
        };
        let Some((seed, record)) = runner.next(source).await? else { break };
        longest_run = longest_run.max(record.took);
        had_cluster |= record.outcome != Outcome::Unavailable;
        if !had_cluster {
            runner.shutdown().await;
            return Err(Failure::unavailable(record.last_line));
        }
        let dir = (!record.is_stopped()).then(|| record.dir.clone());
        let reached =
            spawn_blocking(move || reached_by(&dir?)).await.ok().flatten().unwrap_or_default();
        for transition in reached {
            *findings.transitions.entry(transition).or_default() += 1;
        }
        let command = command_line(&[&hunt.args[..], &[format!("--seed={seed}")]].concat());
        let origin = Origin { seed, command, after_ms: as_millis(started.elapsed()) };
        store_result(hunt, &record, &origin, &mut findings, &mut archive).await;
        if !record.assessment.known.is_empty() {
            with_known.push(record.assessment);
        }
        if hunt.stop_at.is_some_and(|max| findings.anomalies.len() >= max) {
            runner.cancel();
        }
        if last_progress.elapsed() >= PROGRESS_INTERVAL {
            last_progress = Instant::now();
            info!("{} runs: {}", findings.runs, findings.counts());
        }
    }
    let tested = Vec::from_iter((findings.runs > findings.unknown_runs).then_some(&hunt.release));
    findings.known_issues = statuses(&hunt.known, &tested, &Vec::from_iter(&with_known), &[]);
    findings.took_ms = as_millis(started.elapsed());
    findings.evicted = archive.into_evicted();
    Ok(findings)
}

/// Returns the state transitions of the run in `dir`, unless it left no readable history.
fn reached_by(dir: &Path) -> Option<BTreeSet<String>> {
    let history = History::read(File::open(store::newest(dir)?.history()).ok()?).ok()?;
    Some(transitions(&history))
}

/// Counts a run, then archives or deletes its directory.
async fn store_result(
    hunt: &Hunt,
    record: &RunRecord,
    origin: &Origin,
    findings: &mut Findings,
    archive: &mut Archive,
) {
    if record.is_stopped() {
        findings.add(record, origin);
        let _ = fs::remove_dir_all(&record.dir);
        return;
    }
    add_crash_points(findings, &record.dir);
    let causes_before = findings.new_findings.0.len();
    let run = Sighting { system: &hunt.system, command: &origin.command, dir: &record.dir };
    findings.new_findings.add(&record.assessment.findings, run);
    let is_new = findings.add(record, origin) || findings.new_findings.0.len() > causes_before;
    if record.outcome == Outcome::Passed {
        let _ = fs::remove_dir_all(&record.dir);
        return;
    }
    if is_new {
        info!("seed {}: {record}", origin.seed);
    }
    let priority = match record.outcome {
        Outcome::Failed if is_new => Priority::High,
        _ if record.has_findings() => Priority::Normal,
        _ => Priority::Low,
    };
    archive.keep(&record.dir, priority).await;
}

/// Counts the file system calls at which the `crash-at` fault killed, or could have killed, a node.
fn add_crash_points(findings: &mut Findings, dir: &Path) {
    let Some(run) = store::newest(dir) else { return };
    let log = fs::read_to_string(run.path().join("nemesis.log")).unwrap_or_default();
    for crash in crashes(&log) {
        *findings.crashes.entry(crash.to_string()).or_default() += 1;
    }
    let calls = run.read_file_calls().into_values().flatten();
    findings.file_calls.extend(calls.map(|call| call.to_string()));
}
