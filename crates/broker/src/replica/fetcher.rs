//! The replica fetcher. One task per source broker fetches all its partitions in each request.
//!
//! The task itself only appends to the page cache. Truncations, deletions and fsyncs run as disk
//! work on the blocking pool, during which their partition is not fetched. The task waits
//! [`DISK_WAIT`] for that work, and then continues with the other partitions.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{
    BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use replication::leader_epoch_cache::EpochEnd;
use replication::partition::{Fenced, on_fenced};
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionId, TopicId};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, info};

use crate::blocking;
use crate::config::Fetching;
use crate::fatal::Fatal;
use crate::net::connection::{Connection, RequestError};
use crate::replica::follow::FromLeader;
use crate::replica::leader_session::LeaderSession;
use crate::replica::partition::Partition;
use crate::replica::partition_fetch::{CHECKS_EPOCHS_TAG, FetchOutcome, PartitionFetch};

const FETCH_VERSION: i16 = 16;
const LIST_OFFSETS_VERSION: i16 = 7;
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;
/// Maximum time that a partition's disk work delays the others. While that work lasts, it also
/// limits their long polls, so that the partition can rejoin without a new connection.
const DISK_WAIT: Duration = Duration::from_millis(20);
/// Delay before a throttled partition checks its quota again.
const THROTTLE_BACKOFF: Duration = Duration::from_millis(100);

/// State shared by a node's fetchers.
#[derive(Clone, Debug)]
pub struct FetcherContext {
    /// This node.
    pub me: NodeId,
    pub broker_epoch: watch::Receiver<BrokerEpoch>,
    pub settings: Fetching,
    /// Stops the node on a disk failure.
    pub fatal: Fatal,
}

/// The fetch state of a partition.
#[derive(Debug)]
struct Followed {
    partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    /// True once the initial truncation check has started (R26).
    started: bool,
    /// Alive while the partition has disk work.
    disk_work: Weak<()>,
    /// End of the backoff after an error.
    not_before: Option<Instant>,
    /// Set when fenced in the current epoch. Fetching resumes only with newer metadata (R32).
    failed: bool,
    /// The last error logged, to suppress repeats.
    last_error: Option<ResponseError>,
}

impl Followed {
    fn has_disk_work(&self) -> bool {
        self.disk_work.strong_count() > 0
    }
}

/// A source broker and the partitions fetched from it.
#[derive(Debug)]
struct Source {
    id: NodeId,
    address: Mutex<String>,
    followed: Mutex<BTreeMap<PartitionId, Followed>>,
    /// Has a permit if a partition was added since [`ready`]. Changes only while `followed` is locked.
    changed: Notify,
    disk_work_done: Notify,
}

impl Source {
    fn new(id: NodeId, address: &str) -> Arc<Self> {
        Arc::new(Self {
            id,
            address: Mutex::new(address.to_owned()),
            followed: Mutex::default(),
            changed: Notify::new(),
            disk_work_done: Notify::new(),
        })
    }
}

