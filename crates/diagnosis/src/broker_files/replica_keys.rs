//! Compares the dumped replicas of a compacted partition by their keys.
//!
//! Replicas compact independently, so their batches may differ. The committed records of all of them
//! form one table (`model/compaction/table.rs`). Between its first and last offset, each replica must
//! have every key's latest value, and the tombstone of each value that it still has.
//!
//! A record of a transaction counts as committed if its producer's next marker on the same replica
//! commits, because consumers of that replica then receive it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use checkers::model::compaction::table::{KeyTable, Seen, Version};
use history::broker::{BrokerChange as Change, DumpedRecord, RecordKind};
use history::source::printable;
use serde::Serialize;

use crate::causes::Cause;
use crate::evidence::broker_logs::Event;
use crate::finding::{Basis, Conclusion, Diagnosis, Risk, Severity};

/// The number of differences that are listed for one partition.
const MAX_LISTED: usize = 100;

/// A value that consumers get from one replica, but not from another.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DifferingKey {
    pub key: String,
    pub offset: i64,
    /// A replica that has the value.
    pub replica: String,
    /// A replica that has neither the value nor a later record of its key, or that has `tombstone`.
    pub other: String,
    /// The offset of the key's tombstone, if only `other` has one.
    pub tombstone: Option<i64>,
}

#[derive(Clone, Copy)]
struct Stored<'a> {
    replica: &'a str,
    record: &'a DumpedRecord,
    event: u64,
    /// The key and whether it is a tombstone, if it is committed.
    entry: Option<(&'a str, bool)>,
}

struct Replica<'a> {
    name: &'a str,
    range: RangeInclusive<i64>,
    records: BTreeMap<i64, Stored<'a>>,
}

impl<'a> Replica<'a> {
    /// Returns `None` unless `events` list every record of the replica's segments.
    fn new(name: &'a str, events: &[&'a Event]) -> Option<Self> {
        let (mut records, mut offsets) = (BTreeMap::new(), Vec::new());
        for event in events {
            match &event.value.change {
                Change::Segment { has_records: false, .. } => return None,
                Change::Segment { base_offset, .. } => offsets.extend(*base_offset),
                Change::Contents { batches, .. } => {
                    offsets.extend(batches.iter().flat_map(|it| [it.first, it.last]));
                }
                Change::Records { records: listed } => {
                    records.extend(listed.iter().map(|record| {
                        (
                            record.offset,
                            Stored { replica: name, record, event: event.index, entry: None },
                        )
                    }));
                }
                _ => {}
            }
        }
        let mut commits = BTreeMap::new();
        for Stored { record, entry, .. } in records.values_mut().rev() {
            if matches!(record.kind, RecordKind::CommitMarker | RecordKind::AbortMarker) {
                commits.insert(record.producer, record.kind == RecordKind::CommitMarker);
            } else if record.producer.is_none() || commits.get(&record.producer) == Some(&true) {
                *entry =
                    record.key.as_deref().map(|key| (key, record.kind == RecordKind::Tombstone));
            }
        }
        let range = offsets.into_iter().min()?..=*records.last_key_value()?.0;
        Some(Self { name, range, records })
    }
}

/// A value that `other` contradicts.
struct Difference<'a> {
    key: &'a str,
    value: Stored<'a>,
    other: &'a str,
    tombstone: Option<Stored<'a>>,
    /// True if no replica has some later offset, which may have been a tombstone or a marker.
    may_be_deleted: bool,
}

