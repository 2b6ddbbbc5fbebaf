//! Reports `hw-regression` if the state at the end of a run excludes committed records: the high
//! watermark that a leader returns around the final reads, or the log on a stopped node's disk.
//!
//! The final reads may still return every record, so the ledger does not notice either.

use std::collections::BTreeMap;

use history::{Capability, History, NameId, Probe};

use super::checker::{Checker, gray_box, per_partition};
use crate::anomaly::AnomalyKind;
use crate::compaction::may_rewrite;
use crate::findings::Findings;
use crate::order::{Orders, PartitionOrder};
use crate::permissions::{Act, Subject};
use crate::topic_ids::TopicIds;
use crate::verdict::{Example, Validity};

pub(super) const OF_LEADERS: Checker =
    per_partition("final-high-watermark", &[AnomalyKind::HwRegression], check_leader);

pub(super) const OF_DISKS: Checker =
    gray_box("final-log-end", &[AnomalyKind::HwRegression], check_disks)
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
        // `lost_write` and `inconsistent_offsets` report a record that is no longer in the log.
        let is_in_log =
            value.log_end.is_none_or(|end| offset < end) && !order.has_conflict_at(offset);
        if offset < value.high_watermark || !is_in_log {
            continue;
        }
        if let Some(permission) = order.permissions.at(Act::LoseCommitted, subject, bounds.time_ns)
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
fn check_disks(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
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
        let loss = orders.permissions.all(Act::LoseCommitted, Subject::Partition(key)).next();
        if let Some(permission) = loss.or_else(|| orders.losses.on_disk(disk.key)) {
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
