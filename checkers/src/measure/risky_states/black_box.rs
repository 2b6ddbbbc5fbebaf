//! Recognizes the black-box risky states, from the faults and the acknowledged writes alone.
//!
//! The history does not show which broker acknowledged a write. A failover is therefore evident
//! only once every partition that had writes has acknowledged one that began during the fault.

use std::collections::{BTreeMap, BTreeSet};

use history::DiscoveryValue;
use history::Effect;
use history::fault::{Evidence, FaultOutcome, FaultValue, MessageAction, MessageRule, MessageSide};
use history::risky_state::RiskyState;

/// A verified fault.
#[derive(Debug)]
struct ActiveFault {
    installed_ns: u64,
    effects: Vec<Effect>,
    nodes: BTreeSet<String>,
    /// The sender and the receiver of each link.
    links: BTreeSet<(String, String)>,
    rule: Option<MessageRule>,
    /// The partitions that acknowledged a write that began after `installed_ns`.
    written: BTreeSet<String>,
    /// True once its heal has been requested.
    is_healing: bool,
}

impl ActiveFault {
    fn has(&self, effect: Effect) -> bool {
        self.effects.contains(&effect)
    }

    fn separates(&self, node: &str, peer: &str) -> bool {
        self.has(Effect::NetworkPartition)
            && self.links.iter().any(|(from, to)| from == node && to == peer)
    }
}

#[derive(Debug, Default)]
pub(super) struct BlackBox {
    discovery: DiscoveryValue,
    active: BTreeMap<u64, ActiveFault>,
    /// The partitions that have acknowledged a write.
    written: BTreeSet<String>,
    /// The risky states that lack only a write that begins after this time.
    awaiting_write: Vec<(RiskyState, u64)>,
}

impl BlackBox {
    pub(super) fn discover(&mut self, discovery: &DiscoveryValue) {
        self.discovery.clone_from(discovery);
    }

    /// Returns the nodes, or else the services that are the real brokers.
    fn brokers(&self) -> BTreeSet<String> {
        match &self.discovery.broker_services[..] {
            [] => self.discovery.brokers.keys().cloned().collect(),
            services => services.iter().cloned().collect(),
        }
    }

    /// Returns true if the run aims at any black-box risky state.
    pub(super) const fn is_used(&self) -> bool {
        !self.discovery.aims.is_empty()
    }

    pub(super) fn aims_at(&self, risky_state: RiskyState) -> bool {
        self.discovery.aims.iter().any(|aim| aim == risky_state.name())
    }

    /// Applies the acknowledgement of a write, and returns the risky states that it completes.
    pub(super) fn acknowledged(&mut self, partition: &str, invoked_ns: u64) -> Vec<RiskyState> {
        let during = self.active.values_mut();
        let during = during.filter(|it| !it.is_healing && it.installed_ns <= invoked_ns);
        for written in during.map(|it| &mut it.written).chain([&mut self.written]) {
            if !written.contains(partition) {
                written.insert(partition.to_owned());
            }
        }
        let completed = self.awaiting_write.extract_if(.., |(_, since_ns)| *since_ns <= invoked_ns);
        completed.map(|(risky_state, _)| risky_state).collect()
    }

    /// Applies an event of the fault `name`, and returns the risky state that it shows.
    pub(super) fn fault(
        &mut self,
        now_ns: u64,
        name: &str,
        value: &FaultValue,
    ) -> Option<RiskyState> {
        let id = value.id.filter(|_| self.is_used())?;
        match value.outcome {
            Some(FaultOutcome::Installed) => self.install(id, now_ns, name, value),
            Some(FaultOutcome::Healed) => {
                let fault = self.active.remove(&id)?;
                self.awaiting_write.extend(self.shown_by_next_write(&fault).map(|it| (it, now_ns)));
                let mut evidence = value.evidence.iter().flat_map(BTreeMap::values);
                let has_intercepted =
                    evidence.any(|it| Evidence::from_stored(it.clone()).stopped > Some(0));
                self.shown_by_heal(&fault, has_intercepted)
            }
            None if value.heals.is_some() => {
                self.active.get_mut(&id)?.is_healing = true;
                None
            }
            _ => None,
        }
    }

