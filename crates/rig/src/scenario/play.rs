//! Executes the steps of a program that need clients or checkers.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::ProduceFilter;
use cluster::probe::{Placement, TopicSpec};
use history::ObserverEvent;
use history::risky_state::RiskyState;
use history::{Key, PromiseValue, Record};
use nemesis::NemesisRunner;
use nemesis::{
    Acks, Action, RecordKey, Scope, Step, StepError, StepOutput, TransactionStep, Workload,
};
use serde_json::json;
use tokio::sync::{Mutex, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, timeout};
use tracing::{info, warn};
use workloads::{
    ClientError, Clients, QueueClients, QueueSummary, Recovered, ScriptedClient,
    ScriptedTransactions, Sent, Stop, async_trait,
};
use workloads::{ClientSet, Lanes, PastEvents, ScriptedUsers};

use self::cleanup_configs::AlteredTopics;
use super::states::Sampler;
use crate::plan::Plan;
use crate::process::exit::Failure;

mod application;
mod cleanup_configs;
mod expectations;
mod operations;

/// Timeout of a `read` step.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout of each final wait of a lane. The cluster has recovered by then, and a stuck lane delays
/// its whole round by this long.
const LANE_TIMEOUT: Duration = Duration::from_secs(12);

/// Timeout of a `probe` step. A paused node never responds.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);

/// The parts of a run that watch the clients and the cluster.
#[async_trait(?Send)]
pub(crate) trait Observers {
    /// See [`Workload::await_progress`].
    async fn await_progress(&self, due: Duration) -> Instant;

    /// Records the state of every replica.
    async fn probe(&self);

    /// See [`Workload::reached`].
    fn reached(&self) -> BTreeSet<RiskyState>;

    /// See [`Workload::take_reactions`].
    fn take_reactions(&self) -> Option<String>;
}

/// The clients' side of a program.
pub(crate) struct Player<'a> {
    cluster: &'a Cluster,
    clients: &'a QueueClients,
    workloads: &'a Arc<ClientSet>,
    recorder: Arc<dyn Record>,
    /// Current durability guarantee of acknowledged writes. `initial_promise` is the initial one.
    promise: RefCell<Option<PromiseValue>>,
    initial_promise: Option<PromiseValue>,
    /// Specs for recreating deleted topics.
    topics: Vec<TopicSpec>,
    placement: Placement,
    sampler: Option<Sampler>,
    /// Topics that a step tried to delete and none has recreated. True if the deletion was
    /// confirmed.
    pending_recreation: RefCell<BTreeMap<String, bool>>,
    altered: AlteredTopics,
    seed: u64,
    /// Producers for `send` steps. Replaced when a topic is deleted.
    producer: Mutex<ScriptedClient>,
    transactions: ScriptedTransactions,
    users: Mutex<ScriptedUsers>,
    lanes: Option<Lanes>,
    load: Mutex<Option<Load>>,
    /// The time after which the load ends by itself.
    load_limit: Duration,
    load_ended: watch::Sender<bool>,
    /// The fatal error of a load.
    failure: RefCell<Option<Failure>>,
    is_aborted: Cell<bool>,
    observers: &'a dyn Observers,
}

/// The background workload.
struct Load {
    stop: Stop,
    started: Instant,
    work: JoinHandle<Result<QueueSummary, ClientError>>,
}

impl Drop for Load {
    fn drop(&mut self) {
        self.stop.stop();
    }
}

/// The lanes of a program that has ended.
struct FinishingLanes(Lanes);

#[async_trait(?Send)]
impl Clients for FinishingLanes {
    async fn finish(&mut self, mut recovered: Recovered) {
        recovered.timeout = recovered.timeout.min(LANE_TIMEOUT);
        self.0.finish(recovered).await;
    }
}

impl<'a> Player<'a> {
    /// Creates an executor. `promise` is the initial durability guarantee of acknowledged writes.
    pub(crate) fn new(
        plan: &Plan,
        cluster: &'a Cluster,
        (clients, workloads, load_limit): (&'a QueueClients, &'a Arc<ClientSet>, Duration),
        recorder: Arc<dyn Record>,
        promise: Option<PromiseValue>,
        observers: &'a dyn Observers,
    ) -> Self {
        Self {
            cluster,
            clients,
            workloads,
            sampler: Sampler::new(plan, cluster, &recorder),
            recorder,
            initial_promise: promise.clone(),
            promise: RefCell::new(promise),
            topics: plan.topics(),
            placement: plan.cluster.placement(),
            pending_recreation: RefCell::default(),
            altered: AlteredTopics::new(plan),
            seed: plan.seed,
            producer: Mutex::new(clients.by_hand()),
            transactions: ScriptedTransactions::new(clients),
            users: Mutex::new(ScriptedUsers::new(&clients.context())),
            lanes: (!plan.lanes.is_empty())
                .then(|| Lanes::new(&clients.context(), plan.lanes.clone())),
            load: Mutex::default(),
            load_limit,
            load_ended: watch::Sender::new(false),
            failure: RefCell::default(),
            is_aborted: Cell::new(false),
            observers,
        }
    }

