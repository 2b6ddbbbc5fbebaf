//! Generates episodes from a seed. An episode is a sequence of faults on the replicas of one
//! partition, each injected as soon as the previous one has taken effect.
//!
//! Replication bugs often need three or four such faults in a row: for example, a follower leaves
//! the ISR, returns, and the leader dies during the ISR expansion. Timer-driven faults rarely line
//! up that way.
//!
//! Each episode binds `L` and the followers' names, injects faults, and heals all of them. Its
//! steps may fail, for example on a busy host. An expectation therefore follows, in an unbroken
//! chain of `then` steps, the steps that establish its preconditions.

mod faults;
mod isr;
mod outages;
pub(crate) mod steered;

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::relay::{ErrorCode, Message};
use history::Key;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand_chacha::ChaCha8Rng;

pub use self::faults::EPISODE_SHAPES;
use self::faults::{
    Candidate, Heal, Messages, Nodes, block, down, final_faults, isr_requests, isr_responses,
    requests, responses, throttle,
};
use super::builder::Builder;
use super::timed::PAUSE_AFTER_HEAL;
use crate::faults::FaultKind;
use crate::nodes::partition::PartitionKind::{
    self, BrokerOnly, ControllerOnly, IsolateOne, LeaderFromControllers, LeaderFromFollowers,
    OneWay,
};
use crate::nodes::selector::Selector::{self, Controllers};
use crate::program::condition::Condition::{
    self, Commits, Intercepted, IsrHas, IsrLacks, LeaderIsNot,
};
use crate::program::step::{Action, Program, Start, Step};

/// The properties of a run that determine which episodes can be generated.
#[derive(Clone, Debug)]
pub struct EpisodeConfig {
    /// The partitions of the run.
    pub keys: Vec<Key>,
    /// Replication factor.
    pub replicas: u32,
    /// Number of brokers that have no replica of a given partition.
    pub outsiders: u32,
    /// Number of nodes that can be down without losing the controller quorum. `u32::MAX` with
    /// dedicated controllers.
    pub spare_controllers: u32,
    /// The topics' `min.insync.replicas`.
    pub min_isr: u32,
    /// `replica.lag.time.max.ms`.
    pub lag_ms: u64,
    /// `replica.socket.timeout.ms`: time that a follower waits for a Fetch response before
    /// retrying.
    pub fetch_timeout_ms: u64,
    /// `broker.session.timeout.ms`: after this a silent broker is fenced.
    pub session_ms: u64,
    /// `controller.socket.timeout.ms`: time that a leader waits for an unresponsive controller.
    /// Meanwhile, a replica proposed for the ISR holds back the high watermark.
    pub controller_timeout_ms: u64,
    /// Whether every Fetch response reaches the log end, even over a slow link. Requires small
    /// records, and large fetch and segment sizes.
    pub fetches_whole: bool,
    /// Time allowed for the cluster to recover.
    pub recovery_limit_ms: u64,
    /// The faults that may be used.
    pub faults: Vec<FaultKind>,
    /// The shapes that network partitions may have. Empty means all.
    pub shapes: Vec<PartitionKind>,
    /// If not empty, faults affect only the replicas of these partitions.
    pub targets: Vec<Key>,
    /// Pause writes from the first fault of every second episode until shortly after its heals.
    pub pauses_writes: bool,
    /// The time at which the first episode starts.
    pub warm_up: Duration,
    /// The time from one episode's earliest start to that of the next. With `None`, each starts
    /// when the previous one ends.
    pub interval: Option<Duration>,
}

impl EpisodeConfig {
    /// Returns the time allowed for a leader with enough healthy replicas to commit its log.
    const fn commit_limit_ms(&self) -> u64 {
        COMMIT_LIMIT_MS + self.controller_timeout_ms * 3 / 2
    }

    /// Returns true if the controllers run on dedicated nodes.
    const fn has_own_controllers(&self) -> bool {
        self.spare_controllers == u32::MAX
    }

    fn has(&self, fault: FaultKind) -> bool {
        self.faults.contains(&fault)
    }

    fn allows_shape(&self, shape: PartitionKind) -> bool {
        self.has(FaultKind::PARTITION) && (self.shapes.is_empty() || self.shapes.contains(&shape))
    }

    /// Returns true if faults may affect nodes that have no replica of the episode's partition.
    const fn allows_any_node(&self) -> bool {
        self.targets.is_empty()
    }
}

