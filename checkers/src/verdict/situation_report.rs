//! The entry of a risky state in `verdict.json`.

use serde::{Deserialize, Serialize};

/// Whether a run reached a risky state, and where it first did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SituationReport {
    pub reached: bool,
    /// The index of the event that completed the evidence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// The time of that event, in nanoseconds since the start of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_ns: Option<u64>,
    /// The partition, if the evidence names one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partition: Option<String>,
    /// The kinds of operation that lanes performed in the risky state. `None` without lanes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub operations: Option<Vec<String>>,
}
