//! Episodes that aim at the risky states in which replication is at risk.
//!
//! Each episode builds a dangerous state, probes it, and then injects the fault that would turn a
//! broken rule into a loss. It starts with an `aim` step, by which the interpreter chooses the next
//! episode during the run (`interpreter/steering.rs`). A cycle has every recipe once, and the
//! next few combinations of the table (`table.rs`). The first cycle aims at every state of a follower.
//!
//! The roles come from one busy partition: `L` leads it, `F` is next in the replica order, and `G`
//! holds the other replicas. Faults affect whole nodes and links, so the other partitions meet the
//! same episode with other roles and other traffic.
//!
//! Most states are built by intercepting messages, which starts and ends at once. A network
//! partition leaves TCP in backoff, and a JVM needs seconds to restart.
//!
//! An episode also announces its critical moments. In a round, the lanes run a phase at each. The
//! lanes of the default run act all the time, and so need no step.
//!
//! Invariants:
//!
//! - No fault changes a config, and each episode stays within the failure bound of replication: at most
//!   one broker loses data, and then no other crashes. A loss is therefore due to the system or to the
//!   user's configuration.
//! - No episode takes longer because the run is old. One in which a replica copies its whole log comes
//!   early in the first cycle, and in later ones takes its roles from the idle partition.
//! - A correct cluster recovers if the run ends after any step.
//! - An expectation follows, in a chain of `then` steps, the waits that observe its preconditions.
//!   Those include that the episode's own faults leave a follower enough bandwidth for the load.

mod elections;
mod membership;
mod storage;
mod table;
#[cfg(test)]
mod tests;

use std::time::Duration;

use cluster::NodeName;
use cluster::relay::Message;
use history::Key;
use history::combination::{Combination, PartitionEvent};
use history::lane::CriticalMoment;
use history::risky_state::RiskyState;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand_chacha::ChaCha8Rng;

use super::EpisodeConfig;
use super::faults::{Candidate, Messages, Nodes, on, requests, responses};
use crate::faults::FaultKind;
use crate::generators::builder::{Builder, RESTART_MS};
use crate::nodes::selector::Selector::{self, Controllers};
use crate::program::condition::Condition::{self, Alive, Fenced, Intercepted, IsrHas, LeaderIs};
use crate::program::constructors::NodeFault::{Kill, Pause};
use crate::program::step::{Acks, Action, Program, Step};

/// The faults that steered episodes cannot do without.
pub const STEERED_FAULTS: [FaultKind; 5] = [
    FaultKind::KILL,
    FaultKind::STOP,
    FaultKind::PAUSE,
    FaultKind::PARTITION,
    FaultKind::INTERCEPT,
];
/// Time in which a busy partition receives several records.
const WRITES_MS: u64 = 250;
/// Time in which a follower or a producer retries a failed request.
const RETRY_MS: u64 = 450;
/// Time allowed for a change that waits for no timeout.
const REACTION_MS: u64 = 3_000;
/// Largest `replica.lag.time.max.ms` whose expiry is worth waiting for.
const MAX_AWAITED_LAG_MS: u64 = 10_000;

/// The number of the table's episodes in a cycle. The last one of the first cycle can be any cell, so
/// that short runs together cover the table.
const COMBINATIONS_PER_CYCLE: usize = table::OWN_STATES.len() + 1;

/// Time for the lanes in a state that a timeout would end, on fast nodes and on others.
const BRIEF_PHASE_MS: [u64; 2] = [300, 800];
/// Time for the lanes in a state that lasts until the episode ends it.
const LONG_PHASE_MS: [u64; 2] = [2_000, 4_000];

/// A busy partition that gives an episode its roles.
#[derive(Clone, Debug)]
pub struct Focus {
    pub partition: Key,
    /// At least three replicas, in the order of election.
    pub replicas: Vec<NodeName>,
    /// A partition with the same leader, and the followers in reverse order.
    pub mirror: Option<Key>,
    /// An idle partition with the same replicas, to which steps may write.
    pub idle: Option<Key>,
}

