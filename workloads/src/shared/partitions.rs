//! Maps between partitions, their indexes and their names in the history (keys).

use std::collections::HashMap;

use history::Key;
use history::recreated_topic;

use crate::shared::records::codec::Origin;

/// A partition and its name in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Target {
    /// For example `t-0`, or `t.2-0` after the topic was recreated.
    pub(crate) key: Key,
    pub(crate) topic: String,
    pub(crate) partition: i32,
    /// Starts at 1, and increases when the topic is recreated.
    incarnation: u32,
}

impl Target {
    pub(crate) fn origin(&self) -> Origin<'_> {
        Origin { topic: &self.topic, partition: self.partition, incarnation: self.incarnation }
    }

    pub(crate) fn topic_partition(&self) -> wire::TopicPartition {
        (self.topic.clone(), self.partition)
    }
}

/// The partitions of a run, with lookup by index, by topic and partition, or by history name.
#[derive(Clone, Debug, Default)]
pub(crate) struct PartitionTable {
    targets: Vec<Target>,
    by_topic: HashMap<String, HashMap<i32, usize>>,
    by_key: HashMap<Key, usize>,
}

impl PartitionTable {
    /// Builds the table, skipping entries that are not of the form `topic-partition`.
    pub(crate) fn new(keys: &[Key]) -> Self {
        let mut table = Self::default();
        for key in keys {
            let Some((topic, partition)) = key.split() else {
                continue;
            };
            table
                .by_topic
                .entry(topic.to_owned())
                .or_default()
                .insert(partition, table.targets.len());
            table.by_key.insert(key.clone(), table.targets.len());
            let (key, topic) = (key.clone(), topic.to_owned());
            table.targets.push(Target { key, topic, partition, incarnation: 1 });
        }
        table
    }

    /// Returns a copy in which the history names of the partitions of `topic` refer to its
    /// incarnation `number`.
    pub(crate) fn recreated(&self, topic: &str, number: u32) -> Self {
        let mut table = self.clone();
        let targets = table.targets.iter_mut().enumerate();
        for (index, target) in targets.filter(|(_, target)| target.topic == topic) {
            table.by_key.remove(&target.key);
            target.key = Key::new(&recreated_topic(topic, number), target.partition);
            target.incarnation = number;
            table.by_key.insert(target.key.clone(), index);
        }
        table
    }

    /// Returns all partitions in index order.
    pub(crate) fn all(&self) -> &[Target] {
        &self.targets
    }

    pub(crate) fn get(&self, index: usize) -> Option<&Target> {
        self.targets.get(index)
    }

    pub(crate) fn index(&self, topic: &str, partition: i32) -> Option<usize> {
        self.by_topic.get(topic)?.get(&partition).copied()
    }

    /// Returns the index of a partition given its name in the cluster.
    pub(crate) fn index_of(&self, key: &Key) -> Option<usize> {
        key.split().and_then(|(topic, partition)| self.index(topic, partition))
    }

    /// Returns the index of a partition given its name in the history.
    pub(crate) fn index_in_history(&self, key: &Key) -> Option<usize> {
        self.by_key.get(key).copied()
    }

    /// Returns the origin of a partition's records, even one that is not in the table.
    pub(crate) fn origin<'a>(&'a self, topic: &'a str, partition: i32) -> Origin<'a> {
        let target = self.index(topic, partition).and_then(|index| self.targets.get(index));
        target.map_or(Origin::any_incarnation(topic, partition), Target::origin)
    }

    /// Returns the history name of a partition, even one that is not in the table.
    pub(crate) fn key(&self, topic: &str, partition: i32) -> Key {
        self.index(topic, partition)
            .and_then(|index| self.targets.get(index))
            .map_or_else(|| Key::new(topic, partition), |target| target.key.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_maps_between_index_and_partition() {
        let table = PartitionTable::new(&[Key::new("a-b", 0), "nonsense".into(), Key::new("c", 1)]);
        assert_eq!(table.index("c", 1), Some(1));
        assert_eq!(table.get(0).map(|target| target.topic.as_str()), Some("a-b"));
        assert_eq!(table.index("c", 0), None);
        assert_eq!(table.key("x", 9), Key::from("x-9"));
    }

    #[test]
    fn recreated_topic_keeps_indexes_and_gets_new_history_names() {
        let table = PartitionTable::new(&[Key::new("t", 0), Key::new("u", 0)]).recreated("t", 2);
        assert_eq!(table.index_of(&Key::from("t-0")), Some(0), "as steps name it");
        assert_eq!(table.key("t", 0), Key::from("t.2-0"));
        assert_eq!(["t", "u"].map(|topic| table.origin(topic, 0).incarnation), [2, 1]);
        assert_eq!(table.key("u", 0), Key::from("u-0"));
        assert_eq!(table.index_in_history(&Key::from("t.2-0")), Some(0));
        assert_eq!(table.index_in_history(&Key::from("t-0")), None);
    }
}
