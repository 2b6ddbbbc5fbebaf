//! The `lane` event: one request of a lane with its outcome, or one observation.
//!
//! A lane sends one request at a time and records it before it sends the next, so its events are in
//! program order. Each retry is an event of its own. A request that was never sent has none.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::consumers::ConsumerEvent;
use super::plan::{Codec, Configs, DelayedApi, ProducerKind};
use super::responses::{ApiVersions, StepResponses};
use super::share::ShareEvent;
use super::storage::StorageEvent;
use super::traffic::Traffic;
use crate::expiry::Expiry;

/// Returns true if a topic deletes its records so soon that a lane can wait for it. `satisfies`
/// returns true if the config with the given name meets the given condition.
pub fn expires_soon(satisfies: impl Fn(&str, fn(&str) -> bool) -> bool) -> bool {
    let is_short = |ms: &str| ms.parse().is_ok_and(|ms: i64| (0..=2_000).contains(&ms));
    satisfies("retention.ms", is_short)
        && satisfies("log.retention.check.interval.ms", is_short)
        && satisfies("cleanup.policy", |it| it.contains("delete"))
}

/// The value of a `lane` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneValue {
    pub lane: String,
    /// The wall clock in epoch ms, for comparison with the timestamps of records.
    pub wall_ms: i64,
    pub event: LaneEvent,
}

/// The name of the `mix` workload, and the preset of its lanes.
pub const MIX: &str = "mix";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LaneEvent {
    Started {
        topic: String,
        brokers: Vec<i32>,
        /// The preset that the lane belongs to.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        preset: Option<String>,
    },
    /// The events since `started` repeat those of earlier runs on the same cluster, with their
    /// original wall-clock times.
    Resumed,
    /// A broker's values of the configs that let it discard records or producers.
    Defaults(Configs),
    Write(Write),
    /// The lane learned the ID of the topic that it created. Later events refer to that topic.
    Created {
        id: String,
    },
    View(View),
    Log(LogRead),
    Storage(StorageEvent),
    /// An `OffsetFetch` response with `require_stable`.
    Offset {
        partition: i32,
        committed: Option<Committed>,
    },
    /// The assignments in a `DescribeGroups` response, by member ID.
    Members(BTreeMap<String, String>),
    /// The producer in a `DescribeTransactions` response, or `None` for an unknown ID.
    Transactional {
        producer: Option<Producer>,
    },
    /// All faults have ended, and the final observations follow.
    Closing,
    /// A wait on the healed cluster failed. `state` is the last error or observation.
    Unmet {
        goal: Goal,
        expiry: Option<Expiry>,
        state: String,
    },
    /// The lane has sent these kinds of its traffic again, on the healed cluster.
    Repeated(Vec<Traffic>),
    Finished,
    Consumer(ConsumerEvent),
    Share(ShareEvent),
    /// The responses to a step of a compared lane. `compare` checks them against another run.
    Responses(StepResponses),
    ApiVersions(ApiVersions),
    Mismatch(Mismatch),
}

/// A field of a response that contradicts its own request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mismatch {
    pub api: String,
    pub field: String,
    pub expected: String,
    pub found: String,
    /// True if a Metadata response only lacks some partitions of a topic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omits_partitions: bool,
}

/// A request that changes state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    pub request: Request,
    pub outcome: Outcome,
    pub broker: i32,
    /// Nanoseconds since the start of the run.
    pub sent_ns: u64,
    /// True if the client did not see the response, because of a `delay`, `overlap` or `resend` step.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub late: bool,
    /// The `LogAppendTime` in a Produce response.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub append_time_ms: Option<i64>,
}

/// The arguments of a request, which together with the lane's names determine its bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Request {
    Admin(AdminRequest),
    Produce(Batch),
    DeleteRecords { partition: i32, before: i64 },
    Txn(TxnRequest),
    Group(GroupRequest),
}

/// A request that the controller handles.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AdminRequest {
    Create(NewTopic),
    /// `CreateTopics` with `validate_only`.
    Validate(NewTopic),
    Delete {
        id: String,
    },
    AddPartitions {
        total: i32,
        /// The new partition's brokers, unless the controller chooses them.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replicas: Option<Vec<i32>>,
    },
    Configure {
        name: String,
        value: Option<String>,
    },
    ReplaceConfigs(Configs),
    /// Without `replicas`, cancels the reassignment.
    Reassign {
        partition: i32,
        replicas: Option<Vec<i32>>,
    },
    Elect {
        partition: i32,
    },
    SetUser {
        mechanism: i8,
        iterations: Option<i32>,
    },
    /// `InitProducerId` without a transactional ID.
    NewProducer,
}

