//! Observer events for the durability guarantees of a run: `promise` and `exempt`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::partition_name::topic_of;

/// Event name (`f`) for the durability configs, recorded at the start of a run and on every change.
pub const PROMISE: &str = "promise";
/// Event name (`f`) of an [`ExemptValue`].
pub const EXEMPT: &str = "exempt";

/// The topic configs that determine the durability of writes with acks=all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicPromise {
    /// The replication factor.
    pub replicas: usize,
    /// `min.insync.replicas`, capped at the replication factor (R19).
    pub min_isr: usize,
    /// `unclean.leader.election.enable`.
    pub unclean: bool,
}

/// The value of a `promise` event. It has no topics if their configs are unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromiseValue {
    pub topics: BTreeMap<String, TopicPromise>,
}

impl PromiseValue {
    /// Returns the durability configs for a partition name such as `orders-0`.
    pub fn of(&self, key: &str) -> Option<TopicPromise> {
        self.topics.get(topic_of(key)).copied()
    }
}

/// A range of values that are sent without acks=all and so have weaker guarantees.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExemptValue {
    /// The partition.
    pub key: String,
    /// The lowest value, inclusive.
    pub first: i64,
    /// The highest value, inclusive.
    pub last: i64,
}
