//! Limits the number of in-flight sends.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A bounded count of outstanding sends.
pub(crate) struct InFlight {
    limit: usize,
    taken: Mutex<usize>,
    freed: Condvar,
}

/// Result of trying to acquire an in-flight slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Entry {
    /// A slot was free.
    AtOnce,
    /// A slot became free while waiting.
    Delayed,
    /// No slot became free in time.
    Full,
}

impl InFlight {
    pub(crate) fn new(limit: usize) -> Self {
        Self { limit, taken: Mutex::new(0), freed: Condvar::new() }
    }

    /// Acquires a slot, waiting up to 50 ms.
    pub(crate) fn enter(&self) -> Entry {
        const A_WHILE: Duration = Duration::from_millis(50);
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let mut entry = Entry::AtOnce;
        if *taken >= self.limit {
            entry = Entry::Delayed;
            taken =
                self.freed.wait_timeout(taken, A_WHILE).unwrap_or_else(PoisonError::into_inner).0;
            if *taken >= self.limit {
                return Entry::Full;
            }
        }
        *taken += 1;
        entry
    }

    /// Releases a slot.
    pub(crate) fn leave(&self) {
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        let was_full = *taken >= self.limit;
        *taken = taken.saturating_sub(1);
        if was_full || *taken == 0 {
            self.freed.notify_all();
        }
    }

    /// Waits up to `limit` for all sends to complete. Returns the number still in flight.
    pub(crate) fn wait_empty(&self, limit: Duration) -> usize {
        let until = Instant::now() + limit;
        let mut taken = self.taken.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            let left = until.saturating_duration_since(Instant::now());
            if *taken == 0 || left.is_zero() {
                return *taken;
            }
            taken = self.freed.wait_timeout(taken, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn enter_fails_at_limit_until_a_slot_is_released() {
        let in_flight = InFlight::new(1);
        assert_eq!(in_flight.enter(), Entry::AtOnce);
        assert_eq!(in_flight.enter(), Entry::Full);
        assert_eq!(in_flight.wait_empty(Duration::from_millis(1)), 1);
        in_flight.leave();
        assert_eq!(in_flight.wait_empty(Duration::from_secs(9)), 0);
        assert_eq!(in_flight.enter(), Entry::AtOnce);
    }
}
