//! The `cleanup-config` event: changes to the topic configs that let brokers remove records.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The value of one config.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CleanupConfig {
    /// `None` means unlimited.
    RetentionMs(Option<u64>),
    RetentionBytes(Option<u64>),
    /// True if `cleanup.policy` includes `compact`.
    Compact(bool),
    DeleteRetentionMs(u64),
}

impl CleanupConfig {
    /// Returns `None` for another config, or a value that brokers reject.
    pub fn parse(name: &str, value: &str) -> Option<Self> {
        let limit = || Some(u64::try_from(value.trim().parse::<i64>().ok()?).ok());
        match name {
            "retention.ms" => limit().map(Self::RetentionMs),
            "retention.bytes" => limit().map(Self::RetentionBytes),
            "cleanup.policy" => Some(Self::Compact(value.contains("compact"))),
            "delete.retention.ms" => limit()?.map(Self::DeleteRetentionMs),
            _ => None,
        }
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::RetentionMs(_) => "retention.ms",
            Self::RetentionBytes(_) => "retention.bytes",
            Self::Compact(_) => "cleanup.policy",
            Self::DeleteRetentionMs(_) => "delete.retention.ms",
        }
    }
}

/// The value of a `cleanup-config` event. Topics are named as in client operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "phase", rename_all = "kebab-case")]
pub enum CleanupValue {
    /// The compaction configs with which the topic was created, recorded before its first change.
    /// `run-config` has its retention.
    Initial { topic: String, configs: Vec<CleanupConfig> },
    /// A `configure` step sets `config`. The result of the step shows if it was acknowledged.
    Requested { topic: String, config: CleanupConfig },
    /// Every broker responded to `DescribeConfigs`. `configs` is the union of their responses.
    Reported { topic: String, requested_ns: u64, configs: BTreeSet<CleanupConfig> },
}
