//! The log workload, which records `extra` events for three single-writer topics:
//!
//! - a ledger, for lookups by offset and timestamp and for `DeleteRecords`
//! - a compacted topic
//! - a topic with short time-based retention

mod final_checks;
mod samples;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::probe::ProbeError;
use cluster::probe::fetches::{self, Asked, NO_EPOCH};
use cluster::{DELETE_RECORDS_VERSIONS, delete_records};
use history::{EXTRA, ExtraRecord, ExtraValue, Key, ReadFrom};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ProduceRequest;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use serde_json::json;
use tokio::time::sleep;

use crate::context::Context;
use crate::journal::Journal;
use crate::protocol::brokers::{Brokers, REQUEST_TIMEOUT, TopicPartition, refused};
use crate::protocol::lane::Lane;
use crate::protocol::messages::{PRODUCE, Payload, ToWrite, answers, now_ms, produce};
use crate::protocol::observe::omitted;
use crate::protocol::reads::{LATEST, LIST_OFFSETS, Served, by_time_in, fetch, found, served};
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
const MOST_PAUSE_MS: u64 = 60;
/// The `timeout_ms` of Produce and `DeleteRecords` requests.
const TIMEOUT_MS: i32 = 2_000;
/// Maximum backdating of record timestamps, which makes them non-monotonic within a log.
const MOST_AGE_MS: i64 = 500;
const MOST_BYTES: i32 = 64 * 1024;

/// A record that has not been acknowledged yet.
#[derive(Clone, Copy, Debug)]
struct Pending {
    key: Option<i64>,
    value: Option<i64>,
    time_ms: i64,
}

impl Pending {
    fn payload(&self) -> Payload {
        let text = |number: i64| number.to_string().into();
        Payload {
            key: self.key.map(text),
            value: self.value.map(text),
            time_ms: self.time_ms,
            ..Payload::default()
        }
    }
}

