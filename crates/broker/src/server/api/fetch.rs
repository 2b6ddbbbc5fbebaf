//! Fetch for consumers and followers. Waits for records without polling.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint,
    PartitionData,
};
use kafka_protocol::messages::{FetchRequest, FetchResponse, fetch_request};
use kafka_protocol::protocol::StrBytes;
use replication::types::{BrokerEpoch, LeaderEpoch, NodeId, Offset};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use crate::log::LogSlice;
use crate::log::file_cache::Lease;
use crate::replica::{
    CHECKS_EPOCHS_TAG, FetchedByFollower, Found, FoundTransactions, Isolation, Partition, Progress,
    Quota, ReadRequest, Requester,
};
use crate::server::budget::{Budget, Share};
use crate::server::fetch_session::FetchSession;
use crate::server::read_replica::preferred_follower;
use crate::server::request::{Handling, IncomingRequest, Part, Reply, decode, encode};
use crate::server::served_api::ServedApi;
use crate::server::services::{NodeServices, TopicRef};
use crate::wire::field::{Request, array, int8, int32, int32s, int64, string, structure, uuid};
use crate::wire::header::Header;
use crate::wire::split_response::{Outside, encode_split};

/// First version that allows fetching from a follower (KIP-392).
const FIRST_WITH_FOLLOWER_FETCH: i16 = 11;
/// Minimum response memory to reserve for a fetch.
const MIN_RESERVATION_BYTES: usize = 64 * 1024;
/// Maximum wait for response memory, after which the fetch returns no records.
const MEMORY_WAIT: Duration = Duration::from_millis(100);

/// One partition of a fetch.
struct FetchTarget {
    topic: usize,
    index: i32,
    replica: Result<Arc<Partition>, ResponseError>,
    read: ReadRequest,
    isolation: Isolation,
    /// The follower to which the consumer is directed instead of receiving records.
    redirect: Option<NodeId>,
    /// For a follower that serves consumers, the high watermark that it knows, or -1.
    known_high_watermark: Option<i64>,
    /// For a follower with a session, the highest log start offset that it has or was sent.
    known_log_start: Option<Offset>,
    /// The quota of a throttled follower.
    quota: Option<Quota>,
    /// False for a consumer that is redirected, or a follower that has exceeded its quota.
    gets_records: bool,
}

pub(in crate::server) static FETCH: ServedApi = ServedApi::by_brokers(
    (4, 17),
    Request::of::<FetchRequest>(&[
        string("cluster_id").since(12).nullable().tagged(0),
        int32("replica_id").until(14),
        structure("replica_state")
            .since(15)
            .tagged(1)
            .of::<fetch_request::ReplicaState>(&[int32("replica_id"), int64("replica_epoch")]),
        int32("max_wait_ms"),
        int32("min_bytes"),
        int32("max_bytes"),
        int8("isolation_level"),
        int32("session_id").since(7),
        int32("session_epoch").since(7),
        array("topics").of::<fetch_request::FetchTopic>(&[
            string("topic").until(12),
            uuid("topic_id").since(13),
            array("partitions").of::<FetchPartition>(&[
                int32("partition"),
                int32("current_leader_epoch").since(9),
                int64("fetch_offset"),
                int32("last_fetched_epoch").since(12),
                int64("log_start_offset").since(5),
                int32("partition_max_bytes"),
                uuid("replica_directory_id").since(17).tagged(0),
                int64("high_watermark").since(18).tagged(1),
            ]),
        ]),
        array("forgotten_topics_data").since(7).of::<fetch_request::ForgottenTopic>(&[
            string("topic").until(12),
            uuid("topic_id").since(13),
            int32s("partitions"),
        ]),
        string("rack_id").since(11),
    ]),
    begin,
);

fn begin(incoming: IncomingRequest, services: Arc<NodeServices>) -> Handling {
    Handling::started(async move {
        let respond = match decode(&incoming) {
            Ok(request) => respond(request, &incoming, &services).await,
            Err(error) => Err(error),
        };
        Reply::or_close(respond, &incoming.header)
    })
}

