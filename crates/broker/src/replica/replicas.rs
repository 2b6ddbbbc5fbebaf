//! Manages this node's replicas according to the metadata, like Kafka's `ReplicaManager`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};

use replication::controller::topics::METADATA_LOG;
use replication::metadata::{Image, PartitionState, Resource, Topic};
use replication::partition::{Assignment, BrokerState};
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionId, TopicId};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::blocking;
use crate::config::{Config, Durability};
use crate::fatal::Fatal;
use crate::log::{LogDirectory, OffsetCheckpoint, durable_dir};
use crate::metrics::Summary;
use crate::net::controllers::Controllers;
use crate::quorum::entry::Metadata;
use crate::replica::fetcher::{FetcherContext, Fetchers};
use crate::replica::partition::{Brokers, Outbox, Partition, Progress, TopicSettings};
use crate::replica::store::{Store, StoreError};
use crate::replica::subscribers::Subscriber;
use crate::replica::throttle::Throttles;
use crate::replica::topic_settings::topic_settings;

/// Number of logs that are opened before their replicas start to serve.
const OPENED_TOGETHER: usize = 256;

/// The node resources that replicas use.
#[derive(Clone, Debug)]
pub struct ReplicasContext {
    pub config: Arc<Config>,
    pub directory: LogDirectory,
    /// This node's broker epoch.
    pub broker_epoch: watch::Receiver<BrokerEpoch>,
    /// Client for the active controller.
    pub controllers: Arc<Controllers>,
    /// Stops the node on a disk failure.
    pub fatal: Fatal,
}

/// A replica gained or lost leadership, or leads in a new epoch.
#[derive(Clone, Debug)]
pub struct LeadershipChange {
    pub partition: Arc<Partition>,
    pub leader_epoch: LeaderEpoch,
    pub leads: bool,
}

/// The changes caused by applying a metadata image.
#[derive(Debug, Default)]
pub struct Changes {
    /// Leadership changes, in the order they occurred.
    pub leadership: Vec<LeadershipChange>,
    /// Deleted topics. Their names may already have been reused.
    pub topics_deleted: BTreeMap<TopicId, String>,
}

/// All replicas of this node.
#[derive(Debug)]
pub struct Replicas {
    context: ReplicasContext,
    outbox: Outbox,
    pub(super) fetchers: Fetchers,
    throttles: Throttles,
    partitions: RwLock<BTreeMap<PartitionId, Arc<Partition>>>,
    /// Collects the replicas that have changed, of which `unsynced` keeps those with such records.
    changes: Arc<Subscriber>,
    unsynced: Mutex<BTreeSet<PartitionId>>,
    /// The last applied metadata.
    seen: Mutex<Seen>,
    /// True once metadata has been applied and the logs opened.
    has_opened: AtomicBool,
    /// True once stray logs have been renamed.
    is_tidy: AtomicBool,
    /// Held while logs are opened or closed, so that none is opened after a clean shutdown.
    is_closed: Mutex<bool>,
}

#[derive(Debug, Default)]
struct Seen {
    image: Arc<Metadata>,
    brokers: Arc<Brokers>,
}

/// A partition of this node whose metadata has changed.
struct Update<'a> {
    id: PartitionId,
    topic: &'a Topic,
    state: &'a PartitionState,
    settings: TopicSettings,
}

impl Replicas {
    /// Like [`Self::open`], but leaves the messages of `outbox` and housekeeping to the caller.
    pub(super) fn new(context: ReplicasContext, outbox: Outbox) -> Self {
        let fetchers = Fetchers::new(FetcherContext {
            me: context.config.node,
            broker_epoch: context.broker_epoch.clone(),
            settings: context.config.fetching.clone(),
            fatal: context.fatal.clone(),
        });
        Self {
            context,
            outbox,
            fetchers,
            throttles: Throttles::default(),
            partitions: RwLock::default(),
            changes: Arc::default(),
            unsynced: Mutex::default(),
            seen: Mutex::default(),
            has_opened: AtomicBool::new(false),
            is_tidy: AtomicBool::new(false),
            is_closed: Mutex::new(false),
        }
    }

