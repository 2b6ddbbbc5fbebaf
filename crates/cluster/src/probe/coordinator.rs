//! Finds the coordinator of a group or a transactional ID, and reads a group's offsets from it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use futures_util::future::join_all;
use history::Key;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetFetchRequest};
use wire::requests::topic_name;
use wire::versions;

use super::client::{REQUEST_TIMEOUT, send};
use super::identities;
use crate::nodes::node::{NodeName, NodeSpec};

/// A kind of coordinator. The discriminant is the key type in `FindCoordinator`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CoordinatorKind {
    Group = 0,
    Transaction = 1,
}

/// Returns the coordinator of `id` that most brokers name, since an isolated one may be outdated.
pub async fn coordinator(nodes: &[NodeSpec], kind: CoordinatorKind, id: &str) -> Option<NodeName> {
    let named: Vec<NodeName> =
        named_by_brokers(nodes, kind, id).await.into_iter().flatten().collect();
    let votes = |node: &NodeName| named.iter().filter(|other| *other == node).count();
    named.iter().copied().min_by_key(|node| Reverse(votes(node)))
}

/// Returns a group's committed offsets of `partitions`, or `None` if they might be outdated.
///
/// A deposed coordinator still serves offsets, but its successor names itself. The coordinator that
/// every broker names is therefore current. `require_stable` makes it wait for its log to commit.
pub async fn committed_offsets(
    nodes: &[NodeSpec],
    group: &str,
    partitions: &[Key],
) -> Option<BTreeMap<String, Option<i64>>> {
    let named = named_by_brokers(nodes, CoordinatorKind::Group, group).await;
    let is_named_by_all = |node: &&NodeSpec| named.iter().all(|name| *name == Some(node.name));
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for (topic, index) in partitions.iter().filter_map(Key::split) {
        topics.entry(topic).or_default().push(index);
    }
    let topics = topics.into_iter().map(|(topic, indexes)| {
        OffsetFetchRequestTopic::default()
            .with_name(topic_name(topic))
            .with_partition_indexes(indexes)
    });
    let request = OffsetFetchRequest::default()
        .with_group_id(GroupId(group.to_owned().into()))
        .with_topics(Some(topics.collect()))
        .with_require_stable(true);
    let response =
        send(nodes.iter().find(is_named_by_all)?, 7..=7, &request, REQUEST_TIMEOUT).await.ok()?;
    let offsets = response.topics.iter().flat_map(|topic| {
        topic.partitions.iter().filter(|it| it.error_code == 0).map(|it| {
            let offset = Some(it.committed_offset).filter(|offset| *offset >= 0);
            (Key::new(&topic.name, it.partition_index).to_string(), offset)
        })
    });
    (response.error_code == 0).then(|| offsets.collect())
}

async fn named_by_brokers(
    nodes: &[NodeSpec],
    kind: CoordinatorKind,
    id: &str,
) -> Vec<Option<NodeName>> {
    let request =
        &FindCoordinatorRequest::default().with_key(id.to_owned().into()).with_key_type(kind as i8);
    let queries = nodes.iter().filter(|node| node.role.is_broker()).map(|node| async move {
        let response =
            send(node, versions::FIND_COORDINATOR, request, REQUEST_TIMEOUT).await.ok()?;
        let name = identities::registered().name_of(response.node_id, Some(response.host.as_str()));
        name.filter(|_| response.error_code == 0)
    });
    join_all(queries).await
}
