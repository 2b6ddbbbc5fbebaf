//! `CreateTopics`, `DeleteTopics` and `CreatePartitions`, handled by the active controller.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult,
};
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, CreateTopicsResponse,
    DeleteTopicsRequest, DeleteTopicsResponse, TopicName, create_partitions_request,
    create_topics_request, delete_topics_request,
};
use kafka_protocol::protocol::StrBytes;
use replication::controller::topics::{self, Layout, NewTopic};
use replication::metadata::Record;
use replication::metadata::settings::{self, SETTINGS, Setting, Source};
use replication::types::{NodeId, TopicId};
use uuid::Uuid;

use super::configs::source_number;
use super::controller_decision::{decide, message};
use super::controllers::code;
use super::duplicates::duplicates;
use crate::config::Config;
use crate::controller::ControllerResult;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, error_codes, handled_by};
use crate::server::services::NodeServices;
use crate::server::topic_creation;
use crate::wire::field::{Request, array, boolean, int16, int32, int32s, string, strings, uuid};

const DUPLICATE_TOPIC: &str = "duplicate topic in request";
/// Maximum number of topics in a CreateTopics response that have their configs listed.
const MAX_TOPICS_WITH_CONFIGS: usize = 1_000;
/// Maximum number of partitions that one request creates, as in Kafka.
const MAX_NEW_PARTITIONS: usize = 10_000;

/// The number of partitions that a request has created so far.
#[derive(Default)]
struct NewPartitions(usize);

impl NewPartitions {
    /// Returns the error message if `count` more exceed the limit. The controller rejects a count
    /// that does so by itself.
    fn refusal(&self, count: usize) -> Option<StrBytes> {
        (count <= MAX_NEW_PARTITIONS && self.0 + count > MAX_NEW_PARTITIONS).then(|| {
            StrBytes::from_string(format!(
                "one request can create at most {MAX_NEW_PARTITIONS} partitions"
            ))
        })
    }
}

pub(in crate::server) static CREATE_TOPICS: ServedApi = ServedApi::by_active_controller(
    (2, 7),
    Request::of::<CreateTopicsRequest>(&[
        array("topics").of::<CreatableTopic>(&[
            string("name"),
            int32("num_partitions"),
            int16("replication_factor"),
            array("assignments").of::<create_topics_request::CreatableReplicaAssignment>(&[
                int32("partition_index"),
                int32s("broker_ids"),
            ]),
            array("configs").of::<create_topics_request::CreatableTopicConfig>(&[
                string("name"),
                string("value").nullable(),
            ]),
        ]),
        int32("timeout_ms"),
        boolean("validate_only"),
    ]),
    handled_by!(create_topics),
    |body, version| {
        error_codes(body, version, |response: CreateTopicsResponse| {
            response.topics.iter().map(|topic| topic.error_code).collect()
        })
    },
);

