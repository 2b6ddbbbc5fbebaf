//! The log start offset, high watermark and log end offset of partitions, from their leaders.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use history::{Key, LogBoundsValue};

use super::offsets::{LogOffset, Offsets, offsets_in_epochs};
use super::view::{Replication, View, cluster_view};
use crate::nodes::node::NodeSpec;

/// The `ListOffsets` timestamp that selects the log start offset.
pub(super) const EARLIEST: LogOffset = LogOffset::Since(-2);

/// Requests the bounds of `partitions` once. Partitions whose leader does not return the requested
/// offsets are absent from the result. `now_ns` is the current time of the history.
///
/// A deposed leader would report a stale log end, so the requests are fenced with the highest
/// leader epoch that any broker knows.
pub async fn log_bounds(
    nodes: &[NodeSpec],
    partitions: &[Key],
    replication: Replication,
    now_ns: u64,
) -> BTreeMap<Key, LogBoundsValue> {
    let view = cluster_view(nodes, partitions).await;
    let requests = nodes.iter().map(|node| led_by(node, &view, partitions, replication, now_ns));
    join_all(requests).await.into_iter().flatten().collect()
}

async fn led_by(
    node: &NodeSpec,
    view: &View,
    partitions: &[Key],
    replication: Replication,
    requested_ns: u64,
) -> Vec<(Key, LogBoundsValue)> {
    let led: Vec<(&Key, i32)> = partitions
        .iter()
        .filter_map(|key| view.keys.get_key_value(key))
        .filter(|(_, partition)| partition.leader == Some(node.name))
        .map(|(key, partition)| (key, partition.leader_epoch))
        .collect();
    let list = |offset| offsets_in_epochs(node, led.clone(), offset);
    let has_ends = replication == Replication::Isr;
    let ends = async { if has_ends { list(LogOffset::End).await } else { Ok(Offsets::new()) } };
    let Ok((starts, watermarks, ends)) =
        tokio::try_join!(list(EARLIEST), list(LogOffset::HighWatermark), ends)
    else {
        return Vec::new();
    };
    let failed = view.answers.iter().filter(|(_, response)| response.is_err());
    let unreachable: Vec<String> = failed.map(|(name, _)| name.to_string()).collect();
    let bounds = |&(key, leader_epoch): &(&Key, i32)| {
        let [log_start, high_watermark, log_end] = [&starts, &watermarks, &ends]
            .map(|offsets| offsets.get(key)?.clone().ok().filter(|offset| *offset >= 0));
        let value = LogBoundsValue {
            partition: key.to_string(),
            requested_ns,
            leader: node.name.to_string(),
            leader_epoch,
            unreachable: unreachable.clone(),
            log_start: log_start?,
            high_watermark: high_watermark?,
            log_end: if has_ends { Some(log_end?) } else { None },
            epoch_bumps: None,
        };
        Some((key.clone(), value))
    };
    led.iter().filter_map(bounds).collect()
}