impl Focus {
    /// Returns the same roles on the idle partition, whose log stays short.
    fn of_idle(&self) -> Option<Self> {
        Some(Self { partition: self.idle.clone()?, mirror: None, ..self.clone() })
    }
}

/// The properties of a run that only steered episodes depend on.
#[derive(Clone, Debug)]
pub struct SteeredConfig {
    pub focuses: Vec<Focus>,
    /// True if nodes restart within a second and never pause by themselves for that long.
    pub has_fast_nodes: bool,
    /// True if the cluster must survive that one broker loses its unsynced records.
    pub loses_unsynced: bool,
    /// A delay of Fetch responses with which a follower still gains on the workload, if one is known.
    pub tolerable_delay: Option<Duration>,
}

/// A kind of episode.
#[derive(Clone, Copy)]
struct Recipe {
    name: &'static str,
    aims: &'static [RiskyState],
    /// Returns false if the episode would test nothing in a run, or exceed its failure bound.
    applies: fn(&EpisodeConfig, &SteeredConfig) -> bool,
    build: fn(&mut Steered<'_>),
}

/// An episode that a round can have, and the risky states at which it aims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aim {
    /// Identifies the episode in the stores of hunts.
    pub name: &'static str,
    pub risky_states: &'static [RiskyState],
    /// True if the default run has the episode too.
    pub is_in_default_run: bool,
}

/// A steered episode whose lanes run their phases from 1 on.
pub(crate) struct AnnouncedEpisode {
    pub(crate) steps: Vec<Step>,
    /// `L`, `F` and the other replicas.
    pub(crate) roles: Vec<NodeName>,
    /// The moment of each phase. Its broker is a position in `roles`.
    pub(crate) moments: Vec<CriticalMoment>,
}

const ALWAYS: fn(&EpisodeConfig, &SteeredConfig) -> bool = |_, _| true;

/// Returns the recipes that the default run shares with rounds, followed by `others`.
fn recipes((config, steered): (&EpisodeConfig, &SteeredConfig), others: &[Recipe]) -> Vec<Recipe> {
    let mut recipes = [elections::RECIPES, membership::RECIPES, others].concat();
    recipes.retain(|recipe| (recipe.applies)(config, steered));
    recipes
}

/// Generates `cycles` cycles of episodes.
pub fn steered_episodes(
    config: &EpisodeConfig,
    steered: &SteeredConfig,
    cycles: u64,
    rng: &mut ChaCha8Rng,
) -> Program {
    let others = [membership::RECIPES_OF_CYCLES, storage::RECIPES, storage::COPYING_RECIPES];
    let mut recipes = recipes((config, steered), &others.concat());
    let (mut steps, mut last_id) = (Vec::new(), 0);
    if !config.warm_up.is_zero() {
        steps.push(Action::Wait(config.warm_up).into());
    }
    let mut table = table::cells(config, rng).into_iter().cycle();
    for cycle in 0..cycles {
        recipes.shuffle(rng);
        let mut entries: Vec<_> = recipes.iter().copied().map(Entry::Recipe).collect();
        let cells = (1..=COMBINATIONS_PER_CYCLE).zip(&mut table);
        entries.extend(cells.map(|(number, cell)| Entry::Combination(number, cell)));
        if cycle == 0 {
            entries.sort_by_key(|entry| !entry.copies_log());
        }
        for entry in entries {
            let Some(busy) = steered.focuses.choose(rng) else { continue };
            let idle = busy.of_idle().filter(|_| cycle > 0 && entry.copies_log());
            let focus = idle.as_ref().unwrap_or(busy);
            let mut episode =
                Steered { last_id, ..Steered::of_focus((config, steered), focus, rng) };
            episode.build(&|it| entry.build(it));
            steps.push(entry.aim().into());
            steps.append(&mut episode.steps);
            last_id = episode.last_id;
        }
    }
    Program { steps }
}

