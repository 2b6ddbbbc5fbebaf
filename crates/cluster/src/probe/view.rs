//! Builds a view of the leaders, ISRs and active controller. Each broker responds from its own
//! metadata cache, so all are queried and the highest leader epoch wins.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use history::wait::{ObservedState, PartitionState};
use history::{Capability, Key};
use kafka_protocol::messages::{BrokerId, MetadataRequest, MetadataResponse};
use serde::Serialize;
use wire::{WireError, requests};

use super::client::{REQUEST_TIMEOUT, send};
use super::identities::{self, Identities};
use super::quorum::quorum_within;
use super::{versions, zookeeper};
use crate::nodes::node::{NodeName, NodeSpec};

/// Shorter timeout for callers that poll frequently.
const QUICK_TIMEOUT: Duration = Duration::from_millis(300);

/// A partition's metadata as reported by one broker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PartitionView {
    pub leader: Option<NodeName>,
    /// -1 if unknown.
    pub leader_epoch: i32,
    /// In-sync replicas.
    pub isr: BTreeSet<NodeName>,
    /// All replicas, with the preferred leader first.
    pub replicas: Vec<NodeName>,
    /// Replicas whose broker is down or whose log directory has failed.
    pub offline: BTreeSet<NodeName>,
}

impl PartitionView {
    /// Creates a view from the broker ids in a response.
    pub(super) fn new(
        name_of: impl Fn(BrokerId) -> Option<NodeName> + Copy,
        leader: BrokerId,
        leader_epoch: i32,
        [replicas, isr, offline]: [&Vec<BrokerId>; 3],
    ) -> Self {
        let set = |ids: &[BrokerId]| ids.iter().copied().filter_map(name_of).collect();
        Self {
            leader: name_of(leader),
            leader_epoch,
            isr: set(isr),
            replicas: replicas.iter().copied().filter_map(name_of).collect(),
            offline: set(offline),
        }
    }
}

/// One broker's Metadata response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerMetadata {
    /// The brokers that it lists as registered and alive.
    pub brokers: BTreeSet<NodeName>,
    /// The requested partitions that it knows.
    pub keys: BTreeMap<Key, PartitionView>,
}

/// Cluster metadata merged from all nodes that responded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The active controller, if a majority of controllers has one.
    pub controller: Option<NodeName>,
    /// Each partition's state from the response with the highest leader epoch.
    pub keys: BTreeMap<Key, PartitionView>,
    /// Each broker's response or error.
    pub answers: BTreeMap<NodeName, Result<BrokerMetadata, WireError>>,
}

/// What a system reveals about its replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replication {
    /// Metadata reports ISRs, and replicas report their log end offsets.
    Isr,
    /// Only leaders and high watermarks are meaningful.
    Opaque,
}

impl Replication {
    pub(crate) fn of(capabilities: &[Capability]) -> Self {
        if capabilities.contains(&Capability::ReplicaProbes) { Self::Isr } else { Self::Opaque }
    }
}

impl View {
    /// Treats every replica as in sync, for waiting on a system that has no ISR.
    pub(super) fn ignoring_isr(mut self) -> Self {
        let reported = self.answers.values_mut().flatten().flat_map(|it| it.keys.values_mut());
        for partition in reported.chain(self.keys.values_mut()) {
            partition.isr = partition.replicas.iter().copied().collect();
        }
        self
    }

    /// Converts the view to the form that histories store.
    pub fn observed(&self) -> ObservedState {
        let partitions = self.keys.iter().map(|(key, view)| {
            let state = PartitionState {
                leader: view.leader.as_ref().map(ToString::to_string),
                isr: view.isr.iter().map(ToString::to_string).collect(),
                replicas: view.replicas.iter().map(ToString::to_string).collect(),
                ..PartitionState::default()
            };
            (key.to_string(), state)
        });
        let failed = self.answers.iter().filter(|(_, response)| response.is_err());
        // A broker that joined an existing cluster during the run is never queried.
        let leaders = self.keys.values().filter_map(|view| view.leader.as_ref());
        let unknown = leaders.filter(|leader| !self.answers.contains_key(leader));
        ObservedState {
            partitions: partitions.collect(),
            unresponsive: failed
                .map(|(node, _)| node)
                .chain(unknown)
                .map(ToString::to_string)
                .collect(),
            ..ObservedState::default()
        }
    }
}

