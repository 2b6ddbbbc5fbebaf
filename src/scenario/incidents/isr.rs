//! Incidents about ISR membership: high-latency followers, premature expansion, and delayed or lost
//! `AlterPartition` requests.

use rand::RngExt as _;
use rand::seq::IndexedRandom as _;

use super::faults::{Move, Undo, cut, down, message, one};
use super::{Ground, Incident, MOST_LAG_MS};

/// Values of `replica.lag.time.max.ms` that suit the high-latency follower incident: several fetch
/// round trips long, yet short enough for a brief run.
const LAG_FROM_AFAR_MS: std::ops::RangeInclusive<u64> = 700..=3_000;
/// Maximum one-way delay of a high-latency follower. Also capped at the lag limit divided by
/// `AFAR_PART`.
const AFAR_MS: u64 = 100;
const AFAR_PART: u64 = 7;
/// Time allowed for fencing beyond the session timeout. The failed node may have been the
/// controller.
const FENCED_MS: u64 = 2_500;
/// Time for which the leader runs without a follower, so that the follower misses records.
const TAIL_MS: std::ops::RangeInclusive<u64> = 300..=900;
/// Time allowed for a follower to retry after its fetch times out.
const ASKS_AGAIN_MS: u64 = 700;
/// Time for the observer to sample all replicas several times.
const SEEN_MS: u64 = 900;

impl Ground {
    /// Returns true if the run allows adding latency to a follower that stays in sync.
    pub(super) fn has_afar(&self) -> bool {
        LAG_FROM_AFAR_MS.contains(&self.lag_ms) && self.fetches_whole && self.has("impair")
    }

    /// Returns true if a follower that gets no response retries its fetch within the lag limit.
    pub(super) const fn asks_within_lag(&self) -> bool {
        self.lag_ms <= MOST_LAG_MS && self.fetch_timeout_ms + ASKS_AGAIN_MS <= self.lag_ms
    }
}

