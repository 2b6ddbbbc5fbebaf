use futures_util::FutureExt as _;

use super::super::fixtures::scenario;
use super::*;

const RECORDED: &str = "load on\npartition n1 from n2\npause n3\nkill n1";
const CRITERIA: Criteria =
    Criteria { screening_attempts: 4, confirming_attempts: 10, min_rate: 0.5, enough_steps: None };

struct Model {
    /// Maps steps to the percentage of attempts that reproduce.
    percent: fn(&str, Purpose) -> u32,
    /// The attempts that the budget still allows.
    left: u32,
    /// True once the search has settled for the anomaly that `stop n3` causes.
    has_settled: bool,
}

impl Trials for Model {
    async fn run(
        &mut self,
        scenarios: &[Scenario],
        trial: Trial,
    ) -> Result<Vec<TrialResult>, Failure> {
        let mut result = |scenario: &Scenario| {
            let conclusive = trial.attempts.min(self.left);
            self.left -= conclusive;
            let has_other = scenario.steps.contains("stop n3");
            let percent = if self.has_settled {
                100 * u32::from(has_other)
            } else {
                (self.percent)(&scenario.steps, trial.purpose)
            };
            let reproduced = conclusive * percent / 100;
            let fails = |it: &&LanePlan| it.phases.concat().contains(&LaneStep::Delete);
            TrialResult {
                causes: Vec::new(),
                tally: Tally { reproduced, conclusive, inconclusive: 0 },
                satisfied: None,
                is_untestable: false,
                substitute: has_other.then(|| "other".to_owned()),
                failed_lanes: scenario
                    .lane
                    .iter()
                    .filter(fails)
                    .map(|it| it.name.clone())
                    .collect(),
            }
        };
        Ok(scenarios.iter().map(&mut result).collect())
    }

    fn jobs(&self) -> usize {
        4
    }

    fn has_time_for(&self, attempts: usize) -> bool {
        attempts < self.left as usize
    }

    fn has_spent_half(&self) -> bool {
        false
    }

    fn substitute(&mut self, _: &str) {
        self.has_settled = true;
    }
}

fn run(
    tiers: Vec<Vec<Scenario>>,
    left: u32,
    percent: fn(&str, Purpose) -> u32,
) -> Option<Minimized> {
    minimize(tiers, CRITERIA, &mut Model { percent, left, has_settled: false })
        .now_or_never()
        .unwrap()
        .unwrap()
        .0
}

/// Gives all attempts of a trial the result of a function. A correct broker satisfies every step.
struct Scripted<F>(F);

#[derive(Clone, Copy, PartialEq)]
enum Ended {
    Reproduced,
    /// It reproduced, but no step succeeded.
    Unmet,
    Passed,
    Killed,
    Untestable,
}

impl<F: Fn(&Scenario, Trial) -> Ended> Trials for Scripted<F> {
    async fn run(
        &mut self,
        scenarios: &[Scenario],
        trial: Trial,
    ) -> Result<Vec<TrialResult>, Failure> {
        let result = |scenario| {
            let ended = self.0(scenario, trial);
            let count = |kinds: &[Ended]| trial.attempts * u32::from(kinds.contains(&ended));
            let tally = Tally {
                reproduced: count(&[Ended::Reproduced, Ended::Unmet]),
                conclusive: count(&[Ended::Reproduced, Ended::Unmet, Ended::Passed]),
                inconclusive: count(&[Ended::Killed, Ended::Untestable]),
            };
            let has_passed = trial.purpose == Purpose::Reference && ended == Ended::Passed;
            let satisfied = has_passed.then(|| (1..99).collect());
            let satisfied = satisfied.or((ended == Ended::Unmet).then(BTreeSet::new));
            let is_untestable = ended == Ended::Untestable;
            TrialResult { tally, satisfied, is_untestable, ..TrialResult::default() }
        };
        Ok(scenarios.iter().map(result).collect())
    }

    fn jobs(&self) -> usize {
        4
    }

    fn has_time_for(&self, _: usize) -> bool {
        true
    }

    fn has_spent_half(&self) -> bool {
        false
    }

    fn substitute(&mut self, _: &str) {}
}

fn scripted(
    start: Scenario,
    ended: impl Fn(&Scenario, Trial) -> Ended,
) -> (Option<Minimized>, Undecided) {
    minimize(vec![vec![start]], CRITERIA, &mut Scripted(ended)).now_or_never().unwrap().unwrap()
}

/// Returns the result on a broker whose defect needs `step`, or on a correct one for a reference.
fn needing(step: &str, scenario: &Scenario, trial: Trial) -> Ended {
    let has_defect = trial.purpose != Purpose::Reference && scenario.steps.contains(step);
    if has_defect { Ended::Reproduced } else { Ended::Passed }
}

