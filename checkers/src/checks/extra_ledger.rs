//! Determines the final state of each acknowledged record of the log workload, for the ledger.

use std::collections::{BTreeMap, BTreeSet};

use history::{At, ExtraRecord, ExtraValue, History, ReadFrom};

use crate::class::Class;
use crate::findings::Findings;
use crate::horizon::last_fault;
use crate::ledger::{RecordState, counted};

/// An acknowledged record and what the history has established about it.
pub(super) struct Entry {
    pub(super) record: ExtraRecord,
    /// Index of the acknowledgement.
    pub(super) index: u64,
    /// When `retention.ms` permits deleting the record.
    pub(super) expires_ns: u64,
    pub(super) is_lost: bool,
    /// `DeleteRecords` was requested for its offset.
    pub(super) is_deleted: bool,
}

/// The union of the full reads of a partition that started after the last fault.
#[derive(Default)]
struct FinalReads {
    offsets: BTreeSet<i64>,
    high_watermark: i64,
    completed_ns: u64,
}

/// Assigns the records of the log workload their final state.
pub(super) struct ExtraLedger<'a> {
    history: &'a History,
    last_fault: Option<u64>,
    reads: BTreeMap<&'a str, FinalReads>,
}

impl<'a> ExtraLedger<'a> {
    pub(super) fn new(history: &'a History) -> Self {
        let fault = last_fault(history);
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
                && fault.is_none_or(|fault| *asked_ns >= fault.time_ns)
            {
                let read = reads.entry(partition).or_default();
                read.offsets.extend(records.iter().map(|record| record.offset));
                read.high_watermark = *high_watermark;
                read.completed_ns = *time_ns;
            }
        }
        Self { history, last_fault: fault.map(|fault| fault.index), reads }
    }

    pub(super) fn count(
        &self,
        partition: &str,
        entries: impl Iterator<Item = Entry>,
        findings: &mut Findings,
    ) {
        let mut unverified = Vec::new();
        for entry in entries {
            let state = self.state(partition, &entry);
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

    fn state(&self, partition: &str, entry: &Entry) -> RecordState {
        let offset = entry.record.offset;
        let read = self.reads.get(partition).filter(|read| offset < read.high_watermark);
        // Count a missing keyed record as compacted. If it were the latest record of its key, it
        // would already be marked as lost.
        let is_cleaned =
            |read: &FinalReads| entry.record.key.is_some() || entry.expires_ns <= read.completed_ns;
        if entry.is_lost {
            RecordState::Lost
        } else if read.is_some_and(|read| read.offsets.contains(&offset)) {
            RecordState::ReadBack
        } else if entry.is_deleted
            || self.history.deleted.contains(partition)
            || read.is_some_and(is_cleaned)
        {
            RecordState::Removed
        } else {
            RecordState::Unverified
        }
    }
}
