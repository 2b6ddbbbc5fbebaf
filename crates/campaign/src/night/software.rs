//! The software under test: the flags that select it, and the builds that they resolve to.
//!
//! Invariants:
//! - Matrix test cases, scenarios and rounds get the same software flags of the suite. Their jobs
//!   and the commands that repeat them are built from the same [`Software`].
//! - The shards and the resumed parts of a night have the same hash for the same flags.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use rig::plan::options::patch::PlanPatch;
use rig::plan::syntax::flag::GivenFlag;
use rig::process::exit::Failure;
use rig::store::build::Build;
use serde::{Deserialize, Serialize};

use crate::runner::JobTemplate;

/// The options that select the nodes' software, how it is launched, and the client library.
pub(super) const OPTIONS: [&str; 10] = [
    "backend",
    "program",
    "kafka-home",
    "kafka-image",
    "stock-jvm",
    "jvm-option",
    "coverage",
    "node-log",
    "ready-limit",
    "client",
];

/// The flags that select the software under test.
#[derive(Clone, Debug)]
pub(super) struct Software(Vec<String>);

impl Software {
    /// Selects the [`OPTIONS`] among `flags`, and the options in `more`.
    pub(super) fn new(system: &str, flags: &[GivenFlag], more: &[&str]) -> Self {
        let is_selected = |flag: &&GivenFlag| OPTIONS.iter().chain(more).any(|it| *it == flag.name);
        let selected = flags.iter().filter(is_selected).flat_map(GivenFlag::words);
        Self(["--system", system].map(str::to_owned).into_iter().chain(selected).collect())
    }

    pub(super) fn patch(&self) -> Result<PlanPatch, Failure> {
        Ok(JobTemplate::read(&self.0)?.patch)
    }

    /// Returns the arguments that run `command` on this software.
    pub(super) fn command(&self, command: &[&str]) -> Vec<String> {
        command.iter().map(|word| (*word).to_owned()).chain(self.0.clone()).collect()
    }

    /// Returns a name that is the same on every host.
    pub(super) fn name(&self) -> String {
        self.0.join(" ")
    }
}

/// The builds of a night, by the flags that select them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Builds(BTreeMap<String, Tested>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Tested {
    #[serde(flatten)]
    build: Build,
    #[serde(rename = "cells")]
    cases: BTreeSet<String>,
}

impl Builds {
    /// Records that `case` tests `software`. Calls `identify` for the first such test case.
    pub(super) fn add(
        &mut self,
        software: &Software,
        case: &str,
        identify: impl FnOnce() -> Result<Build, Failure>,
    ) -> Result<(), Failure> {
        let tested = match self.0.entry(software.name()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(Tested { build: identify()?, cases: BTreeSet::new() }),
        };
        tested.cases.insert(case.to_owned());
        Ok(())
    }

    /// Returns true if the same flags select other files in `other`. Image IDs are not compared,
    /// because each host builds its own images.
    pub(super) fn conflicts_with(&self, other: &Self) -> bool {
        self.0.iter().any(|(name, own)| {
            other.0.get(name).is_some_and(|it| it.build.sha256 != own.build.sha256)
        })
    }

    /// Adds the builds of another shard.
    pub(super) fn merge(&mut self, other: &Self) {
        for (name, tested) in &other.0 {
            let own = self.0.entry(name.clone()).or_insert_with(|| tested.clone());
            own.cases.extend(tested.cases.iter().cloned());
        }
    }

    /// Returns a build whose files have been replaced since it was identified. Blocks the thread.
    pub(crate) fn replaced(&self) -> Option<&Build> {
        self.0.values().map(|tested| &tested.build).find(|build| build.has_changed())
    }

    pub(super) fn of_case(&self, case: &str) -> Option<&Build> {
        self.0.values().find(|tested| tested.cases.contains(case)).map(|tested| &tested.build)
    }

    /// Returns each build, with the flags that select it and its test cases.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &Build, &BTreeSet<String>)> {
        self.0.iter().map(|(flags, Tested { build, cases })| (flags.as_str(), build, cases))
    }
}
