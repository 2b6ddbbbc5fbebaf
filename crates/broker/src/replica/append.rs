//! Appends produced records on the leader and waits for replication.

use bytes::Bytes;
use kafka_protocol::ResponseError;
use replication::partition::Acked;
use replication::types::{LeaderEpoch, Offset};
use tokio::time::{Instant, timeout_at};

use crate::clock;
use crate::log::{Marker, ProducerEpoch, RejectedRecord, SyncTicket, ValidationError};
use crate::producers::Guard;
use crate::replica::partition::{Partition, Role};
use crate::replica::store::{AppendError, Checked, StoreError, Writer};

/// The result of a leader append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Appended {
    /// Offset of the first record. For a duplicate, its original offset.
    pub base_offset: Offset,
    /// The high watermark required to acknowledge the write with acks=all.
    pub required: Offset,
    /// Leader epoch of the append. The outcome is unknown once the epoch changes.
    pub leader_epoch: LeaderEpoch,
    pub log_start: Offset,
    /// Set if the topic uses `LogAppendTime`.
    pub log_append_time_ms: Option<i64>,
}

/// A rejected append, with an error code and a human-readable reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    pub error: ResponseError,
    pub reason: String,
    /// Per-record errors, if any.
    pub records: Vec<RejectedRecord>,
}

impl Refused {
    /// Rejects a batch without per-record errors.
    pub(crate) fn new(error: ResponseError, reason: impl Into<String>) -> Self {
        Self { error, reason: reason.into(), records: Vec::new() }
    }
}

impl Partition {
    /// Appends a producer's v2 batch. With `acks_all`, requires `min.insync.replicas` (R19). If
    /// `epoch` is given, it must be the current leader epoch.
    pub(crate) fn append(
        &self,
        records: &Bytes,
        acks_all: bool,
        epoch: Option<LeaderEpoch>,
    ) -> Result<Appended, Refused> {
        self.append_from(Writer::Client(None), records, acks_all, epoch)
    }

    /// Starts verifying a transactional write whose sequence numbers start at `sequence` or lower.
    /// Returns `None` if the producer's transaction is already open on this partition.
    pub(crate) fn start_verification(
        &self,
        producer: ProducerEpoch,
        sequence: i32,
    ) -> Option<Guard> {
        self.lock().store.start_verification(producer, sequence)
    }

    /// Returns the leader epoch in which a coordinator decided the producer's last marker here.
    pub(crate) fn marker_epoch(&self, producer_id: i64) -> Option<LeaderEpoch> {
        self.lock().store.marker_epoch(producer_id)
    }

    /// Like [`Partition::append`], for a batch that may open a transaction. `guard` must have been
    /// taken before the coordinator confirmed that the transaction includes this partition.
    pub(crate) fn append_verified(
        &self,
        records: &Bytes,
        acks_all: bool,
        guard: Option<Guard>,
    ) -> Result<Appended, Refused> {
        self.append_from(Writer::Client(guard), records, acks_all, None)
    }

    /// Appends a transaction marker, which requires `min.insync.replicas`. If the log already has
    /// it, appends nothing, and `base_offset` and `required` are both the log end offset.
    pub(crate) fn append_marker(
        &self,
        marker: Marker,
        epoch: Option<LeaderEpoch>,
    ) -> Result<Appended, Refused> {
        let now_ms = clock::wall_ms();
        let checked = Checked::marker(marker, now_ms).map_err(|error| rejected(&error))?;
        self.append_checked(&checked, true, epoch, now_ms)
    }

    pub(super) fn append_from(
        &self,
        writer: Writer,
        records: &Bytes,
        acks_all: bool,
        epoch: Option<LeaderEpoch>,
    ) -> Result<Appended, Refused> {
        // Validation is expensive, so it runs outside the lock.
        let settings = self.lock().settings.log.clone();
        let now_ms = clock::wall_ms();
        let checked = Checked::new(records, &settings, now_ms).map_err(|error| rejected(&error))?;
        self.append_checked(&checked.written_by(writer), acks_all, epoch, now_ms)
    }

