//! The permissions that a verdict relies on.
//!
//! Besides anomalies, a permission can waive comparisons. `uncompared-probes`, `uncompared-fetches`
//! and `uncompared-disks` count the observations that it kept from being compared with others, and
//! `sequence-gaps` the gaps in producer sequence numbers that compaction left on a disk.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A permission to lose, repeat or regress, and what it waived.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsedPermission {
    /// What the cluster was permitted to do, such as `remove-prefix`.
    pub permits: String,
    /// The fault, request or config that grants the permission.
    pub cause: String,
    /// The index of the event that records the cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<u64>,
    /// The partitions or nodes to which it applies.
    pub scope: String,
    /// Nanoseconds since the start of the run.
    pub from_ns: u64,
    /// `None` if the permission lasts until the end of the run.
    pub until_ns: Option<u64>,
    /// Why `until_ns` is `None`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open_end: Option<String>,
    /// How much it permits. `None` if the history gives no bound.
    pub size: Option<String>,
    /// The number of occurrences waived, by anomaly, or of observations that were left unchecked.
    pub waived: BTreeMap<String, u64>,
}

/// Adds the permissions of another part of the same history to `total`.
pub(crate) fn merge_permissions(total: &mut Vec<UsedPermission>, part: Vec<UsedPermission>) {
    for mut used in part {
        let waived = std::mem::take(&mut used.waived);
        let is_same = |known: &UsedPermission| {
            UsedPermission { waived: BTreeMap::new(), ..known.clone() } == used
        };
        let position = total.iter().position(is_same).unwrap_or_else(|| {
            total.push(used.clone());
            total.len() - 1
        });
        for (what, count) in waived {
            *total[position].waived.entry(what).or_default() += count;
        }
    }
}
