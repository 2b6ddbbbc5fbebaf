//! The `cleanup-config` event: changes to the topic configs that let brokers remove records.

use std::collections::BTreeSet;
use std::mem::discriminant;

use serde::{Deserialize, Serialize};

/// The value of one config, or one part of `cleanup.policy`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CleanupConfig {
    /// `None` means unlimited.
    RetentionMs(Option<u64>),
    RetentionBytes(Option<u64>),
    /// True if `cleanup.policy` includes `compact`.
    Compact(bool),
    DeleteRetentionMs(u64),
    /// True if `cleanup.policy` includes `delete`, without which retention does not apply.
    Delete(bool),
}

impl CleanupConfig {
    /// Returns nothing for another config, or a value that brokers reject.
    pub fn parse(name: &str, value: &str) -> Vec<Self> {
        let limit = value.trim().parse::<i64>().ok().map(|it| u64::try_from(it).ok());
        match name {
            "retention.ms" => Vec::from_iter(limit.map(Self::RetentionMs)),
            "retention.bytes" => Vec::from_iter(limit.map(Self::RetentionBytes)),
            "cleanup.policy" => {
                vec![
                    Self::Compact(value.contains("compact")),
                    Self::Delete(value.contains("delete")),
                ]
            }
            "delete.retention.ms" => Vec::from_iter(limit.flatten().map(Self::DeleteRetentionMs)),
            _ => Vec::new(),
        }
    }

    /// Returns true if `other` is another value of the same config.
    pub fn is_replaced_by(self, other: Self) -> bool {
        discriminant(&self) == discriminant(&other) && self != other
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::RetentionMs(_) => "retention.ms",
            Self::RetentionBytes(_) => "retention.bytes",
            Self::Compact(_) | Self::Delete(_) => "cleanup.policy",
            Self::DeleteRetentionMs(_) => "delete.retention.ms",
        }
    }
}

/// The value of a `cleanup-config` event. Topics are named as in client operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "phase", rename_all = "kebab-case")]
pub enum CleanupValue {
    /// The policy and `delete.retention.ms` with which the topic was created, recorded before its
    /// first change. `run-config` has its retention.
    Initial { topic: String, configs: Vec<CleanupConfig> },
    /// A `configure` step sets `config`. The result of the step shows if it was acknowledged.
    Requested { topic: String, config: CleanupConfig },
    /// Every broker responded to `DescribeConfigs`. `configs` is the union of their responses.
    Reported { topic: String, requested_ns: u64, configs: BTreeSet<CleanupConfig> },
}
