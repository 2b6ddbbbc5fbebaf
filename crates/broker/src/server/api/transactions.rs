//! The APIs that transactional producers and their coordinators use.
//!
//! The functions that take only [`TransactionServices`] also run in the simulation.

use std::sync::Arc;

use bytes::Buf as _;
use futures_util::FutureExt as _;
use futures_util::future::{Either, join_all, ready};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_txn_markers_request::{
    WritableTxnMarker, WritableTxnMarkerTopic,
};
use kafka_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse, EndTxnRequest, EndTxnResponse, ProducerId, TxnOffsetCommitRequest,
    TxnOffsetCommitResponse, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
use replication::types::Offset;

use crate::coordinator::partition_for;
use crate::log::{Marker, Outcome, ProducerEpoch};
use crate::producers::Guard;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::{NodeServices, OFFSETS_TOPIC};
use crate::transactions::state::{Partitions, Protocol};
use crate::transactions::{
    DECIDED_AT_TAG, TransactionServices, requested_partitions, tagged_topic_id,
};
use crate::wire::field::{
    Field, Request, array, boolean, int8, int16, int32, int32s, int64, string, uuid,
};

/// First version of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn with `PRODUCER_FENCED`.
const FIRST_WITH_PRODUCER_FENCED: i16 = 2;
/// First AddPartitionsToTxn version for brokers, with several transactions and `verify_only`.
const FIRST_FROM_BROKERS: i16 = 4;
/// First TxnOffsetCommit version with `TRANSACTION_ABORTABLE`.
const FIRST_WITH_ABORTABLE: i16 = 4;
/// First version of EndTxn and TxnOffsetCommit with transaction version 2.
const FIRST_WITH_V2: i16 = 5;

/// Returns the code of `error`, replacing `PRODUCER_FENCED` in versions that predate it.
pub(super) fn error_code(error: ResponseError, has_producer_fenced: bool) -> i16 {
    match error {
        ResponseError::ProducerFenced if !has_producer_fenced => {
            ResponseError::InvalidProducerEpoch.code()
        }
        error => error.code(),
    }
}

fn result_code<T>(result: &Result<T, ResponseError>, version: i16) -> i16 {
    let has_producer_fenced = version >= FIRST_WITH_PRODUCER_FENCED;
    result.as_ref().err().map_or(0, |error| error_code(*error, has_producer_fenced))
}

const TOPIC_FIELDS: &[Field] = &[string("name"), int32s("partitions")];

pub(in crate::server) static ADD_PARTITIONS_TO_TXN: ServedApi = ServedApi::by_brokers(
    (0, 5),
    Request::of::<AddPartitionsToTxnRequest>(&[
        array("transactions").since(4).of::<AddPartitionsToTxnTransaction>(&[
            string("transactional_id"),
            int64("producer_id"),
            int16("producer_epoch"),
            boolean("verify_only"),
            array("topics").of::<AddPartitionsToTxnTopic>(TOPIC_FIELDS),
        ]),
        string("v3_and_below_transactional_id").until(3),
        int64("v3_and_below_producer_id").until(3),
        int16("v3_and_below_producer_epoch").until(3),
        array("v3_and_below_topics").until(3).of::<AddPartitionsToTxnTopic>(TOPIC_FIELDS),
    ]),
    handled_by!(add_partitions),
);

