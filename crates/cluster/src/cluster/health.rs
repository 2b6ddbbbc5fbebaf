//! Reports the cluster's state, and waits for its recovery or for a node's exit.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use history::{Capability, Key};
use tokio::time::sleep;

use super::Cluster;
use crate::backend::Status;
use crate::nodes::node::NodeName;
use crate::probe::{self, RecoveryReport, RecoveryWait, Replication, View};
use crate::shared::deadline::Deadline;

/// Polling interval for detecting an unexpected exit.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Cluster {
    /// Waits for any node to exit. Returns a message with its name, exit code and log tail.
    pub async fn first_exit(&self) -> String {
        loop {
            if let Some((node, how)) = self.ended().await.pop_first() {
                return format!("{node}: {how}");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the nodes that have exited, each with its exit code and log tail.
    pub async fn ended(&self) -> BTreeMap<NodeName, String> {
        let mut ended = BTreeMap::new();
        for node in &self.nodes {
            if let Ok(Status::Exited { code }) = self.backend.status(node.name).await {
                let tail = probe::log_tail(&self.nodes, node.name);
                ended.insert(node.name, format!("its process exited with code {code}{tail}"));
            }
        }
        ended
    }

    /// Waits until the metadata quorum has committed a record, or a controller has exited.
    pub(super) async fn await_first_commit(&self, timeout: Duration) {
        let deadline = Deadline::after(timeout);
        let is_controller = |node| self.spec(node).is_ok_and(|it| it.role.is_controller());
        while probe::quorum_view(&self.nodes).await.is_none_or(|it| it.high_watermark <= 0)
            && !self.ended().await.into_keys().any(is_controller)
            && deadline.expiry().is_none()
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    pub fn replication(&self) -> Replication {
        Replication::of(self.system.capabilities())
    }

    /// Waits until `keys` have leaders and, if the system has ISRs, all their replicas are in sync.
    pub async fn await_partitions(&self, keys: &[Key], timeout: Duration) -> Result<(), String> {
        match self.replication() {
            Replication::Isr => probe::await_full_isr(&self.nodes, keys, timeout).await,
            Replication::Opaque => probe::await_leaders(&self.nodes, keys, timeout).await,
        }
    }

    /// Like [`Self::await_partitions`], and then waits until all replicas are open, if the system can
    /// be probed. Kafka reports full ISRs at once, but takes many seconds to create a thousand logs.
    ///
    /// # Errors
    /// Either wait took longer than `timeout`.
    pub async fn await_new_partitions(
        &self,
        keys: &[Key],
        timeout: Duration,
    ) -> Result<(), String> {
        self.await_partitions(keys, timeout).await?;
        if self.system().capabilities().contains(&Capability::ReplicaProbes) {
            probe::await_open_replicas(&self.nodes, keys, timeout).await?;
        }
        Ok(())
    }

    /// Runs [`probe::watch_recovery`], and adds the nodes that have exited to its last sample.
    pub async fn watch_recovery(
        &self,
        budget: Duration,
        is_done: impl Fn(&View, &RecoveryReport) -> bool,
    ) -> RecoveryWait {
        let mut wait = probe::watch_recovery(
            &self.nodes,
            &self.observed_keys(),
            self.replication(),
            budget,
            is_done,
        )
        .await;
        let exited = self.ended().await.into_iter();
        wait.observed.exited = exited.map(|(node, how)| (node.to_string(), how)).collect();
        wait
    }

    /// Waits for a full recovery, which is impossible once a node has crashed. Returns early then.
    pub async fn await_recovery(&self, budget: Duration) -> RecoveryWait {
        let has_crashed = AtomicBool::new(false);
        let mut wait = pin!(self.watch_recovery(budget, |_, report| {
            report.is_recovered() || has_crashed.load(Ordering::Relaxed)
        }));
        let crash = async {
            while self.crashed(|_| true).await.is_none() {
                sleep(POLL_INTERVAL).await;
            }
        };
        tokio::select! {
            wait = &mut wait => return wait,
            () = crash => has_crashed.store(true, Ordering::Relaxed),
        }
        wait.await
    }

    /// Returns a watched node that has exited with a code that neither SIGKILL nor SIGTERM causes.
    pub async fn crashed(&self, is_watched: impl Fn(NodeName) -> bool) -> Option<(NodeName, i32)> {
        for node in &self.nodes {
            if is_watched(node.name)
                && let Ok(Status::Exited { code }) = self.backend.status(node.name).await
                && ![0, 137, 143].contains(&code)
            {
                return Some((node.name, code));
            }
        }
        None
    }

    /// Returns the leaders, ISRs and controller reported by the brokers that respond.
    pub async fn view(&self) -> View {
        probe::cluster_view(&self.nodes, &self.observed_keys()).await
    }

    /// Like [`Cluster::view`], but does not wait for slow brokers.
    pub async fn quick_view(&self) -> View {
        probe::quick_view(&self.nodes, &self.observed_keys()).await
    }

    /// Like [`Cluster::quick_view`], but queries only leaders and ISRs.
    pub async fn glance(&self) -> View {
        probe::partition_view(&self.nodes, &self.observed_keys()).await
    }
}
