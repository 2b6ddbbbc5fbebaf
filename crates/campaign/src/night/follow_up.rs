//! Spends the end of a night on its open findings. `findings/follow_up.rs` decides each step.
//!
//! The most harmful finding goes first. Each gets half of the remaining time and the last one all of it,
//! and the turns repeat while time and work are left. Shrinking may take half of a turn before the first
//! attempt, so that one slow search cannot withhold the baseline's result.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rig::internal::plan::ClusterPlan;
use rig::internal::plan::durations::as_millis;
use rig::internal::plan::patch::options::ClusterOptions;
use rig::internal::process::exit::{Exit, Failure};
use rig::internal::process::interrupt::Interrupts;
use rig::internal::run::build::Build;
use tokio::task::spawn_blocking;
use tracing::info;

use super::cell::Cell;
use super::conclusion::settle;
use super::entry::Entry;
use super::kept::{Current, KeptBuilds};
use super::reproducer::Shrinking;
use super::run::Night;
use super::store::Manifest;
use super::suite::FollowUpPlan;
use super::summary::Frame;
use crate::bisect::{Batch, Subject};
use crate::findings::{FollowUp, Ledger, MAX_ATTEMPTS, Task, Tracked, Tried, Which, digest};
use crate::known::LastDay;
use crate::result::LOST_WRITE;
use crate::runner::compress;

/// A shorter turn would not complete one attempt of `shrink`.
const MIN_SHRINK_TIME: Duration = Duration::from_secs(15);

/// What a night needs to follow up its findings.
#[derive(Debug)]
pub struct FollowUps {
    results: PathBuf,
    kept: KeptBuilds,
    baseline: Option<Tried>,
    accepts_baseline: bool,
}

/// Returns the build of each system. Cells with an upgrade have two, and cannot be followed up.
fn current<'a>(cells: &'a [Cell], manifest: &'a Manifest) -> Vec<Current<'a>> {
    let mut all: Vec<Current<'_>> = Vec::new();
    for Cell { info, cluster, .. } in cells.iter().filter(|it| it.cluster.upgrade.is_none()) {
        if let Some(build) = manifest.software.of_cell(&info.name)
            && all.iter().all(|it| it.system != info.system)
        {
            all.push(Current { system: &info.system, cluster, build });
        }
    }
    all
}

/// Installs and identifies the build that the `--system` value selects. Blocks the thread.
pub(super) fn identify(system: &str) -> Result<Build, Failure> {
    let options = ClusterOptions { system: Some(system.to_owned()), ..ClusterOptions::default() };
    Build::installed(&ClusterPlan::from_args(&options)?)
}

/// Keeps the builds of `manifest` within half of `quota_bytes`. Blocks the thread.
pub(super) fn keep_builds(
    results: &Path,
    (cells, manifest): (&[Cell], &mut Manifest),
    quota_bytes: u64,
) -> Result<KeptBuilds, Failure> {
    let ledger = Ledger::read(results)?;
    let open = ledger.findings().into_iter().filter(|it| it.is_open());
    let needed: Vec<_> =
        open.filter_map(|it| it.follow_up.as_ref()).flat_map(FollowUp::needed_builds).collect();
    let current = current(cells, manifest);
    let kept = KeptBuilds::update(results, &current, &needed, quota_bytes / 2)?;
    let omitted = kept
        .omitted(&current)
        .map(|it| format!("the bisection of {it}, whose builds exceed half of --keep"));
    let omitted: Vec<_> = omitted.collect();
    manifest.omitted.extend(omitted);
    Ok(kept)
}

impl FollowUps {
    /// Identifies the baseline, keeps the builds, and withdraws what another baseline has accepted.
    /// Returns `None` if the night follows up nothing. Blocks the thread.
    ///
    /// # Errors
    /// The baseline does not exist, or a file cannot be written.
    pub fn prepare(
        plan: &FollowUpPlan,
        results: &Path,
        (cells, manifest): (&[Cell], &mut Manifest),
        quota_bytes: u64,
    ) -> Result<Option<Self>, Failure> {
        if manifest.shard.is_some() {
            let reason = "the follow-up of findings, which needs a night without shards";
            manifest.omitted.extend(plan.is_wanted().then(|| reason.to_owned()));
            return Ok(None);
        }
        let baseline = match plan.baseline.as_ref().map(|system| (system, identify(system))) {
            Some((system, Ok(build))) => Some(Tried::new(system.clone(), build)),
            Some((system, Err(Failure { exit: Exit::Unavailable, message }))) => {
                let reason = message.split_whitespace().collect::<Vec<_>>().join(" ");
                manifest.omitted.insert(format!("the baseline {system} ({reason})"));
                None
            }
            Some((_, Err(failure))) => {
                return Err(Failure { message: format!("baseline: {failure}"), ..failure });
            }
            None => None,
        };
        let is_only = |it: &&String| cells.iter().all(|cell| cell.info.system == **it);
        let unused = plan.baseline.iter().filter(is_only);
        manifest
            .omitted
            .extend(unused.map(|it| format!("a baseline, because {it} is the only system")));
        let accepted =
            baseline.as_ref().filter(|_| plan.accepts_baseline).map(|it| it.build.identity());
        Ledger::update(results, |ledger| {
            // Another suite may share the ledger.
            let own = ledger
                .findings_mut()
                .filter(|it| cells.iter().any(|cell| cell.info.system == it.system));
            own.for_each(|it| it.withdraw_other_baseline(accepted.as_deref()));
            Ok(())
        })?;
        if !plan.is_wanted() {
            return Ok(None);
        }
        let kept = keep_builds(results, (cells, manifest), quota_bytes)?;
        Ok(Some(Self {
            results: results.to_owned(),
            kept,
            baseline,
            accepts_baseline: plan.accepts_baseline,
        }))
    }

