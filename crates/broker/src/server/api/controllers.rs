//! Broker-to-controller APIs: registration, heartbeats, ISR changes and producer IDs.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_request::PartitionData as RequestedPartition;
use kafka_protocol::messages::alter_partition_response::{PartitionData, TopicData};
use kafka_protocol::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterPartitionRequest,
    AlterPartitionResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId,
    BrokerRegistrationRequest, BrokerRegistrationResponse, ProducerId, UnregisterBrokerRequest,
    UnregisterBrokerResponse, alter_partition_request, broker_registration_request,
};
use kafka_protocol::protocol::StrBytes;
use replication::controller::alter_partition::{self, IsrChangeRequest};
use replication::controller::heartbeat::{self, Heartbeat};
use replication::controller::{MIN_ISR, with_static_min_isr};
use replication::controller::{producer_ids as ids, registration};
use replication::metadata::{BrokerRegistration, Listener};
use replication::types::{
    BrokerEpoch, LeaderEpoch, NodeId, PartitionEpoch, PartitionId, Recovery, TopicId,
};
use tracing::{debug, info, warn};

use crate::controller::{Controller, ControllerResult, DecisionError};
use crate::quorum::incarnation::Incarnation;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, error_codes, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{
    Request, array, boolean, int8, int16, int32, int32s, int64, string, uint16, uuid, uuids,
};

/// Timeout for adding a learner, which takes a quorum round trip.
const ADD_LEARNER_TIMEOUT: Duration = Duration::from_secs(2);

/// Minimum number of election timeouts without a response to the quorum leader before a broker is
/// fenced. Each of them has more than one attempt.
const CUT_OFF_ELECTIONS: u32 = 4;

/// Returns this node's controller, or `NOT_CONTROLLER`.
fn here(services: &NodeServices) -> Result<&Controller, ResponseError> {
    services.controller.as_ref().ok_or(ResponseError::NotController)
}

pub(super) fn undecided(no: DecisionError) -> ResponseError {
    match no {
        DecisionError::NotActive => ResponseError::NotController,
        // The caller retries, which is safe because decisions check epochs.
        DecisionError::Unknown => ResponseError::RequestTimedOut,
    }
}

pub(in crate::server) static BROKER_REGISTRATION: ServedApi = ServedApi::by_controllers(
    (0, 4),
    Request::of::<BrokerRegistrationRequest>(&[
        int32("broker_id"),
        string("cluster_id"),
        uuid("incarnation_id"),
        array("listeners").of::<broker_registration_request::Listener>(&[
            string("name"),
            string("host"),
            uint16("port"),
            int16("security_protocol"),
        ]),
        array("features").of::<broker_registration_request::Feature>(&[
            string("name"),
            int16("min_supported_version"),
            int16("max_supported_version"),
        ]),
        string("rack").nullable(),
        boolean("is_migrating_zk_broker").since(1),
        uuids("log_dirs").since(2),
        int64("previous_broker_epoch").since(3),
    ]),
    handled_by!(register),
);

