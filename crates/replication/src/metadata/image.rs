//! The metadata image: the state that results from applying the metadata log.

use std::collections::{BTreeMap, BTreeSet};

use rpds::RedBlackTreeMapSync as Map;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use uuid::Uuid;

use crate::metadata::lineage::Lineage;
pub use crate::metadata::record::PartitionState;
use crate::metadata::record::{BrokerRegistration, Listener, PartitionChange, Record, Resource};
pub use crate::metadata::topics::Topic;
use crate::metadata::topics::Topics;
use crate::types::{BrokerEpoch, NodeId, PartitionId, TopicId};

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Broker {
    pub id: NodeId,
    /// The broker epoch: the log index of the registration.
    pub epoch: BrokerEpoch,
    /// Incarnation id of the broker process.
    pub incarnation: Uuid,
    pub listeners: Vec<Listener>,
    #[serde(default)]
    pub rack: Option<String>,
    pub fenced: bool,
    /// Whether the broker has started a controlled shutdown (R28).
    pub in_controlled_shutdown: bool,
    /// Index of the log entry that started the controlled shutdown (R28).
    #[serde(default)]
    pub shutdown_index: Option<i64>,
}

impl Broker {
    /// Returns true if the broker may lead and join an ISR (R36).
    pub const fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }

    /// Looks up a listener by name.
    pub fn listener(&self, name: &str) -> Option<&Listener> {
        self.listeners.iter().find(|listener| listener.name == name)
    }
}

impl PartitionState {
    /// The state after `change`.
    #[must_use]
    pub(crate) fn with(&self, change: &PartitionChange) -> Self {
        let or = |new: &Option<Vec<NodeId>>, old: &Vec<NodeId>| {
            new.clone().unwrap_or_else(|| old.clone())
        };
        Self {
            replicas: or(&change.replicas, &self.replicas),
            isr: or(&change.isr, &self.isr),
            leader: change.leader.unwrap_or(self.leader),
            leader_epoch: match change.leader {
                Some(_) => self.leader_epoch.next(),
                None => self.leader_epoch,
            },
            partition_epoch: self.partition_epoch.next(),
            recovery: change.recovery.unwrap_or(self.recovery),
            adding: or(&change.adding, &self.adding),
            removing: or(&change.removing, &self.removing),
            elr: or(&change.elr, &self.elr),
            last_known_elr: or(&change.last_known_elr, &self.last_known_elr),
        }
    }

    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }
}

/// The reason why a record cannot be applied. The image is left unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refused {
    #[error("broker {0} is not registered with that broker epoch")]
    UnknownBroker(NodeId),
    #[error("topic {0} does not exist")]
    UnknownTopic(TopicId),
    #[error("partition {0} does not exist")]
    UnknownPartition(PartitionId),
    #[error("topic {0} already exists")]
    TopicExists(String),
}

/// The state built by replaying the metadata log. Cheap to clone: a copy shares each topic and
/// config until it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Image {
    brokers: BTreeMap<NodeId, Broker>,
    topics: Topics,
    names: Map<String, TopicId>,
    #[serde(with = "settings_as_list")]
    settings: Map<Resource, BTreeMap<String, String>>,
    next_producer_id: i64,
    features: BTreeMap<String, i16>,
    #[serde(skip)]
    lineage: Lineage,
}

/// Serializes the config map as a list of pairs, because JSON keys must be strings.
mod settings_as_list {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serializer};

    use super::{Map, Resource};

    type Settings = Map<Resource, BTreeMap<String, String>>;

    pub(super) fn serialize<S: Serializer>(
        settings: &Settings,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(settings)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Settings, D::Error> {
        let pairs: Vec<(Resource, BTreeMap<String, String>)> = Vec::deserialize(deserializer)?;
        Ok(pairs.into_iter().collect())
    }
}

