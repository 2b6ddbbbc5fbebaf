//! Assembles the events of the nemesis into faults.
//!
//! A fault has up to four kinds of event with the same `id`, in this order: the request and the
//! result of its injection, and the request and the result of each heal. Any of them may be
//! missing, because the driver was killed or the history was imported.
//!
//! - A fault can take effect from its request on, before the result is recorded.
//! - Only the outcome `skipped` rules out an effect. The id may then be used again.
//! - A fault is active until a heal succeeds on all of its targets.
//! - An event without an id is a fault that nobody verifies or heals, such as a scenario's
//!   reassignment or another tool's fault. It is taken at its word.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use super::event::FaultEvent;
use super::evidence::Evidence;
use super::link::Link;
use super::message_rule::MessageRule;
use super::step::{StepKind, StepValue};
use super::value::{CrashedValue, FaultOutcome, FaultPhase, FaultTargets, FaultValue};
use crate::clients::application::Declaration;
use crate::clients::commits::At;
use crate::fault::effect::Effect;
use crate::note::Note;

/// The position of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment {
    pub index: u64,
    /// Nanoseconds since the start of the run.
    pub time_ns: u64,
}

impl Moment {
    /// A position after every event.
    pub const NEVER: Self = Self { index: u64::MAX, time_ns: u64::MAX };
}

/// The result of an injection or heal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub at: Moment,
    pub outcome: FaultOutcome,
    pub evidence: BTreeMap<String, Evidence>,
    pub problems: BTreeMap<String, String>,
    /// The nodes on which a heal left the fault active.
    pub later: Vec<String>,
}

/// One attempt to inject a fault, and its heals.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    pub id: Option<u64>,
    pub name: String,
    pub effects: Vec<Effect>,
    pub targets: FaultTargets,
    /// See [`FaultValue::target`].
    pub selector: Option<String>,
    /// See [`FaultValue::partition`].
    pub shape: Option<String>,
    pub requested: Moment,
    pub injection: Option<Report>,
    /// The first request to heal it.
    pub heal_requested: Option<Moment>,
    pub heals: Vec<Report>,
}

impl Fault {
    pub fn has_any(&self, effects: &[Effect]) -> bool {
        effects.iter().any(|effect| self.effects.contains(effect))
    }

    pub fn outcome(&self) -> Option<FaultOutcome> {
        self.injection.as_ref().map(|report| report.outcome)
    }

    /// Returns true if the fault took effect or may have.
    pub fn is_possible(&self) -> bool {
        self.outcome() != Some(FaultOutcome::Skipped)
    }

    /// Returns true if the history states that the fault took effect.
    pub fn is_verified(&self) -> bool {
        self.outcome().map_or(self.id.is_none(), |outcome| outcome == FaultOutcome::Installed)
    }

    /// Returns true if the fault may have taken effect, and is more than an admin request.
    pub fn is_disruptive(&self) -> bool {
        self.is_possible() && !self.has_any(&[Effect::AdminOnly])
    }

    /// Returns the event with the result of the injection, or else the request.
    pub fn injected(&self) -> Moment {
        self.injection.as_ref().map_or(self.requested, |report| report.at)
    }

    /// Returns the fault's last event.
    pub fn last(&self) -> Moment {
        let heal = self.heals.last().map(|report| report.at).max(self.heal_requested);
        heal.unwrap_or_else(|| self.injected())
    }

    /// Returns the event from which the fault is no longer active, or [`Moment::NEVER`].
    pub fn end(&self) -> Moment {
        match self.heals.last() {
            _ if self.id.is_none() || !self.is_possible() => self.injected(),
            Some(heal) if heal.outcome == FaultOutcome::Healed && heal.later.is_empty() => heal.at,
            _ => Moment::NEVER,
        }
    }

    /// Returns true if the fault may have been active at some time in the inclusive interval.
    pub fn overlaps(&self, from_ns: u64, to_ns: u64) -> bool {
        self.is_possible() && self.requested.time_ns <= to_ns && from_ns <= self.end().time_ns
    }

