//! Creates and deletes topics.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::ResponseError::UnknownTopicId;
use kafka_protocol::messages::{CreateTopicsRequest, DeleteTopicsRequest, MetadataResponse};
use wire::requests::topic_name;
use wire::{WireError, requests};

use super::client::{REQUEST_TIMEOUT, send};
use super::identities::id_of;
use super::retries::{Retries, should_retry_write};
use super::versions;
use crate::nodes::node::NodeSpec;
use crate::shared::not_done::NotDone;

/// Broker-side request timeout.
const TIMEOUT_MS: i32 = 8_000;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// A topic to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicSpec {
    pub name: String,
    /// Number of partitions.
    pub partitions: i32,
    pub replication_factor: i16,
    /// Topic config overrides.
    pub config: BTreeMap<String, String>,
}

/// The way in which the replicas of a new topic are assigned to brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The controller chooses. Kafka starts at a random broker.
    Automatic,
    /// Partition 0 starts at the first broker, partition 1 at the second, and so on.
    RoundRobin,
}

/// Creates `topics`, trying each broker in turn. An existing topic counts as success.
///
/// # Errors
/// Returns a non-retriable error immediately, or the last error after `timeout`.
pub async fn create_topics(
    nodes: &[NodeSpec],
    topics: &[TopicSpec],
    timeout: Duration,
) -> Result<(), NotDone> {
    create_topics_with(nodes, topics, Placement::Automatic, timeout).await
}

/// Like [`create_topics`], with a choice of replica placement.
pub async fn create_topics_with(
    nodes: &[NodeSpec],
    topics: &[TopicSpec],
    placement: Placement,
    timeout: Duration,
) -> Result<(), NotDone> {
    create(nodes, request(topics, placement, &broker_ids(nodes)), timeout).await
}

/// Like [`create_topics`], with the replicas of each partition of each topic.
pub async fn create_assigned_topics(
    nodes: &[NodeSpec],
    topics: &[TopicSpec],
    assignments: &[Vec<Vec<crate::NodeName>>],
    timeout: Duration,
) -> Result<(), NotDone> {
    let topics = topics.iter().zip(assignments).map(|(topic, partitions)| {
        let ids = partitions.iter().map(|it| it.iter().copied().map(id_of).collect());
        let configs: Vec<_> = topic.config.iter().collect();
        requests::new_assigned_topic(&topic.name, &ids.collect::<Vec<Vec<i32>>>())
            .with_configs(requests::topic_configs(&configs))
    });
    create(nodes, requests::create_topics(topics.collect(), TIMEOUT_MS), timeout).await
}

async fn create(
    nodes: &[NodeSpec],
    request: CreateTopicsRequest,
    timeout: Duration,
) -> Result<(), NotDone> {
    let mut retries = Retries::new(nodes, timeout);
    while let Some(node) = retries.next_controller().await {
        match send(node, versions::CREATE_TOPICS, &request, ATTEMPT_TIMEOUT).await {
            Ok(response) => {
                let mut wait = false;
                for topic in &response.topics {
                    let name = topic.name.0.as_str();
                    let message = topic.error_message.as_ref().map_or("", |text| text.as_str());
                    match ResponseError::try_from_code(topic.error_code) {
                        None | Some(ResponseError::TopicAlreadyExists) => {}
                        // INVALID_REPLICATION_FACTOR is transient while brokers are still
                        // registering.
                        Some(error)
                            if should_retry_write(error)
                                || error == ResponseError::InvalidReplicationFactor =>
                        {
                            wait = true;
                            retries.allow_for_quota(error);
                            retries.last_error = format!("topic {name}: {error}: {message}");
                        }
                        Some(error) => {
                            let reason = format!("cannot create topic {name}: {error}: {message}");
                            return Err(NotDone::Refused(reason));
                        }
                    }
                }
                if !wait {
                    return Ok(());
                }
            }
            Err(error @ WireError::Unsupported { .. }) => {
                return Err(NotDone::Refused(format!("cannot create topics: {error}")));
            }
            Err(error) => retries.last_error = error.to_string(),
        }
    }
    Err(retries.timed_out("topic creation"))
}

pub(crate) fn broker_ids(nodes: &[NodeSpec]) -> Vec<i32> {
    let brokers = nodes.iter().filter(|node| node.role.is_broker());
    brokers.map(|node| id_of(node.name)).collect()
}

