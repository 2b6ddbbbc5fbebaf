//! Finds a cause or an anomaly that a scenario names and the checkers do not know.

use std::fmt;
use std::ops::Range;

use checkers::ANOMALIES;
use cluster::no_such;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::file::Scenario;
use crate::plan::Expectation;
use crate::plan::syntax::cause_ids::{cause_ids, meant_cause};

#[derive(Clone, Copy, Debug)]
enum Kind {
    Cause,
    Anomaly,
}

impl Kind {
    fn known(self) -> Vec<&'static str> {
        match self {
            Self::Cause => cause_ids().collect(),
            Self::Anomaly => ANOMALIES.to_vec(),
        }
    }

    /// Returns the keys whose values are such names.
    const fn keys(self) -> &'static [&'static str] {
        match self {
            Self::Cause => &["causes", "exposes"],
            Self::Anomaly => &["anomalies", "anomaly"],
        }
    }
}

#[derive(Debug)]
pub(super) struct UnknownName {
    kind: Kind,
    name: String,
}

impl UnknownName {
    /// Returns the first one in `scenario`, without its variants.
    pub(super) fn find(scenario: &Scenario) -> Option<Self> {
        let mut names: Vec<_> = scenario.exposes.iter().map(|name| (Kind::Cause, name)).collect();
        for expected in scenario.expect.values() {
            if let Expectation::Invalid { anomalies, causes } = expected {
                names.extend(causes.iter().map(|name| (Kind::Cause, name)));
                names.extend(anomalies.iter().map(|name| (Kind::Anomaly, name)));
            }
        }
        names.extend(scenario.bug.iter().map(|bug| (Kind::Anomaly, &bug.anomaly)));
        let (kind, name) =
            names.into_iter().find(|(kind, name)| !kind.known().contains(&name.as_str()))?;
        Some(Self { kind, name: name.clone() })
    }

    /// Returns the position of its first use in the scenario's source.
    pub(super) fn span(&self, text: &str) -> Option<Range<usize>> {
        self.in_table(DeTable::parse(text).ok()?.get_ref())
    }

    fn in_table(&self, table: &DeTable<'_>) -> Option<Range<usize>> {
        let spans = table.iter().filter_map(|(key, value)| self.in_value(key.get_ref(), value));
        spans.min_by_key(|span| span.start)
    }

    fn in_value(&self, key: &str, value: &Spanned<DeValue<'_>>) -> Option<Range<usize>> {
        match value.get_ref() {
            DeValue::Table(table) => self.in_table(table),
            DeValue::Array(items) => items.iter().find_map(|item| self.in_value(key, item)),
            DeValue::String(text) => {
                (*text == self.name && self.kind.keys().contains(&key)).then(|| value.span())
            }
            _ => None,
        }
    }
}

impl fmt::Display for UnknownName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name.as_str();
        match (self.kind, meant_cause(name)) {
            (Kind::Cause, Some(cause)) => {
                write!(f, "unknown cause `{name}`; did you mean `{cause}`?")
            }
            (Kind::Cause, None) if ANOMALIES.contains(&name) => {
                write!(f, "unknown cause `{name}`; that is an anomaly, and belongs in `anomalies`")
            }
            // There are too many to list.
            (Kind::Cause, None) => {
                write!(f, "unknown cause `{name}`; docs/reference/causes.md lists the causes")
            }
            (Kind::Anomaly, Some(cause)) => {
                write!(f, "unknown anomaly `{name}`; `{cause}` is a cause, and belongs in `causes`")
            }
            (Kind::Anomaly, None) => f.write_str(&no_such("anomaly", name, self.kind.known())),
        }
    }
}
