//! A log and its producer state, appended to and truncated together.

use std::borrow::Cow;
use std::path::PathBuf;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use replication::leader_epoch_cache::LeaderEpochCache;
use replication::types::{LeaderEpoch, Millis, Offset, PartitionId};
use thiserror::Error;
use tracing::info;

use crate::clock;
use crate::log::batch::stamp;
use crate::log::compaction::{Compacted, Compaction};
use crate::log::{
    AbortedTransaction, Batch, Log, LogDirectory, LogError, LogSettings, LogSlice, Marker,
    OffsetCheckpoint, ProducerEpoch, SyncTicket, ValidationError, Writeback,
    validate_from_producer,
};
use crate::producers::{
    BatchFacts, Guard, PartitionTransactions, ProducerDescription, ProducerStates, SequenceError,
    Snapshot, TransactionError, Verdict, Verifications,
};

/// An error appending to, reading or truncating a log.
#[derive(Debug, Error)]
pub enum StoreError {
    /// The produced records failed validation.
    #[error(transparent)]
    Invalid(#[from] ValidationError),
    /// The producer epoch or sequence number is invalid.
    #[error(transparent)]
    Sequence(#[from] SequenceError),
    #[error(transparent)]
    Log(#[from] LogError),
    /// Any other fatal error.
    #[error("{0}")]
    Broken(String),
}

impl StoreError {
    pub(super) const fn broken(reason: String) -> Self {
        Self::Broken(reason)
    }

    /// Returns the Kafka error code.
    pub(crate) fn response(&self) -> ResponseError {
        match self {
            Self::Invalid(error) => error.response(),
            Self::Sequence(error) => error.response(),
            Self::Log(error) => error.response(),
            Self::Broken(_) => ResponseError::KafkaStorageError,
        }
    }

    /// Returns true for invalid input, as opposed to a storage failure.
    pub(crate) fn is_bad_data(&self) -> bool {
        match self {
            Self::Invalid(_) | Self::Sequence(_) => true,
            Self::Log(error) => !error.is_disk(),
            Self::Broken(_) => false,
        }
    }
}

/// An error appending as leader.
#[derive(Debug)]
pub(super) enum AppendError {
    Store(StoreError),
    Transaction(TransactionError),
}

impl<E: Into<StoreError>> From<E> for AppendError {
    fn from(error: E) -> Self {
        Self::Store(error.into())
    }
}

impl From<TransactionError> for AppendError {
    fn from(error: TransactionError) -> Self {
        Self::Transaction(error)
    }
}

/// The offsets and append time assigned to a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Written {
    pub(super) base_offset: Offset,
    pub(super) last_offset: Offset,
    pub(super) log_append_time_ms: Option<i64>,
}

/// The writer of a batch, which determines the checks that apply. A transactional batch needs a
/// guard unless its transaction is already open on the partition.
#[derive(Clone, Copy, Debug)]
pub(super) enum Writer {
    Client(Option<Guard>),
    /// The group coordinator, whose transactional offsets have no sequence numbers.
    GroupCoordinator(Option<Guard>),
    Marker(Marker),
}

/// A produced batch that was validated outside the lock.
#[derive(Clone, Debug)]
pub struct Checked {
    bytes: Bytes,
    batch: Batch,
    writer: Writer,
}

impl Checked {
    /// Validates produced records at `now_ms`.
    pub(crate) fn new(
        bytes: &Bytes,
        settings: &LogSettings,
        now_ms: i64,
    ) -> Result<Self, StoreError> {
        let (bytes, batch) = validate_from_producer(bytes, settings, now_ms)?;
        Ok(Self { bytes, batch, writer: Writer::Client(None) })
    }

    pub(super) fn written_by(self, writer: Writer) -> Self {
        Self { writer, ..self }
    }

    pub(super) fn marker(marker: Marker, now_ms: i64) -> Result<Self, StoreError> {
        let bytes = Bytes::from(marker.encode(now_ms));
        let batch = Batch::header(&bytes).map_err(LogError::from)?;
        Ok(Self { bytes, batch, writer: Writer::Marker(marker) })
    }
}

/// A log and its producer state.
#[derive(Debug)]
pub struct Store {
    pub(super) directory: LogDirectory,
    topic: String,
    id: PartitionId,
    log: Log,
    producers: ProducerStates,
    verifications: Verifications,
    /// Cached copy of the checkpointed log start offset, so that appends do not wait for checkpoint
    /// I/O.
    checkpointed_start: Offset,
    /// Offset of the latest producer snapshot.
    snapshotted_producers: Offset,
    /// True if that snapshot is in the file of the newest one.
    has_newest_snapshot: bool,
    /// Time of the last fsync.
    flushed_at: Millis,
    /// The offset up to which `flush.messages` requires an fsync.
    flush_to: Offset,
}

/// A producer snapshot that is written outside the partition's lock.
pub(super) struct DueSnapshot {
    dir: PathBuf,
    snapshot: Snapshot,
    /// True if the last snapshot is of committed records, so that no truncation passes it.
    keeps_last: bool,
}

impl DueSnapshot {
    pub(super) fn write(self) -> Result<(), StoreError> {
        if self.keeps_last {
            Snapshot::keep_as_earlier(&self.dir)?;
        }
        Ok(self.snapshot.write(&self.dir)?)
    }
}

/// Bytes appended since the last producer snapshot that trigger a new one, at shutdown and while
/// running. These limit how much startup has to replay.
const SNAPSHOT_AT_STOP_BYTES: u64 = 256 * 1024;
const SNAPSHOT_BYTES: u64 = 16 * 1024 * 1024;

#[cfg(test)]
thread_local! {
    /// Replaces both thresholds in a simulation, whose logs are small.
    pub(super) static SIMULATED_SNAPSHOT_BYTES: std::cell::Cell<Option<u64>> = const { std::cell::Cell::new(None) };
}

impl Store {
    /// Opens or creates a partition's log and loads its producer state.
    pub(super) fn open(
        directory: &LogDirectory,
        topic: &str,
        id: PartitionId,
        settings: &LogSettings,
    ) -> Result<Self, StoreError> {
        let (log, report) = directory.open_log(topic, id, settings.clone())?;
        if report.cut.is_some() || report.indexes_rebuilt > 0 {
            info!(partition = format!("{topic}-{}", id.index), ?report, "recovered log");
        }
        let mut store = Self {
            directory: directory.clone(),
            topic: topic.to_owned(),
            id,
            log,
            producers: ProducerStates::default(),
            verifications: Verifications::default(),
            checkpointed_start: directory.checkpointed(OffsetCheckpoint::LogStart, topic, id.index),
            snapshotted_producers: Offset::ZERO,
            has_newest_snapshot: false,
            flushed_at: clock::now(),
            flush_to: Offset::ZERO,
        };
        store.read_producers()?;
        Ok(store)
    }

    /// Returns a copy on which to change files outside the partition's lock.
    pub(super) fn fork(&self) -> Self {
        Self { producers: self.producers.clone(), ..self.fork_head() }
    }

    /// Like [`Self::fork`], for [`Self::adopt_head`], which needs no producer state.
    pub(super) fn fork_head(&self) -> Self {
        Self {
            directory: self.directory.clone(),
            topic: self.topic.clone(),
            log: self.log.fork(),
            producers: ProducerStates::default(),
            verifications: Verifications::default(),
            ..*self
        }
    }

    /// Exchanges this store with `fork`. Nothing may have been appended since the fork.
    pub(super) fn adopt(&mut self, fork: &mut Self) {
        std::mem::swap(self, fork);
        self.log.set_settings(fork.log.settings().clone());
        // Keep the guard counter, so that no guard is issued twice.
        self.verifications = std::mem::take(&mut fork.verifications);
        self.verifications.clear();
    }

    /// Adopts what `fork` has deleted or compacted before its active segment.
    pub(super) fn adopt_head(&mut self, fork: &mut Self, removed_markers: &[Offset]) {
        self.producers.transactions.markers_removed(removed_markers);
        self.log.adopt_head(&mut fork.log);
        self.checkpointed_start = fork.checkpointed_start;
        self.snapshotted_producers = fork.snapshotted_producers;
        self.has_newest_snapshot = fork.has_newest_snapshot;
    }

    /// The high watermark as last checkpointed.
    pub(super) fn checkpointed_high_watermark(&self) -> Offset {
        self.directory.checkpointed(OffsetCheckpoint::HighWatermark, &self.topic, self.id.index)
    }

    /// Rebuilds producer state from the nearest snapshot and the batches after it.
    fn read_producers(&mut self) -> Result<(), StoreError> {
        let log = &self.log;
        let mut noted = Snapshot::read(log.dir(), log.end(), log.epochs())?;
        self.has_newest_snapshot = noted.is_some();
        if noted.is_none() {
            noted = Snapshot::read_earlier(log.dir(), log.end(), log.epochs())?;
        }
        (self.producers, self.snapshotted_producers) = noted.unwrap_or_default();
        self.verifications.clear();
        let producers = &mut self.producers;
        if self.snapshotted_producers < log.start() {
            // The markers of the snapshot's open transactions may have been deleted.
            producers.transactions = PartitionTransactions::default();
        }
        log.replay(log.start().max(self.snapshotted_producers), |batch, marker| {
            producers.apply(batch, marker);
        })?;
        producers.restore_write_times(|offset| log.written_by_ms(offset));
        Ok(())
    }

    /// Returns a snapshot if enough has been appended since the last one.
    pub(super) fn producer_snapshot_due(
        &mut self,
        high_watermark: Offset,
        is_stopping: bool,
    ) -> Option<DueSnapshot> {
        let end = self.log.end();
        let least = if is_stopping { SNAPSHOT_AT_STOP_BYTES } else { SNAPSHOT_BYTES };
        #[cfg(test)]
        let least = SIMULATED_SNAPSHOT_BYTES.get().unwrap_or(least);
        // A replay would not find the producers whose records have been deleted.
        let has_state = self.snapshotted_producers > Offset::ZERO
            || self.producers.summaries().next().is_some();
        let has_gap = is_stopping && has_state && self.snapshotted_producers < self.log.start();
        if self.log.bytes_between(self.snapshotted_producers.min(end), end, least) < least
            && !has_gap
        {
            return None;
        }
        let keeps_last = self.has_newest_snapshot && self.snapshotted_producers <= high_watermark;
        (self.snapshotted_producers, self.has_newest_snapshot) = (end, true);
        let snapshot = Snapshot::new(end, self.log.epochs(), self.producers.clone());
        Some(DueSnapshot { dir: self.log.dir().to_owned(), snapshot, keeps_last })
    }

    /// Requires an fsync if `flush.messages` is reached.
    fn require_flush_if_over_threshold(&mut self) {
        let unsynced = self.log.end() - self.log.synced_end();
        if unsynced >= self.log.settings().flush_messages {
            self.flush_to = self.log.end();
        }
    }

    /// Returns true if `flush.messages` still requires an fsync of records below `end`.
    pub(super) fn awaits_flush(&self, end: Offset) -> bool {
        self.log.synced_end() < self.flush_to.min(end)
    }

    /// Returns true if there are unsynced records and `flush.ms` has elapsed.
    pub(super) fn is_flush_due(&self, now: Millis) -> bool {
        self.log.synced_end() < self.log.end()
            && now.since(self.flushed_at) >= self.log.settings().flush_ms
    }

    pub(super) fn begin_writeback(&mut self) -> Option<Writeback> {
        self.log.begin_writeback()
    }

    /// Appends a batch as leader. For a duplicate, returns the original offsets, or an empty range
    /// at the log end if it is a marker.
    pub(super) fn append(
        &mut self,
        checked: &Checked,
        epoch: LeaderEpoch,
        now_ms: i64,
    ) -> Result<Written, AppendError> {
        let log_append_time_ms = self.log.settings().log_append_time.then_some(now_ms);
        let base_offset = self.log.end();
        let placed = Batch { base_offset, ..checked.batch };
        // Track the timestamp stored in the log, as followers do.
        let in_log =
            Batch { max_timestamp: log_append_time_ms.unwrap_or(placed.max_timestamp), ..placed };
        if let Writer::Client(_) = checked.writer
            && let Some(facts) = &BatchFacts::of(&in_log)
            && let Verdict::Duplicate { base_offset, last_offset, timestamp_ms } =
                self.producers.check(facts)?
        {
            let log_append_time_ms = log_append_time_ms.and(Some(timestamp_ms));
            return Ok(Written { base_offset, last_offset, log_append_time_ms });
        }
        let marker = match checked.writer {
            Writer::Client(guard) => self.check_transaction(&in_log, guard).map(|()| None)?,
            Writer::GroupCoordinator(guard) => {
                self.producers.check_epoch(in_log.producer())?;
                self.check_transaction(&in_log, guard).map(|()| None)?
            }
            Writer::Marker(marker) if self.producers.has_marker(&marker)? => {
                let last_offset = Offset(base_offset.0 - 1);
                return Ok(Written { base_offset, last_offset, log_append_time_ms: None });
            }
            Writer::Marker(marker) => {
                self.producers.check_epoch(marker.producer).map(|()| Some(marker))?
            }
        };
        let mut bytes = Cow::Borrowed(&checked.bytes[..]);
        if log_append_time_ms.is_some() {
            stamp(bytes.to_mut(), now_ms);
        }
        self.log.append_placed(&bytes, epoch)?;
        self.track(&in_log, marker);
        self.require_flush_if_over_threshold();
        Ok(Written { base_offset, last_offset: placed.last_offset(), log_append_time_ms })
    }

    /// T10: checks that a data batch is transactional exactly if its producer has an open or
    /// verified transaction.
    fn check_transaction(&self, batch: &Batch, guard: Option<Guard>) -> Result<(), AppendError> {
        let producer_id = batch.producer_id;
        if !batch.is_transactional() {
            return match self.producers.transactions.first_offset(producer_id) {
                Some(_) => Err(TransactionError::NotTransactional(producer_id).into()),
                None => Ok(()),
            };
        }
        if self.producers.is_in_transaction(batch.producer()) {
            return Ok(());
        }
        let lowest = guard.and_then(|it| self.verifications.lowest_sequence(producer_id, it));
        let lowest = lowest.ok_or(TransactionError::Unverified(producer_id))?;
        // An unknown producer may start at any sequence, but must not overtake an earlier batch
        // whose verification failed and that it will retry.
        if batch.base_sequence > lowest && self.producers.epoch_of(producer_id).is_none() {
            let found = batch.base_sequence;
            return Err(SequenceError::OutOfOrder { producer_id, last: -1, found }.into());
        }
        Ok(())
    }

    /// Returns a guard, or `None` if the producer's transaction is open and needs no verification.
    pub(super) fn start_verification(
        &mut self,
        producer: ProducerEpoch,
        sequence: i32,
    ) -> Option<Guard> {
        (!self.producers.is_in_transaction(producer))
            .then(|| self.verifications.start(producer, sequence, clock::wall_ms()))
    }

    pub(super) fn marker_epoch(&self, producer_id: i64) -> Option<LeaderEpoch> {
        self.producers.marker_epoch(producer_id)
    }

    /// Updates producer state for a batch appended as leader or follower.
    fn track(&mut self, batch: &Batch, marker: Option<Marker>) {
        self.producers.apply(batch, marker);
        if batch.has_producer() {
            self.producers.written_at(batch.producer_id, clock::wall_ms());
        }
        if batch.is_transactional() {
            self.verifications.invalidate(batch.producer_id);
        }
    }

    /// Returns the last stable offset, which is never below the log start offset.
    pub(super) fn last_stable_offset(&self, high_watermark: Offset) -> Offset {
        let stable = self.producers.transactions.last_stable_offset(high_watermark);
        stable.max(self.log.start().min(high_watermark))
    }

    pub(super) fn aborted_between(&self, from: Offset, end: Offset) -> Vec<AbortedTransaction> {
        self.producers.transactions.aborted_between(from, end)
    }

    /// Frees the state of transactions that are replicated or deleted.
    pub(super) fn prune_transactions(&mut self, high_watermark: Offset) {
        self.producers.transactions.prune(self.log.start(), high_watermark);
    }

    /// Verifies CRCs and appends batches as a follower. Blocks on disk I/O if they start below the
    /// log end offset.
    pub(super) fn append_fetched(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        for batch in crate::log::batches(bytes) {
            let (at, batch) = batch.map_err(LogError::from)?;
            crate::log::batch::check(&bytes[at..at + batch.bytes]).map_err(LogError::from)?;
        }
        let restarts = starts_below(bytes, self.log.end());
        let mut rest = bytes;
        for batch in self.log.append(bytes)? {
            let whole;
            (whole, rest) = rest.split_at(batch.bytes);
            self.track(&batch, Marker::decode(whole, &batch));
        }
        self.require_flush_if_over_threshold();
        if restarts { self.checkpoint_log_start(self.log.start()) } else { Ok(()) }
    }

    /// Checkpoints the log start offset. Must run before the offset is exposed, and before segments are
    /// deleted: recovery takes a first segment that is missing without it for damage.
    fn checkpoint_log_start(&mut self, start: Offset) -> Result<(), StoreError> {
        if start != self.checkpointed_start {
            self.write_log_start(start)?;
        }
        Ok(())
    }

    fn write_log_start(&mut self, start: Offset) -> Result<(), StoreError> {
        self.directory.write_checkpoint_of(
            OffsetCheckpoint::LogStart,
            &self.topic,
            self.id,
            start,
        )?;
        self.checkpointed_start = start;
        Ok(())
    }

    /// Clamps the log's checkpointed offsets to `end`.
    fn cut_checkpoints(&mut self, end: Offset) -> Result<(), StoreError> {
        self.directory.cut(&self.topic, self.id, end)?;
        self.checkpointed_start = self.checkpointed_start.min(end);
        self.flush_to = self.flush_to.min(end);
        Ok(())
    }

    /// Starts a leader epoch (R21).
    pub(super) fn assign_epoch(&mut self, epoch: LeaderEpoch) {
        self.log.assign_epoch(epoch);
    }

    /// Returns the leader epochs and their directory, if they need a checkpoint.
    pub(super) fn unwritten_epochs(&self) -> Option<(PathBuf, LeaderEpochCache)> {
        self.log.unwritten_epochs().map(|epochs| (self.log.dir().to_owned(), epochs.clone()))
    }

    pub(super) fn epochs_written(&mut self, epochs: &LeaderEpochCache) {
        self.log.epochs_written(epochs);
    }

    /// Truncates the log and rebuilds producer state.
    pub(super) fn truncate_to(&mut self, offset: Offset) -> Result<(), StoreError> {
        let before = self.log.end();
        if offset < before {
            self.cut_checkpoints(offset)?;
        }
        self.log.truncate_to(offset)?;
        if self.log.end() == before {
            return Ok(());
        }
        // Truncation rounds down to a batch boundary.
        self.cut_checkpoints(self.log.end())?;
        self.read_producers()
    }

    /// Removes all records and producer state, and restarts the log at `offset`.
    pub(super) fn truncate_fully_and_start_at(&mut self, offset: Offset) -> Result<(), StoreError> {
        self.producers.clear();
        self.verifications.clear();
        self.snapshotted_producers = Offset::ZERO;
        self.cut_checkpoints(offset)?;
        // After a crash among the deletions, the log would otherwise end below committed offsets.
        self.write_log_start(offset)?;
        Ok(self.log.truncate_fully_and_start_at(offset)?)
    }

    /// Advances the log start offset durably.
    pub(super) fn advance_log_start(&mut self, offset: Offset) -> Result<(), StoreError> {
        let offset = offset.min(self.log.end());
        if offset > self.log.start() {
            self.checkpoint_log_start(offset)?;
            self.log.advance_start(offset)?;
        }
        Ok(())
    }

    pub(super) fn slice(
        &self,
        from: Offset,
        end: Offset,
        max_bytes: usize,
        at_least_one: bool,
    ) -> Result<Option<LogSlice>, StoreError> {
        Ok(self.log.slice(from, end, max_bytes, at_least_one)?)
    }

    pub(super) fn bytes_between(&self, from: Offset, end: Offset, limit: u64) -> u64 {
        self.log.bytes_between(from, end, limit)
    }

    /// Returns a copy of the log for reads that are too slow for the partition's lock.
    pub(super) fn log_for_reading(&self) -> Log {
        self.log.fork()
    }

    pub(super) const fn epochs(&self) -> &LeaderEpochCache {
        self.log.epochs()
    }

    pub(super) const fn log_start(&self) -> Offset {
        self.log.start()
    }

    pub(super) const fn log_end(&self) -> Offset {
        self.log.end()
    }

    pub(super) const fn synced_end(&self) -> Offset {
        self.log.synced_end()
    }

    pub(super) fn is_synced(&self) -> bool {
        self.log.is_synced()
    }

    pub(super) fn set_settings(&mut self, settings: LogSettings) {
        self.log.set_settings(settings);
    }

    pub(super) fn begin_sync(&mut self) -> Result<SyncTicket, StoreError> {
        Ok(self.log.begin_sync()?)
    }

    pub(super) fn synced(&mut self, ticket: &SyncTicket) {
        self.log.synced(ticket);
        self.flushed_at = clock::now();
    }

    pub(super) fn sync_now(&mut self) -> Result<(), StoreError> {
        self.log.flush()?;
        self.flushed_at = clock::now();
        Ok(())
    }

    /// Syncs records that a killed process left in the page cache. With `log.durability=fsync`, the
    /// first fetch reports them to the leader as durable.
    pub(super) fn sync_rest(&mut self) -> Result<(), StoreError> {
        if self.log.synced_end() < self.log.end() { self.sync_now() } else { Ok(()) }
    }

    pub(super) fn is_damaged(&self) -> bool {
        self.log.is_damaged()
    }

    pub(super) fn size(&self) -> u64 {
        self.log.size()
    }

    /// T14: returns the log start offset that retention requires, at most the last stable offset.
    pub(super) fn begin_retention(
        &mut self,
        high_watermark: Offset,
        now_ms: i64,
    ) -> Result<Option<Offset>, StoreError> {
        self.prune_transactions(high_watermark);
        Ok(self.log.begin_retention(self.last_stable_offset(high_watermark), now_ms)?)
    }

    /// Deletes the segments below `start` and returns the bytes freed.
    pub(super) fn finish_retention(&mut self, start: Offset) -> Result<u64, StoreError> {
        let before = self.log.size();
        // Without the checkpoint, a crash among the deletions looks like damage. That costs only a new
        // copy of the log, so a full disk must not prevent them.
        // After a crash, segments can remain below the log start offset, which must not decrease.
        let checkpointed = self.checkpoint_log_start(start.max(self.log.start()));
        self.log.advance_start(start)?;
        checkpointed?;
        Ok(before - self.log.size())
    }

    /// T14: prepares a compaction pass below the last stable offset, if one is due.
    pub(super) fn begin_compaction(
        &self,
        high_watermark: Offset,
        now_ms: i64,
    ) -> Option<Compaction> {
        let stable = self.last_stable_offset(high_watermark);
        let compaction = self.log.begin_compaction(stable, now_ms)?;
        let live = self.producers.summaries().map(|producer| producer.id).collect();
        Some(compaction.with_transactions(&self.aborted_between(Offset::ZERO, stable), live))
    }

    pub(super) fn accepts(&self, done: &Compacted) -> bool {
        self.log.accepts(done)
    }

    /// Swaps in the compacted segments and returns the bytes freed.
    pub(super) fn finish_compaction(&mut self, done: &Compacted) -> Result<u64, StoreError> {
        if !done.removed_markers().is_empty() {
            // The snapshot may list transactions that only these markers end.
            Snapshot::remove(self.log.dir())?;
            self.snapshotted_producers = Offset::ZERO;
        }
        Ok(self.log.finish_compaction(done)?)
    }

    pub(super) const fn cleaned_to(&self) -> Offset {
        self.log.cleaned_to()
    }

    pub(super) fn expire_producers(&mut self, since_ms: i64) {
        self.producers.expire(since_ms);
        self.verifications.expire(since_ms);
    }

    pub(super) fn producers(&self) -> Vec<ProducerDescription> {
        self.producers.descriptions().collect()
    }

    /// Returns the result of the sequence check if `batch` were produced now.
    #[cfg(test)]
    pub(super) fn check_retry(&self, batch: &Batch) -> Option<Result<Verdict, SequenceError>> {
        BatchFacts::of(batch).map(|facts| self.producers.check(&facts))
    }

    pub(super) fn close(&mut self, high_watermark: Offset) -> Result<(), StoreError> {
        self.log.close()?;
        self.directory.log_closed(&self.topic, self.id, self.log.size());
        self.producer_snapshot_due(high_watermark, true).map_or(Ok(()), DueSnapshot::write)
    }

    /// Drops the log's checkpoint entries, and returns its renamed directory for removal.
    pub(super) fn delete(&mut self) -> Result<PathBuf, StoreError> {
        self.directory.gone(&self.topic, self.id);
        self.flush_to = Offset::ZERO;
        Ok(self.log.mark_deleted()?)
    }
}

/// Returns true if the first batch of `records` starts below `offset`. An empty log accepts such a
/// batch by restarting at it, which replaces its files.
pub(super) fn starts_below(records: &[u8], offset: Offset) -> bool {
    matches!(crate::log::batches(records).next(), Some(Ok((_, first))) if first.base_offset < offset)
}
