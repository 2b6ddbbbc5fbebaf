//! Queries a lane's logs and coordinators. A query that fails is not recorded.

use anyhow::ensure;
use history::lane::{Committed, LaneEvent, LogRead, Lookup, Producer, StorageEvent};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ApiKey, DescribeGroupsRequest, DescribeTransactionsRequest};
use wire::requests::{self, EARLIEST, LATEST, MAX_TIMESTAMP, Target};
use wire::{Connection, WireError, check_code, versions};

use super::batches::decode;
use super::brokers::Retry;
use super::lane::Lane;
use super::routes::Role;
use super::transcript::{Mark, note_omitted, send};
use super::writes::first;
use crate::shared::lane_support::LaneFeature;

/// The number of known timestamps, and of leader epochs, that one query looks up.
const MAX_LOOKUPS: usize = 4;
/// The `ListOffsets` timestamps of KIP-405 and KIP-1005.
pub(super) const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;

#[derive(Clone, Copy, Debug)]
pub(super) struct Query {
    /// The position in the log at which the read starts.
    pub(super) percent: u8,
    /// A later start, if the log reaches it.
    pub(super) min_offset: i64,
    pub(super) committed: bool,
    pub(super) max_bytes: i32,
    pub(super) lookups: bool,
}

impl Query {
    pub(super) const ALL: Self =
        Self { percent: 0, min_offset: 0, committed: false, max_bytes: 1 << 20, lookups: false };
    /// Observes the offsets, and skips the committed records.
    pub(super) const END: Self = Self { percent: 100, ..Self::ALL };
}

pub(super) fn offset_at((start, end): (i64, i64), percent: u8) -> i64 {
    start.saturating_add(end.saturating_sub(start).saturating_mul(percent.into()) / 100)
}

/// Returns true if `read` has a record that its last Fetch response reports as not yet visible.
pub(super) fn has_invisible_record(read: &LogRead) -> bool {
    let is_unstable = |offset| read.committed && (0..=offset).contains(&read.last_stable);
    read.records.iter().any(|it| it.offset >= read.high_watermark || is_unstable(it.offset))
}

/// Fails if `read` stopped below both `limit` and the end that its isolation level may see.
pub(super) fn check_complete(read: &LogRead, limit: i64) -> anyhow::Result<()> {
    let &LogRead { partition, broker, next, committed, last_stable, high_watermark, .. } = read;
    let (name, end) = if committed {
        ("last stable offset", last_stable)
    } else {
        ("high watermark", high_watermark)
    };
    ensure!(
        next >= end.min(limit),
        "broker {broker} returned nothing at offset {next} of partition {partition}, whose {name} \
         is {end}"
    );
    Ok(())
}

impl Lane {
    /// Reads all of a partition, at each isolation level that matters to the lane.
    pub(super) async fn read_all(&mut self, partition: i32) -> Result<Vec<LogRead>, WireError> {
        let query = Query { lookups: self.uses_lookups, ..Query::ALL };
        let mut reads = vec![self.read(partition, query).await?];
        if self.used.contains(&Role::TxnCoordinator) {
            reads.push(self.read(partition, Query { committed: true, ..Query::ALL }).await?);
        }
        Ok(reads)
    }

    /// Reads from the leader, with retries.
    pub(super) async fn read(
        &mut self,
        partition: i32,
        query: Query,
    ) -> Result<LogRead, WireError> {
        let mut retry = Retry::within(self.retry_timeout() / 2);
        loop {
            let mark = Mark::now();
            let result = Box::pin(self.read_leader(partition, query)).await;
            // Kafka reads its high watermark and last stable offset before the records, so only a later
            // read can prove that they were uncommitted, and only until those offsets advance.
            if result.as_ref().is_ok_and(has_invisible_record) {
                let _ = Box::pin(self.read_leader(partition, Query::END)).await;
            }
            let is_unavailable = self.unavailable.contains(&Role::Leader(partition));
            if result.is_ok() || is_unavailable || !retry.again().await {
                self.unavailable.extend(result.is_err().then_some(Role::Leader(partition)));
                return result;
            }
            mark.rewind();
        }
    }

