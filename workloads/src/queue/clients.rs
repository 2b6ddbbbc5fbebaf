//! Runs the phases of the `queue` workload.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use history::internal::ObserverEvent;
use history::{DeletedValue, Key, Record};
use tokio::time::sleep;

use super::consumer::Consumer;
use super::pipelined::PipelinedProducer;
use super::sender::Sender;
use crate::admin::scram_users::{MIN_ITERATIONS, ScramUsers};
use crate::background_close::BackgroundClose;
use crate::context::Context;
use crate::driver::external::ClientDriver;
use crate::driver::librdkafka::Librdkafka;
use crate::journal::Journal;
use crate::live::LiveStats;
use crate::partitions::PartitionTable;
use crate::protocol::produce::now_ms;
use crate::records::codec::Codec;
use crate::records::verifier::RecordVerifier;
use crate::records::writer::Variety;
use crate::registry;
use crate::rng::stream;
use crate::stop::Stop;
use crate::thread::{ClientError, on_thread};
use crate::values::{FIRST_TRANSACTIONAL_VALUE, NextValues};
use crate::workload::{Clients, ClusterControl, Recovered, Workload};
use crate::{ConsumerSchedule, PlannedSend, QueuePlan, SendSchedule};

/// Timeout for consumers to finish their current operation. Longer than an assign that fetches
/// committed offsets can take.
const CONSUMER_STOP_TIMEOUT: Duration = Duration::from_secs(20);
/// Backoff between attempts to alter a SCRAM user.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
/// Maximum wait for dropped clients to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Limits the values in one response of a client driver, which is one line of JSON.
const MAX_DRIVER_POLL_BYTES: u32 = 8 << 20;

/// Operations that had not completed when the workload ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueSummary {
    /// Sends still in flight at the drain timeout, recorded as `info`.
    pub given_up_sends: usize,
    /// Consumers stuck in their last operation, which has no completion in the history.
    pub lost_consumers: usize,
}

/// The clients of one run of the workload `queue`: first [`run`](Self::run), and once faults are
/// healed [`closing_writes`](Self::closing_writes) and [`final_reads`](Self::final_reads).
pub struct QueueClients {
    /// Context for newly started clients.
    context: RwLock<Context>,
    pub(crate) values: Arc<NextValues>,
    /// Number of calls to [`run`](Self::run).
    runs: AtomicU32,
    /// Latest topic incarnation number. Starts at 1 and increases with each deletion.
    topics_made: AtomicU32,
    live: Arc<LiveStats>,
    /// Pipelined producers that may still have unacknowledged batches.
    pipelined: Mutex<Vec<PipelinedProducer>>,
    /// The workloads that run beside the queue clients.
    pub(super) workloads: Vec<&'static dyn Workload>,
    /// The clients of `workloads`, created by the first call to [`run`](Self::run).
    extra: tokio::sync::Mutex<Vec<Box<dyn Clients>>>,
    /// SCRAM users altered by scenario steps.
    users: tokio::sync::Mutex<ScramUsers>,
    /// Whether any consumer failed to close and may still be a group member.
    has_stuck_clients: AtomicBool,
}