/// All fetchers of a node.
#[derive(Debug)]
pub struct Fetchers {
    context: FetcherContext,
    sources: Mutex<BTreeMap<NodeId, Arc<Source>>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Fetchers {
    pub fn new(context: FetcherContext) -> Self {
        Self { context, sources: Mutex::default() }
    }

    /// Starts fetching `partition` from `leader` in `epoch`.
    pub fn follow(
        &self,
        partition: &Arc<Partition>,
        leader: NodeId,
        address: &str,
        epoch: LeaderEpoch,
    ) {
        self.unfollow_elsewhere(partition.id, Some(leader));
        let source = self.source(leader, address);
        let mut followed = lock(&source.followed);
        if followed.get(&partition.id).is_some_and(|known| known.leader_epoch == epoch) {
            return;
        }
        let new = Followed {
            partition: Arc::clone(partition),
            leader_epoch: epoch,
            started: false,
            disk_work: Weak::new(),
            not_before: None,
            failed: false,
            last_error: None,
        };
        followed.insert(partition.id, new);
        source.changed.notify_one();
    }

    /// Stops fetching the partition.
    pub fn unfollow(&self, partition: PartitionId) {
        self.unfollow_elsewhere(partition, None);
    }

    fn unfollow_elsewhere(&self, partition: PartitionId, but: Option<NodeId>) {
        for source in lock(&self.sources).values() {
            if Some(source.id) != but {
                lock(&source.followed).remove(&partition);
            }
        }
    }

    fn source(&self, id: NodeId, address: &str) -> Arc<Source> {
        let mut sources = lock(&self.sources);
        let source = sources.entry(id).or_insert_with(|| {
            let source = Source::new(id, address);
            tokio::spawn(run(Arc::clone(&source), self.context.clone()));
            source
        });
        address.clone_into(&mut lock(&source.address));
        Arc::clone(source)
    }
}

/// Runs the fetch loop for one source broker until the process exits. Sleeps while there are no
/// partitions to fetch.
async fn run(source: Arc<Source>, context: FetcherContext) {
    let mut connection: Option<(Connection, LeaderSession)> = None;
    let mut turn = 0_usize;
    loop {
        turn = turn.wrapping_add(1);
        let Ready { requested, starting, has_disk_work } = ready(&source, &context);
        if !starting.is_empty() {
            await_briefly(starting).await;
            continue;
        }
        if requested.is_empty() {
            connection = connection.filter(|_| has_disk_work);
            wait(&source).await;
            continue;
        }
        let wait_max = context.settings.wait_max;
        let wait_max = if has_disk_work { wait_max.min(DISK_WAIT) } else { wait_max };
        let fetching = fetch(&source, &context, connection.take(), (&requested, turn), wait_max);
        let fetched = tokio::select! {
            biased;
            fetched = fetching => fetched,
            // Abandon the long poll to fetch a newly added partition immediately.
            () = source.changed.notified() => continue,
        };
        let ((mut open, session), response) = match fetched {
            Ok(fetched) => fetched,
            Err(error) => {
                debug!(source = source.id.0, %error, "fetch from leader failed");
                sleep(context.settings.backoff).await;
                continue;
            }
        };
        match take(&source, &context, &mut open, &requested, response).await {
            Ok(disk_work) => await_briefly(disk_work).await,
            Err(reason) => return context.fatal.stop(reason),
        }
        connection = Some((open, session));
    }
}

async fn await_briefly(disk_work: Vec<JoinHandle<()>>) {
    // Work that takes longer continues in its own task.
    let _ = timeout(DISK_WAIT, join_all(disk_work)).await;
}

/// Waits until a partition is added, disk work ends or a backoff expires.
async fn wait(source: &Source) {
    let soonest = lock(&source.followed)
        .values()
        .filter(|followed| !followed.failed && !followed.has_disk_work())
        .filter_map(|followed| followed.not_before)
        .min();
    tokio::select! {
        biased;
        () = source.changed.notified() => {}
        () = source.disk_work_done.notified() => {}
        () = async { sleep_until(soonest.unwrap_or_else(Instant::now)).await }, if soonest.is_some() => {}
    }
}

/// The state of a source's partitions before a fetch.
#[derive(Default)]
struct Ready {
    requested: BTreeMap<PartitionId, PartitionFetch>,
    /// The initial truncation checks that have just started.
    starting: Vec<JoinHandle<()>>,
    has_disk_work: bool,
}

fn ready(source: &Arc<Source>, context: &FetcherContext) -> Ready {
    let now = Instant::now();
    let mut ready = Ready::default();
    let mut all = lock(&source.followed);
    // An earlier permit would abandon the fetch of these partitions, possibly after it was sent.
    source.changed.notified().now_or_never();
    all.retain(|id, followed| {
        if followed.has_disk_work() {
            ready.has_disk_work = true;
            return true;
        }
        if followed.failed || followed.not_before.is_some_and(|not_before| now < not_before) {
            return true;
        }
        let (partition, epoch) = (Arc::clone(&followed.partition), followed.leader_epoch);
        if !std::mem::replace(&mut followed.started, true) {
            let leader = source.id;
            let begin = move || match partition.begin_following(leader, epoch) {
                Ok(()) => Ok(FetchOutcome::Nothing),
                Err(error) => Err(format!("{}: {error}", partition.key())),
            };
            ready.starting.push(start_disk_work(source, context, followed, Box::new(begin)));
            return true;
        }
        if partition.follower_quota().is_some_and(|quota| quota.is_exceeded()) {
            followed.not_before = Some(now + THROTTLE_BACKOFF);
            return true;
        }
        let Some(from) = partition.fetch_from(source.id, epoch) else { return false };
        ready.requested.insert(*id, PartitionFetch { partition, leader: source.id, epoch, from });
        true
    });
    ready
}

/// Blocking work on one partition. It fails only on a disk error.
type DiskWork = Box<dyn FnOnce() -> Result<FetchOutcome, String> + Send>;

/// Runs `work` and then any fsync that the next fetch requires. The partition is not fetched
/// meanwhile, or at all after an error.
fn start_disk_work(
    source: &Arc<Source>,
    context: &FetcherContext,
    followed: &mut Followed,
    work: DiskWork,
) -> JoinHandle<()> {
    let running = Arc::new(());
    followed.disk_work = Arc::downgrade(&running);
    let (source, context) = (Arc::clone(source), context.clone());
    let partition = Arc::clone(&followed.partition);
    let id = partition.id;
    let work = move || {
        let outcome = work()?;
        if partition.must_sync_before_fetch() {
            partition.sync()?;
        }
        Ok(outcome)
    };
    tokio::spawn(async move {
        match blocking::FOREGROUND.run(work).await.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(FetchOutcome::Bad) => back_off(&source, &context, id),
            Ok(FetchOutcome::Grown | FetchOutcome::Nothing) => {}
            Err(reason) => {
                lock(&source.followed).remove(&id);
                context.fatal.stop(reason);
            }
        }
        drop(running);
        source.disk_work_done.notify_one();
    })
}

