//! One system's plans in a comparison, and its stored runs of them.

use std::fs::File;
use std::path::PathBuf;

use anyhow::Context as _;
use checkers::Validity;
use history::Event;
use nemesis::{Action, Step};
use rig::plan::{ClusterPlan, Plan};
use rig::process::exit::Failure;
use rig::store::build::Build;
use rig::store::{self, RunDir, TestFile};
use serde_json::json;

use super::timeline::Timeline;
use crate::migrate::COMPARED_BUILD;
use crate::runner::write_file;
use crate::stored_file;

/// The file with the build that a side played last.
const BUILD_FILE: &str = "build.json";

/// One system's part of a comparison.
pub struct Side {
    pub(super) name: String,
    pub(super) dir: PathBuf,
    /// One plan per scenario, in the same order on every side.
    pub(super) plans: Vec<Plan>,
    /// `None` for stored runs whose build is not recorded.
    pub(super) build: Option<Build>,
}

impl Side {
    /// Opens the side in `dir` for the runs of `build`, or else of the build that it played last.
    pub fn open(
        name: String,
        dir: PathBuf,
        mut plans: Vec<Plan>,
        build: Option<Build>,
    ) -> Result<Self, Failure> {
        for plan in &mut plans {
            // Only a proxy sees the errors that a client library retries.
            plan.cluster.client_proxies |= plan.program()?.steps.iter().any(is_fallible_send);
        }
        let file = dir.join(BUILD_FILE);
        let last = stored_file::read_if_intact(COMPARED_BUILD, &file)?;
        if let Some(build) = &build {
            write_file(&file, &json!(COMPARED_BUILD.stamp(build)).to_string())?;
        }
        Ok(Self { name, dir, plans, build: build.or(last) })
    }

    /// Returns the directory for `plan`, and its stored run. A run of another scenario, build,
    /// client or config keeps its directory, so that a mistaken `--resume` destroys no result.
    pub(super) fn locate(&self, plan: &Plan) -> (PathBuf, Option<RunDir>) {
        let (mut dir, mut number) = (self.dir.join(&plan.name), 1);
        loop {
            match store::newest(&dir).and_then(|run| Some((run.read_test().ok()?, run))) {
                None => return (dir, None),
                Some((stored, run)) if self.is_same_test(&stored, plan) => return (dir, Some(run)),
                Some(_) => number += 1,
            }
            dir = self.dir.join(format!("{}~{number}", plan.name));
        }
    }

    pub(super) fn stored(&self, plan: &Plan) -> Option<RunDir> {
        self.locate(plan).1
    }

    pub(super) fn needs_run(&self, plan: &Plan) -> bool {
        let verdict = self.stored(plan).and_then(|run| run.read_verdict().ok().flatten());
        verdict.is_none_or(|verdict| verdict.valid == Validity::Unknown)
    }

    /// Returns a stored rerun of `steps`, if it reached its end. Its verdict does not matter.
    pub(super) fn finished_rerun(&self, plan: &Plan, steps: &[Step]) -> Option<(RunDir, Timeline)> {
        let run = self.stored(plan)?;
        let timeline = read_timeline(&run, steps).ok()?;
        let has_ended = timeline.checkpoints.contains_key(&(steps.len() - 1));
        let is_complete = has_ended && run.read_verdict().is_ok_and(|it| it.is_some());
        (is_complete && timeline.missed_interception(steps).is_none()).then_some((run, timeline))
    }

    fn is_same_test(&self, test: &TestFile, plan: &Plan) -> bool {
        let stored = &test.plan;
        // The proxies only observe errors, so a run counts with or without them.
        let without_proxies = |plan: &Plan| -> ClusterPlan {
            let mut cluster = plan.cluster.clone();
            cluster.client_proxies = false;
            cluster
        };
        let has_build = |build: &Build| test.build.as_ref().is_some_and(|it| it.is_same(build));
        self.build.as_ref().is_none_or(has_build)
            && stored.steps() == plan.steps()
            && without_proxies(stored) == without_proxies(plan)
            && stored.client == plan.client
            && stored.topic_config == plan.topic_config
            && (&stored.lanes, stored.plain_lanes) == (&plan.lanes, plan.plain_lanes)
            && stored.queue == plan.queue
    }
}

/// Each system as the user named it, and its name without a version or a build.
pub(super) type Names<'a> = [[&'a str; 2]; 2];

pub(super) fn names(sides: [&Side; 2], scenario: usize) -> Names<'_> {
    sides.map(|side| [&*side.name, side.plans[scenario].cluster.system.name()])
}

/// Returns true for a send after whose failure the scenario goes on.
fn is_fallible_send(step: &Step) -> bool {
    matches!(step.action.request(), Action::Send { .. })
        && (step.may_fail || !matches!(step.action, Action::Send { must: true, .. }))
}

pub(super) fn read_timeline(run: &RunDir, steps: &[Step]) -> anyhow::Result<Timeline> {
    let read = || -> anyhow::Result<Timeline> {
        Ok(Timeline::new(steps, &Event::read_all(File::open(run.history())?)?)?)
    };
    read().with_context(|| format!("cannot read {}", run.history().display()))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn stored_run_is_reused_only_for_its_build() {
        let (dir, plan) = (tempfile::tempdir().unwrap(), Plan::default());
        let build = |hash| serde_json::from_value(json!({ "version": "1", "sha256": hash })).ok();
        let open = |build| Side::open("a".into(), dir.path().into(), Vec::new(), build).unwrap();
        let first = open(build("a")).locate(&plan).0;
        let mut test = TestFile::begin(plan.clone(), BTreeMap::new());
        test.build = build("a");
        RunDir::create(&first, "run").unwrap().write_test(&test).unwrap();
        assert!(open(None).stored(&plan).is_some());
        let (second, run) = open(build("b")).locate(&plan);
        assert!(run.is_none() && second != first);
        assert!(
            open(None).stored(&plan).is_none(),
            "--stored shows the build that was played last"
        );
        assert!(open(build("a")).stored(&plan).is_some());
    }
}
