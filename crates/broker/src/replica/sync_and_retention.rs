//! Replica maintenance: fsync, retention, compaction, closing, deletion and metrics. Functions that
//! change files block on disk I/O, but not under the replica's lock.

use std::fmt::Display;
use std::path::PathBuf;

use kafka_protocol::ResponseError;
use replication::types::Offset;
use tokio::time::{Instant, timeout_at};

use crate::clock;
use crate::log::compaction::{Compacted, Compaction, Pass};
use crate::log::{SyncTicket, Writeback, checkpoint};
use crate::metrics::Summary;
use crate::producers::ProducerDescription;
use crate::replica::partition::{Partition, Progress, Role};
use crate::replica::store::{DueSnapshot, Store, StoreError};

/// Polling interval for the log start offsets that followers report in their fetches.
const POLL_INTERVAL: std::time::Duration = std::time::Duration::from_millis(100);

impl Partition {
    /// Checkpoints the leader epochs if they have changed.
    pub(super) fn checkpoint_epochs(&self) -> Result<(), StoreError> {
        let _files = self.file_locks.files();
        let Some((dir, epochs)) = self.lock().store.unwritten_epochs() else { return Ok(()) };
        let written = checkpoint::write_epochs(&dir, &epochs).map_err(StoreError::from);
        written.inspect_err(|error| self.wrote_nothing(error))?;
        self.lock().store.epochs_written(&epochs);
        Ok(())
    }

    /// Prepares an fsync of records whose leader epochs are all checkpointed, because recovery does
    /// not scan synced segments for them.
    pub(super) fn begin_sync(&self) -> Result<SyncTicket, StoreError> {
        loop {
            let mut state = self.lock();
            if state.store.unwritten_epochs().is_none() {
                return state.store.begin_sync();
            }
            drop(state);
            self.checkpoint_epochs()?;
        }
    }

    /// Fsyncs the log and advances its synced offset. Blocks on disk I/O. A failure stops the node.
    pub(super) fn sync(&self) -> Result<(), String> {
        let broken = |error: &dyn Display| {
            let reason = format!("{}: fsync: {error}", self.key());
            // Retrying is unsafe: the next fsync may succeed without writing the data.
            self.fail_fatally(&reason);
            reason
        };
        let ticket = self.begin_sync().map_err(|error| broken(&error))?;
        ticket.run().map_err(|error| broken(&error))?;
        self.synced(&ticket);
        Ok(())
    }

    /// Calls [`Self::sync`] unless all records are durable.
    pub(super) fn sync_if_dirty(&self) -> Result<(), String> {
        if self.has_unsynced_records() { self.sync() } else { Ok(()) }
    }

    pub(super) fn has_unsynced_records(&self) -> bool {
        self.recovery_point() < self.progress().log_end
    }

    /// Calls [`Self::sync`] unless all files are durable.
    pub(super) fn sync_if_changed(&self) -> Result<(), String> {
        let is_synced = self.lock().store.is_synced();
        if is_synced { Ok(()) } else { self.sync() }
    }

    /// Writes the log's tail to disk if the log is busy. Blocks on disk I/O. A failed write stops
    /// the node.
    pub(super) fn write_back(&self) -> Result<(), StoreError> {
        let writeback = self.lock().store.begin_writeback();
        let written = writeback.map_or(Ok(()), Writeback::run);
        if let Err(error) = &written
            && Writeback::may_have_lost_data(error)
        {
            self.fail_fatally(&format!("{}: writeback: {error}", self.key()));
        }
        Ok(written?)
    }

    /// Queues an fsync if `flush.ms` has elapsed.
    pub(super) fn request_sync_if_due(&self) {
        if self.lock().store.is_flush_due(clock::now()) {
            self.wants_sync();
        }
    }

    /// Writes a producer snapshot if one is due.
    pub(super) fn write_producer_snapshot(&self) -> Result<(), StoreError> {
        let _files = self.file_locks.files();
        let Progress { high_watermark, closed: false, .. } = self.progress() else { return Ok(()) };
        let due = self.lock().store.producer_snapshot_due(high_watermark, false);
        due.map_or(Ok(()), DueSnapshot::write).inspect_err(|error| self.wrote_nothing(error))
    }

    /// Returns the offset below which all records are durable.
    pub(super) fn recovery_point(&self) -> Offset {
        self.lock().store.synced_end()
    }

    pub(crate) fn log_bytes(&self) -> u64 {
        self.lock().store.size()
    }

    /// Applies retention and returns the bytes freed. Also expires producers idle since before
    /// `producers_since_ms`.
    pub(super) fn apply_retention(&self, producers_since_ms: i64) -> Result<u64, StoreError> {
        let edit = self.begin_head_edit();
        let mut state = self.lock();
        if self.progress().closed {
            return Ok(0);
        }
        state.store.expire_producers(producers_since_ms);
        let high_watermark = state.role.high_watermark();
        let start = state.store.begin_retention(high_watermark, clock::wall_ms());
        match start.inspect_err(|error| self.wrote_nothing(error))? {
            Some(start) => edit.trim(state, start, |store| store.finish_retention(start)),
            None => Ok(0),
        }
    }

