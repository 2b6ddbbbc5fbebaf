//! The version order of each partition: the value at each offset according to sends and polls, and
//! the writer and first reader of each value.
//!
//! The *rank* of an offset is its 0-based position among the partition's observed offsets. Unlike
//! offsets, ranks have no gaps.

mod all;
pub(crate) mod passes;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use history::{
    At, Batch, History, KeyLog, LogBoundsValue, NameId, OpId, Operation, Outcome, RecordId, Run,
    Sent,
};

use crate::algorithms::ranks::Ranks;
use crate::model::horizon::Horizon;
use crate::model::order::passes::{Pass, passes};
use crate::model::permissions::{Permission, Permissions};
use crate::model::removal::Removal;
pub(crate) use all::{Orders, Partition, polling_txn, recorded_txn};
pub(crate) use values::OpSummary;
use values::{NONE, PartitionValues, ValueFacts};

/// A polled record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Record {
    /// The rank of the record's offset.
    pub(crate) rank: u32,
    pub(crate) value: ValueId,
}

/// Precomputed properties of a polled record.
#[derive(Clone, Copy, Debug)]
struct RecordFacts {
    record: Record,
    /// The number of records up to this one, in id order, whose rank does not directly follow that
    /// of the previous record.
    jumps: u32,
    /// The first successful poll of the record, as an index into the partition's batches.
    first_read: u32,
    /// The invocation index of the value's send, or 0 if unknown.
    sent: u32,
}

/// The index of a value among the sorted values of its partition.
pub(crate) type ValueId = u32;

/// The version order of one partition.
#[derive(Debug)]
pub(crate) struct PartitionOrder<'a> {
    pub(crate) history: &'a History,
    key: NameId,
    pub(crate) log: &'a KeyLog,
    values: Ranks,
    facts: Vec<ValueFacts>,
    offsets: Ranks,
    /// The first value observed at each rank.
    slots: Vec<ValueId>,
    /// All values at each rank that has more than one.
    pub(crate) conflicts: BTreeMap<u32, BTreeSet<ValueId>>,
    /// The ranks of each value that has more than one.
    copies: BTreeSet<(ValueId, u32)>,
    /// Indexed by record id.
    records: Vec<RecordFacts>,
    /// Values that more than one operation sent.
    pub(crate) resent: Vec<ValueId>,
    /// For each of the partition's sends, true if it is known to have been written.
    committed: Vec<bool>,
    /// The operation of each of the partition's sends.
    pub(crate) send_ops: Vec<OpSummary>,
    /// The operation of each of the partition's batches.
    pub(crate) batch_ops: Vec<OpSummary>,
    passes: Vec<Pass>,
    /// True if the history records a rebalance of any partition.
    pub(crate) logs_rebalances: bool,
    /// The offset from which retention deleted nothing, if known.
    pub(crate) kept_from: Option<i64>,
    pub(crate) permissions: Arc<Permissions<'a>>,
    pub(crate) removal: Removal,
    /// The offsets that its leaders reported around the final reads.
    pub(crate) bounds: Vec<&'a At<LogBoundsValue>>,
    pub(crate) horizon: Horizon,
}

impl<'a> PartitionOrder<'a> {
    /// `is_written` selects the unsuccessful sends that must be in the log even if nobody read them.
    fn new(
        history: &'a History,
        key: NameId,
        log: &'a KeyLog,
        known: PartitionValues,
        is_written: impl Fn(&Sent, Outcome) -> bool,
    ) -> Self {
        let PartitionValues { values, facts, resent, first_read, send_ops, batch_ops } = known;
        let committed: Vec<bool> = log
            .sends
            .iter()
            .zip(&send_ops)
            .map(|(sent, op)| {
                let is_read = || {
                    values
                        .rank(sent.value)
                        .is_some_and(|value| facts[value as usize].reader != NONE)
                };
                op.outcome == Outcome::Ok
                    || is_written(sent, op.outcome)
                    || (op.outcome != Outcome::Fail && is_read())
            })
            .collect();
        let placed = log
            .sends
            .iter()
            .zip(&committed)
            .filter_map(|(sent, committed)| sent.offset().filter(|_| *committed));
        let polled = log.records.iter().map(|(offset, _)| *offset);
        let offsets = Ranks::new(placed.chain(polled));
        let mut order = Self {
            history,
            key,
            log,
            slots: vec![NONE; offsets.len()],
            offsets,
            values,
            facts,
            conflicts: BTreeMap::new(),
            copies: BTreeSet::new(),
            records: Vec::with_capacity(log.records.len()),
            resent,
            committed,
            send_ops,
            batch_ops,
            passes: Vec::new(),
            logs_rebalances: false,
            kept_from: None,
            permissions: Arc::default(),
            removal: Removal::default(),
            bounds: Vec::new(),
            horizon: Horizon::default(),
        };
        order.place_sends();
        order.place_records(&first_read);
        order.passes = passes(&order);
        order
    }

