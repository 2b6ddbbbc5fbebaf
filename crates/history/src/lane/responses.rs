//! The complete responses that a compared lane records, for a comparison with another system.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// The oldest and the newest version of each API that a broker advertises.
pub type ApiVersions = BTreeMap<String, (i16, i16)>;

/// The responses to one step, without those that made the lane retry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepResponses {
    pub phase: usize,
    /// The step's index in its phase.
    pub step: usize,
    pub responses: Vec<Response>,
    /// The last state of a failed wait before the step. The lane records no later step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsettled: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    /// The name of the API, or of a feature that the lane asked for.
    pub api: String,
    /// True if the request can change state.
    pub is_write: bool,
    pub body: ResponseBody,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ResponseBody {
    /// Every field, with the names of error codes and with decoded batches.
    Fields(Json),
    /// The broker has no version that the lane can use.
    Unsupported,
    /// The request timed out, its connection was closed, or its response was malformed.
    Missing,
}
