//! The concurrency limit for a given CPU pressure: additive increase, multiplicative decrease.
//!
//! It starts at one run per CPU, because runs cannot be preempted. Every 5 s, the limit is halved
//! if the host has more than 6 runnable threads per CPU, and raised by one if it has fewer than 3,
//! both now and on average over 30 s. The end of a run is always quiet, and says nothing about the
//! next one. Runs in progress continue. A container's CPU quota affects only the default of `--jobs`.

use std::collections::VecDeque;

/// Runnable threads per CPU above which the limit is halved. The CPUs are saturated well
/// before this, so further runs only delay each other.
const HIGH_PRESSURE: f64 = 6.0;
/// Runnable threads per CPU below which the limit grows by one.
const LOW_PRESSURE: f64 = 3.0;
/// The number of samples whose mean must be low too.
const RECENT_SAMPLES: usize = 6;

/// A concurrency limit between one and the configured maximum.
#[derive(Debug)]
pub(super) struct Throttle {
    max: usize,
    limit: usize,
    recent: VecDeque<f64>,
}

impl Throttle {
    pub(super) fn new(max: usize) -> Self {
        let max = max.max(1);
        Self { max, limit: max, recent: VecDeque::new() }
    }

    /// Lowers the limit to `limit`, from which it can grow again.
    pub(super) fn start_at(&mut self, limit: usize) {
        self.limit = self.limit.min(limit.max(1));
    }

    pub(super) const fn limit(&self) -> usize {
        self.limit
    }

    /// Adjusts the limit to `pressure`, in runnable threads per CPU.
    pub(super) fn observe(&mut self, pressure: f64, slots_in_use: usize) {
        self.recent.push_front(pressure);
        self.recent.truncate(RECENT_SAMPLES);
        let mean = self.recent.iter().sum::<f64>() / self.recent.len() as f64;
        if pressure.max(mean) < LOW_PRESSURE {
            self.limit = self.max.min(self.limit + 1);
        } else if pressure > HIGH_PRESSURE {
            self.limit = match slots_in_use {
                // No run is in progress, so other programs cause the overload. Drop to the minimum.
                0 => 1,
                // Keep the limit. Runs are never preempted, so the last decrease has not taken
                // effect yet.
                slots if slots > self.limit => self.limit,
                _ => self.limit.div_ceil(2),
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits<const N: usize>(samples: [(f64, usize); N]) -> [usize; N] {
        let mut throttle = Throttle::new(4);
        samples.map(|(pressure, slots_in_use)| {
            throttle.observe(pressure, slots_in_use);
            throttle.limit()
        })
    }

    #[test]
    fn limit_halves_again_only_after_the_last_decrease_took_effect() {
        assert_eq!(limits([(4.0, 4), (20.0, 4), (20.0, 3), (20.0, 2), (20.0, 1)]), [4, 2, 2, 1, 1]);
    }

    #[test]
    fn limit_starts_at_one_on_an_overloaded_host_and_recovers_to_the_maximum() {
        let samples = [(7.0, 0), (3.0, 1), (0.5, 1), (0.5, 1), (0.5, 2), (0.5, 3), (0.5, 4)];
        assert_eq!(limits(samples), [1, 1, 1, 2, 3, 4, 4]);
    }

    #[test]
    fn quiet_end_of_a_heavy_run_does_not_raise_the_limit() {
        let samples = [(9.0, 0), (5.0, 1), (5.0, 1), (5.0, 1), (2.0, 1), (1.0, 1), (1.0, 1)];
        assert_eq!(limits(samples), [1; 7]);
    }
}