    fn append_checked(
        &self,
        checked: &Checked,
        acks_all: bool,
        epoch: Option<LeaderEpoch>,
        now_ms: i64,
    ) -> Result<Appended, Refused> {
        let mut guard = self.lock();
        let state = &mut *guard;
        let Role::Leader(leader) = &mut state.role else {
            return Err(Refused::new(
                ResponseError::NotLeaderOrFollower,
                "this replica is not the leader",
            ));
        };
        if self.progress().closed {
            return Err(Refused::new(
                ResponseError::UnknownTopicOrPartition,
                "this replica's log is closed",
            ));
        }
        let leader_epoch = leader.leader_epoch();
        if epoch.is_some_and(|epoch| epoch != leader_epoch) {
            return Err(Refused::new(
                ResponseError::NotLeaderOrFollower,
                format!("the leader epoch changed to {leader_epoch}"),
            ));
        }
        if acks_all && let Some(few) = leader.refuse_acks_all() {
            return Err(Refused::new(
                ResponseError::NotEnoughReplicas,
                format!("ISR size {} is below min.insync.replicas ({})", few.in_sync, few.min),
            ));
        }
        let written =
            state.store.append(checked, leader_epoch, now_ms).map_err(|error| match error {
                AppendError::Transaction(error) => {
                    Refused::new(error.response(), error.to_string())
                }
                AppendError::Store(error) => {
                    self.wrote_nothing(&error);
                    rejected(&error)
                }
            })?;
        state.store.prune_transactions(leader.high_watermark());
        let appended = Appended {
            base_offset: written.base_offset,
            required: written.last_offset + 1,
            leader_epoch,
            log_start: state.store.log_start(),
            log_append_time_ms: written.log_append_time_ms,
        };
        if self.stored_end(&state.store) < state.store.log_end() {
            self.publish(&mut guard);
            drop(guard);
            self.wants_sync();
        } else {
            let effects = leader.appended(state.store.log_end(), clock::now(), &*state.brokers);
            self.settle(guard, effects);
        }
        Ok(appended)
    }

    /// Waits for the fsync of `appended`, if `log.durability` or `flush.messages` requires one. Fails
    /// if the log is truncated or closed first. A failed fsync stops the node.
    pub(crate) async fn wait_for_flush(&self, appended: &Appended) -> Result<(), ResponseError> {
        loop {
            let flushed = self.flushed.notified();
            let (stored_end, log_end) = {
                let store = &self.lock().store;
                (self.stored_end(store), store.log_end())
            };
            if stored_end >= appended.required {
                return Ok(());
            }
            if log_end < appended.required || self.progress().closed {
                return Err(ResponseError::NotLeaderOrFollower);
            }
            flushed.await;
        }
    }

    /// Waits until `appended` satisfies acks=all, or until the deadline. After an error, the
    /// records may or may not be committed.
    pub(crate) async fn wait_for_acks_all(
        &self,
        appended: &Appended,
        until: Instant,
    ) -> Result<(), ResponseError> {
        self.wait_until_committed(appended.leader_epoch, appended.required, until).await
    }

    /// Like [`Partition::wait_for_acks_all`], for all records below `end` in `leader_epoch`.
    pub(crate) async fn wait_until_committed(
        &self,
        leader_epoch: LeaderEpoch,
        end: Offset,
        until: Instant,
    ) -> Result<(), ResponseError> {
        let mut progress = self.watch();
        loop {
            let seen = *progress.borrow_and_update();
            if seen.closed || !seen.leads || seen.leader_epoch != leader_epoch {
                return Err(ResponseError::NotLeaderOrFollower);
            }
            if seen.high_watermark >= end {
                return self.check_min_isr(leader_epoch, end);
            }
            match timeout_at(until, progress.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(ResponseError::NotLeaderOrFollower),
                Err(_) => return Err(ResponseError::RequestTimedOut),
            }
        }
    }

    /// Rechecks `min.insync.replicas`, because the ISR may have shrunk since the append (R19).
    fn check_min_isr(&self, leader_epoch: LeaderEpoch, end: Offset) -> Result<(), ResponseError> {
        match &self.lock().role {
            Role::Leader(leader) if leader.leader_epoch() == leader_epoch => {
                match leader.acked(end) {
                    Acked::Yes => Ok(()),
                    Acked::NotEnoughAfterAppend => Err(ResponseError::NotEnoughReplicasAfterAppend),
                    // Not expected: the high watermark has already reached `end` and never
                    // decreases within an epoch (R18).
                    Acked::NotYet => Err(ResponseError::UnknownServerError),
                }
            }
            _ => Err(ResponseError::NotLeaderOrFollower),
        }
    }

    /// Records a completed fsync. If it was required, this may advance the high watermark.
    pub(super) fn synced(&self, ticket: &SyncTicket) {
        let mut guard = self.lock();
        let state = &mut *guard;
        state.store.synced(ticket);
        self.flushed.notify_waiters();
        if let Role::Leader(leader) = &mut state.role {
            let counts = self.stored_end(&state.store);
            if counts > leader.log_end() {
                let effects = leader.appended(counts, clock::now(), &*state.brokers);
                self.settle(guard, effects);
            }
        }
    }
}

fn rejected(error: &StoreError) -> Refused {
    let mut rejected = Refused::new(error.response(), error.to_string());
    if let StoreError::Invalid(ValidationError::Rejected { records, .. }) = error {
        rejected.records.clone_from(records);
    }
    rejected
}
