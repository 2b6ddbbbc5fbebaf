//! The replica fetcher. One task per source broker fetches all its partitions in one session.
//!
//! Before each request, the task visits only the partitions that are *due*: those that the last
//! response, disk work, metadata or the end of a backoff may have changed.
//!
//! The task itself only appends to the page cache. Truncations, deletions and fsyncs run as disk
//! work on the blocking pool, during which their partition is not fetched. The task waits
//! [`DISK_WAIT`] for that work, and then continues with the other partitions. When a partition
//! becomes ready during a long poll, the task asks the leader to respond at once.

mod messages;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::FetchResponse;
use replication::partition::{Fenced, on_fenced};
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, PartitionId, TopicId};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{debug, info};

use self::messages::{from_leader, leader_range, request};
use crate::blocking;
use crate::config::Fetching;
use crate::fatal::Fatal;
use crate::net::connection::{Connection, RequestError};
use crate::replica::leader_session::LeaderSession;
use crate::replica::partition::Partition;
use crate::replica::partition_fetch::{FetchOutcome, PartitionFetch};
use crate::replica::throttle::Quota;

const FETCH_VERSION: i16 = 16;
/// Maximum time that a partition's disk work delays the others.
const DISK_WAIT: Duration = Duration::from_millis(20);
/// Time beyond a long poll for which a new partition waits for the connection, which may be dead.
const RECONNECT_AFTER: Duration = Duration::from_millis(250);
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

/// The partitions that are fetched from one broker.
#[derive(Debug, Default)]
struct Partitions {
    all: BTreeMap<PartitionId, Followed>,
    /// The partitions to visit before the next request, including removed ones.
    due: BTreeSet<PartitionId>,
    /// The times at which partitions become due.
    backoffs: BTreeSet<(Instant, PartitionId)>,
}

impl Partitions {
    /// Returns the state of the partition of `fetch`, unless it is in another epoch by now.
    fn of(&mut self, fetch: &PartitionFetch) -> Option<&mut Followed> {
        self.all.get_mut(&fetch.partition.id).filter(|it| it.leader_epoch == fetch.epoch)
    }

    fn remove(&mut self, id: PartitionId) {
        if self.all.remove(&id).is_some() {
            self.due.insert(id);
        }
    }

    fn back_off(&mut self, id: PartitionId, epoch: LeaderEpoch, delay: Duration) {
        if let Some(followed) = self.all.get_mut(&id).filter(|it| it.leader_epoch == epoch) {
            let until = Instant::now() + delay;
            followed.not_before = Some(until);
            self.backoffs.insert((until, id));
        }
    }
}

/// A source broker and the partitions fetched from it.
#[derive(Debug)]
struct Source {
    id: NodeId,
    address: Mutex<String>,
    partitions: Mutex<Partitions>,
    /// Has a permit if a partition was added since [`prepare`]. Changes only while `partitions` is
    /// locked, and so does the next field.
    changed: Notify,
    disk_work_done: Notify,
}

