//! The time that one finding has in a follow-up.
//!
//! Invariant: a night that passes has not reproduced an open finding on its own build. Each attempt on
//! that build becomes an [entry](Entry) of the night. The candidates of `shrink` are other tests, so it
//! runs there only in a night that has had the finding.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::run::build::Build;
use tokio::task::spawn_blocking;
use tracing::info;

use super::agenda::Planned;
use super::case::{Kind, TestCase};
use super::entry::{ATTEMPTS_DIR, Entry, Why};
use super::kept::KeptBuilds;
use super::origin::Origin;
use super::reproducer::{Shrinking, write_if_short};
use super::run::{Night, entry};
use super::summary::Frame;
use super::systems::identify;
use crate::bisect::{Attempted, Batch, Subject};
use crate::findings::{
    FollowUp, MAX_ATTEMPTS, Register, Stage, Task, Tracked, Tried, Which, digest,
};
use crate::known::KnownIssues;
use crate::result::bisection::Trial;
use crate::result::{Finding, Outcome, RunRecord};
use crate::runner::{compress, cpus, strip};

/// A shorter turn would not complete one attempt of `shrink`.
const MIN_SHRINK_TIME: Duration = Duration::from_secs(15);
/// The attempts in which a test must show its finding. `shrink` has confirmed it for half of them.
const TEST_ATTEMPTS: u32 = 6;

pub(super) struct Turn<'a> {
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

