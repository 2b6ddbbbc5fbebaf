//! The loop of the campaigns that count results, and so need no reruns.

use std::ops::ControlFlow;

use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;

use super::job::Job;
use super::pool::Runner;
use crate::result::RunRecord;

/// Runs `concurrency` of `jobs` at a time, and passes each result with its job's tag to `count`.
/// Takes a job only when it can start. If `count` breaks or fails, kills the runs in progress.
///
/// # Errors
/// A job could not be built or started, its verdict could not be read, or `count` failed.
pub async fn repeat<T: Send + 'static>(
    jobs: impl Iterator<Item = Result<(T, Job), Failure>>,
    concurrency: usize,
    interrupts: &Interrupts,
    count: impl FnMut(T, RunRecord) -> Result<ControlFlow<()>, Failure>,
) -> Result<(), Failure> {
    repeat_on(Runner::fixed(concurrency, interrupts), jobs, count).await
}

/// Like [`repeat`], with a runner that the caller has configured.
pub(crate) async fn repeat_on<T: Send + 'static>(
    mut runner: Runner<T>,
    mut jobs: impl Iterator<Item = Result<(T, Job), Failure>>,
    mut count: impl FnMut(T, RunRecord) -> Result<ControlFlow<()>, Failure>,
) -> Result<(), Failure> {
    let mut result = Ok(());
    while let Some((tag, record)) = runner
        .next(|| result.is_ok().then(|| jobs.next())??.map_err(|it| result = Err(it)).ok())
        .await?
    {
        let counted = count(tag, record);
        if !matches!(counted, Ok(ControlFlow::Continue(()))) {
            runner.shutdown().await;
            return counted.map(drop);
        }
    }
    result
}
