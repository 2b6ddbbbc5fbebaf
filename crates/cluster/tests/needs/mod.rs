//! The harness of all test binaries that start clusters. It runs the tests whose prerequisites the
//! host meets and reports the skipped ones.
#![allow(
    dead_code,
    clippy::expect_used,
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "each test binary uses only part of this harness, which prints its results"
)]

pub(crate) mod machine;
mod not_run;

use std::sync::{Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use cluster::namespaces::sandbox;
use libtest_mimic::{Arguments, Completion, Failed, Trial};
use not_run::NotRun;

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
/// Tests with JVMs saturate a small host, so they take this lock exclusively, as do those that need
/// [`Need::Alone`]. Other tests share it.
static MACHINE: RwLock<()> = RwLock::new(());
/// Test kind for the cases that `HIGHWATER_EXCEPT` omits.
const RUN_BEFORE: &str = "run before";
/// Number of slowest tests to print.
const MAX_SLOWEST: usize = 5;

fn not_run(reason: &str, case: &str) {
    NOT_RUN.lock().unwrap_or_else(PoisonError::into_inner).add(reason, case);
}

/// Parses the test arguments and sets the concurrency. Call it at the start of `main`, because it
/// exits if this process was spawned only to check [`Need::Namespaces`].
pub(crate) fn arguments(cases_at_a_time: usize) -> Arguments {
    if let Some(tried) = sandbox::trial() {
        if let Err(reason) = &tried {
            eprintln!("{reason}");
        }
        std::process::exit(i32::from(tried.is_err()));
    }
    Arguments { test_threads: Some(cases_at_a_time), ..Arguments::from_args() }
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
    let is_alone = needs.iter().any(|need| need.is_exclusive());
    let was_run = Need::all_excepted(&needs);
    let trial = Trial::ignorable_test(name, move || {
        let (_alone, _shared) = if is_alone {
            (Some(MACHINE.write().unwrap_or_else(PoisonError::into_inner)), None)
        } else {
            (None, Some(MACHINE.read().unwrap_or_else(PoisonError::into_inner)))
        };
        let started_at = Instant::now();
        let missing = needs.iter().find_map(|need| Some((*need, need.missing()?.to_owned())));
        let ran = missing.map_or_else(|| case().into(), |(need, why)| Ran::Lacking(need, why));
        match ran {
            Ran::Whole(result) => {
                let mut taken = DURATIONS.lock().unwrap_or_else(PoisonError::into_inner);
                taken.push((started_at.elapsed(), own_name));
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
    match (takes_long, was_run) {
        (true, _) => long(trial),
        (false, true) => trial.with_kind(RUN_BEFORE),
        (false, false) => trial,
    }
}

/// Marks a test as long, so that it is ignored unless `--include-ignored` is given.
pub(crate) fn long(trial: Trial) -> Trial {
    trial.with_kind("long").with_ignored_flag(true)
}

/// Returns true if any of `trials`, which all require `needs`, will run. If not, setup can be
/// skipped.
pub(crate) fn any_runs(arguments: &Arguments, trials: &[Trial], needs: &[Need]) -> bool {
    let runs = |trial: &Trial| !arguments.is_filtered_out(trial) && !arguments.is_ignored(trial);
    !arguments.list && trials.iter().any(runs) && needs.iter().all(|need| need.missing().is_none())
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
    run(arguments, trials)
}

/// Runs `trials`, prints the skipped tests and how to enable them, and exits.
pub(crate) fn run(arguments: &Arguments, mut trials: Vec<Trial>) -> ! {
    trials.retain(|trial| trial.kind() != RUN_BEFORE);
    // Most long tests are exclusive. Between the others, they would keep those from overlapping.
    trials.sort_by_key(Trial::has_ignored_flag);
    if !arguments.list {
        let is_left =
            |trial: &&Trial| !arguments.is_filtered_out(trial) && arguments.is_ignored(trial);
        for trial in trials.iter().filter(is_left) {
            not_run("slow tests: run them with `cargo test -- --include-ignored`", trial.name());
        }
    }
    let conclusion = libtest_mimic::run(arguments, trials);
    if !arguments.list {
        print_slowest();
        let not_run = NOT_RUN.lock().unwrap_or_else(PoisonError::into_inner);
        not_run.print();
        if let Err(error) = not_run.save(env!("CARGO_CRATE_NAME")) {
            println!("cannot save the list of skipped tests: {error}");
        }
    }
    conclusion.exit()
}

fn print_slowest() {
    let mut taken = DURATIONS.lock().unwrap_or_else(PoisonError::into_inner);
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
