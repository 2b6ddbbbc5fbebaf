//! Replays metadata records, as a controller does, and reports what each one changes.
//!
//! A record that states what is already known reports nothing. A snapshot can therefore be applied
//! at its offset whether or not the log before it is available.

use std::collections::{BTreeMap, BTreeSet};

use history::broker::{BrokerChange as Change, Election};

use super::record::{
    BROKER_RESOURCE, Broker, BrokerChange, Config, NO_LEADER, Partition, RECOVERING, Record,
    TOPIC_RESOURCE,
};
use crate::broker::messages::configs::is_imported;

/// What a change applies to.
pub(super) enum Scope {
    Cluster,
    Broker(i32),
    Partition(String),
}

#[derive(Default)]
pub(super) struct Image {
    /// The partitions and the name of each topic, by topic ID.
    topics: BTreeMap<String, BTreeMap<i32, Partition>>,
    names: BTreeMap<String, String>,
    first_epochs: BTreeMap<(String, i32), i32>,
    brokers: BTreeMap<i32, Broker>,
    configs: BTreeMap<(i8, String), BTreeMap<String, String>>,
    /// The changes that the caller has not yet taken.
    pub(super) changes: Vec<(Scope, Change)>,
    /// True if a record changed a partition whose creation is not in the input.
    pub(super) lacks_start: bool,
}

impl Image {
    /// Prepares for a log that starts before its oldest snapshot, as it does once retention has
    /// deleted a segment. The snapshot has the topic names, and subtracting the leader changes that
    /// precede it gives the initial leader epochs. The flag marks the records of snapshots.
    pub(super) fn seed<'a>(&mut self, records: impl Iterator<Item = (&'a Record, bool)>) {
        let mut bumps: BTreeMap<(&str, i32), i32> = BTreeMap::new();
        for (record, is_snapshot) in records {
            match record {
                Record::Topic(topic) => {
                    self.names.insert(topic.id.clone(), topic.name.clone());
                }
                Record::PartitionChange(it) if it.leader >= Some(NO_LEADER) => {
                    *bumps.entry((&it.topic_id, it.index)).or_default() += 1;
                }
                Record::Partition(it) if is_snapshot => {
                    let bumps = bumps.get(&(it.topic_id.as_str(), it.index)).copied().unwrap_or(0);
                    let epoch = it.leader_epoch.unwrap_or(0).saturating_sub(bumps);
                    self.first_epochs.entry((it.topic_id.clone(), it.index)).or_insert(epoch);
                }
                _ => {}
            }
        }
    }

    pub(super) fn apply(&mut self, record: Record, is_snapshot: bool) {
        match record {
            Record::RegisterBroker(broker) => self.register(broker, is_snapshot),
            Record::BrokerChange(change) => self.change_broker(change),
            Record::RemoveTopic(topic) => self.remove_topic(&topic.id),
            Record::ClearElr(named) => {
                let topics = self.topics.iter_mut().filter(|(id, _)| {
                    named.name.is_empty() || self.names.get(*id) == Some(&named.name)
                });
                for state in topics.flat_map(|(_, it)| it.values_mut()) {
                    (state.eligible_leader_replicas, state.last_known_elr) = (None, None);
                }
            }
            Record::Partition(next) | Record::PartitionChange(next) => {
                self.change_partition(*next, is_snapshot);
            }
            Record::Config(config) => self.configure(config),
            Record::Topic(_)
            | Record::UnregisterBroker(_)
            | Record::Feature(_)
            | Record::BeginTransaction
            | Record::EndTransaction
            | Record::AbortTransaction
            | Record::Other => {}
        }
    }

    /// Removes the topics that a snapshot with these records no longer has.
    pub(super) fn retain_topics<'a>(&mut self, records: impl Iterator<Item = &'a Record>) {
        let mut removed: BTreeSet<String> = self.topics.keys().cloned().collect();
        for record in records {
            if let Record::Topic(topic) = record {
                removed.remove(&topic.id);
            }
        }
        for id in removed {
            self.remove_topic(&id);
        }
    }

    fn remove_topic(&mut self, id: &str) {
        let partitions = self.topics.remove(id).unwrap_or_default();
        let topic = self.names.get(id).map_or(id, String::as_str).to_owned();
        self.configs.remove(&(TOPIC_RESOURCE, topic.clone()));
        self.changes.push((
            Scope::Cluster,
            Change::TopicDeleted { topic: topic.clone(), id: Some(id.to_owned()) },
        ));
        for index in partitions.keys() {
            self.changes.push((Scope::Partition(format!("{topic}-{index}")), Change::Deleted));
        }
    }

    fn register(&mut self, broker: Broker, is_snapshot: bool) {
        // A broker is fenced when it first registers, which is no failure.
        if self.brokers.get(&broker.id).map_or(is_snapshot, |it| it.fenced != broker.fenced) {
            let shutdown = (Scope::Cluster, Change::ShutdownRequested { broker: broker.id });
            self.changes.extend(broker.in_controlled_shutdown.then_some(shutdown));
            self.changes.push(fencing(&broker));
        }
        self.brokers.insert(broker.id, broker);
    }

    fn change_broker(&mut self, change: BrokerChange) {
        let id = change.broker_id;
        let broker = self.brokers.entry(id).or_insert_with(|| Broker { id, ..Broker::default() });
        if change.in_controlled_shutdown > 0 {
            broker.in_controlled_shutdown = true;
            self.changes.push((Scope::Cluster, Change::ShutdownRequested { broker: id }));
        }
        if change.fenced != 0 {
            broker.fenced = change.fenced > 0;
            self.changes.push(fencing(broker));
        }
        if !change.log_dirs.is_empty() {
            let before = std::mem::replace(&mut broker.log_dirs, change.log_dirs);
            let failed = before.into_iter().filter(|dir| !broker.log_dirs.contains(dir));
            self.changes
                .extend(failed.map(|dir| (Scope::Broker(id), Change::LogDirFailed { dir })));
        }
    }

    fn configure(&mut self, Config { resource_type, resource_name, name, value }: Config) {
        let (scope, topic) = match resource_type {
            _ if !is_imported(&name) => return,
            TOPIC_RESOURCE => (Scope::Cluster, Some(resource_name.clone())),
            BROKER_RESOURCE => (resource_name.parse().map_or(Scope::Cluster, Scope::Broker), None),
            _ => return,
        };
        let value = value.unwrap_or_default();
        let configs = self.configs.entry((resource_type, resource_name)).or_default();
        if configs.insert(name.clone(), value.clone()).as_ref() != Some(&value) {
            self.changes.push((scope, Change::Config { topic, name, value }));
        }
    }

    fn change_partition(&mut self, mut next: Partition, is_snapshot: bool) {
        let topic = self.topics.entry(next.topic_id.clone()).or_default();
        let name = self.names.get(&next.topic_id).unwrap_or(&next.topic_id);
        let name = format!("{name}-{}", next.index);
        let mut push = |change| self.changes.push((Scope::Partition(name.clone()), change));
        let state = topic.remove(&next.index).unwrap_or_else(|| {
            let leader_epoch = self.first_epochs.get(&(next.topic_id.clone(), next.index)).copied();
            self.lacks_start |= next.leader_epoch.or(leader_epoch).is_none();
            push(Change::TopicId { id: next.topic_id.clone() });
            Partition { leader_epoch, ..Partition::default() }
        });
        next.leader = next.leader.filter(|it| *it >= NO_LEADER);
        let election = election(&state, &next, is_snapshot);
        if next.leader_epoch.is_none() {
            inherit(&mut next, &state);
        }
        if let Some(replicas) = settled(&next).filter(|it| Some(it) != settled(&state).as_ref()) {
            push(Change::Assigned { replicas });
        }
        let (leader, epoch) =
            (next.leader.filter(|_| next.leader != state.leader), next.leader_epoch);
        // The first snapshot shows a leader, and not its election.
        let is_event = !is_snapshot || state.leader.is_some() || election == Election::Unclean;
        if let Some((leader, epoch)) = leader.filter(|it| *it != NO_LEADER && is_event).zip(epoch) {
            let previous_isr = state.isr.clone().filter(|_| !is_snapshot);
            push(Change::Elected { leader, epoch, previous_isr, election });
        }
        if let Some(isr) = next.isr.clone().filter(|_| next.isr != state.isr || leader.is_some()) {
            push(Change::Isr { isr });
        }
        if leader == Some(NO_LEADER) {
            push(Change::Offline { epoch });
        }
        topic.insert(next.index, next);
    }
}

