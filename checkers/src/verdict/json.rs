//! The JSON form of a verdict.
//!
//! It starts with the `format`. Programs read each reason and warning as text, so the kinds,
//! summaries and citations are listed apart, in `sentences`, and rejoin their texts on reading.

use std::collections::{BTreeMap, BTreeSet};

use history::format::Format;
use history::source::SourceFile;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::check_report::CheckReport;
use super::class::Class;
use super::gaps::Gap;
use super::guarantees::{Durability, Visibility};
use super::lane_report::LaneReport;
use super::ledger::Ledger;
use super::sentence::{GapKind, Part, Sentence};
use super::situation_report::SituationReport;
use super::stats::Stats;
use super::used_permission::UsedPermission;
use super::{Anomaly, CheckerReport, Validity, Verdict, migrate};

const FORMAT: Format = Format { name: "verdict.json", version: 2, upgrade: migrate::upgrade };

#[derive(Serialize, Deserialize)]
#[serde(remote = "Verdict")]
struct Fields {
    valid: Validity,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    durability: Option<Durability>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    visibility: Option<Visibility>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ledger: Option<Ledger>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    allowed: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    permissions: Vec<UsedPermission>,
    classes: BTreeMap<Class, Validity>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    checks: BTreeMap<String, CheckReport>,
    anomalies: BTreeMap<String, Anomaly>,
    checkers: BTreeMap<String, CheckerReport>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    gaps: BTreeSet<Gap>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lanes: Vec<LaneReport>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    situations: BTreeMap<String, SituationReport>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    combinations: BTreeMap<String, SituationReport>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    episodes: BTreeMap<String, bool>,
    stats: Stats,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    client: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    inputs: Vec<SourceFile>,
}

/// An entry of `sentences`.
#[derive(Serialize, Deserialize)]
struct Entry {
    #[serde(default, skip_serializing_if = "GapKind::is_other")]
    kind: GapKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    summary: Option<String>,
    parts: Vec<Part>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    #[serde(flatten, with = "Fields")]
    verdict: Verdict,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    sentences: Vec<Entry>,
}

impl Serialize for Verdict {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let mut verdict = self.clone();
        let listed = verdict.sentences_mut().filter(|it| !it.is_plain());
        let by_text: BTreeMap<_, _> = listed.map(|it| (it.to_string(), it.clone())).collect();
        let entry = |Sentence { kind, summary, parts }| Entry { kind, summary, parts };
        let sentences = by_text.into_values().map(entry).collect();
        FORMAT.stamp(&Stored { verdict, sentences }).serialize(out)
    }
}

impl<'de> Deserialize<'de> for Verdict {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let json = serde_json::Value::deserialize(input)?;
        let Stored { mut verdict, sentences } = FORMAT.read(json).map_err(de::Error::custom)?;
        let sentence = |Entry { kind, summary, parts }| Sentence { kind, summary, parts };
        let by_text: BTreeMap<_, _> =
            sentences.into_iter().map(sentence).map(|it| (it.to_string(), it)).collect();
        for text in verdict.sentences_mut() {
            if let Some(whole) = by_text.get(&text.to_string()) {
                text.clone_from(whole);
            }
        }
        Ok(verdict)
    }
}