/// Returns the first differences among the replicas in `events`, or `None` if the records of one
/// are not listed.
pub(super) fn compare_keys(
    partition: &str,
    events: &BTreeMap<&str, Vec<&Event>>,
    risks: &mut Vec<Risk>,
) -> Option<Vec<DifferingKey>> {
    let has_batches = |it: &&Event| matches!(&it.value.change, Change::Contents { batches, .. } if !batches.is_empty());
    let stored = events.iter().filter(|(_, events)| events.iter().any(has_batches));
    let replicas: Vec<_> = stored.map(|(name, events)| Replica::new(name, events)).collect();
    let is_complete = replicas.iter().all(Option::is_some);
    let mut found = differences(&Vec::from_iter(replicas.into_iter().flatten()));
    found.sort_by_key(|it| (it.tombstone.is_none(), it.value.record.offset));
    found.dedup_by_key(|it| it.value.record.offset);
    let kinds = found.chunk_by(|a, b| a.tombstone.is_some() == b.tombstone.is_some());
    risks.extend(kinds.map(|all| all[0].risk(partition, all.len() - 1)));
    let listed = found.iter().take(MAX_LISTED).map(|it| DifferingKey {
        key: it.key.to_owned(),
        offset: it.value.record.offset,
        replica: it.value.replica.to_owned(),
        other: it.other.to_owned(),
        tombstone: it.tombstone.map(|it| it.record.offset),
    });
    (is_complete || !found.is_empty()).then(|| listed.collect())
}

fn differences<'a>(replicas: &[Replica<'a>]) -> Vec<Difference<'a>> {
    let all =
        || replicas.iter().flat_map(|it| it.records.iter().map(|(offset, it)| (*offset, *it)));
    let committed: BTreeMap<i64, Stored<'a>> = all().filter(|(_, it)| it.entry.is_some()).collect();
    let versions = committed.into_iter().filter_map(|(offset, stored)| {
        let (key, is_tombstone) = stored.entry?;
        Some((key, Version::new(offset, is_tombstone, stored)))
    });
    let table: KeyTable<_, _> = versions.collect();
    let known: BTreeSet<i64> = all().map(|(offset, _)| offset).collect();
    let mut found = Vec::new();
    for Replica { name, range, records } in replicas {
        let seen = records.iter().map(|(offset, it)| Seen::new(*offset, it.entry, *it));
        found.extend(table.revivals(seen).into_iter().map(|it| Difference {
            key: it.key,
            value: it.value.source,
            other: it.tombstone.source.replica,
            tombstone: Some(it.tombstone.source),
            may_be_deleted: true,
        }));
        let last_gap = range.clone().rev().find(|offset| !known.contains(offset));
        let values = table.versions().filter(|(_, it)| it.is_latest() && !it.is_deletion);
        let lacking = values
            .filter(|(_, it)| range.contains(&it.offset) && !records.contains_key(&it.offset));
        found.extend(lacking.map(|(key, it)| Difference {
            key,
            value: it.source,
            other: name,
            tombstone: None,
            may_be_deleted: last_gap > Some(it.offset),
        }));
    }
    found
}

impl Difference<'_> {
    /// Describes this difference, which `others` more of its kind follow.
    fn risk(&self, partition: &str, others: usize) -> Risk {
        let Self { value: Stored { replica, record, event, .. }, other, tombstone, .. } = *self;
        let (key, offset) = (printable(self.key), record.offset);
        let lacks = format!("but {other} has neither that record nor a later one of its key");
        let (cause, severity, text) = match tombstone {
            Some(tombstone) => (
                Cause::CleanerOvertookReplica,
                Severity::Lost,
                format!(
                    "but not its tombstone, which {other} has at offset {}. As leader, it serves the \
                     deleted value.",
                    tombstone.record.offset
                ),
            ),
            None if self.may_be_deleted => (
                Cause::CleanerOvertookReplica,
                Severity::AtRisk,
                format!(
                    "{lacks}. Either {replica} missed a tombstone or an abort marker that has since \
                     expired, and serves a deleted value as leader, or {other} lost the record."
                ),
            ),
            None => (Cause::CleanerRemovedLiveRecord, Severity::AtRisk, format!("{lacks}.")),
        };
        let others =
            if others == 0 { String::new() } else { format!(" More such keys: {others}.") };
        let text = format!(
            "{replica} has key `{key}` at offset {offset}, {text}{others} That is expected only if a \
             segment was left out."
        );
        let conclusion = Conclusion::new(cause, Basis::Inferred, text).citing([event]);
        let conclusion = conclusion.citing(tombstone.map(|it| it.event));
        let diagnosis = conclusion.into_diagnosis("wrong-compaction", Some(partition));
        let diagnosis = Diagnosis { offsets: Some((offset, offset)), ..diagnosis };
        Risk { severity, first: Some(offset), diagnosis }
    }
}
