//! Executes jobs concurrently and yields their results.

use std::fs;
use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::job::{Job, cpus};
use super::pressure;
use super::process::execute;
use super::scheduler::{Scheduler, Task};
use super::throttle::Throttle;
use crate::known::KnownIssues;
use crate::result::{RunRecord, labels};

/// The time for which CPU pressure is measured before the first run starts.
const INITIAL_PRESSURE_WINDOW: Duration = Duration::from_millis(250);
/// The duration of each later pressure measurement. It is long enough that the CPU burst of a
/// cluster's startup does not lower the concurrency limit.
const PRESSURE_WINDOW: Duration = Duration::from_secs(5);
/// The last tenth of a budget, up to this long, is reserved for stopping and archiving runs.
const MAX_RESERVE: Duration = Duration::from_secs(10);

/// Executes jobs concurrently. Each job has a tag of type `T`, which is returned with its result.
/// Dropping the runner kills the runs in progress.
#[derive(Debug)]
pub(crate) struct Runner<T> {
    scheduler: Scheduler<T>,
    throttle: Throttle,
    running: JoinSet<(Task<T>, Result<RunRecord, Failure>)>,
    /// The pressure measurement in progress. Empty if the concurrency is fixed.
    pressure: JoinSet<Option<f64>>,
    /// The time at which the runs in progress are stopped.
    deadline: Option<Instant>,
    interrupts: Interrupts,
    cancel: CancellationToken,
}

impl<T: Send + 'static> Runner<T> {
    /// Creates a runner with a fixed concurrency that reports results without confirming them by a
    /// rerun.
    pub(crate) fn fixed(jobs: usize, interrupts: &Interrupts) -> Self {
        Self {
            scheduler: Scheduler::new(false),
            throttle: Throttle::new(jobs),
            running: JoinSet::new(),
            pressure: JoinSet::new(),
            deadline: None,
            interrupts: interrupts.clone(),
            cancel: CancellationToken::new(),
        }
    }

    /// Creates a runner that adapts its concurrency to CPU pressure, and reruns a job alone before
    /// it reports a liveness, conformance or performance finding.
    pub(crate) async fn adaptive(max_jobs: usize, interrupts: &Interrupts) -> Self {
        let initial = pressure::measure(INITIAL_PRESSURE_WINDOW).await;
        let mut runner =
            Self { scheduler: Scheduler::new(true), ..Self::fixed(max_jobs, interrupts) };
        runner.adapt(initial);
        runner.throttle.start_at(cpus());
        runner
    }

    /// Diagnoses findings, and sets aside those that match `known`.
    pub(crate) fn with_known_issues(mut self, known: impl Into<Arc<KnownIssues>>) -> Self {
        self.scheduler.known = Some(known.into());
        self
    }

    /// Ends all runs and reruns within `budget` from now. See [`RunRecord::is_stopped`].
    pub(crate) fn with_budget(self, budget: Duration) -> Self {
        let usable = budget.saturating_sub(MAX_RESERVE.min(budget / 10));
        Self { deadline: Instant::now().checked_add(usable), ..self }
    }

    /// Returns the next result, or `None` if nothing is running and `source` has no job.
    /// Calls `source` whenever a slot is free, until the runner is interrupted or cancelled.
    ///
    /// # Errors
    /// A run could not be started, or its verdict could not be read.
    pub(crate) async fn next(
        &mut self,
        mut source: impl FnMut() -> Option<(T, Job)>,
    ) -> Result<Option<(T, RunRecord)>, Failure> {
        loop {
            let is_stopping = self.interrupts.is_stopped()
                || self.cancel.is_cancelled()
                || self.deadline.is_some_and(|deadline| Instant::now() >= deadline);
            if is_stopping {
                self.scheduler.skip_reruns();
            }
            if let Some(finished) = self.scheduler.pop_finished() {
                return Ok(Some(finished));
            }
            while !is_stopping
                && let Some(task) = self.scheduler.admit(self.throttle.limit(), &mut source)
            {
                self.spawn(task);
            }
            tokio::select! {
                joined = self.running.join_next() => {
                    let Some(joined) = joined else { return Ok(None) };
                    let (task, record) =
                        joined.map_err(|error| Failure::internal(error.to_string()))?;
                    self.scheduler.complete(task, record?);
                }
                Some(measured) = self.pressure.join_next() => self.adapt(measured.ok().flatten()),
            }
        }
    }

    /// Stops the runs in progress. [`Runner::next`] still returns their records.
    pub(crate) fn cancel(&self) {
        self.cancel.cancel();
    }

    /// Stops the runs in progress, waits for them to exit and discards their records. A run that
    /// has no result is deleted, because nothing refers to it and its disks can be large.
    pub(crate) async fn shutdown(mut self) {
        self.cancel();
        while let Some(joined) = self.running.join_next().await {
            if let Ok((task, Ok(record))) = joined
                && record.is_stopped()
            {
                let _ = fs::remove_dir_all(&task.job.dir);
            }
        }
    }

    fn spawn(&mut self, task: Task<T>) {
        if let Some(original) = &task.original {
            let name = original.dir.file_name().unwrap_or_default().to_string_lossy();
            info!(
                "rerunning {name} alone to confirm {}",
                labels(&self.scheduler.suspects(original))
            );
        }
        let (interrupts, cancel) = (self.interrupts.clone(), self.cancel.clone());
        let (known, deadline) = (self.scheduler.known.clone(), self.deadline);
        // The task watches the deadline itself, because the caller may be busy with another result.
        let stop = async move {
            let budget_spent = async {
                match deadline {
                    Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
                    None => pending().await,
                }
            };
            cancel.run_until_cancelled(budget_spent).await;
        };
        self.running.spawn(async move {
            let record = execute(&task.job, known, &interrupts, stop).await;
            // A gap may become a finding, whose files must stay.
            let is_empty =
                |it: &RunRecord| it.is_stopped() && it.evidence.run.unexplained_gaps().is_empty();
            if task.original.is_some() && record.as_ref().is_ok_and(is_empty) {
                let _ = fs::remove_dir_all(&task.job.dir);
            }
            (task, record)
        });
    }

    /// Applies a pressure measurement and starts the next one.
    fn adapt(&mut self, measured: Option<f64>) {
        self.pressure.spawn(pressure::measure(PRESSURE_WINDOW));
        let Some(measured) = measured else { return };
        let before = self.throttle.limit();
        self.throttle.observe(measured, self.scheduler.slots_in_use());
        let limit = self.throttle.limit();
        if limit != before {
            info!("load is {measured:.1} per CPU; concurrent runs change from {before} to {limit}");
        }
    }
}

