//! Runs the candidates of `shrink` on real clusters, and stores the results so that it can resume.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use checkers::Class;
use checkers::FailedLaneCheck;
use diagnosis::DefectId;
use history::History;
use nemesis::{Action, Program, Start};
use rig::plan::options::patch::PlanPatch;
use rig::plan::{Expectation, Plan};
use rig::process::exit::Failure;
use rig::scenario::Scenario;
use rig::store::build::Build;
use rig::store::{RunDir, write_json};
use serde::{Deserialize, Serialize};
use tracing::info;

use super::attempts::{Attempts, Limits, Results};
use super::reduce::{HOST_OPTIONS, TIMING_CONFIGS};
use super::trial::{Purpose, Satisfied, Trial, TrialResult, Trials};
use crate::migrate::SHRINK;
use crate::result::{Attempt, Target};
use crate::runner::SEEDED_BUGS;
use crate::stored_file;

/// The configs that can make a correct broker lose records.
const UNSAFE_CONFIGS: [&str; 2] = ["min.insync.replicas", "unclean.leader.election.enable"];
const STATE_FILE: &str = "shrink.json";

/// The stored state of a search. The trial results are enough to resume it, because the search is
/// otherwise deterministic.
#[derive(Default, Serialize, Deserialize)]
struct State {
    /// The TOML source of a scenario that has reproduced the target without a trial in `trials`.
    #[serde(skip_serializing_if = "Option::is_none")]
    best: Option<String>,
    trials: BTreeMap<String, TrialResult>,
    /// The build on which the trials ran, if that is known.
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
    /// The target of `attempts`, or the anomaly that has replaced it.
    target: Target,
    /// The anomalies that may replace it, worst first.
    substitutes: Vec<String>,
    /// The options that `scenario run` would get as flags.
    flags: PlanPatch,
    dir: PathBuf,
    state: State,
    /// `None` if the budget is too large for the clock.
    deadline: Option<Instant>,
    started: Instant,
    /// The duration of the slowest reproduction, in the last trial that had one.
    slowest: Option<Duration>,
}

impl<'a> ClusterTrials<'a> {
    /// Starts or resumes the search in `dir`, on the system, backend and client of `plan`.
    pub fn new(
        attempts: Attempts<'a>,
        plan: &Plan,
        dir: PathBuf,
        deadline: Option<Instant>,
    ) -> Result<Self, Failure> {
        let flags = PlanPatch::of(plan).filtered(|name, _| HOST_OPTIONS.contains(&name));
        let state = stored_file::read_if_intact(SHRINK, &dir.join(STATE_FILE))?.unwrap_or_default();
        let (target, substitutes, started) = (attempts.target.clone(), Vec::new(), Instant::now());
        Ok(Self {
            attempts,
            target,
            substitutes,
            flags,
            dir,
            state,
            deadline,
            started,
            slowest: None,
        })
    }

    /// Lets the search settle for one of `anomalies`, with any cause. A missed deadline is no
    /// substitute, because the steps of a slice can cause one on any system.
    pub fn allow_substitutes(&mut self, anomalies: &[String]) {
        let is_substitute = |it: &&String| {
            Target::of_anomalies(vec![(*it).clone()]) != self.target
                && matches!(Class::of(it), Class::Safety | Class::Conformance)
        };
        self.substitutes = anomalies.iter().filter(is_substitute).cloned().collect();
    }

    fn time_left(&self) -> Option<Duration> {
        Limits { deadline: self.deadline }.time_left()
    }

    /// Returns the time that `attempts` should take.
    fn time_for(&self, attempts: usize) -> Duration {
        let rounds = u32::try_from(attempts.div_ceil(self.jobs())).unwrap_or(u32::MAX);
        self.slowest.unwrap_or_default().saturating_mul(rounds)
    }

    /// Discards the stored results if they are those of another build.
    pub fn set_build(&mut self, build: &Build) {
        self.state.set_build(build);
    }

    /// Returns the stored scenario from which the search can also start, if there is one.
    pub fn resumed(&self) -> Option<Scenario> {
        Scenario::parse("replay", &rig::migrate::upgrade_scenario(self.state.best.as_ref()?)).ok()
    }

    /// Discards the stored results, so that the next search makes new attempts.
    pub fn reset(&self) -> Result<(), Failure> {
        Ok(write_json(&self.dir.join(STATE_FILE), &SHRINK.stamp(&State::default()))?)
    }

