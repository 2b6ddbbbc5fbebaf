//! The result of comparing a scenario, an API or a group of responses.

use serde::Serialize;

/// Ordered from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Different,
    /// A run is missing or inconclusive.
    Incomplete,
    /// A value did not settle, or a difference did not recur.
    Undecided,
    /// Every difference is accepted.
    Deliberate,
    Unsupported,
    Same,
}

impl Outcome {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Different => "different",
            Self::Incomplete => "incomplete",
            Self::Undecided => "undecided",
            Self::Deliberate => "different but accepted",
            Self::Unsupported => "unsupported",
            Self::Same => "same",
        }
    }
}
