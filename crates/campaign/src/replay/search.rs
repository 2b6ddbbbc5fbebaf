//! Finds a small scenario for a nondeterministic failure.
//!
//! 1. It takes the most reliable start of the first tier that reproduces the failure. If the short
//!    ones do not, it settles for one that reliably shows another anomaly of the same recording.
//! 2. If that has many lanes, it keeps the shortest that failed, and shrinks it with the shrinker of
//!    rounds. Each of those attempts tries many candidates on one cluster.
//! 3. It removes actions, then sleeps and waits, and then settings. A few attempts screen each candidate.
//! 4. Some candidates pass by luck, so it confirms the smallest with new attempts, as the test that
//!    will be written. If that fails, it falls back to the next larger one.
//!
//! Invariants:
//! - No reduction starts unless the budget also has room for the confirmation.
//! - An attempt without a verdict never counts against a candidate. It is repeated once, and a
//!   candidate that stays undecided is reported.
//! - The test has no more steps than its start.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use checkers::counted;
use diagnosis::DefectId;
use history::lane::{LanePlan, Step as LaneStep};
use nemesis::{Action, Program, Step};
use rig::process::exit::Failure;
use rig::scenario::Scenario;
use serde::{Deserialize, Serialize};
use tracing::info;

use super::attempts::Tally;
use super::lane_slice::{named, without_empty_phases};
use super::reduce::{reductions, single_application_faults};
use super::regression::{Draft, has_unmet_wait, requiring};
use super::removal::{Removal, is_fault};
use super::slice::frame;
use super::starts::is_constructed;
use super::trial::{Decision, Purpose, Trial, TrialResult, Trials};
use crate::rounds::Shrinker;

/// The fraction of the initial reproduction rate that a reduction must keep.
const RETAINED_RATE: f64 = 0.9;
/// The same with an application. A crash loses nothing just after a flush, so one crash never
/// reaches the rate of a run with many.
const RETAINED_RATE_WITH_APP: f64 = 0.7;
/// A test this short keeps its sleeps and waits, because they make it reliable.
const SHORT_STEPS: usize = 10;
/// A start with more steps than this is rarely reduced within the budget.
const LONG_STEPS: usize = 30;
/// The most attempts in a row that remove no step of a lane.
const MAX_SIMPLIFICATIONS: u32 = 2;
/// The copies of a shrunk lane. If a third of them fail, 96% of the runs do.
const LANE_COPIES: u32 = 8;
/// The most sizes of a shrunk lane that become starts.
const LANE_SIZES: usize = 3;

/// The attempt counts and the minimum reproduction rate for accepting a candidate.
#[derive(Clone, Copy, Debug)]
pub struct Criteria {
    pub screening_attempts: u32,
    pub confirming_attempts: u32,
    pub min_rate: f64,
    /// A scenario with at most this many steps, including those of its lanes, is not reduced further.
    pub enough_steps: Option<usize>,
}

/// The result of a search.
#[derive(Debug)]
pub struct Minimized {
    pub scenario: Scenario,
    /// `None` if the search ended before the scenario was confirmed. It may have ended the
    /// confirmation early.
    pub confirmation: Option<Tally>,
    /// The diagnosed causes that every confirming reproduction had.
    pub causes: Vec<DefectId>,
    /// True if a correct broker passed the steps.
    pub has_reference: bool,
    /// False if the budget or the user ended the search.
    pub is_complete: bool,
    /// The anomaly that the scenario shows, if it is not the one that was asked for.
    pub substitute: Option<String>,
}

/// The candidates that were neither accepted nor rejected, because their attempts had no verdict.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undecided {
    /// The titles of the starts that may reproduce the incident.
    pub starts: Vec<String>,
    /// The steps and configs that the result has, but may not need.
    pub kept: BTreeSet<String>,
    /// The step counts of the scenarios whose confirmation had too few verdicts.
    pub confirmations: Vec<usize>,
}

