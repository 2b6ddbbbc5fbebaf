//! Checks that the state at the end of a run includes every committed record, even where the final
//! reads, and hence the ledger, show nothing wrong:
//!
//! - the end of each log on disk (`hw-regression`), and its start (`wrong-deletion`);
//! - that every member of the final ISR has a log on disk (otherwise the verdict is unknown).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use history::wait::Expectation;
use history::{Capability, History, NameId, OnDisk, Probe};

use crate::checks::checker::{Checker, gray_box, per_partition};
use crate::checks::findings::Findings;
use crate::model::compaction::may_rewrite;
use crate::model::order::{Orders, PartitionOrder, Record};
use crate::model::permissions::{Missing, Permission, Permissions};
use crate::model::replicas::topic_ids::TopicIds;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::sentence::Sentence;
use crate::verdict::{Example, Validity};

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

/// Checks that each replica's disk reaches the highest high watermark that the replica reported.
fn check_log_ends(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut highest: BTreeMap<(NameId, NameId), &Probe> = BTreeMap::new();
    for probe in &history.probes {
        let known = highest.entry((probe.key, probe.node)).or_insert(probe);
        if probe.state.high_watermark >= known.state.high_watermark {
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
        if let Some(permission) = loss(&orders.permissions, disk, log_end, probe.asked_ns) {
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
        if let Some(permission) = loss(&order.permissions, disk, offset, 0) {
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

/// Returns a permission under which `disk` may lack the record that it had at `offset` at `since_ns`.
fn loss<'a>(
    permissions: &'a Permissions<'_>,
    disk: &OnDisk,
    offset: i64,
    since_ns: u64,
) -> Option<&'a Arc<Permission>> {
    let (losses, missing) =
        (permissions.losses(&disk.value.key), Missing::new(offset, since_ns, u64::MAX));
    losses.of(&disk.value.node, missing).filter(|it| it.evidence < Some(disk.index))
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
            let reason = Sentence::new(format!("{key}: {node} was in the ISR"))
                .at(index)
                .then(", but has no log on disk");
            findings.unknown(Class::Safety, reason);
        }
    }
}
