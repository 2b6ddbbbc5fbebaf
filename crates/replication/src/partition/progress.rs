//! A follower's fetch state on the leader: R7 and R8.

use crate::types::{BrokerEpoch, Millis, Offset};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FollowerProgress {
    /// Log end offset, or `None` before the first fetch from this leader.
    pub log_end: Option<Offset>,
    pub log_start: Offset,
    /// The last time the follower was caught up with this leader, if ever (R8).
    pub last_caught_up: Option<Millis>,
    /// The broker epoch of its last fetch.
    pub broker_epoch: Option<BrokerEpoch>,
    /// Time of the last fetch, and the leader's log end offset at that time.
    last_fetch: Option<(Millis, Offset)>,
}

impl FollowerProgress {
    /// Creates the state of an ISR member. It starts as caught up, which gives it the maximum lag
    /// time to send its first fetch (R6).
    pub const fn begin(now: Millis) -> Self {
        Self {
            log_end: None,
            log_start: Offset::ZERO,
            last_caught_up: Some(now),
            broker_epoch: None,
            last_fetch: None,
        }
    }

    /// Creates the state of a follower outside the ISR, which starts as never having caught up.
    pub const fn begin_outside() -> Self {
        Self { last_caught_up: None, ..Self::begin(Millis(0)) }
    }

    /// R7 and R8: records `offset` as the follower's log end offset. If it reaches `leader_end`,
    /// the follower is caught up now. If it reaches the leader's log end at the previous fetch, the
    /// follower was caught up as of that fetch.
    pub fn fetched(
        &mut self,
        offset: Offset,
        leader_end: Offset,
        now: Millis,
        broker_epoch: BrokerEpoch,
        log_start: Offset,
    ) {
        let caught_up = if offset >= leader_end {
            Some(now)
        } else {
            self.last_fetch.filter(|(_, end_then)| offset >= *end_then).map(|(when, _)| when)
        };
        self.last_caught_up = self.last_caught_up.max(caught_up);
        self.log_end = Some(offset);
        self.log_start = log_start;
        self.broker_epoch = Some(broker_epoch);
        self.last_fetch = Some((now, leader_end));
    }

    /// R8: repeats the last fetch, which reached the leader's log end, at `now`.
    pub(super) fn fetched_again(&mut self, now: Millis) {
        if let Some((when, _)) = &mut self.last_fetch {
            *when = now.max(*when);
            self.last_caught_up = self.last_caught_up.max(Some(now));
        }
    }

    /// Returns true if the follower is at `leader_end` or was caught up within `lag_max_ms` (R6,
    /// R17).
    pub(crate) fn is_caught_up(&self, leader_end: Offset, now: Millis, lag_max_ms: u64) -> bool {
        self.log_end == Some(leader_end)
            || self.last_caught_up.is_some_and(|when| now.since(when) <= lag_max_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EPOCH: BrokerEpoch = BrokerEpoch(1);

    fn fetch(progress: &mut FollowerProgress, offset: i64, leader_end: i64, now: u64) {
        progress.fetched(Offset(offset), Offset(leader_end), Millis(now), EPOCH, Offset(0));
    }

    #[test]
    fn r8_follower_stays_caught_up_under_steady_small_writes() {
        let mut progress = FollowerProgress::begin(Millis(0));
        // Each fetch reaches the leader's log end as of the previous fetch, but never the current
        // one.
        for step in 1..=100_u64 {
            let offset = i64::try_from(step).unwrap() * 10;
            fetch(&mut progress, offset - 10, offset, step * 500);
        }
        assert_eq!(progress.last_caught_up, Some(Millis(99 * 500)));
        assert!(progress.is_caught_up(Offset(1000), Millis(50_100), 10_000));
    }

    #[test]
    fn r8_lagging_follower_eventually_exceeds_max_lag() {
        let mut progress = FollowerProgress::begin(Millis(0));
        fetch(&mut progress, 10, 10, 1_000);
        for step in 2..=40_u64 {
            // The follower fetches continuously, at a tenth of the write rate.
            fetch(
                &mut progress,
                10 + i64::try_from(step).unwrap(),
                1000 * i64::try_from(step).unwrap(),
                step * 1_000,
            );
        }
        assert_eq!(progress.last_caught_up, Some(Millis(1_000)));
        assert!(!progress.is_caught_up(Offset(40_000), Millis(40_000), 30_000));
    }

    #[test]
    fn r17_a_replica_outside_the_isr_was_never_caught_up_before_it_fetched() {
        let is_caught_up =
            |progress: FollowerProgress| progress.is_caught_up(Offset(9), Millis(5), 10);
        assert!(is_caught_up(FollowerProgress::begin(Millis(0))));
        assert!(!is_caught_up(FollowerProgress::begin_outside()));
    }

    #[test]
    fn r7_a_fetch_notes_offset_time_and_broker_epoch() {
        let mut progress = FollowerProgress::begin(Millis(0));
        assert_eq!(progress.log_end, None);
        fetch(&mut progress, 5, 9, 70);
        assert_eq!(progress.log_end, Some(Offset(5)));
        assert_eq!(progress.broker_epoch, Some(EPOCH));
    }
}
