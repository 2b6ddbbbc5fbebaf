//! TxnOffsetCommit, and the markers that commit or abort its offsets (T15, T16).

use kafka_protocol::ResponseError;
use kafka_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use kafka_protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};

use super::expiry::MAX_BATCH_RECORDS;
use super::group::GroupState;
use super::membership::known_member;
use super::offsets::check_size;
use super::pending_offsets::PendingOffset;
use super::records::{offset_key, offset_value};
use super::shard::{Shard, TransactionChange};
use super::{Coordinator, StoreError, Written};
use crate::clock;
use crate::log::{Marker, ProducerEpoch};
use crate::producers::Guard;

impl Coordinator {
    /// Handles `TxnOffsetCommit`. `verified` is the result of verifying that the transaction
    /// includes the group's partition.
    pub(crate) async fn txn_offset_commit(
        &self,
        request: &TxnOffsetCommitRequest,
        verified: Result<Option<Guard>, ResponseError>,
    ) -> TxnOffsetCommitResponse {
        let metadata = self.check_metadata().await;
        let verified = verified.and_then(|guard| metadata.map(|()| guard));
        let timestamp_ms = clock::wall_ms();
        let partitions = request.topics.iter().map(|topic| topic.partitions.len());
        let size = check_size(&request.group_id, partitions.sum());
        let mut offsets = Vec::new();
        let mut topics = Vec::with_capacity(request.topics.len());
        for topic in &request.topics {
            let mut response =
                TxnOffsetCommitResponseTopic::default().with_name(topic.name.clone());
            for requested in &topic.partitions {
                let index = requested.partition_index;
                let position = (requested.committed_offset, requested.committed_leader_epoch);
                let metadata = requested.committed_metadata.as_deref();
                let mut result =
                    TxnOffsetCommitResponsePartition::default().with_partition_index(index);
                let committed = size.and_then(|()| {
                    self.validate_offset((&topic.name, index), position, metadata, timestamp_ms)
                });
                match committed {
                    Ok(committed) => offsets.push(PendingOffset {
                        group: request.group_id.to_string(),
                        partition: (topic.name.to_string(), index),
                        committed,
                    }),
                    Err(error) => result.error_code = error.code(),
                }
                response.partitions.push(result);
            }
            topics.push(response);
        }
        if let Err(error) = self.write_offsets(request, &offsets, verified).await {
            let results = topics.iter_mut().flat_map(|topic| &mut topic.partitions);
            // As in Kafka, the verification precedes the validation of an existing partition's offset.
            let is_too_large = |code| code == ResponseError::OffsetMetadataTooLarge.code();
            let is_replaced = |code| code == 0 || (verified.is_err() && is_too_large(code));
            for result in results.filter(|result| is_replaced(result.error_code)) {
                result.error_code = error.code();
            }
        }
        TxnOffsetCommitResponse::default().with_topics(topics)
    }

    async fn write_offsets(
        &self,
        request: &TxnOffsetCommitRequest,
        offsets: &[PendingOffset],
        verified: Result<Option<Guard>, ResponseError>,
    ) -> Result<(), ResponseError> {
        let producer = ProducerEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
        let guard = verified?;
        let written = self.with_shard(&request.group_id, |partition, shard| {
            check_member(shard, request, offsets)?;
            let (epoch, mut written) = (shard.epoch, None);
            for batch in offsets.chunks(MAX_BATCH_RECORDS) {
                let records = batch.iter().map(|PendingOffset { group, partition, committed }| {
                    (offset_key(group, &partition.0, partition.1), Some(offset_value(committed)))
                });
                let end = self
                    .store
                    .append_transactional(partition, epoch, (producer, guard), records.collect())
                    .map_err(StoreError::response)?;
                let change = TransactionChange::Offsets(producer.id, batch.to_vec());
                shard.wrote_transactional(end, change);
                written = Some(Written { partition, epoch, end });
            }
            Ok(written)
        })?;
        match written {
            Some(written) => self.kept(written).await,
            None => Ok(()),
        }
    }

    /// Writes a marker to a partition of the offsets topic and waits until it has been applied.
    pub(crate) async fn write_marker(
        &self,
        partition: i32,
        marker: Marker,
    ) -> Result<(), ResponseError> {
        let written = self.with_partition(partition, |partition, shard| {
            let epoch = shard.epoch;
            let offsets =
                self.store.append_marker(partition, epoch, marker).map_err(StoreError::response)?;
            if !offsets.is_empty() {
                shard.wrote_transactional(offsets.end, TransactionChange::Marker(marker));
            }
            Ok(Written { partition, epoch, end: offsets.end })
        })?;
        self.kept(written).await
    }
}

/// T16: rejects offsets from a consumer that is not a member of the current generation (KIP-447).
/// A request without group metadata is accepted, because older producers cannot send any.
pub(super) fn check_member(
    shard: &mut Shard,
    request: &TxnOffsetCommitRequest,
    offsets: &[PendingOffset],
) -> Result<(), ResponseError> {
    let (generation, instance) =
        (request.generation_id_or_member_epoch, request.group_instance_id.as_deref());
    let state = shard.groups.get(request.group_id.as_str()).map(|group| group.state);
    let is_anonymous = request.member_id.is_empty() && instance.is_none();
    if let Some(group) = shard.consumer_groups.get(request.group_id.as_str()) {
        let partitions: Vec<_> =
            offsets.iter().filter_map(|it| Some((it.committed.topic?, it.partition.1))).collect();
        return match group.check_commit(&request.member_id, generation, &partitions) {
            _ if generation < 0 && is_anonymous => Ok(()),
            // G7: producers know only the classic protocol's error.
            Err(ResponseError::StaleMemberEpoch) => Err(ResponseError::IllegalGeneration),
            checked => checked,
        };
    }
    if generation < 0 && (is_anonymous || state.is_none_or(|state| state == GroupState::Empty)) {
        return Ok(());
    }
    if state.is_none() {
        return Err(ResponseError::IllegalGeneration);
    }
    known_member(shard, &request.group_id, &request.member_id, instance, Some(generation)).map(drop)
}
