//! Reads the last stable offsets (LSOs) and the transaction markers of partitions.

use futures_util::future::join_all;
use history::{Key, LogBoundsValue, LsoValue, TxnBatch};
use wire::versions::Versions;

use super::client::{REQUEST_TIMEOUT, send};
use super::log_scan::scan_log;
use super::offsets::{LogOffset, read, request};
use super::view::{View, partition_view};
use crate::nodes::node::NodeSpec;
use crate::shared::batches::read_transactional;

/// From version 5 on, a new leader returns an error instead of a stale offset (KIP-207).
const LIST_OFFSETS: Versions = 5..=7;
const READ_UNCOMMITTED: i8 = 0;
pub(super) const READ_COMMITTED: i8 = 1;

/// Samples the LSO and then the high watermark of `partitions`, omitting those with an error.
/// `now_ns` is the current time of the history.
pub async fn stable_offsets(nodes: &[NodeSpec], partitions: &[Key], now_ns: u64) -> Vec<LsoValue> {
    let view = partition_view(nodes, partitions).await;
    let samples = join_all(nodes.iter().map(|node| led_by(node, &view, now_ns))).await;
    let mut samples: Vec<LsoValue> = samples.into_iter().flatten().flatten().collect();
    samples.retain(|sample| partitions.iter().any(|key| key.as_str() == sample.partition));
    samples
}

async fn led_by(node: &NodeSpec, view: &View, requested_ns: u64) -> Option<Vec<LsoValue>> {
    // A node that ignored the Metadata request would only delay the other samples.
    view.answers.get(&node.name)?.as_ref().ok()?;
    let led = view.keys.iter().filter(|(_, partition)| partition.leader == Some(node.name));
    let led: Vec<(&Key, i32)> = led.map(|(key, partition)| (key, partition.leader_epoch)).collect();
    if led.is_empty() {
        return None;
    }
    let latest = async |isolation| {
        let request =
            request(led.clone(), LogOffset::HighWatermark).with_isolation_level(isolation);
        send(node, LIST_OFFSETS, &request, REQUEST_TIMEOUT).await.ok().map(|it| read(&it))
    };
    let offsets = [latest(READ_COMMITTED).await?, latest(READ_UNCOMMITTED).await?];
    let samples = led.iter().filter_map(|&(key, leader_epoch)| {
        let [last_stable, high_watermark] = offsets
            .each_ref()
            .map(|offsets| offsets.get(key)?.clone().ok().filter(|offset| *offset >= 0));
        Some(LsoValue {
            partition: key.to_string(),
            node: node.name.to_string(),
            leader_epoch,
            requested_ns,
            last_stable: last_stable?,
            high_watermark: high_watermark?,
        })
    });
    Some(samples.collect())
}

/// Returns the transactional batches and markers of a partition within `bounds`, or `None` if it
/// cannot be read completely.
pub async fn transactional_batches(
    nodes: &[NodeSpec],
    partition: &Key,
    bounds: &LogBoundsValue,
) -> Option<Vec<TxnBatch>> {
    let mut batches = Vec::new();
    scan_log(nodes, partition, bounds, |batch| batches.extend(read_transactional(batch))).await?;
    Some(batches)
}