async fn create_topics(
    request: CreateTopicsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> CreateTopicsResponse {
    let twice = duplicates(request.topics.iter().map(|topic| topic.name.clone()));
    let mut results: Vec<_> = twice
        .iter()
        .map(|name| {
            CreatableTopicResult::default()
                .with_name(name.clone())
                .with_num_partitions(-1)
                .with_replication_factor(-1)
                .with_error_code(ResponseError::InvalidRequest.code())
                .with_error_message(Some(StrBytes::from_static_str(DUPLICATE_TOPIC)))
        })
        .collect();
    let mut created = NewPartitions::default();
    for topic in request.topics.into_iter().filter(|topic| !twice.contains(&topic.name)) {
        let mut result = create_topic(topic, request.validate_only, &created, services).await;
        created.0 += usize::try_from(result.num_partitions).unwrap_or(0);
        result.configs.take_if(|_| results.len() >= MAX_TOPICS_WITH_CONFIGS);
        results.push(result);
    }
    CreateTopicsResponse::default().with_topics(results)
}

async fn create_topic(
    topic: CreatableTopic,
    validate_only: bool,
    created: &NewPartitions,
    services: &NodeServices,
) -> CreatableTopicResult {
    let layout = layout(&topic, &services.config);
    let result = CreatableTopicResult::default()
        .with_name(topic.name.clone())
        .with_num_partitions(-1)
        .with_replication_factor(-1);
    let count = match &layout {
        Layout::Explicit(assignments) => assignments.len(),
        Layout::Spread { partitions, .. } => usize::try_from(*partitions).unwrap_or(0),
    };
    if let Some(reason) = created.refusal(count) {
        return result
            .with_error_code(ResponseError::PolicyViolation.code())
            .with_error_message(Some(reason));
    }
    let mut settings: BTreeMap<String, String> = topic
        .configs
        .iter()
        .filter_map(|config| Some((config.name.to_string(), config.value.as_ref()?.to_string())))
        .collect();
    if let Err(reason) = topic_creation::add_own_settings(
        &topic.name,
        &mut settings,
        services.config.transactions.topic_min_isr,
    ) {
        return result
            .with_error_code(ResponseError::InvalidConfig.code())
            .with_error_message(Some(StrBytes::from_string(reason)));
    }
    let configs = effective(&settings, services);
    let id = TopicId(Uuid::new_v4());
    let requested = NewTopic { name: topic.name.to_string(), id, layout, settings };
    let decided = decide(services, move |deciding| {
        let seed = deciding.volatile.next_seed();
        match topics::create(deciding.cluster, &requested, seed) {
            Ok(records) => {
                let partitions: Vec<usize> = records
                    .iter()
                    .filter_map(|record| match record {
                        Record::Partition { state, .. } => Some(state.replicas.len()),
                        _ => None,
                    })
                    .collect();
                let records = if validate_only { Vec::new() } else { records };
                ControllerResult { records, answer: Ok(partitions) }
            }
            Err(error) => ControllerResult::nothing(Err(error)),
        }
    })
    .await;
    match decided {
        Err(error) => result.with_error_code(error.code()),
        Ok(Err(error)) => {
            result.with_error_code(error.code()).with_error_message(Some(message(&error)))
        }
        Ok(Ok(partitions)) => result
            .with_topic_id(id.0)
            .with_configs(Some(configs))
            .with_num_partitions(i32::try_from(partitions.len()).unwrap_or(i32::MAX))
            .with_replication_factor(
                partitions.first().and_then(|count| i16::try_from(*count).ok()).unwrap_or(-1),
            ),
    }
}

/// Returns a topic's effective configs: the broker defaults, overridden by `own`.
fn effective(
    own: &BTreeMap<String, String>,
    services: &NodeServices,
) -> Vec<CreatableTopicConfigs> {
    let metadata = services.image();
    let config = &services.config;
    let of = |setting: &Setting| {
        let (value, source) = match own.get(setting.name) {
            Some(value) => (value.clone(), Source::Topic),
            None => settings::effective(&metadata.0, &config.topic_defaults, None, "", setting),
        };
        CreatableTopicConfigs::default()
            .with_name(StrBytes::from_static_str(setting.name))
            .with_value(Some(StrBytes::from_string(value)))
            .with_config_source(source_number(source))
    };
    SETTINGS.iter().map(of).collect()
}

/// Returns the requested replica layout, with broker defaults for unspecified values.
fn layout(topic: &CreatableTopic, config: &Config) -> Layout {
    if !topic.assignments.is_empty() {
        let explicit = topic.assignments.iter().map(|assignment| {
            let replicas = assignment.broker_ids.iter().map(|id| NodeId(id.0)).collect();
            (assignment.partition_index, replicas)
        });
        return Layout::Explicit(explicit.collect());
    }
    let (partitions, factor) = topic_creation::default_layout(&topic.name, config);
    Layout::Spread {
        partitions: if topic.num_partitions == -1 { partitions } else { topic.num_partitions },
        factor: if topic.replication_factor == -1 { factor } else { topic.replication_factor },
    }
}

pub(in crate::server) static DELETE_TOPICS: ServedApi = ServedApi::by_active_controller(
    (1, 6),
    Request::of::<DeleteTopicsRequest>(&[
        array("topics").since(6).of::<delete_topics_request::DeleteTopicState>(&[
            string("name").nullable(),
            uuid("topic_id"),
        ]),
        strings("topic_names").until(5),
        int32("timeout_ms"),
    ]),
    handled_by!(delete_topics),
    |body, version| {
        error_codes(body, version, |response: DeleteTopicsResponse| {
            response.responses.iter().map(|topic| topic.error_code).collect()
        })
    },
);

/// Deletes topics by name or ID.
async fn delete_topics(
    request: DeleteTopicsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> DeleteTopicsResponse {
    let by_name = request.topic_names.into_iter().map(|name| (Some(name), Uuid::nil()));
    let by_either = request.topics.into_iter().map(|topic| (topic.name, topic.topic_id));
    let requested: Vec<_> = by_name.chain(by_either).collect();
    let twice = duplicates(requested.iter().cloned());
    let rejected = twice.iter().map(|(name, id)| {
        DeletableTopicResult::default()
            .with_name(name.clone())
            .with_topic_id(*id)
            .with_error_code(ResponseError::InvalidRequest.code())
            .with_error_message(Some(StrBytes::from_static_str(DUPLICATE_TOPIC)))
    });
    let mut results: Vec<_> = rejected.collect();
    for (name, id) in requested.into_iter().filter(|one| !twice.contains(one)) {
        let desired = name.as_ref().map(|name| name.to_string());
        let decided = decide(services, move |deciding| {
            let image = deciding.cluster.image;
            let found = match &desired {
                Some(name) => image.topic_by_name(name).map(|topic| topic.id),
                None => Some(TopicId(id)),
            };
            let Some(id) = found else {
                return ControllerResult::nothing(Err(ResponseError::UnknownTopicOrPartition));
            };
            let topic_name = image.topic(id).map_or_default(|topic| topic.name.clone());
            match topics::delete(deciding.cluster, id) {
                Ok(record) => {
                    ControllerResult { records: vec![record], answer: Ok((id, topic_name)) }
                }
                Err(error) => ControllerResult::nothing(Err(code(error.code()))),
            }
        })
        .await;
        let result = DeletableTopicResult::default();
        results.push(match decided.and_then(|outcome| outcome) {
            Ok((id, topic_name)) => result
                .with_name(Some(TopicName(StrBytes::from_string(topic_name))))
                .with_topic_id(id.0),
            Err(error) => result.with_name(name).with_topic_id(id).with_error_code(error.code()),
        });
    }
    DeleteTopicsResponse::default().with_responses(results)
}

pub(in crate::server) static CREATE_PARTITIONS: ServedApi = ServedApi::by_active_controller(
    (0, 3),
    Request::of::<CreatePartitionsRequest>(&[
        array("topics").of::<create_partitions_request::CreatePartitionsTopic>(&[
            string("name"),
            int32("count"),
            array("assignments")
                .nullable()
                .of::<create_partitions_request::CreatePartitionsAssignment>(&[int32s(
                    "broker_ids",
                )]),
        ]),
        int32("timeout_ms"),
        boolean("validate_only"),
    ]),
    handled_by!(create_partitions),
    |body, version| {
        error_codes(body, version, |response: CreatePartitionsResponse| {
            response.results.iter().map(|topic| topic.error_code).collect()
        })
    },
);

async fn create_partitions(
    request: CreatePartitionsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> CreatePartitionsResponse {
    let is_dry_run = request.validate_only;
    let twice = duplicates(request.topics.iter().map(|topic| topic.name.clone()));
    let mut results: Vec<_> = twice
        .iter()
        .map(|name| {
            CreatePartitionsTopicResult::default()
                .with_name(name.clone())
                .with_error_code(ResponseError::InvalidRequest.code())
                .with_error_message(Some(StrBytes::from_static_str(DUPLICATE_TOPIC)))
        })
        .collect();
    let mut created = NewPartitions::default();
    for topic in request.topics.into_iter().filter(|topic| !twice.contains(&topic.name)) {
        let name = topic.name.to_string();
        let result = CreatePartitionsTopicResult::default().with_name(topic.name);
        let existing = services.image().0.topic_by_name(&name).map(|it| it.partitions.len());
        let count = usize::try_from(topic.count).unwrap_or(0);
        let added = existing.map_or(0, |existing| count.saturating_sub(existing));
        if let Some(reason) = created.refusal(added) {
            let code = ResponseError::PolicyViolation.code();
            results.push(result.with_error_code(code).with_error_message(Some(reason)));
            continue;
        }
        let explicit: Option<Vec<Vec<NodeId>>> = topic.assignments.map(|assignments| {
            let of = |ids: &[kafka_protocol::messages::BrokerId]| {
                ids.iter().map(|id| NodeId(id.0)).collect()
            };
            assignments.iter().map(|assignment| of(&assignment.broker_ids)).collect()
        });
        let decided = decide(services, move |deciding| {
            let seed = deciding.volatile.next_seed();
            match topics::grow(deciding.cluster, &name, topic.count, explicit.as_deref(), seed) {
                Ok(_) if is_dry_run => ControllerResult::nothing(Ok(())),
                Ok(records) => ControllerResult { records, answer: Ok(()) },
                Err(error) => ControllerResult::nothing(Err(error)),
            }
        })
        .await;
        results.push(match decided {
            Err(error) => result.with_error_code(error.code()),
            Ok(Err(error)) => {
                result.with_error_code(error.code()).with_error_message(Some(message(&error)))
            }
            Ok(Ok(())) => {
                created.0 += added;
                result
            }
        });
    }
    CreatePartitionsResponse::default().with_results(results)
}
