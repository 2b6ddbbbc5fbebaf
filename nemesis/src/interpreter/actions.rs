//! Executes the action of one step, or passes it to the workload.

use std::collections::BTreeMap;
use std::slice;
use std::time::Duration;

use cluster::NodeName;
use cluster::deadline::hard_limit;
use cluster::probe::await_brokers;
use serde_json::{Value as Json, json};
use tokio::time::{Instant, sleep, timeout};

use super::{Interpreter, Logged, Mode, StepOutput};
use crate::fault::outcome::{Outcome, Status};
use crate::nodes::selector::Selector;
use crate::program::fault_step::{FaultStep, HealStep, HealTarget};
use crate::program::step::{Action, DEFAULT_TIMEOUT, Step};
use crate::program::step_error::StepError;

const HEALED_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout of a `boot` step, per node.
const BOOT_TIMEOUT: Duration = Duration::from_secs(60);

impl Interpreter<'_> {
    pub(super) async fn execute(
        &self,
        step: &Step,
        logged: Option<Logged>,
    ) -> Result<StepOutput, StepError> {
        let (runner, scope) = (self.runner, &self.scope);
        match &step.action {
            Action::End => self.end(),
            Action::Aim(aims, _) => {
                let names: Vec<_> = aims.iter().map(|aim| aim.name()).collect();
                if self.mode == Mode::Episodes {
                    self.next_episode();
                }
                self.announce(format_args!("aiming at: {}", names.join(", ")));
            }
            Action::ExpectRecovery(_) => {
                let started = Instant::now();
                let output = self.workload.execute(step, scope).await?;
                if let Some(episode) = &mut *runner.episode.borrow_mut() {
                    let is_recovered = matches!(output, StepOutput::Satisfied(_));
                    episode.set_recovery(is_recovered, started.elapsed());
                }
                return Ok(output);
            }
            Action::Wait(time) => sleep(*time).await,
            Action::AwaitProgress(due) => self.origin.set(self.workload.await_progress(*due).await),
            Action::AwaitHealed => tokio::select! {
                () = self.await_healed() => {}
                () = self.until(|it| it.has_ended) => {}
                reason = self.aborted() => return Err(StepError(reason)),
            },
            Action::AwaitCycle(limit) => {
                let waited = timeout(*limit, self.until(|it| it.remaining_blocks == Some(0))).await;
                waited
                    .map_err(|_| StepError(format!("some blocks did not run within {limit:?}")))?;
            }
            Action::Let(names, who) => {
                return scope.bind(names, scope.to_bind(who).await?).map(StepOutput::Satisfied);
            }
            Action::LetCoordinator(name, kind, id) => {
                return scope.bind_coordinator(name, *kind, id).await.map(StepOutput::Satisfied);
            }
            Action::Sync(who) => {
                for node in scope.nodes(who).await? {
                    runner.cluster().sync(node).map_err(StepError::because)?;
                }
            }
            Action::Boot(who) => {
                let mut found = BTreeMap::new();
                for node in scope.nodes(who).await? {
                    found.insert(node, self.boot(node).await?);
                }
                return Ok(StepOutput::Satisfied(json!(found)));
            }
            Action::FaultStep(fault_step) => installed(&self.inject(step, fault_step).await?)?,
            Action::Inject(injection) => {
                installed(&runner.inject(self.id_of(step), injection, logged).await)?;
            }
            Action::HealStep(heal_step) => healed(&self.heal(heal_step).await?)?,
            Action::Heal(id) => healed(runner.heal(*id).await.as_slice())?,
            Action::HealAll => match &*runner.heal_all().await.problems {
                [] => {}
                problems => return Err(StepError(problems.join("; "))),
            },
            _ => return self.workload.execute(step, scope).await,
        }
        Ok(StepOutput::DONE)
    }

    async fn await_healed(&self) {
        while self.runner.has_active_faults() {
            sleep(HEALED_POLL_INTERVAL).await;
        }
    }

    fn id_of(&self, step: &Step) -> u64 {
        step.id.unwrap_or_else(|| {
            self.last_id.set(self.last_id.get().saturating_add(1));
            self.last_id.get()
        })
    }

    async fn inject(&self, step: &Step, fault_step: &FaultStep) -> Result<Outcome, StepError> {
        let needs_metadata =
            fault_step.key().is_some() || fault_step.who().flatten().any(Selector::depends_on_view);
        let situation = match step.time() {
            // Other faults may be active at a fixed time, so find out which nodes are running.
            Some(_) => self.runner.situation().await,
            None => self.scope.situation(needs_metadata).await,
        };
        let (id, seed) = (self.id_of(step), step.id.unwrap_or(self.seed));
        let fault = fault_step.fault(id, seed, &situation, &self.scope.names());
        if let (Err(reason), None) = (&fault, step.time()) {
            return Err(StepError::because(reason));
        }
        let limit = (!step.may_fail).then_some(DEFAULT_TIMEOUT);
        Ok(self.runner.execute_step(id, &fault_step.to_string(), fault_step, fault, limit).await)
    }

    async fn heal(&self, step: &HealStep) -> Result<Vec<Outcome>, StepError> {
        let needs_metadata = matches!(&step.what, HealTarget::Nodes(who) if who.iter().any(Selector::depends_on_view));
        let situation = self.scope.situation(needs_metadata).await;
        self.runner.heal_step(step, (&situation, &self.scope.names())).await.map_err(StepError)
    }

    async fn boot(&self, node: NodeName) -> Result<Json, StepError> {
        let cluster = self.runner.cluster();
        let spec = cluster.spec(node).map_err(StepError::because)?;
        self.runner.start_if_down(node).await.map_err(StepError::because)?;
        tokio::select! {
            ready = await_brokers(slice::from_ref(spec), BOOT_TIMEOUT) => {
                ready.map(|()| json!("answers")).map_err(StepError)
            }
            ended = cluster.backend().wait_exit(node, hard_limit(BOOT_TIMEOUT)) => {
                ended.map(|code| json!({ "ended": code })).map_err(StepError::because)
            }
        }
    }
}

/// Checks that a fault was verified on all of its targets.
fn installed(outcome: &Outcome) -> Result<(), StepError> {
    let is_installed = outcome.status == Status::Installed && outcome.problems.is_empty();
    if is_installed { Ok(()) } else { Err(StepError(outcome.failure())) }
}

/// Checks that at least one fault was healed and that no heal failed.
fn healed(outcomes: &[Outcome]) -> Result<(), StepError> {
    if outcomes.is_empty() {
        return Err(StepError::because("no active fault matches this step"));
    }
    let failed = outcomes.iter().find(|outcome| outcome.status == Status::Failed);
    failed.map_or(Ok(()), |failed| Err(StepError(failed.failure())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_step_gives_the_reason_of_each_target() {
        let mut outcome = Outcome::skipped("no node is running");
        let reason = |outcome: &Outcome| installed(outcome).unwrap_err().0;
        assert_eq!(reason(&outcome), "the fault was skipped: all: no node is running");
        outcome.status = Status::Installed;
        outcome.problems = ["n1", "n2"].map(|node| (node.into(), "it is down".into())).into();
        assert_eq!(
            reason(&outcome),
            "the fault was injected on only some targets: n1: it is down; n2: it is down"
        );
    }
}
