//! The episodes of a round: outages, restarts, operator actions, upgrades, and steered ones.

mod mistakes;
mod operator;

use std::ops::Range;
use std::slice;
use std::time::Duration;

use cluster::NodeName;
use cluster::relay::{ClientAction, Message, Side};
use history::lane::CriticalMoment;
use rand::RngExt as _;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand_chacha::ChaCha8Rng;

pub(super) use self::mistakes::mistakes;
#[cfg(test)]
pub(super) use self::mistakes::{
    INTERRUPTED_START, REFORMATTED_VOTER, REMOVED_DIRECTORY, REMOVED_SEGMENT,
};
use super::{Episode, PowerLoss, Round, RoundConfig, Stage, numbered, recovery, selectors};
use crate::faults::FaultKind;
use crate::generators::episodes::steered::{Aim, announced_episode};
use crate::generators::services::cut_off;
use crate::nodes::selector::Selector::{self, All, Controllers};
use crate::nodes::target::NodeTarget;
use crate::program::condition::Condition;
use crate::program::constructors::{
    InterceptArgs, NodeFault, PartitionArgs, cut_tail, intercept, partition,
};
use crate::program::step::{Acks, Action, Injection, Step, UpgradeStep};

/// The numbers of episodes, repeated by their weights.
const EPISODE_COUNTS: [usize; 8] = [0, 1, 1, 1, 1, 1, 2, 2];
/// The probability that an episode runs with a changed broker config.
const RECONFIGURED_PROBABILITY: f64 = 0.3;
/// The replication factor of the partitions outside the lanes.
const REPLICAS: usize = 3;
/// The duration of a phase during which a fault starts.
const OVERLAP_MS: u64 = 1_000;
/// Time allowed for fencing, beyond the session timeout.
const FENCING_MARGIN: Duration = Duration::from_secs(2);
/// Time in which an unfenced broker rejoins its ISRs, so that a trace attributes that to its start.
const REJOIN: Duration = Duration::from_millis(500);
/// The bytes that a torn write lacks. It then ends in a record, or in the header of a small batch.
const TORN_BYTES: Range<u64> = 1..70;
pub(super) const CASCADE: &str = "outage of each broker in turn";
pub(super) const TORN_WRITES: &str = "kill with torn writes";

/// A way to take nodes out of service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outage {
    Node(NodeFault),
    LogDir,
    /// The nodes reach only the clients.
    Isolated,
    /// The controller gets no heartbeats, so the brokers lose their duties but keep their memory.
    Fenced,
    /// The brokers' followers get no records, so their logs can diverge.
    Unreplicated,
    /// The brokers get no records from their leaders.
    Lagging,
}

/// The faults that end a process, repeated by their weights.
const ENDINGS: [NodeFault; 5] =
    [NodeFault::Kill, NodeFault::Kill, NodeFault::Stop, NodeFault::Stop, NodeFault::PowerOff];
const OTHER_OUTAGES: [Outage; 9] = [
    Outage::Node(NodeFault::Pause),
    Outage::Node(NodeFault::ReplaceDisk),
    Outage::Node(NodeFault::FillDisk),
    Outage::Node(NodeFault::FailDisk),
    Outage::LogDir,
    Outage::Isolated,
    Outage::Fenced,
    Outage::Unreplicated,
    Outage::Lagging,
];

impl Outage {
    fn kind(self) -> FaultKind {
        match self {
            Self::Node(fault) => fault.kind(),
            Self::LogDir => FaultKind::LOG_DIR_ERROR,
            Self::Isolated => FaultKind::PARTITION,
            Self::Fenced | Self::Unreplicated | Self::Lagging => FaultKind::INTERCEPT,
        }
    }

    fn ends_process(self) -> bool {
        matches!(self, Self::Node(it) if it == NodeFault::ReplaceDisk || ENDINGS.contains(&it))
    }

    fn ends_session(self) -> bool {
        self.ends_process()
            || matches!(self, Self::Node(NodeFault::Pause) | Self::Isolated | Self::Fenced)
    }

    const fn affects_only_replication(self) -> bool {
        matches!(self, Self::Unreplicated | Self::Lagging)
    }

    fn destroys_data(self, config: &RoundConfig) -> bool {
        match self {
            Self::Node(NodeFault::ReplaceDisk) => true,
            Self::Node(NodeFault::PowerOff) => config.power_loss != PowerLoss::AnyNodes,
            _ => false,
        }
    }

