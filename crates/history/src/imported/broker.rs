//! The `broker-event` observer event: facts taken from brokers' log files and log segments.

use serde::{Deserialize, Serialize};

use super::client_entries::ClientComplaint;
use super::log_entries::{Complaint, LogMessages, OtherLines, Recurrence};
use crate::replicas::fetched::BatchMark;

/// Event name (`f`) of a [`BrokerEvent`].
pub const BROKER_EVENT: &str = "broker-event";
/// The [`BrokerEvent::node`] of the decisions in `__cluster_metadata`.
pub const METADATA_LOG: &str = "the metadata log";

/// A state change that a node logged, or the contents of one of its log segments.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BrokerEvent {
    /// The reporting node: `n1` for node id 1, or a path if the id is unknown.
    pub node: String,
    pub file: String,
    /// The 1-based line number. `None` for a binary file.
    pub line: Option<u64>,
    /// Nanoseconds since the Unix epoch. `None` for segment contents and logs without timestamps.
    pub wall_ns: Option<i64>,
    /// `None` if the event concerns a whole node or topic.
    pub partition: Option<String>,
    pub change: BrokerChange,
}

/// The content of a [`BrokerEvent`]. Optional fields are absent from some Kafka versions' messages.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum BrokerChange {
    /// The broker process is starting.
    Started,
    /// The starting broker found no clean shutdown marker, so it had crashed or been killed.
    UncleanStart,
    /// A graceful shutdown began.
    ShuttingDown,
    /// The node logged its Kafka version.
    Version {
        version: String,
    },
    /// The controller fenced `broker` because its session expired.
    Fenced {
        broker: i32,
    },
    /// The controller unfenced `broker`.
    Unfenced {
        broker: i32,
    },
    /// A config that affects replication or retention. `topic` is `None` for a broker config.
    /// `value` is empty if an override was removed.
    Config {
        topic: Option<String>,
        name: String,
        value: String,
    },
    /// The partition is assigned to these brokers.
    Assigned {
        replicas: Vec<i32>,
    },
    /// The controller elected `leader`. `KRaft` controllers log only unclean elections by default.
    Elected {
        leader: i32,
        epoch: i32,
        previous_isr: Option<Vec<i32>>,
        election: Election,
    },
    /// The node became leader. `epoch` starts at `log_end`.
    Leader {
        epoch: i32,
        log_end: i64,
        high_watermark: Option<i64>,
        isr: Option<Vec<i32>>,
    },
    /// The node became leader in the `RECOVERING` state, which follows an unclean election.
    LeaderRecovering,
    /// The node became a follower. The offsets are those before any truncation. `leader` is `None`
    /// if the message names none.
    Follower {
        epoch: i32,
        log_end: i64,
        high_watermark: Option<i64>,
        leader: Option<i32>,
    },
    /// The leader proposed a smaller ISR, which the controller may never have accepted.
    IsrShrinkRequested {
        isr: Vec<i32>,
        high_watermark: Option<i64>,
        log_end: Option<i64>,
    },
    /// An ISR change was committed.
    Isr {
        isr: Vec<i32>,
    },
    /// The node removed `offset` and all later records. `high_watermark` is set if it exceeded
    /// `offset`, which means that committed records were removed.
    Truncated {
        offset: i64,
        high_watermark: Option<i64>,
    },
    /// The node loaded the log at startup.
    Loaded {
        log_end: i64,
    },
    /// Log recovery discarded a segment and all later ones.
    RecoveryTruncated,
    /// The log start offset advanced. `reason` is empty if the message states none.
    LogStart {
        offset: i64,
        reason: String,
    },
    /// The node deleted its replica.
    Deleted,
    /// The replica fetcher marked the partition as failed.
    FetcherFailed,
    /// The batches of one log segment. `damaged` has the base offsets of those with a bad CRC.
    Contents {
        batches: Vec<BatchMark>,
        damaged: Vec<i64>,
    },
    /// The partition has no leader until its next election.
    Offline {
        epoch: Option<i32>,
    },
    /// The node created an empty replica.
    LogCreated,
    /// The follower discarded its whole log, and continues at `offset`.
    LogReset {
        offset: i64,
    },
    /// Retention deleted a segment, because the topic config called `config` was `limit`.
    SegmentDeleted {
        base_offset: i64,
        config: String,
        limit: Option<i64>,
        largest_timestamp_ms: Option<i64>,
    },
    /// The replica's high watermark moved backwards.
    HighWatermarkDecreased {
        from: i64,
        to: i64,
    },
    /// The node stopped serving the replicas in `dir` after an I/O error.
    LogDirFailed {
        dir: String,
    },
    /// A graceful shutdown completed.
    Stopped,
    /// `ZooKeeper` rejected the leader's preceding ISR change, because its state was stale.
    IsrChangeRejected,
    /// The node's `ZooKeeper` session expired.
    SessionExpired,
    /// A consumer abandoned its position `from`. `to` is an offset, `earliest`, `latest`, or empty
    /// if the message does not state it.
    OffsetReset {
        from: Option<i64>,
        to: String,
    },
    /// A consumer at `position` found that the leader's log diverges from `offset` on.
    TruncationDetected {
        position: Option<i64>,
        offset: Option<i64>,
    },
    /// The transactional producers of one log segment, and its largest record timestamp.
    Transactions {
        producers: Vec<SegmentProducer>,
        max_timestamp_ms: Option<i64>,
    },
    /// Consecutive records of a dumped segment that has [`Self::Segment::has_records`].
    Records {
        records: Vec<DumpedRecord>,
    },
    /// The node's next events about the partition concern the topic with this ID.
    TopicId {
        id: String,
    },
    /// The controller deleted a topic.
    TopicDeleted {
        topic: String,
        id: Option<String>,
    },
    /// The node belongs to the cluster with this ID.
    ClusterId {
        id: String,
    },
    /// A controller learned that `broker`, which may be the controller itself, shuts down gracefully.
    ShutdownRequested {
        broker: i32,
    },
    /// The `KRaft` controller in the process is starting.
    ControllerStarted,
    /// The node completed its startup.
    Ready,
    /// The ISR in the same message is below `min.insync.replicas`.
    UnderMinIsr,
    /// The replica started a new segment at `offset`.
    Rolled {
        offset: i64,
    },
    /// The segment that the same message deletes had already expired when it was last written.
    SegmentBackdated {
        modified_ms: i64,
    },
    /// The node's logs end here.
    LastLine,
    /// The import omitted the next events of the partition, or of whole nodes, to bound its memory.
    Omitted,
    Complaint(Box<Complaint>),
    Messages(Box<LogMessages>),
    /// A log segment: the offset in its name, its largest timestamp, and the zeros at its end.
    Segment {
        base_offset: Option<i64>,
        max_timestamp_ms: Option<i64>,
        padding_bytes: u64,
        /// True if the segment is intact, and [`Self::Records`] events list all of its records.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        has_records: bool,
    },
    /// A part of a segment or dump that is neither valid nor padding. `offset` was expected next.
    SegmentDamage {
        offset: Option<i64>,
        damage: Damage,
    },
    /// The replica's entry in `replication-offset-checkpoint`.
    Checkpoint {
        high_watermark: i64,
    },
    /// A row of `kafka-consumer-groups --describe`. `has_consumer` is `None` without that column.
    GroupOffset {
        group: String,
        committed: Option<i64>,
        log_end: Option<i64>,
        has_consumer: Option<bool>,
    },
    /// A state of `group` that `kafka-consumer-groups --describe` printed.
    GroupState {
        group: String,
        is_rebalancing: bool,
    },
    /// A replica in `kafka-metadata-quorum describe`. Without `id`, it is the slowest voter.
    /// `lag_ms` is `None` if it has not caught up with the current leader.
    QuorumReplica {
        id: Option<i32>,
        is_voter: bool,
        lag: i64,
        lag_ms: Option<i64>,
    },
    /// The state before the role change, or skipped change, in the same message. `epoch` is -1
    /// after a restart.
    PreviousRole {
        epoch: i32,
        leader: Option<i32>,
    },
    /// The `broker` that the controller has just fenced had already completed a graceful shutdown.
    HadShutDown {
        broker: i32,
    },
    /// The follower's log ends at `log_end`, beyond that of its leader.
    AheadOfLeader {
        log_end: i64,
        leader_end: i64,
    },
    ClientComplaint(Box<ClientComplaint>),
    ClientMessages(Box<LogMessages>),
    OtherLines(Box<OtherLines>),
    Recurrence(Box<Recurrence>),
    /// The heading of the output of `kafka-transactions find-hanging`.
    TransactionSearch,
    /// A row of that output. `idle_ms` is the time since the producer's last write to the partition.
    HangingTransaction {
        producer_id: i64,
        producer_epoch: i16,
        first_offset: i64,
        idle_ms: Option<i64>,
    },
}

