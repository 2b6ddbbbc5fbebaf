//! Replication invariants, asserted whenever a replica publishes its state in a test build.

use replication::leader_epoch_cache::EpochStart;
use replication::types::{LeaderEpoch, Offset};

/// The state that a replica is about to publish, with parts of the one that it published last.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transition<'a> {
    pub(super) log_start: Offset,
    pub(super) high_watermark: Offset,
    pub(super) log_end: Offset,
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) epoch_cache: &'a [EpochStart],
    /// `None` on a follower.
    pub(super) leader_in_isr: Option<bool>,
    pub(super) previous_leader_epoch: LeaderEpoch,
    pub(super) previous_high_watermark: Offset,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Violation {
    HighWatermarkOutsideLog,
    LeaderHighWatermarkDecreased,
    LeaderEpochDecreased,
    EpochCacheOutOfOrder,
    LeaderOutsideIsr,
}

impl Transition<'_> {
    /// Returns the first violated invariant.
    pub(super) fn violation(&self) -> Option<Violation> {
        let leads = self.leader_in_isr.is_some();
        if !(self.log_start..=self.log_end).contains(&self.high_watermark) {
            Some(Violation::HighWatermarkOutsideLog)
        } else if leads && self.high_watermark < self.previous_high_watermark {
            Some(Violation::LeaderHighWatermarkDecreased)
        } else if self.leader_epoch < self.previous_leader_epoch {
            Some(Violation::LeaderEpochDecreased)
        } else if !self.epoch_cache.is_sorted_by(|a, b| a.epoch < b.epoch && a.start < b.start) {
            Some(Violation::EpochCacheOutOfOrder)
        } else if self.leader_in_isr == Some(false) {
            Some(Violation::LeaderOutsideIsr)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Violation::*;
    use super::*;

    const fn entry(epoch: i32, start: i64) -> EpochStart {
        EpochStart { epoch: LeaderEpoch(epoch), start: Offset(start) }
    }

    /// A leader at the boundary of every invariant.
    const VALID: Transition<'_> = Transition {
        log_start: Offset(5),
        high_watermark: Offset(5),
        log_end: Offset(5),
        leader_epoch: LeaderEpoch(2),
        epoch_cache: &[entry(1, 4), entry(2, 5)],
        leader_in_isr: Some(true),
        previous_leader_epoch: LeaderEpoch(2),
        previous_high_watermark: Offset(5),
    };

    #[test]
    fn one_step_past_each_boundary_is_a_violation() {
        assert_eq!(VALID.violation(), None);
        for (transition, expected) in [
            (
                Transition { log_start: Offset(6), log_end: Offset(6), ..VALID },
                HighWatermarkOutsideLog,
            ),
            (Transition { high_watermark: Offset(6), ..VALID }, HighWatermarkOutsideLog),
            (Transition { leader_epoch: LeaderEpoch(1), ..VALID }, LeaderEpochDecreased),
            (
                Transition { epoch_cache: &[entry(2, 4), entry(2, 5)], ..VALID },
                EpochCacheOutOfOrder,
            ),
            (
                Transition { epoch_cache: &[entry(1, 5), entry(2, 5)], ..VALID },
                EpochCacheOutOfOrder,
            ),
            (Transition { leader_in_isr: Some(false), ..VALID }, LeaderOutsideIsr),
        ] {
            assert_eq!(transition.violation(), Some(expected));
        }
    }

    #[test]
    fn high_watermark_may_decrease_only_on_a_follower() {
        let leader = Transition { previous_high_watermark: Offset(6), ..VALID };
        assert_eq!(leader.violation(), Some(LeaderHighWatermarkDecreased));
        assert_eq!(Transition { leader_in_isr: None, ..leader }.violation(), None);
    }
}