    async fn read_leader(&mut self, partition: i32, query: Query) -> Result<LogRead, WireError> {
        let (mut connection, route) = self.routes.connect(Role::Leader(partition)).await?;
        let target =
            Target { topic: &self.names.topic, partition, leader_epoch: route.leader_epoch };
        let result = self.query_leader(&mut connection, route.broker, target, query).await;
        let read = result.inspect_err(|_| self.routes.invalidate(Role::Leader(partition)))?;
        self.topic.bounds.extend(read.bounds.map(|bounds| (partition, bounds)));
        self.topic
            .timestamps
            .entry(partition)
            .or_default()
            .extend(read.records.iter().map(|it| it.time_ms));
        Ok(read)
    }

    async fn query_leader(
        &self,
        connection: &mut Connection,
        broker: i32,
        target: Target<'_>,
        query: Query,
    ) -> Result<LogRead, WireError> {
        let requested_ns = Some(self.brokers.journal.now_ns());
        let start = list_offset(connection, target, EARLIEST).await?;
        let (end, epoch) = list_offset_and_epoch(connection, target, LATEST).await?;
        let bounds = start.zip(end).map(|(start, end)| (start.0, end.0));
        let bounds =
            bounds.ok_or_else(|| WireError::rejected("ListOffsets", &"no offset was returned"))?;
        let committed = query.committed;
        let mut read = LogRead {
            broker,
            leader_epoch: Some(target.leader_epoch).filter(|it| *it != requests::NO_EPOCH),
            requested_ns,
            bounds: Some(bounds),
            committed,
            from: offset_at(bounds, query.percent).max(query.min_offset.min(bounds.1)),
            ..LogRead::default()
        };
        if query.lookups {
            read.lookups = self.look_up(connection, target).await?;
            read.lookups.push(Lookup::Epoch { offset: bounds.1, epoch });
        }
        if !committed && (self.idempotent.is_some() || self.transactions.session.is_some()) {
            if self.brokers.support.has(LaneFeature::ProducerStates) {
                read.producers = Some(describe_producers(connection, target).await?);
            } else {
                note_omitted(ApiKey::DescribeProducers);
            }
        }
        let tiers =
            if self.topic.is_tiered { Some(list_tiers(connection, target).await?) } else { None };
        let read = self.fetch_to_end(connection, target, read, query.max_bytes).await?;
        if let Some(tiers) = tiers {
            self.record(LaneEvent::Storage(tiers));
        }
        Ok(read)
    }

    /// Repeats a read of the leader on a follower.
    pub(super) async fn read_follower(
        &self,
        broker: i32,
        leader_epoch: i32,
        leader: &LogRead,
    ) -> Result<LogRead, WireError> {
        let &LogRead { partition, committed, from, .. } = leader;
        let mut connection = self.brokers.connect(broker).await?;
        let target = Target { topic: &self.names.topic, partition, leader_epoch };
        let requested_ns = Some(self.brokers.journal.now_ns());
        let read = LogRead { broker, requested_ns, committed, from, ..LogRead::default() };
        self.fetch_to_end(&mut connection, target, read, Query::ALL.max_bytes).await
    }

    /// Completes `read` with the records from its start offset on, and records it.
    async fn fetch_to_end(
        &self,
        connection: &mut Connection,
        target: Target<'_>,
        mut read: LogRead,
        max_bytes: i32,
    ) -> Result<LogRead, WireError> {
        (read.partition, read.next) = (target.partition, read.from);
        loop {
            let from = read.next;
            let mut data =
                self.routes.fetch(connection, target.at(from), read.committed, max_bytes).await?;
            check_code("Fetch", data.error_code)?;
            (read.log_start, read.last_stable) = (data.log_start_offset, data.last_stable_offset);
            read.high_watermark = data.high_watermark;
            data.aborted_transactions.take_if(|_| !read.committed);
            let (records, next) = decode(&self.names.lane, data, from)?;
            read.records.extend(records);
            read.next = next;
            let end = if read.committed { read.last_stable } else { read.high_watermark };
            if next == from || next >= end {
                self.record(LaneEvent::Log(read.clone()));
                return Ok(read);
            }
        }
    }

