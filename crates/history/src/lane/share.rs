//! The steps and events of a lane's share group (KIP-932).

use serde::{Deserialize, Serialize};

/// One action of a share group's member or operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
#[serde(deny_unknown_fields)]
pub enum ShareStep {
    /// Sets a group config, or deletes it without a `value`.
    Configure {
        name: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        value: Option<String>,
    },
    /// Acquires records. `partition` is an index into the member's assignment.
    Fetch {
        member: u8,
        partition: u8,
        #[serde(default)]
        limits: ShareLimits,
    },
    /// Applies `types` in rotation to the records that the member holds. With `fetch`, the
    /// acknowledgements are part of a `ShareFetch` request.
    Acknowledge {
        member: u8,
        types: Vec<AckType>,
        #[serde(default)]
        fetch: bool,
    },
    /// Ends the member's share sessions, with a final request unless `abrupt` is set.
    Close {
        member: u8,
        abrupt: bool,
    },
    Leave {
        member: u8,
    },
    /// Stops all members, and moves the start offset to this percentage of the log.
    AlterOffset {
        partition: u8,
        percent: u8,
    },
    /// Stops all members, and deletes the group's state of the topic.
    DeleteOffsets,
    /// Stops all members, and deletes the group.
    DeleteGroup,
    /// Queries the start offsets.
    Describe,
}

/// The arguments that limit a `ShareFetch` response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct ShareLimits {
    pub records: i32,
    pub bytes: i32,
    pub batch: i32,
    /// Selects the acquire mode `record_limit` (KIP-1206), which may split a batch.
    pub strict: bool,
}

impl Default for ShareLimits {
    fn default() -> Self {
        Self { records: 500, bytes: 1 << 20, batch: 500, strict: false }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AckType {
    Accept,
    Release,
    Reject,
    /// Restarts the acquisition lock (KIP-1222).
    Renew,
    /// Sends no acknowledgement for the record.
    Keep,
}

/// A share group's request with its outcome, or an observation. Each `error` is `None` on success.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ShareEvent {
    Configured {
        name: String,
        value: Option<String>,
        error: Option<String>,
    },
    /// The first member is about to join.
    Started {
        /// True if every broker has applied the configs so far.
        has_configs: bool,
        /// The maximum number of members that use a client library.
        library_members: u8,
    },
    /// The cluster has no share groups.
    Unsupported,
    Delivered(ShareDelivery),
    /// A `ShareFetch` request may have acquired records that its member did not receive.
    FetchFailed {
        partition: i32,
        error: String,
        /// True if the request is no longer in flight.
        has_response: bool,
    },
    Acknowledged {
        session: u32,
        partition: i32,
        sent_ns: u64,
        offsets: Vec<(i64, AckType)>,
        error: Option<String>,
    },
    /// A session ended. `was_alive` is true if its broker accepted the final request.
    Closed {
        session: u32,
        was_alive: bool,
    },
    /// An operator moved the start offset of a partition, or without one deleted all of them.
    Reset {
        start: Option<(i32, i64)>,
        error: Option<String>,
    },
    /// A `DescribeShareGroupOffsets` response. The offset is -1 until the group has stored one.
    StartOffset {
        partition: i32,
        offset: i64,
    },
    /// The group has passed the closing write of every partition.
    Drained,
}

/// The records of one partition that a member acquired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareDelivery {
    /// Identifies a share session, or a library's consumer, within the lane.
    pub session: u32,
    pub partition: i32,
    /// The earliest time of the acquisition, in nanoseconds since the start of the run.
    pub sent_ns: u64,
    /// The leader epoch in which the records were acquired and a later high watermark, if known.
    pub leader: Option<(i32, i64)>,
    pub records: Vec<AcquiredRecord>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AcquiredRecord {
    pub offset: i64,
    /// Zero if the record has no ID of this lane.
    pub id: u32,
    pub digest: u32,
    /// The leader epoch in which the record was written.
    pub epoch: i32,
    /// The delivery count, which starts at 1.
    pub count: i16,
}