/// The faults that episodes can inject.
pub const EPISODE_FAULTS: [FaultKind; 9] = [
    FaultKind::KILL,
    FaultKind::STOP,
    FaultKind::PAUSE,
    FaultKind::POWER_OFF,
    FaultKind::PARTITION,
    FaultKind::SLOW,
    FaultKind::IMPAIR,
    FaultKind::INTERCEPT,
    FaultKind::REASSIGN,
];
/// Names of a partition's followers.
const FOLLOWERS: [&str; 4] = ["F", "G", "H", "I"];
/// Names of successive leaders.
const LEADERS: [&str; 4] = ["A", "B", "C", "D"];
/// Base commit timeout. A healthy leader needs only milliseconds, but the host may be busy.
const COMMIT_LIMIT_MS: u64 = 3_000;
/// Probability of raising `min.insync.replicas` from 1 to 2 before an episode.
const RAISE_MIN_ISR_PROBABILITY: f64 = 0.3;
/// Largest `replica.lag.time.max.ms` for which episodes wait for lag to shrink the ISR.
const MAX_LAG_MS: u64 = 2_000;

/// Generates `count` episodes, whose steps may fail without ending the run.
pub fn episodes(config: &EpisodeConfig, count: u64, rng: &mut ChaCha8Rng) -> Program {
    let mut steps = Vec::new();
    let mut config = config.clone();
    let mut due = config.warm_up;
    if !due.is_zero() {
        steps.push(Action::Wait(due).into());
    }
    for number in 1..=count {
        let keys = config.keys.clone();
        let targets = if config.allows_any_node() { &keys } else { &config.targets };
        let Some(partition) = &targets.choose(rng).cloned() else { break };
        if rng.random_bool(RAISE_MIN_ISR_PROBABILITY) && config.min_isr < config.replicas.min(2) {
            config.min_isr += 1;
            // Reconfigure all topics, since `min_isr` is assumed to hold for each of them.
            let topics: BTreeSet<&str> =
                keys.iter().filter_map(|partition| Some(partition.split()?.0)).collect();
            let raises = topics.into_iter().map(|topic| set_min_isr(topic, config.min_isr));
            steps.extend(raises.map(Action::may_fail));
        }
        let config = &config;
        let followers = usize::try_from(config.replicas.saturating_sub(1)).unwrap_or(0);
        let mut followers: Vec<_> = FOLLOWERS.into_iter().take(followers).collect();
        followers.shuffle(rng);
        let state = Random { partition, followers, undo: Vec::new() };
        let mut episode = Episode::new(config, rng, state).generate();
        if config.pauses_writes && number % 2 == 0 {
            pause_writes(&mut episode);
        }
        if let Some(interval) = config.interval {
            episode[0].start = Start::At(due, None);
            due = due.saturating_add(interval);
        }
        steps.append(&mut episode);
    }
    Program { steps }
}

/// Keeps writes paused from the first fault of `episode` until shortly after its last heal.
fn pause_writes(episode: &mut Vec<Step>) {
    let Some(first) = episode.iter().position(|step| step.fault().is_some()) else { return };
    let healed = episode.iter().rposition(|step| step.action == Action::HealAll).unwrap_or(first);
    for step in episode[first..healed].iter_mut().filter(|it| it.action == Action::Writes(true)) {
        step.action = Action::Writes(false);
    }
    episode.insert(healed + 1, Action::Wait(PAUSE_AFTER_HEAL).into());
    // Join the fault's chain of `then` steps. Otherwise, this step would satisfy its precondition.
    episode.insert(first, Step { follows: episode[first].follows, ..Action::Writes(false).into() });
}

fn set_min_isr(topic: &str, min_isr: u32) -> Action {
    Action::Configure(Key::new(topic, 0), "min.insync.replicas".to_owned(), min_isr.to_string())
}

/// What a random episode remembers.
struct Random<'a> {
    partition: &'a Key,
    /// Follower names, shuffled.
    followers: Vec<&'static str>,
    /// Heals for the active faults, oldest first.
    undo: Vec<Heal>,
}

type Episode<'a> = Builder<'a, EpisodeConfig, Random<'a>>;

