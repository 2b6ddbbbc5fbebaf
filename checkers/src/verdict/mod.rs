//! The schema of `verdict.json`. It imports no other module of this crate.

pub(crate) mod anomaly;
pub(crate) mod application_ledger;
pub(crate) mod check_report;
pub(crate) mod citations;
pub(crate) mod class;
pub(crate) mod event_times;
pub(crate) mod exhaustive;
pub(crate) mod gaps;
pub(crate) mod guarantees;
pub(crate) mod headline;
mod json;
pub(crate) mod lane_report;
pub(crate) mod ledger;
mod migrate;
pub(crate) mod names;
pub(crate) mod pairs;
pub(crate) mod sentence;
pub(crate) mod situation_report;
pub(crate) mod stats;
pub(crate) mod used_permission;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use history::NEVER;
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::verdict::check_report::CheckReport;
use crate::verdict::class::Class;
use crate::verdict::gaps::Gap;
use crate::verdict::guarantees::{Durability, Visibility};
use crate::verdict::lane_report::LaneReport;
use crate::verdict::ledger::Ledger;
use crate::verdict::sentence::{GapKind, Part, Sentence};
use crate::verdict::situation_report::SituationReport;
use crate::verdict::stats::Stats;
use crate::verdict::used_permission::UsedPermission;

/// The maximum number of examples kept per anomaly.
pub const MAX_EXAMPLES: usize = 8;

/// The result of checking a property, serialized as `true`, `false` or `"unknown"`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Validity {
    /// The property holds.
    #[default]
    True,
    /// The evidence is insufficient.
    Unknown,
    /// The property is violated.
    False,
}

impl Validity {
    /// Returns the worse result: `False` overrides `Unknown`, which overrides `True`.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        self.max(other)
    }
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::True => "valid",
            Self::Unknown => "unknown",
            Self::False => "invalid",
        })
    }
}

impl Serialize for Validity {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::True => out.serialize_bool(true),
            Self::False => out.serialize_bool(false),
            Self::Unknown => out.serialize_str("unknown"),
        }
    }
}

impl<'de> Deserialize<'de> for Validity {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        struct ValidityVisitor;
        impl Visitor<'_> for ValidityVisitor {
            type Value = Validity;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("true, false or \"unknown\"")
            }

            fn visit_bool<E: de::Error>(self, valid: bool) -> Result<Validity, E> {
                Ok(if valid { Validity::True } else { Validity::False })
            }

            fn visit_str<E: de::Error>(self, word: &str) -> Result<Validity, E> {
                match word {
                    "unknown" => Ok(Validity::Unknown),
                    _ => Err(E::invalid_value(de::Unexpected::Str(word), &self)),
                }
            }
        }
        input.deserialize_any(ValidityVisitor)
    }
}

/// Name of the checker that reports resource exhaustion on the host. Its reasons are listed first.
pub const SHORTAGE: &str = "shortage";
/// Name of the checker that reports failures of the rig.
pub const RIG: &str = "rig";
pub(crate) const RIG_FAILED: &str = "the rig lost control of the nodes";
/// The checkers whose reasons explain all others.
pub const HOST_CHECKERS: [&str; 2] = [RIG, SHORTAGE];

/// The result of checking a history. `json.rs` has its stored form.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Verdict {
    /// The combined result of all checkers.
    pub valid: Validity,
    pub durability: Option<Durability>,
    pub visibility: Option<Visibility>,
    /// The final state of every acknowledged record. `None`, like `durability` and
    /// `visibility`, if the records were not counted, as after a crash of the checkers.
    pub ledger: Option<Ledger>,
    /// Anomalies and classes that were allowed, and so do not affect `valid`.
    pub allowed: BTreeSet<String>,
    /// The permissions to lose, repeat or regress on which the result depends.
    pub permissions: Vec<UsedPermission>,
    /// The result for each anomaly class.
    pub classes: BTreeMap<Class, Validity>,
    /// The result of each individual check, by check id.
    pub checks: BTreeMap<String, CheckReport>,
    /// The anomalies found, by name, including allowed ones.
    pub anomalies: BTreeMap<String, Anomaly>,
    /// The result of each checker, by name.
    pub checkers: BTreeMap<String, CheckerReport>,
    /// The origin of each unknown result.
    pub gaps: BTreeSet<Gap>,
    /// The result of each lane, by name.
    pub lanes: Vec<LaneReport>,
    /// The risky states that the history could show, by name. They do not affect `valid`.
    pub situations: BTreeMap<String, SituationReport>,
    /// The same for the combinations of a follower's state and an event.
    pub combinations: BTreeMap<String, SituationReport>,
    /// Whether each kind of episode of a steered run was completed. It does not affect `valid`.
    pub episodes: BTreeMap<String, bool>,
    /// Operation counts, latencies and fault windows.
    pub stats: Stats,
    /// The client library that reported the operations, unless it was the built-in one.
    pub client: Option<String>,
    /// The files of an imported history.
    pub inputs: Vec<history::source::SourceFile>,
}

