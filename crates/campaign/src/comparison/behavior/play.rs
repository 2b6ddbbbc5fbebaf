//! Plays the runs and reruns that a comparison lacks.

use std::collections::BTreeSet;
use std::ops::ControlFlow::Continue;

use rig::plan::Plan;
use rig::process::exit::Failure;
use rig::process::interrupt::Interrupts;
use tracing::info;

use super::deliberate::Deliberate;
use super::outcome::Outcome;
use super::runs::{compare, unsupported};
use super::side::Side;
use crate::runner::{plan_job, repeat};

/// Plays runs, unless the comparison is of stored runs or was interrupted.
pub(super) struct Player {
    /// The number of concurrent runs. `None` plays nothing.
    jobs: Option<usize>,
    interrupts: Interrupts,
    /// The error of the first run whose cluster could not be started.
    pub(super) unavailable: Option<Failure>,
}

/// Plays each scenario that has no conclusive stored run, and then the reruns for its undecided
/// values.
pub(super) async fn play_missing(
    sides: &[Side],
    deliberate: &Deliberate,
    player: &mut Player,
) -> Result<(), Failure> {
    if !player.can_play() {
        return Ok(());
    }
    player.play(&missing_runs(sides)).await?;
    let scenarios = 0..sides[0].plans.len();
    let mut pairs: Vec<(usize, usize)> =
        (1..sides.len()).flat_map(|side| scenarios.clone().map(move |it| (side, it))).collect();
    let mut attempted = BTreeSet::new();
    // Each round plays one rerun per scenario, because a difference makes the others unnecessary.
    while !pairs.is_empty() && player.can_play() {
        let mut round = Vec::new();
        for (other, index) in std::mem::take(&mut pairs) {
            let (compared, missing) = compare([&sides[0], &sides[other]], index, deliberate)?;
            let before = round.len();
            for rerun in missing.iter().filter(|_| compared.outcome == Outcome::Undecided) {
                for side in [0, other] {
                    let plan = rerun.plan(&sides[side].plans[index]);
                    if sides[side].finished_rerun(&plan, &rerun.steps).is_none()
                        && attempted.insert((side, plan.name.clone()))
                    {
                        round.push((&sides[side], plan));
                    }
                }
                if round.len() > before {
                    pairs.push((other, index));
                    break;
                }
            }
        }
        if !round.is_empty() {
            info!("reruns that let undecided values settle: {}", round.len());
        }
        player.play(&round).await?;
    }
    Ok(())
}

fn missing_runs(sides: &[Side]) -> Vec<(&Side, Plan)> {
    let mut wanted = Vec::new();
    for (index, baseline) in sides[0].plans.iter().enumerate() {
        let mut plans: Vec<_> =
            sides.iter().map(|side| (side, side.plans[index].clone())).collect();
        plans.retain(|(_, plan)| unsupported(plan).is_none());
        if unsupported(baseline).is_none() && plans.len() > 1 {
            wanted.extend(plans);
        }
    }
    let (missing, reused): (Vec<_>, Vec<_>) =
        wanted.into_iter().partition(|(side, plan)| side.needs_run(plan));
    if !reused.is_empty() {
        let (reused, missing) = (reused.len(), missing.len());
        info!("stored runs that are reused, with their own seeds: {reused}; to play: {missing}");
    }
    missing
}

impl Player {
    pub(super) fn new(jobs: Option<usize>) -> Result<Self, Failure> {
        Ok(Self { jobs, interrupts: Interrupts::watch()?, unavailable: None })
    }

    pub(super) fn can_play(&self) -> bool {
        self.jobs.is_some() && !self.interrupts.is_stopped()
    }

    pub(super) async fn play(&mut self, runs: &[(&Side, Plan)]) -> Result<(), Failure> {
        let Self { jobs: Some(jobs), interrupts, unavailable } = self else { return Ok(()) };
        let mut finished = 0;
        // Create jobs lazily, because each one deletes the run that it replaces.
        let pending = runs
            .iter()
            .enumerate()
            .map(|(index, (side, plan))| Ok((index, plan_job(plan, side.locate(plan).0)?)));
        repeat(pending, *jobs, interrupts, |index, record| {
            let (side, plan) = &runs[index];
            finished += 1;
            let run = format!("{} on {}", plan.name, side.name);
            if record.outcome == crate::result::Outcome::Unavailable {
                let message = format!("{run}: {}", record.last_line);
                info!("{finished}/{}: {message}", runs.len());
                unavailable.get_or_insert(Failure::unavailable(message));
            } else {
                info!("{finished}/{}: {run} took {} s", runs.len(), record.took.as_secs());
            }
            if let Some(run) =
                side.stored(plan).filter(|_| !plan.keep_data && !record.has_findings())
            {
                run.remove_data();
            }
            Ok(Continue(()))
        })
        .await?;
        Ok(())
    }
}
