//! The harness of all test binaries that start clusters. It runs the tests whose prerequisites the
//! host meets and reports the skipped ones.
#![allow(
    dead_code,
    clippy::expect_used,
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "each test binary uses only part of this harness, which prints its results"
)]

pub(crate) mod failures;
pub(crate) mod machine;
mod not_run;
pub(crate) mod queue;
pub(crate) mod shard;

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use cluster::namespaces::sandbox;
use libtest_mimic::{Arguments, Completion, Failed, Trial};
use not_run::NotRun;
use queue::Queue;
use shard::{SHARD, Shard, Turn};

pub(crate) use machine::Need;

/// The outcome of a test that did not panic.
pub(crate) enum Ran {
    /// The test ran to completion.
    Whole(Result<(), Failed>),
    /// A prerequisite is missing. The message gives the reason and remedy.
    Lacking(Need, String),
}

impl From<()> for Ran {
    fn from((): ()) -> Self {
        Self::Whole(Ok(()))
    }
}

impl From<Result<(), Failed>> for Ran {
    fn from(result: Result<(), Failed>) -> Self {
        Self::Whole(result)
    }
}

/// The tests skipped so far.
static NOT_RUN: Mutex<NotRun> = Mutex::new(NotRun::new());
/// The duration of each completed test.
static DURATIONS: Mutex<Vec<(Duration, String)>> = Mutex::new(Vec::new());
/// The needs of each test, by name.
static NEEDS: Mutex<BTreeMap<String, Vec<Need>>> = Mutex::new(BTreeMap::new());
/// `None` if the tests run on one thread.
static QUEUE: Mutex<Option<Queue>> = Mutex::new(None);
static QUEUE_CHANGED: Condvar = Condvar::new();
/// Number of slowest tests to print.
const MAX_SLOWEST: usize = 10;

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn not_run(reason: &str, case: &str) {
    locked(&NOT_RUN).add(reason, case);
}

/// Reports that `case` belongs to another shard.
pub(crate) fn in_other_shard(case: &str) {
    not_run(&format!("tests of other shards: set {SHARD}=1/1 to run them"), case);
}

fn needs_of(trial: &Trial) -> Vec<Need> {
    locked(&NEEDS).get(trial.name()).expect("`needs::trial` created the test").clone()
}

/// A running test's share of the host, which is released even if the test panics.
struct Permit<'a>(&'a str);

impl<'a> Permit<'a> {
    fn acquire(name: &'a str) -> Self {
        let waits =
            |queue: &mut Option<Queue>| queue.as_ref().is_some_and(|it| it.is_waiting(name));
        drop(QUEUE_CHANGED.wait_while(locked(&QUEUE), waits));
        Self(name)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        if let Some(queue) = locked(&QUEUE).as_mut() {
            queue.finish(self.0);
        }
        QUEUE_CHANGED.notify_all();
    }
}

/// Parses the test arguments. Call it at the start of `main`, because it exits if this process was
/// spawned only to check [`Need::Namespaces`].
pub(crate) fn arguments() -> Arguments {
    if let Some(tried) = sandbox::trial() {
        if let Err(reason) = &tried {
            eprintln!("{reason}");
        }
        std::process::exit(i32::from(tried.is_err()));
    }
    Arguments::from_args()
}

/// Creates a test that runs if all `needs` are met. Otherwise it is reported as ignored, or fails
/// if `HIGHWATER_REQUIRE` lists the missing prerequisite. Kafka and Docker tests are marked
/// [`long`].
pub(crate) fn trial<R: Into<Ran>>(
    name: &str,
    needs: &[Need],
    case: impl FnOnce() -> R + Send + 'static,
) -> Trial {
    let (own_name, needs) = (name.to_owned(), needs.to_vec());
    let takes_long = needs.iter().any(|need| need.takes_long());
    assert!(locked(&NEEDS).insert(name.to_owned(), needs.clone()).is_none(), "{name} exists twice");
    let trial = Trial::ignorable_test(name, move || {
        let _permit = Permit::acquire(&own_name);
        let started_at = Instant::now();
        let missing = needs.iter().find_map(|need| Some((*need, need.missing()?.to_owned())));
        let ran = match missing {
            Some((need, why)) => Ran::Lacking(need, why),
            None => failures::recording(&own_name, case).into(),
        };
        match ran {
            Ran::Whole(result) => {
                locked(&DURATIONS).push((started_at.elapsed(), own_name.clone()));
                result.map(|()| Completion::Completed)
            }
            Ran::Lacking(need, why) if need.is_required() => {
                Err(format!("{} is required: {why}", need.name()).into())
            }
            Ran::Lacking(need, why) => {
                not_run(&format!("no {}: {why}", need.name()), &own_name);
                Ok(Completion::ignored_with(format!("no {}", need.name())))
            }
        }
    });
    if takes_long { long(trial) } else { trial }
}

/// Marks a test as long, so that it is ignored unless `--include-ignored` is given.
pub(crate) fn long(trial: Trial) -> Trial {
    trial.with_kind("long").with_ignored_flag(true)
}

