//! Runs the candidates of `shrink` on real clusters, and stores the results so that it can resume.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use rig::internal::plan::Plan;
use rig::internal::plan::patch::PlanPatch;
use rig::internal::process::exit::Failure;
use rig::internal::run::build::Build;
use rig::internal::run::store::{read_json, write_json};
use rig::internal::scenario::Scenario;
use serde::{Deserialize, Serialize};

use super::attempts::{Attempts, Results, Tally};
use super::reduce::HOST_OPTIONS;
use super::search::{Purpose, Trial, Trials};

const STATE_FILE: &str = "shrink.json";

/// The stored state of a search. The trial results are enough to resume it, because the search is
/// otherwise deterministic.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct State {
    /// The TOML source of the smallest scenario. Only earlier releases store it.
    #[serde(skip_serializing_if = "Option::is_none")]
    best: Option<String>,
    trials: BTreeMap<String, Tally>,
    /// The build on which the trials ran. Earlier releases do not store it.
    #[serde(skip_serializing_if = "Option::is_none")]
    build: Option<Build>,
}

impl State {
    fn set_build(&mut self, build: &Build) {
        if self.build.replace(build.clone()).is_some_and(|stored| !stored.is_same(build)) {
            self.trials.clear();
        }
    }
}

/// Runs each candidate as `scenario run` would, so that the result holds for the written file.
pub struct ClusterTrials<'a> {
    attempts: Attempts<'a>,
    /// The options that `scenario run` would get as flags.
    flags: PlanPatch,
    dir: PathBuf,
    state: State,
    started: Instant,
    budget: Duration,
    /// The duration of the slowest attempt that reproduced.
    slowest: Option<Duration>,
}

impl<'a> ClusterTrials<'a> {
    /// Starts or resumes the search in `dir`, on the system, backend and client of `plan`.
    pub fn new(attempts: Attempts<'a>, plan: &Plan, dir: PathBuf, budget: Duration) -> Self {
        let flags = PlanPatch::of(plan).filtered(|name, _| HOST_OPTIONS.contains(&name));
        let state = read_json(&dir.join(STATE_FILE)).unwrap_or_default();
        Self { attempts, flags, dir, state, started: Instant::now(), budget, slowest: None }
    }

    /// Discards the stored results if they are those of another build.
    pub fn set_build(&mut self, build: &Build) {
        self.state.set_build(build);
    }

    /// Returns the smallest scenario so far, if the search was started by an earlier release that
    /// stored it.
    pub fn resumed(&self) -> Option<Scenario> {
        Scenario::parse("replay", self.state.best.as_ref()?).ok()
    }

    /// Discards the stored results, so that the next search makes new attempts.
    pub fn reset(&self) -> Result<(), Failure> {
        Ok(write_json(&self.dir.join(STATE_FILE), &State::default())?)
    }
}

impl Trials for ClusterTrials<'_> {
    async fn run(
        &mut self,
        scenarios: &[Scenario],
        trial: Trial,
    ) -> Result<Option<Vec<Tally>>, Failure> {
        let system = self.flags.cluster.system.as_deref().unwrap_or_default();
        let (mut ids, mut new, mut series) = (Vec::new(), Vec::new(), Vec::new());
        for scenario in scenarios {
            let id =
                format!("{} on {system}, {trial:?}\n{}", self.attempts.target, scenario.to_toml()?);
            if !self.state.trials.contains_key(&id) && !ids.contains(&id) {
                let number = (self.state.trials.len() + new.len()) as u64;
                let (plan, dir) =
                    (scenario.plan(&self.flags)?, self.dir.join(format!("candidate-{number}")));
                // Vary the seed between attempts. A scenario file stores no seed, so it must
                // reproduce the anomaly with any seed.
                let plans = (0..trial.attempts).map(|attempt| {
                    plan.with_seed(plan.seed ^ ((number << 16) + u64::from(attempt)))
                });
                series.push((plans.collect(), dir.clone()));
                new.push((id.clone(), dir));
            }
            ids.push(id);
        }
        // A candidate that lacks a needed step often waits for a timeout that the others never reach.
        let limit = self.slowest.filter(|_| trial.purpose == Purpose::Screening);
        let limit = limit.map(|slowest| slowest * 3 / 2);
        let results =
            self.attempts.run_each(series, limit, |tally| trial.is_decided(tally)).await?;
        let is_stopped = self.attempts.interrupts.is_stopped();
        for ((id, dir), Results { tally, slowest, .. }) in new.into_iter().zip(results) {
            self.slowest = self.slowest.max(slowest);
            if !trial.accepts(tally) && tally.inconclusive == 0 {
                // Ignore errors: leftover files only use disk space.
                let _ = fs::remove_dir_all(&dir);
            }
            self.state.trials.extend((!is_stopped).then_some((id, tally)));
        }
        write_json(&self.dir.join(STATE_FILE), &self.state)?;
        Ok(ids.iter().map(|id| self.state.trials.get(id).copied()).collect())
    }

    fn jobs(&self) -> usize {
        self.attempts.jobs
    }

    fn is_over_budget(&self) -> bool {
        self.started.elapsed() > self.budget
    }
}

#[cfg(test)]
mod tests;