    /// Returns true if the only sound copies of some records may then be on other nodes.
    fn needs_healthy_peers(self, config: &RoundConfig) -> bool {
        self.destroys_data(config)
            || matches!(self, Self::Node(NodeFault::FillDisk | NodeFault::FailDisk) | Self::LogDir)
    }

    fn is_possible(self, config: &RoundConfig) -> bool {
        let fits = match self {
            Self::Node(NodeFault::PowerOff) => config.power_loss != PowerLoss::None,
            Self::Node(NodeFault::Kill | NodeFault::Stop) => true,
            Self::Fenced => !config.controllers.is_empty(),
            _ => config.brokers.len() >= 3,
        };
        fits && config.faults.contains(&self.kind())
    }
}

/// An injected outage.
struct Active {
    id: u64,
    outage: Outage,
    nodes: Vec<NodeName>,
}

/// Adds the stages of an episode up to its recovery, and returns its name.
pub(super) type Recipe<'a> = fn(&mut Builder<'a>) -> String;

pub(super) struct Builder<'a> {
    config: &'a RoundConfig,
    rng: &'a mut ChaCha8Rng,
    round: Round,
    /// The first stage of the episode that is being built.
    episode_start: usize,
}

/// Generates a round, which has only the episode `aim` if one is given.
pub fn generate_round(config: &RoundConfig, aim: Option<Aim>, rng: &mut ChaCha8Rng) -> Round {
    let mut builder = Builder { config, rng, round: Round::default(), episode_start: 0 };
    builder.send(true);
    builder.phase();
    // The lanes discover the brokers in their first phase.
    builder.close_episode();
    if let Some(aim) = aim {
        match mistakes(config).into_iter().find(|it| it.0 == aim) {
            Some((_, recipe)) => builder.add_episode(recipe),
            None => builder.add_episode(|it| it.steered(aim)),
        }
    } else {
        for _ in 0..builder.pick(&EPISODE_COUNTS).unwrap_or(0) {
            builder.episode();
        }
    }
    if builder.round.episodes.is_empty() {
        builder.phase();
    } else if config.brokers.len() > 1 {
        builder.phase_at(CriticalMoment::Recovered);
        return builder.round;
    }
    builder.phase();
    builder.round
}

