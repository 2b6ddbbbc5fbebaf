//! The documented differences between the in-repo broker and Kafka.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::align::{Cell, Field};

/// The contents of `deliberate.toml`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Deliberate {
    pub(super) difference: Vec<Entry>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    reason: String,
    pub(super) cases: Vec<Case>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Case {
    pub(super) scenario: String,
    pub(super) field: Field,
    /// The exact value by system name, so that an entry cannot hide another difference. Empty for a
    /// verdict, which the scenario's expectations describe.
    #[serde(flatten)]
    pub(super) values: BTreeMap<String, String>,
}

/// The two runs of a scenario that are compared.
pub(super) struct Runs<'a> {
    pub(super) scenario: &'a str,
    pub(super) systems: [&'a str; 2],
    /// True if the scenario expects another result of each system, and each run has only that one.
    pub(super) differ_as_expected: bool,
}

impl Deliberate {
    pub(super) fn built_in() -> Result<Self, toml::de::Error> {
        toml::from_str(include_str!("deliberate.toml"))
    }

    /// Returns the reason for the difference in `cell`, if it is documented.
    pub(super) fn reason(&self, runs: &Runs<'_>, cell: &Cell) -> Option<&str> {
        let matches = |case: &Case| {
            case.scenario == runs.scenario
                && case.field == cell.field
                && match case.field {
                    Field::Verdict => runs.differ_as_expected,
                    _ => runs.systems.map(|it| case.values.get(it).cloned()) == cell.values,
                }
        };
        let entry = self.difference.iter().find(|entry| entry.cases.iter().any(matches))?;
        Some(&entry.reason)
    }
}