/// The kind of a [`BrokerChange::SegmentDamage`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Damage {
    /// These bytes are not a valid batch. `resumes_at` is the offset of the segment's next one.
    InvalidBytes { bytes: u64, resumes_at: Option<i64> },
    /// The segment ends with the first `bytes` of a batch.
    TornTail { bytes: u64 },
    /// A batch has the offset `found`, which is lower than expected.
    OffsetRegression { found: i64 },
    /// `kafka-dump-log` stopped with an exception of this class.
    Exception { class: String },
    /// `kafka-dump-log` found an index entry that disagrees with the segment.
    IndexMismatch,
    /// A line of a dump, or a metadata record, cannot be parsed.
    Unreadable,
    /// The directory of the replica has other files, but no segment.
    NoSegment,
}

/// The state of a transactional producer at the end of a log segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SegmentProducer {
    pub id: i64,
    pub epoch: i16,
    /// The offset of its last commit or abort marker in the segment.
    pub last_marker: Option<i64>,
    /// The offset and timestamp of its first record in the segment after that marker.
    pub open_from: Option<i64>,
    pub timestamp_ms: Option<i64>,
}

/// A record of a dump, without its value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DumpedRecord {
    pub offset: i64,
    pub kind: RecordKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The ID of its producer, if it belongs to a transaction.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub producer: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RecordKind {
    Value,
    Tombstone,
    CommitMarker,
    AbortMarker,
}

impl BrokerChange {
    /// Returns true if a client logged the change, so that its `node` is not a broker.
    pub const fn is_from_client(&self) -> bool {
        matches!(
            self,
            Self::OffsetReset { .. }
                | Self::TruncationDetected { .. }
                | Self::ClientComplaint(_)
                | Self::ClientMessages(_)
        )
    }

    /// Returns true if the change comes from a broker, a controller or one of their files.
    pub const fn is_from_cluster(&self) -> bool {
        !self.is_from_client() && !matches!(self, Self::OtherLines(_))
    }
}

/// The kind of election that a controller logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Election {
    /// The message does not mark the election as unclean.
    Unmarked,
    /// The leader was an eligible leader replica (KIP-966).
    Elr,
    /// The ISR and ELR were empty and the last known leader was elected. Kafka logs this as unclean,
    /// but does it even with `unclean.leader.election.enable=false`.
    LastKnownLeader,
    /// The leader was in neither the ISR nor the ELR.
    Unclean,
}
