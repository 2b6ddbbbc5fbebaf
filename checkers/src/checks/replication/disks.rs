//! Compares the on-disk logs of stopped nodes with each other and with earlier raw Fetch responses.
//! Reports `replica-divergence`, `read-uncommitted-hw`, `damaged-batch` and `misnumbered-batch`.

use std::collections::BTreeMap;

use history::{BatchMark, Capability, Fetched, History, NameId, OnDisk, Stored};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::compaction::may_rewrite;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Missing, Subject};
use crate::model::replicas::topic_ids::TopicIds;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::{Example, Validity};

/// The name under which a verdict counts the replicas that were not compared with the others.
const UNCOMPARED_DISKS: &str = "uncompared-disks";
/// The same for the gaps in sequence numbers that compaction explains.
const SEQUENCE_GAPS: &str = "sequence-gaps";

#[derive(Clone, Copy)]
struct StoredBatch<'a> {
    mark: &'a BatchMark,
    event: &'a Stored,
}

/// Returns the batches with base offset `first`, given batches sorted by base offset.
fn starting_at<'a>(
    batches: &[StoredBatch<'a>],
    first: i64,
) -> impl Iterator<Item = StoredBatch<'a>> + Clone {
    let start = batches.partition_point(|batch| batch.mark.first < first);
    batches[start..].iter().copied().take_while(move |batch| batch.mark.first == first)
}

pub(crate) const CHECKER: Checker = gray_box(
    "disks",
    &[
        AnomalyKind::ReplicaDivergence,
        AnomalyKind::DamagedBatch,
        AnomalyKind::MisnumberedBatch,
        AnomalyKind::ReadUncommittedHw,
    ],
    check,
)
.requiring(Capability::KafkaDiskFormat);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut keys: BTreeMap<NameId, (Vec<&OnDisk>, Vec<StoredBatch<'_>>)> = BTreeMap::new();
    for replica in &history.disks {
        let (replicas, _) = keys.entry(replica.key).or_default();
        let partition = Subject::Partition(history.probed.get(replica.key));
        let deletion = || orders.permissions.all(Act::DeleteTopic, partition).next();
        let OnDisk { value, .. } = replica;
        let missing = Missing::new(value.log_end, history.duration_ns, u64::MAX);
        let change =
            orders.permissions.losses(&value.key).of(&value.node, missing).or_else(deletion);
        match change.filter(|_| is_left_behind(history, replica)) {
            Some(permission) => findings.waivers.add(permission, UNCOMPARED_DISKS, 1),
            None => replicas.push(replica),
        }
        let damaged = (AnomalyKind::DamagedBatch, &replica.value.damaged[..], "has a CRC mismatch");
        batches(history, replica, damaged, findings);
        check_sequences(orders, history, replica, findings);
    }
    keys.retain(|partition, _| {
        let name = history.probed.get(*partition);
        let is_compacted = may_rewrite(history, name);
        if is_compacted {
            findings.skipped(
                "disks.compacted",
                Class::Safety,
                format!("{name}: replicas compact independently"),
            );
        }
        !is_compacted
    });
    for stored in &history.stored {
        let Some((_, starts)) = keys.get_mut(&stored.key) else { continue };
        starts.extend(stored.batches.iter().map(|mark| StoredBatch { mark, event: stored }));
    }
    for (replicas, starts) in keys.values_mut() {
        starts.sort_by_key(|batch| batch.mark.first);
        divergence(history, replicas, starts, findings);
    }
    let topic_ids = TopicIds::new(history);
    // If a topic was recreated, the disks hold only its latest incarnation.
    let is_there = |fetched: &&Fetched| {
        let time = (fetched.value.asked_ns, fetched.answered_ns);
        let topic = topic_ids.between(fetched.key, fetched.node, time);
        topic
            .is_some_and(|topic| topic_ids.newest(fetched.key).is_none_or(|newest| newest == topic))
    };
    for fetched in history.fetches.iter().chain(&history.follower_fetches).filter(is_there) {
        if let Some((replicas, starts)) = keys.get(&fetched.key) {
            check_served_batches(history, fetched, replicas, starts, findings);
        }
    }
}

/// Reports the batches that do not continue their producer's sequence numbers. The cleaner leaves
/// such a gap when it removes whole batches, so offsets must then be missing before it.
fn check_sequences(
    orders: &Orders<'_>,
    history: &History,
    replica: &OnDisk,
    findings: &mut Findings,
) {
    let mut misnumbered = replica.value.misnumbered.clone();
    let partition = Subject::Partition(history.probed.get(replica.key));
    let compaction = orders.permissions.all(Act::Compact, partition).next();
    if let Some(permission) = compaction.filter(|_| !misnumbered.is_empty()) {
        let complete_below = first_missing_offset(history, replica);
        misnumbered.retain(|first| *first < complete_below);
        for _ in misnumbered.len()..replica.value.misnumbered.len() {
            findings.waivers.add(permission, SEQUENCE_GAPS, 1);
        }
    }
    let problem = "has an out-of-order producer sequence number";
    batches(history, replica, (AnomalyKind::MisnumberedBatch, &misnumbered, problem), findings);
}

