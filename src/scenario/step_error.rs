//! The error that ends a scenario early.

use std::fmt;

/// The reason that a step could not be completed. It makes the scenario inconclusive and is not an
/// anomaly.
pub(super) struct Unmet(pub(super) String);

impl Unmet {
    pub(super) fn because(why: impl fmt::Display) -> Self {
        Self(why.to_string())
    }
}
