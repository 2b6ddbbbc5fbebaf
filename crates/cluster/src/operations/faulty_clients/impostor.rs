//! Sends Fetch requests that impersonate followers.
//!
//! A leader trusts a fetch that has a follower's replica id and no broker epoch (R3), and takes the
//! fetch offset as that follower's progress. This injects a replication bug into any system without
//! modifying it.

use std::collections::BTreeSet;
use std::time::Duration;

use history::Key;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::BrokerId;
use wire::requests::NO_EPOCH;
use wire::{error_name, requests, versions};

use crate::nodes::node::{NodeName, NodeSpec};
use crate::probe::client::{fetched_partitions, send, target};
use crate::probe::identities::id_of;
use crate::probe::{LogOffset, offsets};

/// Fetches partition `key` at the leader's end offset as each of `followers`, so that the leader
/// considers them caught up. Returns that offset.
///
/// # Errors
/// Fails if there is no response within `timeout`, `leader` does not lead the partition, or a
/// follower is not one of its replicas.
pub async fn pretend_caught_up(
    leader: &NodeSpec,
    followers: &BTreeSet<NodeName>,
    key: &Key,
    timeout: Duration,
) -> Result<i64, String> {
    let ends = offsets(leader, [key], LogOffset::End).await.map_err(|error| error.to_string())?;
    let missing = |api| format!("the {api} response from {} omits {key}", leader.name);
    let end = ends.get(key).cloned().ok_or_else(|| missing("ListOffsets"))??;
    let position = target(key, NO_EPOCH).map(|target| target.at(end));
    for follower in followers {
        let id = BrokerId(id_of(*follower));
        let request = requests::fetch(position.as_slice(), 1).with_replica_id(id);
        let response = send(leader, versions::FETCH, &request, timeout).await;
        let response = response.map_err(|error| error.to_string())?;
        let result = fetched_partitions(&response).find(|(fetched, _)| fetched == key);
        let (_, partition) = result.ok_or_else(|| missing("Fetch"))?;
        if let Some(error) = ResponseError::try_from_code(partition.error_code) {
            let name = error_name(error);
            return Err(format!(
                "{} rejected a Fetch sent as replica {follower}: {name}",
                leader.name
            ));
        }
    }
    Ok(end)
}
