//! The ledger: the number of acknowledged records in each final state, which `model/survival/`
//! defines.
//!
//! A transaction counts as aborted only if the final reads skipped all of its records. If one record
//! of an indeterminate transaction was read, all must be present.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::verdict::application_ledger::ApplicationLedger;

/// The final state of an acknowledged record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordState {
    ReadBack,
    Removed,
    Lost,
    Unverified,
    /// Missing or unread, with a permission to lose it.
    Excused,
}

/// Counts of acknowledged records by final state. The five states add up to `acknowledged`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger {
    /// Records whose write was acknowledged.
    pub acknowledged: u64,
    /// Records that were read after the last fault.
    pub read_back: u64,
    /// Records removed by retention, compaction, `DeleteRecords` or topic deletion.
    pub removed: u64,
    /// Records that the history proves to be missing.
    pub lost: u64,
    /// Records without evidence for any other state.
    pub unverified: u64,
    /// Records of lanes that are missing or were not read, with a permission to lose them.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub excused: u64,
    /// Acknowledged writes that started before the last verified fault ended.
    pub exposed_to_faults: u64,
    /// Unacknowledged writes that were read before the last fault ended, as with `acks=0`. They
    /// are not part of the ledger, but they must not vanish either.
    pub exposed_unacknowledged: u64,
    /// Counts of lost records, keyed by the config that permits their loss, such as `acks=1`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub expected_losses: BTreeMap<String, u64>,
    /// Counts of duplicated records, keyed by the config that permits their duplication.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub expected_duplicates: BTreeMap<String, u64>,
    /// Absent unless Highwater's own clients ran transactions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<TransactionLedger>,
    /// The ids of the application under test. The other counts include its inputs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub application: Option<ApplicationLedger>,
}

/// Counts of transactions by outcome, without those that sent no record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransactionLedger {
    /// The commit succeeded, so the transaction's records count as acknowledged.
    pub committed: u64,
    /// No commit was requested, and the final reads skipped every record.
    pub aborted: u64,
    /// No commit was requested, but a `read_committed` consumer received a record.
    pub aborted_but_read: u64,
    /// The commit returned an error, and a `read_committed` consumer received a record.
    pub indeterminate_committed: u64,
    /// The commit returned an error, and the final reads skipped every record.
    pub indeterminate_aborted: u64,
    /// No commit succeeded, and the final reads did not reach every record.
    pub unverified: u64,
}

impl Ledger {
    pub(crate) const fn count(&mut self, state: RecordState) {
        self.acknowledged += 1;
        match state {
            RecordState::ReadBack => self.read_back += 1,
            RecordState::Removed => self.removed += 1,
            RecordState::Lost => self.lost += 1,
            RecordState::Unverified => self.unverified += 1,
            RecordState::Excused => self.excused += 1,
        }
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.acknowledged += other.acknowledged;
        self.read_back += other.read_back;
        self.removed += other.removed;
        self.lost += other.lost;
        self.unverified += other.unverified;
        self.excused += other.excused;
        self.exposed_to_faults += other.exposed_to_faults;
        self.exposed_unacknowledged += other.exposed_unacknowledged;
        // Only one checker fills in each of these.
        self.transactions = self.transactions.or(other.transactions);
        self.application = self.application.take().or(other.application);
        for (config, count) in other.expected_duplicates {
            *self.expected_duplicates.entry(config).or_default() += count;
        }
        for (config, count) in other.expected_losses {
            *self.expected_losses.entry(config).or_default() += count;
        }
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
pub const fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// Returns the first `max` of `items`, and then the number of the others as `and N more`.
pub fn first_of(items: impl IntoIterator<Item = impl ToString>, max: usize) -> Vec<String> {
    let mut items = items.into_iter();
    let mut first: Vec<_> = items.by_ref().take(max).map(|it| it.to_string()).collect();
    first.extend(Some(items.count()).filter(|more| *more > 0).map(|it| format!("and {it} more")));
    first
}

/// Joins [`first_of`] as in `a, b and 3 more`.
pub fn listed(items: impl IntoIterator<Item = impl ToString>, max: usize) -> String {
    let mut first = first_of(items, max);
    let rest = first.split_off(max.min(first.len()));
    [first.join(", ")].into_iter().chain(rest).collect::<Vec<_>>().join(" ")
}

/// Formats `count` with `noun` in the singular or the plural.
pub fn counted(count: u64, noun: &str) -> String {
    match count {
        1 => format!("1 {noun}"),
        _ if noun.ends_with("sh") || noun.ends_with("ch") => format!("{count} {noun}es"),
        _ => format!("{count} {noun}s"),
    }
}
