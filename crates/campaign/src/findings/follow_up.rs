//! The work that is spent on one failure, and what it has shown.
//!
//! 1. If the run is slow to repeat, `shrink` gets a head start. A test that it finds replaces the run's
//!    plan in the next three steps.
//! 2. The plan or the test is repeated on the failed build, to measure its rate.
//! 3. It runs on the baseline.
//! 4. Unless the baseline fails too, the earlier builds are bisected.
//! 5. If there is no test yet, `shrink` gets the rest of its time. A short scenario is its own test.
//!
//! Steps 2 to 4 are each a [`Search`] that ends with the failed build, and share its attempts. Only the
//! attempts are stored. The next task and all conclusions derive from them, so the work can be continued
//! at any point.
//!
//! Invariant: all attempts have run the same steps. They start over when those change.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rig::store::build::Build;
use serde::{Deserialize, Serialize};

use super::fingerprint::{Fingerprint, names_of};
use crate::known::lacking;
use crate::result::bisection::{Conclusion, Search, Step, Trial};
use crate::result::{Finding, Harm, Rate};

/// The name of the regression test in the directory of a follow-up.
pub(crate) const TEST_FILE: &str = "test.toml";
/// The defaults of `bisect`.
const RISK: f64 = 0.05;
pub(crate) const MAX_ATTEMPTS: u32 = 100;
/// The most attempts on a baseline that fails, but has not yet shown all of the finding.
const MAX_PARTIAL_ATTEMPTS: u32 = 8;
/// The default budget of `shrink`, which is spread over as many nights as necessary.
const MAX_SHRINK_MS: u64 = 30 * 60_000;
/// The fewest runs of a plan that say whose defect it is.
const RUNS_FOR_OWNERSHIP: u64 = 6;
const MIN_HEAD_START_MS: u64 = 2 * 60_000;

/// A build, and the attempts on it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tried {
    pub(crate) build: Build,
    #[serde(flatten)]
    pub(crate) trial: Trial,
}

impl Tried {
    pub(crate) fn new(system: String, build: Build) -> Self {
        Self { build, trial: Trial { system, ..Trial::default() } }
    }
}

/// A scenario that fails while a build has the finding.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RegressionTest {
    pub(crate) steps: u64,
    /// The attempts that have confirmed it.
    pub(crate) rate: Rate,
    /// True if it has all steps of the run, so that the attempts on that are its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_whole: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) fails_on_baseline: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FollowUp {
    /// The directory of the run with the finding, relative to the results directory.
    pub(crate) run: PathBuf,
    /// What an acceptance of that run would cover.
    pub(super) fingerprints: BTreeSet<Fingerprint>,
    /// The names under which an attempt may show the finding.
    pub(crate) defects: Vec<String>,
    pub(crate) shrink_ms: u64,
    /// The time that `shrink` may take before the first attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) head_start_ms: Option<u64>,
    /// Why `shrink` has ended without a test.
    pub(crate) shrink_failure: Option<String>,
    pub(crate) test: Option<RegressionTest>,
    /// True if the attempts run the test instead of the plan of `run`.
    pub(crate) runs_test: bool,
    /// The build that had the finding.
    pub(crate) own: Tried,
    /// The runs of the same steps on that build that were no attempts. One of them has started the
    /// follow-up, so they count only once the attempts have shown that it recurs.
    #[serde(default, skip_serializing_if = "Rate::is_empty")]
    pub(crate) own_runs: Rate,
    pub(crate) baseline: Option<Tried>,
    /// Describes the violations of `run` that no attempt on the baseline has had. `None` before the
    /// first comparison.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) lacking: Option<BTreeSet<String>>,
    /// True if only the names of the defects on the baseline are known, and not their harm. Such
    /// attempts justify no further acceptance, so the next night repeats them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_compared_by_name: bool,
    /// The builds that were kept before `own`, oldest first.
    pub(crate) earlier: Vec<Tried>,
    /// Why no attempt can be made.
    pub(crate) problem: Option<String>,
    /// True once the attempts on the baseline have led to an acceptance.
    pub(super) has_accepted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Which {
    Own,
    Baseline,
    Earlier(usize),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    Shrink,
    Try(Which),
}

/// The questions that a follow-up answers, most urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Ownership,
    Bisection,
    Shrinking,
}

impl Stage {
    pub(crate) const ALL: [Self; 3] = [Self::Ownership, Self::Bisection, Self::Shrinking];
}

/// Whose defect a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ownership {
    OnlyThisBuild,
    AlsoBaseline,
    Undecided,
}

impl Ownership {
    pub(crate) const fn words(self) -> &'static str {
        match self {
            Self::OnlyThisBuild => "only in this build",
            Self::AlsoBaseline => "also in the baseline",
            Self::Undecided => "undecided",
        }
    }
}

impl FollowUp {
    /// Returns the directory for the files of finding `id`, relative to the results directory.
    pub(crate) fn dir(id: &str) -> PathBuf {
        Path::new("nightly/findings").join(id)
    }

