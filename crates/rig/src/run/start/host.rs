//! The cluster of one run, or of several that share it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use cluster::{Cluster, NodeSpec};
use history::{History, Key, Record, ShortageValue};
use nemesis::Step;
use tokio::sync::OnceCell;
use tracing::warn;
use workloads::{LaneTrial, PastEvents};

use super::carried::Carried;
use super::trials::Trials;
use crate::run::observe::node_logs::NodeLogs;
use crate::store::RunDir;

/// Holds a cluster from its creation until [`Host::destroy`].
#[derive(Default)]
pub(crate) struct Host {
    /// True if the cluster outlives a run.
    pub(crate) is_shared: bool,
    pub(crate) cluster: OnceLock<Arc<Cluster>>,
    is_destroyed: AtomicBool,
    /// The cluster of a reference run, which follows `cluster`.
    successor: Mutex<Option<Arc<Cluster>>>,
    /// The latest run's reader of the nodes' logs.
    logs: Mutex<Option<Arc<NodeLogs>>>,
    /// The latest run's partitions, with their last names in its history.
    partitions: Mutex<BTreeMap<Key, Key>>,
    pub(crate) carried: Carried,
    /// The trials on a discovered cluster, which the first run has made while that was healthy.
    pub(super) trials: OnceCell<Trials>,
    pub(super) lane_trial: OnceCell<LaneTrial>,
    /// The events of the lanes that the latest run has left for the next.
    pub(crate) lasting_lanes: Arc<PastEvents>,
}

impl Host {
    pub(crate) fn shared() -> Self {
        Self { is_shared: true, ..Self::default() }
    }

    pub(crate) fn nodes(&self) -> &[NodeSpec] {
        self.cluster.get().map_or(&[], |cluster| cluster.nodes())
    }

    /// Returns a reader of the nodes' logs that continues where the previous run stopped.
    pub(crate) fn node_logs(&self, cluster: &Cluster, recorder: Arc<dyn Record>) -> Arc<NodeLogs> {
        let logs = Arc::new(NodeLogs::new(cluster, recorder));
        let mut latest = self.logs.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(previous) = latest.replace(Arc::clone(&logs)) {
            logs.continue_after(&previous);
        }
        logs
    }

    fn latest_logs(&self) -> Option<Arc<NodeLogs>> {
        self.logs.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the shortages of `cluster`, except those that earlier runs logged.
    pub(super) async fn new_shortages(&self, cluster: &Cluster) -> Vec<ShortageValue> {
        match self.latest_logs() {
            Some(logs) => logs.take_final_shortages(cluster).await,
            None => cluster.shortages().await,
        }
    }

    pub(crate) fn set_partitions(&self, partitions: BTreeMap<Key, Key>) {
        *self.partitions.lock().unwrap_or_else(PoisonError::into_inner) = partitions;
    }

    /// Makes later runs check the records and guarantees of the latest one, but not its logs.
    pub(crate) fn carry(&mut self, history: &History, steps: &[Step]) {
        let partitions = self.partitions.get_mut().unwrap_or_else(PoisonError::into_inner);
        self.carried.add(history, steps, partitions);
        if let Some(logs) = self.latest_logs() {
            // The next run does not know these faults, and would blame the host for a full disk.
            logs.take_shortages();
        }
    }

    pub(crate) fn set_successor(&self, cluster: Option<Arc<Cluster>>) {
        *self.successor.lock().unwrap_or_else(PoisonError::into_inner) = cluster;
    }

    pub(crate) async fn destroy(&self, run_dir: &RunDir) {
        self.destroy_cluster().await;
        run_dir.remove_program();
    }

    /// Destroys the cluster that is running, if any. If this is cancelled, the next call repeats it.
    pub(crate) async fn destroy_cluster(&self) {
        let successor = self.successor.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let first = self.cluster.get().filter(|_| !self.is_destroyed.load(Ordering::Relaxed));
        if let Some(cluster) = first.or(successor.as_ref())
            && let Err(error) = cluster.destroy().await
        {
            warn!("the cluster did not shut down cleanly: {error}");
        }
        self.is_destroyed.store(true, Ordering::Relaxed);
        self.set_successor(None);
    }
}