    /// Returns the targeted nodes. Empty if the fault targets links, messages or a partition, or if
    /// its targets were not recorded.
    pub fn nodes(&self) -> &[String] {
        self.targets.nodes.as_deref().unwrap_or_default()
    }

    /// Returns the targeted nodes, and the nodes at the ends of targeted links between nodes.
    pub fn involved_nodes(&self) -> impl Iterator<Item = &str> {
        let reported = self.injection.iter().flat_map(|report| report.evidence.keys());
        let is_node =
            |name: &&str| name.strip_prefix('n').is_some_and(|n| n.parse::<u32>().is_ok());
        let others = self.link_ends().chain(reported.map(String::as_str)).filter(is_node);
        self.nodes().iter().map(String::as_str).chain(others)
    }

    /// Iterates over the nodes and services between which the fault affects messages.
    pub fn link_ends(&self) -> impl Iterator<Item = &str> {
        let links = self.targets.links.iter().flatten().filter(|link| !link.involves_clients());
        let rule = self.targets.rule.iter().filter(|rule| !rule.involves_clients());
        links.flat_map(Link::nodes).chain(rule.flat_map(MessageRule::nodes))
    }

    /// Returns true if the fault involves `node`, or any node if `node` is `None`.
    pub fn affects(&self, node: Option<&str>) -> bool {
        self.involved_nodes().any(|target| node.is_none_or(|node| node == target))
    }

    /// Returns the partitions whose logs the fault tore on `node`, if it changed no other file there.
    pub fn torn_logs(&self, node: &str) -> Option<Vec<&str>> {
        let evidence = self.injection.as_ref()?.evidence.get(node)?;
        Some(evidence.lost_from.as_ref()?.keys().map(String::as_str).collect())
    }

    /// Returns the lowest offset that the fault can have taken from a log, if it has reported one.
    pub fn lost_from(&self, node: &str, partition: &str) -> Option<i64> {
        let reports = self.injection.iter().chain(&self.heals);
        let mut evidence = reports.filter_map(|report| report.evidence.get(node));
        evidence
            .find_map(|it| it.lost_from.as_ref().unwrap_or(&it.kept_below).get(partition).copied())
    }

    /// Returns the offset at which the log on `node` begins, if the fault has removed its start.
    pub fn removed_below(&self, node: &str) -> Option<i64> {
        self.injection.as_ref()?.evidence.get(node)?.removed_below
    }

    /// Returns true if the fault tore the logs of other partitions, and changed nothing else.
    pub fn spares(&self, partition: &str) -> bool {
        self.tears_only(|logs| !logs.contains(&partition))
    }

    /// Returns true if the fault only tore the logs of nodes that it had killed.
    pub fn only_tears_logs(&self) -> bool {
        self.tears_only(|_| true)
    }

    /// Returns true if any file of the fault's nodes may have lost its unsynced data.
    pub fn is_power_loss(&self) -> bool {
        self.has_any(&[Effect::UnsyncedDataLoss]) && !self.only_tears_logs()
    }

    fn tears_only(&self, accepts: impl Fn(&[&str]) -> bool) -> bool {
        let is_accepted = |node: &String| self.torn_logs(node).is_some_and(|logs| accepts(&logs));
        !self.nodes().is_empty() && self.nodes().iter().all(is_accepted)
    }

    /// Iterates over the nodes that had exited by themselves, each with the heal that restarted it.
    pub fn own_exits(&self) -> impl Iterator<Item = (&str, Moment)> {
        self.heals.iter().flat_map(|heal| {
            let ended = heal.evidence.iter().filter(|(_, it)| it.ended_by_itself == Some(true));
            ended.map(|(node, _)| (node.as_str(), heal.at))
        })
    }

    /// Describes the targets: the shape of a network partition, if any, and the nodes or links.
    pub fn describe_targets(&self) -> Option<String> {
        let list = self.targets.listed().map(|names| names.join(", "));
        let moved = self.targets.key.as_ref().zip(self.targets.to.as_ref());
        let moved = moved.map(|(partition, to)| format!("{partition} to {}", to.join(", ")));
        let named = list.or(self.targets.messages.clone()).or(self.selector.clone()).or(moved);
        match (self.shape.clone(), named) {
            (Some(shape), Some(targets)) => Some(format!("{shape}: {targets}")),
            (shape, targets) => shape.or(targets),
        }
    }

