//! Reads assigned partitions with one Fetch request each, and fetches a group's offsets.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use history::record_check::RecordReader;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, GroupId};
use tokio::runtime::Handle;
use wire::requests::{self, EARLIEST, LATEST, Target};
use wire::versions::{self, Versions};
use wire::{FetchedBatch, fetched_batches};
use wire::{TopicPartition, error_name};

use super::brokers::{OMITTED, check, coordinator, leader, send, unsupported};
use crate::clients::api::{
    Aftermath, Batch, Consumer, ConsumerSpec, DriverError, GroupMember, PollError, Position,
};
use crate::shared::partitions::PartitionTable;
use crate::shared::plan::Isolation;
use crate::shared::records::batch::{BatchError, visit_records};
use crate::shared::records::verifier::{RecordVerifier, Source};

const FETCH: Versions = 4..=12;
const LIST_OFFSETS: Versions = 1..=7;
pub(super) const MAX_BYTES: i32 = 1 << 20;
/// A broker may need this long to load records from its store.
pub(super) const MAX_WAIT_MS: i32 = 500;

pub(super) struct Client {
    runtime: Handle,
    bootstrap: String,
    group: GroupId,
    reads_committed: bool,
    keys: Arc<PartitionTable>,
    verifier: Arc<RecordVerifier>,
    cursors: RefCell<Vec<Cursor>>,
}

/// The state of reading one partition.
struct Cursor {
    tp: TopicPartition,
    position: Position,
    leader: Option<String>,
    /// The last response reached the end, so waiting for records would only delay other partitions.
    is_at_end: bool,
}

/// The response to a Fetch request, and the offset that it asked for.
type Fetched = (PartitionData, i64);

const fn fault(aftermath: Aftermath, error: String) -> PollError {
    PollError { aftermath, error, unreadable: None }
}

impl Client {
    pub(super) fn new(runtime: Handle, spec: &ConsumerSpec<'_>) -> Self {
        let reads_committed = spec
            .plan
            .extra
            .get("isolation.level")
            .map_or(spec.plan.isolation == Isolation::ReadCommitted, |level| {
                level == "read_committed"
            });
        Self {
            runtime,
            bootstrap: spec.bootstrap.to_owned(),
            group: GroupId(spec.group.to_owned().into()),
            reads_committed,
            keys: Arc::clone(spec.partitions),
            verifier: Arc::clone(spec.verifier),
            cursors: RefCell::default(),
        }
    }

    /// Keeps the leader only if the request succeeds.
    async fn fetch(&self, cursor: &mut Cursor) -> Result<Fetched, String> {
        let address = match cursor.leader.take() {
            Some(address) => address,
            None => leader(&self.bootstrap, &cursor.tp).await?,
        };
        let from = match cursor.position {
            Position::Offset(offset) => offset,
            Position::Beginning => list_offset(&address, &cursor.tp, EARLIEST).await?,
            Position::End => list_offset(&address, &cursor.tp, LATEST).await?,
        };
        let mut request = requests::fetch(&[Target::unfenced(&cursor.tp).at(from)], MAX_BYTES)
            .with_isolation_level(self.reads_committed.into())
            .with_min_bytes(1);
        // Only a response can show the end again, so a request that fails is repeated with a wait.
        if !std::mem::take(&mut cursor.is_at_end) {
            request.max_wait_ms = MAX_WAIT_MS;
        }
        let data = fetch_partition(&address, &request).await?.ok_or(OMITTED)?;
        cursor.leader = (data.error_code == 0).then_some(address);
        Ok((data, from))
    }

    /// Adds the fetched records to `batch`, up to the first one that cannot be read.
    fn take(
        &self,
        cursor: &mut Cursor,
        (data, from): Fetched,
        batch: &mut Batch,
    ) -> Result<(), PollError> {
        match ResponseError::try_from_code(data.error_code) {
            Some(error @ ResponseError::OffsetOutOfRange) => {
                return Err(fault(Aftermath::Lost, error_name(error)));
            }
            Some(error) => return Err(fault(Aftermath::GoesOn, error_name(error))),
            None => {}
        }
        let is_stable = self.reads_committed && data.last_stable_offset >= 0;
        let end = if is_stable { data.last_stable_offset } else { data.high_watermark };
        let (topic, partition) = (cursor.tp.0.as_str(), cursor.tp.1);
        let (key, origin) = (self.keys.key(topic, partition), self.keys.origin(topic, partition));
        let source = Source { reader: RecordReader::Consumer, node: None, key: &key, origin };
        let (mut next, mut result) = (from, Ok(()));
        let listed = data.aborted_transactions.filter(|_| self.reads_committed).unwrap_or_default();
        for FetchedBatch { bytes, end: batch_end, is_aborted } in
            fetched_batches(data.records.unwrap_or_default(), &listed)
        {
            let visited = (!is_aborted).then_some(bytes).map_or(Ok(()), |bytes| {
                visit_records(&bytes, |record| {
                    if result.is_ok() && record.offset >= from {
                        let consumed = self.verifier.consume(source, record, true);
                        result = batch.add((key.clone(), partition), record.offset, consumed);
                        next = next.max(record.offset.saturating_add(result.is_ok().into()));
                    }
                })
            });
            result = result.and(visited.map_err(|error| {
                let name =
                    if error == BatchError::Damaged { "corrupt-message" } else { "bad-message" };
                fault(Aftermath::Lost, format!("{name}: {key} at offset {next}"))
            }));
            if result.is_err() {
                break;
            }
            next = next.max(batch_end);
        }
        cursor.position = Position::Offset(next);
        cursor.is_at_end = result.is_ok() && next >= end;
        batch.at_end.extend(cursor.is_at_end.then_some(partition));
        result
    }

