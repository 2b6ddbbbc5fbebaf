//! Upgrades the nodes one at a time, while the workload and the fault schedule run.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cluster::{Cluster, NodeName};
use history::Record;
use history::internal::fault::FaultEvent;
use nemesis::{ActiveFaults, FaultStep, Names, NemesisRunner, Outcome, Status};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::warn;

use crate::plan::Plan;

/// Higher than the fault IDs of the schedule and of the final restarts.
const FIRST_ID: u64 = 1 << 41;
const FINALIZE: &str = "finalize-upgrade";
/// Backoff while a fault keeps a step from succeeding.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// A step in scenario syntax, and the node that must be running for it.
#[derive(Debug, PartialEq, Eq)]
struct Step {
    text: String,
    node: Option<NodeName>,
}

/// Returns the steps of the plan's upgrade. Controllers go first, and last in a rollback.
fn steps(plan: &Plan) -> VecDeque<Step> {
    let Some(upgrade) = plan.cluster.upgrade.as_ref().filter(|_| plan.scenario.is_none()) else {
        return VecDeque::new();
    };
    let mut nodes = plan.cluster.roles();
    nodes.sort_by_key(|(_, role)| role.is_broker());
    let step = |verb: &str, node: NodeName| Step {
        text: format!("begin-{verb} {node}"),
        node: Some(node),
    };
    let mut steps: VecDeque<Step> = nodes.iter().map(|(node, _)| step("upgrade", *node)).collect();
    if upgrade.rolls_back {
        steps.extend(nodes.iter().rev().map(|(node, _)| step("downgrade", *node)));
    } else {
        steps.push_back(Step { text: FINALIZE.to_owned(), node: None });
    }
    steps
}

/// Returns the time between the steps of an upgrade, which are spread over the time limit.
fn interval(plan: &Plan) -> Duration {
    let count = u32::try_from(steps(plan).len()).unwrap_or(u32::MAX);
    Duration::from_millis(plan.time_limit_ms) / count.saturating_add(1)
}

/// Returns the time of the first step of the plan's upgrade, if it has one.
pub(super) fn first_step(plan: &Plan) -> Option<Duration> {
    (!steps(plan).is_empty()).then(|| Duration::from_millis(plan.warm_up_ms) + interval(plan) / 2)
}

/// The remaining steps of an upgrade. It has its own runner, so that it never delays a heal.
pub(super) struct Upgrade {
    steps: VecDeque<Step>,
    cluster: Arc<Cluster>,
    recorder: Arc<dyn Record>,
    runner: NemesisRunner,
    next_id: u64,
}

impl Upgrade {
    pub(super) fn new(
        plan: &Plan,
        cluster: Arc<Cluster>,
        recorder: Arc<dyn Record>,
        faults: Arc<ActiveFaults>,
    ) -> Self {
        let mut runner = NemesisRunner::new(Arc::clone(&cluster), Arc::clone(&recorder), faults);
        let recovery_limit = Duration::from_millis(plan.recovery_limit_ms);
        runner.set_recovery_timeout(recovery_limit);
        runner.set_step_timeout(Some(recovery_limit));
        Self { steps: steps(plan), cluster, recorder, runner, next_id: FIRST_ID }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.steps.is_empty()
    }

    /// Executes the steps, timed from `start`, and retries those that a fault defeats.
    pub(super) async fn run(
        &mut self,
        plan: &Plan,
        start: Instant,
        mut stop: watch::Receiver<bool>,
    ) {
        let interval = interval(plan);
        let mut due = start + first_step(plan).unwrap_or_default();
        while !self.is_complete() {
            tokio::select! {
                biased;
                _ = stop.wait_for(|stopped| *stopped) => return,
                () = sleep_until(due) => {}
            }
            match self.attempt(&mut stop).await {
                Ok(()) => due += interval,
                Err(_) => sleep(RETRY_BACKOFF).await,
            }
        }
    }

    /// Executes the remaining steps on the healed cluster. A failure makes the verdict unknown.
    pub(super) async fn finish(&mut self, is_interrupted: impl Fn() -> bool) {
        let (_running, mut stop) = watch::channel(false);
        while let Some(text) = self.steps.front().map(|step| step.text.clone()) {
            warn!("the workload ended before `{text}`; a longer --time-limit would include it");
            let result = if is_interrupted() {
                Err("interrupted".to_owned())
            } else {
                self.attempt(&mut stop).await
            };
            if let Err(reason) = result {
                self.recorder.record(FaultEvent::unmet_step(text, reason).into());
                return;
            }
        }
    }

    /// Executes the next step, and removes it if it succeeds.
    async fn attempt(&mut self, stop: &mut watch::Receiver<bool>) -> Result<(), String> {
        let Some(Step { text, node }) = self.steps.front() else { return Ok(()) };
        // Finalizing needs every node.
        for spec in self.cluster.nodes().iter().filter(|it| node.is_none_or(|node| node == it.name))
        {
            let status = self.cluster.backend().status(spec.name).await;
            if !matches!(status, Ok(cluster::Status::Running { .. })) {
                return Err(format!("{} is not running", spec.name));
            }
        }
        let (fault, id) = (FaultStep::try_from(text.clone())?, self.next_id);
        self.next_id += 1;
        let (situation, names) = (self.runner.situation().await, Names::new());
        let request = text.trim_start_matches("begin-");
        let injected =
            self.runner.inject_step(id, request, &fault, 0, (&situation, &names)).await?;
        tokio::select! {
            () = self.runner.completion(id) => {}
            _ = stop.wait_for(|stopped| *stopped) => {}
        }
        let healed = self.runner.heal(id).await;
        // A restart reports its result when it is healed.
        let result = if node.is_some() { healed.unwrap_or(injected) } else { injected };
        check(&result)?;
        self.steps.pop_front();
        Ok(())
    }
}

fn check(outcome: &Outcome) -> Result<(), String> {
    let is_done = matches!(outcome.status, Status::Installed | Status::Healed)
        && !outcome.evidence.is_empty();
    if is_done { Ok(()) } else { Err(json!(outcome.problems).to_string()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::features::UpgradePlan;

    #[test]
    fn controllers_are_upgraded_first_and_a_rollback_replaces_finalizing() {
        let mut plan = Plan::default();
        (plan.cluster.brokers, plan.cluster.controllers) = (1, 1);
        assert_eq!(steps(&plan), []);
        for (rolls_back, end) in
            [(false, FINALIZE), (true, "begin-downgrade n1; begin-downgrade n2")]
        {
            plan.cluster.upgrade =
                Some(UpgradePlan { version: "2".into(), path: None, rolls_back });
            let texts: Vec<String> = steps(&plan).into_iter().map(|step| step.text).collect();
            assert_eq!(texts.join("; "), format!("begin-upgrade n2; begin-upgrade n1; {end}"));
        }
    }
}
