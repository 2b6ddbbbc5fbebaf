//! Examines the imported segments of one partition for holes, damage and open transactions.

use std::collections::BTreeMap;

use history::broker::BrokerChange as Change;
use serde::Serialize;

use super::replica_keys::{DifferingKey, compare_keys};
use super::segment_damage;
use crate::causes::Cause;
use crate::evidence::broker_logs::{BrokerLogs, Event};
use crate::finding::duration;
use crate::finding::{Basis, Conclusion, Diagnosis, Risk, Severity, offset_range};
use crate::recognizers::anomalies::replicas::divergence::{
    Listed, diverged_segments, share_offsets,
};

/// Kafka's default `transaction.max.timeout.ms`, after which a coordinator aborts any transaction.
const MAX_TRANSACTION_MS: i64 = 900_000;
/// The number of holes and damaged batches that are listed for one replica.
const MAX_LISTED: usize = 100;

/// The segments of one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReplicaFiles {
    /// The data directory or the dump.
    pub replica: String,
    /// The first and last offset, unless the segments are empty.
    pub offsets: Option<(i64, i64)>,
    /// The first ranges of absent offsets, unless the topic is known to be compacted.
    pub holes: Vec<(i64, i64)>,
    /// The base offsets of the first batches with a bad CRC.
    pub damaged: Vec<i64>,
}

/// The result of comparing the replicas of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Comparison {
    pub partition: String,
    pub replicas: Vec<ReplicaFiles>,
    /// Whether the offsets that several replicas have are equal, and no key differs. `None` if there
    /// are no such offsets.
    pub agree: Option<bool>,
    pub diverge_at: Option<i64>,
    /// The first keys of a compacted partition whose value depends on the replica.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differing_keys: Vec<DifferingKey>,
    /// True if the partition is compacted, but the files do not show every key of its replicas.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_unread_keys: bool,
}

/// A transaction that has no marker in any imported segment, or that a tool lists as hanging.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OpenTransaction {
    pub partition: String,
    pub producer_id: i64,
    pub producer_epoch: i16,
    pub first_offset: i64,
    /// The first offset of the partition's oldest open transaction.
    pub last_stable_offset: i64,
    /// The time from its first record to the newest record of any segment. If it `is_reported`, the
    /// time since its last record.
    pub age_ms: Option<i64>,
    /// True if it is older than the default `transaction.max.timeout.ms`, or `is_reported`.
    pub is_hanging: bool,
    /// True if `kafka-transactions find-hanging` listed it.
    pub is_reported: bool,
    #[serde(skip)]
    pub(super) event: u64,
}

/// Returns `None` if no segment of `partition` was imported.
pub(crate) fn compare<'a>(
    logs: &BrokerLogs<'a>,
    partition: &'a str,
    risks: &mut Vec<Risk>,
) -> Option<Comparison> {
    let mut batches: BTreeMap<&str, Vec<Listed>> = BTreeMap::new();
    let mut damage: BTreeMap<&str, Vec<(i64, u64)>> = BTreeMap::new();
    let mut events: BTreeMap<&str, Vec<&Event>> = BTreeMap::new();
    for &event in logs.of(partition) {
        events.entry(&event.value.node).or_default().push(event);
        if let Change::Contents { batches: listed, damaged } = &event.value.change {
            let node = event.value.node.as_str();
            batches.entry(node).or_default().extend(listed.iter().map(|it| (*it, event.index)));
            damage.entry(node).or_default().extend(damaged.iter().map(|it| (*it, event.index)));
        }
    }
    for batches in batches.values_mut() {
        batches.sort_unstable();
    }
    let is_compacted = logs.is_compacted(partition);
    let diverged = diverged_segments(partition, &batches, is_compacted);
    let diverge_at = diverged.as_ref().and_then(|it| Some(it.offsets?.0));
    let risk = |severity| {
        move |diagnosis: Diagnosis| Risk {
            severity,
            first: diagnosis.offsets.map(|it| it.0),
            diagnosis,
        }
    };
    risks.extend(diverged.map(risk(Severity::Lost)));
    for (node, events) in &events {
        let batches = batches.get(node).map_or_default(Vec::as_slice);
        risks.extend(segment_damage::risks(partition, node, events, batches));
    }
    let mut replicas = Vec::new();
    for (node, batches) in &batches {
        let holes = if is_compacted { Vec::new() } else { holes(batches) };
        let damaged = damage.remove(node).unwrap_or_default();
        let mut unexplained = holes.clone();
        unexplained.retain(|(range, _)| {
            !risks.iter().any(|it| {
                it.diagnosis.is(Cause::LogInvalidBytes) && it.diagnosis.offsets == Some(*range)
            })
        });
        risks.extend(
            of_holes(partition, node, &unexplained).into_iter().map(risk(Severity::AtRisk)),
        );
        risks.extend(of_damage(partition, node, &damaged).into_iter().map(risk(Severity::Lost)));
        replicas.push(ReplicaFiles {
            replica: (*node).to_owned(),
            offsets: batches.first().zip(batches.last()).map(|(a, b)| (a.0.first, b.0.last)),
            holes: holes.iter().take(MAX_LISTED).map(|(range, _)| *range).collect(),
            damaged: damaged.iter().take(MAX_LISTED).map(|(offset, _)| *offset).collect(),
        });
    }
    // Beyond a divergence, the replicas' records do not form one log.
    let has_keys = is_compacted && diverge_at.is_none() && batches.len() > 1;
    let keys = if has_keys { compare_keys(partition, &events, risks) } else { Some(Vec::new()) };
    let (has_unread_keys, differing_keys) = (keys.is_none(), keys.unwrap_or_default());
    let differs = diverge_at.is_some() || !differing_keys.is_empty();
    let agree = (differs || share_offsets(&batches)).then_some(!differs);
    let partition = partition.to_owned();
    (!replicas.is_empty()).then_some(Comparison {
        partition,
        replicas,
        agree,
        diverge_at,
        differing_keys,
        has_unread_keys,
    })
}

