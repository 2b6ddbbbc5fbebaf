//! Admin requests about topics, sent to any broker.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cluster::probe::{ProbeError, topic_name};
use cluster::topic_setting;
use history::Key;
use history::observation::Reassignment;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::{CreateTopicsRequest, ListPartitionReassignmentsRequest};
use kafka_protocol::protocol::StrBytes;

use super::brokers::{Brokers, refused};
use super::metadata_query::broker_ids;
use super::observe::omitted;

pub(crate) const CREATE: RangeInclusive<i16> = 5..=7;
pub(crate) const REASSIGN: RangeInclusive<i16> = 0..=0;
const ALTER_CONFIGS: RangeInclusive<i16> = 0..=1;
/// The `timeout_ms` of admin requests, shorter than the client's own timeout.
pub(crate) const TIMEOUT_MS: i32 = 1_500;

/// Creates a topic with one partition unless it exists. Returns the error code.
pub(crate) async fn create_topic(
    brokers: &mut Brokers,
    name: &str,
    configs: &[(&'static str, String)],
) -> Result<i16, ProbeError> {
    let mut topic = CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(1)
        .with_replication_factor(-1);
    topic.configs.extend(configs.iter().map(|(name, value)| {
        CreatableTopicConfig::default()
            .with_name(StrBytes::from_static_str(name))
            .with_value(Some(StrBytes::from_string(value.clone())))
    }));
    let request =
        CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(TIMEOUT_MS);
    let response = brokers.ask_any(CREATE, &request).await?;
    let code = response.topics.first().ok_or_else(|| omitted(name))?.error_code;
    Ok(if code == ResponseError::TopicAlreadyExists.code() { 0 } else { code })
}

/// Sets a topic config, or deletes it if `value` is `None`. Returns the error code.
pub(crate) async fn alter_config(
    brokers: &mut Brokers,
    topic: &str,
    name: &str,
    value: Option<&str>,
) -> Result<i16, ProbeError> {
    let response = brokers.ask_any(ALTER_CONFIGS, &topic_setting(topic, name, value)).await?;
    Ok(response.responses.first().ok_or_else(|| omitted(topic))?.error_code)
}

/// Lists the reassignments in progress.
pub(crate) async fn list_reassignments(
    brokers: &mut Brokers,
) -> Result<BTreeMap<Key, Reassignment>, ProbeError> {
    let request =
        ListPartitionReassignmentsRequest::default().with_timeout_ms(TIMEOUT_MS).with_topics(None);
    let response = brokers.ask_any(REASSIGN, &request).await?;
    refused("ListPartitionReassignments", response.error_code)?;
    let listed = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| {
            let state = Reassignment {
                adding: broker_ids(&partition.adding_replicas),
                removing: broker_ids(&partition.removing_replicas),
            };
            (Key::new(topic.name.as_str(), partition.partition_index), state)
        })
    });
    Ok(listed.collect())
}
