//! The episodes in which an operator changes the cluster, or the remote store fails.

use std::time::Duration;

use cluster::NodeName;
use rand::RngExt as _;

use super::super::{Stage, numbered, selectors};
use super::{Builder, OVERLAP_MS, Outage, Recipe};
use crate::faults::FaultKind;
use crate::nodes::selector::Selector;
use crate::program::constructors::{NodeFault, remote_store};
use crate::program::fault_step::FaultStep;
use crate::program::step::{Action, Step};

/// Failure, and delays below and above the timeouts of a remote Fetch and of a lane's request.
const REMOTE_DELAYS_MS: [Option<u64>; 6] = [None, None, None, Some(100), Some(1_000), Some(3_000)];
/// The probability that a node restarts in the middle of a procedure.
const RESTART_PROBABILITY: f64 = 0.5;

impl<'a> Builder<'a> {
    /// Returns each recipe with its weight, and whether the cluster supports it.
    pub(super) fn operator_recipes(&self) -> [(u32, bool, Recipe<'a>); 5] {
        let has = |fault| self.config.faults.contains(&fault);
        let has_spare_voter = self.voters().len() >= 3;
        [
            (6, has_spare_voter && has(FaultKind::REMOVE_CONTROLLER), Self::removed_controller),
            (6, has_spare_voter && has(FaultKind::REPLACE_CONTROLLER), Self::replaced_controller),
            (2, self.config.brokers.len() >= 3 && has(FaultKind::DECOMMISSION), Self::decommission),
            (5, has(FaultKind::MOVE_LOG_DIR), Self::log_dir_move),
            (10, has(FaultKind::REMOTE_STORE), Self::remote_store),
        ]
    }

    fn voters(&self) -> &'a [NodeName] {
        let config = self.config;
        if config.controllers.is_empty() { &config.brokers } else { &config.controllers }
    }

    /// Removes a voter for a phase. A voter or the removed node may restart before it is added.
    fn removed_controller(&mut self) -> String {
        let voter = self.one_voter();
        let id = self.during_phase(NodeFault::RemoveController.on(voter));
        self.maybe_crash(self.voters());
        self.heal_during_phase(id);
        FaultKind::REMOVE_CONTROLLER.to_string()
    }

    /// Replaces a controller after its disk has failed, or after its planned removal.
    fn replaced_controller(&mut self) -> String {
        let voter = self.one_voter();
        if self.rng.random() {
            self.during_phase(NodeFault::RemoveController.on(voter.clone()));
        }
        let id = self.during_phase(NodeFault::ReplaceController.on(voter));
        self.heal_during_phase(id);
        self.close_episode();
        FaultKind::REPLACE_CONTROLLER.to_string()
    }

    /// Decommissions a broker for a phase, and adds an empty one. The lanes pause during both
    /// procedures, because an operator would not assign replicas to a broker while evacuating it.
    fn decommission(&mut self) -> String {
        let id = self.round.next_id();
        let fault = NodeFault::Decommission.on(selectors(&self.one_broker()));
        self.closed(vec![numbered(Action::FaultStep(fault), id)]);
        self.phase();
        self.close_episode();
        FaultKind::DECOMMISSION.to_string()
    }

    /// Moves every replica of a broker, which may crash before the moves are complete.
    fn log_dir_move(&mut self) -> String {
        let broker = self.one_broker();
        let fault = NodeFault::BeginMoveLogDir.on(selectors(&broker));
        if self.rng.random_bool(RESTART_PROBABILITY) {
            self.open(vec![numbered(Action::FaultStep(fault), self.round.next_id())]);
            self.crash(broker);
        } else {
            self.during_phase(fault);
        }
        self.phase();
        FaultKind::MOVE_LOG_DIR.to_string()
    }

    /// Slows or fails the remote store of one or all brokers. A crash may move the leaders meanwhile.
    fn remote_store(&mut self) -> String {
        let brokers = &self.config.brokers;
        let nodes = if self.rng.random() { self.one_broker() } else { brokers.clone() };
        let delay = self.pick(&REMOTE_DELAYS_MS).flatten().map(Duration::from_millis);
        self.during_phase(remote_store(selectors(&nodes), delay));
        self.maybe_crash(brokers);
        self.phase();
        format!("{} remote store", if delay.is_some() { "slow" } else { "unavailable" })
    }

    fn one_voter(&mut self) -> Vec<Selector> {
        selectors(self.pick(self.voters()).as_slice())
    }

    fn maybe_crash(&mut self, candidates: &[NodeName]) {
        if self.rng.random_bool(RESTART_PROBABILITY) {
            let node = Vec::from_iter(self.pick(candidates));
            self.crash(node);
        }
    }

    fn crash(&mut self, nodes: Vec<NodeName>) {
        let active = self.inject_between_phases(Outage::Node(NodeFault::Kill), nodes);
        self.heal(&[active]);
    }

    /// Injects `fault` while the lanes run a phase, and returns its ID.
    fn during_phase(&mut self, fault: FaultStep) -> u64 {
        let id = self.round.next_id();
        self.beside_phase(numbered(Action::FaultStep(fault), id));
        id
    }

    fn heal_during_phase(&mut self, id: u64) {
        self.beside_phase(Action::Heal(id).may_fail());
    }

    fn beside_phase(&mut self, step: Step) {
        let delay = Action::Wait(Duration::from_millis(self.rng.random_range(0..OVERLAP_MS)));
        let tracks =
            vec![vec![self.lanes(Duration::from_millis(OVERLAP_MS))], vec![delay.into(), step]];
        self.round.stages.push(Stage { tracks, is_open: true, ..Stage::default() });
    }
}
