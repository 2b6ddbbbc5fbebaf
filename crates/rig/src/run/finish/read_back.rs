//! Collects the evidence that the checkers need to account for each acknowledged write: a closing
//! write to each partition, the leaders' log bounds, and the final reads. If the workload has another
//! client library, that repeats the writes and the reads.

use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;

use cluster::Cluster;
use cluster::deadline::Deadline;
use cluster::probe::{epoch_bumps, log_bounds};
use futures_util::{StreamExt as _, stream};
use history::ObserverEvent;
use history::{Capability, Key, LogBoundsValue, Record};
use tracing::{info, warn};
use workloads::ClientSet;
use workloads::{QueueClients, Stop};

use crate::plan::load::transactions::TransactionTimeouts;
use crate::process::exit::Failure;
use crate::run::observe::transactions;

/// Timeout for querying log bounds. It is short because a new leader rejects `ListOffsets` only
/// until its high watermark has caught up.
const BOUNDS_TIMEOUT: Duration = Duration::from_secs(3);
const BOUNDS_BACKOFF: Duration = Duration::from_millis(200);
/// Time for the closing writes, and then for the reads, once the verdict is certain.
const BRIEF_PHASE: Duration = Duration::from_secs(6);
/// The number of partitions that are scanned concurrently.
const MAX_SCANS: usize = 16;
/// Time without a new record after which a read gives up, if a transaction is known to block it.
const BLOCKED_READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Time without progress after which the workload's library gives up. It need not allow for recovery,
/// because the rig's own client has just succeeded.
const LIBRARY_TIMEOUT: Duration = Duration::from_secs(30);

/// The last phase of a run, on a healed cluster without pending writes.
#[derive(Clone, Copy)]
pub struct ReadBack<'a> {
    pub clients: &'a QueueClients,
    pub cluster: &'a Cluster,
    pub recorder: &'a dyn Record,
    pub write_timeout: Duration,
    pub read_timeout: Duration,
    /// The groups that commit offsets, besides those of the `queue` workload.
    pub other_groups: &'a [String],
}

impl ReadBack<'_> {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        self.run_with(&Stop::new()).await
    }

    /// Like [`Self::run`], but first waits for open transactions, which would block the reads, and
    /// commits the closing transactions. Finally records the transaction markers.
    pub(crate) async fn run_after_transactions(
        mut self,
        workloads: &ClientSet,
        timeouts: TransactionTimeouts,
    ) -> Result<(), Failure> {
        let TransactionTimeouts { transaction_ms, resolution } = timeouts;
        if !transactions::await_stable(self.cluster, self.recorder, transaction_ms, resolution)
            .await
        {
            self.read_timeout = self.read_timeout.min(BLOCKED_READ_TIMEOUT);
        }
        workloads.write_closing(self.write_timeout).await;
        self.run().await?;
        transactions::record_logs(self.cluster, self.recorder, &self.query_bounds().await).await;
        Ok(())
    }

    /// Like [`Self::run`], for a run whose verdict is certain. What it gives up is inconclusive, whereas a
    /// shorter timeout would blame the cluster.
    pub(crate) async fn run_briefly(self) -> Result<(), Failure> {
        let stops = [Stop::new(), Stop::new()];
        let stopping = async {
            for stop in &stops {
                tokio::time::sleep(BRIEF_PHASE).await;
                stop.stop();
            }
            pending().await
        };
        tokio::select! {
            biased;
            result = self.run_until(&stops[0], &stops[1], None) => result,
            never = stopping => never,
        }
    }

    /// Like [`Self::run`], but `stop_writes` ends the closing writes early.
    pub async fn run_with(self, stop_writes: &Stop) -> Result<(), Failure> {
        let library_timeout = self.write_timeout.min(LIBRARY_TIMEOUT);
        self.run_until(stop_writes, &Stop::new(), Some(library_timeout)).await
    }

    /// Omits the workload's library if it has no timeout.
    async fn run_until(
        self,
        stop_writes: &Stop,
        stop: &Stop,
        library_timeout: Option<Duration>,
    ) -> Result<(), Failure> {
        let (clients, keys) = (self.clients, self.cluster.keys());
        let closing = clients.closing_writes(keys, self.write_timeout, stop_writes).await?;
        for (key, result) in &closing {
            if let Err(reason) = result {
                warn!("{key}: no closing write was acknowledged: {reason}");
            }
        }
        if let Some(timeout) = library_timeout {
            clients.write_with_library(&closing, timeout).await?;
        }
        let bounds = self.query_bounds().await;
        self.record(&bounds);
        let reads = clients.read_to_ends(keys, &closing, &bounds, self.read_timeout, stop).await?;
        for (key, result) in &reads {
            if let Err(reason) = result {
                warn!("{key}: not read to its end: {reason}");
            }
        }
        info!(
            "read {} of {} partitions to their end",
            reads.values().flatten().count(),
            keys.len()
        );
        // Record the bounds again, because retention may have advanced the log start offsets during
        // the reads.
        let mut bounds = self.query_bounds().await;
        if !self.cluster.system().capabilities().contains(&Capability::KafkaDiskFormat) {
            // Each scan waits for a timeout if the broker cannot serve its log.
            let scans = bounds.iter_mut().map(async |(key, value)| {
                value.epoch_bumps = epoch_bumps(self.cluster.nodes(), key, value).await;
            });
            stream::iter(scans).for_each_concurrent(MAX_SCANS, |scan| scan).await;
        }
        self.record(&bounds);
        for (group, reason) in
            &clients.committed(self.other_groups.to_vec(), self.write_timeout, stop).await?
        {
            warn!("cannot fetch the committed offsets of group {group}: {reason}");
        }
        let mut last: BTreeMap<Key, i64> =
            reads.into_iter().filter_map(|(key, result)| Some((key, result.ok()??))).collect();
        last.retain(|key, offset| bounds.get(key).is_none_or(|it| it.log_start <= *offset));
        if let Some(timeout) = library_timeout
            && !clients.read_with_library(&last, timeout).await?
        {
            // Retention may have removed what the library was waiting for.
            self.record(&self.query_bounds().await);
        }
        Ok(())
    }

    async fn query_bounds(&self) -> BTreeMap<Key, LogBoundsValue> {
        let deadline = Deadline::after(BOUNDS_TIMEOUT);
        let mut bounds = BTreeMap::new();
        let mut missing = self.cluster.keys().to_vec();
        let (nodes, replication) = (self.cluster.nodes(), self.cluster.replication());
        loop {
            bounds.extend(log_bounds(nodes, &missing, replication, self.recorder.now_ns()).await);
            missing.retain(|key| bounds.get(key).is_none_or(|known| !known.unreachable.is_empty()));
            if missing.is_empty() || deadline.expiry().is_some() {
                break;
            }
            tokio::time::sleep(BOUNDS_BACKOFF).await;
        }
        for (key, value) in &mut bounds {
            value.partition = self.clients.key_in_history(key).to_string();
        }
        bounds
    }

    fn record(&self, bounds: &BTreeMap<Key, LogBoundsValue>) {
        for value in bounds.values() {
            self.recorder.record(ObserverEvent::LogBounds(value.clone()).into());
        }
    }
}
