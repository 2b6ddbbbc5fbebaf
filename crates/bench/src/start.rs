//! Measures a cluster's cold start time.

use std::sync::Arc;
use std::time::{Duration, Instant};

use client::bench::{Beacon, BenchTopic};
use cluster::{Cluster, Status};
use history::Key;
use tokio::time::sleep;

use super::metric::{COLD_START_MS, COLD_START_WITH_FORMAT_MS};
use super::record::Numbers;

/// Poll interval while waiting for the first process.
const CONNECTION_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Measures the time until partition 0 of `topic` has a full ISR and has accepted an acks=all
/// write. Call this just before the disks are formatted and the processes started.
///
/// # Errors
/// Fails if the cluster is not ready within `limit`.
pub(super) async fn watch(
    cluster: Arc<Cluster>,
    topic: BenchTopic,
    limit: Duration,
) -> Result<Numbers, String> {
    let began = Instant::now();
    let left = || limit.saturating_sub(began.elapsed());
    let first_process = first_process(&cluster, limit).await?;
    let key = Key::new(&topic.name, 0);
    cluster.await_partitions(&[key], left()).await?;
    // Disable idempotence: the producer would retry its producer ID request only every 500 ms,
    // which would dominate a short start time.
    let beacon = Beacon::not_idempotent(topic, 0).await.map_err(|error| error.to_string())?;
    let written =
        beacon.next_ok(Instant::now(), left()).await.map_err(|error| error.to_string())?;
    let ms = |since: Instant| (written - since).as_secs_f64() * 1000.0;
    Ok(Numbers::new([(COLD_START_MS, ms(first_process)), (COLD_START_WITH_FORMAT_MS, ms(began))]))
}

/// Waits for the first node's process and returns its start time.
async fn first_process(cluster: &Cluster, limit: Duration) -> Result<Instant, String> {
    let Some(node) = cluster.nodes().first() else {
        return Err("the cluster has no nodes".to_owned());
    };
    let begun = Instant::now();
    loop {
        let before = Instant::now();
        match cluster.backend().status(node.name).await {
            Ok(Status::NotStarted) => {}
            Ok(_) => return Ok(before),
            Err(error) => return Err(error.to_string()),
        }
        if begun.elapsed() > limit {
            return Err(format!("no process was started within {} ms", limit.as_millis()));
        }
        sleep(CONNECTION_CHECK_INTERVAL).await;
    }
}
