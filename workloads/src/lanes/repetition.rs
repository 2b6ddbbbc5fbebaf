//! Repeats each kind of a lane's traffic on the healed cluster, and reads the result back.
//!
//! It follows the final reads, because a new commit or transaction marker could hide what the faults
//! have left behind.

use anyhow::{bail, ensure};
use history::lane::{Codec, LaneEvent, Outcome, RecordShape, Request, Traffic};
use wire::requests::NO_EPOCH;

use super::closing::CLOSING_RECORD;
use super::lane::Lane;
use super::reads::{Query, check_complete};
use super::routes::Role;

/// The errors that no retry cures, and that a config of the topic may explain.
const FINAL: &[&str] =
    &["INVALID_TIMESTAMP", "MESSAGE_TOO_LARGE", "POLICY_VIOLATION", "RECORD_LIST_TOO_LARGE"];
/// The errors with which a broker states that it lacks a feature.
const UNSUPPORTED: &[&str] = &["UNSUPPORTED_COMPRESSION_TYPE", "UNSUPPORTED_VERSION"];

impl Lane {
    /// Continues where the last call failed.
    pub(super) async fn repeat_traffic(&mut self, since_us: u64) -> anyhow::Result<()> {
        // A coordinator accepts no commit from outside a group that has members. Another broker need
        // not have a transaction coordinator.
        let has_consumers = self.repetition.has_consumers;
        let has_transactions =
            !self.brokers.support.is_plain || self.used.contains(&Role::TxnCoordinator);
        self.repetition.kinds.retain(|it| {
            !(has_consumers && matches!(it, Traffic::Commit { .. }))
                && (has_transactions || !it.is_transactional())
        });
        self.transactions.timeout_ms = None;
        for (number, kind) in (0..).zip(self.repetition.kinds.clone()) {
            if !self.repetition.done.contains(&kind) {
                Box::pin(self.repeat(kind, number % self.topic.partitions, since_us)).await?;
                self.repetition.done.insert(kind);
                self.repetition.progress += usize::from(kind != Traffic::Join);
            }
        }
        for (partition, from) in self.repetition.unread.clone() {
            self.read_new_records(partition, from).await?;
            self.repetition.unread.remove(&partition);
            self.repetition.progress += 1;
        }
        if !self.repetition.kinds.is_empty() {
            self.query_coordinators().await?;
        }
        self.record(LaneEvent::Repeated(self.repetition.kinds.iter().copied().collect()));
        Ok(())
    }

    async fn repeat(&mut self, kind: Traffic, partition: i32, since_us: u64) -> anyhow::Result<()> {
        self.repetition.failure = None;
        let mut has_succeeded = match kind {
            Traffic::Batch { producer, codec, is_large } => {
                self.reopen(partition);
                let bytes = if is_large { Some(u16::MAX) } else { CLOSING_RECORD.bytes };
                let records = [RecordShape { bytes, ..CLOSING_RECORD }];
                let outcome = self.produce(partition, producer, codec, &records, None).await;
                outcome.is_some_and(|it| it.is_ok())
            }
            Traffic::Batches => {
                (0..self.topic.partitions).for_each(|it| self.reopen(it));
                self.produce_all(Codec::None, &[CLOSING_RECORD]).await == Some(true)
            }
            Traffic::Join => self.join(self.member.as_ref().is_some_and(|it| it.is_static)).await,
            Traffic::Commit { transactional } => {
                self.commit(0, transactional, 0).await == Some(true)
            }
            Traffic::DeleteRecords => {
                self.write(Request::DeleteRecords { partition, before: 0 }).await.is_ok()
            }
            Traffic::FollowerRead => return self.read_any_follower(since_us).await,
        };
        if has_succeeded && kind.is_transactional() {
            has_succeeded = self.end_transaction(true).await;
        }
        match self.repetition.failure.take() {
            _ if has_succeeded => {}
            Some(it) if it.is_error(FINAL) => {}
            Some(it) if it.is_error(UNSUPPORTED) && self.brokers.support.is_plain => {
                self.repetition.kinds.remove(&kind);
            }
            failure => {
                // The group may be rebalancing, to remove a member that the lane has lost.
                self.repetition.done.remove(&Traffic::Join);
                bail!("the {kind} got {}", failure.unwrap_or(Outcome::NoResponse));
            }
        }
        Ok(())
    }

    fn reopen(&mut self, partition: i32) {
        let end = self.topic.closing_ends.get(&partition).copied().unwrap_or(0);
        self.repetition.unread.entry(partition).or_insert(end);
    }

    /// Writes another closing record, which commits those with acks=1, and reads up to it.
    async fn read_new_records(&mut self, partition: i32, from: i64) -> anyhow::Result<()> {
        let end = |it: &Self| it.topic.closing_ends.get(&partition).copied().unwrap_or(0);
        if end(self) == from {
            self.write_closing_to(partition).await?;
        }
        let query = Query { min_offset: from, ..Query::ALL };
        check_complete(&self.read(partition, query).await?, end(self))?;
        if self.used.contains(&Role::TxnCoordinator) {
            let read = self.read(partition, Query { committed: true, ..query }).await?;
            let stable = read.last_stable;
            ensure!(
                stable >= end(self),
                "partition {partition} has the last stable offset {stable}"
            );
            check_complete(&read, end(self))?;
        }
        Ok(())
    }

    async fn read_any_follower(&mut self, since_us: u64) -> anyhow::Result<()> {
        let partitions = self.routes.describe(since_us).await?.partitions;
        let follower = partitions.iter().find_map(|it| {
            Some((it.partition_index, it.isr_nodes.iter().find(|id| **id != it.leader_id)?.0))
        });
        if let Some((partition, broker)) = follower {
            let read = self.read(partition, Query::END).await?;
            let result = self.read_follower(broker, NO_EPOCH, &read).await;
            result
                .map_err(|it| anyhow::anyhow!("the Fetch from follower {broker} failed: {it}"))?;
        } else {
            self.repetition.kinds.remove(&Traffic::FollowerRead);
        }
        Ok(())
    }
}
