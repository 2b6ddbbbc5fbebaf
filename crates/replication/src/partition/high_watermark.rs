//! The high watermark: R17 to R20, R33.

use std::collections::{BTreeMap, BTreeSet};

use crate::partition::Brokers;
use crate::partition::eligibility::is_eligible;
use crate::partition::progress::FollowerProgress;
use crate::types::{Millis, NodeId, Offset};

/// R17: returns the minimum log end offset of the leader, the maximal ISR and all eligible,
/// caught-up replicas. The latter are included because they could otherwise never join the ISR.
pub fn candidate(
    me: NodeId,
    log_end: Offset,
    maximal_isr: &BTreeSet<NodeId>,
    followers: &BTreeMap<NodeId, FollowerProgress>,
    now: Millis,
    lag_max_ms: u64,
    brokers: &impl Brokers,
) -> Offset {
    let waits_for = |id: NodeId, progress: &FollowerProgress| {
        maximal_isr.contains(&id)
            || (progress.log_end.is_some()
                && progress.is_caught_up(log_end, now, lag_max_ms)
                && is_eligible(id, progress.broker_epoch, brokers))
    };
    let known = followers
        .iter()
        .filter(|(id, progress)| **id != me && waits_for(**id, progress))
        .map(|(_, progress)| progress.log_end.unwrap_or(Offset::ZERO));
    // An ISR member without fetch state blocks the high watermark.
    let unknown = maximal_isr
        .iter()
        .filter(|id| **id != me && !followers.contains_key(*id))
        .map(|_| Offset::ZERO);
    known.chain(unknown).fold(log_end, Offset::min)
}

/// R18: returns `candidate` as the leader's new high watermark, or `None` if it is not above
/// `current` or exceeds `log_end`.
pub fn raised(current: Offset, candidate: Offset, log_end: Offset) -> Option<Offset> {
    (candidate > current && candidate <= log_end).then_some(candidate)
}

/// R19: returns `min.insync.replicas`, capped at the replica count.
pub fn effective_min_isr(min_insync_replicas: usize, replicas: usize) -> usize {
    min_insync_replicas.min(replicas)
}

/// R19: returns false while the committed ISR is too small for the high watermark to advance.
pub fn may_advance(committed_isr: usize, effective_min_isr: usize) -> bool {
    committed_isr >= effective_min_isr
}

/// A follower's high watermark after a fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FollowerHighWatermark {
    pub value: Offset,
    /// True if the high watermark decreased, which is legal (R33) but worth logging.
    pub regressed: bool,
}

/// R20 and R33: clamps the leader's high watermark to the follower's log. The result may be lower
/// than `current`.
pub fn follower_high_watermark(
    current: Offset,
    leader_says: Offset,
    log_start: Offset,
    log_end: Offset,
) -> FollowerHighWatermark {
    let value = leader_says.min(log_end).max(log_start);
    FollowerHighWatermark { value, regressed: value < current }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::partition::BrokerState;
    use crate::types::BrokerEpoch;

    fn ids(ids: &[i32]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn brokers(shutting_down: bool) -> BTreeMap<NodeId, BrokerState> {
        let state = BrokerState {
            epoch: BrokerEpoch(1),
            fenced: false,
            in_controlled_shutdown: shutting_down,
        };
        BTreeMap::from([(NodeId(2), state)])
    }

    fn follower(log_end: i64, leader_end: i64, at: u64) -> BTreeMap<NodeId, FollowerProgress> {
        let mut progress = FollowerProgress::begin_outside();
        progress.fetched(
            Offset(log_end),
            Offset(leader_end),
            Millis(at),
            BrokerEpoch(1),
            Offset(0),
        );
        BTreeMap::from([(NodeId(2), progress)])
    }

    fn of(
        isr: &[i32],
        followers: &BTreeMap<NodeId, FollowerProgress>,
        brokers: &BTreeMap<NodeId, BrokerState>,
    ) -> i64 {
        candidate(NodeId(1), Offset(100), &ids(isr), followers, Millis(1_000), 500, brokers).0
    }

    #[test]
    fn r17_high_watermark_waits_for_caught_up_eligible_replica() {
        // The follower caught up to offset 90 at 900 ms. Only the leader is in the ISR.
        assert_eq!(of(&[1], &follower(90, 90, 900), &brokers(false)), 90);
        assert_eq!(
            of(&[1], &follower(90, 90, 400), &brokers(false)),
            100,
            "the follower is no longer caught up"
        );
    }

    #[test]
    fn r17_ineligible_replica_does_not_block_high_watermark() {
        assert_eq!(of(&[1], &follower(90, 90, 900), &brokers(true)), 100);
    }

    #[test]
    fn r17_lagging_or_unknown_isr_member_blocks_high_watermark() {
        assert_eq!(of(&[1, 2], &follower(40, 90, 1), &brokers(false)), 40);
        assert_eq!(of(&[1, 2], &BTreeMap::new(), &brokers(false)), 0);
    }

    #[test]
    fn r18_high_watermark_is_monotonic_and_bounded_by_log_end() {
        assert_eq!(raised(Offset(5), Offset(7), Offset(9)), Some(Offset(7)));
        assert_eq!(raised(Offset(5), Offset(4), Offset(9)), None);
        assert_eq!(raised(Offset(5), Offset(5), Offset(9)), None);
        assert_eq!(raised(Offset(5), Offset(10), Offset(9)), None);
    }

    #[test]
    fn r19_high_watermark_stops_below_min_isr() {
        assert_eq!(effective_min_isr(2, 3), 2);
        assert_eq!(effective_min_isr(2, 1), 1);
        assert!(!may_advance(1, 2));
        assert!(may_advance(2, 2));
    }

    #[test]
    fn r20_follower_clamps_high_watermark_and_reports_regression() {
        let take = |current, says| {
            let taken =
                follower_high_watermark(Offset(current), Offset(says), Offset(2), Offset(9));
            (taken.value.0, taken.regressed)
        };
        assert_eq!(take(5, 12), (9, false));
        assert_eq!(take(5, 7), (7, false));
        assert_eq!(take(5, 4), (4, true));
        assert_eq!(take(2, 0), (2, false));
    }

    /// A newly elected leader does not know the follower's log end offset.
    #[test]
    fn a_member_that_has_not_fetched_yet_holds_the_high_watermark_back() {
        let followers = BTreeMap::from([(NodeId(2), FollowerProgress::begin(Millis(0)))]);
        assert_eq!(of(&[1, 2], &followers, &brokers(false)), 0);
    }
}
