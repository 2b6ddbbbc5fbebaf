//! The group coordinator: members, assignments, committed offsets.
//!
//! Each group hashes to a partition of `__consumer_offsets`. That partition's leader replays it
//! into a shard, and then serves its groups. A request that changes stored state validates and
//! appends under the lock, releases the lock, and waits for the high watermark to pass its records.
//! Any request that finds records below the high watermark applies their changes.
//!
//! A classic rebalance has two rounds. JoinGroup collects the members until all have rejoined or the
//! rebalance timeout expires, and starts a new generation. SyncGroup stores the assignment that the
//! group's leader computed, and returns each member's part. `consumer` describes the protocol of
//! KIP-848. A group ID belongs to one protocol at a time, and its offsets are shared by both.
//!
//! # Invariants
//!
//! - A shard belongs to one leader epoch, and serves nothing until it is loaded.
//! - Changes apply in log order and only once committed, so a later coordinator has every offset
//!   and assignment that a client was given.
//! - A write whose wait fails may still be committed. It then applies like any other.
//! - A member of an earlier generation cannot commit offsets.
//! - A transaction's offsets stay pending until its commit marker (T15).
//! - Offsets are committed and fetched only with recent metadata, because requests name their topics
//!   and offsets belong to topic IDs.
//!
//! | subject | module |
//! |---|---|
//! | a classic group: members, generations, rebalances | [`group`] |
//! | a consumer group: epochs, assignors, reconciliation, records | `consumer` |
//! | ConsumerGroupHeartbeat; storing, expiring and converting consumer groups | `consumer_groups` |
//! | ConsumerGroupDescribe | `consumer_describe` |
//! | the records of `__consumer_offsets`, in Kafka's formats | [`records`] |
//! | committed and pending group state of one partition | `shard` |
//! | JoinGroup, SyncGroup, Heartbeat, LeaveGroup | `membership` |
//! | OffsetCommit, OffsetFetch, OffsetDelete | `offsets` |
//! | TxnOffsetCommit and transaction markers | `transactional` |
//! | offsets of open transactions | `pending_offsets` |
//! | expiration of committed offsets | `expiry` |
//! | removing the offsets of deleted topics | `deleted_topics` |
//! | static members, and empty groups | `static_members` |
//! | the topics in a subscription | `subscription` |
//! | DescribeGroups, ListGroups, DeleteGroups | `listing` |
//! | loading and unloading group metadata | `loading` |
#![allow(clippy::unused_async, reason = "all handlers share one signature")]

mod consumer;
mod consumer_describe;
mod consumer_groups;
mod deleted_topics;
mod expiry;
pub mod group;
mod listing;
mod loading;
mod membership;
mod offsets;
mod pending_offsets;
pub mod records;
mod shard;
mod static_members;
mod subscription;
mod transactional;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;
use replication::types::{LeaderEpoch, Offset, TopicId};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::config::ConsumerGroupSettings;
use crate::log::{Marker, ProducerEpoch};
use crate::producers::Guard;
use shard::{Change, Record, Shard};

pub(crate) use crate::config::GroupSettings;
pub(crate) use consumer::member::Pattern;

/// Maximum length of a member ID or instance ID.
const MAX_NAME_LEN: usize = 1024;

