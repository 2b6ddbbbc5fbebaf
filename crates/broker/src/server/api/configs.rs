//! `DescribeConfigs`, `ListConfigResources`, `IncrementalAlterConfigs` and `AlterConfigs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource as ToReplace;
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse as Replaced;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::list_config_resources_response::ConfigResource;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, DescribeConfigsRequest, DescribeConfigsResponse,
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, ListConfigResourcesRequest,
    ListConfigResourcesResponse, alter_configs_request, incremental_alter_configs_request,
};
use kafka_protocol::protocol::StrBytes;
use replication::controller::configs::{self, Operation};
use replication::controller::{ClusterState, ControllerError};
use replication::metadata::settings::{self, Kind, NO_NAME, SETTINGS, Setting, Source};
use replication::metadata::without_effect::is_without_effect;
use replication::metadata::{Image, Record, Resource, throttles};
use replication::types::NodeId;
use tracing::level_filters::LevelFilter;

use super::controllers::undecided;
use super::duplicates::duplicates;
use crate::config::Config;
use crate::config::settings::described;
use crate::controller::ControllerResult;
use crate::server::request::IncomingRequest;
use crate::server::served_api::{ServedApi, error_codes, handled_by};
use crate::server::services::NodeServices;
use crate::wire::field::{Request, array, boolean, int8, int8s, string, strings};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const GROUP: i8 = 32;
/// The wire value of the source `DYNAMIC_BROKER_LOGGER_CONFIG`.
const LOGGER_SOURCE: i8 = 6;
const ROOT_LOGGER: &str = "root";

fn text(text: impl Into<String>) -> StrBytes {
    StrBytes::from_string(text.into())
}

/// Returns the wire value of a config source.
pub(super) const fn source_number(source: Source) -> i8 {
    match source {
        Source::Topic => 1,
        Source::Broker => 2,
        Source::AllBrokers => 3,
        Source::File => 4,
        Source::Default => 5,
        Source::Group => 8,
    }
}

/// Returns the wire value of a config type.
fn kind_number(setting: &Setting) -> i8 {
    match setting.kind {
        _ if setting.is_int => 3,
        Kind::Flag | Kind::Only("true" | "false", _) => 1,
        Kind::OneOf(_) => 2,
        Kind::Share => 6,
        Kind::SomeOf(_) | Kind::Replicas | Kind::Only("", _) => 7,
        Kind::Number { .. } | Kind::Only(..) => 5,
    }
}

pub(in crate::server) static DESCRIBE_CONFIGS: ServedApi = ServedApi::by_all(
    (1, 4),
    Request::of::<DescribeConfigsRequest>(&[
        array("resources").distinct().of::<DescribeConfigsResource>(&[
            int8("resource_type").key(),
            string("resource_name").key(),
            strings("configuration_keys").nullable(),
        ]),
        boolean("include_synonyms"),
        boolean("include_documentation").since(3),
    ]),
    handled_by!(describe),
);

