//! A scenario's expected result, as scenario files and plans state it.

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

const FORMS: &str = "\"valid\", `anomalies` with optional `causes`, or `unsupported`";

/// A scenario's expected result on one system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Expectation {
    /// A valid verdict.
    Valid,
    /// The scenario cannot run on this system, for the given reason.
    Unsupported(String),
    /// An invalid verdict.
    #[serde(untagged)]
    Invalid {
        /// The anomalies that must all occur.
        anomalies: Vec<String>,
        /// The causes whose occurrences are accepted. If empty, they are inferred from the run.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        causes: Vec<String>,
    },
}

impl Expectation {
    /// Expects `anomalies` without naming their causes.
    pub const fn anomalies(anomalies: Vec<String>) -> Self {
        Self::Invalid { anomalies, causes: Vec::new() }
    }
}

// A derived implementation would not name the key that is wrong in an untagged variant.
impl<'de> Deserialize<'de> for Expectation {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        input.deserialize_any(ExpectationVisitor)
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Table {
    /// `{ valid = {} }` is another spelling of `"valid"`.
    valid: Option<Empty>,
    anomalies: Option<Vec<String>>,
    causes: Option<Vec<String>>,
    unsupported: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Empty {}

struct ExpectationVisitor;

impl<'de> Visitor<'de> for ExpectationVisitor {
    type Value = Expectation;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(FORMS)
    }

    fn visit_str<E: Error>(self, word: &str) -> Result<Expectation, E> {
        match word {
            "valid" => Ok(Expectation::Valid),
            _ => Err(E::custom(format!("expected {FORMS}, got `{word}`"))),
        }
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Expectation, A::Error> {
        let table = Table::deserialize(MapAccessDeserializer::new(map))?;
        match (table.valid, table.anomalies, table.causes, table.unsupported) {
            (Some(_), None, None, None) => Ok(Expectation::Valid),
            (None, Some(anomalies), causes, None) => {
                Ok(Expectation::Invalid { anomalies, causes: causes.unwrap_or_default() })
            }
            (None, None, None, Some(reason)) => Ok(Expectation::Unsupported(reason)),
            _ => Err(A::Error::custom(format!("expected {FORMS}"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_round_trips_and_mixed_forms_are_rejected() {
        let parse = serde_json::from_str::<Expectation>;
        for text in [
            r#""valid""#,
            r#"{"unsupported":"why"}"#,
            r#"{"anomalies":["lost-write"]}"#,
            r#"{"anomalies":["lost-write"],"causes":["acks-1"]}"#,
        ] {
            assert_eq!(serde_json::to_string(&parse(text).unwrap()).unwrap(), text);
        }
        for text in [r#""lost""#, r#"{"causes":["a"]}"#, r#"{"anomalies":[],"unsupported":""}"#] {
            assert!(parse(text).unwrap_err().to_string().contains(FORMS), "{text}");
        }
    }
}
