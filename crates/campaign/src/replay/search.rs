//! Delta debugging of a nondeterministic failure.
//!
//! A few attempts screen each candidate. Some candidates pass by luck, so the smallest is confirmed
//! with new attempts. If that fails, the search falls back to the next larger one.

use std::collections::BTreeSet;

use rig::internal::process::exit::Failure;
use rig::internal::scenario::Scenario;
use tracing::info;

use super::attempts::Tally;
use super::reduce::{reductions, single_application_faults};
use super::removal::Removal;

/// The fraction of the initial reproduction rate that a reduction must keep.
const RETAINED_RATE: f64 = 0.9;
/// The same with an application. A crash loses nothing just after a flush, so one crash never
/// reaches the rate of a run with many.
const RETAINED_RATE_WITH_APP: f64 = 0.7;

/// The attempt counts and the minimum reproduction rate for accepting a candidate.
#[derive(Clone, Copy, Debug)]
pub struct Criteria {
    pub screening_attempts: u32,
    pub confirming_attempts: u32,
    pub min_rate: f64,
}

/// A series of attempts with one candidate. It may end as soon as too few attempts remain to reach
/// `required` reproductions.
#[derive(Clone, Copy, Debug)]
pub struct Trial {
    pub(super) purpose: Purpose,
    pub(super) attempts: u32,
    pub(super) required: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Baseline,
    /// A quick test of a reduced candidate. It does not measure a rate, so it ends after `required`
    /// reproductions.
    Screening,
    Confirmation,
}

impl Trial {
    fn new(purpose: Purpose, attempts: u32, rate: f64) -> Self {
        let required = (1..attempts).find(|count| f64::from(*count) / f64::from(attempts) >= rate);
        Self { purpose, attempts, required: required.unwrap_or(attempts) }
    }

    pub(super) fn is_decided(self, tally: Tally) -> bool {
        tally.conclusive - tally.reproduced + tally.inconclusive > self.attempts - self.required
            || self.purpose == Purpose::Screening && self.accepts(tally)
    }

    pub(super) const fn accepts(self, tally: Tally) -> bool {
        tally.reproduced >= self.required
    }
}

/// Runs the candidates of a search.
pub trait Trials {
    /// Runs the attempts of `trial` on each of `scenarios`. Returns `None` if the user interrupted
    /// the search.
    fn run(
        &mut self,
        scenarios: &[Scenario],
        trial: Trial,
    ) -> impl Future<Output = Result<Option<Vec<Tally>>, Failure>>;

    /// Returns the number of attempts that can run at once.
    fn jobs(&self) -> usize;

    /// Returns true if there is no time for another reduction.
    fn is_over_budget(&self) -> bool;
}

/// The result of a search.
#[derive(Debug)]
pub struct Minimized {
    pub scenario: Scenario,
    /// `None` if the search was interrupted before the scenario was confirmed.
    pub confirmation: Option<Tally>,
}

/// Minimizes the first of `starts` that reproduces the incident. Returns `None` if none does.
pub async fn minimize(
    starts: Vec<Scenario>,
    criteria: Criteria,
    trials: &mut impl Trials,
) -> Result<Option<Minimized>, Failure> {
    let Criteria { screening_attempts, confirming_attempts, min_rate } = criteria;
    for start in starts {
        info!("trying: {} ({} steps)", start.title, start.steps.lines().count());
        let baseline = Trial::new(Purpose::Baseline, screening_attempts, min_rate);
        let Some(tally) = run_one(trials, &start, baseline).await? else { break };
        if !baseline.accepts(tally) {
            continue;
        }
        let initial_rate = f64::from(tally.reproduced) / f64::from(screening_attempts);
        let has_app = start.options.workload.app.is_some();
        let retained = if has_app { RETAINED_RATE_WITH_APP } else { RETAINED_RATE };
        let rate = min_rate.max(retained * initial_rate);
        // If a candidate must always reproduce, a few attempts reject most that do not.
        let is_reliable = tally.reproduced == screening_attempts && !has_app;
        let attempts =
            if is_reliable { screening_attempts.div_ceil(2) } else { screening_attempts };
        let screening = Trial::new(Purpose::Screening, attempts, rate);
        let mut search = Search { accepted: vec![start.clone()], best: start, screening, trials };
        search.reduce().await?;
        let mut accepted = search.accepted;
        while let Some(scenario) = accepted.pop() {
            info!("confirming a scenario of {} steps", scenario.steps.lines().count());
            let rate = if accepted.is_empty() { min_rate } else { rate };
            let trial = Trial::new(Purpose::Confirmation, confirming_attempts, rate);
            let confirmation = run_one(trials, &scenario, trial).await?;
            if confirmation.is_none_or(|tally| trial.accepts(tally)) {
                return Ok(Some(Minimized { scenario, confirmation }));
            }
            info!("not confirmed; falling back");
        }
    }
    Ok(None)
}

