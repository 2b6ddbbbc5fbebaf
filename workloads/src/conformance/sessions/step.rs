//! Session steps, as serialized in the recording.

use serde::{Deserialize, Serialize};

/// The name of a topic, group or user. All three use the same few names, to detect brokers that
/// confuse resource types.
pub(super) type Name = String;

/// An index into the brokers sorted by ID. An index out of range denotes a nonexistent broker.
pub(super) type Broker = u8;

/// A session step: one request, or a few related ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Step {
    Topic(TopicStep),
    Topics(TopicsStep),
    Log(LogStep),
    Logs(LogsStep),
    Group(GroupStep),
}

/// A step for one topic or user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum TopicStep {
    /// `CreateTopics`.
    CreateTopic {
        topic: Name,
        partitions: i32,
        replicas: i16,
        settings: Vec<(String, String)>,
        only_validate: bool,
    },
    /// `CreatePartitions`. `count` is the new total.
    AddPartitions { topic: Name, count: i32, only_validate: bool },
    /// `DeleteTopics`.
    DeleteTopic { topic: Name },
    /// `IncrementalAlterConfigs`. `operation` is the wire value.
    ChangeSetting {
        topic: Name,
        setting: String,
        operation: i8,
        value: Option<String>,
        only_validate: bool,
    },
    /// `AlterConfigs`.
    ReplaceSettings { topic: Name, setting: String, value: String, only_validate: bool },
    /// Metadata and `DescribeConfigs`, sent to every broker.
    DescribeTopic { topic: Name },
    /// `ElectLeaders` with a preferred election for one partition.
    ElectPreferred { topic: Name, partition: i32 },
    /// `AlterPartitionReassignments`, then waits for the reassignment to complete.
    Move { topic: Name, partition: i32, to: Vec<Broker> },
    /// `AlterPartitionReassignments` that cancels a reassignment.
    CancelMove { topic: Name, partition: i32 },
    /// `AlterUserScramCredentials`; without iterations the credential is deleted.
    SetUser { user: Name, mechanism: i8, iterations: Option<i32> },
    /// `DescribeUserScramCredentials`, sent to every broker.
    DescribeUser { user: Name },
}

/// A step for multiple topics, config resources or users.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum TopicsStep {
    /// `CreateTopics` with explicit replica assignments.
    CreateTopics { topics: Vec<(Name, Vec<Vec<Broker>>)>, only_validate: bool },
    /// `CreatePartitions` with the new total and the assignments of the new partitions.
    AddPartitionsOn { topics: Vec<(Name, i32, Vec<Vec<Broker>>)> },
    /// `DeleteTopics`.
    DeleteTopics { topics: Vec<Name>, by_id: bool },
    /// Metadata. An empty list requests all topics.
    DescribeTopics { topics: Vec<Name>, by_id: bool },
    /// `DescribeTopicPartitions` for all pages of size `page`, starting at cursor `from`.
    ListPartitions { topics: Vec<Name>, page: i32, from: Option<(Name, i32)> },
    /// `IncrementalAlterConfigs` for resources of type `kind`.
    ChangeSettings { kind: i8, changes: Vec<(Name, Vec<Change>)>, only_validate: bool },
    /// `DescribeConfigs`. Only explicitly set values are compared.
    DescribeSettings { kind: i8, names: Vec<Name>, settings: Vec<String> },
    /// `ListConfigResources` for the given resource types.
    ListResources { kinds: Vec<i8> },
    /// `ElectLeaders` with a preferred election for several partitions.
    ElectLeaders { partitions: Vec<(Name, i32)> },
    /// `AlterUserScramCredentials` with (user, mechanism, iterations). `None` deletes the
    /// credential.
    SetUsers { changes: Vec<(Name, i8, Option<i32>)> },
    /// `DescribeUserScramCredentials`. An empty list requests all users.
    DescribeUsers { users: Vec<Name> },
    /// `UnregisterBroker` for a nonexistent broker.
    UnregisterUnknown,
}

/// A config change, as (name, wire value of the operation, value).
pub(super) type Change = (String, i8, Option<String>);

/// A step for one partition's log or producers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum LogStep {
    /// `InitProducerId`. Later steps refer to the ID by the number `producer`.
    InitProducer { producer: u8 },
    /// `Produce`.
    Produce {
        topic: Name,
        partition: i32,
        acks: i16,
        /// `None` for a non-idempotent batch.
        producer: Option<Batch>,
        /// Wire value of the compression codec.
        codec: u8,
        records: Vec<Record>,
        /// Send the request to a non-leader.
        elsewhere: bool,
    },
    /// Produce with an invalid batch.
    ProduceDamaged { topic: Name, partition: i32, damage: BatchDefect },
    /// Fetch, repeated until the end of the log.
    Fetch { topic: Name, partition: i32, from: i64 },
    /// `ListOffsets`. `time_ms` is relative to the session's base time, or a sentinel if negative.
    ListOffsets { topic: Name, partition: i32, time_ms: i64, elsewhere: bool },
    /// `DeleteRecords`.
    DeleteRecords { topic: Name, partition: i32, before: i64 },
    /// `OffsetForLeaderEpoch`.
    EndOfEpoch { topic: Name, partition: i32, epoch: i32 },
    /// `DescribeProducers`.
    DescribeProducers { topic: Name, partition: i32 },
}