/// The replicated topic that stores a coordinator's state, such as group metadata and offsets.
#[async_trait]
pub trait OffsetsTopic: Send + Sync + 'static {
    /// Returns the partition count, or 0 if the topic does not exist.
    fn partitions(&self) -> i32;

    /// Returns the topic's ID if the partition exists in this node's metadata.
    fn topic_id(&self, name: &str, partition: i32) -> Option<TopicId>;

    /// Returns false if this node's metadata may be so old that a topic name means another topic.
    async fn has_recent_metadata(&self) -> bool {
        true
    }

    /// Returns the names of all topics in this node's metadata. This and the next three methods
    /// serve consumer groups, and find nothing by default.
    fn topic_names(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns the name of the topic with this ID.
    fn topic_name(&self, _id: TopicId) -> Option<String> {
        None
    }

    /// Returns a topic's ID and partition count.
    fn topic_size(&self, _name: &str) -> Option<(TopicId, i32)> {
        None
    }

    /// Returns a config that is set for `group`.
    fn group_config(&self, _group: &str, _name: &str) -> Option<String> {
        None
    }

    /// Appends records if this node leads in `leader_epoch`. Returns the new log end offset without
    /// waiting for the commit. Nothing is appended on error.
    fn append(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        records: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<Offset, StoreError>;

    /// Like [`append`](Self::append), within a producer's transaction. Fails by default, for stores
    /// without transactions.
    fn append_transactional(
        &self,
        _partition: i32,
        _leader_epoch: LeaderEpoch,
        _producer: (ProducerEpoch, Option<Guard>),
        _records: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<Offset, StoreError> {
        Err(StoreError(ResponseError::UnsupportedForMessageFormat))
    }

    /// Appends a transaction marker and returns its offsets. They are an empty range at the log end
    /// if the log already has the marker. Fails by default, for stores without transactions.
    fn append_marker(
        &self,
        _partition: i32,
        _leader_epoch: LeaderEpoch,
        _marker: Marker,
    ) -> Result<Range<Offset>, StoreError> {
        Err(StoreError(ResponseError::UnsupportedForMessageFormat))
    }

    /// Returns the leader epoch in which the record at `offset` was appended, if that is known.
    fn leader_epoch_of(&self, _partition: i32, _offset: Offset) -> Option<LeaderEpoch> {
        None
    }

    /// Returns the high watermark. Fails unless this node leads in `leader_epoch`.
    fn committed(&self, partition: i32, leader_epoch: LeaderEpoch) -> Result<Offset, StoreError>;

    /// Waits until everything below `end` is committed.
    ///
    /// # Errors
    /// On error the outcome is unknown: the records may still be committed.
    async fn await_committed(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        end: Offset,
    ) -> Result<(), StoreError>;

    /// Reads records starting at `from`, including uncommitted ones, if this node leads in
    /// `leader_epoch`. Returns them with the next offset. Returns no records at the log end.
    async fn read(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        from: Offset,
    ) -> Result<(Vec<StoredRecord>, Offset), StoreError>;

    /// Like [`OffsetsTopic::read`], but also returns markers and the records of transactions.
    async fn read_with_transactions(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        from: Offset,
    ) -> Result<(Vec<LoggedRecord>, Offset), StoreError> {
        let (records, next) = self.read(partition, leader_epoch, from).await?;
        Ok((records.into_iter().map(|record| (record, None)).collect(), next))
    }
}

/// A record, and its role in a transaction if it has one.
pub type LoggedRecord = (StoredRecord, Option<TransactionalRecord>);

/// A failure to read or write the offsets topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreError(pub ResponseError);

impl StoreError {
    /// Returns the error to send to the group's client.
    pub(crate) fn response(self) -> ResponseError {
        match self.0 {
            ResponseError::NotLeaderOrFollower | ResponseError::UnknownTopicOrPartition => {
                ResponseError::NotCoordinator
            }
            ResponseError::NotEnoughReplicas
            | ResponseError::NotEnoughReplicasAfterAppend
            | ResponseError::RequestTimedOut => ResponseError::CoordinatorNotAvailable,
            ResponseError::MessageTooLarge => ResponseError::InvalidCommitOffsetSize,
            other => other,
        }
    }
}

/// A record of the offsets topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRecord {
    pub offset: Offset,
    pub key: Option<Bytes>,
    /// `None` for a tombstone.
    pub value: Option<Bytes>,
    pub timestamp_ms: i64,
}

/// The role of a record in a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionalRecord {
    /// A record in the transaction of this producer ID.
    Data(i64),
    Marker(Marker),
}

/// The client that sent a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    pub api_version: i16,
    pub client_id: String,
    pub client_host: String,
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The next offset to read.
    pub offset: i64,
    /// Leader epoch of the last consumed record, or -1 if unknown.
    pub leader_epoch: i32,
    /// Opaque metadata from the client.
    pub metadata: String,
    /// Commit time.
    pub timestamp_ms: i64,
    /// Distinguishes a recreated topic of the same name. Absent in older record versions.
    pub topic: Option<TopicId>,
}

/// Topic and partition.
type TopicPartition = (String, i32);

/// Coordinates the groups whose partitions this node leads.
pub struct Coordinator {
    settings: GroupSettings,
    consumer_settings: ConsumerGroupSettings,
    store: Arc<dyn OffsetsTopic>,
    /// Counts the changes of cluster metadata.
    metadata_version: AtomicU64,
    shards: Mutex<BTreeMap<i32, Shard>>,
    /// Wakes the timer task when a session or rebalance deadline changes.
    changed: Notify,
}

impl std::fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Coordinator").field("settings", &self.settings).finish_non_exhaustive()
    }
}

fn text(text: impl Into<String>) -> StrBytes {
    StrBytes::from_string(text.into())
}

/// Returns the partition that stores `group`, from Java's string hash. Kafka takes the absolute value
/// of a negative hash instead of clearing its sign, so it may choose another partition.
pub(crate) fn partition_for(group: &str, partitions: i32) -> i32 {
    let hash = group
        .encode_utf16()
        .fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    if partitions <= 0 { 0 } else { (hash & i32::MAX) % partitions }
}

impl Coordinator {
    /// Creates an empty coordinator and starts its session and rebalance timer.
    #[cfg(test)]
    pub(crate) fn new(settings: GroupSettings, store: Arc<dyn OffsetsTopic>) -> Arc<Self> {
        Self::with_consumer_settings(settings, ConsumerGroupSettings::default(), store)
    }

