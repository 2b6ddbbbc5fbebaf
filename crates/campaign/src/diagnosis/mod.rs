//! Turns the stored verdict, history and logs of a run into findings with signatures.

mod crash;

use std::fs::File;

use checkers::internal::diagnosis::{Violation, violations};
use checkers::internal::{Verdict, judge_exhaustively};
use checkers::{Anomaly, MAX_EXAMPLES, Validity};
use history::History;
use report::internal::explain::config_citation;
use rig::internal::process::exit::Failure;
use rig::internal::run::store::RunDir;
use tracing::warn;

use crate::result::{Finding, Located, Release, Signature, attribute};
use crash::Crashes;
pub(crate) use crash::first_root_exception;

/// Returns the diagnosed findings of `run`, whatever its scenario expects. Blocks the thread.
pub(crate) fn all_findings(run: &RunDir) -> Result<Vec<Finding>, Failure> {
    let (release, verdict) = (Release::of(&run.read_test()?.plan.cluster), run.read_verdict()?);
    Ok(verdict.map(|it| diagnosed_findings(run, &it, &release)).unwrap_or_default())
}

pub(crate) fn diagnosed_findings(
    run: &RunDir,
    verdict: &Verdict,
    release: &Release,
) -> Vec<Finding> {
    let all = diagnose(run, verdict);
    attribute(all.iter().map(|it| locate(finding(it, release), it, verdict)).collect())
}

/// Returns an empty history if the file is unreadable, so that nothing is explained.
fn read_history(run: &RunDir) -> History {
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
    let mut found =
        violations(&history, verdict, |anomaly, example| crashes.identify(anomaly, example));
    if let Ok(test) = run.read_test() {
        for violation in found.iter_mut().filter(|violation| violation.cause.is_some()) {
            violation.example.extend(config_citation(violation.cause.as_deref(), &test.plan));
        }
    }
    found
}

pub(crate) fn locate(finding: Finding, violation: &Violation, verdict: &Verdict) -> Located {
    let examples =
        verdict.anomalies.get(&violation.anomaly).into_iter().flat_map(|it| &it.examples);
    let own = examples.filter(|it| it.check == violation.check && violation.keys.contains(&it.key));
    let index = own.filter_map(|example| example.ops.iter().max().copied()).min();
    Located { finding, keys: violation.keys.clone(), index }
}

pub(crate) fn finding(violation: &Violation, release: &Release) -> Finding {
    let Violation { anomaly, class, check, signature, example, .. } = violation.clone();
    let signature = signature.map(|id| Signature { id, release: release.clone() });
    let partitions =
        violation.keys.iter().map(|key| key.clone().filter(|it| is_client_partition(it)));
    let partitions = partitions.collect::<Option<_>>().unwrap_or_default();
    Finding { signature, partitions, ..Finding::new(&anomaly, check, class, example) }
}

/// Returns false for a node and for a partition of an internal topic, on which all others may depend.
fn is_client_partition(key: &str) -> bool {
    let is_client =
        |(topic, index): (&str, &str)| !topic.starts_with("__") && index.parse::<u32>().is_ok();
    key.rsplit_once('-').is_some_and(is_client)
}

/// Gives the undecided anomalies of `verdict` all their occurrences, of which it stores only a few.
pub(crate) fn complete_undecided(run: &RunDir, verdict: &mut Verdict) {
    let is_partial =
        |it: &Anomaly| it.valid == Validity::Unknown && it.examples.len() >= MAX_EXAMPLES;
    if verdict.anomalies.values().any(is_partial) {
        let mut all = judge_exhaustively(&read_history(run)).anomalies;
        for (name, anomaly) in verdict.anomalies.iter_mut().filter(|(_, it)| is_partial(it)) {
            anomaly.examples.extend(all.remove(name).into_iter().flat_map(|it| it.examples));
        }
    }
}
