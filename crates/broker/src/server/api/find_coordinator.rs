//! `FindCoordinator`: locates the coordinator of a group or transactional ID.

use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::StrBytes;
use replication::metadata::{Image, Topic};
use tracing::debug;

use crate::coordinator::partition_for;
use crate::replica::offsets_topic::TRANSACTIONS_TOPIC;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, handled_by};
use crate::server::services::{Endpoint, NodeServices, OFFSETS_TOPIC, endpoint};
use crate::server::topic_creation;
use crate::wire::field::{Request, int8, string, strings};

const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
/// First version that supports multiple keys.
const FIRST_WITH_KEYS: i16 = 4;

pub(in crate::server) static FIND_COORDINATOR: ServedApi = ServedApi::by_brokers(
    (0, 5),
    Request::of::<FindCoordinatorRequest>(&[
        string("key").until(3),
        int8("key_type").since(1),
        strings("coordinator_keys").since(4),
    ]),
    handled_by!(handle),
);

async fn handle(
    request: FindCoordinatorRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> FindCoordinatorResponse {
    let listener = &incoming.origin.listener;
    if incoming.header.api_version >= FIRST_WITH_KEYS {
        let mut coordinators = Vec::with_capacity(request.coordinator_keys.len());
        for key in &request.coordinator_keys {
            let found = find(key, request.key_type, listener, services).await;
            let coordinator = Coordinator::default().with_key(key.clone());
            coordinators.push(match found {
                Ok(endpoint) => coordinator
                    .with_node_id(BrokerId(endpoint.id.0))
                    .with_host(StrBytes::from_string(endpoint.host))
                    .with_port(endpoint.port),
                Err(error) => coordinator
                    .with_node_id(BrokerId(-1))
                    .with_port(-1)
                    .with_error_code(error.code())
                    .with_error_message(reason(request.key_type)),
            });
        }
        return FindCoordinatorResponse::default().with_coordinators(coordinators);
    }
    match find(&request.key, request.key_type, listener, services).await {
        Ok(endpoint) => FindCoordinatorResponse::default()
            .with_node_id(BrokerId(endpoint.id.0))
            .with_host(StrBytes::from_string(endpoint.host))
            .with_port(endpoint.port),
        Err(error) => FindCoordinatorResponse::default()
            .with_node_id(BrokerId(-1))
            .with_port(-1)
            .with_error_code(error.code())
            .with_error_message(reason(request.key_type)),
    }
}

/// Returns the error message for an unsupported key type.
fn reason(key_type: i8) -> Option<StrBytes> {
    match key_type {
        GROUP | TRANSACTION => None,
        _ => Some("share groups are not supported by this broker"),
    }
    .map(StrBytes::from_static_str)
}

async fn find(
    key: &str,
    key_type: i8,
    listener: &str,
    services: &Arc<NodeServices>,
) -> Result<Endpoint, ResponseError> {
    let name = match key_type {
        GROUP => OFFSETS_TOPIC,
        TRANSACTION => TRANSACTIONS_TOPIC,
        _ => return Err(ResponseError::InvalidRequest),
    };
    let metadata = services.image();
    let Some(topic) = metadata.0.topic_by_name(name) else {
        if let Err(rejected) = topic_creation::create_coordinator_topic(services, name).await {
            debug!(rejected, "cannot create {name}");
        }
        return Err(ResponseError::CoordinatorNotAvailable);
    };
    coordinator_of(key, &metadata.0, topic, listener).ok_or(ResponseError::CoordinatorNotAvailable)
}

/// Returns the endpoint, on `listener`, of the leader of the partition that stores `key`.
fn coordinator_of(key: &str, image: &Image, topic: &Topic, listener: &str) -> Option<Endpoint> {
    let count = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let leader = topic.partitions.get(&partition_for(key, count))?.leader?;
    endpoint(image, leader, listener)
}
