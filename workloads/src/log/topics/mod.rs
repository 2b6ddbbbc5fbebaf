//! The log workload, which records `extra` events for three single-writer topics:
//!
//! - a ledger, for lookups by offset and timestamp and for `DeleteRecords`
//! - a compacted topic
//! - a topic with short time-based retention

mod final_checks;
mod samples;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use history::internal::record_check::RecordReader;
use history::internal::{ObserverEvent, recreated_topic};
use history::{ExtraRecord, ExtraValue, Key, ReadFrom};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ProduceRequest;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use tokio::time::sleep;
use wire::records::Payload;
use wire::requests::{LATEST, Target};
use wire::{Router, TopicPartition, WireError, check_code, requests, versions};

use crate::context::Context;
use crate::journal::Journal;
use crate::protocol::client::{REQUEST_TIMEOUT, new_router};
use crate::protocol::observe::omitted;
use crate::protocol::produce::{PartitionBatch, batch_outcomes, now_ms, produce};
use crate::protocol::reads::{FetchedPartition, decode_partition, find_partition, listed_offset};
use crate::protocol::window::SendWindow;
use crate::records::codec::{Codec, Origin, Shape};
use crate::records::stamp::Body;
use crate::records::verifier::{RecordVerifier, Source};
use crate::rng::{Stream, stream};
use crate::stop::Stop;

/// The topic for offset and timestamp lookups and `DeleteRecords`.
pub const LEDGER: &str = "highwater-ledger";
pub const LEDGER_PARTITIONS: i32 = 2;
/// The compacted topic. It has one partition.
pub const COMPACTED: &str = "highwater-compacted";

/// The topic with time-based retention. It has one partition.
pub const EXPIRING: &str = "highwater-expiring";
/// The `retention.ms` of [`EXPIRING`].
pub const EXPIRES_AFTER_MS: i64 = 1_000;

/// Returns true if, for this seed, the compacted topic retains tombstones for the whole run.
/// Otherwise they are removed quickly.
pub const fn keeps_deletions(seed: u64) -> bool {
    seed % 4 >= 2
}

/// Returns true if, for this seed, the expiring topic is also compacted. Its records then have
/// unique keys.
pub const fn compacts_expiring(seed: u64) -> bool {
    seed.is_multiple_of(3)
}

/// Number of distinct record keys in the compacted topic.
const KEYS: i64 = 12;
/// Maximum pause between operations.
const MAX_PAUSE_MS: u64 = 60;
/// The `timeout_ms` of Produce and `DeleteRecords` requests.
const TIMEOUT_MS: i32 = 2_000;
/// Maximum backdating of record timestamps, which makes them non-monotonic within a log.
const MAX_AGE_MS: i64 = 500;
const MAX_BYTES: i32 = 64 * 1024;

/// A record that has not been acknowledged yet.
#[derive(Clone, Copy, Debug)]
struct Pending {
    key: Option<i64>,
    /// The value, unless the record is a tombstone.
    sequence: i64,
    is_tombstone: bool,
    time_ms: i64,
}

impl Pending {
    fn payload(&self, codec: Codec, origin: Origin<'_>) -> Payload {
        let body = if self.is_tombstone { Body::Null } else { Body::Padded(0) };
        let shape = Shape { body, key: self.key.map(|key| key.to_string()), headers: 0 };
        // Each partition has one writer, which needs no number.
        codec.encode(origin, 0, self.sequence, Some(self.time_ms), shape).into()
    }
}

/// Returns the origin of a partition's records. Their values, which continue across incarnations,
/// already tell the checkers which one they belong to.
fn origin((topic, partition): &TopicPartition) -> Origin<'_> {
    Origin::any_incarnation(topic, *partition)
}

