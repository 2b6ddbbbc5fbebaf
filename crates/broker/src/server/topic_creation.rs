//! Automatic creation of `__consumer_offsets` and of topics that clients request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::{CreateTopicsRequest, TopicName};
use kafka_protocol::protocol::StrBytes;

use crate::server::services::{OFFSETS_TOPIC, Services};

/// Configs of `__consumer_offsets`, however it is created.
const OFFSETS_SETTINGS: [(&str, &str); 3] = [
    ("cleanup.policy", "compact"),
    ("segment.bytes", "104857600"),
    ("compression.type", "producer"),
];

const VERSION: i16 = 7;
const TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a topic through the controller. Succeeds if it already exists.
pub(super) async fn create(
    services: &Arc<Services>,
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

/// Adds an internal topic's configs to `settings`. Fails on a conflict that would lose committed
/// offsets.
pub(super) fn add_own_settings(
    topic: &str,
    settings: &mut BTreeMap<String, String>,
) -> Result<(), String> {
    if topic != OFFSETS_TOPIC {
        return Ok(());
    }
    for (name, value) in OFFSETS_SETTINGS {
        let requested = settings.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        if name == "cleanup.policy" && requested != value {
            return Err(format!("{topic} requires {name} `{value}`"));
        }
    }
    Ok(())
}

pub(super) async fn create_offsets_topic(services: &Arc<Services>) -> Result<(), String> {
    let brokers = services.image().0.brokers().filter(|broker| !broker.fenced).count();
    let requested = services.config.offsets_topic_replication_factor;
    let possible = i16::try_from(brokers).unwrap_or(i16::MAX);
    if possible < requested {
        return Err(format!(
            "offsets.topic.replication.factor is {requested}, but only {possible} brokers are active"
        ));
    }
    create(services, OFFSETS_TOPIC, services.config.offsets_topic_partitions, requested).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_topic_is_always_compacted() {
        let mut settings = BTreeMap::new();
        add_own_settings(OFFSETS_TOPIC, &mut settings).unwrap();
        assert_eq!(settings["cleanup.policy"], "compact");
        settings.insert("cleanup.policy".to_owned(), "delete".to_owned());
        assert!(add_own_settings(OFFSETS_TOPIC, &mut settings).is_err());
        assert!(add_own_settings("orders", &mut settings).is_ok());
    }
}
