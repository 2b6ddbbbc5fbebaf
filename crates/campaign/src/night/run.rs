//! Executes a nightly's runs concurrently until its time budget is spent.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use checkers::Class;
use report::figures::Figures;
use rig::plan::syntax::durations::as_millis;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store;
use tokio::task::spawn_blocking;
use tracing::info;

use super::agenda::{Agenda, Planned};
use super::case::{Kind, TestCase};
use super::entry::{Entry, SKIPPED};
use super::follow_up_time::FollowUpTime;
use super::scratch::{Scratch, move_run};
use super::store::Manifest;
use super::triage::Triage;
use crate::code_coverage::CoverageFiles;
use crate::comparison::sample;
use crate::directories::subdirectories;
use crate::findings::{Register, Tracked};
use crate::result::{Assessment, Evidence, Finding, Outcome, RunRecord, command_line, labels};
use crate::rounds::{Goal, Search, last_round};
use crate::runner::{Archive, Job, Runner, Shard, Timeout, weight};

/// The minimum free disk space required to start a run. A run can use several hundred MB.
const MIN_FREE_BYTES: u64 = 2 << 30;

/// Maximum number of sessions in a row to drop because they cannot be planned.
const MAX_UNPLANNED: usize = 1_000;

/// The parameters of a new or resumed nightly.
#[derive(Debug)]
pub struct Night {
    pub manifest: Manifest,
    /// The test cases of this shard.
    pub cases: Vec<TestCase>,
    /// The reason why this host cannot run a test case, by index.
    pub blocked: BTreeMap<usize, String>,
    /// The entries of earlier nightlies, newest first.
    pub nights: Vec<Vec<Entry>>,
    /// The findings of earlier nightlies, as they were at the start.
    pub register: Register,
    /// The runs that finished before a resume, in completion order.
    pub done: Vec<Entry>,
    /// Maximum number of concurrent runs of the in-repo broker.
    pub jobs: usize,
    /// The directory for the runs in progress, if it is not the night's.
    pub scratch: Option<PathBuf>,
    pub follow_up: FollowUpTime,
}

impl Night {
    pub(super) fn weight_of(&self, case: &TestCase) -> usize {
        weight(case.system_kind(), self.jobs)
    }

    pub fn agenda(&self) -> Agenda {
        let seeds = self.manifest.shard.unwrap_or(Shard::WHOLE).seeds(self.manifest.seed);
        let mut agenda = Agenda::new(&self.cases, &self.nights, &self.done, seeds);
        agenda.leave_out(self.blocked.keys().copied());
        agenda
    }

    /// Returns the budget that remains at the start or resume.
    pub fn left_ms(&self) -> u64 {
        self.manifest.budget_ms.saturating_sub(self.resumed_at_ms())
    }

    /// Returns true if a run of `done` has a finding that no follow-up has seen yet.
    fn has_news(&self, done: &[Entry]) -> bool {
        let system_of =
            |case: &str| self.cases.iter().find(|it| it.name() == case).map(|it| &it.info.system);
        let since_ms = self.follow_up.ended_at_ms;
        let is_news = |entry: &Entry| {
            entry.assessment.open_findings().any(|finding| {
                let tracked = system_of(&entry.case)
                    .and_then(|it| self.register.of(it, &self.register.name_of(it, finding)));
                tracked.is_none_or(|it| {
                    !it.is_open() || (it.follow_up.is_none() && since_ms.is_none())
                })
            })
        };
        let mut recent = done.iter().filter(|it| since_ms.is_none_or(|ms| it.ended_ms > ms));
        self.follow_up.is_left() && recent.any(is_news)
    }

    /// Returns true if the follow-up has work after `done`, and time for it.
    fn awaits_follow_up(&self, done: &[Entry]) -> bool {
        let is_unfinished = |it: &&Tracked| {
            it.is_open()
                && it.follow_up.as_ref().is_some_and(|it| !it.is_finished())
                && self.cases.iter().any(|case| case.info.system == it.system)
        };
        let may_continue = self.follow_up.is_left() && !self.follow_up.has_had_last_turn;
        self.has_news(done) || (may_continue && self.register.findings().iter().any(is_unfinished))
    }

