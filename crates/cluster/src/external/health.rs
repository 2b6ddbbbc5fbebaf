//! Decides whether an existing cluster can take a fault.
//!
//! What the check cannot see counts as unhealthy. Metadata silently omits dead brokers and the
//! topics that this principal may not describe, and full ISRs say nothing about the controllers. So
//! the check also looks for hidden topics, lists fenced brokers, and describes the quorum.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use history::decision::{MIN_ISR, UNCLEAN_ELECTION};
use kafka_protocol::ResponseError::ClusterAuthorizationFailed;
use kafka_protocol::messages::describe_quorum_response::PartitionData as Quorum;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{BrokerId, DescribeClusterRequest};
use tracing::warn;
use wire::requests::resource;
use wire::versions::DESCRIBE_CONFIGS;
use wire::{WireError, check_code, requests};

use super::visibility::{
    BROKER_TIMEOUT, MAX_TOPICS_PER_REQUEST, TOPICS_TIMEOUT, all_topics, first, hidden_topics,
    list_topics, missing_acl_beside, name,
};
use crate::nodes::node::NodeSpec;
use crate::probe::client::send;
use crate::probe::quorum::describe_metadata_quorum;
use crate::probe::versions;

/// Kafka's default `controller.quorum.fetch.timeout.ms`. An idle voter fetches every 500 ms.
const MAX_VOTER_LAG_MS: i64 = 2_000;

/// Returns true if `node` responds to a client.
pub async fn responds(node: &NodeSpec) -> bool {
    send(node, versions::METADATA, &requests::metadata(&[]), BROKER_TIMEOUT).await.is_ok()
}

/// Checks that every broker responds, lists all the others and is not fenced, that every voter is
/// caught up, and that every partition has a leader and a full ISR. The error names the first
/// problem.
pub async fn check_health(nodes: &[NodeSpec]) -> Result<(), String> {
    let request = &requests::metadata(&[]);
    let checks = nodes.iter().map(|node| async move {
        let response = send(node, versions::METADATA, request, BROKER_TIMEOUT).await;
        let brokers = response.map_err(|error| format!("{}: {error}", node.name))?.brokers;
        let is_listed = |id: u32| brokers.iter().any(|it| it.node_id.0.cast_unsigned() == id);
        match nodes.iter().find(|other| !is_listed(other.name.id())) {
            Some(other) => Err(format!("{} does not list {} as alive", node.name, other.name)),
            None => Ok(()),
        }
    });
    join_all(checks).await.into_iter().collect::<Result<(), String>>()?;
    let node = first(nodes)?;
    require_unfenced(node).await?;
    if let Some(BrokerId(id)) = quorum(node).await?.and_then(|it| lagging_voters(&it).next()) {
        return Err(format!("voter {id} of the controller quorum is not caught up"));
    }
    let topics = all_topics(node).await?;
    missing_acl_beside(nodes, &topics).await?.map_or(Ok(()), Err)?;
    topics.iter().find_map(degraded_partition).map_or(Ok(()), Err)
}

async fn require_unfenced(node: &NodeSpec) -> Result<(), String> {
    let request = DescribeClusterRequest::default().with_include_fenced_brokers(true);
    let response = send(node, 2..=2, &request, BROKER_TIMEOUT).await;
    let checked = response.and_then(|it| check_code("DescribeCluster", it.error_code).map(|()| it));
    match checked.map(|response| response.brokers.into_iter().find(|it| it.is_fenced)) {
        // Before Kafka 4.0, only the ISRs show a dead broker.
        Ok(None) | Err(WireError::Unsupported { .. }) => Ok(()),
        Ok(Some(broker)) => Err(format!(
            "broker {} is fenced; unregister it if it was removed for good",
            broker.broker_id.0
        )),
        Err(error) => Err(format!("{}: {error}", node.name)),
    }
}

/// Describes the metadata quorum. Returns `None` if the cluster has none, as with `ZooKeeper`,
/// or after the denial that `missing_acl` reports.
pub(crate) async fn quorum(node: &NodeSpec) -> Result<Option<Quorum>, String> {
    let failed = |error| format!("cannot describe the controller quorum: {error}");
    let response = match send(node, 0..=2, &describe_metadata_quorum(), BROKER_TIMEOUT).await {
        Err(WireError::Unsupported { .. }) => return Ok(None),
        response => response.map_err(failed)?,
    };
    if response.error_code == ClusterAuthorizationFailed.code() {
        return Ok(None);
    }
    check_code("DescribeQuorum", response.error_code).map_err(failed)?;
    let quorum = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    let quorum = quorum.ok_or("DescribeQuorum omits the metadata log")?;
    check_code("DescribeQuorum", quorum.error_code).map_err(failed)?;
    Ok(Some(quorum))
}