    fn new(name: String, requested: Moment, value: &FaultValue) -> Self {
        let implied = || Effect::implied_by(&name).unwrap_or_default().to_vec();
        Self {
            id: value.id,
            effects: value.effects.clone().unwrap_or_else(implied),
            name,
            targets: value.targets.clone(),
            selector: value.target.clone(),
            shape: value.partition.clone(),
            requested,
            injection: None,
            heal_requested: None,
            heals: Vec::new(),
        }
    }

    /// Adds one of the fault's events.
    fn add(&mut self, at: Moment, value: FaultValue) {
        let is_heal = self.injection.is_some() || is_heal(&value);
        let FaultValue { phase, outcome, evidence, problems, later, targets, partition, .. } =
            value;
        let stored = evidence.into_iter().flatten();
        let evidence = stored.map(|(target, it)| (target, Evidence::from_stored(it))).collect();
        let outcome = outcome.filter(|_| phase != Some(FaultPhase::Requested));
        let report = outcome.map(|outcome| Report { at, outcome, evidence, problems, later });
        if is_heal {
            self.heal_requested.get_or_insert(at);
            self.heals.extend(report);
        } else {
            self.injection = report;
            self.shape = partition.or(self.shape.take());
            self.targets.nodes = targets.nodes.or(self.targets.nodes.take());
            self.targets.links = targets.links.or(self.targets.links.take());
            self.targets.rule = targets.rule.or(self.targets.rule.take());
            self.targets.messages = targets.messages.or(self.targets.messages.take());
        }
    }
}

const fn is_heal(value: &FaultValue) -> bool {
    value.of.is_some()
        || value.heals.is_some()
        || matches!(value.outcome, Some(FaultOutcome::Healed | FaultOutcome::Failed))
}

/// Everything that the nemesis recorded.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    /// Every attempt, including skipped ones, in request order.
    pub attempts: Vec<Fault>,
    pub steps: Vec<At<StepValue>>,
    pub crashes: Vec<At<CrashedValue>>,
    /// The names and indices of events that are neither in this format nor name a known fault.
    pub unknown: Vec<(String, u64)>,
    /// The index of the last event that disturbed these nodes, even one in another tool's format.
    pub last_event: Option<u64>,
}

impl Faults {
    fn new(notes: &[Note]) -> Self {
        let mut faults = Self { last_event: notes.last().map(|it| it.index), ..Self::default() };
        let mut by_id: BTreeMap<u64, usize> = BTreeMap::new();
        for &Note { index, time_ns, ref function, ref value } in notes {
            let at = Moment { index, time_ns };
            let (name, value) = match FaultEvent::parse(function, value) {
                Some(FaultEvent::Step(value)) => {
                    faults.steps.push(At { index, time_ns, value });
                    continue;
                }
                Some(FaultEvent::Crashed(value)) => {
                    faults.crashes.push(At { index, time_ns, value });
                    continue;
                }
                Some(FaultEvent::Fault { name, value }) => (name, *value),
                None => (function.clone(), FaultValue::default()),
            };
            if value.id.is_none() && value.effects.is_none() && !Effect::is_known_event(&name) {
                faults.unknown.push((name.clone(), index));
            }
            let known = value.id.and_then(|id| by_id.get(&id).copied()).filter(|position| {
                let earlier = &faults.attempts[*position];
                let is_injection = value.effects.is_some()
                    || (value.phase == Some(FaultPhase::Requested) && name == earlier.name);
                is_heal(&value)
                    || earlier.injection.is_none()
                    || (earlier.is_possible() && !is_injection)
            });
            let position = known.unwrap_or_else(|| {
                by_id.extend(value.id.map(|id| (id, faults.attempts.len())));
                faults.attempts.push(Fault::new(name, at, &value));
                faults.attempts.len() - 1
            });
            faults.attempts[position].add(at, value);
        }
        faults
    }

