//! The `system` event, which identifies the system under test and lists its capabilities.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::replicas::node_log::NodeEvent;
use crate::run::shortage::Resource;

/// Event name (`f`) recorded once, before the workload starts.
pub const SYSTEM: &str = "system";

/// An interface or feature that only some Kafka-compatible systems have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Capability {
    /// Partitions have an ISR, and each replica reports its offsets and leader epochs to Fetch and
    /// `ListOffsets` requests with the debugging replica id.
    ReplicaProbes,
    /// Nodes serve atomic snapshots of replica state, with the partition epoch, at `/v1/partitions`.
    ReplicaStatusEndpoint,
    /// Logs are stored as Kafka's partition directories, segments and checkpoint files.
    KafkaDiskFormat,
    /// `segment.bytes` may be less than Kafka's minimum of 1 MiB.
    SmallSegments,
    /// Retention applies as soon as a broker starts. Kafka waits for 30 s.
    ImmediateRetention,
    /// A broker completes a graceful shutdown even if no controller is available.
    ShutdownWithoutController,
    /// The consumer group protocol of KIP-848.
    ConsumerGroupProtocol,
    /// Transactional producers and `read_committed` consumers (KIP-98).
    Transactions,
    /// `IncrementalAlterConfigs` changes a running broker's configs.
    DynamicBrokerConfigs,
    /// Closed segments can move to remote storage (KIP-405).
    TieredStorage,
    /// A broker keeps running if one of its log directories fails (KIP-858).
    MultipleLogDirs,
    /// Nodes can load an agent that injects faults at the entry or exit of their methods.
    Failpoints,
    /// Share groups (KIP-932).
    ShareGroups,
    /// The voters of the metadata quorum can change at run time (KIP-853).
    DynamicQuorum,
    /// A capability that this build does not know.
    #[serde(other)]
    Unknown,
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A message in a node's log that has a known meaning.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPattern {
    /// A substring of the log line. For an event, `{partition}` and `{offset}` match those values,
    /// and `{}` matches any text.
    pub text: String,
    pub meaning: LogMeaning,
}

/// The condition that a [`LogPattern`] indicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "kind")]
pub enum LogMeaning {
    /// The host ran out of a resource.
    Exhausted { resource: Resource },
    /// The line is recorded as a `node-log` event.
    Event { event: NodeEvent },
    /// A meaning that this build does not know.
    #[serde(other)]
    Unknown,
}

/// The system under test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SystemValue {
    pub name: String,
    pub version: String,
    pub capabilities: Vec<Capability>,
    /// The messages for which the nodes' logs are scanned.
    #[serde(default)]
    pub log_patterns: Vec<LogPattern>,
    /// The checkers or anomalies for which the run records no evidence, with the reasons.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unobserved: BTreeMap<String, String>,
    /// True if the rig did not start the cluster. That also follows if `node-crash` is unobserved.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unmanaged: bool,
}
