//! Anomaly classes: the kind of guarantee that an anomaly violates.
//!
//! The evidence can change the class of one occurrence. A finding that depends on a timeout, such
//! as `wrong-deletion` for overdue retention, is liveness. A `wrong-lookup` that returns another
//! record at an acknowledged offset is safety.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The kind of guarantee that an anomaly violates, most severe first.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Class {
    /// Data was lost, duplicated, reordered or exposed too early. The proof never depends on a
    /// timeout, so no host problem excuses it.
    #[default]
    Safety,
    /// The cluster did not reach a required state in time.
    Liveness,
    /// A response differs from what the Kafka protocol or a scenario specifies.
    Conformance,
    /// A latency limit was exceeded.
    Performance,
}

impl Class {
    /// Every class, most severe first.
    pub const ALL: [Self; 4] = [Self::Safety, Self::Liveness, Self::Conformance, Self::Performance];

    /// Returns the name used in reports, JSON and `--allow`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Safety => "safety",
            Self::Liveness => "liveness",
            Self::Conformance => "conformance",
            Self::Performance => "performance",
        }
    }
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
