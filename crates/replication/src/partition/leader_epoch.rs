//! Validation of the leader epoch in requests: R31 and R32.

use crate::types::LeaderEpoch;

/// A mismatch between the request's leader epoch and the local one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EpochMismatch {
    /// The request's epoch is older: `FENCED_LEADER_EPOCH`.
    Fenced,
    /// The request's epoch is newer: `UNKNOWN_LEADER_EPOCH`.
    Unknown,
}

/// R31: validates the request's leader epoch, if it has one.
pub fn check_leader_epoch(
    current: LeaderEpoch,
    requested: Option<LeaderEpoch>,
) -> Result<(), EpochMismatch> {
    match requested {
        Some(requested) if requested < current => Err(EpochMismatch::Fenced),
        Some(requested) if requested > current => Err(EpochMismatch::Unknown),
        _ => Ok(()),
    }
}

/// What a fetcher does after `FENCED_LEADER_EPOCH`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fenced {
    /// Gives up until there is newer metadata.
    Failed,
    /// Retries with the newer epoch received in the meantime.
    Retry,
}

/// R32: handles `FENCED_LEADER_EPOCH`. The fetcher retries if its leader epoch has changed since
/// the request, and otherwise gives up.
pub fn on_fenced(request_epoch: LeaderEpoch, current_epoch: LeaderEpoch) -> Fenced {
    if request_epoch == current_epoch { Fenced::Failed } else { Fenced::Retry }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn r31_request_epoch_is_rejected_unless_current_or_absent() {
        let check =
            |requested: Option<i32>| check_leader_epoch(LeaderEpoch(5), requested.map(LeaderEpoch));
        assert_eq!(check(Some(4)), Err(EpochMismatch::Fenced));
        assert_eq!(check(Some(6)), Err(EpochMismatch::Unknown));
        assert_eq!(check(Some(5)), Ok(()));
        assert_eq!(check(None), Ok(()));
    }

    #[test]
    fn r32_an_epoch_bump_in_flight_does_not_stop_fetching() {
        assert_eq!(on_fenced(LeaderEpoch(5), LeaderEpoch(6)), Fenced::Retry);
        assert_eq!(on_fenced(LeaderEpoch(5), LeaderEpoch(5)), Fenced::Failed);
    }
}