impl Verdict {
    /// Returns the names of the anomalies that make the verdict invalid.
    pub fn broken(&self) -> impl Iterator<Item = &str> {
        broken(&self.anomalies)
    }

    /// Returns all checkers' reasons for an unknown result, one sentence each.
    pub fn reasons(&self) -> Vec<String> {
        reasons(&self.checkers).map(Sentence::to_string).collect()
    }

    /// Returns [`Verdict::reasons`] for display.
    pub fn reasons_with_lines(&self) -> Vec<String> {
        reasons(&self.checkers).map(Sentence::with_lines).collect()
    }

    /// Returns the warnings for display.
    pub fn warnings_with_lines(&self) -> Vec<String> {
        self.stats.warnings.iter().map(Sentence::with_lines).collect()
    }

    /// Returns the reason for display, if a scenario ended at a step whose condition was never met.
    pub fn unmet_step(&self) -> Option<String> {
        self.reason_of(GapKind::UnmetStep).map(Sentence::with_lines)
    }

    fn reason_of(&self, kind: GapKind) -> Option<&Sentence> {
        self.checkers.values().flat_map(|report| &report.reasons).find(|it| it.kind == kind)
    }

    /// Converts the parts of every example, reason and warning.
    pub(crate) fn rewrite(&mut self, convert: impl Fn(Part) -> Part) {
        // An allowed occurrence also cites the cause of its permission.
        let causes: Vec<u64> = self.permissions.iter().filter_map(|it| it.evidence).collect();
        for example in self.anomalies.values_mut().flat_map(|anomaly| &mut anomaly.examples) {
            let events = [example.ops.as_slice(), causes.as_slice()].concat();
            example.text = Sentence::citing(&example.text, &events).map(&convert).to_string();
        }
        for sentence in self.sentences_mut() {
            *sentence = std::mem::take(sentence).map(&convert);
        }
    }

    /// Iterates over every reason and warning.
    fn sentences_mut(&mut self) -> impl Iterator<Item = &mut Sentence> {
        let reasons = self.checkers.values_mut().flat_map(|report| &mut report.reasons);
        reasons
            .chain(self.checks.values_mut().filter_map(|check| check.reason.as_mut()))
            .chain(self.visibility.iter_mut().filter_map(|it| it.reason.as_mut()))
            .chain(&mut self.stats.warnings)
    }
}

pub(crate) fn broken(anomalies: &BTreeMap<String, Anomaly>) -> impl Iterator<Item = &str> {
    let bad = anomalies.iter().filter(|(_, found)| found.valid == Validity::False);
    bad.map(|(name, _)| name.as_str())
}

fn reasons(checkers: &BTreeMap<String, CheckerReport>) -> impl Iterator<Item = &Sentence> {
    let (first, rest): (Vec<_>, Vec<_>) =
        checkers.iter().partition(|(name, _)| HOST_CHECKERS.contains(&name.as_str()));
    let reports = first.into_iter().chain(rest).map(|(_, report)| report);
    reports.flat_map(|report| &report.reasons)
}

/// A summary of all occurrences of one anomaly.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Anomaly {
    pub count: u64,
    /// The class of its most severe occurrence.
    pub class: Class,
    /// `True` if every occurrence is allowed.
    pub valid: Validity,
    /// Up to [`MAX_EXAMPLES`] occurrences, with violations before allowed ones.
    pub examples: Vec<Example>,
}

