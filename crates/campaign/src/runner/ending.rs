//! Completes the evidence of a child process with the way in which it ended.
//!
//! A stopped run lacks its final evidence whatever the cluster did. It keeps its anomalies, but
//! only the gaps in which the cluster was observed to miss a deadline.

use std::fs::File;
use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::time::Duration;

use checkers::{Class, GapOrigin, Options, Validity};
use diagnosis::Identified;
use diagnosis::judge;
use history::History;
use nix::sys::signal::Signal;
use rig::process::exit::Exit;
use rig::scenario::Expectation;
use rig::store::RunDir;
use tracing::warn;

use super::assess::Assessed;
use crate::result::{Ending, Execution, LANES, UNAVAILABLE, is_open};

/// The sources of the gaps of a run without a verdict.
const TIMEOUT: &str = "timeout";
pub(super) const NO_VERDICT: &str = "no-verdict";

const KILL: i32 = Signal::SIGKILL as i32;

/// Stores the verdict of the partial history of a run that was aborted or killed. Blocks the thread.
pub(super) fn check_unfinished(run: &RunDir) {
    let Ok(test) = run.read_test() else { return };
    // Only a complete run shows which anomalies a scenario has provoked on purpose.
    let expects_valid = test.plan.scenario.is_none_or(|it| it.expected == Expectation::Valid);
    if !expects_valid || !run.history().exists() || !matches!(run.read_verdict(), Ok(None)) {
        return;
    }
    let store = || -> anyhow::Result<()> {
        let history = History::read(File::open(run.history())?)?;
        if history.is_empty() {
            return Ok(());
        }
        run.write_verdict(&judge(&history, &Options::default()))
    };
    if let Err(error) = store() {
        warn!("cannot check the unfinished run in {}: {error:#}", run.path().display());
    }
}

/// How a child process ended.
#[derive(Debug, Default)]
pub(super) struct Termination {
    /// `None` if the runner killed it.
    pub(super) status: Option<ExitStatus>,
    pub(super) is_interrupted: bool,
    pub(super) startup_failure: Option<GapOrigin>,
    pub(super) last_line: String,
    pub(super) took: Duration,
    /// True for a session of rounds, which reports its lanes itself.
    pub(super) is_session: bool,
    pub(super) is_rerun: bool,
}

impl Termination {
    fn exited_with(&self, exit: Exit) -> bool {
        self.status.and_then(|status| status.code()) == Some(exit as i32)
    }

    /// Returns the execution whose stored runs gave `assessed`.
    pub(super) fn complete(&self, assessed: &Assessed) -> Execution {
        let mut run = Execution { is_interrupted: self.is_interrupted, ..assessed.run.clone() };
        let is_invalid = self.exited_with(Exit::Invalid);
        if (self.is_interrupted || self.status.is_none()) && !is_invalid {
            run.gaps.retain(|it| it.origin != GapOrigin::Unexplained);
            // A percentile of a part of the samples says nothing about the whole.
            run.violations.retain(|finding| finding.class != Class::Performance);
            run.classes.entry(Class::Performance).and_modify(|it| *it = Validity::Unknown.min(*it));
        }
        let is_clean = run.violations.is_empty();
        let has_result = is_invalid || self.exited_with(Exit::Valid);
        if self.exited_with(Exit::Unavailable) && !self.is_interrupted && is_clean {
            // Any failure before the nodes exist is a missing prerequisite.
            let origin = self.startup_failure.unwrap_or(GapOrigin::Host);
            run.add_gap(UNAVAILABLE, origin, self.last_line.clone());
            return Execution { ending: Ending::Unavailable, ..run };
        }
        if !has_result && (self.status.is_none() || run.reasons.is_empty()) {
            self.add_lack_of_verdict(&mut run);
        }
        if self.is_session {
            self.discard_lanes(&mut run);
        }
        if self.is_interrupted {
            // A lane that was stopped lacks its evidence, even if another one made the run invalid.
            run.gaps.retain(|it| it.source != LANES || it.origin != GapOrigin::Unexplained);
        }
        let is_accounted_for = !run.violations.is_empty() || assessed.not_reproduced;
        if has_result && is_accounted_for && assessed.lacks_verdict {
            let reason = "a variant of the scenario ended without a verdict".to_owned();
            run.reasons.insert(NO_VERDICT.to_owned(), reason);
        }
        run.missed_expectation |= is_invalid && !is_accounted_for && !self.is_session;
        let is_valid = is_clean && self.exited_with(Exit::Valid);
        let has_only_findings =
            (is_accounted_for || run.missed_expectation) && run.reasons.is_empty();
        if is_valid || (has_result && has_only_findings) {
            run.ending = Ending::Complete;
        }
        run
    }

    fn add_lack_of_verdict(&self, run: &mut Execution) {
        let (source, reason) = match self.status {
            Some(status) => (NO_VERDICT, format!("{} ({status})", self.last_line)),
            None => (TIMEOUT, format!("killed after {} s", self.took.as_secs())),
        };
        // The kernel's OOM killer sends SIGKILL.
        let is_killed = |it: ExitStatus| it.signal() == Some(KILL) || it.code() == Some(128 + KILL);
        let by_host = self.status.is_some_and(is_killed)
            || run.gaps.iter().any(|it| (it.class, it.origin) == (Class::Safety, GapOrigin::Host));
        let by_test = self.is_interrupted
            || [Exit::Unknown, Exit::Usage, Exit::BadData]
                .into_iter()
                .any(|it| self.exited_with(it));
        let origin = match (by_host, by_test) {
            (true, _) => GapOrigin::Host,
            (_, true) => GapOrigin::Test,
            _ => GapOrigin::Unexplained,
        };
        run.add_gap(source, origin, reason);
    }

