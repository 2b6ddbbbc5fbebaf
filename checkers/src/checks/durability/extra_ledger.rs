//! Determines the final state of each acknowledged record of the log workload, for the ledger.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::{At, ExtraRecord, ExtraValue, History, ReadFrom};

use crate::permissions::{Act, Permission, Permissions, Scope, Size, Subject};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::findings::Findings;
use crate::verdict::ledger::{RecordState, counted};

/// An acknowledged record and what the history has established about it.
pub(crate) struct Entry {
    pub(crate) record: ExtraRecord,
    /// Index of the acknowledgement.
    pub(crate) index: u64,
    /// When `retention.ms` permits deleting the record.
    pub(crate) expires_ns: u64,
    pub(crate) is_lost: bool,
    /// `DeleteRecords` was requested for its offset.
    pub(crate) is_deleted: bool,
}

/// The union of the full reads of a partition that started after the last fault.
#[derive(Default)]
struct FinalReads {
    offsets: BTreeSet<i64>,
    high_watermark: i64,
    completed_ns: u64,
}

/// Assigns the records of the log workload their final state.
pub(crate) struct ExtraLedger<'a> {
    permissions: &'a Permissions<'a>,
    last_fault: Option<u64>,
    reads: BTreeMap<&'a str, FinalReads>,
}

impl<'a> ExtraLedger<'a> {
    pub(crate) fn new(history: &'a History, permissions: &'a Permissions<'a>) -> Self {
        let last_fault_ns = history.faults().possible().map(|fault| fault.last().time_ns).max();
        let mut reads: BTreeMap<&str, FinalReads> = BTreeMap::new();
        for At { time_ns, value, .. } in &history.extra {
            if let ExtraValue::Read {
                partition,
                asked_ns,
                from: ReadFrom::Beginning,
                high_watermark,
                records,
                ..
            } = value
                && Some(*asked_ns) >= last_fault_ns
            {
                let read = reads.entry(partition).or_default();
                read.offsets.extend(records.iter().map(|record| record.offset));
                read.high_watermark = *high_watermark;
                read.completed_ns = *time_ns;
            }
        }
        Self { permissions, last_fault: history.faults().last_verified(), reads }
    }

    pub(crate) fn count(
        &self,
        partition: &str,
        entries: impl Iterator<Item = Entry>,
        findings: &mut Findings,
    ) {
        let mut unverified = Vec::new();
        let removals = Removals::new(partition, self.permissions);
        for entry in entries {
            let (state, permission) = self.state(partition, &entry, &removals);
            if let Some(permission) = permission {
                findings.waive(permission, AnomalyKind::LostWrite);
            }
            findings.ledger.count(state);
            findings.ledger.exposed_to_faults += u64::from(Some(entry.index) < self.last_fault);
            if state == RecordState::Unverified {
                unverified.push(entry);
            }
        }
        if let Some(first) = unverified.first() {
            findings.unknown(
                Class::Safety,
                format!(
                    "{partition}: no final read returned {}, starting at offset {} (index {})",
                    counted(unverified.len() as u64, "acknowledged record"),
                    first.record.offset,
                    first.index
                ),
            );
        }
    }

    /// Returns the record's state, and the permission under which it was removed.
    fn state<'b>(
        &self,
        partition: &str,
        entry: &Entry,
        removals: &'b Removals<'_>,
    ) -> (RecordState, Option<&'b Arc<Permission>>) {
        let offset = entry.record.offset;
        let read = self.reads.get(partition).filter(|read| offset < read.high_watermark);
        if entry.is_lost {
            return (RecordState::Lost, None);
        } else if read.is_some_and(|read| read.offsets.contains(&offset)) {
            return (RecordState::ReadBack, None);
        }
        let mut requests = removals.requests.iter().copied();
        let request = requests.find(|it| matches!(it.size, Size::Below(end) if offset < end));
        let is_expired = read.is_some_and(|read| entry.expires_ns <= read.completed_ns);
        // Count a missing keyed record as compacted. If it were the latest record of its key, it
        // would already be marked as lost.
        let is_compacted = read.is_some() && entry.record.key.is_some();
        let permission = (request.filter(|_| entry.is_deleted))
            .or(removals.topic_deletion)
            .or(is_expired.then_some(&removals.retention))
            .or(is_compacted.then_some(&removals.compaction));
        (permission.map_or(RecordState::Unverified, |_| RecordState::Removed), permission)
    }
}

/// The permissions to remove records of one partition of the log workload, which states the
/// retention and the key of each record itself.
struct Removals<'a> {
    requests: Vec<&'a Arc<Permission>>,
    topic_deletion: Option<&'a Arc<Permission>>,
    retention: Arc<Permission>,
    compaction: Arc<Permission>,
}

impl<'a> Removals<'a> {
    fn new(partition: &'a str, permissions: &'a Permissions<'_>) -> Self {
        let subject = Subject::Partition(partition);
        let permit = |act, cause, size| {
            Arc::new(Permission::new(act, cause, Scope::Partition(partition.to_owned()), size))
        };
        Self {
            requests: permissions.all(Act::RemovePrefix, subject).collect(),
            topic_deletion: permissions.all(Act::DeleteTopic, subject).next(),
            retention: permit(Act::RemovePrefix, "retention.ms", Size::Expired),
            compaction: permit(Act::Compact, "cleanup.policy=compact", Size::Keyed),
        }
    }
}

pub(crate) fn describe(record: &ExtraRecord) -> String {
    let value =
        record.value.map_or_else(|| "a tombstone".to_owned(), |value| format!("value {value}"));
    format!("{value} at offset {}", record.offset)
}