fn with_config() -> Scenario {
    let mut start = scenario(RECORDED);
    start.cluster.config.insert("log.cleaner.backoff.ms".into(), "100".into());
    start
}

#[test]
fn attempts_that_are_killed_beside_others_are_repeated_alone() {
    let (found, undecided) = scripted(with_config(), |scenario, trial| {
        if trial.is_repeat { needing("kill", scenario, trial) } else { Ended::Killed }
    });
    let Minimized { scenario, confirmation, .. } = found.unwrap();
    assert_eq!((&*scenario.steps, scenario.cluster.config.len()), ("load on\nkill n1", 0));
    assert_eq!(confirmation, Some(Tally { reproduced: 10, conclusive: 10, inconclusive: 10 }));
    assert_eq!(undecided, Undecided::default());
}

#[test]
fn step_or_config_without_which_no_attempt_has_a_verdict_is_reported() {
    for lack in [Ended::Killed, Ended::Untestable] {
        let (found, undecided) = scripted(with_config(), |scenario, trial| {
            assert!(!trial.is_repeat || lack == Ended::Killed);
            let is_judged = scenario.steps.contains("pause") && !scenario.cluster.config.is_empty();
            if is_judged { needing("kill", scenario, trial) } else { lack }
        });
        assert_eq!(found.unwrap().scenario.steps, "load on\npause n3\nkill n1");
        let expected =
            ["`pause n3`", "the config overrides", "the node config log.cleaner.backoff.ms"];
        assert_eq!(Vec::from_iter(undecided.kept), expected);
    }
}

#[test]
fn start_or_confirmation_without_a_verdict_is_reported() {
    let start = Scenario { title: "start".into(), ..scenario("kill n1") };
    let lacking = |purpose| {
        let (found, undecided) = scripted(start.clone(), |scenario, trial| {
            if trial.purpose == purpose { Ended::Killed } else { needing("kill", scenario, trial) }
        });
        assert!(found.is_none());
        undecided
    };
    assert_eq!(lacking(Purpose::Baseline).starts, ["start"]);
    assert_eq!(lacking(Purpose::Confirmation).confirmations, [1]);
}

#[test]
fn attempt_without_a_verdict_is_not_described_as_one_that_did_not_reproduce() {
    let text = |conclusive| describe(Tally { reproduced: 0, conclusive, inconclusive: 1 });
    assert_eq!(text(0), "no attempt had a verdict");
    assert_eq!(text(2), "0 of 2 attempts reproduced it, and 1 more had no verdict");
}

#[test]
fn reproduction_after_a_failed_wait_counts_only_if_the_start_failed_it_too() {
    let keeps_start = |needed: &str| {
        let start = scenario("kill n1\nstart n1\nawait n1 responds");
        let (found, _) = scripted(start, |it, trial| match needing("kill", it, trial) {
            Ended::Reproduced if !it.steps.contains(needed) => Ended::Unmet,
            ended => ended,
        });
        found.unwrap().scenario.steps.contains("start n1")
    };
    assert_eq!(["start n1", "none"].map(keeps_start), [true, false]);
}

#[test]
fn test_has_no_more_steps_than_its_start() {
    let needed = "hold responses Fetch from n1 to n2\nattempt 1 to t-0 within 1s\nsleep 1s";
    let steps = |start: &str| {
        let (found, _) = scripted(scenario(start), |it, trial| needing(needed, it, trial));
        found.unwrap().scenario.steps
    };
    assert_eq!(steps(needed), needed);
    let with_wait = steps(&format!("kill n3\n{needed}"));
    assert!(with_wait.lines().count() == 4 && with_wait.contains("intercepted"), "{with_wait}");
}

#[test]
fn test_keeps_the_step_without_which_a_correct_broker_gets_no_verdict() {
    let steps = |needed: &str| {
        let (found, _) = scripted(scenario("send 5 to t-0\npause n2\nkill n1"), |it, trial| {
            let is_judged = trial.purpose != Purpose::Reference || it.steps.contains(needed);
            if is_judged { needing("kill", it, trial) } else { Ended::Untestable }
        });
        found.map(|it| (it.scenario.steps.contains("send"), it.has_reference)).unwrap()
    };
    assert_eq!(
        [steps("send"), steps("kill"), steps("none")],
        [(true, true), (false, true), (false, false)]
    );
}

fn search(starts: &[&str], percent: fn(&str, Purpose) -> u32) -> Option<String> {
    let tiers = starts.iter().map(|it| vec![scenario(it)]).collect();
    run(tiers, u32::MAX, percent).map(|it| it.scenario.steps)
}

#[test]
fn reliable_scenario_is_not_reduced_to_a_flaky_one() {
    let found = search(&[RECORDED], |steps, _| if steps.contains("partition") { 100 } else { 50 });
    assert_eq!(found.unwrap(), "load on\npartition n1 from n2");
}

