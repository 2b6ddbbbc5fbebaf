//! Reads one piece of metadata over a connection to one broker.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cluster::probe::{Dialogue as Connection, METADATA_VERSIONS, ProbeError, metadata_request};
use history::Key;
use history::observation::{Metadata, PartitionState, TopicState};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{BrokerId, DescribeUserScramCredentialsRequest};
use kafka_protocol::protocol::StrBytes;

use super::brokers::{refused, send};
use super::observe::omitted;
use super::topic_settings::{DESCRIBE, describe_topic, own};

pub(crate) const SCRAM: RangeInclusive<i16> = 0..=0;

/// The piece of a topic's or user's metadata to read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Query {
    Config(&'static str),
    ConfigsExcept(&'static str),
    Assignment,
    Replicas,
    Topic,
    Credential,
}

impl Query {
    pub(crate) async fn read(
        self,
        connection: &mut Connection,
        subject: &str,
    ) -> Result<Metadata, ProbeError> {
        let value = match self {
            Self::Credential => iterations(connection, subject).await?.map(Metadata::Iterations),
            Self::Config(name) | Self::ConfigsExcept(name) => {
                topic_configs(connection, subject).await?.map(|mut configs| {
                    configs.retain(|key, _| (key == name) == matches!(self, Self::Config(_)));
                    Metadata::Configs(configs)
                })
            }
            Self::Assignment => topic_metadata(connection, subject).await?.map(|topic| {
                Metadata::Assignment(partitions(&topic).map(|state| state.replicas).collect())
            }),
            Self::Replicas => topic_metadata(connection, subject).await?.map(|topic| {
                Metadata::Replicas(partitions(&topic).flat_map(|state| state.replicas).collect())
            }),
            Self::Topic => {
                // In this order, the configs are at least as recent as the topic id.
                let topic = topic_metadata(connection, subject).await?;
                topic.zip(topic_configs(connection, subject).await?).map(|(topic, configs)| {
                    let (id, partitions) =
                        (topic.topic_id.to_string(), partitions(&topic).collect());
                    Metadata::Topic(TopicState { id, partitions, configs })
                })
            }
        };
        Ok(value.unwrap_or(Metadata::Absent))
    }
}

/// Returns a topic's config overrides, or `None` if the broker does not know the topic.
pub(crate) async fn topic_configs(
    connection: &mut Connection,
    topic: &str,
) -> Result<Option<BTreeMap<String, String>>, ProbeError> {
    let mut response = send(connection, DESCRIBE, &describe_topic(topic, None)).await?;
    let result = response.results.pop().ok_or_else(|| omitted(topic))?;
    Ok(exists(topic, result.error_code)?.then(|| own([result])))
}

/// Returns a topic with its partitions sorted, or `None` if the broker does not know it.
pub(crate) async fn topic_metadata(
    connection: &mut Connection,
    topic: &str,
) -> Result<Option<MetadataResponseTopic>, ProbeError> {
    let request = metadata_request(&[Key::new(topic, 0)]);
    let mut response = send(connection, METADATA_VERSIONS, &request).await?;
    let mut result = response.topics.pop().ok_or_else(|| omitted(topic))?;
    result.partitions.sort_by_key(|partition| partition.partition_index);
    Ok(exists(topic, result.error_code)?.then_some(result))
}

async fn iterations(connection: &mut Connection, user: &str) -> Result<Option<i32>, ProbeError> {
    let response = send(connection, SCRAM, &describe_user(user)).await?;
    refused(user, response.error_code)?;
    let result = response.results.first().ok_or_else(|| omitted(user))?;
    let exists = exists(user, result.error_code)?;
    Ok(result.credential_infos.first().filter(|_| exists).map(|info| info.iterations))
}

pub(crate) fn describe_user(user: &str) -> DescribeUserScramCredentialsRequest {
    let users = vec![UserName::default().with_name(StrBytes::from_string(user.to_owned()))];
    DescribeUserScramCredentialsRequest::default().with_users(Some(users))
}

fn exists(subject: &str, code: i16) -> Result<bool, ProbeError> {
    match ResponseError::try_from_code(code) {
        Some(ResponseError::UnknownTopicOrPartition | ResponseError::ResourceNotFound) => Ok(false),
        _ => refused(subject, code).map(|()| true),
    }
}

fn partitions(topic: &MetadataResponseTopic) -> impl Iterator<Item = PartitionState> {
    topic.partitions.iter().map(|partition| PartitionState {
        replicas: broker_ids(&partition.replica_nodes),
        isr: broker_ids(&partition.isr_nodes),
        offline: broker_ids(&partition.offline_replicas),
    })
}

pub(crate) fn broker_ids(brokers: &[BrokerId]) -> Vec<i32> {
    brokers.iter().map(|broker| broker.0).collect()
}
