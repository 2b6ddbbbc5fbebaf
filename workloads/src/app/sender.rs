//! Sends the inputs at a fixed rate, with one request in flight per partition.
//!
//! A record is never resent, so it is in its partition at most once, and a repeated output is the
//! application's doing. While a partition has no reachable leader, its records wait.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use history::Key;
use history::application::{ApplicationValue, SendResult};
use kafka_protocol::records::Compression;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::time::{Instant, sleep};
use wire::records::{NO_SEQUENCE, Payload, ProducerId, encode_batch};
use wire::{Router, TopicPartition, WireError, check_code, requests, versions};

use super::Application;
use super::inputs::{Content, Destination, InputRecord};
use crate::clients::protocol::observe::omitted;
use crate::shared::clock::now_ms;

const TICK: Duration = Duration::from_millis(20);
const BACKOFF: Duration = Duration::from_millis(200);
/// Time for which a leader waits for its followers. The response may take a second longer.
const ACK_TIMEOUT_MS: i32 = 4_000;
const PRODUCE_TIMEOUT: Duration = Duration::from_secs(5);
/// A batch takes no more records once it has this size.
pub(super) const MAX_BATCH_BYTES: usize = 100_000;
/// Approximate size of a record without its key, value and header values.
pub(super) const RECORD_OVERHEAD_BYTES: usize = 50;
const PROBES_PER_PARTITION_AND_S: u32 = 2;

/// What to do with the inputs that are due.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    Send,
    /// Send them as probes, at a low rate.
    Probe,
    Skip,
    Stop,
}

type Pacing<'a> = &'a (dyn Fn() -> Pace + Sync);

impl Application {
    /// Sends inputs until `pace` returns [`Pace::Stop`], and waits for the responses.
    pub(crate) async fn send_inputs(&self, pace: Pacing<'_>) {
        let mut senders = Vec::new();
        for position in 0..self.spec.inputs.len() {
            senders.push(self.send_input(position, pace));
        }
        join_all(senders).await;
    }

    /// Generates and encodes the next record of the input at `position`.
    pub(super) fn next_input(&self, position: usize) -> Option<InputRecord> {
        let next = |counter: &AtomicU64| counter.fetch_add(1, Ordering::Relaxed) + 1;
        let (input, index) = self.spec.inputs.get(position).zip(self.indexes.get(position))?;
        let mut record = input.record(self.seed, (next(&self.generated), next(index)), now_ms());
        if let Err(error) = self.encodings.encode(position, &mut record.payload) {
            tracing::warn!("input {} does not match its schema: {error:#}", record.id);
            return None;
        }
        Some(record)
    }

    async fn send_input(&self, position: usize, pace: Pacing<'_>) {
        let input = &self.spec.inputs[position];
        let (mut queues, mut writers) = (Vec::new(), Vec::new());
        for partition in 0..input.partitions {
            let (queue, pending) = mpsc::unbounded_channel();
            queues.push(queue);
            writers.push(async move {
                match &input.destination {
                    Destination::Topic(topic) => {
                        self.write((topic.clone(), partition), pending, pace).await;
                    }
                    Destination::Url(url) => {
                        self.post(url, pending, &|| pace() == Pace::Stop).await;
                    }
                }
            });
        }
        let generate = async move {
            let (started, mut elapsed) = (Instant::now(), 0);
            let is_probing = pace() == Pace::Probe;
            let probe_rate = input.used_partitions() * PROBES_PER_PARTITION_AND_S;
            let rate = if is_probing { probe_rate.min(input.rate_per_s) } else { input.rate_per_s };
            while pace() != Pace::Stop {
                let due = started.elapsed().as_millis() * u128::from(rate) / 1_000;
                for _ in (elapsed..due).filter(|_| pace() != Pace::Skip) {
                    let Some(record) = self.next_input(position) else { continue };
                    if is_probing {
                        let name =
                            input.topic().map_or_else(|| position.to_string(), str::to_owned);
                        self.tally().add_probe(record.id.clone(), (name, record.partition));
                    }
                    // A writer ends only after the stop, when its records are no longer needed.
                    let _ = queues[record.partition.unsigned_abs() as usize].send(record);
                }
                elapsed = due;
                sleep(TICK).await;
            }
        };
        tokio::join!(generate, join_all(writers));
    }

    async fn write(
        &self,
        tp: TopicPartition,
        mut pending: UnboundedReceiver<InputRecord>,
        pace: Pacing<'_>,
    ) {
        let mut router = self.router(&self.bootstrap, &tp.0);
        while let Some(first) = pending.recv().await {
            while pace() != Pace::Stop && connect(&mut router, &tp).await.is_err() {
                sleep(BACKOFF).await;
            }
            if pace() == Pace::Stop {
                return;
            }
            let (mut batch, mut bytes, mut next) = (Vec::new(), 0, Some(first));
            while let Some(record) = next {
                bytes += Content::of_payload(&record.payload).bytes() + RECORD_OVERHEAD_BYTES;
                batch.push(record);
                next = if bytes < MAX_BATCH_BYTES { pending.try_recv().ok() } else { None };
            }
            if let Err(error) = self.send_batch(&mut router, &tp, &batch).await {
                tracing::debug!("cannot send an input: {error}");
                router.invalidate_leaders();
                sleep(BACKOFF).await;
            }
        }
    }

    async fn send_batch(
        &self,
        router: &mut Router,
        tp: &TopicPartition,
        batch: &[InputRecord],
    ) -> Result<(), WireError> {
        let partition = Key::new(&tp.0, tp.1).to_string();
        for InputRecord { id, key, payload, .. } in batch {
            self.tally().add_input(Content::of_payload(payload), id.clone());
            if !self.tally().is_probe(id) {
                let (id, key, partition) = (id.clone(), key.clone(), partition.clone());
                self.record(ApplicationValue::Sending { id, key, partition });
            }
        }
        let payloads = batch.iter().map(|record| record.payload.clone()).collect();
        let base_offset = produce(router, tp, payloads).await;
        for (delta, InputRecord { id, .. }) in (0..).zip(batch) {
            if self.tally().is_probe(id) {
                continue;
            }
            // A leader can append a batch and still return an error, so every error is indeterminate.
            let result =
                base_offset.as_ref().map_or(SendResult::Info, |it| SendResult::Ok(it + delta));
            self.record(ApplicationValue::Sent { id: id.clone(), result });
            if let SendResult::Ok(offset) = result {
                self.tally().acknowledge(id, tp.clone(), offset);
            }
        }
        base_offset.map(drop)
    }
}

/// Ensures that `router` has a connection to the partition's leader.
async fn connect(router: &mut Router, tp: &TopicPartition) -> Result<(), WireError> {
    let (address, _) = router.leader(tp).await?;
    let connection = router.acquire(&address).await?;
    router.release(connection);
    Ok(())
}

/// Sends one batch with acks=all, and returns its base offset.
pub(super) async fn produce(
    router: &mut Router,
    tp: &TopicPartition,
    payloads: Vec<Payload>,
) -> Result<i64, WireError> {
    let bytes = encode_batch(ProducerId::NONE, NO_SEQUENCE, payloads, Compression::None)?;
    let request = requests::produce([(tp.0.as_str(), vec![(tp.1, bytes)])], ACK_TIMEOUT_MS);
    let response = router.send_to_leader(tp, versions::PRODUCE, &request, PRODUCE_TIMEOUT).await?;
    let result = response.responses.first().and_then(|topic| topic.partition_responses.first());
    let result = result.ok_or_else(|| omitted(&tp.0))?;
    check_code(&tp.0, result.error_code).map(|()| result.base_offset)
}
