//! The rules for a voter that starts without a log, or with signs that its files have lost data.
//!
//! Raft assumes that a voter remembers its entries and its vote. One whose disk was replaced could
//! elect a candidate that lacks committed entries, or give a deposed leader a majority. It cannot
//! tell locally what it has lost, so it surveys the other voters:
//!
//! - If a majority responds and no voter has a log, the cluster is new. So it is if a candidate
//!   without a log requests a vote, because that candidate has made the same survey.
//! - Otherwise it waits for enough responses to include a member of every majority to which it may
//!   have belonged. Their highest term and last log ID are upper bounds for what it has forgotten.
//!   It adopts that term, and votes as if it had that log until its own has caught up.
//!
//! A majority without logs that cannot reach any other voter forms a new cluster. That is
//! indistinguishable from a first start during which a minority is down.

use super::types::LogId;

/// A voter's response to a survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) term: u64,
    pub(super) last: Option<LogId>,
    /// False if the voter may itself lack entries that it has acknowledged.
    pub(super) is_complete: bool,
}

/// Returns true if a log that ends at `last` has an entry from a leader. Entry 0 is the initial
/// membership, which each voter writes itself.
pub(super) fn has_history(last: Option<LogId>) -> bool {
    last.is_some_and(|last| last.index > 0)
}

/// The extent to which a voter takes part in the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// It has no log, and knows of no voter that has one.
    New,
    /// The cluster has a log, and too few voters have responded to bound what this one has lost.
    Lost,
    /// It has lost no committed entry after this log ID.
    CatchingUp(Option<LogId>),
    /// It has every entry that it has acknowledged.
    Complete,
}

impl Standing {
    /// Returns true if the voter may consider a candidate whose log ends at `last`.
    pub(super) fn may_vote_for(self, last: Option<LogId>) -> bool {
        match self {
            Self::New => !has_history(last),
            Self::Lost => false,
            Self::CatchingUp(bound) => last >= bound,
            Self::Complete => true,
        }
    }

    /// Returns true if the voter knows a term that excludes all deposed leaders.
    pub(super) const fn may_follow(self) -> bool {
        matches!(self, Self::CatchingUp(_) | Self::Complete)
    }
}

/// The conclusion from a survey.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    Inconclusive,
    NewCluster,
    /// The cluster has a log, but more voters must respond.
    ExistingCluster,
    /// The upper bounds for the forgotten term and log.
    Bounds(Position),
}

impl Finding {
    /// Evaluates the `responses` of the other voters in a quorum of `voters`.
    pub(super) fn of(standing: Standing, responses: &[Position], voters: usize) -> Self {
        let majority = voters / 2 + 1;
        let with_log = || responses.iter().filter(|it| has_history(it.last));
        if standing == Standing::New && with_log().count() == 0 {
            let is_majority = responses.len() + 1 >= majority;
            return if is_majority { Self::NewCluster } else { Self::Inconclusive };
        }
        // A voter with no log or a part of one may have lost the same entries, so it counts only if
        // all have responded.
        let witnesses = with_log().filter(|it| it.is_complete).count();
        if witnesses + majority <= voters && responses.len() + 1 < voters {
            return Self::ExistingCluster;
        }
        Self::Bounds(Position {
            term: responses.iter().map(|it| it.term).max().unwrap_or(0),
            last: responses.iter().filter_map(|it| it.last).max(),
            is_complete: true,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::types::log_id;

    const EMPTY: Position = Position { term: 0, last: None, is_complete: false };

    fn at(term: u64, index: u64) -> Position {
        let last = Some(log_id(term, index));
        Position { term, last, is_complete: true }
    }

    #[test]
    fn cluster_is_new_only_if_a_majority_responds_and_none_has_a_log() {
        let find = |responses: &[Position], voters| Finding::of(Standing::New, responses, voters);
        assert_eq!(find(&[], 3), Finding::Inconclusive);
        assert_eq!(find(&[EMPTY], 3), Finding::NewCluster);
        assert_eq!(find(&[at(0, 0)], 3), Finding::NewCluster);
        assert_eq!(find(&[EMPTY], 4), Finding::Inconclusive);
        assert_eq!(find(&[EMPTY, EMPTY, at(1, 1)], 5), Finding::ExistingCluster);
        assert_eq!(Finding::of(Standing::Lost, &[EMPTY], 3), Finding::ExistingCluster);
    }

    #[test]
    fn bounds_need_a_member_of_every_majority() {
        let (old, new) = (at(1, 9), at(2, 5));
        let find = |responses: &[Position], voters| Finding::of(Standing::New, responses, voters);
        assert_eq!(find(&[new], 2), Finding::Bounds(new));
        assert_eq!(find(&[new], 3), Finding::ExistingCluster);
        assert_eq!(find(&[old, new], 3), Finding::Bounds(new));
        assert_eq!(find(&[EMPTY, old], 3), Finding::Bounds(old));
        assert_eq!(find(&[old, old], 5), Finding::ExistingCluster);
        assert_eq!(find(&[old, new, old], 5), Finding::Bounds(new));
    }

    /// The entry that two lost disks had may be on the fifth voter alone.
    #[test]
    fn voter_that_catches_up_is_no_witness_for_another() {
        let (old, partial) = (at(1, 9), Position { is_complete: false, ..at(1, 3) });
        let find = |responses: &[Position]| Finding::of(Standing::Lost, responses, 5);
        assert_eq!(find(&[old, old, partial]), Finding::ExistingCluster);
        assert_eq!(find(&[old, old, partial, at(2, 5)]), Finding::Bounds(at(2, 5)));
    }

    #[test]
    fn voter_that_catches_up_votes_only_for_a_log_that_reaches_its_bound() {
        let standing = Standing::CatchingUp(at(2, 5).last);
        assert!(standing.may_vote_for(at(2, 5).last));
        assert!(!standing.may_vote_for(at(1, 9).last));
    }
}
