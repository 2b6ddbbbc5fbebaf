//! The loop of the campaigns that count results, and so need no reruns.

use std::ops::ControlFlow;

use rig::internal::process::exit::Failure;
use rig::internal::process::interrupt::Interrupts;

use super::{Job, RunRecord, Runner};

/// Runs `concurrency` of `jobs` at a time, and passes each result with its job's tag to `count`.
/// Takes a job only when it can start. If `count` breaks or fails, kills the runs in progress.
///
/// # Errors
/// A job could not be built or started, its verdict could not be read, or `count` failed.
pub async fn repeat<T: Send + 'static>(
    mut jobs: impl Iterator<Item = Result<(T, Job), Failure>>,
    concurrency: usize,
    interrupts: &Interrupts,
    mut count: impl FnMut(T, RunRecord) -> Result<ControlFlow<()>, Failure>,
) -> Result<(), Failure> {
    let (mut runner, mut result) = (Runner::fixed(concurrency, interrupts), Ok(()));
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
