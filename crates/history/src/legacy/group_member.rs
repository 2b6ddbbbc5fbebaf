//! The `member` observer event: requests of the group workload.
//!
//! Its members use the wire protocol directly. One of them acts as a zombie and keeps sending
//! requests after it has been replaced.

use serde::{Deserialize, Serialize};

/// Event name (`f`) of a [`MemberValue`].
pub(crate) const MEMBER: &str = "member";

/// The value of a `member` event, recorded when the response arrives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "did", rename_all = "kebab-case")]
pub enum MemberValue {
    /// A member joined and received its assignment, which fences all earlier members.
    Joined {
        group: String,
        /// The member id.
        member: String,
        generation: i32,
    },
    /// An offset commit or deletion was requested.
    Committed {
        group: String,
        /// The member id. Empty if the group has no members.
        member: String,
        /// The generation sent in the request, which may be stale.
        generation: i32,
        /// Request time, in nanoseconds since the start of the run.
        asked_ns: u64,
        /// The partition.
        key: String,
        /// The offset, unique per commit, or -1 to delete the committed offset.
        offset: i64,
        /// The error code: 0 on success, `None` if there was no response.
        error: Option<i16>,
    },
    /// A static member sent a heartbeat with its `group.instance.id`.
    Heartbeat {
        group: String,
        member: String,
        /// Request time, in nanoseconds since the start of the run.
        asked_ns: u64,
        /// The response's error code.
        error: i16,
    },
    /// The group's committed offset was fetched.
    Read {
        group: String,
        /// The partition.
        key: String,
        /// The committed offset, or -1 if there is none.
        offset: i64,
        /// True if the cluster had recovered.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        settled: bool,
    },
    /// The coordinator altered a member's subscription or assignment, although all members had
    /// joined the same generation.
    Mistold {
        group: String,
        generation: i32,
        /// The member whose subscription or assignment was altered.
        member: String,
        /// The value sent.
        wanted: String,
        /// The value received.
        told: String,
    },
    /// After recovery, a new member joined the empty group and waited to be assigned every
    /// partition.
    JoinedLast {
        group: String,
        /// Partitions still unassigned at the end of the wait.
        lacks: Vec<String>,
        waited_ms: u64,
        /// Time allowed for the assignment.
        deadline_ms: u64,
    },
}

impl MemberValue {
    pub fn group(&self) -> &str {
        match self {
            Self::Joined { group, .. }
            | Self::Committed { group, .. }
            | Self::Heartbeat { group, .. }
            | Self::Read { group, .. }
            | Self::Mistold { group, .. }
            | Self::JoinedLast { group, .. } => group,
        }
    }
}
