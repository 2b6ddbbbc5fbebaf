//! Episodes about node outages: long downtime, whole-cluster failure and failover.

use cluster::relay::Message;
use rand::RngExt as _;

use super::faults::{Candidate, Nodes as _, block, down, down_at_once, on, responses};
use super::{Episode, EpisodeConfig};
use crate::faults::FaultKind;
use crate::nodes::partition::PartitionKind::BrokerOnly;
use crate::nodes::selector::Selector::{self, Controllers, Followers, Leader};
use crate::program::condition::Condition::{Alive, IsrHas, IsrIs, LeaderIs, LeaderIsNot};
use crate::program::constructors::NodeFault::{BeginStop, Kill};
use crate::program::step::{Action, Step};

/// Downtime long enough for segments to be rolled, compacted and deleted.
const LONG_MS: std::ops::RangeInclusive<u64> = 2_000..=4_500;
/// Time allowed for leader election beyond the session timeout. The controllers may have to fail
/// over first.
const ELECTION_MS: u64 = 12_000;
/// Names of brokers without a replica.
const OUTSIDERS: [&str; 4] = ["N", "O", "P", "Q"];
/// Maximum number of partitions whose leaders are checked.
const MAX_CHECKED_PARTITIONS: usize = 3;

impl EpisodeConfig {
    /// Returns true if the run allows killing a leader during a reassignment.
    pub(super) fn allows_reassignment(&self) -> bool {
        self.outsiders > 0
            && self.has(FaultKind::REASSIGN)
            && self.has(FaultKind::KILL)
            && self.allows_shape(BrokerOnly)
            && self.allows_any_node()
    }
}

