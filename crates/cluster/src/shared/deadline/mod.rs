//! Deadlines that do not count time during which the run was starved of CPU.
//!
//! A wall-clock timeout cannot distinguish a stuck cluster from an overloaded host. A [`Deadline`]
//! measures its budget on a clock that slows down, and finally stops, while the rig or the nodes
//! wait for a CPU. A wall-clock hard limit bounds the wait.
//!
//! - `clock.rs`: that clock, and the thread that drives it
//! - `scheduler.rs`: scheduler statistics, and the clock rate that follows from them
//!
//! The clock is driven twice a second by the scheduler wait time of every thread of the rig and
//! the nodes (`schedstat`, or the host's run queue length without it), and by the host's steal
//! time. It runs at full rate while the most delayed thread waits at most 25% of the time, and
//! stops at 85%, or while the rig is frozen. CPU that the run itself consumes is not starvation,
//! so a spinning broker cannot stop the clock.
//!
//! Progress, such as a first leader or a larger ISR, restarts the budget. Only a state better than
//! every earlier one counts, so flapping does not.

mod clock;
mod scheduler;

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

pub use clock::Stopwatch;
pub(crate) use clock::watch_process;
pub use history::Expiry;
use history::wait::Timing;

const HARD_LIMIT_FACTOR: u32 = 4;
/// Time added to the default hard limit, so that a stall of the whole host does not end a wait that
/// has a short budget.
const HARD_LIMIT_MARGIN: Duration = Duration::from_secs(20);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the wall-clock time after which a [`Deadline`] with this budget gives up.
pub const fn hard_limit(budget: Duration) -> Duration {
    budget.saturating_mul(HARD_LIMIT_FACTOR).saturating_add(HARD_LIMIT_MARGIN)
}

/// A time budget that runs only while the run's processes are not starved of CPU.
///
/// Only [`Deadline::expired`] needs a tokio runtime.
#[derive(Debug)]
pub struct Deadline {
    budget: Duration,
    hard_limit: Duration,
    stopwatch: Stopwatch,
    /// The stopwatch's effective time at the last call to [`Deadline::progress`].
    progress_at: Mutex<Duration>,
}

impl Deadline {
    /// Starts a deadline with this budget.
    pub fn after(budget: Duration) -> Self {
        Self::with_hard_limit(budget, hard_limit(budget))
    }

    /// Starts a deadline with a tighter hard limit, for a wait that often times out by design,
    /// such as a request to a node that may be paused.
    pub fn for_attempt(budget: Duration) -> Self {
        Self::with_hard_limit(budget, budget.saturating_mul(HARD_LIMIT_FACTOR))
    }

    /// Starts a deadline that gives up after `hard_limit` of wall-clock time.
    pub fn with_hard_limit(budget: Duration, hard_limit: Duration) -> Self {
        Self { budget, hard_limit, stopwatch: Stopwatch::start(), progress_at: Mutex::default() }
    }

    /// Restarts the budget, but not the hard limit.
    ///
    /// Call this only when the observed state is better than every earlier one. Otherwise a
    /// flapping cluster keeps restarting the budget until the hard limit, and is never reported as
    /// stuck.
    pub fn progress(&self) {
        *self.progress_at.lock().unwrap_or_else(PoisonError::into_inner) =
            self.stopwatch.effective();
    }

    /// Returns why the wait is over, or `None` if it should continue.
    pub fn expiry(&self) -> Option<Expiry> {
        self.expiry_after(self.spent(), self.elapsed())
    }

    /// Waits until the deadline expires. Cancel safe.
    pub async fn expired(&self) -> Expiry {
        loop {
            if let Some(expiry) = self.expiry() {
                return expiry;
            }
            tokio::time::sleep(self.remaining().max(MIN_POLL_INTERVAL)).await;
        }
    }

    /// Runs `future` until it completes or the deadline expires.
    pub async fn run<T>(&self, future: impl Future<Output = T>) -> Result<T, Expiry> {
        tokio::select! {
            biased;
            output = future => Ok(output),
            expiry = self.expired() => Err(expiry),
        }
    }

    /// Returns the shortest wall-clock time after which the deadline can expire.
    pub fn remaining(&self) -> Duration {
        let until_hard_limit = self.hard_limit.saturating_sub(self.elapsed());
        self.budget.saturating_sub(self.spent()).min(until_hard_limit)
    }

    /// Returns the budget that the deadline was started with.
    pub const fn budget(&self) -> Duration {
        self.budget
    }

    /// Returns the wall-clock time since the start.
    pub fn elapsed(&self) -> Duration {
        self.stopwatch.elapsed()
    }

    /// Returns the part of [`Deadline::elapsed`] that was lost to CPU starvation.
    pub(crate) fn starved(&self) -> Duration {
        self.stopwatch.starved()
    }

    /// Returns the timing of this wait for the history. Pass the value that [`Deadline::expiry`]
    /// returned before the wait's last sample was taken.
    pub fn timing(&self, expiry: Option<Expiry>) -> Timing {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Timing {
            budget_ms: Some(millis(self.budget)),
            starved_ms: millis(self.starved()),
            waited_ms: millis(self.elapsed()),
            expiry,
        }
    }

    fn expiry_after(&self, spent: Duration, elapsed: Duration) -> Option<Expiry> {
        if spent >= self.budget {
            Some(Expiry::Elapsed)
        } else {
            (elapsed >= self.hard_limit).then_some(Expiry::HardLimit)
        }
    }

    fn spent(&self) -> Duration {
        let progress_at = *self.progress_at.lock().unwrap_or_else(PoisonError::into_inner);
        self.stopwatch.effective().saturating_sub(progress_at)
    }
}

/// Runs `future` until it completes or a [`Deadline`] with this budget expires.
pub async fn timeout<T>(budget: Duration, future: impl Future<Output = T>) -> Result<T, Expiry> {
    // Boxed, because each enclosing `async fn` would otherwise hold another copy of the future.
    Deadline::after(budget).run(Box::pin(future)).await
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[test]
    fn expiry_is_elapsed_if_budget_is_spent_and_otherwise_hard_limit() {
        let secs = Duration::from_secs;
        let deadline = Deadline::after(secs(10));
        let after = |spent, elapsed| deadline.expiry_after(secs(spent), secs(elapsed));
        assert_eq!(after(9, 59), None);
        assert_eq!(after(9, 60), Some(Expiry::HardLimit));
        assert_eq!(after(10, 10), Some(Expiry::Elapsed));
        assert_eq!(after(10, 60), Some(Expiry::Elapsed));
    }

    #[tokio::test]
    async fn ready_future_returns_its_value_even_if_deadline_has_expired() {
        assert_eq!(timeout(Duration::ZERO, ready(7)).await, Ok(7));
        assert_eq!(timeout(Duration::ZERO, pending::<()>()).await, Err(Expiry::Elapsed));
    }
}