/// The writer's state for one partition.
#[derive(Debug, Default)]
struct Partition {
    lane: Lane<Pending>,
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
    /// Incarnation number, for a topic that gets recreated.
    number: Option<u32>,
    brokers: Brokers,
    rng: Stream,
    partitions: BTreeMap<TopicPartition, Partition>,
    next_value: i64,
    /// Whether any record may be deleted at any time, including in partitions added later.
    may_go: bool,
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
        places: Vec<TopicPartition>,
        seed: u64,
        number: u32,
        last_value: i64,
    ) -> Self {
        let name = format!("remade topic {number}");
        let topic = Self::of(context, places, seed, &name, last_value);
        Self { number: Some(number), ..topic }
    }

    fn of(
        context: &Context,
        places: Vec<TopicPartition>,
        seed: u64,
        name: &str,
        next_value: i64,
    ) -> Self {
        let keys: Vec<Key> = places.iter().map(|place| Key::new(&place.0, place.1)).collect();
        let rng = stream(seed, &format!("{name}, brokers"));
        Self {
            journal: Arc::clone(&context.journal),
            number: None,
            brokers: Brokers::new(Arc::clone(&context.bootstrap), &keys, rng),
            rng: stream(seed, name),
            partitions: places.into_iter().map(|place| (place, Partition::default())).collect(),
            next_value,
            may_go: false,
            keeps_deletions: false,
            compacts_expiring: false,
        }
    }

    /// The last value that was written.
    pub(crate) const fn last_value(&self) -> i64 {
        self.next_value
    }

    /// Records in the history that any record may be deleted from now on.
    pub(crate) fn all_may_go(&mut self) {
        self.may_go = true;
        self.partitions.keys().for_each(|place| self.may_be_emptied(place));
    }

    fn may_be_emptied(&self, place: &TopicPartition) {
        self.may_be_deleted(place, i64::MAX);
    }

    /// Records that offsets below `before` may be deleted. Call it before sending the request,
    /// which may take effect without a response.
    fn may_be_deleted(&self, place: &TopicPartition, before: i64) {
        let (partition, asked_ns) = (self.key(place).to_string(), self.journal.now_ns());
        self.observe(&ExtraValue::Deleted { partition, asked_ns, before });
    }

    /// Adds a newly created partition to the workload.
    pub(crate) fn grow(&mut self, place: TopicPartition) {
        if self.may_go {
            self.may_be_emptied(&place);
        }
        self.partitions.entry(place).or_default();
        self.brokers.forget_leaders();
    }

    /// A partition's name in the history.
    fn key(&self, (topic, partition): &TopicPartition) -> Key {
        match self.number {
            Some(number) => Key::new(&format!("{topic}.{number}"), *partition),
            None => Key::new(topic, *partition),
        }
    }

    /// Writes, reads and deletes until `limit` has elapsed or `stop` is requested.
    pub(crate) async fn run(&mut self, limit: Duration, stop: &Stop) {
        let begun = Instant::now();
        while begun.elapsed() < limit && !stop.is_stopped() {
            self.step().await;
            sleep(Duration::from_millis(self.rng.random_range(1..=MOST_PAUSE_MS))).await;
        }
    }

    /// Writes, reads or deletes once.
    pub(crate) async fn step(&mut self) {
        let places: Vec<TopicPartition> = self.partitions.keys().cloned().collect();
        let Some(place) = places.choose(&mut self.rng) else { return };
        let is_ledger = place.0 != COMPACTED;
        let done = match self.rng.random_range(0..100) {
            // A newly elected leader is the most likely to have a stale high watermark.
            _ if self.has_new_leader(place) && self.rng.random_bool(0.8) => {
                self.read_end(place).await
            }
            0..=24 if is_ledger => self.read_at_offset(place, false).await,
            25..=44 if is_ledger => self.read_at_time(place, false).await,
            45..=49 => self.read_together().await,
            50..=57 => self.read_end(place).await,
            58..=60 if is_ledger && place.0 != EXPIRING => self.delete(place).await,
            _ => self.write(place).await,
        };
        if let Err(error) = done {
            tracing::debug!("extra topics: {error}");
        }
    }

    fn observe(&self, value: &ExtraValue) {
        self.journal.observe(EXTRA, json!(value));
    }

    /// Sends the pending batch, or else a new one.
    async fn write(&mut self, place: &TopicPartition) -> Result<(), ProbeError> {
        let producer = self.brokers.producer_id().await?;
        let is_compacted = place.0 == COMPACTED;
        // In this order, a stall between the two clock reads can only make `expires_ns` earlier.
        let (asked_ns, now_ms) = (self.journal.now_ns(), now_ms());
        let key = self.key(place).to_string();
        let Some(partition) = self.partitions.get_mut(place) else { return Ok(()) };
        let resent = partition.lane.open().next().is_some();
        if !resent {
            let records = (0..self.rng.random_range(1..=3)).map(|_| {
                self.next_value += 1;
                let has_own_key = self.compacts_expiring && place.0 == EXPIRING;
                let deletes = is_compacted && self.rng.random_bool(0.25);
                Pending {
                    key: if is_compacted {
                        Some(self.rng.random_range(0..KEYS))
                    } else {
                        has_own_key.then_some(self.next_value)
                    },
                    value: (!deletes).then_some(self.next_value),
                    time_ms: now_ms - self.rng.random_range(0..=MOST_AGE_MS),
                }
            });
            partition.lane.add(records.collect());
        }
        // At most one batch is pending.
        let Some(batch) = partition.lane.open().next() else { return Ok(()) };
        let records = batch.records.iter().map(Pending::payload);
        let batch = ToWrite {
            topic: &place.0,
            partition: place.1,
            sequence: batch.sequence,
            records: records.collect(),
        };
        let request = produce(producer, [batch], TIMEOUT_MS)?;
        let limit = Duration::from_millis(TIMEOUT_MS.unsigned_abs().into()) + REQUEST_TIMEOUT;
        let answer = self.brokers.ask_leader(place, PRODUCE, &request, limit).await?;
        let leader = self.brokers.known_leader(place);
        let said = answers(&answer).remove(&(place.0.as_str(), place.1));
        let acknowledged = partition.lane.answered(said.into_iter().collect());
        if acknowledged.is_empty() {
            self.brokers.forget_leaders();
        } else {
            partition.acknowledged_by = leader;
        }
        for (batch, first_offset) in acknowledged {
            partition.last_batch = first_offset.map(|first| (request.clone(), first));
            // Skip a batch that was acknowledged as a duplicate without an offset.
            let Some(first) = first_offset else { continue };
            let records = (first..).zip(batch.records).map(|(offset, one)| ExtraRecord {
                offset,
                key: one.key,
                value: one.value,
                time_ms: one.time_ms,
            });
            let records: Vec<ExtraRecord> = records.collect();
            for record in &records {
                partition.end = partition.end.max(record.offset + 1);
                partition.newest_ms = partition.newest_ms.max(record.time_ms);
                partition.oldest_ms.get_or_insert(record.time_ms);
            }
            let oldest_ms = records.iter().map(|record| record.time_ms).min();
            let expires_ns = oldest_ms.filter(|_| place.0 == EXPIRING).map(|oldest_ms| {
                let left_ms = oldest_ms + EXPIRES_AFTER_MS - now_ms;
                // `left_ms` is negative if the records had already expired when they were sent.
                asked_ns.saturating_add_signed(left_ms * 1_000_000)
            });
            let wrote = ExtraValue::Wrote { partition: key.clone(), records, resent, expires_ns };
            self.journal.observe(EXTRA, json!(wrote));
        }
        Ok(())
    }

    /// Returns true if the leader epoch has increased since the last acknowledged batch.
    fn has_new_leader(&self, place: &TopicPartition) -> bool {
        let last = self.partitions[place].acknowledged_by.as_ref();
        let known = self.brokers.known_leader(place);
        known.zip(last).is_some_and(|((_, epoch), (_, then))| epoch > *then)
    }

    /// Records the latest offset that `ListOffsets` returns to a consumer.
    async fn read_end(&mut self, place: &TopicPartition) -> Result<(), ProbeError> {
        self.brokers.leaders().await?;
        let Some((leader, epoch)) = self.brokers.known_leader(place) else { return Ok(()) };
        let asked_ns = self.journal.now_ns();
        let request = by_time_in(epoch, place, LATEST);
        let answer =
            self.brokers.ask_leader(place, LIST_OFFSETS, &request, REQUEST_TIMEOUT).await?;
        // A deposed leader that has not learned of the election may return a stale offset.
        let is_current = match &self.partitions[place].acknowledged_by {
            Some((last, then)) => *last == leader || epoch > *then,
            None => true,
        };
        if let Some(end) = found(&answer).filter(|_| is_current) {
            let partition = self.key(place).to_string();
            self.observe(&ExtraValue::End { partition, asked_ns, end });
        }
        if is_current && place.0 != EXPIRING && !self.may_go {
            self.read_behind_last(place, epoch).await?;
        }
        Ok(())
    }

    /// Fetches at the offset after the last acknowledged record. The leader's high watermark may
    /// still be lower, but it must not return `OFFSET_OUT_OF_RANGE` (KIP-207).
    async fn read_behind_last(
        &mut self,
        place: &TopicPartition,
        epoch: i32,
    ) -> Result<(), ProbeError> {
        let (end, asked_ns) = (self.partitions[place].end, self.journal.now_ns());
        let key = Key::new(&place.0, place.1);
        let asked = Asked { key: &key, leader_epoch: epoch, from: end, last_epoch: NO_EPOCH };
        let request = fetches::request([asked], MOST_BYTES, MOST_BYTES);
        let answer =
            self.brokers.ask_leader(place, fetches::VERSIONS, &request, REQUEST_TIMEOUT).await?;
        let mut said = answer.responses.iter().flat_map(|topic| &topic.partitions);
        let is_refused = said.any(|data| {
            ResponseError::try_from_code(data.error_code) == Some(ResponseError::OffsetOutOfRange)
        });
        if is_refused {
            let partition = self.key(place).to_string();
            self.observe(&ExtraValue::OutOfRange { partition, asked_ns, offset: end });
        }
        Ok(())
    }

    /// Records the first record at or after a random offset. If `settled` (after recovery), an
    /// empty result is recorded too.
    async fn read_at_offset(
        &mut self,
        place: &TopicPartition,
        settled: bool,
    ) -> Result<(), ProbeError> {
        let end = self.partitions[place].end;
        if end == 0 {
            return Ok(());
        }
        let from = self.rng.random_range(0..end);
        let asked_ns = self.journal.now_ns();
        let mut position = from;
        let mut served = self.fetch(place, position).await?;
        while served.is_compacted_gap(position) {
            position = served.next;
            served = self.fetch(place, position).await?;
        }
        self.tell_first(place, asked_ns, ReadFrom::Offset(from), served, settled);
        Ok(())
    }

    /// Like `read_at_offset`, for a random timestamp.
    async fn read_at_time(
        &mut self,
        place: &TopicPartition,
        settled: bool,
    ) -> Result<(), ProbeError> {
        let Partition { end, oldest_ms, newest_ms, .. } = self.partitions[place];
        let Some(oldest_ms) = oldest_ms else { return Ok(()) };
        let time_ms = self.rng.random_range(oldest_ms..=newest_ms.max(oldest_ms));
        let asked_ns = self.journal.now_ns();
        let offset = Some(self.list_offset(place, time_ms).await?).filter(|offset| *offset >= 0);
        let is_none = offset.is_none() && settled;
        if offset.is_none() && !is_none {
            return Ok(());
        }
        let mut served = self.fetch(place, offset.unwrap_or(end - 1)).await?;
        // If the record was deleted or compacted after ListOffsets, the next one is not the result
        // of the lookup.
        served.records.retain(|record| Some(record.offset) == offset);
        self.tell_first(place, asked_ns, ReadFrom::Time(time_ms), served, is_none);
        Ok(())
    }

    /// Records the first fetched record. An empty result is recorded only if `none_counts` is set.
    fn tell_first(
        &self,
        place: &TopicPartition,
        asked_ns: u64,
        from: ReadFrom,
        mut served: Served,
        none_counts: bool,
    ) {
        served.records.truncate(1);
        if served.error == 0 && (none_counts || !served.records.is_empty()) {
            self.tell(place, asked_ns, from, served);
        }
    }

    fn tell(&self, place: &TopicPartition, asked_ns: u64, from: ReadFrom, served: Served) {
        let Served { log_start, high_watermark, records, .. } = served;
        let partition = self.key(place).to_string();
        self.observe(&ExtraValue::Read {
            partition,
            asked_ns,
            from,
            log_start,
            high_watermark,
            records,
            keeps_deletions: self.keeps_deletions && place.0 == COMPACTED,
        });
    }

    /// Fetches one partition. `OFFSET_OUT_OF_RANGE` is returned in the result, because lookups
    /// also sample deleted offsets.
    async fn fetch(&mut self, place: &TopicPartition, from: i64) -> Result<Served, ProbeError> {
        let mut results = self.fetch_all(&[(place.clone(), from)], MOST_BYTES).await?;
        let (_, served) = results.pop().ok_or_else(|| omitted(&place.0))?;
        if served.error != ResponseError::OffsetOutOfRange.code() {
            refused(&place.0, served.error).inspect_err(|_| self.brokers.forget_leaders())?;
        }
        Ok(served)
    }

    /// Fetches partitions that share a leader in one request, each from its given offset.
    async fn fetch_all(
        &mut self,
        asked: &[(TopicPartition, i64)],
        most_bytes: i32,
    ) -> Result<Vec<((TopicPartition, i64), Served)>, ProbeError> {
        let Some((first, _)) = asked.first() else { return Ok(Vec::new()) };
        let patience = *[(0, 0), (1, 100), (20_000, 50)].choose(&mut self.rng).unwrap_or(&(0, 0));
        let request = fetch(asked, patience, (MOST_BYTES, most_bytes));
        let answer =
            self.brokers.ask_leader(first, fetches::VERSIONS, &request, REQUEST_TIMEOUT).await?;
        let mut all = Vec::new();
        for one in asked {
            let (place, from) = one;
            let served = served(&answer, place, *from).map_err(|reason| ProbeError::Garbled {
                address: self.key(place).to_string(),
                reason,
            })?;
            all.extend(served.map(|served| (one.clone(), served)));
        }
        Ok(all)
    }

    /// Fetches the partitions of one leader in one request from random offsets, sometimes with a
    /// `max_bytes` that allows only one batch.
    async fn read_together(&mut self) -> Result<(), ProbeError> {
        let leaders = self.brokers.leaders().await?;
        let of_ledgers = |place: &&TopicPartition| place.0 != COMPACTED;
        let known: Vec<(TopicPartition, String)> = self
            .partitions
            .keys()
            .filter(of_ledgers)
            .filter_map(|place| Some((place.clone(), leaders.get(place)?.clone())))
            .collect();
        let Some((_, address)) = known.choose(&mut self.rng) else { return Ok(()) };
        let mut asked = Vec::new();
        for (place, _) in known.iter().filter(|(_, leader)| leader == address) {
            let end = self.partitions[place].end;
            if end > 0 {
                asked.push((place.clone(), self.rng.random_range(0..end)));
            }
        }
        let most_bytes = *[1, 1_000, MOST_BYTES].choose(&mut self.rng).unwrap_or(&MOST_BYTES);
        let asked_ns = self.journal.now_ns();
        for ((place, from), served) in self.fetch_all(&asked, most_bytes).await? {
            self.tell_first(&place, asked_ns, ReadFrom::Offset(from), served, false);
        }
        Ok(())
    }

    async fn delete(&mut self, place: &TopicPartition) -> Result<(), ProbeError> {
        // Keep at least two thirds of the offsets.
        let before = self.rng.random_range(0..=self.partitions[place].end / 3);
        self.may_be_deleted(place, before);
        self.delete_before(place, before).await
    }

    async fn delete_before(
        &mut self,
        place: &TopicPartition,
        before: i64,
    ) -> Result<(), ProbeError> {
        let request = delete_records(&place.0, place.1, before, TIMEOUT_MS);
        let limit = 2 * REQUEST_TIMEOUT;
        let answer =
            self.brokers.ask_leader(place, DELETE_RECORDS_VERSIONS, &request, limit).await?;
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.try_for_each(|one| refused(&place.0, one.error_code))
    }
}
