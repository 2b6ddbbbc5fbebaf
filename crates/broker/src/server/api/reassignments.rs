//! `AlterPartitionReassignments` and `ListPartitionReassignments`, handled by the active
//! controller.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use kafka_protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, TopicName,
    alter_partition_reassignments_request, list_partition_reassignments_request,
};
use kafka_protocol::protocol::StrBytes;
use replication::controller::reassignment;
use replication::types::{NodeId, PartitionId, TopicId};
use uuid::Uuid;

use super::controller_decision::{decide, message};
use super::metadata::ids;
use crate::controller::ControllerResult;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, error_codes, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{Request, array, boolean, int32, int32s, string};

pub(in crate::server) static ALTER_PARTITION_REASSIGNMENTS: ServedApi =
    ServedApi::by_active_controller(
        (0, 1),
        Request::of::<AlterPartitionReassignmentsRequest>(&[
            int32("timeout_ms"),
            boolean("allow_replication_factor_change").since(1),
            array("topics").of::<alter_partition_reassignments_request::ReassignableTopic>(&[
                string("name"),
                array("partitions")
                    .of::<alter_partition_reassignments_request::ReassignablePartition>(&[
                        int32("partition_index"),
                        int32s("replicas").nullable(),
                    ]),
            ]),
        ]),
        handled_by!(reassign),
        |body, version| {
            error_codes(body, version, |response: AlterPartitionReassignmentsResponse| {
                vec![response.error_code]
            })
        },
    );

async fn reassign(
    request: AlterPartitionReassignmentsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> AlterPartitionReassignmentsResponse {
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for partition in topic.partitions {
            let name = topic.name.to_string();
            let index = partition.partition_index;
            let target: Option<Vec<NodeId>> =
                partition.replicas.map(|replicas| replicas.iter().map(|id| NodeId(id.0)).collect());
            let decided = decide(services, move |deciding| {
                let topic = deciding.cluster.image.topic_by_name(&name).map(|topic| topic.id);
                let id = PartitionId { topic: topic.unwrap_or(TopicId(Uuid::nil())), index };
                match reassignment::reassign(deciding.cluster, id, target.as_deref()) {
                    Ok(record) => {
                        ControllerResult { records: record.into_iter().collect(), answer: Ok(()) }
                    }
                    Err(error) => ControllerResult::nothing(Err(error)),
                }
            })
            .await;
            let result = ReassignablePartitionResponse::default().with_partition_index(index);
            partitions.push(match decided {
                Err(error) => {
                    return AlterPartitionReassignmentsResponse::default()
                        .with_error_code(error.code());
                }
                Ok(Err(error)) => {
                    result.with_error_code(error.code()).with_error_message(Some(message(&error)))
                }
                Ok(Ok(())) => result,
            });
        }
        topics.push(
            ReassignableTopicResponse::default().with_name(topic.name).with_partitions(partitions),
        );
    }
    AlterPartitionReassignmentsResponse::default().with_responses(topics)
}

pub(in crate::server) static LIST_PARTITION_REASSIGNMENTS: ServedApi =
    ServedApi::by_active_controller(
        (0, 0),
        Request::of::<ListPartitionReassignmentsRequest>(&[
            int32("timeout_ms"),
            array("topics")
                .nullable()
                .of::<list_partition_reassignments_request::ListPartitionReassignmentsTopics>(&[
                string("name"),
                int32s("partition_indexes"),
            ]),
        ]),
        handled_by!(reassignments),
        |body, version| {
            error_codes(body, version, |response: ListPartitionReassignmentsResponse| {
                vec![response.error_code]
            })
        },
    );

async fn reassignments(
    request: ListPartitionReassignmentsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> ListPartitionReassignmentsResponse {
    let metadata = services.image();
    let desired = |topic: &str, index: i32| {
        request.topics.as_ref().is_none_or(|topics| {
            topics.iter().any(|requested| {
                requested.name.as_str() == topic && requested.partition_indexes.contains(&index)
            })
        })
    };
    let candidates: BTreeMap<_, _> = match &request.topics {
        None => metadata.0.topics().map(|it| (it.id, it)).collect(),
        Some(topics) => {
            let named = topics.iter().filter_map(|it| metadata.0.topic_by_name(&it.name));
            named.map(|it| (it.id, it)).collect()
        }
    };
    let topics = candidates.into_values().filter_map(|topic| {
        let ongoing: Vec<OngoingPartitionReassignment> = topic
            .partitions
            .iter()
            .filter(|(index, state)| state.is_reassigning() && desired(&topic.name, **index))
            .map(|(index, state)| {
                OngoingPartitionReassignment::default()
                    .with_partition_index(*index)
                    .with_replicas(ids(&state.replicas))
                    .with_adding_replicas(ids(&state.adding))
                    .with_removing_replicas(ids(&state.removing))
            })
            .collect();
        let name = TopicName(StrBytes::from_string(topic.name.clone()));
        (!ongoing.is_empty())
            .then(|| OngoingTopicReassignment::default().with_name(name).with_partitions(ongoing))
    });
    ListPartitionReassignmentsResponse::default().with_topics(topics.collect())
}