/// Builds the Fetch response, which holds its memory reservation until it is sent.
async fn respond(
    mut request: FetchRequest,
    incoming: &IncomingRequest,
    services: &NodeServices,
) -> anyhow::Result<Reply> {
    let mut session = incoming.origin.fetch_session.lock().await;
    if let Err(error) = FetchSession::apply(&mut session, &mut request, incoming.header.api_version)
    {
        return encode(&incoming.header, &FetchResponse::default().with_error_code(error.code()));
    }
    let millis = u64::try_from(request.max_wait_ms).unwrap_or(0);
    let until = Instant::now() + Duration::from_millis(millis);
    // Even a limit of 0 admits the first batch.
    let most = size(request.max_bytes).max(1).min(services.config.limits.fetch_bytes);
    let least = size(request.min_bytes).min(most);
    let mut targets = targets(&request, incoming.header.api_version, services);
    let used = session.as_ref().filter(|_| FetchSession::is_used_by(&request));
    for target in &mut targets {
        target.prepare_for_follower(used.map(|it| (it, &request.topics[target.topic])));
    }
    if services.config.racks.selects_by_rack {
        enable_follower_reads(&mut targets, &request, used, services);
    }
    let statuses = targets.iter_mut().map(|target| match target.inspect() {
        Some(found) if found.diverging.is_none() && target.redirect.is_none() => {
            FetchStatus::CanWait
        }
        _ => FetchStatus::Settled,
    });
    if !is_settled(statuses) {
        tokio::select! {
            biased;
            () = await_bytes(&targets, least as u64, until) => {}
            () = incoming.origin.closed() => {}
        }
    }
    for target in &mut targets {
        target.read.records_progress = false;
    }
    let readable = readable(&targets).min(most as u64);
    let mut share =
        share(&incoming.origin.responses, usize::try_from(readable).unwrap_or(most)).await;
    let most = share.as_ref().map_or(0, Share::bytes).min(most);
    let (mut response, mut slices) = read_all(&request, &targets, most, incoming, services);
    if let Some(share) = &mut share {
        // Records that are sent with sendfile take no memory while the client reads them.
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        share.shrink_to(partitions.filter_map(|it| it.records.as_ref()).map(Bytes::len).sum());
    }
    if let Some(open) = session.as_mut().filter(|_| FetchSession::is_used_by(&request)) {
        omit_unchanged(open, &mut response, &mut slices);
        match open.id_if_open() {
            Some(id) => response.session_id = id,
            None => *session = None,
        }
    }
    if slices.is_empty() {
        return Ok(match encode(&incoming.header, &response)? {
            Reply::Frame { bytes, .. } => Reply::Frame { bytes, held: share },
            other => other,
        });
    }
    let (parts, leases) = parts(&incoming.header, response, slices)?;
    Ok(Reply::Split { parts, held: share, leases })
}

/// Records that are sent with sendfile, and their position in the response.
struct SliceAt {
    /// Index of the topic in the response, and of the partition in the topic.
    place: (usize, usize),
    slice: LogSlice,
    lease: Lease,
}

/// Returns a lease if `found` has a slice that `request` can take. If none is left, reads the slice
/// into memory, so that unread responses cannot keep any number of files open.
fn lease_or_read(
    found: &mut Found,
    request: &FetchRequest,
    requester: &Requester,
) -> Result<Option<Lease>, ResponseError> {
    let takes_slices = !matches!(requester, Requester::Follower(_))
        || request.unknown_tagged_fields.contains_key(&CHECKS_EPOCHS_TAG);
    let lease = found.slice.as_ref().filter(|_| takes_slices).and_then(|_| Lease::take());
    if lease.is_none() {
        found.copy_slice(requester)?;
    }
    Ok(lease)
}

/// Removes the partitions that the session's client already knows, and moves `slices` accordingly.
fn omit_unchanged(
    session: &mut FetchSession,
    response: &mut FetchResponse,
    slices: &mut [SliceAt],
) {
    let mut slices = slices.iter_mut().peekable();
    for (number, mut topic) in std::mem::take(&mut response.responses).into_iter().enumerate() {
        for (index, data) in std::mem::take(&mut topic.partitions).into_iter().enumerate() {
            let slice = slices.next_if(|slice| slice.place == (number, index));
            let is_buffered = data.records.as_ref().is_some_and(|records| !records.is_empty());
            if session.must_send(&topic, &data, is_buffered || slice.is_some()) {
                if let Some(slice) = slice {
                    slice.place = (response.responses.len(), topic.partitions.len());
                }
                topic.partitions.push(data);
            }
        }
        if !topic.partitions.is_empty() {
            response.responses.push(topic);
        }
    }
}

