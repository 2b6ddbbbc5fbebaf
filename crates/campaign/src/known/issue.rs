//! Known issues, and the rule for matching findings against them.
//!
//! - A run is known only if every occurrence of every anomaly matches, not just the verdict's
//!   examples. An anomaly with 10,000 occurrences or more stays new.
//! - A finding with neither a cause nor a check id never matches.
//! - A run that has a known finding and also lacks evidence is unknown.
//! - On a build that has run an issue's scenario, that result takes precedence over `versions`.
//! - An entry with `fixed` and `anomaly` may omit `signature`. It then never matches, and is named
//!   next to new findings with that anomaly in the releases before the fix.

use std::collections::{BTreeMap, BTreeSet};

use checkers::Class;
use checkers::LaneSignature;
use checkers::diagnosis::{Cause, DefectId, Identified};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use super::accepted::Accepted;
use super::last_day::LastDay;
use super::versions::{Versions, lacks_defect, numeric_version};
use crate::result::{Finding, Rate, Release};

/// The valid runs of an issue's scenario that show that a build lacks the issue.
const RUNS_TO_RETIRE: u32 = 3;

/// An `[[issue]]` table of a known-issues file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issue {
    pub system: String,
    pub versions: Versions,
    /// The first release with the defect, if it has not always been there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) introduced: Option<String>,
    /// The first release with the fix on each branch, separated by commas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fixed: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) title: Option<String>,
    /// A cause id, crash id or check id. If it is empty, the issue never matches.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub(crate) signature: DefectId,
    /// Other signatures with which the issue makes a lane fail, besides those of its cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) lanes: Vec<DefectId>,
    /// Restricts the issue to one anomaly. A check can report several. The signature of a lane
    /// names one rule, and has another anomaly only as a consequence of the same record's loss.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// The scenario that demonstrates the issue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scenario: Option<String>,
    /// The triggers that most clusters of rounds omit, each as `config:NAME`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) avoid: Vec<String>,
    pub link: String,
    /// The last UTC day on which the issue matches.
    #[serde(default, deserialize_with = "date", skip_serializing_if = "Option::is_none")]
    pub(crate) expires: Option<LastDay>,
    /// Set if the issue is an accepted finding, which a night applies through its register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) accepted: Option<Accepted>,
}

impl Issue {
    /// Creates an issue for the version of `release`, or for all if that has no number.
    pub(crate) fn new(release: &Release, signature: DefectId, link: String) -> Self {
        let exact = numeric_version(&release.version).and_then(|it| it.to_string().try_into().ok());
        Self {
            system: release.system.clone(),
            versions: exact.unwrap_or(Versions::ANY),
            introduced: None,
            fixed: None,
            title: None,
            signature,
            lanes: Vec::new(),
            anomaly: None,
            scenario: None,
            avoid: Vec::new(),
            link,
            expires: None,
            accepted: None,
        }
    }

    pub(crate) fn for_any_version(self) -> Self {
        Self { versions: Versions::ANY, ..self }
    }

    /// Returns the topic config that an element of `avoid` names.
    pub(super) fn config_of(trigger: &str) -> Option<&str> {
        trigger.strip_prefix("config:")
    }

    /// Returns true if `scenario` is the issue's own, or a variant of it.
    pub(crate) fn has_scenario(&self, scenario: &str) -> bool {
        let own = self.scenario.as_deref();
        own == Some(scenario) || own.is_some_and(|it| scenario.split('/').next() == Some(it))
    }

    /// Returns whether a build has the issue, if the `results` of its scenarios decide that.
    fn is_present(&self, results: &BTreeMap<String, Rate>) -> Option<bool> {
        let own = || results.iter().filter(|it| self.has_scenario(it.0)).map(|it| it.1);
        if own().any(|rate| rate.hits > 0) {
            return Some(true);
        }
        own().map(|rate| rate.runs).min().filter(|runs| *runs >= RUNS_TO_RETIRE).map(|_| false)
    }

    pub(super) fn applies_to(&self, release: &Release) -> bool {
        self.system == release.system && release.versions().any(|it| self.versions.contains(it))
    }

    /// Returns true if the issue describes `finding`, whether or not it has expired.
    pub(super) fn describes(&self, finding: &Finding) -> bool {
        self.describes_in_any_version(finding)
            && finding.signature.as_ref().is_some_and(|it| self.applies_to(&it.release))
    }

    pub(super) fn describes_in_any_version(&self, finding: &Finding) -> bool {
        self.has_signature_of(finding)
            && self.has_anomaly_of(finding)
            && finding.signature.as_ref().is_some_and(|it| it.release.system == self.system)
    }

