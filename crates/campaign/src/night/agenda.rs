//! Orders a nightly's runs: the most informative ones first, then fresh seeds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rig::plan::syntax::durations::as_millis;

use super::case::{Kind, TestCase};
use super::entry::{Entry, Why};
use crate::result::{Outcome, labels};
use crate::rounds::session_duration;
use crate::runner::Seeds;

/// Maximum number of failed seeds that are rerun per test case.
const FAILED_SEEDS: usize = 2;
/// Maximum number of extra runs for a required test case whose runs are inconclusive.
const MAX_RETRIES: u8 = 2;
/// The number of runs ended by a failure of the rig that use up one retry. They say nothing about
/// their test case.
const RIG_FAILURES_PER_RETRY: u8 = 4;

/// The failed runs after which a test case without another result gets no more fresh seeds.
const CERTAIN_FAILURES: u8 = 3;

/// The time for a system's rounds, as a multiple of that for the fresh seeds of its matrix.
const ROUND_SHARES: u64 = 3;

/// A scheduled run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Planned {
    /// Index of the test case in the suite.
    pub case: usize,
    pub seed: u64,
    pub why: Why,
    /// Estimated duration, based on earlier runs.
    pub expected_ms: u64,
}

/// The remaining work of a nightly.
#[derive(Debug)]
pub struct Agenda {
    first: VecDeque<Planned>,
    /// Time allotted to each test case so far, or `None` if the test case does not take fresh seeds.
    spent_ms: Vec<Option<u64>>,
    /// Each test case's relative share of the time for fresh seeds.
    shares: Vec<u64>,
    expected_ms: Vec<u64>,
    /// Test cases that cannot be run here.
    off: BTreeSet<usize>,
    /// The extra runs left for each test case, if the rig fails in each. Zero once it has a verdict.
    retries: Vec<u8>,
    /// The runs of each test case, as long as all with a verdict have failed.
    failures: Vec<Option<u8>>,
    /// The test cases whose waiting runs can show that a finding is a known issue.
    urgent: BTreeSet<usize>,
    seeds: Seeds,
    /// The seeds of the first pass and of the runs before a resume.
    used: BTreeSet<u64>,
}

impl Agenda {
    /// Creates the agenda of a nightly. `nights` holds the earlier nightlies, newest first, and
    /// `done` holds the runs finished before a resume.
    pub(super) fn new(
        cases: &[TestCase],
        nights: &[Vec<Entry>],
        done: &[Entry],
        mut seeds: Seeds,
    ) -> Self {
        let expected_ms: Vec<u64> = cases.iter().map(|case| expected_ms(case, nights)).collect();
        let first = first(cases, nights, &mut seeds, &expected_ms);
        let retries = |case: &TestCase| {
            if case.info.optional { 0 } else { MAX_RETRIES * RIG_FAILURES_PER_RETRY }
        };
        let shares: Vec<u64> = cases.iter().map(|case| shares(case, cases)).collect();
        let mut agenda = Self {
            used: first.iter().map(|it| it.seed).chain(done.iter().map(|it| it.seed)).collect(),
            first: first.into(),
            spent_ms: shares.iter().map(|shares| (*shares > 0).then_some(0)).collect(),
            shares,
            expected_ms,
            off: (0..cases.len()).filter(|case| cases[*case].info.unsupported.is_some()).collect(),
            retries: cases.iter().map(retries).collect(),
            // A session of rounds goes on after a finding, and looks for others.
            failures: cases.iter().map(|it| (it.kind == Kind::Test).then_some(0)).collect(),
            urgent: BTreeSet::new(),
            seeds,
        };
        for entry in done {
            let Some(case) = cases.iter().position(|case| case.name() == entry.case) else {
                continue;
            };
            agenda.spend(case, entry.took_ms);
            agenda.first.retain(|planned| (planned.case, planned.seed) != (case, entry.seed));
            agenda.record(case, entry.outcome, entry.assessment.has_rig_failed());
        }
        agenda
    }

    /// Schedules a retry if a required test case still has no verdict. Drops a test case whose
    /// cluster did not start once it has no retries left.
    pub(super) fn record(&mut self, case: usize, outcome: Outcome, has_rig_failed: bool) {
        self.first.retain(|planned| (planned.case, planned.why) != (case, Why::NoVerdict));
        self.urgent.remove(&case);
        if outcome.is_judged() {
            self.retries[case] = 0;
            let failures = self.failures[case].filter(|_| outcome == Outcome::Failed);
            self.failures[case] = failures.map(|it| it.saturating_add(1));
        } else if self.retries[case] > 0 {
            let cost = if has_rig_failed { 1 } else { RIG_FAILURES_PER_RETRY };
            self.retries[case] = self.retries[case].saturating_sub(cost);
            let retry = self.with_fresh_seed(case, Why::NoVerdict);
            self.queue(retry);
        } else if outcome == Outcome::Unavailable {
            self.off.insert(case);
        }
    }

