//! The share sessions of members that use the wire client.
//!
//! A member has one session with each broker. Once any member uses a partition's new leader, all
//! sessions with other brokers forget the partition, so no deposed leader delivers its records. A
//! session ends at any error that leaves its epoch in doubt, and no request is retried.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::lane::{AckType, AcquiredRecord, ReadRecord, ShareDelivery, ShareEvent, ShareLimits};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::share_acknowledge_request::{
    self, AcknowledgePartition, AcknowledgeTopic,
};
use kafka_protocol::messages::share_fetch_request::{
    self, FetchPartition, FetchTopic, ForgottenTopic,
};
use kafka_protocol::messages::share_fetch_response::PartitionData;
use kafka_protocol::messages::{ShareAcknowledgeRequest, ShareFetchRequest, fetch_response};
use wire::requests::Target;
use wire::{Connection, WireError, check_code};

use super::coordinator::{error_of, member_id};
use crate::clients::protocol::client::{REQUEST_TIMEOUT, request_timeout, send};
use crate::lanes::batches::decode;
use crate::lanes::lane::Lane;
use crate::lanes::routes::Role;
use crate::lanes::share_state::{SessionPartition, ShareSession};

/// Long enough for a leader to load a partition's state.
const MAX_WAIT_MS: i32 = 60;
const FINAL_EPOCH: i32 = -1;
/// The acknowledge type of an acquired offset that has no record.
const GAP: i8 = 0;
/// Limits the memory that a broker's acquired range can claim. No lane's log is as long.
const MAX_RANGE: usize = 100_000;

/// The acknowledgements of one partition.
#[derive(Debug, Default, PartialEq, Eq)]
struct Acks {
    records: Vec<(i64, AckType)>,
    /// The first and last offset of each range, with one type for all offsets or one for each.
    batches: Vec<(i64, i64, Vec<i8>)>,
}

/// One request of a session.
struct Exchange {
    member: u8,
    acks: BTreeMap<i32, Acks>,
    /// `None` selects `ShareAcknowledge`.
    limits: Option<ShareLimits>,
}

impl SessionPartition {
    /// Applies `types` in rotation to the held records, and acknowledges all gaps.
    fn take_acks(&mut self, types: &[AckType]) -> Acks {
        let (mut acks, mut types) = (Acks::default(), types.iter().copied().cycle());
        self.held.retain(|&offset, has_record| {
            let kind = has_record.then(|| types.next().unwrap_or(AckType::Keep));
            let code = match kind {
                None => GAP,
                Some(AckType::Accept) => 1,
                Some(AckType::Release) => 2,
                Some(AckType::Reject) => 3,
                Some(AckType::Renew) => 4,
                Some(AckType::Keep) => return true,
            };
            acks.records.extend(kind.map(|kind| (offset, kind)));
            match acks.batches.last_mut() {
                Some((_, last, codes)) if *last + 1 == offset => {
                    *last = offset;
                    codes.push(code);
                }
                _ => acks.batches.push((offset, offset, vec![code])),
            }
            kind == Some(AckType::Renew)
        });
        for (_, _, codes) in &mut acks.batches {
            if codes.iter().all(|code| *code == codes[0]) {
                codes.truncate(1);
            }
        }
        acks
    }
}

/// Converts [`Acks`] to the `AcknowledgementBatch` type of one API.
macro_rules! batches {
    ($api:ident, $acks:expr) => {
        Vec::from_iter($acks.batches.iter().map(|(first, last, codes)| {
            $api::AcknowledgementBatch::default()
                .with_first_offset(*first)
                .with_last_offset(*last)
                .with_acknowledge_types(codes.clone())
        }))
    };
}

impl Lane {
    /// Fetches from the leader of `partition`. Returns true if that session now holds any offset.
    pub(super) async fn acquire(
        &mut self,
        member: u8,
        partition: i32,
        limits: ShareLimits,
    ) -> Result<bool, WireError> {
        let role = Role::Leader(partition);
        let (address, route) =
            self.routes.connect(role).await.map(|(it, route)| (it.address().to_owned(), route))?;
        for (&(_, broker), other) in &mut self.share.sessions {
            if broker != route.broker && other.partitions.remove(&partition).is_some() {
                other.forgotten.insert(partition);
            }
        }
        let key = (member, route.broker);
        let mut session = match self.share.sessions.remove(&key) {
            Some(session) => session,
            None => {
                self.open_session(&address).await.inspect_err(|_| self.routes.invalidate(role))?
            }
        };
        session.forgotten.remove(&partition);
        session.partitions.entry(partition).or_default().leader_epoch = route.leader_epoch;
        let acks = [(partition, Acks::default())].into();
        self.exchange(route.broker, session, Exchange { member, acks, limits: Some(limits) })
            .await?;
        let session = self.share.sessions.get(&key);
        Ok(session.is_some_and(|it| it.partitions.values().any(|it| !it.held.is_empty())))
    }

