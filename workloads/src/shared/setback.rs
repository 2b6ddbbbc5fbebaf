//! Separates a broker that lacks a feature from one in which the feature is broken.
//!
//! Invariant: only a refusal turns a feature off. The clients that use a broken feature are the ones
//! that can report it.

use std::fmt;

/// The errors that refuse any request.
const REFUSALS: &[&str] = &[
    "CLUSTER_AUTHORIZATION_FAILED",
    "GROUP_AUTHORIZATION_FAILED",
    "POLICY_VIOLATION",
    "TOPIC_AUTHORIZATION_FAILED",
    "TRANSACTIONAL_ID_AUTHORIZATION_FAILED",
    "UNSUPPORTED_FOR_MESSAGE_FORMAT",
    "UNSUPPORTED_VERSION",
];

/// Why a trial did not succeed. Each variant names the request and its response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Setback {
    /// The brokers lack an API or a version, or say with an error code that they do not offer this.
    Refused(String),
    Failed(String),
}

impl Setback {
    /// Classifies the error `code` in a response to `api`.
    pub(crate) fn of_code(api: &str, code: &str) -> Self {
        let specific: &[&str] = match api {
            // Lanes assign their replicas, so they state no counts.
            "CreateTopics" => &[
                "INVALID_PARTITIONS",
                "INVALID_REPLICATION_FACTOR",
                "INVALID_REPLICA_ASSIGNMENT",
                "INVALID_REQUEST",
            ],
            "DescribeConfigs" | "IncrementalAlterConfigs" => &["INVALID_CONFIG", "INVALID_REQUEST"],
            // A broker without transactions has these APIs for groups and for idempotence.
            "FindCoordinator" | "InitProducerId" => &["INVALID_REQUEST"],
            // The member of a lane has its own protocol, and a long session.
            "JoinGroup" => &["INCONSISTENT_GROUP_PROTOCOL", "INVALID_SESSION_TIMEOUT"],
            _ => &[],
        };
        let is_refusal = REFUSALS.contains(&code) || specific.contains(&code);
        Self::new(is_refusal, format!("{api} got {code}"))
    }

    pub(crate) const fn new(is_refusal: bool, reason: String) -> Self {
        if is_refusal { Self::Refused(reason) } else { Self::Failed(reason) }
    }

    pub const fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused(_))
    }
}

impl fmt::Display for Setback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Refused(reason) | Self::Failed(reason)) = self;
        f.write_str(reason)
    }
}
