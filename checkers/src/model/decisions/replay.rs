//! Applies the batches in order, and gives each state of a partition its circumstances.
//!
//! A partition's change sees the brokers and configs as of its own record. The effects of a changed
//! config or registration are instead taken at the end of its batch, because the partitions' changes
//! may precede or follow it there. Only those changes visit other partitions, and only existing ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::decision::{
    BrokerState, ConfigResource, ELR_FEATURE, MIN_ISR, MetadataChange as Change, PartitionState,
};
use history::topic_of;

use super::configs::ConfigStore;
use super::partition::PartitionRecord;
use super::state::{Batch, Bounds, State};

/// A batch that changed a broker's registration, and left that broker inactive.
#[derive(Debug)]
pub(crate) struct Departure<'a> {
    pub(crate) broker: i32,
    pub(crate) at: Bounds,
    /// If it registered a new process, when the previous one had registered.
    pub(crate) predecessor: Option<Bounds>,
    /// The states that still had the broker in their ISR or ELR.
    pub(crate) remaining: Vec<State<'a>>,
}

#[derive(Clone, Copy)]
struct Registration {
    state: BrokerState,
    since: Bounds,
    is_active: bool,
    has_failed_directory: bool,
}

#[derive(Default)]
pub(super) struct Replay<'a> {
    pub(super) partitions: BTreeMap<&'a str, Vec<PartitionRecord<'a>>>,
    pub(super) departures: Vec<Departure<'a>>,
    pub(super) registrations: BTreeMap<i32, Vec<Bounds>>,
    pub(super) activity: BTreeMap<i32, Vec<(u64, bool)>>,
    /// The partitions of each existing topic.
    topics: BTreeMap<&'a str, BTreeSet<&'a str>>,
    brokers: BTreeMap<i32, Registration>,
    configs: ConfigStore<'a>,
}

impl<'a> Replay<'a> {
    pub(super) fn new(controllers: &'a [i32]) -> Self {
        Self { configs: ConfigStore { controllers, ..ConfigStore::default() }, ..Self::default() }
    }

