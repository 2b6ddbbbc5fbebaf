//! Loads a stored run for a comparison.

use std::fs::File;

use history::History;
use report::figures::figures;
use rig::process::exit::Failure;
use rig::run::store::RunDir;

use super::Sample;

/// Reads `run` and computes its metrics. Runs the checkers if it has no verdict.
pub fn sample(run: &RunDir) -> Result<Sample, Failure> {
    let wrong = |error: String| Failure::bad_data(format!("{}: {error}", run.path().display()));
    let test = run.read_test().map_err(|error| wrong(format!("{error:#}")))?;
    let file = File::open(run.history())
        .map_err(|error| wrong(format!("cannot open the run's history: {error}")))?;
    let history = History::read(file).map_err(|error| wrong(error.to_string()))?;
    let stored = run.read_verdict().map_err(|error| wrong(format!("{error:#}")))?;
    let verdict =
        stored.unwrap_or_else(|| checkers::judge(&history, &checkers::Options::default()));
    let mut figures = figures(&history, &verdict, test.plan.warm_up_ms);
    let requested = test.plan.nemesis.faults.iter().chain(test.plan.nemesis.left_out.keys());
    let names = requested.map(ToString::to_string);
    figures.missed_faults = names.filter(|name| !figures.faults.contains_key(name)).collect();
    Ok(Sample {
        seed: test.plan.seed,
        verdict: verdict.valid,
        anomalies: verdict.broken().map(str::to_owned).collect(),
        figures,
    })
}