impl Episode<'_> {
    fn generate(mut self) -> Vec<Step> {
        self.bind_leader("L");
        if !self.state.followers.is_empty() {
            self.bind(
                &self.state.followers.clone(),
                Selector::Followers(self.state.partition.clone()),
            );
        }
        if let Some(follower) = self.state.followers.first().copied() {
            // With fewer than three nodes, losing one may break the controller quorum.
            let has_quorum = self.config.replicas >= 3;
            let can_intercept = self.config.has(FaultKind::INTERCEPT);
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
                13 if self.config.allows_any_node() => self.all_die(),
                14 if has_quorum => self.leader_fails(),
                15 if has_quorum && self.config.allows_any_node() => self.controller_fails(),
                29..=30 if can_intercept && self.config.has(FaultKind::KILL) => {
                    self.returns_with_tail();
                }
                31..=32 if can_intercept && self.config.retries_fetch_within_lag() => {
                    self.in_sync_follower_gets_no_responses(follower);
                }
                16..=17 | 31..=33 if has_quorum && self.config.lag_ms > MAX_LAG_MS => {
                    self.two_tails(follower);
                }
                18..=19 if has_quorum && self.config.spare_controllers >= 2 => {
                    self.two_fail(follower);
                }
                34..=35 if self.config.has(FaultKind::STOP) && self.config.has(FaultKind::KILL) => {
                    self.dies_while_stopping(follower);
                }
                36..=38 if has_quorum && self.config.allows_reassignment() => {
                    self.leader_fails_during_reassignment();
                }
                20 if self.config.lag_ms <= MAX_LAG_MS && self.config.allows_shape(BrokerOnly) => {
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

    /// Builds a condition on the episode's partition and `nodes`.
    fn of(&self, condition: fn(Key, Vec<Selector>) -> Condition, nodes: impl Nodes) -> Condition {
        condition(self.state.partition.clone(), nodes.selectors())
    }

    fn bind_leader(&mut self, name: &str) {
        self.bind(&[name], Selector::Leader(self.state.partition.clone()));
    }

    fn wait(&mut self, max_ms: u64) {
        let time_ms = self.rng.random_range(0..=max_ms);
        self.sleep_ms(time_ms);
    }

    /// Fails successive leaders, each with a log tail that few or no followers have.
    fn successive_leaders_fail(&mut self) {
        // Sometimes start with a lagging follower.
        if let (0..=4, Some(follower)) =
            (self.rng.random_range(0..10), self.state.followers.first().copied())
        {
            let falls = self.falls_behind(&[follower]);
            if self.inject_one_of(falls) {
                self.try_await(self.of(IsrLacks, follower), 1_500);
            }
        }
        for (number, leader) in LEADERS.into_iter().take(self.rng.random_range(2..=4)).enumerate() {
            self.bind_leader(leader);
            self.grow_tail(leader);
            // Sometimes leave the next leader's epoch without records.
            if self.rng.random_bool(0.3) {
                self.push(Action::Writes(false));
            }
            self.inject_one_of(down(leader, &[]));
            self.try_await(self.of(LeaderIsNot, leader), 1_500);
            // Usually bring an earlier leader back once a later one has been elected.
            if number > 0 && self.rng.random_bool(0.7) {
                self.one_returns();
            }
            if self.rng.random_bool(0.5) {
                self.one_returns();
            }
            self.wait(500);
            if self.rng.random_bool(0.7) {
                self.push(Action::Writes(true));
            }
        }
    }

    /// Heals a random fault, sometimes while holding the current leader's Fetch responses to one
    /// replica.
    fn one_returns(&mut self) {
        if self.state.undo.is_empty() {
            return;
        }
        let undo = self.state.undo.remove(self.rng.random_range(0..self.state.undo.len()));
        if self.rng.random_bool(0.3) {
            self.bind_leader("N");
            let one = self.state.followers.choose(self.rng).copied().unwrap_or("L");
            self.inject_one_of([
                responses(Message::FETCH, "N", one).hold(),
                responses(Message::FETCH, "N", one).hold_after_one(),
            ]);
        }
        self.attempt(undo.action);
    }

    /// Usually disrupts replication, so that the leader's new records reach few or no followers.
    fn grow_tail(&mut self, leader: &str) {
        let followers = &Selector::Followers(self.state.partition.clone());
        let one = self.state.followers.choose(self.rng).copied().unwrap_or("L");
        let tail = [
            block(LeaderFromFollowers, leader, followers),
            block(LeaderFromFollowers, leader, one),
            block(IsolateOne, one, (leader, followers)),
            block(OneWay, leader, followers),
            responses(Message::FETCH, leader, one).hold(),
            responses(Message::FETCH, leader, followers).hold_after_one(),
            requests(Message::FETCH, one, leader).hold(),
            // The follower keeps stale metadata that names an earlier leader.
            responses(Message::ANY, Controllers, one).hold(),
        ];
        if self.rng.random_bool(0.8) && self.inject_one_of(tail) {
            self.wait(500);
        }
    }

    /// Takes out one or all followers, and expects progress if enough replicas remain.
    fn followers_fail(&mut self, follower: &'static str) {
        // With no followers and min.insync.replicas above 1, nothing may be committed (R19).
        let all = self.rng.random_bool(if self.config.min_isr == 1 { 0.5 } else { 0.3 });
        let away = if all { self.state.followers.clone() } else { vec![follower] };
        let falls = self.falls_behind(&away);
        self.inject_one_of(falls);
        self.wait(300);
        // Sometimes pause writes, to check that pending records commit without a new append.
        if self.rng.random_bool(0.5) {
            self.push(Action::Writes(false));
        }
        if self.config.lag_ms <= MAX_LAG_MS && self.rng.random_bool(0.4) {
            // The followers must either keep up or leave the ISR.
            self.expect_progress(2 * self.config.lag_ms);
        } else {
            self.try_await(self.of(IsrLacks, &away), 2_000);
            self.expect_progress(0);
        }
        if self.rng.random_bool(0.4) {
            let worse = self.falls_behind(&away);
            self.inject_one_of(worse);
            self.try_await(self.of(IsrLacks, &away), 1_000);
            self.expect_progress(0);
        }
    }

    /// Lets a follower leave the ISR and return while leader-controller traffic is disrupted. Then
    /// a follower drops out again, the leader fails, or the cluster is left to settle.
    fn follower_returns(&mut self, follower: &'static str) {
        let Some(comes_back) = self.leaves(follower) else { return };
        let obstacles = self.obstacles(follower);
        let is_obstructed = self.rng.random_bool(0.85) && self.inject_one_of(obstacles);
        self.attempt(comes_back.action);
        let obstacle = self.steps.iter().rev().find_map(|step| match &step.action {
            Action::FaultStep(step) if is_obstructed => Some(step),
            _ => None,
        });
        match obstacle.filter(|step| !step.kind().has_shape()) {
            Some(step) => {
                self.try_await(Intercepted(step.label().to_owned()), 1_500);
                self.wait(300);
            }
            None => self.try_await(self.of(IsrHas, follower), 1_500),
        }
        // A different follower may drop out while the first one's ISR expansion is pending.
        let goes_again = self.rng.random_bool(0.7);
        let again = match self.state.followers.get(1) {
            Some(other) if self.rng.random_bool(0.5) => other,
            _ => follower,
        };
        if goes_again {
            let falls = self.falls_behind(&[again]);
            self.inject_one_of(falls);
            if self.rng.random_bool(0.6) {
                self.try_await(self.of(IsrLacks, again), 1_500);
            } else {
                self.wait(700);
            }
        }
        if goes_again && is_obstructed && self.rng.random_bool(0.5) {
            // Deliver the held messages, which are now stale.
            self.undo_one();
            if self.rng.random_bool(0.5) {
                self.try_await(self.of(IsrLacks, again), 1_500);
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
        let away: BTreeSet<&str> =
            self.state.undo.iter().flat_map(|undo| undo.away.clone()).collect();
        let others: Vec<&str> =
            self.state.followers.iter().copied().filter(|other| !away.contains(other)).collect();
        let enough = others.len() + 1 >= self.config.min_isr as usize;
        if !enough || self.state.undo.iter().any(|undo| undo.away.is_empty()) {
            return;
        }
        // First wait for the other replicas to be in the ISR, because one may still be catching up
        // after the previous episode.
        self.then_await(self.of(IsrHas, ("L", others)), 3_000);
        self.then_expect(Commits(self.state.partition.clone()), limit_ms);
    }

    /// Injects a final fault to expose records that were not safely replicated.
    fn inject_final_fault(&mut self) {
        let followers = self.state.followers.clone();
        let (final_faults, takes_leader) = final_faults(&followers, self.rng);
        if !self.inject_one_of(final_faults) {
            return;
        }
        if takes_leader {
            self.try_await(self.of(LeaderIsNot, "L"), 1_500);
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
            self.push(Action::Writes(true));
        }
        if self.rng.random_bool(0.5) {
            self.state.undo.shuffle(self.rng);
        }
        while !self.state.undo.is_empty() {
            self.undo_one();
            if self.rng.random_bool(0.3) {
                self.wait(800);
            }
        }
        // Clear any fault whose own heal step failed, so that it cannot affect the next episode.
        self.push(Action::HealAll);
        if self.rng.random_bool(0.8) {
            // Pause writes, because on a busy host replicas may never catch up under continuous
            // load.
            self.push(Action::Writes(false));
            self.push(Action::ExpectRecovery(Duration::from_millis(self.config.recovery_limit_ms)));
        }
        self.push(Action::Writes(true));
    }

    fn undo_one(&mut self) {
        if !self.state.undo.is_empty() {
            let undo = self.state.undo.remove(0);
            self.attempt(undo.action);
        }
    }

    /// Adds a random candidate whose fault is enabled. Returns false if there is none.
    fn inject_one_of(&mut self, candidates: impl IntoIterator<Item = Candidate>) -> bool {
        let is_possible = |one: &Candidate| {
            // Heal steps identify faults by their arguments, so skip duplicates of an active fault.
            let heal = one.heal().action;
            self.config.faults.contains(&one.step.kind())
                && one.shape.is_none_or(|shape| self.config.allows_shape(shape))
                && self.state.undo.iter().all(|undo| undo.action != heal)
        };
        let possible: Vec<Candidate> = candidates.into_iter().filter(is_possible).collect();
        possible.choose(self.rng).map(|chosen| self.inject(chosen)).is_some()
    }

    fn inject(&mut self, fault: &Candidate) {
        self.attempt(fault.action());
        self.state.undo.push(fault.heal());
    }

    /// Returns the faults that make the followers `away` drop out of the ISR.
    fn falls_behind(&mut self, away: &[&'static str]) -> Vec<Candidate> {
        let nodes = &away.to_vec();
        let mut candidates: Vec<Candidate> = down(nodes, away).into();
        let fenced = block(ControllerOnly, nodes, Controllers);
        candidates.extend([fenced.clone(), fenced]);
        // Whole-node network faults. On combined nodes they also separate the leader from
        // controllers.
        let mut of_nodes = Vec::new();
        // With a long lag limit, only fencing shrinks the ISR soon enough. The leader waits the
        // full limit for any other replica that had caught up, even outside the ISR (R17).
        if self.config.lag_ms <= MAX_LAG_MS {
            candidates.extend([
                block(BrokerOnly, nodes, "L"),
                requests(Message::FETCH, nodes, "L").hold(),
                responses(Message::FETCH, "L", nodes).hold(),
            ]);
            let rate = [20, 60].choose(self.rng).copied().unwrap_or(20);
            of_nodes = vec![
                block(LeaderFromFollowers, nodes, "L"),
                block(OneWay, nodes, "L"),
                throttle(nodes, rate),
            ];
        }
        if self.config.has_own_controllers() {
            candidates.append(&mut of_nodes);
        }
        candidates.into_iter().map(|one| one.taking_out(away)).chain(of_nodes).collect()
    }

    /// Returns the faults that keep a leader from requesting or learning of an ISR change.
    fn obstacles(&mut self, follower: &str) -> Vec<Candidate> {
        let held =
            if self.rng.random_bool(0.3) { Messages::hold_after_one } else { Messages::hold };
        vec![
            held(isr_responses()),
            held(isr_requests()),
            // The leader gets no metadata updates and continues with stale state.
            held(responses(Message::ANY, Controllers, "L")),
            responses(Message::ANY, Controllers, "L").hold(),
            held(responses(Message::FETCH, "L", follower)),
            isr_responses().drop(),
            isr_requests().drop(),
            isr_requests().reject(ErrorCode::INELIGIBLE_REPLICA),
            isr_requests().reject(ErrorCode::INELIGIBLE_REPLICA),
            block(LeaderFromControllers, "L", Controllers),
        ]
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng as _;

    use super::*;

    fn text(config: &EpisodeConfig, count: u64, seed: u64) -> String {
        episodes(config, count, &mut ChaCha8Rng::seed_from_u64(seed)).to_string()
    }

    pub(super) fn config(replicas: u32) -> EpisodeConfig {
        EpisodeConfig {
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
            shapes: Vec::new(),
            targets: Vec::new(),
            pauses_writes: false,
            warm_up: Duration::ZERO,
            interval: None,
        }
    }

    #[test]
    fn generated_steps_are_deterministic_and_equal_their_parsed_text() {
        for (seed, replicas) in (0..300).zip((1..=4).cycle()) {
            let config = EpisodeConfig {
                lag_ms: [700, 3_000][usize::from(seed % 3 == 0)],
                ..config(replicas)
            };
            let steps = episodes(&config, 5, &mut ChaCha8Rng::seed_from_u64(seed)).steps;
            assert!(steps.len() >= 10);
            assert_eq!(text(&config, 5, seed).parse(), Ok(Program { steps }));
        }
    }

    #[test]
    fn episodes_inject_exactly_the_listed_faults() {
        let steps = episodes(&config(3), 2_000, &mut ChaCha8Rng::seed_from_u64(1)).steps;
        let faults = steps.iter().filter_map(|step| match step.action {
            Action::Reassign(..) => Some(FaultKind::REASSIGN),
            _ => step.fault(),
        });
        assert_eq!(faults.collect::<BTreeSet<_>>(), EPISODE_FAULTS.into());
    }

    #[test]
    fn network_partitions_have_only_the_configured_shapes() {
        let text = text(&EpisodeConfig { shapes: vec![OneWay], ..config(3) }, 300, 1);
        assert!(text.contains("try partition-one-way ") && !text.contains("try partition "));
    }

    #[test]
    fn targets_confine_faults_to_the_replicas_of_their_partitions() {
        let text = text(&EpisodeConfig { targets: vec![Key::new("t", 1)], ..config(3) }, 500, 1);
        for other in [" of t-0", " all\n", "= controller", "outsiders"] {
            assert!(!text.contains(other), "{other}");
        }
    }

    #[test]
    fn every_second_episode_has_no_writes_from_its_first_fault_until_after_its_heals() {
        let config = EpisodeConfig { pauses_writes: true, ..config(3) };
        let steps = episodes(&config, 100, &mut ChaCha8Rng::seed_from_u64(1)).steps;
        let episodes = steps.split(|step| step.action == Action::HealAll);
        for episode in episodes.skip(1).step_by(2) {
            let first = episode.iter().position(|step| step.fault().is_some()).unwrap();
            assert_eq!(episode[first - 1].action, Action::Writes(false));
            assert_eq!(episode[first - 1].follows, episode[first].follows);
            assert!(episode[first..].iter().all(|step| step.action != Action::Writes(true)));
        }
    }

    #[test]
    fn episodes_use_only_enabled_faults_and_heal_them() {
        let kill = EpisodeConfig { faults: vec!["kill".parse().unwrap()], ..config(3) };
        let text = text(&kill, 50, 3);
        let lines = text.lines().map(|line| line.trim_start_matches("then "));
        let count = |verb: &str| lines.clone().filter(|line| line.starts_with(verb)).count();
        assert!(count("try kill") > 50);
        assert_eq!(count("try kill"), count("try start"));
        assert_eq!(count("try partition") + count("try pause") + count("try hold"), 0);
        assert_eq!(count("heal"), 50);
    }

    #[test]
    fn progress_is_expected_only_while_min_isr_is_met() {
        let expectations = |replicas, min_isr| {
            // Without network partitions, no episode lowers min.insync.replicas to isolate a
            // leader.
            let faults =
                FaultKind::scheduled().filter(|fault| fault.to_string() != "partition").collect();
            let config = EpisodeConfig { min_isr, faults, ..config(replicas) };
            let text = text(&config, 260, 5);
            text.lines().filter(|line| line.starts_with("then expect hw")).count()
        };
        assert!(expectations(3, 2) > 50);
        assert_eq!(expectations(3, 3), 0);
        assert_eq!(expectations(1, 1), 0);
    }

    #[test]
    fn progress_is_not_expected_if_leader_may_have_lost_controllers() {
        let count_expectations = |spare_controllers| {
            let config = EpisodeConfig { spare_controllers, min_isr: 1, ..config(3) };
            let text = text(&config, 500, 5);
            let mut cut_off = false;
            let expectations = text.lines().filter(|line| {
                let is_healed = *line == "heal" || line.starts_with("try heal-partition");
                let of_nodes = line.starts_with("try partition") && line.ends_with(" from L");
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
        let text = text(&config(3), 520, 5);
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
