//! Observer events for the configuration that the verdict depends on: `run-config` and `retention`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::cleanup_config::CleanupConfig;

/// Event name (`f`) recorded once, before the workload starts.
pub const RUN_CONFIG: &str = "run-config";
/// Event name (`f`) of the run's plan, as it was fitted to the brokers.
pub(crate) const PLAN: &str = "plan";
/// Event name (`f`) recorded before a topic's retention is changed.
pub const RETENTION: &str = "retention";

/// The configuration that the user requested, which a faulty cluster may not be applying.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunConfigValue {
    /// The version in the header, by which the reader notices that a history has lost that line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<u64>,
    /// The workload producers' `acks`: `0`, `1` or `all`.
    pub acks: String,
    /// Anomaly and class names given to `--allow`.
    pub allow: Vec<String>,
    /// Retention of the workload's topics when they are created.
    pub retention: Retention,
    /// Upper bound for the bytes that one workload record occupies in a log.
    pub max_record_bytes: u64,
    /// `offsets.retention.minutes` in milliseconds, if the run sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offsets_retention_ms: Option<u64>,
    /// The topics on which the run enables compaction, each with its lowest `delete.retention.ms`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub compacted_topics: BTreeMap<String, u64>,
    /// The workload's topics use remote storage, which the final reads must cover.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tiered_storage: bool,
}

/// Retention limits of a topic. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Retention {
    /// `retention.ms`.
    pub ms: Option<u64>,
    /// `retention.bytes`.
    pub bytes: Option<u64>,
}

impl Retention {
    /// Kafka's default `retention.ms`: seven days.
    pub const DEFAULT_MS: u64 = 7 * 24 * 3_600_000;

    /// Iterates over the limits that are set.
    pub fn limits(self) -> impl Iterator<Item = CleanupConfig> {
        let Self { ms, bytes } = self;
        let by_age = ms.map(|_| CleanupConfig::RetentionMs(ms));
        by_age.into_iter().chain(bytes.map(|_| CleanupConfig::RetentionBytes(bytes)))
    }

    /// Returns the lower of each pair of limits.
    #[must_use]
    pub fn shortest(self, other: Self) -> Self {
        let lower = |a: Option<u64>, b: Option<u64>| a.into_iter().chain(b).min();
        Self { ms: lower(self.ms, other.ms), bytes: lower(self.bytes, other.bytes) }
    }
}

/// A requested change to the retention of one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionValue {
    /// The topic, as client operations name it.
    pub topic: String,
    /// The limits that the request sets.
    pub retention: Retention,
}
