//! Observes the last stable offsets (LSOs) and transaction markers of a run with transactions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::Cluster;
use cluster::deadline::Deadline;
use cluster::probe::{CoordinatorKind, coordinator, stable_offsets, transactional_batches};
use history::ObserverEvent;
use history::{Key, LogBoundsValue, LsoValue, LsoWaitValue, Record, TxnLogValue};
use tokio::time::sleep;
use tracing::warn;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout for the creation of the transaction log on a ready cluster.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of batches per `txn-log` event.
const MAX_BATCHES: usize = 2_000;

/// Waits until `id` has a coordinator. The first lookup creates the transaction log, which is
/// impossible while a fault leaves fewer brokers than its replication factor.
pub(crate) async fn await_coordinator(cluster: &Cluster, id: &str) {
    let deadline = Deadline::after(COORDINATOR_TIMEOUT);
    while coordinator(cluster.nodes(), CoordinatorKind::Transaction, id).await.is_none() {
        if let Some(expiry) = deadline.expiry() {
            return warn!("the search for the transaction coordinator of {id} {expiry}");
        }
        sleep(SAMPLE_INTERVAL).await;
    }
}

pub(crate) async fn sample_lso(
    cluster: &Cluster,
    partitions: &[Key],
    recorder: &dyn Record,
) -> Vec<LsoValue> {
    let samples = stable_offsets(cluster.nodes(), partitions, recorder.now_ns()).await;
    for sample in &samples {
        recorder.record(ObserverEvent::Lso(sample.clone()).into());
    }
    samples
}

/// Records the LSO of every partition periodically, until dropped.
pub(crate) async fn observe_lso(cluster: Arc<Cluster>, recorder: Arc<dyn Record>) {
    loop {
        sleep(SAMPLE_INTERVAL).await;
        sample_lso(&cluster, cluster.keys(), &*recorder).await;
    }
}

/// Waits until each partition's LSO reaches the high watermark that it has now, and records the
/// results. Returns false if any does not within `timeout`.
pub(crate) async fn await_stable(
    cluster: &Cluster,
    recorder: &dyn Record,
    transaction_timeout_ms: u64,
    timeout: Duration,
) -> bool {
    let deadline = Deadline::after(timeout);
    let mut targets: BTreeMap<Key, i64> = BTreeMap::new();
    let mut pending = cluster.keys().to_vec();
    loop {
        // Check the deadline first, so that the last sample follows its expiry.
        let expiry = deadline.expiry();
        let samples = sample_lso(cluster, &pending, recorder).await;
        pending.retain(|key| {
            let sample = samples.iter().find(|sample| sample.partition == key.as_str());
            let is_stable = sample.is_some_and(|sample| {
                sample.last_stable >= *targets.entry(key.clone()).or_insert(sample.high_watermark)
            });
            if is_stable || expiry.is_some() {
                let value = LsoWaitValue {
                    partition: key.to_string(),
                    target: targets.get(key).copied(),
                    last_stable: sample.map(|sample| sample.last_stable),
                    transaction_timeout_ms,
                    fenced: false,
                    timing: deadline.timing(expiry),
                };
                recorder.record(ObserverEvent::LsoWait(value).into());
            }
            !is_stable
        });
        if pending.is_empty() || expiry.is_some() {
            return pending.is_empty();
        }
        sleep(SAMPLE_INTERVAL).await;
    }
}

/// Records the transactional batches and markers of each partition.
pub(crate) async fn record_logs(
    cluster: &Cluster,
    recorder: &dyn Record,
    bounds: &BTreeMap<Key, LogBoundsValue>,
) {
    for (key, bounds) in bounds {
        let batches = transactional_batches(cluster.nodes(), key, bounds).await.unwrap_or_default();
        for chunk in batches.chunks(MAX_BATCHES) {
            let value = TxnLogValue { partition: key.to_string(), batches: chunk.to_vec() };
            recorder.record(ObserverEvent::TxnLog(value).into());
        }
    }
}
