//! The final state of every id of an application, as `verdict.json` stores it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Counts of an application's ids by final state. The fields from `delivered` to `unverified` add
/// up to `ids`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplicationLedger {
    /// `processor`, `sink`, `source` or `mirror`.
    pub mode: String,
    /// `at-least-once`, `at-most-once` or `exactly-once`.
    pub guarantee: String,
    /// True if the guarantee includes order per key.
    pub ordered: bool,
    /// Ids that the rig sent, or that a source reported.
    pub ids: u64,
    /// Ids with an output, but no more outputs in one topic than copies in the input.
    pub delivered: u64,
    /// Ids with more outputs than that.
    pub repeated: u64,
    /// Ids without an output although the cluster kept everything.
    pub lost_by_application: u64,
    /// Ids whose input or output the cluster lost.
    pub lost_by_cluster: u64,
    /// Ids without an output in a run where the cluster was permitted to lose committed records.
    pub lost_by_either: u64,
    /// Acknowledged ids that a mirror had not copied when its source cluster was lost.
    pub unmirrored: u64,
    /// Ids without an output whose send failed or was indeterminate.
    pub unacknowledged: u64,
    /// Ids that need no output, because the application filters or aggregates them.
    pub filtered: u64,
    /// Ids of aborted transactions that have no output.
    pub aborted: u64,
    /// Ids of aborted transactions that have one.
    pub aborted_but_processed: u64,
    /// Ids that a stalled application had not reached.
    pub pending: u64,
    /// Ids without evidence for any other state.
    pub unverified: u64,
    /// Ids that the input holds more than once.
    pub stored_twice: u64,
    /// Outputs in which no id was found.
    pub outputs_without_id: u64,
    /// Outputs with an id that was neither sent nor reported.
    pub foreign_outputs: u64,
    /// The part of `lost_by_cluster` that the run's ledger also counts: acknowledged inputs.
    pub lost_inputs: u64,
    /// The number of ids in each output topic, and in `the store`.
    pub outputs: BTreeMap<String, u64>,
    /// True if each id is required in every output.
    pub require_all: bool,
    /// The number of periods in which faults were active.
    pub incidents: u64,
    /// Those by whose end the application had had an output since the previous one.
    pub incidents_while_working: u64,
    /// Present if a mirror's source cluster was lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover: Option<FailoverLedger>,
}

impl ApplicationLedger {
    /// Returns the number of lost ids, regardless of the cause.
    pub(crate) const fn lost(&self) -> u64 {
        self.lost_by_application + self.lost_by_cluster + self.lost_by_either
    }
}

/// The cost of failing over to a mirror's target cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverLedger {
    /// The time from the send of the first unmirrored record to the source's last acknowledgement.
    pub lost_ms: u64,
    /// Partitions in which a consumer group had committed on the source.
    pub group_partitions: u64,
    /// Those for which the target has an offset.
    pub translated_partitions: u64,
    /// Mirrored records that the group would never consume.
    pub skipped: u64,
    /// Records that the group would consume again.
    pub reread: u64,
}
