//! The `slo` event: a service level objective for the run.

use serde::{Deserialize, Serialize};

/// Event name (`f`) of an [`SloLimit`].
pub const SLO: &str = "slo";

/// The metric that an SLO limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Measured {
    /// Time from a send's scheduled start to its acknowledgement.
    Send,
    /// Time from a poll's scheduled start to its completion.
    Poll,
    /// Offset commit latency.
    Commit,
    /// The longest interval with pending sends and no acknowledgement.
    Gap,
    /// Time from healing all faults until every partition has a leader and a full ISR.
    Recovery,
}

/// An upper bound on a quantile of a metric.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SloLimit {
    /// The SLO as the user wrote it.
    pub text: String,
    pub of: Measured,
    /// From 0 to 1, where 1 is the maximum.
    pub quantile: f64,
    pub limit_ms: u64,
}