fn parts(
    header: &Header,
    response: FetchResponse,
    slices: Vec<SliceAt>,
) -> anyhow::Result<(Vec<Part>, Vec<Lease>)> {
    let outside: Vec<Outside> =
        slices.iter().map(|at| Outside { place: at.place, bytes: at.slice.bytes() }).collect();
    let pieces = encode_split(header.api_version, header.correlation_id, response, &outside)?;
    let (slices, leases): (Vec<_>, _) = slices.into_iter().map(|at| (at.slice, at.lease)).unzip();
    let mut slices = slices.into_iter().map(Part::Log);
    let parts = pieces.into_iter().flat_map(|piece| [Some(Part::Memory(piece)), slices.next()]);
    Ok((parts.flatten().collect(), leases))
}

/// The result of the initial check of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchStatus {
    /// An error or log divergence, which waiting cannot change.
    Settled,
    /// More records may come.
    CanWait,
}

/// Returns true if the response must be sent immediately. Must not short-circuit: each check
/// records the follower's position, without which it would drop out of the ISR.
fn is_settled(statuses: impl Iterator<Item = FetchStatus>) -> bool {
    let mut settled = false;
    for inspect in statuses {
        settled |= inspect == FetchStatus::Settled;
    }
    settled
}

fn size(bytes: i32) -> usize {
    usize::try_from(bytes).unwrap_or(0)
}

async fn share(budget: &Budget, bytes: usize) -> Option<Share> {
    let least = MIN_RESERVATION_BYTES.min(bytes);
    match budget.take_now(bytes, least) {
        Some(share) => Some(share),
        None => timeout(MEMORY_WAIT, budget.take(least)).await.ok(),
    }
}

fn targets(request: &FetchRequest, version: i16, services: &NodeServices) -> Vec<FetchTarget> {
    let follower = follower_of(request);
    let mut all = Vec::new();
    for (topic, requested) in request.topics.iter().enumerate() {
        let of = TopicRef { name: &requested.topic, id: requested.topic_id };
        for partition in &requested.partitions {
            all.push(FetchTarget::new(
                (topic, partition.partition),
                services.replica(of, partition.partition),
                read_request(partition, follower, version),
                Isolation::from_level(request.isolation_level),
            ));
        }
    }
    all
}

/// Directs consumers to their rack, and ends a follower's wait when the high watermark advances, so
/// that its consumers do not lag by `replica.fetch.wait.max.ms` (KIP-392).
fn enable_follower_reads(
    targets: &mut [FetchTarget],
    request: &FetchRequest,
    session: Option<&FetchSession>,
    services: &NodeServices,
) {
    let metadata = services.image();
    for target in targets {
        match (&target.replica, target.read.asker) {
            (_, Requester::Follower(_)) => {
                let topic = &request.topics[target.topic];
                target.known_high_watermark =
                    session.map(|it| it.sent(topic, target.index).map_or(-1, |sent| sent.0));
            }
            (Ok(replica), _) if !request.rack_id.is_empty() => {
                target.redirect =
                    preferred_follower(replica, &metadata.0, &request.rack_id, target.read.from);
                target.gets_records = target.redirect.is_none();
            }
            _ => {}
        }
    }
}

/// Returns the fetching broker, or `None` for a consumer (replica ID -1).
fn follower_of(request: &FetchRequest) -> Option<(NodeId, BrokerEpoch)> {
    let (id, epoch) = match request.replica_id.0 {
        -1 => (request.replica_state.replica_id.0, request.replica_state.replica_epoch),
        id => (id, -1),
    };
    (id >= 0).then_some((NodeId(id), BrokerEpoch(epoch)))
}

fn read_request(
    partition: &FetchPartition,
    follower: Option<(NodeId, BrokerEpoch)>,
    version: i16,
) -> ReadRequest {
    let known = |epoch: i32| (epoch >= 0).then_some(LeaderEpoch(epoch));
    let requester = match follower {
        None => Requester::Consumer { leader_only: version < FIRST_WITH_FOLLOWER_FETCH },
        Some((from, broker_epoch)) => Requester::Follower(FetchedByFollower {
            from,
            broker_epoch,
            log_start: Offset(partition.log_start_offset),
        }),
    };
    ReadRequest {
        asker: requester,
        from: Offset(partition.fetch_offset),
        max_bytes: size(partition.partition_max_bytes),
        at_least_one: false,
        current_leader_epoch: known(partition.current_leader_epoch),
        last_fetched_epoch: known(partition.last_fetched_epoch),
        records_progress: true,
    }
}