    /// Returns the faults and exits that concern the cluster, and not only the nodes of
    /// `application`.
    fn without(&self, application: &Declaration, notes: &[Note]) -> Self {
        let is_its = |node: &str| {
            application.instances.iter().chain(&application.services).any(|name| name == node)
        };
        let has_its_end = |link: &Link| link.nodes().any(is_its);
        let mut faults = self.clone();
        let mut removed = BTreeSet::new();
        faults.attempts.retain(|fault| {
            let is_removed = match fault.targets.links.as_deref() {
                Some(links @ [_, ..]) => links.iter().all(has_its_end),
                _ if fault.targets.rule.iter().flat_map(MessageRule::nodes).any(is_its) => true,
                _ => !fault.nodes().is_empty() && fault.nodes().iter().all(|node| is_its(node)),
            };
            if is_removed {
                let results = fault.injection.iter().chain(&fault.heals).map(|report| report.at);
                let events = results.chain([fault.requested]).chain(fault.heal_requested);
                removed.extend(events.map(|at| at.index));
            }
            !is_removed
        });
        removed.extend(self.crashes.iter().filter(|it| is_its(&it.value.node)).map(|it| it.index));
        faults.crashes.retain(|crash| !removed.contains(&crash.index));
        faults.last_event = notes.iter().map(|note| note.index).rfind(|it| !removed.contains(it));
        faults
    }

    /// Iterates over the faults that took effect or may have.
    pub fn possible(&self) -> impl DoubleEndedIterator<Item = &Fault> + Clone {
        self.attempts.iter().filter(|fault| fault.is_possible())
    }

    /// Iterates over the possible faults with any of `effects`.
    pub fn with_effects<'a>(
        &'a self,
        effects: &'a [Effect],
    ) -> impl DoubleEndedIterator<Item = &'a Fault> + Clone {
        self.possible().filter(|fault| fault.has_any(effects))
    }

    /// Iterates over the events of the steps that may have started a node without healing its fault.
    pub fn boots(&self) -> impl Iterator<Item = &At<StepValue>> + Clone {
        self.steps.iter().filter(|step| step.value.kind == StepKind::Boot)
    }

    /// Returns the index of the last event of a verified fault.
    pub fn last_verified(&self) -> Option<u64> {
        let verified = self.attempts.iter().filter(|fault| fault.is_verified());
        verified.map(|fault| fault.last().index).max()
    }

    /// Returns a disruptive fault that was active at event `index`, whatever its target. Any node
    /// that is down may hold the only copy of a record, or be needed for the controller quorum.
    pub fn active_at(&self, index: u64) -> Option<&Fault> {
        let mut disruptive = self.attempts.iter().filter(|fault| fault.is_disruptive());
        disruptive.find(|fault| fault.injected().index < index && index <= fault.end().index)
    }
}

/// The results of [`crate::History::faults`] and [`crate::History::all_faults`]. They are derived
/// data, so comparisons and clones omit them.
#[derive(Debug, Default)]
pub struct FaultCache {
    all: OnceLock<Faults>,
    of_cluster: OnceLock<Faults>,
}

impl Clone for FaultCache {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for FaultCache {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl FaultCache {
    pub(crate) fn all(&self, notes: &[Note]) -> &Faults {
        self.all.get_or_init(|| Faults::new(notes))
    }