    pub(super) fn context(&self) -> &ReplicasContext {
        &self.context
    }

    /// Returns this node's replica of the partition, if any.
    pub(crate) fn get(&self, id: PartitionId) -> Option<Arc<Partition>> {
        self.read().get(&id).cloned()
    }

    pub(crate) fn all(&self) -> Vec<Arc<Partition>> {
        self.read().values().cloned().collect()
    }

    /// Returns the replicas that have unsynced records, without visiting the others.
    pub(super) fn unsynced(&self) -> Vec<Arc<Partition>> {
        let mut ids = self.unsynced.lock().unwrap_or_else(PoisonError::into_inner);
        ids.extend(self.changes.take().into_iter().map(|(_, id)| id));
        let replicas = ids.iter().filter_map(|id| self.get(*id));
        let unsynced: Vec<_> = replicas.filter(|it| it.has_unsynced_records()).collect();
        *ids = unsynced.iter().map(|it| it.id).collect();
        unsynced
    }

    /// Looks up a local replica by topic name and partition index.
    pub(crate) fn by_name(&self, topic: &str, index: i32) -> Option<Arc<Partition>> {
        let id = self.image().0.topic_by_name(topic)?.id;
        self.get(PartitionId { topic: id, index })
    }

    /// Returns the ID of topic `name`, or `None` if the topic or the partition does not exist.
    pub(crate) fn topic_id(&self, name: &str, partition: i32) -> Option<TopicId> {
        self.image().topic_id(name, partition)
    }

    /// Returns the topic's partition count, or 0 if it does not exist.
    pub(crate) fn partition_count(&self, topic: &str) -> i32 {
        let image = self.image();
        let count = image.0.topic_by_name(topic).map_or(0, |topic| topic.partitions.len());
        i32::try_from(count).unwrap_or(i32::MAX)
    }

    /// Returns aggregate replica metrics.
    pub(crate) fn summary(&self) -> Summary {
        let mut summary = Summary::default();
        for partition in self.all() {
            partition.count(&mut summary);
        }
        summary
    }

    fn read(&self) -> std::sync::RwLockReadGuard<'_, BTreeMap<PartitionId, Arc<Partition>>> {
        self.partitions.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> std::sync::RwLockWriteGuard<'_, BTreeMap<PartitionId, Arc<Partition>>> {
        self.partitions.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn image(&self) -> Arc<Metadata> {
        Arc::clone(&self.seen.lock().unwrap_or_else(PoisonError::into_inner).image)
    }