/// Executes a single job.
///
/// # Errors
/// See [`Runner::next`].
pub async fn run_one(job: &Job, interrupts: &Interrupts) -> Result<RunRecord, Failure> {
    execute(job, None, interrupts, pending()).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::result::Outcome;
    use crate::result::fixtures::record;
    use crate::runner::job::Timeout;

    #[tokio::test]
    async fn shutdown_deletes_only_the_runs_without_a_result() {
        let root = tempfile::tempdir().unwrap();
        let mut runner = Runner::fixed(2, &Interrupts::watch().unwrap());
        let stopped = RunRecord { interrupted: true, outcome: Outcome::Unknown, ..record(&[]) };
        for (name, record) in [("stopped", stopped), ("invalid", record(&["lost-write"]))] {
            let dir = root.path().join(name);
            fs::create_dir(&dir).unwrap();
            let job = || Some(((), Job::new(Vec::new(), dir.clone(), Timeout::expecting(0))));
            let task = runner.scheduler.admit(2, job).unwrap();
            runner.running.spawn(async { (task, Ok(record)) });
        }
        runner.shutdown().await;
        assert!(!root.path().join("stopped").exists());
        assert!(root.path().join("invalid").exists());
    }

    #[tokio::test]
    async fn neither_a_rerun_nor_a_job_starts_after_the_budget() {
        let mut runner =
            Runner::adaptive(1, &Interrupts::watch().unwrap()).await.with_budget(Duration::ZERO);
        // Starting this job fails, because its directory cannot be created.
        let job =
            || Some(((), Job::new(Vec::new(), "/dev/null/run".into(), Timeout::expecting(0))));
        let task = runner.scheduler.admit(1, job).unwrap();
        runner.scheduler.complete(task, record(&["stuck-hw"]));
        let ((), result) = runner.next(job).await.unwrap().unwrap();
        assert_eq!(result.to_string(), "unconfirmed: stuck-hw");
        assert!(runner.next(job).await.unwrap().is_none());
    }
}