    /// Removes the failures of lanes, which their session has reported, and their gaps unless one
    /// is open. The session has not seen a stopped round or a rerun, whose conclusive findings
    /// therefore stay.
    fn discard_lanes(&self, run: &mut Execution) {
        let is_unseen = self.is_interrupted || self.is_rerun;
        run.violations.retain(|it| !it.is_of_lane() || (is_unseen && it.is_conclusive()));
        if !run.gaps.iter().any(|it| it.source == LANES && is_open(it.origin)) {
            run.gaps.retain(|it| it.source != LANES);
            run.reasons.remove(LANES);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use rig::plan::Plan;
    use rig::store::TestFile;

    use super::*;
    use crate::result::fixtures::{execution, record_of, violations, with_gap};
    use crate::result::{Outcome, RunRecord, labels};
    use crate::runner::assess;

    fn exited(exit: Exit) -> Termination {
        Termination {
            status: Some(ExitStatus::from_raw((exit as i32) << 8)),
            ..Termination::default()
        }
    }

    fn found(names: &[&str]) -> Execution {
        execution(violations(names))
    }

    /// Returns the record of a campaign that takes every finding as confirmed.
    fn ended(termination: &Termination, run: Execution) -> RunRecord {
        let run = Execution { ending: Ending::Incomplete, ..run };
        let mut record = record_of(termination.complete(&Assessed { run, ..Assessed::default() }));
        record.confirm(None, &|_| true, &|_| false);
        record
    }

    #[test]
    fn exit_code_determines_the_outcome_of_a_run_without_findings() {
        for (exit, expected) in [
            (Exit::Valid, Outcome::Passed),
            (Exit::Invalid, Outcome::Failed),
            (Exit::Unknown, Outcome::Unknown),
            (Exit::Unavailable, Outcome::Unavailable),
        ] {
            assert_eq!(ended(&exited(exit), found(&[])).outcome, expected, "{exit:?}");
        }
    }

    #[test]
    fn killed_run_is_not_complete_even_if_its_violation_is_known() {
        let mut run = ended(&Termination::default(), found(&["lost-write"]));
        assert_eq!(run.outcome, Outcome::Failed);
        run.decide(&|_| true);
        assert_eq!(run.to_string(), "unknown: killed after 0 s");
    }

    #[test]
    fn hang_crash_and_failed_startup_are_findings_unless_the_host_caused_them() {
        let unavailable =
            |startup_failure| Termination { startup_failure, ..exited(Exit::Unavailable) };
        for (termination, expected) in [
            (Termination::default(), true),
            (Termination { is_interrupted: true, ..Termination::default() }, false),
            (exited(Exit::Internal), true),
            (
                Termination { status: Some(ExitStatus::from_raw(KILL)), ..Termination::default() },
                false,
            ),
            (exited(Exit::Usage), false),
            (unavailable(Some(GapOrigin::Cluster)), true),
            (unavailable(Some(GapOrigin::Host)), false),
            (unavailable(None), false),
        ] {
            assert_eq!(ended(&termination, found(&[])).has_findings(), expected, "{termination:?}");
        }
    }

    #[test]
    fn gap_is_a_finding_unless_the_host_the_test_or_an_early_end_explains_it() {
        for (origin, expected) in [
            (GapOrigin::Host, [false, false]),
            (GapOrigin::Test, [false, false]),
            (GapOrigin::Unexplained, [true, false]),
            (GapOrigin::Cluster, [true, true]),
        ] {
            let has_findings = |termination: Termination, run: Execution| {
                [false, true].map(|is_interrupted| {
                    let last_line = String::new();
                    ended(&Termination { is_interrupted, last_line, ..termination }, run.clone())
                        .has_findings()
                })
            };
            let of_cluster = with_gap(found(&[]), "ledger", origin);
            assert_eq!(has_findings(exited(Exit::Unknown), of_cluster), expected, "{origin:?}");
            let session = Termination { is_session: true, ..exited(Exit::Invalid) };
            let of_lane = with_gap(found(&["stuck-group/lane.a"]), LANES, origin);
            assert_eq!(has_findings(session, of_lane), expected, "{origin:?}");
        }
    }

    #[test]
    fn rerun_of_a_round_keeps_only_the_conclusive_failures_of_its_lanes() {
        for (is_rerun, expected) in [(true, "lost-write (lane.a)"), (false, "")] {
            let session = Termination { is_session: true, is_rerun, ..exited(Exit::Invalid) };
            let run = ended(&session, found(&["lost-write/lane.a", "stuck-group/lane.b"]));
            assert_eq!(labels(run.assessment.violations()), expected);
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
        let stopped = Termination { is_interrupted: true, ..Termination::default() };
        ended(&stopped, assess(&[run], None).unwrap().run)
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