    /// Returns the version order of the same partition according to `log`, the polls of
    /// `read_uncommitted` consumers. It includes the acknowledged records of aborted transactions.
    pub(crate) fn with_log<'b>(&self, log: &'b KeyLog) -> PartitionOrder<'b>
    where
        'a: 'b,
    {
        let values = PartitionValues::new(self.history, log);
        PartitionOrder {
            logs_rebalances: self.logs_rebalances,
            permissions: Arc::clone(&self.permissions),
            removal: self.removal.clone(),
            bounds: self.bounds.clone(),
            ..PartitionOrder::new(self.history, self.key, log, values, |sent, _| {
                sent.offset().is_some()
            })
        }
    }

    /// Returns true if `DeleteRecords` or retention may have removed `record` by `time_ns`.
    pub(crate) fn may_be_removed(&self, record: Record, time_ns: u64) -> bool {
        self.removal_of(record, time_ns).is_some()
    }

    /// Returns the permission under which `record` may be gone by `time_ns`.
    pub(crate) fn removal_of(&self, record: Record, time_ns: u64) -> Option<&Arc<Permission>> {
        self.removal.permission(self.offset(record.rank), self.writer_op(record.value), time_ns)
    }

    fn place_sends(&mut self) {
        for position in 0..self.log.sends.len() {
            let sent = &self.log.sends[position];
            if self.committed[position]
                && let Some(offset) = sent.offset()
                && let (Some(rank), Some(value)) =
                    (self.offsets.rank(offset), self.values.rank(sent.value))
            {
                self.put(Record { rank, value });
            }
        }
    }

    fn place_records(&mut self, first_read: &[u32]) {
        for ((offset, value), first_read) in self.log.records.iter().zip(first_read) {
            // Both lookups succeed, because the rank sets were built from these records.
            let record = Record {
                rank: self.offsets.rank(*offset).unwrap_or(NONE),
                value: self.values.rank(*value).unwrap_or(NONE),
            };
            self.put(record);
            let jumps = self
                .records
                .last()
                .map_or(0, |last| last.jumps + u32::from(last.record.rank + 1 != record.rank));
            self.records.push(RecordFacts {
                record,
                jumps,
                first_read: *first_read,

                sent: self.writer_summary(record.value).map_or(0, |op| op.invoked),
            });
        }
    }

    fn put(&mut self, record: Record) {
        let Record { rank, value } = record;
        let slot = &mut self.slots[rank as usize];
        if *slot == NONE {
            *slot = value;
        } else if *slot != value {
            let all = self.conflicts.entry(rank).or_default();
            all.extend([*slot, value]);
        }
        let facts = &mut self.facts[value as usize];
        if facts.first == NONE {
            (facts.first, facts.last) = (rank, rank);
        } else if facts.first != rank {
            self.copies.extend([(value, facts.first), (value, rank)]);
            facts.first = facts.first.min(rank);
            facts.last = facts.last.max(rank);
        }
    }

    /// Returns the partition name.
    pub(crate) fn name(&self) -> &'a str {
        self.history.key(self.key)
    }

    /// Returns the id of the partition name.
    pub(crate) const fn id(&self) -> NameId {
        self.key
    }

    pub(crate) fn value_ids(&self) -> Range<ValueId> {
        0..u32::try_from(self.facts.len()).unwrap_or(NONE)
    }

    /// Returns the number of distinct observed offsets.
    pub(crate) fn ranks(&self) -> u32 {
        u32::try_from(self.slots.len()).unwrap_or(NONE)
    }

    pub(crate) fn value(&self, value: ValueId) -> i64 {
        self.values.number(value).unwrap_or_default()
    }

    pub(crate) fn value_id(&self, value: i64) -> Option<ValueId> {
        self.values.rank(value)
    }

    pub(crate) fn offset(&self, rank: u32) -> i64 {
        self.offsets.number(rank).unwrap_or_default()
    }

    /// Returns the number of observed offsets below `offset`.
    pub(crate) fn ranks_below(&self, offset: i64) -> u32 {
        let (mut low, mut high) = (0, self.ranks());
        while low < high {
            let middle = low.midpoint(high);
            if self.offset(middle) < offset { low = middle + 1 } else { high = middle }
        }
        low
    }

    /// Returns true if different values were observed at `offset`.
    pub(crate) fn has_conflict_at(&self, offset: i64) -> bool {
        self.offsets.rank(offset).is_some_and(|rank| self.conflicts.contains_key(&rank))
    }

    /// Returns the sends of `op` to this partition.
    pub(crate) fn sends_of(&self, op: OpId) -> &'a [Sent] {
        let sends = &self.log.sends[self.log.sends.partition_point(|sent| sent.op < op)..];
        &sends[..sends.partition_point(|sent| sent.op == op)]
    }

    /// Returns true if one of Highwater's own transactions sent `value`.
    pub(crate) fn is_transactional(&self, value: ValueId) -> bool {
        self.writer_op(value).is_some_and(|op| Some(op.function) == recorded_txn(self.history))
    }

    /// Returns the value at `rank`, or the first one observed if there is a conflict.
    pub(crate) fn at(&self, rank: u32) -> ValueId {
        self.slots[rank as usize]
    }

    /// Returns the lowest and highest rank of `value`, or `None` if its offset is unknown.
    pub(crate) fn span(&self, value: ValueId) -> Option<(u32, u32)> {
        let facts = self.facts[value as usize];
        (facts.first != NONE).then_some((facts.first, facts.last))
    }

    /// Returns the ranks of `value` in ascending order, or none if it has fewer than two.
    pub(crate) fn copies(&self, value: ValueId) -> impl Iterator<Item = u32> {
        self.copies.range((value, 0)..=(value, u32::MAX)).map(|(_, rank)| *rank)
    }

    /// Returns the send of `value`, if any.
    pub(crate) fn writer(&self, value: ValueId) -> Option<&'a Sent> {
        self.log.sends.get(self.facts[value as usize].writer as usize)
    }

    /// Returns the operation that sent `value`, if any.
    pub(crate) fn writer_op(&self, value: ValueId) -> Option<&'a Operation> {
        self.writer(value).map(|sent| self.history.op(sent.op))
    }

    /// A faster alternative to [`Self::writer_op`].
    pub(crate) fn writer_summary(&self, value: ValueId) -> Option<&OpSummary> {
        self.send_ops.get(self.facts[value as usize].writer as usize)
    }

    /// Iterates over the partition's batches and their operations, in completion order.
    pub(crate) fn batches(&self) -> impl Iterator<Item = (&'a Batch, &OpSummary)> {
        self.log.batches.iter().zip(&self.batch_ops)
    }

    /// Returns the completion index of the record's first successful poll.
    pub(crate) fn first_read_index(&self, id: RecordId) -> Option<u32> {
        self.batch_ops.get(self.records[id as usize].first_read as usize).map(|op| op.completed)
    }

    /// Returns true if `value` was acknowledged, or if its send was indeterminate and a successful
    /// poll returned any value of the same transaction.
    pub(crate) fn is_committed(&self, value: ValueId) -> bool {
        let writer = self.facts[value as usize].writer;
        self.committed.get(writer as usize).is_some_and(|committed| *committed)
    }

    /// Returns the first successful poll of `value`.
    pub(crate) fn reader(&self, value: ValueId) -> Option<&'a Batch> {
        self.log.batches.get(self.facts[value as usize].reader as usize)
    }

    /// Returns true if a successful poll returned `value`.
    pub(crate) fn is_read(&self, value: ValueId) -> bool {
        self.facts[value as usize].reader != NONE
    }

    /// Returns the ids of all distinct polled records.
    pub(crate) fn record_ids(&self) -> Range<RecordId> {
        0..u32::try_from(self.records.len()).unwrap_or(NONE)
    }

    pub(crate) fn record(&self, id: RecordId) -> Record {
        self.records[id as usize].record
    }

    /// Returns the lowest rank of the record's value.
    pub(crate) fn earliest(&self, id: RecordId) -> u32 {
        self.facts[self.record(id).value as usize].first
    }

    /// Returns the invocation index of the record's send, or 0 if unknown.
    pub(crate) fn sent(&self, id: RecordId) -> u32 {
        self.records[id as usize].sent
    }

    /// Returns the first successful poll of the record.
    pub(crate) fn first_read(&self, id: RecordId) -> Option<&'a Batch> {
        self.log.batches.get(self.records[id as usize].first_read as usize)
    }

    /// Returns true if the records of `run` have consecutive ranks.
    pub(crate) fn is_consecutive(&self, run: Run) -> bool {
        let jumps = |id: RecordId| self.records[id as usize].jumps;
        jumps(run.start) == jumps(run.end - 1)
    }

    /// Returns the first record of `batch`.
    pub(crate) fn first(&self, batch: &Batch) -> Option<Record> {
        self.log.id_ranges(batch).first().map(|run| self.record(run.start))
    }

    /// Returns the last record of `batch`.
    pub(crate) fn last(&self, batch: &Batch) -> Option<Record> {
        self.log.id_ranges(batch).last().map(|run| self.record(run.end - 1))
    }

    /// Returns the highest rank in `batch`.
    pub(crate) fn highest(&self, batch: &Batch) -> Option<u32> {
        let highest = |run: &Run| {
            if self.is_consecutive(*run) {
                Some(self.record(run.end - 1).rank)
            } else {
                run.ids().map(|id| self.record(id).rank).max()
            }
        };
        self.log.id_ranges(batch).iter().filter_map(highest).max()
    }

    pub(crate) fn batch_op(&self, batch: &Batch) -> &'a Operation {
        self.history.op(batch.op)
    }

    /// Returns the rank written by the send at index `position`, from its own offset or else from
    /// polls. Returns `None` if the send may not have been written, or its offset is unknown or
    /// ambiguous.
    pub(crate) fn written_rank(&self, position: usize) -> Option<u32> {
        let sent = &self.log.sends[position];
        if !self.committed[position] {
            return None;
        }
        if let Some(offset) = sent.offset() {
            return self.offsets.rank(offset);
        }
        let (first, last) = self.span(self.value_id(sent.value)?)?;
        (first == last).then_some(first)
    }

    /// Returns the passes of all consumers over this partition.
    pub(crate) fn passes(&self) -> &[Pass] {
        &self.passes
    }

    /// Returns the index of the first send or poll completion that shows `value` at `rank`.
    pub(crate) fn first_observation(&self, rank: u32, value: ValueId) -> Option<u32> {
        let record = Record { rank, value };
        let sent = self
            .writer(value)
            .filter(|sent| sent.offset() == Some(self.offset(rank)))
            .filter(|_| self.is_committed(value))
            .map(|sent| self.history.op(sent.op).completed);
        let polled = self.record_ids().find(|id| self.record(*id) == record);
        let polled = polled.and_then(|id| {
            let mut batches = self.log.batches.iter();
            let first = self.first_read(id);
            first.or_else(|| batches.find(|batch| self.log.ids(batch).any(|other| other == id)))
        });
        let polled = polled.map(|batch| self.batch_op(batch).completed);
        sent.into_iter().chain(polled).min()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value as Json, json};

    use super::*;

    /// Builds a history of sequential operations, one per process, from (`f`, completion type,
    /// completion value).
    fn history(operations: &[(&str, &str, Json)]) -> History {
        let mut text = String::new();
        for (number, (f, end, value)) in operations.iter().enumerate() {
            let invoked = match (*f, value[0][2].as_array()) {
                ("poll", _) => json!([["poll"]]),
                (_, Some(placed)) => json!([["send", "k-0", placed[1]]]),
                _ => value.clone(),
            };
            for (index, kind, value) in
                [(2 * number, "invoke", &invoked), (2 * number + 1, end, value)]
            {
                let line = json!({
                    "index": index, "time": index, "process": number, "type": kind, "f": f, "value": value,
                });
                text += &line.to_string();
                text.push('\n');
            }
        }
        History::read(text.as_bytes()).unwrap()
    }

    #[test]
    fn writer_of_resent_value_is_send_most_likely_to_have_succeeded() {
        let ok = || ("send", "ok", json!([["send", "k-0", [3, 70]]]));
        let fail = || ("send", "fail", json!([["send", "k-0", 70]]));
        let info = || ("send", "info", json!([["send", "k-0", 70]]));
        for (sends, expected) in
            [([ok(), fail()], 0), ([fail(), ok()], 1), ([info(), ok()], 1), ([fail(), info()], 1)]
        {
            let history = history(&sends);
            let orders = Orders::new(&history);
            let invoked = orders.first().writer_op(0).map(|op| op.invoked);
            assert_eq!(invoked, Some(2 * expected), "{sends:?}");
        }
    }

    #[test]
    fn first_observation_is_first_completion_with_value_at_offset() {
        let history = history(&[
            ("send", "info", json!([["send", "k-0", 70]])),
            ("send", "ok", json!([["send", "k-0", [9, 80]]])),
            ("poll", "ok", json!([["poll", {"k-0": [[9, 80]]}]])),
            ("poll", "ok", json!([["poll", {"k-0": [[5, 70], [9, 80]]}]])),
        ]);
        let orders = Orders::new(&history);
        let order = &orders.first();
        assert_eq!((order.value(0), order.value(1)), (70, 80));
        assert_eq!((order.offset(0), order.offset(1)), (5, 9));
        assert_eq!(
            (order.first_observation(0, 0), order.first_observation(1, 1)),
            (Some(7), Some(3))
        );
        assert_eq!(order.first_observation(0, 1), None, "the value was never at that offset");
    }

    #[test]
    fn first_observation_falls_back_to_indeterminate_polls() {
        let history = history(&[
            ("poll", "info", json!([["poll", {"k-0": [[5, 70]]}]])),
            ("poll", "info", json!([["poll", {"k-0": [[9, 80]]}]])),
        ]);
        let order = &Orders::new(&history).first();
        assert_eq!(
            (order.first_observation(0, 0), order.first_observation(1, 1)),
            (Some(1), Some(3))
        );
    }
}