impl Image {
    /// Applies one record of the entry at `index`.
    ///
    /// # Errors
    /// [`Refused`]; the image stays as it was.
    pub fn apply(&mut self, index: i64, record: &Record) -> Result<(), Refused> {
        match record {
            Record::RegisterBroker(registration) => self.register(index, registration),
            Record::ChangeBroker { id, epoch, fenced, in_controlled_shutdown } => {
                let broker = self.broker_in(*id, *epoch)?;
                broker.fenced = fenced.unwrap_or(broker.fenced);
                if let Some(leaving) = in_controlled_shutdown {
                    broker.in_controlled_shutdown = *leaving;
                    broker.shutdown_index = leaving.then_some(index);
                }
            }
            Record::UnregisterBroker { id, epoch } => {
                self.broker_in(*id, *epoch)?;
                self.brokers.remove(id);
            }
            Record::Topic { name, id } => {
                if self.names.contains_key(name) || self.topic(*id).is_some() {
                    return Err(Refused::TopicExists(name.clone()));
                }
                self.names.insert_mut(name.clone(), *id);
                let topic = Topic { id: *id, name: name.clone(), partitions: BTreeMap::new() };
                self.topics.insert(topic);
                self.lineage.push(*id);
            }
            Record::RemoveTopic { id } => {
                let name = self.topic(*id).ok_or(Refused::UnknownTopic(*id))?.name.clone();
                self.topics.remove(*id);
                self.names.remove_mut(&name);
                self.settings.remove_mut(&Resource::Topic(name.clone()));
                self.lineage.push(*id);
            }
            Record::Partition { id, state } => self.set_partition(*id, state.clone())?,
            Record::ChangePartition { id, change } => {
                let topic = self.topic(id.topic).ok_or(Refused::UnknownTopic(id.topic))?;
                let state =
                    topic.partitions.get(&id.index).ok_or(Refused::UnknownPartition(*id))?;
                self.set_partition(*id, state.with(change))?;
            }
            Record::Setting { resource, name, value } => self.set(resource, name, value.as_ref()),
            Record::ProducerIds { next, .. } => {
                self.next_producer_id = self.next_producer_id.max(*next);
            }
            Record::Feature { name, level } => {
                self.features.insert(name.clone(), *level);
            }
        }
        Ok(())
    }

    fn register(&mut self, index: i64, registration: &BrokerRegistration) {
        let broker = Broker {
            id: registration.id,
            epoch: BrokerEpoch(index),
            incarnation: registration.incarnation,
            listeners: registration.listeners.clone(),
            rack: registration.rack.clone(),
            fenced: true,
            in_controlled_shutdown: false,
            shutdown_index: None,
        };
        self.brokers.insert(broker.id, broker);
    }

    fn set(&mut self, resource: &Resource, name: &str, value: Option<&String>) {
        let mut settings = self.settings_of(resource);
        match value {
            Some(value) => drop(settings.insert(name.to_owned(), value.clone())),
            None => drop(settings.remove(name)),
        }
        if settings.is_empty() {
            self.settings.remove_mut(resource);
        } else {
            self.settings.insert_mut(resource.clone(), settings);
        }
        if let Resource::Topic(topic) = resource
            && let Some(id) = self.names.get(topic)
        {
            self.lineage.push(*id);
        }
    }

    fn broker_in(&mut self, id: NodeId, epoch: BrokerEpoch) -> Result<&mut Broker, Refused> {
        self.brokers
            .get_mut(&id)
            .filter(|broker| broker.epoch == epoch)
            .ok_or(Refused::UnknownBroker(id))
    }

    fn set_partition(&mut self, id: PartitionId, state: PartitionState) -> Result<(), Refused> {
        self.lineage.push(id.topic);
        self.topics.set_partition(id, state).ok_or(Refused::UnknownTopic(id.topic))
    }

    /// Returns the topics whose existence, partitions or configs may differ from those in `before`.
    /// Unless that is one of this image's recent ancestors, those are all topics of both.
    pub fn topics_changed_since(&self, before: &Self) -> BTreeSet<TopicId> {
        let all = || self.topics().chain(before.topics()).map(|it| it.id).collect();
        self.lineage.since(&before.lineage).unwrap_or_else(all)
    }

    /// All brokers, by id.
    pub fn brokers(&self) -> impl Iterator<Item = &Broker> {
        self.brokers.values()
    }

