//! Executes a scenario's steps and records them in the history.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use cluster::deadline::{Deadline, hard_limit};
use cluster::probe::{Placement, TopicSpec, await_brokers};
use cluster::{Cluster, NodeName};
use futures_util::future::BoxFuture;
use history::internal::fault::{FaultEvent, FaultPhase, StepValue};
use history::{PromiseValue, Record};
use nemesis::{FaultStep, HealStep, HealTarget, NemesisRunner, Outcome, Selector, Status};
use serde_json::{Value as Json, json};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};
use tracing::{debug, info, warn};
use workloads::{
    ClientError, QueueClients, QueueSummary, ScriptedClient, ScriptedTransactions, Sent, Stop,
};

use super::node_names::NodeNames;
use super::states::sample_states;
use super::step::{Action, DEFAULT_TIMEOUT, Step};
use super::step_error::StepError;
use crate::process::exit::Failure;

mod expectations;
mod operations;

/// Timeout of a `boot` step, per node.
const BOOT_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout of a `read` step.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The executor of scenario steps.
pub(crate) struct Player<'a> {
    cluster: &'a Cluster,
    clients: &'a Arc<QueueClients>,
    recorder: Arc<dyn Record>,
    nemesis_runner: &'a mut NemesisRunner,
    /// Current durability guarantee of acknowledged writes. `initial_promise` is the initial one.
    promise: Option<PromiseValue>,
    initial_promise: Option<PromiseValue>,
    /// Specs for recreating deleted topics.
    topics: Vec<TopicSpec>,
    placement: Placement,
    /// Notifies the state samplers that a step has ended.
    step_ends: watch::Sender<()>,
    /// Topics that a step tried to delete and none has recreated. True if the deletion was
    /// confirmed.
    pending_recreation: BTreeMap<String, bool>,
    seed: u64,
    node_names: NodeNames<'a>,
    /// Producers for `send` steps. Replaced when a topic is deleted.
    producer: ScriptedClient,
    transactions: ScriptedTransactions,
    load: Option<Load>,
    faults: u64,
    /// The steps were generated: they end at the first failed expectation or at the time limit.
    is_generated: bool,
    /// Resolves when the load has made progress. `load on` waits for it.
    load_ready: Option<BoxFuture<'a, ()>>,
    /// The time spent on that wait, which does not count against the time limit.
    load_delay: Duration,
}

/// The background workload.
struct Load {
    stop: Stop,
    /// `None` once the task has been joined.
    work: Option<JoinHandle<Result<QueueSummary, ClientError>>>,
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.stop();
    }
}

impl<'a> Player<'a> {
    /// Creates an executor. `promise` is the initial durability guarantee of acknowledged writes.
    pub(crate) fn new(
        cluster: &'a Cluster,
        clients: &'a Arc<QueueClients>,
        recorder: Arc<dyn Record>,
        nemesis_runner: &'a mut NemesisRunner,
        promise: Option<PromiseValue>,
        seed: u64,
    ) -> Self {
        let producer = clients.by_hand();
        Self {
            cluster,
            clients,
            recorder,
            nemesis_runner,
            initial_promise: promise.clone(),
            promise,
            topics: Vec::new(),
            placement: Placement::Automatic,
            step_ends: watch::Sender::new(()),
            pending_recreation: BTreeMap::new(),
            seed,
            node_names: NodeNames::new(cluster),
            producer,
            transactions: ScriptedTransactions::new(clients),
            load: None,
            faults: 0,
            is_generated: false,
            load_ready: None,
            load_delay: Duration::ZERO,
        }
    }

    /// Sets the original topic specs, which are used to recreate deleted topics.
    pub(crate) fn with_topics(mut self, topics: Vec<TopicSpec>, placement: Placement) -> Self {
        self.topics = topics;
        self.placement = placement;
        self
    }

    /// Adds tasks that record each broker's partition states until `tasks` is dropped.
    pub(crate) fn record_states(&self, tasks: &mut JoinSet<()>) {
        sample_states(tasks, self.cluster, &self.recorder, &self.step_ends.subscribe());
    }

    /// Configures the executor for generated steps: it stops at the first failed expectation, and
    /// resolves selectors without waiting for slow nodes. `load on` waits for `load_ready`.
    pub(crate) fn for_drawn_steps(mut self, load_ready: BoxFuture<'a, ()>) -> Self {
        self.is_generated = true;
        self.load_ready = Some(load_ready);
        self.node_names = self.node_names.quick();
        self
    }