    pub(crate) fn test_file(id: &str) -> PathBuf {
        Self::dir(id).join(TEST_FILE)
    }

    /// Creates the follow-up of `defects` on the build `own`.
    pub(crate) fn new(defects: Vec<String>, own: Tried) -> Self {
        Self { defects, own, ..Self::default() }
    }

    /// Lets `shrink` go first, for as long as the attempts would take with a run of `took_ms`.
    pub(crate) fn give_head_start(&mut self, took_ms: u64) {
        let ms = took_ms.saturating_mul(RUNS_FOR_OWNERSHIP);
        self.head_start_ms = Some(ms.clamp(MIN_HEAD_START_MS, MAX_SHRINK_MS));
    }

    /// Returns the rest of the head start, or else of all the time for `shrink`.
    pub(crate) fn shrink_time_left(&self) -> Duration {
        let limit_ms = self.head_start_ms.unwrap_or(MAX_SHRINK_MS);
        Duration::from_millis(limit_ms.saturating_sub(self.shrink_ms))
    }

    /// Notes that `shrink` has had all of [`Self::shrink_time_left`]. It ends a little earlier than that.
    pub(crate) fn end_shrink_time(&mut self) {
        if self.head_start_ms.take().is_none() {
            self.shrink_ms = self.shrink_ms.max(MAX_SHRINK_MS);
        }
    }

    /// Stores a `test`, which has had the finding in the attempts of `check`.
    pub(crate) fn set_test(&mut self, test: RegressionTest, check: Trial) {
        self.test = Some(test);
        if self.head_start_ms.take().is_some() {
            self.start_over(true);
            self.own.trial = Trial { system: self.own.trial.system.clone(), ..check };
            self.own_runs = test.rate;
        }
    }

    /// Returns to the run's plan if the baseline fails the test. `shrink` can drift from one defect to
    /// another that breaks the same rule, so that does not show whose defect the run had.
    pub(crate) fn distrust_test(&mut self) {
        if self.runs_test && self.baseline.iter().any(|it| it.trial.is_bad()) {
            self.test.iter_mut().for_each(|it| it.fails_on_baseline = true);
            self.start_over(false);
        }
    }

    fn start_over(&mut self, runs_test: bool) {
        let all = self.earlier.iter_mut().chain(&mut self.baseline).chain([&mut self.own]);
        for Tried { trial, .. } in all {
            let (system, has_passed_night) = (trial.system.clone(), trial.has_passed_night);
            *trial = Trial { system, has_passed_night, ..Trial::default() };
        }
        (self.runs_test, self.own_runs, self.lacking) = (runs_test, Rate::default(), None);
    }

    /// Returns the part of [`Self::own_runs`] that counts.
    pub(super) fn counted_runs(&self) -> Rate {
        if self.own.trial.is_bad() { self.own_runs } else { Rate::default() }
    }