    /// Returns the plans of a trial. A scenario file stores no seed, so each attempt gets another.
    fn plans(&self, scenario: &Scenario, trial: Trial, number: u64) -> Result<Vec<Plan>, Failure> {
        let limit = self.slowest.filter(|_| !trial.is_repeat).map(|it| it.saturating_mul(2));
        let plan = match (trial.purpose, limit) {
            (Purpose::Screening, Some(limit)) => {
                Some(with_waits_within(scenario, limit).plan(&self.flags)?)
            }
            (Purpose::Reference, _) if self.target.outage().is_some() => None,
            (Purpose::Reference, _) => reference_plan(scenario),
            _ => Some(scenario.plan(&self.flags)?),
        };
        let seeded = |plan: &Plan, attempt| {
            plan.with_seed(plan.seed ^ ((number << 16) + u64::from(attempt)))
        };
        Ok(plan
            .iter()
            .flat_map(|plan| (0..trial.attempts).map(move |it| seeded(plan, it)))
            .collect())
    }

    /// Reads from the stored runs what `purpose` needs besides their tally.
    fn result(&self, results: &Results, purpose: Purpose) -> TrialResult {
        let Results { tally, runs, .. } = results;
        let of = |wanted: Attempt| runs.iter().filter(move |it| it.0 == wanted).map(|it| &it.1);
        let counted = match purpose {
            Purpose::Baseline | Purpose::Screening => Some(Attempt::Reproduced),
            Purpose::Reference => Some(Attempt::Passed),
            Purpose::Lanes | Purpose::Confirmation => None,
        };
        let satisfied = counted.into_iter().flat_map(of).filter_map(satisfied_steps);
        let verdicts = of(Attempt::Reproduced).filter_map(|run| run.read_verdict().ok()?);
        let Target { anomalies, defects } = &self.target;
        let is_target = |it: &FailedLaneCheck| {
            let check = DefectId::parse(&it.check);
            anomalies.contains(&it.anomaly)
                && (defects.is_empty() || defects.iter().any(|id| id.reproduces(&check)))
        };
        let lanes = verdicts.flat_map(|it| it.lanes);
        let failed = lanes.filter(|lane| lane.failures.iter().any(is_target));
        let mut causes = results.reproductions.first().map_or_default(|it| it.causes.clone());
        causes.retain(|cause| {
            cause.cause().is_some()
                && results.reproductions.iter().all(|it| it.causes.contains(cause))
        });
        causes.dedup();
        TrialResult {
            tally: *tally,
            causes,
            substitute: self.substitute_in(results, purpose),
            satisfied: satisfied.reduce(|all, next| &all & &next),
            failed_lanes: failed.map(|lane| lane.name).collect::<BTreeSet<_>>(),
            is_untestable: tally.inconclusive > 0 && tally.inconclusive == results.untestable,
        }
    }

    /// Returns the first substitute that every run showed, unless every attempt reproduced the target.
    fn substitute_in(&self, results: &Results, purpose: Purpose) -> Option<String> {
        let Results { tally, runs, .. } = results;
        // One run of many lanes is as good as several attempts.
        let needed = match purpose {
            Purpose::Lanes => 1,
            Purpose::Baseline => 2,
            Purpose::Reference | Purpose::Screening | Purpose::Confirmation => return None,
        };
        if runs.len() < needed || tally.reproduced >= tally.attempts() {
            return None;
        }
        let verdicts: Vec<_> =
            runs.iter().map(|it| it.1.read_verdict().ok()?).collect::<Option<_>>()?;
        let is_reliable =
            |name: &&String| verdicts.iter().all(|it| it.broken().any(|it| it == *name));
        self.substitutes.iter().find(is_reliable).cloned()
    }
}

/// Shortens the timeouts of the required waits to `limit`, because a candidate that lacks a needed step
/// often cannot satisfy one. Unlike a limit on the attempt, they extend themselves on a busy host.
fn with_waits_within(scenario: &Scenario, limit: Duration) -> Scenario {
    let Ok(mut steps) = scenario.parsed_steps() else { return scenario.clone() };
    let limit = Duration::from_secs(limit.as_secs().saturating_add(1));
    for step in steps.iter_mut().filter(|it| !it.may_fail) {
        if let Start::When(_, timeout) = &mut step.start {
            *timeout = limit.min(*timeout);
        }
        if let Action::Await(_, timeout) = &mut step.action {
            *timeout = limit.min(*timeout);
        }
    }
    Scenario { steps: Program { steps }.to_string(), ..scenario.clone() }
}

