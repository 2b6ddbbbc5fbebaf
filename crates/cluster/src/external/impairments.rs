//! Finds the nodes that are impaired while a fault is active on others.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use kafka_protocol::messages::BrokerId;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use wire::requests;

use super::health::{lagging_voters, quorum};
use super::visibility::{BROKER_TIMEOUT, all_topics, name};
use crate::nodes::node::{NodeName, NodeSpec};
use crate::probe::client::send;
use crate::probe::versions;

/// One sample of a cluster's state.
#[derive(Clone, Debug, Default)]
pub struct Impairments {
    /// The brokers that do not respond to clients.
    pub unresponsive: BTreeMap<NodeName, String>,
    /// The nodes that the others have fenced, removed from an ISR, or see lagging as voters.
    pub detached: BTreeMap<NodeName, String>,
    /// The voters, if the quorum has a leader that describes them.
    pub voters: Option<BTreeSet<NodeName>>,
    /// The brokers' parts in the ISRs, if the topics could be described.
    pub roles: Option<IsrRoles>,
}

/// The part that each broker has in the partitions of one Metadata response.
#[derive(Clone, Debug, Default)]
pub struct IsrRoles {
    pub leaders: BTreeSet<NodeName>,
    /// The brokers in the ISR of a partition that another one leads.
    pub in_sync_followers: BTreeSet<NodeName>,
    /// The brokers outside the ISR of one of their partitions.
    pub out_of_sync: BTreeSet<NodeName>,
    /// The brokers that are not listed as alive.
    pub unlisted: BTreeSet<NodeName>,
}

impl IsrRoles {
    fn of(topics: &[MetadataResponseTopic], unlisted: BTreeSet<NodeName>) -> Self {
        let mut roles = Self { unlisted, ..Self::default() };
        for partition in topics.iter().flat_map(|topic| &topic.partitions) {
            let (leader, isr) =
                (Some(partition.leader_id).filter(|it| it.0 >= 0), &partition.isr_nodes);
            roles.leaders.extend(leader.map(named));
            let followers = isr.iter().filter(|id| leader.is_some_and(|leader| leader != **id));
            roles.in_sync_followers.extend(followers.copied().map(named));
            let missing = partition.replica_nodes.iter().filter(|id| !isr.contains(id));
            roles.out_of_sync.extend(missing.copied().map(named));
        }
        roles
    }
}

impl Impairments {
    /// Samples the cluster. Sends nothing to the `faulted` nodes, whose view may be stale.
    pub async fn sample(nodes: &[NodeSpec], faulted: &BTreeSet<NodeName>) -> Self {
        let (request, mut sample) = (&requests::metadata(&[]), Self::default());
        let others = nodes.iter().filter(|node| !faulted.contains(&node.name));
        let responses = others.map(|node| async move {
            (node, send(node, versions::METADATA, request, BROKER_TIMEOUT).await)
        });
        let mut witness = None;
        for (node, response) in join_all(responses).await {
            let Ok(response) = response else {
                sample.unresponsive.insert(node.name, format!("{} does not respond", node.name));
                continue;
            };
            witness = witness.or(Some(node));
            let alive: BTreeSet<_> = response.brokers.iter().map(|it| named(it.node_id)).collect();
            let fenced = nodes.iter().map(|it| it.name).filter(|it| !alive.contains(it));
            sample.detached.extend(fenced.map(|it| (it, format!("{it} is fenced"))));
        }
        // The other requests could take long, and would add nothing.
        let Some(witness) = witness.filter(|_| sample.unresponsive.is_empty()) else {
            return sample;
        };
        let (quorum, topics) = tokio::join!(quorum(witness), all_topics(witness));
        let unlisted = sample.detached.keys().copied().collect();
        sample.roles = topics.as_ref().ok().map(|topics| IsrRoles::of(topics, unlisted));
        if let Ok(quorum) = quorum {
            let voters = quorum.iter().flat_map(|it| &it.current_voters);
            sample.voters = Some(voters.map(|voter| named(voter.replica_id)).collect());
            for voter in quorum.iter().flat_map(lagging_voters).map(named) {
                sample.detached.entry(voter).or_insert_with(|| format!("voter {voter} lags"));
            }
        }
        for topic in topics.iter().flatten() {
            for (node, index) in out_of_sync(topic, faulted) {
                let topic = name(topic).escape_debug();
                let reason = || format!("{node} has left the ISR of {topic}-{index}");
                sample.detached.entry(node).or_insert_with(reason);
            }
        }
        sample
    }
}

fn named(id: BrokerId) -> NodeName {
    NodeName::new(id.0.cast_unsigned())
}

/// Returns each replica outside its ISR with its partition, unless the leader may be the cause or
/// the partition has more replicas than others, as during a reassignment.
fn out_of_sync<'a>(
    topic: &'a MetadataResponseTopic,
    faulted: &'a BTreeSet<NodeName>,
) -> impl Iterator<Item = (NodeName, i32)> + 'a {
    let factor = topic.partitions.iter().map(|it| it.replica_nodes.len()).min();
    let partitions = topic.partitions.iter().filter(move |it| {
        it.leader_id.0 >= 0
            && !faulted.contains(&named(it.leader_id))
            && Some(it.replica_nodes.len()) == factor
    });
    partitions.flat_map(|partition| {
        let replicas = partition.replica_nodes.iter();
        let missing = replicas.filter(|id| !partition.isr_nodes.contains(id));
        missing.map(|id| (named(*id), partition.partition_index))
    })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::MetadataResponsePartition;

    use super::*;

    #[test]
    fn follower_of_a_faulted_leader_is_not_impaired() {
        let partition = MetadataResponsePartition::default()
            .with_leader_id(BrokerId(1))
            .with_isr_nodes([1, 2].map(BrokerId).into())
            .with_replica_nodes([1, 2, 3].map(BrokerId).into());
        let topic = MetadataResponseTopic::default().with_partitions(vec![partition]);
        let count = |faulted| out_of_sync(&topic, &[NodeName::new(faulted)].into()).count();
        assert_eq!([count(1), count(2)], [0, 1]);
    }
}
