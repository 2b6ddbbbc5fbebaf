//! Extracts configs from `DescribeConfigs` responses.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;

/// The config source of a topic-level override.
const DYNAMIC_TOPIC_CONFIG: i8 = 1;

/// Returns the topic-level overrides in a `DescribeConfigs` response.
pub(crate) fn topic_overrides(
    results: impl IntoIterator<Item = DescribeConfigsResult>,
) -> BTreeMap<String, String> {
    from_sources(results, &[DYNAMIC_TOPIC_CONFIG])
}

/// Returns the configs whose source is in `sources`.
pub(crate) fn from_sources(
    results: impl IntoIterator<Item = DescribeConfigsResult>,
    sources: &[i8],
) -> BTreeMap<String, String> {
    let configs = results.into_iter().flat_map(|result| result.configs);
    let configs = configs.filter(|config| sources.contains(&config.config_source));
    configs
        .map(|config| (config.name.to_string(), config.value.map(|value| value.to_string())))
        .map(|(name, value)| (name, value.unwrap_or_default()))
        .collect()
}

/// Formats configs as comma-separated `name=value` pairs.
pub(crate) fn format_configs(configs: &BTreeMap<String, String>) -> String {
    if configs.is_empty() {
        return "none".to_owned();
    }
    let configs: Vec<_> = configs.iter().map(|(name, value)| format!("{name}={value}")).collect();
    configs.join(", ")
}
