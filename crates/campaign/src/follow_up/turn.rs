//! Does the tasks of one follow-up for a limited time, and stores it after each.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use rig::store::build::Build;
use tokio::task::spawn_blocking;
use tracing::info;

use super::followed::Followed;
use super::reproducer::{Shrinking, write_if_short};
use super::systems::identify;
use crate::bisect::{Attempted, Batch, Subject};
use crate::findings::{FollowUp, Located, MAX_ATTEMPTS, Stage, Task, Tried, Which, digest};
use crate::known::KnownIssues;
use crate::result::bisection::Trial;
use crate::result::{RunRecord, Target};
use crate::runner::{Concurrency, compress, strip};

/// A shorter turn would not complete one attempt of `shrink`.
const MIN_SHRINK_TIME: Duration = Duration::from_secs(15);
/// The attempts in which a test must show its finding. `shrink` has confirmed it for half of them.
const TEST_ATTEMPTS: u32 = 6;

/// The night or the command for which a follow-up works.
pub(crate) trait Owner {
    /// Returns the value of `--system` that runs the build of `tried`, or the reason why none does.
    async fn locate(&self, tried: &Tried, which: Which) -> Result<String, String>;

    /// Returns the run to shrink, and its violation. May block the thread.
    fn violation(&self, follow_up: &FollowUp) -> Result<Located, Failure>;

    fn store(&self, follow_up: &FollowUp) -> Result<(), Failure>;

    /// Returns the directory and the known issues of the attempts on `build`, if they are the owner's runs.
    fn runs_on(&self, _build: &Build) -> Option<(PathBuf, KnownIssues)> {
        None
    }

    /// Takes such a run, which has looked for `target`.
    fn add_run(&self, _record: RunRecord, _target: &Target) -> Result<(), Failure> {
        Ok(())
    }

    /// Returns what to do when `shrink` is due on `build`, or `None` if nothing may be done.
    fn instead_of_shrink(&self, _build: &Build) -> Option<Task> {
        Some(Task::Shrink)
    }
}

/// Returns `system` if it still selects `build`.
pub(crate) async fn verified(system: String, build: &Build) -> Result<String, String> {
    let named = system.clone();
    let found = spawn_blocking(move || identify(&named)).await.ok().and_then(Result::ok);
    // The rig's own image of a release has no files on the host.
    let is_release = build.sha256.is_none() && !system.contains('@');
    let is_same = found.is_some_and(|it| it.is_same(build) || is_release);
    is_same.then_some(system).ok_or_else(|| "the build has been replaced or removed".to_owned())
}

pub(crate) struct Turn<'a, O> {
    pub(crate) owner: &'a O,
    pub(crate) followed: &'a Followed,
    pub(crate) jvm_options: &'a [String],
    pub(crate) jobs: Concurrency,
    /// No task starts after this.
    pub(crate) end: Option<Instant>,
    /// An attempt may outlast the turn, but not this.
    pub(crate) deadline: Option<Instant>,
    pub(crate) interrupts: &'a Interrupts,
}

