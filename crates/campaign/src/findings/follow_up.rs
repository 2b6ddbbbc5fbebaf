//! The work that nights spend on one open finding, and what it has shown.
//!
//! 1. `shrink` reduces a run with the finding to a regression test.
//! 2. That test, or else the run's plan, is repeated on the build that had the finding, to measure its rate.
//! 3. It runs on the suite's baseline.
//! 4. Unless the baseline has the defect too, the builds that were kept before are bisected.
//!
//! Steps 2 to 4 are each a [`Search`] that ends with the finding's own build, and share its attempts.
//! Only the attempts are stored. The next task and all conclusions derive from them, so any night can
//! continue where another has stopped.
//!
//! Invariant: all attempts have run the same steps. A test that is confirmed after the first attempt is
//! offered to the user, but does not replace the plan.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rig::internal::run::build::Build;
use serde::{Deserialize, Serialize};

use super::fingerprint::Fingerprint;
use crate::result::Rate;
use crate::result::bisection::{Conclusion, Search, Step, Trial};

/// The defaults of `bisect`.
const RISK: f64 = 0.05;
pub(crate) const MAX_ATTEMPTS: u32 = 100;
/// The default budget of `shrink`, which is spread over as many nights as necessary.
const MAX_SHRINK_MS: u64 = 30 * 60_000;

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

    fn forget_attempts(&mut self) {
        self.trial = Trial { system: std::mem::take(&mut self.trial.system), ..Trial::default() };
    }
}

/// A scenario that `shrink` has confirmed, and that expects a valid verdict.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RegressionTest {
    pub(crate) steps: u64,
    /// The attempts of that confirmation.
    pub(crate) rate: Rate,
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
    /// Why `shrink` has ended without a test.
    pub(crate) shrink_failure: Option<String>,
    pub(crate) test: Option<RegressionTest>,
    /// True if the attempts run the test, and false if they run the plan of `run`.
    pub(crate) runs_test: bool,
    /// The build that had the finding.
    pub(crate) own: Tried,
    pub(crate) baseline: Option<Tried>,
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
    /// The test does not show this finding, so the attempts must start over with the plan.
    DiscardTest,
    Try(Which),
}

/// Whose defect a finding is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ownership {
    OnlyThisBuild,
    AlsoBaseline,
    Undecided,
}

impl Ownership {
    pub(super) const fn words(self) -> &'static str {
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
        Self::dir(id).join("test.toml")
    }

    /// Returns the search over `before` and then the finding's own build.
    pub(super) fn search<'a>(&'a self, before: impl IntoIterator<Item = &'a Tried>) -> Search {
        let builds = before.into_iter().chain([&self.own]).map(|it| it.trial.clone()).collect();
        Search { builds, risk: RISK, max_attempts: MAX_ATTEMPTS, earlier: Rate::default() }
    }

    pub(super) fn measurement(&self) -> Step {
        self.search([]).next()
    }

    /// Returns the next task, or `None` if there is nothing left to do. `may_shrink` is false once
    /// shrinking has had its turn.
    pub(crate) fn next(&self, may_shrink: bool) -> Option<Task> {
        let is_shrinking =
            self.test.is_none() && self.shrink_failure.is_none() && self.shrink_ms < MAX_SHRINK_MS;
        let shrink = (may_shrink && is_shrinking).then_some(Task::Shrink);
        match self.measurement() {
            _ if self.problem.is_some() => return None,
            _ if shrink.is_some() && self.own.trial.attempts() == 0 => return shrink,
            Step::Try(_) => return Some(Task::Try(Which::Own)),
            Step::Done(Conclusion::Bad) => {}
            Step::Done(_) => return self.runs_test.then_some(Task::DiscardTest),
        }
        let own_or = |position: usize, count: usize, other| {
            Some(Task::Try(if position == count { Which::Own } else { other }))
        };
        if let Some(Step::Try(position)) = self.baseline.as_ref().map(|it| self.search([it]).next())
        {
            return own_or(position, 1, Which::Baseline);
        }
        match self.bisection() {
            Some(Step::Try(position)) => {
                own_or(position, self.earlier.len(), Which::Earlier(position))
            }
            _ => shrink,
        }
    }

    pub(crate) fn is_finished(&self) -> bool {
        self.next(true).is_none()
    }

    /// Returns the state of the bisection, or `None` if there is no reason or no build for one.
    pub(super) fn bisection(&self) -> Option<Step> {
        let is_wanted =
            self.own.trial.is_bad() && self.ownership() != Some(Ownership::AlsoBaseline);
        (is_wanted && !self.earlier.is_empty()).then(|| self.search(&self.earlier).next())
    }

    /// Returns the last good and the first bad build, and the number of skipped builds between them.
    pub(super) fn boundary(&self) -> Option<(&Tried, &Tried, usize)> {
        let Step::Done(Conclusion::Boundary { good, bad }) = self.bisection()? else { return None };
        let build = |position| self.earlier.get(position).unwrap_or(&self.own);
        Some((build(good), build(bad), bad.checked_sub(good + 1)?))
    }

    /// Returns the defects of the run that the baseline has not shown.
    pub(super) fn missing_in_baseline(&self) -> BTreeSet<&str> {
        let is_shown =
            |name: &str| self.baseline.as_ref().is_some_and(|it| it.trial.shown.contains(name));
        let own = self.fingerprints.iter().filter(|it| !it.is_precursor);
        own.map(|it| it.defect.as_str()).filter(|name| !is_shown(name)).collect()
    }

    /// Returns `None` without a baseline. A run with several defects is the baseline's only if that has
    /// shown each of them.
    pub(super) fn ownership(&self) -> Option<Ownership> {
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

    pub(crate) fn add_test(&mut self, test: RegressionTest) {
        (self.test, self.runs_test) = (Some(test), self.own.trial.attempts() == 0);
    }

    pub(crate) fn discard_test(&mut self) {
        (self.test, self.runs_test) = (None, false);
        self.shrink_failure = Some("its scenario does not show this finding".to_owned());
        let all = self.earlier.iter_mut().chain(&mut self.baseline).chain([&mut self.own]);
        all.for_each(Tried::forget_attempts);
    }

    /// Sets the baseline. The attempts on another build, or on one that was unusable, are discarded.
    pub(crate) fn set_baseline(&mut self, baseline: Option<&Tried>) {
        let is_same =
            |(old, new): (&Tried, &Tried)| old.build.is_same(&new.build) && !old.trial.is_unusable;
        if !self.baseline.as_ref().zip(baseline).is_some_and(is_same) {
            (self.baseline, self.has_accepted) = (baseline.cloned(), false);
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