    async fn fetch_committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<String, Option<i64>>, String> {
        let (address, mut offsets) =
            (coordinator(&self.bootstrap, &self.group).await?, BTreeMap::new());
        for of_topic in partitions.chunk_by(|a, b| a.0 == b.0) {
            let (topic, indexes) =
                (&of_topic[0].0, of_topic.iter().map(|it| it.1).collect::<Vec<_>>());
            let request = requests::offset_fetch(&self.group, Some((topic, &indexes)));
            let response = send(&address, versions::OFFSET_FETCH, &request).await?;
            check(response.error_code)?;
            for found in response.topics.iter().flat_map(|it| &it.partitions) {
                check(found.error_code)?;
                let offset = Some(found.committed_offset).filter(|offset| *offset >= 0);
                offsets.insert(self.keys.key(topic, found.partition_index).to_string(), offset);
            }
        }
        Ok(offsets)
    }
}

/// Sends a request for one partition. Returns `None` if the response omits that.
pub(super) async fn fetch_partition(
    address: &str,
    request: &FetchRequest,
) -> Result<Option<PartitionData>, String> {
    let mut response = send(address, FETCH, request).await?;
    check(response.error_code)?;
    Ok(response.responses.pop().and_then(|mut it| it.partitions.pop()))
}

pub(super) async fn list_offset(
    address: &str,
    tp: &TopicPartition,
    timestamp: i64,
) -> Result<i64, String> {
    let response = send(address, LIST_OFFSETS, &requests::list_offset(tp, timestamp)).await?;
    let found = response.topics.first().and_then(|it| it.partitions.first()).ok_or(OMITTED)?;
    check(found.error_code).map(|()| found.offset)
}

impl Consumer for Client {
    fn subscribe(&self, _topics: &[&str]) -> Result<(), DriverError> {
        Err(unsupported("subscriptions"))
    }

    fn assign(&self, partitions: &[(TopicPartition, Position)]) -> Result<(), DriverError> {
        let cursors = partitions.iter().cloned();
        self.cursors.replace(
            cursors
                .map(|(tp, position)| Cursor { tp, position, leader: None, is_at_end: false })
                .collect(),
        );
        Ok(())
    }

    /// Returns one response per partition, however many records that has. An error that coincides
    /// with records is left to the next poll, which meets it again.
    fn poll(&mut self, wait: Duration, _max_records: usize) -> Batch {
        let (mut cursors, mut batch) = (self.cursors.take(), Batch::default());
        let fetched = self.runtime.block_on(join_all(cursors.iter_mut().map(|it| self.fetch(it))));
        let mut faults = Vec::new();
        for (cursor, fetched) in cursors.iter_mut().zip(fetched) {
            let fetched = fetched.map_err(|error| fault(Aftermath::GoesOn, error));
            faults.extend(fetched.and_then(|it| self.take(cursor, it, &mut batch)).err());
        }
        self.cursors.replace(cursors);
        if batch.count == 0 {
            batch.fault = faults.into_iter().max_by_key(|it| it.aftermath == Aftermath::Lost);
            std::thread::sleep(wait);
        }
        batch
    }

    fn commit(&self, _offsets: &[(TopicPartition, i64)]) -> Result<(), DriverError> {
        Err(unsupported("commits"))
    }

    fn is_committing(&self) -> bool {
        false
    }

    fn committed(
        &self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<String, Option<i64>>, DriverError> {
        self.runtime.block_on(self.fetch_committed(partitions)).map_err(DriverError::new)
    }

    fn group_member(&self) -> Result<GroupMember, DriverError> {
        Err(unsupported("group membership"))
    }
}
