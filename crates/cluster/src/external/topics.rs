//! Inspects the topics of a run, so that a missing permission or an unsuitable topic is an error
//! before the run instead of an anomaly after it.

use std::collections::BTreeMap;
use std::time::Duration;

use history::Key;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use wire::versions::DESCRIBE_CONFIGS;
use wire::{WireError, error_name, requests};

use crate::nodes::node::NodeSpec;
use crate::probe::client::send;
use crate::probe::retries::Retries;
use crate::probe::{LogOffset, cluster_view, offsets, versions};
use crate::shared::not_done::NotDone;

const TIMEOUT: Duration = Duration::from_secs(5);
// Bits of `topic_authorized_operations`, numbered as in Kafka's `AclOperation`.
const READ: i32 = 1 << 3;
const WRITE: i32 = 1 << 4;
const DESCRIBE: i32 = 1 << 8;

/// The replicas of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicDescription {
    /// The broker IDs of each partition's replicas.
    pub replicas: BTreeMap<Key, Vec<i32>>,
}

/// Waits up to `timeout` for a topic to exist. Fails unless this principal may read and write it.
pub async fn describe_topic(
    nodes: &[NodeSpec],
    name: &str,
    timeout: Duration,
) -> Result<TopicDescription, NotDone> {
    let plain = requests::metadata(&[name]);
    let request = plain.clone().with_include_topic_authorized_operations(true);
    let mut retries = Retries::new(nodes, timeout);
    while let Some(node) = retries.next_broker().await {
        let mut result = send(node, versions::METADATA_WITH_OPERATIONS, &request, TIMEOUT).await;
        if matches!(result, Err(WireError::Unsupported { .. })) {
            result = send(node, versions::METADATA, &plain, TIMEOUT).await;
        }
        retries.last_error = match result {
            Err(error) => error.to_string(),
            Ok(response) => {
                let Some(topic) = response.topics.first() else { continue };
                match ResponseError::try_from_code(topic.error_code) {
                    None => return read_description(name, topic),
                    Some(ResponseError::TopicAuthorizationFailed) => {
                        return Err(denied(name, "Describe"));
                    }
                    Some(ResponseError::UnknownTopicOrPartition) => "it does not exist".to_owned(),
                    Some(error) => error_name(error),
                }
            }
        };
    }
    Err(NotDone::InTime(format!("cannot use topic {name}: {}", retries.last_error)))
}

fn denied(topic: &str, operation: &str) -> NotDone {
    NotDone::Refused(format!("no ACL grants this principal {operation} on topic {topic}"))
}

fn read_description(
    name: &str,
    topic: &MetadataResponseTopic,
) -> Result<TopicDescription, NotDone> {
    if topic.is_internal {
        return Err(NotDone::Refused(format!("topic {name} is internal to the cluster")));
    }
    let granted = topic.topic_authorized_operations;
    for (bit, operation) in [(WRITE, "Write"), (READ, "Read")] {
        // Describe was just permitted, so a broker that omits it does not report operations.
        if granted & DESCRIBE != 0 && granted & bit == 0 {
            return Err(denied(name, operation));
        }
    }
    let replicas = topic.partitions.iter().map(|partition| {
        let ids = partition.replica_nodes.iter().map(|id| id.0).collect();
        (Key::new(name, partition.partition_index), ids)
    });
    Ok(TopicDescription { replicas: replicas.collect() })
}

/// Returns a topic's effective configs, or `None` if `DescribeConfigs` is denied or unsupported.
pub async fn topic_configs(
    nodes: &[NodeSpec],
    name: &str,
) -> Result<Option<BTreeMap<String, String>>, NotDone> {
    let request = requests::describe_topic_configs(name, None);
    let mut retries = Retries::new(nodes, TIMEOUT);
    while let Some(node) = retries.next_broker().await {
        retries.last_error = match send(node, DESCRIBE_CONFIGS, &request, TIMEOUT).await {
            Err(WireError::Unsupported { .. }) => return Ok(None),
            Err(error) => error.to_string(),
            Ok(response) => {
                let Some(result) = response.results.first() else { return Ok(None) };
                let configs = result.configs.iter().filter_map(|config| {
                    Some((config.name.to_string(), config.value.as_ref()?.to_string()))
                });
                match ResponseError::try_from_code(result.error_code) {
                    None => return Ok(Some(configs.collect())),
                    Some(error) if error.is_retriable() => error_name(error),
                    Some(_) => return Ok(None),
                }
            }
        };
    }
    Err(retries.timed_out(&format!("DescribeConfigs for topic {name}")))
}

/// Fails unless the log start offset of each partition equals its high watermark.
pub async fn require_empty(nodes: &[NodeSpec], partitions: &[Key]) -> Result<(), NotDone> {
    const EARLIEST: LogOffset = LogOffset::Since(-2);
    let view = cluster_view(nodes, partitions).await;
    for key in partitions {
        let unknown =
            |reason: String| NotDone::InTime(format!("cannot check that {key} is empty: {reason}"));
        let leader = view.keys.get(key).and_then(|partition| partition.leader);
        let leader = nodes.iter().find(|node| Some(node.name) == leader);
        let leader = leader.ok_or_else(|| unknown("it has no leader".to_owned()))?;
        let list = |offset| async move {
            let mut all =
                offsets(leader, [key], offset).await.map_err(|error| error.to_string())?;
            all.remove(key).unwrap_or_else(|| Err("ListOffsets omits it".to_owned()))
        };
        let (start, end) =
            tokio::try_join!(list(EARLIEST), list(LogOffset::HighWatermark)).map_err(unknown)?;
        if start != end {
            return Err(NotDone::Refused(format!(
                "{key} is not empty: it holds offsets {start} to {}. Name an empty topic that no \
                 application uses",
                end - 1
            )));
        }
    }
    Ok(())
}
