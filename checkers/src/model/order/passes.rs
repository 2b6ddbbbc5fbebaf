//! Splits the polls of a partition into passes: sequential reads by one process with no seek,
//! assignment change or rebalance in between.

use history::{Batch, OpId, Outcome, RecordId};
use rustc_hash::FxHashMap;

use crate::model::cursor::{Cursors, Mode, PositionChange};
use crate::model::order::{PartitionOrder, ValueId};

/// The start position of a pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    /// The beginning of the log, as requested by this operation.
    Beginning(OpId),
    /// Assumed to be the beginning, because the process has no recorded assign or subscribe.
    Unspecified,
    /// Unknown: the previous position, the group's committed offset, or the log end.
    Unknown,
}

/// Consecutive successful polls of one partition by one process, with no position reset.
#[derive(Clone, Debug)]
pub(crate) struct Pass {
    pub(crate) start: Start,
    /// The changes to the position that preceded the first batch.
    pub(crate) since: PositionChange,
    /// The rank of the first record.
    pub(crate) first: u32,
    /// The highest rank reached. A duplicated value counts at its lowest rank.
    pub(crate) bound: u32,
    /// The value that was read at rank `bound`.
    pub(crate) bound_value: u32,
    /// The latest invocation index among the sends of the values read, or 0 if none is known.
    pub(crate) newest: u32,
    /// The value whose send was invoked at index `newest`.
    pub(crate) newest_value: u32,
    /// When its last poll completed.
    pub(crate) completed_ns: u64,
    /// Indices into the partition's batches.
    pub(crate) batches: Vec<u32>,
}

/// Returns the passes over a partition, in start order.
pub(crate) fn passes(order: &PartitionOrder<'_>) -> Vec<Pass> {
    let mut passes: Vec<Pass> = Vec::new();
    let mut current: FxHashMap<u32, usize> = FxHashMap::default();
    let mut cursors = Cursors::new(order.history, order.id());
    for (position, (batch, op)) in (0..).zip(order.batches()) {
        let Some(first) = order.first(batch) else {
            continue;
        };
        if op.outcome != Outcome::Ok {
            continue;
        }
        let since = cursors.advance(batch, op.process);
        let known = current.get(&op.process).copied();
        let pass = known.filter(|_| since.continues && !since.rebalanced).unwrap_or_else(|| {
            passes.push(Pass::new(since, first.rank));
            current.insert(op.process, passes.len() - 1);
            passes.len() - 1
        });
        passes[pass].add(order, position, batch);
    }
    for pass in &mut passes {
        if let Some(last) = pass.batches.last() {
            pass.completed_ns = order.batch_op(&order.log.batches[*last as usize]).completed_ns;
        }
    }
    passes
}

fn start(since: &PositionChange) -> Start {
    match (since.sought, since.mode) {
        _ if since.rebalanced => Start::Unknown,
        (Some(op), _) => Start::Beginning(op),
        (None, Mode::Unspecified) => Start::Unspecified,
        (None, Mode::Assigned | Mode::Subscribed) => Start::Unknown,
    }
}

impl Pass {
    fn new(since: PositionChange, first: u32) -> Self {
        Self {
            start: start(&since),
            since,
            first,
            bound: 0,
            bound_value: 0,
            newest: 0,
            newest_value: 0,
            completed_ns: 0,
            batches: Vec::new(),
        }
    }

    fn add(&mut self, order: &PartitionOrder<'_>, position: u32, batch: &Batch) {
        self.batches.push(position);
        for id in order.log.ids(batch) {
            let (earliest, sent) = (order.earliest(id), order.sent(id));
            if earliest >= self.bound {
                self.bound = earliest;
                self.bound_value = order.record(id).value;
            }
            if sent > self.newest {
                self.newest = sent;
                self.newest_value = order.record(id).value;
            }
        }
    }

    /// Iterates over the record ids in the order in which they were read.
    pub(crate) fn ids<'a>(
        &'a self,
        order: &'a PartitionOrder<'_>,
    ) -> impl Iterator<Item = RecordId> + 'a {
        let batches = self.batches.iter().map(|position| &order.log.batches[*position as usize]);
        batches.flat_map(|batch| order.log.ids(batch))
    }

    /// Returns the first batch of the pass that contains `value`.
    pub(crate) fn batch_of<'a>(
        &self,
        order: &'a PartitionOrder<'_>,
        value: ValueId,
    ) -> Option<&'a Batch> {
        let batches = self.batches.iter().map(|position| &order.log.batches[*position as usize]);
        let mut holding =
            batches.filter(|batch| order.log.ids(batch).any(|id| order.record(id).value == value));
        holding.next()
    }
}

#[cfg(test)]
mod tests {
    use history::History;

    use super::*;
    use crate::model::order::Orders;

    #[test]
    fn rebalance_starts_new_pass() {
        let text = r#"
{"index":0,"time":0,"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"index":1,"time":1,"process":1,"type":"ok","f":"poll","value":[["poll",{"k-0":[[0,1]]}]]}
{"index":2,"time":2,"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"index":3,"time":3,"process":1,"type":"ok","f":"poll","value":[["poll",{"k-0":[[1,2]]}]]}
{"index":4,"time":4,"process":1,"type":"invoke","f":"poll","value":[["poll"]]}
{"index":5,"time":5,"process":1,"type":"ok","f":"poll","rebalance-log":[{"event":"assign","keys":["k-0"]}],"value":[["poll",{"k-0":[[0,1]]}]]}
"#;
        let history = History::read(text.trim_start().as_bytes()).unwrap();
        let batches: Vec<usize> =
            Orders::new(&history).first().passes().iter().map(|pass| pass.batches.len()).collect();
        assert_eq!(batches, [2, 1]);
    }

    #[test]
    fn pass_start_depends_on_seek_mode_and_rebalance() {
        let since = |sought, mode, rebalanced| PositionChange {
            continues: false,
            sought,
            rebalanced,
            rebalanced_now: false,
            mode,
        };
        assert_eq!(start(&since(Some(3), Mode::Assigned, false)), Start::Beginning(3));
        assert_eq!(start(&since(None, Mode::Unspecified, false)), Start::Unspecified);
        assert_eq!(start(&since(None, Mode::Assigned, false)), Start::Unknown);
        assert_eq!(start(&since(None, Mode::Subscribed, false)), Start::Unknown);
        // A rebalance may have moved the position.
        assert_eq!(start(&since(Some(3), Mode::Subscribed, true)), Start::Unknown);
        assert_eq!(start(&since(None, Mode::Unspecified, true)), Start::Unknown);
    }
}