fn is_selected(arguments: &Arguments, trial: &Trial) -> bool {
    !arguments.list && !arguments.is_filtered_out(trial) && !arguments.is_ignored(trial)
}

/// Returns true if any of `trials`, which all require `needs`, will run. If not, setup can be
/// skipped.
pub(crate) fn any_runs(arguments: &Arguments, trials: &[Trial], needs: &[Need]) -> bool {
    trials.iter().any(|trial| is_selected(arguments, trial))
        && needs.iter().all(|need| need.missing().is_none())
}

/// Like [`run`], but re-executes the test binary in the sandbox, as the driver does. `needs` are
/// the prerequisites common to all `trials`.
pub(crate) fn run_in_sandbox(arguments: &Arguments, trials: Vec<Trial>, needs: &[Need]) -> ! {
    if any_runs(arguments, &trials, needs) {
        if !sandbox::is_inside() {
            let status = sandbox::run_inside().expect("create the sandbox");
            std::process::exit(status.code().unwrap_or(101));
        }
        sandbox::settle_inside().expect("initialize the sandbox");
    }
    // The sandbox holds only one network at a time.
    run(&Arguments { test_threads: Some(1), ..arguments.clone() }, trials)
}

/// Like [`run_in_turns`], for tests that all take turns.
pub(crate) fn run(arguments: &Arguments, trials: Vec<Trial>) -> ! {
    run_in_turns(arguments, trials, &|_| Turn::InShard)
}

/// Runs `trials`, prints the skipped tests and how to enable them, and exits.
pub(crate) fn run_in_turns(
    arguments: &Arguments,
    trials: Vec<Trial>,
    turn_of: &dyn Fn(&Trial) -> Turn,
) -> ! {
    let mut trials = take_turns(arguments, trials, turn_of);
    trials.retain(|trial| trial.has_ignored_flag() || !Need::all_excepted(&needs_of(trial)));
    if !arguments.list {
        let is_left =
            |trial: &&Trial| !arguments.is_filtered_out(trial) && arguments.is_ignored(trial);
        for trial in trials.iter().filter(is_left) {
            not_run("slow tests: run them with `cargo test -- --include-ignored`", trial.name());
        }
    }
    let test_threads = Some(schedule(arguments, &trials));
    let conclusion = libtest_mimic::run(&Arguments { test_threads, ..arguments.clone() }, trials);
    if !arguments.list {
        print_slowest();
        let not_run = locked(&NOT_RUN);
        not_run.print();
        if let Err(error) = not_run.save(env!("CARGO_CRATE_NAME")) {
            println!("cannot save the list of skipped tests: {error}");
        }
        failures::print();
    }
    conclusion.exit()
}

/// Removes the tests of other shards. Unless a shard or a filter asks for those that take turns, marks
/// them as long.
fn take_turns(
    arguments: &Arguments,
    trials: Vec<Trial>,
    turn_of: &dyn Fn(&Trial) -> Turn,
) -> Vec<Trial> {
    let shard = Shard::from_environment();
    let is_requested = std::env::var_os(SHARD).is_some()
        || arguments.filter.is_some()
        || arguments.include_ignored;
    // The long tests are counted apart, so that each shard has its share of them.
    let mut counts = [0, 0];
    let changed = trials.iter().filter(|trial| turn_of(trial) == Turn::Changed).count();
    let mut seen_changed = 0;
    let kept = trials.into_iter().filter_map(|trial| {
        let (turn, count) = (turn_of(&trial), &mut counts[usize::from(trial.has_ignored_flag())]);
        let is_added = turn == Turn::Changed && shard.adds_changed(seen_changed, changed);
        let is_due = shard.contains(*count) || is_added;
        seen_changed += usize::from(turn == Turn::Changed);
        *count += usize::from(turn != Turn::Always);
        match turn {
            Turn::InShard if !is_requested => Some(long(trial)),
            Turn::InShard | Turn::Changed if !is_due => {
                if !arguments.is_filtered_out(&trial) {
                    in_other_shard(trial.name());
                }
                None
            }
            _ => Some(trial),
        }
    });
    kept.collect()
}

/// Queues the selected tests and returns the number of threads for them. The queue can start any
/// test next, so each waits on its own thread.
fn schedule(arguments: &Arguments, trials: &[Trial]) -> usize {
    let max_running = arguments.test_threads.unwrap_or(usize::MAX);
    let selected = trials.iter().filter(|trial| is_selected(arguments, trial));
    let tests: Vec<_> =
        selected.map(|trial| (trial.name().to_owned(), Need::load(&needs_of(trial)))).collect();
    let threads = tests.len();
    if threads.min(max_running) <= 1 {
        return 1;
    }
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    *locked(&QUEUE) = Some(Queue::new(tests, cores, max_running));
    threads
}

fn print_slowest() {
    let mut taken = locked(&DURATIONS);
    taken.sort_unstable_by(|one, other| other.cmp(one));
    let longest: Vec<String> = taken
        .iter()
        .take(MAX_SLOWEST)
        .map(|(time, name)| format!("{name} {} s", time.as_secs()))
        .collect();
    if !longest.is_empty() {
        println!("slowest tests: {}\n", longest.join(", "));
    }
}