/// An episode of a cycle.
#[derive(Clone, Copy)]
enum Entry {
    Recipe(Recipe),
    /// With its number in the cycle.
    Combination(usize, Combination),
}

impl Entry {
    /// A run completes each name, so those of every cycle must be the same.
    fn aim(self) -> Action {
        let (aims, name) = match self {
            Self::Recipe(recipe) => (recipe.aims.to_vec(), recipe.name.to_owned()),
            Self::Combination(number, cell) => {
                (vec![table::aim(cell.state)], format!("combination {number}"))
            }
        };
        Action::Aim(aims, Some(name))
    }

    fn copies_log(self) -> bool {
        match self {
            Self::Recipe(recipe) => {
                storage::COPYING_RECIPES.iter().any(|it| it.name == recipe.name)
            }
            Self::Combination(_, cell) => cell.event == PartitionEvent::Reassignment,
        }
    }

    fn build(self, episode: &mut Steered<'_>) {
        match self {
            Self::Recipe(recipe) => (recipe.build)(episode),
            Self::Combination(_, cell) => table::build(episode, cell),
        }
    }
}

/// Returns the episodes that a round can have.
pub(crate) fn aims(config: (&EpisodeConfig, &SteeredConfig)) -> Vec<Aim> {
    let recipes = recipes(config, elections::RECIPES_OF_ROUNDS);
    let aim = |recipe: &Recipe| Aim {
        name: recipe.name,
        risky_states: recipe.aims,
        is_in_default_run: elections::RECIPES_OF_ROUNDS.iter().all(|it| it.name != recipe.name),
    };
    recipes.iter().map(aim).collect()
}

/// Generates the episode of a round.
pub(crate) fn announced_episode(
    (config, steered): (&EpisodeConfig, &SteeredConfig),
    aim: Aim,
    rng: &mut ChaCha8Rng,
) -> Option<AnnouncedEpisode> {
    let recipes = recipes((config, steered), elections::RECIPES_OF_ROUNDS);
    let recipe = recipes.iter().find(|it| it.name == aim.name)?;
    let focus = steered.focuses.choose(rng)?;
    let mut episode = Steered::of_focus((config, steered), focus, rng);
    episode.state.moments = Some(Vec::new());
    episode.build(&recipe.build);
    let (steps, roles) = (episode.steps, focus.replicas.clone());
    Some(AnnouncedEpisode { steps, roles, moments: episode.state.moments? })
}

/// The positions of the roles in a focus.
const L: u8 = 0;
const F: u8 = 1;

/// Returns the Fetch responses of `leaders` to `followers`.
fn replication(leaders: impl Nodes, followers: impl Nodes) -> Messages {
    responses(Message::FETCH, leaders, followers)
}

fn heartbeats(brokers: impl Nodes) -> Messages {
    requests(Message::BROKER_HEARTBEAT, brokers, Controllers)
}

/// An injected fault. It is healed by its ID, because successive rules for a link share a label.
struct Injected {
    id: u64,
    label: String,
}

/// What a steered episode remembers.
struct Aimed<'a> {
    steering: &'a SteeredConfig,
    focus: &'a Focus,
    /// The moments so far. `None` if no lanes wait for them.
    moments: Option<Vec<CriticalMoment>>,
    has_paused_transactions: bool,
}

type Steered<'a> = Builder<'a, EpisodeConfig, Aimed<'a>>;

impl<'a> Steered<'a> {
    const fn of_focus(
        (config, steering): (&'a EpisodeConfig, &'a SteeredConfig),
        focus: &'a Focus,
        rng: &'a mut ChaCha8Rng,
    ) -> Self {
        let state = Aimed { steering, focus, moments: None, has_paused_transactions: false };
        Self::new(config, rng, state)
    }

