//! The `decision` event: what the controller has committed to the metadata log.
//!
//! A history has one `start`, then the batches in the order of the log, and then an `end` or a `gap`.
//! It has only a `gap` if the log could not be read at all. Every time is on the history's clock.

use std::fmt;

use serde::{Deserialize, Serialize};

pub const MIN_ISR: &str = "min.insync.replicas";
pub const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";
/// The only configs that are recorded. Others may be secrets.
pub const RECORDED_CONFIGS: [&str; 2] = [MIN_ISR, UNCLEAN_ELECTION];
/// The feature that enables the ELR (KIP-966).
pub const ELR_FEATURE: &str = "eligible.leader.replicas.version";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub enum DecisionValue {
    /// The state before the workload starts, as the changes that produce it from nothing.
    Start {
        /// The node IDs of the controllers.
        controllers: Vec<i32>,
        changes: Vec<MetadataChange>,
    },
    /// Changes that were committed together, after `asked_ns` and before the event's time.
    Batch {
        /// Counts the batches of a history from 0, so that a missing one is noticed.
        number: u64,
        /// The metadata offset of its first record.
        offset: i64,
        /// The epoch of the metadata quorum.
        epoch: i32,
        /// The time of the last request which showed that the batch did not exist yet.
        asked_ns: u64,
        changes: Vec<MetadataChange>,
    },
    /// The log had only these `batches` at `asked_ns`, which follows the final reads.
    End { batches: u64, asked_ns: u64 },
    /// Later decisions are unknown.
    Gap { reason: GapReason },
}

/// Why a history lacks decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GapReason {
    Inaccessible,
    Unavailable,
    Deleted,
    Replaced,
    Malformed,
}

impl fmt::Display for GapReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Inaccessible => "the rig has no access to the metadata log",
            Self::Unavailable => "no active controller served the metadata log",
            Self::Deleted => "a snapshot replaced unread metadata records",
            Self::Replaced => "the quorum replaced committed metadata records",
            Self::Malformed => "a metadata record could not be decoded",
        })
    }
}

/// The result of one metadata record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MetadataChange {
    /// A new or changed partition. The first one with a topic ID creates that topic.
    Partition(Box<PartitionState>),
    /// Deletes a topic with its configs.
    TopicDeleted {
        topic: String,
        topic_id: String,
    },
    /// Sets one of [`RECORDED_CONFIGS`], or deletes it.
    Config {
        resource: ConfigResource,
        name: String,
        value: Option<String>,
    },
    /// A new or changed registration.
    Broker(BrokerState),
    Unregistered {
        id: i32,
    },
    Feature {
        name: String,
        level: i16,
    },
}

/// What a config applies to, highest precedence first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfigResource {
    Topic(String),
    Broker(i32),
    Cluster,
    /// The config file of the node with this ID.
    Static(i32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerState {
    pub id: i32,
    /// The broker epoch, which each new process changes.
    pub epoch: i64,
    pub fenced: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_controlled_shutdown: bool,
}

/// The whole state of a partition. Replicas are named by broker ID.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// The partition, as brokers name it: `orders-0`.
    pub key: String,
    /// In the format of probes.
    pub topic_id: String,
    pub leader: Option<i32>,
    pub leader_epoch: i32,
    pub partition_epoch: i32,
    pub replicas: Vec<i32>,
    pub isr: Vec<i32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub elr: Vec<i32>,
    /// The last leader, while the ISR is empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_known_elr: Vec<i32>,
    /// The replicas that a reassignment adds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub adding: Vec<i32>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removing: Vec<i32>,
    /// True from an unclean election until the leader has recovered (KIP-704).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recovering: bool,
}

impl PartitionState {
    /// Iterates over the members of the ISR and the ELR.
    pub fn members(&self) -> impl Iterator<Item = i32> {
        self.isr.iter().chain(&self.elr).copied()
    }

    /// Returns true if `broker` is in the ISR or the ELR.
    pub fn has_member(&self, broker: i32) -> bool {
        self.members().any(|it| it == broker)
    }

    pub fn is_reassigning(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }
}
