//! The topics of an image, with an index of the partitions that each broker has a replica of.
//!
//! The index follows from the topics, so it is not stored.

use std::collections::BTreeMap;

use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::record::PartitionState;
use crate::types::{NodeId, PartitionId, TopicId};

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Topic {
    pub id: TopicId,
    pub name: String,
    pub partitions: BTreeMap<i32, PartitionState>,
}

/// Is stored as a list, since each topic contains its ID.
#[derive(Clone, Debug, Default)]
pub(super) struct Topics {
    by_id: Map<TopicId, Topic>,
    hosted: BTreeMap<NodeId, Set<PartitionId>>,
}

impl Topics {
    pub(super) const fn by_id(&self) -> &Map<TopicId, Topic> {
        &self.by_id
    }

    pub(super) fn hosted_by(&self, broker: NodeId) -> Option<&Set<PartitionId>> {
        self.hosted.get(&broker)
    }

    pub(super) fn insert(&mut self, topic: Topic) {
        for (index, state) in &topic.partitions {
            self.reindex(PartitionId { topic: topic.id, index: *index }, &[], &state.replicas);
        }
        self.by_id.insert_mut(topic.id, topic);
    }

    pub(super) fn remove(&mut self, id: TopicId) {
        let partitions = self.by_id.get(&id).map(|it| it.partitions.clone());
        for (index, state) in partitions.into_iter().flatten() {
            self.reindex(PartitionId { topic: id, index }, &state.replicas, &[]);
        }
        self.by_id.remove_mut(&id);
    }

    /// Adds or replaces a partition. Returns `None` if its topic does not exist.
    pub(super) fn set_partition(&mut self, id: PartitionId, state: PartitionState) -> Option<()> {
        let replicas = state.replicas.clone();
        let former = self.by_id.get_mut(&id.topic)?.partitions.insert(id.index, state);
        self.reindex(id, &former.map_or_default(|it| it.replicas), &replicas);
        Some(())
    }

    fn reindex(&mut self, id: PartitionId, former: &[NodeId], replicas: &[NodeId]) {
        for broker in former.iter().filter(|it| !replicas.contains(it)) {
            self.hosted.entry(*broker).or_default().remove_mut(&id);
        }
        for broker in replicas.iter().filter(|it| !former.contains(it)) {
            self.hosted.entry(*broker).or_default().insert_mut(id);
        }
    }
}

impl PartialEq for Topics {
    fn eq(&self, other: &Self) -> bool {
        self.by_id == other.by_id
    }
}

impl Eq for Topics {}

impl std::hash::Hash for Topics {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.by_id.hash(state);
    }
}

impl Serialize for Topics {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.by_id.values())
    }
}

impl<'de> Deserialize<'de> for Topics {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut topics = Self::default();
        for topic in Vec::deserialize(deserializer)? {
            topics.insert(topic);
        }
        Ok(topics)
    }
}
