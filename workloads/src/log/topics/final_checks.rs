//! Final reads, lookups and deletions of the log workload after recovery.

use std::time::Duration;

use history::ReadFrom;
use history::observation::{Check, Pending};
use rand::RngExt as _;
use wire::requests::{EARLIEST, LATEST, Target};
use wire::{TopicPartition, WireError, check_code, requests, versions};

use super::{COMPACTED, EXPIRING, LogTopics};
use crate::protocol::client::REQUEST_TIMEOUT;
use crate::protocol::observe::{CheckLog, Wait, not_ready, omitted, request_error};
use crate::protocol::produce::sequence_rejection;

const LOOKUPS_PER_PARTITION: u32 = 16;
/// Timeout for `DeleteRecords` to complete. Followers advance their log start offset with their
/// next Fetch.
const DELETE_BUDGET: Duration = Duration::from_secs(10);

impl LogTopics {
    /// Reads every partition back and runs the checks that need a recovered cluster. Waits for
    /// retention if `retention_budget` is set.
    pub(crate) async fn finish(&mut self, budget: Duration, retention_budget: Option<Duration>) {
        let available =
            self.read_partitions(self.partitions.keys().cloned().collect(), budget).await;
        // Skip the expiring topic, where retention would race with lookups.
        for tp in available.iter().filter(|tp| tp.0 != EXPIRING) {
            self.look_up(tp, budget).await;
            self.take_samples(tp, budget).await;
        }
        if let Some(tp) = available.iter().find(|tp| tp.0 == EXPIRING) {
            let log = self.log(Check::Retention, tp);
            match retention_budget {
                Some(budget) => self.await_retention(tp, budget, &log).await,
                None => log.skip("this system delays its first retention check"),
            }
        }
        // Read the partitions again, because the checks above wrote more records.
        for tp in self.read_partitions(available, budget).await {
            if tp.0 != COMPACTED && tp.0 != EXPIRING {
                self.delete_all(&tp).await;
            }
        }
    }

    /// Reads every partition from its log start offset to its high watermark.
    pub(crate) async fn read_back(&mut self, budget: Duration) {
        self.read_partitions(self.partitions.keys().cloned().collect(), budget).await;
    }

    pub(crate) fn log(&self, check: Check, tp: &TopicPartition) -> CheckLog {
        CheckLog::new(&self.journal, check, self.history_name(tp).as_str())
    }

    /// Flushes and reads partitions round-robin, so that each gets the whole budget. Returns those
    /// for which both succeeded.
    async fn read_partitions(
        &mut self,
        mut remaining: Vec<TopicPartition>,
        budget: Duration,
    ) -> Vec<TopicPartition> {
        let mut wait = Wait::new(budget);
        let mut available = Vec::new();
        loop {
            let mut failed = Vec::new();
            for tp in remaining {
                match self.flush_and_read(&tp).await {
                    Ok(()) => {
                        self.log(Check::Available, &tp).record(wait.result(None));
                        wait.progress();
                        available.push(tp);
                    }
                    Err(error) => {
                        self.router.invalidate_leaders();
                        failed.push((tp, error));
                    }
                }
            }
            if failed.is_empty() || !wait.again().await {
                for (tp, error) in failed {
                    self.record_unavailable(&tp, &error, &wait).await;
                }
                return available;
            }
            remaining = failed.into_iter().map(|(tp, _)| tp).collect();
        }
    }

    async fn record_unavailable(&mut self, tp: &TopicPartition, error: &WireError, wait: &Wait) {
        let (key, window) = (self.history_name(tp), &self.partitions[tp].window);
        tracing::warn!("{key}: not available after recovery: {error}");
        let pending = sequence_rejection(key.as_str(), self.router.known_producer_id(), window)
            .map_or_else(|| Pending::Error(request_error(error)), Pending::Sequence);
        self.log(Check::Available, tp).record(wait.result(Some(pending)));
        // A partition that rejects writes may still be readable.
        if self.has_pending_batch(tp)
            && let Err(error) = self.read_all(tp).await
        {
            tracing::warn!("{key}: the final read failed: {error}");
        }
    }

    async fn flush_and_read(&mut self, tp: &TopicPartition) -> Result<(), WireError> {
        if self.has_pending_batch(tp) {
            self.write_acknowledged(tp).await?;
        }
        self.read_all(tp).await
    }

    pub(crate) fn has_pending_batch(&self, tp: &TopicPartition) -> bool {
        self.partitions[tp].window.pending().next().is_some()
    }

