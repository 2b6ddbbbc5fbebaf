//! Episodes about ISR membership: high-latency followers, premature expansion, and delayed or lost
//! `AlterPartition` requests.

use cluster::relay::{ErrorCode, Message};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::faults::{
    Candidate, Heal, Nodes as _, block, delay, down, isr_requests, isr_responses, on, responses,
};
use super::{Episode, EpisodeConfig, MAX_LAG_MS, set_min_isr};
use crate::faults::FaultKind;
use crate::nodes::partition::PartitionKind::{BrokerOnly, ControllerOnly, LeaderFromFollowers};
use crate::nodes::selector::Selector::{self, Controllers};
use crate::program::condition::Condition::{
    Alive, Commits, Fenced, Intercepted, IsrHas, IsrIs, IsrLacks, LeaderIsNot,
};
use crate::program::constructors::NodeFault::{Kill, PowerOff, Stop};
use crate::program::step::Action;

/// Values of `replica.lag.time.max.ms` that suit the high-latency follower episode: several fetch
/// round trips long, yet short enough for a brief run.
const SLOW_FOLLOWER_LAG_MS: std::ops::RangeInclusive<u64> = 700..=3_000;
/// Maximum one-way delay of a high-latency follower. Also capped at the lag limit divided by
/// `LAG_TO_DELAY_RATIO`.
const MAX_DELAY_MS: u64 = 100;
const LAG_TO_DELAY_RATIO: u64 = 7;
/// Time allowed for fencing beyond the session timeout. The failed node may have been the
/// controller.
const FENCED_MS: u64 = 2_500;
/// Time for which the leader runs without a follower, so that the follower misses records.
const TAIL_MS: std::ops::RangeInclusive<u64> = 300..=900;
/// Time allowed for a follower to retry after its fetch times out.
const FETCH_RETRY_MS: u64 = 700;
/// Time for the observer to sample all replicas several times.
const SAMPLING_MS: u64 = 900;

impl EpisodeConfig {
    /// Returns true if the run allows adding latency to a follower that stays in sync.
    pub(super) fn allows_slow_follower(&self) -> bool {
        SLOW_FOLLOWER_LAG_MS.contains(&self.lag_ms)
            && self.fetches_whole
            && self.has(FaultKind::IMPAIR)
    }

    /// Returns true if a follower that gets no response retries its fetch within the lag limit.
    pub(super) const fn retries_fetch_within_lag(&self) -> bool {
        self.lag_ms <= MAX_LAG_MS && self.fetch_timeout_ms + FETCH_RETRY_MS <= self.lag_ms
    }
}