    /// Returns the disk space of the kept builds.
    pub fn bytes(&self) -> u64 {
        self.kept.bytes()
    }

    /// Follows up the findings of a concluded night, and decides `tonight` again after an acceptance.
    ///
    /// # Errors
    /// The rig itself failed.
    pub async fn run(
        &self,
        night: &Night,
        tonight: &mut [Entry],
        mut frame: Frame,
        interrupts: &Interrupts,
    ) -> Result<Frame, Failure> {
        let started = Instant::now();
        let left_ms = night.manifest.budget_ms.saturating_sub(frame.spent_ms);
        let deadline = started + Duration::from_millis(left_ms.min(night.follow_up_ms));
        let (mut accepted, mut has_progressed) = (BTreeSet::new(), true);
        loop {
            let pending = Ledger::update(&self.results, |ledger| Ok(self.begin(ledger, night)))?;
            if !std::mem::take(&mut has_progressed) {
                break;
            }
            for (position, tracked) in pending.iter().enumerate() {
                let left = deadline.saturating_duration_since(Instant::now());
                let end =
                    Instant::now() + if position + 1 < pending.len() { left / 2 } else { left };
                let cell = night.cells.iter().find(|it| it.info.system == tracked.system);
                let jvm_options = cell.map_or(&[][..], |it| &it.cluster.jvm_options);
                let turn = Turn { all: self, tracked, jvm_options, end, deadline, interrupts };
                has_progressed |= turn.take().await?;
            }
            let accept =
                |ledger: &mut Ledger| Ok(self.accept(ledger, &night.manifest, &mut accepted));
            if Ledger::update(&self.results, accept)? {
                frame = settle(&self.results, &night.manifest, tonight, &night.nights, frame)?;
                has_progressed = true;
            }
        }
        let spent_ms = frame.spent_ms + as_millis(started.elapsed());
        Ok(Frame { spent_ms, ledger: Ledger::read(&self.results)?, ..frame })
    }

    /// Starts the missing follow-ups. Returns the findings with work left, most harmful first.
    fn begin(&self, ledger: &mut Ledger, night: &Night) -> Vec<Tracked> {
        let (current, mut pending) = (current(&night.cells, &night.manifest), Vec::new());
        for tracked in ledger.findings_mut().filter(|it| it.is_open()) {
            let Some(Current { system, cluster, build }) =
                current.iter().find(|it| it.system == tracked.system)
            else {
                continue;
            };
            // The attempts cannot continue without their build, so they start over on the current one.
            let is_gone = |it: &FollowUp| {
                !it.own.build.is_same(build) && self.kept.system_of(&it.own.build).is_none()
            };
            tracked
                .follow_up
                .take_if(|it| is_gone(it) && (!it.is_finished() || it.own.trial.is_unusable));
            let own = Tried::new(cluster.system_value(), (*build).clone());
            if tracked.follow_up.is_none()
                && tracked.begin_follow_up(own, self.kept.before(system, build))
            {
                // Ignore the error: only a finding that is back has files.
                let _ = fs::remove_dir_all(self.results.join(FollowUp::dir(&tracked.id)));
            }
            let Some(follow_up) = &mut tracked.follow_up else { continue };
            follow_up.set_baseline(self.baseline.as_ref().filter(|it| it.trial.system != *system));
            if !follow_up.is_finished() {
                pending.push(tracked.clone());
            }
        }
        pending.sort_by_key(|it| (it.class, !it.anomalies.contains(LOST_WRITE), it.state()));
        pending
    }

