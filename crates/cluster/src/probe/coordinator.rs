//! Finds the coordinator of a group or a transactional ID.

use std::cmp::Reverse;

use futures_util::future::join_all;
use kafka_protocol::messages::FindCoordinatorRequest;
use wire::versions;

use super::client::send;
use super::view::{REQUEST_TIMEOUT, name_of};
use crate::node::{NodeName, NodeSpec};

/// A kind of coordinator. The discriminant is the key type in `FindCoordinator`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum CoordinatorKind {
    Group = 0,
    Transaction = 1,
}

/// Returns the coordinator of `id` that most brokers name, since an isolated one may be outdated.
pub async fn coordinator(nodes: &[NodeSpec], kind: CoordinatorKind, id: &str) -> Option<NodeName> {
    let request =
        &FindCoordinatorRequest::default().with_key(id.to_owned().into()).with_key_type(kind as i8);
    let queries = nodes.iter().filter(|node| node.role.is_broker()).map(|node| async move {
        let response =
            send(node, versions::FIND_COORDINATOR, request, REQUEST_TIMEOUT).await.ok()?;
        name_of(response.node_id).filter(|_| response.error_code == 0)
    });
    let named: Vec<NodeName> = join_all(queries).await.into_iter().flatten().collect();
    let votes = |node: &NodeName| named.iter().filter(|other| *other == node).count();
    named.iter().copied().min_by_key(|node| Reverse(votes(node)))
}
