//! Checks that the state at the end of a run includes every committed record, even where the final
//! reads, and hence the ledger, show nothing wrong:
//!
//! - the high watermark that a leader returns after each recovery and around the final reads
//!   (`hw-regression`);
//! - the end of each log on disk (`hw-regression`), and its start (`wrong-deletion`);
//! - that every member of the final ISR has a log on disk (otherwise the verdict is unknown).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::wait::Expectation;
use history::{Capability, History, NameId, OnDisk, Probe};

use crate::checks::checker::{Checker, gray_box, per_partition};
use crate::model::order::{Orders, PartitionOrder, Record};
use crate::model::survival::compaction::may_rewrite;
use crate::model::topic_ids::TopicIds;
use crate::permissions::{Act, Permission, Permissions, Subject};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const HIGH_WATERMARK: Checker = Checker {
    is_gray_box: true,
    ..per_partition("final-high-watermark", &[AnomalyKind::HwRegression], check_leader)
};

pub(crate) const LOG_START: Checker = Checker {
    is_gray_box: true,
    ..per_partition("final-log-start", &[AnomalyKind::WrongDeletion], check_log_starts)
}
.requiring(Capability::KafkaDiskFormat);

pub(crate) const LOG_END: Checker =
    gray_box("final-log-end", &[AnomalyKind::HwRegression], |orders, history, findings| {
        check_log_ends(orders, history, findings);
        check_isr_members(history, findings);
    })
    .requiring(Capability::KafkaDiskFormat);

/// Checks that `ListOffsets` returns a high watermark above every consumed offset. A new leader
/// rejects the request until that holds (KIP-207).
fn check_leader(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let subject = Subject::Partition(order.name());
    for bounds in order.bounds.iter().filter(|bounds| bounds.value.unreachable.is_empty()) {
        let (name, value) = (order.name(), &bounds.value);
        let earlier = order.passes().iter().filter(|pass| pass.completed_ns < value.requested_ns);
        let Some(pass) = earlier.max_by_key(|pass| pass.bound) else { continue };
        let offset = order.offset(pass.bound);
        // `lost_write` and `inconsistent_offsets` report a record that is no longer in the log, but
        // not one that a retry wrote again.
        let is_rewritten = || {
            let mut later = order.passes().iter().filter(|it| it.completed_ns > bounds.time_ns);
            later.any(|later| later.batch_of(order, pass.bound_value).is_some())
        };
        if offset < value.high_watermark
            || order.has_conflict_at(offset)
            || (value.log_end.is_some_and(|end| end <= offset) && !is_rewritten())
        {
            continue;
        }
        let since = order.writer_op(pass.bound_value).map_or(0, |send| send.invoked_ns);
        if let Some(permission) =
            order.permissions.find(Act::LoseCommitted, subject, since..=bounds.time_ns)
        {
            return findings.waive(permission, AnomalyKind::HwRegression);
        }
        return findings.add(AnomalyKind::HwRegression, Validity::False, || {
            let poll = pass.batch_of(order, pass.bound_value).map(|batch| order.batch_op(batch).completed);
            let text = format!(
                "{name}: offset {offset} was consumed (index {}), but leader {} later returned high \
                 watermark {} (index {}).",
                poll.unwrap_or_default(), value.leader, value.high_watermark, bounds.index
            );
            Example::new(name, text).offsets([offset]).lines(poll).lines(u32::try_from(bounds.index))
        });
    }
}

