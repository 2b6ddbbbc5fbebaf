//! Incremental fetch sessions (KIP-227): requests and responses omit unchanged partitions.
//!
//! A connection has at most one session, which ends with it. That needs neither a shared cache nor
//! eviction. Clients start a new session after reconnecting anyway.
//!
//! A fetch visits only the partitions that the client has changed or that its [`Watchlist`] has not
//! parked.
//!
//! Only the first partition with records may exceed its size limit, and the response has a limit too
//! (KIP-74). A fetch therefore starts with the partitions that have gone longest without records.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, Ordering};

use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode as _;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::{FetchRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use crate::replica::{Isolation, ReadRequest, Slot, Watchlist, cleaned_to};

/// The session epoch of a full fetch that creates a session.
const INITIAL_EPOCH: i32 = 0;
/// The session epoch of a full fetch without a session.
const FINAL_EPOCH: i32 = -1;
/// First Fetch version that identifies topics by ID.
const FIRST_WITH_TOPIC_IDS: i16 = 13;
/// Memory limit for a session's partitions that do not exist. The metadata bounds the others.
const MAX_UNKNOWN_BYTES: usize = 64 * 1024;

/// Topic ID, topic name and partition index. One of the first two is empty.
type Key = (Uuid, TopicName, i32);

/// The fields of a request that apply to all its partitions: the two replica IDs, the broker epoch,
/// the isolation level and the rack.
type Client = (i32, i32, i64, i8, String);

/// High watermark, last stable offset and log start offset.
type Offsets = (i64, i64, i64);

#[derive(Debug)]
struct CachedPartition {
    topic_id: Uuid,
    topic: TopicName,
    request: FetchPartition,
    /// The offsets that the client knows, or `None` if the next response must include the partition.
    sent: Option<Offsets>,
    /// The number of the last fetch that returned its records, or 0.
    last_served: u64,
}

/// The partitions that a client fetches on one connection.
#[derive(Debug)]
pub(super) struct FetchSession {
    id: i32,
    next_epoch: i32,
    uses_topic_ids: bool,
    client: Client,
    slots: BTreeMap<Key, Slot>,
    partitions: BTreeMap<Slot, CachedPartition>,
    next_slot: Slot,
    pub(super) watchlist: Watchlist,
    /// The number of the current fetch.
    fetches: u64,
    /// Size of the unknown partitions in the current response.
    unknown_bytes: usize,
}

impl FetchSession {
    /// Applies `request` to the connection's `session`, and replaces the partitions of an incremental
    /// request with those that the fetch must visit. Leaves the session unchanged on error.
    pub(super) fn apply(
        session: &mut Option<Self>,
        request: &mut FetchRequest,
        version: i16,
    ) -> Result<(), ResponseError> {
        let uses_topic_ids = version >= FIRST_WITH_TOPIC_IDS;
        match request.session_epoch {
            FINAL_EPOCH => drop(session.take_if(|session| session.id == request.session_id)),
            INITIAL_EPOCH => drop(session.insert(Self::new(uses_topic_ids)).update(request)),
            epoch => {
                let session = session.as_mut().filter(|session| session.id == request.session_id);
                let session = session.ok_or(ResponseError::FetchSessionIdNotFound)?;
                if epoch != session.next_epoch {
                    return Err(ResponseError::InvalidFetchSessionEpoch);
                }
                if uses_topic_ids != session.uses_topic_ids {
                    return Err(ResponseError::FetchSessionTopicIdError);
                }
                let active = session.update(request);
                request.topics = session.topics(active);
            }
        }
        Ok(())
    }

    /// Returns true if `request` creates or continues a session.
    pub(super) const fn is_used_by(request: &FetchRequest) -> bool {
        request.session_epoch != FINAL_EPOCH
    }

    fn new(uses_topic_ids: bool) -> Self {
        static LAST_ID: AtomicI32 = AtomicI32::new(0);
        let id = LAST_ID.fetch_add(1, Ordering::Relaxed).rem_euclid(i32::MAX) + 1;
        let next_epoch = INITIAL_EPOCH;
        Self {
            id,
            next_epoch,
            uses_topic_ids,
            client: Client::default(),
            slots: BTreeMap::new(),
            partitions: BTreeMap::new(),
            next_slot: 0,
            watchlist: Watchlist::default(),
            fetches: 0,
            unknown_bytes: 0,
        }
    }

    /// Applies the changes in `request`, and returns the partitions that its fetch must visit.
    fn update(&mut self, request: &FetchRequest) -> Vec<Slot> {
        self.next_epoch = self.next_epoch.checked_add(1).unwrap_or(1);
        (self.fetches, self.unknown_bytes) = (self.fetches + 1, 0);
        let state = &request.replica_state;
        let client = (
            request.replica_id.0,
            state.replica_id.0,
            state.replica_epoch,
            request.isolation_level,
            request.rack_id.to_string(),
        );
        if self.client != client {
            self.client = client;
            self.partitions.keys().for_each(|slot| self.watchlist.activate(*slot));
        }
        for requested in &request.topics {
            // Copy everything that would keep the request's frame in memory.
            let topic = TopicName(StrBytes::from_string(requested.topic.to_string()));
            for partition in &requested.partitions {
                let mut request = partition.clone();
                request.unknown_tagged_fields =
                    cleaned_to::to_tags(cleaned_to::from_tags(&partition.unknown_tagged_fields));
                let (topic_id, topic) = (requested.topic_id, topic.clone());
                let key = (topic_id, topic.clone(), request.partition);
                let slot = *self.slots.entry(key).or_insert(self.next_slot);
                self.next_slot = self.next_slot.max(slot + 1);
                let last_served = self.partitions.get(&slot).map_or(0, |it| it.last_served);
                let cached = CachedPartition { topic_id, topic, request, sent: None, last_served };
                self.partitions.insert(slot, cached);
                self.watchlist.activate(slot);
            }
        }
        for topic in &request.forgotten_topics_data {
            for index in &topic.partitions {
                let key = (topic.topic_id, topic.topic.clone(), *index);
                let Some(slot) = self.slots.remove(&key) else { continue };
                self.partitions.remove(&slot);
                self.watchlist.remove(slot);
            }
        }
        self.watchlist.begin_fetch().iter().copied().collect()
    }

    /// Returns partitions in the form of a full request.
    pub(super) fn topics(&self, slots: impl IntoIterator<Item = Slot>) -> Vec<FetchTopic> {
        let mut ordered: Vec<&CachedPartition> =
            slots.into_iter().filter_map(|slot| self.partitions.get(&slot)).collect();
        ordered.sort_by_key(|it| it.last_served);
        let topics = ordered.chunk_by(|a, b| a.topic_id == b.topic_id && a.topic == b.topic);
        let topics = topics.map(|partitions| {
            FetchTopic::default()
                .with_topic_id(partitions[0].topic_id)
                .with_topic(partitions[0].topic.clone())
                .with_partitions(partitions.iter().map(|cached| cached.request.clone()).collect())
        });
        topics.collect()
    }

    /// Records the result for a partition. Returns true if the response must include it.
    pub(super) fn must_send(
        &mut self,
        topic: &FetchableTopicResponse,
        data: &PartitionData,
        has_records: bool,
    ) -> bool {
        let slot = self.slots.get(&(topic.topic_id, topic.topic.clone(), data.partition_index));
        let Some(cached) = slot.and_then(|slot| self.partitions.get_mut(slot)) else { return true };
        let error = data.error_code.err();
        if let Some(ResponseError::UnknownTopicOrPartition | ResponseError::UnknownTopicId) = error
        {
            self.unknown_bytes += size_of::<CachedPartition>() + topic.topic.len();
        }
        if has_records {
            cached.last_served = self.fetches;
        }
        let is_ordinary =
            error.is_none() && data.diverging_epoch.epoch < 0 && data.preferred_read_replica.0 < 0;
        let offsets = (data.high_watermark, data.last_stable_offset, data.log_start_offset);
        let known = std::mem::replace(&mut cached.sent, is_ordinary.then_some(offsets));
        has_records || !is_ordinary || known != Some(offsets)
    }

    /// Lets later fetches skip a partition whose result is recorded, if it is idle.
    pub(super) fn park(&mut self, slot: Slot, read: &ReadRequest, isolation: Isolation) {
        let is_known = |it: &CachedPartition| it.sent.is_some() && it.last_served < self.fetches;
        if self.partitions.get(&slot).is_some_and(is_known) {
            self.watchlist.park(slot, read, isolation);
        } else {
            self.watchlist.activate(slot);
        }
    }

    pub(super) fn slot(&self, topic: &FetchTopic, index: i32) -> Option<Slot> {
        self.slots.get(&(topic.topic_id, topic.topic.clone(), index)).copied()
    }

    /// Returns the high watermark and the log start offset last sent for a partition, unless the
    /// client has moved since.
    pub(super) fn sent(&self, slot: Slot) -> Option<(i64, i64)> {
        let (high_watermark, _, log_start) = self.partitions.get(&slot)?.sent?;
        Some((high_watermark, log_start))
    }

    /// Returns the session ID for the response, or `None` if the session must be closed.
    pub(super) fn id_if_open(&self) -> Option<i32> {
        (!self.partitions.is_empty() && self.unknown_bytes <= MAX_UNKNOWN_BYTES).then_some(self.id)
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::fetch_request::ForgottenTopic;
    use replication::types::Offset;

    use super::*;
    use crate::net::connection::Connection;
    use crate::server::tests::{TIMEOUT, TestNode, topic};

    /// Builds a request for (partition, fetch offset) pairs with room for one batch.
    fn request((id, epoch): (i32, i32), offsets: &[(i32, i64)]) -> FetchRequest {
        let partitions = offsets.iter().map(|(index, offset)| {
            let partition = FetchPartition::default().with_partition_max_bytes(1_000);
            partition.with_partition(*index).with_fetch_offset(*offset)
        });
        let topic = FetchTopic::default().with_topic(topic()).with_partitions(partitions.collect());
        FetchRequest::default()
            .with_session_id(id)
            .with_session_epoch(epoch)
            .with_topics(vec![topic])
    }

    /// Returns the session ID, and for each partition in the response whether it has records.
    async fn fetch(
        node: &mut TestNode,
        request: FetchRequest,
    ) -> Result<(i32, Vec<(i32, bool)>), ResponseError> {
        let response = node.client.call(12, &request, TIMEOUT).await.unwrap();
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let has_records = |data: &PartitionData| !data.records.as_ref().unwrap().is_empty();
        let partitions = partitions.map(|data| (data.partition_index, has_records(data))).collect();
        response.error_code.err().map_or(Ok((response.session_id, partitions)), Err)
    }

    #[tokio::test]
    async fn incremental_response_has_only_changed_partitions_and_starves_none() {
        let node = &mut TestNode::start().await;
        node.produce(0, 1).await;
        node.produce(1, 1).await;
        let (id, full) = fetch(node, request((0, 0), &[(0, 1), (1, 1)])).await.unwrap();
        assert_eq!(full, [(0, false), (1, false)]);
        assert_eq!(fetch(node, request((id, 1), &[])).await, Ok((id, vec![])));
        node.produce(1, 1).await;
        assert_eq!(fetch(node, request((id, 2), &[])).await, Ok((id, vec![(1, true)])));
        node.produce(0, 1).await;
        assert_eq!(fetch(node, request((id, 3), &[])).await, Ok((id, vec![(0, true)])));
        assert_eq!(fetch(node, request((id, 4), &[])).await, Ok((id, vec![(1, true)])));

        let forgotten = ForgottenTopic::default().with_topic(topic()).with_partitions(vec![1]);
        let caught_up = request((id, 5), &[(0, 2)]).with_forgotten_topics_data(vec![forgotten]);
        assert_eq!(fetch(node, caught_up).await, Ok((id, vec![(0, false)])));
        node.delete_records(1).await;
        assert_eq!(fetch(node, request((id, 6), &[])).await, Ok((id, vec![(0, false)])));
        assert_eq!(fetch(node, request((id, 7), &[])).await, Ok((id, vec![])));
    }

    #[tokio::test]
    async fn long_poll_returns_the_records_of_a_parked_partition() {
        let node = &mut TestNode::start().await;
        node.produce(0, 1).await;
        node.produce(1, 1).await;
        let (id, _) = fetch(node, request((0, 0), &[(0, 1), (1, 1)])).await.unwrap();
        let poll = request((id, 1), &[]).with_min_bytes(1).with_max_wait_ms(i32::MAX);
        let producer = Connection::open(node.client.address(), TIMEOUT).await.unwrap();
        let mut consumer = std::mem::replace(&mut node.client, producer);
        let (response, _) = tokio::join!(consumer.call(12, &poll, TIMEOUT), node.produce(1, 1));
        let topics = response.unwrap().responses;
        let partitions = topics.iter().flat_map(|topic| &topic.partitions);
        let found = partitions.map(|it| (it.partition_index, it.high_watermark));
        assert_eq!(found.collect::<Vec<_>>(), [(1, 2)]);
    }

    /// Only the first one can return a batch that exceeds its limit.
    #[test]
    fn partition_between_two_busy_ones_comes_first_in_the_next_fetch() {
        let mut session = None;
        FetchSession::apply(&mut session, &mut request((0, 0), &[(0, 0), (1, 0), (2, 0)]), 12)
            .unwrap();
        let open = session.as_mut().unwrap();
        for index in [0, 2] {
            let topic = FetchableTopicResponse::default().with_topic(topic());
            open.must_send(&topic, &PartitionData::default().with_partition_index(index), true);
        }
        let mut next = request((open.id, 1), &[]);
        FetchSession::apply(&mut session, &mut next, 12).unwrap();
        let order = next.topics.iter().flat_map(|it| &it.partitions).map(|it| it.partition);
        assert_eq!(order.collect::<Vec<_>>(), [1, 0, 2]);
    }

    #[test]
    fn incremental_fetch_has_the_last_first_dirty_offset_of_a_follower() {
        let mut session = None;
        FetchSession::apply(&mut session, &mut request((0, 0), &[(0, 0)]), 12).unwrap();
        let id = session.as_ref().unwrap().id;
        let mut changed = request((id, 1), &[(0, 9)]);
        changed.topics[0].partitions[0].unknown_tagged_fields = cleaned_to::to_tags(Offset(7));
        for mut next in [changed, request((id, 2), &[])] {
            FetchSession::apply(&mut session, &mut next, 12).unwrap();
            let tags = &next.topics[0].partitions[0].unknown_tagged_fields;
            assert_eq!(cleaned_to::from_tags(tags), Offset(7));
        }
    }

    #[tokio::test]
    async fn invalid_closed_and_oversized_sessions_are_rejected() {
        let node = &mut TestNode::start().await;
        let not_found = Err(ResponseError::FetchSessionIdNotFound);
        let (id, _) = fetch(node, request((0, 0), &[(0, 0)])).await.unwrap();
        assert_eq!(fetch(node, request((id + 1, 1), &[])).await, not_found);
        let skipped = fetch(node, request((id, 2), &[])).await;
        assert_eq!(skipped, Err(ResponseError::InvalidFetchSessionEpoch));
        assert_eq!(fetch(node, request((id, -1), &[])).await, Ok((0, vec![])));
        assert_eq!(fetch(node, request((id, 1), &[])).await, not_found);

        let unknown: Vec<(i32, i64)> = (2..2_000).map(|index| (index, 0)).collect();
        assert_eq!(fetch(node, request((0, 0), &unknown)).await.unwrap().0, 0);
        assert_ne!(fetch(node, request((0, 0), &unknown[..10])).await.unwrap().0, 0);
    }
}
