//! The state of the `queue` topics, which all clients of a run share.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use history::ObserverEvent;
use history::{DeletedValue, Key, Record};
use tokio::runtime::Handle;

use crate::clients::background_close::BackgroundClose;
use crate::clients::direct::Direct;
use crate::clients::external::ClientDriver;
use crate::clients::librdkafka::Librdkafka;
use crate::shared::clock::now_ms;
use crate::shared::journal::Journal;
use crate::shared::lane_support::LaneSupport;
use crate::shared::live::LiveStats;
use crate::shared::partitions::PartitionTable;
use crate::shared::plan::QueuePlan;
use crate::shared::records::codec::Codec;
use crate::shared::records::verifier::RecordVerifier;
use crate::shared::records::writer::Variety;
use crate::shared::thread::{ClientError, on_thread};
use crate::shared::values::{FIRST_TRANSACTIONAL_VALUE, NextValues};
use crate::workload::context::Context;

/// Limits the values in one response of a client driver, which is one line of JSON.
const MAX_DRIVER_POLL_BYTES: u32 = 8 << 20;

/// The [`Context`] of a run's clients, and the evidence for all writes to the `queue` topics:
/// [`closing_writes`](Self::closing_writes) and [`final_reads`](Self::final_reads).
pub struct QueueClients {
    /// Context for newly started clients.
    context: RwLock<Context>,
    /// Latest topic incarnation number. Starts at 1 and increases with each deletion.
    topics_made: AtomicU32,
    live: Arc<LiveStats>,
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
        let keys = plan.keys();
        let live = Arc::new(LiveStats::new(&keys));
        let librdkafka = Arc::new(Librdkafka::new(Arc::clone(&recorder)));
        let journal = Arc::new(Journal::new(recorder, Arc::clone(&live)));
        let codec = Codec { start_ms: now_ms() };
        let context = Context {
            plan: Arc::new(plan),
            driver: librdkafka.clone(),
            librdkafka,
            direct: None,
            lane_support: Arc::new(LaneSupport::complete(false)),
            is_compacted: false,
            bootstrap: bootstrap.into(),
            variety: None,
            traffic: Arc::default(),
            verifier: Arc::new(RecordVerifier::new(codec, Arc::clone(&journal))),
            journal,
            partitions: Arc::new(PartitionTable::new(&keys)),
            closing: BackgroundClose::default(),
            writes_paused: Arc::default(),
            is_starting: Arc::default(),
            transactions_paused: Arc::default(),
            expected_duration: Duration::MAX,
            suites: Arc::default(),
            turns: Arc::default(),
            failure: Arc::default(),
            summary: Arc::default(),
            queue_runs: Arc::default(),
            values: Arc::new(NextValues::new(keys.len())),
            next_transactional_value: Arc::new(FIRST_TRANSACTIONAL_VALUE.into()),
        };
        Ok(Self { context: RwLock::new(context), topics_made: AtomicU32::new(1), live })
    }

    /// Runs the workload's producers and consumers in `driver`. The evidence of closing writes and
    /// final reads still comes from librdkafka. If the driver breaks, [`run`](Self::run) signals its `stop`.
    pub fn set_client_driver(&self, driver: Arc<ClientDriver>) {
        let mut context = self.context.write().unwrap_or_else(PoisonError::into_inner);
        context.driver = driver;
        let plan = Arc::make_mut(&mut context.plan);
        let fitting = MAX_DRIVER_POLL_BYTES / plan.producer.value_bytes.max(1);
        plan.consumer.max_poll_records = plan.consumer.max_poll_records.min(fitting.max(1));
    }

    /// Does the closing writes and final reads with the wire client, on `runtime`.
    pub fn read_back_directly(&self, runtime: Handle) {
        let direct = Some(Arc::new(Direct(runtime)));
        self.context.write().unwrap_or_else(PoisonError::into_inner).direct = direct;
    }

    /// Runs the workload with the wire client, on `runtime`. It has no options, and no groups.
    pub fn run_directly(&self, runtime: Handle) {
        self.context.write().unwrap_or_else(PoisonError::into_inner).driver =
            Arc::new(Direct(runtime));
    }

    /// Restricts lanes to what the brokers support.
    pub fn set_lane_support(&self, support: LaneSupport) {
        self.context.write().unwrap_or_else(PoisonError::into_inner).lane_support = support.into();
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
    pub fn vary_records(&self, seed: u64, max_value_bytes: u32) {
        let mut context = self.context.write().unwrap_or_else(PoisonError::into_inner);
        context.variety = Some(Variety::new(seed, max_value_bytes, context.plan.send_rate_per_s()));
    }

    /// Sets the relative send rate of each partition, in the order of [`QueuePlan::keys`].
    pub fn set_traffic(&self, weights: &[u32]) {
        self.context.write().unwrap_or_else(PoisonError::into_inner).traffic = weights.into();
    }

    /// Lets the workloads that pace themselves finish within `duration`, instead of the time limit.
    pub fn set_expected_duration(&self, duration: Duration) {
        self.context.write().unwrap_or_else(PoisonError::into_inner).expected_duration = duration;
    }

    /// Lets the producers send only as fast as the cluster responds, while `is_starting` is set.
    pub fn set_starting(&self, is_starting: Arc<AtomicBool>) {
        self.context.write().unwrap_or_else(PoisonError::into_inner).is_starting = is_starting;
    }

    /// Returns the verifier of these clients' records.
    pub fn verifier(&self) -> Arc<RecordVerifier> {
        self.context().verifier
    }

    /// Returns the context for clients that start now.
    pub fn context(&self) -> Context {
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

    /// Sets whether [`run`](Self::run) skips its scheduled sends. Consumers are unaffected.
    pub fn hold_writes(&self, hold: bool) {
        self.context().writes_paused.store(hold, Ordering::Relaxed);
    }

    /// Sets whether the other workloads begin no transactions.
    pub fn hold_transactions(&self, hold: bool) {
        self.context().transactions_paused.store(hold, Ordering::Relaxed);
    }

    /// Returns the live counters, which all phases update.
    pub fn live(&self) -> &Arc<LiveStats> {
        &self.live
    }
}