    /// Lets the lanes with `past` events continue from them.
    pub(crate) fn resume_lanes(&mut self, past: &Arc<PastEvents>) {
        self.lanes = self.lanes.take().map(|lanes| lanes.resuming(Arc::clone(past)));
    }

    fn lanes(&self) -> Result<&Lanes, StepError> {
        self.lanes.as_ref().ok_or_else(|| StepError::because("the plan has no lanes"))
    }

    /// Adds tasks that record each broker's partition states, if the plan asks for that.
    pub(crate) fn record_states(&self, tasks: &mut JoinSet<()>) {
        if let Some(sampler) = &self.sampler {
            sampler.spawn(tasks);
        }
    }

    /// Records the state of every replica that responds in time.
    pub(crate) async fn probe(&self) {
        let _ = timeout(PROBE_TIMEOUT, self.observers.probe()).await;
    }

    /// Returns true if a step that could not be completed has ended the program.
    pub(crate) const fn is_aborted(&self) -> bool {
        self.is_aborted.get()
    }

    /// Waits until a load has ended, for any reason.
    pub(crate) async fn load_ended(&self) {
        let _ = self.load_ended.subscribe().wait_for(|has_ended| *has_ended).await;
    }

    /// Stops the load, recreates the topics that the program left deleted, and hands its users and
    /// lanes to the later phases.
    ///
    /// # Errors
    /// Fails if a load had a fatal error.
    pub(crate) async fn finish(self, runner: &NemesisRunner) -> Result<(), Failure> {
        // `failure` keeps the error.
        let _ = self.stop_load().await;
        self.clients.hold_writes(false);
        self.failure.take().map_or(Ok(()), Err)?;
        self.recreate_deleted_topics(runner).await;
        self.workloads.add(Box::new(self.users.into_inner())).await;
        if let Some(lanes) = self.lanes {
            self.workloads.add(Box::new(FinishingLanes(lanes))).await;
        }
        Ok(())
    }

    /// Returns the outcomes of the sends, and the errors that the brokers returned meanwhile.
    async fn send(
        &self,
        (key, count, acks): (&Key, usize, Acks),
        limit: Duration,
        must: bool,
        record_key: Option<&RecordKey>,
    ) -> Result<(Sent, Vec<String>), StepError> {
        let acks = match acks {
            Acks::None => workloads::Acks::None,
            Acks::Leader => workloads::Acks::Leader,
            Acks::All => workloads::Acks::All,
        };
        let mut producer = self.producer.lock().await;
        producer.set_record_key(record_key.cloned().map(workload_key));
        let errors = self.cluster.produce_errors();
        if let Some((topic, partition)) = key.split() {
            let (client_id, topic) = (ScriptedClient::CLIENT_ID, topic.to_owned());
            errors.start(ProduceFilter { client_id, topic, partition });
        }
        let sent = producer.send(key, count, acks, limit, must).await;
        let errors = errors.finish();
        Ok((sent.map_err(StepError::because)?, errors))
    }

    async fn start_load(&self) -> Result<(), StepError> {
        let mut load = self.load.lock().await;
        if load.is_some() {
            return Err(StepError::because("the workload is already running"));
        }
        let (stop, ended) = (Stop::new(), self.load_ended.clone());
        let work = tokio::spawn({
            let (workloads, context) = (Arc::clone(self.workloads), self.clients.context());
            let (stop, seed) = (stop.clone(), self.seed);
            async move {
                let summary = workloads.run(&context, seed, &stop).await;
                ended.send_replace(true);
                summary
            }
        });
        *load = Some(Load { stop, started: Instant::now(), work });
        Ok(())
    }

    /// Stops the load and waits for its end. Cancel safe.
    async fn stop_load(&self) -> Result<(), StepError> {
        let mut running = self.load.lock().await;
        let Some(load) = running.as_mut() else { return Ok(()) };
        // The clients count their time limit from the end of their startup. Let them reach it.
        if load.started.elapsed() < self.load_limit {
            load.stop.stop();
        }
        let ended = (&mut load.work).await.map_err(|error| Failure::internal(error.to_string()));
        *running = None;
        let summary = ended.and_then(|summary| Ok(summary?)).map_err(|failure| {
            let error = StepError::because(&failure);
            self.failure.replace(Some(failure));
            error
        })?;
        if summary.given_up_sends > 0 {
            info!("{} sends had no response at the deadline", summary.given_up_sends);
        }
        if summary.lost_consumers > 0 {
            warn!("{} consumers are stuck in their last operation", summary.lost_consumers);
        }
        Ok(())
    }
}