/// A step for multiple partitions, sent to the leader of the first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum LogsStep {
    /// Produce with one batch per partition.
    ProduceAll { partitions: Vec<(Name, i32, Vec<Record>)> },
    /// Fetch with a start offset per partition.
    FetchAll { partitions: Vec<(Name, i32, i64)> },
    /// `ListOffsets` with a timestamp per partition, as in [`LogStep::ListOffsets`].
    ListAllOffsets { partitions: Vec<(Name, i32, i64)> },
    /// `DeleteRecords` with an offset per partition.
    DeleteAllRecords { partitions: Vec<(Name, i32, i64)> },
}

/// A defect in a record batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum BatchDefect {
    /// The CRC is wrong.
    Checksum,
    /// The magic byte is 1, an older message format.
    Magic,
    /// The records field is null.
    Missing,
    /// The records field holds two batches.
    Twice,
    /// The batch is truncated to half its length.
    Cut,
    /// The control flag is set.
    Control,
    /// The transactional flag is set.
    Transactional,
    /// The record count is one too high.
    Count,
    /// `lastOffsetDelta` is one too high.
    LastOffset,
}

/// A step for a group's membership or offsets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum GroupStep {
    /// `JoinGroup` and `SyncGroup`. Replaces the group's members with one per entry, an index into
    /// `PROTOCOLS`.
    Members { group: Name, protocols: Vec<u8> },
    /// An invalid `JoinGroup`.
    JoinWrongly { group: Name, mistake: JoinDefect },
    /// `LeaveGroup` by member index. An index out of range denotes an unknown member.
    Leave { group: Name, members: Vec<u8> },
    /// Heartbeat with a generation `late_by` below the member's own.
    Heartbeat { group: Name, member: u8, late_by: i32 },
    /// `OffsetCommit` by a member, or by a standalone consumer if `member` is `None`.
    Commit { group: Name, member: Option<u8>, late_by: i32, topic: Name, offset: i64, note: String },
    /// `OffsetCommit` for multiple partitions by a standalone consumer.
    CommitAll { group: Name, offsets: Vec<(Name, i32, i64)> },
    /// `OffsetFetch` for all topics.
    Committed { group: Name },
    /// `OffsetFetch` for the given partitions.
    CommittedOf { group: Name, topic: Name, partitions: Vec<i32> },
    /// `OffsetDelete`.
    DeleteOffset { group: Name, topic: Name },
    /// `DeleteGroups`.
    DeleteGroup { group: Name },
    /// `DescribeGroups`.
    DescribeGroup { group: Name },
    /// `ListGroups`, sent to every broker. An empty `states` disables the filter.
    ListGroups { states: Vec<String> },
    /// Batched `FindCoordinator`. `kind` is the key type.
    FindCoordinators { names: Vec<Name>, kind: i8 },
}

/// A defect in a `JoinGroup` request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum JoinDefect {
    NoGroup,
    NoProtocols,
    NoKind,
    OtherKind,
    OtherProtocol,
    ShortSession,
    LongSession,
    Stranger,
}

/// The producer, epoch and base sequence of an idempotent batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Batch {
    pub(super) producer: u8,
    /// Added to the epoch that `InitProducerId` returned.
    pub(super) epochs_later: i16,
    pub(super) sequence: i32,
}

/// A record with numbers for its key and value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// Timestamp relative to the session's base time.
    pub(super) time_ms: i64,
    pub(super) key: Option<i64>,
    pub(super) value: Option<i64>,
}

impl Step {
    /// Returns the step's name in the recording, such as `create-topic`.
    pub(super) fn name(&self) -> String {
        match serde_json::json!(self) {
            serde_json::Value::Object(fields) => fields.into_iter().map(|(name, _)| name).collect(),
            unit => unit.as_str().unwrap_or_default().to_owned(),
        }
    }

    /// Returns true if the step may write to the metadata log.
    pub(super) const fn changes_metadata(&self) -> bool {
        matches!(self, Self::Topic(_) | Self::Topics(_)) && !self.is_read_only()
    }

    /// Returns true if the step produces records, so that a leader change makes its outcome
    /// indeterminate.
    pub(super) const fn writes(&self) -> bool {
        matches!(self, Self::Log(LogStep::Produce { .. }) | Self::Logs(LogsStep::ProduceAll { .. }))
    }

    /// Returns true if the step replaces a group's members.
    pub(super) const fn joins(&self) -> bool {
        matches!(self, Self::Group(GroupStep::Members { .. }))
    }

    /// Returns true if the step is read-only, and can be repeated until earlier changes have
    /// propagated.
    pub(super) const fn is_read_only(&self) -> bool {
        match self {
            Self::Topic(step) => {
                matches!(step, TopicStep::DescribeTopic { .. } | TopicStep::DescribeUser { .. })
            }
            Self::Topics(step) => matches!(
                step,
                TopicsStep::DescribeTopics { .. }
                    | TopicsStep::ListPartitions { .. }
                    | TopicsStep::DescribeSettings { .. }
                    | TopicsStep::ListResources { .. }
                    | TopicsStep::DescribeUsers { .. }
                    | TopicsStep::UnregisterUnknown
            ),
            Self::Log(step) => matches!(
                step,
                LogStep::Fetch { .. }
                    | LogStep::ListOffsets { .. }
                    | LogStep::EndOfEpoch { .. }
                    | LogStep::DescribeProducers { .. }
            ),
            Self::Logs(step) => {
                matches!(step, LogsStep::FetchAll { .. } | LogsStep::ListAllOffsets { .. })
            }
            Self::Group(step) => matches!(
                step,
                GroupStep::Heartbeat { .. }
                    | GroupStep::Committed { .. }
                    | GroupStep::CommittedOf { .. }
                    | GroupStep::DescribeGroup { .. }
                    | GroupStep::ListGroups { .. }
                    | GroupStep::FindCoordinators { .. }
            ),
        }
    }
}
