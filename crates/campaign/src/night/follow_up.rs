//! Spends a part of a night on its open findings. `findings/follow_up.rs` decides each step.
//!
//! Each [`Stage`] is finished for all findings before the next one begins, so that no slow search can
//! withhold the baseline's result. The most harmful finding goes first. Each gets half of the remaining
//! time and the last one all of it, and the turns repeat while time and work are left.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rig::plan::syntax::durations::as_millis;
use rig::process::exit::{Exit, Failure};
use rig::process::interrupt::Interrupts;
use tracing::info;

use super::case::{Kind, TestCase};
use super::conclusion::settle;
use super::entry::Entry;
use super::origin::Origin;
use super::run::Night;
use super::store::Manifest;
use super::suite::FollowUpPlan;
use super::summary::Frame;
use super::turn::FindingTurn;
use crate::findings::{FollowUp, Register, Stage, Tracked, Tried};
use crate::follow_up::{Current, KeptBuilds, identify, is_same_system};
use crate::known::LastDay;
use crate::result::{LOST_WRITE, Outcome, Rate};

/// What a night needs to follow up its findings.
#[derive(Debug)]
pub struct FollowUps {
    results: PathBuf,
    kept: KeptBuilds,
    baseline: Option<Tried>,
    accepts_baseline: bool,
}

/// Returns the build of each system. Test cases with an upgrade have two, and cannot be followed up.
fn current<'a>(cases: &'a [TestCase], manifest: &'a Manifest) -> Vec<Current<'a>> {
    let mut all: Vec<Current<'_>> = Vec::new();
    for TestCase { info, cluster, .. } in cases.iter().filter(|it| it.cluster.upgrade.is_none()) {
        if let Some(build) = manifest.software.of_case(&info.name)
            && all.iter().all(|it| it.system != info.system)
        {
            all.push(Current { system: &info.system, cluster, build });
        }
    }
    all
}

