//! Configures the wire client with timeouts that allow for CPU starvation.

use std::time::Duration;

use cluster::deadline::Deadline;
use history::Key;
use wire::versions::Versions;
use wire::{Api, Call, Connection, Lease, Pool, Router, Timeout, WireError};

use crate::shared::rng::Stream;

/// Default timeout for requests that a broker does not delay on purpose.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The factor by which CPU starvation may extend a request timeout. It is small because requests
/// to a paused or partitioned broker use all of it.
const MAX_TIMEOUT_FACTOR: u32 = 3;

pub(crate) const fn request_timeout(duration: Duration) -> Timeout {
    Timeout {
        duration,
        sleep: |budget| {
            Box::pin(async move {
                let hard_limit = budget.saturating_mul(MAX_TIMEOUT_FACTOR);
                Deadline::with_hard_limit(budget, hard_limit).expired().await;
            })
        },
    }
}

/// Creates a client for `bootstrap` that tracks the leaders of the topics of `partitions`.
pub(crate) fn new_router(bootstrap: &str, partitions: &[Key], rng: Stream) -> Router {
    let topics: Vec<&str> =
        partitions.iter().filter_map(|partition| Some(partition.split()?.0)).collect();
    Router::new(bootstrap, &topics, rng, request_timeout(REQUEST_TIMEOUT))
}

/// Borrows a pooled connection to a broker.
pub(crate) async fn connect(address: &str) -> Result<Lease<'static>, WireError> {
    request_timeout(REQUEST_TIMEOUT).run(address, Pool::shared().lease(address)).await
}

/// Sends a request on `connection` with the default timeout.
pub(crate) fn send<'a, R: Api>(
    connection: &'a mut Connection,
    versions: Versions,
    request: &'a R,
) -> Call<'a, R::Response> {
    let address = connection.address().to_owned();
    request_timeout(REQUEST_TIMEOUT).apply(&address, connection.send(versions, request))
}

/// Sends a request to `address` over a pooled connection with the default timeout.
pub(crate) fn send_to<'a, R: Api>(
    address: &str,
    versions: Versions,
    request: &'a R,
) -> Call<'a, R::Response> {
    request_timeout(REQUEST_TIMEOUT).apply(address, Pool::shared().send(address, versions, request))
}