impl FetchTarget {
    const fn new(
        (topic, index): (usize, i32),
        replica: Result<Arc<Partition>, ResponseError>,
        read: ReadRequest,
        isolation: Isolation,
    ) -> Self {
        Self {
            topic,
            index,
            replica,
            read,
            isolation,
            redirect: None,
            known_high_watermark: None,
            known_log_start: None,
            quota: None,
            gets_records: true,
        }
    }

    /// Applies a follower's quota, and ends its wait when the log start offset advances, for which
    /// DeleteRecords waits. The session keeps one that cannot adopt that offset from spinning.
    fn prepare_for_follower(
        &mut self,
        session: Option<(&FetchSession, &fetch_request::FetchTopic)>,
    ) {
        let (Ok(replica), Requester::Follower(follower)) = (&self.replica, self.read.asker) else {
            return;
        };
        self.quota = replica.leader_quota(follower.from);
        self.gets_records = !self.quota.as_ref().is_some_and(Quota::is_exceeded);
        self.known_log_start = session.map(|(session, topic)| {
            let sent = session.sent(topic, self.index).map(|(_, log_start)| Offset(log_start));
            sent.unwrap_or(Offset::ZERO).max(follower.log_start)
        });
    }

    /// Checks the partition without reading records. An error becomes the partition's response,
    /// because later reads do not check the follower's broker epoch again (R7).
    fn inspect(&mut self) -> Option<Found> {
        let found = self.replica.as_ref().ok()?.read(&self.read.without_records());
        found.map_err(|error| self.replica = Err(error)).ok()
    }

    /// Returns true if the follower must learn of an offset without waiting for records.
    fn has_new_offsets(&self) -> bool {
        let Ok(replica) = &self.replica else { return false };
        self.known_high_watermark.is_some_and(|known| replica.progress().high_watermark.0 != known)
            || self.known_log_start.is_some_and(|known| replica.log_start() > known)
    }

    fn readable_bytes(&self) -> u64 {
        let (Ok(replica), true) = (&self.replica, self.gets_records) else { return 0 };
        let readable =
            replica.readable_bytes_isolated(&self.read.asker, self.read.from, self.isolation);
        // The first batch is returned regardless of its size.
        readable.min(self.read.max_bytes.max(MIN_RESERVATION_BYTES) as u64)
    }
}

fn readable(targets: &[FetchTarget]) -> u64 {
    targets.iter().map(FetchTarget::readable_bytes).sum()
}

/// Waits until `least` bytes are readable, a partition change requires a response, or the deadline
/// `until` passes.
///
/// A change costs only the time to check its own partition.
async fn await_bytes(targets: &[FetchTarget], least: u64, until: Instant) {
    let is_enough = |total: u64| total >= least;
    let (mut changes, mut total) = (FuturesUnordered::new(), 0);
    for target in targets {
        let Ok(replica) = &target.replica else { continue };
        let mut watch = replica.watch();
        let started = *watch.borrow_and_update();
        let bytes = target.readable_bytes();
        total += bytes;
        if is_enough(total) || target.has_new_offsets() {
            return;
        }
        changes.push(Watched { target, watch, started, bytes }.changed());
    }
    if changes.is_empty() && least > 0 {
        return tokio::time::sleep_until(until).await;
    }
    while let Ok(Some(Some(mut it))) = tokio::time::timeout_at(until, changes.next()).await {
        let now = *it.watch.borrow_and_update();
        total -= it.bytes;
        it.bytes = it.target.readable_bytes();
        total += it.bytes;
        let has_new_role =
            (now.leader_epoch, now.leads) != (it.started.leader_epoch, it.started.leads);
        if is_enough(total) || now.closed || has_new_role || it.target.has_new_offsets() {
            return;
        }
        changes.push(it.changed());
    }
}

/// A partition for which a fetch waits.
struct Watched<'a> {
    target: &'a FetchTarget,
    watch: watch::Receiver<Progress>,
    started: Progress,
    /// The readable bytes as of the last change.
    bytes: u64,
}

impl Watched<'_> {
    /// Waits for the next change. Returns `None` if the partition is gone.
    async fn changed(mut self) -> Option<Self> {
        self.watch.changed().await.ok().map(|()| self)
    }
}

