//! The writes and reads of the log workload, as evidence of survival.
//!
//! Each partition has a single writer, so every acknowledged record has exactly one offset. A record
//! is absent if any read returned another one at its offset, or if a full read that was requested
//! after the acknowledgement lacks it. A new leader may not serve the latest records yet, so a read
//! proves nothing beyond its high watermark.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{At, ExtraRecord, ExtraValue, History, ReadFrom};

use crate::model::permissions::{Permission, Permissions};
use crate::model::removal::{Removal, Write};
use crate::model::survival::{Absence, Evidence};

/// An acknowledged record.
#[derive(Clone, Copy)]
pub(crate) struct Written {
    pub(crate) record: ExtraRecord,
    /// Index and time of the acknowledgement.
    pub(crate) index: u64,
    pub(crate) time_ns: u64,
    /// True if its batch was retried, so another copy may still be in flight.
    pub(crate) resent: bool,
    /// The maximum timestamp of this record and all those at lower offsets.
    pub(crate) newest_ms: i64,
    /// The earliest time at which `retention.ms` permits deleting it, allowing for clock faults.
    pub(crate) expires_ns: Option<u64>,
    /// The time of the first full read that may lack it because of compaction.
    compactable_ns: Option<u64>,
    /// The index of the first read that returned another record at its offset, and that record.
    replacement: Option<(u64, ExtraRecord)>,
}

/// A read from the log start offset to the high watermark.
struct FullRead<'a> {
    index: u64,
    requested_ns: u64,
    time_ns: u64,
    high_watermark: i64,
    /// Sorted.
    offsets: Vec<i64>,
    /// The last record of each key.
    latest: BTreeMap<i64, &'a ExtraRecord>,
    /// True if it was requested after the last fault.
    is_final: bool,
}

impl FullRead<'_> {
    const fn covers(&self, written: &Written) -> bool {
        written.time_ns < self.requested_ns && written.record.offset < self.high_watermark
    }

    fn contains(&self, offset: i64) -> bool {
        self.offsets.binary_search(&offset).is_ok()
    }
}

/// The read at `index`, which proves that a record is lost.
pub(crate) enum Proof {
    Replaced { index: u64, by: ExtraRecord },
    Missing { index: u64, latest_of_key: Option<ExtraRecord> },
}

/// One partition of the log workload.
pub(crate) struct LogPartition<'a> {
    /// Sorted by offset.
    pub(crate) written: Vec<Written>,
    full_reads: Vec<FullRead<'a>>,
    removal: Removal,
}

/// Every partition that an event of the log workload names.
pub(crate) type LogPartitions<'a> = BTreeMap<&'a str, LogPartition<'a>>;

pub(crate) fn partitions<'a>(
    history: &'a History,
    permissions: &Permissions<'_>,
) -> LogPartitions<'a> {
    let mut events: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for event in &history.extra {
        events.entry(event.value.partition()).or_default().push(event);
    }
    let last_fault_ns = history.faults().possible().map(|fault| fault.last().time_ns).max();
    let partitions = events.into_iter().map(|(name, events)| {
        let removal = Removal::of_log_workload(name, permissions);
        let written = acknowledged(&events, &removal);
        let mut partition = LogPartition { written, full_reads: Vec::new(), removal };
        for event in events {
            partition.add_read(event, last_fault_ns);
        }
        (name, partition)
    });
    partitions.collect()
}

fn acknowledged(events: &[&At<ExtraValue>], removal: &Removal) -> Vec<Written> {
    let mut all = Vec::new();
    for At { index, time_ns, value } in events {
        let ExtraValue::Wrote { records, resent, expires_ns, .. } = value else { continue };
        all.extend(records.iter().map(|record| Written {
            record: *record,
            index: *index,
            time_ns: *time_ns,
            resent: *resent,
            newest_ms: record.time_ms,
            // The event does not have the time of the request.
            expires_ns: expires_ns.map(|due_ns| removal.skew.earliest(0, due_ns)),
            compactable_ns: None,
            replacement: None,
        }));
    }
    all.sort_by_key(|written| written.record.offset);
    for next in 1..all.len() {
        all[next].newest_ms = all[next].newest_ms.max(all[next - 1].newest_ms);
    }
    all
}

impl<'a> LogPartition<'a> {
    /// Returns the acknowledged records with offsets in `from..to`.
    pub(crate) fn between(&self, from: i64, to: i64) -> &[Written] {
        self.written.get(self.position(from)..self.position(to)).unwrap_or_default()
    }

