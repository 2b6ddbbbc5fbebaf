//! The episodes in which an operator makes a mistake that the cluster must survive.
//!
//! One node loses data, in most of them while the others are out of service. None of those crashes, so each committed
//! record keeps an intact replica that is eligible to lead.

use std::slice;
use std::time::Duration;

use cluster::NodeName;
use cluster::relay::{ClientAction, Message, Side};
use history::Key;
use history::lane::CriticalMoment;
use history::risky_state::RiskyState as S;
use rand::RngExt as _;
use rand::seq::SliceRandom as _;

use super::super::{RoundConfig, numbered, selectors};
use super::{Active, Builder, Outage, REPLICAS, Recipe};
use crate::faults::FaultKind;
use crate::generators::episodes::steered::Aim;
use crate::nodes::selector::Selector::Controllers;
use crate::program::condition::Condition;
use crate::program::constructors::NodeFault::{self, Kill, ReformatController, ReplaceDisk, Stop};
use crate::program::constructors::{InterceptArgs, intercept, remove_directory, remove_segment};
use crate::program::step::{Acks, Action};

const OF_MAINTENANCE: &[S] = &[S::ControlledShutdown, S::BelowMinIsr, S::ElectedAfterRestart];
pub(in super::super) const REMOVED_DIRECTORY: Aim =
    aim("directory removed during maintenance", OF_MAINTENANCE);
pub(in super::super) const REMOVED_SEGMENT: Aim =
    aim("segment removed from a stopped broker", &[S::ElectedAfterRestart]);
pub(in super::super) const INTERRUPTED_START: Aim =
    aim("start interrupted during maintenance", OF_MAINTENANCE);
pub(in super::super) const REFORMATTED_VOTER: Aim =
    aim("voter reformatted while another lags", &[S::ControllerFailover]);
/// The probability that a draw takes the order in which the controller has the hardest choice.
const HARDEST_ORDER: f64 = 0.8;
/// The number of oldest segments of which one is removed.
const OLD_SEGMENTS: usize = 2;

const fn aim(name: &'static str, risky_states: &'static [S]) -> Aim {
    Aim { name, risky_states, is_in_default_run: false }
}

