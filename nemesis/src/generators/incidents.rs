//! Generates incidents from a seed. An incident is a sequence of faults on the replicas of one
//! partition, each injected as soon as the previous one has taken effect.
//!
//! Replication bugs often need three or four such faults in a row: for example, a follower leaves
//! the ISR, returns, and the leader dies during the ISR expansion. Timer-driven faults rarely line
//! up that way.

mod faults;
mod isr;
mod outages;

use std::collections::BTreeSet;
use std::fmt::Display;

use history::Key;
use nemesis::FaultKind;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use workloads::rng::Stream;

use self::faults::{
    FaultPair, Heal, cut, cut_one_way, down, final_faults, hold_after_one, message, one,
};

/// The properties of a run that determine which incidents can be generated.
#[derive(Clone, Debug)]
pub(crate) struct Ground {
    /// The partitions of the run.
    pub(crate) keys: Vec<Key>,
    /// Replication factor.
    pub(crate) replicas: u32,
    /// Number of brokers that have no replica of a given partition.
    pub(crate) outsiders: u32,
    /// Number of nodes that can be down without losing the controller quorum. `u32::MAX` with
    /// dedicated controllers.
    pub(crate) spare_controllers: u32,
    /// The topics' `min.insync.replicas`.
    pub(crate) min_isr: u32,
    /// `replica.lag.time.max.ms`.
    pub(crate) lag_ms: u64,
    /// `replica.socket.timeout.ms`: time that a follower waits for a Fetch response before
    /// retrying.
    pub(crate) fetch_timeout_ms: u64,
    /// `broker.session.timeout.ms`: after this a silent broker is fenced.
    pub(crate) session_ms: u64,
    /// `controller.socket.timeout.ms`: time that a leader waits for an unresponsive controller.
    /// Meanwhile, a replica proposed for the ISR holds back the high watermark.
    pub(crate) controller_timeout_ms: u64,
    /// Whether every Fetch response reaches the log end, even over a slow link. Requires small
    /// records, and large fetch and segment sizes.
    pub(crate) fetches_whole: bool,
    /// Time allowed for the cluster to recover.
    pub(crate) recovery_limit_ms: u64,
    /// The faults that may be used.
    pub(crate) faults: Vec<FaultKind>,
}

impl Ground {
    /// Returns the time allowed for a leader with enough healthy replicas to commit its log.
    const fn commit_limit_ms(&self) -> u64 {
        COMMIT_LIMIT_MS + self.controller_timeout_ms * 3 / 2
    }

    /// Returns true if the controllers run on dedicated nodes.
    const fn has_own_controllers(&self) -> bool {
        self.spare_controllers == u32::MAX
    }

    fn has(&self, fault: &str) -> bool {
        self.faults.iter().any(|known| known.to_string() == fault)
    }
}

/// Names of a partition's followers.
const FOLLOWERS: [&str; 4] = ["F", "G", "H", "I"];
/// Names of successive leaders.
const LEADERS: [&str; 4] = ["A", "B", "C", "D"];
/// Base commit timeout. A healthy leader needs only milliseconds, but the host may be busy.
const COMMIT_LIMIT_MS: u64 = 3_000;
/// Probability of raising `min.insync.replicas` from 1 to 2 before an incident.
const RAISE_MIN_ISR_PROBABILITY: f64 = 0.3;
/// Largest `replica.lag.time.max.ms` for which incidents wait for lag to shrink the ISR.
const MAX_LAG_MS: u64 = 2_000;

