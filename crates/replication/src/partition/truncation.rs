//! Log truncation on a follower: R23 to R26.

use crate::leader_epoch_cache::{EpochEnd, LeaderEpochCache};
use crate::types::{LeaderEpoch, Offset};

/// A follower's truncation decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Truncation {
    Nothing,
    To {
        /// Records at or above this offset are removed.
        offset: Offset,
        /// False if the logs may still diverge, so the next fetch must check the preceding epoch.
        settled: bool,
    },
}

/// R23, leader side: returns the diverging epoch and its end offset if the leader's log skips
/// `last_fetched_epoch` or ends it before `fetch_offset`.
pub fn diverging(
    epochs: &LeaderEpochCache,
    log_end: Offset,
    last_fetched_epoch: LeaderEpoch,
    fetch_offset: Offset,
) -> Option<EpochEnd> {
    let end = epochs.end_of(last_fetched_epoch, log_end)?;
    (end.epoch < last_fetched_epoch || end.end < fetch_offset).then_some(end)
}

/// R23, R24, R25, follower side: truncates to the minimum of the epoch's end offset on the leader,
/// its local end offset and `log_end`. This removes only records that the leader lacks.
pub fn on_diverging(
    epochs: &LeaderEpochCache,
    log_end: Offset,
    high_watermark: Offset,
    leader: EpochEnd,
) -> Truncation {
    match epochs.end_of(leader.epoch, log_end) {
        Some(own) if own.epoch == leader.epoch => {
            Truncation::To { offset: leader.end.min(own.end).min(log_end), settled: true }
        }
        // The leader's epoch is missing locally. Truncate to the end of the preceding epoch and
        // check again on the next fetch.
        Some(own) => {
            Truncation::To { offset: own.end.min(leader.end).min(log_end), settled: false }
        }
        // Either the local log has no epochs (R26), or the leader's epoch is newer than all local
        // ones.
        None if epochs.latest().is_none() => {
            Truncation::To { offset: high_watermark.min(leader.end).min(log_end), settled: true }
        }
        None => Truncation::To { offset: leader.end.min(log_end), settled: true },
    }
}

/// R26: truncates a log without epochs to the high watermark, since records above it cannot be
/// compared with the leader's.
pub fn on_becoming_follower(
    epochs: &LeaderEpochCache,
    log_end: Offset,
    high_watermark: Offset,
) -> Truncation {
    if epochs.latest().is_none() && log_end > high_watermark {
        return Truncation::To { offset: high_watermark, settled: true };
    }
    Truncation::Nothing
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leader_epoch_cache::EpochStart;

    fn epochs(entries: &[(i32, i64)]) -> LeaderEpochCache {
        LeaderEpochCache::from_entries(
            entries.iter().map(|(epoch, start)| EpochStart {
                epoch: LeaderEpoch(*epoch),
                start: Offset(*start),
            }),
        )
    }

    fn end(epoch: i32, end: i64) -> EpochEnd {
        EpochEnd { epoch: LeaderEpoch(epoch), end: Offset(end) }
    }

    fn cut(own: &LeaderEpochCache, log_end: i64, leader: EpochEnd) -> (i64, bool) {
        match on_diverging(own, Offset(log_end), Offset(0), leader) {
            Truncation::To { offset, settled } => (offset.0, settled),
            Truncation::Nothing => panic!("expected a truncation"),
        }
    }

    #[test]
    fn r23_follower_truncates_to_lower_epoch_end() {
        // Epoch 1 ends at offset 20 on the leader, but at offset 10 on the follower.
        assert_eq!(cut(&epochs(&[(1, 0), (2, 10)]), 15, end(1, 20)), (10, true));
        assert_eq!(cut(&epochs(&[(1, 0), (2, 10)]), 15, end(1, 7)), (7, true));
    }

    #[test]
    fn r23_epoch_missing_on_follower_needs_another_round() {
        // KIP-279, fast failover: the follower has epochs 1 and 3, and the leader returns epoch 2.
        assert_eq!(cut(&epochs(&[(1, 0), (3, 10)]), 15, end(2, 12)), (10, false));
    }

    #[test]
    fn r23_leader_returns_diverging_epoch() {
        let leader = epochs(&[(1, 0), (2, 10)]);
        let call = |epoch, offset| {
            diverging(&leader, Offset(20), LeaderEpoch(epoch), Offset(offset))
                .map(|response| (response.epoch.0, response.end.0))
        };
        assert_eq!(call(2, 20), None, "same epoch, within the log");
        assert_eq!(call(1, 10), None, "exactly at the end of an older epoch");
        assert_eq!(call(1, 12), Some((1, 10)), "beyond the end of epoch 1");
        assert_eq!(call(2, 25), Some((2, 20)), "beyond the end of the current epoch");
    }

    #[test]
    fn r23_epoch_missing_on_leader_is_divergence() {
        // KIP-279: offsets 8 and 9 belong to epoch 2 on the follower, but to epoch 1 on the leader.
        let leader = epochs(&[(1, 0), (3, 10)]);
        let response = diverging(&leader, Offset(20), LeaderEpoch(2), Offset(10));
        assert_eq!(response, Some(end(1, 10)));
    }

    #[test]
    fn r24_a_restarted_follower_keeps_a_record_above_its_high_watermark() {
        // KIP-101, case 1: offset 9 is committed, but the follower's high watermark is still 9.
        let own = epochs(&[(4, 0)]);
        assert_eq!(on_becoming_follower(&own, Offset(10), Offset(9)), Truncation::Nothing);
        assert_eq!(diverging(&own, Offset(10), LeaderEpoch(4), Offset(10)), None);
    }

    #[test]
    fn r25_divergent_tails_converge() {
        // KIP-101, case 2: both replicas lost power in epoch 1. The new leader starts epoch 2 at
        // offset 8.
        let leader = epochs(&[(1, 0), (2, 8)]);
        let own = epochs(&[(1, 0)]);
        let response = diverging(&leader, Offset(9), LeaderEpoch(1), Offset(10))
            .expect("the logs should diverge");
        assert_eq!(response, end(1, 8));
        assert_eq!(cut(&own, 10, response), (8, true));
    }

    #[test]
    fn r26_new_follower_without_epochs_truncates_to_high_watermark() {
        assert_eq!(
            on_becoming_follower(&epochs(&[]), Offset(10), Offset(6)),
            Truncation::To { offset: Offset(6), settled: true }
        );
        assert_eq!(on_becoming_follower(&epochs(&[]), Offset(6), Offset(6)), Truncation::Nothing);
    }

    #[test]
    fn r26_diverging_log_without_epochs_drops_records_above_high_watermark() {
        let none = epochs(&[]);
        let cut = |high_watermark, leader| {
            on_diverging(&none, Offset(10), Offset(high_watermark), end(3, leader))
        };
        assert_eq!(cut(6, 8), Truncation::To { offset: Offset(6), settled: true });
        assert_eq!(cut(6, 4), Truncation::To { offset: Offset(4), settled: true });
    }

    #[test]
    fn r23_newer_leader_epoch_truncates_to_its_end_offset() {
        assert_eq!(cut(&epochs(&[(1, 0)]), 10, end(4, 7)), (7, true));
        assert_eq!(cut(&epochs(&[(1, 0)]), 10, end(4, 12)), (10, true));
    }
}