    /// Returns true if `version` is known to precede the defect, or to have its fix.
    pub(super) fn is_absent_from(&self, version: &str) -> bool {
        lacks_defect(self.introduced.as_deref(), self.fixed.as_deref(), version)
    }

    /// Returns the issue's own signature, and the others with which it makes a lane fail.
    pub(super) fn signatures(&self) -> impl Iterator<Item = &str> {
        let of_cause = Cause::from_id(&self.signature).map_or(&[][..], |it| it.spec().lanes);
        let listed = self.lanes.iter().chain([&self.signature]).map(DefectId::as_str);
        listed.chain(of_cause.iter().copied())
    }

    /// Iterates over the IDs of `finding` that an issue may name. A diagnosed cause replaces the check
    /// id, except in a lane, or if it names only the rule that the check tests. A crash has no cause, so its
    /// check id identifies it too.
    fn ids_of(finding: &Finding) -> impl Iterator<Item = &DefectId> {
        let keeps_check = finding.is_of_lane()
            || finding.is_crash()
            || finding.cause_or_crash().and_then(DefectId::cause).is_some_and(Cause::is_rule)
            || finding.cause_or_crash() == Some(&DefectId::Cause(Cause::ScramUserLostAfterRestart));
        finding
            .ids()
            .take(usize::from(finding.signature.is_some()) * (1 + usize::from(keeps_check)))
    }

    fn has_signature_of(&self, finding: &Finding) -> bool {
        let own = || self.lanes.iter().chain([&self.signature]);
        Self::ids_of(finding).any(|id| own().any(|it| it.covers(id)))
    }

    /// The check id of a preset stands for several rules of lanes, among which `anomaly` still chooses.
    fn has_anomaly_of(&self, finding: &Finding) -> bool {
        self.anomaly.as_ref().is_none_or(|anomaly| *anomaly == finding.anomaly)
            || (finding.is_of_lane()
                && self.signatures().any(|it| finding.check.as_deref() == Some(it)))
    }

    /// Returns true if the issue's signature is that of a lane, or a cause that has some.
    fn is_of_lanes(&self) -> bool {
        self.signature.starts_with(LaneSignature::PREFIX)
            || Cause::from_id(&self.signature).is_some_and(|it| !it.spec().lanes.is_empty())
    }

    /// Returns true if the entry could not recognize `finding` even if it were this issue.
    fn lacks_signature_for(&self, finding: &Finding) -> bool {
        let is_for_lanes = self.is_of_lanes() && self.anomaly.is_some();
        self.signature.is_empty()
            || (is_for_lanes && !finding.is_of_lane() && finding.diagnosis().is_none())
    }

    /// Returns true if `finding` could be this issue, although the entry does not establish that.
    fn resembles(&self, finding: &Finding, release: &Release) -> bool {
        self.system == release.system
            && !self.is_absent_from(&release.version)
            && (self.lacks_signature_for(finding) || self.has_signature_of(finding))
            && self.has_anomaly_of(finding)
            && !self.describes(finding)
    }

    pub(super) fn summary(&self) -> String {
        let title = self.title.as_ref().map_or_default(|title| format!("{title}: "));
        let versions = String::from(self.versions.clone());
        let fixed = self.fixed.as_ref().map_or_default(|it| format!("; fixed in {it}"));
        format!("{title}{} (seen in {}{fixed})", self.link, versions.trim_start_matches('='))
    }
}

/// The known issues of one campaign.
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
        let issues = self.issues.iter().filter(|issue| {
            issue.system == release.system
                && !issue.is_absent_from(&release.version)
                && !self.has_expired(issue)
        });
        issues.flat_map(|issue| &issue.avoid).filter_map(|it| Issue::config_of(it)).collect()
    }

    /// Describes the issues with the signature of `finding` in other versions, or else the fixed
    /// bugs without a signature that had its anomaly. Omits those that `release` has fixed.
    pub(crate) fn similar(&self, finding: &Finding, release: &Release) -> Vec<String> {
        if self.matches(finding) {
            return Vec::new();
        }
        let similar = self.issues.iter().filter(|issue| issue.resembles(finding, release));
        let (weak, strong): (Vec<_>, Vec<_>) =
            similar.partition(|it| it.lacks_signature_for(finding));
        let issues = if strong.is_empty() { weak } else { strong };
        issues.into_iter().map(Issue::summary).collect()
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

/// Accepts a TOML date or a string.
fn date<'de, D: Deserializer<'de>>(input: D) -> Result<Option<LastDay>, D::Error> {
    let text = match toml::Value::deserialize(input)? {
        toml::Value::String(text) => text,
        toml::Value::Datetime(date) => date.to_string(),
        other => other.to_string(),
    };
    text.parse().map(Some).map_err(|_| {
        D::Error::custom(format!("`{text}` is not a date; write `expires` as YYYY-MM-DD"))
    })
}