/// The writer's state for one partition.
#[derive(Debug, Default)]
struct Partition {
    window: SendWindow<Pending>,
    /// Offset after the last acknowledged record.
    end: i64,
    /// Largest acknowledged timestamp.
    newest_ms: i64,
    oldest_ms: Option<i64>,
    /// The broker that acknowledged the last batch, and the highest leader epoch known at that
    /// time.
    acknowledged_by: Option<(String, i32)>,
    /// The last acknowledged batch and its base offset, if the response contained one.
    last_batch: Option<(ProduceRequest, i64)>,
}

/// The client of the log workload.
pub(crate) struct LogTopics {
    journal: Arc<Journal>,
    verifier: Arc<RecordVerifier>,
    /// Incarnation number, for a topic that gets recreated.
    number: Option<u32>,
    router: Router,
    rng: Stream,
    partitions: BTreeMap<TopicPartition, Partition>,
    next_value: i64,
    /// Whether any record may be deleted at any time, including in partitions added later.
    deletion_allowed: bool,
    keeps_deletions: bool,
    compacts_expiring: bool,
}

impl LogTopics {
    /// Creates the client for the ledger, compacted and expiring topics, which must exist.
    pub(crate) fn new(context: &Context, seed: u64) -> Self {
        let ledger = (0..LEDGER_PARTITIONS).map(|partition| (LEDGER.to_owned(), partition));
        let others = [COMPACTED, EXPIRING].map(|topic| (topic.to_owned(), 0));
        let topics = Self::of(context, ledger.chain(others).collect(), seed, "extra topics", 0);
        Self {
            keeps_deletions: keeps_deletions(seed),
            compacts_expiring: compacts_expiring(seed),
            ..topics
        }
    }

    /// Creates the client for incarnation `number` of the recreated topic. Its values start after
    /// `last_value`.
    pub(crate) fn remade(
        context: &Context,
        tps: Vec<TopicPartition>,
        seed: u64,
        number: u32,
        last_value: i64,
    ) -> Self {
        let name = format!("remade topic {number}");
        let topic = Self::of(context, tps, seed, &name, last_value);
        Self { number: Some(number), ..topic }
    }

    fn of(
        context: &Context,
        tps: Vec<TopicPartition>,
        seed: u64,
        name: &str,
        next_value: i64,
    ) -> Self {
        let keys: Vec<Key> = tps.iter().map(|tp| Key::new(&tp.0, tp.1)).collect();
        let rng = stream(seed, &format!("{name}, brokers"));
        Self {
            journal: Arc::clone(&context.journal),
            verifier: Arc::clone(&context.verifier),
            number: None,
            router: new_router(&context.bootstrap, &keys, rng),
            rng: stream(seed, name),
            partitions: tps.into_iter().map(|tp| (tp, Partition::default())).collect(),
            next_value,
            deletion_allowed: false,
            keeps_deletions: false,
            compacts_expiring: false,
        }
    }

    /// The last value that was written.
    pub(crate) const fn last_value(&self) -> i64 {
        self.next_value
    }

    /// Records in the history that any record may be deleted from now on.
    pub(crate) fn allow_deleting_all(&mut self) {
        self.deletion_allowed = true;
        self.partitions.keys().for_each(|tp| self.allow_emptying(tp));
    }

    fn allow_emptying(&self, tp: &TopicPartition) {
        self.allow_deletion_before(tp, i64::MAX);
    }

    /// Records that offsets below `before` may be deleted. Call it before sending the request,
    /// which may take effect without a response.
    fn allow_deletion_before(&self, tp: &TopicPartition, before: i64) {
        let (partition, asked_ns) = (self.history_name(tp).to_string(), self.journal.now_ns());
        self.observe(&ExtraValue::Deleted { partition, asked_ns, before });
    }

    /// Adds a newly created partition to the workload.
    pub(crate) fn grow(&mut self, tp: TopicPartition) {
        if self.deletion_allowed {
            self.allow_emptying(&tp);
        }
        self.partitions.entry(tp).or_default();
        self.router.invalidate_leaders();
    }

