//! The clock of broker sessions, which stops while the controller stalls.
//!
//! A controller that is paused, or waits for a slow write, cannot receive heartbeats. That time must not
//! expire the sessions of the brokers that sent them, but all other time must count, however often the
//! controller stalls.

use replication::types::Millis;

#[derive(Debug)]
pub(crate) struct SessionClock {
    /// The longest time between two readings that is not a stall.
    max_step_ms: u64,
    read_at: Millis,
    now: Millis,
}

impl SessionClock {
    /// Starts a clock that is read at least every `check_interval_ms`.
    pub(crate) const fn new(check_interval_ms: u64, real: Millis) -> Self {
        Self { max_step_ms: check_interval_ms.saturating_mul(2), read_at: real, now: real }
    }

    pub(crate) fn read(&mut self, real: Millis) -> Millis {
        let elapsed_ms = real.since(std::mem::replace(&mut self.read_at, real));
        self.now = self.now + elapsed_ms.min(self.max_step_ms);
        self.now
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_between_repeated_stalls_counts() {
        let mut clock = SessionClock::new(100, Millis(0));
        let readings = [100, 300, 5_000, 5_100, 9_000, 9_150].map(|ms| clock.read(Millis(ms)).0);
        assert_eq!(readings, [100, 300, 500, 600, 800, 950]);
    }
}
