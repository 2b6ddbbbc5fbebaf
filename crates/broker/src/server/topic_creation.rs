//! Automatic creation of the coordinators' topics and of topics that clients request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

use crate::config::Config;
use crate::replica::offsets_topic::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::server::services::NodeServices;

/// Configs of a coordinator's topic, however it is created.
const COORDINATOR_TOPIC_CONFIGS: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("segment.bytes", "104857600"),
    ("compression.type", "producer"),
];

const VERSION: i16 = 7;
const TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a topic through the controller. Succeeds if it already exists.
pub(super) async fn create(
    services: &Arc<NodeServices>,
    name: &str,
    partitions: i32,
    replication_factor: i16,
) -> Result<(), String> {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let topic = CreatableTopic::default()
        .with_name(TopicName(text(name)))
        .with_num_partitions(partitions)
        .with_replication_factor(replication_factor);
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(i32::try_from(TIMEOUT.as_millis()).unwrap_or(i32::MAX));
    let _slot = services.controllers.client_slot(TIMEOUT).await.map_err(|it| it.to_string())?;
    let response = services
        .controllers
        .call(VERSION, &request, TIMEOUT)
        .await
        .map_err(|error| error.to_string())?;
    let result = response.topics.first().ok_or("the CreateTopics response omits the topic")?;
    match result.error_code.err() {
        None | Some(ResponseError::TopicAlreadyExists) => Ok(()),
        Some(error) => Err(match &result.error_message {
            Some(message) => format!("{error:?}: {message}"),
            None => format!("{error:?}"),
        }),
    }
}

/// Adds an internal topic's configs to `settings`. Fails on a conflict that would lose a
/// coordinator's state.
pub(super) fn add_own_settings(
    topic: &str,
    settings: &mut BTreeMap<String, String>,
    transactions_min_isr: i32,
) -> Result<(), String> {
    match topic {
        OFFSETS_TOPIC => {}
        TRANSACTIONS_TOPIC => {
            let min_isr = transactions_min_isr.to_string();
            settings.entry("min.insync.replicas".to_owned()).or_insert(min_isr);
            settings.entry("unclean.leader.election.enable".to_owned()).or_insert("false".into());
        }
        _ => return Ok(()),
    }
    for (name, value) in COORDINATOR_TOPIC_CONFIGS {
        let requested = settings.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        if name == "cleanup.policy" && requested != value {
            return Err(format!("{topic} requires {name} `{value}`"));
        }
    }
    Ok(())
}

/// Returns the default partition count and replication factor of `topic`.
pub(super) fn default_layout(topic: &str, config: &Config) -> (i32, i16) {
    match topic {
        OFFSETS_TOPIC => (config.offsets_topic_partitions, config.offsets_topic_replication_factor),
        TRANSACTIONS_TOPIC => {
            (config.transactions.topic_partitions, config.transactions.topic_replication_factor)
        }
        _ => (config.default_partitions, config.default_replication_factor),
    }
}

/// Creates `__consumer_offsets` or `__transaction_state`.
pub(super) async fn create_coordinator_topic(
    services: &Arc<NodeServices>,
    topic: &str,
) -> Result<(), String> {
    let brokers = services.image().0.brokers().filter(|broker| !broker.fenced).count();
    let (partitions, factor) = default_layout(topic, &services.config);
    if i16::try_from(brokers).unwrap_or(i16::MAX) < factor {
        return Err(format!(
            "the replication factor of {topic} is {factor}, but only {brokers} brokers are active"
        ));
    }
    create(services, topic, partitions, factor).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_topic_is_always_compacted() {
        let mut settings = BTreeMap::new();
        add_own_settings(OFFSETS_TOPIC, &mut settings, 2).unwrap();
        assert_eq!(settings["cleanup.policy"], "compact");
        settings.insert("cleanup.policy".to_owned(), "delete".to_owned());
        assert!(add_own_settings(OFFSETS_TOPIC, &mut settings, 2).is_err());
        assert!(add_own_settings("orders", &mut settings, 2).is_ok());
    }
}
