//! The steps and events of a lane whose group has several consumers.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The session timeout that classic members request.
pub const CLASSIC_SESSION_TIMEOUT_MS: i32 = 45_000;
/// The member epoch with which a member leaves.
pub const LEAVE_EPOCH: i32 = -1;
/// The member epoch with which a static member leaves its assignment to its successor.
pub const STATIC_LEAVE_EPOCH: i32 = -2;

/// An action of the group's members. If `member` is not running, the next running one acts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
#[serde(deny_unknown_fields)]
pub enum ConsumerStep {
    /// Starts `member` and polls it, after closing its predecessor.
    Start { member: u8, config: ConsumerConfig, subscription: Subscription },
    /// Sends the member's next requests. A `slow` member sends only one, and does not complete its
    /// revocation. If `lost` is set, the member does not see the response.
    Poll { member: u8, slow: bool, lost: bool },
    /// Polls all members several times.
    PollAll,
    /// Changes the subscription and polls.
    Subscribe { member: u8, subscription: Subscription },
    /// Commits a new offset for one of the member's partitions of the lane's topic.
    Commit { member: u8, partition: u8 },
    /// Leaves the group. A static member keeps its assignment unless `permanent` is set. If
    /// `rejoins` is set, the member keeps running and joins again at its next poll.
    Leave { member: u8, permanent: bool, rejoins: bool },
    /// Stops the member without a request.
    Crash { member: u8 },
    /// Removes the members that are no longer running from the group.
    Evict,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct ConsumerConfig {
    pub protocol: GroupProtocol,
    pub is_static: bool,
    /// The server-side assignor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignor: Option<String>,
    pub rebalance_timeout_ms: i32,
}

impl ConsumerConfig {
    pub fn is_classic(&self) -> bool {
        self.protocol != GroupProtocol::Consumer
    }
}

impl Default for ConsumerConfig {
    fn default() -> Self {
        let protocol = GroupProtocol::Consumer;
        Self { protocol, is_static: false, assignor: None, rebalance_timeout_ms: 300_000 }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GroupProtocol {
    /// KIP-848. A member uses `Eager` instead if the cluster lacks it.
    Consumer,
    /// The classic protocol, in which a member releases all partitions before it rejoins.
    Eager,
    /// The classic protocol with incremental rebalances (KIP-429).
    Cooperative,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Subscription {
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub names: BTreeSet<SubscribedTopic>,
    /// The alternatives of a regular expression.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub pattern: BTreeSet<SubscribedTopic>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SubscribedTopic {
    Own,
    /// The topic that all lanes use as their metadata barrier.
    Shared,
    Missing,
}

/// Topics with partition indexes. A topic is a name in the classic protocol, and otherwise an ID.
pub type TopicPartitions = BTreeSet<(String, i32)>;

/// The ID and partition count of each topic, by name.
pub type TopicSizes = BTreeMap<String, (String, i32)>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConsumerEvent {
    /// A member is about to send its first request.
    Started {
        instance: Option<String>,
        rebalance_timeout_ms: i32,
    },
    Exchange(Box<MemberExchange>),
    /// The topic names of a `JoinGroup` request that is about to be sent.
    Subscribes {
        id: String,
        topics: BTreeSet<String>,
    },
    /// The topic names of each member, in the `JoinGroup` response of a classic group's leader.
    Subscribers(BTreeMap<String, BTreeSet<String>>),
    /// The assignments in a leader's `SyncGroup` request that is about to be sent.
    Assigns {
        generation: i32,
        assignments: BTreeMap<String, TopicPartitions>,
    },
    /// The partitions that a member processes from now on.
    Owns {
        id: String,
        partitions: TopicPartitions,
    },
    /// The subscribable topics in the coordinator's metadata.
    Topics(TopicSizes),
    /// A `ConsumerGroupDescribe` response, or `None` if the group is classic or does not exist.
    Described(Option<DescribedGroup>),
    /// The group has stopped changing on the healed cluster. Lists each member's topic names.
    Settled(BTreeMap<String, BTreeSet<String>>),
}

/// A member's request and its outcome. `JoinGroup` and `SyncGroup` wait for other members, so they
/// may have taken effect at any time since `sent_ns`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberExchange {
    pub request: MemberRequest,
    pub outcome: MemberOutcome,
    pub broker: i32,
    pub sent_ns: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberRequest {
    pub api: MemberApi,
    pub id: String,
    pub instance: Option<String>,
    /// The member epoch or generation.
    pub epoch: i32,
    /// `None` if the request omits the field, as with `owned`.
    pub subscription: Option<TopicSelection>,
    pub owned: Option<TopicPartitions>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberApi {
    ConsumerGroupHeartbeat,
    JoinGroup,
    SyncGroup,
    Heartbeat,
    LeaveGroup,
}

/// A subscription as it is sent. An empty `regex` is none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicSelection {
    pub names: BTreeSet<String>,
    pub regex: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberOutcome {
    Ok {
        epoch: i32,
        assignment: Option<TopicPartitions>,
    },
    /// The protocol's name of the error code.
    Error(String),
    NoResponse,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribedGroup {
    pub epoch: i32,
    pub assignment_epoch: i32,
    pub members: BTreeMap<String, DescribedMember>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DescribedMember {
    pub instance: Option<String>,
    pub is_classic: bool,
    pub epoch: i32,
    pub subscription: TopicSelection,
    pub assignment: TopicPartitions,
    pub target: TopicPartitions,
}