    /// Schedules another run of `case`.
    pub(super) fn repeat(&mut self, case: usize) {
        let repetition = self.with_fresh_seed(case, Why::Verification);
        self.queue(repetition);
    }

    /// Queues `run` after the required test cases that lack a verdict.
    fn queue(&mut self, run: Planned) {
        let last = self.first.iter().rposition(|planned| self.retries[planned.case] > 0);
        self.first.insert(last.map_or(0, |last| last + 1), run);
    }

    /// Moves the waiting runs of the test cases that `is_urgent` selects to the front.
    pub(super) fn advance(&mut self, is_urgent: impl Fn(usize) -> bool) {
        self.first.make_contiguous().sort_by_key(|planned| !is_urgent(planned.case));
        let waiting = self.first.iter().map(|it| it.case).filter(|it| !self.off.contains(it));
        self.urgent.extend(waiting.filter(|it| is_urgent(*it)));
    }

    /// Returns true if a run that was advanced or repeated is still to come. A new agenda would not have it.
    pub(super) fn has_urgent_runs(&self) -> bool {
        !self.urgent.is_empty() || self.first.iter().any(|it| it.why == Why::Verification)
    }

    /// Returns the time of the required test cases that have no verdict yet, each multiplied by its
    /// `weight`.
    pub(super) fn required_ms(&self, weight: impl Fn(usize) -> usize) -> u64 {
        let is_required = |it: &&Planned| self.retries[it.case] > 0 && !self.off.contains(&it.case);
        self.first
            .iter()
            .filter(is_required)
            .map(|it| it.expected_ms * weight(it.case) as u64)
            .sum()
    }

    fn with_fresh_seed(&mut self, case: usize, why: Why) -> Planned {
        let mut seed = self.seeds.take();
        while self.used.contains(&seed) {
            seed = self.seeds.take();
        }
        Planned { case, seed, why, expected_ms: self.expected_ms[case] }
    }

    /// Returns the next run that is expected to finish within `left_ms`.
    pub fn next(&mut self, left_ms: u64) -> Option<Planned> {
        let fits =
            |planned: &Planned| planned.expected_ms <= left_ms && !self.off.contains(&planned.case);
        if let Some(place) = self.first.iter().position(fits) {
            let planned = self.first.remove(place)?;
            self.spend(planned.case, planned.expected_ms);
            return Some(planned);
        }
        let fresh = self.spent_ms.iter().enumerate().filter_map(|(case, spent)| {
            let fits = self.expected_ms[case] <= left_ms && !self.off.contains(&case);
            let always_fails = self.failures[case].is_some_and(|it| it >= CERTAIN_FAILURES);
            Some((spent.filter(|_| fits && !always_fails)? / self.shares[case], case))
        });
        let (_, case) = fresh.min()?;
        self.spend(case, self.expected_ms[case]);
        Some(self.with_fresh_seed(case, Why::Fresh))
    }

    /// Excludes `cases` from further scheduling.
    pub(crate) fn leave_out(&mut self, cases: impl IntoIterator<Item = usize>) {
        self.off.extend(cases);
    }

    fn spend(&mut self, case: usize, ms: u64) {
        if let Some(spent) = self.spent_ms.get_mut(case).and_then(Option::as_mut) {
            *spent += ms;
        }
    }
}

fn shares(case: &TestCase, cases: &[TestCase]) -> u64 {
    let matrix =
        cases.iter().filter(|it| it.kind == Kind::Test && it.info.system == case.info.system);
    match case.kind {
        Kind::Test => 1,
        Kind::Rounds => ROUND_SHARES * matrix.count().max(1) as u64,
        Kind::Scenario | Kind::Bug => 0,
    }
}

