//! Describes what a client last observed when its wait for a condition timed out.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::clients::sequence::SequenceRefusedValue;
use crate::expiry::Expiry;

/// A condition that still did not hold in an attempt started after the deadline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unmet {
    /// The reason why the wait ended.
    pub expiry: Expiry,
    /// The result of the last attempt.
    pub pending: Pending,
}

/// The reason why a condition does not hold yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pending {
    /// A request failed.
    Error(RequestError),
    /// A reassignment is in progress.
    Reassignment(Reassignment),
    /// These partitions are not assigned to the group's only member.
    Unassigned(Vec<String>),
    /// The leader rejects the sequence number of a producer's oldest pending batch.
    Sequence(SequenceRefusedValue),
    /// Expired records remain in the log.
    Retention {
        /// The log start offset.
        log_start: i64,
        /// All records before this offset have expired.
        expired_before: i64,
    },
}

/// A partition in a `ListPartitionReassignments` response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reassignment {
    /// The replicas being added.
    pub adding: Vec<i32>,
    /// The replicas being removed.
    pub removing: Vec<i32>,
}

/// A request that gave no usable response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestError {
    /// The category of the failure.
    pub kind: ErrorKind,
    /// Details for the report; checkers do not parse them.
    pub message: String,
}

/// The category of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ErrorKind {
    /// The client timed out.
    Timeout,
    /// The connection failed or was closed.
    Connection,
    /// The response could not be decoded.
    Malformed,
    /// The broker does not support the API version.
    Unsupported,
    /// The broker returned an error code or was not ready.
    Rejected,
    /// The client could not be started.
    Client,
}

impl fmt::Display for Pending {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Error(error) => write!(f, "requests still failed ({})", error.message),
            Self::Reassignment(Reassignment { adding, removing }) => {
                write!(
                    f,
                    "the controller was still adding replicas {adding:?} and removing {removing:?}"
                )
            }
            Self::Unassigned(partitions) => {
                write!(f, "the group's only member was not assigned {}", partitions.join(", "))
            }
            Self::Sequence(SequenceRefusedValue {
                producer_id, sequence, error, tries, ..
            }) => {
                write!(
                    f,
                    "sequence {sequence} of producer {producer_id} was rejected {tries} times in a \
                     row with {error}, although all earlier batches were acknowledged"
                )
            }
            Self::Retention { log_start, expired_before } => write!(
                f,
                "the log start offset was {log_start}, although all records before \
                 {expired_before} had expired"
            ),
        }
    }
}