    pub fn broker(&self, id: NodeId) -> Option<&Broker> {
        self.brokers.get(&id)
    }

    /// Returns true if the broker is registered, unfenced and not in controlled shutdown.
    pub fn is_active(&self, id: NodeId) -> bool {
        self.broker(id).is_some_and(Broker::is_active)
    }

    /// All topics, by id.
    pub fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.topics.by_id().values()
    }

    pub fn topic(&self, id: TopicId) -> Option<&Topic> {
        self.topics.by_id().get(&id)
    }

    pub fn topic_by_name(&self, name: &str) -> Option<&Topic> {
        self.names.get(name).and_then(|id| self.topic(*id))
    }

    pub fn partition(&self, id: PartitionId) -> Option<&PartitionState> {
        self.topic(id.topic)?.partitions.get(&id.index)
    }

    pub fn partitions(&self) -> impl Iterator<Item = (PartitionId, &PartitionState)> {
        self.topics().flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|(index, state)| (PartitionId { topic: topic.id, index: *index }, state))
        })
    }

    /// Iterates over the partitions that have a replica on `broker`, in the order of [`Self::partitions`].
    pub fn partitions_on(
        &self,
        broker: NodeId,
    ) -> impl Iterator<Item = (PartitionId, &PartitionState)> {
        let hosted = self.topics.hosted_by(broker).into_iter().flatten();
        hosted.filter_map(|id| Some((*id, self.partition(*id)?)))
    }

    pub(crate) fn replica_count(&self, broker: NodeId) -> usize {
        self.topics.hosted_by(broker).map_or(0, rpds::RedBlackTreeSetSync::size)
    }

    /// Returns the name of a topic that differs from `name` at most in which of `.` and `_` it has.
    pub(crate) fn topic_like(&self, name: &str) -> Option<String> {
        let is_prefix = |prefix: &String| {
            let next = self.names.range(prefix.clone()..).next();
            next.is_some_and(|(known, _)| known.starts_with(prefix))
        };
        let mut parts = name.split(['.', '_']);
        let mut prefixes = Vec::from_iter(parts.next().map(str::to_owned));
        for part in parts {
            let longer =
                prefixes.iter().flat_map(|it| ['.', '_'].map(|mark| format!("{it}{mark}{part}")));
            prefixes = longer.filter(is_prefix).collect();
        }
        prefixes.into_iter().find(|it| self.names.contains_key(it))
    }

    pub(crate) fn leads_any(&self, broker: NodeId) -> bool {
        self.partitions_on(broker).any(|(_, state)| state.leader == Some(broker))
    }

    /// Returns the configs set directly on `resource`.
    pub fn settings_of(&self, resource: &Resource) -> BTreeMap<String, String> {
        self.settings.get(resource).cloned().unwrap_or_default()
    }

    /// Returns the groups that have dynamic configs.
    pub fn groups_with_settings(&self) -> impl Iterator<Item = &String> {
        self.settings.range(Resource::Group(String::new())..).map_while(|(of, _)| match of {
            Resource::Group(name) => Some(name),
            _ => None,
        })
    }

    /// Returns the resources that have dynamic configs.
    pub fn resources_with_settings(&self) -> impl Iterator<Item = &Resource> {
        self.settings.iter().filter(|(_, settings)| !settings.is_empty()).map(|(of, _)| of)
    }

    /// Returns true if `resource` has the same dynamic configs in `other`.
    pub fn same_settings(&self, other: &Self, resource: &Resource) -> bool {
        self.settings.get(resource) == other.settings.get(resource)
    }

    /// Returns the config `name` if it is set directly on `resource`.
    pub fn setting(&self, resource: &Resource, name: &str) -> Option<&str> {
        self.settings.get(resource)?.get(name).map(String::as_str)
    }

    /// Returns true if per-broker and cluster-wide configs are the same in `other`.
    pub fn same_broker_settings(&self, other: &Self) -> bool {
        let is_of_broker =
            |resource: &Resource| matches!(resource, Resource::AllBrokers | Resource::Broker(_));
        // These resources sort first.
        let mine = self.settings.iter().take_while(|(resource, _)| is_of_broker(resource));
        mine.eq(other.settings.iter().take_while(|(resource, _)| is_of_broker(resource)))
    }

    /// Returns the first unallocated producer id.
    pub const fn next_producer_id(&self) -> i64 {
        self.next_producer_id
    }

    /// Returns the feature's level, or `None` if unset.
    pub fn feature(&self, name: &str) -> Option<i16> {
        self.features.get(name).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{LeaderEpoch, PartitionEpoch, Recovery};

    const TOPIC: TopicId = TopicId(Uuid::from_u128(1));

    fn registration(id: i32) -> Record {
        let listener = |name: &str, port| Listener {
            name: name.to_owned(),
            host: "localhost".to_owned(),
            port,
        };
        Record::RegisterBroker(BrokerRegistration {
            id: NodeId(id),
            incarnation: Uuid::nil(),
            listeners: vec![listener("CLIENT", 9092), listener("BROKER", 9091)],
            log_dirs: Vec::new(),
            rack: None,
        })
    }

    fn topic(name: &str, id: TopicId) -> Record {
        Record::Topic { name: name.to_owned(), id }
    }

    fn partition() -> PartitionState {
        PartitionState {
            replicas: vec![NodeId(1)],
            isr: vec![NodeId(1)],
            leader: Some(NodeId(1)),
            leader_epoch: LeaderEpoch(5),
            partition_epoch: PartitionEpoch(8),
            recovery: Recovery::Recovered,
            adding: Vec::new(),
            removing: Vec::new(),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
        }
    }

    fn setting(resource: Resource, value: Option<&str>) -> Record {
        Record::Setting {
            resource,
            name: "retention.ms".to_owned(),
            value: value.map(str::to_owned),
        }
    }

    fn of(records: &[Record]) -> Image {
        let mut image = Image::default();
        for (index, record) in (1..).zip(records) {
            image.apply(index, record).unwrap();
        }
        image
    }

    #[test]
    fn partitions_on_a_broker_follow_moves_deletions_and_snapshots() {
        let id = PartitionId { topic: TOPIC, index: 0 };
        let hosts = |image: &Image| [1, 2].map(|it| image.partitions_on(NodeId(it)).count());
        let mut image = of(&[topic("t", TOPIC), Record::Partition { id, state: partition() }]);
        assert_eq!(hosts(&image), [1, 0]);
        let change =
            PartitionChange { replicas: Some(vec![NodeId(2)]), ..PartitionChange::default() };
        image.apply(3, &Record::ChangePartition { id, change }).unwrap();
        assert_eq!(hosts(&image), [0, 1]);
        let stored = serde_json::to_string(&image).unwrap();
        assert_eq!(hosts(&serde_json::from_str(&stored).unwrap()), [0, 1]);
        image.apply(4, &Record::RemoveTopic { id: TOPIC }).unwrap();
        assert_eq!(image.replica_count(NodeId(2)), 0);
    }

    #[test]
    fn topic_is_like_another_only_if_dots_and_underscores_differ() {
        let image = of(&[topic("a.b_c", TOPIC), topic("a_b.d", TopicId(Uuid::from_u128(2)))]);
        assert_eq!(image.topic_like("a_b.c").as_deref(), Some("a.b_c"));
        for name in ["a_b", "a_b.c.", "a-b_c", "a_b.cc"] {
            assert_eq!(image.topic_like(name), None, "{name}");
        }
    }

    #[test]
    fn inapplicable_record_leaves_image_unchanged() {
        let image = of(&[registration(1), topic("t", TOPIC)]);
        let other = TopicId(Uuid::from_u128(2));
        let id = |topic, index| PartitionId { topic, index };
        let change_broker = |id, epoch| Record::ChangeBroker {
            id: NodeId(id),
            epoch: BrokerEpoch(epoch),
            fenced: Some(false),
            in_controlled_shutdown: None,
        };
        let change = |id| Record::ChangePartition { id, change: PartitionChange::default() };
        for (record, reason) in [
            (change_broker(1, 2), Refused::UnknownBroker(NodeId(1))),
            (change_broker(9, 1), Refused::UnknownBroker(NodeId(9))),
            (topic("t", other), Refused::TopicExists("t".to_owned())),
            (topic("u", TOPIC), Refused::TopicExists("u".to_owned())),
            (Record::RemoveTopic { id: other }, Refused::UnknownTopic(other)),
            (change(id(other, 0)), Refused::UnknownTopic(other)),
            (change(id(TOPIC, 0)), Refused::UnknownPartition(id(TOPIC, 0))),
        ] {
            let mut after = image.clone();
            assert_eq!(after.apply(9, &record), Err(reason), "{record:?}");
            assert_eq!(after, image, "{record:?}");
        }
    }

    #[test]
    fn changed_topics_are_those_of_the_records_since_an_ancestor_and_otherwise_all() {
        let [a, b, c] = [1, 2, 3].map(|id| TopicId(Uuid::from_u128(id)));
        let id = PartitionId { topic: a, index: 0 };
        let add_partition = Record::Partition { id, state: partition() };
        let before = of(&[topic("a", a), add_partition.clone(), topic("b", b)]);
        let after = |records: &[Record]| {
            let mut image = before.clone();
            records.iter().try_for_each(|record| image.apply(9, record)).unwrap();
            image
        };
        let configure = setting(Resource::Topic("b".to_owned()), Some("5"));
        for (records, expected) in [
            (vec![registration(1)], vec![]),
            (vec![add_partition], vec![a]),
            (vec![Record::ChangePartition { id, change: PartitionChange::default() }], vec![a]),
            (vec![configure.clone()], vec![b]),
            (vec![Record::RemoveTopic { id: b }, topic("b", c)], vec![b, c]),
            (vec![configure; 1_500], vec![a, b]),
        ] {
            assert_eq!(Vec::from_iter(after(&records).topics_changed_since(&before)), expected);
        }
        let (created, deleted) = (after(&[topic("c", c)]), after(&[Record::RemoveTopic { id: a }]));
        assert_eq!(deleted.topics_changed_since(&created), [a, b, c].into());
        let snapshot = serde_json::to_string(&deleted).unwrap();
        let restored: Image = serde_json::from_str(&snapshot).unwrap();
        assert_eq!(restored.topics_changed_since(&before), [a, b].into());
    }

    #[test]
    fn broker_configs_are_compared_beside_those_of_any_other_resource() {
        let name = || "a".to_owned();
        let others = [Resource::Topic(name()), Resource::Group(name()), Resource::User(name())];
        let before = of(&others.map(|it| setting(it, Some("5"))));
        for resource in [Resource::AllBrokers, Resource::Broker(NodeId(1))] {
            let mut after = before.clone();
            after.apply(9, &setting(resource, Some("5"))).unwrap();
            assert!(!after.same_broker_settings(&before));
        }
    }

    #[test]
    fn leader_epoch_is_bumped_by_every_change_that_sets_the_leader() {
        let state = partition();
        let epochs = |leader| {
            let after = state.with(&PartitionChange { leader, ..PartitionChange::default() });
            (after.leader_epoch.0, after.partition_epoch.0)
        };
        assert_eq!(epochs(None), (5, 9));
        assert_eq!(epochs(Some(Some(NodeId(1)))), (6, 9), "re-election of the same leader");
        assert_eq!(epochs(Some(None)), (6, 9));
    }

    #[test]
    fn deleting_topic_removes_configs_and_frees_name() {
        let of_topic = Resource::Topic("t".to_owned());
        let mut image = of(&[topic("t", TOPIC), setting(of_topic.clone(), Some("5"))]);
        image.apply(3, &Record::RemoveTopic { id: TOPIC }).unwrap();
        assert_eq!(image.setting(&of_topic, "retention.ms"), None);
        let again = TopicId(Uuid::from_u128(2));
        image.apply(4, &topic("t", again)).unwrap();
        assert_eq!(image.topic_by_name("t").map(|topic| topic.id), Some(again));
    }

    #[test]
    fn deleting_last_config_removes_resource_entry() {
        let of_topic = Resource::Topic("t".to_owned());
        let before = of(&[topic("t", TOPIC)]);
        let mut image = before.clone();
        image.apply(2, &setting(of_topic.clone(), Some("5"))).unwrap();
        assert_eq!(image.resources_with_settings().collect::<Vec<_>>(), [&of_topic]);
        assert!(!image.same_settings(&before, &of_topic));
        assert!(image.same_settings(&before, &Resource::AllBrokers));
        image.apply(3, &setting(of_topic.clone(), None)).unwrap();
        assert_eq!(image, before);
    }

    #[test]
    fn broker_config_comparison_ignores_other_resources() {
        let before = Image::default();
        for (resource, same) in [
            (Resource::AllBrokers, false),
            (Resource::Broker(NodeId(1)), false),
            (Resource::Topic("t".to_owned()), true),
            (Resource::Group("g".to_owned()), true),
        ] {
            let after = of(&[setting(resource.clone(), Some("5"))]);
            assert_eq!(after.same_broker_settings(&before), same, "{resource:?}");
        }
    }

    #[test]
    fn image_reports_listeners_and_leadership() {
        let id = PartitionId { topic: TOPIC, index: 0 };
        let image = of(&[
            registration(1),
            registration(2),
            topic("t", TOPIC),
            Record::Partition { id, state: partition() },
        ]);
        let broker = image.broker(NodeId(1)).unwrap();
        assert_eq!(broker.listener("BROKER").map(|listener| listener.port), Some(9091));
        assert_eq!(broker.listener("CONTROLLER"), None);
        assert!(image.leads_any(NodeId(1)) && !image.leads_any(NodeId(2)));
    }

    #[test]
    fn deleting_config_restores_default() {
        use crate::metadata::settings::{Defaults, effective_number};

        let of_topic = || Resource::Topic("t".to_owned());
        let image =
            of(&[topic("t", TOPIC), setting(of_topic(), Some("5")), setting(of_topic(), None)]);
        assert_eq!(
            effective_number(&image, &Defaults::new(), None, "t", "retention.ms"),
            604_800_000
        );
    }

    #[test]
    fn snapshot_preserves_users() {
        let image = of(&[setting(Resource::User("u".to_owned()), Some("5"))]);
        let snapshot = serde_json::to_string(&image).unwrap();
        assert_eq!(
            serde_json::from_str::<Image>(&snapshot).unwrap().resources_with_settings().count(),
            1
        );
    }

    #[test]
    fn deleting_topic_keeps_user_of_same_name() {
        let credential = setting(Resource::User("t".to_owned()), Some("5"));
        let image = of(&[topic("t", TOPIC), credential, Record::RemoveTopic { id: TOPIC }]);
        assert_eq!(image.resources_with_settings().count(), 1);
    }

    #[test]
    fn reregistration_updates_listeners() {
        let mut moved = registration(1);
        if let Record::RegisterBroker(moved) = &mut moved {
            moved.listeners[0].port = 9192;
        }
        assert_eq!(
            of(&[registration(1), moved]).broker(NodeId(1)).unwrap().listeners[0].port,
            9192
        );
    }

    #[test]
    fn another_topic_may_have_the_name_of_a_deleted_one() {
        let mut image = of(&[topic("t", TOPIC), Record::RemoveTopic { id: TOPIC }]);
        assert!(image.apply(3, &topic("t", TopicId(Uuid::from_u128(2)))).is_ok());
    }

    #[test]
    fn a_broker_keeps_its_settings_when_it_registers_again() {
        let of_broker = setting(Resource::Broker(NodeId(1)), Some("5"));
        let image = of(&[registration(1), of_broker, registration(1)]);
        assert_eq!(image.resources_with_settings().count(), 1);
    }

    #[test]
    fn a_snapshot_has_all_settings_of_a_topic() {
        let of_topic = Resource::Topic("t".to_owned());
        let mut image = of(&[topic("t", TOPIC), setting(of_topic.clone(), Some("5"))]);
        image.set(&of_topic, "segment.ms", Some(&"7".to_owned()));
        let snapshot = serde_json::to_string(&image).unwrap();
        assert_eq!(
            serde_json::from_str::<Image>(&snapshot).unwrap().settings_of(&of_topic).len(),
            2
        );
    }
}
