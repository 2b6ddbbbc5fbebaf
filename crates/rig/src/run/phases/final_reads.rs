//! Reads what the healed cluster holds: its records, its voters and its disks.

use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::Operator;
use history::Capability;
use tracing::warn;
use workloads::QueueClients;
use workloads::{ClientSet, RecordVerifier};

use super::Run;
use crate::process::exit::Failure;
use crate::run::finish::disks;
use crate::run::finish::read_back::ReadBack;
use crate::run::finish::recovery::Recovery;
use crate::run::start::discovery::Adapted;

/// Timeout for writing one record to each partition of a healed cluster, including retries.
const CLOSING_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout for retention to delete expired records, given a 500 ms check interval.
const RETENTION_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for the final reads of all partitions.
const FINAL_READ_TIMEOUT: Duration = Duration::from_secs(120);

impl Run<'_> {
    pub(super) async fn read_back(
        &self,
        adapted: &Adapted,
        clients: &QueueClients,
        workloads: &ClientSet,
        recovery: &mut Recovery<'_>,
    ) -> Result<(), Failure> {
        if recovery.has_lost_all_brokers().await {
            warn!("no broker responds, so nothing can be read back");
            return Ok(());
        }
        // A short `--recovery-limit` also shortens the remaining timeouts.
        let recovery_limit = Duration::from_millis(self.plan.recovery_limit_ms);
        let closing_limit = CLOSING_TIMEOUT.min(recovery_limit);
        let reads_limit = FINAL_READ_TIMEOUT.min(2 * recovery_limit);
        // Wait for retention only if the system applies it promptly. Kafka does not run its first
        // retention check until 30 s after startup.
        let expires = self.plan.cluster.system.supports(Capability::ImmediateRetention);
        let expiry_limit = expires.then_some(RETENTION_TIMEOUT);
        let finishing = Box::pin(workloads.finish(closing_limit, expiry_limit));
        let groups: Vec<_> = workloads.groups().chain(self.plan.scripted_groups()).collect();
        let reading = ReadBack {
            clients,
            cluster: recovery.cluster,
            recorder: &*self.recorder,
            write_timeout: closing_limit,
            read_timeout: reads_limit,
            other_groups: &groups,
        };
        let reading = async {
            match self.plan.transaction_timeouts() {
                Some(timeouts) => reading.run_after_transactions(workloads, timeouts).await,
                None if self.is_decided.get() => reading.run_briefly().await,
                None => reading.run().await,
            }
        };
        let reading =
            Box::pin(async { tokio::join!(adapted.close_trial(closing_limit), reading).1 });
        if workloads.restarts_nodes().await && !self.interrupts.is_stopped() {
            tokio::join!(finishing, recovery.read_logs());
            // The final read must follow the last fault, which is this restart.
            workloads.restart(recovery).await;
            workloads.settle(closing_limit).await;
            return tokio::join!(Box::pin(workloads.read_back(closing_limit)), reading).1;
        }
        workloads.settle(closing_limit).await;
        tokio::join!(finishing, reading).1
    }

    /// Reads the records of the cluster's earlier runs, and notes this run's partitions for the next.
    pub(super) async fn read_carried(&self, clients: &QueueClients, recovery: &Recovery<'_>) {
        if self.host.is_shared && recovery.is_recovered {
            let Recovery { cluster, recorder, timeout, .. } = *recovery;
            self.host.carried.read_back(cluster, recorder, timeout).await;
            let names = cluster.keys().iter().map(|key| (key.clone(), clients.key_in_history(key)));
            self.host.set_partitions(names.collect());
        }
    }

    /// Records the final voters, so that the checkers notice a change that a later fault has undone.
    pub(super) async fn describe_quorum(&self, recovery: &Recovery<'_>) {
        let Recovery { cluster, recorder, timeout, is_recovered, .. } = *recovery;
        if is_recovered
            && self.plan.cluster.has_dynamic_quorum()
            && let Err(error) = (Operator { cluster, recorder, timeout }).describe_quorum().await
        {
            warn!("cannot describe the metadata quorum: {error}");
        }
    }

    /// Stops the nodes and records what their disks hold.
    pub(super) async fn read_disks(&self, cluster: &Arc<Cluster>, verifier: Arc<RecordVerifier>) {
        if cluster.is_external() {
            return;
        }
        if self.host.is_shared {
            disks::set_paused(cluster, true).await;
        } else {
            disks::stop_all(cluster).await;
        }
        if self.plan.cluster.system.supports(Capability::KafkaDiskFormat) {
            let (cluster, recorder) = (Arc::clone(cluster), Arc::clone(&self.recorder));
            let reading =
                move || disks::record(cluster.nodes(), cluster.keys(), &*recorder, &verifier);
            if let Err(error) = tokio::task::spawn_blocking(reading).await {
                warn!("cannot read the disks: {error}");
            }
        }
        if self.host.is_shared {
            disks::set_paused(cluster, false).await;
        }
    }
}