    pub(crate) fn with_consumer_settings(
        settings: GroupSettings,
        consumer_settings: ConsumerGroupSettings,
        store: Arc<dyn OffsetsTopic>,
    ) -> Arc<Self> {
        let coordinator = Arc::new(Self {
            settings,
            consumer_settings,
            store,
            metadata_version: AtomicU64::new(0),
            shards: Mutex::default(),
            changed: Notify::new(),
        });
        tokio::spawn(membership::watch_deadlines(Arc::downgrade(&coordinator)));
        let check = coordinator.settings.retention_check;
        tokio::spawn(expiry::run(Arc::downgrade(&coordinator), check));
        coordinator
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, Shard>> {
        self.shards.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn partition_of(&self, group: &str) -> i32 {
        partition_for(group, self.store.partitions())
    }

    /// Runs `work` on the shard of `group`. Fails if the shard is on another node or still loading.
    fn with_shard<T>(
        &self,
        group: &str,
        work: impl FnOnce(i32, &mut Shard) -> Result<T, ResponseError>,
    ) -> Result<T, ResponseError> {
        if group.is_empty() {
            return Err(ResponseError::InvalidGroupId);
        }
        self.with_partition(self.partition_of(group), |partition, shard| {
            shard.touch(group);
            work(partition, shard)
        })
    }

    /// Like [`with_shard`](Self::with_shard), for a partition of the offsets topic.
    fn with_partition<T>(
        &self,
        partition: i32,
        work: impl FnOnce(i32, &mut Shard) -> Result<T, ResponseError>,
    ) -> Result<T, ResponseError> {
        let mut shards = self.lock();
        let shard = shards.get_mut(&partition).ok_or(ResponseError::NotCoordinator)?;
        if !shard.loaded {
            return Err(ResponseError::CoordinatorLoadInProgress);
        }
        self.settle(partition, shard)?;
        work(partition, shard)
    }

    /// Fails while a topic name in a request may mean a newer topic than in this node's metadata.
    /// The error makes the client look for the coordinator again, which may have moved too.
    async fn check_metadata(&self) -> Result<(), ResponseError> {
        let is_recent = self.store.has_recent_metadata().await;
        if is_recent { Ok(()) } else { Err(ResponseError::CoordinatorNotAvailable) }
    }

    /// Applies newly committed changes. Fails if this node no longer leads the partition.
    fn settle(&self, partition: i32, shard: &mut Shard) -> Result<(), ResponseError> {
        let committed =
            self.store.committed(partition, shard.epoch).map_err(StoreError::response)?;
        shard.settle(committed, Instant::now());
        Ok(())
    }

    /// Appends `records` and queues `changes` to apply on commit. Nothing is appended on error.
    fn write(
        &self,
        partition: i32,
        shard: &mut Shard,
        records: Vec<Record>,
        changes: Vec<Change>,
    ) -> Result<Written, ResponseError> {
        let epoch = shard.epoch;
        let end = self.store.append(partition, epoch, records).map_err(StoreError::response)?;
        shard.wrote(end, changes);
        Ok(Written { partition, epoch, end })
    }

    /// Appends offset changes and group tombstones in batches. On error, batches already appended
    /// still apply once committed.
    fn write_all(
        &self,
        partition: i32,
        shard: &mut Shard,
        changes: &[Change],
    ) -> Result<Option<Written>, ResponseError> {
        for change in changes {
            if let Change::GroupGone(name) = change {
                self.store_consumer_group((partition, shard), name, None)?;
            }
        }
        let (mut last, mut rest, mut most) = (None, changes, expiry::MAX_BATCH_RECORDS);
        while !rest.is_empty() {
            let (some, others) = rest.split_at(most.min(rest.len()));
            let records = some.iter().map(|change| change.record(None)).collect();
            match self.write(partition, shard, records, some.to_vec()) {
                // Long names can make a batch exceed `max.message.bytes`.
                Err(ResponseError::InvalidCommitOffsetSize) if some.len() > 1 => {
                    most = some.len() / 2;
                }
                written => (last, rest) = (Some(written?), others),
            }
        }
        Ok(last)
    }

    /// Waits until a write is committed and applied. After an error, that may still happen later.
    async fn kept(&self, written: Written) -> Result<(), ResponseError> {
        let Written { partition, epoch, end } = written;
        let kept = self.store.await_committed(partition, epoch, end).await;
        let mut shards = self.lock();
        let shard = shards.get_mut(&partition).filter(|shard| shard.epoch == epoch);
        let settled = match shard {
            Some(shard) => self.settle(partition, shard),
            None => Err(ResponseError::NotCoordinator),
        };
        kept.map_err(StoreError::response).and(settled)
    }
}

/// The log position of an append.
#[derive(Clone, Copy, Debug)]
struct Written {
    partition: i32,
    epoch: LeaderEpoch,
    end: Offset,
}

#[cfg(test)]
pub(crate) mod tests;
