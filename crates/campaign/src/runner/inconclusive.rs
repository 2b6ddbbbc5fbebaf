//! Decides which unknown results are findings, and checks the runs that ended without a verdict.
//!
//! Passing runs may outvote an unknown one only if the host or the test explains it. Every other
//! gap becomes an [`INCONCLUSIVE`] finding, which needs confirmation like any finding that rests on a
//! timeout.
//!
//! A stopped run lacks its final evidence whatever the cluster did. It keeps its anomalies, but
//! only the gaps in which the cluster was observed to miss a deadline.

use checkers::{Class, GapOrigin, Validity};
use rig::internal::run::judge::judge;
use rig::internal::run::store::RunDir;
use rig::internal::scenario::Expectation;
use tracing::warn;

use crate::result::{Assessment, Finding, INCONCLUSIVE, LANES, Outcome, RunRecord, is_open};

/// The sources of the gaps of a run without a verdict, and their keys in [`Assessment::reasons`].
pub(crate) const UNAVAILABLE: &str = "unavailable";
pub(super) const TIMEOUT: &str = "timeout";
pub(super) const NO_VERDICT: &str = "no-verdict";

/// Stores the verdict of the partial history of a run that was aborted or killed. Blocks the thread.
pub(super) fn check_unfinished(run: &RunDir) {
    let Ok(test) = run.read_test() else { return };
    // Only a complete run shows which anomalies a scenario has provoked on purpose.
    let expects_valid = test.plan.scenario.is_none_or(|it| it.expected == Expectation::Valid);
    let has_events = run.history().metadata().is_ok_and(|file| file.len() > 0);
    if expects_valid && has_events && matches!(run.read_verdict(), Ok(None)) {
        let stored = judge(&run.history(), &[]).and_then(|it| Ok(run.write_verdict(&it)?));
        if let Err(error) = stored {
            warn!("cannot check the unfinished run: {error}");
        }
    }
}

impl Assessment {
    /// Removes what only the early end of a run may have caused.
    pub(crate) fn discount_early_end(&mut self) {
        self.gaps.retain(|(_, _, origin)| *origin != GapOrigin::Unexplained);
        // A percentile of a part of the samples says nothing about the whole.
        self.findings.retain(|finding| finding.class != Class::Performance);
        self.classes.entry(Class::Performance).and_modify(|it| *it = Validity::Unknown.min(*it));
    }

    /// Records why the run has no verdict of its own.
    pub(crate) fn add_gap(&mut self, source: &str, origin: GapOrigin, reason: String) {
        self.gaps.insert((source.to_owned(), Class::Liveness, origin));
        self.reasons.insert(source.to_owned(), reason);
    }

    /// Returns true if the run's cluster did not start.
    pub(crate) fn lacks_cluster(&self) -> bool {
        self.reasons.contains_key(UNAVAILABLE)
    }

    /// Returns true if the host kept the cluster from starting, as one without a prerequisite does.
    pub(crate) fn lacks_prerequisite(&self) -> bool {
        self.gaps
            .iter()
            .any(|(source, _, origin)| source == UNAVAILABLE && *origin == GapOrigin::Host)
    }
}

