//! The cluster of one run, or of a series of runs.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use cluster::{Cluster, NodeSpec};
use history::Record;
use tracing::warn;

use super::node_logs::NodeLogs;
use super::store::RunDir;

/// Holds a cluster from its creation until [`Host::destroy`].
#[derive(Default)]
pub(super) struct Host {
    /// True if the cluster outlives a run.
    pub(super) is_shared: bool,
    pub(super) cluster: OnceLock<Arc<Cluster>>,
    /// The latest run's reader of the nodes' logs.
    logs: Mutex<Option<Arc<NodeLogs>>>,
}

impl Host {
    pub(super) fn shared() -> Self {
        Self { is_shared: true, ..Self::default() }
    }

    pub(super) fn nodes(&self) -> &[NodeSpec] {
        self.cluster.get().map_or(&[], |cluster| cluster.nodes())
    }

    /// Returns a reader of the nodes' logs that continues where the previous run stopped.
    pub(super) fn node_logs(&self, cluster: &Cluster, recorder: Arc<dyn Record>) -> Arc<NodeLogs> {
        let logs = Arc::new(NodeLogs::new(cluster, recorder));
        let mut latest = self.logs.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(previous) = latest.replace(Arc::clone(&logs)) {
            logs.continue_after(&previous);
        }
        logs
    }

    pub(super) async fn destroy(&self, run_dir: &RunDir) {
        if let Some(cluster) = self.cluster.get()
            && let Err(error) = cluster.destroy().await
        {
            warn!("the cluster did not shut down cleanly: {error}");
        }
        run_dir.remove_program();
    }
}
