//! Runs many seeds.
//!
//! | variable | effect |
//! |---|---|
//! | `SIMULATION_SECONDS` | runs fresh seeds for this long, instead of the fixed ones |
//! | `SIMULATION_SEED` | starts at this seed; without a duration, runs only that one |
//! | `SIMULATION_BUGS` | with `--features seeded-bugs`, searches for each of these bugs, or for `all` |

use std::env;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use super::run::Simulation;
use super::{coordinators, run};

#[derive(Debug, Default)]
struct Totals {
    runs: usize,
    steps: usize,
    committed_batches: usize,
    /// Runs whose later steps were checked only for convergence.
    waived: usize,
}

fn variable(name: &str) -> Option<u64> {
    let value = env::var(name).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{name} must be a number, got `{value}`")))
}

/// Returns the seeds and the time limit that the environment selects.
fn requested<S: Simulation>() -> (Range<u64>, Duration) {
    match (variable("SIMULATION_SEED"), variable("SIMULATION_SECONDS")) {
        (None, None) => (S::FIXED_SEEDS, Duration::MAX),
        (Some(seed), None) => (seed..seed + 1, Duration::MAX),
        (first, Some(seconds)) => {
            let now_us = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_micros();
            (first.unwrap_or(now_us.try_into().unwrap())..u64::MAX, Duration::from_secs(seconds))
        }
    }
}

/// Runs seeds until one fails, and returns that one with its steps.
fn search<S: Simulation>(
    seeds: Range<u64>,
    limit: Duration,
) -> Result<Totals, (u64, S, anyhow::Error)> {
    let (started, mut totals) = (Instant::now(), Totals::default());
    for seed in seeds.take_while(|_| started.elapsed() < limit) {
        let (script, result) = S::of_seed(seed);
        let passed = result.map_err(|error| (seed, script, error))?;
        totals.runs += 1;
        totals.steps += passed.steps;
        totals.committed_batches += passed.committed_batches;
        totals.waived += usize::from(passed.waiver.is_some());
    }
    Ok(totals)
}

/// The fixed seeds must commit more than `least_batches` per run.
fn assert_passes<S: Simulation>(least_batches: usize) {
    let ((seeds, limit), started) = (requested::<S>(), Instant::now());
    println!("first seed: {}", seeds.start);
    let totals = search::<S>(seeds.clone(), limit).unwrap_or_else(|(seed, script, error)| {
        println!("SIMULATION_SEED={seed} fails after {:.1?}: {error:#}", started.elapsed());
        panic!("SIMULATION_SEED={seed}, shrunk: {}", script.shrunk_report())
    });
    println!("{totals:?}, {:.0} steps/s", totals.steps as f64 / started.elapsed().as_secs_f64());
    if seeds == S::FIXED_SEEDS {
        // Guard against a change that makes the runs vacuous.
        assert!(totals.committed_batches > totals.runs * least_batches, "{totals:?}");
        assert!(totals.waived * 10 < totals.runs, "{totals:?}");
    }
}

#[test]
fn replicas_agree_after_every_step_and_converge() {
    assert_passes::<run::Script>(10);
}

#[test]
fn transactions_are_atomic_and_offsets_are_kept() {
    assert_passes::<coordinators::Script>(2);
}

fn assert_repeats<S: Simulation>(seeds: Range<u64>) {
    for seed in seeds {
        let (script, first) = S::of_seed(seed);
        let first = first.unwrap();
        assert_eq!(first, S::of_seed(seed).1.unwrap());
        assert_eq!(first, script.run().unwrap());
    }
}

#[test]
fn seed_and_its_printed_steps_repeat_exactly() {
    assert_repeats::<run::Script>(0..8);
    assert_repeats::<coordinators::Script>(0..2);
}

#[cfg(feature = "seeded-bugs")]
#[test]
#[ignore = "a measurement"]
fn time_to_find_seeded_bugs() {
    measure::<run::Script>();
}

#[cfg(feature = "seeded-bugs")]
#[test]
#[ignore = "a measurement"]
fn time_for_coordinator_bugs() {
    measure::<coordinators::Script>();
}

/// Prints how long fresh seeds need to find each of the requested bugs.
#[cfg(feature = "seeded-bugs")]
fn measure<S: Simulation>() {
    use replication::seeded::Bug;

    let names = env::var("SIMULATION_BUGS").expect("SIMULATION_BUGS names the bugs");
    let named = |name| Bug::named(name).unwrap_or_else(|| panic!("unknown seeded bug `{name}`"));
    let bugs: Vec<Bug> =
        if names == "all" { Bug::ALL.into() } else { names.split(',').map(named).collect() };
    for bug in bugs {
        let (_on, (seeds, limit), started) = (bug.on_here(), requested::<S>(), Instant::now());
        let (name, result) = (bug.name(), search::<S>(seeds.clone(), limit));
        let after = started.elapsed().as_secs_f64();
        match result {
            Ok(totals) => println!("{name}: not found in {} runs", totals.runs),
            Err((seed, _, error)) => {
                let runs = seed - seeds.start + 1;
                println!(
                    "{name}: found after {after:.1} s and {runs} runs, seed {seed}: {error:#}"
                );
            }
        }
    }
}