impl QueueClients {
    /// Prepares clients for the cluster at `bootstrap` (`host:port,…`) without connecting. Fails if
    /// the plan is invalid.
    pub fn new(
        mut plan: QueuePlan,
        bootstrap: &str,
        recorder: Arc<dyn Record>,
    ) -> Result<Self, ClientError> {
        plan.producer = plan.producer.settled();
        plan.validate()?;
        let workloads =
            registry::select(if plan.extra_topics { &registry::EXTRA_TOPICS } else { &[] });
        let keys = plan.keys();
        let live = Arc::new(LiveStats::new(&keys));
        let journal = Arc::new(Journal::new(recorder, Arc::clone(&live)));
        let codec = Codec { start_ms: now_ms() };
        let context = Context {
            plan: Arc::new(plan),
            driver: Arc::new(Librdkafka),
            is_compacted: false,
            bootstrap: bootstrap.into(),
            variety: None,
            verifier: Arc::new(RecordVerifier::new(codec, Arc::clone(&journal))),
            journal,
            partitions: Arc::new(PartitionTable::new(&keys)),
            closing: BackgroundClose::default(),
            writes_paused: Arc::default(),
            failure: Arc::default(),
            next_transactional_value: Arc::new(FIRST_TRANSACTIONAL_VALUE.into()),
        };
        Ok(Self {
            users: tokio::sync::Mutex::new(ScramUsers::new(&context, stream(0, "users"))),
            context: RwLock::new(context),
            values: Arc::new(NextValues::new(keys.len())),
            runs: AtomicU32::new(0),
            topics_made: AtomicU32::new(1),
            live,
            pipelined: Mutex::default(),
            workloads,
            extra: tokio::sync::Mutex::default(),
            has_stuck_clients: AtomicBool::new(false),
        })
    }

    /// Sets the workloads that run beside the queue clients. Their topics must exist.
    #[must_use]
    pub fn with_workloads(self, workloads: Vec<&'static dyn Workload>) -> Self {
        Self { workloads, ..self }
    }

    /// Runs the workload's producers and consumers in `driver`. Closing writes and final reads
    /// still use librdkafka. If the driver breaks, [`run`](Self::run) signals its `stop`.
    pub fn set_client_driver(&self, driver: Arc<ClientDriver>) {
        let mut context = self.context.write().unwrap_or_else(PoisonError::into_inner);
        context.driver = driver;
        let plan = Arc::make_mut(&mut context.plan);
        let fitting = MAX_DRIVER_POLL_BYTES / plan.producer.value_bytes.max(1);
        plan.consumer.max_poll_records = plan.consumer.max_poll_records.min(fitting.max(1));
    }

    /// Lets the client library load before the faults start. A JVM needs seconds for its first
    /// clients, during which no write would be exposed to a fault.
    pub async fn warm_up(&self) -> Result<(), ClientError> {
        const CLIENT_ID: &str = "highwater-warm-up";
        let context = self.context();
        let warming = on_thread("client-warm-up", move || {
            let producer = context.producer_spec(context.plan.producer.clone(), CLIENT_ID);
            let consumer = context.consumer_spec(CLIENT_ID, &context.plan.consumer.group);
            context.driver.warm_up(&producer, &consumer);
        });
        warming?.joined().await
    }

    /// Declares that the topics may be compacted. Records then get unique keys by default.
    pub fn enable_record_keys(&self) {
        self.context.write().unwrap_or_else(PoisonError::into_inner).is_compacted = true;
    }

    /// Varies the keys, headers and value sizes of the records, up to `max_value_bytes`.
    #[doc(hidden)]
    pub fn vary_records(&self, seed: u64, max_value_bytes: u32) {
        let mut context = self.context.write().unwrap_or_else(PoisonError::into_inner);
        context.variety = Some(Variety::new(seed, max_value_bytes, context.plan.send_rate_per_s()));
    }

    /// Returns the verifier of these clients' records.
    #[doc(hidden)]
    pub fn verifier(&self) -> Arc<RecordVerifier> {
        self.context().verifier
    }