/// Minimizes a start of the first of `tiers` that reproduces the incident. The scenario is `None` if
/// none does.
pub async fn minimize(
    tiers: Vec<Vec<Scenario>>,
    criteria: Criteria,
    trials: &mut impl Trials,
) -> Result<(Option<Minimized>, Undecided), Failure> {
    let mut search = Search {
        criteria,
        trials,
        accepted: Vec::new(),
        is_complete: true,
        fallback: None,
        undecided: Undecided::default(),
        allows_unmet_wait: false,
    };
    let (mut tiers, mut substitute) = (VecDeque::from(tiers), None);
    loop {
        let is_long = |tier: &Vec<Scenario>| tier.iter().all(|it| steps_of(it).len() > LONG_STEPS);
        let settles = search.trials.has_spent_half() || tiers.front().is_none_or(is_long);
        if let Some((anomaly, start)) = search.fallback.take_if(|_| settles && substitute.is_none())
        {
            info!("no short scenario reproduces it; continuing with {anomaly}");
            search.trials.substitute(&anomaly);
            substitute = Some(anomaly);
            tiers.push_front(vec![start]);
        }
        let Some(tier) = tiers.pop_front() else { return Ok((None, search.undecided)) };
        let Some((start, tally)) = search.start(tier).await? else { continue };
        let initial_rate = f64::from(tally.reproduced) / f64::from(tally.conclusive);
        let has_app = start.options.workload.app.is_some();
        let retained = if has_app { RETAINED_RATE_WITH_APP } else { RETAINED_RATE };
        let rate = criteria.min_rate.max(retained * initial_rate);
        search.accepted = vec![start];
        let screening = Trial::new(Purpose::Screening, criteria.screening_attempts, rate);
        search.reduce(Trial { reserved: search.reserved(), ..screening }).await?;
        if let Some(found) = search.confirm(rate).await? {
            return Ok((Some(Minimized { substitute, ..found }), search.undecided));
        }
        search.undecided.kept.clear();
    }
}

/// Describes the attempts of a trial. Those without a verdict do not count.
fn describe(tally: Tally) -> String {
    let Tally { reproduced, conclusive, inconclusive } = tally;
    match (conclusive, inconclusive) {
        (0, _) => "no attempt had a verdict".to_owned(),
        (_, 0) => format!("{reproduced} of {conclusive} attempts reproduced it"),
        _ => format!(
            "{reproduced} of {conclusive} attempts reproduced it, and {inconclusive} more had no verdict"
        ),
    }
}

/// Returns the search over the steps of `scenario`.
fn removal(scenario: &Scenario) -> Removal {
    let steps = steps_of(scenario);
    let kept = if is_constructed(scenario) { frame(&steps) } else { Vec::new() };
    Removal::new(steps).keeping_at(kept)
}

fn with_steps(scenario: &Scenario, steps: Vec<Step>) -> Scenario {
    Scenario { steps: Program { steps }.to_string(), ..scenario.clone() }
}

fn steps_of(scenario: &Scenario) -> Vec<Step> {
    scenario.parsed_steps().unwrap_or_default()
}

struct Search<'a, T> {
    criteria: Criteria,
    trials: &'a mut T,
    /// The start, followed by each reduction that passed the screening.
    accepted: Vec<Scenario>,
    is_complete: bool,
    /// The first start that reliably had another anomaly of the recording, and that anomaly.
    fallback: Option<(String, Scenario)>,
    undecided: Undecided,
    /// True if the start ended at a required wait too, so that the defect may be what fails it.
    allows_unmet_wait: bool,
}

