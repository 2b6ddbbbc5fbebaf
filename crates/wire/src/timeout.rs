//! Request timeouts on a clock that the caller chooses.
//!
//! A broker may throttle a client for longer than any request timeout (KIP-219, KIP-599). A request
//! that waits for a throttle therefore extends every timeout that encloses it by that wait.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};

use crate::api::{Call, Exchange};
use crate::error::WireError;

tokio::task_local! {
    /// The unused extension in milliseconds of each enclosing timeout.
    static EXTENSIONS: Vec<Arc<AtomicU64>>;
}

/// Sleeps without using up the enclosing timeouts.
pub(crate) async fn sleep_outside_timeouts(duration: Duration) {
    let ms = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    for extension in EXTENSIONS.try_with(Vec::clone).unwrap_or_default() {
        extension.fetch_add(ms, Relaxed);
    }
    tokio::time::sleep(duration).await;
}

/// A request timeout and the clock that measures it.
#[derive(Clone, Copy, Debug)]
pub struct Timeout {
    pub duration: Duration,
    /// Returns a future that completes after the given time.
    pub sleep: fn(Duration) -> BoxFuture<'static, ()>,
}

impl Timeout {
    pub const fn wall_clock(duration: Duration) -> Self {
        Self { duration, sleep: |duration| Box::pin(tokio::time::sleep(duration)) }
    }

    /// Returns a timeout of another duration on the same clock.
    #[must_use]
    pub(crate) const fn with_duration(self, duration: Duration) -> Self {
        Self { duration, ..self }
    }

    /// Runs an exchange with the broker at `address` under this timeout. A result that is ready is
    /// returned even if the timeout has also expired.
    pub async fn run<T>(
        self,
        address: &str,
        exchange: impl Future<Output = Result<T, WireError>>,
    ) -> Result<T, WireError> {
        let extension = Arc::new(AtomicU64::new(0));
        let mut enclosing = EXTENSIONS.try_with(Vec::clone).unwrap_or_default();
        enclosing.push(Arc::clone(&extension));
        let mut exchange = Box::pin(EXTENSIONS.scope(enclosing, exchange));
        let mut remaining = self.duration;
        loop {
            if let Either::Left((result, _)) = select(&mut exchange, (self.sleep)(remaining)).await
            {
                return result;
            }
            remaining = Duration::from_millis(extension.swap(0, Relaxed));
            if remaining.is_zero() {
                return Err(WireError::timed_out(address, self.duration));
            }
        }
    }

    /// Like [`Self::run`] for a single request, without generating code for each request type.
    pub fn apply<'a, T>(self, address: &str, call: Call<'a, T>) -> Call<'a, T> {
        Call { exchange: self.bound(address, call.exchange), decode: call.decode }
    }

    pub(crate) fn bound<'a>(self, address: &str, exchange: Exchange<'a>) -> Exchange<'a> {
        let address = address.to_owned();
        Box::pin(async move { self.run(&address, exchange).await })
    }
}