async fn fetch(
    source: &Source,
    context: &FetcherContext,
    connection: Option<(Connection, LeaderSession)>,
    (requested, turn): (&BTreeMap<PartitionId, PartitionFetch>, usize),
    wait_max: Duration,
) -> Result<((Connection, LeaderSession), FetchResponse), RequestError> {
    let limit = context.settings.socket_timeout;
    let (mut connection, mut session) = if let Some(connection) = connection {
        connection
    } else {
        let address = lock(&source.address).clone();
        (Connection::open(&address, limit).await?, LeaderSession::default())
    };
    let request = request(context, &mut session, requested, turn)
        .with_max_wait_ms(i32::try_from(wait_max.as_millis()).unwrap_or(i32::MAX));
    let response = connection.call(FETCH_VERSION, &request, limit + wait_max).await?;
    session.on_response(response.session_id);
    Ok(((connection, session), response))
}

/// Iterates over `all`, rotated by `turn`.
fn round_robin<K, V>(all: &BTreeMap<K, V>, turn: usize) -> impl Iterator<Item = (&K, &V)> {
    let first = turn % all.len().max(1);
    all.iter().skip(first).chain(all.iter().take(first))
}

/// Builds a Fetch request with the partitions that changed in `session`. Their order rotates so that
/// the response size limit does not starve the last ones of a leader that keeps no session.
fn request(
    context: &FetcherContext,
    session: &mut LeaderSession,
    requested: &BTreeMap<PartitionId, PartitionFetch>,
    turn: usize,
) -> FetchRequest {
    let settings = &context.settings;
    let mut topics: Vec<FetchTopic> = Vec::new();
    for (id, PartitionFetch { epoch, from, .. }) in round_robin(requested, turn) {
        if !session.update(*id, (*epoch, *from)) {
            continue;
        }
        let partition = FetchPartition::default()
            .with_partition(id.index)
            .with_current_leader_epoch(epoch.0)
            .with_fetch_offset(from.offset.0)
            .with_last_fetched_epoch(from.last_epoch.map_or(-1, |epoch| epoch.0))
            .with_log_start_offset(from.log_start.0)
            .with_partition_max_bytes(settings.partition_bytes);
        // Rotation can split a topic's partitions between the start and the end.
        let is_begun = topics.first().is_some_and(|topic| topic.topic_id == id.topic.0);
        let started = if is_begun { topics.first_mut() } else { topics.last_mut() };
        match started {
            Some(topic) if topic.topic_id == id.topic.0 => topic.partitions.push(partition),
            _ => topics.push(
                FetchTopic::default().with_topic_id(id.topic.0).with_partitions(vec![partition]),
            ),
        }
    }
    FetchRequest::default()
        .with_replica_state(
            ReplicaState::default()
                .with_replica_id(BrokerId(context.me.0))
                .with_replica_epoch(context.broker_epoch.borrow().0),
        )
        .with_min_bytes(settings.min_bytes)
        .with_max_bytes(settings.response_bytes)
        .with_session_id(session.id)
        .with_session_epoch(session.epoch)
        .with_forgotten_topics_data(session.forget_others(requested))
        .with_topics(topics)
        .with_unknown_tagged_field(CHECKS_EPOCHS_TAG, Bytes::new())
}

