//! The `node-log` observer event: a message with a known meaning in a node's log.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Event name (`f`) of a [`NodeLogValue`], recorded shortly after the node wrote the message.
pub(crate) const NODE_LOG: &str = "node-log";

/// Something that a node reports in its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeEvent {
    /// The node became a partition's leader. `offset` is its log end offset.
    Election,
    /// The node became a follower, or its leader epoch changed. `offset` is its high watermark.
    Following,
    /// The leader requested a smaller ISR.
    IsrShrink,
    /// The leader's ISR grew.
    IsrExpansion,
    /// The replica removed the records from `offset` on.
    Truncation,
    /// The follower discarded its log, which ended before the leader's start at `offset`.
    LogReset,
    /// The node created a metadata snapshot.
    Snapshot,
    /// The replica's high watermark decreased to `offset`.
    HighWatermarkDecrease,
    /// The replica removed records below its high watermark.
    TruncationBelowHighWatermark,
    /// A background thread, such as a replica fetcher or the log cleaner, ended with an error.
    ThreadDeath,
    /// The node stopped because of an unrecoverable error.
    FatalFault,
    Panic,
    /// Retention deleted the segment at `offset`, because its largest timestamp was 0.
    UndatedSegmentDeletion,
    /// An I/O error kept the replica from becoming a follower.
    FollowerIoError,
    /// The broker failed to apply a change of its topics or partitions, and kept running.
    TopicChangeError,
    /// The node became the active controller.
    ControllerElection,
    /// The active controller resigned, because its state was inconsistent when a broker registered.
    RegistrationFault,
    /// The active controller met an unexpected exception in another event.
    ControllerFault,
    /// The broker began to delete the remote segments of a deleted partition.
    RemoteDeletion,
    /// The broker stopped tracking the remote segments of a partition, which ends their deletion.
    RemoteStop,
    /// The share coordinator rejected an initialization with `FENCED_STATE_EPOCH`.
    FencedShareState,
    /// The transaction coordinator sent the partition no marker, because it knew no leader.
    SkippedMarker,
    /// An event that this build does not know.
    #[serde(other)]
    Unknown,
}

impl NodeEvent {
    /// Returns true if the event occurs in every healthy cluster, so that its message is not kept.
    pub const fn is_routine(self) -> bool {
        matches!(
            self,
            Self::Election
                | Self::Following
                | Self::IsrShrink
                | Self::IsrExpansion
                | Self::Truncation
                | Self::LogReset
                | Self::Snapshot
        )
    }
}

impl fmt::Display for NodeEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// One message of a node's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeLogValue {
    pub node: String,
    pub event: NodeEvent,
    /// The 1-based line number in the node's `stdout.log`.
    pub line: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
    /// The start of the line, unless the event is routine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// Returns the transactional ID that Kafka's message about a skipped marker names.
pub fn skipped_transactional_id(skip: &NodeLogValue) -> Option<&str> {
    let (_, rest) = skip.message.as_deref()?.split_once(" markers for ")?;
    Some(rest.split_once(", these partitions")?.0)
}