/// A request to the transaction coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TxnRequest {
    Init { timeout_ms: i32, resume: Option<Producer> },
    AddPartition { txn: Txn, partition: i32 },
    AddOffsets { txn: Txn },
    End { txn: Txn, commit: bool },
}

/// A request to the group coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GroupRequest {
    Commit {
        partition: i32,
        value: Committed,
        member: Option<Member>,
        txn: Option<Txn>,
    },
    DeleteOffset {
        partition: i32,
    },
    Delete,
    /// `JoinGroup`, followed by `SyncGroup` with `assignment`.
    Join {
        member: Member,
        assignment: String,
    },
    Leave {
        member: Member,
    },
}

impl Request {
    /// Returns the request's API if a step can delay it.
    pub const fn delayed_api(&self) -> Option<DelayedApi> {
        match self {
            Self::Produce(_) => Some(DelayedApi::Produce),
            Self::Group(GroupRequest::Commit { txn: None, .. }) => Some(DelayedApi::OffsetCommit),
            Self::Group(GroupRequest::Commit { .. }) => Some(DelayedApi::TxnOffsetCommit),
            Self::Txn(TxnRequest::End { .. }) => Some(DelayedApi::EndTxn),
            _ => None,
        }
    }

    /// Returns its kinds of traffic. An event does not show whether a batch shared its request.
    pub fn traffic(&self) -> Vec<Traffic> {
        match self {
            Self::Produce(batch) => {
                let (producer, lengths) =
                    (batch.producer(), batch.records.iter().map(|it| it.bytes));
                let shared = (producer == ProducerKind::Idempotent).then_some(Traffic::Batches);
                [Traffic::batch(producer, batch.codec, lengths)].into_iter().chain(shared).collect()
            }
            Self::Group(GroupRequest::Join { .. }) => vec![Traffic::Join],
            Self::Group(GroupRequest::Commit { txn, .. }) => {
                vec![Traffic::Commit { transactional: txn.is_some() }]
            }
            Self::DeleteRecords { .. } => vec![Traffic::DeleteRecords],
            _ => Vec::new(),
        }
    }

    /// Returns the transaction that the request belongs to.
    pub const fn txn(&self) -> Option<Txn> {
        match self {
            Self::Produce(Batch { txn, .. }) | Self::Group(GroupRequest::Commit { txn, .. }) => {
                *txn
            }
            Self::Txn(
                TxnRequest::AddPartition { txn, .. }
                | TxnRequest::AddOffsets { txn }
                | TxnRequest::End { txn, .. },
            ) => Some(*txn),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Ok(Reply),
    /// The protocol's name of the error code.
    Error(String),
    NoResponse,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ok(_) => "no error",
            Self::Error(name) => name,
            Self::NoResponse => "no response",
        })
    }
}

impl Outcome {
    pub const fn is_ok(&self) -> bool {
        matches!(self, Self::Ok(_))
    }

    /// Returns true if the response has one of these errors.
    pub fn is_error(&self, names: &[&str]) -> bool {
        matches!(self, Self::Error(name) if names.contains(&name.as_str()))
    }
}

/// The content of a successful response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    Done,
    /// The base offset of a batch, or the low watermark after `DeleteRecords`.
    Offset(i64),
    TopicId(String),
    Producer(Producer),
    Joined {
        member: Member,
        assignment: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTopic {
    /// The broker IDs of each partition.
    pub replicas: Vec<Vec<i32>>,
    pub configs: Configs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Producer {
    pub id: i64,
    pub epoch: i16,
}

/// A transaction, as its client sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Txn {
    /// Unique in the lane.
    pub number: u32,
    pub producer: Producer,
    /// True for transaction version 2 (KIP-890).
    pub v2: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub id: String,
    pub generation: i32,
    pub is_static: bool,
}

/// A committed offset. No two commits of a lane have the same `offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    pub offset: i64,
    pub leader_epoch: i32,
    pub metadata_bytes: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    pub partition: i32,
    pub acks: i16,
    pub codec: Codec,
    /// The idempotent producer and its base sequence.
    pub sequence: Option<(Producer, i32)>,
    pub txn: Option<Txn>,
    pub records: Vec<SentRecord>,
    /// The largest timestamp in the header, if it is not computed from the records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_time_ms: Option<i64>,
}