    async fn open_session(&mut self, address: &str) -> Result<ShareSession, WireError> {
        let opening = request_timeout(REQUEST_TIMEOUT).run(address, Connection::open(address));
        Ok(ShareSession {
            connection: opening.await?,
            number: self.unique(),
            topic_id: self.routes.topic_id,
            epoch: 0,
            partitions: BTreeMap::new(),
            forgotten: BTreeSet::new(),
        })
    }

    pub(super) async fn acknowledge(
        &mut self,
        member: u8,
        types: &[AckType],
        fetch: bool,
    ) -> Result<(), WireError> {
        let limits = (fetch || types.contains(&AckType::Renew)).then(ShareLimits::default);
        for broker in self.brokers.ids() {
            let Some(session) = self.share.sessions.get_mut(&(member, broker)) else { continue };
            let acks =
                session.partitions.iter_mut().map(|(index, it)| (*index, it.take_acks(types)));
            let acks: BTreeMap<_, _> = acks.filter(|(_, it)| !it.batches.is_empty()).collect();
            if !acks.is_empty()
                && let Some(session) = self.share.sessions.remove(&(member, broker))
            {
                self.exchange(broker, session, Exchange { member, acks, limits }).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn close_sessions(&mut self, member: u8, abrupt: bool) {
        let request = Exchange { member, acks: BTreeMap::new(), limits: None };
        for broker in self.brokers.ids() {
            let Some(mut session) = self.share.sessions.remove(&(member, broker)) else { continue };
            session.epoch = FINAL_EPOCH;
            let was_alive = !abrupt && self.send_acknowledge(&mut session, &request).await.is_ok();
            self.record_share(ShareEvent::Closed { session: session.number, was_alive });
        }
    }

    /// Sends and records a request, and keeps the session if it is still usable.
    async fn exchange(
        &mut self,
        broker: i32,
        mut session: ShareSession,
        request: Exchange,
    ) -> Result<(), WireError> {
        let sent_ns = self.brokers.journal.now_ns();
        let response = match request.limits {
            Some(limits) => Box::pin(self.send_fetch(&mut session, &request, limits)).await,
            None => Box::pin(self.send_acknowledge(&mut session, &request)).await,
        };
        for (partition, acks) in request.acks.into_iter().filter(|it| !it.1.batches.is_empty()) {
            let data = response.iter().flatten().find(|it| it.partition_index == partition);
            let error = error_of(data.map(|it| it.acknowledge_error_code));
            let (session, offsets) = (session.number, acks.records);
            self.record_share(ShareEvent::Acknowledged {
                session,
                partition,
                sent_ns,
                offsets,
                error,
            });
        }
        let codes = response.iter().flatten().map(|it| it.error_code);
        let code = codes.max_by_key(|code| *code != 0).unwrap_or(0);
        let result = match response {
            Ok(partitions) => self.receive(&mut session, partitions, sent_ns).await,
            Err(error) => {
                for &partition in session.partitions.keys().filter(|_| request.limits.is_some()) {
                    self.record_share(ShareEvent::FetchFailed {
                        partition,
                        error: error.to_string(),
                        has_response: matches!(error, WireError::Refused { .. }),
                    });
                }
                Err(error)
            }
        };
        if result.is_ok() {
            session.epoch += 1;
            self.share.sessions.insert((request.member, broker), session);
        } else {
            self.record_share(ShareEvent::Closed { session: session.number, was_alive: false });
            for partition in session.partitions.into_keys() {
                self.routes.invalidate(Role::Leader(partition));
            }
        }
        result.and(check_code("ShareFetch", code))
    }

    async fn send_fetch(
        &mut self,
        session: &mut ShareSession,
        exchange: &Exchange,
        limits: ShareLimits,
    ) -> Result<Vec<PartitionData>, WireError> {
        let partitions = exchange.acks.iter().map(|(index, acks)| {
            FetchPartition::default()
                .with_partition_index(*index)
                .with_acknowledgement_batches(batches!(share_fetch_request, acks))
        });
        let topic = FetchTopic::default().with_topic_id(session.topic_id);
        let mut request = ShareFetchRequest::default()
            .with_group_id(Some(self.names.share_group()))
            .with_member_id(Some(member_id(exchange.member)))
            .with_share_session_epoch(session.epoch)
            .with_max_bytes(0)
            .with_topics(vec![topic.with_partitions(partitions.collect())]);
        if !session.forgotten.is_empty() {
            let partitions = std::mem::take(&mut session.forgotten).into_iter().collect();
            let topic = ForgottenTopic::default().with_topic_id(session.topic_id);
            request.forgotten_topics_data.push(topic.with_partitions(partitions));
        }
        // A renewal must not fetch.
        let is_renewal =
            exchange.acks.values().flat_map(|it| &it.records).any(|it| it.1 == AckType::Renew);
        if !is_renewal {
            (request.max_wait_ms, request.min_bytes) = (MAX_WAIT_MS, 1);
            (request.max_bytes, request.max_records) = (limits.bytes, limits.records);
            request.batch_size = limits.batch;
        }
        // Mode 1 is `record_limit` (KIP-1206).
        (request.share_acquire_mode, request.is_renew_ack) = (limits.strict.into(), is_renewal);
        let response = send(&mut session.connection, 2..=2, &request).await?;
        check_code("ShareFetch", response.error_code)?;
        let lock_ms = response.acquisition_lock_timeout_ms.try_into().unwrap_or(0);
        self.share.max_lock = self.share.max_lock.max(Duration::from_millis(lock_ms));
        Ok(response.responses.into_iter().flat_map(|it| it.partitions).collect())
    }

    async fn send_acknowledge(
        &self,
        session: &mut ShareSession,
        exchange: &Exchange,
    ) -> Result<Vec<PartitionData>, WireError> {
        let partitions = exchange.acks.iter().map(|(index, acks)| {
            AcknowledgePartition::default()
                .with_partition_index(*index)
                .with_acknowledgement_batches(batches!(share_acknowledge_request, acks))
        });
        let topic = AcknowledgeTopic::default().with_topic_id(session.topic_id);
        let topic =
            (!exchange.acks.is_empty()).then(|| topic.with_partitions(partitions.collect()));
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.names.share_group()))
            .with_member_id(Some(member_id(exchange.member)))
            .with_share_session_epoch(session.epoch)
            .with_topics(topic.into_iter().collect());
        let response = send(&mut session.connection, 1..=1, &request).await?;
        check_code("ShareAcknowledge", response.error_code)?;
        let results = response.responses.into_iter().flat_map(|it| it.partitions).map(|it| {
            PartitionData::default()
                .with_partition_index(it.partition_index)
                .with_acknowledge_error_code(it.error_code)
        });
        Ok(results.collect())
    }

    /// Records every partition of a response. Fails if the session can no longer be used.
    async fn receive(
        &mut self,
        session: &mut ShareSession,
        partitions: Vec<PartitionData>,
        sent_ns: u64,
    ) -> Result<(), WireError> {
        let mut result = Ok(());
        for data in partitions {
            let (partition, code) = (data.partition_index, data.error_code);
            let failure = |error| ShareEvent::FetchFailed { partition, error, has_response: true };
            if let Some(error) = error_of(Some(code)) {
                self.routes.invalidate(Role::Leader(partition));
                session.partitions.remove(&partition);
                session.forgotten.insert(partition);
                self.record_share(failure(error));
                continue;
            }
            if data.acquired_records.is_empty() {
                continue;
            }
            let state = session.partitions.entry(partition).or_default();
            let records = hold(&self.names.lane, state, data).unwrap_or_else(|error| {
                self.record_share(failure(error.to_string()));
                result = Err(error);
                Vec::new()
            });
            let Some(last) = records.last() else { continue };
            // `ShareFetch` has neither a leader epoch nor a high watermark.
            let (leader_epoch, mut leader) = (state.leader_epoch, None);
            let position =
                Target { topic: &self.names.topic, partition, leader_epoch }.at(last.offset);
            if result.is_ok() {
                match self.routes.fetch(&mut session.connection, position, false, 1).await {
                    Ok(it) if it.error_code == 0 => {
                        leader = Some((leader_epoch, it.high_watermark));
                    }
                    Ok(it) if it.error_code == ResponseError::OffsetOutOfRange.code() => {}
                    Ok(_) => self.routes.invalidate(Role::Leader(partition)),
                    Err(error) => result = Err(error),
                }
            }
            let delivery =
                ShareDelivery { session: session.number, partition, sent_ns, leader, records };
            self.record_share(ShareEvent::Delivered(delivery));
        }
        result
    }
}

/// Returns the acquired records. A response has whole batches, which may contain others.
fn hold(
    lane: &str,
    state: &mut SessionPartition,
    data: PartitionData,
) -> Result<Vec<AcquiredRecord>, WireError> {
    let batches = fetch_response::PartitionData::default().with_records(data.records);
    let read: BTreeMap<_, _> =
        decode(lane, batches, 0)?.0.into_iter().map(|it| (it.offset, it)).collect();
    let mut records = Vec::new();
    for range in data.acquired_records {
        for offset in (range.first_offset..=range.last_offset).take(MAX_RANGE) {
            state.held.insert(offset, read.contains_key(&offset));
            if let Some(&ReadRecord { id, digest, epoch, .. }) = read.get(&offset) {
                records.push(AcquiredRecord {
                    offset,
                    id,
                    digest,
                    epoch,
                    count: range.delivery_count,
                });
            }
        }
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use AckType::{Accept, Keep, Renew};

    use super::*;

    #[test]
    fn acknowledgements_cover_gaps_and_keep_renewed_records() {
        let held = (0..6).map(|offset| (offset, offset != 4)).collect();
        let mut partition = SessionPartition { leader_epoch: 0, held };
        let expected = Acks {
            records: vec![(0, Accept), (1, Accept), (3, Renew), (5, Accept)],
            batches: vec![(0, 1, vec![1]), (3, 5, vec![4, GAP, 1])],
        };
        assert_eq!(partition.take_acks(&[Accept, Accept, Keep, Renew]), expected);
        assert_eq!(partition.held.into_keys().collect::<Vec<_>>(), [2, 3]);
    }
}
