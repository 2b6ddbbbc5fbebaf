//! Which replicas are eligible for the ISR and in sync: R1 to R5.

use crate::partition::progress::FollowerProgress;
use crate::partition::{BrokerState, Brokers};
use crate::types::{BrokerEpoch, Millis, NodeId, Offset};

/// R2: returns true if the broker is registered, neither fenced nor in controlled shutdown, and
/// last fetched with its current broker epoch (R3).
pub fn is_eligible(id: NodeId, stored: Option<BrokerEpoch>, brokers: &impl Brokers) -> bool {
    brokers.broker(id).is_some_and(|broker: BrokerState| {
        !broker.fenced && !broker.in_controlled_shutdown && epochs_match(stored, Some(broker.epoch))
    })
}

/// R3: returns true if both broker epochs are known, and `stored` either equals `cached` or is -1,
/// which skips the comparison.
pub fn epochs_match(stored: Option<BrokerEpoch>, cached: Option<BrokerEpoch>) -> bool {
    match (stored, cached) {
        (Some(stored), Some(cached)) => stored == BrokerEpoch::BYPASS || stored == cached,
        _ => false,
    }
}

/// R4: returns true if the follower has reached both the high watermark and the leader epoch's
/// start offset. There is no tolerance in time or records (R5).
pub fn is_in_sync(follower_end: Offset, high_watermark: Offset, epoch_start: Offset) -> bool {
    follower_end >= high_watermark && follower_end >= epoch_start
}

/// R4: returns true if a follower that is in sync must still stay out of an ISR below its minimum.
/// The high watermark then stands still, so it does not show whether R6 would remove the follower
/// again (KAFKA-19996).
pub(super) fn lags_below_min_isr(
    progress: &FollowerProgress,
    is_below_min_isr: bool,
    (log_end, now, lag_max_ms): (Offset, Millis, u64),
) -> bool {
    is_below_min_isr && !progress.is_caught_up(log_end, now, lag_max_ms)
}

/// R1: returns true if the leader should propose adding the replica that just fetched to the ISR.
pub fn may_enter(
    id: NodeId,
    progress: &FollowerProgress,
    change_in_flight: bool,
    in_isr: bool,
    (high_watermark, epoch_start): (Offset, Offset),
    brokers: &impl Brokers,
) -> bool {
    !change_in_flight
        && !in_isr
        && is_eligible(id, progress.broker_epoch, brokers)
        && progress.log_end.is_some_and(|end| is_in_sync(end, high_watermark, epoch_start))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn brokers(state: BrokerState) -> BTreeMap<NodeId, BrokerState> {
        BTreeMap::from([(NodeId(2), state)])
    }

    const HEALTHY: BrokerState =
        BrokerState { epoch: BrokerEpoch(7), fenced: false, in_controlled_shutdown: false };

    fn fetched(broker_epoch: i64, log_end: i64) -> FollowerProgress {
        let mut progress = FollowerProgress::begin(Millis(0));
        progress.fetched(
            Offset(log_end),
            Offset(100),
            Millis(1),
            BrokerEpoch(broker_epoch),
            Offset(0),
        );
        progress
    }

    #[test]
    fn r1_fetch_with_stale_broker_epoch_does_not_expand_isr() {
        // The follower restarted: its delayed fetch has broker epoch 7, but the metadata already
        // has 9.
        let stale = fetched(7, 100);
        let bounced = brokers(BrokerState { epoch: BrokerEpoch(9), ..HEALTHY });
        let at = (Offset(50), Offset(0));
        assert!(!may_enter(NodeId(2), &stale, false, false, at, &bounced));
        assert!(may_enter(NodeId(2), &fetched(9, 100), false, false, at, &bounced));
    }

    #[test]
    fn r1_previously_caught_up_replica_is_rechecked() {
        let (behind, brokers) = (fetched(7, 49), brokers(HEALTHY));
        assert!(behind.last_caught_up.is_some());
        assert!(!may_enter(NodeId(2), &behind, false, false, (Offset(50), Offset(0)), &brokers));
    }

    #[test]
    fn r1_no_expansion_during_pending_change_or_for_isr_member() {
        let (progress, brokers) = (fetched(7, 100), brokers(HEALTHY));
        let at = (Offset(50), Offset(0));
        assert!(may_enter(NodeId(2), &progress, false, false, at, &brokers));
        assert!(!may_enter(NodeId(2), &progress, true, false, at, &brokers));
        assert!(!may_enter(NodeId(2), &progress, false, true, at, &brokers));
    }

    #[test]
    fn r2_fenced_stopping_and_unknown_replicas_are_ineligible() {
        let stored = Some(BrokerEpoch(7));
        assert!(is_eligible(NodeId(2), stored, &brokers(HEALTHY)));
        assert!(!is_eligible(NodeId(2), stored, &brokers(BrokerState { fenced: true, ..HEALTHY })));
        let leaving = BrokerState { in_controlled_shutdown: true, ..HEALTHY };
        assert!(!is_eligible(NodeId(2), stored, &brokers(leaving)));
        assert!(!is_eligible(NodeId(3), stored, &brokers(HEALTHY)));
    }

    #[test]
    fn r3_broker_epoch_matches_only_if_equal_or_minus_one() {
        let some = |epoch| Some(BrokerEpoch(epoch));
        assert!(epochs_match(some(7), some(7)));
        assert!(epochs_match(some(-1), some(7)));
        assert!(!epochs_match(some(6), some(7)));
        assert!(!epochs_match(some(8), some(7)));
        assert!(!epochs_match(None, some(7)));
        assert!(!epochs_match(some(7), None));
    }

    #[test]
    fn r4_replica_below_epoch_start_or_high_watermark_is_not_in_sync() {
        // A new leader whose high watermark is stale (20) and whose epoch began at 30.
        assert!(!is_in_sync(Offset(25), Offset(20), Offset(30)));
        assert!(!is_in_sync(Offset(35), Offset(40), Offset(30)));
        assert!(is_in_sync(Offset(40), Offset(40), Offset(30)));
    }

    #[test]
    fn r5_replica_one_record_behind_is_not_in_sync() {
        // The follower is one record below the high watermark. The time of its last fetch is
        // irrelevant.
        assert!(!is_in_sync(Offset(39), Offset(40), Offset(0)));
    }
}
