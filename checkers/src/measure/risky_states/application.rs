//! Recognizes the risky states of an application, from its outputs, its groups and the faults on it.
//!
//! A rule reports how many messages it intercepted only when it is healed, so that event completes
//! the evidence of most risky states.

use std::collections::{BTreeMap, BTreeSet};

use history::Effect;
use history::application::{ApplicationValue, SendResult};
use history::fault::{
    Evidence, FaultOutcome, FaultValue, Link, MessageAction, MessageRule, MessageSide,
};
use history::risky_state::RiskyState;

/// Two samples of a group's offsets.
const JUST_AFTER_NS: u64 = 500_000_000;
/// An output that is read this long after an input was produced after it.
const READ_DELAY_NS: u64 = 1_000_000_000;

#[derive(Debug, Default)]
struct ActiveFault {
    /// The instances that it affects.
    instances: BTreeSet<String>,
    rule: Option<MessageRule>,
    /// True if it cuts a working instance off from a service.
    blocks_service: bool,
    /// The partitions of the instances that it paused.
    paused: BTreeSet<String>,
    has_lost_partition: bool,
    /// True if one of `instances` was killed while it was active.
    has_crash: bool,
}

impl ActiveFault {
    fn risky_state(&self, has_intercepted: bool) -> Option<RiskyState> {
        use MessageAction::{Drop, Hold, Reject};
        use MessageSide::{Requests, Responses};
        let Some(rule) = self.rule.as_ref().filter(|_| has_intercepted) else {
            let held = (self.blocks_service && self.has_crash).then_some(RiskyState::WritesHeld);
            return held.or(self.has_lost_partition.then_some(RiskyState::ZombieInstance));
        };
        Some(match (&rule.action, rule.api.as_str(), rule.side) {
            (Drop | Reject { .. }, "Produce", Requests) => RiskyState::WritesRejected,
            (Drop | Reject { .. }, "Produce", Responses) => RiskyState::WritesUnacknowledged,
            _ if !self.has_crash => return None,
            (Hold, "Produce", Requests) => RiskyState::WritesHeld,
            (Hold, "OffsetCommit" | "EndTxn", Requests) => RiskyState::CrashBeforeCommit,
            (Hold, "OffsetCommit" | "EndTxn", Responses) => RiskyState::CrashAfterCommit,
            _ => return None,
        })
    }

    fn disturbs_writes(&self) -> bool {
        self.blocks_service || self.rule.as_ref().is_some_and(|rule| rule.api == "Produce")
    }
}

#[derive(Debug, Default)]
pub(super) struct Application {
    /// Empty if the run has no application.
    instances: BTreeSet<String>,
    services: BTreeSet<String>,
    outputs: BTreeSet<String>,
    aims: Option<Vec<String>>,
    active: BTreeMap<u64, ActiveFault>,
    /// The time of the last output, unless all faults have been healed since.
    output_ns: Option<u64>,
    commit_ns: Option<u64>,
    aborted_ns: Option<u64>,
    /// The last sample of each group's offsets.
    offsets: BTreeMap<String, BTreeMap<String, i64>>,
    /// The last known owner of each input partition.
    owners: BTreeMap<String, String>,
}

impl Application {
    /// A run with an application is about its risky states, and a steered one about its aims.
    pub(super) fn is_relevant(&self, risky_state: RiskyState) -> bool {
        match &self.aims {
            Some(aims) => aims.iter().any(|aim| aim == risky_state.name()),
            None => risky_state.is_of_application() != self.instances.is_empty(),
        }
    }

    pub(super) fn writes_to(&self, partition: &str) -> bool {
        self.outputs.contains(partition)
    }