    fn resumed_at_ms(&self) -> u64 {
        self.done
            .iter()
            .map(|entry| entry.ended_ms)
            .chain(self.follow_up.ended_at_ms)
            .max()
            .unwrap_or(0)
    }
}

/// The result of a nightly.
#[derive(Debug)]
pub(super) struct Over {
    /// The finished runs, in completion order.
    pub(super) done: Vec<Entry>,
    /// Time budget used, including the time before a resume.
    pub(super) spent_ms: u64,
    /// The reason why the nightly ended before its budget was spent.
    pub(super) ended_early: Option<String>,
    /// The runs whose history, logs and data were deleted for lack of space.
    pub(super) evicted: Vec<PathBuf>,
    /// True if a signal stopped the nightly, which can then be resumed.
    pub(super) interrupted: bool,
    /// True if the runs have left time for a follow-up.
    pub(super) has_left_time: bool,
    /// If they have only paused for it, the time that the required test cases still need.
    pub(super) required_ms: Option<u64>,
}

/// Runs the rest of `night` in `night_dir`. After each run, calls `on_entry` with all results.
///
/// # Errors
/// The rig itself failed.
pub(super) async fn run(
    night: &Night,
    night_dir: &Path,
    archive: Archive,
    interrupts: &Interrupts,
    mut on_entry: impl FnMut(&[Entry]),
) -> Result<Over, Failure> {
    let mut done = night.done.clone();
    remove_unfinished(night_dir, &done);
    let scratch = night.scratch.as_ref().map(|dir| Scratch::create(dir, night_dir)).transpose()?;
    let work_dir = scratch.as_ref().map_or(night_dir, Scratch::path);
    let mut blocked = night.blocked.clone();
    let mut searches = open_searches(night, night_dir, &mut blocked)?;
    for (case, reason) in &blocked {
        done.push(skip(&night.cases[*case], reason, night_dir)?);
    }
    let budget = Duration::from_millis(night.left_ms());
    let mut archive = archive.with_budget(budget);
    let mut runner = Runner::adaptive(night.jobs, interrupts)
        .await
        .with_known_issues(night.manifest.known())
        .with_budget(budget);
    let mut agenda = night.agenda();
    agenda.leave_out(blocked.into_keys());
    let before_ms = night.resumed_at_ms();
    let started = Instant::now();
    let spent_ms = move || before_ms + as_millis(started.elapsed());
    let (mut ended_early, mut is_pausing) = (None, false);
    loop {
        let reserved_ms = if night.awaits_follow_up(&done) { night.follow_up.share_ms } else { 0 };
        let search_ms = night.manifest.budget_ms.saturating_sub(reserved_ms);
        let source = || {
            if is_pausing {
                return None;
            }
            let reserved = archive.reserve(night_dir, MIN_FREE_BYTES);
            let of_scratch = || scratch.as_ref()?.lack_of_space(MIN_FREE_BYTES);
            ended_early = reserved.err().map(|full| full.to_string()).or_else(of_scratch);
            if ended_early.is_some() {
                return None;
            }
            let left_ms = search_ms.saturating_sub(spent_ms());
            std::iter::from_fn(|| agenda.next(left_ms)).take(MAX_UNPLANNED).find_map(|planned| {
                let search = searches.get_mut(&planned.case);
                Some((planned, prepare_job(night, work_dir, planned, search, left_ms)?))
            })
        };
        let Some((planned, mut record)) = runner.next(source).await? else { break };
        let search = searches.get_mut(&planned.case);
        let mut experiments = search.and_then(|search| search.finish(planned.seed, &mut record));
        // An interrupted run is repeated when the night resumes, unless that would lose a finding.
        if record.interrupted && !record.has_findings() {
            let (case, seed) = (night.cases[planned.case].name(), planned.seed);
            info!("{case}, seed {seed}: cut off by the end of the night, without a verdict");
            let _ = fs::remove_dir_all(&record.dir);
            continue;
        }
        let case = &night.cases[planned.case];
        let dir = night_dir.join(run_dir(case.name(), planned.seed));
        let figures =
            if case.kind == Kind::Test { figures(record.dir.clone()).await } else { None };
        if record.outcome.is_judged()
            && case.flags.as_ref().is_some_and(|it| it.patch.cluster.coverage == Some(true))
        {
            CoverageFiles::of_build(night_dir, &case.software.name()).add(&record.dir);
        }
        if scratch.is_some() {
            if let Some(coverage) = &mut experiments {
                coverage.relocate(&record.dir, &dir);
            }
            move_run(&mut record, &dir).await?;
        }
        let (build, configs) = (night.manifest.build_of(case.name()), night.manifest.configs());
        let entry = Entry {
            ended_ms: spent_ms(),
            figures,
            build,
            shown_build: night.manifest.shown_build_of(case.name()),
            configs,
            experiments,
            ..entry(case, planned, record)
        };
        let entry =
            Triage::new(&night.manifest, &done, &night.nights).apply(&night.register, &entry);
        archive.keep(&dir, entry.priority()).await;
        entry.write(&dir)?;
        agenda.record(planned.case, entry.outcome, entry.assessment.has_rig_failed());
        done.push(entry);
        schedule_scenarios(night, &done, planned.case, &mut agenda);
        on_entry(&done);
        // A scenario that is due may yet show that the finding is a known issue.
        is_pausing = night.has_news(&done) && !agenda.has_urgent_runs();
        skip_unavailable(night, night_dir, &mut done, &mut agenda)?;
    }
    let (evicted, interrupted) = (archive.into_evicted(), interrupts.is_stopped());
    let (has_left_time, spent_ms) = (night.awaits_follow_up(&done), spent_ms());
    let required_ms =
        agenda.required_ms(|case| night.weight_of(&night.cases[case])) / night.jobs as u64;
    let left_ms = night.manifest.budget_ms.saturating_sub(spent_ms);
    let required_ms = (is_pausing && agenda.next(left_ms).is_some()).then_some(required_ms);
    Ok(Over { done, spent_ms, ended_early, evicted, interrupted, has_left_time, required_ms })
}