impl Episode<'_> {
    /// Like `inject_one_of`, but the fault is injected only if the previous step succeeded.
    fn then_inject_one_of(&mut self, candidates: impl IntoIterator<Item = Candidate>) -> bool {
        let is_broken = self.inject_one_of(candidates);
        if is_broken {
            self.chain();
        }
        is_broken
    }

    /// Brings a follower back after a long outage, then makes it the leader.
    pub(super) fn returns_after_long(&mut self, follower: &'static str) {
        if !self.inject_one_of(down(follower, &[follower])) {
            return;
        }
        let away_ms = self.rng.random_range(LONG_MS);
        self.sleep_ms(away_ms);
        self.undo_one();
        self.try_await(self.of(IsrHas, follower), 5_000);
        let others = self.state.followers.iter().filter(|other| **other != follower);
        let others: Vec<&str> = others.copied().collect();
        if self.inject_one_of(down(("L", others), &[])) {
            self.try_await(self.of(LeaderIs, follower), 3_000);
            self.wait(1_000);
        }
    }

    /// Fails all nodes at once, as in a rack power loss. Alternatively pauses them, possibly past
    /// the session timeout, so that former leaders are re-elected without a restart.
    pub(super) fn all_die(&mut self) {
        self.wait(1_500);
        self.inject_one_of(down_at_once(Selector::All));
        let fault = self.steps.last().and_then(Step::fault);
        let is_paused = fault == Some(FaultKind::PAUSE);
        let session_ms = self.config.session_ms;
        self.wait(if is_paused { session_ms + 500 } else { 300 });
    }

    /// Fails the leader of a fully replicated partition, and expects a new leader.
    pub(super) fn leader_fails(&mut self) {
        self.try_await(self.of(IsrHas, ("L", &self.state.followers)), 5_000);
        let limit_ms = self.config.session_ms + ELECTION_MS;
        if self.then_inject_one_of(down("L", &[])) {
            self.then_expect(self.of(LeaderIsNot, "L"), limit_ms);
            self.wait(500);
        }
    }

    /// Fails the active controller. Its successor has had no heartbeat from that node, but must
    /// still fence it and elect new leaders for its partitions.
    pub(super) fn controller_fails(&mut self) {
        self.bind(&["C"], Selector::Controller);
        let keys = self.config.keys.iter().take(MAX_CHECKED_PARTITIONS);
        for (index, key) in keys.clone().enumerate() {
            let is_full = IsrHas(key.clone(), vec![Leader(key.clone()), Followers(key.clone())]);
            if index == 0 {
                self.try_await(is_full, 5_000);
            } else {
                self.then_await(is_full, 5_000);
            }
        }
        let limit_ms = self.config.session_ms + ELECTION_MS;
        if self.then_inject_one_of(down("C", &[])) {
            for partition in keys {
                self.then_expect(LeaderIsNot(partition.clone(), "C".selectors()), limit_ms);
            }
            self.wait(500);
        }
    }

    /// Fails the leader and a follower together. A surviving replica must be elected (R27).
    pub(super) fn two_fail(&mut self, follower: &'static str) {
        let others = self.state.followers.iter().copied().filter(|other| *other != follower);
        let others = others.collect::<Vec<_>>();
        self.try_await(self.of(IsrHas, ("L", (follower, &others))), 5_000);
        let limit_ms = self.config.session_ms + ELECTION_MS;
        if self.then_inject_one_of(down_at_once(("L", follower))) {
            self.then_expect(self.of(LeaderIs, &others), limit_ms);
        }
    }

    /// Makes two successive leaders write different records at the same offsets. The first leader's
    /// records reach one follower, and the second leader's records reach none. When the second
    /// leader returns, truncation needs several rounds of epoch comparison (R21 to R23, KIP-279).
    pub(super) fn two_tails(&mut self, second: &'static str) {
        // Replica order decides the next leader. If it is not `second`, this is just another
        // election.
        self.inject_one_of([block(
            BrokerOnly,
            second,
            ("L", Followers(self.state.partition.clone())),
        )]);
        self.wait(300);
        if !self.inject_one_of(down("L", &[]).into_iter().take(1)) {
            return;
        }
        self.try_await(self.of(LeaderIs, second), 3_000);
        self.then_sleep_ms(250);
        self.attempt(on(Kill, "L").heal().action);
        self.try_await(Alive("L".selectors()), 3_000);
        self.push(Action::Writes(false));
        self.inject_one_of(down(second, &[]).into_iter().take(1));
        self.try_await(self.of(LeaderIsNot, second), 3_000);
    }

    /// Kills a node during controlled shutdown, as a process supervisor does after a timeout. The
    /// node must then restart normally.
    pub(super) fn dies_while_stopping(&mut self, follower: &'static str) {
        // Hold heartbeat responses to prolong the shutdown, which otherwise completes within
        // milliseconds.
        let hold = responses(Message::BROKER_HEARTBEAT, Controllers, follower).hold();
        let is_heard = !self.inject_one_of([hold]);
        self.attempt(on(BeginStop, follower).action());
        self.wait(if is_heard { 20 } else { 600 });
        self.inject(&on(Kill, follower).taking_out(&[follower]));
        while !self.state.undo.is_empty() {
            self.undo_one();
        }
        self.try_await(self.of(IsrHas, follower), 5_000);
    }

    /// Kills the leader during a reassignment whose new replica cannot fetch yet. The next leader
    /// must complete the reassignment (KIP-455).
    pub(super) fn leader_fails_during_reassignment(&mut self) {
        // The new replica replaces the second follower.
        let [first, _, others @ ..] = &self.state.followers[..] else { return };
        let names: Vec<&str> = OUTSIDERS.into_iter().take(self.config.outsiders as usize).collect();
        let Some(new) = names.first() else { return };
        let replicas = (("L", first), (others.to_vec(), new)).selectors();
        let (blocked, kill) = (block(BrokerOnly, new, ("L", &self.state.followers)), on(Kill, "L"));
        self.state.undo.extend([blocked.heal(), kill.heal()]);
        self.bind(&names, Selector::Outsiders(self.state.partition.clone()));
        self.then_attempt(blocked.action());
        self.then_attempt(Action::Reassign(self.state.partition.clone(), replicas.clone()));
        self.then_sleep_ms(200);
        self.then_attempt(kill.action());
        self.then_await(self.of(LeaderIsNot, "L"), 5_000);
        self.then_attempt(kill.heal().action);
        self.then_attempt(blocked.heal().action);
        self.then_expect(self.of(IsrIs, replicas), self.config.recovery_limit_ms);
    }
}