/// Keeps the builds of `manifest` within half of `quota_bytes`. Blocks the thread.
pub(super) fn keep_builds(
    results: &Path,
    (cases, manifest): (&[TestCase], &mut Manifest),
    quota_bytes: u64,
) -> Result<KeptBuilds, Failure> {
    let register = Register::read(results)?;
    let open = register.findings().into_iter().filter(|it| it.is_open());
    let needed: Vec<_> =
        open.filter_map(|it| it.follow_up.as_ref()).flat_map(FollowUp::needed_builds).collect();
    let current = current(cases, manifest);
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
        (cases, manifest): (&[TestCase], &mut Manifest),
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
        let is_only = |it: &&String| cases.iter().all(|case| is_same_system(&case.info.system, it));
        let unused = plan.baseline.iter().filter(is_only);
        manifest
            .omitted
            .extend(unused.map(|it| format!("a baseline, because {it} is the only system")));
        let accepted =
            baseline.as_ref().filter(|_| plan.accepts_baseline).map(|it| it.build.identity());
        Register::update(results, |register| {
            // Another suite may share the register.
            let own = register
                .findings_mut()
                .filter(|it| cases.iter().any(|case| case.info.system == it.system));
            own.for_each(|it| it.withdraw_other_baseline(accepted.as_deref()));
            Ok(())
        })?;
        if !plan.is_wanted() {
            return Ok(None);
        }
        let kept = keep_builds(results, (cases, manifest), quota_bytes)?;
        Ok(Some(Self {
            results: results.to_owned(),
            kept,
            baseline,
            accepts_baseline: plan.accepts_baseline,
        }))
    }

    /// Returns the disk space of the kept builds.
    pub(super) fn bytes(&self) -> u64 {
        self.kept.bytes()
    }

    /// Follows up the findings of a concluded night, and decides it again after each round of turns.
    ///
    /// # Errors
    /// The rig itself failed.
    pub(super) async fn run(
        &self,
        (night, tonight): (&Night, &mut [Entry]),
        mut frame: Frame,
        allowance_ms: u64,
        interrupts: &Interrupts,
    ) -> Result<Frame, Failure> {
        let started = Instant::now();
        let deadline = started + Duration::from_millis(allowance_ms);
        let mut accepted = BTreeSet::new();
        loop {
            let pending = Register::update(&self.results, |register| {
                Ok(self.begin(register, night, tonight))
            })?;
            let mut has_progressed = false;
            for stage in Stage::ALL {
                let is_due = |it: &&Tracked| it.follow_up.iter().any(|it| it.next(stage).is_some());
                let due: Vec<_> = pending.iter().filter(is_due).collect();
                for (position, tracked) in due.iter().enumerate() {
                    let left = deadline.saturating_duration_since(Instant::now());
                    let end =
                        Instant::now() + if position + 1 < due.len() { left / 2 } else { left };
                    let (results, kept, frame) = (&*self.results, &self.kept, &frame);
                    let turn = FindingTurn {
                        results,
                        kept,
                        night,
                        frame,
                        tracked,
                        end,
                        deadline,
                        interrupts,
                    };
                    has_progressed |= turn.take(stage).await?;
                }
                if has_progressed {
                    break;
                }
            }
            frame = settle(&self.results, &night.manifest, tonight, &night.nights, frame)?;
            let accept =
                |register: &mut Register| Ok(self.accept(register, &night.manifest, &mut accepted));
            if Register::update(&self.results, accept)? {
                frame = settle(&self.results, &night.manifest, tonight, &night.nights, frame)?;
            } else if !has_progressed {
                break;
            }
        }
        Ok(Frame { spent_ms: frame.spent_ms + as_millis(started.elapsed()), ..frame })
    }

    /// Starts the missing follow-ups. Returns the findings with work left, most harmful first.
    fn begin(&self, register: &mut Register, night: &Night, tonight: &[Entry]) -> Vec<Tracked> {
        let (current, mut pending) = (current(&night.cases, &night.manifest), Vec::new());
        for tracked in register.findings_mut().filter(|it| it.is_open()) {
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
            // The former steps of a test case would fail tonight's build for something that it no
            // longer runs.
            let is_outdated = |run: &Path| {
                // Ignore the error: the finding's turn reports it.
                let origin = Origin::of(&self.results, run).ok().flatten();
                origin.is_some_and(|it| it.has_changed(&night.manifest))
            };
            tracked.follow_up.take_if(|it| {
                it.own.build.is_same(build) && !it.is_finished() && is_outdated(&it.run)
            });
            if tracked.follow_up.is_none() && is_outdated(tracked.run()) {
                tracked.start_over();
                continue;
            }
            let own = Tried::new(cluster.system_value(), (*build).clone());
            if tracked.follow_up.is_none()
                && tracked.begin_follow_up(own, self.kept.before(system, build))
            {
                // Ignore the error: only a finding that is back has files.
                let _ = fs::remove_dir_all(self.results.join(FollowUp::dir(&tracked.id)));
                // Ignore the error: the finding's turn reports it.
                if let Ok(Some(origin)) = Origin::of(&self.results, tracked.run()) {
                    add_evidence(tracked, &origin.entry, night, tonight);
                }
            }
            let Some(follow_up) = &mut tracked.follow_up else { continue };
            follow_up.set_baseline(
                self.baseline.as_ref().filter(|it| !is_same_system(&it.trial.system, system)),
            );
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
        register: &mut Register,
        manifest: &Manifest,
        done: &mut BTreeSet<(String, PathBuf)>,
    ) -> bool {
        let (before, until) = (done.len(), LastDay::of_default_acceptance());
        let is_own = |it: &Tracked| manifest.has_system(&it.system);
        for tracked in register.findings_mut().filter(|it| self.accepts_baseline && is_own(it)) {
            let key = (
                tracked.id.clone(),
                tracked.follow_up.as_ref().map_or_default(|it| it.run.clone()),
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

/// Gives a new follow-up of the run `first` what the nights have already shown.
fn add_evidence(tracked: &mut Tracked, first: &Entry, night: &Night, tonight: &[Entry]) {
    let is_alike = |it: &&Entry| {
        it.case == first.case && it.configs == night.manifest.configs() && it.outcome.is_judged()
    };
    let shows = |it: &Entry| it.assessment.violations().any(|it| tracked.includes(it));
    // The other seeds of a test case are other steps, and may have a much lower rate. A session of rounds is
    // not the lane that the follow-up repeats.
    let is_rounds = night.cases.iter().any(|it| it.name() == first.case && it.kind == Kind::Rounds);
    let always = tonight.iter().filter(is_alike).all(shows);
    let has_same_steps =
        |it: &&Entry| !is_rounds && (always || it.is_scenario || it.seed == first.seed);
    let rate = |it: &Entry| {
        let is_evidence = shows(it) || it.outcome == Outcome::Passed;
        Rate { hits: shows(it).into(), runs: is_evidence.into() }
    };
    let own_runs = Rate::sum(tonight.iter().filter(is_alike).filter(has_same_steps).map(rate));
    let Some(follow_up) = &mut tracked.follow_up else { return };
    follow_up.own_runs = own_runs;
    for Tried { build, trial } in &mut follow_up.earlier {
        let is_on_build = |it: &&Entry| it.build.as_ref().is_some_and(|it| build.is_shown_as(it));
        let mut runs =
            night.nights.iter().flatten().filter(is_alike).filter(is_on_build).peekable();
        trial.has_passed_night =
            runs.peek().is_some() && runs.all(|it| it.outcome != Outcome::Failed);
    }
    if !first.is_scenario {
        follow_up.give_head_start(first.took_ms);
    }
}
