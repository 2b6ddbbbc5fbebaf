//! Gives the coordinators read and write access to `__consumer_offsets` and `__transaction_state`.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::records::{
    Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use replication::metadata::Resource;
use replication::types::{LeaderEpoch, Offset, TopicId};
use tokio::time::Instant;

use crate::clock;
use crate::coordinator::{
    LoggedRecord, OffsetsTopic, StoreError, StoredRecord, TransactionalRecord,
};
use crate::log::{Marker, ProducerEpoch};
use crate::net::metadata_view::MetadataView;
use crate::producers::Guard;
use crate::replica::store::Writer;
use crate::replica::{Partition, ReadRequest, Replicas, Requester};

/// The topic in which groups keep their offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The topic in which transaction coordinators keep their state.
pub(crate) const TRANSACTIONS_TOPIC: &str = "__transaction_state";
/// Read size when a coordinator loads a partition.
const CHUNK_BYTES: usize = 1024 * 1024;

/// The replicas of [`OFFSETS_TOPIC`] or [`TRANSACTIONS_TOPIC`] on this node.
#[derive(Debug)]
pub struct ReplicatedOffsets {
    topic: &'static str,
    replicas: Arc<Replicas>,
    /// `offsets.commit.timeout.ms`.
    commit_timeout: Duration,
    /// Resolves the topics of offsets. Without it, the replicas' metadata does, however old it is.
    view: Option<Arc<MetadataView>>,
}

impl ReplicatedOffsets {
    /// Creates a store whose commits fail unless replicated within `commit_timeout`.
    pub(crate) const fn new(replicas: Arc<Replicas>, commit_timeout: Duration) -> Self {
        Self { topic: OFFSETS_TOPIC, replicas, commit_timeout, view: None }
    }

    /// Like [`new`](Self::new), for [`TRANSACTIONS_TOPIC`].
    pub(crate) const fn of_transactions(replicas: Arc<Replicas>, commit_timeout: Duration) -> Self {
        Self { topic: TRANSACTIONS_TOPIC, replicas, commit_timeout, view: None }
    }

    pub(crate) fn with_view(self, view: Arc<MetadataView>) -> Self {
        Self { view: Some(view), ..self }
    }

    fn replica(&self, partition: i32) -> Result<Arc<Partition>, StoreError> {
        self.replicas
            .by_name(self.topic, partition)
            .ok_or(StoreError(ResponseError::NotCoordinator))
    }
}

#[async_trait]
impl OffsetsTopic for ReplicatedOffsets {
    fn partitions(&self) -> i32 {
        self.replicas.partition_count(self.topic)
    }

    fn topic_id(&self, name: &str, partition: i32) -> Option<TopicId> {
        let metadata = self.view.as_ref().map_or_else(|| self.replicas.image(), |it| it.image());
        metadata.topic_id(name, partition)
    }

    async fn has_recent_metadata(&self) -> bool {
        match &self.view {
            Some(view) => view.is_recent().await,
            None => true,
        }
    }

    fn topic_names(&self) -> Vec<String> {
        self.replicas.image().0.topics().map(|topic| topic.name.clone()).collect()
    }

    fn topic_name(&self, id: TopicId) -> Option<String> {
        self.replicas.image().0.topic(id).map(|topic| topic.name.clone())
    }

    fn topic_size(&self, name: &str) -> Option<(TopicId, i32)> {
        let metadata = self.replicas.image();
        let topic = metadata.0.topic_by_name(name)?;
        Some((topic.id, i32::try_from(topic.partitions.len()).ok()?))
    }

    fn group_config(&self, group: &str, name: &str) -> Option<String> {
        self.replicas.image().0.setting(&Resource::Group(group.to_owned()), name).map(str::to_owned)
    }