async fn describe(
    request: DescribeConfigsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> DescribeConfigsResponse {
    let results = request.resources.iter().map(|resource| {
        let response = DescribeConfigsResult::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
        match describe_one(resource, &request, services) {
            Ok(configs) => response.with_configs(configs),
            Err((error, reason)) => {
                response.with_error_code(error.code()).with_error_message(Some(text(reason)))
            }
        }
    });
    DescribeConfigsResponse::default().with_results(results.collect())
}

fn describe_one(
    resource: &DescribeConfigsResource,
    requested: &DescribeConfigsRequest,
    services: &NodeServices,
) -> Result<Vec<DescribeConfigsResourceResult>, (ResponseError, String)> {
    let desired = |name: &str| {
        resource
            .configuration_keys
            .as_ref()
            .is_none_or(|keys| keys.iter().any(|key| key.as_str() == name))
    };
    let metadata = services.image();
    let image = &metadata.0;
    let config = &services.config;
    let name = resource.resource_name.as_str();
    let is_topic = match resource.resource_type {
        TOPIC if image.topic_by_name(name).is_some() => true,
        TOPIC => {
            return Err((
                ResponseError::UnknownTopicOrPartition,
                format!("topic {name} does not exist"),
            ));
        }
        BROKER if name.is_empty() || name == config.node.to_string() => false,
        BROKER_LOGGER if name == config.node.to_string() => {
            return Ok(desired(ROOT_LOGGER).then(root_logger).into_iter().collect());
        }
        BROKER | BROKER_LOGGER => {
            let reason =
                format!("cannot describe the configs of broker {name} on broker {}", config.node);
            return Err((ResponseError::InvalidRequest, reason));
        }
        GROUP => {
            let group = resource_of(GROUP, name)?;
            return Ok(settings_of_group(image, &config.in_file, &group, requested, desired));
        }
        other => {
            return Err((
                ResponseError::InvalidRequest,
                format!("unsupported resource type {other}"),
            ));
        }
    };
    // Broker-level values are those of a topic without overrides.
    let topic = if is_topic { name } else { "" };
    let of = |setting: &Setting| {
        let node = Some(config.node);
        let said =
            settings::values_by_precedence(image, &config.topic_defaults, node, topic, setting);
        let mut synonyms: Vec<DescribeConfigsSynonym> = said
            .map(|(value, source)| {
                let is_of_topic = source == Source::Topic;
                DescribeConfigsSynonym::default()
                    .with_name(text(if is_of_topic { setting.name } else { setting.broker_name }))
                    .with_value(Some(text(value)))
                    .with_source(source_number(source))
            })
            .collect();
        let nearest = synonyms.first().cloned().unwrap_or_default();
        synonyms.retain(|synonym| requested.include_synonyms && !synonym.name.is_empty());
        if !setting.has_own_default {
            synonyms.retain(|synonym| synonym.source != source_number(Source::Default));
        }
        DescribeConfigsResourceResult::default()
            .with_name(text(if is_topic { setting.name } else { setting.broker_name }))
            .with_value(nearest.value)
            .with_config_source(nearest.source)
            .with_synonyms(synonyms)
            .with_config_type(kind_number(setting))
            .with_documentation(requested.include_documentation.then(|| text(setting.doc)))
    };
    let mut found: Vec<DescribeConfigsResourceResult> = SETTINGS
        .iter()
        .filter(|setting| is_topic || setting.broker_name != NO_NAME)
        .map(of)
        .filter(|config| desired(&config.name))
        .collect();
    if !is_topic {
        found.extend(others_of_broker(image, config, requested.include_documentation, desired));
    }
    Ok(found)
}

/// Describes the most verbose level that any module logs. `RUST_LOG` sets it at startup.
fn root_logger() -> DescribeConfigsResourceResult {
    DescribeConfigsResourceResult::default()
        .with_name(text(ROOT_LOGGER))
        .with_value(Some(text(LevelFilter::current().to_string().to_uppercase())))
        .with_read_only(true)
        .with_config_source(LOGGER_SOURCE)
}

fn settings_of_group(
    image: &Image,
    in_file: &BTreeMap<String, String>,
    group: &Resource,
    requested: &DescribeConfigsRequest,
    is_requested: impl Fn(&str) -> bool,
) -> Vec<DescribeConfigsResourceResult> {
    let desired = settings::GROUP_SETTINGS.iter().filter(|setting| is_requested(setting.name));
    let described = desired.map(|setting| {
        let of_broker = in_file.get(&format!("group.{}", setting.name));
        let (value, source) = match (image.setting(group, setting.name), of_broker) {
            (Some(value), _) => (value, Source::Group),
            (None, Some(value)) => (value.trim(), Source::File),
            (None, None) => (setting.default, Source::Default),
        };
        DescribeConfigsResourceResult::default()
            .with_name(text(setting.name))
            .with_value(Some(text(value)))
            .with_config_source(source_number(source))
            .with_config_type(kind_number(setting))
            .with_documentation(requested.include_documentation.then(|| text(setting.doc)))
    });
    described.collect()
}

/// Describes the broker configs that are not topic defaults. Precedence is dynamic, static,
/// default.
fn others_of_broker(
    image: &Image,
    config: &Config,
    with_documentation: bool,
    is_requested: impl Fn(&str) -> bool,
) -> Vec<DescribeConfigsResourceResult> {
    let about: BTreeMap<&str, &str> = if with_documentation {
        described().map(|(setting, _)| (setting.name, setting.about)).collect()
    } else {
        BTreeMap::new()
    };
    let mut found = BTreeMap::new();
    let sources = [
        (image.settings_of(&Resource::Broker(config.node)), Source::Broker),
        (image.settings_of(&Resource::AllBrokers), Source::AllBrokers),
        (config.in_file.clone(), Source::File),
        (config.defaults.clone(), Source::Default),
    ];
    for (settings, source) in sources {
        for (name, value) in settings {
            if is_requested(&name) && !settings::is_broker_level_name(&name) {
                found.entry(name).or_insert((value, source));
            }
        }
    }
    let described = found.into_iter().map(|(name, (value, source))| {
        DescribeConfigsResourceResult::default()
            .with_read_only(!is_without_effect(&name) && throttles::find_rate(&name).is_none())
            .with_documentation(about.get(name.as_str()).map(|about| text(*about)))
            .with_name(text(name))
            .with_value(Some(text(value)))
            .with_config_source(source_number(source))
    });
    described.collect()
}

pub(in crate::server) static INCREMENTAL_ALTER_CONFIGS: ServedApi = ServedApi::by_active_controller(
    (0, 1),
    Request::of::<IncrementalAlterConfigsRequest>(&[
        array("resources").of::<AlterConfigsResource>(&[
            int8("resource_type"),
            string("resource_name"),
            array("configs").of::<incremental_alter_configs_request::AlterableConfig>(&[
                string("name"),
                int8("config_operation"),
                string("value").nullable(),
            ]),
        ]),
        boolean("validate_only"),
    ]),
    handled_by!(alter),
    |body, version| {
        error_codes(body, version, |response: IncrementalAlterConfigsResponse| {
            response.responses.iter().map(|resource| resource.error_code).collect()
        })
    },
);

/// Handles `IncrementalAlterConfigs` on the active controller.
async fn alter(
    request: IncrementalAlterConfigsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> IncrementalAlterConfigsResponse {
    let names = request.resources.iter();
    let twice = duplicates(names.map(|one| (one.resource_type, one.resource_name.clone())));
    let mut responses = Vec::with_capacity(request.resources.len());
    for resource in request.resources {
        let response = AlterConfigsResourceResponse::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
        let outcome = if twice.contains(&(resource.resource_type, resource.resource_name.clone())) {
            Err(duplicate_resource())
        } else {
            alter_one(&resource, request.validate_only, services).await
        };
        responses.push(match outcome {
            Ok(()) => response,
            Err((error, reason)) => {
                response.with_error_code(error.code()).with_error_message(Some(text(reason)))
            }
        });
    }
    IncrementalAlterConfigsResponse::default().with_responses(responses)
}

async fn alter_one(
    resource: &AlterConfigsResource,
    validate_only: bool,
    services: &NodeServices,
) -> Result<(), (ResponseError, String)> {
    if let Some(setting) = duplicates(resource.configs.iter().map(|one| &one.name)).first() {
        let reason = format!("duplicate config key {}", setting.as_str());
        return Err((ResponseError::InvalidRequest, reason));
    }
    let of = resource_of(resource.resource_type, &resource.resource_name)?;
    let mut operations = Vec::with_capacity(resource.configs.len());
    for config in &resource.configs {
        let value = config.value.as_ref().map_or_else(String::new, ToString::to_string);
        let operation = match config.config_operation {
            0 => Operation::Set(value),
            1 => Operation::Delete,
            2 => Operation::Append(value),
            3 => Operation::Subtract(value),
            other => {
                return Err((
                    ResponseError::InvalidRequest,
                    format!("unknown config operation {other}"),
                ));
            }
        };
        operations.push((config.name.to_string(), operation));
    }
    let changes = move |cluster: ClusterState<'_>| configs::alter(cluster, &of, &operations);
    decide(Box::new(changes), validate_only, services).await
}

fn duplicate_resource() -> (ResponseError, String) {
    (ResponseError::InvalidRequest, "duplicate resource in request".to_owned())
}

/// Parses a resource type and name.
fn resource_of(kind: i8, name: &str) -> Result<Resource, (ResponseError, String)> {
    match kind {
        TOPIC => Ok(Resource::Topic(name.to_owned())),
        GROUP if name.is_empty() => {
            Err((ResponseError::InvalidRequest, "the group name must not be empty".to_owned()))
        }
        GROUP => Ok(Resource::Group(name.to_owned())),
        BROKER if name.is_empty() => Ok(Resource::AllBrokers),
        BROKER => match name.parse() {
            Ok(id) => Ok(Resource::Broker(NodeId(id))),
            Err(_) => Err((ResponseError::InvalidRequest, format!("invalid broker ID `{name}`"))),
        },
        other => Err((ResponseError::InvalidRequest, format!("unsupported resource type {other}"))),
    }
}

/// Computes the records to write from the metadata at decision time.
type Changes = Box<dyn FnOnce(ClusterState<'_>) -> Result<Vec<Record>, ControllerError> + Send>;

async fn decide(
    changes: Changes,
    validate_only: bool,
    services: &NodeServices,
) -> Result<(), (ResponseError, String)> {
    let unreached =
        |error: ResponseError| (error, "the active controller is unavailable".to_owned());
    let controller =
        services.controller.as_ref().ok_or_else(|| unreached(ResponseError::NotController))?;
    let decided = controller
        .decide(move |deciding| match changes(deciding.cluster) {
            Ok(_) if validate_only => ControllerResult::nothing(Ok(())),
            Ok(records) => ControllerResult { records, answer: Ok(()) },
            Err(error) => ControllerResult::nothing(Err(error)),
        })
        .await
        .map_err(|no| unreached(undecided(no)))?;
    decided.0.map_err(|error| (super::controllers::code(error.code()), error.reason))
}

pub(in crate::server) static ALTER_CONFIGS: ServedApi = ServedApi::by_active_controller(
    (0, 2),
    Request::of::<AlterConfigsRequest>(&[
        array("resources").of::<alter_configs_request::AlterConfigsResource>(&[
            int8("resource_type"),
            string("resource_name"),
            array("configs").of::<alter_configs_request::AlterableConfig>(&[
                string("name"),
                string("value").nullable(),
            ]),
        ]),
        boolean("validate_only"),
    ]),
    handled_by!(replace),
    |body, version| {
        error_codes(body, version, |response: AlterConfigsResponse| {
            response.responses.iter().map(|resource| resource.error_code).collect()
        })
    },
);

/// Handles `AlterConfigs` on the active controller. Configs omitted from the request are removed.
async fn replace(
    request: AlterConfigsRequest,
    _incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> AlterConfigsResponse {
    let names = request.resources.iter();
    let twice = duplicates(names.map(|one| (one.resource_type, one.resource_name.clone())));
    let mut responses = Vec::with_capacity(request.resources.len());
    for resource in request.resources {
        let response = Replaced::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone());
        let outcome = if twice.contains(&(resource.resource_type, resource.resource_name.clone())) {
            Err(duplicate_resource())
        } else {
            replace_one(&resource, request.validate_only, services).await
        };
        responses.push(match outcome {
            Ok(()) => response,
            Err((error, reason)) => {
                response.with_error_code(error.code()).with_error_message(Some(text(reason)))
            }
        });
    }
    AlterConfigsResponse::default().with_responses(responses)
}

async fn replace_one(
    resource: &ToReplace,
    validate_only: bool,
    services: &NodeServices,
) -> Result<(), (ResponseError, String)> {
    let of = resource_of(resource.resource_type, &resource.resource_name)?;
    let mut requested = BTreeMap::new();
    for config in &resource.configs {
        let Some(value) = &config.value else {
            let reason = format!("{} has no value", config.name.as_str());
            return Err((ResponseError::InvalidRequest, reason));
        };
        requested.insert(config.name.to_string(), value.to_string());
    }
    let changes = move |cluster: ClusterState<'_>| configs::replace(cluster, &of, &requested);
    decide(Box::new(changes), validate_only, services).await
}

pub(in crate::server) static LIST_CONFIG_RESOURCES: ServedApi = ServedApi::by_brokers(
    (0, 1),
    Request::of::<ListConfigResourcesRequest>(&[int8s("resource_types").since(1)]),
    handled_by!(list),
);

/// Handles `ListConfigResources`. Version 0 lists only client metrics resources, of which there are
/// none.
async fn list(
    request: ListConfigResourcesRequest,
    incoming: &IncomingRequest,
    services: &Arc<NodeServices>,
) -> ListConfigResourcesResponse {
    let kinds = &request.resource_types;
    let is_requested =
        |kind: i8| incoming.header.api_version > 0 && (kinds.is_empty() || kinds.contains(&kind));
    let metadata = services.image();
    let topics = metadata.0.topics().map(|topic| (TOPIC, topic.name.clone()));
    let brokers = metadata.0.brokers().map(|broker| (BROKER, broker.id.to_string()));
    let groups = metadata.0.groups_with_settings().map(|name| (GROUP, name.clone()));
    let is_listed = |(kind, _): &(i8, String)| is_requested(*kind);
    let found = topics.take_while(is_listed).chain(brokers.take_while(is_listed));
    let found = found.chain(groups.take_while(is_listed)).map(|(kind, name)| {
        ConfigResource::default().with_resource_type(kind).with_resource_name(text(name))
    });
    ListConfigResourcesResponse::default().with_config_resources(found.collect())
}
