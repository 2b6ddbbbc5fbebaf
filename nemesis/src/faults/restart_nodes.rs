//! Shared heal logic for faults that terminate a node's process.

use std::collections::BTreeSet;

use cluster::{BackendError, Cluster, NodeName};
use serde_json::{Value, json};

use crate::fault::outcome::{Outcome, TargetResults};

/// Restarts `nodes` sequentially.
pub(super) async fn restart_nodes(cluster: &Cluster, nodes: &BTreeSet<NodeName>) -> Outcome {
    restart_after_io_errors(cluster, nodes, &BTreeSet::new()).await
}

/// Like [`restart_nodes`], but first kills a node in `failed` if it runs with an offline log
/// directory, which only a restart brings back.
pub(super) async fn restart_after_io_errors(
    cluster: &Cluster,
    nodes: &BTreeSet<NodeName>,
    failed: &BTreeSet<NodeName>,
) -> Outcome {
    let mut results = TargetResults::default();
    for node in nodes {
        let restarted = async {
            if failed.contains(node) {
                cluster.kill_if_log_dir_is_offline(*node).await?;
            }
            start_if_down(cluster, *node).await
        };
        results.add(node, restarted.await);
    }
    Outcome::of_heal(results)
}

/// Starts a node unless it is alive. Healing another fault, such as a disk fault, may have started
/// it.
pub(super) async fn start_if_down(
    cluster: &Cluster,
    node: NodeName,
) -> Result<Value, BackendError> {
    if cluster.backend().status(node).await.is_ok_and(|status| status.is_alive()) {
        return Ok(json!({ "ran_already": true }));
    }
    cluster.start(node).await
}
