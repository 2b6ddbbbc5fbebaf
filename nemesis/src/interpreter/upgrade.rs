//! Executes `ensure` steps, which repeat a step of an upgrade until no fault defeats it.

use std::time::Duration;

use futures_util::FutureExt as _;
use history::fault::FaultEvent;
use tokio::time::sleep;
use tracing::warn;

use crate::fault::outcome::Status;
use crate::program::step::UpgradeStep;
use crate::runner::NemesisRunner;

const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// The steps of an upgrade that had not succeeded when their program ended.
#[derive(Debug, Default)]
#[must_use]
pub struct RemainingUpgrade(pub(super) Vec<UpgradeStep>);

impl RemainingUpgrade {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Executes the steps on the healed cluster. A failure makes the verdict unknown.
    pub async fn finish(self, runner: &NemesisRunner, is_interrupted: impl Fn() -> bool) {
        for step in self.0 {
            warn!("the workload ended before `{step}`; a longer --time-limit would include it");
            let result = if is_interrupted() {
                Err("interrupted".to_owned())
            } else {
                attempt(runner, step, std::future::pending()).await
            };
            if let Err(reason) = result {
                runner.record(FaultEvent::unmet_step(step.to_string(), reason));
                return;
            }
        }
    }
}

/// Repeats `step` until it succeeds. Returns false if `ended` resolves first.
pub(super) async fn ensure(
    runner: &NemesisRunner,
    step: UpgradeStep,
    ended: impl Future<Output = ()>,
) -> bool {
    let ended = ended.shared();
    while attempt(runner, step, ended.clone()).await.is_err() {
        tokio::select! {
            biased;
            () = ended.clone() => return false,
            () = sleep(RETRY_BACKOFF) => {}
        }
    }
    true
}

async fn attempt(
    runner: &NemesisRunner,
    step: UpgradeStep,
    ended: impl Future<Output = ()>,
) -> Result<(), String> {
    let cluster = runner.cluster();
    // Finalizing needs every node.
    for node in cluster.nodes().iter().filter(|it| step.node().is_none_or(|node| node == it.name)) {
        let status = cluster.backend().status(node.name).await;
        if !matches!(status, Ok(cluster::Status::Running { .. })) {
            return Err(format!("{} is not running", node.name));
        }
    }
    let (injected, healed) = runner.complete(&step.to_string(), &step.fault_step(), ended).await?;
    // A restart reports its result when it is healed.
    let outcome = healed.filter(|_| step.node().is_some()).unwrap_or(injected);
    let is_done = matches!(outcome.status, Status::Installed | Status::Healed)
        && !outcome.evidence.is_empty();
    if is_done { Ok(()) } else { Err(outcome.failure()) }
}
