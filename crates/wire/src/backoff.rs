//! Remembers recent rejections, so that they are not provoked again at once.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Time after its delay for which a rejection still doubles the next delay.
const MEMORY: Duration = Duration::from_secs(60);

/// A delay that doubles with each consecutive rejection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backoff {
    pub(crate) first: Duration,
    pub(crate) max: Duration,
}

impl Backoff {
    /// For what a verdict depends on: a run must notice soon that the rejections have ended.
    pub(crate) const SHORT: Self = Self::seconds(1, 4);

    pub(crate) const fn seconds(first: u64, max: u64) -> Self {
        Self { first: Duration::from_secs(first), max: Duration::from_secs(max) }
    }

    pub(crate) fn after(self, previous: Option<Duration>) -> Duration {
        previous.map_or(self.first, |delay| self.max.min(delay * 2))
    }
}

#[derive(Debug)]
struct Entry<V> {
    rejection: V,
    delay: Duration,
    until: Instant,
}

/// The last rejection of each attempt `K`.
#[derive(Debug)]
pub(crate) struct Rejections<K, V>(Mutex<BTreeMap<K, Entry<V>>>);

impl<K: Ord, V: Clone> Rejections<K, V> {
    pub(crate) const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Returns the last rejection of `attempt`, unless its delay has passed.
    pub(crate) fn get(&self, attempt: &K, now: Instant) -> Option<V> {
        self.entries().get(attempt).filter(|it| now < it.until).map(|it| it.rejection.clone())
    }

    pub(crate) fn insert(&self, attempt: K, rejection: V, backoff: Backoff, now: Instant) {
        let mut entries = self.entries();
        entries.retain(|_, entry| now < entry.until + MEMORY);
        let previous = entries.get(&attempt);
        // Concurrent attempts count as one.
        if previous.is_none_or(|entry| now >= entry.until) {
            let delay = backoff.after(previous.map(|entry| entry.delay));
            entries.insert(attempt, Entry { rejection, delay, until: now + delay });
        }
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<K, Entry<V>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_up_to_its_maximum_and_restarts_after_a_quiet_minute() {
        let (rejections, start) = (Rejections::new(), Instant::now());
        let is_attempted = |second: &u64| {
            let now = start + Duration::from_secs(*second);
            let is_allowed = rejections.get(&"a", now).is_none();
            rejections.insert("a", (), Backoff::SHORT, now);
            assert_eq!(rejections.get(&"b", now), None);
            is_allowed
        };
        let attempts: Vec<u64> = (0..12).chain(100..104).filter(is_attempted).collect();
        assert_eq!(attempts, [0, 1, 3, 7, 11, 100, 101, 103]);
    }
}
