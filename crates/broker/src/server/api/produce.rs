//! Produce: appends immediately and responds once `acks` is satisfied.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    TopicProduceResponse,
};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use replication::controller::topics;
use replication::types::{Offset, PartitionId};
use tokio::task::yield_now;
use tokio::time::Instant;
use uuid::Uuid;

use crate::log::batch::Batch;
use crate::log::validate::MAX_REJECTED_RECORDS;
use crate::producers::Guard;
use crate::replica::{Appended, Partition, Refused};
use crate::server::request::{Handling, IncomingRequest, Pending, Reply, decode, encode};
use crate::server::served_api::ServedApi;
use crate::server::services::{NodeServices, TopicRef};
use crate::transactions::state::Protocol;
use crate::wire::field::{Request, array, bytes, int16, int32, string, uuid};
use crate::wire::header::Header;

/// First version with `TRANSACTION_ABORTABLE`.
const FIRST_WITH_ABORTABLE: i16 = 11;
/// First version with transaction version 2.
const FIRST_WITH_V2: i16 = 12;
/// Time after which a request lets other connections use its thread. A few kilobytes of compressed
/// records can take that long to validate.
const TIME_SLICE: Duration = Duration::from_millis(2);

/// The guards for the transactional batches of a request, or the reason to reject all its batches.
type Verified = Result<Guards, Refused>;
/// The guard of each verified partition, or `None` if the transaction was already open on it.
type Guards = BTreeMap<PartitionId, Option<Guard>>;

/// The append result for one partition.
struct InFlight {
    index: i32,
    outcome: Result<(Arc<Partition>, Appended), Refused>,
    /// The log start offset, if the log rejected the batch.
    log_start: Option<Offset>,
}

/// The append results for one topic.
struct InFlightTopic {
    name: TopicName,
    id: Uuid,
    partitions: Vec<InFlight>,
}

pub(in crate::server) static PRODUCE: ServedApi = ServedApi::by_brokers(
    (3, 13),
    Request::of::<ProduceRequest>(&[
        string("transactional_id").nullable(),
        int16("acks"),
        int32("timeout_ms"),
        array("topic_data").of::<TopicProduceData>(&[
            string("name").until(12),
            uuid("topic_id").since(13),
            array("partition_data")
                .of::<PartitionProduceData>(&[int32("index"), bytes("records").nullable()]),
        ]),
    ]),
    begin,
);

/// Appends the request's batches, after verifying transactional ones. The connection's later
/// requests wait for that, to keep the batches in order.
fn begin(incoming: IncomingRequest, services: Arc<NodeServices>) -> Handling {
    let request: ProduceRequest = match decode(&incoming) {
        Ok(request) => request,
        Err(error) => {
            return Handling::started(async move { Reply::or_close(Err(error), &incoming.header) });
        }
    };
    let (header, listener) =
        (Header { client_id: None, ..incoming.header }, incoming.origin.listener);
    if transactional_batches(&request).next().is_none() {
        let starting = start(request, Ok(Guards::new()), (header, listener), services);
        return Handling::Starting(Box::pin(starting));
    }
    Handling::Blocked(Box::pin(async move {
        let verified = verify(&request, header.api_version, &services).await;
        Handling::Starting(Box::pin(start(request, verified, (header, listener), services)))
    }))
}

fn transactional_batches(
    request: &ProduceRequest,
) -> impl Iterator<Item = (TopicRef<'_>, i32, Batch)> {
    request.topic_data.iter().flat_map(|topic| {
        topic.partition_data.iter().filter_map(|data| {
            let batch = Batch::header(data.records.as_deref()?).ok()?;
            let topic = TopicRef { name: &topic.name, id: topic.topic_id };
            batch.is_transactional().then_some((topic, data.index, batch))
        })
    })
}