impl Episode<'_> {
    /// Adds latency to a follower. It counts as in sync while each fetch reaches the leader's log
    /// end offset as of its previous fetch, so it must stay in the ISR (R8). If it is outside the
    /// ISR, the leader must wait for it to rejoin even though other followers are faster (R17).
    pub(super) fn slow_follower_stays_in_sync(&mut self, follower: &'static str) {
        let returns = self.rng.random_bool(0.6);
        if returns {
            self.inject_one_of(down(follower, &[follower]));
            self.try_await(self.of(IsrLacks, follower), 3_000);
        }
        let delay_ms = MAX_DELAY_MS.min(self.config.lag_ms / LAG_TO_DELAY_RATIO);
        let is_delayed = self.inject_one_of([delay(follower, "L", delay_ms)]);
        if returns {
            self.undo_one();
        }
        if is_delayed {
            self.sleep_ms(self.config.lag_ms + 500);
            self.try_await(Alive(follower.selectors()), 3_000);
            self.then_expect(self.of(IsrHas, follower), 5_000);
        }
    }

    /// Forces a follower out of the ISR, and returns the heal that lets it back.
    pub(super) fn leaves(&mut self, follower: &'static str) -> Option<Heal> {
        let falls = self.falls_behind(&[follower]);
        if !self.inject_one_of(falls) {
            return None;
        }
        let limit_ms = self.config.session_ms + FENCED_MS;
        self.try_await(self.of(IsrLacks, follower), limit_ms);
        // The leader must not wait for a replica that is ineligible for the ISR (R17).
        self.expect_progress(0);
        Some(self.state.undo.remove(0))
    }

    /// Holds the `AlterPartition` request or response of an ISR expansion while the partition's
    /// state changes.
    pub(super) fn isr_change_is_late(&mut self, follower: &'static str) {
        let Some(comes_back) = self.leaves(follower) else { return };
        let holds_response = self.rng.random_bool(0.4);
        let hold = if holds_response { isr_responses() } else { isr_requests() }.hold();
        self.intercept_after(&hold, comes_back);
        let other = self.state.followers.get(1).copied().filter(|_| self.rng.random_bool(0.5));
        if holds_response && self.rng.random_bool(0.5) {
            // The controller has added the follower, so the leader must already count it (R9).
            self.inject_one_of([block(LeaderFromFollowers, follower, "L")]);
            self.wait(700);
        } else if holds_response {
            // Remove the follower again, so that the response is stale on arrival (R12). If the
            // request would time out before fencing, only a controlled shutdown is fast enough.
            let is_patient = self.config.controller_timeout_ms > self.config.session_ms + FENCED_MS;
            let down = down(follower, &[follower]).into_iter();
            self.inject_one_of(down.filter(|one| is_patient || one.is(FaultKind::STOP)));
            self.try_await(self.of(IsrLacks, follower), 2_000);
            self.undo_one();
            self.wait(100);
            return self.expect_progress(0);
        } else if let Some(other) = other {
            // Change the partition epoch before the request arrives (R35).
            let fenced = down(other, &[other]).into_iter();
            self.inject_one_of(fenced.chain([block(ControllerOnly, other, Controllers)]));
            self.try_await(self.of(IsrLacks, other), 2_000);
        } else {
            return self.follower_restarts(follower);
        }
        self.undo_one();
        self.wait(500);
    }

    /// Restarts the follower and disconnects it from the leader while its ISR expansion is pending.
    /// It may have lost data, so neither the leader (R3) nor the controller (R36) may rely on state
    /// from its previous broker epoch.
    fn follower_restarts(&mut self, follower: &'static str) {
        // Pause writes, because new records would reveal to the leader that the follower is
        // lagging.
        self.push(Action::Writes(false));
        self.inject_one_of([block(BrokerOnly, follower, "L")]);
        let ways = [PowerOff, Stop, Kill].into_iter().filter(|it| self.config.has(it.kind()));
        if let Some(way) = ways.collect::<Vec<_>>().choose(self.rng) {
            let fault = on(*way, follower);
            self.attempt(fault.action());
            self.try_await(Fenced(follower.selectors()), self.config.session_ms + FENCED_MS);
            self.attempt(fault.heal().action);
            self.try_await(Alive(follower.selectors()), 3_000);
        }
        self.undo_one();
        self.sleep_ms(SAMPLING_MS);
    }

    /// Holds Fetch responses to a lagging follower, which must not join the ISR merely by fetching
    /// (R1, R5). Kills the leader if it does.
    pub(super) fn lagging_follower_gets_no_responses(&mut self, follower: &'static str) {
        let Some(comes_back) = self.leaves(follower) else { return };
        let tail_ms = self.rng.random_range(TAIL_MS);
        self.sleep_ms(tail_ms);
        self.intercept_after(&responses(Message::FETCH, "L", follower).hold(), comes_back);
        self.kill_leader_if_follower_joins(follower, "L");
    }

    /// Injects `rule`, executes `heal`, and waits for a message to be intercepted.
    fn intercept_after(&mut self, rule: &Candidate, heal: Heal) {
        self.inject_one_of([rule.clone()]);
        self.attempt(heal.action);
        self.await_interception(rule);
    }

    fn await_interception(&mut self, rule: &Candidate) {
        self.try_await(Intercepted(rule.step.label().to_owned()), 3_000);
    }

    /// Kills the leader if the follower joins the ISR although its Fetch responses are held.
    fn kill_leader_if_follower_joins(&mut self, follower: &str, leader: &str) {
        self.try_await(self.of(IsrHas, follower), 500);
        self.then_sleep_ms(SAMPLING_MS);
        if self.config.has(FaultKind::KILL) {
            let kill = on(Kill, leader);
            self.then_attempt(kill.action());
            self.then_await(self.of(LeaderIsNot, leader), 3_000);
            self.state.undo.push(kill.heal());
        }
    }

    /// Holds Fetch responses to a follower that keeps retrying. It must leave the ISR so that
    /// pending writes can commit (R6).
    pub(super) fn in_sync_follower_gets_no_responses(&mut self, follower: &'static str) {
        if self.inject_one_of([responses(Message::FETCH, "L", follower)
            .hold()
            .taking_out(&[follower])])
        {
            self.sleep_ms(SAMPLING_MS);
            self.expect_progress(2 * self.config.lag_ms);
        }
    }

    /// Restarts a former leader with a divergent log tail, and holds the Fetch response that
    /// reports the divergence. Its fetch offset must not count as replication progress (R7). Kills
    /// the new leader if it joins the ISR.
    pub(super) fn returns_with_tail(&mut self) {
        self.inject_one_of([block(
            BrokerOnly,
            "L",
            Selector::Followers(self.state.partition.clone()),
        )]);
        self.wait(500);
        self.inject(&on(Kill, "L"));
        self.try_await(self.of(LeaderIsNot, "L"), 3_000);
        self.bind_leader("N");
        // Producers retry unacknowledged records, so the new leader's log soon reaches the same
        // length.
        self.wait(300);
        self.push(Action::Writes(false));
        let hold = responses(Message::FETCH, "N", "L").hold();
        self.inject_one_of([hold.clone()]);
        while self.state.undo.len() > 1 {
            self.undo_one();
        }
        self.await_interception(&hold);
        self.kill_leader_if_follower_joins("L", "N");
    }

    /// Drops an `AlterPartition` request (R16) or rejects it temporarily (R15). The leader must
    /// retry once the fault is healed.
    pub(super) fn isr_change_is_lost(&mut self, follower: &'static str) {
        let Some(comes_back) = self.leaves(follower) else { return };
        let (rule, is_rejected) = match self.rng.random_range(0..6) {
            0 | 1 => (isr_requests().reject(ErrorCode::INELIGIBLE_REPLICA), true),
            2 if self.config.has(FaultKind::KILL) => {
                return self.isr_change_is_rejected(comes_back);
            }
            // Drop the request, because a held one would still arrive and succeed.
            _ => (isr_requests().drop(), false),
        };
        self.intercept_after(&rule, comes_back);
        // The leader notices a lost request only when the controller dies or the request times out.
        if is_rejected {
            self.wait(500);
        } else if self.rng.random_bool(0.5)
            && self.config.has(FaultKind::KILL)
            && self.config.allows_any_node()
        {
            self.bind(&["C"], Selector::Controller);
            self.inject(&on(Kill, "C"));
            self.wait(300);
        } else {
            self.sleep_ms(self.config.controller_timeout_ms + 300);
        }
    }

    /// Rejects `AlterPartition` as stale. The leader must not retry until it has newer metadata
    /// (R14). Killing it then forces a metadata change.
    fn isr_change_is_rejected(&mut self, comes_back: Heal) {
        self.intercept_after(&isr_requests().reject(ErrorCode::INVALID_UPDATE_VERSION), comes_back);
        self.wait(600);
        self.undo_one();
        self.inject(&on(Kill, "L"));
    }

    /// Shrinks the ISR to the leader while writes are pending. The shrink alone must advance the
    /// high watermark, since no fetch or append follows (R13).
    pub(super) fn leader_is_alone(&mut self) {
        let Some((topic, _)) = self.state.partition.split() else { return };
        let alone = block(BrokerOnly, &self.state.followers, "L");
        self.attempt(set_min_isr(topic, 1));
        self.state
            .undo
            .push(Heal { action: set_min_isr(topic, self.config.min_isr), away: Vec::new() });
        self.state.undo.push(alone.heal());
        self.then_await(self.of(IsrHas, ("L", &self.state.followers)), 3_000);
        self.then_attempt(alone.action());
        self.then_sleep_ms(100);
        self.then(Action::Writes(false));
        self.then_await(self.of(IsrIs, "L"), 3_000);
        self.then_expect(Commits(self.state.partition.clone()), self.config.commit_limit_ms());
    }
}
