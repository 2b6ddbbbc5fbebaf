//! Confirms with the coordinator that a transaction includes a partition, before the partition's
//! leader appends the transaction's first batch (T10, KIP-890).

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode as _;
use kafka_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafka_protocol::messages::{AddPartitionsToTxnRequest, ProducerId, TransactionalId};

use super::coordinator::TransactionCoordinator;
use super::leaders::{Leaders, Route, topic_name};
use super::state::{Partitions, Protocol, by_topic};
use crate::log::ProducerEpoch;
use crate::producers::Guard;
use crate::replica::Partition;
use crate::replica::offsets_topic::TRANSACTIONS_TOPIC;

const ADD_PARTITIONS_TO_TXN_VERSION: i16 = 5;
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
            let partitions: Partitions =
                unverified.map(|((it, _), _)| (it.topic.to_string(), it.id.index)).collect();
            if !partitions.is_empty() {
                self.call_coordinator(id, producer, &partitions, protocol).await?;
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

    /// Verifies (version 1) or adds (version 2) `partitions`.
    async fn call_coordinator(
        &self,
        id: &TransactionalId,
        producer: ProducerEpoch,
        partitions: &Partitions,
        protocol: Protocol,
    ) -> Result<(), ResponseError> {
        let verify_only = protocol == Protocol::V1;
        let index = self.coordinator.partition_of(id);
        let error = match self.leaders.route(TRANSACTIONS_TOPIC, index) {
            Route::Local => {
                self.coordinator.admit_write(id, producer, partitions, verify_only).await.err()
            }
            Route::Remote(leader) => {
                let request = request(id, producer, partitions, verify_only);
                let (partition, version) =
                    ((TRANSACTIONS_TOPIC, index), ADD_PARTITIONS_TO_TXN_VERSION);
                let response = self.leaders.call(leader, partition, version, &request).await;
                // All partitions of a transaction succeed or fail together.
                let result = response.as_ref().and_then(|response| {
                    let topic = response.results_by_transaction.first()?.topic_results.first()?;
                    topic.results_by_partition.first()
                });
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

fn request(
    id: &TransactionalId,
    producer: ProducerEpoch,
    partitions: &Partitions,
    verify_only: bool,
) -> AddPartitionsToTxnRequest {
    let topics = by_topic(partitions).into_iter().map(|(topic, indexes)| {
        AddPartitionsToTxnTopic::default().with_name(topic_name(topic)).with_partitions(indexes)
    });
    let transaction = AddPartitionsToTxnTransaction::default()
        .with_transactional_id(id.clone())
        .with_producer_id(ProducerId(producer.id))
        .with_producer_epoch(producer.epoch)
        .with_verify_only(verify_only)
        .with_topics(topics.collect());
    AddPartitionsToTxnRequest::default().with_transactions(vec![transaction])
}
