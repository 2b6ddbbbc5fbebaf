//! Generates a hunt's jobs and stores their results.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use cluster::Crashed;
use history::History;
use rig::plan::load::client::ClientChoice;
use rig::plan::nodes::system::SystemKind;
use rig::plan::options::patch::PlanPatch;
use rig::plan::options::resolve::resolve;
use rig::plan::syntax::durations::as_millis;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store;
use tokio::task::spawn_blocking;
use tracing::info;

use super::findings::{Findings, Origin, crashes};
use super::opening::Opening;
use super::share::Share;
use crate::code_coverage::CoverageFiles;
use crate::known::{KnownIssues, statuses};
use crate::result::{Outcome, Release, RunRecord, command_line};
use crate::rounds::{Coverage, Goal, Search, last_round, session_duration};
use crate::runner::{Archive, Job, OptionalClients, Priority, Runner, Seeds, Shard, Timeout};

const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum free disk space required to start a run.
const MIN_FREE_BYTES: u64 = 256 << 20;
/// The number of failed cluster starts, without a successful one, that rules out a kind of job.
const MAX_FAILED_STARTS: u32 = 3;

/// A session that must be this many times shorter than usual would not finish one round.
const MAX_SESSION_SHORTENING: u32 = 4;

/// The parameters of a hunt.
#[derive(Clone, Debug)]
pub struct Hunt {
    /// The seed of the first run.
    pub seed: u64,
    pub shard: Option<Shard>,
    /// The value of `--system`.
    pub system: String,
    pub system_kind: SystemKind,
    pub release: Release,
    pub known: KnownIssues,
    /// The time limit. Except for the first, a run starts only if it is expected to end within it.
    pub budget: Duration,
    /// The maximum number of concurrent runs.
    pub jobs: usize,
    /// The fraction of the time for random runs, if there are rounds.
    pub random_share: f64,
    /// The number of distinct confirmed findings that ends the hunt.
    pub stop_at: Option<usize>,
    /// The duration of each run's workload.
    pub time_limit: Duration,
    pub timeout: Timeout,
    /// The options of each run.
    pub patch: PlanPatch,
    /// The arguments that repeat a run, without its seed.
    pub args: Vec<String>,
    /// The runs of the first seeds.
    pub openings: Vec<Opening>,
    /// The hunt's directory.
    pub results: PathBuf,
    /// The disk quota for runs that were not valid.
    pub keep_bytes: u64,
}

impl Hunt {
    /// Returns the run of `seed`, if that is among the first of the hunt.
    fn opening(&self, seed: u64) -> Option<&Opening> {
        let mut seeds = self.seeds();
        self.openings.iter().find(|_| seed == seeds.take())
    }

    fn seeds(&self) -> Seeds {
        self.shard.unwrap_or(Shard::WHOLE).seeds(self.seed)
    }

    fn dir(&self, seed: u64) -> PathBuf {
        self.results.join(seed.to_string())
    }
}

/// The source of a hunt's jobs. Sessions of rounds and random runs draw from the same seeds.
struct Supply<'a> {
    hunt: &'a Hunt,
    /// The hunt's options and arguments. They select the built-in client once another has failed to
    /// install.
    patch: PlanPatch,
    args: Vec<String>,
    clients: OptionalClients,
    /// The seed of the next job.
    seed: u64,
    seeds: Seeds,
    share: Share,
    /// The longest duration of a random run. `None` before the first job.
    longest_run: Option<Duration>,
    random_starts: Starts,
    session_starts: Starts,
}

/// Whether the clusters of one kind of job start. One seed may choose something that the host
/// lacks, so a single failure does not decide.
#[derive(Default)]
struct Starts {
    has_succeeded: bool,
    failures: u32,
}

impl Starts {
    const fn is_possible(&self) -> bool {
        self.has_succeeded || self.failures < MAX_FAILED_STARTS
    }

    /// Counts an attempt. Returns true if it is the one that rules out further jobs.
    fn gives_up_after(&mut self, has_started: bool) -> bool {
        let was_possible = self.is_possible();
        self.has_succeeded |= has_started;
        self.failures += u32::from(!has_started);
        was_possible && !self.is_possible()
    }
}

