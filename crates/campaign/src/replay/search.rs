//! Delta debugging of a nondeterministic failure.
//!
//! A few attempts screen each candidate. Some candidates pass by luck, so the smallest is confirmed
//! with new attempts. If that fails, the search falls back to the next larger one.

use std::collections::BTreeSet;

use rig::internal::process::exit::Failure;
use rig::internal::scenario::Scenario;
use tracing::info;

use super::attempts::Tally;
use super::reduce::reductions;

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
    /// Runs the attempts of `trial` on `scenario`. Returns `None` if the user interrupted the
    /// search.
    fn run(
        &mut self,
        scenario: &Scenario,
        trial: Trial,
    ) -> impl Future<Output = Result<Option<Tally>, Failure>>;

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
        let Some(tally) = trials.run(&start, baseline).await? else { break };
        if !baseline.accepts(tally) {
            continue;
        }
        let initial_rate = f64::from(tally.reproduced) / f64::from(screening_attempts);
        let has_app = start.options.workload.app.is_some();
        let retained = if has_app { RETAINED_RATE_WITH_APP } else { RETAINED_RATE };
        let rate = min_rate.max(retained * initial_rate);
        let screening = Trial::new(Purpose::Screening, screening_attempts, rate);
        let mut accepted = reduce(start, screening, trials).await?;
        while let Some(scenario) = accepted.pop() {
            info!("confirming a scenario of {} steps", scenario.steps.lines().count());
            let rate = if accepted.is_empty() { min_rate } else { rate };
            let trial = Trial::new(Purpose::Confirmation, confirming_attempts, rate);
            let confirmation = trials.run(&scenario, trial).await?;
            if confirmation.is_none_or(|tally| trial.accepts(tally)) {
                return Ok(Some(Minimized { scenario, confirmation }));
            }
            info!("not confirmed; falling back");
        }
    }
    Ok(None)
}

/// Returns `start`, followed by each reduction that passed the screening.
async fn reduce(
    start: Scenario,
    screening: Trial,
    trials: &mut impl Trials,
) -> Result<Vec<Scenario>, Failure> {
    let mut candidates = reductions(&start).into_iter();
    let mut accepted = vec![start];
    let mut rejected = BTreeSet::new();
    while let Some((removed, candidate)) = candidates.next() {
        if trials.is_over_budget() {
            info!("the time budget is used up; run the same command again to resume");
            break;
        }
        let Some(tally) = trials.run(&candidate, screening).await? else { break };
        info!(
            "without {removed}: {} of {} attempts reproduced it",
            tally.reproduced, tally.conclusive
        );
        if screening.accepts(tally) {
            // A reduction that failed once rarely succeeds later, so it is retried last.
            let mut next = reductions(&candidate);
            next.sort_by_key(|(removed, _)| rejected.contains(removed));
            candidates = next.into_iter();
            accepted.push(candidate);
        } else {
            rejected.insert(removed);
        }
    }
    Ok(accepted)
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
            scenario: &Scenario,
            trial: Trial,
        ) -> Result<Option<Tally>, Failure> {
            Ok(self.0(&scenario.steps, trial.purpose).map(|percent| Tally {
                reproduced: trial.attempts * percent / 100,
                conclusive: trial.attempts,
                inconclusive: 0,
            }))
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
            Some(if purpose != Purpose::Confirmation || steps.contains("pause") { 100 } else { 80 })
        });
        assert_eq!(found.unwrap().scenario.steps, "load on\npause n3\nkill n1");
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