    fn install(
        &mut self,
        id: u64,
        now_ns: u64,
        name: &str,
        value: &FaultValue,
    ) -> Option<RiskyState> {
        let effects = value.effects.as_deref().or(Effect::implied_by(name)).unwrap_or_default();
        let nodes = value.targets.nodes.iter().flatten();
        let links = value.targets.links.iter().flatten();
        let fault = ActiveFault {
            installed_ns: now_ns,
            effects: effects.to_vec(),
            nodes: nodes.filter(|node| !value.problems.contains_key(*node)).cloned().collect(),
            links: links
                .map(|it| (it.from.as_str().to_owned(), it.to.as_str().to_owned()))
                .collect(),
            rule: value.targets.rule.clone(),
            written: BTreeSet::new(),
            is_healing: false,
        };
        let all = self.brokers();
        let is_cut_off = |node: &String| {
            let mut cuts = self.active.values().filter(|it| !it.written.is_empty());
            cuts.any(|cut| all.iter().any(|peer| cut.separates(node, peer)))
        };
        let mut brokers = fault.nodes.intersection(&all);
        let is_reached = fault.has(Effect::Crash) && brokers.any(is_cut_off);
        self.active.insert(id, fault);
        is_reached.then_some(RiskyState::CrashWhileCutOff)
    }

    fn shown_by_heal(&self, fault: &ActiveFault, has_intercepted: bool) -> Option<RiskyState> {
        use MessageAction::{Detach, Drop, Hold, Reject};
        use MessageSide::{Requests, Responses};
        let has_failed_over = !fault.written.is_empty() && fault.written == self.written;
        if let Some(rule) = &fault.rule {
            return match (&rule.action, rule.side) {
                _ if !has_intercepted || !rule.nodes().any(|it| self.discovery.is_service(it)) => {
                    None
                }
                (Drop | Reject { .. }, Requests) => Some(RiskyState::ServiceRequestFailed),
                (Drop, Responses) => Some(RiskyState::ServiceResponseLost),
                (Hold | Detach, Requests) if has_failed_over => {
                    Some(RiskyState::ServiceRequestLate)
                }
                _ => None,
            };
        }
        let brokers = self.brokers();
        let is_isolated =
            |node: &String| brokers.iter().all(|peer| peer == node || fault.separates(node, peer));
        if fault.has(Effect::Pause) {
            let is_broker = !fault.nodes.is_disjoint(&brokers);
            (is_broker && has_failed_over).then_some(RiskyState::Failback)
        } else {
            (brokers.len() > 1 && !fault.written.is_empty() && brokers.iter().any(is_isolated))
                .then_some(RiskyState::IsolatedBroker)
        }
    }

    fn shown_by_next_write(&self, fault: &ActiveFault) -> Option<RiskyState> {
        let brokers = self.brokers();
        let hits_service = fault.nodes.iter().any(|node| self.discovery.is_service(node));
        let ends: BTreeSet<&String> =
            fault.links.iter().flat_map(|(from, to)| [from, to]).collect();
        let is_cut_off = fault.has(Effect::NetworkPartition)
            && ends.len() == 2
            && ends.iter().any(|end| self.discovery.is_service(end))
            && ends.iter().any(|end| brokers.contains(*end));
        if fault.has(Effect::Crash) && hits_service {
            Some(RiskyState::ServiceCrash)
        } else if fault.has(Effect::Crash) {
            fault.nodes.is_superset(&brokers).then_some(RiskyState::ColdStart)
        } else if fault.has(Effect::Pause) {
            hits_service.then_some(RiskyState::ServicePause)
        } else {
            is_cut_off.then_some(RiskyState::ServiceCutOff)
        }
    }
}