async fn register(
    request: BrokerRegistrationRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> BrokerRegistrationResponse {
    match try_register(request, services).await {
        Ok(epoch) => BrokerRegistrationResponse::default().with_broker_epoch(epoch.0),
        Err(error) => {
            let is_stranger = error == ResponseError::InconsistentClusterId;
            let own = services.quorum.identity().incarnation().filter(|_| is_stranger);
            BrokerRegistrationResponse::default()
                .with_broker_epoch(-1)
                .with_error_code(error.code())
                .with_unknown_tagged_fields(Incarnation::tags(own))
        }
    }
}

async fn try_register(
    request: BrokerRegistrationRequest,
    services: &Arc<NodeServices>,
) -> Result<BrokerEpoch, ResponseError> {
    let controller = here(services)?;
    if request.cluster_id.as_str() != services.config.cluster_id {
        warn!(
            broker = request.broker_id.0,
            cluster_id = request.cluster_id.as_str(),
            "rejected broker registration: cluster ID mismatch"
        );
        return Err(ResponseError::InconsistentClusterId);
    }
    let observer_address = observer_address(&request, services)?;
    let id = NodeId(request.broker_id.0);
    let requested = BrokerRegistration {
        id,
        incarnation: request.incarnation_id,
        listeners: request
            .listeners
            .iter()
            .map(|listener| Listener {
                name: listener.name.to_string(),
                host: listener.host.to_string(),
                port: listener.port,
            })
            .collect(),
        log_dirs: request.log_dirs.clone(),
        rack: request.rack.as_ref().map(ToString::to_string),
    };
    let previous = BrokerEpoch(request.previous_broker_epoch);
    let min_isr = request.features.iter().find(|feature| feature.name.as_str() == MIN_ISR);
    let min_isr = min_isr.map(|feature| feature.max_supported_version);
    let incarnation = Incarnation::from_tags(&request.unknown_tagged_fields);
    let (decided, index) = controller
        .decide(move |deciding| {
            let own = Incarnation::of_image(deciding.cluster.image);
            if Incarnation::conflict(own, incarnation).is_some() {
                let reason = "the broker belongs to another incarnation of the cluster".to_owned();
                return ControllerResult::nothing(Err((
                    ResponseError::InconsistentClusterId,
                    reason,
                )));
            }
            match registration::register(
                deciding.cluster,
                &deciding.volatile.sessions,
                requested,
                previous,
                deciding.now,
            ) {
                Ok(records) => {
                    let records = with_static_min_isr(deciding.cluster, id, min_isr, records);
                    deciding.volatile.sessions.contact(id, deciding.now);
                    // This incarnation is already registered and keeps its epoch.
                    let known = records
                        .is_empty()
                        .then(|| deciding.cluster.image.broker(id).map(|b| b.epoch));
                    ControllerResult { records, answer: Ok(known.flatten()) }
                }
                Err(error) => ControllerResult::nothing(Err((code(error.code()), error.reason))),
            }
        })
        .await
        .map_err(undecided)?;
    let known = decided.map_err(|(error, reason)| {
        debug!(broker = id.0, ?error, reason, "rejected broker registration");
        error
    })?;
    // Only now, or a rejected duplicate would divert the metadata of the registered broker. If this
    // fails, the broker repeats its registration.
    if let Some(address) = observer_address {
        follow_as_learner(id, address, services).await?;
    }
    Ok(known.unwrap_or(BrokerEpoch(index)))
}

/// Returns the address at which a broker receives the metadata log, or `None` for a voter.
fn observer_address(
    request: &BrokerRegistrationRequest,
    services: &NodeServices,
) -> Result<Option<String>, ResponseError> {
    if services.config.voters.contains_key(&NodeId(request.broker_id.0)) {
        return Ok(None);
    }
    let name = &services.config.inter_broker_listener;
    let listener = request
        .listeners
        .iter()
        .find(|listener| listener.name.as_str() == name)
        .ok_or(ResponseError::InvalidRegistration)?;
    Ok(Some(format!("{}:{}", listener.host.as_str(), listener.port)))
}

/// Adds a non-voting broker as a learner of the metadata log.
async fn follow_as_learner(
    id: NodeId,
    address: String,
    services: &NodeServices,
) -> Result<(), ResponseError> {
    let added = services.quorum.ensure_learner(id, address);
    match tokio::time::timeout(ADD_LEARNER_TIMEOUT, added).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => {
            info!(broker = id.0, %error, "cannot add the broker as a quorum observer yet");
            Err(ResponseError::NotController)
        }
        Err(_) => Err(ResponseError::RequestTimedOut),
    }
}

/// Converts an error code from the `replication` crate.
pub(super) fn code(code: i16) -> ResponseError {
    kafka_protocol::error::ParseResponseErrorCode::err(code)
        .unwrap_or(ResponseError::UnknownServerError)
}

pub(in crate::server) static BROKER_HEARTBEAT: ServedApi = ServedApi::by_controllers(
    (0, 1),
    Request::of::<BrokerHeartbeatRequest>(&[
        int32("broker_id"),
        int64("broker_epoch"),
        int64("current_metadata_offset"),
        boolean("want_fence"),
        boolean("want_shut_down"),
        uuids("offline_log_dirs").since(1).tagged(0),
        uuids("cordoned_log_dirs").since(2).nullable().tagged(1),
    ]),
    handled_by!(heartbeat),
);