    pub(super) fn observe(&mut self, now_ns: u64, value: &ApplicationValue) -> Option<RiskyState> {
        match value {
            ApplicationValue::Declared(it) => {
                [self.instances, self.services, self.outputs] =
                    [&it.instances, &it.services, &it.outputs]
                        .map(|it| it.iter().cloned().collect());
            }
            ApplicationValue::Steered { aims } => self.aims = Some(aims.clone()),
            ApplicationValue::Sent { result: SendResult::Aborted(_), .. } => {
                self.aborted_ns.get_or_insert(now_ns);
            }
            ApplicationValue::Offsets { group, offsets, owners } => {
                if self.offsets.insert(group.clone(), offsets.clone()).unwrap_or_default()
                    != *offsets
                {
                    self.commit_ns = Some(now_ns);
                }
                for fault in self.active.values_mut() {
                    let mut successors = fault.paused.iter().filter_map(|it| owners.get(it));
                    fault.has_lost_partition |= successors.any(|it| !fault.instances.contains(it));
                }
                self.owners.extend(owners.clone());
            }
            value if shows_work(value) => {
                self.output_ns = Some(now_ns);
                let is_past = now_ns.saturating_sub(self.aborted_ns?) >= READ_DELAY_NS;
                return is_past.then_some(RiskyState::AbortedInput);
            }
            _ => {}
        }
        None
    }

    /// Applies an event of the fault `name`, and returns the risky states that it shows.
    pub(super) fn fault(&mut self, now_ns: u64, name: &str, value: &FaultValue) -> Vec<RiskyState> {
        match value.id.zip(value.outcome).filter(|_| !self.instances.is_empty()) {
            Some((id, FaultOutcome::Installed)) => {
                let effects = value.effects.as_deref().or(Effect::implied_by(name));
                self.install(id, now_ns, effects.unwrap_or_default(), value)
            }
            Some((id, FaultOutcome::Healed)) => {
                let fault = self.active.remove(&id).unwrap_or_default();
                self.output_ns = self.output_ns.filter(|_| !self.active.is_empty());
                let mut evidence = value.evidence.iter().flat_map(BTreeMap::values);
                let has_intercepted =
                    evidence.any(|it| Evidence::from_stored(it.clone()).intercepted > Some(0));
                Vec::from_iter(fault.risky_state(has_intercepted))
            }
            _ => Vec::new(),
        }
    }

    fn install(
        &mut self,
        id: u64,
        now_ns: u64,
        effects: &[Effect],
        value: &FaultValue,
    ) -> Vec<RiskyState> {
        let targets = &value.targets;
        let mut nodes: BTreeSet<String> = targets.nodes.iter().flatten().cloned().collect();
        let ends = targets.links.iter().flatten().flat_map(Link::nodes);
        nodes.extend(
            ends.chain(targets.rule.iter().flat_map(MessageRule::nodes)).map(str::to_owned),
        );
        nodes.retain(|node| !value.problems.contains_key(node));
        let instances = &nodes & &self.instances;
        let hits =
            |effect| effects.contains(&effect) && !instances.is_empty() && self.output_ns.is_some();
        let [kills, stops, pauses, isolates] =
            [Effect::Crash, Effect::Shutdown, Effect::Pause, Effect::NetworkPartition].map(hits);
        let mut found = if kills { self.crash(now_ns, &instances) } else { Vec::new() };
        found.extend(stops.then_some(RiskyState::RollingDeploy));
        let owned = self.owners.iter().filter(|(_, owner)| pauses && instances.contains(*owner));
        let fault = ActiveFault {
            rule: targets.rule.clone().filter(|_| !instances.is_empty()),
            blocks_service: isolates && !nodes.is_disjoint(&self.services),
            paused: owned.map(|(partition, _)| partition.clone()).collect(),
            instances,
            ..ActiveFault::default()
        };
        self.active.insert(id, fault);
        found
    }

    /// Returns the risky states that the timing of a kill shows by itself.
    fn crash(&mut self, now_ns: u64, instances: &BTreeSet<String>) -> Vec<RiskyState> {
        let mut is_before = self.commit_ns < self.output_ns;
        let mut is_after =
            self.commit_ns.is_some_and(|it| now_ns.saturating_sub(it) <= JUST_AFTER_NS);
        for fault in self.active.values_mut().filter(|it| !it.instances.is_disjoint(instances)) {
            fault.has_crash = true;
            is_before &= !fault.disturbs_writes();
            is_after = false;
        }
        let before = is_before.then_some(RiskyState::CrashBeforeCommit);
        before.into_iter().chain(is_after.then_some(RiskyState::CrashAfterCommit)).collect()
    }
}

/// Returns true for an event that shows the application at work.
pub(crate) const fn shows_work(value: &ApplicationValue) -> bool {
    matches!(
        value,
        ApplicationValue::Started { .. } | ApplicationValue::Records { is_final: false, .. }
    )
}
