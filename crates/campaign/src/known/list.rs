//! The known issues of one campaign.
//!
//! - A run is known only if every occurrence of every anomaly matches, not just the verdict's
//!   examples. An anomaly with 10,000 occurrences or more stays new.
//! - A run that has a known finding and also lacks evidence is unknown.
//! - On a build that has run an issue's scenario, that result takes precedence over `versions`.
//! - An entry with `fixed` and `anomaly` may omit `signature`. It then never matches, and is named
//!   next to new findings with that anomaly in the releases before the fix.

use std::collections::{BTreeMap, BTreeSet};

use checkers::Class;
use diagnosis::Identified as _;
use serde::{Deserialize, Serialize};

use super::fit::Fit;
use super::issue::{Issue, Trigger};
use crate::result::{Finding, Rate, Release};

/// The valid runs of an issue's scenario that show that a build lacks the issue.
const RUNS_TO_RETIRE: u32 = 3;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct KnownIssues {
    pub(super) issues: Vec<Issue>,
    /// The UTC day on which the campaign started, so that no issue expires halfway through.
    today: String,
}

impl KnownIssues {
    /// `started_at` is the campaign's start time in UTC, in RFC 3339 format.
    pub fn new(mut issues: Vec<Issue>, started_at: &str) -> Self {
        issues.retain(|it| {
            it.accepted
                .as_ref()
                .is_none_or(|accepted| !accepted.is_restricted() && !it.signature.is_empty())
        });
        Self { issues, today: started_at.split('T').next().unwrap_or_default().to_owned() }
    }

    pub(crate) fn matches(&self, finding: &Finding) -> bool {
        self.issues.iter().any(|issue| issue.describes(finding) && !self.has_expired(issue))
    }

    /// Adds `issues`.
    pub(crate) fn with(mut self, issues: Vec<Issue>) -> Self {
        self.issues.extend(issues);
        self
    }

    /// Returns the issues of a build on which their scenarios had these `results`.
    pub(crate) fn on_build(&self, results: &BTreeMap<String, Rate>) -> Self {
        let issues = self.issues.iter().filter_map(|issue| match issue.is_present(results) {
            Some(true) => Some(issue.clone().for_any_version()),
            Some(false) => None,
            None => Some(issue.clone()),
        });
        Self { issues: issues.collect(), today: self.today.clone() }
    }

    /// Returns the issues that name `release`, each with whether `results` show that it is present.
    pub(crate) fn expected_in<'a>(
        &'a self,
        release: &'a Release,
        results: &'a BTreeMap<String, Rate>,
    ) -> impl Iterator<Item = (&'a Issue, Option<bool>)> {
        let issues =
            self.issues.iter().filter(|it| it.applies_to(release) && !self.has_expired(it));
        issues.map(|issue| (issue, issue.is_present(results)))
    }

    /// Returns true if `finding` is an issue that `scenario` demonstrates, in any version.
    pub(crate) fn is_shown(&self, scenario: &str, finding: &Finding) -> bool {
        let mut issues = self.issues.iter().filter(|issue| !self.has_expired(issue));
        issues.any(|issue| issue.has_scenario(scenario) && issue.describes_in_any_version(finding))
    }

    /// Returns the topic configs that trigger an issue which `release` may have.
    pub(crate) fn avoided_configs(&self, release: &Release) -> BTreeSet<&str> {
        let issues = self.possible_in(release).filter(|issue| !self.has_expired(issue));
        let configs = issues.flat_map(|issue| &issue.avoid).filter_map(|it| match it {
            Trigger::Config(name) => Some(name.as_str()),
            Trigger::Unknown(_) => None,
        });
        configs.collect()
    }

    /// Describes the issues with the signature of `finding` in other versions, or else the fixed
    /// bugs without a signature that had its anomaly. Omits those that `release` has fixed.
    pub(crate) fn similar(&self, finding: &Finding, release: &Release) -> Vec<String> {
        if self.matches(finding) {
            return Vec::new();
        }
        let with_fit = |fit| {
            let issues = self.possible_in(release).filter(|issue| issue.fit(finding) == fit);
            issues.map(Issue::summary).collect::<Vec<_>>()
        };
        let signed = with_fit(Fit::OtherRelease);
        if signed.is_empty() { with_fit(Fit::Undecided) } else { signed }
    }

    fn possible_in(&self, release: &Release) -> impl Iterator<Item = &Issue> {
        self.issues
            .iter()
            .filter(|it| it.system == release.system && !it.is_absent_from(&release.version))
    }

    /// Returns true if `scenario` demonstrates an issue in any version of the system. Other
    /// versions are expected not to reproduce it.
    pub(crate) fn has_scenario(&self, scenario: &str, release: &Release) -> bool {
        let mut issues = self.issues.iter().filter(|issue| issue.system == release.system);
        issues.any(|issue| issue.has_scenario(scenario))
    }

    /// Returns true if `scenario` demonstrates an issue that cannot be `finding`, so that its
    /// expectation must not accept it. That holds for a lane's failure that no issue names for any
    /// version of the system, and for any such safety finding if the issue is one of lanes.
    pub(crate) fn is_foreign_to(
        &self,
        scenario: &str,
        release: &Release,
        finding: &Finding,
    ) -> bool {
        let issues = || self.issues.iter().filter(|it| it.system == release.system);
        let mut shown = issues().filter(|issue| issue.has_scenario(scenario));
        let needs_signature = |issue: &Issue| {
            finding.is_of_lane() || (finding.class == Class::Safety && issue.is_of_lanes())
        };
        shown.any(needs_signature) && !issues().any(|issue| issue.has_signature_of(finding))
    }

    pub(super) fn has_expired(&self, issue: &Issue) -> bool {
        issue.expires.is_some_and(|last_day| last_day.is_before(&self.today))
    }
}

impl Issue {
    /// Returns whether a build has the issue, if the `results` of its scenarios decide that.
    fn is_present(&self, results: &BTreeMap<String, Rate>) -> Option<bool> {
        let own = || results.iter().filter(|it| self.has_scenario(it.0)).map(|it| it.1);
        if own().any(|rate| rate.hits > 0) {
            return Some(true);
        }
        own().map(|rate| rate.runs).min().filter(|runs| *runs >= RUNS_TO_RETIRE).map(|_| false)
    }
}
