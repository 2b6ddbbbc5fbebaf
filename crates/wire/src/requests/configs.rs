//! Requests that describe or alter configs.

use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use kafka_protocol::protocol::StrBytes;

use super::names::string;

/// Config resource types.
pub mod resource {
    pub const TOPIC: i8 = 2;
    pub const BROKER: i8 = 4;
    pub const GROUP: i8 = 32;
}

/// Operations of `IncrementalAlterConfigs`.
pub mod config_op {
    pub const SET: i8 = 0;
    pub const DELETE: i8 = 1;
    pub const APPEND: i8 = 2;
    pub const SUBTRACT: i8 = 3;
}

pub fn describe_configs(resources: Vec<DescribeConfigsResource>) -> DescribeConfigsRequest {
    DescribeConfigsRequest::default().with_resources(resources)
}

/// Selects the configs `keys` of a resource for [`describe_configs`], or all if `None`.
pub fn config_resource(
    resource_type: i8,
    name: &str,
    keys: Option<Vec<StrBytes>>,
) -> DescribeConfigsResource {
    DescribeConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(string(name))
        .with_configuration_keys(keys)
}

/// Builds a request for all of a topic's effective configs, or only for `key`.
pub fn describe_topic_configs(topic: &str, key: Option<&str>) -> DescribeConfigsRequest {
    describe_configs(vec![config_resource(
        resource::TOPIC,
        topic,
        key.map(|key| vec![string(key)]),
    )])
}

pub fn alter_configs(resources: Vec<AlterConfigsResource>) -> IncrementalAlterConfigsRequest {
    IncrementalAlterConfigsRequest::default().with_resources(resources)
}

/// Groups the changes to one resource for [`alter_configs`].
pub fn config_changes(
    resource_type: i8,
    name: &str,
    changes: Vec<AlterableConfig>,
) -> AlterConfigsResource {
    AlterConfigsResource::default()
        .with_resource_type(resource_type)
        .with_resource_name(string(name))
        .with_configs(changes)
}

pub fn config_change(key: &str, operation: i8, value: Option<&str>) -> AlterableConfig {
    AlterableConfig::default()
        .with_name(string(key))
        .with_config_operation(operation)
        .with_value(value.map(string))
}

/// Builds a request that sets a topic config, or resets it to the default if `value` is `None`.
pub fn set_topic_config(
    topic: &str,
    key: &str,
    value: Option<&str>,
) -> IncrementalAlterConfigsRequest {
    set_config(resource::TOPIC, topic, key, value)
}

/// Like [`set_topic_config`], for the broker with this ID. An empty ID selects all brokers.
pub fn set_broker_config(
    broker: &str,
    key: &str,
    value: Option<&str>,
) -> IncrementalAlterConfigsRequest {
    set_config(resource::BROKER, broker, key, value)
}

fn set_config(
    resource_type: i8,
    name: &str,
    key: &str,
    value: Option<&str>,
) -> IncrementalAlterConfigsRequest {
    let operation = if value.is_some() { config_op::SET } else { config_op::DELETE };
    alter_configs(vec![config_changes(
        resource_type,
        name,
        vec![config_change(key, operation, value)],
    )])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_config_request_sets_or_deletes_one_config() {
        let request = set_topic_config("t", "retention.ms", Some("1000"));
        let topic = &request.resources[0];
        assert_eq!((topic.resource_type, topic.resource_name.as_str()), (resource::TOPIC, "t"));
        let [set] = &topic.configs[..] else { panic!("{topic:?}") };
        assert_eq!((set.name.as_str(), set.config_operation), ("retention.ms", config_op::SET));
        assert_eq!(set.value.as_deref(), Some("1000"));
        let reset = &set_topic_config("t", "retention.ms", None).resources[0].configs[0];
        assert_eq!((reset.config_operation, &reset.value), (config_op::DELETE, &None));
    }
}
