//! Metadata values that clients write and read.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

/// The result of an admin write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WriteOutcome {
    /// Acknowledged.
    Ok,
    /// Definitely rejected.
    Fail,
    /// Indeterminate: it may have been applied, or may be applied at any later time.
    Info,
}

/// A piece of cluster metadata.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Metadata {
    /// The user or topic does not exist.
    Absent,
    /// Config overrides of a topic.
    Configs(BTreeMap<String, String>),
    /// The iteration count of a SCRAM credential.
    Iterations(i32),
    /// The replicas of each partition, preferred leader first.
    Assignment(Vec<Vec<i32>>),
    /// The replicas of one partition, in any order.
    Replicas(BTreeSet<i32>),
    /// A whole topic.
    Topic(TopicState),
}

/// A topic, from a Metadata request followed by `DescribeConfigs` on the same connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TopicState {
    /// The topic id.
    pub id: String,
    /// The partitions, by index.
    pub partitions: Vec<PartitionState>,
    /// The config overrides.
    pub configs: BTreeMap<String, String>,
}

/// The broker ids of a partition in a Metadata response.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartitionState {
    /// The assigned replicas.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// The offline replicas.
    pub offline: Vec<i32>,
}

impl fmt::Display for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("\"not found\""),
            Self::Configs(configs) if configs.is_empty() => f.write_str("no config overrides"),
            Self::Configs(configs) => {
                let pairs: Vec<_> =
                    configs.iter().map(|(name, value)| format!("{name}={value}")).collect();
                f.write_str(&pairs.join(", "))
            }
            Self::Iterations(count) => write!(f, "a credential with {count} iterations"),
            Self::Assignment(replicas) => write!(f, "replica assignment {replicas:?}"),
            Self::Replicas(replicas) => write!(f, "replicas {replicas:?}"),
            Self::Topic(topic) => {
                write!(f, "id {} with {} partitions", topic.id, topic.partitions.len())
            }
        }
    }
}
