//! Turns the stored verdict, history and logs of a run into findings with signatures.

mod crash;

use std::fs::File;

use checkers::Verdict;
use checkers::{Anomaly, MAX_EXAMPLES, Validity};
use diagnosis::DefectId;
use diagnosis::Violation;
use diagnosis::diagnosed_violations;
use diagnosis::judge;
use history::History;
use report::explain::config_citation;
use rig::process::exit::Failure;
use rig::store::RunDir;
use tracing::warn;

use crate::result::Finding;
pub(crate) use crash::{Crashes, first_root_exception};

/// Returns the diagnosed findings of `run`, whatever its scenario expects. Blocks the thread.
pub(crate) fn all_findings(run: &RunDir) -> Result<Vec<Finding>, Failure> {
    let (plan, verdict) = (run.read_test()?.plan, run.read_verdict()?);
    let verdict = verdict.filter(|it| it.valid == Validity::False);
    Ok(verdict.map_or_default(|it| Finding::all(&diagnose(run, &it), &plan, &it)))
}

/// Returns an empty history if the file is unreadable, so that nothing is explained.
pub(crate) fn read_history(run: &RunDir) -> History {
    let path = run.history();
    let history = File::open(&path).map_err(Into::into).and_then(History::read);
    history.unwrap_or_else(|error| {
        warn!("cannot read {} to diagnose the run: {error}", path.display());
        History::default()
    })
}

pub(crate) fn diagnose(run: &RunDir, verdict: &Verdict) -> Vec<Violation> {
    let history = read_history(run);
    let crashes = Crashes::new(&history, run.path());
    let mut found = diagnosed_violations(&history, verdict, |anomaly, example| {
        crashes.identify(anomaly, example).map(DefectId::Crash)
    });
    if let Ok(test) = run.read_test() {
        for violation in found.iter_mut().filter(|violation| violation.cause.is_some()) {
            violation.example.extend(config_citation(violation.cause.as_deref(), &test.plan));
        }
    }
    found
}

/// Gives the undecided anomalies of `verdict` all their occurrences, of which it stores only a few.
pub(crate) fn complete_undecided(run: &RunDir, verdict: &mut Verdict) {
    let is_partial =
        |it: &Anomaly| it.valid == Validity::Unknown && it.examples.len() >= MAX_EXAMPLES;
    if verdict.anomalies.values().any(is_partial) {
        let mut all = judge(&read_history(run), &checkers::Detail::Exhaustive.into()).anomalies;
        for (name, anomaly) in verdict.anomalies.iter_mut().filter(|(_, it)| is_partial(it)) {
            anomaly.examples.extend(all.remove(name).into_iter().flat_map(|it| it.examples));
        }
    }
}
