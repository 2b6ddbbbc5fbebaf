//! The time that one finding has in a night's follow-up.
//!
//! Invariant: a night that passes has not reproduced an open finding on its own build. Each attempt on
//! that build becomes an [entry](Entry) of the night. The candidates of `shrink` are other tests, so it
//! runs there only in a night that has had the finding.

use std::path::{Path, PathBuf};
use std::time::Instant;

use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store::build::Build;

use super::agenda::Planned;
use super::case::{Kind, TestCase};
use super::entry::{ATTEMPTS_DIR, Entry, Why};
use super::origin::Origin;
use super::run::{Night, entry};
use super::summary::Frame;
use crate::bisect::repeatable_plan;
use crate::findings::{
    FollowUp, Located, Register, Stage, Task, Tracked, Tried, Which, digest, locate,
};
use crate::follow_up::{Followed, KeptBuilds, Owner, Turn, remove, verified};
use crate::known::KnownIssues;
use crate::result::{Finding, Outcome, RunRecord, Target};
use crate::runner::{Concurrency, compress, strip};

pub(super) struct FindingTurn<'a> {
    pub(super) results: &'a Path,
    pub(super) kept: &'a KeptBuilds,
    pub(super) night: &'a Night,
    pub(super) frame: &'a Frame,
    pub(super) tracked: &'a Tracked,
    /// No task starts after this.
    pub(super) end: Instant,
    /// An attempt may outlast the turn, but not this.
    pub(super) deadline: Instant,
    pub(super) interrupts: &'a Interrupts,
}

/// A turn with the run that it repeats.
struct Repeating<'a> {
    turn: &'a FindingTurn<'a>,
    first: Entry,
    /// The directory of that run's evidence, relative to the results directory.
    run: PathBuf,
}

impl FindingTurn<'_> {
    /// Does the finding's tasks up to `stage`, until the turn ends. Returns true if any had a result.
    pub(super) async fn take(&self, stage: Stage) -> Result<bool, Failure> {
        let Self { results, tracked, interrupts, .. } = *self;
        let Some(mut follow_up) = tracked.follow_up.clone() else { return Ok(false) };
        let Some(Origin { entry: first, .. }) = Origin::of(results, &follow_up.run)? else {
            follow_up.problem = Some("the run of the finding is gone".to_owned());
            return self.store(&follow_up).map(|()| true);
        };
        // An attempt on tonight's build needs a test case for which it counts.
        if self.case_of(&first).is_none() && self.is_tonight(&follow_up.own.build) {
            return Ok(false);
        }
        let plan = follow_up.stored_run(results).and_then(|it| repeatable_plan(&it));
        let followed = Followed {
            name: format!("finding {}", tracked.id),
            title: tracked.headline(),
            dir: results.join(FollowUp::dir(&tracked.id)),
            plan: plan.map_err(|it| it.message),
            violations: first.assessment.violations().cloned().collect(),
            is_scenario: first.is_scenario,
            // The baseline's result can accept the finding.
            trusts_test: false,
        };
        let own = self.cases().next();
        let turn = Turn {
            owner: &Repeating { turn: self, first, run: follow_up.run.clone() },
            followed: &followed,
            jvm_options: own.map_or(&[], |it| &it.cluster.jvm_options),
            jobs: Concurrency::Slots(self.night.jobs),
            end: Some(self.end),
            deadline: Some(self.deadline),
            interrupts,
        };
        turn.take(&mut follow_up, stage).await
    }

    fn cases(&self) -> impl Iterator<Item = &TestCase> {
        self.night.cases.iter().filter(|it| it.info.system == self.tracked.system)
    }

    fn case_of(&self, run: &Entry) -> Option<&TestCase> {
        self.cases().find(|it| it.name() == run.case)
    }

    fn is_tonight(&self, build: &Build) -> bool {
        let software = &self.night.manifest.software;
        self.cases().filter_map(|it| software.of_case(it.name())).any(|it| it.is_same(build))
    }

    fn store(&self, follow_up: &FollowUp) -> Result<(), Failure> {
        Register::update(self.results, |register| {
            let own = register.findings_mut().filter(|it| it.id == self.tracked.id);
            own.for_each(|it| it.follow_up = Some(follow_up.clone()));
            Ok(())
        })
    }
}

impl Owner for Repeating<'_> {
    async fn locate(&self, Tried { build, trial }: &Tried, which: Which) -> Result<String, String> {
        let kept = self.turn.kept.system_of(build).filter(|_| which != Which::Baseline);
        verified(kept.unwrap_or_else(|| trial.system.clone()), build).await
    }

    fn violation(&self, follow_up: &FollowUp) -> Result<Located, Failure> {
        let FindingTurn { results, tracked, .. } = self.turn;
        let run = follow_up.stored_run(results)?;
        let whole = Located::of(run.path(), None);
        Ok(locate(results, &tracked.id, Some(run))?.unwrap_or(whole))
    }

    fn store(&self, follow_up: &FollowUp) -> Result<(), Failure> {
        self.turn.store(follow_up)
    }

    fn runs_on(&self, build: &Build) -> Option<(PathBuf, KnownIssues)> {
        let FindingTurn { night, frame, tracked, .. } = self.turn;
        self.turn.case_of(&self.first).filter(|_| self.turn.is_tonight(build))?;
        let series = format!("{}-{}", tracked.id, digest(&self.run.to_string_lossy()));
        Some((frame.dir.join(ATTEMPTS_DIR).join(series), night.manifest.known()))
    }

    /// Stores the attempt as a run of the test case of the run that it repeats.
    fn add_run(&self, mut record: RunRecord, target: &Target) -> Result<(), Failure> {
        let FindingTurn { results, night, frame, tracked, deadline, .. } = self.turn;
        let (first, dir, manifest) = (&self.first, record.dir.clone(), &night.manifest);
        let Some(case) = self.turn.case_of(first).filter(|_| !record.is_stopped()) else {
            remove(&dir);
            return Ok(());
        };
        // The first run is the second sighting that a timeout needs.
        let is_repeated = |it: &Finding| {
            target.is_shown_by(it)
                || first.assessment.violations().any(|own| own.identity() == it.identity())
        };
        record.confirm(None, &is_repeated, &|it| frame.known.matches(it));
        let planned = Planned { case: 0, seed: first.seed, why: Why::FailedLately, expected_ms: 0 };
        let mut stored = Entry {
            run: dir.strip_prefix(&frame.dir).unwrap_or(&dir).to_owned(),
            ended_ms: frame.spent_ms,
            build: manifest.build_of(case.name()),
            shown_build: manifest.shown_build_of(case.name()),
            configs: manifest.configs(),
            attempt_of: Some(tracked.id.clone()),
            ..entry(case, planned, record)
        };
        if case.kind == Kind::Rounds {
            stored.command = tracked.rerun(results);
        }
        if stored.outcome == Outcome::Passed {
            strip(&dir);
        } else {
            // Ignore the error, which only costs space.
            let _ = compress(&dir, Some(*deadline));
        }
        Ok(stored.write(&dir)?)
    }

    fn instead_of_shrink(&self, build: &Build) -> Option<Task> {
        let FindingTurn { frame, tracked, .. } = self.turn;
        if !self.turn.is_tonight(build) || tracked.is_seen_in(&frame.night) {
            return Some(Task::Shrink);
        }
        let is_tried = frame.attempts.iter().any(|it| it.attempt_of.as_ref() == Some(&tracked.id));
        (!is_tried).then_some(Task::Try(Which::Own))
    }
}
