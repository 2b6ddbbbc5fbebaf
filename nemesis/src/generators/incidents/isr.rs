//! Incidents about ISR membership: high-latency followers, premature expansion, and delayed or lost
//! `AlterPartition` requests.

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::faults::{FaultPair, Heal, cut, down, message, one};
use super::{Ground, Incident, MAX_LAG_MS};

/// Values of `replica.lag.time.max.ms` that suit the high-latency follower incident: several fetch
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

impl Ground {
    /// Returns true if the run allows adding latency to a follower that stays in sync.
    pub(super) fn allows_slow_follower(&self) -> bool {
        SLOW_FOLLOWER_LAG_MS.contains(&self.lag_ms) && self.fetches_whole && self.has("impair")
    }

    /// Returns true if a follower that gets no response retries its fetch within the lag limit.
    pub(super) const fn retries_fetch_within_lag(&self) -> bool {
        self.lag_ms <= MAX_LAG_MS && self.fetch_timeout_ms + FETCH_RETRY_MS <= self.lag_ms
    }
}

impl Incident<'_> {
    /// Adds latency to a follower. It counts as in sync while each fetch reaches the leader's log
    /// end offset as of its previous fetch, so it must stay in the ISR (R8). If it is outside the
    /// ISR, the leader must wait for it to rejoin even though other followers are faster (R17).
    pub(super) fn slow_follower_stays_in_sync(&mut self, follower: &'static str) {
        let partition = self.partition;
        let returns = self.rng.random_bool(0.6);
        if returns {
            self.inject_one_of(down(follower, &[follower]));
            self.attempt(format!("await isr of {partition} lacks {follower} within 3s"));
        }
        let delay_ms = MAX_DELAY_MS.min(self.config.lag_ms / LAG_TO_DELAY_RATIO);
        let link = format!("{follower} from L by delay={delay_ms}ms");
        let is_delayed =
            self.inject_one_of([one("impair", format!("impair {link}"), format!("repair {link}"))]);
        if returns {
            self.undo_one();
        }
        if is_delayed {
            self.steps.push(format!("wait {}ms", self.config.lag_ms + 500));
            self.attempt(format!("await {follower} is alive within 3s"));
            self.steps.push(format!("then expect isr of {partition} has {follower} within 5s"));
        }
    }

    /// Forces a follower out of the ISR, and returns the heal that lets it back.
    pub(super) fn leaves(&mut self, follower: &'static str) -> Option<Heal> {
        let falls = self.falls_behind(follower, &[follower]);
        if !self.inject_one_of(falls) {
            return None;
        }
        let limit_ms = self.config.session_ms + FENCED_MS;
        self.attempt(format!(
            "await isr of {} lacks {follower} within {limit_ms}ms",
            self.partition
        ));
        // The leader must not wait for a replica that is ineligible for the ISR (R17).
        self.expect_progress(0);
        Some(self.undo.remove(0))
    }

    /// Holds the `AlterPartition` request or response of an ISR expansion while the partition's
    /// state changes.
    pub(super) fn isr_change_is_late(&mut self, follower: &'static str) {
        let partition = self.partition;
        let Some(comes_back) = self.leaves(follower) else { return };
        let holds_response = self.rng.random_bool(0.4);
        let label = if holds_response {
            "answers AlterPartition from controllers to L"
        } else {
            "requests AlterPartition from L to controllers"
        };
        self.inject_one_of([message("hold", label)]);
        self.attempt(comes_back.step);
        self.attempt(format!("await {label} stopped within 3s"));
        let other = self.followers.get(1).copied().filter(|_| self.rng.random_bool(0.5));
        if holds_response && self.rng.random_bool(0.5) {
            // The controller has added the follower, so the leader must already count it (R9).
            self.inject_one_of([cut(&format!("{follower} from L"))]);
            self.wait(700);
        } else if holds_response {
            // Remove the follower again, so that the response is stale on arrival (R12). If the
            // request would time out before fencing, only a controlled shutdown is fast enough.
            let is_patient = self.config.controller_timeout_ms > self.config.session_ms + FENCED_MS;
            let down = down(follower, &[follower]).into_iter();
            self.inject_one_of(down.filter(|one| is_patient || one.fault == "stop"));
            self.attempt(format!("await isr of {partition} lacks {follower} within 2s"));
            self.undo_one();
            self.wait(100);
            return self.expect_progress(0);
        } else if let Some(other) = other {
            // Change the partition epoch before the request arrives (R35).
            let fenced = down(other, &[other]).into_iter();
            self.inject_one_of(
                fenced.chain([cut(&format!("{other} from controllers on controllers"))]),
            );
            self.attempt(format!("await isr of {partition} lacks {other} within 2s"));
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
        self.steps.push("writes off".to_owned());
        self.inject_one_of([cut(&format!("{follower} from L on brokers"))]);
        let ways = [("power-off", "power-on"), ("stop", "start"), ("kill", "start")];
        let ways: Vec<_> = ways.into_iter().filter(|(fault, _)| self.config.has(fault)).collect();
        if let Some((fault, heal)) = ways.choose(self.rng) {
            let limit_ms = self.config.session_ms + FENCED_MS;
            self.attempt(format!("{fault} {follower}"));
            self.attempt(format!("await {follower} is gone within {limit_ms}ms"));
            self.attempt(format!("{heal} {follower}"));
            self.attempt(format!("await {follower} is alive within 3s"));
        }
        self.undo_one();
        self.steps.push(format!("wait {SAMPLING_MS}ms"));
    }

    /// Holds Fetch responses to a lagging follower, which must not join the ISR merely by fetching
    /// (R1, R5). Kills the leader if it does.
    pub(super) fn lagging_follower_gets_no_responses(&mut self, follower: &'static str) {
        let Some(comes_back) = self.leaves(follower) else { return };
        let tail_ms = self.rng.random_range(TAIL_MS);
        self.steps.push(format!("wait {tail_ms}ms"));
        let label = format!("answers Fetch from L to {follower}");
        self.inject_one_of([message("hold", &label)]);
        self.attempt(comes_back.step);
        self.kill_leader_if_follower_joins(follower, "L");
    }

    /// Waits for a Fetch response to `follower` to be held. Kills the leader if the follower joins
    /// the ISR anyway.
    fn kill_leader_if_follower_joins(&mut self, follower: &str, leader: &str) {
        let partition = self.partition;
        self.attempt(format!("await answers Fetch from {leader} to {follower} stopped within 3s"));
        self.attempt(format!("await isr of {partition} has {follower} within 500ms"));
        self.steps.push(format!("then wait {SAMPLING_MS}ms"));
        if self.config.has("kill") {
            self.steps.push(format!("then try kill {leader}"));
            self.steps
                .push(format!("then try await leader of {partition} is not {leader} within 3s"));
            self.undo.push(Heal { step: format!("start {leader}"), away: Vec::new() });
        }
    }

    /// Holds Fetch responses to a follower that keeps retrying. It must leave the ISR so that
    /// pending writes can commit (R6).
    pub(super) fn in_sync_follower_gets_no_responses(&mut self, follower: &'static str) {
        let hold = message("hold", &format!("answers Fetch from L to {follower}"));
        let undo = Heal { away: vec![follower], ..hold.undo };
        if self.inject_one_of([FaultPair { undo, ..hold }]) {
            self.steps.push(format!("wait {SAMPLING_MS}ms"));
            self.expect_progress(2 * self.config.lag_ms);
        }
    }

    /// Restarts a former leader with a divergent log tail, and holds the Fetch response that
    /// reports the divergence. Its fetch offset must not count as replication progress (R7). Kills
    /// the new leader if it joins the ISR.
    pub(super) fn returns_with_tail(&mut self) {
        let partition = self.partition;
        self.inject_one_of([cut(&format!("L from followers of {partition} on brokers"))]);
        self.wait(500);
        self.kill("L");
        self.attempt(format!("await leader of {partition} is not L within 3s"));
        self.attempt(format!("let N = leader of {partition}"));
        // Producers retry unacknowledged records, so the new leader's log soon reaches the same
        // length.
        self.wait(300);
        self.steps.push("writes off".to_owned());
        self.inject_one_of([message("hold", "answers Fetch from N to L")]);
        while self.undo.len() > 1 {
            self.undo_one();
        }
        self.kill_leader_if_follower_joins("L", "N");
    }

    /// Drops an `AlterPartition` request (R16) or rejects it temporarily (R15). The leader must
    /// retry once the fault is healed.
    pub(super) fn isr_change_is_lost(&mut self, follower: &'static str) {
        let Some(comes_back) = self.leaves(follower) else { return };
        let request = "AlterPartition from L to controllers";
        let (verb, label) = match self.rng.random_range(0..6) {
            0 | 1 => ("refuse", format!("{request} with INELIGIBLE_REPLICA")),
            2 if self.config.has("kill") => return self.isr_change_is_rejected(&comes_back.step),
            // Drop the request, because a held one would still arrive and succeed.
            _ => ("lose", format!("requests {request}")),
        };
        self.inject_one_of([message(verb, &label)]);
        self.attempt(comes_back.step);
        self.attempt(format!("await {label} stopped within 3s"));
        // The leader notices a lost request only when the controller dies or the request times out.
        if verb == "refuse" {
            self.wait(500);
        } else if self.rng.random_bool(0.5) && self.config.has("kill") {
            self.attempt("let C = controller");
            self.kill("C");
            self.wait(300);
        } else {
            self.steps.push(format!("wait {}ms", self.config.controller_timeout_ms + 300));
        }
    }

    fn kill(&mut self, nodes: &str) {
        self.attempt(format!("kill {nodes}"));
        self.undo.push(Heal { step: format!("start {nodes}"), away: Vec::new() });
    }

    /// Rejects `AlterPartition` as stale. The leader must not retry until it has newer metadata
    /// (R14). Killing it then forces a metadata change.
    fn isr_change_is_rejected(&mut self, comes_back: &str) {
        let label = "AlterPartition from L to controllers with INVALID_UPDATE_VERSION";
        self.inject_one_of([message("refuse", label)]);
        self.attempt(comes_back);
        self.attempt(format!("await {label} stopped within 3s"));
        self.wait(600);
        self.undo_one();
        self.kill("L");
    }

    /// Shrinks the ISR to the leader while writes are pending. The shrink alone must advance the
    /// high watermark, since no fetch or append follows (R13).
    pub(super) fn leader_is_alone(&mut self) {
        let (partition, followers) = (self.partition, self.followers.join(","));
        let Some((topic, _)) = partition.split() else { return };
        let limit_ms = self.config.commit_limit_ms();
        let link = format!("{followers} from L on brokers");
        self.attempt(format!("configure {topic}-0 with min.insync.replicas=1"));
        self.undo.push(Heal {
            step: format!("configure {topic}-0 with min.insync.replicas={}", self.config.min_isr),
            away: Vec::new(),
        });
        self.undo.push(Heal { step: format!("reconnect {link}"), away: Vec::new() });
        for step in [
            format!("try await isr of {partition} has L,{followers} within 3s"),
            format!("try cut {link}"),
            "wait 100ms".to_owned(),
            "writes off".to_owned(),
            format!("try await isr of {partition} is L within 3s"),
            format!("expect hw of {partition} reaches end within {limit_ms}ms"),
        ] {
            self.steps.push(format!("then {step}"));
        }
    }
}