    /// Executes `steps` in order, until one cannot be completed or `stopped` resolves. Either is
    /// recorded and makes the verdict unknown, unless a violation is found. No step starts after
    /// `limit`, which CPU starvation extends unless the steps are generated.
    ///
    /// # Errors
    /// Fails if the background workload has a fatal error.
    pub(crate) async fn play(
        mut self,
        steps: &[Step],
        limit: Duration,
        stopped: impl Future<Output = ()>,
    ) -> Result<(), Failure> {
        tokio::pin!(stopped);
        let deadline = Deadline::after(limit);
        let mut held = true;
        for (number, step) in (1_u64..).zip(steps) {
            if self.is_generated && deadline.elapsed() >= limit + self.load_delay {
                break;
            }
            if let Some(expiry) = deadline.expiry().filter(|_| !self.is_generated) {
                let reason = format!("the scenario {expiry} before this step (limit {limit:?})");
                self.note(number, step, Some(Err(reason)));
                break;
            }
            if step.follows && !held {
                continue;
            }
            self.note(number, step, None);
            let done = tokio::select! {
                biased;
                () = &mut stopped => Err(StepError::because("interrupted")),
                done = self.step(step) => done.or_else(|StepError(reason)| {
                    if step.may_fail { Ok(json!({ "not": reason })) } else { Err(StepError(reason)) }
                }),
            };
            match done {
                Ok(result) => {
                    held = result.get("not").is_none();
                    self.note(number, step, Some(Ok(result)));
                    self.step_ends.send_replace(());
                    if !held && step.is_expectation() && self.is_generated {
                        break;
                    }
                }
                Err(StepError(reason)) => {
                    self.note(number, step, Some(Err(reason)));
                    break;
                }
            }
        }
        self.nemesis_runner.set_step_timeout(None);
        self.stop_load().await?;
        self.recreate_deleted_topics().await;
        Ok(())
    }

    /// Records the start of a step, or its end with `result`.
    fn note(&self, number: u64, step: &Step, result: Option<Result<Json, String>>) {
        let (phase, found, unmet) = match result {
            None => {
                info!(target: "scenario", "step {number}: {step}");
                (FaultPhase::Started, Json::Null, None)
            }
            Some(Err(reason)) => {
                warn!(target: "scenario", "step {number} could not be completed: {reason}");
                (FaultPhase::Done, Json::Null, Some(reason))
            }
            Some(Ok(found)) => {
                if let Some(found) = found["not"].as_str() {
                    info!(target: "scenario", "step {number} was not satisfied: {found}");
                }
                (FaultPhase::Done, found, None)
            }
        };
        let (number, step, phase) = (Some(number), step.text.clone(), Some(phase));
        let value = StepValue { number, step, phase, found, unmet };
        debug!(target: "scenario", "step {}", json!(value));
        self.recorder.record(FaultEvent::Step(value).into());
    }

    async fn step(&mut self, step: &Step) -> Result<Json, StepError> {
        match &step.action {
            Action::Wait(time) => {
                sleep(*time).await;
                Ok(Json::Null)
            }
            Action::Let(names, who) => {
                let nodes = self.node_names.nodes(who).await?;
                let found = json!(nodes);
                self.node_names.name(names, nodes)?;
                Ok(found)
            }
            Action::LetCoordinator(name, kind, id) => {
                self.node_names.name_coordinator(name, *kind, id).await
            }
            Action::Send { count, key, acks, limit, must, record_key } => {
                self.producer.set_record_key(record_key.clone());
                let sent = self.producer.send(key, *count, *acks, *limit, *must).await;
                send_result(&sent.map_err(StepError::because)?, must.then_some(*count))
            }
            Action::Transaction(producer, action) => {
                let result = self.transactions.execute(producer, action).await;
                result.map(|()| Json::Null).map_err(StepError)
            }
            Action::Read(key) => self
                .clients
                .read_once(key, READ_TIMEOUT, &Stop::new())
                .await
                .map(|()| Json::Null)
                .map_err(StepError::because),
            Action::Load(true) => self.start_load().await,
            Action::Load(false) => self.stop_load().await.map_err(StepError::because),
            Action::Writes(on) => {
                self.clients.hold_writes(!on);
                Ok(Json::Null)
            }
            Action::Await(condition, limit) => self.wait_for(step, condition, *limit).await,
            Action::Expect(condition, limit) => {
                self.expect_condition(step, condition, *limit).await
            }
            Action::ExpectFor(condition, length) => self.expect_for(step, condition, *length).await,
            Action::ExpectRecovery(limit) => Ok(self.expect_recovery(*limit).await),
            Action::Reassign(..)
            | Action::CancelReassign(_)
            | Action::Elect(_)
            | Action::Configure(..)
            | Action::DeleteRecords(..) => {
                if let Action::Configure(key, name, value) = &step.action {
                    self.record_config_change(key, name, value);
                }
                let request = self.operate(&step.action).await?;
                request
                    .map(|()| Json::Null)
                    .map_err(|reason| StepError(format!("{step}: {reason}")))
            }
            Action::ExpectRejected(request) => self.expect_rejected(step, request).await,
            Action::Delete(topic) => self.delete(topic).await,
            Action::Create(topic) => self.create(topic).await,
            Action::User(name, exists) => self.set_user(name, *exists).await,
            Action::Sync(who) => {
                let nodes = self.node_names.nodes(who).await?;
                let synced = nodes.iter().try_for_each(|node| self.cluster.sync(*node));
                synced.map(|()| Json::Null).map_err(StepError::because)
            }
            Action::Boot(who) => self.boot_all(who).await,
            Action::HealAll => match &*self.nemesis_runner.heal_all().await.problems {
                [] => Ok(Json::Null),
                problems => Err(StepError(problems.join("; "))),
            },
            Action::FaultStep(fault_step) => self.inject(step, fault_step).await,
            Action::HealStep(heal_step) => {
                let situation = self.node_names.situation(needs_metadata(heal_step)).await;
                let result = self
                    .nemesis_runner
                    .heal_step(heal_step, (&situation, self.node_names.names()))
                    .await;
                healed(&result.map_err(StepError)?)
            }
        }
    }

