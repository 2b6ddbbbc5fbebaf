//! Reads one piece of metadata over a connection to one broker.

use std::collections::BTreeMap;

use history::observation::{Metadata, PartitionState, TopicState};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{BrokerId, DescribeUserScramCredentialsRequest};
use kafka_protocol::protocol::StrBytes;
use wire::{Connection, WireError, check_code, requests, versions};

use super::client::send;
use super::configs::topic_overrides;
use super::observe::omitted;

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
    ) -> Result<Metadata, WireError> {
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
                // Read the topic id first, so that the configs are at least as recent as the id.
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
) -> Result<Option<BTreeMap<String, String>>, WireError> {
    let mut response = send(
        connection,
        versions::DESCRIBE_CONFIGS,
        &requests::describe_topic_configs(topic, None),
    )
    .await?;
    let result = response.results.pop().ok_or_else(|| omitted(topic))?;
    Ok(exists(topic, result.error_code)?.then(|| topic_overrides([result])))
}

/// Returns a topic with its partitions sorted, or `None` if the broker does not know it.
pub(crate) async fn topic_metadata(
    connection: &mut Connection,
    topic: &str,
) -> Result<Option<MetadataResponseTopic>, WireError> {
    let request = requests::metadata(&[topic]);
    let mut response = send(connection, versions::METADATA, &request).await?;
    let mut result = response.topics.pop().ok_or_else(|| omitted(topic))?;
    result.partitions.sort_by_key(|partition| partition.partition_index);
    Ok(exists(topic, result.error_code)?.then_some(result))
}

async fn iterations(connection: &mut Connection, user: &str) -> Result<Option<i32>, WireError> {
    let response = send(connection, versions::SCRAM_CREDENTIALS, &describe_user(user)).await?;
    check_code(user, response.error_code)?;
    let result = response.results.first().ok_or_else(|| omitted(user))?;
    let exists = exists(user, result.error_code)?;
    Ok(result.credential_infos.first().filter(|_| exists).map(|info| info.iterations))
}

pub(crate) fn describe_user(user: &str) -> DescribeUserScramCredentialsRequest {
    let users = vec![UserName::default().with_name(StrBytes::from_string(user.to_owned()))];
    DescribeUserScramCredentialsRequest::default().with_users(Some(users))
}

fn exists(subject: &str, code: i16) -> Result<bool, WireError> {
    match ResponseError::try_from_code(code) {
        Some(ResponseError::UnknownTopicOrPartition | ResponseError::ResourceNotFound) => Ok(false),
        _ => check_code(subject, code).map(|()| true),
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