impl<'a> Builder<'a> {
    fn episode(&mut self) {
        let config = self.config;
        let has = |fault| config.faults.contains(&fault);
        let has_controller = !config.controllers.is_empty();
        let recipes: [(u32, bool, Recipe<'a>); 7] = [
            (8, config.brokers.len() > 1, Self::outage),
            (4, true, Self::restart),
            (8, has_controller && config.brokers.len() > 1, Self::cascade),
            (1, has_controller, Self::interrupted_start),
            (1, has_controller, Self::reregistration),
            (12, has(FaultKind::UPGRADE), Self::mixed_releases),
            (8, !config.services.is_empty(), Self::service_outage),
        ];
        let recipes = [&recipes[..], &self.operator_recipes()].concat();
        let chosen = recipes.choose_weighted(self.rng, |it| it.0 * u32::from(it.1));
        let Ok(&(_, _, recipe)) = chosen else { return };
        if has(FaultKind::RECONFIGURE) && self.rng.random_bool(RECONFIGURED_PROBABILITY) {
            self.add_episode(|it| it.reconfigured(recipe));
        } else {
            self.add_episode(recipe);
        }
    }

    fn add_episode(&mut self, recipe: impl FnOnce(&mut Self) -> String) {
        let first = self.round.stages.len();
        self.episode_start = first;
        let name = recipe(self);
        self.round.stages.push(recovery(self.config));
        self.round.episodes.push(Episode { name, stages: first..self.round.stages.len() });
    }

    /// Keeps a broker out of service for a phase, and often adds a second fault for another one.
    fn outage(&mut self) -> String {
        let config = self.config;
        let first = self.pick_outage(|_| true);
        let broker = self.one_broker();
        let mut active = vec![self.inject(first, broker.clone())];
        self.phase_during(&active[0]);
        let is_torn = self.maybe_tear_logs(&active[0]);
        let needs_healthy_peers = is_torn || first.needs_healthy_peers(config);
        if first.ends_process() && !needs_healthy_peers && self.rng.random_bool(0.3) {
            self.rebalance();
        }
        let chance = if first.affects_only_replication() { 0.8 } else { 0.25 };
        if !needs_healthy_peers && self.rng.random_bool(chance) {
            // A controlled shutdown needs the controller.
            let may_stop = first.affects_only_replication();
            let second = self.pick_outage(|it| {
                it.ends_session()
                    && !it.needs_healthy_peers(config)
                    && (may_stop || it != Outage::Node(NodeFault::Stop))
            });
            let mut nodes = config.brokers.clone();
            nodes.retain(|node| broker.contains(node) == (first == Outage::Unreplicated));
            let node = Vec::from_iter(self.pick(&nodes));
            active.push(self.inject(second, node));
            // Two of three combined nodes leave no controller, so lanes could only time out.
            if may_stop || !config.controllers.is_empty() {
                self.phase_during(&active[1]);
            }
        }
        let names: Vec<_> = active.iter().map(|it| it.outage.kind().to_string()).collect();
        active.shuffle(self.rng);
        self.heal(&active);
        if needs_healthy_peers {
            self.close_episode();
        }
        if is_torn { TORN_WRITES.to_owned() } else { names.join(" and ") }
    }

    /// Sometimes leaves a killed broker with an incomplete last batch in the partitions outside the
    /// lanes. A signal never interrupts a write, so no other fault reaches that part of log recovery.
    fn maybe_tear_logs(&mut self, active: &Active) -> bool {
        let config = self.config;
        // A cluster in which a disk may be replaced has another copy of every committed record.
        let needed = [FaultKind::CORRUPT, FaultKind::REPLACE_DISK];
        let is_torn = active.outage == Outage::Node(NodeFault::Kill)
            && needed.iter().all(|it| config.faults.contains(it))
            && self.rng.random();
        if is_torn {
            for key in &config.partitions {
                let bytes = self.rng.random_range(TORN_BYTES);
                let fault = cut_tail(selectors(&active.nodes), key.clone(), bytes);
                self.closed(vec![numbered(Action::FaultStep(fault), self.round.next_id())]);
            }
        }
        is_torn
    }

    /// Takes every broker out of service in turn, and returns them one at a time in any order. The
    /// controller must then choose among replicas that left at different offsets and configs.
    fn cascade(&mut self) -> String {
        let config = self.config;
        let mut brokers = config.brokers.clone();
        brokers.shuffle(self.rng);
        // Each partition outside the lanes has a replica that leaves after this position.
        let damaged = self.rng.random_bool(0.4).then(|| self.rng.random_range(0..REPLICAS - 1));
        let mut active = Vec::new();
        for (position, &broker) in brokers.iter().enumerate() {
            let is_damaged = damaged == Some(position);
            let outage =
                self.pick_outage(|it| it.ends_session() && it.destroys_data(config) == is_damaged);
            let fault = self.inject_between_phases(outage, vec![broker]);
            self.await_fencing(&fault);
            if outage == Outage::Node(NodeFault::ReplaceDisk) && self.rng.random_bool(0.5) {
                self.closed(vec![Action::Unregister(selectors(&[broker])).may_fail()]);
            }
            if position + 1 < brokers.len() {
                self.announce(CriticalMoment::Away, broker);
            }
            active.push(fault);
        }
        // Once the last broker in service is back, the controller has nothing to decide.
        let shuffled = active.len() - usize::from(self.rng.random_bool(0.75));
        active[..shuffled].shuffle(self.rng);
        for (position, fault) in active.iter().enumerate() {
            self.heal_and_await(slice::from_ref(fault), &fault.nodes);
            if let (0, [broker]) = (position, &fault.nodes[..]) {
                self.announce(CriticalMoment::Returned, *broker);
            }
        }
        if damaged.is_some() {
            self.close_episode();
        }
        CASCADE.to_owned()
    }

    /// Moves the partitions outside the lanes, whose ISRs the observer samples, to random brokers.
    fn rebalance(&mut self) {
        let RoundConfig { brokers, partitions, .. } = self.config;
        if brokers.len() <= REPLICAS {
            return;
        }
        let moves = partitions.iter().map(|key| {
            let mut replicas = brokers.clone();
            replicas.shuffle(self.rng);
            Action::Reassign(key.clone(), selectors(&replicas[..REPLICAS])).may_fail()
        });
        let moves = moves.collect();
        self.closed(moves);
        self.phase();
    }

    /// Ends one node, all brokers or all nodes, and starts them again at once.
    fn restart(&mut self) -> String {
        let config = self.config;
        let outage = self.pick_outage(|it| matches!(it, Outage::Node(it) if ENDINGS.contains(&it)));
        let is_graceful = outage == Outage::Node(NodeFault::Stop);
        let mut choices = vec![self.one_broker()];
        if !outage.destroys_data(config) {
            if !config.controllers.is_empty() {
                choices.extend([config.brokers.clone(), config.controllers.clone()]);
            }
            choices
                .extend((!is_graceful).then(|| [&*config.brokers, &config.controllers].concat()));
        }
        let nodes = self.pick(&choices).unwrap_or_default();
        self.phase();
        let active = self.inject(outage, nodes);
        self.heal(&[active]);
        if outage.destroys_data(config) {
            self.close_episode();
        }
        format!("restart by {}", outage.kind())
    }

    /// Runs a steered episode under the default run's load. It must be the first, because it numbers
    /// its faults and phases from 1.
    fn steered(&mut self, aim: Aim) -> String {
        let configs = self.config.steered.as_ref().map(|(config, steered)| (config, steered));
        if let Some(episode) = configs.and_then(|it| announced_episode(it, aim, self.rng)) {
            self.assign_roles(&episode.roles);
            let announcements = &mut self.round.announcements;
            let broker = |role: u8| announcements.roles[usize::from(role)];
            let moments = episode.moments.iter().map(|it| Some(it.map_broker(broker)));
            announcements.phases.extend(moments.collect::<Vec<_>>());
            let load = [Action::Load(true), Action::AwaitProgress(Duration::ZERO)];
            self.closed(load.map(Step::from).into());
            self.closed(episode.steps);
            self.closed(vec![Action::Load(false).into()]);
        }
        aim.name.to_owned()
    }

    /// Kills or pauses a service in the middle of a phase, or cuts one broker off from it.
    fn service_outage(&mut self) -> String {
        let config = self.config;
        let Some((service, broker)) = self.pick(&config.services).zip(self.pick(&config.brokers))
        else {
            return String::new();
        };
        let on_service = |fault: NodeFault| fault.on(selectors(&[service]));
        let (name, fault) = match self.rng.random_range(0..3) {
            0 => ("kill of", on_service(NodeFault::Kill)),
            1 => ("pause of", on_service(NodeFault::Pause)),
            _ => ("broker cut off from", cut_off(Selector::Node(broker), service)),
        };
        let (id, overlap) = (self.round.next_id(), Duration::from_millis(OVERLAP_MS));
        let delay = Action::Wait(Duration::from_millis(self.rng.random_range(0..OVERLAP_MS)));
        let outage = vec![
            delay.into(),
            numbered(Action::FaultStep(fault), id),
            Action::Wait(overlap).into(),
            Action::Heal(id).may_fail(),
        ];
        let tracks = vec![vec![self.lanes(2 * overlap)], outage];
        self.round.stages.push(Stage { tracks, ..Stage::default() });
        format!("{name} {service}")
    }

    /// Changes a cluster-wide dynamic config for the duration of an episode.
    fn reconfigured(&mut self, recipe: Recipe<'a>) -> String {
        let change = self.sampled(FaultKind::RECONFIGURE, None);
        self.open(vec![numbered(change, self.round.next_id())]);
        recipe(self)
    }

    /// Starts a crashed broker while it cannot reach a controller, and ends it again.
    fn interrupted_start(&mut self) -> String {
        let broker = self.one_broker();
        let crashed = self.inject(Outage::Node(NodeFault::Kill), broker.clone());
        let (isolation, id) = (self.action(Outage::Isolated, &broker), self.round.next_id());
        self.closed(vec![numbered(isolation, id), Action::Heal(crashed.id).may_fail()]);
        let phase = self.lanes(2 * self.config.session);
        let end = |fault: NodeFault| Action::FaultStep(fault.on(selectors(&broker))).may_fail();
        let pause = Action::Wait(Duration::from_millis(OVERLAP_MS)).into();
        self.closed(vec![phase, end(NodeFault::BeginStop), pause, end(NodeFault::Kill)]);
        "start without a controller".to_owned()
    }

    /// Unregisters a stopped broker for a phase.
    fn reregistration(&mut self) -> String {
        let broker = self.one_broker();
        let stopped = self.inject(Outage::Node(NodeFault::Stop), broker.clone());
        self.closed(vec![Action::Unregister(selectors(&broker)).may_fail()]);
        self.phase();
        self.heal(&[stopped]);
        "unregister".to_owned()
    }

    /// Upgrades some nodes, disturbs the mixed cluster, and downgrades them.
    fn mixed_releases(&mut self) -> String {
        let mut nodes = [&*self.config.brokers, &self.config.controllers].concat();
        nodes.shuffle(self.rng);
        nodes.truncate(self.rng.random_range(1..=2));
        let steps = |step: fn(NodeName) -> UpgradeStep| -> Vec<Step> {
            nodes.iter().map(|node| Action::Ensure(step(*node)).into()).collect()
        };
        self.closed(steps(UpgradeStep::Upgrade));
        self.phase();
        let name = if self.config.brokers.len() > 1 { self.outage() } else { self.restart() };
        self.round.stages.push(recovery(self.config));
        self.closed(steps(UpgradeStep::Downgrade));
        format!("{name} with mixed releases")
    }

    /// Injects `outage` between two phases or during one.
    fn inject(&mut self, outage: Outage, nodes: Vec<NodeName>) -> Active {
        let leaves_service = self.config.brokers.len() > 1
            && nodes.len() == 1
            && self.config.brokers.contains(&nodes[0]);
        let active = self.inject_between_phases(outage, nodes);
        if leaves_service && self.rng.random_bool(0.4) {
            let delay = Action::Wait(Duration::from_millis(self.rng.random_range(0..OVERLAP_MS)));
            let phase = self.lanes(Duration::from_millis(OVERLAP_MS));
            if let Some(stage) = self.round.stages.last_mut() {
                stage.tracks[0].insert(0, delay.into());
                stage.tracks.insert(0, vec![phase]);
            }
        }
        active
    }

    fn inject_between_phases(&mut self, outage: Outage, nodes: Vec<NodeName>) -> Active {
        let id = self.round.next_id();
        let fault = numbered(self.action(outage, &nodes), id);
        self.open(vec![fault]);
        Active { id, outage, nodes }
    }

    /// Runs a phase once the controller has reacted to `active`.
    fn phase_during(&mut self, active: &Active) {
        self.await_fencing(active);
        match (active.outage, &active.nodes[..]) {
            (Outage::Unreplicated, [broker]) => self.announce(CriticalMoment::Tail, *broker),
            (_, [broker]) => self.announce(CriticalMoment::Away, *broker),
            _ => self.phase(),
        }
    }

    fn await_fencing(&mut self, active: &Active) {
        if active.outage.ends_session() {
            let fenced = Condition::Fenced(selectors(&active.nodes));
            self.open(vec![Action::Await(fenced, self.config.session + FENCING_MARGIN).may_fail()]);
        }
    }

    fn heal(&mut self, faults: &[Active]) {
        self.heal_and_await(faults, &self.config.brokers);
    }

    fn heal_and_await(&mut self, faults: &[Active], brokers: &[NodeName]) {
        let mut steps: Vec<_> = faults.iter().map(|it| Action::Heal(it.id).may_fail()).collect();
        // A broker that has just crashed is still listed as alive.
        for condition in [Condition::Respond, Condition::Alive] {
            let condition = condition(selectors(brokers));
            steps.push(Action::Await(condition, self.config.recovery_limit / 2).may_fail());
        }
        steps.push(Action::Wait(REJOIN).into());
        let ended = faults.iter().filter(|it| it.outage.ends_process());
        let started = ended.flat_map(|it| it.nodes.clone()).collect();
        self.round.stages.push(Stage { tracks: vec![steps], is_open: true, started });
    }

    fn action(&mut self, outage: Outage, nodes: &[NodeName]) -> Action {
        let own = selectors(nodes);
        let others = |all: &[NodeName]| -> Vec<Selector> {
            all.iter().filter(|it| !nodes.contains(it)).copied().map(Selector::Node).collect()
        };
        let rule =
            |action, side, message| InterceptArgs { action, side, message, skip: 0, limit: None };
        let fetches = rule(ClientAction::Hold, Side::Answers, Message::FETCH);
        let heartbeats = rule(ClientAction::Drop, Side::Requests, Message::BROKER_HEARTBEAT);
        let RoundConfig { brokers, controllers, .. } = self.config;
        Action::FaultStep(match outage {
            Outage::Node(fault) => fault.on(own),
            Outage::LogDir => {
                let target = NodeTarget::Nodes(nodes.iter().copied().collect());
                return self.sampled(outage.kind(), Some(target));
            }
            Outage::Isolated => {
                let peers = [others(brokers), others(controllers)].concat();
                partition(own, peers, PartitionArgs { is_one_way: false, listener: None })
            }
            Outage::Fenced => intercept(own, vec![Controllers], heartbeats),
            Outage::Unreplicated => intercept(own, vec![All], fetches),
            Outage::Lagging => intercept(others(brokers), own, fetches),
        })
    }

    fn sampled(&mut self, fault: FaultKind, target: Option<NodeTarget>) -> Action {
        let seed = self.rng.random::<u32>().into();
        Action::Inject(Injection { fault, shape: None, target, prefers_logger: false, seed })
    }

    fn pick_outage(&mut self, accepts: impl Fn(Outage) -> bool) -> Outage {
        let all = ENDINGS.map(Outage::Node).into_iter().chain(OTHER_OUTAGES);
        let usable: Vec<_> = all.filter(|it| it.is_possible(self.config) && accepts(*it)).collect();
        self.pick(&usable).unwrap_or(Outage::Node(NodeFault::Kill))
    }

    fn pick<T: Clone>(&mut self, values: &[T]) -> Option<T> {
        values.choose(self.rng).cloned()
    }

    fn one_broker(&mut self) -> Vec<NodeName> {
        Vec::from_iter(self.config.brokers.choose(self.rng).copied())
    }

    fn lanes(&mut self, spread: Duration) -> Step {
        self.round.announcements.phases.push(None);
        Action::Lanes(self.round.phases() - 1, spread).into()
    }

    /// Writes to the partitions outside the lanes.
    fn send(&mut self, must: bool) {
        let RoundConfig { partitions, recovery_limit, session, .. } = self.config;
        let (acks, limit) = (Acks::All, if must { *recovery_limit } else { *session });
        let send = |key| Action::Send { count: 3, key, acks, limit, must, record_key: None };
        self.closed(partitions.iter().cloned().map(|key| send(key).may_fail()).collect());
    }

    /// Returns the index by which lanes know `broker`.
    fn index_of(&self, broker: NodeName) -> Option<u8> {
        self.config.brokers.iter().position(|it| *it == broker)?.try_into().ok()
    }

    /// Makes `first` the first replicas of the aimed lanes, unless an earlier episode has chosen them.
    fn assign_roles(&mut self, first: &[NodeName]) {
        if self.round.announcements.roles.is_empty() {
            let mut others = self.config.brokers.clone();
            others.retain(|it| !first.contains(it));
            others.shuffle(self.rng);
            let roles = first.iter().chain(&others).filter_map(|it| self.index_of(*it));
            self.round.announcements.roles = roles.collect();
        }
    }

    /// Runs a phase at a moment of `broker`.
    fn announce(&mut self, moment: fn(u8) -> CriticalMoment, broker: NodeName) {
        self.assign_roles(&[broker]);
        self.phase_at(moment(self.index_of(broker).unwrap_or(0)));
    }

    fn phase_at(&mut self, moment: CriticalMoment) {
        self.phase();
        if let Some(last) = self.round.announcements.phases.last_mut() {
            *last = Some(moment);
        }
    }

    fn phase(&mut self) {
        let step = self.lanes(Duration::ZERO);
        self.open(vec![step]);
    }

    fn open(&mut self, steps: Vec<Step>) {
        self.round.stages.push(Stage { is_open: true, ..Stage::of(steps) });
    }

    fn closed(&mut self, steps: Vec<Step>) {
        self.round.stages.push(Stage::of(steps));
    }

    /// Keeps precise faults out of the episode's stages so far, and out of the phase before them,
    /// whose victim might still be catching up.
    fn close_episode(&mut self) {
        for stage in &mut self.round.stages[self.episode_start.saturating_sub(1)..] {
            stage.is_open = false;
        }
    }
}
