//! The raw results of a trial, and the conditions of its system.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use super::metric::Measure;

/// The version and configuration with which a system ran.
#[derive(Clone, Debug, Serialize)]
pub struct SystemFacts {
    pub version: String,
    /// All configs set by the rig, by node.
    pub settings: Value,
    /// Command line of the first node's process.
    pub(crate) command_line: Vec<String>,
}

/// The results of one trial: one system in one round.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct TurnRecord {
    /// One-based round number.
    pub round: u32,
    /// The system's label in the plan.
    pub system: String,
    /// UTC, RFC 3339.
    pub(crate) began_at: String,
    /// One-minute load average before the trial.
    pub(crate) load_1min_before: f64,
    /// One-minute load average after the trial.
    pub(crate) load_1min_after: f64,
    /// Measurements in order, including failed ones.
    pub(crate) measurements: Vec<Measurement>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Measurement {
    pub measure: Measure,
    /// The variant measured, such as a record size, a rate or `idle`.
    pub case: String,
    #[serde(flatten)]
    pub(crate) taken: Taken,
}

/// The result of a measurement.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "result", rename_all = "lowercase")]
pub(crate) enum Taken {
    Measured(Numbers),
    Failed { reason: String },
}

/// The metric values of one measurement.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Numbers {
    /// Values by metric name, which includes the unit.
    pub values: BTreeMap<&'static str, f64>,
    /// Supplementary data that is not compared.
    #[serde(skip_serializing_if = "Value::is_null")]
    pub details: Value,
}

impl Numbers {
    pub(crate) fn new(values: impl IntoIterator<Item = (&'static str, f64)>) -> Self {
        Self { values: values.into_iter().collect(), details: Value::Null }
    }

    /// Attaches `details`.
    #[must_use]
    pub(crate) fn with(mut self, details: Value) -> Self {
        self.details = details;
        self
    }
}

impl From<Result<Numbers, String>> for Taken {
    fn from(result: Result<Numbers, String>) -> Self {
        match result {
            Ok(numbers) => Self::Measured(numbers),
            Err(reason) => Self::Failed { reason },
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn measurement_serializes_values_or_failure_reason() {
        let measured = Measurement {
            measure: Measure::Produce,
            case: "1KiB".into(),
            taken: Ok(Numbers::new([("throughput_mb_per_s", 2.5)])).into(),
        };
        let failed = Measurement { taken: Err("it died".to_owned()).into(), ..measured.clone() };
        assert_eq!(
            json!([measured, failed]),
            json!([
                {
                    "measure": "produce", "case": "1KiB", "result": "measured",
                    "values": { "throughput_mb_per_s": 2.5 },
                },
                { "measure": "produce", "case": "1KiB", "result": "failed", "reason": "it died" },
            ])
        );
    }
}
