//! Decides when a night follows its findings up, and for how long.
//!
//! The runs pause as soon as one has a new finding. Such an early follow-up leaves half of the share to
//! later findings, which may be worse. The runs leave the rest of the share for the end of the night, but
//! only while the follow-up has work.

use std::time::Duration;

use rig::plan::syntax::durations::as_millis;

/// The time that the follow-up of a night has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FollowUpTime {
    /// What it may take from any test case.
    pub(super) share_ms: u64,
    /// What it may take as long as the required test cases still fit. This includes the share.
    pub(super) extended_ms: u64,
    /// The elapsed time of the night at which it has last ended.
    pub(super) ended_at_ms: Option<u64>,
    /// True once it has had the end of the night, so that only a new finding gives it more work.
    pub(super) has_had_last_turn: bool,
}

impl FollowUpTime {
    pub(super) fn new(share: Duration, extended: Duration) -> Self {
        Self { share_ms: as_millis(share), extended_ms: as_millis(extended), ..Self::default() }
    }

    pub(super) const fn is_left(self) -> bool {
        self.share_ms > 0 || self.extended_ms > 0
    }

    /// Returns the time that it may take now, of the night's `left_ms`. The runs have paused if there is a
    /// `required_ms`, which is the time that the required test cases still need.
    pub(super) fn allowance_ms(self, left_ms: u64, required_ms: Option<u64>) -> u64 {
        let extended_ms = self.extended_ms.min(left_ms.saturating_sub(required_ms.unwrap_or(0)));
        let share_ms = if required_ms.is_some() { self.share_ms / 2 } else { self.share_ms };
        share_ms.max(extended_ms).min(left_ms)
    }

    /// Records a follow-up between two elapsed times of the night.
    pub(super) const fn spend(&mut self, from_ms: u64, to_ms: u64, was_early: bool) {
        self.share_ms = self.share_ms.saturating_sub(to_ms - from_ms);
        self.extended_ms = self.extended_ms.saturating_sub(to_ms - from_ms);
        (self.ended_at_ms, self.has_had_last_turn) = (Some(to_ms), !was_early);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_share_may_displace_a_required_test_case() {
        let time = FollowUpTime { share_ms: 40, extended_ms: 150, ..FollowUpTime::default() };
        let allowances = [Some(0), Some(60), Some(500), None].map(|it| time.allowance_ms(160, it));
        assert_eq!(allowances, [150, 100, 20, 150]);
        assert_eq!(FollowUpTime { extended_ms: 0, ..time }.allowance_ms(160, None), 40);
        assert_eq!(time.allowance_ms(10, Some(500)), 10);
    }
}