    /// Returns true if `DeleteRecords` or retention may have removed `offset` by `time_ns`. An
    /// unacknowledged record is a copy of the next acknowledged one, or older.
    pub(crate) fn may_lack(&self, offset: i64, time_ns: u64) -> bool {
        let next = self.written.get(self.position(offset)).or(self.written.last());
        let expires_ns = next.and_then(|written| written.expires_ns);
        let write = Write { offset: Some(offset), expires_ns, ..Write::default() };
        self.removal.covering(write, time_ns).is_some()
    }

    fn position(&self, offset: i64) -> usize {
        self.written.partition_point(|written| written.record.offset < offset)
    }

    fn add_read(&mut self, event: &'a At<ExtraValue>, last_fault_ns: Option<u64>) {
        let ExtraValue::Read { asked_ns, from, high_watermark, records, keeps_deletions, .. } =
            &event.value
        else {
            return;
        };
        for record in records {
            let position = self.position(record.offset);
            if let Some(written) = self.written.get_mut(position)
                && written.record.offset == record.offset
                && written.record != *record
            {
                written.replacement.get_or_insert((event.index, *record));
            }
        }
        if *from != ReadFrom::Beginning {
            return;
        }
        let mut sorted: Vec<&ExtraRecord> = records.iter().collect();
        sorted.sort_by_key(|record| record.offset);
        let read = FullRead {
            index: event.index,
            requested_ns: *asked_ns,
            time_ns: event.time_ns,
            high_watermark: *high_watermark,
            offsets: sorted.iter().map(|record| record.offset).collect(),
            latest: sorted.iter().filter_map(|record| Some((record.key?, *record))).collect(),
            is_final: Some(*asked_ns) >= last_fault_ns,
        };
        self.mark_compactable(&read, *keeps_deletions);
        self.full_reads.push(read);
    }

    /// Marks every keyed record that `read` covers, except the latest of each key.
    fn mark_compactable(&mut self, read: &FullRead<'_>, keeps_tombstones: bool) {
        let mut highest: BTreeMap<i64, i64> =
            read.latest.iter().map(|(key, record)| (*key, record.offset)).collect();
        for written in self.written.iter_mut().rev().filter(|written| read.covers(written)) {
            let ExtraRecord { key: Some(key), offset, value, .. } = written.record else {
                continue;
            };
            let highest = highest.entry(key).or_insert(offset);
            *highest = offset.max(*highest);
            // A tombstone may be removed after `delete.retention.ms`. A replica that was offline for
            // longer never receives it, and keeps the key's old value.
            if offset < *highest || (value.is_none() && !keeps_tombstones) {
                written.compactable_ns.get_or_insert(read.time_ns);
            }
        }
    }

    fn final_reads(&self, offset: i64) -> impl Iterator<Item = &FullRead<'a>> {
        self.full_reads.iter().filter(move |read| read.is_final && offset < read.high_watermark)
    }
}

impl Evidence for LogPartition<'_> {
    type Record = Written;
    type Proof = Proof;

    fn removal(&self) -> &Removal {
        &self.removal
    }

    fn write(&self, written: Written) -> Write<'_> {
        Write {
            offset: Some(written.record.offset),
            expires_ns: written.expires_ns,
            compaction: written.compactable_ns.zip(self.removal.compaction.as_ref()),
            ..Write::default()
        }
    }

    fn absences(&self, written: Written) -> impl Iterator<Item = Absence<Proof>> {
        let ExtraRecord { offset, key, .. } = written.record;
        let replaced = written.replacement.map(|(index, by)| Proof::Replaced { index, by });
        let covering = self.full_reads.iter().filter(move |read| read.covers(&written));
        let missing = covering.filter(move |read| !read.contains(offset)).map(move |read| {
            let latest_of_key = key.and_then(|key| read.latest.get(&key)).map(|record| **record);
            let proof = Proof::Missing { index: read.index, latest_of_key };
            Absence::Missing { proof, time_ns: read.time_ns }
        });
        replaced.map(Absence::Truncated).into_iter().chain(missing)
    }

    fn is_read_back(&self, Written { record, .. }: Written) -> bool {
        self.final_reads(record.offset).any(|read| read.contains(record.offset))
    }

    fn observed_removal<'a>(&'a self, write: Write<'a>) -> Option<&'a Arc<Permission>> {
        self.removal.covering(write, self.final_reads(write.offset?).last()?.time_ns)
    }
}
