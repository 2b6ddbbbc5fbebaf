//! Repeats a run and counts how often an anomaly reproduces.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::ControlFlow::{Break, Continue};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use checkers::GapOrigin;
use diagnosis::{DefectId, Identified};
use history::History;
use rig::plan::Plan;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store::{self, RunDir};
use serde::{Deserialize, Serialize};
use tracing::info;

use super::observed::shows;
use crate::result::{Attempt, Outcome, RunRecord, Target, labels};
use crate::run_findings::all_findings;
use crate::runner::{Timeout, plan_job, repeat};

/// Reproduction counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    #[serde(rename = "back")]
    pub reproduced: u32,
    /// Attempts that reproduced the anomaly or had a conclusive verdict.
    #[serde(rename = "judged")]
    pub conclusive: u32,
    pub inconclusive: u32,
}

impl Tally {
    pub(crate) const fn attempts(self) -> u32 {
        self.conclusive + self.inconclusive
    }

    /// Returns the 95% confidence interval of the reproduction rate (Wilson 1927).
    pub fn interval(self) -> (f64, f64) {
        let n = f64::from(self.conclusive);
        if self.conclusive == 0 {
            return (0.0, 1.0);
        }
        report::statistics::wilson_interval(f64::from(self.reproduced) / n, n)
    }
}

/// What one attempt reproduced.
#[derive(Debug, Default)]
pub struct Reproduction {
    /// The anomalies of the target that occurred.
    pub anomalies: Vec<String>,
    /// Their known causes.
    pub causes: Vec<DefectId>,
}

/// The results of a series of attempts.
#[derive(Debug, Default)]
pub struct Results {
    pub tally: Tally,
    pub reproductions: Vec<Reproduction>,
    /// The duration of the slowest reproduction.
    pub slowest: Option<Duration>,
    /// The number of reproductions by the id of their first cause.
    pub causes: BTreeMap<String, u32>,
    /// The number of attempts with findings other than the target, keyed by those findings.
    pub other_findings: BTreeMap<String, u32>,
    pub(super) runs: Vec<(Attempt, RunDir)>,
    /// The inconclusive attempts that their own steps explain, such as a wait that cannot succeed.
    pub(super) untestable: u32,
}

/// When attempts are killed, besides their own hang timeout.
///
/// No wall-clock limit may derive from the duration of other attempts: that depends on how many run
/// at once, and on the host's load.
#[derive(Clone, Copy, Default)]
pub(super) struct Limits {
    /// An attempt that has not ended by then is not counted.
    pub(super) deadline: Option<Instant>,
}

impl Limits {
    pub(super) fn time_left(self) -> Option<Duration> {
        self.deadline.map(|it| it.saturating_duration_since(Instant::now()))
    }

    pub(super) fn has_expired(self) -> bool {
        self.time_left() == Some(Duration::ZERO)
    }
}

/// Runs plans and compares their results with a target.
#[derive(Clone, Copy, Debug)]
pub struct Attempts<'a> {
    pub target: &'a Target,
    /// Number of concurrent attempts.
    pub jobs: usize,
    pub interrupts: &'a Interrupts,
}