async fn run_one(
    trials: &mut impl Trials,
    scenario: &Scenario,
    trial: Trial,
) -> Result<Option<Tally>, Failure> {
    Ok(trials.run(std::slice::from_ref(scenario), trial).await?.and_then(|mut it| it.pop()))
}

struct Search<'a, T> {
    /// The start, followed by each reduction that passed the screening.
    accepted: Vec<Scenario>,
    best: Scenario,
    screening: Trial,
    trials: &'a mut T,
}

impl<T: Trials> Search<'_, T> {
    async fn reduce(&mut self) -> Result<(), Failure> {
        let width = (self.trials.jobs() / self.screening.attempts.max(1) as usize).max(1);
        for batch in single_application_faults(&self.best).chunks(width) {
            match self.screen(batch).await? {
                None => return Ok(()),
                Some(results) if results.contains(&true) => break,
                Some(_) => {}
            }
        }
        let mut removal = Removal::new(self.best.parsed_steps().unwrap_or_default());
        while let candidates @ [_, ..] = &removal.next(width)[..] {
            let batch = candidates.iter().map(|candidate| {
                let steps = removal.program(candidate).to_string();
                (removal.describe(candidate), Scenario { steps, ..self.best.clone() })
            });
            let Some(results) = self.screen(&batch.collect::<Vec<_>>()).await? else {
                return Ok(());
            };
            removal.record(candidates, &results);
        }
        let mut rejected = BTreeSet::new();
        let mut candidates = reductions(&self.best);
        while !candidates.is_empty() {
            let batch: Vec<_> = candidates.drain(..width.min(candidates.len())).collect();
            let Some(results) = self.screen(&batch).await? else { break };
            rejected.extend(batch.into_iter().zip(&results).filter(|it| !it.1).map(|it| it.0.0));
            if results.contains(&true) {
                // A reduction that failed once rarely succeeds later, so it is retried last.
                candidates = reductions(&self.best);
                candidates.sort_by_key(|(removed, _)| rejected.contains(removed));
            }
        }
        Ok(())
    }

    /// Returns whether each candidate passed, and adopts the first that did. Returns `None` if the
    /// search must end.
    async fn screen(&mut self, batch: &[(String, Scenario)]) -> Result<Option<Vec<bool>>, Failure> {
        if self.trials.is_over_budget() {
            info!("the time budget is used up; run the same command again to resume");
            return Ok(None);
        }
        let valid: Vec<_> =
            batch.iter().enumerate().filter(|it| it.1.1.validate().is_ok()).collect();
        let scenarios: Vec<_> = valid.iter().map(|it| it.1.1.clone()).collect();
        let Some(tallies) = self.trials.run(&scenarios, self.screening).await? else {
            return Ok(None);
        };
        let mut results = vec![false; batch.len()];
        for ((index, (removed, _)), tally) in valid.into_iter().zip(tallies) {
            info!(
                "without {removed}: {} of {} attempts reproduced it",
                tally.reproduced, tally.conclusive
            );
            results[index] = self.screening.accepts(tally);
        }
        if let Some(index) = results.iter().position(|it| *it) {
            self.best = batch[index].1.clone();
            self.accepted.push(self.best.clone());
        }
        Ok(Some(results))
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::super::fixtures::scenario;
    use super::*;

    const RECORDED: &str = "load on\npartition n1 from n2\npause n3\nkill n1";

    /// Maps steps to the percentage of attempts that reproduce, or to an interrupt.
    struct Model(fn(&str, Purpose) -> Option<u32>);

    impl Trials for Model {
        async fn run(
            &mut self,
            scenarios: &[Scenario],
            trial: Trial,
        ) -> Result<Option<Vec<Tally>>, Failure> {
            let tally = |percent| Tally {
                reproduced: trial.attempts * percent / 100,
                conclusive: trial.attempts,
                inconclusive: 0,
            };
            Ok(scenarios.iter().map(|it| self.0(&it.steps, trial.purpose).map(tally)).collect())
        }

        fn jobs(&self) -> usize {
            4
        }

        fn is_over_budget(&self) -> bool {
            false
        }
    }

    fn search(starts: &[&str], model: fn(&str, Purpose) -> Option<u32>) -> Option<Minimized> {
        let criteria = Criteria { screening_attempts: 4, confirming_attempts: 10, min_rate: 0.5 };
        let starts = starts.iter().copied().map(scenario).collect();
        minimize(starts, criteria, &mut Model(model)).now_or_never().unwrap().unwrap()
    }

    #[test]
    fn reliable_scenario_is_not_reduced_to_a_flaky_one() {
        let found = search(&[RECORDED], |steps, _| {
            Some(if steps.contains("partition") { 100 } else { 50 })
        });
        assert_eq!(found.unwrap().scenario.steps, "load on\npartition n1 from n2");
    }

    #[test]
    fn one_crash_of_an_application_is_kept_although_it_sometimes_loses_nothing() {
        let mut start = scenario("load on\nkill app1\nstart app1\nkill app2\nstart app2");
        start.options.workload.app = Some("app.toml".into());
        let mut model = Model(|steps, _| Some([0, 80, 100][steps.matches("kill").count()]));
        let criteria = Criteria { screening_attempts: 4, confirming_attempts: 10, min_rate: 0.5 };
        let found = minimize(vec![start], criteria, &mut model).now_or_never().unwrap().unwrap();
        assert_eq!(found.unwrap().scenario.steps.matches("kill").count(), 1);
    }

    #[test]
    fn search_falls_back_to_larger_candidate_if_confirmation_fails() {
        let found = search(&[RECORDED], |steps, purpose| {
            Some(if purpose != Purpose::Confirmation || steps.contains("partition") {
                100
            } else {
                80
            })
        });
        assert_eq!(found.unwrap().scenario.steps, "load on\npartition n1 from n2");
    }

    #[test]
    fn recorded_steps_are_used_only_if_the_hypothesis_fails() {
        let starts = ["stop n2", RECORDED];
        assert_eq!(search(&starts, |_, _| Some(100)).unwrap().scenario.steps, "stop n2");
        let found = search(&starts, |steps, _| Some(if steps.contains("kill") { 50 } else { 0 }));
        assert_eq!(found.unwrap().scenario.steps, "load on\nkill n1");
        assert!(search(&starts, |_, _| Some(25)).is_none());
    }

    #[test]
    fn interrupted_search_returns_its_result_as_unconfirmed() {
        let found = search(&[RECORDED], |_, purpose| (purpose == Purpose::Baseline).then_some(100));
        assert_eq!(found.unwrap().confirmation, None);
    }

    #[test]
    fn confirmation_ends_early_only_when_it_cannot_pass() {
        let trial = Trial::new(Purpose::Confirmation, 10, 0.9);
        assert!(!trial.is_decided(Tally { reproduced: 9, conclusive: 9, inconclusive: 0 }));
        assert!(!trial.is_decided(Tally { reproduced: 0, conclusive: 1, inconclusive: 0 }));
        assert!(trial.is_decided(Tally { reproduced: 0, conclusive: 1, inconclusive: 1 }));
    }
}
