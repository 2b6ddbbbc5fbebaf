//! The `observation` event: a write, read or wait of the admin, group and log clients.
//!
//! Clients record these whatever the outcome, and only checkers interpret them.

mod check;
mod metadata;
mod wait;

use std::collections::BTreeMap;

pub use check::Check;
pub use metadata::{Metadata, PartitionState, TopicState, WriteOutcome};
use serde::{Deserialize, Serialize};
pub use wait::{ErrorKind, Pending, Reassignment, RequestError, Unmet};

use crate::expiry::Expiry;

/// The event name (`f`).
pub(crate) const OBSERVATION: &str = "observation";

/// The number of times that a client takes each [`Sample`]. A single one may coincide with a
/// leader change.
pub const SAMPLES: usize = 3;

/// The time within which a waiting Fetch must return after a record was acknowledged.
pub const FETCH_WAKEUP_MS: u64 = 1_500;

/// The value of an `observation` event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// The check that it belongs to.
    pub check: Check,
    /// The topic, partition, user or group.
    pub subject: String,
    /// The operation and its outcome.
    #[serde(flatten)]
    pub observed: Observed,
}

/// An operation and its outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Observed {
    /// The check does not apply, for this reason.
    Skipped(String),
    /// A read failed while faults were being injected, and was not retried.
    ReadFailed(RequestError),
    /// The subject's value before any write. Without this event it is [`Metadata::Absent`].
    Initial(Metadata),
    /// An admin request that sets the subject's value. Each subject has one sequential writer.
    Write {
        /// The requested value.
        value: Metadata,
        /// The result of the request.
        outcome: WriteOutcome,
    },
    /// A request to cancel the subject's reassignment.
    Cancel(WriteOutcome),
    /// The controller listed no reassignment of the subject.
    NotReassigning {},
    /// The subject's value as read from one broker.
    Read {
        /// The broker, as `host:port`.
        broker: String,
        /// The broker had applied every metadata write acknowledged before this time, in
        /// nanoseconds since the start of the run.
        as_of_ns: u64,
        /// The value returned.
        value: Metadata,
    },
    /// Every broker returned this topic id and partition count.
    TopicReady {
        /// The topic id.
        id: String,
        /// The partition count.
        partitions: usize,
        /// The requested replication factor.
        replication_factor: usize,
        /// True if the topic replaces a deleted one and was created without configs.
        recreated: bool,
    },
    /// A client finished waiting for a condition after the cluster had recovered.
    Waited {
        /// Its wall-clock duration.
        waited_ms: u64,
        /// `None` if the condition held.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unmet: Option<Unmet>,
    },
    /// A response after recovery that was neither a timeout nor a retriable error.
    Sample {
        /// The broker, as `host:port`.
        broker: String,
        /// The request and response.
        sample: Sample,
    },
    /// All members of a group sent `JoinGroup` concurrently, and then `SyncGroup`.
    Rebalance(Vec<Participant>),
}

/// A request that tests one behaviour of a broker, and its response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Sample {
    /// A record was produced to a topic with limits.
    Produce {
        /// The topic's limits.
        limits: RecordLimits,
        /// The age of the record's timestamp; negative for the future.
        age_ms: i64,
        /// The size of the record's value.
        bytes: usize,
        /// The partition's error code.
        error_code: i16,
    },
    /// An idempotent producer resent its last acknowledged batch.
    Resend {
        /// The base offset of the first acknowledgement.
        original_offset: i64,
        /// The base offset returned now, if any.
        offset: Option<i64>,
        /// The name of the sequence error, if the batch was rejected.
        error: Option<String>,
    },
    /// A record was produced while a Fetch waited for it.
    WaitingFetch {
        /// Wall-clock time from the acknowledgement to the Fetch response.
        delay_ms: u64,
        /// Set if a deadline of [`FETCH_WAKEUP_MS`] expired during that time.
        expiry: Option<Expiry>,
    },
    /// A record was produced with acks=0 to a broker that is not the leader.
    AcksZero {
        /// False if the broker responded to a later request on the same connection.
        disconnected: bool,
    },
}

/// A topic's limits on produced records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordLimits {
    /// `message.timestamp.before.max.ms`
    pub before_max_ms: i64,
    /// `message.timestamp.after.max.ms`
    pub after_max_ms: i64,
    /// `max.message.bytes`
    pub max_bytes: usize,
}

/// One member's requests and responses in a rebalance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Participant {
    /// The member id.
    pub member: String,
    /// The coordinator, as `host:port`.
    pub coordinator: String,
    /// The subscription sent in `JoinGroup`; unique within a run.
    pub subscription: String,
    /// The generation joined; `None` if `JoinGroup` failed.
    pub generation: Option<i32>,
    /// The subscriptions by member id, which only the leader receives.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub subscriptions: BTreeMap<String, String>,
    /// The assignment that the leader sent for this member.
    pub assigned: Option<String>,
    /// The assignment returned by `SyncGroup`.
    pub received: Option<String>,
    /// The failure of either request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<RequestError>,
}