fn read_all(
    request: &FetchRequest,
    targets: &[FetchTarget],
    most: usize,
    incoming: &IncomingRequest,
    services: &NodeServices,
) -> (FetchResponse, Vec<SliceAt>) {
    let mut topics: Vec<FetchableTopicResponse> = request
        .topics
        .iter()
        .map(|topic| {
            FetchableTopicResponse::default()
                .with_topic(topic.topic.clone())
                .with_topic_id(topic.topic_id)
                .with_partitions(Vec::with_capacity(topic.partitions.len()))
        })
        .collect();
    let mut left = most;
    let mut nothing_yet = true;
    let mut leaders = Vec::new();
    let mut slices = Vec::new();
    for target in targets {
        let outcome = target.replica.as_ref().map_err(|error| *error).and_then(|replica| {
            let read = ReadRequest {
                max_bytes: target.read.max_bytes.min(left),
                at_least_one: nothing_yet && left > 0,
                ..target.read
            };
            let read = if target.gets_records { read } else { read.without_records() };
            let (mut found, transactions) = replica.read_isolated(&read, target.isolation)?;
            Ok((lease_or_read(&mut found, request, &read.asker)?, found, transactions))
        });
        let mut data = PartitionData::default().with_partition_index(target.index);
        match outcome {
            Ok((lease, mut found, transactions)) => {
                let bytes = bytes_of(&found);
                let slice = found.slice.take();
                left = left.saturating_sub(bytes);
                nothing_yet &= bytes == 0;
                services.metrics.fetched(bytes);
                if let Some(quota) = &target.quota {
                    quota.record(bytes);
                }
                data = partition_data(data, found, &transactions);
                if target.isolation == Isolation::ReadCommitted {
                    data.aborted_transactions.get_or_insert_default();
                }
                data.preferred_read_replica = target.redirect.map_or(-1, |id| id.0).into();
                let index = topics.get(target.topic).map_or(0, |topic| topic.partitions.len());
                let place = (target.topic, index);
                slices.extend(slice.zip(lease).map(|(slice, lease)| SliceAt {
                    place,
                    slice,
                    lease,
                }));
            }
            Err(error) => {
                data = rejected(data, error);
                let requested = &request.topics[target.topic];
                let of = TopicRef { name: &requested.topic, id: requested.topic_id };
                if let Some((leader, epoch)) = services.leader(of, target.index) {
                    data.current_leader = LeaderIdAndEpoch::default()
                        .with_leader_id(leader.0.into())
                        .with_leader_epoch(epoch.0);
                    leaders.push(leader);
                }
            }
        }
        if let Some(topic) = topics.get_mut(target.topic) {
            topic.partitions.push(data);
        }
    }
    let endpoints = services.endpoints(&leaders, &incoming.origin.listener).map(|endpoint| {
        NodeEndpoint::default()
            .with_node_id(endpoint.id.0.into())
            .with_host(StrBytes::from_string(endpoint.host))
            .with_port(endpoint.port)
    });
    let response = FetchResponse::default().with_node_endpoints(endpoints.collect());
    (response.with_responses(topics), slices)
}

/// Returns the size of the fetched records, whether buffered or sent with sendfile.
fn bytes_of(found: &Found) -> usize {
    found.slice.as_ref().map_or(found.records.len(), LogSlice::bytes)
}

fn partition_data(
    data: PartitionData,
    found: Found,
    transactions: &FoundTransactions,
) -> PartitionData {
    let aborted = transactions.aborted.iter().map(|aborted| {
        AbortedTransaction::default()
            .with_producer_id(aborted.producer_id.into())
            .with_first_offset(aborted.first_offset.0)
    });
    let data = data
        .with_high_watermark(found.high_watermark.0)
        .with_last_stable_offset(transactions.last_stable_offset.0)
        .with_log_start_offset(found.log_start.0)
        .with_aborted_transactions((!transactions.aborted.is_empty()).then(|| aborted.collect()))
        .with_records(Some(found.records));
    match found.diverging {
        None => data,
        Some(end) => data.with_diverging_epoch(
            EpochEndOffset::default().with_epoch(end.epoch.0).with_end_offset(end.end.0),
        ),
    }
}