    /// Compacts the log if due and returns the bytes freed.
    pub(super) fn compact(&self) -> Result<u64, StoreError> {
        let Some(mut pass) = self.begin_compaction()? else { return Ok(0) };
        let mut freed = 0;
        while let Some(bytes) = self.swap_in(&pass.write_next()?)? {
            freed += bytes;
            if pass.is_done() {
                break;
            }
        }
        Ok(freed)
    }

    /// Starts a compaction pass if one is due. The log may change during it. A pass changes no file
    /// of the log until it is swapped in, so its own failures do not stop the node.
    pub(super) fn begin_compaction(&self) -> Result<Option<Pass>, StoreError> {
        let compaction = {
            let state = self.lock();
            let due = state.store.begin_compaction(state.role.high_watermark(), clock::wall_ms());
            due.map(|it| it.expiring_below(state.all_cleaned_to()))
        };
        Ok(compaction.map(Compaction::begin).transpose()?)
    }

    /// Replaces the segments that `done` has compacted and returns the bytes freed. Returns `None`
    /// if the log has changed so that the pass must end.
    pub(super) fn swap_in(&self, done: &Compacted) -> Result<Option<u64>, StoreError> {
        let edit = self.begin_head_edit();
        let state = self.lock();
        if self.progress().closed || !state.store.accepts(done) {
            drop(state);
            return Ok(done.discard().map(|()| None)?);
        }
        edit.run(state, done.removed_markers(), |store| store.finish_compaction(done)).map(Some)
    }

    /// Returns the first dirty offset.
    pub(super) fn cleaned_to(&self) -> Offset {
        self.progress().cleaned_to
    }

    /// Wakes waiting requests, then flushes and closes the log.
    pub(super) fn close_log(&self) -> Result<(), StoreError> {
        self.close();
        let high_watermark = self.progress().high_watermark;
        self.begin_rewrite().run(self.lock(), |store| store.close(high_watermark))
    }

    /// Wakes waiting requests, then frees the log's name. Returns the directory to remove.
    pub(super) fn delete(&self) -> Result<PathBuf, StoreError> {
        self.close();
        self.begin_rewrite().run(self.lock(), Store::delete)
    }

    /// Adds this replica's metrics to `summary`.
    pub(super) fn count(&self, summary: &mut Summary) {
        let state = self.lock();
        summary.replicas += 1;
        summary.log_bytes += i64::try_from(state.store.size()).unwrap_or(i64::MAX);
        if let Role::Leader(leader) = &state.role {
            summary.leading += 1;
            let isr = leader.isr().len();
            summary.under_replicated += i64::from(isr < leader.replicas().len());
            summary.under_min_isr += i64::from(isr < leader.effective_min_isr());
        }
    }

    /// Lists the replica's producers. Followers respond too, as in Kafka, because
    /// `kafka-transactions.sh find-hanging` queries every replica of a broker.
    pub(crate) fn describe_producers(&self) -> Result<Vec<ProducerDescription>, ResponseError> {
        if self.progress().closed {
            return Err(ResponseError::NotLeaderOrFollower);
        }
        Ok(self.lock().store.producers())
    }

    /// Handles `DeleteRecords`: advances the log start offset to `before`, or to the high watermark
    /// if `None`. Blocks on disk I/O.
    pub(crate) fn delete_records(&self, before: Option<Offset>) -> Result<Offset, ResponseError> {
        let edit = self.begin_head_edit();
        let state = self.lock();
        if self.progress().closed {
            return Err(ResponseError::NotLeaderOrFollower);
        }
        let Role::Leader(leader) = &state.role else {
            return Err(ResponseError::NotLeaderOrFollower);
        };
        if !state.settings.log.deletes {
            // A compact-only topic must retain the latest value of every key.
            return Err(ResponseError::PolicyViolation);
        }
        let start = before.unwrap_or(leader.high_watermark());
        if !(Offset::ZERO..=leader.high_watermark()).contains(&start) {
            return Err(ResponseError::OffsetOutOfRange);
        }
        let advance =
            |store: &mut Store| store.advance_log_start(start).map(|()| store.log_start());
        edit.trim(state, start, advance).map_err(|error| error.response())
    }

    /// Waits until every ISR member's log start offset reaches `start`, and returns the lowest.
    /// Fails with `REQUEST_TIMED_OUT` after `until`.
    pub(crate) async fn await_log_start(
        &self,
        start: Offset,
        until: Instant,
    ) -> Result<Offset, ResponseError> {
        let mut progress = self.watch();
        loop {
            {
                let state = self.lock();
                let Role::Leader(leader) = &state.role else {
                    return Err(ResponseError::NotLeaderOrFollower);
                };
                let least = leader
                    .followers()
                    .filter(|follower| leader.isr().contains(&follower.id))
                    .map(|follower| follower.log_start)
                    .fold(state.store.log_start(), Offset::min);
                if least >= start {
                    return Ok(least);
                }
            }
            if Instant::now() >= until {
                return Err(ResponseError::RequestTimedOut);
            }
            // Poll, because follower log start offsets do not trigger progress updates.
            let again = (Instant::now() + POLL_INTERVAL).min(until);
            let _ = timeout_at(again, progress.changed()).await;
        }
    }
}
