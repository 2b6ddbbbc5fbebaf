//! Confirms with the coordinator that a transaction includes a partition, before the partition's
//! leader appends the transaction's first batch (T10, KIP-890).

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode as _;
use kafka_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafka_protocol::messages::{ProducerId, TransactionalId};

use super::coordinator::TransactionCoordinator;
use super::leader_view::LeaderView;
use super::leaders::{Leaders, Route, topic_name};
use super::state::{Partitions, Protocol, by_topic};
use crate::log::ProducerEpoch;
use crate::producers::Guard;
use crate::replica::Partition;
use crate::replica::offsets_topic::TRANSACTIONS_TOPIC;

const MAX_ATTEMPTS: usize = 3;

/// A partition leader's client for transaction coordinators.
#[derive(Debug)]
pub(crate) struct Verifier {
    pub(crate) leaders: Arc<Leaders>,
    pub(crate) coordinator: Arc<TransactionCoordinator>,
}

impl Verifier {
    /// Returns the guard for each write, given as a replica and the batch's first sequence number.
    /// Contacts the coordinator only for replicas on which the transaction is not open yet.
    ///
    /// # Errors
    /// `INVALID_PRODUCER_EPOCH`, `INVALID_PRODUCER_ID_MAPPING` or `TRANSACTION_ABORTABLE` if the
    /// coordinator rejects the write, and `COORDINATOR_NOT_AVAILABLE` if the client should retry.
    pub(crate) async fn verify(
        &self,
        id: &TransactionalId,
        producer: ProducerEpoch,
        writes: &[(Arc<Partition>, i32)],
        protocol: Protocol,
    ) -> Result<Vec<Option<Guard>>, ResponseError> {
        let take_guards = || -> Vec<Option<Guard>> {
            let guards = writes.iter().map(|(replica, sequence)| {
                // Every version 2 transaction has a new epoch, so it starts at sequence 0.
                let sequence = if protocol == Protocol::V2 { 0 } else { *sequence };
                replica.start_verification(producer, sequence)
            });
            guards.collect()
        };
        let mut guards = take_guards();
        for _ in 0..MAX_ATTEMPTS {
            let unverified = writes.iter().zip(&guards).filter(|(_, guard)| guard.is_some());
            let unverified: Vec<&Partition> = unverified.map(|((it, _), _)| &**it).collect();
            if !unverified.is_empty() {
                self.call_coordinator(request(id, producer, &unverified, protocol)).await?;
            }
            // A version 2 write can arrive before the previous transaction's marker, which then
            // invalidates its guard.
            let current = take_guards();
            if std::mem::replace(&mut guards, current) == guards {
                return Ok(guards);
            }
        }
        Err(ResponseError::CoordinatorNotAvailable)
    }

    /// Handles a leader's request on the coordinator, which verifies (version 1) or adds (version 2)
    /// the partitions.
    pub(crate) async fn admit(
        &self,
        request: &AddPartitionsToTxnTransaction,
    ) -> Result<(), ResponseError> {
        let (id, view) = (&request.transactional_id, LeaderView::of(request));
        let producer = ProducerEpoch { id: request.producer_id.0, epoch: request.producer_epoch };
        let index = self.coordinator.partition_of(id);
        let check = |epoch| view.check(&self.leaders.metadata.image().0, index, epoch);
        let partitions = requested_partitions(request);
        self.coordinator
            .admit_write_if(check, (id, producer), &partitions, request.verify_only)
            .await
    }

    async fn call_coordinator(
        &self,
        request: AddPartitionsToTxnTransaction,
    ) -> Result<(), ResponseError> {
        let index = self.coordinator.partition_of(&request.transactional_id);
        let error = match self.leaders.route(TRANSACTIONS_TOPIC, index) {
            Route::Local => self.admit(&request).await.err(),
            Route::Remote(leader) => {
                let response =
                    self.leaders.verify(leader, (TRANSACTIONS_TOPIC, index), request).await;
                // All partitions of a transaction succeed or fail together.
                let topic = response.as_ref().and_then(|it| it.topic_results.first());
                let result = topic.and_then(|topic| topic.results_by_partition.first());
                result.map_or(Some(ResponseError::NetworkException), |it| {
                    it.partition_error_code.err()
                })
            }
            Route::Leaderless | Route::Unknown => Some(ResponseError::CoordinatorNotAvailable),
        };
        match error {
            None => Ok(()),
            Some(ResponseError::ProducerFenced) => Err(ResponseError::InvalidProducerEpoch),
            Some(
                error @ (ResponseError::InvalidProducerIdMapping
                | ResponseError::TransactionAbortable
                | ResponseError::InvalidRequest),
            ) => Err(error),
            Some(_) => Err(ResponseError::CoordinatorNotAvailable),
        }
    }
}

/// Returns the partitions that `request` names.
pub(crate) fn requested_partitions(request: &AddPartitionsToTxnTransaction) -> Partitions {
    let topics = request.topics.iter();
    topics.flat_map(|it| it.partitions.iter().map(|index| (it.name.to_string(), *index))).collect()
}

/// Builds the request for `replicas`, whose guards must have been taken. A marker that it does not
/// report then invalidates them.
fn request(
    id: &TransactionalId,
    producer: ProducerEpoch,
    replicas: &[&Partition],
    protocol: Protocol,
) -> AddPartitionsToTxnTransaction {
    let partitions = replicas.iter().map(|it| (it.topic.to_string(), it.id.index)).collect();
    let topics = by_topic(&partitions).into_iter().map(|(topic, indexes)| {
        AddPartitionsToTxnTopic::default().with_name(topic_name(topic)).with_partitions(indexes)
    });
    // The decoded ID would keep a Produce request's frame in the queue after its connection ends.
    let id = TransactionalId(id.to_string().into());
    let mut request = AddPartitionsToTxnTransaction::default()
        .with_transactional_id(id)
        .with_producer_id(ProducerId(producer.id))
        .with_producer_epoch(producer.epoch)
        .with_verify_only(protocol == Protocol::V1)
        .with_topics(topics.collect());
    let view = LeaderView {
        marker_epoch: replicas.iter().filter_map(|it| it.marker_epoch(producer.id)).max(),
        topics: replicas.iter().map(|it| (it.topic.to_string(), it.id.topic)).collect(),
    };
    view.add_to(&mut request);
    request
}
