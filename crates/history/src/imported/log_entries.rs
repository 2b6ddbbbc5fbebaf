//! What the warnings, errors and other complaints in a broker's log amount to.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The level of a log entry, least severe first. `Debug` includes `TRACE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum LogLevel {
    Debug,
    Info,
    Warn,
    Error,
    Fatal,
}

impl LogLevel {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Debug => "DEBUG",
            Self::Info => "INFO",
            Self::Warn => "WARN",
            Self::Error => "ERROR",
            Self::Fatal => "FATAL",
        }
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// How a warning or error is accounted for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Disposition {
    /// Another event records its meaning.
    Explained,
    /// Healthy clusters log it, for this reason.
    Harmless(String),
    Unexplained,
}

/// The entries of one node and file with the same level, template and root exception. Its event has
/// the time and line of the earliest.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LogMessages {
    pub level: LogLevel,
    /// The start of the message, with `*` for numbers, ids, partitions and paths. Empty for the
    /// entries that exceeded the limit of distinct templates.
    pub template: String,
    /// The class of the root exception, without its package.
    pub exception: Option<String>,
    /// The start of one of the messages.
    pub example: String,
    /// The message of that entry's root exception.
    pub detail: Option<String>,
    pub count: u64,
    /// The time from the earliest entry to the latest.
    pub span_ns: u64,
    pub disposition: Disposition,
    /// True if another program's logger wrote them, and they do not mention Kafka.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_foreign: bool,
}

/// A run of unrecognized entries of one node, with the same template and root exception. At `INFO`,
/// they say that the node waits. Its event has the time and line of the earliest.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Recurrence {
    pub level: LogLevel,
    /// This and the next three fields are as in [`LogMessages`].
    pub template: String,
    pub exception: Option<String>,
    pub example: String,
    pub detail: Option<String>,
    pub count: u64,
    /// The number of entries if each burst counts as one.
    pub rounds: u64,
    /// The time from the earliest entry to the latest.
    pub span_ns: u64,
    /// The first partitions that the entries name, each with its number of entries.
    pub partitions: BTreeMap<String, u64>,
}

impl Recurrence {
    /// A longer pause ends a run. It allows for tasks that a broker runs every 10 minutes.
    pub const MAX_PAUSE_NS: u64 = 15 * 60 * 1_000_000_000;
    /// Fewer rounds may be unrelated incidents.
    pub const MIN_ROUNDS: u64 = 5;
}

/// The lines of all logs that are neither a known message, nor a warning or error.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OtherLines {
    pub count: u64,
    /// The number of lines that are one of those.
    pub recognized: u64,
    /// True if `count` and the counts of `messages` are extrapolated from a sample.
    pub is_estimate: bool,
    /// Those with words of failure, and the most frequent.
    pub messages: Vec<OtherMessage>,
    /// True if any line of an application, recognized or not, mentions a producer.
    #[serde(default, skip_serializing_if = "is_default")]
    pub has_producer: bool,
}

/// The unrecognized lines with one template.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct OtherMessage {
    pub template: String,
    pub count: u64,
    /// The time for which the application made no progress, if the history states it.
    pub stalled_ms: Option<u64>,
    /// The file and line of the first.
    pub source: String,
}

/// A sign of trouble that a node logs. Unlike a state change, it may recur at any rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Symptom {
    /// The broker or controller abandoned its startup.
    StartupFailure,
    /// The process exits without having started, usually after a `StartupFailure`.
    StartupExit,
    /// The process exits because of an error.
    FatalExit,
    /// The process exits because no log directory is left.
    AllLogDirsFailed,
    /// An I/O error in a log directory.
    DiskError,
    /// The process ran out of memory, threads, file descriptors or disk space.
    ResourceExhausted,
    ThreadDeath,
    /// The node failed to apply metadata, and kept running.
    MetadataFault,
    /// Recovery truncated the metadata log to offset `number`.
    MetadataLogTruncated,
    ControllerUnreachable,
    /// The controller rejected the broker's registration.
    RegistrationRejected,
    /// Another node rejected the node's cluster ID.
    ClusterIdRejected,
    /// The node knows no leader of the metadata quorum, or has lost its majority.
    NoQuorum,
    /// The node became the active controller.
    ControllerElected,
    /// The active controller handled an event too late.
    ControllerOverloaded,
    ZookeeperUnreachable,
    /// The process, or the one in `subject`, was paused or blocked. `meaning` is the predicate.
    Stalled,
    /// A connection to node `number` failed.
    PeerUnreachable,
    /// A request reached a node that is not the leader, coordinator or active controller.
    Misdirected,
    AuthenticationFailed,
    /// A topic could not be created for lack of brokers.
    TooFewBrokers,
    /// The broker asked the controller to create a topic that a client needs.
    TopicRequested,
    /// A connection did not use Kafka's protocol.
    ForeignProtocol,
    /// The coordinator aborted a transaction at its timeout.
    TransactionTimedOut,
    /// The broker set aside a log that ends at offset `number`.
    StrayLog,
    /// The same, because the partition is now assigned to other brokers.
    ReassignedLog,
    /// The leader rejected a write, because the ISR had fewer than `number` members.
    NotEnoughReplicas,
    /// The controller did not accept an ISR change.
    IsrChangeFailed,
    /// The controller did not let replica `number` join the ISR.
    ExpansionRejected,
    /// The follower received a corrupt batch at offset `number`.
    CorruptFetch,
    /// The leader responded to the follower with an error.
    FetchRejected,
    /// The follower failed to open, truncate or append to its log.
    FollowerError,
    /// The follower waits for metadata, because its leader has a later epoch.
    StaleEpoch,
    /// The log cleaner gave up on the partition.
    Uncleanable,
    /// A group rebalances into generation `number`, as its members requested.
    Rebalance,
    /// The same, although no member joined or left.
    Rejoin,
    /// A group rebalances, because a member or the coordinator failed.
    ForcedRebalance,
    /// The coordinator removed a member whose heartbeat expired.
    MemberRemoved,
    /// The coordinator removed an empty group that has no offsets left.
    GroupRemoved,
    /// The coordinator removed `number` expired offsets.
    OffsetsExpired,
}

/// One or more entries with the same [`Symptom`]. Its event has the time and line of the last.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Complaint {
    pub symptom: Symptom,
    pub count: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// An offset, node id or size, as the symptom defines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<i64>,
    /// The class of the root exception, without its package.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exception: Option<String>,
    /// The reason for a rebalance, the root exception's message, or else the entry's own.
    #[serde(default)]
    pub detail: String,
    /// The topic or transactional ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// What the values in the message mean, as a clause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub meaning: Option<String>,
    /// The longest time for which an entry says that the node had been paused, blocked or cut off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stalled_ms: Option<u64>,
}

impl Complaint {
    /// Returns one occurrence of `symptom`, without any values.
    pub const fn new(symptom: Symptom) -> Self {
        Self {
            symptom,
            count: 1,
            group: None,
            number: None,
            exception: None,
            detail: String::new(),
            subject: None,
            meaning: None,
            stalled_ms: None,
        }
    }

    /// Returns the exception, if any, and the detail.
    pub fn text(&self) -> String {
        match &self.exception {
            Some(class) if self.detail.is_empty() => class.clone(),
            Some(class) => format!("{class}: {}", self.detail),
            None => self.detail.clone(),
        }
    }
}
