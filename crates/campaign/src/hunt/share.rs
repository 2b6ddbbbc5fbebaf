//! Divides a hunt's time between sessions of rounds and random runs.

use std::collections::BTreeMap;
use std::time::Duration;

/// The duration of each job: expected while it runs, and measured afterwards.
#[derive(Debug, Default)]
pub(super) struct Share(BTreeMap<u64, Usage>);

#[derive(Debug)]
struct Usage {
    is_random: bool,
    time: Duration,
}

impl Share {
    pub(super) fn start(&mut self, seed: u64, is_random: bool, expected: Duration) {
        self.0.insert(seed, Usage { is_random, time: expected });
    }

    pub(super) fn finish(&mut self, seed: u64, took: Duration) {
        self.0.entry(seed).and_modify(|usage| usage.time = took);
    }

    /// Returns true if random runs stay within the fraction `share` with one more that takes `time`.
    pub(super) fn admits_random(&self, time: Duration, share: f64) -> bool {
        let with_run = |sum: Duration| (sum + time).as_secs_f64();
        let random = self.0.values().filter(|it| it.is_random).map(|it| it.time).sum();
        with_run(random) <= share * with_run(self.0.values().map(|it| it.time).sum())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measured_time_replaces_the_expected_time() {
        let mut share = Share::default();
        let admits =
            |share: &Share, fraction| share.admits_random(Duration::from_secs(30), fraction);
        assert!(!admits(&share, 0.25) && admits(&share, 1.0), "rounds go first");
        share.start(1, false, Duration::from_secs(120));
        assert!(admits(&share, 0.25) && !admits(&share, 0.0));
        share.finish(1, Duration::from_secs(60));
        assert!(!admits(&share, 0.25), "the run would take a third of the time");
    }
}
