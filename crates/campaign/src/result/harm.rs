//! The records that a violation has harmed, in a run whose records do not depend on timing.

use std::collections::BTreeSet;
use std::fmt;

use checkers::{Verdict, counted, listed};
use diagnosis::{Identified, Violation};
use serde::{Deserialize, Serialize};

use super::record_counts::RecordCounts;

pub(crate) const LOST_WRITE: &str = "lost-write";
/// The other anomalies that occur once for each record.
const OF_RECORDS: [&str; 5] = ["G1a", "corrupt-record", "duplicate", "foreign-record", "no-writer"];
/// The most places that a description names.
const MAX_NAMED: usize = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Harm {
    /// The partitions or lanes. Empty if it concerns a node, whose role differs between runs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) places: BTreeSet<String>,
    /// The records that have the anomaly in the whole run. 0 if that depends on samples or polls.
    pub(crate) records: u64,
}

impl Harm {
    /// `verdict` is that of the violation's run.
    pub(crate) fn of(violation: &Violation, verdict: &Verdict) -> Self {
        let lanes = || violation.keys.iter().flatten().cloned().collect();
        let records = match violation.anomaly.as_str() {
            // A lane reports only its first loss.
            LOST_WRITE => RecordCounts::of(verdict).lost,
            name if OF_RECORDS.contains(&name) => {
                verdict.anomalies.get(name).map_or(0, |it| it.count)
            }
            _ => 0,
        };
        Self {
            places: if violation.is_of_lane() { lanes() } else { violation.partitions() },
            records,
        }
    }

    pub(crate) fn includes(&self, other: &Self) -> bool {
        other.records <= self.records && other.places.is_subset(&self.places)
    }

    /// Returns the least harm that includes both.
    pub(crate) fn with(&self, other: &Self) -> Self {
        Self { places: &self.places | &other.places, records: self.records.max(other.records) }
    }
}

/// Continues the name of a defect.
impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.places.is_empty() {
            write!(f, " on {}", listed(&self.places, MAX_NAMED))?;
        }
        if self.records > 0 {
            write!(f, " in {}", counted(self.records, "record"))?;
        }
        Ok(())
    }
}