    pub(crate) fn without(&self, application: &Declaration, notes: &[Note]) -> &Faults {
        self.of_cluster.get_or_init(|| self.all(notes).without(application, notes))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;
    use crate::fault::StartEvent;

    fn faults(events: &[(&str, Json)]) -> Faults {
        let notes = (0..).zip(events).map(|(index, (function, value))| Note {
            index,
            time_ns: 1_000 * index,
            function: (*function).to_owned(),
            value: value.clone(),
        });
        Faults::new(&notes.collect::<Vec<_>>())
    }

    fn done(id: u64, outcome: &str) -> Json {
        json!({ "id": id, "phase": "done", "outcome": outcome })
    }

    #[test]
    fn fault_is_active_until_heal_succeeds() {
        let faults = faults(&[
            ("kill", done(1, "indeterminate")),
            ("start", done(1, "healed")),
            ("reassign", done(2, "installed")),
            ("custom", done(3, "installed")),
            ("undo", done(3, "failed")),
        ]);
        let active = |index| faults.active_at(index).and_then(|fault| fault.id);
        assert_eq!([0, 1, 2, 3, 9].map(active), [None, Some(1), None, None, Some(3)]);
    }

    #[test]
    fn partial_heal_leaves_fault_active() {
        let partial = json!({ "id": 1, "phase": "done", "outcome": "healed", "later": ["n2"] });
        let events =
            [("kill", done(1, "installed")), ("start", partial), ("start", done(1, "healed"))];
        assert_eq!(faults(&events[..2]).attempts[0].end(), Moment::NEVER);
        assert_eq!(faults(&events).attempts[0].end().index, 2);
    }

    #[test]
    fn retry_of_skipped_fault_is_another_attempt() {
        let request = |node| json!({ "id": 1, "phase": "asked", "nodes": [node] });
        let faults = faults(&[
            ("kill", request("n1")),
            ("kill", done(1, "skipped")),
            ("kill", request("n2")),
            ("kill", done(1, "installed")),
            ("crashed", json!({ "node": "n3", "found": "it had exited", "exit_code": 134 })),
        ]);
        let possible: Vec<_> =
            faults.possible().map(|it| (it.requested.index, it.nodes())).collect();
        assert_eq!(possible, [(2, &["n2".to_owned()][..])]);
        assert_eq!(faults.last_verified(), Some(3));
        assert_eq!(faults.crashes[0].value.exit_code, Some(134));
    }

    #[test]
    fn start_events_cover_possible_faults_and_exits() {
        let faults = faults(&[
            ("kill", done(1, "skipped")),
            ("kill", json!({ "id": 2, "phase": "asked", "nodes": ["n1"] })),
            ("kill", done(2, "installed")),
            ("start", json!({ "id": 2, "phase": "asked" })),
            ("start", done(2, "healed")),
            ("crashed", json!({ "node": "n3", "found": "it had exited", "exit_code": 134 })),
        ]);
        let events: Vec<_> = faults.start_events().map(|(at, event)| (at.index, event)).collect();
        assert!(matches!(
            events[..],
            [
                (1, StartEvent::Request(_)),
                (2, StartEvent::Injection(_)),
                (3, StartEvent::HealRequest(_)),
                (4, StartEvent::Last(_)),
                (5, StartEvent::Exit("n3")),
            ]
        ));
    }

    #[test]
    fn targets_come_from_request_or_result() {
        let targets = |request: Json, result: Json| {
            faults(&[("custom", request), ("custom", result)]).attempts[0].describe_targets()
        };
        let request = json!({ "id": 1, "phase": "asked", "nodes": ["n1", "n2"] });
        assert_eq!(targets(request.clone(), done(1, "installed")).unwrap(), "n1, n2");
        let shape = json!({ "id": 1, "outcome": "installed", "partition": "halves" });
        assert_eq!(targets(request, shape).unwrap(), "halves: n1, n2");
        assert_eq!(targets(json!({ "id": 1, "nodes": [] }), done(1, "installed")), None);
    }

    #[test]
    fn fault_with_links_in_another_notation_has_unknown_targets() {
        let faults = faults(&[("partition", json!({ "id": 1, "links": ["n1 | n2"] }))]);
        assert_eq!((faults.attempts[0].id, &faults.attempts[0].targets.links), (Some(1), &None));
    }

    #[test]
    fn foreign_event_has_the_effects_of_its_name() {
        let faults = faults(&[("kill", json!("anything")), ("flood", Json::Null)]);
        assert_eq!(faults.attempts[0].effects, [Effect::Crash]);
        assert_eq!(faults.unknown, [("flood".to_owned(), 1)]);
        assert_eq!(faults.last_verified(), Some(1));
    }
}