/// Checks that each replica's disk reaches the highest high watermark that the replica reported.
fn check_log_ends(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut highest: BTreeMap<(NameId, NameId), &Probe> = BTreeMap::new();
    for probe in &history.probes {
        let known = highest.entry((probe.key, probe.node)).or_insert(probe);
        if probe.state.high_watermark > known.state.high_watermark {
            *known = probe;
        }
    }
    let topic_ids = TopicIds::new(history);
    for disk in history.disks.iter().filter(|disk| topic_ids.has_single_id(disk.key)) {
        let (key, log_end) = (&disk.value.key, disk.value.log_end);
        let probe = highest.get(&(disk.key, disk.node));
        let Some(probe) = probe.filter(|probe| probe.state.high_watermark > log_end) else {
            continue;
        };
        // The cleaner may remove the last batches before an empty active segment.
        if may_rewrite(history, key) {
            continue;
        }
        if let Some(permission) = loss(&orders.permissions, disk, probe.asked_ns) {
            findings.waive(permission, AnomalyKind::HwRegression);
            continue;
        }
        findings.add(AnomalyKind::HwRegression, Validity::False, || {
            let text = format!(
                "{key}: {} had high watermark {}, but the log on its disk ends at offset {log_end}.",
                disk.value.node, probe.state.high_watermark
            );
            Example { ops: vec![probe.index, disk.index], ..Example::new(key, text).offsets([log_end]) }
        });
    }
}

/// Checks that no replica has deleted a record that the leader's log still has, unless it may.
fn check_log_starts(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let (history, name) = (order.history, order.name());
    // With tiered storage, a disk holds only the end of the log.
    let is_local = history.run_config.as_ref().is_some_and(|config| !config.tiered_storage);
    let leader_start = order.bounds.iter().map(|bounds| bounds.value.log_start).max();
    let (Some(key), Some(leader_start)) = (history.probed.find(name), leader_start) else { return };
    if !is_local || !history.deleted.is_empty() {
        return;
    }
    for disk in history.disks.iter().filter(|disk| disk.key == key) {
        let ranks = order.ranks_below(leader_start)..order.ranks_below(disk.value.log_start);
        let mut records = ranks.map(|rank| Record { rank, value: order.at(rank) });
        let is_required = |record: &Record| {
            order.is_read(record.value) && !order.may_be_removed(*record, history.duration_ns)
        };
        let Some(offset) = records.find(is_required).map(|it| order.offset(it.rank)) else {
            continue;
        };
        if let Some(permission) = loss(&order.permissions, disk, 0) {
            findings.waive(permission, AnomalyKind::WrongDeletion);
            continue;
        }
        findings.add_as(Class::Safety, AnomalyKind::WrongDeletion, Validity::False, || {
            let text = format!(
                "{name}: the log on the disk of {} starts at offset {}, but nothing permits \
                 deleting offset {offset}.",
                disk.value.node, disk.value.log_start
            );
            Example { ops: vec![disk.index], ..Example::new(name, text).offsets([offset]) }
        });
    }
}

/// Returns a permission under which `disk` may lack records that it had at `since_ns`.
fn loss<'a>(
    permissions: &'a Permissions<'_>,
    disk: &'a OnDisk,
    since_ns: u64,
) -> Option<&'a Arc<Permission>> {
    let subject = Subject::Partition(&disk.value.key);
    let acts = [Act::LoseCommitted, Act::ShortenReplica].into_iter();
    let mut losses = acts.flat_map(|act| permissions.all(act, subject));
    losses.find(|it| it.evidence < Some(disk.index) && since_ns <= permissions.end_ns(it, subject))
}

/// Checks that a log was found for each ISR member of the partitions whose disks were read.
fn check_isr_members(history: &History, findings: &mut Findings) {
    let Some(wait) =
        history.waits.last().filter(|it| it.value.expectation == Expectation::Recovered)
    else {
        return;
    };
    let mut nodes: BTreeMap<&String, BTreeSet<&String>> = BTreeMap::new();
    for disk in &history.disks {
        nodes.entry(&disk.value.key).or_default().insert(&disk.value.node);
    }
    // `coverage` reports the disks that could not be read.
    for unread in &history.unread {
        nodes.remove(&unread.value.key);
    }
    for (key, state) in &wait.value.observed.partitions {
        let Some(found) = nodes.get(key) else { continue };
        if let Some(node) = state.isr.iter().find(|node| !found.contains(node)) {
            let index = wait.index;
            let reason =
                format!("{key}: {node} was in the ISR (index {index}), but has no log on disk");
            findings.unknown(Class::Safety, reason);
        }
    }
}
