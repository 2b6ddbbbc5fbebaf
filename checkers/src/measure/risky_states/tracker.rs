//! Routes facts to their partitions, and recognizes the risky states of the cluster as a whole.

use std::collections::{BTreeMap, BTreeSet};

use history::fault::{FaultEvent, MessageAction, Moment};
use history::risky_state::RiskyState;
use history::{COORDINATOR_TOPICS, ObserverEvent, ObserverKind, topic_of};
use history::{
    Event, Function, IsrChangeValue, Kind, MicroOp, NodeEvent, NodeLogValue, Process, PromiseValue,
    SERVED, Value,
};
use rustc_hash::FxHashMap;
use serde_json::Value as Json;

use super::application::Application;
use super::black_box::BlackBox;
use super::fact::{BrokerId, Fact, MIN_RETRY_NS, Probed, broker_id};
use super::operations::Occurrences;
use super::outages::Outages;
use super::partition::{Context, Partition};
use crate::verdict::situation_report::SituationReport;

/// The errors with which a controller rejects an ISR change that builds on an old state (R35, R36).
const OUTDATED: [&str; 4] =
    ["INVALID_UPDATE_VERSION", "FENCED_LEADER_EPOCH", "INELIGIBLE_REPLICA", "STALE_BROKER_EPOCH"];

/// The evidence of each risky state.
#[derive(Debug, Default)]
struct Reached {
    first: BTreeMap<RiskyState, SituationReport>,
    /// `None` unless they are needed, because they grow with the run.
    all: Option<Occurrences>,
}

impl Reached {
    fn add(&mut self, risky_state: RiskyState, at: Moment, partition: Option<&str>) {
        self.add_led_by(risky_state, at, partition, &[]);
    }

    fn add_led_by(
        &mut self,
        risky_state: RiskyState,
        at: Moment,
        partition: Option<&str>,
        leaders: &[BrokerId],
    ) {
        if let Some(all) = &mut self.all {
            all.add(risky_state, at.time_ns, leaders);
        }
        self.first.entry(risky_state).or_insert_with(|| SituationReport {
            reached: true,
            index: Some(at.index),
            time_ns: Some(at.time_ns),
            partition: partition.map(str::to_owned),
            operations: None,
        });
    }
}

/// Recognizes risky states in the events of a run, as they are recorded.
#[derive(Debug, Default)]
pub struct RiskyStateTracker {
    reached: Reached,
    outages: Outages,
    application: Application,
    black_box: BlackBox,
    partitions: BTreeMap<String, Partition>,
    promise: PromiseValue,
    has_weak_acks: bool,
    /// The start of each process's pending send.
    invoked_ns: FxHashMap<u64, u64>,
}

impl RiskyStateTracker {
    /// Consumes the next event of the history.
    pub fn observe(&mut self, Event { index, time_ns, body }: &Event) {
        let (at, function) = (Moment { index: *index, time_ns: *time_ns }, body.function.as_str());
        match (body.process, &body.value) {
            (Process::Nemesis, Value::Json(value)) => {
                self.apply(at, Fact::Nemesis { function, value });
            }
            (Process::Observer, Value::Json(value)) => self.observe_note(at, function, value),
            (Process::Client(process), Value::Ops(ops)) if body.function == Function::Send => {
                self.observe_send(at, process, body.kind, ops);
            }
            _ => {}
        }
    }

    /// Returns the risky states that the events so far show.
    pub fn reached(&self) -> BTreeSet<RiskyState> {
        self.reached.first.keys().copied().collect()
    }

    pub(super) fn keep_occurrences(&mut self) {
        self.reached.all.get_or_insert_default();
    }

    pub(super) const fn occurrences(&self) -> Option<&Occurrences> {
        self.reached.all.as_ref()
    }

    /// Returns true if the verdict lists `risky_state`.
    pub(super) fn is_relevant(&self, risky_state: RiskyState) -> bool {
        if risky_state.is_black_box() {
            self.black_box.aims_at(risky_state)
        } else {
            self.application.is_relevant(risky_state)
        }
    }

    pub(super) fn report(&self, risky_state: RiskyState) -> SituationReport {
        self.reached.first.get(&risky_state).cloned().unwrap_or_default()
    }

    fn observe_note(&mut self, at: Moment, function: &str, value: &Json) {
        use ObserverKind as K;
        let kinds = [
            K::Probe,
            K::Assignment,
            K::NodeLog,
            K::IsrChange,
            K::Promise,
            K::RunConfig,
            K::Application,
            K::Discovery,
        ];
        let kind = kinds.into_iter().find(|kind| kind.name() == function);
        let Some(Ok(event)) = kind.map(|kind| kind.parse(value)) else { return };
        let fact = match &event {
            ObserverEvent::Probe(probe) => Fact::Probe(Probed {
                partition: &probe.key,
                topic_id: &probe.topic_id,
                id: probe.id,
                requested_ns: probe.asked_ns,
                leads: probe.leads,
                state: &probe.state,
                epochs: &probe.epochs,
            }),
            ObserverEvent::Assignment(value) => Fact::Assignment(value),
            ObserverEvent::Application(value) => Fact::Application(value),
            ObserverEvent::NodeLog(value) => Fact::Logged(value),
            ObserverEvent::IsrChange(value) => Fact::IsrChange(value),
            ObserverEvent::Promise(value) => Fact::Promise(value),
            ObserverEvent::RunConfig(value) => Fact::Config(value),
            ObserverEvent::Discovery(value) => Fact::Discovery(value),
            _ => return,
        };
        self.apply(at, fact);
    }