impl Supply<'_> {
    /// Returns the random run with `seed`. The first that uses another client blocks the thread to
    /// download it.
    fn random_job(&mut self, seed: u64) -> Job {
        if self.clients.is_empty() {
            let mut seeded = self.patch.clone();
            seeded.run.seed = Some(seed);
            let prepare = || {
                if let Ok(plan) = resolve(&[&seeded])
                    && plan.client != ClientChoice::default()
                {
                    self.clients.prepare(&plan.cluster, &mut self.patch, &mut self.args);
                }
            };
            // The client of an image needs a runtime, which cannot start on a thread of this one.
            thread::scope(|scope| drop(scope.spawn(prepare)));
        }
        Job::test(&self.patch, seed, self.hunt.dir(seed), self.hunt.timeout)
    }

    /// Returns the command that repeats the run with `seed`, which is not a session.
    fn command(&self, seed: u64) -> String {
        let opening = self.hunt.opening(seed);
        let opening = opening.map(|it| [&["test".to_owned()], &it.flags[..]].concat());
        let mut args = opening.unwrap_or_else(|| self.args.clone());
        args.push(format!("--seed={seed}"));
        command_line(&args)
    }

    /// Returns a job that is expected to end within `left`, or the first one regardless.
    fn next(&mut self, rounds: Option<&mut Search>, left: Duration) -> Option<(u64, Job)> {
        let (hunt, seed) = (self.hunt, self.seed);
        if let Some(Opening { patch, timeout, .. }) = hunt.opening(seed) {
            // It counts toward neither share, so that the next job is a session.
            (self.seed, self.longest_run) = (self.seeds.take(), Some(hunt.time_limit));
            return Some((seed, Job::test(patch, seed, hunt.dir(seed), *timeout)));
        }
        let fits = |needed| self.longest_run.is_none() || needed <= left;
        let (run_time, longest) =
            (self.longest_run.unwrap_or(hunt.time_limit), session_duration(hunt.system_kind));
        let allows_random = fits(run_time)
            && self.random_starts.is_possible()
            && (rounds.is_none() || hunt.random_share > 0.0);
        let prefers_random = allows_random && self.share.admits_random(run_time, hunt.random_share);
        let search = rounds.filter(|_| {
            !prefers_random
                && self.session_starts.is_possible()
                && fits(longest / MAX_SESSION_SHORTENING)
        });
        let goal = if hunt.stop_at.is_some() { Goal::FirstFinding } else { Goal::AllFindings };
        let session = search.and_then(|it| it.next_job(seed, goal, hunt.dir(seed), left));
        let (is_random, job, expected) = match session {
            Some(job) => (false, job, longest.min(left)),
            None => (true, allows_random.then(|| self.random_job(seed))?, run_time),
        };
        self.share.start(seed, is_random, expected);
        (self.seed, self.longest_run) = (self.seeds.take(), Some(run_time));
        Some((seed, job))
    }

    fn finish(&mut self, seed: u64, took: Duration, is_random: bool) {
        self.share.finish(seed, took);
        let is_random = is_random && self.hunt.opening(seed).is_none();
        self.longest_run = self.longest_run.max(is_random.then_some(took));
    }
}