fn satisfied_steps(run: &RunDir) -> Option<Satisfied> {
    let history = History::read(File::open(run.history()).ok()?).ok()?;
    let steps = history.faults().steps.iter().filter(|it| it.value.is_satisfied());
    Some(steps.filter_map(|it| it.value.number).collect())
}

/// Returns the plan of `scenario` on the in-repo broker, without seeded bugs and unsafe configs.
fn reference_plan(scenario: &Scenario) -> Option<Plan> {
    let mut safe = scenario.clone();
    let is_safe = |name: &str| name != SEEDED_BUGS && !UNSAFE_CONFIGS.contains(&name);
    safe.cluster.config.retain(|name, _| is_safe(name));
    safe.topic.config.retain(|name, _| is_safe(name));
    safe.producer.remove("acks");
    safe.options = safe.options.filtered(|name, _| name != "acks" && !HOST_OPTIONS.contains(&name));
    // Another system may have configs that this broker rejects.
    let mut portable = safe.clone();
    portable.cluster.config.retain(|name, _| TIMING_CONFIGS.contains(&name.as_str()));
    let plan = [safe, portable].iter().find_map(|it| it.plan(&PlanPatch::default()).ok())?;
    let expected = scenario.expectation(&plan.cluster, &plan.client);
    (scenario.options.workload.app.is_none() && !matches!(expected, Expectation::Unsupported(_)))
        .then_some(plan)
}

impl Trials for ClusterTrials<'_> {
    async fn run(
        &mut self,
        scenarios: &[Scenario],
        trial: Trial,
    ) -> Result<Vec<TrialResult>, Failure> {
        let system = self.flags.cluster.system.as_deref().unwrap_or_default();
        let (mut ids, mut new, mut series) = (Vec::new(), Vec::new(), Vec::new());
        for scenario in scenarios {
            let id =
                format!("{} on {system}, {}\n{}", self.target, trial.id(), scenario.to_toml()?);
            if !self.state.trials.contains_key(&id) && !ids.contains(&id) {
                let number = (self.state.trials.len() + new.len()) as u64;
                let dir = self.dir.join(format!("candidate-{number}"));
                series.push((self.plans(scenario, trial, number)?, dir.clone()));
                new.push((id.clone(), dir));
            }
            ids.push(id);
        }
        // A slow candidate must not use up the time of the confirmation.
        let reserve = self.time_for(trial.reserved);
        let deadline = self.deadline.map(|it| it.checked_sub(reserve).unwrap_or(self.started));
        let limits = Limits { deadline };
        let jobs = if trial.is_repeat { 1 } else { self.jobs() };
        let attempts = Attempts { target: &self.target, jobs, ..self.attempts };
        let results = match attempts.run_each(series, limits, |it| trial.is_decided(it)).await {
            Err(failure) if trial.purpose == Purpose::Reference => {
                info!("the in-repo broker cannot run the scenario: {failure}");
                Vec::new()
            }
            results => results?,
        };
        let slowest = results.iter().filter_map(|it| it.slowest).max();
        // An attempt that ran alone underestimates those that run concurrently.
        self.slowest =
            if trial.is_repeat { slowest.max(self.slowest) } else { slowest.or(self.slowest) };
        let mut found = BTreeMap::new();
        for ((id, dir), results) in new.into_iter().zip(&results) {
            found.insert(id, self.result(results, trial.purpose));
            let is_rejected = !trial.accepts(results.tally) && results.tally.inconclusive == 0;
            if is_rejected && trial.purpose != Purpose::Reference {
                // Ignore errors: leftover files only use disk space.
                let _ = fs::remove_dir_all(&dir);
            }
        }
        // A trial that was cut short is repeated when the search resumes.
        if !self.has_ended() && !limits.has_expired() {
            self.state.trials.append(&mut found);
        }
        write_json(&self.dir.join(STATE_FILE), &SHRINK.stamp(&self.state))?;
        let result = |id| self.state.trials.get(id).or(found.get(id)).cloned().unwrap_or_default();
        Ok(ids.iter().map(result).collect())
    }

    fn jobs(&self) -> usize {
        self.attempts.jobs
    }

    fn has_time_for(&self, attempts: usize) -> bool {
        let needed = self.time_for(attempts);
        !self.attempts.interrupts.is_stopped() && self.time_left().is_none_or(|left| needed < left)
    }

    fn has_spent_half(&self) -> bool {
        self.time_left().is_some_and(|left| left <= self.started.elapsed())
    }

    fn substitute(&mut self, anomaly: &str) {
        self.target = Target::of_anomalies(vec![anomaly.to_owned()]);
    }
}

#[cfg(test)]
mod tests;