/// Plans the first pass over all test cases: recent failures with their seeds, then required test
/// cases, then optional ones. Within each group, new test cases run first, then the least recently
/// run.
fn first(
    cases: &[TestCase],
    nights: &[Vec<Entry>],
    seeds: &mut Seeds,
    expected_ms: &[u64],
) -> Vec<Planned> {
    let mut planned = Vec::new();
    for (case, TestCase { info, .. }) in cases.iter().enumerate() {
        let (name, group) = (&info.name, 1 + u8::from(info.optional));
        let ran = |entry: &Entry| entry.case == *name && entry.outcome != Outcome::Unavailable;
        let of_case = |night: &Vec<Entry>| night.iter().any(ran);
        let last = nights.iter().position(of_case);
        let failed = last.map_or_else(Vec::new, |last| failed_seeds(&nights[last], name));
        let fresh = seeds.take();
        let expected_ms = expected_ms[case];
        let mut plan = |seed, why, order: (u8, usize)| {
            planned.push((order, Planned { case, seed, why, expected_ms }));
        };
        match last {
            None => plan(fresh, Why::New, (group, 0)),
            Some(_) if !failed.is_empty() => {
                for seed in failed {
                    plan(seed, Why::FailedLately, (0, 0));
                }
            }
            Some(age) => plan(fresh, Why::Oldest, (group, usize::MAX - age)),
        }
    }
    planned.sort_by_key(|(order, _)| *order);
    planned.into_iter().map(|(_, planned)| planned).collect()
}

/// Returns the seeds with which `case` had a finding, one per distinct set, confirmed ones first.
fn failed_seeds(night: &[Entry], case: &str) -> Vec<u64> {
    let runs = night.iter().filter(|entry| entry.case == case);
    let failed = runs.filter(|entry| entry.outcome == Outcome::Failed || entry.is_unconfirmed());
    let by_findings: BTreeMap<_, u64> = failed
        .map(|it| ((it.precedence(), &it.anomalies, labels(&it.assessment.unconfirmed)), it.seed))
        .collect();
    let mut seeds: Vec<u64> = by_findings.into_values().take(FAILED_SEEDS).collect();
    // Shards that share a test case can report the same seed.
    seeds.dedup();
    seeds
}

