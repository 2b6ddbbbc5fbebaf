//! The moments at which a leader added a follower to the ISR, according to the controller's record.
//!
//! A replica that is added must have every committed record (R1, R4), whatever it had lost before.

use history::History;

use crate::model::decisions::Decisions;
use crate::model::decisions::partition::PartitionRecord;
use crate::model::decisions::state::Bounds;

/// One addition to the ISR.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) node: String,
    pub(crate) at: Bounds,
    pub(crate) leader_epoch: i32,
    /// When the node had last registered a process.
    pub(crate) registered: Option<Bounds>,
}

/// Returns the additions to the ISR of one partition, in order.
pub(super) fn entries(
    history: &History,
    decisions: &Decisions<'_>,
    record: &PartitionRecord<'_>,
) -> Vec<Entry> {
    let mut entries = Vec::new();
    for (before, after) in record.transitions() {
        let (at, before, after) = (after.at, before.value, after.value);
        if after.leader.is_none() || after.leader != before.leader {
            continue;
        }
        for &broker in after.isr.iter().filter(|id| !before.isr.contains(id)) {
            let all = decisions.registrations.get(&broker).map_or(&[][..], Vec::as_slice);
            entries.push(Entry {
                node: history.brokers.name(broker),
                at,
                leader_epoch: after.leader_epoch,
                registered: all[..all.partition_point(|it| it.index < at.index)].last().copied(),
            });
        }
    }
    entries
}