impl Attempts<'_> {
    /// Runs each plan in a subdirectory of `dir`, until `is_decided` returns true.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or a run cannot be executed.
    pub async fn run(
        &self,
        plans: impl Iterator<Item = Plan>,
        dir: &Path,
        is_decided: impl Fn(Tally) -> bool,
    ) -> Result<Results, Failure> {
        let series = vec![(plans.collect(), dir.to_owned())];
        let mut results = self.run_each(series, Limits::default(), is_decided).await?;
        Ok(results.pop().unwrap_or_default())
    }

    /// Like [`Self::run`] for several series of plans, which share the jobs. They take turns, so
    /// that the first result of each can spare its other attempts.
    pub(super) async fn run_each(
        &self,
        series: Vec<(Vec<Plan>, PathBuf)>,
        limits: Limits,
        is_decided: impl Fn(Tally) -> bool,
    ) -> Result<Vec<Results>, Failure> {
        let mut results: Vec<Results> = series.iter().map(|_| Results::default()).collect();
        let decided: Vec<Cell<bool>> = series.iter().map(|_| Cell::new(false)).collect();
        let attempts = series.iter().enumerate().flat_map(|(index, (plans, dir))| {
            (1_u32..).zip(plans).map(move |(number, plan)| ((index, number), plan, dir))
        });
        let mut attempts: Vec<_> = attempts.collect();
        attempts.sort_by_key(|((_, number), ..)| *number);
        let is_due = |index: usize| !decided[index].get() && !limits.has_expired();
        let jobs = attempts.into_iter().filter(|((index, _), ..)| is_due(*index));
        let jobs = jobs.map(|(tag, plan, dir)| {
            let mut job = plan_job(plan, dir.join(tag.1.to_string()))?;
            let limit = limits.time_left().filter(|it| *it < job.timeout.wall_time());
            job.timeout = limit.map_or(job.timeout, Timeout::Budget);
            Ok((tag, job))
        });
        repeat(jobs, self.jobs, self.interrupts, |(index, number), record| {
            if limits.has_expired() {
                return Ok(Break(()));
            }
            if record.outcome == Outcome::Unavailable {
                return Err(Failure::unavailable(record.last_line));
            }
            if !decided[index].get() {
                let (attempt, cause) = self.count(&record, &mut results[index]);
                let outcome = match attempt {
                    Attempt::Reproduced => "reproduced".to_owned(),
                    _ => record.to_string(),
                };
                let cause = cause.map(|cause| format!("; cause: {cause}"));
                info!("attempt {number}: {outcome}{}", cause.unwrap_or_default());
                decided[index].set(is_decided(results[index].tally));
            }
            Ok(if decided.iter().all(Cell::get) { Break(()) } else { Continue(()) })
        })
        .await?;
        Ok(results)
    }

    /// Adds a run to `results`, and returns how it counted and its cause id.
    fn count(&self, record: &RunRecord, results: &mut Results) -> (Attempt, Option<String>) {
        let (run, mut found) = (store::newest(&record.dir), Reproduction::default());
        let is_unreadable;
        let is_reproduced = if let Some(outage) = self.target.outage() {
            let history = run.map(|run| History::read(File::open(run.history()).ok()?).ok());
            is_unreadable = matches!(history, Some(None));
            let is_shown = history.flatten().is_some_and(|it| shows(&it, outage));
            if is_shown && record.has_findings() {
                *results.other_findings.entry(labels(&record.assessment.findings)).or_default() +=
                    1;
            }
            found.causes.extend(self.target.defects.iter().filter(|_| is_shown).cloned());
            is_shown
        } else {
            let findings = run.map(|run| all_findings(&run).ok());
            is_unreadable = matches!(findings, Some(None));
            let mut findings = findings.flatten().unwrap_or_default();
            let is_shown = self.target.is_shown_in(&findings);
            findings.retain(|it| self.target.anomalies.contains(&it.anomaly));
            for finding in &findings {
                let cause = finding.diagnosis().filter(|it| matches!(it, DefectId::Cause(_)));
                found.causes.extend(cause.or(finding.check_id()).cloned());
                found.anomalies.push(finding.anomaly.clone());
            }
            is_shown
        };
        let cause = found.causes.first().map(ToString::to_string);
        let tally = &mut results.tally;
        let attempt =
            if is_unreadable { Attempt::Inconclusive } else { Attempt::of(record, is_reproduced) };
        results.runs.extend(store::newest(&record.dir).map(|run| (attempt, run)));
        match attempt {
            Attempt::Reproduced => {
                tally.reproduced += 1;
                results.slowest = results.slowest.max(Some(record.took));
                results.reproductions.push(found);
                if let Some(cause) = &cause {
                    *results.causes.entry(cause.clone()).or_default() += 1;
                }
            }
            attempt => {
                if record.has_findings() {
                    *results
                        .other_findings
                        .entry(labels(&record.assessment.findings))
                        .or_default() += 1;
                }
                if attempt == Attempt::Inconclusive {
                    tally.inconclusive += 1;
                    results.untestable += u32::from(is_untestable(record));
                    return (attempt, cause);
                }
            }
        }
        tally.conclusive += 1;
        (attempt, cause)
    }
}

/// Returns true if only the run's own steps and configs kept it from a verdict.
fn is_untestable(record: &RunRecord) -> bool {
    let gaps = &record.evidence.run.gaps;
    !record.interrupted && !gaps.is_empty() && gaps.iter().all(|it| it.origin == GapOrigin::Test)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::fixtures::{execution, record_of, violations, with_gap};

    #[tokio::test]
    async fn attempt_with_another_violation_is_conclusive_only_with_all_its_evidence() {
        let target = &Target::of_anomalies(vec!["lost-write".into()]);
        let attempts = Attempts { target, jobs: 1, interrupts: &Interrupts::watch().unwrap() };
        let crashed = execution(violations(&["node-crash"]));
        let unread = with_gap(crashed.clone(), "lost-write", GapOrigin::Unexplained);
        for (run, conclusive) in [(crashed, 1), (unread, 0)] {
            let mut results = Results::default();
            attempts.count(&record_of(run), &mut results);
            assert_eq!(
                results.tally,
                Tally { reproduced: 0, conclusive, inconclusive: 1 - conclusive }
            );
            assert_eq!(results.other_findings["node-crash"], 1);
        }
    }

    #[tokio::test]
    async fn attempt_whose_run_cannot_be_read_has_no_verdict() {
        let dir = tempfile::tempdir().unwrap();
        let run = RunDir::create(dir.path(), "run").unwrap();
        std::fs::write(run.path().join("test.json"), "{").unwrap();
        let record = RunRecord { dir: dir.path().into(), ..record_of(execution(Vec::new())) };
        let outage = vec![DefectId::parse("partition.offline")];
        let of_outage = Target { anomalies: Vec::new(), defects: outage };
        for target in &[Target::of_anomalies(vec!["lost-write".into()]), of_outage] {
            let attempts = Attempts { target, jobs: 1, interrupts: &Interrupts::watch().unwrap() };
            let mut results = Results::default();
            attempts.count(&record, &mut results);
            assert_eq!(results.tally, Tally { inconclusive: 1, ..Tally::default() }, "{target}");
        }
    }

    #[test]
    fn gap_that_the_host_may_have_caused_does_not_make_a_candidate_untestable() {
        let of_test = with_gap(execution(Vec::new()), "steps", GapOrigin::Test);
        assert!(is_untestable(&record_of(of_test.clone())));
        assert!(!is_untestable(&record_of(with_gap(of_test, "host", GapOrigin::Host))));
    }

    #[test]
    fn wilson_interval_is_wide_for_few_attempts() {
        let round = |(low, high): (f64, f64)| ((low * 100.0).round(), (high * 100.0).round());
        assert_eq!(
            round(Tally { reproduced: 0, conclusive: 0, inconclusive: 0 }.interval()),
            (0.0, 100.0)
        );
        assert_eq!(
            round(Tally { reproduced: 3, conclusive: 5, inconclusive: 0 }.interval()),
            (23.0, 88.0)
        );
        assert_eq!(
            round(Tally { reproduced: 10, conclusive: 10, inconclusive: 0 }.interval()),
            (72.0, 100.0)
        );
    }
}
