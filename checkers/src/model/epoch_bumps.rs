//! The producer epoch bumps in a partition's log, and what each permits.
//!
//! Brokers detect retried batches by their sequence numbers. A producer that bumps its epoch
//! renumbers its pending sends, including those that may already be written, and sends them again in
//! order (KIP-360). librdkafka does this for all partitions when one has a sequence gap. A bump
//! therefore covers a send only if both have the same producer, and the first record of the new
//! epoch was sent no later: a send that precedes it had already completed.

use std::sync::Arc;

use history::Operation;
use history::record_check::RecordCheckValue;

use crate::model::order::PartitionOrder;
use crate::model::permissions::{Act, Permission, Scope, Size};
use crate::model::producers::Producers;

/// The sentence that follows an occurrence which is undecided without the bumps.
pub(crate) const UNREAD: &str = "The producer epochs that may allow this were not read.";

pub(crate) struct EpochBumps<'a> {
    order: &'a PartitionOrder<'a>,
    producers: Producers<'a>,
    /// The base offset of each first batch of an epoch, with the event that reports it. Sorted.
    bumps: Vec<(i64, u64)>,
    /// True if the run was aborted before its end, at which it reads the bumps.
    pub(crate) are_unread: bool,
}

impl<'a> EpochBumps<'a> {
    /// Collects the bumps that were found on disk or with Fetch.
    pub(crate) fn new(order: &'a PartitionOrder<'a>) -> Self {
        let disks = order.history.disks.iter().filter(|disk| disk.value.key == order.name());
        let disks = disks.map(|disk| (&disk.value.renumbered, disk.index));
        let fetched = order.bounds.iter();
        let fetched = fetched.filter_map(|it| Some((it.value.epoch_bumps.as_ref()?, it.index)));
        let lists = disks.chain(fetched);
        let mut bumps: Vec<(i64, u64)> =
            lists.flat_map(|(offsets, index)| offsets.iter().map(move |at| (*at, index))).collect();
        bumps.sort_unstable();
        bumps.dedup_by_key(|(offset, _)| *offset);
        let phases = || order.history.record_checks.iter().map(|event| &event.value);
        let are_unread = bumps.is_empty()
            && phases().any(|it| matches!(it, RecordCheckValue::Started(_)))
            && !phases().any(|it| matches!(it, RecordCheckValue::Finished { .. }));
        Self { order, producers: Producers::new(order.history), bumps, are_unread }
    }

    /// Returns the permission for `act` of a bump above offset `low` and at or below `high`, at
    /// which `send` may have been pending.
    pub(crate) fn between(
        &self,
        (low, high): (i64, i64),
        send: &Operation,
        act: Act,
    ) -> Option<Arc<Permission>> {
        let above = &self.bumps[self.bumps.partition_point(|(offset, _)| *offset <= low)..];
        let mut between = above.iter().take_while(|(offset, _)| *offset <= high);
        let (_, index) = between.find(|(offset, _)| self.may_cover(*offset, send))?;
        let scope = Scope::Partition(self.order.name().to_owned());
        let permission = Permission::draft(act, "a producer epoch bump", scope, Size::Pending)
            .open("it covers only the sends that were pending at the bump");
        Some(Arc::new(Permission { evidence: Some(*index), ..permission }))
    }

    fn may_cover(&self, offset: i64, send: &Operation) -> bool {
        let order = self.order;
        let rank = order.ranks_below(offset);
        let is_known =
            rank < order.ranks() && order.offset(rank) == offset && !order.has_conflict_at(offset);
        let Some(first) = is_known.then(|| order.writer_op(order.at(rank))).flatten() else {
            return true;
        };
        let producers = self.producers.of(first).zip(self.producers.of(send));
        first.invoked <= send.invoked
            && producers.is_none_or(|(one, other)| one.value.producer == other.value.producer)
    }
}
