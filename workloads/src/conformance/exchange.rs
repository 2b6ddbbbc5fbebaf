//! Requests and polling loops with deadlines that allow for CPU starvation.

use std::fmt::Debug;
use std::time::Duration;

use cluster::deadline::{Deadline, timeout};
use history::conformance::{Observation, Outcome};
use tokio::time::sleep;
use wire::versions::Versions;
use wire::{Api, Pool, WireError};

use super::observation::{Abort, pending, values};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Budget for an asynchronous change, such as metadata propagation.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// Broker-side timeout. It runs on the wall clock, so it must outlast the client's deadline.
pub(crate) const TIMEOUT_MS: i32 = 60_000;
const MIN_BACKOFF: Duration = Duration::from_millis(20);

/// Runs an exchange with a broker under the request timeout.
pub(super) async fn bounded<T>(
    check: &str,
    broker: &str,
    exchange: impl Future<Output = Result<T, WireError>>,
) -> Result<T, Abort> {
    match timeout(REQUEST_TIMEOUT, Box::pin(exchange)).await {
        Ok(result) => result.map_err(|error| Abort::from_error(check, broker, error)),
        Err(expiry) => Err(Abort::new(check, broker, Outcome::Timeout(expiry))),
    }
}

/// Sends a request over a pooled connection in the newest common version.
pub(crate) async fn send<R: Api>(
    check: &str,
    broker: &str,
    versions: Versions,
    request: &R,
) -> Result<R::Response, Abort> {
    bounded(check, broker, Pool::shared().send(broker, versions, request)).await
}

/// Sleeps between polls, for longer as the wait goes on, to avoid adding load to a busy host.
pub(super) async fn back_off(deadline: &Deadline) {
    sleep(MIN_BACKOFF + deadline.elapsed() / 10).await;
}

/// Repeats an idempotent operation while it fails with a transient error.
pub(super) async fn retry<T>(operation: impl AsyncFn() -> Result<T, Abort>) -> Result<T, Abort> {
    let deadline = Deadline::after(WAIT_TIMEOUT);
    loop {
        match operation().await {
            Err(abort) if abort.is_transient() && deadline.expiry().is_none() => {
                back_off(&deadline).await;
            }
            result => return result,
        }
    }
}

/// Polls until `read` returns the expected value. Any other value is [`Outcome::Pending`].
pub(super) async fn poll<T: Debug>(
    check: &str,
    broker: &str,
    expected: &T,
    read: impl AsyncFn() -> Result<T, Abort>,
) -> Result<Observation, Abort> {
    poll_for(WAIT_TIMEOUT, check, broker, expected, read).await
}

/// Like [`poll`], with a custom budget.
pub(super) async fn poll_for<T: Debug>(
    budget: Duration,
    check: &str,
    broker: &str,
    expected: &T,
    read: impl AsyncFn() -> Result<T, Abort>,
) -> Result<Observation, Abort> {
    let deadline = Deadline::after(budget);
    let expected = format!("{expected:?}");
    loop {
        // Only a read that starts after the deadline shows that the change is overdue.
        let expiry = deadline.expiry();
        let seen =
            read().await.map(|value| values(check, broker, &expected, &format!("{value:?}")));
        match (seen, expiry) {
            (Ok(seen), _) if !seen.is_unexpected() => return Ok(seen),
            (Ok(seen), Some(expiry)) => return Err(pending(seen, expiry).into()),
            (Err(abort), _) if !abort.is_transient() || deadline.expiry().is_some() => {
                return Err(abort);
            }
            _ => back_off(&deadline).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn poll_retries_stale_values_and_transient_errors_only() {
        let after = async |first: Result<i32, Abort>| {
            let first = RefCell::new(Some(first));
            poll("c", "b:1", &1, async || first.take().unwrap_or(Ok(1))).await
        };
        assert!(!after(Ok(0)).await.unwrap().is_unexpected());
        assert!(!after(Err(Abort::no_leader("c", "b:1"))).await.unwrap().is_unexpected());
        after(Err(Abort::malformed("c", "b:1", "truncated"))).await.unwrap_err();
    }
}