/// One occurrence of an anomaly, with its evidence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Example {
    /// The id of the check that failed, if an individual check found the anomaly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<String>,
    /// The affected partition, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offsets: Vec<i64>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub values: Vec<i64>,
    /// The user's id for each of `values`, in an imported history.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ids: Vec<String>,
    /// `FILE:LINE` of the events in `ops`, in an imported history.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sources: Vec<String>,
    /// Indices of the events that prove the anomaly, in ascending order.
    pub ops: Vec<u64>,
    /// The time of the first such event, in nanoseconds since the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_ns: Option<u64>,
    /// A one-sentence explanation that refers to those events.
    pub text: String,
}

impl Example {
    pub(crate) fn new(key: &str, text: String) -> Self {
        Self { key: Some(key.to_owned()), text, ..Self::default() }
    }

    /// Returns the text, as part of a reason.
    pub(crate) fn sentence(&self) -> Sentence {
        Sentence::citing(&self.text, &self.ops)
    }

    pub(crate) fn offsets(mut self, offsets: impl IntoIterator<Item = i64>) -> Self {
        self.offsets.extend(offsets);
        self
    }

    pub(crate) fn values(mut self, values: impl IntoIterator<Item = i64>) -> Self {
        self.values.extend(values);
        self
    }

    /// Adds event indices, ignoring [`NEVER`].
    pub(crate) fn lines(mut self, lines: impl IntoIterator<Item = u32>) -> Self {
        let there = lines.into_iter().filter(|line| *line != NEVER);
        self.ops.extend(there.map(u64::from));
        self.ops.sort_unstable();
        self.ops.dedup();
        self
    }
}

/// The result of one checker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckerReport {
    pub valid: Validity,
    /// Names of the anomalies it found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<String>,
    /// Reasons for an unknown result, one sentence each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reasons: Vec<Sentence>,
}

#[cfg(test)]
mod tests {
    use super::Validity::{False, True, Unknown};

    #[test]
    fn merge_returns_worse_validity() {
        for (a, b, both) in [
            (True, True, True),
            (True, Unknown, Unknown),
            (Unknown, False, False),
            (True, False, False),
        ] {
            assert_eq!(a.merge(b), both);
            assert_eq!(b.merge(a), both);
        }
    }

    #[test]
    fn validity_is_true_false_or_unknown_in_json() {
        for (value, text) in [(True, "true"), (False, "false"), (Unknown, "\"unknown\"")] {
            assert_eq!(serde_json::to_string(&value).unwrap(), text);
            assert_eq!(serde_json::from_str::<super::Validity>(text).unwrap(), value);
        }
        assert!(serde_json::from_str::<super::Validity>("\"maybe\"").is_err());
        assert!(serde_json::from_str::<super::Validity>("1").is_err());
    }

    #[test]
    fn validity_parse_error_lists_accepted_values() {
        let error = serde_json::from_str::<super::Validity>("3").map_err(|error| error.to_string());
        assert!(error.is_err_and(|error| error.contains("true, false or \"unknown\"")));
    }

    #[test]
    fn verdict_lists_only_disallowed_anomalies_and_reasons_of_all_checkers() {
        let anomaly = |valid| super::Anomaly { valid, ..super::Anomaly::default() };
        let report = |reason: &str| super::CheckerReport {
            reasons: vec![reason.into()],
            ..super::CheckerReport::default()
        };
        let verdict = super::Verdict {
            anomalies: [("a", True), ("b", False), ("c", Unknown)]
                .map(|(name, valid)| (name.to_owned(), anomaly(valid)))
                .into(),
            checkers: [("a", "one"), ("b", "two")]
                .map(|(name, reason)| (name.to_owned(), report(reason)))
                .into(),
            ..super::Verdict::default()
        };
        assert_eq!(verdict.broken().collect::<Vec<_>>(), ["b"]);
        assert_eq!(verdict.reasons(), ["one", "two"]);
        assert_eq!([True, False, Unknown].map(|v| v.to_string()), ["valid", "invalid", "unknown"]);
    }
}