#[test]
fn one_crash_of_an_application_is_kept_although_it_sometimes_loses_nothing() {
    let mut start = scenario("load on\nkill app1\nstart app1\nkill app2\nstart app2");
    start.options.workload.app = Some("app.toml".into());
    let found =
        run(vec![vec![start]], u32::MAX, |steps, _| [0, 80, 100][steps.matches("kill").count()]);
    assert_eq!(found.unwrap().scenario.steps.matches("kill").count(), 1);
}

#[test]
fn search_falls_back_to_larger_candidate_if_confirmation_fails() {
    let found = search(&[RECORDED], |steps, purpose| {
        if purpose != Purpose::Confirmation || steps.contains("partition") { 100 } else { 80 }
    });
    assert_eq!(found.unwrap(), "load on\npartition n1 from n2");
}

#[test]
fn recorded_steps_are_used_only_if_the_hypothesis_fails() {
    let starts = ["stop n2", RECORDED];
    assert_eq!(search(&starts, |_, _| 100).unwrap(), "stop n2");
    let found = search(&starts, |steps, _| if steps.contains("kill") { 50 } else { 0 });
    assert_eq!(found.unwrap(), "load on\nkill n1");
    assert!(search(&starts, |_, _| 25).is_none());
}

#[test]
fn another_anomaly_is_reduced_only_in_place_of_a_long_start() {
    let found = |steps: usize| {
        let recorded = "sleep 1s\n".repeat(steps) + "kill n1";
        let tiers = ["pause n2\nstop n3", &recorded].map(|it| vec![scenario(it)]).into();
        let found =
            run(tiers, u32::MAX, |steps, _| 100 * u32::from(steps.contains("kill"))).unwrap();
        (found.scenario.steps.lines().last().unwrap().to_owned(), found.substitute)
    };
    assert_eq!(found(LONG_STEPS - 1), ("kill n1".to_owned(), None));
    assert_eq!(found(LONG_STEPS), ("stop n3".to_owned(), Some("other".to_owned())));
}

#[test]
fn constructed_scenario_keeps_the_write_before_its_faults() {
    let reduced = |is_constructed| {
        let mut start = scenario("send 1 to t-0\nkill n1");
        start.options.cluster.fixed_placement = Some(is_constructed);
        let found =
            run(vec![vec![start]], u32::MAX, |steps, _| 100 * u32::from(steps.contains("kill")));
        found.unwrap().scenario.steps.lines().count()
    };
    assert_eq!([true, false].map(reduced), [2, 1]);
}

#[test]
fn most_reliable_start_of_a_tier_is_reduced() {
    let tier = ["kill n1", "pause n1", "stop n1", "stop n2"].map(scenario).into();
    let found = run(vec![tier], u32::MAX, |steps, _| if steps.contains("stop") { 100 } else { 50 });
    assert_eq!(found.unwrap().scenario.steps, "stop n1");
}

#[test]
fn budget_covers_the_confirmation_before_any_reduction() {
    let within = |attempts| {
        let found = run(vec![vec![scenario(RECORDED)]], attempts, |_, _| 100).unwrap();
        let confirmed = found.confirmation.map(|it| it.reproduced);
        (found.scenario.steps.lines().count(), confirmed, found.is_complete)
    };
    assert_eq!(within(2), (4, None, false));
    assert_eq!(within(8), (4, Some(5), false));
    assert_eq!(within(16), (4, Some(10), false));
    assert_eq!(within(999), (1, Some(10), true));
}

#[test]
fn shortest_failed_lane_is_shrunk_and_loses_its_empty_phases() {
    use LaneStep::{Delete, Describe, Leave};
    let lanes = [
        [vec![Leave], vec![]],
        [vec![Leave; 9], vec![Delete]],
        [vec![Describe, Delete], vec![Leave]],
    ];
    let lane = named("a", lanes.map(Vec::from).into());
    let start = Scenario { lane, ..scenario("lanes 0\nlanes 1 within 1s") };
    let found = run(vec![vec![start]], u32::MAX, |_, _| 100).unwrap().scenario;
    assert_eq!((&*found.steps, &*found.lane[0].name), ("lanes 0", "a-2"));
    assert_eq!(found.lane[0].phases, [[Delete]]);
}

#[test]
fn confirmation_ends_early_only_when_it_cannot_pass() {
    let trial = Trial::new(Purpose::Confirmation, 10, 0.9);
    assert!(!trial.is_decided(Tally { reproduced: 9, conclusive: 9, inconclusive: 0 }));
    assert!(!trial.is_decided(Tally { reproduced: 0, conclusive: 1, inconclusive: 0 }));
    assert!(trial.is_decided(Tally { reproduced: 0, conclusive: 1, inconclusive: 1 }));
}
