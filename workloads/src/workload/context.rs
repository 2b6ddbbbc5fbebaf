//! State shared by all clients of a run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, Ordering};
use std::time::Duration;

use history::conformance::AttemptValue;
use history::{ConsumerGroupValue, ObserverEvent};

use crate::clients::api::{ConsumerSpec, Driver, ProducerSpec};
use crate::clients::background_close::BackgroundClose;
use crate::clients::direct::Direct;
use crate::clients::librdkafka::Librdkafka;
use crate::shared::journal::{Journal, ProducerInstance};
use crate::shared::lane_support::LaneSupport;
use crate::shared::partitions::PartitionTable;
use crate::shared::plan::{ProducerPlan, QueuePlan};
use crate::shared::records::verifier::RecordVerifier;
use crate::shared::records::writer::{RecordWriter, Sizing, Variety};
use crate::shared::summary::QueueSummary;
use crate::shared::thread::ClientError;
use crate::shared::turns::Turns;
use crate::shared::values::{FIRST_TRANSACTIONAL_VALUE, NextValues};

/// Context shared by all clients of a run.
#[derive(Clone)]
pub struct Context {
    pub(crate) plan: Arc<QueuePlan>,
    /// The client library under test.
    pub(crate) driver: Arc<dyn Driver>,
    pub(crate) librdkafka: Arc<Librdkafka>,
    /// Replaces librdkafka in the closing writes and final reads.
    pub(crate) direct: Option<Arc<Direct>>,
    pub(crate) lane_support: Arc<LaneSupport>,
    /// The queue's topics may be compacted.
    pub(crate) is_compacted: bool,
    pub(crate) variety: Option<Variety>,
    /// The relative send rate of each partition. Empty if all have the same.
    pub(crate) traffic: Arc<[u32]>,
    pub(crate) verifier: Arc<RecordVerifier>,
    pub(crate) bootstrap: Arc<str>,
    pub(crate) journal: Arc<Journal>,
    pub(crate) partitions: Arc<PartitionTable>,
    pub(crate) closing: BackgroundClose,
    /// While set, producers skip their scheduled sends.
    pub(crate) writes_paused: Arc<AtomicBool>,
    /// While set, a producer that is behind skips its scheduled sends.
    pub(crate) is_starting: Arc<AtomicBool>,
    /// While set, producers end their transactions and begin no more.
    pub(crate) transactions_paused: Arc<AtomicBool>,
    /// The time over which lanes spread their phases, if that is less than the time limit.
    pub(crate) expected_duration: Duration,
    pub(crate) values: Arc<NextValues>,
    pub(crate) next_transactional_value: Arc<AtomicI64>,
    /// The conformance suites that a workload has taken.
    pub(crate) suites: Arc<tokio::sync::Mutex<BTreeSet<&'static str>>>,
    pub(crate) turns: Arc<Turns>,
    /// An error of a workload's thread, which fails the run.
    pub(crate) failure: Arc<tokio::sync::Mutex<Option<ClientError>>>,
    /// How often the `queue` workload has started, and how it last ended.
    pub(crate) queue_runs: Arc<AtomicU32>,
    pub(crate) summary: Arc<tokio::sync::Mutex<QueueSummary>>,
}

impl Context {
    /// Switches to one of the rig's clients, for evidence that must not depend on the client under
    /// test. Drops that client's config overrides, except the one that determines what reads see.
    pub(crate) fn with_own_client(mut self) -> Self {
        if self.driver.is_external() {
            self.driver = self.librdkafka.clone();
            let plan = Arc::make_mut(&mut self.plan);
            plan.producer.extra.clear();
            plan.consumer.extra.retain(|name, _| name == "isolation.level");
        }
        if let Some(direct) = self.direct.clone() {
            self.driver = direct;
            Arc::make_mut(&mut self.plan).producer.idempotence = Some(false);
        }
        self
    }

    pub(crate) fn has_transactional_sends(&self) -> bool {
        self.next_transactional_value.load(Ordering::Relaxed) > FIRST_TRANSACTIONAL_VALUE
    }

    pub(crate) fn record_attempts(&self, attempts: &[AttemptValue]) {
        for attempt in attempts {
            self.journal.observe(ObserverEvent::Conformance(attempt.clone()));
        }
    }

    /// Returns the sizing of the scheduled and the pipelined sends.
    pub(crate) fn planned_sizing(&self) -> Sizing {
        self.variety.map_or(Sizing::AtLeast(self.plan.producer.value_bytes), Sizing::Varied)
    }

    pub(crate) fn record_writer(&self, producer: ProducerInstance, sizing: Sizing) -> RecordWriter {
        RecordWriter {
            codec: self.verifier.codec,
            producer: producer.number,
            sizing,
            is_compacted: self.is_compacted,
            has_whole_records: self.driver.has_whole_records(),
        }
    }

    /// Records that `process` resumes from the offsets of `group`, unless a config override leaves
    /// its position to the library.
    pub(crate) fn record_group(&self, process: u64, group: &str) {
        let overrides = &self.plan.consumer.extra;
        if !["auto.offset.reset", "enable.auto.commit"].iter().any(|it| overrides.contains_key(*it))
        {
            let value = ConsumerGroupValue { process, group: group.to_owned() };
            self.journal.observe(ObserverEvent::ConsumerGroup(value));
        }
    }

    pub(crate) fn producer_spec(&self, plan: ProducerPlan, client_id: &str) -> ProducerSpec {
        ProducerSpec {
            plan,
            bootstrap: Arc::clone(&self.bootstrap),
            client_id: client_id.to_owned(),
            transactional_id: None,
        }
    }

    pub(crate) fn consumer_spec<'a>(
        &'a self,
        client_id: &'a str,
        group: &'a str,
    ) -> ConsumerSpec<'a> {
        ConsumerSpec {
            plan: &self.plan.consumer,
            bootstrap: &self.bootstrap,
            client_id,
            group,
            instance_id: None,
            from_beginning: false,
            journal: &self.journal,
            partitions: &self.partitions,
            verifier: &self.verifier,
        }
    }

    /// The brokers' client addresses, as `host:port,...`.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Records an observation as the event `custom.NAME`, which checkers find in `History::custom`.
    pub fn observe(&self, name: &str, value: serde_json::Value) {
        self.journal.observe_custom(name, value);
    }
}
