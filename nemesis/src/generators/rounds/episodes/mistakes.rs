//! The episodes in which an operator makes a mistake that the cluster must survive.
//!
//! One node loses data while the others are out of service. None of those crashes, so each committed
//! record keeps an intact replica that is eligible to lead.

use std::slice;

use cluster::NodeName;
use cluster::relay::{ClientAction, Message, Side};
use history::internal::lane::CriticalMoment;
use history::internal::situation::Situation as S;
use rand::RngExt as _;
use rand::seq::SliceRandom as _;

use super::super::{RoundConfig, numbered, selectors};
use super::{Active, Builder, Outage, REPLICAS, Recipe};
use crate::catalog::FaultKind;
use crate::generators::episodes::steered::Aim;
use crate::program::condition::Condition;
use crate::program::step::Action;
use crate::selector::Selector::Controllers;
use crate::steps::NodeFault::{Kill, ReformatController, ReplaceDisk, Stop};
use crate::steps::{InterceptArgs, intercept, remove_directory};

pub(in super::super) const MAINTENANCE: Aim = Aim {
    name: "maintenance with mistakes",
    situations: &[S::ControlledShutdown, S::BelowMinIsr, S::ElectedAfterRestart],
};
pub(in super::super) const REFORMATTED_VOTER: Aim =
    Aim { name: "voter reformatted while another lags", situations: &[S::ControllerFailover] };

/// Returns the mistakes that the cluster must survive.
pub(in super::super) fn mistakes<'a>(config: &RoundConfig) -> Option<(Aim, Recipe<'a>)> {
    let has = |fault| config.has_eligible_replicas && config.faults.contains(&fault);
    if config.controllers.is_empty() {
        has(FaultKind::REFORMAT_CONTROLLER)
            .then_some((REFORMATTED_VOTER, Builder::reformatted_voter))
    } else {
        let needed = [FaultKind::CORRUPT, FaultKind::REPLACE_DISK, FaultKind::INTERCEPT];
        needed.into_iter().all(has).then_some((MAINTENANCE, Builder::maintenance))
    }
}

impl Builder<'_> {
    /// Stops all brokers in turn. One loses its disk or a partition's directory, another may be
    /// started and stopped again too soon, and they return in any order.
    fn maintenance(&mut self) -> String {
        let (config, first_stage) = (self.config, self.round.stages.len());
        let mut brokers = config.brokers.clone();
        brokers.shuffle(self.rng);
        // Only the last two replicas of a partition can be elected.
        let last_two = [brokers.len() - 1, brokers.len() - 2];
        let [damaged, other] =
            if self.rng.random_bool(0.7) { last_two } else { [last_two[1], last_two[0]] };
        let mut active = Vec::new();
        for (position, &broker) in brokers.iter().enumerate() {
            let ending =
                self.pick(&[Stop, Stop, Kill, ReplaceDisk]).filter(|_| position == damaged);
            let fault =
                self.inject_between_phases(Outage::Node(ending.unwrap_or(Stop)), vec![broker]);
            self.await_fencing(&fault);
            self.closed(vec![Action::Probe.into()]);
            if position == 0 {
                self.announce(CriticalMoment::Away, broker);
            }
            active.push(fault);
        }
        if active[damaged].outage != Outage::Node(ReplaceDisk) {
            self.remove_directory(brokers[damaged]);
        }
        if self.rng.random() {
            active[other] = self.interrupt_start(&active[other]);
        }
        active.shuffle(self.rng);
        // The controller has a choice only while no intact replica is back.
        if self.rng.random() {
            active.sort_by_key(|it| it.nodes != [brokers[damaged]]);
        }
        for fault in &active {
            self.heal_and_await(slice::from_ref(fault), &fault.nodes);
        }
        self.close_from(first_stage);
        MAINTENANCE.name.to_owned()
    }

    /// Removes the directory of the partition whose preferred leader is `broker`.
    fn remove_directory(&mut self, broker: NodeName) {
        let index = self.index_of(broker).map(usize::from);
        if let Some(key) = index.and_then(|it| self.config.partitions.get(it)) {
            let fault = Action::FaultStep(remove_directory(selectors(&[broker]), key.clone()));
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
        let (config, first_stage) = (self.config, self.round.stages.len());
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
        self.close_from(first_stage);
        REFORMATTED_VOTER.name.to_owned()
    }
}
