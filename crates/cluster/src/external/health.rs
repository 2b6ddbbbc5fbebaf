//! Decides whether an existing cluster can take a fault, from all topics that this principal may
//! describe.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use wire::requests;
use wire::requests::resource;
use wire::versions::DESCRIBE_CONFIGS;

use crate::node::NodeSpec;
use crate::probe::client::send;
use crate::probe::versions;

/// Timeout for a broker to show that it is responsive.
const BROKER_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for describing many topics.
const TOPICS_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_TOPICS_PER_REQUEST: usize = 1_000;
const MIN_ISR: &str = "min.insync.replicas";

/// Checks that every broker responds and lists all the others, and that every partition has a leader
/// and a full ISR. The error names the first problem.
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
    all_topics(nodes).await?.iter().find_map(degraded_partition).map_or(Ok(()), Err)
}

/// Returns the reason why the cluster cannot serve all its topics while one broker is down, if any.
pub async fn intolerance(nodes: &[NodeSpec]) -> Result<Option<String>, String> {
    let [node, _, ..] = nodes else { return Ok(Some("the cluster has one broker".to_owned())) };
    for topics in all_topics(nodes).await?.chunks(MAX_TOPICS_PER_REQUEST) {
        let min_isrs = min_isrs(node, topics).await;
        let of_topic = |topic| needs_all_replicas(topic, min_isrs.get(name(topic)).copied());
        if let Some(reason) = topics.iter().find_map(of_topic) {
            return Ok(Some(reason));
        }
    }
    Ok(None)
}

async fn all_topics(nodes: &[NodeSpec]) -> Result<Vec<MetadataResponseTopic>, String> {
    let node = nodes.first().ok_or("the cluster has no brokers")?;
    let request = requests::metadata_of_all_topics();
    let response = send(node, versions::METADATA, &request, TOPICS_TIMEOUT).await;
    response.map(|response| response.topics).map_err(|error| format!("{}: {error}", node.name))
}

/// Returns the `min.insync.replicas` of those `topics` whose configs can be read.
async fn min_isrs(node: &NodeSpec, topics: &[MetadataResponseTopic]) -> BTreeMap<String, usize> {
    let resources = topics.iter().map(|topic| {
        requests::config_resource(resource::TOPIC, name(topic), Some(vec![MIN_ISR.into()]))
    });
    let request = requests::describe_configs(resources.collect());
    let response = send(node, DESCRIBE_CONFIGS, &request, TOPICS_TIMEOUT).await;
    let results = response.into_iter().flat_map(|response| response.results);
    let values = results.filter_map(|result| {
        let config = result.configs.iter().find(|config| config.name.as_str() == MIN_ISR)?;
        Some((result.resource_name.to_string(), config.value.as_ref()?.parse().ok()?))
    });
    values.collect()
}

fn name(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_ref().map_or("", |name| name.0.as_str())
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
fn needs_all_replicas(topic: &MetadataResponseTopic, min_isr: Option<usize>) -> Option<String> {
    let replicas = topic.partitions.iter().map(|partition| partition.replica_nodes.len()).min()?;
    (replicas <= min_isr.unwrap_or(replicas / 2 + 1).max(1)).then(|| {
        let min_isr = min_isr.map_or("unknown".to_owned(), |count| count.to_string());
        let name = name(topic).escape_debug();
        format!("topic {name} has replication factor {replicas} and {MIN_ISR} {min_isr}")
    })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::BrokerId;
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
            let reason = needs_all_replicas(&topic(0, replicas, replicas), min_isr);
            assert_eq!(reason.is_none(), tolerates, "{replicas} {min_isr:?}");
        }
    }
}