/// Returns the lowest offset from the log start on that no batch of the replica covers.
fn first_missing_offset(history: &History, replica: &OnDisk) -> i64 {
    let is_own = |it: &&Stored| it.key == replica.key && it.nodes.contains(&replica.node);
    let mut marks: Vec<_> =
        history.stored.iter().filter(is_own).flat_map(|it| &it.batches).collect();
    marks.sort_by_key(|mark| mark.first);
    let cover = |end: i64, mark: &&BatchMark| {
        if mark.first <= end { end.max(mark.last.saturating_add(1)) } else { end }
    };
    marks.iter().fold(replica.value.log_start, cover)
}

/// Returns true if the replica's node never came back. If the partition lost committed records, such
/// a replica had no chance to truncate to the leader's log, so it may diverge. If the topic was
/// deleted, the replica's log or checkpoint may belong to the earlier topic.
fn is_left_behind(history: &History, replica: &OnDisk) -> bool {
    history.recovery.last().is_some_and(|wait| wait.value.silent.contains(&replica.value.node))
}

/// Returns true if the replica must hold the batch, because the batch lies between its log start
/// offset and its checkpointed high watermark.
fn must_contain(replica: &OnDisk, mark: &BatchMark) -> bool {
    let value = &replica.value;
    value.log_start <= mark.first
        && value.high_watermark.is_some_and(|high_watermark| mark.last < high_watermark)
}

/// Checks that any two replicas agree on batch offsets, epochs and CRCs below both high watermarks.
fn divergence(
    history: &History,
    replicas: &[&OnDisk],
    starts: &[StoredBatch<'_>],
    findings: &mut Findings,
) {
    for held in starts {
        let find = |holds: bool| {
            let mut these =
                replicas.iter().filter(|one| held.event.nodes.contains(&one.node) == holds);
            these.find(|one| must_contain(one, held.mark))
        };
        let (Some(holder), Some(lacking)) = (find(true), find(false)) else { continue };
        let instead = starting_at(starts, held.mark.first)
            .find(|other| other.event.nodes.contains(&lacking.node));
        findings.add(AnomalyKind::ReplicaDivergence, Validity::False, || {
            let key = history.probed.get(lacking.key);
            let text = format!(
                "{key}: {} and {} both committed offsets {}, but {} has {} and {} has {}.",
                holder.value.node,
                lacking.value.node,
                range(held.mark),
                holder.value.node,
                describe(held.mark),
                lacking.value.node,
                instead.map_or("no batch at that offset".to_owned(), |other| describe(other.mark)),
            );
            let mut example = Example::new(key, text);
            example.ops.extend([held.event.index, holder.index, lacking.index]);
            example.ops.extend(instead.map(|other| other.event.index));
            example.ops.sort_unstable();
            example.ops.dedup();
            example
        });
    }
}

/// Checks that each batch served below the high watermark is on every replica that has committed
/// its offsets.
fn check_served_batches(
    history: &History,
    fetched: &Fetched,
    replicas: &[&OnDisk],
    starts: &[StoredBatch<'_>],
    findings: &mut Findings,
) {
    let value = &fetched.value;
    for mark in value.batches.iter().filter(|mark| mark.last < value.high_watermark) {
        let copies = starting_at(starts, mark.first).filter(|held| held.mark == mark);
        let has_copy = |node| copies.clone().any(|held| held.event.nodes.contains(&node));
        let lacking = replicas.iter().find(|one| !has_copy(one.node) && must_contain(one, mark));
        let Some(lacking) = lacking else { continue };
        findings.add(AnomalyKind::ReadUncommittedHw, Validity::False, || {
            let key = history.probed.get(fetched.key);
            let text = format!(
                "{key}: {} served offsets {} as {} below high watermark {}, but the committed log \
                 on the disk of {} does not contain that batch.",
                value.node,
                range(mark),
                describe(mark),
                value.high_watermark,
                lacking.value.node
            );
            let mut example = Example::new(key, text).offsets([mark.first, mark.last]);
            example.ops.extend([fetched.index, lacking.index]);
            example
        });
    }
}

/// Reports `anomaly` for each of a replica's batches with a base offset in `firsts`.
fn batches(
    history: &History,
    replica: &OnDisk,
    (anomaly, firsts, what): (AnomalyKind, &[i64], &str),
    findings: &mut Findings,
) {
    for first in firsts {
        findings.add(anomaly, Validity::False, || {
            let key = history.probed.get(replica.key);
            let node = &replica.value.node;
            let text = format!("{key}: the batch at offset {first} on the disk of {node} {what}.");
            let mut example = Example::new(key, text);
            example.ops.push(replica.index);
            example
        });
    }
}

fn range(mark: &BatchMark) -> String {
    format!("{} to {}", mark.first, mark.last)
}

fn describe(mark: &BatchMark) -> String {
    format!(
        "a batch (last offset {}, leader epoch {}, CRC {:08x})",
        mark.last, mark.epoch, mark.crc
    )
}
