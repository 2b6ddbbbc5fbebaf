//! A producer that pipelines as other clients do and librdkafka does not. It keeps up to five
//! multi-partition Produce requests in flight with a short `timeout_ms`, and resends the same
//! batches in order, across leader changes, until they are acknowledged.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use history::client_error::{Attempts, ErrorCode, send_outcome};
use history::observation::{Check, Pending};
use history::{Draft, Function, Kind, MicroOp, Process, Value};
use kafka_protocol::messages::ProduceRequest;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use tokio::time::sleep;
use wire::records::ProducerId;
use wire::{Router, WireError, versions};

use crate::clients::protocol::client::{REQUEST_TIMEOUT, new_router};
use crate::clients::protocol::observe::{CheckLog, Wait, not_ready, request_error};
use crate::clients::protocol::produce::{
    PartitionBatch, batch_outcomes, produce, sequence_rejection,
};
use crate::clients::protocol::window::{BatchOutcome, SendWindow};
use crate::shared::clock::now_ms;
use crate::shared::journal::{ProcessPool, send_value};
use crate::shared::plan::SendOrdering;
use crate::shared::records::writer::RecordWriter;
use crate::shared::rng::{Stream, stream};
use crate::shared::stop::Stop;
use crate::workload::context::Context;

/// First record value. Above the main workload's values, so that all values are unique.
const FIRST_VALUE: i64 = 1 << 40;
/// Maximum pause between rounds of requests.
const MAX_PAUSE_MS: u64 = 150;
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Maximum number of partitions per request.
const MAX_PARTITIONS: usize = 4;
const ORDERING: SendOrdering = SendOrdering { idempotent: true, max_in_flight: 5, retries: true };
/// The error of a send that is still pending after recovery.
const ABANDONED: &str = "never-acknowledged";

/// A record whose send has been invoked but not completed.
#[derive(Clone, Copy, Debug)]
struct PendingRecord {
    process: u64,
    value: i64,
    time_ms: i64,
}

/// An idempotent producer that keeps one producer ID for the whole run.
pub(crate) struct PipelinedProducer {
    context: Context,
    pool: ProcessPool,
    writer: RecordWriter,
    rng: Stream,
    /// Send windows by partition index.
    windows: Vec<SendWindow<PendingRecord>>,
    next_value: Vec<i64>,
    router: Router,
}

impl PipelinedProducer {
    /// Creates the run's pipelined producer with index `number`.
    pub(crate) fn new(context: &Context, seed: u64, number: u32) -> Self {
        let count = context.partitions.all().len();
        // Producers share partitions, so each uses a separate range of values.
        let first_value = FIRST_VALUE * i64::from(number + 1);
        let name = format!("pipelined producer {number}");
        let rng = stream(seed, &format!("{name}, brokers"));
        let pool = ProcessPool::new(Arc::clone(&context.journal), ORDERING);
        Self {
            router: new_router(&context.bootstrap, &context.plan.keys(), rng),
            context: context.clone(),
            writer: context.record_writer(pool.producer, context.planned_sizing()),
            pool,
            rng: stream(seed, &name),
            windows: (0..count).map(|_| SendWindow::default()).collect(),
            next_value: vec![first_value; count],
        }
    }