/// Runs until the budget is spent, enough has been found or a signal arrives.
///
/// # Errors
/// The rig failed.
pub async fn hunt(
    hunt: &Hunt,
    mut rounds: Option<Search>,
    interrupts: &Interrupts,
) -> Result<Findings, Failure> {
    let mut runner = Runner::adaptive(hunt.jobs, interrupts)
        .await
        .with_known_issues(hunt.known.clone())
        .with_budget(hunt.budget);
    let mut archive = Archive::new(hunt.keep_bytes).with_budget(hunt.budget);
    let mut findings = Findings { seed: hunt.seed, shard: hunt.shard, ..Findings::default() };
    let mut seeds = hunt.seeds();
    let mut supply = Supply {
        hunt,
        patch: hunt.patch.clone(),
        args: hunt.args.clone(),
        clients: OptionalClients::default(),
        seed: seeds.take(),
        seeds,
        share: Share::default(),
        longest_run: None,
        random_starts: Starts::default(),
        session_starts: Starts::default(),
    };
    let mut sessions = Vec::new();
    let mut with_known = Vec::new();
    let mut had_cluster = false;
    let started = Instant::now();
    let mut last_progress = started;
    loop {
        let source = || {
            let reserved = archive.reserve(&hunt.results, MIN_FREE_BYTES);
            findings.ended_early = reserved.as_ref().err().map(ToString::to_string);
            reserved.ok()?;
            supply.next(rounds.as_mut(), hunt.budget.saturating_sub(started.elapsed()))
        };
        let Some((seed, mut record)) = runner.next(source).await? else { break };
        let coverage = rounds.as_mut().and_then(|search| search.finish(seed, &mut record));
        supply.finish(seed, record.took, coverage.is_none());
        if !record.is_stopped() {
            let has_started = !record.assessment.lacks_cluster()
                || coverage.as_ref().is_some_and(Coverage::has_verdicts);
            had_cluster |= has_started;
            findings.unavailable = (!had_cluster).then(|| record.last_line.clone());
            let (kind, starts) = match coverage {
                Some(_) => ("rounds", &mut supply.session_starts),
                None => ("random runs", &mut supply.random_starts),
            };
            if starts.gives_up_after(has_started) {
                findings.omitted.insert(format!("{kind}: {}", record.last_line));
            }
        }
        let command = match coverage {
            Some(_) => last_round(&record.dir),
            None => supply.command(seed),
        };
        if coverage.is_none() && !record.is_stopped() {
            let dir = record.dir.clone();
            let crashes =
                spawn_blocking(move || crash_points(&dir)).await.ok().flatten().unwrap_or_default();
            add_crash_points(&mut findings, &crashes, &record.dir);
        }
        if record.outcome.is_judged() && hunt.patch.cluster.coverage == Some(true) {
            CoverageFiles::of(&hunt.results).add(&record.dir);
        }
        sessions.extend(coverage);
        findings.experiments = Coverage::combine(&sessions);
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
            findings.experiments.iter().for_each(|it| info!("search: {it}"));
        }
    }
    let tested = Vec::from_iter(
        (had_cluster && findings.runs > findings.unknown_runs).then_some(&hunt.release),
    );
    findings.known_issues = statuses(&hunt.known, &tested, &Vec::from_iter(&with_known), &[]);
    findings.omitted.extend(supply.clients.omitted());
    findings.took_ms = as_millis(started.elapsed());
    findings.evicted = archive.into_evicted();
    Ok(findings)
}

/// Returns the crash points of the run in `dir`, if its history is readable.
fn crash_points(dir: &Path) -> Option<Vec<Crashed>> {
    let history = History::read(File::open(store::newest(dir)?.history()).ok()?).ok()?;
    Some(crashes(&history))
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
        findings.add(record, &hunt.system, origin);
        let _ = fs::remove_dir_all(&record.dir);
        return;
    }
    let is_new = findings.add(record, &hunt.system, origin);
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
fn add_crash_points(findings: &mut Findings, crashes: &[Crashed], dir: &Path) {
    let Some(run) = store::newest(dir) else { return };
    for crash in crashes {
        *findings.crashes.entry(crash.to_string()).or_default() += 1;
    }
    let calls = run.read_file_calls().inspect_err(|error| tracing::warn!("{error:#}"));
    let calls = calls.unwrap_or_default().into_values().flatten();
    findings.file_calls.extend(calls.map(|call| call.to_string()));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kind_of_job_is_ruled_out_only_if_its_clusters_never_start() {
        let gives_up_at = |attempts: [bool; 5]| {
            let mut starts = Starts::default();
            attempts.into_iter().position(|it| starts.gives_up_after(it))
        };
        assert_eq!(gives_up_at([false; 5]), Some(2));
        assert_eq!(gives_up_at([false, true, false, false, false]), None);
    }
}
