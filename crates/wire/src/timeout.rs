//! Request timeouts on a clock that the caller chooses.

use std::time::Duration;

use futures_util::future::{BoxFuture, Either, select};

use crate::api::{Call, Exchange};
use crate::error::WireError;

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
    pub const fn with_duration(self, duration: Duration) -> Self {
        Self { duration, ..self }
    }

    /// Runs an exchange with the broker at `address` under this timeout. A result that is ready is
    /// returned even if the timeout has also expired.
    pub async fn run<T>(
        self,
        address: &str,
        exchange: impl Future<Output = Result<T, WireError>>,
    ) -> Result<T, WireError> {
        match select(Box::pin(exchange), (self.sleep)(self.duration)).await {
            Either::Left((result, _)) => result,
            Either::Right(_) => Err(WireError::timed_out(address, self.duration)),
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
