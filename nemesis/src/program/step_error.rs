//! The error that ends a program early.

use std::fmt;

/// The reason that a step could not be completed. It makes the run inconclusive and is not an
/// anomaly.
#[derive(Debug)]
pub struct StepError(pub String);

impl StepError {
    pub fn because(reason: impl fmt::Display) -> Self {
        Self(reason.to_string())
    }
}