/// Queries all nodes concurrently. Errors are recorded in the view.
pub async fn cluster_view(nodes: &[NodeSpec], keys: &[Key]) -> View {
    view_within(nodes, keys, REQUEST_TIMEOUT).await
}

/// Like [`cluster_view`] with a short timeout, for callers that can tolerate missing a leader.
pub async fn quick_view(nodes: &[NodeSpec], keys: &[Key]) -> View {
    view_within(nodes, keys, QUICK_TIMEOUT).await
}

/// Like [`quick_view`] without the controller query, for frequent polling.
pub async fn partition_view(nodes: &[NodeSpec], keys: &[Key]) -> View {
    query_brokers(nodes, keys, QUICK_TIMEOUT).await
}

async fn view_within(nodes: &[NodeSpec], keys: &[Key], timeout: Duration) -> View {
    let queries = query_brokers(nodes, keys, timeout);
    let (view, quorum, elected) =
        tokio::join!(queries, quorum_within(nodes, timeout), zookeeper::controller(nodes, timeout));
    View { controller: quorum.and_then(|quorum| quorum.leader).or(elected), ..view }
}

async fn query_brokers(nodes: &[NodeSpec], keys: &[Key], timeout: Duration) -> View {
    let brokers = nodes.iter().filter(|node| node.role.is_broker());
    let queries =
        brokers.map(|node| async { (node.name, query_broker(node, keys, timeout).await) });
    let mut responses: BTreeMap<_, _> = join_all(queries).await.into_iter().collect();
    if identities::registered().has_standbys {
        omit_standbys(&mut responses);
    }
    if identities::registered().are_shared() {
        list_responsive(&mut responses);
    }
    View { controller: None, keys: newest(&responses), answers: responses }
}

/// Removes the brokers that do not list themselves, unless that leaves none.
fn omit_standbys(responses: &mut BTreeMap<NodeName, Result<BrokerMetadata, WireError>>) {
    let serves = |node: &NodeName, response: &Result<BrokerMetadata, _>| {
        response.as_ref().is_ok_and(|it| it.brokers.contains(node))
    };
    if responses.iter().any(|(node, response)| serves(node, response)) {
        responses.retain(|node, response| serves(node, response));
    }
}

/// Takes each broker that responded for alive. Brokers that share an ID cannot list each other.
fn list_responsive(responses: &mut BTreeMap<NodeName, Result<BrokerMetadata, WireError>>) {
    let responsive = responses.iter().filter(|(_, response)| response.is_ok());
    let responsive: Vec<NodeName> = responsive.map(|(node, _)| *node).collect();
    for response in responses.values_mut().flatten() {
        response.brokers.extend(&responsive);
    }
}

/// Selects the response with the highest leader epoch for each partition.
fn newest(
    responses: &BTreeMap<NodeName, Result<BrokerMetadata, WireError>>,
) -> BTreeMap<Key, PartitionView> {
    let mut newest: BTreeMap<Key, PartitionView> = BTreeMap::new();
    for (broker, response) in responses {
        let Ok(response) = response else { continue };
        for (key, view) in &response.keys {
            let known = newest.get(key);
            // Within a leader epoch, prefer the leader's response, since it proposes the ISR
            // changes.
            let better = known.is_none_or(|known| {
                (view.leader_epoch, view.leader == Some(*broker)) > (known.leader_epoch, false)
            });
            if better {
                newest.insert(key.clone(), view.clone());
            }
        }
    }
    newest
}

async fn query_broker(
    node: &NodeSpec,
    keys: &[Key],
    timeout: Duration,
) -> Result<BrokerMetadata, WireError> {
    let request = metadata_request(keys);
    let response = send(node, versions::METADATA, &request, timeout).await?;
    Ok(read_metadata(&response))
}

/// Returns a broker's metadata of every topic, internal ones included.
pub(crate) async fn all_partitions(node: &NodeSpec) -> Result<BrokerMetadata, WireError> {
    let request = requests::metadata_of_all_topics();
    Ok(read_metadata(&send(node, versions::METADATA, &request, REQUEST_TIMEOUT).await?))
}

/// Builds a Metadata request for the topics of these partitions, with auto-creation disabled.
pub fn metadata_request(keys: &[Key]) -> MetadataRequest {
    let topics: Vec<&str> = keys.iter().filter_map(|key| Some(key.split()?.0)).collect();
    requests::metadata(&topics)
}

pub(super) fn read_metadata(response: &MetadataResponse) -> BrokerMetadata {
    read_with(&identities::registered(), response)
}

