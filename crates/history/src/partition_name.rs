//! The names of partitions in a history.
//!
//! Brokers name a partition like its log directory: `orders-0`. A recreated topic reuses offsets, so
//! client operations add the topic's incarnation to the name: `orders.2-0`.

use std::fmt;

/// The topic of the group coordinator.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The topic of the transaction coordinator.
pub const TRANSACTIONS_TOPIC: &str = "__transaction_state";
pub const COORDINATOR_TOPICS: [&str; 2] = [OFFSETS_TOPIC, TRANSACTIONS_TOPIC];
/// The directory of the metadata log.
pub const METADATA_PARTITION: &str = "__cluster_metadata-0";

/// A topic and a partition index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionName<'a> {
    pub topic: &'a str,
    pub index: i32,
}

impl<'a> PartitionName<'a> {
    /// Returns `None` unless `name` has the form `TOPIC-INDEX`. Imported keys need not.
    pub fn parse(name: &'a str) -> Option<Self> {
        let (topic, index) = name.rsplit_once('-')?;
        Some(Self { topic, index: index.parse().ok()? })
    }

    /// Returns the name that brokers use, if this one has an incarnation.
    pub fn original(self) -> Option<Self> {
        Some(Self { topic: original_topic(self.topic)?, ..self })
    }
}

impl fmt::Display for PartitionName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.index)
    }
}

/// Returns the topic of `partition`, even if its index is unknown, as in an import's `orders-?`. A
/// name without a separator is its own topic.
pub fn topic_of(partition: &str) -> &str {
    partition.rsplit_once('-').map_or(partition, |(topic, _)| topic)
}

/// Returns the name that client operations use for incarnation `number` of `topic`.
pub fn recreated_topic(topic: &str, number: u32) -> String {
    format!("{topic}.{number}")
}

/// Returns the name that brokers use for `topic`, if it has an incarnation.
pub fn original_topic(topic: &str) -> Option<&str> {
    let (original, number) = topic.rsplit_once('.')?;
    number.parse::<u32>().is_ok().then_some(original)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topic_may_contain_both_separators() {
        let name = PartitionName::parse("eu.orders-v1-12").unwrap();
        assert_eq!((name.topic, name.index, name.original()), ("eu.orders-v1", 12, None));
        let recreated =
            PartitionName { topic: &recreated_topic(name.topic, 2), ..name }.to_string();
        assert_eq!(recreated, "eu.orders-v1.2-12");
        assert_eq!(PartitionName::parse(&recreated).unwrap().original(), Some(name));
    }

    #[test]
    fn key_without_an_index_has_a_topic() {
        assert_eq!(["7", "eu-orders-?"].map(topic_of), ["7", "eu-orders"]);
    }
}