pub(super) fn lagging_voters(quorum: &Quorum) -> impl Iterator<Item = BrokerId> {
    // All timestamps are from the leader's clock, and its own is the present. Version 0 has none.
    let fetch_times = quorum.current_voters.iter().map(|voter| voter.last_fetch_timestamp);
    let now_ms = fetch_times.max().unwrap_or(-1);
    let is_old = move |time_ms| time_ms < now_ms.saturating_sub(MAX_VOTER_LAG_MS);
    let lagging = quorum.current_voters.iter().filter(move |voter| {
        let is_behind = voter.log_end_offset < quorum.high_watermark;
        is_old(voter.last_fetch_timestamp)
            || (is_behind && (now_ms < 0 || is_old(voter.last_caught_up_timestamp)))
    });
    lagging.map(|voter| voter.replica_id)
}

/// Describes a broker without which the voters have no majority.
fn indispensable_voter(quorum: &Quorum, nodes: &[NodeSpec]) -> Option<String> {
    let ids: Vec<i32> = quorum.current_voters.iter().map(|voter| voter.replica_id.0).collect();
    let node = nodes.iter().find(|node| ids.contains(&node.name.id().cast_signed()))?;
    (ids.len() < 3).then(|| format!("the controller quorum {ids:?} needs {}", node.name))
}

/// Returns the reason why a fault on one broker can make a topic unavailable or lose its records, if
/// there is any.
pub async fn intolerance(nodes: &[NodeSpec]) -> Result<Option<String>, String> {
    let [node, _, ..] = nodes else { return Ok(Some("the cluster has one broker".to_owned())) };
    let topics = all_topics(node).await?;
    // A broker may be down if the health check is off. That check reports any hidden topic.
    let hidden = hidden_topics(nodes, &topics).await.ok().flatten().unwrap_or_default();
    let known = durability_of_all(node, &topics).await;
    let visible = topics.iter().filter_map(|topic| {
        Some((name(topic), topic.partitions.iter().map(|it| it.replica_nodes.len()).min()?))
    });
    let mut unknown = Vec::new();
    for (topic, replicas) in visible.chain(hidden.iter().map(|(it, count)| (it.as_str(), *count))) {
        let min_isr = known.get(topic).map(|it| it.min_isr);
        if let Some(reason) = needs_all_replicas(topic, replicas, min_isr) {
            return Ok(Some(reason));
        }
        unknown.extend(min_isr.is_none().then_some(topic));
    }
    let mut of_users = topics.iter().filter(|topic| !topic.is_internal).map(name);
    if let Some(topic) = of_users.find(|it| known.get(*it).is_some_and(Durability::may_lose)) {
        let topic = topic.escape_debug();
        return Ok(Some(format!("topic {topic} has {UNCLEAN_ELECTION}=true and {MIN_ISR}=1")));
    }
    if !unknown.is_empty() {
        warn!(
            "cannot read {MIN_ISR} of {} of the topics, and assuming a majority: {}. If it equals \
             the replication factor, each fault stops writes with acks=all. Grant DescribeConfigs \
             on these topics by name",
            unknown.len(),
            list_topics(unknown.iter().copied())
        );
    }
    Ok(quorum(node).await?.and_then(|quorum| indispensable_voter(&quorum, nodes)))
}

/// Returns a replicated topic of the user that permits unclean elections. Overlapping faults can
/// remove its whole ISR, whatever its minimum is, and so lose its records.
pub async fn unclean_topic(nodes: &[NodeSpec]) -> Result<Option<String>, String> {
    let node = first(nodes)?;
    let mut topics = all_topics(node).await?;
    topics.retain(|topic| {
        !topic.is_internal && topic.partitions.iter().any(|it| it.replica_nodes.len() > 1)
    });
    let mut known = durability_of_all(node, &topics).await.into_iter();
    Ok(known.find(|(_, configs)| configs.is_unclean).map(|(topic, _)| topic))
}

