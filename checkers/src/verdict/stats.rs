//! The statistics in `verdict.json`. They do not affect the result.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::sentence::Sentence;

/// The statistics of a history.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Stats {
    pub events: u64,
    /// The number of client invocations.
    pub operations: u64,
    /// Time of the last event, nanoseconds since the run began.
    pub duration_ns: u64,
    /// Operations of clients by their `f`.
    pub by_f: BTreeMap<String, FunctionStats>,
    /// The longest interval without a successful send. `None` if there were no sends.
    pub availability: Option<Availability>,
    /// The longest interval without a successful send to each partition that has sends.
    pub partition_availability: BTreeMap<String, Availability>,
    /// A lower bound on the maximum consumer lag. `None` if no poll lagged.
    pub realtime_lag: Option<RealtimeLag>,
    /// Statistics by partition.
    pub keys: BTreeMap<String, KeyStats>,
    /// The intervals in which faults were active, in start order.
    pub fault_windows: Vec<FaultWindow>,
    /// Warnings about the history for the user, one sentence each.
    pub warnings: Vec<Sentence>,
}

impl Stats {
    /// Returns the partition with the longest interval without a successful send.
    pub fn least_available(&self) -> Option<(&str, Availability)> {
        let gaps = self.partition_availability.iter().map(|(name, gap)| (name.as_str(), *gap));
        gaps.rev().max_by_key(|(_, gap)| gap.longest_gap_ns)
    }
}

/// Operation counts by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcomes {
    /// Succeeded.
    pub ok: u64,
    /// Definitely did not take effect.
    pub fail: u64,
    /// Indeterminate.
    pub info: u64,
}

/// Statistics for one operation type (`f`).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FunctionStats {
    pub invoked: u64,
    #[serde(flatten)]
    pub outcomes: Outcomes,
    /// Invocations that have no completion.
    pub open: u64,
    /// Counts of `fail` and `info` completions by error code.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub errors: BTreeMap<String, u64>,
    /// The latency of successful operations.
    pub latency: Option<Latency>,
}

/// Latency quantiles, accurate to 0.1%. Latency is measured from an operation's scheduled start, or
/// from its invocation if unscheduled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latency {
    /// The number of samples.
    pub count: u64,
    pub p50_ns: u64,
    pub p90_ns: u64,
    pub p99_ns: u64,
    pub p99_9_ns: u64,
    pub max_ns: u64,
}

/// The longest interval in which sends were attempted and none succeeded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    pub longest_gap_ns: u64,
    /// Nanoseconds since the start of the run, like `end_ns`.
    pub start_ns: u64,
    pub end_ns: u64,
}

/// The poll with the greatest lag: the time for which an unread record had been known to exist when
/// the poll was invoked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RealtimeLag {
    /// A lower bound on the lag.
    pub max_ns: u64,
    /// The partition.
    pub key: String,
    /// The poll's invocation time.
    pub time_ns: u64,
    /// Event indices of the evidence for the unread record, and of the poll's invocation and
    /// completion.
    pub ops: Vec<u64>,
    /// A one-sentence description.
    pub text: String,
}

/// Statistics for one partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyStats {
    /// Values acknowledged.
    pub acked: u64,
    /// Distinct values returned by successful polls.
    pub read: u64,
    /// Acknowledged values that no successful poll returned.
    pub unread: u64,
    /// The highest offset seen, by send or poll.
    pub last_offset: Option<i64>,
}

/// The interval from a fault's confirmed injection to the end of its heal, or the moment at which a
/// scenario reassigned a partition.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultWindow {
    /// The fault's id in the history.
    pub id: u64,
    /// The `f` of the injection event, such as `kill` or `pause`.
    pub fault: String,
    /// The affected nodes or links. Further details are only in the history.
    pub target: Option<String>,
    /// Injection time, in nanoseconds since the start of the run.
    pub start_ns: u64,
    /// The end of the heal, or of the history if there was none.
    pub end_ns: u64,
    /// True if the heal succeeded.
    pub healed: bool,
    /// Event indices of the injection and the heal.
    pub ops: Vec<u64>,
    /// Outcomes of the operations that completed in the window.
    pub outcomes: Outcomes,
    /// Latency of the successful operations that completed in the window, by `f`.
    pub latency: BTreeMap<String, Latency>,
}

impl FaultWindow {
    /// Returns true if the fault affected clients: an operation failed or was indeterminate.
    pub const fn affected_clients(&self) -> bool {
        self.outcomes.fail + self.outcomes.info > 0
    }
}
