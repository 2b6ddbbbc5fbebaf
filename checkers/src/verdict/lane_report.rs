//! The result of each lane, by which a campaign tells its failures and gaps from those of the
//! others.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Validity;
use super::gaps::GapOrigin;

/// The result of one lane, before `--allow` and the state of the host are considered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneReport {
    pub name: String,
    pub valid: Validity,
    /// The first failure with each signature and cause, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failures: Vec<FailedLaneCheck>,
    /// A lane with failures has one only if it has unverified records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gap: Option<LaneGap>,
    /// True if a permission has excused a broken rule.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_waivers: bool,
    /// The IDs of the records that a permission has excused from a rule.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub excused: BTreeSet<u32>,
}

/// A rule that a lane found broken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedLaneCheck {
    /// The check ID, by which known issues match the failure.
    pub check: String,
    pub anomaly: String,
    pub text: String,
    /// The events that `text` cites.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ops: Vec<u64>,
}

/// The evidence that a lane lacks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LaneGap {
    /// As the lane sees it. The verdict also considers the state of the host.
    pub origin: GapOrigin,
    pub reason: String,
    /// True if a failure of the lane kept it from reading its records.
    pub is_explained: bool,
}

impl LaneGap {
    pub(crate) fn new(origin: GapOrigin, reason: impl Into<String>) -> Self {
        Self { origin, reason: reason.into(), is_explained: false }
    }
}