    /// Applies the batches of one operation.
    pub(super) fn apply(&mut self, at: Bounds, parts: &[&'a [Change]], is_cut_off: bool) {
        let changes = parts.iter().copied().flatten();
        let batch = Arc::new(Batch { is_cut_off, ..self.summarize(changes.clone()) });
        let known = batch.changed.iter().filter_map(|id| self.brokers.get(id).copied());
        let (known, mut reconfigured) = (known.collect::<Vec<_>>(), BTreeSet::new());
        for change in changes {
            match change {
                Change::Partition(value) => self.push(self.state(at, value, &batch)),
                Change::TopicDeleted { topic, .. } => self.delete(at, topic),
                Change::Config { resource, name, value } => {
                    self.configs.values.entry(resource).or_default().insert(name, value.as_deref());
                    match resource {
                        ConfigResource::Topic(topic) => _ = reconfigured.insert(topic.as_str()),
                        _ => reconfigured.extend(self.topics.keys()),
                    }
                }
                Change::Feature { name, level } if name == ELR_FEATURE => {
                    self.configs.has_elr = *level > 0;
                    reconfigured.extend(self.topics.keys());
                }
                Change::Feature { .. } => {}
                Change::Broker(state) => self.register(at, *state, &batch),
                Change::Unregistered { id } => _ = self.brokers.remove(id),
            }
        }
        for id in &batch.changed {
            let is_active = self.is_active(*id);
            self.activity.entry(*id).or_default().push((at.index, is_active));
        }
        let current = reconfigured.into_iter().flat_map(|topic| self.current(topic));
        let outdated = current.filter(|it| it.configs != self.configs.of(it.value));
        for state in outdated.map(|it| self.state(at, it.value, &batch)).collect::<Vec<_>>() {
            self.push(state);
        }
        for before in known.into_iter().filter(|_| !is_cut_off) {
            self.departures.extend(self.departure(at, before));
        }
    }

    fn summarize(&self, changes: impl Iterator<Item = &'a Change>) -> Batch {
        let mut batch = Batch::default();
        for change in changes {
            let (id, epoch) = match change {
                Change::Broker(state) => (state.id, Some(state.epoch)),
                Change::Unregistered { id } => (*id, None),
                other => {
                    batch.sets_min_isr |=
                        matches!(other, Change::Config { name, .. } if name == MIN_ISR);
                    continue;
                }
            };
            let known = self.brokers.get(&id).map(|it| Change::Broker(it.state));
            // The record omits the directories, which are all that such a change can be about.
            if batch.changed.insert(id) && known.as_ref() == Some(change) {
                batch.lost_directory.insert(id);
            }
            if self.brokers.get(&id).map(|it| it.state.epoch) != epoch {
                batch.replaced.insert(id);
            }
        }
        batch
    }

    fn is_active(&self, id: i32) -> bool {
        self.brokers.get(&id).is_some_and(|it| it.is_active)
    }

    fn register(&mut self, at: Bounds, state: BrokerState, batch: &Batch) {
        let before = self.brokers.get(&state.id).filter(|it| it.state.epoch == state.epoch);
        if before.is_none() {
            self.registrations.entry(state.id).or_default().push(at);
        }
        // Kafka elects a broker that it unfences, even if an earlier shutdown request is still on record.
        let is_stopping = state.in_controlled_shutdown
            && before.is_none_or(|it| {
                !(it.state.fenced || (it.is_active && it.state.in_controlled_shutdown))
            });
        let (since, is_active) = (before.map_or(at, |it| it.since), !state.fenced && !is_stopping);
        let has_failed_directory = before
            .is_some_and(|it| it.has_failed_directory || batch.lost_directory.contains(&state.id));
        self.brokers
            .insert(state.id, Registration { state, since, is_active, has_failed_directory });
    }

    fn departure(&self, at: Bounds, before: Registration) -> Option<Departure<'a>> {
        let broker = before.state.id;
        let is_new =
            self.brokers.get(&broker).is_some_and(|it| it.state.epoch != before.state.epoch);
        (!self.is_active(broker) && (before.is_active || is_new)).then(|| {
            let current = self.topics.keys().flat_map(|topic| self.current(topic));
            let remaining = current.filter(|it| it.value.has_member(broker)).cloned().collect();
            Departure { broker, at, predecessor: is_new.then_some(before.since), remaining }
        })
    }

    /// Iterates over the latest states of the partitions of `topic`.
    fn current(&self, topic: &str) -> impl Iterator<Item = &State<'a>> {
        let names = self.topics.get(topic).into_iter().flatten();
        names.filter_map(|name| self.partitions.get(name)?.last()?.states.last())
    }

    fn state(&self, at: Bounds, value: &'a PartitionState, batch: &Arc<Batch>) -> State<'a> {
        let inactive = value.replicas.iter().copied().filter(|id| !self.is_active(*id)).collect();
        let is_degraded = |id: &i32| self.brokers.get(id).is_some_and(|it| it.has_failed_directory);
        let degraded = value.replicas.iter().copied().filter(is_degraded).collect();
        State {
            at,
            value,
            configs: self.configs.of(value),
            inactive,
            degraded,
            batch: Arc::clone(batch),
        }
    }

    fn push(&mut self, state: State<'a>) {
        let PartitionState { key: name, topic_id, .. } = state.value;
        let incarnations = self.partitions.entry(name).or_default();
        if let Some(record) = incarnations.last_mut().filter(|it| it.topic_id == topic_id) {
            return record.states.push(state);
        }
        self.topics.entry(topic_of(name)).or_default().insert(name);
        incarnations.push(PartitionRecord {
            name,
            topic_id,
            states: vec![state],
            ..PartitionRecord::default()
        });
    }

    fn delete(&mut self, at: Bounds, topic: &str) {
        self.configs.values.remove(&ConfigResource::Topic(topic.to_owned()));
        for name in self.topics.remove(topic).unwrap_or_default() {
            if let Some(record) = self.partitions.get_mut(name).and_then(|it| it.last_mut()) {
                record.deleted = Some(at);
            }
        }
    }
}