    async fn look_up(
        &self,
        connection: &mut Connection,
        target: Target<'_>,
    ) -> Result<Vec<Lookup>, WireError> {
        let known = self.topic.timestamps.get(&target.partition).cloned().unwrap_or_default();
        let stride = known.len().div_ceil(MAX_LOOKUPS).max(1);
        let times: Vec<i64> = known
            .into_iter()
            .rev()
            .step_by(stride)
            .flat_map(|it| [it, it.saturating_add(1)])
            .collect();
        let mut lookups = Vec::new();
        for time_ms in [MAX_TIMESTAMP].into_iter().chain(times).chain([0]) {
            let (found, epoch) = list_offset_and_epoch(connection, target, time_ms).await?;
            lookups.push(match time_ms {
                MAX_TIMESTAMP => Lookup::MaxTime { found },
                _ => Lookup::Time { time_ms, found },
            });
            lookups.extend(found.map(|(offset, _)| Lookup::Epoch { offset, epoch }));
        }
        // The number of epochs depends on timing.
        let mark = Mark::now();
        for epoch in (0..target.leader_epoch).rev().take(MAX_LOOKUPS) {
            let request = requests::offset_for_leader_epoch(&[(target, epoch)]);
            let response = send(connection, versions::OFFSET_FOR_LEADER_EPOCH, &request).await?;
            let result = first(&first(&response.topics)?.partitions)?;
            check_code("OffsetForLeaderEpoch", result.error_code)?;
            lookups.push(Lookup::EpochEnd { epoch, end: result.end_offset });
            lookups.push(Lookup::Epoch { offset: result.end_offset, epoch: result.leader_epoch });
        }
        mark.rewind();
        Ok(lookups)
    }

    /// Queries the coordinators that the lane has written to. Fails if an offset is not stable.
    pub(super) async fn query_coordinators(&mut self) -> Result<(), WireError> {
        let mut result = Ok(());
        for role in [Role::TxnCoordinator, Role::GroupCoordinator] {
            // The first attempt may only find out that the coordinator has moved.
            let mark = Mark::now();
            if self.used.contains(&role) && self.query_coordinator(role).await.is_err() {
                mark.rewind();
                result = result.and(self.query_coordinator(role).await);
            }
        }
        result
    }

    pub(super) async fn query_coordinator(&mut self, role: Role) -> Result<(), WireError> {
        if role == Role::TxnCoordinator && !self.brokers.support.has(LaneFeature::TransactionStates)
        {
            note_omitted(ApiKey::DescribeTransactions);
            return Ok(());
        }
        let (mut connection, _) = self.routes.connect(role).await?;
        let result = match role {
            Role::TxnCoordinator => self.describe_transactions(&mut connection).await,
            _ => self.describe_group(&mut connection).await,
        };
        result.inspect_err(|_| self.routes.invalidate(role))
    }

    async fn describe_transactions(&self, connection: &mut Connection) -> Result<(), WireError> {
        let request = DescribeTransactionsRequest::default()
            .with_transactional_ids(vec![self.names.transactional_id()]);
        let response = send(connection, 0..=0, &request).await?;
        let state = first(&response.transaction_states)?;
        let producer = if state.error_code == ResponseError::TransactionalIdNotFound.code() {
            None
        } else {
            check_code("DescribeTransactions", state.error_code)?;
            Some(Producer { id: state.producer_id.0, epoch: state.producer_epoch })
        };
        self.record(LaneEvent::Transactional { producer });
        Ok(())
    }