/// Processes a Fetch response and returns the disk work that it started. Fails only on a disk error.
async fn take(
    source: &Arc<Source>,
    context: &FetcherContext,
    connection: &mut Connection,
    requested: &BTreeMap<PartitionId, PartitionFetch>,
    response: FetchResponse,
) -> Result<Vec<JoinHandle<()>>, String> {
    if let Some(error) = response.error_code.err() {
        debug!(source = source.id.0, ?error, "fetch rejected by leader");
        sleep(context.settings.backoff).await;
        return Ok(Vec::new());
    }
    let mut started = Vec::new();
    for topic in response.responses {
        for reply in topic.partitions {
            let id = PartitionId { topic: TopicId(topic.topic_id), index: reply.partition_index };
            let Some(requested) = requested.get(&id) else { continue };
            if let Some((records, quota)) =
                reply.records.as_ref().zip(requested.partition.follower_quota())
            {
                quota.record(records.len());
            }
            let work: DiskWork = match from_leader(reply) {
                Ok(response) if requested.changes_files(&response) => {
                    let requested = requested.clone();
                    Box::new(move || requested.apply_fetched(&response))
                }
                Ok(response) => match requested.apply_fetched(&response)? {
                    FetchOutcome::Grown if requested.partition.must_sync_before_fetch() => {
                        Box::new(|| Ok(FetchOutcome::Grown))
                    }
                    FetchOutcome::Grown | FetchOutcome::Nothing => continue,
                    FetchOutcome::Bad => {
                        back_off(source, context, id);
                        continue;
                    }
                },
                Err(ResponseError::OffsetOutOfRange) => {
                    match leader_range(context, connection, requested).await {
                        Ok(range) => {
                            let requested = requested.clone();
                            Box::new(move || requested.out_of_range(range))
                        }
                        Err(reason) => {
                            debug!(
                                partition = requested.partition.key(),
                                reason, "cannot list the leader's log start and end offsets"
                            );
                            back_off(source, context, id);
                            continue;
                        }
                    }
                }
                Err(error) => {
                    rejected(source, context, id, requested, error);
                    continue;
                }
            };
            // In a later epoch the response is stale, and the initial check syncs the log.
            if let Some(followed) = lock(&source.followed).get_mut(&id)
                && followed.leader_epoch == requested.epoch
            {
                started.push(start_disk_work(source, context, followed, work));
            }
        }
    }
    Ok(started)
}

fn from_leader(response: PartitionData) -> Result<FromLeader, ResponseError> {
    if let Some(error) = response.error_code.err() {
        return Err(error);
    }
    let (epoch, end) = (response.diverging_epoch.epoch, response.diverging_epoch.end_offset);
    let diverging = EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) };
    Ok(FromLeader {
        records: response.records.unwrap_or_default(),
        high_watermark: Offset(response.high_watermark),
        log_start: Offset(response.log_start_offset),
        diverging: (epoch >= 0 && end >= 0).then_some(diverging),
    })
}