/// Generates `count` incidents as scenario steps. Steps use `try`, so that one failing does not end
/// the run.
pub(crate) fn incidents(config: &Ground, count: u64, rng: &mut Stream) -> String {
    let mut steps = Vec::new();
    let mut config = config.clone();
    for _ in 0..count {
        let keys = config.keys.clone();
        let Some(partition) = keys.choose(rng) else { break };
        if rng.random_bool(RAISE_MIN_ISR_PROBABILITY) && config.min_isr < config.replicas.min(2) {
            config.min_isr += 1;
            // Reconfigure all topics, since `min_isr` is assumed to hold for each of them.
            let topics: BTreeSet<&str> =
                keys.iter().filter_map(|partition| Some(partition.split()?.0)).collect();
            steps.extend(topics.into_iter().map(|topic| {
                format!("try configure {topic}-0 with min.insync.replicas={}", config.min_isr)
            }));
        }
        let config = &config;
        let followers = usize::try_from(config.replicas.saturating_sub(1)).unwrap_or(0);
        let mut followers: Vec<_> = FOLLOWERS.into_iter().take(followers).collect();
        followers.shuffle(rng);
        let incident = Incident { config, partition, followers, rng, steps, undo: Vec::new() };
        steps = incident.generate();
    }
    steps.join("\n")
}

/// A builder for the steps of one incident.
struct Incident<'a> {
    config: &'a Ground,
    partition: &'a Key,
    /// Follower names, shuffled.
    followers: Vec<&'static str>,
    rng: &'a mut Stream,
    /// The steps generated so far, in scenario syntax.
    steps: Vec<String>,
    /// Heals for the active faults, oldest first.
    undo: Vec<Heal>,
}

