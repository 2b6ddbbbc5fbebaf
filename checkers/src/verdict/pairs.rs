//! Counts the pairs of a risky state and a kind of operation, in one verdict or in many.

use std::collections::BTreeMap;
use std::fmt;

use history::lane::Operation;
use serde::{Deserialize, Serialize};

use super::situation_report::SituationReport;

/// The number of verdicts with each pair, by risky state and operation. A risky state without
/// operations is one that the runs could have paired with them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pairs(BTreeMap<String, BTreeMap<String, u64>>);

impl Pairs {
    pub fn of(risky_states: &BTreeMap<String, SituationReport>) -> Self {
        let paired = risky_states.iter().filter_map(|(name, report)| {
            let operations = report.operations.as_ref()?.iter().map(|it| (it.clone(), 1));
            Some((name.clone(), operations.collect()))
        });
        Self(paired.collect())
    }

    pub fn add(&mut self, other: &Self) {
        for (risky_state, operations) in &other.0 {
            let own = self.0.entry(risky_state.clone()).or_default();
            for (operation, count) in operations {
                let sum = own.entry(operation.clone()).or_default();
                *sum = sum.saturating_add(*count);
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of verdicts that have a pair.
    pub fn count(&self, risky_state: &str, operation: Operation) -> u64 {
        self.0.get(risky_state).and_then(|it| it.get(operation.name())).copied().unwrap_or(0)
    }

    /// Returns each risky state that lacks a pair, with the names of those operations.
    pub(crate) fn missing(&self) -> Vec<(&str, Vec<&'static str>)> {
        let lacking = |risky_state: &str| {
            let operations = Operation::ALL.iter().filter(|it| self.count(risky_state, **it) == 0);
            operations.map(|it| it.name()).collect::<Vec<_>>()
        };
        let all = self.0.keys().map(|risky_state| (risky_state.as_str(), lacking(risky_state)));
        all.filter(|(_, operations)| !operations.is_empty()).collect()
    }

    /// Describes what each risky state lacks, as items of a comma-separated list.
    pub fn describe_missing(&self) -> Vec<Vec<String>> {
        let describe = |(risky_state, mut operations): (&str, Vec<&str>)| {
            if operations.len() == Operation::ALL.len() {
                operations = vec!["all operations"];
            }
            let first = format!("{risky_state} lacks {}", operations.remove(0));
            [first].into_iter().chain(operations.into_iter().map(str::to_owned)).collect()
        };
        self.missing().into_iter().map(describe).collect()
    }
}

impl fmt::Display for Pairs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = self.0.len() * Operation::ALL.len();
        let reached = total - self.missing().iter().map(|it| it.1.len()).sum::<usize>();
        let percent = (100 * reached).checked_div(total).unwrap_or(0);
        write!(
            f,
            "{reached} of {total} pairs of a risky state and an operation reached ({percent}%)"
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_risky_states_of_runs_with_lanes_have_pairs() {
        let names: Vec<_> = Operation::ALL.iter().map(|it| it.name()).collect();
        let risky_states = json!({
            "a": { "reached": true, "operations": names[2..] },
            "b": { "reached": false, "operations": [] },
            "c": { "reached": true },
        });
        let mut pairs = Pairs::of(&from_value(risky_states).unwrap());
        let expected =
            [vec!["a lacks acks-1-write", "plain-write"], vec!["b lacks all operations"]];
        assert_eq!(pairs.describe_missing(), expected);
        // Unknown operations do not count.
        pairs.add(&from_value(json!({ "a": { "plain-write": 2, "elect": 2, "x": 1 } })).unwrap());
        assert_eq!(pairs.count("a", Operation::Elect), 3);
        assert!(pairs.to_string().starts_with("21 of 44 pairs"), "{pairs}");
    }
}
