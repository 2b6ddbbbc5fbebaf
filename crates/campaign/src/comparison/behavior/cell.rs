//! The values that two runs have after each step, and the result of comparing them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Field {
    Leader,
    Isr,
    HighWatermark,
    LastStableOffset,
    /// The step's error code, or whether its condition held.
    Result,
    Verdict,
    /// This and the following fields tell two invalid runs with the same anomalies apart.
    Expectation,
    Cause,
    Ledger,
}

impl Field {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Isr => "ISR",
            Self::HighWatermark => "high watermark",
            Self::LastStableOffset => "last stable offset",
            Self::Result => "result",
            Self::Verdict => "verdict",
            Self::Expectation => "expectation",
            Self::Cause => "cause",
            Self::Ledger => "ledger",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Status {
    Same,
    /// Neither system has a value, or the step did not run on both.
    Unobserved,
    /// The values were undecided, and equal in a rerun that gave them time to settle.
    Timing,
    /// The values are unequal or still changing, and at least one has not settled.
    Undecided,
    Different,
}

/// One field's values in both runs.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Cell {
    pub(super) partition: Option<String>,
    pub(super) field: Field,
    pub(super) values: [Option<String>; 2],
    pub(super) status: Status,
    /// The values that each run had during the last two steps that acted and since, or the brokers'
    /// errors for a send.
    #[serde(skip)]
    pub(super) seen: [BTreeSet<String>; 2],
    /// The errors that a client library hid from the results in `values`.
    #[serde(skip)]
    pub(super) hidden_errors: Vec<String>,
}

impl Cell {
    /// Compares two values that cannot change any more.
    pub(super) fn new(partition: Option<&str>, field: Field, values: [Option<String>; 2]) -> Self {
        let status = match &values {
            [None, _] | [_, None] => Status::Unobserved,
            [one, other] if one == other => Status::Same,
            _ => Status::Different,
        };
        let (partition, seen) = (partition.map(str::to_owned), <[_; 2]>::default());
        Self { partition, field, values, status, seen, hidden_errors: Vec::new() }
    }

    pub(super) fn is_same_field(&self, other: &Self) -> bool {
        self.field == other.field && self.partition == other.partition
    }

    pub(super) fn has_same_values(&self, other: &Self) -> bool {
        self.is_same_field(other) && self.values == other.values
    }
}

/// The result of one step in both runs and, at a checkpoint, their states after it.
#[derive(Clone, Debug, Serialize)]
pub(super) struct AlignedStep {
    /// One-based. The verdict follows the last step.
    pub(super) number: usize,
    pub(super) text: String,
    /// The end of the step, measured from the start of the first.
    pub(super) end_ms: [Option<u64>; 2],
    pub(super) cells: Vec<Cell>,
}