const fn fencing(&Broker { id: broker, fenced, .. }: &Broker) -> (Scope, Change) {
    (Scope::Cluster, if fenced { Change::Fenced { broker } } else { Change::Unfenced { broker } })
}

/// Completes a change with the fields that it leaves as they are. Naming any leader, even the same
/// one, starts a new epoch.
fn inherit(next: &mut Partition, state: &Partition) {
    next.leader_epoch =
        Some(state.leader_epoch.unwrap_or(0).saturating_add(next.leader.is_some().into()));
    next.leader = next.leader.or(state.leader);
    for (field, known) in [
        (&mut next.replicas, &state.replicas),
        (&mut next.adding_replicas, &state.adding_replicas),
        (&mut next.isr, &state.isr),
        (&mut next.eligible_leader_replicas, &state.eligible_leader_replicas),
        (&mut next.last_known_elr, &state.last_known_elr),
    ] {
        if field.is_none() {
            field.clone_from(known);
        }
    }
}

/// Returns the replicas, without those that a reassignment is still adding.
fn settled(state: &Partition) -> Option<Vec<i32>> {
    let adding = state.adding_replicas.as_deref().unwrap_or_default();
    Some(state.replicas.as_ref()?.iter().copied().filter(|id| !adding.contains(id)).collect())
}

/// Classifies the election in `next`, if it has one.
fn election(state: &Partition, next: &Partition, is_snapshot: bool) -> Election {
    let is_in = |ids: &Option<Vec<i32>>| ids.iter().flatten().any(|id| Some(*id) == next.leader);
    // The recovery state is absent before 3.2, and if the previous leader was still recovering. The
    // record that completes a reassignment may add its leader to the ISR, which is clean.
    let is_outsider = state.isr.is_some()
        && !is_in(&state.isr)
        && next.replicas.is_none()
        && next.isr.as_ref().is_some_and(|isr| isr.len() == 1);
    let is_unclean = is_outsider || next.leader_recovery_state == Some(RECOVERING);
    if !is_snapshot && is_in(&state.eligible_leader_replicas) {
        Election::Elr
    } else if !is_unclean {
        Election::Unmarked
    } else if is_in(&state.last_known_elr) {
        Election::LastKnownLeader
    } else {
        Election::Unclean
    }
}
