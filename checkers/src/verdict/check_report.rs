//! Results of individual checks, such as one conformance request or one read of a topic config.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;

/// The result of a check. If a check is evaluated several times, the worst status is kept. The
/// variants are in order of increasing severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CheckStatus {
    /// The check does not apply to this run. It does not affect the verdict.
    Skipped,
    /// The expected behaviour was observed.
    Passed,
    /// The check applies but could not be completed. The verdict is UNKNOWN at best.
    Inconclusive,
    /// A violation was observed and is reported as an anomaly.
    Failed,
}

impl fmt::Display for CheckStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Skipped => "skipped",
            Self::Passed => "passed",
            Self::Inconclusive => "inconclusive",
            Self::Failed => "failed",
        })
    }
}

/// The result of one check, stored in the verdict under its check id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckReport {
    /// The worst status of all evaluations of the check.
    pub status: CheckStatus,
    /// The class of the anomaly that the check looks for.
    pub class: Class,
    /// The reason for a skipped or inconclusive check, or the mismatch that preceded a pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<Sentence>,
}
