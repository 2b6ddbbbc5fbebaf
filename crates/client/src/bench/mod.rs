//! Load drivers for `highwater bench`, at full speed or at a fixed rate. They collect metrics and
//! record no history.
//!
//! | module | purpose |
//! |---|---|
//! | `full_speed` | [`produce`]: maximum produce throughput |
//! | `read_back` | [`consume`]: consumer throughput |
//! | `served` | [`fetch`]: raw Fetch throughput, without librdkafka |
//! | `paced` | [`latency`]: acknowledgement and end-to-end latency at a fixed rate |
//! | `transactional` | [`transact`]: transaction throughput and commit latency |
//! | `beacon` | [`Beacon`]: time until a partition accepts writes again |
//! | `polled`, `window` | a producer with a polling thread, and its in-flight limit |
//! | `settings` | [`client_settings`]: librdkafka configs |
//! | `payload`, `quantiles` | record payloads and latency histograms |
//!
//! The librdkafka drivers run on dedicated threads. Every driver has a deadline and is cancelled
//! when its future is dropped. Producer and consumer share this process's monotonic clock, so no
//! clock synchronization is needed.

mod beacon;
mod full_speed;
mod paced;
mod payload;
mod polled;
mod quantiles;
mod read_back;
mod served;
mod settings;
mod transactional;
mod window;

use std::time::Duration;

use cluster::probe::ProbeError;
use thiserror::Error;

pub use beacon::Beacon;
pub use full_speed::{Full, Produced, produce};
pub use paced::{Pace, latency};
pub use read_back::{Consumed, ReadBack, consume};
pub use served::fetch;
pub use settings::client_settings;
pub use transactional::{Committed, RECORDS_PER_TRANSACTION, TRANSACTIONAL_PRODUCERS, transact};
use workloads::Stop;
use workloads::background_close::BackgroundClose;
use workloads::thread::{ClientError, on_thread};

/// Maximum wait for a client to close before the next one starts.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A failed measurement, classified by whether the driver or the cluster is at fault.
#[derive(Debug, Error)]
pub enum BenchError {
    /// A thread could not be spawned, or librdkafka rejected the config.
    #[error(transparent)]
    Driver(#[from] ClientError),
    /// The cluster returned an error or timed out.
    #[error("{0}")]
    Cluster(String),
}

impl From<ProbeError> for BenchError {
    fn from(error: ProbeError) -> Self {
        Self::Cluster(error.to_string())
    }
}

/// The topic that a benchmark uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BenchTopic {
    /// Bootstrap servers, as `host:port,…`.
    pub bootstrap: String,
    /// Name of an existing topic.
    pub name: String,
    /// Partition count. All partitions are used.
    pub partitions: i32,
}

/// Guard that signals a worker thread to stop when dropped.
struct StopOnDrop(Stop);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.stop();
    }
}

/// Runs `work` on a new thread. Dropping the future triggers the stop signal passed to `work`.
async fn driven<T: Send + 'static>(
    name: &str,
    work: impl FnOnce(&Stop) -> Result<T, BenchError> + Send + 'static,
) -> Result<T, BenchError> {
    let guard = StopOnDrop(Stop::new());
    let stop = guard.0.clone();
    let result = on_thread(name, move || work(&stop))?.joined().await?;
    drop(guard);
    result
}

/// Drops a client and waits for it to close, so that it does not disturb the next measurement.
fn part_with<T: Send + 'static>(client: T) {
    let closing = BackgroundClose::default();
    closing.close(client);
    if closing.wait(CLOSE_TIMEOUT) > 0 {
        tracing::debug!("a benchmark client is still closing; not waiting for it");
    }
}

fn refused_settings(client: &'static str) -> impl Fn(rdkafka::error::KafkaError) -> BenchError {
    move |reason| BenchError::Driver(ClientError::Settings { client, reason: reason.to_string() })
}

/// Returns the error for a cancelled measurement.
fn given_up() -> BenchError {
    BenchError::Cluster("cancelled before completion".to_owned())
}