impl Turn<'_> {
    /// Does the finding's tasks up to `stage`, until the turn ends. Returns true if any had a result.
    pub(super) async fn take(&self, stage: Stage) -> Result<bool, Failure> {
        let Some(mut follow_up) = self.tracked.follow_up.clone() else { return Ok(false) };
        let Some(Origin { entry: first, .. }) = Origin::of(self.results, &follow_up.run)? else {
            follow_up.problem = Some("the run of the finding is gone".to_owned());
            return self.store(&follow_up).map(|()| true);
        };
        // An attempt on tonight's build needs a test case for which it counts.
        if self.case_of(&first).is_none() && self.is_tonight(&follow_up.own.build) {
            return Ok(false);
        }
        let mut has_progressed = false;
        while let Some(task) = follow_up.next(stage)
            && Instant::now() < self.end
            && !self.interrupts.is_stopped()
        {
            let which = if let Task::Try(which) = task { which } else { Which::Own };
            let has_result = match self.locate(&mut follow_up, which).await {
                None => {
                    if follow_up.own.trial.is_unusable {
                        follow_up.problem.clone_from(&follow_up.own.trial.problem);
                    }
                    true
                }
                Some(system) if task == Task::Shrink => {
                    self.shrink(&mut follow_up, &system, &first).await?
                }
                Some(system) => self.attempt(&mut follow_up, which, &system, &first).await?,
            };
            if first.is_scenario && follow_up.test.is_none() && follow_up.own.trial.is_bad() {
                follow_up.test = write_if_short(self.results, self.tracked, &follow_up)?;
            }
            self.store(&follow_up)?;
            has_progressed |= has_result;
            if !has_result || task == Task::Shrink {
                break;
            }
        }
        Ok(has_progressed)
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

    fn jvm_options(&self) -> &[String] {
        self.cases().next().map_or(&[], |it| &it.cluster.jvm_options)
    }

    /// Returns the value of `--system` for a build, or marks that build as unusable.
    async fn locate(&self, follow_up: &mut FollowUp, which: Which) -> Option<String> {
        let Tried { build, trial } = follow_up.tried_mut(which)?;
        let kept = self.kept.system_of(build).filter(|_| which != Which::Baseline);
        let system = kept.unwrap_or_else(|| trial.system.clone());
        let named = system.clone();
        let found = spawn_blocking(move || identify(&named)).await.ok().and_then(Result::ok);
        // The rig's own image of a release has no files on the host.
        if found.is_some_and(|it| {
            it.is_same(build) || (build.sha256.is_none() && !system.contains('@'))
        }) {
            return Some(system);
        }
        (trial.is_unusable, trial.problem) =
            (true, Some("the build has been replaced or removed".to_owned()));
        None
    }

    fn subject(&self, follow_up: &FollowUp, runs_test: bool) -> Result<Subject, Failure> {
        Subject::of_follow_up(self.results, &self.tracked.id, follow_up, runs_test)?
            .with_jvm_options(self.jvm_options())
    }

    /// Returns the number of concurrent attempts that the night's `--jobs` permits.
    fn jobs(&self) -> usize {
        let own = self.cases().next();
        (self.night.jobs / own.map_or(1, |it| self.night.weight_of(it))).min(cpus())
    }

    fn batch<'a>(&'a self, subject: &'a Subject, known: KnownIssues) -> Batch<'a> {
        let (deadline, interrupts) = (Some(self.deadline), self.interrupts);
        Batch {
            subject,
            max_attempts: MAX_ATTEMPTS,
            jobs: Some(self.jobs()),
            known,
            deadline,
            interrupts,
        }
    }

    /// Repeats the run `first` in one batch of attempts. Returns false if the deadline or a signal left it
    /// without a result.
    async fn attempt(
        &self,
        follow_up: &mut FollowUp,
        which: Which,
        system: &str,
        first: &Entry,
    ) -> Result<bool, Failure> {
        let id = &self.tracked.id;
        let subject = match self.subject(follow_up, follow_up.runs_test) {
            Ok(subject) => subject,
            Err(failure) => {
                follow_up.problem = Some(failure.message);
                return Ok(true);
            }
        };
        let series = format!("{id}-{}", digest(&follow_up.run.to_string_lossy()));
        let Some(Tried { build, trial }) = follow_up.tried_mut(which) else { return Ok(false) };
        let case =
            self.case_of(first).filter(|_| which != Which::Baseline && self.is_tonight(build));
        let (dir, known) = if case.is_some() {
            (self.frame.dir.join(ATTEMPTS_DIR).join(series), self.night.manifest.known())
        } else {
            let dir = self.results.join(FollowUp::dir(id)).join(digest(&build.identity()));
            (dir, KnownIssues::default())
        };
        let role = if which == Which::Baseline { "the baseline, " } else { "" };
        let (before, name) = (trial.attempts(), format!("finding {id} on {role}{build}"));
        let attempts = self.batch(&subject, known).run((system, &name), trial, &dir).await?;
        let has_result = trial.attempts() > before || trial.is_unusable;
        if let Some(case) = case {
            for Attempted { record, .. } in attempts {
                self.add_to_night(record, &subject, (first, case))?;
            }
        } else if which == Which::Baseline {
            let own: Vec<_> = first.assessment.violations().cloned().collect();
            for Attempted { record, is_first } in attempts {
                if record.has_findings() {
                    follow_up.compare_with_baseline(&own, &record.assessment.findings);
                }
                if !is_first {
                    strip(&record.dir);
                }
            }
            self.compress(&dir);
        } else {
            // Earlier nights have their own evidence.
            remove(&dir);
        }
        Ok(has_result)
    }

    /// Stores an attempt on tonight's build as a run of the `case` of the run that it repeats.
    fn add_to_night(
        &self,
        mut record: RunRecord,
        subject: &Subject,
        (first, case): (&Entry, &TestCase),
    ) -> Result<(), Failure> {
        let (dir, manifest) = (record.dir.clone(), &self.night.manifest);
        if record.is_stopped() {
            remove(&dir);
            return Ok(());
        }
        // The first run is the second sighting that a timeout needs.
        let is_repeated = |it: &Finding| {
            subject.target.is_shown_by(it)
                || first.assessment.violations().any(|own| own.identity() == it.identity())
        };
        record.confirm(None, &is_repeated, &|it| self.frame.known.matches(it));
        let planned = Planned { case: 0, seed: first.seed, why: Why::FailedLately, expected_ms: 0 };
        let mut stored = Entry {
            run: dir.strip_prefix(&self.frame.dir).unwrap_or(&dir).to_owned(),
            ended_ms: self.frame.spent_ms,
            build: manifest.build_of(case.name()),
            shown_build: manifest.shown_build_of(case.name()),
            configs: manifest.configs(),
            attempt_of: Some(self.tracked.id.clone()),
            ..entry(case, planned, record)
        };
        if case.kind == Kind::Rounds {
            stored.command = self.tracked.rerun(self.results);
        }
        if stored.outcome == Outcome::Passed {
            strip(&dir);
        } else {
            self.compress(&dir);
        }
        Ok(stored.write(&dir)?)
    }

    /// Looks for a shorter test than the run `first`. Returns false if it could not begin.
    async fn shrink(
        &self,
        follow_up: &mut FollowUp,
        system: &str,
        first: &Entry,
    ) -> Result<bool, Failure> {
        let (results, id) = (self.results, &self.tracked.id);
        if self.is_tonight(&follow_up.own.build) && !self.tracked.is_seen_in(&self.frame.night) {
            let is_tried = self.frame.attempts.iter().any(|it| it.attempt_of.as_ref() == Some(id));
            return Ok(!is_tried && self.attempt(follow_up, Which::Own, system, first).await?);
        }
        // The rest of the turn is for checking the test.
        let budget = self.end.saturating_duration_since(Instant::now()).mul_f64(0.9);
        if budget < MIN_SHRINK_TIME {
            return Ok(false);
        }
        info!("finding {id}: looking for a shorter test (limit: {} s)", budget.as_secs());
        let shrinking = Shrinking {
            results,
            id,
            system,
            jvm_options: self.jvm_options(),
            budget,
            jobs: self.jobs(),
        };
        if let Some(test) = shrinking.run(follow_up, self.interrupts).await {
            match self.is_shown_by_test(follow_up, system).await? {
                Some(true) => follow_up.test = Some(test),
                Some(false) => {
                    follow_up.shrink_failure = Some("its scenario shows another defect".to_owned());
                }
                // The next turn resumes the finished search, and checks again.
                None => return Ok(false),
            }
        }
        if follow_up.is_finished() {
            remove(&shrinking.dir());
        }
        Ok(true)
    }

    /// Returns whether the test has the finding, or `None` if the time has ended first. `shrink` follows
    /// a finding without a cause by its anomaly, which another defect can have too.
    async fn is_shown_by_test(
        &self,
        follow_up: &FollowUp,
        system: &str,
    ) -> Result<Option<bool>, Failure> {
        let Ok(subject) = self.subject(follow_up, true) else { return Ok(Some(false)) };
        let dir = self.results.join(FollowUp::dir(&self.tracked.id)).join("checking");
        let (name, mut trial) =
            (format!("the test of finding {}", self.tracked.id), Trial::default());
        while trial.reproduced == 0 && trial.attempts() < TEST_ATTEMPTS && !trial.is_unusable {
            let before = trial.attempts();
            self.batch(&subject, KnownIssues::default())
                .run((system, &name), &mut trial, &dir)
                .await?;
            remove(&dir);
            if trial.attempts() == before && !trial.is_unusable {
                return Ok(None);
            }
        }
        Ok(Some(trial.reproduced > 0))
    }

    fn compress(&self, dir: &Path) {
        // Ignore the error, which only costs space.
        let _ = compress(dir, Some(self.deadline));
    }

    fn store(&self, follow_up: &FollowUp) -> Result<(), Failure> {
        Register::update(self.results, |register| {
            let own = register.findings_mut().filter(|it| it.id == self.tracked.id);
            own.for_each(|it| it.follow_up = Some(follow_up.clone()));
            Ok(())
        })
    }
}

fn remove(dir: &Path) {
    // Ignore the error, which only costs space.
    let _ = fs::remove_dir_all(dir);
}