impl<O: Owner> Turn<'_, O> {
    /// Does the tasks up to `stage`, until the turn ends. Returns true if any had a result.
    pub(crate) async fn take(
        &self,
        follow_up: &mut FollowUp,
        stage: Stage,
    ) -> Result<bool, Failure> {
        let mut has_progressed = false;
        while let Some(task) = follow_up.next(stage)
            && !self.time_left().is_zero()
            && !self.interrupts.is_stopped()
        {
            let task = match task {
                Task::Shrink => {
                    self.owner.instead_of_shrink(&follow_up.own.build).map(|it| (it, true))
                }
                Task::Try(_) => Some((task, false)),
            };
            let Some((task, is_last)) = task else { break };
            let has_result = self.perform(follow_up, task).await?;
            if self.followed.is_scenario && follow_up.test.is_none() && follow_up.own.trial.is_bad()
            {
                follow_up.test = write_if_short(self.followed, follow_up)?;
            }
            self.owner.store(follow_up)?;
            has_progressed |= has_result;
            if !has_result || is_last {
                break;
            }
        }
        Ok(has_progressed)
    }

    fn time_left(&self) -> Duration {
        self.end.map_or(Duration::MAX, |it| it.saturating_duration_since(Instant::now()))
    }

    /// Returns false if the time or a signal left `task` without a result.
    async fn perform(&self, follow_up: &mut FollowUp, task: Task) -> Result<bool, Failure> {
        let which = if let Task::Try(which) = task { which } else { Which::Own };
        let Some(tried) = follow_up.tried_mut(which) else { return Ok(false) };
        match self.owner.locate(tried, which).await {
            Ok(system) if task == Task::Shrink => self.shrink(follow_up, &system).await,
            Ok(system) => self.attempt(follow_up, which, &system).await,
            Err(_) if self.interrupts.is_stopped() => Ok(false),
            Err(problem) => {
                (tried.trial.is_unusable, tried.trial.problem) = (true, Some(problem.clone()));
                if which == Which::Own {
                    follow_up.problem = Some(problem);
                }
                Ok(true)
            }
        }
    }

    fn subject(&self, follow_up: &FollowUp, runs_test: bool) -> Result<Subject, String> {
        let subject = if runs_test {
            Subject::of_test(follow_up, &self.followed.test_file())
        } else {
            Ok(Subject::of_followed(follow_up, self.followed.plan.clone()?))
        };
        subject.and_then(|it| it.with_jvm_options(self.jvm_options)).map_err(|it| it.message)
    }

    const fn batch<'a>(&'a self, subject: &'a Subject, known: KnownIssues) -> Batch<'a> {
        let (jobs, deadline, interrupts) = (self.jobs, self.deadline, self.interrupts);
        Batch { subject, max_attempts: MAX_ATTEMPTS, jobs, known, deadline, interrupts }
    }

    /// Repeats the run or its test in one batch of attempts.
    async fn attempt(
        &self,
        follow_up: &mut FollowUp,
        which: Which,
        system: &str,
    ) -> Result<bool, Failure> {
        let subject = match self.subject(follow_up, follow_up.runs_test) {
            Ok(subject) => subject,
            Err(problem) => {
                follow_up.problem = Some(problem);
                return Ok(true);
            }
        };
        // The attempts are numbered from 1 again when their steps change.
        let series = if follow_up.runs_test { "-test" } else { "" };
        let Some(Tried { build, trial }) = follow_up.tried_mut(which) else { return Ok(false) };
        let of_owner = self.owner.runs_on(build).filter(|_| which != Which::Baseline);
        let is_of_owner = of_owner.is_some();
        let (mut dir, known) = of_owner.unwrap_or_else(|| {
            (self.followed.dir.join(digest(&build.identity())), KnownIssues::default())
        });
        dir.as_mut_os_string().push(series);
        let role = if which == Which::Baseline { "the baseline, " } else { "" };
        let (before, name) = (trial.attempts(), format!("{} on {role}{build}", self.followed.name));
        let attempts = self.batch(&subject, known).run((system, &name), trial, &dir).await?;
        let has_result = trial.attempts() > before || trial.is_unusable;
        if is_of_owner {
            attempts
                .into_iter()
                .try_for_each(|it| self.owner.add_run(it.record, &subject.target))?;
        } else if which == Which::Baseline {
            self.add_to_baseline(follow_up, attempts, &dir);
        } else {
            // The failed run is the evidence, and earlier nights have their own.
            remove(&dir);
        }
        Ok(has_result)
    }

    fn add_to_baseline(&self, follow_up: &mut FollowUp, attempts: Vec<Attempted>, dir: &Path) {
        for Attempted { record, is_first } in attempts {
            if record.has_findings() {
                let findings = &record.assessment.findings;
                follow_up.compare_with_baseline(&self.followed.violations, findings);
            }
            if !is_first {
                strip(&record.dir);
            }
        }
        // Ignore the error, which only costs space.
        let _ = compress(dir, self.deadline);
        if !self.followed.trusts_test {
            follow_up.distrust_test();
        }
    }

    /// Looks for a shorter test than the run. Returns false if it could not begin.
    async fn shrink(&self, follow_up: &mut FollowUp, system: &str) -> Result<bool, Failure> {
        // The rest of the turn is for checking the test.
        let (available, wanted) = (self.time_left() / 10 * 9, follow_up.shrink_time_left());
        if available < MIN_SHRINK_TIME {
            return Ok(false);
        }
        let budget = wanted.clamp(MIN_SHRINK_TIME, available);
        info!("{}: looking for a short test (limit: {} s)", self.followed.name, budget.as_secs());
        let Self { followed, jvm_options, jobs, .. } = *self;
        let jobs = jobs.as_flag(followed.plan.as_ref().ok().map(|it| it.cluster.system));
        let shrinking = Shrinking { followed, system, jvm_options, budget, jobs };
        let violation = self.owner.violation(follow_up);
        match shrinking.run(follow_up, violation, self.interrupts).await {
            Some(test) => match self.check_test(follow_up, system).await? {
                Some(check) if check.reproduced > 0 => follow_up.set_test(test, check),
                Some(_) => {
                    follow_up.shrink_failure = Some("its scenario shows another defect".to_owned());
                }
                // The next turn resumes the finished search, and checks again.
                None => return Ok(false),
            },
            None if wanted <= available && !self.interrupts.is_stopped() => {
                follow_up.end_shrink_time();
            }
            None => {}
        }
        if follow_up.test.is_some() || follow_up.is_finished() {
            remove(&shrinking.dir());
        } else {
            // The next turn resumes the search. Ignore the error, which only costs space.
            let _ = compress(&shrinking.dir(), self.deadline);
        }
        Ok(true)
    }

    /// Runs the test until it has the finding, or returns `None` if the time has ended first. `shrink`
    /// follows a finding without a cause by its anomaly, which another defect can have too.
    async fn check_test(
        &self,
        follow_up: &FollowUp,
        system: &str,
    ) -> Result<Option<Trial>, Failure> {
        let mut trial = Trial::default();
        let Ok(subject) = self.subject(follow_up, true) else { return Ok(Some(trial)) };
        let dir = self.followed.dir.join("checking");
        let name = format!("the test of {}", self.followed.name);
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
        Ok(Some(trial))
    }
}

pub(crate) fn remove(dir: &Path) {
    // Ignore the error, which only costs space.
    let _ = fs::remove_dir_all(dir);
}