/// Returns the mean duration of the test case's earlier runs, or a default if there are none.
fn expected_ms(case: &TestCase, nights: &[Vec<Entry>]) -> u64 {
    let took: Vec<u64> = nights
        .iter()
        .flatten()
        .filter(|entry| entry.case == case.name() && entry.outcome != Outcome::Unavailable)
        .map(|entry| entry.took_ms)
        .collect();
    if !took.is_empty() {
        return (took.iter().sum::<u64>() / took.len() as u64).max(1);
    }
    match case.kind {
        Kind::Bug => 60_000,
        Kind::Rounds => as_millis(session_duration(case.system_kind())),
        Kind::Test | Kind::Scenario => {
            case.system_kind().tuning().typical_run_ms.max(case.time_limit_ms)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::suite::cases;
    use super::*;
    use crate::runner::Shard;

    fn suite() -> Vec<TestCase> {
        let text = "systems = [\"highwater\"]\nscenarios = [\"calm\"]\n[faults]\na = \"\"\nb = \"\"\nc = \"\"";
        cases(text, &[]).unwrap()
    }

    fn entry(case: &str, seed: u64, outcome: Outcome, took_ms: u64) -> Entry {
        Entry { seed, took_ms, ..Entry::example(case, outcome) }
    }

    fn next_runs(agenda: &mut Agenda, cases: &[TestCase], count: usize) -> Vec<(String, u64, Why)> {
        let next = (0..count).map_while(|_| agenda.next(1_000_000));
        next.map(|one| (cases[one.case].info.name.clone(), one.seed, one.why)).collect()
    }

    #[test]
    fn new_case_starts_only_if_its_time_limit_fits_the_budget() {
        let text = "systems = [\"highwater\"]\n[faults]\nlong = \"--time-limit 10m\"";
        let cases = cases(text, &[]).unwrap();
        for (left_ms, expected) in [(599_000, None), (601_000, Some(600_000))] {
            let mut agenda = Agenda::new(&cases, &[], &[], Shard::WHOLE.seeds(1));
            assert_eq!(agenda.next(left_ms).map(|it| it.expected_ms), expected);
        }
    }

    #[test]
    fn cases_run_in_the_order_failed_new_least_recent() {
        let cases = suite();
        let last = vec![
            entry("highwater a", 5, Outcome::Passed, 10_000),
            entry("highwater b", 6, Outcome::Failed, 20_000),
        ];
        let before = vec![entry("highwater scenario calm", 1, Outcome::Passed, 8_000)];
        let mut agenda = Agenda::new(&cases, &[last, before], &[], Shard::WHOLE.seeds(100));
        let order = next_runs(&mut agenda, &cases, 7);
        let expected = [
            ("highwater b", 6, Why::FailedLately),
            ("highwater c", 102, Why::New),
            ("highwater scenario calm", 103, Why::Oldest),
            ("highwater a", 100, Why::Oldest),
            // Fresh seeds go to the test case with the least run time. Scenarios get none.
            ("highwater a", 104, Why::Fresh),
            ("highwater a", 105, Why::Fresh),
            ("highwater b", 106, Why::Fresh),
        ];
        assert_eq!(order, expected.map(|(case, seed, why)| (case.to_owned(), seed, why)));
    }

    #[test]
    fn case_that_always_fails_gets_no_fresh_seeds() {
        use Outcome::{Failed, Known, Passed, Unknown};
        let cases = cases("systems = ['highwater']\nfaults.a = ''", &[]).unwrap();
        for (outcomes, gets_seeds) in [
            ([Failed, Unknown, Failed, Failed], false),
            ([Failed, Unknown, Unknown, Failed], true),
            ([Passed, Failed, Failed, Failed], true),
            ([Failed, Failed, Failed, Known], true),
        ] {
            let done: Vec<_> =
                (0..).zip(outcomes).map(|(seed, it)| entry("highwater a", seed, it, 1)).collect();
            let mut agenda = Agenda::new(&cases, &[], &done, Shard::WHOLE.seeds(0));
            assert_eq!(agenda.next(u64::MAX).is_some(), gets_seeds, "{outcomes:?}");
        }
    }

    #[test]
    fn resumed_nightly_skips_finished_runs() {
        let cases = suite();
        let done = [
            entry("highwater a", 100, Outcome::Passed, 30_000),
            entry("highwater b", 101, Outcome::Passed, 30_000),
        ];
        let mut agenda = Agenda::new(&cases, &[], &done, Shard::WHOLE.seeds(100));
        let seeds: Vec<u64> = next_runs(&mut agenda, &cases, 6).iter().map(|one| one.1).collect();
        assert_eq!(seeds[..2], [102, 103]);
        assert!(seeds.iter().all(|seed| ![100, 101].contains(seed)), "{seeds:?}");
    }

    #[test]
    fn resumed_shard_keeps_to_its_seeds_after_repeating_a_failed_one() {
        let (cases, failed) = (suite(), vec![entry("highwater a", 5000, Outcome::Failed, 1)]);
        let seeds = "2/3".parse::<Shard>().unwrap().seeds(0);
        let mut agenda = Agenda::new(&cases, std::slice::from_ref(&failed), &failed, seeds);
        let seeds = next_runs(&mut agenda, &cases, 5).iter().map(|run| run.1).collect::<Vec<_>>();
        assert_eq!(seeds, [4, 7, 10, 13, 16]);
    }

    #[test]
    fn required_case_is_retried_twice_before_optional_cases_unless_it_has_a_verdict() {
        let text = "systems=['highwater']\nscenarios=['calm']\nfaults.default=''\n[[optional]]\nfaults='default'";
        let cases = cases(text, &[]).unwrap();
        for (outcome, has_rig_failed, expected) in [
            (Outcome::Unknown, false, [1, 1, 1, 0].as_slice()),
            (Outcome::Known, false, &[1, 0, 0, 0]),
            (Outcome::Unknown, true, &[1, 1, 1, 1, 1, 1, 1, 1, 1, 0]),
        ] {
            let mut agenda = Agenda::new(&cases, &[], &[], Shard::WHOLE.seeds(0));
            for &case in expected {
                assert_eq!(agenda.next(u64::MAX).unwrap().case, case);
                agenda.record(case, outcome, has_rig_failed);
            }
        }
    }

    #[test]
    fn repetition_waits_for_the_required_cases() {
        let cases = suite();
        let mut agenda = Agenda::new(&cases, &[], &[], Shard::WHOLE.seeds(0));
        agenda.advance(|case| case == 3);
        assert_eq!(agenda.next(u64::MAX).unwrap().case, 3);
        agenda.record(3, Outcome::Passed, false);
        agenda.repeat(3);
        assert_eq!([(); 4].map(|()| agenda.next(u64::MAX).unwrap().case), [0, 1, 2, 3]);
    }

    #[test]
    fn excluded_cases_and_runs_over_budget_are_not_scheduled() {
        let cases = suite();
        let mut agenda = Agenda::new(&cases, &[], &[], Shard::WHOLE.seeds(1));
        assert_eq!(agenda.next(29_999), None);
        agenda.leave_out([0, 1, 3]);
        let all = next_runs(&mut agenda, &cases, 3);
        assert!(all.iter().all(|one| one.0 == "highwater c"), "{all:?}");
    }
}