impl Source {
    fn new(id: NodeId, address: &str) -> Arc<Self> {
        Arc::new(Self {
            id,
            address: Mutex::new(address.to_owned()),
            partitions: Mutex::default(),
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
    pub(crate) fn new(context: FetcherContext) -> Self {
        Self { context, sources: Mutex::default() }
    }

    /// Starts fetching `partition` from `leader` in `epoch`.
    pub(crate) fn follow(
        &self,
        partition: &Arc<Partition>,
        leader: NodeId,
        address: &str,
        epoch: LeaderEpoch,
    ) {
        self.unfollow_elsewhere(partition.id, Some(leader));
        let source = self.source(leader, address);
        let mut partitions = lock(&source.partitions);
        partitions.due.insert(partition.id);
        let followed = &mut partitions.all;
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
    pub(crate) fn unfollow(&self, partition: PartitionId) {
        self.unfollow_elsewhere(partition, None);
    }

    /// Makes the next request report the partition's new log start offset or first dirty offset.
    pub(super) fn revisit(&self, partition: PartitionId) {
        for source in lock(&self.sources).values() {
            let mut partitions = lock(&source.partitions);
            if partitions.all.contains_key(&partition) {
                partitions.due.insert(partition);
            }
        }
    }

    fn unfollow_elsewhere(&self, partition: PartitionId, but: Option<NodeId>) {
        for source in lock(&self.sources).values() {
            if Some(source.id) != but {
                lock(&source.partitions).remove(partition);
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
    let (mut connection, mut session) = (None, LeaderSession::default());
    let (mut turn, mut has_failed) = (0_usize, false);
    loop {
        turn = turn.wrapping_add(1);
        let starting = prepare(&source, &context, &mut session);
        if !starting.is_empty() {
            await_briefly(starting).await;
            continue;
        }
        if session.fetches.is_empty() {
            if !lock(&source.partitions).all.values().any(Followed::has_disk_work) {
                connection = None;
            }
            wait(&source).await;
            continue;
        }
        let hurry = Notify::new();
        let fetched = tokio::select! {
            biased;
            fetched = fetch(&source, &context, connection.take(), (&mut session, turn), &hurry) => fetched,
            () = overdue(&source, &context, &hurry) => continue,
        };
        let (mut open, response) = match fetched {
            Ok(fetched) => fetched,
            Err(error) => {
                if !std::mem::replace(&mut has_failed, true) {
                    info!(source = source.id.0, %error, "fetch from leader failed; retrying");
                }
                sleep(context.settings.backoff).await;
                continue;
            }
        };
        has_failed = false;
        match take(&source, &context, &mut open, &session.fetches, response).await {
            Ok(disk_work) => await_briefly(disk_work).await,
            Err(reason) => return context.fatal.stop(reason),
        }
        connection = Some(open);
    }
}

/// Notifies `hurry` when a partition becomes ready during a fetch. Returns if a new partition has
/// waited too long for that fetch to end.
async fn overdue(source: &Source, context: &FetcherContext, hurry: &Notify) {
    tokio::select! {
        biased;
        () = source.changed.notified() => {}
        () = source.disk_work_done.notified() => {
            hurry.notify_one();
            source.changed.notified().await;
        }
    }
    hurry.notify_one();
    sleep(context.settings.wait_max + RECONNECT_AFTER).await;
}

async fn await_briefly(disk_work: Vec<JoinHandle<()>>) {
    // Work that takes longer continues in its own task.
    let _ = timeout(DISK_WAIT, join_all(disk_work)).await;
}

/// Waits until a partition is added, disk work ends or a backoff expires.
async fn wait(source: &Source) {
    let soonest = lock(&source.partitions).backoffs.first().map(|(until, _)| *until);
    tokio::select! {
        biased;
        () = source.changed.notified() => {}
        () = source.disk_work_done.notified() => {}
        () = async { sleep_until(soonest.unwrap_or_else(Instant::now)).await }, if soonest.is_some() => {}
    }
}

/// Updates the due partitions in `session`. Returns the initial truncation checks that it started.
fn prepare(
    source: &Arc<Source>,
    context: &FetcherContext,
    session: &mut LeaderSession,
) -> Vec<JoinHandle<()>> {
    let (now, mut starting) = (Instant::now(), Vec::new());
    let mut partitions = lock(&source.partitions);
    // An earlier permit would hurry the fetch that includes these partitions.
    source.changed.notified().now_or_never();
    source.disk_work_done.notified().now_or_never();
    while let Some(&(until, id)) = partitions.backoffs.first().filter(|(until, _)| *until <= now) {
        partitions.backoffs.remove(&(until, id));
        partitions.due.insert(id);
    }
    for id in std::mem::take(&mut partitions.due) {
        let is_ready = |it: &&mut Followed| {
            !it.has_disk_work() && !it.failed && it.not_before.is_none_or(|until| until <= now)
        };
        let Some(followed) = partitions.all.get_mut(&id).filter(is_ready) else {
            session.update(id, None);
            continue;
        };
        let (partition, leader, epoch) =
            (Arc::clone(&followed.partition), source.id, followed.leader_epoch);
        let quota = partition.follower_quota();
        let fetch = if !std::mem::replace(&mut followed.started, true) {
            let begin = move || match partition.begin_following(leader, epoch) {
                Ok(()) => Ok(FetchOutcome::Nothing),
                Err(error) => Err(format!("{}: {error}", partition.key())),
            };
            starting.push(start_disk_work(source, context, followed, Box::new(begin)));
            None
        } else if quota.as_ref().is_some_and(Quota::is_exceeded) {
            partitions.back_off(id, epoch, THROTTLE_BACKOFF);
            None
        } else if let Some(from) = partition.fetch_from(leader, epoch) {
            // Other partitions can use up the quota.
            partitions.due.extend(quota.map(|_| id));
            Some(PartitionFetch { partition, leader, epoch, from })
        } else {
            partitions.all.remove(&id);
            None
        };
        session.update(id, fetch);
    }
    starting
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
    let (id, epoch) = (partition.id, followed.leader_epoch);
    let work = move || {
        let outcome = work()?;
        if partition.must_sync_before_fetch() {
            partition.sync()?;
        }
        Ok(outcome)
    };
    tokio::spawn(async move {
        let outcome = blocking::FOREGROUND.run(work).await;
        let mut partitions = lock(&source.partitions);
        match outcome.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(FetchOutcome::Bad) => partitions.back_off(id, epoch, context.settings.backoff),
            Ok(FetchOutcome::Grown | FetchOutcome::Nothing) => {}
            Err(reason) => {
                partitions.remove(id);
                context.fatal.stop(reason);
            }
        }
        drop(running);
        partitions.due.insert(id);
        source.disk_work_done.notify_one();
    })
}

async fn fetch(
    source: &Source,
    context: &FetcherContext,
    connection: Option<Connection>,
    (session, turn): (&mut LeaderSession, usize),
    hurry: &Notify,
) -> Result<(Connection, FetchResponse), RequestError> {
    let (limit, wait_max) = (context.settings.socket_timeout, context.settings.wait_max);
    let mut connection = if let Some(connection) = connection {
        connection
    } else {
        // A session ends with its connection.
        session.reset();
        let address = lock(&source.address).clone();
        Connection::open(&address, limit).await?
    };
    let request = request(context, session, turn)
        .with_max_wait_ms(i32::try_from(wait_max.as_millis()).unwrap_or(i32::MAX));
    let response = connection.poll(FETCH_VERSION, &request, limit + wait_max, Some(hurry)).await?;
    session.on_response(response.session_id);
    Ok((connection, response))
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
            lock(&source.partitions).due.insert(id);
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
                        back_off(source, context, requested);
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
                            back_off(source, context, requested);
                            continue;
                        }
                    }
                }
                Err(error) => {
                    rejected(source, context, requested, error);
                    continue;
                }
            };
            // In a later epoch the response is stale, and the initial check syncs the log.
            if let Some(followed) = lock(&source.partitions).of(requested) {
                started.push(start_disk_work(source, context, followed, work));
            }
        }
    }
    Ok(started)
}

fn rejected(
    source: &Source,
    context: &FetcherContext,
    requested: &PartitionFetch,
    error: ResponseError,
) {
    if is_fenced(error) {
        let mut partitions = lock(&source.partitions);
        if let Some(followed) = partitions.all.get_mut(&requested.partition.id)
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
    if let Some(followed) = lock(&source.partitions).of(requested)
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
    back_off(source, context, requested);
}

/// Returns true if only newer metadata can resolve the error. `UNKNOWN_LEADER_EPOCH` is retried,
/// because the leader will soon learn its epoch.
fn is_fenced(error: ResponseError) -> bool {
    error == ResponseError::FencedLeaderEpoch
}

fn back_off(source: &Source, context: &FetcherContext, fetch: &PartitionFetch) {
    lock(&source.partitions).back_off(fetch.partition.id, fetch.epoch, context.settings.backoff);
}

#[cfg(test)]
mod tests;