struct Durability {
    min_isr: usize,
    is_unclean: bool,
}

impl Durability {
    /// Returns true if a leader may acknowledge writes alone, and be succeeded by a replica without them.
    const fn may_lose(&self) -> bool {
        self.is_unclean && self.min_isr <= 1
    }
}

/// Returns the configs of those `topics` whose configs can be read.
async fn durability_of_all(
    node: &NodeSpec,
    topics: &[MetadataResponseTopic],
) -> BTreeMap<String, Durability> {
    let mut known = BTreeMap::new();
    for topics in topics.chunks(MAX_TOPICS_PER_REQUEST) {
        known.extend(durability_of(node, topics).await);
    }
    known
}

async fn durability_of(
    node: &NodeSpec,
    topics: &[MetadataResponseTopic],
) -> BTreeMap<String, Durability> {
    let resources = topics.iter().map(|topic| {
        let names = vec![MIN_ISR.into(), UNCLEAN_ELECTION.into()];
        requests::config_resource(resource::TOPIC, name(topic), Some(names))
    });
    let request = requests::describe_configs(resources.collect());
    let response = send(node, DESCRIBE_CONFIGS, &request, TOPICS_TIMEOUT).await;
    let results = response.into_iter().flat_map(|response| response.results);
    let values = results.filter_map(|result| {
        let value = |name| result.configs.iter().find(|it| &*it.name == name)?.value.as_deref();
        let min_isr = value(MIN_ISR)?.parse().ok()?;
        let is_unclean = value(UNCLEAN_ELECTION) == Some("true");
        Some((result.resource_name.to_string(), Durability { min_isr, is_unclean }))
    });
    values.collect()
}

fn degraded_partition(topic: &MetadataResponseTopic) -> Option<String> {
    topic.partitions.iter().find_map(|partition| {
        let (in_sync, replicas) = (partition.isr_nodes.len(), partition.replica_nodes.len());
        let problem = if partition.leader_id.0 < 0 {
            "no leader".to_owned()
        } else if in_sync < replicas {
            format!("{in_sync} of {replicas} replicas in sync")
        } else {
            return None;
        };
        Some(format!("{}-{} has {problem}", name(topic).escape_debug(), partition.partition_index))
    })
}

/// Describes `topic` if it has no replica to spare. An unknown `min_isr` is taken to be a majority.
fn needs_all_replicas(topic: &str, replicas: usize, min_isr: Option<usize>) -> Option<String> {
    (replicas <= min_isr.unwrap_or(replicas / 2 + 1).max(1)).then(|| {
        let min_isr = min_isr.map_or("unknown".to_owned(), |count| count.to_string());
        let name = topic.escape_debug();
        format!("topic {name} has replication factor {replicas} and {MIN_ISR} {min_isr}")
    })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::MetadataResponsePartition;

    use super::*;

    fn topic(leader: i32, in_sync: i32, replicas: i32) -> MetadataResponseTopic {
        let partition = MetadataResponsePartition::default()
            .with_leader_id(BrokerId(leader))
            .with_isr_nodes((0..in_sync).map(BrokerId).collect())
            .with_replica_nodes((0..replicas).map(BrokerId).collect());
        let name = Some(requests::topic_name("t"));
        MetadataResponseTopic::default().with_name(name).with_partitions(vec![partition])
    }

    #[test]
    fn partition_needs_a_leader_and_a_full_isr() {
        assert_eq!(degraded_partition(&topic(0, 3, 3)), None);
        assert_eq!(degraded_partition(&topic(0, 2, 3)).unwrap(), "t-0 has 2 of 3 replicas in sync");
        assert_eq!(degraded_partition(&topic(-1, 1, 1)).unwrap(), "t-0 has no leader");
    }

    #[test]
    fn topic_needs_more_replicas_than_its_min_isr() {
        for (replicas, min_isr, tolerates) in [
            (3, Some(2), true),
            (3, Some(3), false),
            (2, Some(1), true),
            (1, Some(1), false),
            (3, None, true),
            (2, None, false),
        ] {
            let reason = needs_all_replicas("t", replicas, min_isr);
            assert_eq!(reason.is_none(), tolerates, "{replicas} {min_isr:?}");
        }
    }
}
