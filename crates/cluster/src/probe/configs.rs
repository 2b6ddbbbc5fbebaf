//! Reads a node's effective configs, including defaults, with `DescribeConfigs`.

use std::collections::BTreeMap;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::DescribeConfigsResponse;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafka_protocol::protocol::StrBytes;
use serde::Serialize;
use wire::requests::resource;
use wire::{WireError, requests, versions};

use super::client::send_to_port;
use super::identities::id_of;
use crate::nodes::node::{CONTROLLER_PORT, NodeSpec, OBSERVER_PORT};

const SOURCE_DEFAULT: i8 = 5;

/// An effective config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct EffectiveConfig {
    /// `None` if the config is sensitive, or is unset and has no default.
    pub value: Option<String>,
    pub default: Option<String>,
    /// True if the config is not set explicitly.
    pub is_default: bool,
}

/// Returns all configs of `node` by name. A dedicated controller is queried on its controller
/// listener.
pub async fn effective_configs(
    node: &NodeSpec,
    timeout: Duration,
) -> Result<BTreeMap<String, EffectiveConfig>, WireError> {
    let port = if node.role.is_broker() { OBSERVER_PORT } else { CONTROLLER_PORT };
    let broker = requests::config_resource(resource::BROKER, &id_of(node.name).to_string(), None);
    let request = requests::describe_configs(vec![broker]).with_include_synonyms(true);
    let response = send_to_port(node, port, versions::DESCRIBE_CONFIGS, &request, timeout).await?;
    let rejected = |reason| WireError::Refused { address: node.endpoint(port), reason };
    let mut configs = read(&response).map_err(rejected)?;
    // A node withholds only the values that it knows to be credentials.
    for value in configs.values_mut().filter_map(|config| config.value.as_mut()) {
        *value = node.hide_secrets(value);
    }
    Ok(configs)
}

/// Returns the configs that the broker `node` has for `topic`, including the defaults.
pub async fn topic_configs(
    node: &NodeSpec,
    topic: &str,
    timeout: Duration,
) -> Result<BTreeMap<String, String>, WireError> {
    let (port, request) = (OBSERVER_PORT, requests::describe_topic_configs(topic, None));
    let response = send_to_port(node, port, versions::DESCRIBE_CONFIGS, &request, timeout).await?;
    let rejected = |reason| WireError::Refused { address: node.endpoint(port), reason };
    let configs = read(&response).map_err(rejected)?.into_iter();
    Ok(configs.filter_map(|(name, config)| Some((name, config.value?))).collect())
}

fn read(response: &DescribeConfigsResponse) -> Result<BTreeMap<String, EffectiveConfig>, String> {
    let mut configs = BTreeMap::new();
    for result in &response.results {
        if let Some(error) = ResponseError::try_from_code(result.error_code) {
            let message = result.error_message.as_ref().map_or("", |text| text.as_str());
            return Err(format!("DescribeConfigs failed: {error}: {message}"));
        }
        for config in &result.configs {
            configs.insert(config.name.to_string(), parse_config(config));
        }
    }
    Ok(configs)
}

fn parse_config(config: &DescribeConfigsResourceResult) -> EffectiveConfig {
    let is_default = config.config_source == SOURCE_DEFAULT;
    let text = |value: &Option<StrBytes>| value.as_ref().map(ToString::to_string);
    // Synonyms are listed in order of precedence. Take the default with the config's own name,
    // because earlier synonyms may use another unit.
    let own = config
        .synonyms
        .iter()
        .find(|synonym| synonym.source == SOURCE_DEFAULT && synonym.name == config.name);
    let value = text(&config.value);
    let default = if is_default { value.clone() } else { own.and_then(|own| text(&own.value)) };
    EffectiveConfig { value, default, is_default }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::describe_configs_response::{
        DescribeConfigsResult, DescribeConfigsSynonym,
    };

    use super::*;

    fn text(text: &str) -> StrBytes {
        StrBytes::from_string(text.to_owned())
    }

    #[test]
    fn config_is_returned_with_its_default() {
        let synonym = |value: &str, source| {
            DescribeConfigsSynonym::default()
                .with_name(text("a.ms"))
                .with_value(Some(text(value)))
                .with_source(source)
        };
        let set = DescribeConfigsResourceResult::default()
            .with_name(text("a.ms"))
            .with_value(Some(text("4000")))
            .with_config_source(4)
            .with_synonyms(vec![synonym("4000", 4), synonym("9000", SOURCE_DEFAULT)]);
        let unset = DescribeConfigsResourceResult::default()
            .with_name(text("b"))
            .with_value(Some(text("true")))
            .with_config_source(SOURCE_DEFAULT);
        let result = DescribeConfigsResult::default().with_configs(vec![set, unset]);
        let configs = read(&DescribeConfigsResponse::default().with_results(vec![result])).unwrap();
        let some = |text: &str| Some(text.to_owned());
        assert_eq!(
            configs["a.ms"],
            EffectiveConfig { value: some("4000"), default: some("9000"), is_default: false }
        );
        assert_eq!(
            configs["b"],
            EffectiveConfig { value: some("true"), default: some("true"), is_default: true }
        );
    }

    #[test]
    fn error_response_includes_broker_message() {
        let result = DescribeConfigsResult::default()
            .with_error_code(42)
            .with_error_message(Some(text("unexpected broker id")));
        let error = read(&DescribeConfigsResponse::default().with_results(vec![result]));
        assert!(error.unwrap_err().contains("unexpected broker id"));
    }
}
