//! The steps of a lane, as scenario files store them.
//!
//! Every subsequence of a lane is a legal lane, so a shrinker may delete any step. Partitions and
//! brokers are indexes modulo their count, a step opens the producer or transaction that it needs,
//! and a step without a subject, such as a write without a topic, does nothing.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::consumers::ConsumerStep;
use super::share::ShareStep;

/// Topic configs by name.
pub type Configs = BTreeMap<String, String>;

/// The steps of one lane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LanePlan {
    /// Part of the name of everything that the lane creates. It must be unique in the cluster.
    pub name: String,
    /// True if the lane waits for the effects of each step, and records every response for `compare`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compared: bool,
    /// All lanes complete a phase before any starts the next.
    pub phases: Vec<Vec<Step>>,
}

impl LanePlan {
    pub fn step_count(&self) -> usize {
        self.phases.iter().map(Vec::len).sum()
    }

    /// Returns true if the lane's topic remains, so that a later run can continue it.
    pub fn is_kept(&self) -> bool {
        self.phases.iter().flatten().any(|step| *step == Step::Keep)
    }
}

/// One action of a client, an operator or the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
#[serde(deny_unknown_fields)]
pub enum Step {
    /// Appends `topic` to the topic's name and `ids` to the other names, for the whole lane.
    /// `longest` pads the topic's name to the maximum length.
    Name {
        topic: String,
        ids: String,
        longest: bool,
    },
    /// Keeps the topic at the end of the run. In the next run on the same cluster, the lane with
    /// this name continues with it, and skips its `create` steps.
    Keep,
    /// Creates the topic with each partition's replicas, after deleting it if it exists. Omits the
    /// configs that the cluster rejects.
    Create {
        replicas: Vec<Vec<u8>>,
        #[serde(default, skip_serializing_if = "Configs::is_empty")]
        configs: Configs,
    },
    Delete,
    AddPartition,
    /// Sets a topic config, or deletes it without a `value`.
    Configure {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<String>,
    },
    /// Replaces all of the topic's configs with `AlterConfigs`.
    ReplaceConfigs {
        configs: Configs,
    },
    /// Starts a reassignment, and does not wait for it.
    Reassign {
        partition: u8,
        replicas: Vec<u8>,
    },
    CancelReassignment {
        partition: u8,
    },
    /// Elects the preferred leader.
    Elect {
        partition: u8,
    },
    /// Makes `broker` the preferred leader, elects it, and waits briefly until it leads. If it has no
    /// replica, it replaces the last one. The default is the last replica that is in sync.
    Lead {
        partition: u8,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        broker: Option<u8>,
    },
    /// Starts to move the replica at this position of the assignment to a log directory.
    MoveReplica {
        partition: u8,
        replica: u8,
        dir: u8,
    },
    /// Waits briefly until some records of a tiered topic are only in the remote store.
    Offload {
        partition: u8,
    },
    /// Sets a SCRAM credential, or deletes it without `iterations`.
    SetUser {
        mechanism: i8,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        iterations: Option<i32>,
    },
    /// Sends one batch.
    Produce {
        partition: u8,
        producer: ProducerKind,
        #[serde(default)]
        codec: Codec,
        records: Vec<RecordShape>,
        /// Replaces the largest timestamp in the batch's header.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        max_time_ms: Option<i64>,
    },
    /// Sends an idempotent batch to every partition, in one request per leader.
    ProduceAll {
        #[serde(default)]
        codec: Codec,
        records: Vec<RecordShape>,
    },
    /// Sends the last five idempotent batches of a partition again.
    Resend {
        partition: u8,
    },
    /// Bumps the idempotent producer's epoch, which restarts its sequence numbers.
    BumpEpoch,
    /// Replaces the idempotent producer with one that has a new ID.
    NewProducer,
    /// Deletes this percentage of the log. Without one, sends the offset -1 for the high watermark.
    DeleteRecords {
        partition: u8,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        percent: Option<u8>,
    },
    /// Fetches from this percentage of the log to its end.
    Read {
        partition: u8,
        percent: u8,
        committed: bool,
        max_bytes: i32,
    },
    /// Fetches from `broker`, which need not lead. `percent` refers to the last read of the leader.
    ReadReplica {
        partition: u8,
        broker: u8,
        percent: u8,
        committed: bool,
    },
    /// Looks up offsets by timestamp and by leader epoch.
    Lookup {
        partition: u8,
    },
    /// Sends `InitProducerId`, with the current ID and epoch if `resume` is set (KIP-360). The
    /// producer uses transaction version 2 if `v2` is set and the cluster has it.
    InitTransactions {
        v2: bool,
        timeout_ms: i32,
        resume: bool,
    },
    EndTransaction {
        commit: bool,
    },
    /// Commits a new offset.
    Commit {
        partition: u8,
        transactional: bool,
        metadata_bytes: u16,
    },
    DeleteOffset {
        partition: u8,
    },
    DeleteGroup,
    /// Joins or rejoins the group as its only member.
    Join {
        is_static: bool,
    },
    Leave,
    /// Queries the group and transaction coordinators.
    Describe,
    /// Queries the topic, its logs, the user and the coordinators with every API that lanes know.
    Inspect,
    /// Delays the next request of `api` until a `deliver` step. The client sends it again if
    /// `retried` is set, and otherwise gives up.
    Delay {
        api: DelayedApi,
        retried: bool,
    },
    /// Delivers the delayed requests.
    Deliver,
    /// Sends the next request of `api` without waiting for its response, so that the following
    /// requests race with it. The client sends it again if `retried` is set, and otherwise gives up.
    Overlap {
        api: DelayedApi,
        retried: bool,
    },
    /// Lets the brokers' timers run.
    Sleep {
        ms: u16,
    },
    Consumer(ConsumerStep),
    /// Acts on the lane's share group.
    Share(ShareStep),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProducerKind {
    /// acks=1. The others use acks=all.
    LeaderOnly,
    Plain,
    Idempotent,
    Transactional,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Codec {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

impl Codec {
    pub const ALL: [Self; 5] = [Self::None, Self::Gzip, Self::Snappy, Self::Lz4, Self::Zstd];

    /// Returns the value of a producer's `compression.type`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::None => "none",
            Self::Gzip => "gzip",
            Self::Snappy => "snappy",
            Self::Lz4 => "lz4",
            Self::Zstd => "zstd",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DelayedApi {
    Produce,
    OffsetCommit,
    TxnOffsetCommit,
    EndTxn,
}

/// The properties of a record that a broker treats differently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct RecordShape {
    /// The length of the key, which also identifies it. `None` is a null key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<u8>,
    /// The length of the value. `None` is a tombstone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u16>,
    /// The age of the timestamp, which is negative for the future.
    pub age_ms: i32,
}

impl Step {
    /// Returns the step's `op`.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Name { .. } => "name",
            Self::Keep => "keep",
            Self::Create { .. } => "create",
            Self::Delete => "delete",
            Self::AddPartition => "add-partition",
            Self::Configure { .. } => "configure",
            Self::ReplaceConfigs { .. } => "replace-configs",
            Self::Reassign { .. } => "reassign",
            Self::CancelReassignment { .. } => "cancel-reassignment",
            Self::Elect { .. } => "elect",
            Self::Lead { .. } => "lead",
            Self::MoveReplica { .. } => "move-replica",
            Self::Offload { .. } => "offload",
            Self::SetUser { .. } => "set-user",
            Self::Produce { .. } => "produce",
            Self::ProduceAll { .. } => "produce-all",
            Self::Resend { .. } => "resend",
            Self::BumpEpoch => "bump-epoch",
            Self::NewProducer => "new-producer",
            Self::DeleteRecords { .. } => "delete-records",
            Self::Read { .. } => "read",
            Self::ReadReplica { .. } => "read-replica",
            Self::Lookup { .. } => "lookup",
            Self::InitTransactions { .. } => "init-transactions",
            Self::EndTransaction { .. } => "end-transaction",
            Self::Commit { .. } => "commit",
            Self::DeleteOffset { .. } => "delete-offset",
            Self::DeleteGroup => "delete-group",
            Self::Join { .. } => "join",
            Self::Leave => "leave",
            Self::Consumer(_) => "consumer",
            Self::Describe => "describe",
            Self::Inspect => "inspect",
            Self::Delay { .. } => "delay",
            Self::Deliver => "deliver",
            Self::Overlap { .. } => "overlap",
            Self::Sleep { .. } => "sleep",
            Self::Share(_) => "share",
        }
    }

    /// Returns the names and values of the topic configs that the step sets.
    pub fn configs(&self) -> Vec<(&str, &str)> {
        match self {
            Self::Create { configs, .. } | Self::ReplaceConfigs { configs } => {
                configs.iter().map(|(name, value)| (&**name, &**value)).collect()
            }
            Self::Configure { name, value: Some(value) } => vec![(name, value)],
            _ => Vec::new(),
        }
    }

    /// Returns the variations of this step that lack one config, partition, record or codec.
    pub fn simpler(&self) -> Vec<Self> {
        match self {
            Self::Create { replicas, configs } => {
                let fewer_configs = parts(configs)
                    .map(|configs| Self::Create { replicas: replicas.clone(), configs });
                let fewer_partitions = parts(replicas)
                    .filter(|replicas| !replicas.is_empty())
                    .map(|replicas| Self::Create { replicas, configs: configs.clone() });
                fewer_configs.chain(fewer_partitions).collect()
            }
            Self::ReplaceConfigs { configs } => {
                parts(configs).map(|configs| Self::ReplaceConfigs { configs }).collect()
            }
            &Self::Produce { partition, producer, codec, ref records, max_time_ms } => {
                let step = |codec, records| Self::Produce {
                    partition,
                    producer,
                    codec,
                    records,
                    max_time_ms,
                };
                let plain = (codec != Codec::None).then(|| step(Codec::None, records.clone()));
                let fewer = parts(records).filter(|records| !records.is_empty());
                fewer.map(|records| step(codec, records)).chain(plain).collect()
            }
            _ => Vec::new(),
        }
    }
}

/// Returns smaller parts of `all`: its first item, each half, and, if it has few, all but each item.
fn parts<T, C>(all: &C) -> impl Iterator<Item = C>
where
    C: Clone + IntoIterator<Item = T> + FromIterator<T>,
{
    const FEW: usize = 6;
    let count = all.clone().into_iter().count();
    let mut omitted = Vec::new();
    if count > 2 {
        omitted.push(1..count);
    }
    if count > 3 {
        omitted.extend([count / 2..count, 0..count / 2]);
    }
    omitted.extend((0..count).filter(|_| count <= FEW).map(|index| index..index + 1));
    omitted.into_iter().map(move |omitted| {
        let items = all.clone().into_iter().enumerate();
        items.filter(|(index, _)| !omitted.contains(index)).map(|(_, item)| item).collect()
    })
}
