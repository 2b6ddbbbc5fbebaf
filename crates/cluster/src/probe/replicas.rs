//! Reads replica state from the admin port of the in-repo broker.

use std::time::Duration;

use history::ReplicaState;
use serde::Deserialize;
use wire::WireError;

use super::admin_page;
use crate::nodes::node::NodeSpec;

/// A replica's self-reported state. Other fields of the response are ignored.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Replica {
    /// The partition: `orders-0`.
    pub key: String,
    pub topic_id: String,
    /// `leader` or `follower`.
    pub role: String,
    /// The replica's epochs, ISR and offsets.
    #[serde(flatten)]
    pub state: ReplicaState,
    /// The leader epoch cache.
    pub epochs: Vec<EpochStart>,
}

/// An entry of the leader epoch cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct EpochStart {
    pub epoch: i32,
    /// The epoch's start offset.
    pub start: i64,
}

#[derive(Deserialize)]
struct Page {
    partitions: Vec<Replica>,
}

/// Returns all replicas of `node`, including those of internal topics.
///
/// # Errors
/// Fails on a malformed response or after `timeout`.
pub async fn replicas(node: &NodeSpec, timeout: Duration) -> Result<Vec<Replica>, WireError> {
    admin_page(node, "/v1/partitions", timeout).await.map(|page: Page| page.partitions)
}
