//! Repeats a run and counts how often an anomaly reproduces.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;
use tracing::info;

use super::convert::toml;
use crate::campaign::{Job, Outcome, RunRecord, Runner, Timeout};
use crate::process::exit::Failure;
use crate::process::interrupt::Interrupts;
use crate::scenario::Scenario;

/// Reproduction counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Tally {
    /// Attempts that reproduced the anomaly.
    pub(crate) back: u32,
    /// Attempts that reproduced the anomaly or had a conclusive verdict.
    pub(crate) judged: u32,
}

impl Tally {
    /// Returns the 95% confidence interval of the reproduction rate (Wilson 1927).
    pub(crate) fn interval(self) -> (f64, f64) {
        const Z: f64 = 1.96;
        let n = f64::from(self.judged);
        if self.judged == 0 {
            return (0.0, 1.0);
        }
        let share = f64::from(self.back) / n;
        let middle = share + Z * Z / (2.0 * n);
        let half = Z * (share * (1.0 - share) / n + Z * Z / (4.0 * n * n)).sqrt();
        let whole = 1.0 + Z * Z / n;
        (((middle - half) / whole).max(0.0), ((middle + half) / whole).min(1.0))
    }
}

/// The run to repeat and the anomalies to reproduce.
#[derive(Clone, Debug)]
pub(crate) struct Attempts {
    /// Arguments of each run, without `--results`.
    pub(crate) words: Vec<String>,
    /// Anomalies that count as a reproduction. If empty, any violation counts.
    pub(crate) wanted: Vec<String>,
    /// Maximum number of attempts.
    pub(crate) most: u32,
    /// Number of concurrent attempts.
    pub(crate) jobs: usize,
    pub(crate) timeout: Timeout,
}

impl Attempts {
    /// Writes `scenario` into `dir`, and returns a copy of `self` that runs it.
    pub(crate) fn of(&self, scenario: &Scenario, dir: &Path) -> Result<Self, Failure> {
        let file = write(&dir.join("scenario.toml"), &toml(scenario))?;
        let mut attempts = self.clone();
        attempts.words.push(file.display().to_string());
        Ok(attempts)
    }

    /// Runs the attempts, each in a subdirectory of `dir`. Stops early once `enough` returns true.
    ///
    /// # Errors
    /// Fails if the cluster is unavailable or a run cannot be executed.
    pub(crate) async fn run(
        &self,
        dir: &Path,
        interrupts: &Interrupts,
        enough: impl Fn(Tally) -> bool,
    ) -> Result<Tally, Failure> {
        let mut tally = Tally::default();
        let mut jobs = (1..=self.most).map(|number| {
            (number, Job::new(self.words.clone(), dir.join(number.to_string()), self.timeout))
        });
        let mut runner = Runner::fixed(self.jobs, interrupts);
        while !enough(tally)
            && let Some((number, record)) = runner.next(|| jobs.next()).await?
        {
            if record.outcome == Outcome::Unavailable {
                runner.shutdown().await;
                return Err(Failure::unavailable(record.last_line));
            }
            info!("attempt {number}: {record}");
            let reproduced = self.is_reproduced(&record);
            // An inconclusive or interrupted run does not show that the anomaly is absent.
            let is_conclusive = record.outcome != Outcome::Unknown && !record.interrupted;
            tally.judged += u32::from(reproduced || is_conclusive);
            tally.back += u32::from(reproduced);
        }
        runner.shutdown().await;
        Ok(tally)
    }

    fn is_reproduced(&self, record: &RunRecord) -> bool {
        let mut findings = record.assessment.findings.iter();
        findings.any(|finding| self.wanted.is_empty() || self.wanted.contains(&finding.anomaly))
    }
}

/// Writes a plan or scenario file, creating its parent directories.
pub(crate) fn write(path: &Path, text: &str) -> Result<PathBuf, Failure> {
    let broken = |error: std::io::Error| Failure::internal(format!("{}: {error}", path.display()));
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir).map_err(broken)?;
    }
    fs::write(path, text).map_err(broken)?;
    Ok(path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wilson_interval_is_wide_for_few_attempts() {
        let round = |(low, high): (f64, f64)| ((low * 100.0).round(), (high * 100.0).round());
        assert_eq!(round(Tally { back: 0, judged: 0 }.interval()), (0.0, 100.0));
        assert_eq!(round(Tally { back: 3, judged: 5 }.interval()), (23.0, 88.0));
        assert_eq!(round(Tally { back: 10, judged: 10 }.interval()), (72.0, 100.0));
    }
}