    fn append(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        records: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<Offset, StoreError> {
        let replica = self.replica(partition)?;
        let batch = encode(records, None)?;
        let appended = replica
            .append(&batch, true, Some(leader_epoch))
            .map_err(|rejected| StoreError(rejected.error))?;
        Ok(appended.required)
    }

    fn append_transactional(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        (producer, guard): (ProducerEpoch, Option<Guard>),
        records: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<Offset, StoreError> {
        let batch = encode(records, Some(producer))?;
        self.replica(partition)?
            .append_from(Writer::GroupCoordinator(guard), &batch, true, Some(leader_epoch))
            .map(|appended| appended.required)
            .map_err(|rejected| StoreError(rejected.error))
    }

    fn append_marker(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        marker: Marker,
    ) -> Result<Range<Offset>, StoreError> {
        self.replica(partition)?
            .append_marker(marker, Some(leader_epoch))
            .map(|appended| appended.base_offset..appended.required)
            .map_err(|rejected| StoreError(rejected.error))
    }

    fn leader_epoch_of(&self, partition: i32, offset: Offset) -> Option<LeaderEpoch> {
        self.replica(partition).ok()?.lock().store.epochs().epoch_of(offset)
    }

    fn committed(&self, partition: i32, leader_epoch: LeaderEpoch) -> Result<Offset, StoreError> {
        let progress = self.replica(partition)?.progress();
        if progress.closed || !progress.leads || progress.leader_epoch != leader_epoch {
            return Err(StoreError(ResponseError::NotLeaderOrFollower));
        }
        Ok(progress.high_watermark)
    }

    async fn await_committed(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        end: Offset,
    ) -> Result<(), StoreError> {
        let until = Instant::now() + self.commit_timeout;
        self.replica(partition)?
            .wait_until_committed(leader_epoch, end, until)
            .await
            .map_err(StoreError)
    }

    async fn read(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        from: Offset,
    ) -> Result<(Vec<StoredRecord>, Offset), StoreError> {
        let (records, next) = self.read_with_transactions(partition, leader_epoch, from).await?;
        let plain = records.into_iter().filter(|(_, transaction)| transaction.is_none());
        Ok((plain.map(|(record, _)| record).collect(), next))
    }

    async fn read_with_transactions(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        from: Offset,
    ) -> Result<(Vec<LoggedRecord>, Offset), StoreError> {
        let replica = self.replica(partition)?;
        let requester = Requester::Observer;
        let (start, _) = replica.earliest(&requester, None).map_err(StoreError)?;
        let from = from.max(start);
        let found = replica
            .read(&ReadRequest {
                requester,
                from,
                max_bytes: CHUNK_BYTES,
                at_least_one: true,
                current_leader_epoch: Some(leader_epoch),
                last_fetched_epoch: None,
                records_progress: false,
            })
            .map_err(StoreError)?;
        decode(&found.records, from)
    }
}

/// Encodes one batch, which is transactional if it has a `producer`.
fn encode(
    records: Vec<(Bytes, Option<Bytes>)>,
    producer: Option<ProducerEpoch>,
) -> Result<Bytes, StoreError> {
    let now = clock::wall_ms();
    let records: Vec<Record> = records
        .into_iter()
        .zip(0_i32..)
        .map(|((key, value), offset)| Record {
            transactional: producer.is_some(),
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: producer.map_or(-1, |producer| producer.id),
            producer_epoch: producer.map_or(-1, |producer| producer.epoch),
            timestamp_type: TimestampType::Creation,
            offset: i64::from(offset),
            // The encoder emits one batch if sequences advance with offsets. The base sequence is
            // -1, as coordinators do not use sequence numbers.
            sequence: offset - 1,
            timestamp: now,
            key: Some(key),
            value,
            headers: kafka_protocol::indexmap::IndexMap::default(),
        })
        .collect();
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    let mut batch = BytesMut::new();
    RecordBatchEncoder::encode(&mut batch, &records, &options)
        .map_err(|_| StoreError(ResponseError::UnknownServerError))?;
    Ok(batch.freeze())
}

fn decode(batches: &Bytes, from: Offset) -> Result<(Vec<LoggedRecord>, Offset), StoreError> {
    const DAMAGED: StoreError = StoreError(ResponseError::CorruptMessage);
    let mut stored = Vec::new();
    let mut next = from;
    for batch in crate::log::batches(batches) {
        let (at, batch) = batch.map_err(|_| DAMAGED)?;
        // Resume at the end of the batch. Compaction may have removed its last record, so record
        // offsets could lead to the same batch again.
        next = batch.next_offset().max(from);
        let mut bytes = batches.slice(at..at + batch.bytes);
        let transaction = match Marker::decode(&bytes, &batch) {
            Some(marker) => Some(TransactionalRecord::Marker(marker)),
            None if batch.is_control() => continue,
            None => {
                batch.is_transactional().then_some(TransactionalRecord::Data(batch.producer_id))
            }
        };
        let records = RecordBatchDecoder::decode(&mut bytes).map_err(|_| DAMAGED)?.records;
        let records = records.into_iter().filter(|record| record.offset >= from.0);
        stored.extend(records.map(|Record { offset, key, value, timestamp, .. }| {
            (
                StoredRecord { offset: Offset(offset), key, value, timestamp_ms: timestamp },
                transaction,
            )
        }));
    }
    Ok((stored, next))
}

#[cfg(test)]
mod tests {
    use kafka_protocol::records::Compression;

    use super::*;
    use crate::log::records::tests::encoded;
    use crate::log::{Log, LogSettings};

    /// Regression test: rereading a batch was mistaken for the log end, so later records were never
    /// loaded.
    #[test]
    fn read_advances_past_batch_whose_last_record_was_compacted() {
        let dir = tempfile::tempdir().unwrap();
        let settings = LogSettings {
            segment_bytes: 1,
            compacts: true,
            deletes: false,
            min_dirty_ratio: 0.0,
            ..LogSettings::default()
        };
        let mut log = Log::open(dir.path(), settings, true, Offset(0), Offset(0)).unwrap().0;
        let pair = |key: u8| (Some(vec![key]), Some(vec![key]));
        for (base, pairs) in [(0, vec![pair(1), pair(2)]), (2, vec![pair(2)]), (3, vec![pair(3)])] {
            log.append(&encoded(base, &pairs, Compression::None)).unwrap();
        }
        let compaction = log.begin_compaction(log.end(), i64::MAX).unwrap();
        log.finish_compaction(&compaction.run().unwrap()).unwrap();
        let read = |from| decode(&log.read(from, log.end(), 1, true).unwrap(), from).unwrap();
        let (records, next) = read(Offset(0));
        assert_eq!((records.len(), next), (1, Offset(2)));
        assert_eq!(read(next).1, Offset(3));
    }
}