/// Returns `count` replicas for each of `partitions`, as [`Placement::RoundRobin`] assigns them.
pub(crate) fn round_robin(partitions: Range<i32>, count: usize, brokers: &[i32]) -> Vec<Vec<i32>> {
    let replicas = |first| brokers.iter().copied().cycle().skip(first).take(count).collect();
    partitions.filter_map(|index| usize::try_from(index).ok()).map(replicas).collect()
}

fn request(topics: &[TopicSpec], placement: Placement, brokers: &[i32]) -> CreateTopicsRequest {
    let topics = topics.iter().map(|topic| {
        let configs: Vec<_> = topic.config.iter().collect();
        let new = match placement {
            Placement::Automatic => {
                requests::new_topic(&topic.name, topic.partitions, topic.replication_factor)
            }
            Placement::RoundRobin => {
                let count = usize::try_from(topic.replication_factor).unwrap_or(0);
                let replicas = round_robin(0..topic.partitions, count, brokers);
                requests::new_assigned_topic(&topic.name, &replicas)
            }
        };
        new.with_configs(requests::topic_configs(&configs))
    });
    requests::create_topics(topics.collect(), TIMEOUT_MS)
}

/// Deletes a topic, trying each broker in turn. A missing topic counts as success.
///
/// # Errors
/// Returns a non-retriable error immediately, or the last error after `timeout`.
pub async fn delete_topic(nodes: &[NodeSpec], name: &str, timeout: Duration) -> Result<(), String> {
    let lookup = requests::metadata(&[name]);
    let mut retries = Retries::new(nodes, timeout);
    while let Some(node) = retries.next_controller().await {
        let deleted = async {
            let known = send(node, versions::METADATA, &lookup, REQUEST_TIMEOUT).await?;
            let request = deletion(&known, name);
            match send(node, versions::DELETE_TOPICS_BY_ID, &request, ATTEMPT_TIMEOUT).await {
                Err(WireError::Unsupported { .. }) => {
                    let request = requests::delete_topics_by_name(&[name], TIMEOUT_MS);
                    send(node, versions::DELETE_TOPICS_BY_NAME, &request, ATTEMPT_TIMEOUT).await
                }
                result => result,
            }
        };
        match deleted.await {
            Ok(response) => {
                let codes = response.responses.iter().map(|topic| topic.error_code);
                match codes.into_iter().find_map(ResponseError::try_from_code) {
                    None | Some(ResponseError::UnknownTopicOrPartition) => return Ok(()),
                    // UNKNOWN_TOPIC_ID means that the broker's metadata was stale. Retry to get the
                    // current id, if any.
                    Some(error) if should_retry_write(error) || error == UnknownTopicId => {
                        retries.allow_for_quota(error);
                        retries.last_error = format!("{}: {error}", node.name);
                    }
                    Some(error) => return Err(format!("{}: {error}", node.name)),
                }
            }
            Err(error) => retries.last_error = error.to_string(),
        }
    }
    Err(retries.timed_out(&format!("deletion of topic {name}")).to_string())
}

/// Builds a request that deletes the topic by id, so that a request delayed by a network partition
/// cannot delete a recreated topic. Falls back to the name if the id is unknown.
fn deletion(known: &MetadataResponse, name: &str) -> DeleteTopicsRequest {
    let id = known.topics.iter().map(|topic| topic.topic_id).find(|id| !id.is_nil());
    let mut request = requests::delete_topics_by_id(&[id.unwrap_or_default()], TIMEOUT_MS);
    request.topics[0].name = id.is_none().then(|| topic_name(name));
    request
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
    use uuid::Uuid;

    use super::*;

    #[test]
    fn added_partitions_continue_the_round_robin() {
        assert_eq!(round_robin(0..2, 3, &[1, 2, 3, 4]), [[1, 2, 3], [2, 3, 4]]);
        assert_eq!(round_robin(3..5, 3, &[1, 2, 3, 4]), [[4, 1, 2], [1, 2, 3]]);
    }

    #[test]
    fn topic_is_deleted_by_id_if_known() {
        let known = |id| {
            let topic = MetadataResponseTopic::default().with_topic_id(id);
            MetadataResponse::default().with_topics(vec![topic])
        };
        let id = Uuid::from_u128(7);
        let by_id = &deletion(&known(id), "t").topics[0];
        assert_eq!((by_id.topic_id, &by_id.name), (id, &None));
        let by_name = &deletion(&known(Uuid::nil()), "t").topics[0];
        assert_eq!(by_name.name, Some(topic_name("t")));
    }
}