    /// Sends the pending batch, or else a new one, and fails unless it is acknowledged.
    pub(crate) async fn write_acknowledged(
        &mut self,
        tp: &TopicPartition,
    ) -> Result<(), WireError> {
        self.write(tp).await?;
        if self.has_pending_batch(tp) {
            return Err(not_ready(&tp.0, "Produce was not acknowledged"));
        }
        Ok(())
    }

    /// Records all records up to the high watermark of the first Fetch response.
    async fn read_all(&mut self, tp: &TopicPartition) -> Result<(), WireError> {
        let started_ns = self.journal.now_ns();
        // A new leader rejects this request until its high watermark has caught up (KIP-207).
        let end = self.list_offset(tp, LATEST).await?;
        let start = self.list_offset(tp, EARLIEST).await?;
        let mut all = self.fetch(tp, start).await?;
        check_code(&tp.0, all.error)?;
        let target = all.high_watermark;
        let lagging = || not_ready(&tp.0, "the high watermark decreased during the read");
        if target < end {
            return Err(lagging());
        }
        while all.next < target {
            let more = self.fetch(tp, all.next).await?;
            check_code(&tp.0, more.error)?;
            if more.high_watermark < target {
                return Err(lagging());
            }
            if more.next == all.next {
                break;
            }
            all.next = more.next;
            all.records.extend(more.records);
        }
        self.record_read(tp, started_ns, ReadFrom::Beginning, all);
        Ok(())
    }

    /// Sends `ListOffsets` with the highest known leader epoch, which a former leader rejects.
    pub(crate) async fn list_offset(
        &mut self,
        tp: &TopicPartition,
        time_ms: i64,
    ) -> Result<i64, WireError> {
        let (_, epoch) = self.router.leader(tp).await?;
        let request = requests::list_offsets(&[Target::fenced(tp, epoch)], time_ms);
        let response = self
            .router
            .send_to_leader(tp, versions::LIST_OFFSETS, &request, REQUEST_TIMEOUT)
            .await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let result = partitions.next().ok_or_else(|| omitted(&tp.0))?;
        check_code(&tp.0, result.error_code).inspect_err(|_| self.router.invalidate_leaders())?;
        Ok(result.offset)
    }

    async fn look_up(&mut self, tp: &TopicPartition, budget: Duration) {
        let log = self.log(Check::Lookup, tp);
        if self.deletion_allowed {
            return log.skip("retention may delete any record");
        }
        let mut wait = Wait::new(budget);
        let mut completed = 0;
        while completed < LOOKUPS_PER_PARTITION {
            let result = if self.rng.random_bool(0.5) {
                self.read_at_offset(tp, true).await
            } else {
                self.read_at_time(tp, true).await
            };
            match result {
                Ok(()) => completed += 1,
                Err(error) if wait.retry(&error, &log).await => {}
                Err(_) => return,
            }
        }
    }

    /// Deletes all records. No write follows that could wake the followers.
    async fn delete_all(&mut self, tp: &TopicPartition) {
        let (log, before) = (self.log(Check::DeleteRecords, tp), self.partitions[tp].end);
        self.allow_deletion_before(tp, before);
        let mut wait = Wait::new(DELETE_BUDGET);
        while let Err(error) = self.delete_before(tp, before).await {
            if !wait.retry(&error, &log).await {
                return;
            }
            self.router.invalidate_leaders();
        }
        log.record(wait.result(None));
    }

    /// Waits until retention has deleted all current records.
    async fn await_retention(&mut self, tp: &TopicPartition, budget: Duration, log: &CheckLog) {
        let expired_before = self.partitions[tp].end;
        let mut wait = Wait::new(budget);
        let mut highest_start = -1;
        loop {
            // Writes roll the active segment, which makes it eligible for deletion.
            let log_start = match self.write_acknowledged(tp).await {
                Ok(()) => self.list_offset(tp, EARLIEST).await,
                Err(error) => Err(error),
            };
            let pending = match log_start {
                Ok(log_start) if log_start >= expired_before => None,
                Ok(log_start) => {
                    if log_start > highest_start {
                        highest_start = log_start;
                        wait.progress();
                    }
                    Some(Pending::Retention { log_start, expired_before })
                }
                Err(error) => Some(Pending::Error(request_error(&error))),
            };
            if pending.is_none() || !wait.again().await {
                return log.record(wait.result(pending));
            }
        }
    }
}
