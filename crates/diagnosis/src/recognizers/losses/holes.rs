//! Attributes a loss to a hole that log recovery left in one replica.
//!
//! Kafka syncs a segment in the background right after it has rolled it. A power loss can therefore empty
//! a rolled segment only for a moment, unless a fault delays that sync. A replica that loses an older one has
//! not synced it, which is another defect than keeping the hole.

use history::{Effect, OnDisk, Probe};

use crate::causes::Cause;
use crate::evidence::case::Case;
use crate::evidence::faults::Fault;
use crate::finding::{Basis, Conclusion, duration};

const EFFECTS: &[Effect] = &[Effect::UnsyncedDataLoss, Effect::ReplicaCorruption];
const DELAYING: &[Effect] =
    &[Effect::SlowDisk, Effect::DiskError, Effect::Pause, Effect::ThreadPause, Effect::IoException];
/// The time within which a rolled segment is synced, even on a busy host.
const SYNC_NS: u64 = 3_000_000_000;

/// Matches if a replica led after a fault on its disk, and its final log spans the lost offsets
/// without a batch for them. Another replica must still have them, because a defect in compaction
/// would remove them from all.
pub(crate) fn kept_by_recovery(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, loss, probes, .. } = loss_case;
    let (first, last) = loss.offsets.filter(|_| loss.reused_by.is_none())?;
    let key = history.probed.find(loss.partition)?;
    let stored = history.stored.iter().filter(|it| {
        let next = it.batches.partition_point(|batch| batch.last < first);
        it.key == key && it.batches.get(next).is_some_and(|batch| batch.first <= last)
    });
    let holders: Vec<_> = stored.flat_map(|it| it.nodes.iter().copied()).collect();
    let has_hole = |disk: &&OnDisk| {
        let spans = disk.value.log_start <= first && last < disk.value.log_end;
        disk.key == key && spans && !holders.is_empty() && !holders.contains(&disk.node)
    };
    history.disks.iter().filter(has_hole).find_map(|disk| {
        let node = disk.value.node.as_str();
        let is_led_after = |fault: &&Fault| {
            probes
                .iter()
                .any(|it| it.leads && it.node == disk.node && it.index > fault.injected().index)
        };
        // A fault from before the records were written cannot have removed them.
        let is_later = |fault: &&Fault| {
            let mut later =
                probes.iter().filter(|it| it.index > fault.injected().index && it.leads);
            later.next().is_none_or(|it| it.state.log_end > first)
        };
        let faults: Vec<_> =
            loss_case.faults_on(Some(node), EFFECTS).filter(is_led_after).collect();
        let fault = faults.iter().copied().find(is_later).or(faults.first().copied())?;
        let injected = fault.injected().index;
        if let Some(rolled) = long_rolled(loss_case, disk, last, fault) {
            let text = format!(
                "The log of {node} lacks {} but continues beyond. {node} had written past them {} \
                 before the `{}` fault, so it appears not to have synced their segment.",
                loss_case.records(),
                duration(fault.requested.time_ns - rolled.answered_ns),
                fault.name
            );
            let conclusion =
                Conclusion::new(Cause::LogRolledSegmentNotSynced, Basis::Inferred, text);
            return Some(conclusion.blaming(node).citing([rolled.index, injected, disk.index]));
        }
        let text = format!(
            "The log of {node} lacks {} but continues beyond. After the `{}` fault, recovery \
             appears to have kept the later segments, and {node} then led the partition.",
            loss_case.records(),
            fault.name
        );
        let conclusion = Conclusion::new(Cause::RecoveryKeptHole, Basis::Inferred, text);
        Some(conclusion.citing([injected, disk.index]))
    })
}

/// Matches if a fault removed the lost records from the start of a replica's log, and that replica was
/// the first to lead without them. Its log start offset makes the others delete them too.
pub(super) fn kept_without_start(loss_case: &Case) -> Option<Conclusion> {
    let Case { history, loss, probes, .. } = loss_case;
    let (_, last) = loss.offsets.filter(|_| loss.reused_by.is_none())?;
    let mut later = probes.iter().filter(|it| it.state.log_start > last);
    let (first, led) = (later.clone().next()?, later.find(|it| it.leads)?);
    let node = history.probed.get(led.node);
    let is_removed = |fault: &Fault| fault.removed_below(node) == Some(led.state.log_start);
    let mut faults = loss_case.faults_on(Some(node), &[Effect::ReplicaCorruption]);
    let fault = faults.find(|it| it.injected().index < first.index && is_removed(it))?;
    let text = format!(
        "After the `{}` fault, the log of {node} began at offset {}, without {}. {node} appears to \
         have joined the ISR without fetching them, and then led the partition.",
        fault.name,
        led.state.log_start,
        loss_case.records(),
    );
    let conclusion = Conclusion::new(Cause::RecoveryKeptHole, Basis::Inferred, text);
    Some(conclusion.citing([fault.injected().index, led.index]))
}

/// Returns a sample that shows the replica beyond its hole, which includes `offset`, so long before the power
/// loss `fault` that the segments of the hole should have been synced.
fn long_rolled<'a>(
    loss_case: &Case<'a>,
    disk: &OnDisk,
    offset: i64,
    fault: &Fault,
) -> Option<&'a Probe> {
    let (history, fault_ns) = (loss_case.history, fault.requested.time_ns);
    let own =
        history.stored.iter().filter(|it| it.key == disk.key && it.nodes.contains(&disk.node));
    let later = own.flat_map(|it| &it.batches).map(|it| it.first).filter(|it| *it > offset);
    let hole_end = later.min().unwrap_or(offset + 1);
    let mut probes = loss_case.probes.iter().copied();
    let rolled = probes.find(|it| it.node == disk.node && it.state.log_end > hole_end)?;
    let may_delay_sync = |it: &Fault| {
        it.has_any(DELAYING)
            && it.affects(Some(&disk.value.node))
            && it.overlaps(fault_ns.saturating_sub(SYNC_NS), fault_ns)
    };
    (!fault.has_any(&[Effect::ReplicaCorruption])
        && rolled.answered_ns.saturating_add(SYNC_NS) < fault_ns
        && !history.faults().possible().any(may_delay_sync))
    .then_some(rolled)
}
