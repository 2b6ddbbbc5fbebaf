//! Final reads, lookups and deletions of the log workload after recovery.

use std::time::Duration;

use cluster::probe::ProbeError;
use history::ReadFrom;
use history::observation::{Check, Pending};
use rand::RngExt as _;

use super::{COMPACTED, EXPIRING, LogTopics};
use crate::protocol::brokers::{REQUEST_TIMEOUT, TopicPartition, refused};
use crate::protocol::messages::refusal;
use crate::protocol::observe::{CheckLog, Wait, not_ready, omitted, request_error};
use crate::protocol::reads::{EARLIEST, LATEST, LIST_OFFSETS, by_time_in};

const LOOKUPS_PER_PARTITION: u32 = 16;
/// Followers advance their log start offset with their next Fetch.
const DELETE_BUDGET: Duration = Duration::from_secs(10);

impl LogTopics {
    /// Reads every partition back and runs the checks that need a recovered cluster. Waits for
    /// retention if `retention_budget` is set.
    pub(crate) async fn finish(&mut self, budget: Duration, retention_budget: Option<Duration>) {
        let available =
            self.read_partitions(self.partitions.keys().cloned().collect(), budget).await;
        // Retention would race with lookups.
        for place in available.iter().filter(|place| place.0 != EXPIRING) {
            self.look_up(place, budget).await;
            self.take_samples(place, budget).await;
        }
        if let Some(place) = available.iter().find(|place| place.0 == EXPIRING) {
            let log = self.log(Check::Retention, place);
            match retention_budget {
                Some(budget) => self.await_retention(place, budget, &log).await,
                None => log.skip("this system delays its first retention check"),
            }
        }
        // The checks above wrote more records.
        for place in self.read_partitions(available, budget).await {
            if place.0 != COMPACTED && place.0 != EXPIRING {
                self.delete_all(&place).await;
            }
        }
    }

    /// Reads every partition from its log start offset to its high watermark.
    pub(crate) async fn read_back(&mut self, budget: Duration) {
        self.read_partitions(self.partitions.keys().cloned().collect(), budget).await;
    }

    pub(crate) fn log(&self, check: Check, place: &TopicPartition) -> CheckLog {
        CheckLog::new(&self.journal, check, self.key(place).as_str())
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
            for place in remaining {
                match self.flush_and_read(&place).await {
                    Ok(()) => {
                        self.log(Check::Available, &place).record(wait.result(None));
                        wait.progress();
                        available.push(place);
                    }
                    Err(error) => {
                        self.brokers.forget_leaders();
                        failed.push((place, error));
                    }
                }
            }
            if failed.is_empty() || !wait.again().await {
                for (place, error) in failed {
                    self.give_up(&place, &error, &wait).await;
                }
                return available;
            }
            remaining = failed.into_iter().map(|(place, _)| place).collect();
        }
    }

    async fn give_up(&mut self, place: &TopicPartition, error: &ProbeError, wait: &Wait) {
        let (key, lane) = (self.key(place), &self.partitions[place].lane);
        tracing::warn!("{key}: not available after recovery: {error}");
        let pending = refusal(key.as_str(), self.brokers.known_producer_id(), lane)
            .map_or_else(|| Pending::Error(request_error(error)), Pending::Sequence);
        self.log(Check::Available, place).record(wait.result(Some(pending)));
        // A partition that rejects writes may still be readable.
        if self.has_pending_batch(place)
            && let Err(error) = self.read_all(place).await
        {
            tracing::warn!("{key}: the final read failed: {error}");
        }
    }

    async fn flush_and_read(&mut self, place: &TopicPartition) -> Result<(), ProbeError> {
        if self.has_pending_batch(place) {
            self.write_acknowledged(place).await?;
        }
        self.read_all(place).await
    }

    pub(crate) fn has_pending_batch(&self, place: &TopicPartition) -> bool {
        self.partitions[place].lane.open().next().is_some()
    }

    /// Sends the pending batch, or else a new one, and fails unless it is acknowledged.
    pub(crate) async fn write_acknowledged(
        &mut self,
        place: &TopicPartition,
    ) -> Result<(), ProbeError> {
        self.write(place).await?;
        if self.has_pending_batch(place) {
            return Err(not_ready(&place.0, "Produce was not acknowledged"));
        }
        Ok(())
    }

    /// Records all records up to the high watermark of the first Fetch response.
    async fn read_all(&mut self, place: &TopicPartition) -> Result<(), ProbeError> {
        let started_ns = self.journal.now_ns();
        // A new leader rejects this request until its high watermark has caught up (KIP-207).
        let end = self.list_offset(place, LATEST).await?;
        let start = self.list_offset(place, EARLIEST).await?;
        let mut all = self.fetch(place, start).await?;
        refused(&place.0, all.error)?;
        let target = all.high_watermark;
        let lagging = || not_ready(&place.0, "the high watermark decreased during the read");
        if target < end {
            return Err(lagging());
        }
        while all.next < target {
            let more = self.fetch(place, all.next).await?;
            refused(&place.0, more.error)?;
            if more.high_watermark < target {
                return Err(lagging());
            }
            if more.next == all.next {
                break;
            }
            all.next = more.next;
            all.records.extend(more.records);
        }
        self.tell(place, started_ns, ReadFrom::Beginning, all);
        Ok(())
    }

    /// Sends `ListOffsets` with the highest known leader epoch, which a former leader rejects.
    pub(crate) async fn list_offset(
        &mut self,
        place: &TopicPartition,
        time_ms: i64,
    ) -> Result<i64, ProbeError> {
        let (_, epoch) = self.brokers.leader(place).await?;
        let request = by_time_in(epoch, place, time_ms);
        let response =
            self.brokers.ask_leader(place, LIST_OFFSETS, &request, REQUEST_TIMEOUT).await?;
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let result = partitions.next().ok_or_else(|| omitted(&place.0))?;
        refused(&place.0, result.error_code).inspect_err(|_| self.brokers.forget_leaders())?;
        Ok(result.offset)
    }

    async fn look_up(&mut self, place: &TopicPartition, budget: Duration) {
        let log = self.log(Check::Lookup, place);
        if self.may_go {
            return log.skip("retention may delete any record");
        }
        let mut wait = Wait::new(budget);
        let mut completed = 0;
        while completed < LOOKUPS_PER_PARTITION {
            let result = if self.rng.random_bool(0.5) {
                self.read_at_offset(place, true).await
            } else {
                self.read_at_time(place, true).await
            };
            match result {
                Ok(()) => completed += 1,
                Err(error) if wait.retry(&error, &log).await => {}
                Err(_) => return,
            }
        }
    }

    /// Deletes all records. No write follows that could wake the followers.
    async fn delete_all(&mut self, place: &TopicPartition) {
        let (log, before) = (self.log(Check::DeleteRecords, place), self.partitions[place].end);
        self.may_be_deleted(place, before);
        let mut wait = Wait::new(DELETE_BUDGET);
        while let Err(error) = self.delete_before(place, before).await {
            if !wait.retry(&error, &log).await {
                return;
            }
            self.brokers.forget_leaders();
        }
        log.record(wait.result(None));
    }

    /// Waits until retention has deleted all current records.
    async fn await_retention(&mut self, place: &TopicPartition, budget: Duration, log: &CheckLog) {
        let expired_before = self.partitions[place].end;
        let mut wait = Wait::new(budget);
        let mut highest_start = -1;
        loop {
            // Writes roll the active segment, which makes it eligible for deletion.
            let log_start = match self.write_acknowledged(place).await {
                Ok(()) => self.list_offset(place, EARLIEST).await,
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
