//! Election timing: when a voter becomes a candidate, when it grants a pre-vote, and when a leader
//! without a majority suspends heartbeats.
//!
//! Openraft's random timeouts can split a vote, and make the time of a failover vary. This module
//! instead staggers timeouts by rank. It requires a majority of pre-votes (KIP-996), so that an
//! isolated voter cannot return with a higher term and depose a healthy leader.

use std::time::Duration;

use super::types::LogId;

/// Derives a voter's timeouts from the configured election timeout and its rank among the voters.
#[derive(Clone, Copy, Debug)]
pub(super) struct ElectionTiming {
    /// `controller.quorum.election.timeout.ms`.
    timeout: Duration,
    /// Number of voters with a lower node id.
    rank: u32,
    /// Total number of voters.
    voters: usize,
}

impl ElectionTiming {
    pub(super) const fn new(timeout: Duration, rank: u32, voters: usize) -> Self {
        Self { timeout, rank, voters }
    }

    /// How often a leader sends heartbeats, and how often a voter checks for them.
    pub(super) fn heartbeat_interval(&self) -> Duration {
        self.timeout / 8
    }

    /// Returns for how long a leader's request shows that the metadata is recent.
    pub(super) const fn lease(&self) -> Duration {
        self.timeout
    }

    /// Returns the RPC timeout. Slower links are unusable.
    pub(super) fn request_timeout(&self) -> Duration {
        self.timeout * 3 / 4
    }

    /// Returns the pre-vote timeout.
    pub(super) fn pre_vote_timeout(&self) -> Duration {
        self.timeout / 2
    }

    /// Returns the delay from the last leader contact, vote or candidacy to the next candidacy.
    /// Ranks are two heartbeats apart to avoid split votes, and all exceed the threshold of
    /// [`ElectionTiming::grants_pre_vote`]. A sole voter does not wait.
    pub(super) fn election_timeout(&self) -> Duration {
        if self.voters <= 1 {
            return Duration::ZERO;
        }
        self.timeout * 5 / 4 + self.timeout / 4 * self.rank
    }

    pub(super) const fn is_majority(&self, count: usize) -> bool {
        count > self.voters / 2
    }

    /// Returns true if leader contact has timed out and the candidate's last log id, `theirs`, is
    /// at least `mine`. Otherwise the candidate would depose a live leader or could not win.
    pub(super) fn grants_pre_vote(
        &self,
        since_leader_contact: Duration,
        theirs: Option<LogId>,
        mine: Option<LogId>,
    ) -> bool {
        since_leader_contact >= self.timeout && theirs >= mine
    }

    /// Returns false once a majority has not responded for long enough to have elected another
    /// leader. `since_quorum_ack` is `None` right after an election.
    pub(super) fn leads(&self, since_quorum_ack: Option<Duration>) -> bool {
        since_quorum_ack.is_none_or(|since| since <= self.timeout * 2)
    }

    /// Returns false while a leader without a majority must suspend heartbeats.
    ///
    /// A leader that can send but not receive would prevent elections. It pauses long enough for
    /// one, then resumes: if a voter is permanently lost, it may be the only possible leader.
    pub(super) fn may_send_heartbeats(&self, since_quorum_ack: Option<Duration>) -> bool {
        since_quorum_ack.is_none_or(|since| {
            let round = self.timeout * 8;
            let within = Duration::from_nanos(
                u64::try_from(since.as_nanos() % round.as_nanos().max(1)).unwrap_or(u64::MAX),
            );
            within <= self.timeout * 2
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quorum::types::log_id;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn voter(rank: u32) -> ElectionTiming {
        ElectionTiming::new(TIMEOUT, rank, 3)
    }

    fn log(term: u64, index: u64) -> LogId {
        log_id(term, index)
    }

    fn grants_pre_vote(
        since_leader_contact: Duration,
        theirs: Option<LogId>,
        mine: Option<LogId>,
    ) -> bool {
        voter(0).grants_pre_vote(since_leader_contact, theirs, mine)
    }

    #[test]
    fn election_timeouts_are_staggered_and_exceed_pre_vote_threshold() {
        let waits: Vec<Duration> = (0..3).map(|rank| voter(rank).election_timeout()).collect();
        for pair in waits.windows(2) {
            assert!(pair[1] >= pair[0] + voter(0).heartbeat_interval() * 2, "{waits:?}");
        }
        assert!(voter(2).grants_pre_vote(waits[0], Some(log(1, 5)), Some(log(1, 5))));
        assert_eq!(ElectionTiming::new(TIMEOUT, 0, 1).election_timeout(), Duration::ZERO);
    }

    #[test]
    fn pre_vote_is_denied_until_leader_contact_times_out() {
        let just_now = Duration::from_millis(999);
        assert!(!grants_pre_vote(just_now, Some(log(9, 9)), Some(log(1, 1))));
        assert!(grants_pre_vote(TIMEOUT, Some(log(9, 9)), Some(log(1, 1))));
    }

    #[test]
    fn pre_vote_is_denied_to_candidate_with_older_log() {
        assert!(!grants_pre_vote(TIMEOUT, Some(log(2, 4)), Some(log(2, 5))));
        assert!(!grants_pre_vote(TIMEOUT, Some(log(1, 9)), Some(log(2, 5))));
        assert!(!grants_pre_vote(TIMEOUT, None, Some(log(1, 0))));
        assert!(grants_pre_vote(TIMEOUT, Some(log(2, 5)), Some(log(2, 5))));
        assert!(grants_pre_vote(TIMEOUT, None, None));
    }

    #[test]
    fn a_majority_is_more_than_half() {
        assert!(!voter(0).is_majority(1));
        assert!(voter(0).is_majority(2));
        assert!(!ElectionTiming::new(TIMEOUT, 0, 4).is_majority(2));
        assert!(ElectionTiming::new(TIMEOUT, 0, 1).is_majority(1));
    }

    #[test]
    fn leadership_lapses_after_two_timeouts_without_majority() {
        assert!(voter(0).leads(None));
        assert!(voter(0).leads(Some(TIMEOUT * 2)));
        assert!(!voter(0).leads(Some(TIMEOUT * 2 + Duration::from_millis(1))));
    }

    #[test]
    fn heartbeat_pause_outlasts_election_timeouts_then_ends() {
        let speaks: Vec<bool> = (0..160)
            .map(|tenth| voter(0).may_send_heartbeats(Some(TIMEOUT / 10 * tenth)))
            .collect();
        let silent = speaks.iter().skip_while(|speaks| **speaks).take_while(|speaks| !**speaks);
        let silent = TIMEOUT / 10 * u32::try_from(silent.count()).unwrap();
        assert!(silent > voter(2).election_timeout() * 2, "{silent:?}");
        assert!(speaks[0] && speaks[81], "heartbeats must be sent before and after the pause");
    }

    #[test]
    fn leader_without_majority_suspends_heartbeats() {
        assert!(!voter(0).may_send_heartbeats(Some(TIMEOUT * 4)));
    }

    #[test]
    fn pre_vote_is_denied_right_after_leader_contact() {
        let end = Some(log(1, 5));
        assert!(!grants_pre_vote(Duration::ZERO, end, end));
    }

    /// The other voters have had time to elect a new leader.
    #[test]
    fn leader_without_majority_is_not_active_controller() {
        assert!(!voter(0).leads(Some(TIMEOUT * 3)));
    }

    /// In an idle quorum all logs have the same length.
    #[test]
    fn pre_vote_is_granted_to_candidate_with_equal_log() {
        let end = Some(log(1, 5));
        assert!(grants_pre_vote(TIMEOUT, end, end));
    }
}