    /// Applies a metadata image: opens and deletes replicas and updates their roles. Must be called
    /// in order from one task. Blocks on disk I/O.
    pub(crate) fn apply(&self, metadata: &Arc<Metadata>) -> Changes {
        let is_closed = self.is_closed.lock().unwrap_or_else(PoisonError::into_inner);
        if *is_closed {
            return Changes::default();
        }
        let (before, changed_brokers) = self.see(metadata);
        let (before, image) = (&before.0, &metadata.0);
        let mut changes = Vec::new();
        let mut topics = image.topics_changed_since(before);
        // Delete first, because a new topic may reuse a deleted topic's name and directory.
        self.delete_removed_replicas((before, image), &topics, &mut changes);
        // The partitions of these topics are updated even if their own metadata is the same.
        let refreshed: BTreeSet<TopicId> = if before.same_broker_settings(image) {
            let hosted = changed_brokers.iter().flat_map(|it| image.partitions_on(*it));
            hosted.map(|(id, _)| id.topic).collect()
        } else {
            image.topics().map(|topic| topic.id).collect()
        };
        topics.extend(&refreshed);
        let mut updates = Vec::new();
        let existing = topics.iter().filter_map(|id| image.topic(*id));
        // Earlier versions let clients create this topic, but its directory holds the quorum's log.
        for topic in existing.filter(|topic| topic.name != METADATA_LOG) {
            let resource = Resource::Topic(topic.name.clone());
            let is_configured =
                !refreshed.contains(&topic.id) && before.same_settings(image, &resource);
            let known = before.topic(topic.id).filter(|_| is_configured);
            updates.extend(self.updates(image, topic, known));
        }
        // Opening logs can take long, so the open ones change their roles first.
        let (open, new): (Vec<_>, Vec<_>) =
            updates.iter().partition(|it| self.get(it.id).is_some());
        for update in open {
            changes.extend(self.get(update.id).and_then(|it| self.update(image, it, update)));
        }
        for updates in new.chunks(OPENED_TOGETHER) {
            let stores = blocking::in_parallel(updates, |update| self.open_store(update));
            for (update, store) in updates.iter().zip(stores) {
                let partition = store.map(|store| self.add(update, store));
                changes.extend(partition.and_then(|it| self.update(image, it, update)));
            }
        }
        self.has_opened.store(true, Ordering::Relaxed);
        self.set_strays_aside(image);
        let gone = topics
            .iter()
            .filter(|id| image.topic(**id).is_none())
            .filter_map(|id| before.topic(*id));
        let topics_deleted = gone.map(|topic| (topic.id, topic.name.clone())).collect();
        Changes { leadership: changes, topics_deleted }
    }

    /// Stores the new image. Returns the previous one, and the brokers whose state has changed.
    fn see(&self, metadata: &Arc<Metadata>) -> (Arc<Metadata>, BTreeSet<NodeId>) {
        let brokers: Brokers =
            metadata.0.brokers().map(|broker| (broker.id, BrokerState::from(broker))).collect();
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        let before = std::mem::replace(&mut seen.image, Arc::clone(metadata));
        let ids = brokers.keys().chain(seen.brokers.keys()).copied();
        let changed: BTreeSet<_> =
            ids.filter(|id| brokers.get(id) != seen.brokers.get(id)).collect();
        if !changed.is_empty() {
            seen.brokers = Arc::new(brokers);
        }
        (before, changed)
    }

    fn brokers(&self) -> Arc<Brokers> {
        Arc::clone(&self.seen.lock().unwrap_or_else(PoisonError::into_inner).brokers)
    }

