//! The resource exhaustion and the external kills that the nodes have encountered.

use std::collections::BTreeMap;

use history::ShortageValue;

use super::Cluster;
use crate::nodes::node::NodeName;
use crate::nodes::node_logs::shortage::{scan, shortage_values};

/// Returns a description for each node of which a process was killed externally.
pub async fn external_kills(cluster: &Cluster) -> BTreeMap<NodeName, String> {
    for node in cluster.nodes() {
        cluster.note_killed_by_others(node.name).await;
    }
    cluster.killed_by_others().clone()
}

/// Returns the number of OOM kills since boot.
fn oom_kills() -> Option<i64> {
    procfs::vmstat().ok()?.remove("oom_kill")
}

impl Cluster {
    /// Records whether the node's last process was killed externally. The backend loses that
    /// information at the next start.
    pub(crate) async fn note_killed_by_others(&self, node: NodeName) {
        if let Ok(true) = self.backend().was_killed_by_others(node).await {
            let victims = oom_kills().map_or(String::new(), |killed| {
                format!("; the OOM killer has killed {killed} processes since boot")
            });
            self.killed_by_others().insert(node, format!("killed by an external SIGKILL{victims}"));
        }
    }

    /// Returns the resource exhaustion that the nodes have encountered so far.
    pub async fn shortages(&self) -> Vec<ShortageValue> {
        let mut kills = external_kills(self).await;
        let patterns = self.system().log_patterns();
        let found = self.nodes().iter().flat_map(|node| {
            // Treat an unreadable log as empty: a node that was never started has none.
            let excerpts = scan(&node.stored_log(), &patterns).unwrap_or_default();
            shortage_values(node.name, excerpts, kills.remove(&node.name))
        });
        found.collect()
    }
}