/// T10: confirms that the producer's transaction includes the partitions that this broker leads.
async fn verify(request: &ProduceRequest, version: i16, services: &NodeServices) -> Verified {
    let Some(id) = &request.transactional_id else {
        let reason = "a transactional batch requires a transactional ID";
        return Err(Refused::new(ResponseError::TransactionalIdAuthorizationFailed, reason));
    };
    let (mut producer, mut writes) = (None, Vec::new());
    for (topic, index, batch) in transactional_batches(request) {
        if *producer.get_or_insert(batch.producer()) != batch.producer() {
            let reason = "transactional batches of one request must have the same producer";
            return Err(Refused::new(ResponseError::InvalidProducerIdMapping, reason));
        }
        // The append reports the error for any other partition.
        let replica = services.replica(topic, index).ok();
        let replica = replica.filter(|it| it.progress().leads && !topics::is_internal(&it.topic));
        writes.extend(replica.map(|replica| (replica, batch.base_sequence)));
    }
    let Some(producer) = producer else { return Ok(BTreeMap::new()) };
    let protocol = Protocol::of(version, FIRST_WITH_V2);
    let guards =
        services.transactions.verifier.verify(id, producer, &writes, protocol).await.map_err(
            |cause| {
                let error = match cause {
                    ResponseError::TransactionAbortable if version < FIRST_WITH_ABORTABLE => {
                        ResponseError::InvalidTxnState
                    }
                    // As in Kafka: producers retry this error, but not the coordinator errors.
                    ResponseError::CoordinatorNotAvailable => ResponseError::NotEnoughReplicas,
                    error => error,
                };
                Refused::new(error, format!("cannot verify the partition's transaction: {cause:?}"))
            },
        )?;
    Ok(writes.iter().zip(guards).map(|((replica, _), guard)| (replica.id, guard)).collect())
}

/// Appends the request's batches in order. The returned future waits for replication if required.
async fn start(
    request: ProduceRequest,
    verified: Verified,
    (header, listener): (Header, String),
    services: Arc<NodeServices>,
) -> Pending {
    let acks = request.acks;
    let until = Instant::now()
        + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or_default());
    let topics = append_all(request, &verified, &services).await;
    if acks == 0 {
        let failed = topics.iter().flat_map(|topic| &topic.partitions).find_map(|started| {
            started.outcome.as_ref().err().map(|rejected| rejected.reason.clone())
        });
        return Box::pin(async move { without_acks(failed) });
    }
    Box::pin(async move {
        let response = respond(topics, acks, until, &listener, &services).await;
        Reply::or_close(encode(&header, &response), &header)
    })
}

/// Completes an acks=0 request. There is no response, so an error closes the connection.
fn without_acks(failed: Option<String>) -> Reply {
    failed.map_or(Reply::Nothing, |reason| {
        Reply::Close(format!("Produce request with acks=0 failed: {reason}"))
    })
}

async fn append_all(
    request: ProduceRequest,
    verified: &Verified,
    services: &NodeServices,
) -> Vec<InFlightTopic> {
    let (mut record_errors_left, mut yielded_at) = (MAX_REJECTED_RECORDS, Instant::now());
    let mut topics = Vec::with_capacity(request.topic_data.len());
    for topic in request.topic_data {
        let of = TopicRef { name: &topic.name, id: topic.topic_id };
        let mut partitions = Vec::with_capacity(topic.partition_data.len());
        for data in topic.partition_data {
            if yielded_at.elapsed() > TIME_SLICE {
                yield_now().await;
                yielded_at = Instant::now();
            }
            let index = data.index;
            let guards = verified.as_ref().map_err(Refused::clone);
            let mut outcome =
                guards.and_then(|guards| append(data, of, request.acks, guards, services));
            if let Err(Refused { records, .. }) = &mut outcome {
                records.truncate(record_errors_left);
                records.shrink_to_fit();
                record_errors_left -= records.len();
            }
            let is_from_log = verified.is_ok() && outcome.as_ref().is_err_and(has_log_start);
            let replica = is_from_log.then(|| services.replica(of, index).ok()).flatten();
            partitions.push(InFlight {
                index,
                outcome,
                log_start: replica.map(|it| it.log_start()),
            });
        }
        // The decoded name would keep the request's frame in memory.
        let name = TopicName(StrBytes::from_string(topic.name.to_string()));
        topics.push(InFlightTopic { name, id: topic.topic_id, partitions });
    }
    topics
}

/// Returns true if Kafka reports the log start offset with this error. A producer uses it to tell
/// whether retention has removed its records.
const fn has_log_start(refused: &Refused) -> bool {
    use ResponseError as E;
    !matches!(
        refused.error,
        E::CorruptMessage
            | E::InvalidRequiredAcks
            | E::InvalidTopicException
            | E::KafkaStorageError
            | E::MessageTooLarge
            | E::NotLeaderOrFollower
            | E::RecordListTooLarge
            | E::UnknownTopicOrPartition
    )
}