/// Removes the runs that were in progress when the night was killed, so that they start over.
fn remove_unfinished(night_dir: &Path, done: &[Entry]) {
    for run in subdirectories(&night_dir.join("runs")) {
        if !done.iter().any(|entry| run.ends_with(&entry.run)) {
            let _ = fs::remove_dir_all(run);
        }
    }
}

/// Takes the test cases that never start off the agenda.
fn skip_unavailable(
    night: &Night,
    night_dir: &Path,
    done: &mut Vec<Entry>,
    agenda: &mut Agenda,
) -> anyhow::Result<()> {
    for case in unavailable(&night.cases, done) {
        agenda.leave_out([case]);
        let case = &night.cases[case];
        if case.info.unsupported.is_none() && done.iter().all(|it| it.case != case.name()) {
            done.push(skip(case, "the system failed to start in every run", night_dir)?);
        }
    }
    Ok(())
}

/// Schedules the scenarios that can settle what the last run of `done`, of `case`, has left open.
fn schedule_scenarios(night: &Night, done: &[Entry], case: usize, agenda: &mut Agenda) {
    let Some(entry) = done.last() else { return };
    let triage = Triage::new(&night.manifest, done, &night.nights);
    if triage.needs_repetition(&night.register, entry, done) {
        agenda.repeat(case);
    }
    agenda.advance(|other| {
        let (own, other) = (&night.cases[case], &night.cases[other]);
        own.info.system == other.info.system
            && other.scenario().is_some_and(|scenario| triage.may_explain(scenario, entry))
    });
}