    fn observe_send(&mut self, at: Moment, process: u64, kind: Kind, ops: &[MicroOp]) {
        if kind == Kind::Invoke {
            self.invoked_ns.insert(process, at.time_ns);
        } else if let Some(invoked_ns) = self.invoked_ns.remove(&process)
            && kind == Kind::Ok
            && (self.black_box.is_used() || at.time_ns.saturating_sub(invoked_ns) >= MIN_RETRY_NS)
        {
            for op in ops {
                if let MicroOp::Sent { ref key, offset: Some(offset), .. } = *op {
                    self.apply(
                        at,
                        Fact::Acknowledged { partition: key.as_str(), offset, invoked_ns },
                    );
                }
            }
        }
    }

    pub(super) fn apply(&mut self, at: Moment, fact: Fact<'_>) {
        match fact {
            Fact::Config(config) => self.has_weak_acks = config.acks != "all",
            Fact::Discovery(discovery) => self.black_box.discover(discovery),
            Fact::Promise(promise) => self.promise.topics.extend(promise.topics.clone()),
            Fact::Nemesis { function, value } => self.fault(at, function, value),
            Fact::Application(value) => {
                if let Some(risky_state) = self.application.observe(at.time_ns, value) {
                    self.reached.add(risky_state, at, None);
                }
            }
            Fact::Logged(message) => self.logged(at, message),
            Fact::IsrChange(change) => self.isr_change(at, change),
            Fact::Probe(probe) => {
                self.outages.responded(probe.id, at.time_ns);
                self.update(at, probe.partition, |it, context| it.probe(probe, context));
            }
            Fact::Assignment(value) => {
                if let Some(leader) = broker_id(&value.leader) {
                    self.outages.responded(leader, at.time_ns);
                }
                self.update(at, &value.partition, |it, context| it.assignment(value, context));
            }
            Fact::Acknowledged { partition, offset, invoked_ns } => {
                for risky_state in self.black_box.acknowledged(partition, invoked_ns) {
                    self.reached.add(risky_state, at, None);
                }
                if at.time_ns.saturating_sub(invoked_ns) >= MIN_RETRY_NS {
                    self.update(at, partition, |it, on| it.slow_send(offset, invoked_ns, on));
                }
            }
        }
    }

    /// Applies `change` to the partition `name`, if the ledger covers its records.
    fn update(
        &mut self,
        at: Moment,
        name: &str,
        change: impl FnOnce(&mut Partition, &mut Context<'_>),
    ) {
        let promise = self.promise.of(name);
        let is_foreign = promise.is_none() && !self.promise.topics.is_empty();
        if is_foreign || COORDINATOR_TOPICS.contains(&topic_of(name)) {
            return;
        }
        let (partition, mut reached) =
            (self.partitions.entry(name.to_owned()).or_default(), Vec::new());
        let mut context = Context {
            now_ns: at.time_ns,
            outages: &self.outages,
            promise,
            has_weak_acks: self.has_weak_acks,
            reach: &mut |risky_state| reached.push(risky_state),
        };
        change(partition, &mut context);
        if reached.contains(&RiskyState::UncommittedTail) && self.application.writes_to(name) {
            reached.push(RiskyState::OutputLeaderFailure);
        }
        for risky_state in reached {
            self.reached.add_led_by(risky_state, at, Some(name), &partition.leaders());
        }
    }

    fn fault(&mut self, at: Moment, function: &str, value: &Json) {
        let Some(FaultEvent::Fault { name, value }) = FaultEvent::parse(function, value) else {
            return;
        };
        let of_application = self.application.fault(at.time_ns, &name, &value);
        let black_box = self.black_box.fault(at.time_ns, &name, &value);
        for risky_state in of_application.into_iter().chain(black_box) {
            self.reached.add(risky_state, at, None);
        }
        let intercepted = self.outages.apply(at.time_ns, &name, *value);
        match intercepted.filter(|rule| rule.api == "AlterPartition").map(|rule| rule.action) {
            None | Some(MessageAction::Observe) => {}
            Some(MessageAction::Reject { .. }) => {
                self.reached.add(RiskyState::IsrChangeRejected, at, None);
            }
            Some(_) => self.reached.add(RiskyState::IsrChangePending, at, None),
        }
        let mut partitions = self.partitions.iter();
        if let Some((name, partition)) =
            partitions.find(|(_, it)| it.has_simultaneous_failures(&self.outages))
        {
            let risky_state = RiskyState::SimultaneousFailures;
            self.reached.add_led_by(risky_state, at, Some(name), &partition.leaders());
        }
    }

    fn logged(&mut self, at: Moment, message: &NodeLogValue) {
        let Some(node) = broker_id(&message.node) else { return };
        match message.event {
            NodeEvent::ControllerElection => {
                // The message from the cluster's start may be read after the first fault.
                let former = self.outages.controller.replace(node);
                if former.is_some() && self.outages.has_begun {
                    self.reached.add(RiskyState::ControllerFailover, at, None);
                }
            }
            NodeEvent::Truncation => {
                if let Some((name, offset)) = message.partition.as_ref().zip(message.offset) {
                    self.update(at, name, |it, context| it.truncation(node, offset, context));
                }
            }
            NodeEvent::IsrShrink if self.outages.is_cut_off(node) => {
                self.reached.add(RiskyState::IsrChangePending, at, message.partition.as_deref());
            }
            _ => {}
        }
    }

    fn isr_change(&mut self, at: Moment, change: &IsrChangeValue) {
        if change.answer == SERVED {
            self.outages.controller = broker_id(&change.controller);
            return;
        }
        self.reached.add(RiskyState::IsrChangeRejected, at, None);
        if OUTDATED.contains(&change.answer.as_str()) {
            self.reached.add(RiskyState::IsrChangeLate, at, None);
        }
    }
}
