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
    field: Field,
    /// The exact value by system name, so that an entry cannot hide another difference.
    #[serde(flatten)]
    values: BTreeMap<String, String>,
}

impl Deliberate {
    pub(super) fn built_in() -> Result<Self, toml::de::Error> {
        toml::from_str(include_str!("deliberate.toml"))
    }

    /// Returns the reason for the difference in `cell`, if it is documented.
    pub(super) fn reason(&self, scenario: &str, systems: [&str; 2], cell: &Cell) -> Option<&str> {
        let matches = |case: &Case| {
            case.scenario == scenario
                && case.field == cell.field
                && systems.map(|system| case.values.get(system).cloned()) == cell.values
        };
        let entry = self.difference.iter().find(|entry| entry.cases.iter().any(matches))?;
        Some(&entry.reason)
    }
}
