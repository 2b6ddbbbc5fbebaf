//! A voter's timer, which triggers heartbeats and elections.

use openraft::async_runtime::WatchReceiver as _;
use openraft::{Instant as _, RaftMetrics, ServerState};
use tokio::task::JoinSet;
use tokio::time::{Duration, MissedTickBehavior, interval, timeout};
use tracing::{debug, info};

use super::contacts::Contacts;
use super::elections::ElectionTiming;
use super::network::Network;
use super::rejoin::Rejoin;
use super::standing::Standing;
use super::state_machine::Raft;
use super::store::LogStore;
use super::types::Types;

/// Returns the time since a majority last responded to this leader.
pub(super) fn since_quorum_ack(metrics: &RaftMetrics<Types>) -> Option<Duration> {
    // A sole voter is its own majority, but openraft notes that only when an observer responds.
    let has_peers = metrics.membership_config.voter_ids().nth(1).is_some();
    metrics.last_quorum_acked.filter(|_| has_peers).map(|at| at.elapsed())
}

pub(super) struct RaftTimer {
    pub(super) raft: Raft,
    pub(super) timing: ElectionTiming,
    pub(super) contacts: Contacts,
    pub(super) network: Network,
    pub(super) store: LogStore,
    pub(super) rejoin: Rejoin,
}

/// This node's role according to openraft's metrics.
struct Role {
    id: u64,
    is_leader: bool,
    is_voter: bool,
    since_quorum_ack: Option<Duration>,
}

impl RaftTimer {
    /// Runs for as long as openraft does.
    pub(super) async fn run(self) {
        let mut heartbeat_interval = interval(self.timing.heartbeat_interval());
        heartbeat_interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            heartbeat_interval.tick().await;
            let role = self.role();
            let went_on = if role.is_leader {
                self.lead(&role).await
            } else {
                self.contacts.set_silent(false);
                self.follow(&role).await
            };
            if !went_on {
                return;
            }
        }
    }

    fn role(&self) -> Role {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        Role {
            id: metrics.id,
            is_leader: metrics.state == ServerState::Leader,
            // A candidate votes for itself, which an incomplete voter may not.
            is_voter: membership.voter_ids().any(|voter| voter == metrics.id)
                && self.rejoin.standing() == Standing::Complete,
            since_quorum_ack: since_quorum_ack(&metrics),
        }
    }

    async fn lead(&self, role: &Role) -> bool {
        let is_silent = !self.timing.may_send_heartbeats(role.since_quorum_ack);
        if is_silent && !self.contacts.is_silent() {
            info!("no response from a majority of voters; stepping down as quorum leader");
        }
        self.contacts.set_silent(is_silent);
        // For a leader, a majority's acknowledgement counts as leader contact.
        if let Some(since) = role.since_quorum_ack {
            self.contacts.heard(since);
        }
        self.raft.trigger().heartbeat().await.is_ok()
    }

    async fn follow(&self, role: &Role) -> bool {
        if !role.is_voter || self.contacts.since_leader_contact() < self.timing.election_timeout() {
            return true;
        }
        let stands = self.pre_vote(role.id).await;
        self.contacts.heard(Duration::ZERO);
        if !stands {
            debug!("pre-vote rejected by a majority of voters");
            return true;
        }
        info!("election timeout and pre-vote granted; becoming a candidate");
        self.raft.trigger().elect(false).await.is_ok()
    }

    /// Returns true if a majority, including this voter, grants a pre-vote.
    async fn pre_vote(&self, me: u64) -> bool {
        let last = self.store.last();
        let limit = self.timing.pre_vote_timeout();
        let mut requested = JoinSet::new();
        for voter in self.network.voters.keys().copied().filter(|voter| *voter != me) {
            let network = self.network.clone();
            requested.spawn(async move { network.pre_vote(voter, last, limit).await });
        }
        let mut willing = 1;
        let counted = async {
            while !self.timing.is_majority(willing) {
                match requested.join_next().await {
                    Some(response) => willing += usize::from(response.unwrap_or(false)),
                    None => return false,
                }
            }
            true
        };
        timeout(limit, counted).await.unwrap_or(false)
    }
}
