//! One known issue, as a known-issues file states it.

use diagnosis::{Cause, DefectId};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};

use super::accepted::Accepted;
use super::last_day::LastDay;
use super::versions::{Fixes, Introduction, Versions, numeric_version};
use crate::result::Release;

/// An `[[issue]]` table of a known-issues file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Issue {
    pub system: String,
    pub versions: Versions,
    /// The first release with the defect, if it has not always been there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) introduced: Option<Introduction>,
    /// The first release with the fix on each branch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fixed: Option<Fixes>,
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
    /// The triggers that most clusters of rounds omit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) avoid: Vec<Trigger>,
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

    /// Returns true if `scenario` is the issue's own, or a variant of it.
    pub(crate) fn has_scenario(&self, scenario: &str) -> bool {
        let own = self.scenario.as_deref();
        own == Some(scenario) || own.is_some_and(|it| scenario.split('/').next() == Some(it))
    }

    pub(super) fn applies_to(&self, release: &Release) -> bool {
        self.system == release.system && release.versions().any(|it| self.versions.contains(it))
    }

    /// Returns true if `version` is known to precede the defect, or to have its fix.
    pub(super) fn is_absent_from(&self, version: &str) -> bool {
        numeric_version(version).is_some_and(|version| {
            self.introduced.as_ref().is_some_and(|it| it.follows(&version))
                || self.fixed.as_ref().is_some_and(|it| it.are_in(&version))
        })
    }

    /// Returns the issue's own signature, and the others with which it makes a lane fail.
    pub(super) fn signatures(&self) -> impl Iterator<Item = &str> {
        let of_cause = Cause::from_id(&self.signature).map_or(&[][..], |it| it.spec().lanes);
        let listed = self.lanes.iter().chain([&self.signature]).map(DefectId::as_str);
        listed.chain(of_cause.iter().copied())
    }

    pub(super) fn summary(&self) -> String {
        let title = self.title.as_ref().map_or_default(|title| format!("{title}: "));
        let versions = String::from(self.versions.clone());
        let fixed = self.fixed.as_ref().map_or_default(|it| format!("; fixed in {it}"));
        format!("{title}{} (seen in {}{fixed})", self.link, versions.trim_start_matches('='))
    }
}

/// What triggers an issue.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) enum Trigger {
    /// A topic config, which a file writes as `config:NAME`.
    Config(String),
    /// Any other text. A known-issues file is rejected with it, but a stored night opens.
    Unknown(String),
}

impl From<String> for Trigger {
    fn from(text: String) -> Self {
        match text.strip_prefix("config:") {
            Some(name) => Self::Config(name.to_owned()),
            None => Self::Unknown(text),
        }
    }
}

impl From<Trigger> for String {
    fn from(trigger: Trigger) -> Self {
        match trigger {
            Trigger::Config(name) => format!("config:{name}"),
            Trigger::Unknown(text) => text,
        }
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
