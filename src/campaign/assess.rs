//! Builds the assessment of a job from the runs that it stored.

use std::fs::File;

use checkers::{Class, Validity, Verdict};
use history::History;
use tracing::warn;

use super::known::KnownIssues;
use super::record::{Assessment, Finding, Release, Signature, findings_of};
use crate::process::exit::Failure;
use crate::report::diagnosis::violations;
use crate::run::store::RunDir;
use crate::scenario::{self, Expectation};

/// The combined result of a job's runs. A scenario with variants has several.
#[derive(Debug, Default)]
pub(super) struct Assessed {
    pub(super) assessment: Assessment,
    /// True if a scenario lacked an expected anomaly, which no known issue excuses.
    pub(super) missed_expectation: bool,
    /// True if a run ended without a verdict.
    pub(super) lacks_verdict: bool,
}

/// Reads the verdicts of `runs`. With `known`, also reads the history of each invalid run to give
/// its findings signatures. Blocks the thread.
pub(super) fn assess(runs: &[RunDir], known: Option<&KnownIssues>) -> Result<Assessed, Failure> {
    let mut result = Assessed::default();
    for run in runs {
        // A killed run cannot clean up after itself.
        run.remove_program();
        let Some(verdict) = run.read_verdict()? else {
            result.lacks_verdict = true;
            continue;
        };
        let plan = run.read_test().ok().map(|test| test.plan);
        let findings = || match plan.as_ref().filter(|_| known.is_some()) {
            Some(plan) if verdict.valid == Validity::False => {
                signed_findings(run, &verdict, &Release::of(&plan.cluster))
            }
            _ => findings_of(&verdict),
        };
        let expected = plan.as_ref().and_then(|plan| Some(&plan.scenario.as_ref()?.expected));
        let expected = expected.filter(|it| matches!(it, Expectation::Anomalies(_)));
        match expected.map(|expected| scenario::compare(expected, &verdict)) {
            // The anomalies are the scenario's purpose, but they show that an issue reproduces.
            Some(scenario::Outcome::AsExpected) => {
                let is_known = |finding: &Finding| known.is_some_and(|it| it.matches(finding));
                result.assessment.known.extend(findings().into_iter().filter(is_known));
            }
            Some(scenario::Outcome::Otherwise(_)) => {
                result.missed_expectation = true;
                result.assessment.add(&verdict, findings_of(&verdict));
            }
            _ => result.assessment.add(&verdict, findings()),
        }
    }
    Ok(result)
}

fn signed_findings(run: &RunDir, verdict: &Verdict, release: &Release) -> Vec<Finding> {
    let path = run.history();
    let history = File::open(&path).map_err(Into::into).and_then(History::read);
    let violations = match history {
        Ok(history) => violations(&history),
        Err(error) => {
            warn!("cannot read {} to diagnose the run: {error}", path.display());
            Vec::new()
        }
    };
    let signed = violations.into_iter().map(|violation| {
        let class = verdict.anomalies.get(&violation.anomaly).and_then(|anomaly| anomaly.class);
        Finding {
            class: class.unwrap_or_else(|| Class::of(&violation.anomaly)),
            anomaly: violation.anomaly,
            check: violation.check,
            signature: violation.signature.map(|id| Signature { id, release: release.clone() }),
            example: violation.example,
            in_rerun: false,
        }
    });
    let mut findings: Vec<Finding> = signed.collect();
    // The stored verdict is authoritative. Whatever the diagnosis missed stays, unsigned.
    let mut missed = findings_of(verdict);
    missed.retain(|stored| findings.iter().all(|finding| finding.anomaly != stored.anomaly));
    findings.extend(missed);
    findings
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use checkers::Anomaly;

    use super::*;
    use crate::plan::{Plan, ScenarioPlan};
    use crate::run::store::TestFile;

    /// Assesses a scenario that lost a write, and whose history is missing.
    fn assess_loss(expected: Expectation) -> Assessed {
        let dir = tempfile::tempdir().unwrap();
        let run = RunDir::open(dir.path().to_owned());
        let scenario = Some(ScenarioPlan { name: String::new(), steps: String::new(), expected });
        let plan = Plan { scenario, ..Plan::default() };
        run.write_test(&TestFile::begin(plan, BTreeMap::new())).unwrap();
        let valid = Validity::False;
        let anomalies = [("lost-write".to_owned(), Anomaly { valid, ..Anomaly::default() })].into();
        run.write_verdict(&Verdict { valid, anomalies, ..Verdict::default() }).unwrap();
        assess(&[run], Some(&KnownIssues::default())).unwrap()
    }

    #[test]
    fn finding_that_cannot_be_diagnosed_is_kept_without_a_signature() {
        let findings = assess_loss(Expectation::Valid).assessment.findings;
        assert_eq!((findings[0].anomaly.as_str(), &findings[0].signature), ("lost-write", &None));
    }

    #[test]
    fn scenario_misses_its_expectation_only_without_the_expected_anomaly() {
        for (expected, missed) in [("lost-write", false), ("duplicate", true)] {
            let result = assess_loss(Expectation::Anomalies(vec![expected.into()]));
            assert_eq!(result.missed_expectation, missed);
            assert_eq!(result.assessment.findings.len(), usize::from(missed));
        }
    }
}
