//! The failures that a client's log reports.

use serde::{Deserialize, Serialize};

/// What went wrong for a client, most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClientSymptom {
    /// The producer gave up on a send.
    WriteFailed,
    /// The producer was fenced or had another fatal error.
    ProducerFailed,
    TransactionFailed,
    /// A Kafka Connect task stopped, and does not restart by itself.
    TaskFailed,
    /// A framework gave up on a record, and continued with the next.
    RecordSkipped,
    /// A record could not be deserialized, or is corrupt.
    RecordUnreadable,
    /// The consumer's position was outside the log.
    OutOfRange,
    /// The log lost records that the consumer had read.
    Truncated,
    /// Authentication or authorization failed.
    Denied,
    /// A broker rejected another request, and would reject it again.
    RequestRejected,
    /// The consumer exceeded `max.poll.interval.ms`.
    PollTimeout,
    /// The consumer lost its membership for another reason.
    Evicted,
    CommitFailed,
    AllBrokersDown,
    RequestTimedOut,
    /// The leader rejected a send for lack of in-sync replicas, and the producer retried it.
    WriteRejected,
    WriteRetried,
    BrokerUnreachable,
    NoLeader,
    /// A request reached a broker that does not serve the partition, or not yet.
    WrongLeader,
    MetadataUnavailable,
    CoordinatorUnavailable,
    FetchFailed,
    Disconnected,
    /// The coordinator told the consumer to join again.
    Rebalancing,
    /// The consumer joined a new generation of its group.
    Rebalanced,
}

impl ClientSymptom {
    /// Returns true if only a consumer can have the symptom.
    pub const fn is_of_consumer(self) -> bool {
        matches!(
            self,
            Self::OutOfRange
                | Self::Truncated
                | Self::PollTimeout
                | Self::Evicted
                | Self::CommitFailed
                | Self::Rebalancing
                | Self::Rebalanced
        )
    }
}

/// Entries of one client with the same symptom and error, and no long pause between them. Its event
/// has the time and line of the earliest.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ClientComplaint {
    pub symptom: ClientSymptom,
    pub count: u64,
    /// The time from the earliest entry to the latest.
    pub span_ns: u64,
    pub group: Option<String>,
    /// The topic, if the entries name no partition.
    pub topic: Option<String>,
    /// The error code, or the class of the root exception.
    pub error: Option<String>,
    /// The root exception's message, or else the entry's own.
    pub detail: String,
    /// The address of an unreachable broker.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub broker: Option<String>,
    /// The offset in the earliest entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offset: Option<i64>,
    /// The size of the largest batch that expired. A client may report each batch many times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired: Option<u64>,
    /// The entry with which the application stopped, if the history states it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit: Option<String>,
}

impl ClientComplaint {
    /// Returns an episode without any entry yet.
    pub const fn new(symptom: ClientSymptom) -> Self {
        Self {
            symptom,
            count: 0,
            span_ns: 0,
            group: None,
            topic: None,
            error: None,
            detail: String::new(),
            broker: None,
            offset: None,
            expired: None,
            exit: None,
        }
    }
}
