//! A producer that pipelines as other clients do and librdkafka does not. It keeps up to five
//! multi-partition Produce requests in flight with a short `timeout_ms`, and resends the same
//! batches in order, across leader changes, until they are acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cluster::probe::ProbeError;
use history::observation::{Check, Pending};
use history::{Draft, Function, Kind, MicroOp, Process, Value};
use kafka_protocol::messages::ProduceRequest;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use tokio::time::sleep;

use crate::context::Context;
use crate::journal::{ProcessPool, send_value};
use crate::protocol::brokers::{Brokers, REQUEST_TIMEOUT};
use crate::protocol::lane::{Answer, Lane};
use crate::protocol::messages::{
    PRODUCE, Payload, ProducerId, ToWrite, answers, now_ms, produce, refusal,
};
use crate::protocol::observe::{CheckLog, Wait, not_ready, request_error};
use crate::rng::{Stream, stream};
use crate::stop::Stop;
use crate::values::payload_of;

/// First record value. Above the main workload's values, so that all values are unique.
const FIRST_VALUE: i64 = 1 << 40;
/// Maximum pause between rounds of requests.
const MOST_PAUSE_MS: u64 = 150;
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);
/// Maximum number of partitions per request.
const MOST_PARTITIONS: usize = 4;

/// A record whose send has been invoked but not completed.
#[derive(Clone, Copy, Debug)]
struct OpenRecord {
    process: u64,
    value: i64,
}

/// An idempotent producer that keeps one producer ID for the whole run.
pub(crate) struct PipelinedProducer {
    context: Context,
    pool: ProcessPool,
    rng: Stream,
    /// Send windows by partition index.
    lanes: Vec<Lane<OpenRecord>>,
    next_value: Vec<i64>,
    brokers: Brokers,
}

impl PipelinedProducer {
    /// Creates the run's pipelined producer with index `number`.
    pub(crate) fn new(context: &Context, seed: u64, number: u32) -> Self {
        let keys = context.partitions.all().len();
        // Producers share partitions, so each uses a separate range of values.
        let first_value = FIRST_VALUE * i64::from(number + 1);
        let name = format!("pipelined producer {number}");
        let rng = stream(seed, &format!("{name}, brokers"));
        Self {
            brokers: Brokers::new(Arc::clone(&context.bootstrap), &context.plan.keys(), rng),
            context: context.clone(),
            pool: ProcessPool::new(Arc::clone(&context.journal)),
            rng: stream(seed, &name),
            lanes: (0..keys).map(|_| Lane::default()).collect(),
            next_value: vec![first_value; keys],
        }
    }

    /// Produces until `limit` has elapsed or `stop` is requested. Unacknowledged batches stay
    /// pending.
    pub(crate) async fn run(&mut self, limit: Duration, stop: &Stop) {
        let begun = Instant::now();
        let mut trouble = None;
        while begun.elapsed() < limit && !stop.is_stopped() {
            let is_held = self.context.writes_paused.load(Ordering::Relaxed);
            let pause = match self.volley(!is_held).await {
                Ok(()) => Duration::from_millis(self.rng.random_range(5..=MOST_PAUSE_MS)),
                Err(error) => {
                    tracing::debug!("a pipelined producer: {error}");
                    trouble = Some(error);
                    PAUSE_AFTER_ERROR
                }
            };
            sleep(pause).await;
        }
        if let (None, Some(error)) = (self.brokers.known_producer_id(), trouble) {
            tracing::warn!("a pipelined producer could not begin to write: {error}");
        }
    }

    fn pending_batches(&self) -> usize {
        self.lanes.iter().map(|lane| lane.open().count()).sum()
    }

    /// Resends pending batches after recovery until they are acknowledged or `budget` passes
    /// without progress. The remaining sends are recorded as `info`.
    pub(crate) async fn settle(&mut self, budget: Duration) {
        let mut wait = Wait::new(budget);
        let mut last_error = None;
        while let before @ 1.. = self.pending_batches() {
            last_error = self.volley(false).await.err();
            if self.pending_batches() < before {
                wait.progress();
            } else if wait.again().await {
                // The cached metadata may lack a partition that had no leader.
                self.brokers.forget_leaders();
            } else {
                break;
            }
        }
        let error = last_error.unwrap_or_else(|| not_ready("Produce", "not acknowledged"));
        let producer = self.brokers.known_producer_id();
        for (target, lane) in self.context.partitions.all().iter().zip(&self.lanes) {
            let pending = lane.open().next().map(|_| {
                refusal(target.key.as_str(), producer, lane)
                    .map_or_else(|| Pending::Error(request_error(&error)), Pending::Sequence)
            });
            CheckLog::new(&self.context.journal, Check::PendingBatches, target.key.as_str())
                .record(wait.result(pending));
            for record in lane.open().flat_map(|batch| &batch.records) {
                let value = send_value(&target.key, record.value);
                let process = Process::Client(record.process);
                let event = Draft::new(process, Kind::Info, Function::Send, value);
                self.context.journal.record(event.with_error("never-acknowledged".to_owned()));
            }
        }
    }