impl Incident<'_> {
    /// Adds latency to a follower. It counts as in sync while each fetch reaches the leader's log
    /// end offset as of its previous fetch, so it must stay in the ISR (R8). If it is outside the
    /// ISR, the leader must wait for it to rejoin even though other followers are faster (R17).
    pub(super) fn keeps_up_from_afar(&mut self, follower: &'static str) {
        let key = self.key;
        let returns = self.rng.random_bool(0.6);
        if returns {
            self.break_with(down(follower, &[follower]));
            self.attempt(format!("await isr of {key} lacks {follower} within 3s"));
        }
        let delay_ms = AFAR_MS.min(self.ground.lag_ms / AFAR_PART);
        let link = format!("{follower} from L by delay={delay_ms}ms");
        let is_afar =
            self.break_with([one("impair", format!("impair {link}"), format!("repair {link}"))]);
        if returns {
            self.undo_one();
        }
        if is_afar {
            self.steps.push(format!("wait {}ms", self.ground.lag_ms + 500));
            self.attempt(format!("await {follower} is alive within 3s"));
            self.steps.push(format!("then expect isr of {key} has {follower} within 5s"));
        }
    }

    /// Forces a follower out of the ISR, and returns the heal that lets it back.
    pub(super) fn leaves(&mut self, follower: &'static str) -> Option<Undo> {
        let falls = self.falls_behind(follower, &[follower]);
        if !self.break_with(falls) {
            return None;
        }
        let limit_ms = self.ground.session_ms + FENCED_MS;
        self.attempt(format!("await isr of {} lacks {follower} within {limit_ms}ms", self.key));
        // The leader must not wait for a replica that is ineligible for the ISR (R17).
        self.goes_on(0);
        Some(self.undo.remove(0))
    }

    /// Holds the `AlterPartition` request or response of an ISR expansion while the partition's
    /// state changes.
    pub(super) fn isr_change_is_late(&mut self, follower: &'static str) {
        let key = self.key;
        let Some(comes_back) = self.leaves(follower) else { return };
        let answered = self.rng.random_bool(0.4);
        let words = if answered {
            "answers AlterPartition from controllers to L"
        } else {
            "requests AlterPartition from L to controllers"
        };
        self.break_with([message("hold", words)]);
        self.attempt(comes_back.step);
        self.attempt(format!("await {words} stopped within 3s"));
        let other = self.followers.get(1).copied().filter(|_| self.rng.random_bool(0.5));
        if answered && self.rng.random_bool(0.5) {
            // The controller has added the follower, so the leader must already count it (R9).
            self.break_with([cut(&format!("{follower} from L"))]);
            self.wait(700);
        } else if answered {
            // Remove the follower again, so that the response is stale on arrival (R12). If the
            // request would time out before fencing, only a controlled shutdown is fast enough.
            let is_patient = self.ground.controller_timeout_ms > self.ground.session_ms + FENCED_MS;
            let down = down(follower, &[follower]).into_iter();
            self.break_with(down.filter(|one| is_patient || one.fault == "stop"));
            self.attempt(format!("await isr of {key} lacks {follower} within 2s"));
            self.undo_one();
            self.wait(100);
            return self.goes_on(0);
        } else if let Some(other) = other {
            // Change the partition epoch before the request arrives (R35).
            let fenced = down(other, &[other]).into_iter();
            self.break_with(
                fenced.chain([cut(&format!("{other} from controllers on controllers"))]),
            );
            self.attempt(format!("await isr of {key} lacks {other} within 2s"));
        } else {
            return self.starts_again(follower);
        }
        self.undo_one();
        self.wait(500);
    }

    /// Restarts the follower and disconnects it from the leader while its ISR expansion is pending.
    /// It may have lost data, so neither the leader (R3) nor the controller (R36) may rely on state
    /// from its previous broker epoch.
    fn starts_again(&mut self, follower: &'static str) {
        // New records would reveal to the leader that the follower is lagging.
        self.steps.push("writes off".to_owned());
        self.break_with([cut(&format!("{follower} from L on brokers"))]);
        let ways = [("power-off", "power-on"), ("stop", "start"), ("kill", "start")];
        let ways: Vec<_> = ways.into_iter().filter(|(fault, _)| self.ground.has(fault)).collect();
        if let Some((fault, heal)) = ways.choose(self.rng) {
            let limit_ms = self.ground.session_ms + FENCED_MS;
            self.attempt(format!("{fault} {follower}"));
            self.attempt(format!("await {follower} is gone within {limit_ms}ms"));
            self.attempt(format!("{heal} {follower}"));
            self.attempt(format!("await {follower} is alive within 3s"));
        }
        self.undo_one();
        self.steps.push(format!("wait {SEEN_MS}ms"));
    }

    /// Holds Fetch responses to a lagging follower, which must not join the ISR merely by fetching
    /// (R1, R5). Kills the leader if it does.
    pub(super) fn asks_in_vain(&mut self, follower: &'static str) {
        let Some(comes_back) = self.leaves(follower) else { return };
        let tail_ms = self.rng.random_range(TAIL_MS);
        self.steps.push(format!("wait {tail_ms}ms"));
        let words = format!("answers Fetch from L to {follower}");
        self.break_with([message("hold", &words)]);
        self.attempt(comes_back.step);
        self.gets_nothing(follower, "L");
    }

    /// Waits for a Fetch response to `follower` to be held. Kills the leader if the follower joins
    /// the ISR anyway.
    fn gets_nothing(&mut self, follower: &str, leader: &str) {
        let key = self.key;
        self.attempt(format!("await answers Fetch from {leader} to {follower} stopped within 3s"));
        self.attempt(format!("await isr of {key} has {follower} within 500ms"));
        self.steps.push(format!("then wait {SEEN_MS}ms"));
        if self.ground.has("kill") {
            self.steps.push(format!("then try kill {leader}"));
            self.steps.push(format!("then try await leader of {key} is not {leader} within 3s"));
            self.undo.push(Undo { step: format!("start {leader}"), away: Vec::new() });
        }
    }

    /// Holds Fetch responses to a follower that keeps retrying. It must leave the ISR so that
    /// pending writes can commit (R6).
    pub(super) fn only_asks(&mut self, follower: &'static str) {
        let answers = message("hold", &format!("answers Fetch from L to {follower}"));
        let undo = Undo { away: vec![follower], ..answers.undo };
        if self.break_with([Move { undo, ..answers }]) {
            self.steps.push(format!("wait {SEEN_MS}ms"));
            self.goes_on(2 * self.ground.lag_ms);
        }
    }

    /// Restarts a former leader with a divergent log tail, and holds the Fetch response that
    /// reports the divergence. Its fetch offset must not count as replication progress (R7). Kills
    /// the new leader if it joins the ISR.
    pub(super) fn returns_with_tail(&mut self) {
        let key = self.key;
        self.break_with([cut(&format!("L from followers of {key} on brokers"))]);
        self.wait(500);
        self.kill("L");
        self.attempt(format!("await leader of {key} is not L within 3s"));
        self.attempt(format!("let N = leader of {key}"));
        // Producers retry unacknowledged records, so the new leader's log soon reaches the same
        // length.
        self.wait(300);
        self.steps.push("writes off".to_owned());
        self.break_with([message("hold", "answers Fetch from N to L")]);
        while self.undo.len() > 1 {
            self.undo_one();
        }
        self.gets_nothing("L", "N");
    }

    /// Drops an `AlterPartition` request (R16) or rejects it temporarily (R15). The leader must
    /// retry once the fault is healed.
    pub(super) fn isr_change_is_lost(&mut self, follower: &'static str) {
        let Some(comes_back) = self.leaves(follower) else { return };
        let request = "AlterPartition from L to controllers";
        let (verb, words) = match self.rng.random_range(0..6) {
            0 | 1 => ("refuse", format!("{request} with INELIGIBLE_REPLICA")),
            2 if self.ground.has("kill") => return self.isr_change_is_refused(&comes_back.step),
            // Drop the request, because a held one would still arrive and succeed.
            _ => ("lose", format!("requests {request}")),
        };
        self.break_with([message(verb, &words)]);
        self.attempt(comes_back.step);
        self.attempt(format!("await {words} stopped within 3s"));
        // The leader notices a lost request only when the controller dies or the request times out.
        if verb == "refuse" {
            self.wait(500);
        } else if self.rng.random_bool(0.5) && self.ground.has("kill") {
            self.attempt("let C = controller");
            self.kill("C");
            self.wait(300);
        } else {
            self.steps.push(format!("wait {}ms", self.ground.controller_timeout_ms + 300));
        }
    }

    fn kill(&mut self, who: &str) {
        self.attempt(format!("kill {who}"));
        self.undo.push(Undo { step: format!("start {who}"), away: Vec::new() });
    }

    /// Rejects `AlterPartition` as stale. The leader must not retry until it has newer metadata
    /// (R14). Killing it then forces a metadata change.
    fn isr_change_is_refused(&mut self, comes_back: &str) {
        let words = "AlterPartition from L to controllers with INVALID_UPDATE_VERSION";
        self.break_with([message("refuse", words)]);
        self.attempt(comes_back);
        self.attempt(format!("await {words} stopped within 3s"));
        self.wait(600);
        self.undo_one();
        self.kill("L");
    }

    /// Shrinks the ISR to the leader while writes are pending. The shrink alone must advance the
    /// high watermark, since no fetch or append follows (R13).
    pub(super) fn leader_is_alone(&mut self) {
        let (key, followers) = (self.key, self.followers.join(","));
        let Some((topic, _)) = key.split() else { return };
        let limit_ms = self.ground.commit_limit_ms();
        let link = format!("{followers} from L on brokers");
        self.attempt(format!("configure {topic}-0 with min.insync.replicas=1"));
        self.undo.push(Undo {
            step: format!("configure {topic}-0 with min.insync.replicas={}", self.ground.min_isr),
            away: Vec::new(),
        });
        self.undo.push(Undo { step: format!("reconnect {link}"), away: Vec::new() });
        for step in [
            format!("try await isr of {key} has L,{followers} within 3s"),
            format!("try cut {link}"),
            "wait 100ms".to_owned(),
            "writes off".to_owned(),
            format!("try await isr of {key} is L within 3s"),
            format!("expect hw of {key} reaches end within {limit_ms}ms"),
        ] {
            self.steps.push(format!("then {step}"));
        }
    }
}