    /// Accepts the findings that the baseline has, and returns true if there were any. `done` has the runs
    /// that were accepted tonight, so that the night ends even if an acceptance does not cover its run.
    fn accept(
        &self,
        ledger: &mut Ledger,
        manifest: &Manifest,
        done: &mut BTreeSet<(String, PathBuf)>,
    ) -> bool {
        let (before, until) = (done.len(), LastDay::of_default_acceptance());
        let is_own = |it: &Tracked| manifest.cells.iter().any(|cell| cell.system == it.system);
        for tracked in ledger.findings_mut().filter(|it| self.accepts_baseline && is_own(it)) {
            let key = (
                tracked.id.clone(),
                tracked.follow_up.as_ref().map(|it| it.run.clone()).unwrap_or_default(),
            );
            if !done.contains(&key)
                && tracked
                    .accept_as_in_baseline(manifest.begun_at.get(..10).unwrap_or_default(), until)
            {
                info!("finding {} is accepted, because the baseline has it too", tracked.id);
                done.insert(key);
            }
        }
        done.len() > before
    }
}

/// The time of one finding.
struct Turn<'a> {
    all: &'a FollowUps,
    tracked: &'a Tracked,
    jvm_options: &'a [String],
    /// No task starts after this.
    end: Instant,
    /// An attempt may outlast the turn, but not this.
    deadline: Instant,
    interrupts: &'a Interrupts,
}

impl Turn<'_> {
    /// Does the finding's tasks until the turn ends. Returns true if any had a result.
    async fn take(&self) -> Result<bool, Failure> {
        let Some(mut follow_up) = self.tracked.follow_up.clone() else { return Ok(false) };
        let (mut has_progressed, mut may_shrink) = (false, true);
        while let Some(task) = follow_up.next(may_shrink)
            && Instant::now() < self.end
            && !self.interrupts.is_stopped()
        {
            let Some(system) = self.locate(&mut follow_up, task).await else {
                if follow_up.own.trial.is_unusable {
                    follow_up.problem.clone_from(&follow_up.own.trial.problem);
                }
                self.store(Some(&follow_up))?;
                continue;
            };
            match task {
                Task::DiscardTest => follow_up.discard_test(),
                Task::Shrink => {
                    may_shrink = false;
                    let left = self.end.saturating_duration_since(Instant::now());
                    let budget = if follow_up.own.trial.attempts() == 0 { left / 2 } else { left };
                    if budget < MIN_SHRINK_TIME {
                        continue;
                    }
                    info!(
                        "finding {}: looking for a shorter test (limit: {} s)",
                        self.tracked.id,
                        budget.as_secs()
                    );
                    let (results, id, jvm_options) =
                        (&self.all.results, &self.tracked.id, self.jvm_options);
                    Shrinking { results, id, system: &system, jvm_options, budget }
                        .run(&mut follow_up, self.interrupts)
                        .await;
                }
                Task::Try(which) if self.attempt(&mut follow_up, which, &system).await? => {}
                Task::Try(_) => break,
            }
            has_progressed = true;
            self.store(Some(&follow_up))?;
        }
        Ok(has_progressed)
    }

    /// Returns the value of `--system` for the build of `task`, or marks that build as unusable.
    async fn locate(&self, follow_up: &mut FollowUp, task: Task) -> Option<String> {
        let which = if let Task::Try(which) = task { which } else { Which::Own };
        let Tried { build, trial } = follow_up.tried_mut(which)?;
        let kept = self.all.kept.system_of(build).filter(|_| which != Which::Baseline);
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

    /// Runs one batch of attempts. Returns false if the deadline or a signal left it without a result.
    async fn attempt(
        &self,
        follow_up: &mut FollowUp,
        which: Which,
        system: &str,
    ) -> Result<bool, Failure> {
        let (results, id) = (&self.all.results, &self.tracked.id);
        let subject = Subject::of_follow_up(results, id, follow_up)
            .and_then(|it| it.with_jvm_options(self.jvm_options));
        let subject = match subject {
            Ok(subject) => subject,
            Err(failure) => {
                follow_up.problem = Some(failure.message);
                return Ok(true);
            }
        };
        let Some(Tried { build, trial }) = follow_up.tried_mut(which) else { return Ok(false) };
        let dir = results.join(FollowUp::dir(id)).join(digest(&build.identity()));
        let (before, deadline) = (trial.attempts(), Some(self.deadline));
        let batch = Batch {
            subject: &subject,
            max_attempts: MAX_ATTEMPTS,
            jobs: None,
            deadline,
            interrupts: self.interrupts,
        };
        let role = if which == Which::Baseline { "the baseline, " } else { "" };
        batch.run((system, &format!("finding {id} on {role}{build}")), trial, &dir).await?;
        // Ignore the errors, which only cost space. The night has its own evidence of the other builds.
        let _ = if which == Which::Baseline {
            compress(&dir, deadline)
        } else {
            fs::remove_dir_all(&dir)
        };
        Ok(trial.attempts() > before || trial.is_unusable)
    }

    fn store(&self, follow_up: Option<&FollowUp>) -> Result<(), Failure> {
        Ledger::update(&self.all.results, |ledger| {
            let own = ledger.findings_mut().filter(|it| it.id == self.tracked.id);
            own.for_each(|it| it.follow_up = follow_up.cloned());
            Ok(())
        })
    }
}