fn rejected(
    source: &Source,
    context: &FetcherContext,
    id: PartitionId,
    requested: &PartitionFetch,
    error: ResponseError,
) {
    if is_fenced(error) {
        let mut followed = lock(&source.followed);
        if let Some(followed) = followed.get_mut(&id)
            && on_fenced(requested.epoch, followed.leader_epoch) == Fenced::Failed
        {
            info!(
                partition = requested.partition.key(),
                leader_epoch = requested.epoch.0,
                "fetch fenced in the current leader epoch; waiting for newer metadata"
            );
            followed.failed = true;
        }
        return;
    }
    if let Some(followed) = lock(&source.followed).get_mut(&id)
        && followed.last_error.replace(error) != Some(error)
    {
        info!(
            partition = requested.partition.key(),
            leader_epoch = requested.epoch.0,
            source = source.id.0,
            ?error,
            "fetch rejected for this partition"
        );
    }
    back_off(source, context, id);
}

/// Returns true if only newer metadata can resolve the error. `UNKNOWN_LEADER_EPOCH` is retried,
/// because the leader will soon learn its epoch.
fn is_fenced(error: ResponseError) -> bool {
    error == ResponseError::FencedLeaderEpoch
}

fn back_off(source: &Source, context: &FetcherContext, id: PartitionId) {
    if let Some(followed) = lock(&source.followed).get_mut(&id) {
        followed.not_before = Some(Instant::now() + context.settings.backoff);
    }
}

/// Returns the leader's log start and end offsets.
async fn leader_range(
    context: &FetcherContext,
    connection: &mut Connection,
    requested: &PartitionFetch,
) -> Result<(Offset, Offset), String> {
    let latest = leader_offset(context, connection, requested, LATEST).await?;
    Ok((leader_offset(context, connection, requested, EARLIEST).await?, latest))
}

