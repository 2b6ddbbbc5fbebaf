//! The accepted differences: the documented ones of the in-repo broker and Kafka, and the user's.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rig::process::exit::Failure;
use rig::process::text_file::written_text;
use rig::process::toml_error;
use serde::Deserialize;

use super::cell::{Cell, Field};
use super::side::Names;

/// The contents of `deliberate.toml`, and of the files in its format.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Deliberate {
    #[serde(default)]
    pub(super) difference: Vec<Entry>,
    /// The user's cases that have accepted nothing so far, each with its description.
    #[serde(skip)]
    unused: Mutex<BTreeMap<Position, String>>,
}

/// The index of an entry, and that of a case among its `cases` and then its `responses`.
type Position = (usize, usize);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Entry {
    reason: String,
    #[serde(default)]
    pub(super) cases: Vec<Case>,
    #[serde(default)]
    responses: Vec<ResponseCase>,
}

/// A difference in the responses to compared lanes.
#[derive(Debug, Deserialize)]
pub(super) struct ResponseCase {
    pub(super) api: String,
    /// The field's path. Here and in a value, one `*` stands for any text.
    pub(super) field: String,
    /// The conditions that the lane must meet, as `Found::conditions` lists them.
    #[serde(default)]
    pub(super) when: BTreeSet<String>,
    #[serde(flatten)]
    pub(super) values: BTreeMap<String, String>,
}

/// Returns each system's value. Two releases of one system cannot share the value of their common name.
pub(super) fn values_of<'a>(
    values: &'a BTreeMap<String, String>,
    systems: Names<'_>,
) -> [Option<&'a String>; 2] {
    let names = systems.map(|names| names.into_iter().find(|it| values.contains_key(*it)));
    names.map(|name| values.get(name.filter(|_| names[0] != names[1])?))
}

#[derive(Debug, Deserialize)]
pub(super) struct Case {
    pub(super) scenario: String,
    pub(super) field: Field,
    /// The exact value by system, so that an entry cannot hide another difference. May be empty for
    /// a verdict, which the scenario's expectations then describe.
    #[serde(flatten)]
    pub(super) values: BTreeMap<String, String>,
}

/// The two runs of a scenario that are compared.
pub(super) struct Runs<'a> {
    pub(super) scenario: &'a str,
    pub(super) systems: Names<'a>,
    /// True if the scenario expects another result of each system, and each run has only that one.
    pub(super) differ_as_expected: bool,
}

impl Case {
    fn matches(&self, runs: &Runs<'_>, cell: &Cell) -> bool {
        if self.scenario != runs.scenario || self.field != cell.field {
            return false;
        }
        if self.values.is_empty() {
            return runs.differ_as_expected;
        }
        let accepted = values_of(&self.values, runs.systems);
        let has_value = |side: usize| {
            accepted[side].zip(cell.values[side].as_ref()).is_some_and(|(accepted, actual)| {
                let with_error = |code: &String| *actual == format!("{accepted} ({code})");
                accepted == actual || cell.hidden_errors.iter().any(with_error)
            })
        };
        accepted[0] != accepted[1] && has_value(0) && has_value(1)
    }
}

impl Deliberate {
    /// Returns the built-in differences and those in `files`.
    pub fn load(files: &[PathBuf]) -> Result<Self, Failure> {
        let mut all = Self::parse(include_str!("deliberate.toml")).map_err(Failure::internal)?;
        for file in files {
            let invalid = |reason| Failure::bad_data(format!("{}: {reason}", file.display()));
            let own = Self::parse(&written_text(file)?).map_err(invalid)?;
            for entry in own.difference {
                let cases = entry.cases.iter().map(|it| (it.field.label(), &it.scenario));
                let responses = entry.responses.iter().map(|it| (&*it.field, &it.api));
                let texts = cases.chain(responses).map(|(field, of)| format!("{field} of {of}"));
                let positions = (0..).map(|case| (all.difference.len(), case));
                all.unused_cases().extend(positions.zip(texts));
                all.difference.push(entry);
            }
        }
        Ok(all)
    }

    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let file: Self = toml::from_str(text).map_err(|error| {
            let (line, what) = toml_error::describe(text, &error);
            line.map_or(what.clone(), |line| format!("line {line}: {what}"))
        })?;
        for (number, entry) in (1..).zip(&file.difference) {
            if entry.reason.trim().is_empty() {
                return Err(format!("difference {number}: `reason` is empty"));
            }
            if entry.cases.is_empty() && entry.responses.is_empty() {
                return Err(format!("difference {number}: it needs `cases` or `responses`"));
            }
            if let Some(case) = entry.responses.iter().find(|it| it.values.len() < 2) {
                let api = &case.api;
                return Err(format!("difference {number}: {api} needs the value of each system"));
            }
            let is_complete = |case: &&Case| {
                case.values.len() >= 2 || case.values.is_empty() && case.field == Field::Verdict
            };
            if let Some(Case { scenario, .. }) = entry.cases.iter().find(|it| !is_complete(it)) {
                return Err(format!(
                    "difference {number}: a case of {scenario} needs the value of each system"
                ));
            }
        }
        Ok(file)
    }

    /// Returns the reason for the difference in `cell`, if it is accepted.
    pub(super) fn reason(&self, runs: &Runs<'_>, cell: &Cell) -> Option<&str> {
        self.first_reason(|case| case.matches(runs, cell), |_| false)
    }

    /// Returns the reason of the first entry with a matching case. Every such case counts as used.
    pub(super) fn first_reason(
        &self,
        matches: impl Fn(&Case) -> bool,
        matches_response: impl Fn(&ResponseCase) -> bool,
    ) -> Option<&str> {
        let mut reason = None;
        for (index, entry) in self.difference.iter().enumerate() {
            let responses = entry.responses.iter().map(&matches_response);
            let results = entry.cases.iter().map(&matches).chain(responses);
            for (case, _) in results.enumerate().filter(|(_, is_match)| *is_match) {
                self.unused_cases().remove(&(index, case));
                reason = reason.or(Some(entry.reason.as_str()));
            }
        }
        reason
    }

    /// Describes the user's cases that have accepted nothing so far.
    pub fn unused(&self) -> Vec<String> {
        self.unused_cases().values().cloned().collect()
    }

    fn unused_cases(&self) -> MutexGuard<'_, BTreeMap<Position, String>> {
        self.unused.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
