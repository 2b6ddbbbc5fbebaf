//! Counts the runs that reached each risky state.

use std::collections::BTreeMap;

use checkers::SituationReport;
use serde::{Deserialize, Serialize};

/// The number of runs by risky state. It is 0 if a run could have shown the risky state, but none did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RiskyStateCounts(pub(crate) BTreeMap<String, u64>);

impl RiskyStateCounts {
    /// Adds a verdict of one job. Summaries count a job as one run, even if it has several verdicts.
    pub(crate) fn include(&mut self, risky_states: &BTreeMap<String, SituationReport>) {
        for (name, report) in risky_states {
            *self.0.entry(name.clone()).or_default() |= u64::from(report.reached);
        }
    }

    /// Counts the episodes of one run in the same way.
    pub(crate) fn of_episodes(completed: &BTreeMap<String, bool>) -> Self {
        Self(completed.iter().map(|(name, it)| (name.clone(), u64::from(*it))).collect())
    }

    pub(crate) fn sum<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut total = BTreeMap::<String, u64>::new();
        for (name, runs) in parts.into_iter().flat_map(|part| &part.0) {
            let count = total.entry(name.clone()).or_default();
            *count = count.saturating_add(*runs);
        }
        Self(total)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Omits the risky states that no run reached.
    pub(crate) fn reached(&self) -> Self {
        Self(self.0.clone().into_iter().filter(|(_, runs)| *runs > 0).collect())
    }

    /// Returns the number of risky states that the runs could have shown.
    pub(crate) fn total(&self) -> usize {
        self.0.len()
    }

    /// Returns the risky states that no run reached.
    pub(crate) fn missed(&self) -> Vec<String> {
        self.0.iter().filter(|(_, runs)| **runs == 0).map(|(name, _)| name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn job_with_several_verdicts_counts_once() {
        let mut job = RiskyStateCounts::default();
        for reached in [true, true, false] {
            let risky_states =
                from_value(json!({ "a": { "reached": reached }, "b": { "reached": false } }))
                    .unwrap();
            job.include(&risky_states);
        }
        let total = RiskyStateCounts::sum([&job, &job]);
        assert_eq!(json!([total, total.reached()]), json!([{ "a": 2, "b": 0 }, { "a": 2 }]));
    }
}