async fn heartbeat(
    request: BrokerHeartbeatRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> BrokerHeartbeatResponse {
    let rejected =
        |error: ResponseError| BrokerHeartbeatResponse::default().with_error_code(error.code());
    let controller = match here(services) {
        Ok(controller) => controller,
        Err(error) => return rejected(error),
    };
    let times = &services.config.times;
    let unanswered_for = services.quorum.unanswered_for(NodeId(request.broker_id.0));
    let is_cut_off = unanswered_for > times.session.max(times.election * CUT_OFF_ELECTIONS);
    let mut beat = Heartbeat {
        broker: NodeId(request.broker_id.0),
        epoch: BrokerEpoch(request.broker_epoch),
        metadata_offset: request.current_metadata_offset,
        want_fence: request.want_fence,
        want_shut_down: request.want_shut_down,
    };
    let decided = controller
        .decide(move |deciding| {
            // A broker that cannot receive metadata would never learn that it leads. Its offset
            // alone does not show that, because opening logs can hold it back for a long time.
            beat.want_fence |= is_cut_off && beat.metadata_offset < deciding.index;
            match heartbeat::decide(
                deciding.cluster,
                &mut deciding.volatile.sessions,
                &beat,
                deciding.now,
            ) {
                Ok((records, reply)) => ControllerResult { records, answer: Ok(reply) },
                Err(error) => ControllerResult::nothing(Err(error)),
            }
        })
        .await;
    // A process with a stale epoch must not shorten the registered broker's session when it exits.
    if !matches!(decided, Ok((Err(_), _))) {
        incoming.origin.heartbeats_of.store(request.broker_id.0, Ordering::Relaxed);
    }
    match decided {
        Err(no) => rejected(undecided(no)),
        Ok((Err(error), _)) => rejected(code(error.code())),
        Ok((Ok(reply), _)) => BrokerHeartbeatResponse::default()
            .with_is_caught_up(reply.is_caught_up)
            .with_is_fenced(reply.is_fenced)
            .with_should_shut_down(reply.should_shut_down),
    }
}

pub(in crate::server) static UNREGISTER_BROKER: ServedApi = ServedApi::by_active_controller(
    (0, 0),
    Request::of::<UnregisterBrokerRequest>(&[int32("broker_id")]),
    handled_by!(unregister),
    |body, version| {
        error_codes(body, version, |response: UnregisterBrokerResponse| vec![response.error_code])
    },
);

async fn unregister(
    request: UnregisterBrokerRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> UnregisterBrokerResponse {
    let id = NodeId(request.broker_id.0);
    let outcome = match here(services) {
        Err(error) => Err((error, None)),
        Ok(controller) => controller
            .decide(move |deciding| match registration::unregister(deciding.cluster, id) {
                Ok(records) => ControllerResult { records, answer: Ok(()) },
                Err(error) => ControllerResult::nothing(Err(error)),
            })
            .await
            .map_err(|no| (undecided(no), None))
            .and_then(|(decided, _)| {
                decided.map_err(|error| (code(error.code()), Some(error.reason)))
            }),
    };
    if outcome.is_ok()
        && let Err(error) = services.quorum.remove_unregistered_observers().await
    {
        info!(broker = id.0, %error, "the next active controller removes the broker's observer");
    }
    match outcome {
        Ok(()) => UnregisterBrokerResponse::default(),
        Err((error, reason)) => UnregisterBrokerResponse::default()
            .with_error_code(error.code())
            .with_error_message(reason.map(StrBytes::from_string)),
    }
}

pub(in crate::server) static ALTER_PARTITION: ServedApi = ServedApi::by_controllers(
    (2, 3),
    Request::of::<AlterPartitionRequest>(&[
        int32("broker_id"),
        int64("broker_epoch"),
        array("topics").of::<alter_partition_request::TopicData>(&[
            uuid("topic_id"),
            array("partitions").of::<alter_partition_request::PartitionData>(&[
                int32("partition_index"),
                int32("leader_epoch"),
                int32s("new_isr").until(2),
                array("new_isr_with_epochs").since(3).of::<alter_partition_request::BrokerState>(
                    &[int32("broker_id"), int64("broker_epoch")],
                ),
                int8("leader_recovery_state"),
                int32("partition_epoch"),
            ]),
        ]),
    ]),
    handled_by!(alter_partition),
);

/// Validates and applies ISR changes (R35, R36).
async fn alter_partition(
    request: AlterPartitionRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> AlterPartitionResponse {
    let rejected =
        |error: ResponseError| AlterPartitionResponse::default().with_error_code(error.code());
    let controller = match here(services) {
        Ok(controller) => controller,
        Err(error) => return rejected(error),
    };
    let version = incoming.header.api_version;
    let broker = NodeId(request.broker_id.0);
    let epoch = BrokerEpoch(request.broker_epoch);
    let requested: Vec<IsrChangeRequest> = request
        .topics
        .iter()
        .flat_map(|topic| {
            let id = TopicId(topic.topic_id);
            topic.partitions.iter().map(move |partition| isr_change_request(id, partition))
        })
        .collect();
    let decided = controller
        .decide(move |deciding| {
            match alter_partition::alter(deciding.cluster, broker, epoch, &requested, version) {
                Ok((records, outcomes)) => ControllerResult { records, answer: Ok(outcomes) },
                Err(error) => ControllerResult::nothing(Err(error)),
            }
        })
        .await;
    let outcomes = match decided {
        Err(no) => return rejected(undecided(no)),
        Ok((Err(error), _)) => return rejected(code(error.code())),
        Ok((Ok(outcomes), _)) => outcomes,
    };
    let mut topics: Vec<TopicData> = Vec::new();
    for (id, outcome) in outcomes {
        let data = PartitionData::default().with_partition_index(id.index);
        let data = match outcome {
            Ok(state) => data
                .with_leader_id(BrokerId(state.leader.map_or(-1, |id| id.0)))
                .with_leader_epoch(state.leader_epoch.0)
                .with_isr(super::metadata::ids(&state.isr))
                .with_leader_recovery_state(match state.recovery {
                    Recovery::Recovered => 0,
                    Recovery::Recovering => 1,
                })
                .with_partition_epoch(state.partition_epoch.0),
            Err(error) => data.with_error_code(error.code()),
        };
        match topics.last_mut().filter(|topic| topic.topic_id == id.topic.0) {
            Some(topic) => topic.partitions.push(data),
            None => topics
                .push(TopicData::default().with_topic_id(id.topic.0).with_partitions(vec![data])),
        }
    }
    AlterPartitionResponse::default().with_topics(topics)
}

fn isr_change_request(topic: TopicId, partition: &RequestedPartition) -> IsrChangeRequest {
    let with_epochs = partition
        .new_isr_with_epochs
        .iter()
        .map(|member| (NodeId(member.broker_id.0), BrokerEpoch(member.broker_epoch)));
    // Version 2 has no broker epochs for ISR members, so use the sentinel that skips the epoch
    // check (R3).
    let without = partition.new_isr.iter().map(|member| (NodeId(member.0), BrokerEpoch::BYPASS));
    IsrChangeRequest {
        id: PartitionId { topic, index: partition.partition_index },
        leader_epoch: LeaderEpoch(partition.leader_epoch),
        partition_epoch: PartitionEpoch(partition.partition_epoch),
        isr: with_epochs.chain(without).collect(),
        recovery: match partition.leader_recovery_state {
            1 => Recovery::Recovering,
            _ => Recovery::Recovered,
        },
    }
}

pub(in crate::server) static ALLOCATE_PRODUCER_IDS: ServedApi = ServedApi::by_controllers(
    (0, 0),
    Request::of::<AllocateProducerIdsRequest>(&[int32("broker_id"), int64("broker_epoch")]),
    handled_by!(producer_ids),
);

async fn producer_ids(
    request: AllocateProducerIdsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> AllocateProducerIdsResponse {
    let rejected =
        |error: ResponseError| AllocateProducerIdsResponse::default().with_error_code(error.code());
    let controller = match here(services) {
        Ok(controller) => controller,
        Err(error) => return rejected(error),
    };
    let (broker, epoch) = (NodeId(request.broker_id.0), BrokerEpoch(request.broker_epoch));
    let decided = controller
        .decide(move |deciding| match ids::allocate(deciding.cluster, broker, epoch) {
            Ok((records, block)) => ControllerResult { records, answer: Ok(block) },
            Err(error) => ControllerResult::nothing(Err(error)),
        })
        .await;
    match decided {
        Err(no) => rejected(undecided(no)),
        Ok((Err(error), _)) => rejected(code(error.code())),
        Ok((Ok(block), _)) => AllocateProducerIdsResponse::default()
            .with_producer_id_start(ProducerId(block.first))
            .with_producer_id_len(block.len),
    }
}
