//! Gives the group coordinator read and write access to `__consumer_offsets`.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::records::{
    Compression, Record, RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use replication::types::{LeaderEpoch, Offset, TopicId};
use tokio::time::Instant;

use crate::clock;
use crate::coordinator::{OffsetsTopic, StoreError, StoredRecord};
use crate::replica::{Partition, ReadRequest, Replicas, Requester};

/// The topic in which groups keep their offsets.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// Read size when a coordinator loads a partition.
const CHUNK_BYTES: usize = 1024 * 1024;

/// The replicas of [`OFFSETS_TOPIC`] on this node.
#[derive(Debug)]
pub struct ReplicatedOffsets {
    replicas: Arc<Replicas>,
    /// `offsets.commit.timeout.ms`.
    commit_timeout: Duration,
}

impl ReplicatedOffsets {
    /// Creates a store whose commits fail unless replicated within `commit_timeout`.
    pub const fn new(replicas: Arc<Replicas>, commit_timeout: Duration) -> Self {
        Self { replicas, commit_timeout }
    }

    fn replica(&self, partition: i32) -> Result<Arc<Partition>, StoreError> {
        self.replicas
            .by_name(OFFSETS_TOPIC, partition)
            .ok_or(StoreError(ResponseError::NotCoordinator))
    }
}

#[async_trait]
impl OffsetsTopic for ReplicatedOffsets {
    fn partitions(&self) -> i32 {
        self.replicas.partition_count(OFFSETS_TOPIC)
    }

    fn topic_id(&self, name: &str, partition: i32) -> Option<TopicId> {
        self.replicas.topic_id(name, partition)
    }

    fn append(
        &self,
        partition: i32,
        leader_epoch: LeaderEpoch,
        records: Vec<(Bytes, Option<Bytes>)>,
    ) -> Result<Offset, StoreError> {
        let replica = self.replica(partition)?;
        let batch = encode(records)?;
        let appended = replica
            .append(&batch, true, Some(leader_epoch))
            .map_err(|rejected| StoreError(rejected.error))?;
        Ok(appended.required)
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
        let replica = self.replica(partition)?;
        let requester = Requester::Observer;
        let (start, _) = replica.earliest(&requester, None).map_err(StoreError)?;
        let from = from.max(start);
        let found = replica
            .read(&ReadRequest {
                asker: requester,
                from,
                max_bytes: CHUNK_BYTES,
                at_least_one: true,
                current_leader_epoch: Some(leader_epoch),
                last_fetched_epoch: None,
                records_progress: false,
            })
            .map_err(StoreError)?;
        decode(found.records, from)
    }
}

fn encode(records: Vec<(Bytes, Option<Bytes>)>) -> Result<Bytes, StoreError> {
    let now = clock::wall_ms();
    let records: Vec<Record> = records
        .into_iter()
        .zip(0_i32..)
        .map(|((key, value), offset)| Record {
            transactional: false,
            control: false,
            delete_horizon: false,
            partition_leader_epoch: -1,
            producer_id: -1,
            producer_epoch: -1,
            timestamp_type: TimestampType::Creation,
            offset: i64::from(offset),
            // The encoder emits one batch if sequences advance with offsets. The base sequence is
            // -1, as there is no producer ID.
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

fn decode(mut batches: Bytes, from: Offset) -> Result<(Vec<StoredRecord>, Offset), StoreError> {
    let damaged = |_| StoreError(ResponseError::CorruptMessage);
    // Resume at the end of the batch. Compaction may have removed its last record, so record
    // offsets could lead to the same batch again.
    let last = crate::log::batches(&batches).filter_map(Result::ok).last();
    let next = last.map_or(from, |(_, batch)| batch.next_offset().max(from));
    let mut stored = Vec::new();
    while !batches.is_empty() {
        let set = RecordBatchDecoder::decode(&mut batches).map_err(damaged)?;
        for record in set.records {
            let offset = Offset(record.offset);
            if offset < from || record.control {
                continue;
            }
            stored.push(StoredRecord {
                offset,
                key: record.key,
                value: record.value,
                timestamp_ms: record.timestamp,
            });
        }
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
        let read = |from| decode(log.read(from, log.end(), 1, true).unwrap(), from).unwrap();
        let (records, next) = read(Offset(0));
        assert_eq!((records.len(), next), (1, Offset(2)));
        assert_eq!(read(next).1, Offset(3));
    }
}
