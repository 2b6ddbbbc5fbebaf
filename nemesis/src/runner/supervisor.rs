//! Records the exits of auxiliary nodes that no fault caused.

use std::sync::Arc;

use cluster::{Cluster, NodeName};
use history::Record;
use history::fault::{CrashedValue, FaultEvent};
use tracing::warn;

/// Records and restarts each instance or service that exits by itself. Runs until it is dropped.
pub async fn supervise(cluster: Arc<Cluster>, recorder: Arc<dyn Record>) {
    let on_exit = |node: NodeName, code: i32| {
        warn!(target: "nemesis", "{node} exited with code {code}; restarting it");
        let crash = CrashedValue::exited(node.to_string(), code);
        recorder.record(FaultEvent::Crashed(crash).into());
    };
    cluster.supervise(&on_exit).await;
}