    /// Returns the search over `before` and then the finding's own build.
    pub(super) fn search<'a>(&'a self, before: impl IntoIterator<Item = &'a Tried>) -> Search {
        let builds = before.into_iter().chain([&self.own]).map(|it| it.trial.clone()).collect();
        Search { builds, risk: RISK, max_attempts: MAX_ATTEMPTS, earlier: self.counted_runs() }
    }

    pub(crate) fn measurement(&self) -> Step {
        self.search([]).next()
    }

    /// Returns the next task of the stages up to `last`.
    pub(crate) fn next(&self, last: Stage) -> Option<Task> {
        let is_shrinking =
            self.test.is_none() && self.shrink_failure.is_none() && self.shrink_ms < MAX_SHRINK_MS;
        match self.measurement() {
            _ if self.problem.is_some() => return None,
            _ if is_shrinking && self.head_start_ms.is_some() => return Some(Task::Shrink),
            Step::Try(_) => return Some(Task::Try(Which::Own)),
            Step::Done(Conclusion::Bad) => {}
            Step::Done(_) => return None,
        }
        let own_or = |position: usize, count: usize, other| {
            Some(Task::Try(if position == count { Which::Own } else { other }))
        };
        if let Some(baseline @ Tried { trial, .. }) = &self.baseline {
            let is_partial = trial.is_bad()
                && !trial.is_unusable
                && trial.attempts() < MAX_PARTIAL_ATTEMPTS
                && !self.missing_in_baseline().is_empty();
            match self.search([baseline]).next() {
                Step::Try(position) => return own_or(position, 1, Which::Baseline),
                Step::Done(_) if is_partial => return Some(Task::Try(Which::Baseline)),
                Step::Done(_) => {}
            }
        }
        if let Some(Step::Try(position)) = self.bisection().filter(|_| last >= Stage::Bisection) {
            return own_or(position, self.earlier.len(), Which::Earlier(position));
        }
        (last == Stage::Shrinking && is_shrinking).then_some(Task::Shrink)
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.next(Stage::Shrinking).is_none()
    }

    /// Returns the state of the bisection, or `None` if there is no reason or no build for one. If the
    /// baseline has only a part of the finding, a bisection would find that part in every build.
    pub(crate) fn bisection(&self) -> Option<Step> {
        let is_wanted =
            self.own.trial.is_bad() && !self.baseline.iter().any(|it| it.trial.is_bad());
        (is_wanted && !self.earlier.is_empty()).then(|| self.search(&self.earlier).next())
    }

    /// Returns the last good and the first bad build, and the number of skipped builds between them.
    pub(crate) fn boundary(&self) -> Option<(&Tried, &Tried, usize)> {
        let Step::Done(Conclusion::Boundary { good, bad }) = self.bisection()? else { return None };
        let build = |position| self.earlier.get(position).unwrap_or(&self.own);
        Some((build(good), build(bad), bad.checked_sub(good + 1)?))
    }

    /// Returns the last build that seems good and the first that has had the finding, while the
    /// bisection has not confirmed them.
    pub(super) fn suspected_range(&self) -> Option<(&Tried, &Tried)> {
        if self.is_finished() || self.baseline.iter().any(|it| it.trial.is_bad()) {
            return None;
        }
        let bad = self.earlier.iter().position(|it| it.trial.is_bad());
        let presumed = self.search(&self.earlier).presumed_good();
        let good = presumed[..bad.unwrap_or(self.earlier.len())].iter().rposition(|it| *it)?;
        Some((&self.earlier[good], bad.map_or(&self.own, |it| &self.earlier[it])))
    }

    /// Compares the violations of the followed run with those of an `attempt` on the baseline.
    pub(crate) fn compare_with_baseline(&mut self, run: &[Finding], attempt: &[Finding]) {
        let is_own = |it: &&Finding| names_of(it).iter().any(|name| self.defects.contains(name));
        let mut harms: BTreeMap<String, Harm> = BTreeMap::new();
        for lead in lacking(run, attempt).filter(|it| it.reached_by.is_none()).filter(is_own) {
            let harm = harms.entry(lead.own_name()).or_default();
            *harm = harm.with(&lead.required_harm().unwrap_or_default());
        }
        let now: BTreeSet<_> = if run.iter().any(|it| is_own(&it)) {
            harms.into_iter().map(|(name, harm)| format!("{name}{harm}")).collect()
        } else {
            self.defects.iter().cloned().collect()
        };
        self.lacking = Some(self.lacking.as_ref().map_or_else(|| now.clone(), |it| it & &now));
    }

    /// Returns the violations of the run that the baseline has not shown.
    pub(super) fn missing_in_baseline(&self) -> BTreeSet<&str> {
        match &self.lacking {
            Some(lacking) => lacking.iter().map(String::as_str).collect(),
            None if self.is_compared_by_name && self.has_accepted => BTreeSet::new(),
            None => self.defects.iter().map(String::as_str).collect(),
        }
    }

    /// Returns `None` without a baseline. A run with several defects is the baseline's only if that has
    /// shown each of them.
    pub(crate) fn ownership(&self) -> Option<Ownership> {
        let baseline = self.baseline.as_ref()?;
        Some(match self.search([baseline]).next() {
            _ if baseline.trial.is_bad() && self.missing_in_baseline().is_empty() => {
                Ownership::AlsoBaseline
            }
            Step::Done(Conclusion::Boundary { good: 0, .. }) => Ownership::OnlyThisBuild,
            _ => Ownership::Undecided,
        })
    }

    pub(crate) fn tried_mut(&mut self, which: Which) -> Option<&mut Tried> {
        match which {
            Which::Own => Some(&mut self.own),
            Which::Baseline => self.baseline.as_mut(),
            Which::Earlier(position) => self.earlier.get_mut(position),
        }
    }

    /// Sets the baseline. The attempts on another build, or on one that was unusable, are discarded.
    pub(crate) fn set_baseline(&mut self, baseline: Option<&Tried>) {
        let is_same = |(old, new): (&Tried, &Tried)| {
            old.build.is_same(&new.build) && !old.trial.is_unusable && !self.is_compared_by_name
        };
        if !self.baseline.as_ref().zip(baseline).is_some_and(is_same) {
            (self.baseline, self.lacking, self.has_accepted) = (baseline.cloned(), None, false);
            self.is_compared_by_name = false;
        }
    }

    /// Returns the builds that further attempts, or a user who checks the result, will need.
    pub(crate) fn needed_builds(&self) -> Vec<&Build> {
        let others = match self.boundary() {
            Some((good, bad, _)) => vec![good, bad],
            None if self.is_finished() => Vec::new(),
            None => Vec::from_iter(&self.earlier),
        };
        others.into_iter().chain([&self.own]).map(|it| &it.build).collect()
    }
}

#[cfg(test)]
pub(crate) mod tests;
