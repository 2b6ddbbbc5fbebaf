//! Fetch for consumers and followers. Waits for records without polling.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint,
    PartitionData,
};
use kafka_protocol::messages::{FetchRequest, FetchResponse, fetch_request};
use kafka_protocol::protocol::StrBytes;
use tokio::time::{Instant, timeout};

use crate::log::LogSlice;
use crate::log::file_cache::Lease;
use crate::replica::cleaned_to;
use crate::replica::{
    CHECKS_EPOCHS_TAG, Found, FoundTransactions, Isolation, ReadRequest, Requester, Watchlist,
};
use crate::server::budget::{Budget, Share};
use crate::server::fetch_session::FetchSession;
use crate::server::fetch_target::{
    FetchTarget, MIN_RESERVATION_BYTES, await_bytes, follower_of, is_settled, size, targets_of,
};
use crate::server::request::{Handling, IncomingRequest, Part, Reply, decode, encode};
use crate::server::served_api::ServedApi;
use crate::server::services::{NodeServices, TopicRef};
use crate::wire::field::{Request, array, int8, int32, int32s, int64, string, structure, uuid};
use crate::wire::header::Header;
use crate::wire::split_response::{Outside, encode_split};

/// Maximum wait for response memory, after which the fetch returns no records.
const MEMORY_WAIT: Duration = Duration::from_millis(100);

pub(in crate::server) static FETCH: ServedApi = ServedApi::by_brokers(
    (4, 18),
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
                // As in Kafka's brokers, this has no effect. KIP-1166 concerns only its quorum.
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
    let mut used = session.as_mut().filter(|_| FetchSession::is_used_by(&request));
    let version = incoming.header.api_version;
    let mut targets = targets_of((&request, version), 0, used.as_deref(), services);
    let mut of_this_fetch = Watchlist::default();
    let watchlist = used.as_mut().map_or(&mut of_this_fetch, |it| &mut it.watchlist);
    for target in &targets {
        if let (Some(slot), Ok(replica)) = (target.slot, &target.replica) {
            watchlist.watch(slot, replica);
        }
    }
    let (subscriber, is_follower) = (watchlist.subscriber(), follower_of(&request).is_some());
    if !is_settled(targets.iter_mut().map(FetchTarget::inspect)) {
        let unpark = |slots| {
            let first = request.topics.len();
            request.topics.extend(used.as_ref().map_or_default(|it| it.topics(slots)));
            targets_of((&request, version), first, used.as_deref(), services)
        };
        tokio::select! {
            biased;
            () = await_bytes(&mut targets, (&subscriber, unpark), least as u64, until) => {}
            () = incoming.origin.end_of_long_poll(is_follower) => {}
        }
    }
    let readable = targets.iter().map(FetchTarget::readable_bytes).sum::<u64>().min(most as u64);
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
        for target in &targets {
            if let Some(slot) = target.slot {
                open.park(slot, &target.read, target.isolation);
            }
        }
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

async fn share(budget: &Budget, bytes: usize) -> Option<Share> {
    let least = MIN_RESERVATION_BYTES.min(bytes);
    match budget.take_now(bytes, least) {
        Some(share) => Some(share),
        None => timeout(MEMORY_WAIT, budget.take(least)).await.ok(),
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
            Ok((lease_or_read(&mut found, request, &read.requester)?, found, transactions))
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
        .with_unknown_tagged_fields(cleaned_to::to_tags(found.all_cleaned_to))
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
    use replication::types::{LeaderEpoch, NodeId, Offset};

    use super::*;
    use crate::log::batch::tests::batch;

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
}