impl Incident<'_> {
    fn generate(mut self) -> Vec<String> {
        let partition = self.partition;
        self.attempt(format!("let L = leader of {partition}"));
        if !self.followers.is_empty() {
            self.attempt(format!("let {} = followers of {partition}", self.followers.join(",")));
        }
        if let Some(follower) = self.followers.first().copied() {
            // With fewer than three nodes, losing one may break the controller quorum.
            let has_quorum = self.config.replicas >= 3;
            let can_intercept = self.config.has("intercept");
            match self.rng.random_range(0..39) {
                _ if self.config.allows_slow_follower() && self.rng.random_bool(0.4) => {
                    self.slow_follower_stays_in_sync(follower);
                }
                // Most of the rules about epochs and truncation need several elections.
                0..=2 | 21..=24 => self.successive_leaders_fail(),
                3..=4 => self.followers_fail(follower),
                5..=7 | 26..=28 if can_intercept => self.isr_change_is_late(follower),
                8..=9 if can_intercept => self.lagging_follower_gets_no_responses(follower),
                10..=11 if can_intercept => self.isr_change_is_lost(follower),
                12 => self.returns_after_long(follower),
                13 => self.all_die(),
                14 if has_quorum => self.leader_fails(),
                15 if has_quorum => self.controller_fails(),
                29..=30 if can_intercept && self.config.has("kill") => self.returns_with_tail(),
                31..=32 if can_intercept && self.config.retries_fetch_within_lag() => {
                    self.in_sync_follower_gets_no_responses(follower);
                }
                16..=17 | 31..=33 if has_quorum && self.config.lag_ms > MAX_LAG_MS => {
                    self.two_tails(follower);
                }
                18..=19 if has_quorum && self.config.spare_controllers >= 2 => {
                    self.two_fail(follower);
                }
                34..=35 if self.config.has("stop") && self.config.has("kill") => {
                    self.dies_while_stopping(follower);
                }
                36..=38 if has_quorum && self.config.allows_reassignment() => {
                    self.leader_fails_during_reassignment();
                }
                20 if self.config.lag_ms <= MAX_LAG_MS && self.config.has("partition") => {
                    self.leader_is_alone();
                }
                _ => self.follower_returns(follower),
            }
        } else {
            self.inject_one_of(down("L", &[]));
            self.wait(1_200);
        }
        self.recover();
        self.steps
    }

    fn attempt(&mut self, step: impl Display) {
        self.steps.push(format!("try {step}"));
    }

    fn wait(&mut self, max_ms: u64) {
        let time_ms = self.rng.random_range(0..=max_ms);
        self.steps.push(format!("wait {time_ms}ms"));
    }

    /// Fails successive leaders, each with a log tail that few or no followers have.
    fn successive_leaders_fail(&mut self) {
        let partition = self.partition;
        // Sometimes start with a lagging follower.
        if let (0..=4, Some(follower)) =
            (self.rng.random_range(0..10), self.followers.first().copied())
        {
            let falls = self.falls_behind(follower, &[follower]);
            if self.inject_one_of(falls) {
                self.attempt(format!("await isr of {partition} lacks {follower} within 1500ms"));
            }
        }
        for (number, leader) in LEADERS.into_iter().take(self.rng.random_range(2..=4)).enumerate() {
            self.attempt(format!("let {leader} = leader of {partition}"));
            self.grow_tail(leader);
            // Sometimes leave the next leader's epoch without records.
            if self.rng.random_bool(0.3) {
                self.steps.push("writes off".to_owned());
            }
            self.inject_one_of(down(leader, &[]));
            self.attempt(format!("await leader of {partition} is not {leader} within 1500ms"));
            // Usually bring an earlier leader back once a later one has been elected.
            if number > 0 && self.rng.random_bool(0.7) {
                self.one_returns();
            }
            if self.rng.random_bool(0.5) {
                self.one_returns();
            }
            self.wait(500);
            if self.rng.random_bool(0.7) {
                self.steps.push("writes on".to_owned());
            }
        }
    }

    /// Heals a random fault, sometimes while holding the current leader's Fetch responses to one
    /// replica.
    fn one_returns(&mut self) {
        if self.undo.is_empty() {
            return;
        }
        let undo = self.undo.remove(self.rng.random_range(0..self.undo.len()));
        if self.rng.random_bool(0.3) {
            self.attempt(format!("let N = leader of {}", self.partition));
            let one = self.followers.choose(self.rng).copied().unwrap_or("L");
            self.inject_one_of([
                message("hold", &format!("answers Fetch from N to {one}")),
                hold_after_one(&format!("answers Fetch from N to {one}")),
            ]);
        }
        self.attempt(undo.step);
    }

    /// Usually disrupts replication, so that the leader's new records reach few or no followers.
    fn grow_tail(&mut self, leader: &str) {
        let followers = format!("followers of {}", self.partition);
        let one = self.followers.choose(self.rng).copied().unwrap_or("L");
        let tail = [
            cut(&format!("{leader} from {followers}")),
            cut(&format!("{leader} from {one}")),
            cut(&format!("{one} from {leader},{followers}")),
            cut_one_way(&format!("{leader} from {followers}")),
            message("hold", &format!("answers Fetch from {leader} to {one}")),
            hold_after_one(&format!("answers Fetch from {leader} to {followers}")),
            message("hold", &format!("requests Fetch from {one} to {leader}")),
            // The follower keeps stale metadata that names an earlier leader.
            message("hold", &format!("answers any from controllers to {one}")),
        ];
        if self.rng.random_bool(0.8) && self.inject_one_of(tail) {
            self.wait(500);
        }
    }

    /// Takes out one or all followers, and expects progress if enough replicas remain.
    fn followers_fail(&mut self, follower: &'static str) {
        let partition = self.partition;
        // With no followers and min.insync.replicas above 1, nothing may be committed (R19).
        let all = self.rng.random_bool(if self.config.min_isr == 1 { 0.5 } else { 0.3 });
        let away = if all { self.followers.clone() } else { vec![follower] };
        let behind = away.join(",");
        let falls = self.falls_behind(&behind, &away);
        self.inject_one_of(falls);
        self.wait(300);
        // Sometimes pause writes, to check that pending records commit without a new append.
        if self.rng.random_bool(0.5) {
            self.steps.push("writes off".to_owned());
        }
        if self.config.lag_ms <= MAX_LAG_MS && self.rng.random_bool(0.4) {
            // The followers must either keep up or leave the ISR.
            self.expect_progress(2 * self.config.lag_ms);
        } else {
            self.attempt(format!("await isr of {partition} lacks {behind} within 2s"));
            self.expect_progress(0);
        }
        if self.rng.random_bool(0.4) {
            let worse = self.falls_behind(&behind, &away);
            self.inject_one_of(worse);
            self.attempt(format!("await isr of {partition} lacks {behind} within 1s"));
            self.expect_progress(0);
        }
    }

    /// Lets a follower leave the ISR and return while leader-controller traffic is disrupted. Then
    /// a follower drops out again, the leader fails, or the cluster is left to settle.
    fn follower_returns(&mut self, follower: &'static str) {
        let partition = self.partition;
        let Some(comes_back) = self.leaves(follower) else { return };
        let obstacles = self.obstacles(follower);
        let is_obstructed = self.rng.random_bool(0.85) && self.inject_one_of(obstacles);
        self.attempt(comes_back.step);
        match self.undo.first().and_then(|undo| undo.step.strip_prefix("let-through ")) {
            Some(label) if is_obstructed => {
                let label = label.to_owned();
                self.attempt(format!("await {label} stopped within 1500ms"));
                self.wait(300);
            }
            _ => self.attempt(format!("await isr of {partition} has {follower} within 1500ms")),
        }
        // A different follower may drop out while the first one's ISR expansion is pending.
        let goes_again = self.rng.random_bool(0.7);
        let again = match self.followers.get(1) {
            Some(other) if self.rng.random_bool(0.5) => other,
            _ => follower,
        };
        if goes_again {
            let falls = self.falls_behind(again, &[again]);
            self.inject_one_of(falls);
            if self.rng.random_bool(0.6) {
                self.attempt(format!("await isr of {partition} lacks {again} within 1500ms"));
            } else {
                self.wait(700);
            }
        }
        if goes_again && is_obstructed && self.rng.random_bool(0.5) {
            // Deliver the held messages, which are now stale.
            self.undo_one();
            if self.rng.random_bool(0.5) {
                self.attempt(format!("await isr of {partition} lacks {again} within 1500ms"));
                return self.expect_progress(0);
            }
            self.wait(300);
            return self.inject_final_fault();
        }
        if goes_again && is_obstructed || self.rng.random_bool(0.5) {
            self.inject_final_fault();
        }
    }

    /// Expects the leader to commit its log, provided that the active faults affect only followers
    /// and `min.insync.replicas` is still met. `more_ms` allows extra time for the ISR to shrink.
    fn expect_progress(&mut self, more_ms: u64) {
        let limit_ms = self.config.commit_limit_ms() + more_ms;
        let away: BTreeSet<&str> = self.undo.iter().flat_map(|undo| undo.away.clone()).collect();
        let others: Vec<&str> =
            self.followers.iter().copied().filter(|other| !away.contains(other)).collect();
        let enough = others.len() + 1 >= self.config.min_isr as usize;
        if !enough || self.undo.iter().any(|undo| undo.away.is_empty()) {
            return;
        }
        let (partition, others) =
            (self.partition, ["L"].into_iter().chain(others).collect::<Vec<_>>());
        // First wait for the other replicas to be in the ISR, because one may still be catching up
        // after the previous incident.
        let others = others.join(",");
        self.steps.push(format!("then try await isr of {partition} has {others} within 3s"));
        self.steps.push(format!("then expect hw of {partition} reaches end within {limit_ms}ms"));
    }

    /// Injects a final fault to expose records that were not safely replicated.
    fn inject_final_fault(&mut self) {
        let partition = self.partition;
        let followers = self.followers.clone();
        let (final_faults, takes_leader) = final_faults(&followers, self.rng);
        if !self.inject_one_of(final_faults) {
            return;
        }
        if takes_leader {
            self.attempt(format!("await leader of {partition} is not L within 1500ms"));
            self.wait(400);
        } else {
            self.wait(1_200);
        }
    }

    /// Heals all faults, sometimes in random order. Then usually expects recovery with writes
    /// paused, since new records could mask a stuck state.
    fn recover(&mut self) {
        // If the new leader has written nothing, a returning replica must rely on epochs alone
        // (R21).
        if self.rng.random_bool(0.6) {
            self.steps.push("writes on".to_owned());
        }
        if self.rng.random_bool(0.5) {
            self.undo.shuffle(self.rng);
        }
        while !self.undo.is_empty() {
            self.undo_one();
            if self.rng.random_bool(0.3) {
                self.wait(800);
            }
        }
        // Clear any fault whose own heal step failed, so that it cannot affect the next incident.
        self.steps.push("heal".to_owned());
        if self.rng.random_bool(0.8) {
            // Pause writes, because on a busy host replicas may never catch up under continuous
            // load.
            self.steps.push("writes off".to_owned());
            self.steps.push(format!("expect recovery within {}ms", self.config.recovery_limit_ms));
        }
        self.steps.push("writes on".to_owned());
    }

    fn undo_one(&mut self) {
        if !self.undo.is_empty() {
            let undo = self.undo.remove(0);
            self.attempt(undo.step);
        }
    }

    /// Adds a random candidate whose fault is enabled. Returns false if there is none.
    fn inject_one_of(&mut self, candidates: impl IntoIterator<Item = FaultPair>) -> bool {
        // Heal steps identify faults by their text, so skip candidates that duplicate an active fault.
        let is_new = |one: &FaultPair| self.undo.iter().all(|undo| undo.step != one.undo.step);
        let candidates = candidates.into_iter();
        let possible: Vec<FaultPair> =
            candidates.filter(|one| self.config.has(one.fault) && is_new(one)).collect();
        let Some(FaultPair { step, undo, .. }) = possible.choose(self.rng) else { return false };
        self.steps.push(format!("try {step}"));
        self.undo.push(undo.clone());
        true
    }

    /// Returns the faults that make the followers `nodes` drop out of the ISR.
    fn falls_behind(&mut self, nodes: &str, away: &[&'static str]) -> Vec<FaultPair> {
        let mut candidates: Vec<FaultPair> = down(nodes, away).into();
        candidates.extend([
            cut(&format!("{nodes} from controllers on controllers")),
            cut(&format!("{nodes} from controllers on controllers")),
        ]);
        // Whole-node network faults. On combined nodes they also separate the leader from
        // controllers.
        let mut of_nodes = Vec::new();
        // With a long lag limit, only fencing shrinks the ISR soon enough. The leader waits the
        // full limit for any other replica that had caught up, even outside the ISR (R17).
        if self.config.lag_ms <= MAX_LAG_MS {
            candidates.extend([
                cut(&format!("{nodes} from L on brokers")),
                message("hold", &format!("requests Fetch from {nodes} to L")),
                message("hold", &format!("answers Fetch from L to {nodes}")),
            ]);
            let rate = ["20kbit", "60kbit"].choose(self.rng).copied().unwrap_or("20kbit");
            of_nodes = vec![
                cut(&format!("{nodes} from L")),
                cut_one_way(&format!("{nodes} from L")),
                one("slow", format!("slow {nodes} to {rate}"), format!("hurry {nodes}")),
            ];
        }
        if self.config.has_own_controllers() {
            candidates.append(&mut of_nodes);
        }
        for one in &mut candidates {
            one.undo.away = away.to_vec();
        }
        candidates.append(&mut of_nodes);
        candidates
    }

    /// Returns the faults that keep a leader from requesting or learning of an ISR change.
    fn obstacles(&mut self, follower: &str) -> Vec<FaultPair> {
        let spares = self.rng.random_bool(0.3);
        let held = |label: &str| {
            if spares { hold_after_one(label) } else { message("hold", label) }
        };
        let rejection = "AlterPartition from L to controllers with INELIGIBLE_REPLICA";
        vec![
            held("answers AlterPartition from controllers to L"),
            held("requests AlterPartition from L to controllers"),
            // The leader gets no metadata updates and continues with stale state.
            held("answers any from controllers to L"),
            message("hold", "answers any from controllers to L"),
            held(&format!("answers Fetch from L to {follower}")),
            message("lose", "answers AlterPartition from controllers to L"),
            message("lose", "requests AlterPartition from L to controllers"),
            one("intercept", format!("refuse {rejection}"), format!("let-through {rejection}")),
            one("intercept", format!("refuse {rejection}"), format!("let-through {rejection}")),
            cut("L from controllers on controllers"),
        ]
    }
}

