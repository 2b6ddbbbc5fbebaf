//! Loads a stored run for a comparison.

use std::fs::File;

use history::History;
use report::figures::figures;
use rig::plan::Plan;
use rig::process::exit::Failure;
use rig::store::RunDir;

use super::Sample;

/// Returns a sentence if the runs did not play the same test. Their systems and seeds may differ.
pub fn differing_plans(runs: &[RunDir]) -> Option<String> {
    let plans: Vec<Plan> = runs.iter().filter_map(|run| Some(run.read_test().ok()?.plan)).collect();
    let parts = differing_parts(&plans);
    (!parts.is_empty()).then(|| {
        format!(
            "These runs had different {}, which may explain any difference.",
            parts.join(" and ")
        )
    })
}

fn differing_parts(plans: &[Plan]) -> Vec<&'static str> {
    type Differs = fn(&Plan, &Plan) -> bool;
    let parts: [(&str, Differs); 5] = [
        ("workloads", |a, b| (&a.workload, &a.queue) != (&b.workload, &b.queue)),
        ("faults", |a, b| (&a.nemesis, &a.scenario) != (&b.nemesis, &b.scenario)),
        ("time limits", |a, b| a.time_limit_ms != b.time_limit_ms),
        ("topic configs", |a, b| {
            (a.replication_factor, &a.topic_config) != (b.replication_factor, &b.topic_config)
        }),
        ("clients", |a, b| a.client != b.client),
    ];
    let is_differing = |differs: &Differs| plans.array_windows().any(|[a, b]| differs(a, b));
    parts.into_iter().filter(|it| is_differing(&it.1)).map(|it| it.0).collect()
}

/// Reads `run` and computes its metrics. Runs the checkers if it has no verdict.
pub fn sample(run: &RunDir) -> Result<Sample, Failure> {
    let wrong = |error: String| Failure::bad_data(format!("{}: {error}", run.path().display()));
    let test = run.read_test().map_err(|error| wrong(format!("{error:#}")))?;
    let file = File::open(run.history())
        .map_err(|error| wrong(format!("cannot open the run's history: {error}")))?;
    let history = History::read(file).map_err(|error| wrong(error.to_string()))?;
    let stored = run.read_verdict().map_err(|error| wrong(format!("{error:#}")))?;
    let verdict =
        stored.unwrap_or_else(|| diagnosis::judge(&history, &checkers::Options::default()));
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
