//! Incidents about node outages: long downtime, whole-cluster failure and failover.

use rand::RngExt as _;

use super::faults::{FaultPair, Heal, cut, down, message};
use super::{Ground, Incident};

/// Downtime long enough for segments to be rolled, compacted and deleted.
const LONG_MS: std::ops::RangeInclusive<u64> = 2_000..=4_500;
/// Time allowed for leader election beyond the session timeout. The controllers may have to fail
/// over first.
const ELECTION_MS: u64 = 12_000;
/// Names of brokers without a replica.
const OUTSIDERS: [&str; 4] = ["N", "O", "P", "Q"];
/// Maximum number of partitions whose leaders are checked.
const MAX_CHECKED_PARTITIONS: usize = 3;

impl Ground {
    /// Returns true if the run allows killing a leader during a reassignment.
    pub(super) fn allows_reassignment(&self) -> bool {
        self.outsiders > 0 && ["reassign", "partition", "kill"].iter().all(|fault| self.has(fault))
    }
}

impl Incident<'_> {
    /// Like `inject_one_of`, but the fault is injected only if the previous step succeeded.
    fn then_inject_one_of(&mut self, candidates: impl IntoIterator<Item = FaultPair>) -> bool {
        let is_broken = self.inject_one_of(candidates);
        if let Some(fault_step) = self.steps.last_mut().filter(|_| is_broken) {
            fault_step.insert_str(0, "then ");
        }
        is_broken
    }

    /// Brings a follower back after a long outage, then makes it the leader.
    pub(super) fn returns_after_long(&mut self, follower: &'static str) {
        let partition = self.partition;
        if !self.inject_one_of(down(follower, &[follower])) {
            return;
        }
        let away_ms = self.rng.random_range(LONG_MS);
        self.steps.push(format!("wait {away_ms}ms"));
        self.undo_one();
        self.attempt(format!("await isr of {partition} has {follower} within 5s"));
        let others = self.followers.iter().filter(|other| **other != follower);
        let others: Vec<&str> = ["L"].into_iter().chain(others.copied()).collect();
        if self.inject_one_of(down(&others.join(","), &[])) {
            self.attempt(format!("await leader of {partition} is {follower} within 3s"));
            self.wait(1_000);
        }
    }

    /// Fails all nodes at once, as in a rack power loss. Alternatively pauses them, possibly past
    /// the session timeout, so that former leaders are re-elected without a restart.
    pub(super) fn all_die(&mut self) {
        self.wait(1_500);
        let at_once = |one: &FaultPair| ["kill", "power-off", "pause"].contains(&one.fault);
        self.inject_one_of(down("all", &[]).into_iter().filter(at_once));
        let is_paused = self.steps.last().is_some_and(|step| step.contains("pause"));
        let session_ms = self.config.session_ms;
        self.wait(if is_paused { session_ms + 500 } else { 300 });
    }

    /// Fails the leader of a fully replicated partition, and expects a new leader.
    pub(super) fn leader_fails(&mut self) {
        let partition = self.partition;
        let replicas = ["L"].into_iter().chain(self.followers.iter().copied());
        let replicas = replicas.collect::<Vec<_>>().join(",");
        self.attempt(format!("await isr of {partition} has {replicas} within 5s"));
        let limit_ms = self.config.session_ms + ELECTION_MS;
        if self.then_inject_one_of(down("L", &[])) {
            self.steps
                .push(format!("then expect leader of {partition} is not L within {limit_ms}ms"));
            self.wait(500);
        }
    }

    /// Fails the active controller. Its successor has had no heartbeat from that node, but must
    /// still fence it and elect new leaders for its partitions.
    pub(super) fn controller_fails(&mut self) {
        self.attempt("let C = controller");
        let keys = self.config.keys.iter().take(MAX_CHECKED_PARTITIONS);
        let mut then = "";
        for partition in keys.clone() {
            self.steps.push(format!(
                "{then}try await isr of {partition} has leader of {partition},followers of {partition} within 5s"
            ));
            then = "then ";
        }
        let limit_ms = self.config.session_ms + ELECTION_MS;
        if self.then_inject_one_of(down("C", &[])) {
            for partition in keys {
                self.steps.push(format!(
                    "then expect leader of {partition} is not C within {limit_ms}ms"
                ));
            }
            self.wait(500);
        }
    }

    /// Fails the leader and a follower together. A surviving replica must be elected (R27).
    pub(super) fn two_fail(&mut self, follower: &'static str) {
        let partition = self.partition;
        let others = self.followers.iter().copied().filter(|other| *other != follower);
        let others = others.collect::<Vec<_>>().join(",");
        self.attempt(format!("await isr of {partition} has L,{follower},{others} within 5s"));
        let at_once = |one: &FaultPair| ["kill", "power-off", "pause"].contains(&one.fault);
        let limit_ms = self.config.session_ms + ELECTION_MS;
        if self.then_inject_one_of(down(&format!("L,{follower}"), &[]).into_iter().filter(at_once))
        {
            self.steps
                .push(format!("then expect leader of {partition} is {others} within {limit_ms}ms"));
        }
    }

    /// Makes two successive leaders write different records at the same offsets. The first leader's
    /// records reach one follower, and the second leader's records reach none. When the second
    /// leader returns, truncation needs several rounds of epoch comparison (R21 to R23, KIP-279).
    pub(super) fn two_tails(&mut self, second: &'static str) {
        let partition = self.partition;
        // Replica order decides the next leader. If it is not `second`, this is just another
        // election.
        self.inject_one_of([cut(&format!("{second} from L,followers of {partition} on brokers"))]);
        self.wait(300);
        if !self.inject_one_of(down("L", &[]).into_iter().take(1)) {
            return;
        }
        self.attempt(format!("await leader of {partition} is {second} within 3s"));
        self.steps.push("then wait 250ms".to_owned());
        self.attempt("start L");
        self.attempt("await L is alive within 3s");
        self.steps.push("writes off".to_owned());
        self.inject_one_of(down(second, &[]).into_iter().take(1));
        self.attempt(format!("await leader of {partition} is not {second} within 3s"));
    }

    /// Kills a node during controlled shutdown, as a process supervisor does after a timeout. The
    /// node must then restart normally.
    pub(super) fn dies_while_stopping(&mut self, follower: &'static str) {
        // Hold heartbeat responses to prolong the shutdown, which otherwise completes within
        // milliseconds.
        let is_heard = !self.inject_one_of([message(
            "hold",
            &format!("answers BrokerHeartbeat from controllers to {follower}"),
        )]);
        self.attempt(format!("begin-stop {follower}"));
        self.wait(if is_heard { 20 } else { 600 });
        self.attempt(format!("kill {follower}"));
        self.undo.push(Heal { step: format!("start {follower}"), away: vec![follower] });
        while !self.undo.is_empty() {
            self.undo_one();
        }
        self.attempt(format!("await isr of {} has {follower} within 5s", self.partition));
    }

    /// Kills the leader during a reassignment whose new replica cannot fetch yet. The next leader
    /// must complete the reassignment (KIP-455).
    pub(super) fn leader_fails_during_reassignment(&mut self) {
        let partition = self.partition;
        // The new replica replaces the second follower.
        let [first, _, others @ ..] = &self.followers[..] else { return };
        let stay = [*first].into_iter().chain(others.iter().copied()).collect::<Vec<_>>().join(",");
        let names: Vec<&str> = OUTSIDERS.into_iter().take(self.config.outsiders as usize).collect();
        let Some(new) = names.first() else { return };
        let link = format!("{new} from L,{} on brokers", self.followers.join(","));
        let limit_ms = self.config.recovery_limit_ms;
        for undo in [format!("reconnect {link}"), "start L".to_owned()] {
            self.undo.push(Heal { step: undo, away: Vec::new() });
        }
        self.attempt(format!("let {} = outsiders of {partition}", names.join(",")));
        for step in [
            format!("try cut {link}"),
            format!("try reassign {partition} to L,{stay},{new}"),
            "wait 200ms".to_owned(),
            "try kill L".to_owned(),
            format!("try await leader of {partition} is not L within 5s"),
            "try start L".to_owned(),
            format!("try reconnect {link}"),
            format!("expect isr of {partition} is L,{stay},{new} within {limit_ms}ms"),
        ] {
            self.steps.push(format!("then {step}"));
        }
    }
}