impl RunRecord {
    /// Turns the gaps of an undecided run into findings, unless something else explains them.
    pub(crate) fn report_gaps(&mut self) {
        let Assessment { gaps, known, reasons, findings, .. } = &mut self.assessment;
        // A known loss or outage can keep evidence from being collected. A wrong response cannot,
        // and a lane's failure affects only that lane.
        let is_outage = |it: &Finding| it.class <= Class::Liveness && !it.is_of_lane();
        if self.outcome.is_judged() || known.iter().any(is_outage) {
            return;
        }
        // A lane that was stopped lacks its evidence, even if another one made the run invalid.
        let was_stopped = self.interrupted;
        let open = gaps.iter().filter(|(source, _, origin)| {
            is_open(*origin)
                && !(was_stopped && source == LANES && *origin == GapOrigin::Unexplained)
        });
        let mut found = open
            .map(|(source, class, _)| {
                let reason = reasons.get(source).cloned().unwrap_or_default();
                Finding::new(INCONCLUSIVE, Some(source.clone()), *class, reason)
            })
            .collect::<Vec<_>>();
        found.dedup_by_key(|finding| finding.label());
        // A cluster that did not recover leaves every later check without its evidence.
        let is_recovery = |it: &Finding| it.check.as_deref() == Some(history::RECOVERY);
        let lead = found.iter().find(|it| is_recovery(it)).or(found.first()).map(Finding::own_name);
        for finding in &mut found {
            finding.symptom_of = lead.clone().filter(|lead| *lead != finding.own_name());
        }
        findings.extend(found);
        if !findings.is_empty() {
            self.outcome = Outcome::Failed;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use rig::internal::plan::Plan;
    use rig::internal::run::store::TestFile;

    use super::*;
    use crate::result::fixtures::{record, undecided};
    use crate::runner::assess::assess;

    #[test]
    fn gap_is_a_finding_unless_the_host_the_test_or_an_early_end_explains_it() {
        for (origin, expected) in [
            (GapOrigin::Host, [false, false]),
            (GapOrigin::Test, [false, false]),
            (GapOrigin::Unexplained, [true, false]),
            (GapOrigin::Cluster, [true, true]),
        ] {
            let mut runs = [undecided(origin), undecided(origin)];
            runs[1].assessment.discount_early_end();
            runs.iter_mut().for_each(RunRecord::report_gaps);
            assert_eq!(runs.map(|run| run.has_findings()), expected, "{origin:?}");
        }
    }

    #[test]
    fn known_outage_explains_a_gap_but_a_known_wrong_response_or_failed_lane_does_not() {
        for (known, expected) in [
            ("stuck-hw", Outcome::Unknown),
            ("wrong-answer", Outcome::Failed),
            ("lost-write/lane.a", Outcome::Failed),
        ] {
            let mut run = undecided(GapOrigin::Unexplained);
            run.assessment.known = record(&[known]).assessment.findings;
            run.report_gaps();
            assert_eq!(run.outcome, expected, "{known}");
        }
    }

    /// Returns the record of a run that was aborted after these events.
    fn aborted_after(events: &[&str]) -> RunRecord {
        let dir = tempfile::tempdir().unwrap();
        let run = RunDir::open(dir.path().to_owned());
        run.write_test(&TestFile::begin(Plan::default(), BTreeMap::new())).unwrap();
        let started =
            r#""process":"observer","type":"info","f":"record-check","value":{"phase":"started"}"#;
        let events = std::iter::once(&started).chain(events).enumerate();
        let lines: Vec<_> =
            events.map(|(i, it)| format!(r#"{{"index":{i},"time":{i},{it}}}"#)).collect();
        fs::write(dir.path().join("history.jsonl"), lines.join("\n") + "\n{\"ind").unwrap();
        check_unfinished(&run);
        assert!(run.read_verdict().unwrap().is_some());
        let assessment = assess(&[run], None).unwrap().assessment;
        let mut record = RunRecord { assessment, interrupted: true, ..undecided(GapOrigin::Host) };
        record.assessment.discount_early_end();
        record.report_gaps();
        record
    }

    #[test]
    fn aborted_run_reports_only_the_anomalies_that_its_end_could_not_excuse() {
        let polled = |records: &str| {
            aborted_after(&[
                r#""process":0,"type":"invoke","f":"send","value":[["send","t-0",1]]"#,
                r#""process":0,"type":"ok","f":"send","value":[["send","t-0",[1,1]]]"#,
                r#""process":1,"type":"invoke","f":"poll","value":[["poll"]]"#,
                &format!(r#""process":1,"type":"ok","f":"poll","value":[["poll",{{{records}}}]]"#),
            ])
        };
        assert!(polled("").is_stopped());
        // An epoch bump on the unread disks would allow this duplicate.
        assert!(polled(r#""t-0":[[0,1],[1,1]]"#).is_stopped());
        assert!(polled(r#""t-0":[[1,2]]"#).to_string().contains("inconsistent-offsets"));
    }

    #[test]
    fn aborted_run_reports_a_node_that_missed_its_recovery_deadline() {
        let waited = |expiry: &str| {
            aborted_after(&[&format!(
                r#""process":"observer","type":"info","f":"wait","value":{{"check":"recovery.after-heal","expectation":"recovered","observed":{{"unresponsive":["n1"]}},"budget_ms":9,"waited_ms":9,"starved_ms":0,"expiry":"{expiry}"}}"#
            )])
        };
        assert_eq!(waited("elapsed").to_string(), "inconclusive (recovery)");
        assert!(waited("hard-limit").is_stopped());
    }
}
