//! The events of a scenario's steps.

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::value::FaultPhase;

/// The value of a `step` event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct StepValue {
    /// The 1-based position in the scenario.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The step in the syntax of scenarios.
    pub step: String,
    pub kind: StepKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<FaultPhase>,
    /// `None` until the step is done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<StepResult>,
    /// What the step observed.
    #[serde(skip_serializing_if = "Json::is_null")]
    pub found: Json,
    /// Why the step could not be completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unmet: Option<String>,
}

impl StepValue {
    pub fn is_satisfied(&self) -> bool {
        self.result == Some(StepResult::Satisfied)
    }
}

/// The action of a step, whatever starts it and whether or not it may fail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum StepKind {
    /// Starts nodes without healing their faults.
    Boot,
    /// Sets the config `name` on the topic of `partition`.
    Configure {
        partition: String,
        name: String,
    },
    DeleteRecords {
        partition: String,
        before: i64,
    },
    /// An action that checkers know only by the other events that it causes.
    #[default]
    #[serde(other)]
    Other,
}

/// How a step ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StepResult {
    Satisfied,
    /// An expectation did not hold, or a `try` step failed.
    Unsatisfied,
    /// The step could not be completed, which leaves the run incomplete.
    Unmet,
}