#[cfg(test)]
mod tests {
    use workloads::rng::stream;

    use super::super::parse_steps;
    use super::*;

    fn config(replicas: u32) -> Ground {
        Ground {
            keys: vec![Key::new("t", 0), Key::new("t", 1)],
            replicas,
            outsiders: 1,
            spare_controllers: 2,
            min_isr: 2,
            lag_ms: 700,
            fetch_timeout_ms: 400,
            session_ms: 900,
            controller_timeout_ms: 1_500,
            fetches_whole: true,
            recovery_limit_ms: 60_000,
            faults: FaultKind::scheduled().collect(),
        }
    }

    #[test]
    fn generated_steps_parse_and_are_deterministic() {
        for (seed, replicas) in (0..300).zip((1..=4).cycle()) {
            let text = incidents(&config(replicas), 5, &mut stream(seed, "incidents"));
            let steps = parse_steps(&text).unwrap_or_else(|error| panic!("{error}"));
            assert!(steps.len() >= 10, "{text}");
            assert_eq!(text, incidents(&config(replicas), 5, &mut stream(seed, "incidents")));
        }
    }

    #[test]
    fn incidents_use_only_enabled_faults_and_heal_them() {
        let kill = Ground { faults: vec!["kill".parse().unwrap()], ..config(3) };
        let text = incidents(&kill, 50, &mut stream(3, "incidents"));
        let lines = text.lines().map(|line| line.trim_start_matches("then "));
        let count = |verb: &str| lines.clone().filter(|line| line.starts_with(verb)).count();
        assert!(count("try kill") > 50);
        assert_eq!(count("try kill"), count("try start"));
        assert_eq!(count("try cut") + count("try pause") + count("try hold"), 0);
        assert_eq!(count("heal"), 50);
    }