    /// Produces until `duration` has elapsed or `stop` is requested. Unacknowledged batches stay
    /// pending.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        let mut last_error = None;
        while started.elapsed() < duration && !stop.is_stopped() {
            let is_paused = self.context.writes_paused.load(Ordering::Relaxed);
            let pause = match self.send_round(!is_paused).await {
                Ok(()) => Duration::from_millis(self.rng.random_range(5..=MAX_PAUSE_MS)),
                Err(error) => {
                    tracing::debug!("pipelined producer: {error}");
                    last_error = Some(error);
                    RETRY_BACKOFF
                }
            };
            sleep(pause).await;
        }
        if let (None, Some(error)) = (self.router.known_producer_id(), last_error) {
            tracing::warn!("pipelined producer failed to obtain a producer ID: {error}");
        }
    }

    fn pending_batches(&self) -> usize {
        self.windows.iter().map(|window| window.pending().count()).sum()
    }

    /// Resends pending batches after recovery until they are acknowledged or `budget` passes
    /// without progress. The remaining sends are recorded as `info`.
    pub(crate) async fn settle(&mut self, budget: Duration) {
        let mut wait = Wait::new(budget);
        let mut last_error = None;
        while let before @ 1.. = self.pending_batches() {
            last_error = self.send_round(false).await.err();
            if self.pending_batches() < before {
                wait.progress();
            } else if wait.again().await {
                // The cached metadata may lack a partition that had no leader.
                self.router.invalidate_leaders();
            } else {
                break;
            }
        }
        let error = last_error.unwrap_or_else(|| not_ready("Produce", "not acknowledged"));
        let producer = self.router.known_producer_id();
        for (target, window) in self.context.partitions.all().iter().zip(&self.windows) {
            let pending = window.pending().next().map(|_| {
                sequence_rejection(target.key.as_str(), producer, window)
                    .map_or_else(|| Pending::Error(request_error(&error)), Pending::Sequence)
            });
            CheckLog::new(&self.context.journal, Check::PendingBatches, target.key.as_str())
                .record(wait.result(pending));
            for record in window.pending().flat_map(|batch| &batch.records) {
                let value = send_value(&target.key, record.value);
                let process = Process::Client(record.process);
                let kind = send_outcome(ErrorCode::of(ABANDONED), Attempts::Unknown);
                let event = Draft::new(process, kind, Function::Send, value);
                self.context.journal.record(event.with_error(ABANDONED));
            }
        }
    }

    /// Sends the pending batches of some partitions that share a leader, followed by new batches if
    /// `add_new` is set, and waits for the responses.
    async fn send_round(&mut self, add_new: bool) -> Result<(), WireError> {
        let producer = self.router.producer_id().await?;
        let leaders = self.router.leaders().await?;
        let led = leaders.iter().filter_map(|((topic, partition), leader)| {
            Some((self.context.partitions.index(topic, *partition)?, leader.as_str()))
        });
        let Some((address, indexes)) = choose_round(led, &self.windows, add_new, &mut self.rng)
        else {
            return Ok(());
        };
        if add_new {
            for partition_index in &indexes {
                self.add_batches(*partition_index);
            }
        }
        let timeout_ms = *[200, 1_000, 5_000].choose(&mut self.rng).unwrap_or(&1_000);
        let requests = self.requests(producer, &indexes, timeout_ms)?;
        if requests.is_empty() {
            return Ok(());
        }
        let mut connection = self.router.acquire(&address).await?;
        let timeout = Duration::from_millis(timeout_ms.unsigned_abs().into()) + REQUEST_TIMEOUT;
        let (responses, result) = connection.pipeline(versions::PRODUCE, &requests, timeout).await;
        let results: Vec<_> = responses.iter().map(batch_outcomes).collect();
        let mut all_acknowledged = result.is_ok();
        for partition_index in indexes {
            all_acknowledged &= self.record_outcomes(partition_index, &results);
        }
        if result.is_ok() {
            self.router.release(connection);
        }
        if !all_acknowledged {
            self.router.invalidate_leaders();
        }
        result
    }

    fn add_batches(&mut self, partition_index: usize) {
        let Some(target) = self.context.partitions.get(partition_index).cloned() else { return };
        for _ in 0..self.rng.random_range(0..=self.windows[partition_index].free_slots()) {
            let count = self.rng.random_range(1..=3);
            let values = self.next_value[partition_index]..self.next_value[partition_index] + count;
            self.next_value[partition_index] = values.end;
            let records = values.map(|value| {
                let process = self.pool.take();
                let invocation = send_value(&target.key, value);
                self.context.journal.invoke(process, Function::Send, invocation, None);
                PendingRecord { process, value, time_ms: now_ms() }
            });
            let records = records.collect();
            self.windows[partition_index].add(records);
        }
    }

    /// Builds the pipelined requests. Request `n` holds each partition's `n`th pending batch.
    fn requests(
        &self,
        producer: ProducerId,
        indexes: &[usize],
        timeout_ms: i32,
    ) -> Result<Vec<ProduceRequest>, WireError> {
        let longest = indexes
            .iter()
            .map(|partition_index| self.windows[*partition_index].pending().count())
            .max()
            .unwrap_or(0);
        let requests = (0..longest).map(|position| {
            let batches = indexes.iter().filter_map(|partition_index| {
                let target = self.context.partitions.get(*partition_index)?;
                let batch = self.windows[*partition_index].pending().nth(position)?;
                let records = batch.records.iter().map(|record| {
                    self.writer
                        .encode(target.origin(), record.value, Some(record.time_ms), None)
                        .into()
                });
                Some(PartitionBatch {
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

    /// Records the acknowledged batches of a partition. Returns false if any is still pending.
    fn record_outcomes(
        &mut self,
        partition_index: usize,
        results: &[BTreeMap<(&str, i32), BatchOutcome>],
    ) -> bool {
        let Some(target) = self.context.partitions.get(partition_index).cloned() else {
            return true;
        };
        let tp = (target.topic.as_str(), target.partition);
        let outcomes = results.iter().map_while(|response| response.get(&tp).cloned()).collect();
        for (batch, first_offset) in self.windows[partition_index].apply_outcomes(outcomes) {
            for (position, PendingRecord { process, value, .. }) in (0..).zip(batch.records) {
                let offset = first_offset.map(|first| first + position);
                let sent = MicroOp::Sent { key: target.key.clone(), offset, value };
                let process_of = Process::Client(process);
                let value = Value::Ops(vec![sent]);
                let event = Draft::new(process_of, Kind::Ok, Function::Send, value);
                self.context.journal.record(event);
                self.pool.give_back(process);
            }
        }
        self.windows[partition_index].pending().next().is_none()
    }
}

/// Chooses a leader and some of its partitions from `led`, which pairs each partition's index with its
/// leader. A round without new batches takes only partitions with pending ones, because a choice among
/// hundreds would rarely find them.
fn choose_round<'a, R: Clone>(
    led: impl Iterator<Item = (usize, &'a str)>,
    windows: &[SendWindow<R>],
    add_new: bool,
    rng: &mut Stream,
) -> Option<(String, Vec<usize>)> {
    let has_batches = |index: usize| add_new || windows[index].pending().next().is_some();
    let led: Vec<_> = led.filter(|(index, _)| has_batches(*index)).collect();
    let &(_, address) = led.choose(rng)?;
    let mut indexes: Vec<_> = led.iter().filter(|it| it.1 == address).map(|it| it.0).collect();
    indexes.shuffle(rng);
    indexes.truncate(rng.random_range(1..=MAX_PARTITIONS));
    Some((address.to_owned(), indexes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_without_new_batches_finds_the_pending_one_among_many_partitions() {
        let mut windows: Vec<SendWindow<i64>> = (0..500).map(|_| SendWindow::default()).collect();
        let led = || (0..500).map(|index| (index, ["n1", "n2", "n3"][index % 3]));
        let rng = &mut stream(1, "test");
        assert_eq!(choose_round(led(), &windows, false, rng), None);
        assert!(choose_round(led(), &windows, true, rng).is_some());
        windows[16].add(vec![0]);
        assert_eq!(choose_round(led(), &windows, false, rng), Some(("n2".to_owned(), vec![16])));
    }
}
