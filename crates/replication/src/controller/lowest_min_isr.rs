//! Determines the controller's `min.insync.replicas` of a partition: R30.
//!
//! Brokers can have different values, so the controller uses the lowest of the partition's replicas.
//! Each broker reports its static value when it registers.

use crate::controller::ClusterState;
use crate::metadata::settings::{self, Source};
use crate::partition::high_watermark::effective_min_isr;
use crate::types::NodeId;

/// The name of the config, and of the feature by which a registration reports its static value.
pub const MIN_ISR: &str = "min.insync.replicas";

/// Returns the feature whose level is the broker's static value, or 0 if that is unknown. Unlike a
/// config, a feature is hidden from clients, and unlike a new record, every release can read it.
pub(super) fn static_value_feature(broker: NodeId) -> String {
    format!("{MIN_ISR}.{broker}")
}

/// Returns the smallest ISR with which any of `replicas` would commit records as the leader.
pub(super) fn of_partition(cluster: ClusterState<'_>, topic: &str, replicas: &[NodeId]) -> usize {
    let lowest = replicas.iter().map(|id| of_broker(cluster, topic, *id).unwrap_or(1)).min();
    effective_min_isr(lowest.unwrap_or(1), replicas.len())
}

fn of_broker(cluster: ClusterState<'_>, topic: &str, broker: NodeId) -> Option<usize> {
    let setting = settings::find(MIN_ISR)?;
    let (value, source) =
        settings::effective(cluster.image, cluster.defaults, Some(broker), topic, setting);
    if matches!(source, Source::File | Source::Default)
        && let Some(reported @ 1..) = cluster.image.feature(&static_value_feature(broker))
    {
        return usize::try_from(reported).ok();
    }
    value.parse().ok()
}