/// Returns each range of absent offsets, and the event of the batch after it.
fn holes(batches: &[Listed]) -> Vec<((i64, i64), u64)> {
    let mut end: Option<i64> = None;
    let holes = batches.iter().filter_map(|(batch, index)| {
        let expected = end;
        end = end.max(Some(batch.last.saturating_add(1)));
        expected.filter(|it| *it < batch.first).map(|first| ((first, batch.first - 1), *index))
    });
    holes.collect()
}

fn of_holes(partition: &str, node: &str, holes: &[((i64, i64), u64)]) -> Option<Diagnosis> {
    let (&(range, index), others) = holes.split_first()?;
    let others = match others.len() {
        0 => String::new(),
        count => format!(", nor {count} later ranges"),
    };
    let text = format!(
        "{node} does not have {}{others}, but has offsets before and after. That is expected only \
         in a compacted topic, or if a segment was left out.",
        offset_range(range)
    );
    let conclusion = Conclusion::new(Cause::LogHole, Basis::Observed, text).citing([index]);
    Some(Diagnosis {
        offsets: Some(range),
        ..conclusion.into_diagnosis("absent-offsets", Some(partition))
    })
}

fn of_damage(partition: &str, node: &str, damaged: &[(i64, u64)]) -> Option<Diagnosis> {
    let &(offset, index) = damaged.iter().min()?;
    let count = damaged.len();
    let text = format!("{node} has a bad CRC in {count} of its batches, first at offset {offset}.");
    let conclusion = Conclusion::new(Cause::LogCorruptBatch, Basis::Observed, text).citing([index]);
    let diagnosis = conclusion.into_diagnosis("corruption", Some(partition));
    Some(Diagnosis { offsets: Some((offset, offset)), ..diagnosis })
}

/// Returns the open transactions of `partition`, oldest first. A marker on any replica ends a
/// transaction, since the others may only be lagging.
pub(crate) fn open_transactions(partition: &str, events: &[&Event]) -> Vec<OpenTransaction> {
    let segments = events.iter().filter_map(|event| match &event.value.change {
        Change::Transactions { producers, max_timestamp_ms } => {
            Some((event.index, producers.as_slice(), *max_timestamp_ms))
        }
        Change::Segment { max_timestamp_ms, .. } => Some((event.index, &[][..], *max_timestamp_ms)),
        _ => None,
    });
    let newest_ms = segments.clone().filter_map(|(.., it)| it).max();
    let states = segments.flat_map(|(index, states, _)| states.iter().map(move |it| (index, it)));
    let mut markers: BTreeMap<i64, Option<i64>> = BTreeMap::new();
    for (_, state) in states.clone() {
        let marker = markers.entry(state.id).or_default();
        *marker = state.last_marker.max(*marker);
    }
    let mut open: Vec<_> = states
        .filter_map(|(event, state)| {
            let first_offset = state.open_from.filter(|it| Some(*it) > markers[&state.id])?;
            let age_ms = newest_ms.zip(state.timestamp_ms).map(|(a, b)| a.saturating_sub(b));
            Some(OpenTransaction {
                partition: partition.to_owned(),
                producer_id: state.id,
                producer_epoch: state.epoch,
                first_offset,
                last_stable_offset: first_offset,
                age_ms,
                is_hanging: age_ms > Some(MAX_TRANSACTION_MS),
                is_reported: false,
                event,
            })
        })
        .collect();
    open.sort_by_key(|it| it.first_offset);
    let last_stable_offset = open.first().map_or(0, |it| it.first_offset);
    open.retain(|it| markers.remove(&it.producer_id).is_some());
    open.into_iter().map(|it| OpenTransaction { last_stable_offset, ..it }).collect()
}

impl OpenTransaction {
    /// Returns a finding unless the transaction may still have been in progress.
    pub(crate) fn risk(&self) -> Option<Risk> {
        let (basis, evidence, condition) = if self.is_reported {
            (Basis::Observed, "kafka-transactions lists as hanging".to_owned(), "")
        } else {
            let age = duration(self.age_ms.filter(|_| self.is_hanging)?.unsigned_abs());
            let evidence = format!("is {age} older than later records");
            (Basis::Inferred, evidence, ", unless a later segment has its marker")
        };
        let text = format!(
            "Producer {} has an open transaction from offset {}, which {evidence}. It holds back \
             the last stable offset, so read_committed consumers stop at offset {}{condition}.",
            self.producer_id, self.first_offset, self.last_stable_offset
        );
        let conclusion = Conclusion::new(Cause::TransactionMissingMarker, basis, text);
        let diagnosis = conclusion
            .citing([self.event])
            .into_diagnosis("open-transaction", Some(&self.partition));
        Some(Risk { severity: Severity::Unavailable, first: Some(self.first_offset), diagnosis })
    }
}
