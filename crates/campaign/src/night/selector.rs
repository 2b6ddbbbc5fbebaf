//! The `[[without]]` and `[[optional]]` tables of a suite.

use std::collections::BTreeSet;

use cluster::no_such;
use rig::plan::nodes::system::parse_system;
use rig::process::exit::Failure;
use serde::Deserialize;

use super::case::{Kind, Prerequisite, TestCase};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Axis {
    Workload,
    Fault,
    Setting,
    Scenario,
    Bug,
}

/// A test case with the names that select it.
pub(super) struct Labelled {
    pub(super) case: TestCase,
    pub(super) labels: Vec<(Axis, String)>,
}

/// A pattern of test cases. A key that is not given matches every test case.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Selector {
    systems: Option<String>,
    workloads: Option<String>,
    faults: Option<String>,
    settings: Option<String>,
    scenarios: Option<String>,
    bugs: Option<String>,
    needs: Option<Prerequisite>,
    /// False selects the releases that the rig downloads, and true every other build.
    own_build: Option<bool>,
}

impl Selector {
    fn labels(&self) -> impl Iterator<Item = (Axis, String)> {
        let keys = [
            (Axis::Workload, &self.workloads),
            (Axis::Fault, &self.faults),
            (Axis::Setting, &self.settings),
            (Axis::Scenario, &self.scenarios),
            (Axis::Bug, &self.bugs),
        ];
        keys.into_iter().filter_map(|(axis, name)| Some((axis, name.clone()?)))
    }

    /// Rejects a name that the suite does not define, because it would select nothing.
    pub(super) fn validate(
        &self,
        systems: &[String],
        defined: &[(Axis, String)],
    ) -> Result<(), Failure> {
        if let Some(system) = self.systems.as_ref().filter(|system| !systems.contains(system)) {
            // A suite can keep patterns for a system that it no longer runs, but a different
            // version of one that it does run is a mistake.
            let (kind, _) = parse_system(system)?;
            if systems.iter().any(|other| parse_system(other).is_ok_and(|it| it.0 == kind)) {
                let names = systems.iter().map(String::as_str);
                return Err(Failure::bad_data(no_such("system", system, names)));
            }
        }
        let Some((axis, name)) = self.labels().find(|label| !defined.contains(label)) else {
            return Ok(());
        };
        let what = format!("{axis:?}").to_lowercase();
        let names: BTreeSet<&str> =
            defined.iter().filter(|it| it.0 == axis).map(|it| it.1.as_str()).collect();
        Err(Failure::bad_data(if names.is_empty() {
            format!("unknown {what} `{name}`; the suite has no {what}s")
        } else {
            no_such(&what, &name, names)
        }))
    }

    pub(super) fn matches(&self, Labelled { case, labels }: &Labelled) -> bool {
        self.matches_names(&case.info.system, labels)
            && self.needs.is_none_or(|it| case.needs(it))
            && self.own_build.is_none_or(|it| it == case.cluster.has_own_build())
    }

    /// Returns true if, as a `[[without]]` table, this removes `labelled`. A table with only
    /// matrix keys leaves scenarios and bugs alone.
    pub(super) fn excludes(&self, labelled: &Labelled) -> bool {
        let is_general = self.scenarios.is_some() || self.bugs.is_some() || self.needs.is_some();
        (is_general || labelled.case.kind == Kind::Test) && self.matches(labelled)
    }

    /// Returns true if the names alone exclude a matrix test case, whose flags may then be invalid.
    pub(super) fn excludes_names(&self, system: &str, labels: &[(Axis, String)]) -> bool {
        self.needs.is_none() && self.own_build.is_none() && self.matches_names(system, labels)
    }

    fn matches_names(&self, system: &str, labels: &[(Axis, String)]) -> bool {
        self.systems.as_ref().is_none_or(|name| name == system)
            && self.labels().all(|label| labels.contains(&label))
    }
}
