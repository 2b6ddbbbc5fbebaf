//! Executes a scenario's steps and records them in the history.

use std::collections::BTreeMap;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientError, Hand, QueueClients, QueueSummary, Sent, Stop};
use cluster::deadline::{Deadline, hard_limit};
use cluster::probe::{TopicSpec, await_brokers};
use cluster::{Cluster, NodeName};
use history::{Draft, Process, PromiseValue, Record};
use nemesis::{FaultStep, HealStep, HealTarget, NemesisRunner, Outcome, Selector, Status};
use serde_json::{Value as Json, json};
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use super::node_names::NodeNames;
use super::step::{Action, DEFAULT_LIMIT, Step};
use super::step_error::Unmet;
use crate::process::exit::Failure;

mod expectations;
mod operations;

/// Timeout of a `boot` step, per node.
const BOOT_LIMIT: Duration = Duration::from_secs(60);
/// Timeout of a `read` step.
const READ_LIMIT: Duration = Duration::from_secs(10);

/// The executor of scenario steps.
pub(crate) struct Player<'a> {
    cluster: &'a Cluster,
    clients: &'a Arc<QueueClients>,
    recorder: Arc<dyn Record>,
    nemesis_runner: &'a mut NemesisRunner,
    /// Current durability guarantee of acknowledged writes. `first_promise` is the initial one.
    promise: Option<PromiseValue>,
    first_promise: Option<PromiseValue>,
    /// Specs for recreating deleted topics.
    topics: Vec<TopicSpec>,
    /// Topics that a step tried to delete and none has recreated. True if the deletion was
    /// confirmed.
    being_remade: BTreeMap<String, bool>,
    seed: u64,
    node_names: NodeNames<'a>,
    /// Producers for `send` steps. Replaced when a topic is deleted.
    hand: Hand,
    load: Option<Load>,
    faults: u64,
    /// The steps were generated: they end at the first failed expectation or at the time limit.
    is_generated: bool,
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
        let hand = clients.by_hand();
        Self {
            cluster,
            clients,
            recorder,
            nemesis_runner,
            first_promise: promise.clone(),
            promise,
            topics: Vec::new(),
            being_remade: BTreeMap::new(),
            seed,
            node_names: NodeNames::new(cluster),
            hand,
            load: None,
            faults: 0,
            is_generated: false,
        }
    }

    /// Sets the original topic specs, which are used to recreate deleted topics.
    pub(crate) fn with_topics(mut self, topics: Vec<TopicSpec>) -> Self {
        self.topics = topics;
        self
    }

    /// Configures the executor for generated steps: it stops at the first failed expectation, and
    /// resolves selectors without waiting for slow nodes.
    pub(crate) fn for_drawn_steps(mut self) -> Self {
        self.is_generated = true;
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
            if self.is_generated && deadline.elapsed() >= limit {
                break;
            }
            if let Some(expiry) = deadline.expiry().filter(|_| !self.is_generated) {
                let reason = format!("the scenario {expiry} before this step (limit {limit:?})");
                self.note(number, step, json!({ "phase": "done", "unmet": reason }));
                break;
            }
            if step.follows && !held {
                continue;
            }
            self.note(number, step, json!({ "phase": "begun" }));
            let done = tokio::select! {
                biased;
                () = &mut stopped => Err(Unmet::because("interrupted")),
                done = self.step(step) => done.or_else(|Unmet(why)| {
                    if step.may_fail { Ok(json!({ "not": why })) } else { Err(Unmet(why)) }
                }),
            };
            match done {
                Ok(told) => {
                    held = told.get("not").is_none();
                    let mut value = json!({ "phase": "done" });
                    if !told.is_null() {
                        value["found"] = told;
                    }
                    self.note(number, step, value);
                    if !held && step.is_promise() && self.is_generated {
                        break;
                    }
                }
                Err(Unmet(why)) => {
                    self.note(number, step, json!({ "phase": "done", "unmet": why }));
                    break;
                }
            }
        }
        self.nemesis_runner.set_step_timeout(None);
        self.end_load().await?;
        self.finish_remaking().await;
        Ok(())
    }

    fn note(&self, number: u64, step: &Step, mut value: Json) {
        value["number"] = json!(number);
        value["step"] = json!(step.text);
        let word = |field: &str| value[field].as_str().map(str::to_owned);
        match (word("phase").as_deref(), word("unmet"), value["found"]["not"].as_str()) {
            (Some("begun"), ..) => info!(target: "scenario", "step {number}: {step}"),
            (_, Some(why), _) => {
                warn!(target: "scenario", "step {number} did not come about: {why}");
            }
            (_, _, Some(found)) => info!(target: "scenario", "step {number} did not hold: {found}"),
            _ => {}
        }
        debug!(target: "scenario", "step {value}");
        self.recorder.record(Draft::note(Process::Nemesis, "step", value));
    }

    async fn step(&mut self, step: &Step) -> Result<Json, Unmet> {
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
            Action::Send { count, key, acks, limit, must } => {
                let sent = self.hand.send(key, *count, *acks, *limit, *must).await;
                send_result(&sent.map_err(Unmet::because)?, must.then_some(*count))
            }
            Action::Read(key) => self
                .clients
                .read_once(key, READ_LIMIT, &Stop::new())
                .await
                .map(|()| Json::Null)
                .map_err(Unmet::because),
            Action::Load(true) => self.begin_load(),
            Action::Load(false) => self.end_load().await.map_err(Unmet::because),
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
                    self.promise_otherwise(key, name, value);
                }
                let asked = self.operate(&step.action).await?;
                asked.map(|()| Json::Null).map_err(|why| Unmet(format!("{step}: {why}")))
            }
            Action::ExpectRefused(asked) => self.expect_refused(step, asked).await,
            Action::Delete(topic) => self.delete(topic).await,
            Action::Create(topic) => self.create(topic).await,
            Action::User(name, exists) => self.set_user(name, *exists).await,
            Action::Sync(who) => {
                let nodes = self.node_names.nodes(who).await?;
                let synced = nodes.iter().try_for_each(|node| self.cluster.sync(*node));
                synced.map(|()| Json::Null).map_err(Unmet::because)
            }
            Action::Boot(who) => self.boot_all(who).await,
            Action::HealAll => match &*self.nemesis_runner.heal_all().await.problems {
                [] => Ok(Json::Null),
                problems => Err(Unmet(problems.join("; "))),
            },
            Action::FaultStep(fault_step) => self.inject(step, fault_step).await,
            Action::HealStep(heal_step) => {
                let situation = self.node_names.situation(needs_look(heal_step)).await;
                let told = self
                    .nemesis_runner
                    .heal_step(heal_step, (&situation, self.node_names.names()))
                    .await;
                healed(&told.map_err(Unmet)?)
            }
        }
    }

    fn begin_load(&mut self) -> Result<Json, Unmet> {
        if self.load.is_some() {
            return Err(Unmet::because("the load is on already"));
        }
        let stop = Stop::new();
        let work = tokio::spawn({
            let (clients, stop, seed) = (Arc::clone(self.clients), stop.clone(), self.seed);
            async move { clients.run(seed, &stop).await }
        });
        self.load = Some(Load { stop, work: Some(work) });
        Ok(Json::Null)
    }

    async fn end_load(&mut self) -> Result<Json, Failure> {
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

    async fn inject(&mut self, step: &Step, fault_step: &FaultStep) -> Result<Json, Unmet> {
        let looks =
            fault_step.key().is_some() || fault_step.who().flatten().any(Selector::depends_on_view);
        let situation = self.node_names.situation(looks).await;
        self.faults += 1;
        self.nemesis_runner.set_step_timeout((!step.may_fail).then_some(DEFAULT_LIMIT));
        let at = (&situation, self.node_names.names());
        let told = self
            .nemesis_runner
            .inject_step(self.faults, &step.text, fault_step, self.seed, at)
            .await;
        let outcome = told.map_err(Unmet)?;
        let whole = outcome.status == Status::Installed && outcome.problems.is_empty();
        if whole { Ok(Json::Null) } else { Err(Unmet::because(json!(outcome))) }
    }

    async fn boot_all(&self, who: &[Selector]) -> Result<Json, Unmet> {
        let mut found = BTreeMap::new();
        for node in self.node_names.nodes(who).await? {
            found.insert(node, self.boot(node).await?);
        }
        Ok(json!(found))
    }

    async fn boot(&self, node: NodeName) -> Result<Json, Unmet> {
        let spec = self.cluster.spec(node).map_err(Unmet::because)?;
        self.cluster.ensure_running(node).await.map_err(Unmet::because)?;
        tokio::select! {
            answers = await_brokers(slice::from_ref(spec), BOOT_LIMIT) => {
                answers.map(|()| json!("answers")).map_err(Unmet)
            }
            ended = self.cluster.backend().wait_exit(node, hard_limit(BOOT_LIMIT)) => {
                ended.map(|code| json!({ "ended": code })).map_err(Unmet::because)
            }
        }
    }
}

/// Summarizes a batch of sends. Fails if fewer than `wanted` were acknowledged.
fn send_result(sent: &Sent, wanted: Option<usize>) -> Result<Json, Unmet> {
    let mut told = json!({ "acknowledged": sent.acknowledged, "unanswered": sent.unanswered });
    if !sent.refused.is_empty() {
        told["refused"] = json!(sent.refused);
    }
    if wanted.is_some_and(|wanted| sent.acknowledged < wanted) {
        return Err(Unmet::because(told));
    }
    Ok(told)
}

/// Returns true if resolving the step's selectors requires current cluster metadata.
fn needs_look(heal_step: &HealStep) -> bool {
    matches!(&heal_step.what, HealTarget::Nodes(who) if who.iter().any(Selector::depends_on_view))
}

/// Checks that at least one fault was healed and that no heal failed.
fn healed(outcomes: &[Outcome]) -> Result<Json, Unmet> {
    if outcomes.is_empty() {
        return Err(Unmet::because("there is nothing to undo"));
    }
    match outcomes.iter().find(|outcome| outcome.status == Status::Failed) {
        Some(failed) => Err(Unmet::because(json!(failed))),
        None => Ok(Json::Null),
    }
}
