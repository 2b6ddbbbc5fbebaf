//! Observations of the conformance clients. One event holds one attempt at a suite of checks.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Expiry;

/// Event name (`f`) of an [`AttemptValue`].
pub(crate) const CONFORMANCE: &str = "conformance";

/// The number of attempts without a [`Disturbance`] that must fail before a failure of a repeatable
/// suite is reported.
pub const CONFIRMING_ATTEMPTS: usize = 3;

/// One attempt at a suite.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptValue {
    /// The suite's name. Check ids have the form `conformance.<suite>.<check>`.
    pub suite: String,
    /// The number of the recorded session, for suites that replay several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<usize>,
    /// The attempt's number, starting at 1.
    pub attempt: u32,
    /// True if the suite depends on state from before a fault and so cannot be repeated.
    #[serde(default)]
    pub one_shot: bool,
    /// An event during the attempt that may explain an unexpected outcome.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disturbance: Option<Disturbance>,
    /// Set if the deadline for retrying the suite had expired when this attempt started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry: Option<Expiry>,
    /// Every unexpected outcome and the first expected outcome of each check, in order.
    pub observations: Vec<Observation>,
}

impl AttemptValue {
    /// Returns the observations that were not skipped and differ from the expected outcome.
    pub fn unexpected(&self) -> impl Iterator<Item = &Observation> {
        self.observations.iter().filter(|observation| observation.is_unexpected())
    }
}

/// The expected and the actual outcome of one request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// The check's stable name within its suite.
    pub check: String,
    /// The topic, group or session step, if the check applies to several.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The broker's `host:port`. Empty if no request was sent.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub broker: String,
    /// The outcome that the protocol requires.
    pub expected: Outcome,
    /// The outcome that the client saw.
    pub actual: Outcome,
}

impl Observation {
    /// Returns true if the check ran and its outcome differs from the expected one.
    pub fn is_unexpected(&self) -> bool {
        self.actual != self.expected && !matches!(self.actual, Outcome::Skipped(_))
    }

    /// Returns true if both are the same check of the same subject.
    pub fn is_same_check(&self, other: &Self) -> bool {
        self.check == other.check && self.subject == other.subject
    }
}

/// The outcome of a request, or of a wait for a condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// A response without an error code.
    Success,
    /// A value from the response. A long value is truncated and ends with its checksum.
    Value(String),
    /// The name of a non-retriable error code.
    Error(String),
    /// A response that cannot be decoded or lacks a requested partition.
    Malformed(String),
    /// A retriable error code, or a response that contains one.
    Retriable(String),
    /// A connection failure.
    Transport(String),
    /// No response before the deadline.
    Timeout(Expiry),
    /// An asynchronous change, such as metadata propagation, that did not complete.
    Pending {
        /// The last state seen.
        last: String,
        /// The reason why the wait ended.
        expiry: Expiry,
    },
    /// The reason why the check does not apply.
    Skipped(String),
}

impl Outcome {
    /// Returns true for a response that waiting or retrying would not change.
    pub const fn is_definite(&self) -> bool {
        matches!(self, Self::Success | Self::Value(_) | Self::Error(_) | Self::Malformed(_))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Success => f.write_str("success"),
            Self::Value(text) | Self::Error(text) => f.write_str(text),
            Self::Malformed(reason) => write!(f, "a malformed response ({reason})"),
            Self::Retriable(error) => write!(f, "{error} (retriable)"),
            Self::Transport(reason) => write!(f, "a connection failure ({reason})"),
            Self::Timeout(expiry) => write!(f, "no response ({expiry})"),
            Self::Pending { last, expiry } => write!(f, "{last} ({expiry})"),
            Self::Skipped(reason) => write!(f, "skipped ({reason})"),
        }
    }
}

/// An event after which a correct cluster may respond differently than a suite expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Disturbance {
    /// A broker was fenced, so leaders and coordinators may have moved.
    BrokerFenced,
    /// A delay was long enough to expire a group session or to make a broker resend a request.
    Stall,
    /// A request that later steps depend on may or may not have been applied.
    IndeterminateRequest,
    /// The client could not verify that all brokers were unfenced and had current metadata.
    Unverified,
}

impl fmt::Display for Disturbance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BrokerFenced => "a broker was fenced",
            Self::Stall => "the client or a broker stalled",
            Self::IndeterminateRequest => "an earlier request had an indeterminate outcome",
            Self::Unverified => "the cluster's stability could not be verified",
        })
    }
}