    /// Builds a condition on the episode's partition and `nodes`.
    fn of(&self, condition: fn(Key, Vec<Selector>) -> Condition, nodes: impl Nodes) -> Condition {
        condition(self.state.focus.partition.clone(), nodes.selectors())
    }

    fn build(&mut self, build: &dyn Fn(&mut Steered<'_>)) {
        self.begin();
        build(self);
        self.recover();
    }

    /// Announces a moment whose state a timeout would soon end. The next step must not depend on
    /// the one before.
    fn announce(&mut self, moment: CriticalMoment) {
        self.run_lanes(moment, BRIEF_PHASE_MS);
    }

    /// Announces a moment that lasts through the following waits, without prolonging it.
    fn signal(&mut self, moment: CriticalMoment) {
        self.run_lanes(moment, [1, 1]);
    }

    /// Announces a moment whose state lasts, and in which most partitions accept writes.
    fn dwell(&mut self, moment: CriticalMoment) {
        self.run_lanes(moment, LONG_PHASE_MS);
    }

    fn run_lanes(&mut self, moment: CriticalMoment, [fast_ms, slow_ms]: [u64; 2]) {
        let Some(moments) = &mut self.state.moments else { return };
        moments.push(moment);
        let phase = moments.len();
        let limit_ms = if self.state.steering.has_fast_nodes { fast_ms } else { slow_ms };
        self.push(Action::LanesWithin(phase, Duration::from_millis(limit_ms)));
    }

    /// Binds the roles, and gives every broker its partitions back.
    fn begin(&mut self) {
        let mut replicas = self.state.focus.replicas.iter().copied().map(Selector::Node);
        for (name, count) in [("L", 1), ("F", 1), ("G", usize::MAX)] {
            let nodes = replicas.by_ref().take(count).collect();
            self.push(Action::Let(vec![name.to_owned()], nodes));
        }
        self.elect_preferred();
    }

    fn elect_preferred(&mut self) {
        self.attempt(Action::ElectAll);
        self.until(LeaderIs, "L");
    }

    fn recover(&mut self) {
        let limit = Duration::from_millis(self.config.recovery_limit_ms);
        self.heal_and_recover(Alive(vec!["L", "F", "G"].selectors()), limit);
        if std::mem::take(&mut self.state.has_paused_transactions) {
            self.push(Action::Transactions(true));
        }
    }

    /// Ends the open transactions before faults that can leave a partition without a leader. Kafka
    /// would skip their markers (`docs/findings/skipped-marker.md`). A round is meant to reach that.
    fn pause_transactions(&mut self) {
        if self.state.moments.is_none() {
            self.state.has_paused_transactions = true;
            self.push(Action::Transactions(false));
            self.sleep_ms(WRITES_MS);
        }
    }

    fn reassign(&mut self, replicas: impl Nodes) {
        self.attempt(Action::Reassign(self.state.focus.partition.clone(), replicas.selectors()));
    }

    fn inject(&mut self, fault: &Candidate) -> Injected {
        Injected { id: self.add_fault(fault.step.clone()), label: fault.step.label().to_owned() }
    }

    /// Injects `fault` only if the previous step succeeded.
    fn then_inject(&mut self, fault: &Candidate) -> Injected {
        let injected = self.inject(fault);
        self.chain();
        injected
    }

    fn heal(&mut self, fault: &Injected) {
        self.attempt(Action::Heal(fault.id));
    }

    /// Probes twice, because a leader's ISR is known only for the time between two samples.
    fn probe(&mut self) {
        self.push(Action::Probe);
        self.push(Action::Probe);
    }

    /// Waits for a condition on the partition, for as long as fencing can take.
    fn until(&mut self, condition: fn(Key, Vec<Selector>) -> Condition, nodes: impl Nodes) {
        self.try_await(self.of(condition, nodes), self.fencing_ms());
    }

    fn until_intercepted(&mut self, rule: &Injected) {
        self.try_await(Intercepted(rule.label.clone()), REACTION_MS);
    }

    const fn fencing_ms(&self) -> u64 {
        self.config.session_ms.saturating_add(REACTION_MS)
    }

    /// Injects `fault`, and waits until it has got `brokers` fenced.
    fn fence_by(&mut self, fault: &Candidate, brokers: impl Nodes) -> Injected {
        let injected = self.inject(fault);
        self.then_await(Fenced(brokers.selectors()), self.fencing_ms());
        injected
    }

    /// Gets a broker fenced while it keeps running and receiving metadata.
    fn fence(&mut self, broker: &str) -> Injected {
        self.fence_by(&heartbeats(broker).drop(), broker)
    }

    /// Kills brokers, or pauses them if a restart would take longer than the episode.
    fn take_down(&mut self, brokers: impl Nodes) -> Injected {
        let fault = if self.state.steering.has_fast_nodes { Kill } else { Pause };
        self.fence_by(&on(fault, &brokers), &brokers)
    }

    /// Heals `fault`, and waits until `broker` is unfenced.
    fn bring_back(&mut self, fault: &Injected, broker: &str) {
        self.heal(fault);
        self.try_await(Alive(broker.selectors()), RESTART_MS);
    }

    /// Keeps metadata from a broker, whether the system pulls or pushes it.
    fn hold_metadata(&mut self, broker: &str) -> [Injected; 2] {
        let pulled = responses(Message::QUORUM, Controllers, broker);
        let pushed = requests(Message::QUORUM, Controllers, broker);
        [pulled, pushed].map(|messages| self.inject(&messages.hold()))
    }

    /// Writes to the idle partition for up to `limit_ms`. Unlike the workload's producers, this one
    /// is not waiting for another partition, and it retries exactly this record on the next leader.
    fn write(&mut self, limit_ms: u64) {
        self.write_to(self.state.focus.idle.clone(), limit_ms);
    }

    /// Like [`Self::write`], for the busy partition. The workload's producers may all be waiting for
    /// other partitions of a stalled leader.
    fn write_busy(&mut self, limit_ms: u64) {
        let key = self.state.focus.idle.is_some().then(|| self.state.focus.partition.clone());
        self.write_to(key, limit_ms);
    }

    fn write_to(&mut self, key: Option<Key>, limit_ms: u64) {
        let Some(key) = key else { return self.sleep_ms(WRITES_MS) };
        let (acks, limit) = (Acks::All, Duration::from_millis(limit_ms));
        let send = Action::Send { count: 1, key, acks, limit, must: false, record_key: None };
        self.attempt(send);
    }

    /// Lets the lag of a stalled follower expire, and some writes follow. Until then, the leader would
    /// wait for it in any case (R17).
    fn outlast_lag(&mut self) {
        let lag_ms = Some(self.config.lag_ms).filter(|ms| *ms <= MAX_AWAITED_LAG_MS);
        self.sleep_ms(lag_ms.unwrap_or(0) + RETRY_MS + WRITES_MS);
    }

    /// Gives the producers time to find the leaders.
    fn settle(&mut self) {
        self.write(REACTION_MS);
        self.sleep_ms(WRITES_MS);
    }

    /// Leaves `follower` with committed records above its high watermark. It receives the response
    /// that `stall` holds and one with the records since then, but not the one that commits them.
    fn commit_unnoticed(&mut self, stall: &Injected, follower: &str) {
        self.sleep_ms(WRITES_MS);
        let next = self.inject(&replication("L", follower).hold_after(2));
        self.heal(stall);
        self.until_intercepted(&next);
        self.probe();
    }

    /// Expects `L` to commit its log without `F`, if the previous step succeeded.
    fn then_expect_commit_without_f(&mut self, limit_ms: u64) {
        if self.config.min_isr < self.config.replicas {
            self.then_await(self.of(IsrHas, ("L", "G")), REACTION_MS);
            self.then_expect(Condition::Commits(self.state.focus.partition.clone()), limit_ms);
        }
    }
}