/// Opens the search of each test case of rounds, or adds the test case to `blocked`.
fn open_searches(
    night: &Night,
    night_dir: &Path,
    blocked: &mut BTreeMap<usize, String>,
) -> Result<BTreeMap<usize, Search>, Failure> {
    let results = night_dir.ancestors().nth(2).unwrap_or(night_dir);
    let mut searches = BTreeMap::new();
    for (index, case) in night.cases.iter().enumerate() {
        let is_wanted = case.kind == Kind::Rounds && !blocked.contains_key(&index);
        let Some(flags) = case.flags.as_ref().filter(|_| is_wanted) else { continue };
        let known =
            night.manifest.known().with(night.register.lane_issues(&case.info.system, case.name()));
        match Search::open(&flags.patch, known, results, night.manifest.shard)? {
            Ok(search) => drop(searches.insert(index, search)),
            Err(reason) => drop(blocked.insert(index, reason)),
        }
    }
    Ok(searches)
}

/// Stores the reason why `case` is not started.
fn skip(case: &TestCase, reason: &str, night_dir: &Path) -> anyhow::Result<Entry> {
    let reasons = [(SKIPPED.to_owned(), reason.to_owned())].into();
    // Number the directory, because different test case names can map to the same file name.
    let run = run_dir(SKIPPED, subdirectories(&night_dir.join("runs")).len() as u64);
    let entry = Entry {
        detail: reason.to_owned(),
        assessment: Assessment { reasons, ..Assessment::default() },
        ..Entry::new(case.name(), Outcome::Unavailable, command_line(&case.words), run)
    };
    let dir = night_dir.join(&entry.run);
    fs::create_dir_all(&dir).with_context(|| format!("cannot create {}", dir.display()))?;
    entry.write(&dir)?;
    Ok(entry)
}

/// Builds the job for `planned`, and removes what an interrupted attempt left in its directory.
/// Returns `None` if the test case's `search` cannot plan a session.
fn prepare_job(
    night: &Night,
    work_dir: &Path,
    planned: Planned,
    search: Option<&mut Search>,
    left_ms: u64,
) -> Option<Job> {
    let case = &night.cases[planned.case];
    let dir = work_dir.join(run_dir(case.name(), planned.seed));
    let _ = fs::remove_dir_all(&dir);
    let weight = night.weight_of(case);
    let timeout = case.timeout.unwrap_or_else(|| Timeout::expecting(planned.expected_ms));
    let job = match (search, &case.flags) {
        (Some(search), _) => {
            search.next_job(planned.seed, Goal::AllFindings, dir, Duration::from_millis(left_ms))?
        }
        (None, Some(flags)) => flags.job(planned.seed, dir, timeout),
        (None, None) => Job::new(case.words(planned.seed), dir, timeout),
    };
    info!("starting {}, seed {} ({})", case.title(), planned.seed, planned.why.words());
    Some(Job { weight, group: case.name().to_owned(), ..job })
}