async fn leader_offset(
    context: &FetcherContext,
    connection: &mut Connection,
    requested: &PartitionFetch,
    timestamp: i64,
) -> Result<Offset, String> {
    let partition = ListOffsetsPartition::default()
        .with_partition_index(requested.partition.id.index)
        .with_current_leader_epoch(requested.epoch.0)
        .with_timestamp(timestamp);
    let topic = TopicName(StrBytes::from_string(requested.partition.topic.to_string()));
    let request =
        ListOffsetsRequest::default().with_replica_id(BrokerId(context.me.0)).with_topics(vec![
            ListOffsetsTopic::default().with_name(topic).with_partitions(vec![partition]),
        ]);
    let limit: Duration = context.settings.socket_timeout;
    let response = connection
        .call(LIST_OFFSETS_VERSION, &request, limit)
        .await
        .map_err(|error| error.to_string())?;
    let reply = response
        .topics
        .first()
        .and_then(|topic| topic.partitions.first())
        .ok_or("the ListOffsets response omits the partition")?;
    match reply.error_code.err() {
        None => Ok(Offset(reply.offset)),
        Some(error) => Err(format!("{error:?}")),
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_response::FetchableTopicResponse;

    use super::*;
    use crate::log::batch::tests::batch;
    use crate::replica::tests::{follows, new, new_with_index, open};
    use crate::server::tests::TestNode;

    fn context(leader: &TestNode) -> FetcherContext {
        FetcherContext {
            me: NodeId(2),
            broker_epoch: watch::channel(BrokerEpoch::BYPASS).1,
            settings: leader.config.fetching.clone(),
            fatal: Fatal::default(),
        }
    }

    /// Returns fetchers for node 1 whose task does not run.
    async fn idle_fetchers() -> (Fetchers, Arc<Source>, TestNode) {
        let (leader, source) = (TestNode::start().await, Source::new(NodeId(1), ""));
        let fetchers = Fetchers::new(context(&leader));
        lock(&fetchers.sources).insert(source.id, Arc::clone(&source));
        (fetchers, source, leader)
    }

    #[tokio::test]
    async fn partition_with_slow_files_is_left_out_of_fetches_until_they_are_done() {
        let (fetchers, source, _leader) = idle_fetchers().await;
        let [slow, fast] = [0, 1].map(|index| new_with_index(2, index));
        for replica in [&slow, &fast] {
            follows(replica, 1, 0, &[1]);
            fetchers.follow(&replica.partition, source.id, "", LeaderEpoch(0));
        }
        let requested = || {
            let Ready { requested, has_disk_work, .. } = ready(&source, &fetchers.context);
            (requested.keys().map(|id| id.index).collect::<Vec<_>>(), has_disk_work)
        };
        let stalled = slow.partition.begin_head_edit();
        let mut starting = ready(&source, &fetchers.context).starting;
        starting.remove(1).await.unwrap();
        assert_eq!(requested(), (vec![1], true));
        drop(stalled);
        starting.remove(0).await.unwrap();
        assert_eq!(requested(), (vec![0, 1], false));
    }

    #[tokio::test]
    async fn fetch_is_abandoned_only_for_a_partition_that_it_lacks() {
        let (fetchers, source, _leader) = idle_fetchers().await;
        let follow = |index| {
            let replica = new_with_index(2, index);
            follows(&replica, 1, 0, &[1]);
            fetchers.follow(&replica.partition, source.id, "", LeaderEpoch(0));
            replica
        };
        let is_abandoned = || source.changed.notified().now_or_never().is_some();
        let _first = follow(0);
        join_all(ready(&source, &fetchers.context).starting).await;
        assert_eq!(ready(&source, &fetchers.context).requested.len(), 1);
        assert!(!is_abandoned());
        let _second = follow(1);
        assert!(is_abandoned());
    }

    /// The leader counts records as replicated up to the fetch offset.
    #[tokio::test]
    async fn follower_syncs_before_next_fetch() {
        let (fetchers, source, mut leader) = idle_fetchers().await;
        let follower = open(2, tempfile::tempdir().unwrap(), 0, true);
        let (partition, context) = (&follower.partition, &fetchers.context);
        follows(&follower, 1, 0, &[1]);
        fetchers.follow(partition, source.id, "", LeaderEpoch(0));
        join_all(ready(&source, context).starting).await;
        let data = PartitionData::default().with_records(Some(batch(0, 0, 3).into()));
        let topic = FetchableTopicResponse::default().with_topic_id(partition.id.topic.0);
        let response =
            FetchResponse::default().with_responses(vec![topic.with_partitions(vec![data])]);
        let requested = ready(&source, context).requested;
        let disk_work = take(&source, context, &mut leader.client, &requested, response).await;
        assert!(ready(&source, context).requested.is_empty());
        join_all(disk_work.unwrap()).await;
        assert_eq!(partition.recovery_point(), Offset(3));
    }

    /// Regression test: the last partitions starved when every response was full.
    #[test]
    fn partition_order_rotates_between_fetches() {
        let all = BTreeMap::from([(1, 'a'), (2, 'b'), (3, 'c')]);
        let order = |turn| round_robin(&all, turn).map(|(key, _)| *key).collect::<Vec<_>>();
        assert_eq!([0, 1, 2, 3].map(order), [[1, 2, 3], [2, 3, 1], [3, 1, 2], [1, 2, 3]]);
        assert_eq!(round_robin(&BTreeMap::<i32, i32>::new(), 4).count(), 0);
    }

    /// Metadata may reach a follower before the leader.
    #[test]
    fn unknown_leader_epoch_does_not_fence_follower() {
        assert!(!is_fenced(ResponseError::UnknownLeaderEpoch));
    }

    #[tokio::test]
    async fn follower_below_leader_log_start_resumes_at_that_offset() {
        let mut leader = TestNode::start().await;
        leader.produce(0, 6).await;
        leader.delete_records(2).await;
        let follower = new(2);
        follows(&follower, 1, 0, &[1]);
        let (id, epoch) = (NodeId(1), LeaderEpoch(0));
        let context = context(&leader);
        let from = follower.partition.fetch_from(id, epoch).unwrap();
        let request =
            PartitionFetch { partition: Arc::clone(&follower.partition), leader: id, epoch, from };
        let range = leader_range(&context, &mut leader.client, &request).await.unwrap();
        request.out_of_range(range).unwrap();
        let from = follower.partition.fetch_from(id, epoch).unwrap();
        assert_eq!((from.log_start, from.offset), (Offset(2), Offset(2)));
    }
}