    async fn describe_group(&self, connection: &mut Connection) -> Result<(), WireError> {
        let partitions: Vec<i32> = self.committed_partitions.iter().copied().collect();
        let request =
            requests::offset_fetch(&self.names.group(), Some((&self.names.topic, &partitions)))
                .with_require_stable(true);
        let response = send(connection, 7..=7, &request).await?;
        check_code("OffsetFetch", response.error_code)?;
        let mut result = Ok(());
        for partition in partitions {
            let mut listed = response.topics.iter().flat_map(|topic| &topic.partitions);
            // Clients take an omitted partition for one without an offset.
            let Some(found) = listed.find(|it| it.partition_index == partition) else {
                self.record(LaneEvent::Offset { partition, committed: None });
                continue;
            };
            result = result.and(check_code("OffsetFetch", found.error_code));
            let committed = (found.committed_offset >= 0).then(|| Committed {
                offset: found.committed_offset,
                leader_epoch: found.committed_leader_epoch,
                metadata_bytes: found.metadata.as_ref().map_or(0, |it| it.len()),
            });
            if found.error_code == 0 {
                self.record(LaneEvent::Offset { partition, committed });
            }
        }
        self.describe_consumers(connection).await?;
        if self.member.is_some() {
            let request = DescribeGroupsRequest::default().with_groups(vec![self.names.group()]);
            let response = send(connection, 0..=5, &request).await?;
            let group = first(&response.groups)?;
            check_code("DescribeGroups", group.error_code)?;
            let members = group.members.iter().map(|it| {
                (
                    it.member_id.to_string(),
                    String::from_utf8_lossy(&it.member_assignment).into_owned(),
                )
            });
            self.record(LaneEvent::Members(members.collect()));
        }
        result
    }
}

/// Returns an offset and its timestamp. From version 5 on, a new leader returns `OFFSET_NOT_AVAILABLE`
/// instead of an outdated high watermark (KIP-207).
pub(super) async fn list_offset(
    connection: &mut Connection,
    target: Target<'_>,
    time_ms: i64,
) -> Result<Option<(i64, i64)>, WireError> {
    Ok(list_offset_and_epoch(connection, target, time_ms).await?.0)
}

async fn list_offset_and_epoch(
    connection: &mut Connection,
    target: Target<'_>,
    time_ms: i64,
) -> Result<(Option<(i64, i64)>, i32), WireError> {
    let versions = match time_ms {
        EARLIEST_LOCAL => 8..=8,
        LATEST_TIERED => 9..=9,
        MAX_TIMESTAMP => 7..=7,
        _ => 5..=7,
    };
    let response = send(connection, versions, &requests::list_offsets(&[target], time_ms)).await?;
    let result = first(&first(&response.topics)?.partitions)?;
    check_code("ListOffsets", result.error_code)?;
    Ok(((result.offset >= 0).then_some((result.offset, result.timestamp)), result.leader_epoch))
}

async fn list_tiers(
    connection: &mut Connection,
    target: Target<'_>,
) -> Result<StorageEvent, WireError> {
    let local_start = list_offset(connection, target, EARLIEST_LOCAL).await?.map_or(-1, |it| it.0);
    let last_tiered = match list_offset(connection, target, LATEST_TIERED).await {
        Err(WireError::Unsupported { .. }) => None,
        result => result?.map(|it| it.0),
    };
    Ok(StorageEvent::Tiers { local_start, last_tiered })
}

async fn describe_producers(
    connection: &mut Connection,
    target: Target<'_>,
) -> Result<Vec<(Producer, i32)>, WireError> {
    let request = requests::describe_producers(&[&(target.topic.to_owned(), target.partition)]);
    let response = send(connection, versions::DESCRIBE_PRODUCERS, &request).await?;
    let result = first(&first(&response.topics)?.partitions)?;
    check_code("DescribeProducers", result.error_code)?;
    let producers = result.active_producers.iter().map(|it| {
        (
            Producer { id: it.producer_id.0, epoch: it.producer_epoch.try_into().unwrap_or(-1) },
            it.last_sequence,
        )
    });
    Ok(producers.collect())
}
