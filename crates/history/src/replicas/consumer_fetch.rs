//! Observer events that repeat a plain Fetch with a feature of real consumers: `session-fetch` and
//! `read-replica`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub(crate) const SESSION_FETCH: &str = "session-fetch";
pub(crate) const READ_REPLICA: &str = "read-replica";

/// One request of a fetch session (KIP-227), for all partitions that `node` leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionFetchValue {
    pub node: String,
    /// Time of the plain Fetch, in nanoseconds since the start of the run.
    pub requested_ns: u64,
    /// 0 for a full request.
    pub session_epoch: i32,
    /// The session's partitions, except those whose last response was an error.
    pub partitions: BTreeMap<String, SessionPartition>,
    /// The partitions in the response that the session does not contain.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unrequested: BTreeSet<String>,
    /// True if the response has neither records nor errors.
    pub is_empty: bool,
}

/// Two reads of a partition at the same offset and in the same leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionPartition {
    pub offset: i64,
    /// The earlier read, without a session.
    pub plain: PartitionRead,
    /// If the response omits the partition, this has the session's last high watermark.
    pub session: PartitionRead,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionRead {
    pub high_watermark: i64,
    /// The base offset of the first batch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first: Option<i64>,
}

/// A leader's redirection of a consumer to a follower in the consumer's rack (KIP-392).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadReplicaValue {
    pub leader: String,
    pub partition: String,
    pub leader_epoch: i32,
    /// The fetch offset.
    pub offset: i64,
    /// The leader's high watermark in an earlier response.
    pub high_watermark: i64,
    /// The node to which the consumer was sent.
    pub follower: String,
}
