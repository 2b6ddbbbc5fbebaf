//! Tracks what the active faults do to each node.
//!
//! A fault is possible from its request to the result of its heal, and certain from the result of
//! its injection to the request of its heal. Evidence that a node has failed needs a certain fault,
//! and evidence that it runs needs the absence of a possible one.

use std::collections::{BTreeMap, BTreeSet};

use history::Effect;
use history::fault::{Evidence, FaultOutcome, FaultValue, Link, MessageRule};

use super::fact::{BrokerId, broker_id};

const DOWN: [Effect; 3] = [Effect::Crash, Effect::Shutdown, Effect::Pause];
const GRACEFUL: [Effect; 2] = [Effect::Shutdown, Effect::RollingRestart];

#[derive(Debug, Default)]
struct ActiveFault {
    requested_ns: u64,
    /// When the injection was verified. `None` while the fault is only possible.
    installed_ns: Option<u64>,
    effects: Vec<Effect>,
    nodes: BTreeSet<BrokerId>,
    /// The ends of the links on which requests to a controller are dropped.
    cuts: Vec<(BrokerId, BrokerId)>,
    rule: Option<MessageRule>,
}

impl ActiveFault {
    fn affects(&self, node: BrokerId, effects: &[Effect]) -> bool {
        self.nodes.contains(&node) && effects.iter().any(|it| self.effects.contains(it))
    }

    fn set_targets(&mut self, name: &str, value: FaultValue) {
        let implied = || Effect::implied_by(name).unwrap_or_default().to_vec();
        self.effects = value.effects.unwrap_or_else(implied);
        let nodes = value.targets.nodes.iter().flatten();
        let hit = nodes.filter(|node| !value.problems.contains_key(*node));
        self.nodes = hit.filter_map(|node| broker_id(node)).collect();
        let is_cut = |link: &&Link| {
            self.effects.contains(&Effect::NetworkPartition)
                && link.listener.as_ref().is_none_or(|listener| listener == "controllers")
        };
        let ends = |link: &Link| broker_id(link.from.as_str()).zip(broker_id(link.to.as_str()));
        self.cuts = value.targets.links.iter().flatten().filter(is_cut).filter_map(ends).collect();
        self.rule = value.targets.rule;
    }
}

/// The bounds of the time at which a node failed.
#[derive(Clone, Copy)]
pub(super) struct Failure {
    pub(super) requested_ns: u64,
    pub(super) installed_ns: u64,
}

#[derive(Debug, Default)]
pub(super) struct Outages {
    active: BTreeMap<u64, ActiveFault>,
    /// The nodes whose process a fault ended, each with the time of its first response since.
    restarts: BTreeMap<BrokerId, Option<u64>>,
    /// The last known active controller.
    pub(super) controller: Option<BrokerId>,
    pub(super) has_begun: bool,
}

impl Outages {
    /// Applies an event of the fault `name`. If it heals a rule that intercepted a message between
    /// nodes, returns that rule.
    pub(super) fn apply(
        &mut self,
        now_ns: u64,
        name: &str,
        value: FaultValue,
    ) -> Option<MessageRule> {
        let id = value.id?;
        self.has_begun = true;
        match value.outcome {
            Some(FaultOutcome::Skipped) => drop(self.active.remove(&id)),
            Some(FaultOutcome::Healed) => return self.heal(id, now_ns, value),
            Some(FaultOutcome::Failed) => {}
            None if value.of.is_some() || value.heals.is_some() => {
                self.active.get_mut(&id)?.installed_ns = None;
            }
            outcome => {
                let requested = || ActiveFault { requested_ns: now_ns, ..ActiveFault::default() };
                let fault = self.active.entry(id).or_insert_with(requested);
                fault.set_targets(name, value);
                if outcome == Some(FaultOutcome::Installed) {
                    fault.installed_ns = Some(now_ns);
                    let exits = |it: &&_| fault.affects(**it, &[Effect::Crash, Effect::Shutdown]);
                    self.restarts.extend(fault.nodes.iter().filter(exits).map(|it| (*it, None)));
                }
            }
        }
        None
    }

    fn heal(&mut self, id: u64, now_ns: u64, value: FaultValue) -> Option<MessageRule> {
        let mut fault = self.active.remove(&id)?;
        if !value.later.is_empty() {
            fault.nodes = value.later.iter().filter_map(|node| broker_id(node)).collect();
            self.active.insert(id, ActiveFault { installed_ns: Some(now_ns), ..fault });
            return None;
        }
        let mut evidence = value.evidence?.into_values().map(Evidence::from_stored);
        fault.rule.filter(|_| evidence.any(|it| it.stopped > Some(0)))
    }

    /// Notes a response of `node`.
    pub(super) fn responded(&mut self, node: BrokerId, now_ns: u64) {
        if self.restarts.get(&node) == Some(&None) && !self.is_down(node) {
            self.restarts.insert(node, Some(now_ns));
        }
    }

    /// Returns when `node` first responded after its last restart.
    pub(super) fn restarted_ns(&self, node: BrokerId) -> Option<u64> {
        self.restarts.get(&node).copied().flatten()
    }

    /// Returns the first certain fault that has `node` down, or cut off from the controller.
    pub(super) fn failure(&self, node: BrokerId) -> Option<Failure> {
        self.active.values().find_map(|fault| {
            let (requested_ns, installed_ns) = (fault.requested_ns, fault.installed_ns?);
            (fault.affects(node, &DOWN) || self.cuts_off(fault, node))
                .then_some(Failure { requested_ns, installed_ns })
        })
    }

    pub(super) fn is_cut_off(&self, node: BrokerId) -> bool {
        self.certain().any(|fault| self.cuts_off(fault, node))
    }

    pub(super) fn is_down(&self, node: BrokerId) -> bool {
        self.certain().any(|fault| fault.affects(node, &DOWN))
    }

    pub(super) fn is_running(&self, node: BrokerId) -> bool {
        !self.may_suffer(node, &DOWN) && !self.may_suffer(node, &GRACEFUL)
    }

    /// Returns true if a graceful shutdown is the only fault that can have deposed `node`.
    pub(super) fn is_shutting_down(&self, node: BrokerId) -> bool {
        self.may_suffer(node, &GRACEFUL)
            && !self.may_suffer(node, &[Effect::Crash, Effect::Pause])
            && !self.is_cut_off(node)
    }

    fn certain(&self) -> impl Iterator<Item = &ActiveFault> {
        self.active.values().filter(|fault| fault.installed_ns.is_some())
    }

    fn may_suffer(&self, node: BrokerId, effects: &[Effect]) -> bool {
        self.active.values().any(|fault| fault.affects(node, effects))
    }

    /// A cut in either direction stalls a TCP connection.
    fn cuts_off(&self, fault: &ActiveFault, node: BrokerId) -> bool {
        self.controller.is_some_and(|controller| {
            fault.cuts.contains(&(node, controller)) || fault.cuts.contains(&(controller, node))
        })
    }
}