    #[test]
    fn progress_is_expected_only_while_min_isr_is_met() {
        let expectations = |replicas, min_isr| {
            // Without network partitions, no incident lowers min.insync.replicas to isolate a
            // leader.
            let faults =
                FaultKind::scheduled().filter(|fault| fault.to_string() != "partition").collect();
            let config = Ground { min_isr, faults, ..config(replicas) };
            let text = incidents(&config, 260, &mut stream(5, "incidents"));
            text.lines().filter(|line| line.starts_with("then expect hw")).count()
        };
        assert!(expectations(3, 2) > 50);
        assert_eq!(expectations(3, 3), 0);
        assert_eq!(expectations(1, 1), 0);
    }

    #[test]
    fn progress_is_not_expected_if_leader_may_have_lost_controllers() {
        let count_expectations = |spare_controllers| {
            let config = Ground { spare_controllers, min_isr: 1, ..config(3) };
            let text = incidents(&config, 500, &mut stream(5, "incidents"));
            let mut cut_off = false;
            let expectations = text.lines().filter(|line| {
                let is_healed = *line == "heal" || line.starts_with("try reconnect");
                let of_nodes = line.starts_with("try cut") && line.ends_with(" from L");
                cut_off = of_nodes || cut_off && !is_healed;
                cut_off && line.starts_with("then expect hw")
            });
            expectations.count()
        };
        assert_eq!(count_expectations(2), 0);
        assert!(count_expectations(u32::MAX) > 10);
    }

    #[test]
    fn lone_leader_must_commit_only_if_min_isr_was_lowered() {
        let text = incidents(&config(3), 520, &mut stream(5, "incidents"));
        let lines: Vec<&str> = text.lines().collect();
        let lowered: Vec<usize> = (0..lines.len())
            .filter(|at| lines[*at].ends_with("with min.insync.replicas=1"))
            .collect();
        assert!(lowered.len() > 3);
        for at in lowered {
            // Every step up to the expectation is conditional on the previous one.
            let follow = lines[at + 1..].iter().take_while(|line| line.starts_with("then "));
            assert!(follow.last().is_some_and(|last| last.starts_with("then expect hw")));
        }
    }
}