    /// Sends the pending batches of some partitions that share a leader, followed by new batches if
    /// `grows` is set, and waits for the responses.
    async fn volley(&mut self, grows: bool) -> Result<(), ProbeError> {
        let producer = self.brokers.producer_id().await?;
        let leaders = self.brokers.leaders().await?;
        let addresses: Vec<&String> = leaders.values().collect();
        let Some(address) = addresses.choose(&mut self.rng).copied().cloned() else {
            return Ok(());
        };
        let led = leaders.iter().filter(|(_, leader)| **leader == address);
        let mut keys: Vec<usize> = led
            .filter_map(|((topic, partition), _)| self.context.partitions.index(topic, *partition))
            .collect();
        keys.shuffle(&mut self.rng);
        keys.truncate(self.rng.random_range(1..=MOST_PARTITIONS));
        if grows {
            for key in &keys {
                self.add_batches(*key);
            }
        }
        let timeout_ms = *[200, 1_000, 5_000].choose(&mut self.rng).unwrap_or(&1_000);
        let requests = self.requests(producer, &keys, timeout_ms)?;
        if requests.is_empty() {
            return Ok(());
        }
        let mut connection = self.brokers.take(&address).await?;
        let limit = Duration::from_millis(timeout_ms.unsigned_abs().into()) + REQUEST_TIMEOUT;
        let (responses, ended) = connection.ask_at_once(PRODUCE, &requests, limit).await;
        let told: Vec<_> = responses.iter().map(answers).collect();
        let mut is_whole = ended.is_ok();
        for key in keys {
            is_whole &= self.take_answers(key, &told);
        }
        if ended.is_ok() {
            self.brokers.give_back(address, connection);
        }
        if !is_whole {
            self.brokers.forget_leaders();
        }
        ended
    }

    fn add_batches(&mut self, key: usize) {
        let Some(target) = self.context.partitions.get(key).cloned() else { return };
        for _ in 0..self.rng.random_range(0..=self.lanes[key].room()) {
            let count = self.rng.random_range(1..=3);
            let values = self.next_value[key]..self.next_value[key] + count;
            self.next_value[key] = values.end;
            let records: Vec<OpenRecord> =
                values.map(|value| OpenRecord { process: self.pool.take(), value }).collect();
            for OpenRecord { process, value } in &records {
                let value = send_value(&target.key, *value);
                self.context.journal.invoke(*process, Function::Send, value, None);
            }
            self.lanes[key].add(records);
        }
    }

    /// Builds the pipelined requests. Request `n` holds each partition's `n`th pending batch.
    fn requests(
        &self,
        producer: ProducerId,
        keys: &[usize],
        timeout_ms: i32,
    ) -> Result<Vec<ProduceRequest>, ProbeError> {
        let time_ms = now_ms();
        let bytes = self.context.plan.producer.value_bytes as usize;
        let longest = keys.iter().map(|key| self.lanes[*key].open().count()).max().unwrap_or(0);
        let requests = (0..longest).map(|place| {
            let batches = keys.iter().filter_map(|key| {
                let target = self.context.partitions.get(*key)?;
                let batch = self.lanes[*key].open().nth(place)?;
                let records = batch.records.iter().map(|record| Payload {
                    value: Some(payload_of(record.value, bytes).into()),
                    time_ms,
                    ..Payload::default()
                });
                Some(ToWrite {
                    topic: &target.topic,
                    partition: target.partition,
                    sequence: batch.sequence,
                    records: records.collect(),
                })
            });
            produce(producer, batches, timeout_ms)
        });
        requests.collect()
    }

    /// Records the acknowledged batches of partition `key`. Returns false if any batch is still
    /// pending.
    fn take_answers(&mut self, key: usize, told: &[BTreeMap<(&str, i32), Answer>]) -> bool {
        let Some(target) = self.context.partitions.get(key).cloned() else { return true };
        let place = (target.topic.as_str(), target.partition);
        let said = told.iter().map_while(|answer| answer.get(&place).cloned()).collect();
        for (batch, first_offset) in self.lanes[key].answered(said) {
            for (place, OpenRecord { process, value }) in (0..).zip(batch.records) {
                let offset = first_offset.map(|first| first + place);
                let sent = MicroOp::Sent { key: target.key.clone(), offset, value };
                let process_of = Process::Client(process);
                let value = Value::Ops(vec![sent]);
                let event = Draft::new(process_of, Kind::Ok, Function::Send, value);
                self.context.journal.record(event);
                self.pool.give_back(process);
            }
        }
        self.lanes[key].open().next().is_none()
    }
}