    /// Returns this node's partitions of `topic` that differ from those of `known`.
    fn updates<'a>(
        &self,
        image: &Image,
        topic: &'a Topic,
        known: Option<&Topic>,
    ) -> Vec<Update<'a>> {
        if known.is_some_and(|known| std::ptr::eq(known, topic)) {
            return Vec::new();
        }
        let settings = topic_settings(image, &topic.name, &self.context.config);
        let changed = topic.partitions.iter().filter(|(index, state)| {
            state.replicas.contains(&self.context.config.node)
                && known.and_then(|known| known.partitions.get(index)) != Some(state)
        });
        let update = |(index, state): (&i32, _)| {
            let id = PartitionId { topic: topic.id, index: *index };
            Update { id, topic, state, settings: settings.clone() }
        };
        changed.map(update).collect()
    }

    fn update(
        &self,
        image: &Image,
        partition: Arc<Partition>,
        update: &Update<'_>,
    ) -> Option<LeadershipChange> {
        let (me, resource) = (self.context.config.node, Resource::Topic(update.topic.name.clone()));
        // A partition misses the changes of brokers that have none of its replicas.
        partition.set_brokers(self.brokers());
        partition.set_settings(update.settings.clone());
        *partition.quotas() = self.throttles.quotas(image, me, &resource, update.id.index);
        let before = partition.progress();
        self.apply_partition(image, &partition, update.state);
        let Progress { leads, leader_epoch, .. } = partition.progress();
        ((before.leads, before.leader_epoch) != (leads, leader_epoch) && (before.leads || leads))
            .then_some(LeadershipChange { partition, leader_epoch, leads })
    }

    fn apply_partition(&self, image: &Image, partition: &Arc<Partition>, state: &PartitionState) {
        let assignment = Assignment::from(state);
        if state.leader == Some(self.context.config.node) {
            self.fetchers.unfollow(partition.id);
            if partition.lead(assignment) {
                tokio::spawn(checkpoint_epochs(Arc::downgrade(partition)));
            }
            return;
        }
        partition.follow(state.leader, &assignment);
        let address = state.leader.and_then(|leader| Some((leader, self.address(image, leader)?)));
        match address {
            Some((leader, address)) => {
                self.fetchers.follow(partition, leader, &address, state.leader_epoch);
            }
            None => self.fetchers.unfollow(partition.id),
        }
    }

    /// Returns the inter-broker address of `broker`.
    fn address(&self, image: &Image, broker: NodeId) -> Option<String> {
        let name = &self.context.config.inter_broker_listener;
        let listener = image.broker(broker)?.listener(name)?;
        Some(format!("{}:{}", listener.host, listener.port))
    }

    /// Opens a log. A failure stops the node, because the controller moves leadership only away from
    /// a node that is gone.
    fn open_store(&self, Update { id, topic, settings, .. }: &Update<'_>) -> Option<Store> {
        let open = || {
            let mut store = Store::open(&self.context.directory, &topic.name, *id, &settings.log)?;
            if self.context.config.durability == Durability::Fsync {
                store.sync_rest()?;
            }
            Ok(store)
        };
        let stop = |reason: StoreError| {
            self.context.fatal.stop(format!("cannot open {}-{}: {reason}", topic.name, id.index));
        };
        open().map_err(stop).ok()
    }

    fn add(
        &self,
        &Update { id, topic, ref settings, .. }: &Update<'_>,
        store: Store,
    ) -> Arc<Partition> {
        let high_watermark = store.checkpointed_high_watermark();
        let partition = Partition::new(
            id,
            Arc::from(&*topic.name),
            (self.context.config.node, self.context.config.durability),
            self.outbox.clone(),
            store,
            high_watermark,
            settings.clone(),
        );
        self.write().insert(id, Arc::clone(&partition));
        partition.report_changes_to(&self.changes);
        partition
    }

    /// Deletes replicas that were reassigned or whose topic was deleted.
    fn delete_removed_replicas(
        &self,
        (before, image): (&Image, &Image),
        topics: &BTreeSet<TopicId>,
        changes: &mut Vec<LeadershipChange>,
    ) {
        let me = self.context.config.node;
        let topics = topics
            .iter()
            .filter_map(|id| before.topic(*id))
            .filter(|it| !image.topic(it.id).is_some_and(|now| std::ptr::eq(now, *it)));
        let gone: Vec<Arc<Partition>> = topics
            .flat_map(|it| {
                it.partitions.keys().map(|index| PartitionId { topic: it.id, index: *index })
            })
            .filter(|id| image.partition(*id).is_none_or(|state| !state.replicas.contains(&me)))
            .filter_map(|id| self.get(id))
            .collect();
        for partition in &gone {
            self.fetchers.unfollow(partition.id);
            self.write().remove(&partition.id);
            let progress = partition.progress();
            if progress.leads {
                changes.push(LeadershipChange {
                    partition: Arc::clone(partition),
                    leader_epoch: progress.leader_epoch,
                    leads: false,
                });
            }
            info!(partition = partition.key(), "no longer a replica; deleting its log");
        }
        // A failure has stopped the node.
        for dir in
            blocking::in_parallel(&gone, |partition| partition.delete()).into_iter().flatten()
        {
            tokio::spawn(remove_deleted_log(dir));
        }
    }

    /// Renames the logs of replicas deleted or reassigned while this node was offline. Runs once
    /// the image has the current broker epoch, and therefore all earlier changes.
    fn set_strays_aside(&self, image: &Image) {
        let me = self.context.config.node;
        let epoch = *self.context.broker_epoch.borrow();
        if image.broker(me).is_none_or(|broker| broker.epoch != epoch)
            || self.is_tidy.swap(true, Ordering::Relaxed)
        {
            return;
        }
        let is_part = |topic: &str, index: i32| {
            let partitions = image.topic_by_name(topic).map(|topic| &topic.partitions);
            let partition = partitions.and_then(|partitions| partitions.get(&index));
            topic == METADATA_LOG || partition.is_some_and(|state| state.replicas.contains(&me))
        };
        if let Err(reason) = self.context.directory.set_strays_aside(is_part) {
            warn!(%reason, "cannot rename stray logs");
        }
    }

    /// Flushes all logs and writes the checkpoints and the clean shutdown marker. After an error,
    /// the next startup runs recovery.
    pub(crate) async fn close(
        self: &Arc<Self>,
        epoch: Option<BrokerEpoch>,
    ) -> Result<(), StoreError> {
        let replicas = Arc::clone(self);
        let closed = blocking::run(move || replicas.close_logs(epoch)).await;
        closed.unwrap_or_else(|error| Err(StoreError::broken(error.to_string())))
    }

    /// Like [`Self::close`], but blocks on disk I/O.
    pub(super) fn close_logs(&self, epoch: Option<BrokerEpoch>) -> Result<(), StoreError> {
        *self.is_closed.lock().unwrap_or_else(PoisonError::into_inner) = true;
        let closed = blocking::in_parallel(&self.all(), |partition| partition.close_log());
        closed.into_iter().collect::<Result<(), _>>()?;
        // The node can fail during its shutdown, and leave a log that needs recovery.
        if let Some(reason) = self.context.fatal.current() {
            return Err(StoreError::broken(reason));
        }
        self.checkpoint()?;
        let directory = &self.context.directory;
        // Do not mark logs clean if they have not been recovered since a crash.
        if self.has_opened.load(Ordering::Relaxed) || directory.previous_epoch().is_some() {
            directory.close(epoch)?;
        }
        Ok(())
    }

    pub(super) fn checkpoint(&self) -> Result<(), StoreError> {
        self.checkpoint_high_watermarks()?;
        self.checkpoint_recovery_points()
    }

    pub(super) fn checkpoint_high_watermarks(&self) -> Result<(), StoreError> {
        self.write_checkpoint(OffsetCheckpoint::HighWatermark, |partition| {
            partition.progress().high_watermark
        })
    }

    pub(super) fn checkpoint_recovery_points(&self) -> Result<(), StoreError> {
        self.write_checkpoint(OffsetCheckpoint::RecoveryPoint, Partition::recovery_point)
    }

    pub(super) fn write_checkpoint(
        &self,
        kind: OffsetCheckpoint,
        of: fn(&Partition) -> Offset,
    ) -> Result<(), StoreError> {
        let entry = |partition: &Arc<Partition>| {
            // During a truncation, the replica still reports offsets that the checkpoints have lost.
            let _tail = partition.file_locks.tail();
            (partition.topic.to_string(), partition.id, of(partition))
        };
        let offsets = || self.all().iter().map(entry).collect();
        self.context.directory.write_checkpoint(kind, offsets).map_err(StoreError::from)
    }
}

/// Checkpoints a new leader's epoch. No write waits for this: an fsync of the log does it too.
async fn checkpoint_epochs(partition: Weak<Partition>) {
    // A failed write has stopped the node.
    let work = move || drop(partition.upgrade().map(|it| it.checkpoint_epochs()));
    if let Err(error) = blocking::BACKGROUND.run(work).await {
        warn!(%error, "cannot write leader-epoch-checkpoint");
    }
}

/// Unlinks the files of a deleted log. The next startup removes whatever remains.
async fn remove_deleted_log(dir: PathBuf) {
    let log = dir.display().to_string();
    let removed = blocking::BACKGROUND.run(move || durable_dir::remove_marked(&dir)).await;
    if let Err(error) = removed.unwrap_or_else(|error| Err(error.into())) {
        warn!(log, %error, "cannot remove the files of a deleted log");
    }
}