async fn add_partitions(
    request: AddPartitionsToTxnRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> AddPartitionsToTxnResponse {
    add_all(request, incoming.header.api_version, &services.transactions).await
}

pub(crate) async fn add_all(
    request: AddPartitionsToTxnRequest,
    version: i16,
    services: &TransactionServices,
) -> AddPartitionsToTxnResponse {
    let mut response = AddPartitionsToTxnResponse::default();
    if version < FIRST_FROM_BROKERS {
        let transaction = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(request.v3_and_below_transactional_id)
            .with_producer_id(request.v3_and_below_producer_id)
            .with_producer_epoch(request.v3_and_below_producer_epoch)
            .with_topics(request.v3_and_below_topics);
        response.results_by_topic_v3_and_below = add(&transaction, version, services).await;
    }
    // One transaction may wait for its markers or its record, which must not delay the others.
    let results = request.transactions.iter().map(|transaction| async move {
        AddPartitionsToTxnResult::default()
            .with_topic_results(add(transaction, version, services).await)
            .with_transactional_id(transaction.transactional_id.clone())
    });
    response.results_by_transaction = join_all(results.map(started)).await;
    response
}

/// Adds or verifies all partitions of one transaction, or none if any does not exist.
async fn add(
    request: &AddPartitionsToTxnTransaction,
    version: i16,
    services: &TransactionServices,
) -> Vec<AddPartitionsToTxnTopicResult> {
    let producer = ProducerEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
    let (partitions, replicas) = (requested_partitions(request), &services.markers.replicas);
    let exists = |topic: &str, index: i32| replicas.topic_id(topic, index).is_some();
    let unknown: Partitions =
        partitions.iter().filter(|(topic, index)| !exists(topic, *index)).cloned().collect();
    let result = if !unknown.is_empty() {
        Err(ResponseError::OperationNotAttempted)
    } else if version < FIRST_FROM_BROKERS {
        services.coordinator.add_partitions(&request.transactional_id, producer, &partitions).await
    } else {
        services.verifier.admit(request).await
    };
    let topics = request.topics.iter().map(|topic| {
        let results = topic.partitions.iter().map(|index| {
            let code = if unknown.contains(&(topic.name.to_string(), *index)) {
                ResponseError::UnknownTopicOrPartition.code()
            } else {
                result_code(&result, version)
            };
            AddPartitionsToTxnPartitionResult::default()
                .with_partition_index(*index)
                .with_partition_error_code(code)
        });
        AddPartitionsToTxnTopicResult::default()
            .with_name(topic.name.clone())
            .with_results_by_partition(results.collect())
    });
    topics.collect()
}

pub(in crate::server) static ADD_OFFSETS_TO_TXN: ServedApi = ServedApi::by_brokers(
    (0, 4),
    Request::of::<AddOffsetsToTxnRequest>(&[
        string("transactional_id"),
        int64("producer_id"),
        int16("producer_epoch"),
        string("group_id"),
    ]),
    handled_by!(add_offsets),
);

async fn add_offsets(
    request: AddOffsetsToTxnRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> AddOffsetsToTxnResponse {
    let producer = ProducerEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
    let index = offsets_partition(&request.group_id, services);
    let partitions = Partitions::from([(OFFSETS_TOPIC.to_owned(), index)]);
    let id = &request.transactional_id;
    let result = services.transactions.coordinator.add_partitions(id, producer, &partitions).await;
    AddOffsetsToTxnResponse::default()
        .with_error_code(result_code(&result, incoming.header.api_version))
}

/// Returns the group's partition of `__consumer_offsets`, which may not have been created yet.
fn offsets_partition(group: &str, services: &NodeServices) -> i32 {
    match services.replicas.partition_count(OFFSETS_TOPIC) {
        0 => partition_for(group, services.config.offsets_topic_partitions),
        count => partition_for(group, count),
    }
}

pub(in crate::server) static END_TXN: ServedApi = ServedApi::by_brokers(
    (0, 5),
    Request::of::<EndTxnRequest>(&[
        string("transactional_id"),
        int64("producer_id"),
        int16("producer_epoch"),
        boolean("committed"),
    ]),
    handled_by!(end),
);

async fn end(
    request: EndTxnRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> EndTxnResponse {
    let producer = ProducerEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
    let outcome = Outcome::from_committed(request.committed);
    let protocol = Protocol::of(incoming.header.api_version, FIRST_WITH_V2);
    let id = &request.transactional_id;
    let result =
        services.transactions.coordinator.end_transaction(id, producer, (outcome, protocol)).await;
    let response = EndTxnResponse::default()
        .with_error_code(result_code(&result, incoming.header.api_version));
    match (result, protocol) {
        (Ok(next), Protocol::V2) => {
            response.with_producer_id(ProducerId(next.id)).with_producer_epoch(next.epoch)
        }
        _ => response,
    }
}

pub(in crate::server) static WRITE_TXN_MARKERS: ServedApi = ServedApi::by_brokers(
    (1, 1),
    Request::of::<WriteTxnMarkersRequest>(&[array("markers").of::<WritableTxnMarker>(&[
        int64("producer_id"),
        int16("producer_epoch"),
        boolean("transaction_result"),
        array("topics").of::<WritableTxnMarkerTopic>(&[
            string("name").key(),
            int32s("partition_indexes").distinct(),
        ]),
        int32("coordinator_epoch"),
        int8("transaction_version").since(2),
    ])]),
    handled_by!(write_markers),
);

async fn write_markers(
    request: WriteTxnMarkersRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> WriteTxnMarkersResponse {
    write_all_markers(&request, &services.transactions).await
}

pub(crate) async fn write_all_markers(
    request: &WriteTxnMarkersRequest,
    services: &TransactionServices,
) -> WriteTxnMarkersResponse {
    let markers =
        join_all(request.markers.iter().map(|entry| started(write_marker(entry, services))));
    WriteTxnMarkersResponse::default().with_markers(markers.await)
}

/// Polls `future` once, so that only the writes that wait for replication keep their memory.
fn started<F: Future>(future: F) -> impl Future<Output = F::Output> {
    let mut future = Box::pin(future);
    match (&mut future).now_or_never() {
        Some(output) => Either::Left(ready(output)),
        None => Either::Right(future),
    }
}

async fn write_marker(
    entry: &WritableTxnMarker,
    services: &TransactionServices,
) -> WritableTxnMarkerResult {
    let decided_at = entry.unknown_tagged_fields.get(&DECIDED_AT_TAG);
    let marker = Marker {
        producer: ProducerEpoch { id: entry.producer_id.0, epoch: entry.producer_epoch },
        outcome: Outcome::from_committed(entry.transaction_result),
        coordinator_epoch: entry.coordinator_epoch,
        decided_at: decided_at.and_then(|field| field.clone().try_get_i64().ok()).map(Offset),
    };
    let topics = entry.topics.iter().map(|topic| async move {
        let id = tagged_topic_id(&topic.unknown_tagged_fields);
        let partitions = topic.partition_indexes.iter().map(|index| async move {
            let result = services.markers.write_local(marker, (&topic.name, id), *index).await;
            WritableTxnMarkerPartitionResult::default()
                .with_partition_index(*index)
                .with_error_code(result.err().map_or(0, |error| error.code()))
        });
        WritableTxnMarkerTopicResult::default()
            .with_name(topic.name.clone())
            .with_partitions(join_all(partitions.map(started)).await)
    });
    WritableTxnMarkerResult::default()
        .with_producer_id(entry.producer_id)
        .with_topics(join_all(topics.map(started)).await)
}

pub(in crate::server) static TXN_OFFSET_COMMIT: ServedApi = ServedApi::by_brokers(
    (0, 5),
    Request::of::<TxnOffsetCommitRequest>(&[
        string("transactional_id"),
        string("group_id"),
        int64("producer_id"),
        int16("producer_epoch"),
        int32("generation_id_or_member_epoch").since(3),
        string("member_id").since(3),
        string("group_instance_id").since(3).nullable(),
        array("topics").of::<TxnOffsetCommitRequestTopic>(&[
            string("name").until(5),
            uuid("topic_id").since(6),
            array("partitions").of::<TxnOffsetCommitRequestPartition>(&[
                int32("partition_index"),
                int64("committed_offset"),
                int32("committed_leader_epoch").since(2),
                string("committed_metadata").nullable(),
            ]),
        ]),
    ]),
    handled_by!(commit_offsets),
);

async fn commit_offsets(
    request: TxnOffsetCommitRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> TxnOffsetCommitResponse {
    verify_and_commit(&request, incoming.header.api_version, &services.transactions).await
}

pub(crate) async fn verify_and_commit(
    request: &TxnOffsetCommitRequest,
    version: i16,
    services: &TransactionServices,
) -> TxnOffsetCommitResponse {
    let verified = verify_offsets(request, version, services).await.map_err(|error| match error {
        ResponseError::TransactionAbortable if version < FIRST_WITH_ABORTABLE => {
            ResponseError::InvalidTxnState
        }
        // This error makes the client retry without looking for another group coordinator.
        ResponseError::CoordinatorNotAvailable => ResponseError::CoordinatorLoadInProgress,
        error => error,
    });
    services.markers.groups.txn_offset_commit(request, verified).await
}

async fn verify_offsets(
    request: &TxnOffsetCommitRequest,
    version: i16,
    services: &TransactionServices,
) -> Result<Option<Guard>, ResponseError> {
    let replicas = &services.markers.replicas;
    let index = partition_for(&request.group_id, replicas.partition_count(OFFSETS_TOPIC));
    let replica = replicas.by_name(OFFSETS_TOPIC, index);
    let replica = replica.filter(|it| it.progress().leads).ok_or(ResponseError::NotCoordinator)?;
    let producer = ProducerEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
    let (id, protocol) = (&request.transactional_id, Protocol::of(version, FIRST_WITH_V2));
    let guards = services.verifier.verify(id, producer, &[(replica, 0)], protocol).await?;
    Ok(guards.into_iter().next().flatten())
}