/// Converts a record to its stored form, without end time and metrics.
pub(super) fn entry(case: &TestCase, planned: Planned, record: RunRecord) -> Entry {
    let assessment = &record.assessment;
    // Otherwise the last line of the run is not its result.
    let is_decided = !record.interrupted && !assessment.worst().is_some_and(Finding::is_gap);
    let name = if case.kind == Kind::Bug { "not-caught" } else { "not-as-expected" };
    let check = Some(case.name().to_owned());
    let mismatch = Finding::new(name, check, Class::Conformance, record.last_line.clone());
    let (anomalies, message) = match (record.outcome, case.kind) {
        (Outcome::Passed, _) => (Vec::new(), String::new()),
        (Outcome::Known, _) => (Vec::new(), labels(&assessment.known)),
        (Outcome::Failed, Kind::Scenario | Kind::Bug) if is_decided => {
            (vec![mismatch.anomaly.clone()], mismatch.example.clone())
        }
        (Outcome::Failed, _) => {
            let example = assessment.worst().map(|finding| finding.example.clone());
            (assessment.anomalies(), example.unwrap_or_default())
        }
        _ if record.has_findings() => (Vec::new(), record.to_string()),
        _ => (Vec::new(), assessment.reason()),
    };
    let command = if case.kind == Kind::Rounds {
        let last = last_round(&record.dir);
        assessment.worst().map(|it| it.command(&record.dir, &last)).unwrap_or(last)
    } else {
        case.command(planned.seed)
    };
    Entry {
        seed: planned.seed,
        why: planned.why,
        anomalies,
        detail: message,
        took_ms: as_millis(record.took),
        steered: case.is_steered,
        is_scenario: case.kind == Kind::Scenario,
        evidence: (record.outcome != Outcome::Passed)
            .then_some(Evidence { mismatch: Some(mismatch), ..record.evidence }),
        assessment: record.assessment,
        ..Entry::new(case.name(), record.outcome, command, run_dir(case.name(), planned.seed))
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

/// Returns the test cases of each system that failed to start at least twice and never started, and
/// each test case that did so three times.
fn unavailable(cases: &[TestCase], done: &[Entry]) -> BTreeSet<usize> {
    let mut by_case: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
    for entry in done.iter().filter(|entry| !entry.is_skipped()) {
        by_case.entry(&entry.case).or_default().push(entry);
    }
    let runs_of = |case: &TestCase| by_case.get(case.name()).map_or(&[][..], Vec::as_slice);
    let mut by_system: BTreeMap<&str, Vec<&Entry>> = BTreeMap::new();
    for case in cases {
        by_system.entry(&case.info.system).or_default().extend(runs_of(case));
    }
    let never_starts =
        |runs: &[&Entry], min: usize| runs.len() >= min && runs.iter().all(|it| it.lacks_cluster());
    by_system.retain(|_, runs| never_starts(runs, 2));
    let is_unavailable = |case: &TestCase| {
        by_system.contains_key(&*case.info.system) || never_starts(runs_of(case), 3)
    };
    (0..cases.len()).filter(|case| is_unavailable(&cases[*case])).collect()
}

/// Returns a run's directory relative to the night's, with a name that any file system accepts.
fn run_dir(case: &str, seed: u64) -> PathBuf {
    let legal = |letter: char| letter.is_alphanumeric() || ".-_".contains(letter);
    let name: String =
        case.chars().map(|letter| if legal(letter) { letter } else { '-' }).take(100).collect();
    Path::new("runs").join(format!("{name}-{seed}"))
}

#[cfg(test)]
mod tests {
    use super::super::suite::cases;
    use super::*;

    #[test]
    fn system_that_never_starts_is_skipped_while_others_continue() {
        let suite = "systems = [\"highwater\", \"kafka\"]\n[faults]\na = \"\"\nb = \"\"\nc = \"\"";
        let cases = cases(suite, &[]).unwrap();
        let entry = Entry::example;
        let names = |done: &[Entry]| {
            let off = unavailable(&cases, done).into_iter();
            off.map(|case| cases[case].info.name.clone()).collect::<Vec<_>>()
        };
        let mut done =
            vec![entry("kafka a", Outcome::Unavailable), entry("highwater a", Outcome::Passed)];
        let dir = tempfile::tempdir().unwrap();
        done.push(skip(&cases[5], "needs root", dir.path()).unwrap());
        assert!(names(&done).is_empty());
        done.push(entry("kafka b", Outcome::Unavailable));
        assert_eq!(names(&done), ["kafka a", "kafka b", "kafka c"]);
        done.push(entry("kafka c", Outcome::Passed));
        done.push(entry("kafka b", Outcome::Unavailable));
        assert!(names(&done).is_empty());
        done.push(entry("kafka b", Outcome::Unavailable));
        assert_eq!(names(&done), ["kafka b"]);
    }
}
