//! Reads the metadata log from a running node. An open file would keep a fault from unmounting the
//! node's disk, and would not show which records are committed.

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use serde::de::DeserializeOwned;
use uuid::Uuid;
use wire::WireError;
use wire::versions::Versions;

use super::admin_page;
use super::client::{REQUEST_TIMEOUT, send_to_port};
use crate::nodes::node::{CONTROLLER_PORT, NodeSpec};

/// The first version with topic IDs, which a controller requires.
const VERSIONS: Versions = 13..=13;
const METADATA_TOPIC_ID: Uuid = Uuid::from_u128(1);
const MAX_BYTES: i32 = 1 << 20;

/// Fetches from a KRaft controller without a replica ID, so that the quorum does not track the rig
/// as an observer. The response includes uncommitted records.
pub async fn fetch_metadata_log(
    node: &NodeSpec,
    leader_epoch: i32,
    offset: i64,
    last_fetched_epoch: i32,
) -> Option<PartitionData> {
    let partition = FetchPartition::default()
        .with_current_leader_epoch(leader_epoch)
        .with_fetch_offset(offset)
        .with_last_fetched_epoch(last_fetched_epoch)
        .with_partition_max_bytes(MAX_BYTES);
    let topic =
        FetchTopic::default().with_topic_id(METADATA_TOPIC_ID).with_partitions(vec![partition]);
    let request = FetchRequest::default().with_max_bytes(MAX_BYTES).with_topics(vec![topic]);
    let response = send_to_port(node, CONTROLLER_PORT, VERSIONS, &request, REQUEST_TIMEOUT).await;
    response.ok()?.responses.pop()?.partitions.pop()
}

/// Returns the in-repo broker's applied entries from index `from` on, or else its current state.
///
/// # Errors
/// Fails on a malformed response or a timeout.
pub async fn applied_entries<T: DeserializeOwned>(
    node: &NodeSpec,
    from: Option<i64>,
) -> Result<T, WireError> {
    let query = from.map_or_default(|index| format!("?from={index}"));
    admin_page(node, &format!("/v1/metadata-log{query}"), REQUEST_TIMEOUT).await
}
