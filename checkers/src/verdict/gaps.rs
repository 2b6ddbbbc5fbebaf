//! The evidence that a verdict lacks, and the cause of each gap.

use serde::{Deserialize, Serialize};

use crate::verdict::class::Class;

/// Evidence that one checker lacks to decide one class.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Gap {
    /// The key in [`Verdict::checkers`](crate::Verdict::checkers) that has the reasons.
    pub checker: String,
    pub class: Class,
    pub origin: GapOrigin,
}

/// What caused a [`Gap`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GapOrigin {
    /// The host ran out of a resource or starved the run of CPU.
    Host,
    /// The run tested too little, or its own faults or configs make an observation ambiguous.
    Test,
    /// The healed cluster was observed not to respond by a deadline.
    Cluster,
    /// Neither the host nor the test explains the gap. Unless the run was stopped early, that leaves
    /// the software under test.
    #[serde(other)]
    Unexplained,
}

#[cfg(test)]
mod tests {
    use super::GapOrigin::{self, Cluster, Host, Test, Unexplained};

    #[test]
    fn stored_origins_are_read_and_an_unknown_one_excuses_nothing() {
        let stored = r#"["host", "test", "cluster", "unexplained", "later"]"#;
        let origins: [GapOrigin; 5] = serde_json::from_str(stored).unwrap();
        assert_eq!(origins, [Host, Test, Cluster, Unexplained, Unexplained]);
    }
}
