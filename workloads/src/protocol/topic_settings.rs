//! Builds `DescribeConfigs` requests and extracts configs from their responses.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::protocol::StrBytes;

pub(crate) const DESCRIBE: RangeInclusive<i16> = 1..=4;
/// Config resource type of a topic. `OF_TOPIC` is the config source `DYNAMIC_TOPIC_CONFIG`.
pub(crate) const TOPIC_RESOURCE: i8 = 2;
const OF_TOPIC: i8 = 1;

/// Builds a request for all of a topic's effective configs, or only for `setting`.
pub(crate) fn describe_topic(topic: &str, setting: Option<&'static str>) -> DescribeConfigsRequest {
    let settings = setting.map(|name| vec![StrBytes::from_static_str(name)]);
    let resource = describe_resource(TOPIC_RESOURCE, topic, settings);
    DescribeConfigsRequest::default().with_resources(vec![resource])
}

/// Builds a `DescribeConfigs` resource of type `kind`.
pub(crate) fn describe_resource(
    kind: i8,
    name: &str,
    settings: Option<Vec<StrBytes>>,
) -> DescribeConfigsResource {
    DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(StrBytes::from_string(name.to_owned()))
        .with_configuration_keys(settings)
}

/// Returns the topic-level overrides in a `DescribeConfigs` response.
pub(crate) fn own(
    results: impl IntoIterator<Item = DescribeConfigsResult>,
) -> BTreeMap<String, String> {
    from_sources(results, &[OF_TOPIC])
}

/// Returns the configs whose source is in `sources`.
pub(crate) fn from_sources(
    results: impl IntoIterator<Item = DescribeConfigsResult>,
    sources: &[i8],
) -> BTreeMap<String, String> {
    let settings = results.into_iter().flat_map(|result| result.configs);
    let settings = settings.filter(|setting| sources.contains(&setting.config_source));
    settings
        .map(|one| (one.name.to_string(), one.value.map(|value| value.to_string())))
        .map(|(name, value)| (name, value.unwrap_or_default()))
        .collect()
}

/// Formats configs as comma-separated `name=value` pairs.
pub(crate) fn told(settings: &BTreeMap<String, String>) -> String {
    if settings.is_empty() {
        return "none".to_owned();
    }
    let settings: Vec<_> = settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    settings.join(", ")
}