    /// A partition's name in the history.
    fn history_name(&self, (topic, partition): &TopicPartition) -> Key {
        match self.number {
            Some(number) => Key::new(&recreated_topic(topic, number), *partition),
            None => Key::new(topic, *partition),
        }
    }

    /// Writes, reads and deletes until `duration` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, duration: Duration, stop: &Stop) {
        let started = Instant::now();
        while started.elapsed() < duration && !stop.is_stopped() {
            self.step().await;
            sleep(Duration::from_millis(self.rng.random_range(1..=MAX_PAUSE_MS))).await;
        }
    }

    /// Writes, reads or deletes once.
    pub(crate) async fn step(&mut self) {
        let tps: Vec<TopicPartition> = self.partitions.keys().cloned().collect();
        let Some(tp) = tps.choose(&mut self.rng) else { return };
        let is_ledger = tp.0 != COMPACTED;
        let result = match self.rng.random_range(0..100) {
            // A newly elected leader is the most likely to have a stale high watermark.
            _ if self.has_new_leader(tp) && self.rng.random_bool(0.8) => self.read_end(tp).await,
            0..=24 if is_ledger => self.read_at_offset(tp, false).await,
            25..=44 if is_ledger => self.read_at_time(tp, false).await,
            45..=49 => self.read_multiple().await,
            50..=57 => self.read_end(tp).await,
            58..=60 if is_ledger && tp.0 != EXPIRING => self.delete(tp).await,
            _ => self.write(tp).await,
        };
        if let Err(error) = result {
            tracing::debug!("log workload: {error}");
        }
    }

    fn observe(&self, value: &ExtraValue) {
        self.journal.observe(ObserverEvent::Extra(value.clone()));
    }

    /// Sends the pending batch, or else a new one.
    async fn write(&mut self, tp: &TopicPartition) -> Result<(), WireError> {
        let producer = self.router.producer_id().await?;
        let is_compacted = tp.0 == COMPACTED;
        // Read the run clock first, so that a stall between the two clock reads can only make
        // `expires_ns` earlier.
        let (asked_ns, now_ms) = (self.journal.now_ns(), now_ms());
        let key = self.history_name(tp).to_string();
        let Some(partition) = self.partitions.get_mut(tp) else { return Ok(()) };
        let resent = partition.window.pending().next().is_some();
        if !resent {
            let records = (0..self.rng.random_range(1..=3)).map(|_| {
                self.next_value += 1;
                let has_own_key = self.compacts_expiring && tp.0 == EXPIRING;
                let deletes = is_compacted && self.rng.random_bool(0.25);
                Pending {
                    key: if is_compacted {
                        Some(self.rng.random_range(0..KEYS))
                    } else {
                        has_own_key.then_some(self.next_value)
                    },
                    sequence: self.next_value,
                    is_tombstone: deletes,
                    time_ms: now_ms - self.rng.random_range(0..=MAX_AGE_MS),
                }
            });
            partition.window.add(records.collect());
        }
        // At most one batch is pending.
        let Some(batch) = partition.window.pending().next() else { return Ok(()) };
        let records =
            batch.records.iter().map(|record| record.payload(self.verifier.codec, origin(tp)));
        let batch = PartitionBatch {
            topic: &tp.0,
            partition: tp.1,
            sequence: batch.sequence,
            records: records.collect(),
        };
        let request = produce(producer, [batch], TIMEOUT_MS)?;
        let timeout = Duration::from_millis(TIMEOUT_MS.unsigned_abs().into()) + REQUEST_TIMEOUT;
        let response = self.router.send_to_leader(tp, versions::PRODUCE, &request, timeout).await?;
        let leader = self.router.known_leader(tp);
        let result = batch_outcomes(&response).remove(&(tp.0.as_str(), tp.1));
        let acknowledged = partition.window.apply_outcomes(result.into_iter().collect());
        if acknowledged.is_empty() {
            self.router.invalidate_leaders();
        } else {
            partition.acknowledged_by = leader;
        }
        for (batch, first_offset) in acknowledged {
            partition.last_batch = first_offset.map(|first| (request.clone(), first));
            // Skip a batch that was acknowledged as a duplicate without an offset.
            let Some(first) = first_offset else { continue };
            let records = (first..).zip(batch.records).map(|(offset, entry)| ExtraRecord {
                offset,
                key: entry.key,
                value: (!entry.is_tombstone).then_some(entry.sequence),
                time_ms: entry.time_ms,
            });
            let records: Vec<ExtraRecord> = records.collect();
            for record in &records {
                partition.end = partition.end.max(record.offset + 1);
                partition.newest_ms = partition.newest_ms.max(record.time_ms);
                partition.oldest_ms.get_or_insert(record.time_ms);
            }
            let oldest_ms = records.iter().map(|record| record.time_ms).min();
            let expires_ns = oldest_ms.filter(|_| tp.0 == EXPIRING).map(|oldest_ms| {
                let left_ms = oldest_ms + EXPIRES_AFTER_MS - now_ms;
                // `left_ms` is negative if the records had already expired when they were sent.
                asked_ns.saturating_add_signed(left_ms * 1_000_000)
            });
            let wrote = ExtraValue::Wrote { partition: key.clone(), records, resent, expires_ns };
            self.journal.observe(ObserverEvent::Extra(wrote));
        }
        Ok(())
    }

    /// Returns true if the leader epoch has increased since the last acknowledged batch.
    fn has_new_leader(&self, tp: &TopicPartition) -> bool {
        let last = self.partitions[tp].acknowledged_by.as_ref();
        let known = self.router.known_leader(tp);
        known.zip(last).is_some_and(|((_, epoch), (_, then))| epoch > *then)
    }

    /// Records the latest offset that `ListOffsets` returns to a consumer.
    async fn read_end(&mut self, tp: &TopicPartition) -> Result<(), WireError> {
        self.router.leaders().await?;
        let Some((leader, epoch)) = self.router.known_leader(tp) else { return Ok(()) };
        let asked_ns = self.journal.now_ns();
        let request = requests::list_offsets(&[Target::fenced(tp, epoch)], LATEST);
        let response = self
            .router
            .send_to_leader(tp, versions::LIST_OFFSETS, &request, REQUEST_TIMEOUT)
            .await?;
        // A deposed leader that has not learned of the election may return a stale offset.
        let is_current = match &self.partitions[tp].acknowledged_by {
            Some((last, then)) => *last == leader || epoch > *then,
            None => true,
        };
        if let Some(end) = listed_offset(&response).filter(|_| is_current) {
            let partition = self.history_name(tp).to_string();
            self.observe(&ExtraValue::End { partition, asked_ns, end });
        }
        if is_current && tp.0 != EXPIRING && !self.deletion_allowed {
            self.fetch_after_last_ack(tp, epoch).await?;
        }
        Ok(())
    }

    /// Fetches at the offset after the last acknowledged record. The leader's high watermark may
    /// still be lower, but it must not return `OFFSET_OUT_OF_RANGE` (KIP-207).
    async fn fetch_after_last_ack(
        &mut self,
        tp: &TopicPartition,
        epoch: i32,
    ) -> Result<(), WireError> {
        let (end, asked_ns) = (self.partitions[tp].end, self.journal.now_ns());
        let request = requests::fetch(&[Target::fenced(tp, epoch).at(end)], MAX_BYTES);
        let response =
            self.router.send_to_leader(tp, versions::FETCH, &request, REQUEST_TIMEOUT).await?;
        let mut results = response.responses.iter().flat_map(|topic| &topic.partitions);
        let is_out_of_range = results.any(|data| {
            ResponseError::try_from_code(data.error_code) == Some(ResponseError::OffsetOutOfRange)
        });
        if is_out_of_range {
            let partition = self.history_name(tp).to_string();
            self.observe(&ExtraValue::OutOfRange { partition, asked_ns, offset: end });
        }
        Ok(())
    }

    /// Records the first record at or after a random offset. If `settled` (after recovery), an
    /// empty result is recorded too.
    async fn read_at_offset(
        &mut self,
        tp: &TopicPartition,
        settled: bool,
    ) -> Result<(), WireError> {
        let end = self.partitions[tp].end;
        if end == 0 {
            return Ok(());
        }
        let from = self.rng.random_range(0..end);
        let asked_ns = self.journal.now_ns();
        let mut position = from;
        let mut served = self.fetch(tp, position).await?;
        while served.is_compacted_gap(position) {
            position = served.next;
            served = self.fetch(tp, position).await?;
        }
        self.record_first(tp, asked_ns, ReadFrom::Offset(from), served, settled);
        Ok(())
    }

    /// Like `read_at_offset`, for a random timestamp.
    async fn read_at_time(&mut self, tp: &TopicPartition, settled: bool) -> Result<(), WireError> {
        let Partition { end, oldest_ms, newest_ms, .. } = self.partitions[tp];
        let Some(oldest_ms) = oldest_ms else { return Ok(()) };
        let time_ms = self.rng.random_range(oldest_ms..=newest_ms.max(oldest_ms));
        let asked_ns = self.journal.now_ns();
        let offset = Some(self.list_offset(tp, time_ms).await?).filter(|offset| *offset >= 0);
        let is_none = offset.is_none() && settled;
        if offset.is_none() && !is_none {
            return Ok(());
        }
        let mut served = self.fetch(tp, offset.unwrap_or(end - 1)).await?;
        // If the record was deleted or compacted after ListOffsets, the next one is not the result
        // of the lookup.
        served.records.retain(|record| Some(record.offset) == offset);
        self.record_first(tp, asked_ns, ReadFrom::Time(time_ms), served, is_none);
        Ok(())
    }

    /// Records the first fetched record. An empty result is recorded only if `record_empty` is set.
    fn record_first(
        &self,
        tp: &TopicPartition,
        asked_ns: u64,
        from: ReadFrom,
        mut served: FetchedPartition,
        record_empty: bool,
    ) {
        served.records.truncate(1);
        if served.error == 0 && (record_empty || !served.records.is_empty()) {
            self.record_read(tp, asked_ns, from, served);
        }
    }

    fn record_read(
        &self,
        tp: &TopicPartition,
        asked_ns: u64,
        from: ReadFrom,
        served: FetchedPartition,
    ) {
        let FetchedPartition { log_start, high_watermark, records, .. } = served;
        let partition = self.history_name(tp).to_string();
        self.observe(&ExtraValue::Read {
            partition,
            asked_ns,
            from,
            log_start,
            high_watermark,
            records,
            keeps_deletions: self.keeps_deletions && tp.0 == COMPACTED,
        });
    }

    /// Fetches one partition. `OFFSET_OUT_OF_RANGE` is returned in the result, because lookups
    /// also sample deleted offsets.
    async fn fetch(
        &mut self,
        tp: &TopicPartition,
        from: i64,
    ) -> Result<FetchedPartition, WireError> {
        let served = self.fetch_once(tp, from).await?;
        if served.error != 0 || from < served.next || served.high_watermark <= from {
            return Ok(served);
        }
        // One empty response below the high watermark does not show that records are missing. It
        // may be throttled, or come from a former leader that is truncating. Only the leader
        // responds to ListOffsets.
        self.list_offset(tp, LATEST).await?;
        self.fetch_once(tp, from).await
    }

    async fn fetch_once(
        &mut self,
        tp: &TopicPartition,
        from: i64,
    ) -> Result<FetchedPartition, WireError> {
        let mut results = self.fetch_all(&[(tp.clone(), from)], MAX_BYTES).await?;
        let (_, served) = results.pop().ok_or_else(|| omitted(&tp.0))?;
        if served.error != ResponseError::OffsetOutOfRange.code() {
            check_code(&tp.0, served.error).inspect_err(|_| self.router.invalidate_leaders())?;
        }
        Ok(served)
    }

    /// Fetches partitions that share a leader in one request, each from its given offset.
    async fn fetch_all(
        &mut self,
        positions: &[(TopicPartition, i64)],
        max_bytes: i32,
    ) -> Result<Vec<((TopicPartition, i64), FetchedPartition)>, WireError> {
        let Some((first, _)) = positions.first() else { return Ok(Vec::new()) };
        let (min_bytes, max_wait_ms) =
            *[(0, 0), (1, 100), (20_000, 50)].choose(&mut self.rng).unwrap_or(&(0, 0));
        let request = requests::fetch_from(positions, MAX_BYTES)
            .with_max_bytes(max_bytes)
            .with_min_bytes(min_bytes)
            .with_max_wait_ms(max_wait_ms);
        let response =
            self.router.send_to_leader(first, versions::FETCH, &request, REQUEST_TIMEOUT).await?;
        let mut all = Vec::new();
        for entry in positions {
            let (tp, from) = entry;
            let Some(data) = find_partition(&response, tp) else { continue };
            let (key, reader) = (&self.history_name(tp), RecordReader::LogWorkload);
            let source = Source { reader, node: None, key, origin: origin(tp) };
            self.verifier.verify_batches_of(
                source,
                *from,
                data.records.as_deref().unwrap_or_default(),
            );
            let served = decode_partition(&response, tp, *from)
                .map_err(|reason| WireError::malformed(key.as_str(), &reason))?;
            all.extend(served.map(|served| (entry.clone(), served)));
        }
        Ok(all)
    }

    /// Fetches the partitions of one leader in one request from random offsets, sometimes with a
    /// `max_bytes` that allows only one batch.
    async fn read_multiple(&mut self) -> Result<(), WireError> {
        let leaders = self.router.leaders().await?;
        let of_ledgers = |tp: &&TopicPartition| tp.0 != COMPACTED;
        let known: Vec<(TopicPartition, String)> = self
            .partitions
            .keys()
            .filter(of_ledgers)
            .filter_map(|tp| Some((tp.clone(), leaders.get(tp)?.clone())))
            .collect();
        let Some((_, address)) = known.choose(&mut self.rng) else { return Ok(()) };
        let mut positions = Vec::new();
        for (tp, _) in known.iter().filter(|(_, leader)| leader == address) {
            let end = self.partitions[tp].end;
            if end > 0 {
                positions.push((tp.clone(), self.rng.random_range(0..end)));
            }
        }
        let max_bytes = *[1, 1_000, MAX_BYTES].choose(&mut self.rng).unwrap_or(&MAX_BYTES);
        let asked_ns = self.journal.now_ns();
        for ((tp, from), served) in self.fetch_all(&positions, max_bytes).await? {
            self.record_first(&tp, asked_ns, ReadFrom::Offset(from), served, false);
        }
        Ok(())
    }

    async fn delete(&mut self, tp: &TopicPartition) -> Result<(), WireError> {
        // Keep at least two thirds of the offsets.
        let before = self.rng.random_range(0..=self.partitions[tp].end / 3);
        self.allow_deletion_before(tp, before);
        self.delete_before(tp, before).await
    }

    async fn delete_before(&mut self, tp: &TopicPartition, before: i64) -> Result<(), WireError> {
        let request = requests::delete_records(&tp.0, tp.1, before, TIMEOUT_MS);
        let timeout = 2 * REQUEST_TIMEOUT;
        let response =
            self.router.send_to_leader(tp, versions::DELETE_RECORDS, &request, timeout).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|entry| check_code(&tp.0, entry.error_code))
    }
}