impl Batch {
    pub const fn producer(&self) -> ProducerKind {
        match (self.txn, self.sequence) {
            (Some(_), _) => ProducerKind::Transactional,
            (None, Some(_)) => ProducerKind::Idempotent,
            (None, None) if self.acks == 1 => ProducerKind::LeaderOnly,
            (None, None) => ProducerKind::Plain,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentRecord {
    /// Positive, and unique in the lane.
    pub id: u32,
    pub key: Option<u8>,
    pub bytes: Option<u16>,
    pub time_ms: i64,
    /// A checksum of the key, value and headers.
    pub digest: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadRecord {
    pub offset: i64,
    /// Zero if the record has no ID of this lane.
    pub id: u32,
    pub time_ms: i64,
    /// True for `LogAppendTime`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub append_time: bool,
    pub epoch: i32,
    pub digest: u32,
}

/// Queries to one replica in one leader epoch, in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRead {
    pub partition: i32,
    pub broker: i32,
    /// The leader epoch with which every request was fenced. `None` on a follower, or if it is
    /// not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_epoch: Option<i32>,
    /// The time of the first request, in nanoseconds since the start of the run, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_ns: Option<u64>,
    /// The earliest and latest offsets from `ListOffsets`. `None` on a follower.
    pub bounds: Option<(i64, i64)>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lookups: Vec<Lookup>,
    /// Each producer with its last sequence, if `DescribeProducers` was sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub producers: Option<Vec<(Producer, i32)>>,
    /// True for `read_committed`.
    pub committed: bool,
    /// The fetches covered the offsets `from..next`.
    pub from: i64,
    pub next: i64,
    pub records: Vec<ReadRecord>,
    /// The offsets in the last Fetch response.
    pub log_start: i64,
    pub last_stable: i64,
    pub high_watermark: i64,
}

impl LogRead {
    /// Returns true if both reads are known to be of one leader in one leader epoch.
    pub fn is_in_epoch_of(&self, other: &Self) -> bool {
        self.leader_epoch.is_some()
            && (self.broker, self.leader_epoch) == (other.broker, other.leader_epoch)
    }
}

/// A query for an offset. `found` is an offset and its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lookup {
    Time {
        time_ms: i64,
        found: Option<(i64, i64)>,
    },
    MaxTime {
        found: Option<(i64, i64)>,
    },
    EpochEnd {
        epoch: i32,
        end: i64,
    },
    /// The leader epoch that another lookup returned with `offset`.
    Epoch {
        offset: i64,
        epoch: i32,
    },
}

/// The metadata of a broker that has applied every write which the lane has seen acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    pub broker: i32,
    /// A view is at least as recent as all views with a lower number.
    pub survey: u64,
    pub topic: Option<TopicView>,
    /// The user's mechanisms and iterations, if the broker supports SCRAM.
    pub credentials: Option<Vec<(i8, i32)>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicView {
    pub id: String,
    pub configs: Configs,
    /// The broker IDs of each partition.
    pub replicas: Vec<Vec<i32>>,
}

/// A condition that a healed cluster must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Goal {
    /// The topic's pending creation or deletion completes.
    Topic,
    Leaders,
    Reassignments,
    FullIsr,
    /// A topic that [expires soon](expires_soon) has deleted its records.
    Retention,
    /// A new producer takes over the transactional ID.
    Fencing,
    Writes,
    /// The last stable offset reaches the high watermark.
    StableLog,
    Reads,
    /// No moved replica is still being copied.
    LogDirs,
    /// Without local retention, the leaders of a tiered topic have no local records.
    Offload,
    RemoteReads,
    /// The coordinators respond, and no offset is pending.
    Coordinators,
    /// The group's members complete their rebalance.
    Assignment,
    /// A share group's start offsets pass the closing writes.
    ShareGroup,
    /// Each kind of the lane's traffic succeeds once more, and is read back.
    Traffic,
}
