//! Polls the API server, and tolerates its errors until a deadline.

use std::time::Duration;

use cluster::deadline::Deadline;
use cluster::kubernetes::{Pod, Scope};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Reads the pod `name`, if it exists, until `check` accepts it. Otherwise returns the last error.
pub(super) async fn await_pod<T>(
    scope: &Scope,
    name: &str,
    timeout: Duration,
    check: impl Fn(Option<Pod>) -> Result<T, String>,
) -> Result<T, String> {
    let deadline = Deadline::for_attempt(timeout);
    loop {
        let reason = match Box::pin(scope.pod(name)).await.map_err(String::from).and_then(&check) {
            Ok(value) => return Ok(value),
            Err(reason) => reason,
        };
        if deadline.expiry().is_some() {
            return Err(format!("pod {name} after {} s: {reason}", deadline.elapsed().as_secs()));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