fn rejected(data: PartitionData, error: ResponseError) -> PartitionData {
    data.with_error_code(error.code())
        .with_high_watermark(-1)
        .with_last_stable_offset(-1)
        .with_log_start_offset(-1)
        .with_aborted_transactions(None)
        .with_records(Some(Bytes::new()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::batch::tests::batch;
    use crate::replica::tests::edge_cases::leader_with;

    #[test]
    fn initial_check_visits_every_partition() {
        for (statuses, settled) in [
            (vec![FetchStatus::Settled, FetchStatus::CanWait, FetchStatus::CanWait], true),
            (vec![FetchStatus::CanWait, FetchStatus::Settled, FetchStatus::CanWait], true),
            (vec![FetchStatus::CanWait, FetchStatus::CanWait], false),
            (vec![], false),
        ] {
            let mut looked_at = 0;
            let all = statuses.len();
            let statuses = statuses.into_iter().inspect(|_| looked_at += 1);
            assert_eq!(is_settled(statuses), settled);
            assert_eq!(looked_at, all);
        }
    }

    #[test]
    fn sendfile_records_count_toward_max_bytes() {
        use crate::log::{Log, LogSettings};

        let dir = tempfile::tempdir().unwrap();
        let mut log =
            Log::open(dir.path(), LogSettings::default(), true, Offset(0), Offset(0)).unwrap().0;
        let batch = batch(0, 1, 3);
        log.append(&batch).unwrap();
        let slice = log.slice(Offset(0), log.end(), 1_000, true).unwrap();
        let found = Found { slice, ..Found::default() };
        assert_eq!(bytes_of(&found), batch.len());
    }

    /// A client that sent a later epoch would get `UNKNOWN_LEADER_EPOCH`.
    #[test]
    fn leader_hint_has_current_leader_epoch() {
        use crate::server::api::metadata::tests::topic;
        use crate::server::services::leader_of;

        let mut partition = topic().partitions[&0].clone();
        partition.leader = Some(NodeId(1));
        assert_eq!(leader_of(&partition).map(|(_, epoch)| epoch), Some(LeaderEpoch(1)));
    }

    const MAX_WAIT: Duration = Duration::from_millis(500);

    fn consumer_fetch(replica: &Arc<Partition>) -> FetchTarget {
        let partition = FetchPartition::default().with_partition_max_bytes(1_000);
        let read = read_request(&partition, None, FIRST_WITH_FOLLOWER_FETCH);
        FetchTarget::new((0, 0), Ok(Arc::clone(replica)), read, Isolation::ReadCommitted)
    }

    #[tokio::test(start_paused = true)]
    async fn new_log_start_offset_ends_the_wait_of_a_follower_with_a_session() {
        let leader = leader_with(3);
        let (follower, request) = (Some((NodeId(2), BrokerEpoch(12))), FetchRequest::default());
        let read = read_request(&FetchPartition::default().with_fetch_offset(3), follower, 16);
        let mut targets = [FetchTarget { read, ..consumer_fetch(&leader.partition) }];
        let mut session = None;
        FetchSession::apply(&mut session, &mut request.with_session_epoch(0), 16).unwrap();
        let topic = fetch_request::FetchTopic::default();
        targets[0].prepare_for_follower(session.as_ref().zip(Some(&topic)));
        let start = Instant::now();
        let delete = async {
            tokio::time::sleep(MAX_WAIT / 2).await;
            leader.partition.delete_records(Some(Offset(1))).unwrap();
        };
        tokio::join!(await_bytes(&targets, 1, start + MAX_WAIT), delete);
        assert_eq!(start.elapsed(), MAX_WAIT / 2);
    }

    #[test]
    fn r7_rejection_of_a_stale_broker_epoch_is_the_response() {
        let leader = leader_with(1);
        let stale = Some((NodeId(2), BrokerEpoch(1)));
        let read = read_request(&FetchPartition::default(), stale, FIRST_WITH_FOLLOWER_FETCH);
        let mut target = FetchTarget { read, ..consumer_fetch(&leader.partition) };
        assert!(target.inspect().is_none());
        assert_eq!(target.replica.err(), Some(ResponseError::NotLeaderOrFollower));
    }

    #[tokio::test(start_paused = true)]
    async fn append_below_min_bytes_does_not_extend_the_wait() {
        let leader = leader_with(1);
        let partitions = [consumer_fetch(&leader.partition)];
        let start = Instant::now();
        let append = async {
            tokio::time::sleep(MAX_WAIT / 2).await;
            leader.partition.append(&batch(0, 0, 1).into(), true, None).unwrap();
        };
        tokio::join!(await_bytes(&partitions, u64::MAX, start + MAX_WAIT), append);
        assert_eq!(start.elapsed(), MAX_WAIT);
    }

    #[tokio::test(start_paused = true)]
    async fn min_bytes_counts_all_partitions() {
        let leaders = [leader_with(3), leader_with(3)];
        let partitions = leaders.each_ref().map(|leader| consumer_fetch(&leader.partition));
        let start = Instant::now();
        await_bytes(&partitions, 2 * partitions[0].readable_bytes(), start + MAX_WAIT).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
    }
}
