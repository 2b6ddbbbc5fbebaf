//! Finds what the authorizer hides from the health check, and names grants that affect nobody else.
//!
//! With `allow.everyone.if.no.acl.found=true`, the first ACL that matches a resource closes it to
//! every other principal. A resource that is denied is already closed, so only those are named.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use kafka_protocol::ResponseError::{ClusterAuthorizationFailed, TopicAuthorizationFailed};
use kafka_protocol::messages::DescribeLogDirsRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use wire::{WireError, requests};

use crate::nodes::node::NodeSpec;
use crate::probe::client::send;
use crate::probe::quorum::describe_metadata_quorum;
use crate::probe::versions;

/// Timeout for a broker to show that it is responsive.
pub(super) const BROKER_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for describing many topics.
pub(super) const TOPICS_TIMEOUT: Duration = Duration::from_secs(15);
pub(super) const MAX_TOPICS_PER_REQUEST: usize = 1_000;
/// A name that only an ACL on all topics covers. Kafka authorizes it before it looks it up.
const UNRELATED_TOPIC: &str = "-.highwater.acl.probe";
const MAX_LISTED_TOPICS: usize = 10;

pub(super) fn first(nodes: &[NodeSpec]) -> Result<&NodeSpec, &'static str> {
    nodes.first().ok_or("the cluster has no brokers")
}

pub(super) async fn all_topics(node: &NodeSpec) -> Result<Vec<MetadataResponseTopic>, String> {
    let request = requests::metadata_of_all_topics();
    let response = send(node, versions::METADATA, &request, TOPICS_TIMEOUT).await;
    response.map(|response| response.topics).map_err(|error| format!("{}: {error}", node.name))
}

pub(super) fn name(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_ref().map_or("", |name| name.0.as_str())
}

/// Describes the ACLs that the health check needs and this principal lacks, if any.
pub async fn missing_acl(nodes: &[NodeSpec]) -> Result<Option<String>, String> {
    let topics = all_topics(first(nodes)?).await?;
    missing_acl_beside(nodes, &topics).await
}

/// Like [`missing_acl`], given the topics that Metadata lists.
pub(super) async fn missing_acl_beside(
    nodes: &[NodeSpec],
    visible: &[MetadataResponseTopic],
) -> Result<Option<String>, String> {
    let (node, mut missing) = (first(nodes)?, Vec::new());
    if !denied_topics(node, &[UNRELATED_TOPIC]).await?.is_empty() {
        missing.push("Describe on the topic `*`");
    }
    let response = send(node, 0..=2, &describe_metadata_quorum(), BROKER_TIMEOUT).await;
    if response.is_ok_and(|it| it.error_code == ClusterAuthorizationFailed.code()) {
        missing.push("Describe on the cluster");
    }
    let hidden = if missing.is_empty() { hidden_topics(nodes, visible).await? } else { None };
    let missing = match hidden {
        Some(hidden) if hidden.is_empty() => return Ok(None),
        Some(hidden) => format!(
            "Describe on each topic that is hidden from it: {}",
            list_topics(hidden.keys().map(String::as_str))
        ),
        None if missing.is_empty() => "Describe on the cluster".to_owned(),
        None => missing.join(" and "),
    };
    Ok(Some(format!("the health check needs the ACL {missing}")))
}

/// Returns the replication factor of each topic that the brokers store but this principal may not
/// describe, or `None` if it may not describe the cluster. `DescribeLogDirs` filters no topics.
pub(super) async fn hidden_topics(
    nodes: &[NodeSpec],
    visible: &[MetadataResponseTopic],
) -> Result<Option<BTreeMap<String, usize>>, String> {
    let visible: BTreeSet<&str> = visible.iter().map(name).collect();
    let mut replicas: BTreeMap<(String, i32), usize> = BTreeMap::new();
    for stored in try_join_all(nodes.iter().map(stored_partitions)).await? {
        let Some(stored) = stored else { return Ok(None) };
        for partition in stored.into_iter().filter(|it| !visible.contains(it.0.as_str())) {
            *replicas.entry(partition).or_default() += 1;
        }
    }
    let mut factors: BTreeMap<String, usize> = BTreeMap::new();
    for ((topic, _), count) in replicas {
        factors.entry(topic).and_modify(|it| *it = count.min(*it)).or_insert(count);
    }
    // Metadata also omits a topic that is being created or deleted.
    let names: Vec<&str> = factors.keys().map(String::as_str).collect();
    let denied = denied_topics(first(nodes)?, &names).await?;
    factors.retain(|topic, _| denied.contains(topic));
    Ok(Some(factors))
}

/// Lists the replicas on a broker. Returns `None` after a denial.
async fn stored_partitions(node: &NodeSpec) -> Result<Option<BTreeSet<(String, i32)>>, String> {
    let request = DescribeLogDirsRequest::default().with_topics(None);
    let response = match send(node, 1..=4, &request, TOPICS_TIMEOUT).await {
        Err(WireError::Unsupported { .. }) => return Ok(Some(BTreeSet::new())),
        response => response.map_err(|error| format!("{}: {error}", node.name))?,
    };
    // Before version 3, a denial has no error code and lists no directory.
    if response.error_code == ClusterAuthorizationFailed.code() || response.results.is_empty() {
        return Ok(None);
    }
    let topics = response.results.iter().flat_map(|dir| &dir.topics);
    let partitions = topics.flat_map(|topic| {
        topic.partitions.iter().map(|it| (topic.name.to_string(), it.partition_index))
    });
    Ok(Some(partitions.collect()))
}

async fn denied_topics(node: &NodeSpec, names: &[&str]) -> Result<BTreeSet<String>, String> {
    let mut denied = BTreeSet::new();
    for names in names.chunks(MAX_TOPICS_PER_REQUEST) {
        let request = requests::metadata(names);
        let response = send(node, versions::METADATA, &request, BROKER_TIMEOUT).await;
        let topics = response.map_err(|error| format!("{}: {error}", node.name))?.topics;
        let topics = topics.iter().filter(|it| it.error_code == TopicAuthorizationFailed.code());
        denied.extend(topics.map(|topic| name(topic).to_owned()));
    }
    Ok(denied)
}

pub(super) fn list_topics<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let others = names.len().saturating_sub(MAX_LISTED_TOPICS);
    let names = names.take(MAX_LISTED_TOPICS).map(|name| name.escape_debug().to_string());
    let list = names.collect::<Vec<_>>().join(", ");
    if others == 0 { list } else { format!("{list} and {others} more") }
}
