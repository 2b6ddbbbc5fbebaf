//! Rate limit for catching up on late sends.

/// Delay beyond which a send counts as late.
pub(crate) const LATE_NS: u64 = 10_000_000;
/// Catch-up rate as a multiple of the planned rate. Clears the backlog without sending a burst to a
/// cluster that has just recovered.
const FASTER: f64 = 2.0;

/// Rate limiter for late sends.
pub(crate) struct Pace {
    gap_ns: f64,
    /// Earliest time for the next late send.
    next_ns: f64,
}

impl Pace {
    /// Creates a limiter for a planned rate of `rate_per_s` sends per second.
    pub(crate) fn new(rate_per_s: f64) -> Self {
        Self { gap_ns: 1e9 / (FASTER * rate_per_s), next_ns: 0.0 }
    }

    /// Returns how long to wait from `now_ns` before a send scheduled at `wanted_ns`.
    pub(crate) fn wait_ns(&mut self, wanted_ns: u64, now_ns: u64) -> u64 {
        if now_ns.saturating_sub(wanted_ns) <= LATE_NS {
            return wanted_ns.saturating_sub(now_ns);
        }
        // Time spent blocked does not accumulate as burst credit.
        let due_ns = self.next_ns.max(now_ns.saturating_sub(LATE_NS) as f64);
        self.next_ns = due_ns + self.gap_ns;
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "a time of the run, which is positive and far below 2^63"
        )]
        (due_ns as u64).saturating_sub(now_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND_NS: u64 = 1_000_000_000;

    #[test]
    fn late_sends_catch_up_at_twice_the_planned_rate() {
        // 100 sends per second, blocked for the first 10 s.
        let mut pace = Pace::new(100.0);
        let mut now_ns = 10 * SECOND_NS;
        let mut sent = 0;
        for number in 0.. {
            let wanted_ns = number * SECOND_NS / 100;
            let is_late = now_ns - wanted_ns.min(now_ns) > LATE_NS;
            now_ns += pace.wait_ns(wanted_ns, now_ns);
            if !is_late {
                break;
            }
            sent += 1;
        }
        // Catching up takes another 10 s, including the sends scheduled in that time.
        assert!((1_990..=2_010).contains(&sent), "{sent}");
        assert!(now_ns.abs_diff(20 * SECOND_NS) < SECOND_NS / 5, "{now_ns}");
    }

    #[test]
    fn timely_send_waits_until_its_scheduled_time() {
        let mut pace = Pace::new(1.0);
        assert_eq!(pace.wait_ns(500, 100), 400);
        assert_eq!(pace.wait_ns(500, 500), 0);
        assert_eq!(pace.wait_ns(500, 600), 0);
    }
}
