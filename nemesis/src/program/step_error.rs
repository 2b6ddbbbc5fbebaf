//! The error that ends a scenario early.

use std::fmt;

/// The reason that a step could not be completed. It makes the scenario inconclusive and is not an
/// anomaly.
pub(super) struct StepError(pub(super) String);

impl StepError {
    pub(super) fn because(reason: impl fmt::Display) -> Self {
        Self(reason.to_string())
    }
}