fn append(
    data: PartitionProduceData,
    topic: TopicRef<'_>,
    acks: i16,
    guards: &Guards,
    services: &NodeServices,
) -> Result<(Arc<Partition>, Appended), Refused> {
    let partition = services.replica(topic, data.index);
    // As in Kafka, the unknown partition error takes precedence.
    let is_unknown = matches!(
        partition,
        Err(ResponseError::UnknownTopicOrPartition | ResponseError::UnknownTopicId)
    );
    if !is_unknown && !(-1..=1).contains(&acks) {
        return Err(Refused::new(
            ResponseError::InvalidRequiredAcks,
            format!("acks is {acks}; it must be -1, 0 or 1"),
        ));
    }
    let partition = partition.map_err(|error| {
        let name = if topic.id.is_nil() { topic.name.to_string() } else { topic.id.to_string() };
        Refused::new(error, format!("this broker does not host {name}-{}", data.index))
    })?;
    if topics::is_internal(&partition.topic) {
        return Err(Refused::new(
            ResponseError::InvalidTopicException,
            "cannot produce to an internal topic",
        ));
    }
    let records: Bytes = data.records.unwrap_or_default();
    let guard = match guards.get(&partition.id) {
        Some(guard) => *guard,
        None if Batch::header(&records).is_ok_and(|batch| batch.is_transactional()) => {
            let reason = "this replica was not the leader when the transaction was verified";
            return Err(Refused::new(ResponseError::NotLeaderOrFollower, reason));
        }
        None => None,
    };
    let appended = partition.append_verified(&records, acks == -1, guard)?;
    services.metrics.appended(records.len());
    Ok((partition, appended))
}

async fn respond(
    topics: Vec<InFlightTopic>,
    acks: i16,
    until: Instant,
    listener: &str,
    services: &NodeServices,
) -> ProduceResponse {
    let mut responses = Vec::with_capacity(topics.len());
    let mut leaders = Vec::new();
    for topic in topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for started in topic.partitions {
            let mut response = partition_response(started, acks, until).await;
            if response.error_code == ResponseError::NotLeaderOrFollower.code() {
                let of = TopicRef { name: &topic.name, id: topic.id };
                if let Some((leader, epoch)) = services.leader(of, response.index) {
                    response.current_leader = LeaderIdAndEpoch::default()
                        .with_leader_id(leader.0.into())
                        .with_leader_epoch(epoch.0);
                    leaders.push(leader);
                }
            }
            partitions.push(response);
        }
        responses.push(
            TopicProduceResponse::default()
                .with_name(topic.name)
                .with_topic_id(topic.id)
                .with_partition_responses(partitions),
        );
    }
    let endpoints = services.endpoints(&leaders, listener).map(|endpoint| {
        NodeEndpoint::default()
            .with_node_id(endpoint.id.0.into())
            .with_host(StrBytes::from_string(endpoint.host))
            .with_port(endpoint.port)
    });
    ProduceResponse::default().with_node_endpoints(endpoints.collect()).with_responses(responses)
}

async fn partition_response(
    started: InFlight,
    acks: i16,
    until: Instant,
) -> PartitionProduceResponse {
    let response = PartitionProduceResponse::default().with_index(started.index);
    let (partition, appended) = match started.outcome {
        Ok(appended) => appended,
        Err(Refused { error, reason, records }) => {
            let records = records.into_iter().map(|record| {
                BatchIndexAndErrorMessage::default()
                    .with_batch_index(record.index)
                    .with_batch_index_error_message(Some(StrBytes::from_string(record.reason)))
            });
            return response
                .with_record_errors(records.collect())
                .with_error_code(error.code())
                .with_base_offset(-1)
                .with_log_start_offset(started.log_start.map_or(-1, |it| it.0))
                .with_error_message(Some(StrBytes::from_string(reason)));
        }
    };
    let stored = if acks == -1 {
        partition.wait_for_acks_all(&appended, until).await
    } else {
        partition.wait_for_flush(&appended).await
    };
    if let Err(error) = stored {
        return response.with_error_code(error.code()).with_base_offset(-1);
    }
    response
        .with_base_offset(appended.base_offset.0)
        .with_log_start_offset(appended.log_start.0)
        .with_log_append_time_ms(appended.log_append_time_ms.unwrap_or(-1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_acks_zero_write_closes_connection() {
        assert!(matches!(without_acks(Some("why".to_owned())), Reply::Close(_)));
    }
}
