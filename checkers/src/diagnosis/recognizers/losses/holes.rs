//! Attributes a loss to a hole that log recovery left in one replica.

use history::{Effect, OnDisk};

use crate::diagnosis::causes::Cause;
use crate::diagnosis::evidence::case::Case;
use crate::diagnosis::finding::{Basis, Conclusion};

const EFFECTS: &[Effect] = &[Effect::UnsyncedDataLoss, Effect::ReplicaCorruption];

/// Matches if a replica led after a fault on its disk, and its final log spans the lost offsets
/// without a batch for them. Another replica must still have them, because a defect in compaction
/// would remove them from all.
pub(in crate::diagnosis) fn kept_by_recovery(loss_case: &Case) -> Option<Conclusion> {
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
        let fault = loss_case.faults_on(Some(node), EFFECTS).next()?;
        let injected = fault.injected().index;
        probes.iter().find(|it| it.leads && it.node == disk.node && it.index > injected)?;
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