/// Returns the mistakes that the cluster must survive.
pub(in super::super) fn mistakes<'a>(config: &RoundConfig) -> Vec<(Aim, Recipe<'a>)> {
    use FaultKind as K;
    let has = |fault| config.has_eligible_replicas && config.faults.contains(&fault);
    let is_combined = config.controllers.is_empty();
    let can_maintain = !is_combined && [K::CORRUPT, K::REPLACE_DISK].into_iter().all(has);
    let all: [(bool, Aim, Recipe<'a>); 4] = [
        (can_maintain, REMOVED_SEGMENT, Builder::removed_segment),
        (can_maintain, REMOVED_DIRECTORY, Builder::removed_directory),
        (can_maintain && has(K::INTERCEPT), INTERRUPTED_START, Builder::start_after_loss),
        (is_combined && has(K::REFORMAT_CONTROLLER), REFORMATTED_VOTER, Builder::reformatted_voter),
    ];
    all.into_iter().filter(|it| it.0).map(|(_, aim, recipe)| (aim, recipe)).collect()
}

impl Builder<'_> {
    /// Removes a partition's directory from one of the last two brokers, after a clean shutdown.
    fn removed_directory(&mut self) -> String {
        self.maintenance(Stop, |_, _| {});
        REMOVED_DIRECTORY.name.to_owned()
    }

    /// Removes an early segment from a stopped broker, which then becomes the leader. Its log still
    /// ends where the others do, so replication alone does not restore the records.
    fn removed_segment(&mut self) -> String {
        let config = self.config;
        let preferred = config.brokers.iter().filter_map(|it| Some((*it, self.preferring(*it)?)));
        let preferred: Vec<_> = preferred.collect();
        let Some((broker, key)) = self.pick(&preferred) else { return String::new() };
        self.roll_segments(&key);
        let ending = self.pick(&[Stop, Kill]).unwrap_or(Stop);
        let stopped = self.inject_between_phases(Outage::Node(ending), vec![broker]);
        self.phase_during(&stopped);
        let (nodes, position) = (selectors(&[broker]), self.rng.random_range(0..OLD_SEGMENTS));
        let fault = Action::FaultStep(remove_segment(nodes.clone(), key.clone(), position));
        self.closed(vec![numbered(fault, self.round.next_id())]);
        self.heal(&[stopped]);
        let limit = config.recovery_limit / 2;
        let steps = [
            Action::Await(Condition::IsrHas(key.clone(), nodes.clone()), limit),
            Action::Elect(key.clone()),
            Action::Await(Condition::LeaderIs(key.clone(), nodes), config.session),
            Action::Read(key),
        ];
        self.closed(steps.map(Action::may_fail).into());
        self.close_episode();
        REMOVED_SEGMENT.name.to_owned()
    }

    /// Gives a partition more than [`OLD_SEGMENTS`] segments.
    fn roll_segments(&mut self, key: &Key) {
        let roll_after = |ms: &str| Action::Configure(key.clone(), "segment.ms".into(), ms.into());
        let (acks, limit) = (Acks::All, self.config.session);
        let mut steps = vec![roll_after("1")];
        // One write more, because a broker can learn of the config late.
        for _ in 0..=OLD_SEGMENTS {
            steps.push(Action::Wait(Duration::from_millis(200)));
            let key = key.clone();
            steps.push(Action::Send { count: 1, key, acks, limit, must: false, record_key: None });
        }
        steps.push(roll_after("604800000"));
        self.closed(steps.into_iter().map(Action::may_fail).collect());
    }

    /// Returns the partition whose preferred leader is `broker`.
    fn preferring(&self, broker: NodeName) -> Option<Key> {
        self.config.partitions.get(usize::from(self.index_of(broker)?)).cloned()
    }

    /// One of the last two brokers crashes and loses data. The other is started, and stopped again
    /// too soon.
    fn start_after_loss(&mut self) -> String {
        let ending = self.pick(&[Kill, ReplaceDisk]).unwrap_or(Kill);
        self.maintenance(ending, |it, intact| *intact = it.interrupt_start(intact));
        INTERRUPTED_START.name.to_owned()
    }

    /// Stops all brokers in turn, and returns them in any order. Only the last two can be elected:
    /// one ends with `ending` and loses data, and `meanwhile` acts on the other.
    fn maintenance(&mut self, ending: NodeFault, meanwhile: fn(&mut Self, &mut Active)) {
        let config = self.config;
        let mut brokers = config.brokers.clone();
        brokers.shuffle(self.rng);
        let (last, before) = (brokers.len() - 1, brokers.len() - 2);
        let (damaged, intact) =
            if self.rng.random_bool(HARDEST_ORDER) { (last, before) } else { (before, last) };
        let mut active = Vec::new();
        for (position, &broker) in brokers.iter().enumerate() {
            let outage = Outage::Node(if position == damaged { ending } else { Stop });
            let fault = self.inject_between_phases(outage, vec![broker]);
            self.await_fencing(&fault);
            self.closed(vec![Action::Probe.into()]);
            if position == 0 {
                self.announce(CriticalMoment::Away, broker);
            }
            active.push(fault);
        }
        if ending != ReplaceDisk {
            self.remove_directory(brokers[damaged]);
        }
        meanwhile(self, &mut active[intact]);
        active.shuffle(self.rng);
        // The controller has a choice only while no intact replica is back.
        if self.rng.random_bool(HARDEST_ORDER) {
            active.sort_by_key(|it| it.nodes != [brokers[damaged]]);
        }
        for fault in &active {
            self.heal_and_await(slice::from_ref(fault), &fault.nodes);
        }
        self.close_episode();
    }

    /// Removes the directory of the partition whose preferred leader is `broker`.
    fn remove_directory(&mut self, broker: NodeName) {
        if let Some(key) = self.preferring(broker) {
            let fault = Action::FaultStep(remove_directory(selectors(&[broker]), key));
            self.closed(vec![numbered(fault, self.round.next_id())]);
        }
    }

    /// Starts a stopped broker, and stops it again before it has registered.
    fn interrupt_start(&mut self, stopped: &Active) -> Active {
        let (nodes, id) = (selectors(&stopped.nodes), self.round.next_id());
        let (action, side) = (ClientAction::Drop, Side::Requests);
        let message = Message::BROKER_REGISTRATION;
        let args = InterceptArgs { action, side, message, skip: 0, limit: None };
        let rule = intercept(nodes.clone(), vec![Controllers], args);
        let tried = Condition::Intercepted(rule.label().to_owned());
        self.closed(vec![
            numbered(Action::FaultStep(rule), id),
            Action::Heal(stopped.id).may_fail(),
            Action::Await(tried, self.config.recovery_limit / 2).may_fail(),
            // It loads its logs meanwhile. Kafka responds only once it has registered.
            Action::Await(Condition::Respond(nodes), self.config.session).may_fail(),
        ]);
        let again = self.inject_between_phases(Outage::Node(Stop), stopped.nodes.clone());
        self.closed(vec![Action::Heal(id).may_fail()]);
        again
    }

    /// Erases a voter's disk while another voter is stopped and a third has missed some metadata.
    fn reformatted_voter(&mut self) -> String {
        let config = self.config;
        let mut nodes = config.brokers.clone();
        nodes.shuffle(self.rng);
        let Some(&[lagging, stopped, erased]) = nodes.first_chunk::<REPLICAS>() else {
            return String::new();
        };
        let isolated = self.inject_between_phases(Outage::Isolated, vec![lagging]);
        self.phase_during(&isolated);
        self.send(false);
        let stopped = self.inject_between_phases(Outage::Node(Stop), vec![stopped]);
        let erased = self.inject_between_phases(Outage::Node(ReformatController), vec![erased]);
        // A correct quorum shows no sign of refusing to elect.
        let early =
            [Action::Heal(isolated.id), Action::Heal(erased.id), Action::Wait(3 * config.session)];
        self.closed(early.map(Action::may_fail).into());
        self.heal(&[stopped]);
        self.close_episode();
        REFORMATTED_VOTER.name.to_owned()
    }
}