    async fn start_load(&mut self) -> Result<Json, StepError> {
        if self.load.is_some() {
            return Err(StepError::because("the workload is already running"));
        }
        let stop = Stop::new();
        let work = tokio::spawn({
            let (clients, stop, seed) = (Arc::clone(self.clients), stop.clone(), self.seed);
            async move { clients.run(seed, &stop).await }
        });
        self.load = Some(Load { stop, work: Some(work) });
        if let Some(ready) = self.load_ready.take() {
            let started = Instant::now();
            ready.await;
            self.load_delay = started.elapsed();
        }
        Ok(Json::Null)
    }

    async fn stop_load(&mut self) -> Result<Json, Failure> {
        let Some(mut load) = self.load.take() else {
            return Ok(Json::Null);
        };
        load.stop.stop();
        let Some(work) = load.work.take() else {
            return Ok(Json::Null);
        };
        let ended = work.await.map_err(|error| Failure::internal(error.to_string()))?;
        Ok(ended.map(|_| Json::Null)?)
    }

    async fn inject(&mut self, step: &Step, fault_step: &FaultStep) -> Result<Json, StepError> {
        let queries_metadata =
            fault_step.key().is_some() || fault_step.who().flatten().any(Selector::depends_on_view);
        let situation = self.node_names.situation(queries_metadata).await;
        self.faults += 1;
        self.nemesis_runner.set_step_timeout((!step.may_fail).then_some(DEFAULT_TIMEOUT));
        let at = (&situation, self.node_names.names());
        let result = self
            .nemesis_runner
            .inject_step(self.faults, &step.text, fault_step, self.seed, at)
            .await;
        let outcome = result.map_err(StepError)?;
        let is_installed = outcome.status == Status::Installed && outcome.problems.is_empty();
        if is_installed { Ok(Json::Null) } else { Err(StepError::because(json!(outcome))) }
    }

    async fn boot_all(&self, who: &[Selector]) -> Result<Json, StepError> {
        let mut found = BTreeMap::new();
        for node in self.node_names.nodes(who).await? {
            found.insert(node, self.boot(node).await?);
        }
        Ok(json!(found))
    }

    async fn boot(&self, node: NodeName) -> Result<Json, StepError> {
        let spec = self.cluster.spec(node).map_err(StepError::because)?;
        self.cluster.ensure_running(node).await.map_err(StepError::because)?;
        tokio::select! {
            ready = await_brokers(slice::from_ref(spec), BOOT_TIMEOUT) => {
                ready.map(|()| json!("answers")).map_err(StepError)
            }
            ended = self.cluster.backend().wait_exit(node, hard_limit(BOOT_TIMEOUT)) => {
                ended.map(|code| json!({ "ended": code })).map_err(StepError::because)
            }
        }
    }
}

/// Summarizes a batch of sends. Fails if fewer than `required` were acknowledged.
fn send_result(sent: &Sent, required: Option<usize>) -> Result<Json, StepError> {
    let mut result = json!({ "acknowledged": sent.acknowledged, "unanswered": sent.unanswered });
    if !sent.refused.is_empty() {
        result["refused"] = json!(sent.refused);
    }
    if required.is_some_and(|required| sent.acknowledged < required) {
        return Err(StepError::because(result));
    }
    Ok(result)
}

/// Returns true if resolving the step's selectors requires current cluster metadata.
fn needs_metadata(heal_step: &HealStep) -> bool {
    matches!(&heal_step.what, HealTarget::Nodes(who) if who.iter().any(Selector::depends_on_view))
}

/// Checks that at least one fault was healed and that no heal failed.
fn healed(outcomes: &[Outcome]) -> Result<Json, StepError> {
    if outcomes.is_empty() {
        return Err(StepError::because("no active fault matches this step"));
    }
    match outcomes.iter().find(|outcome| outcome.status == Status::Failed) {
        Some(failed) => Err(StepError::because(json!(failed))),
        None => Ok(Json::Null),
    }
}