    pub(crate) fn context(&self) -> Context {
        self.context.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Records that `topic` was deleted, so that its records do not count as lost. Clients started
    /// later use the recreated topic, whose partitions have an incarnation number in the history,
    /// as in `topic.2-0`.
    pub fn topic_deleted(&self, topic: &str) {
        let number = self.topics_made.fetch_add(1, Ordering::Relaxed) + 1;
        let mut context = self.context.write().unwrap_or_else(PoisonError::into_inner);
        let of_topic = context.partitions.all().iter().filter(|target| target.topic == topic);
        let keys = of_topic.map(|target| target.key.to_string()).collect();
        context.journal.observe(ObserverEvent::Deleted(DeletedValue { keys }));
        context.partitions = Arc::new(context.partitions.recreated(topic, number));
        // Switch groups, because late commits for the old topic could apply to the new one.
        let consumer = &mut Arc::make_mut(&mut context.plan).consumer;
        consumer.group = format!("{}.{number}", consumer.group);
    }

    /// Returns the history name of the current incarnation of partition `key`. See
    /// [`topic_deleted`](Self::topic_deleted).
    pub fn key_in_history(&self, key: &Key) -> Key {
        let keys = self.context().partitions;
        let target = keys.index_of(key).and_then(|index| keys.get(index));
        target.map_or_else(|| key.clone(), |target| target.key.clone())
    }

    /// Creates or deletes a SCRAM user. [`finish_extra`](Self::finish_extra) later reads the user
    /// back from every broker.
    ///
    /// # Errors
    /// Returns the last error if no attempt succeeds within `limit`.
    pub async fn set_user(&self, user: &str, exists: bool, limit: Duration) -> Result<(), String> {
        let begun = Instant::now();
        let mut users = self.users.lock().await;
        while let Err(error) = users.set(user, exists.then_some(MIN_ITERATIONS)).await {
            if begun.elapsed() >= limit {
                return Err(error.to_string());
            }
            sleep(RETRY_BACKOFF).await;
        }
        Ok(())
    }

    /// Sets whether [`run`](Self::run) skips its scheduled sends. Consumers are unaffected.
    pub fn hold_writes(&self, hold: bool) {
        self.context().writes_paused.store(hold, Ordering::Relaxed);
    }

    /// Retries the pipelined producers' pending batches after recovery. Batches still
    /// unacknowledged after `limit` are recorded as `info`.
    pub async fn settle(&self, limit: Duration) {
        let pipelined =
            std::mem::take(&mut *self.pipelined.lock().unwrap_or_else(PoisonError::into_inner));
        let settling = pipelined.into_iter().map(|mut producer| async move {
            producer.settle(limit).await;
        });
        join_all(settling).await;
    }

    /// Reads back the SCRAM users after recovery, and finishes the other workloads.
    ///
    /// `expiry_limit` is the time allowed for retention to delete expired records. `None` skips
    /// that check.
    pub async fn finish_extra(&self, limit: Duration, expiry_limit: Option<Duration>) {
        self.users.lock().await.finish(limit).await;
        let recovered = Recovered {
            timeout: limit,
            retention_timeout: expiry_limit,
            has_stuck_consumers: self.has_stuck_clients.load(Ordering::Relaxed),
        };
        let mut extra = self.extra.lock().await;
        join_all(extra.iter_mut().map(|clients| clients.finish(recovered))).await;
    }

    /// Returns true if a workload restarts nodes after [`finish_extra`](Self::finish_extra).
    pub async fn restarts_nodes(&self) -> bool {
        self.extra.lock().await.iter().any(|clients| clients.restarts_nodes())
    }

    /// Lets each workload in turn restart nodes.
    pub async fn restart(&self, control: &mut dyn ClusterControl) {
        for clients in self.extra.lock().await.iter_mut() {
            clients.restart(control).await;
        }
    }

    /// Commits the closing transactions, retrying for `timeout`.
    pub async fn closing_transactions(&self, timeout: Duration) {
        let mut extra = self.extra.lock().await;
        join_all(extra.iter_mut().map(|clients| clients.write_closing(timeout))).await;
    }

    /// Repeats the other workloads' final reads after [`restart`](Self::restart).
    pub async fn reread_extra(&self, limit: Duration) {
        let mut extra = self.extra.lock().await;
        join_all(extra.iter_mut().map(|clients| clients.read_back(limit))).await;
    }

    /// Returns the live counters, which all phases update.
    pub fn live(&self) -> &Arc<LiveStats> {
        &self.live
    }

    /// Runs the send and poll schedules for `seed` until the plan's time limit or `stop`, then
    /// waits for in-flight sends for the delivery timeout plus a few seconds. An unreachable
    /// cluster is recorded in the history and is not an error.
    ///
    /// Later calls send new values and skip the other workloads.
    ///
    /// # Errors
    /// Fails if the driver rejects the config, or a thread cannot be spawned or panics.
    pub async fn run(&self, seed: u64, stop: &Stop) -> Result<QueueSummary, ClientError> {
        let context = self.context();
        context.driver.stop_on_failure(stop);
        let values = Arc::clone(&self.values);
        let run = self.runs.fetch_add(1, Ordering::Relaxed);
        let seed = seed.wrapping_add(run.into());
        let starting = context.clone();
        let (sender, consumers) =
            on_thread("queue-start", move || start_clients(&starting, &values))?.joined().await??;
        let plan = &context.plan;
        let start_ns = context.journal.now_ns();
        let sending = on_thread("queue-sender", {
            let (schedule, stop) = (SendSchedule::new(plan, seed), stop.clone());
            let values = Arc::clone(&self.values);
            // Later runs allocate new values, because the first run already used those in the
            // schedule.
            let unused = move |send: PlannedSend| match run {
                0 => send,
                _ => PlannedSend { value: values.fresh(send.key), ..send },
            };
            move || sender.run(schedule.map(unused), start_ns, &stop)
        })?;
        let mut consuming = Vec::new();
        for (number, consumer) in (0..).zip(consumers) {
            let (schedule, stop) = (ConsumerSchedule::new(plan, seed, number), stop.clone());
            consuming.push(on_thread(&format!("queue-consumer-{number}"), move || {
                consumer.run(schedule, start_ns, &stop);
            })?);
        }
        let time_limit = Duration::from_millis(plan.time_limit_ms);
        let before = run * plan.pipelined_producers;
        let pipelined = (before..before + plan.pipelined_producers).map(|number| {
            let mut producer = PipelinedProducer::new(&context, seed, number);
            async move {
                producer.run(time_limit, stop).await;
                producer
            }
        });
        let extra = async {
            if run == 0 {
                let mut extra = self.extra.lock().await;
                extra
                    .extend(self.workloads.iter().map(|workload| workload.clients(&context, seed)));
                join_all(extra.iter_mut().map(|clients| clients.run(time_limit, stop))).await;
            }
        };
        let (sent, pipelined, ()) = tokio::join!(sending.joined(), join_all(pipelined), extra);
        let given_up_sends = sent?;
        context.failure.lock().await.take().map_or(Ok(()), Err)?;
        self.pipelined.lock().unwrap_or_else(PoisonError::into_inner).extend(pipelined);
        let mut lost_consumers = 0;
        let until = tokio::time::Instant::now() + CONSUMER_STOP_TIMEOUT;
        for consumer in consuming {
            match tokio::time::timeout_at(until, consumer.joined()).await {
                Ok(ended) => ended?,
                Err(_) => lost_consumers += 1,
            }
        }
        let closing = context.closing.clone();
        let unclosed =
            on_thread("queue-end", move || closing.wait(CLOSE_TIMEOUT))?.joined().await?;
        if unclosed > 0 {
            tracing::info!(
                clients = unclosed,
                "some clients are still closing; not waiting for them"
            );
        }
        if unclosed > 0 || lost_consumers > 0 {
            self.has_stuck_clients.store(true, Ordering::Relaxed);
        }
        Ok(QueueSummary { given_up_sends, lost_consumers })
    }
}

fn start_clients(
    context: &Context,
    values: &Arc<NextValues>,
) -> Result<(Sender, Vec<Consumer>), ClientError> {
    let sender = Sender::start(context, values)
        .map_err(|reason| ClientError::Settings { client: "producer", reason: reason.into() })?;
    // Without polls a consumer has nothing to do.
    let consumers = if context.plan.poll_rate_per_s() > 0.0 { context.plan.consumers } else { 0 };
    let consumers = (0..consumers)
        .map(|number| Consumer::start(context.clone(), number))
        .collect::<Result<_, _>>()
        .map_err(|reason| ClientError::Settings { client: "consumer", reason: reason.into() })?;
    Ok((sender, consumers))
}