fn read_with(identities: &Identities, response: &MetadataResponse) -> BrokerMetadata {
    let name_of = |id: BrokerId| {
        let listed = response.brokers.iter().find(|broker| broker.node_id == id);
        identities.name_of(id, listed.map(|broker| broker.host.as_str()))
    };
    let mut keys = BTreeMap::new();
    for topic in &response.topics {
        let Some(name) = &topic.name else { continue };
        for partition in &topic.partitions {
            let (leader, leader_epoch) = (partition.leader_id, partition.leader_epoch);
            let nodes =
                [&partition.replica_nodes, &partition.isr_nodes, &partition.offline_replicas];
            let view = PartitionView::new(name_of, leader, leader_epoch, nodes);
            keys.insert(Key::new(name.0.as_str(), partition.partition_index), view);
        }
    }
    let brokers = response.brokers.iter().filter_map(|broker| name_of(broker.node_id)).collect();
    BrokerMetadata { brokers, keys }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::metadata_response::{
        MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
    };

    use super::*;

    fn metadata(leader: u32, leader_epoch: i32, isr: &[u32]) -> BrokerMetadata {
        let view = PartitionView {
            leader: Some(NodeName::new(leader)),
            leader_epoch,
            isr: isr.iter().copied().map(NodeName::new).collect(),
            ..PartitionView::default()
        };
        BrokerMetadata { brokers: BTreeSet::new(), keys: [(Key::from("t-0"), view)].into() }
    }

    fn merged(responses: [Result<BrokerMetadata, WireError>; 3]) -> PartitionView {
        let responses = (1..).map(NodeName::new).zip(responses).collect();
        newest(&responses)[&Key::from("t-0")].clone()
    }

    #[test]
    fn view_uses_response_with_highest_leader_epoch() {
        let silent = Err(WireError::Deadline { address: "n3".into(), waited_ms: 1 });
        let view = merged([Ok(metadata(1, 4, &[1, 2, 3])), Ok(metadata(2, 5, &[2, 3])), silent]);
        assert_eq!((view.leader, view.leader_epoch), (Some(NodeName::new(2)), 5));
    }

    #[test]
    fn view_prefers_response_of_leader_when_epochs_are_equal() {
        let view = merged(
            [metadata(2, 5, &[1, 2]), metadata(2, 5, &[2]), metadata(2, 5, &[1, 2, 3])].map(Ok),
        );
        assert_eq!(view.isr, [NodeName::new(2)].into());
        let view = merged(
            [metadata(1, 5, &[1]), metadata(1, 5, &[1, 2]), metadata(1, 5, &[1, 2, 3])].map(Ok),
        );
        assert_eq!(view.isr, [NodeName::new(1)].into());
    }

    #[test]
    fn leader_that_was_not_queried_counts_as_unresponsive() {
        for (leader, count) in [(1, 0), (4, 1)] {
            let answers = [(NodeName::new(1), Ok(metadata(leader, 0, &[1, 4])))].into();
            let view = View { controller: None, keys: newest(&answers), answers };
            assert_eq!(view.observed().unresponsive.len(), count);
        }
    }

    #[test]
    fn leader_with_a_shared_id_is_the_broker_at_the_listed_host() {
        let id = BrokerId(111);
        let broker = MetadataResponseBroker::default().with_node_id(id).with_host("h2".into());
        let topic = MetadataResponseTopic::default()
            .with_name(Some(requests::topic_name("t")))
            .with_partitions(vec![MetadataResponsePartition::default().with_leader_id(id)]);
        let response =
            MetadataResponse::default().with_brokers(vec![broker]).with_topics(vec![topic]);
        let read = read_with(&identities::tests::with_ids([111, 111]), &response);
        assert_eq!(read.keys[&Key::from("t-0")].leader, Some(NodeName::new(2)));
    }

    #[test]
    fn silent_broker_is_a_standby_only_while_another_one_serves() {
        let [n1, n2] = [1, 2].map(NodeName::new);
        let refused = || Err(WireError::disconnected("a", &"refused"));
        let listing = |node| Ok(BrokerMetadata { brokers: [node].into(), keys: BTreeMap::new() });
        for (second, remaining) in [(listing(n2), 1), (listing(n1), 2), (refused(), 2)] {
            let mut responses = [(n1, refused()), (n2, second)].into();
            omit_standbys(&mut responses);
            assert_eq!(responses.len(), remaining);
        }
    }
}