impl<T: Trials> Search<'_, T> {
    /// Returns the number of candidates that keep the jobs busy. Most are rejected within two attempts.
    fn width(&self) -> usize {
        (self.trials.jobs() / self.criteria.screening_attempts.clamp(1, 2) as usize).max(1)
    }

    fn best(&self) -> Scenario {
        self.accepted.last().cloned().unwrap_or_default()
    }

    /// Returns the attempts that take as long as the confirmation and its reference run.
    fn reserved(&self) -> usize {
        self.criteria.confirming_attempts as usize + self.trials.jobs()
    }

    /// Returns true if the confirmation and its reference run still fit after `attempts`.
    fn can_afford(&mut self, attempts: usize) -> bool {
        self.is_complete &= self.trials.has_time_for(attempts + self.reserved());
        self.is_complete
    }

    /// Runs `trial` on each scenario, and repeats the attempts that lack a verdict if it depends on them.
    async fn run(
        &mut self,
        scenarios: &[Scenario],
        trial: Trial,
    ) -> Result<Vec<TrialResult>, Failure> {
        let mut results = self.trials.run(scenarios, trial).await?;
        for (scenario, result) in scenarios.iter().zip(&mut results) {
            let Some(repeat) = trial.repeat(result) else { continue };
            let has_time =
                if trial.reserved > 0 { self.can_afford(1) } else { !self.trials.has_ended() };
            if has_time {
                info!("repeating the attempts that had no verdict, one at a time");
                let repeated = self.trials.run(std::slice::from_ref(scenario), repeat).await?;
                result.merge(repeated.into_iter().next().unwrap_or_default());
            }
        }
        Ok(results)
    }

    async fn run_one(&mut self, scenario: &Scenario, trial: Trial) -> Result<TrialResult, Failure> {
        Ok(self.run(std::slice::from_ref(scenario), trial).await?.pop().unwrap_or_default())
    }

    /// Notes `start` if its attempts ended without deciding whether it reproduces.
    fn note_start(&mut self, start: &Scenario, trial: Trial, tally: Tally) {
        if trial.decide(tally) == Decision::Undecided && tally.inconclusive > 0 {
            self.undecided.starts.push(start.title.clone());
        }
    }

    /// Returns the first scenario of `tier` that always reproduces, or else the one that does most often.
    async fn start(
        &mut self,
        mut tier: Vec<Scenario>,
    ) -> Result<Option<(Scenario, Tally)>, Failure> {
        if let [lanes] = &tier[..]
            && lanes.lane.len() > 1
            && !self.trials.has_ended()
        {
            tier = self.shrink_lane(lanes.clone()).await?;
        }
        let Criteria { screening_attempts, min_rate, .. } = self.criteria;
        let baseline = Trial::new(Purpose::Baseline, screening_attempts.div_ceil(2), min_rate);
        let mut best: Option<(Scenario, Tally)> = None;
        for batch in tier.chunks(self.width()) {
            if self.trials.has_ended()
                || best.as_ref().is_some_and(|it| it.1.reproduced == baseline.attempts)
            {
                break;
            }
            for start in batch {
                info!(
                    "trying: {} ({})",
                    start.title,
                    counted(steps_of(start).len() as u64, "step")
                );
            }
            for (start, result) in batch.iter().zip(self.run(batch, baseline).await?) {
                let TrialResult { tally, satisfied, substitute, .. } = result;
                self.note_start(start, baseline, tally);
                self.fallback = self.fallback.take().or(substitute.map(|it| (it, start.clone())));
                if baseline.accepts(tally)
                    && best.as_ref().is_none_or(|it| it.1.reproduced < tally.reproduced)
                {
                    self.allows_unmet_wait =
                        satisfied.as_ref().is_some_and(|it| has_unmet_wait(&steps_of(start), it));
                    let required =
                        satisfied.map(|it| with_steps(start, requiring(steps_of(start), &it)));
                    best = Some((required.unwrap_or_else(|| start.clone()), tally));
                }
            }
        }
        Ok(best)
    }

    /// Returns the starts that remain of a scenario with many lanes: one with the smallest lane that
    /// fails, or the scenario itself if it reproduces in no lane, or none.
    async fn shrink_lane(&mut self, mut scenario: Scenario) -> Result<Vec<Scenario>, Failure> {
        info!("trying: {} ({} lanes)", scenario.title, scenario.lane.len());
        let trial = Trial::once(Purpose::Lanes);
        let TrialResult { tally, failed_lanes, substitute, .. } =
            self.run_one(&scenario, trial).await?;
        self.fallback = self.fallback.take().or(substitute.map(|it| (it, scenario.clone())));
        let failed = scenario.lane.iter().filter(|it| failed_lanes.contains(&it.name));
        let Some(lane) = failed.min_by_key(|it| it.step_count()).cloned() else {
            self.note_start(&scenario, trial, tally);
            return Ok(trial.accepts(tally).then_some(scenario).into_iter().collect());
        };
        let (mut shrinker, mut simplifications) =
            (Shrinker::new(lane.phases.clone(), LaneStep::simpler), 0);
        // The baseline of the result needs a turn too.
        while !shrinker.is_done()
            && simplifications < MAX_SIMPLIFICATIONS
            && self.can_afford(2 * self.trials.jobs())
        {
            let before = shrinker.step_count();
            info!("trying variations of a lane of {}", counted(before as u64, "step"));
            scenario.lane = named(&lane.name, shrinker.candidates());
            let TrialResult { tally, failed_lanes: failed, .. } =
                self.run_one(&scenario, trial).await?;
            if trial.decide(tally) == Decision::Undecided {
                self.undecided.kept.insert("requests of the lane".to_owned());
                break;
            }
            shrinker.advance(
                &scenario.lane.iter().map(|it| failed.contains(&it.name)).collect::<Vec<_>>(),
            );
            simplifications = if shrinker.step_count() < before { 0 } else { simplifications + 1 };
        }
        // The smallest may have failed by luck, or only beside the others.
        scenario.lane_copies = Some(LANE_COPIES);
        let alone = |phases| {
            let mut lane = LanePlan { phases, ..lane.clone() };
            let steps = without_empty_phases(steps_of(&scenario), &mut lane);
            Scenario { lane: vec![lane], ..with_steps(&scenario, steps) }
        };
        Ok(shrinker.lanes().take(LANE_SIZES).map(alone).collect())
    }

    async fn reduce(&mut self, screening: Trial) -> Result<(), Failure> {
        let width = self.width();
        for batch in single_application_faults(&self.best()).chunks(width) {
            match self.screen(batch, screening).await? {
                None => return Ok(()),
                Some(results) if results.contains(&Decision::Accepted) => break,
                Some(_) => {}
            }
        }
        let is_pause = |step: &Step| matches!(step.action, Action::Wait(_) | Action::Await(..));
        let actions = removal(&self.best()).keeping(is_pause);
        self.remove(actions, screening, |_| false).await?;
        let is_short = |it: &Scenario| Draft::new(steps_of(it)).length() <= SHORT_STEPS;
        let pauses = removal(&self.best()).keeping(is_fault);
        self.remove(pauses, screening, is_short).await?;
        // A reduction of the settings that failed once rarely succeeds later.
        let mut kept = BTreeMap::new();
        loop {
            let open = reductions(&self.best()).into_iter().filter(|it| !kept.contains_key(&it.0));
            let batch: Vec<_> = open.take(width).collect();
            if batch.is_empty() {
                break;
            }
            let Some(results) = self.screen(&batch, screening).await? else { break };
            let results = batch.into_iter().map(|it| it.0).zip(results);
            kept.extend(results.filter(|it| it.1 != Decision::Accepted));
        }
        let remaining = reductions(&self.best()).into_iter().map(|it| it.0);
        self.undecided
            .kept
            .extend(remaining.filter(|it| kept.get(it) == Some(&Decision::Undecided)));
        Ok(())
    }

    /// Removes steps until none can go, or until the best scenario `is_done`.
    async fn remove(
        &mut self,
        mut removal: Removal,
        screening: Trial,
        is_done: fn(&Scenario) -> bool,
    ) -> Result<(), Failure> {
        loop {
            let (best, candidates) = (self.best(), removal.next(self.width()));
            if candidates.is_empty() || is_done(&best) {
                break;
            }
            let batch = candidates
                .iter()
                .map(|it| (removal.describe(it), with_steps(&best, removal.program(it).steps)));
            let Some(results) = self.screen(&batch.collect::<Vec<_>>(), screening).await? else {
                break;
            };
            removal.record(&candidates, &results);
        }
        removal.update_undecided(&mut self.undecided.kept);
        Ok(())
    }

    /// Returns the decision on each candidate, and adopts the first that is accepted. Returns `None`
    /// if the search must end.
    async fn screen(
        &mut self,
        batch: &[(String, Scenario)],
        screening: Trial,
    ) -> Result<Option<Vec<Decision>>, Failure> {
        let best = self.best();
        let steps =
            steps_of(&best).len() + best.lane.iter().map(LanePlan::step_count).sum::<usize>();
        if self.criteria.enough_steps.is_some_and(|enough| steps <= enough)
            || !self.can_afford(batch.len().max(screening.attempts as usize))
        {
            return Ok(None);
        }
        let valid: Vec<_> =
            batch.iter().enumerate().filter(|it| it.1.1.validate().is_ok()).collect();
        let scenarios: Vec<_> = valid.iter().map(|it| it.1.1.clone()).collect();
        let mut results = vec![Decision::Rejected; batch.len()];
        for ((index, (removed, candidate)), it) in
            valid.into_iter().zip(self.run(&scenarios, screening).await?)
        {
            info!("without {removed}: {}", describe(it.tally));
            results[index] = screening.decide(it.tally);
            // The heal at the end of a run can stand in for a step, but such a test could never pass.
            let is_unmet = it.satisfied.is_some_and(|it| has_unmet_wait(&steps_of(candidate), &it));
            if is_unmet && !self.allows_unmet_wait {
                info!("without {removed}: a required wait failed before the reproduction");
                results[index] = Decision::Rejected;
            }
        }
        let first = results.iter().position(|it| *it == Decision::Accepted);
        self.accepted.extend(first.map(|index| batch[index].1.clone()));
        if results.contains(&Decision::Undecided) {
            // The budget may have ended its attempts, in which case a later search must resume them.
            self.can_afford(1);
        }
        Ok(Some(results))
    }

    /// Returns the smallest accepted scenario whose test keeps `rate`. If the search ends first,
    /// returns the smallest that had the minimum rate in the attempts that it got.
    async fn confirm(&mut self, rate: f64) -> Result<Option<Minimized>, Failure> {
        let Criteria { confirming_attempts, min_rate, .. } = self.criteria;
        let max_steps = self.accepted.first().map_or(0, |it| steps_of(it).len());
        let mut passable = None;
        while let Some((scenario, has_reference)) = self.next_test(max_steps).await? {
            info!("confirming a scenario of {}", counted(steps_of(&scenario).len() as u64, "step"));
            let rate = if self.accepted.is_empty() { min_rate } else { rate };
            let trial = Trial::new(Purpose::Confirmation, confirming_attempts, rate);
            let TrialResult { tally, causes, .. } = self.run_one(&scenario, trial).await?;
            let is_passable = tally.reproduced > 0
                && Trial::new(trial.purpose, tally.conclusive, min_rate).accepts(tally);
            let has_ended = self.trials.has_ended();
            let is_complete = self.is_complete && !has_ended;
            let found = Minimized {
                scenario,
                confirmation: is_passable.then_some(tally),
                causes,
                has_reference,
                is_complete,
                substitute: None,
            };
            if trial.accepts(tally) {
                return Ok(Some(found));
            } else if has_ended {
                let passable = passable.map(|it| Minimized { is_complete, ..it });
                return Ok(Some(passable.unwrap_or(found)));
            }
            info!("not confirmed: {}; falling back", describe(tally));
            if trial.decide(tally) == Decision::Undecided && !is_passable {
                self.undecided.confirmations.push(steps_of(&found.scenario).len());
            }
            passable = passable.or(is_passable.then_some(found));
        }
        Ok(passable)
    }

    /// Takes the smallest accepted scenario, and returns its test and true if a correct broker passed it.
    ///
    /// A violation needs less evidence than a pass, such as no write before the faults. A reduction
    /// can therefore leave a test that no broker passes, so the smallest that one does is preferred.
    async fn next_test(&mut self, max_steps: usize) -> Result<Option<(Scenario, bool)>, Failure> {
        let Some(smallest) = self.accepted.pop() else { return Ok(None) };
        let (test, mut reference) = self.as_test(&smallest, max_steps).await?;
        let has_reference = reference.satisfied.is_some();
        for (index, larger) in self.accepted.clone().iter().enumerate().rev() {
            if !reference.is_untestable || !self.can_afford(0) {
                break;
            }
            let test;
            (test, reference) = self.as_test(larger, max_steps).await?;
            if reference.satisfied.is_some() {
                self.accepted.truncate(index);
                return Ok(Some((test, true)));
            }
        }
        Ok(Some((test, has_reference)))
    }

    /// Returns `reduced` with the waits that a test can require, and its result on a correct broker.
    async fn as_test(
        &mut self,
        reduced: &Scenario,
        max_steps: usize,
    ) -> Result<(Scenario, TrialResult), Failure> {
        let draft = Draft::new(steps_of(reduced));
        let optional = with_steps(reduced, draft.optional());
        let mut reference = TrialResult::default();
        if optional.validate().is_ok() && !self.trials.has_ended() {
            info!("running the steps on a correct broker");
            let results = self.trials.run(&[optional], Trial::once(Purpose::Reference)).await?;
            reference = results.into_iter().next().unwrap_or_default();
        }
        let test = with_steps(reduced, draft.finish_within(reference.satisfied.clone(), max_steps));
        Ok(if test.validate().is_ok() {
            (test, reference)
        } else {
            (reduced.clone(), TrialResult::default())
        })
    }
}

#[cfg(test)]
mod tests;
