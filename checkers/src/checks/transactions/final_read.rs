//! The extent of a partition's final `read_committed` reads.

use history::{Operation, Sent};

use crate::model::order::PartitionOrder;
use crate::model::order::passes::Start;

/// The furthest point that a read from the log start reached after the horizon.
pub(super) struct FinalRead {
    offset: Option<i64>,
    /// The latest invocation index among the sends of the returned records.
    newest: u32,
    is_deleted: bool,
}

impl FinalRead {
    pub(super) fn new(order: &PartitionOrder<'_>) -> Self {
        let passes = order.passes().iter().filter(|pass| {
            matches!(pass.start, Start::Beginning(seek) if order.horizon.precedes(order.history.op(seek)))
        });
        Self {
            offset: passes.clone().map(|pass| order.offset(pass.bound)).max(),
            newest: passes.map(|pass| pass.newest).max().unwrap_or(0),
            is_deleted: order.history.deleted.contains(order.name()),
        }
    }

    /// Returns true if the reads would have returned `sent` had `txn` committed. They cannot pass
    /// an open transaction, so no later commit can make the record visible.
    pub(super) fn covers(&self, sent: &Sent, txn: &Operation) -> bool {
        self.is_deleted
            || txn.completed < self.newest
            || sent.offset().is_some_and(|offset| Some(offset) <= self.offset)
    }
}