#[async_trait(?Send)]
impl Workload for Player<'_> {
    async fn execute(&self, step: &Step, scope: &Scope<'_>) -> Result<StepOutput, StepError> {
        match &step.action {
            Action::Send { count, key, acks, limit, must, record_key } => {
                let sent = self.send((key, *count, *acks), *limit, *must, record_key.as_ref());
                let (sent, errors) = sent.await?;
                return send_result(&sent, &errors, must.then_some(*count));
            }
            Action::Transaction(producer, action) => {
                let action = transaction_step(action.clone());
                self.transactions.execute(producer, &action).await.map_err(StepError)?;
            }
            Action::Read(key) => {
                let read = self.clients.read_once(key, READ_TIMEOUT, &Stop::new()).await;
                read.map_err(StepError::because)?;
            }
            Action::Lanes(phase, spread) => {
                Box::pin(self.lanes()?.run_phase(*phase, *spread, &Stop::new())).await;
            }
            Action::LanesWithin(phase, limit) => {
                self.lanes()?.run_phase_within(*phase, *limit).await;
            }
            Action::Load(true) => self.start_load().await?,
            Action::Load(false) => self.stop_load().await?,
            Action::Writes(on) => self.clients.hold_writes(!on),
            Action::Transactions(on) => self.clients.hold_transactions(!on),
            Action::Await(it, limit) => return self.wait_for(step, scope, it, *limit).await,
            Action::Expect(it, limit) => return self.expect_within(step, scope, it, *limit).await,
            Action::ExpectFor(it, time) => return self.expect_for(step, scope, it, *time).await,
            Action::ExpectRecovery(limit) => return Ok(self.expect_recovery(*limit).await),
            Action::ExpectRejected(it) => return self.expect_rejected(step, scope, it).await,
            Action::Probe => self.probe().await,
            Action::ElectAll => self.elect_all().await?,
            Action::Application(it) => self.application_step(scope, it).await?,
            Action::Delete(topic) => self.delete(topic).await?,
            Action::Create(topic) => self.create(topic).await?,
            Action::Unregister(who) => self.unregister(scope.in_order(who).await?).await?,
            Action::User(name, exists) => self.set_user(name, *exists).await?,
            request => {
                if let Action::Configure(key, name, value) = request {
                    self.record_config_change(key, name, value);
                }
                let response = self.operate(scope, request).await?;
                response.map_err(|reason| StepError(format!("{step}: {reason}")))?;
            }
        }
        Ok(StepOutput::DONE)
    }

    async fn await_progress(&self, due: Duration) -> Instant {
        self.observers.await_progress(due).await
    }

    fn reached(&self) -> BTreeSet<RiskyState> {
        self.observers.reached()
    }

    fn record_episodes(&self, completed: &BTreeMap<String, bool>) {
        // An application's verdict counts its episodes by what they met.
        if self.workloads.application().is_none() {
            self.recorder.record(ObserverEvent::Episodes(completed.clone()).into());
        }
    }

    fn take_reactions(&self) -> Option<String> {
        self.observers.take_reactions()
    }

    fn abort(&self) {
        self.is_aborted.set(true);
    }

    async fn checkpoint(&self, after_step: u64, is_last: bool) {
        if let Some(sampler) = &self.sampler {
            let is_loaded = self.load.lock().await.is_some();
            sampler.checkpoint(after_step, is_last, is_loaded).await;
        }
    }
}

fn workload_key(RecordKey { name, is_tombstone }: RecordKey) -> workloads::RecordKey {
    workloads::RecordKey { name, is_tombstone }
}

fn transaction_step(step: TransactionStep) -> workloads::TransactionStep {
    use workloads::TransactionStep as To;
    match step {
        TransactionStep::Begin { transactional_id } => To::Begin { transactional_id },
        TransactionStep::Send { partition, count, record_key } => {
            To::Send { partition, count, record_key: record_key.map(workload_key) }
        }
        TransactionStep::SendOffsets { partition, offset, group } => {
            To::SendOffsets { partition, offset, group }
        }
        TransactionStep::Commit => To::Commit,
        TransactionStep::Abort => To::Abort,
        TransactionStep::Abandon => To::Abandon,
    }
}

/// Summarizes a batch of sends. Fails if fewer than `required` were acknowledged.
fn send_result(
    sent: &Sent,
    broker_errors: &[String],
    required: Option<usize>,
) -> Result<StepOutput, StepError> {
    let mut result = json!({ "acknowledged": sent.acknowledged, "unanswered": sent.unanswered });
    if !sent.refused.is_empty() {
        result["refused"] = json!(sent.refused);
    }
    if !broker_errors.is_empty() {
        result["broker_errors"] = json!(broker_errors);
    }
    if required.is_some_and(|required| sent.acknowledged < required) {
        return Err(StepError::because(result));
    }
    Ok(StepOutput::Satisfied(result))
}
