//! Asks a leader where consumers in other racks should read the start of its logs (KIP-392).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use history::ReadReplicaValue;
use history::{FetchValue, Key};
use wire::{WireError, requests, versions};

use super::client::{fetched_partitions, send, target};
use super::identities::name_of;
use crate::nodes::node::NodeSpec;

/// Fetches at the log start offsets in `plain`, which `leader` has just served, once from each
/// other rack. Returns the redirections.
///
/// # Errors
/// Fails on a malformed response, or if a request takes longer than `timeout`.
pub async fn read_replicas(
    leader: &NodeSpec,
    plain: &[FetchValue],
    timeout: Duration,
) -> Result<Vec<ReadReplicaValue>, WireError> {
    let plain: BTreeMap<Key, &FetchValue> =
        plain.iter().map(|fetched| (Key::from(&*fetched.key), fetched)).collect();
    let positions: Vec<_> = (plain.iter())
        .filter_map(|(key, fetched)| Some(target(key, fetched.leader_epoch)?.at(fetched.log_start)))
        .collect();
    let mut redirections = Vec::new();
    if positions.is_empty() {
        return Ok(redirections);
    }
    let brokers =
        send(leader, versions::METADATA, &requests::metadata(&[]), timeout).await?.brokers;
    let others = brokers.into_iter().filter(|it| name_of(it.node_id) != Some(leader.name));
    for rack in others.filter_map(|broker| broker.rack).collect::<BTreeSet<_>>() {
        let request = requests::fetch(&positions, 1).with_rack_id(rack);
        let response = send(leader, versions::FETCH, &request, timeout).await?;
        redirections.extend(fetched_partitions(&response).filter_map(|(key, data)| {
            let fetched = plain.get(&key).filter(|_| data.error_code == 0)?;
            Some(ReadReplicaValue {
                leader: fetched.node.clone(),
                partition: fetched.key.clone(),
                leader_epoch: fetched.leader_epoch,
                offset: fetched.log_start,
                high_watermark: fetched.high_watermark,
                follower: name_of(data.preferred_read_replica)?.to_string(),
            })
        }));
    }
    Ok(redirections)
}
