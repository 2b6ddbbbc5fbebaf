//! The writer and first reader of each value of a partition.

use history::{History, KeyLog, OpId, Operation, Outcome};

use super::ValueId;
use crate::algorithms::ranks::Ranks;

/// The most used fields of an operation. A partition's operations are scattered over the history,
/// so they are copied once to avoid a cache miss per record in every checker.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OpSummary {
    pub(crate) process: u32,
    pub(crate) invoked: u32,
    pub(crate) completed: u32,
    pub(crate) outcome: Outcome,
    pub(crate) has_sends: bool,
}

impl From<&Operation> for OpSummary {
    fn from(op: &Operation) -> Self {
        let Operation { process, invoked, completed, outcome, sends, .. } = *op;
        Self { process, invoked, completed, outcome, has_sends: sends > 0 }
    }
}

/// Sentinel for a missing rank, batch or send.
pub(super) const NONE: u32 = u32::MAX;

/// The writer, position and first reader of one value.
#[derive(Clone, Copy, Debug)]
pub(super) struct ValueFacts {
    /// Index into the partition's sends.
    pub(super) writer: u32,
    /// The lowest rank of the value. `last` is the highest.
    pub(super) first: u32,
    pub(super) last: u32,
    /// The first successful poll of the value, as an index into the partition's batches.
    pub(super) reader: u32,
}

/// The writers and readers of a partition's values, regardless of offsets.
#[derive(Debug)]
pub(super) struct PartitionValues {
    pub(super) values: Ranks,
    pub(super) facts: Vec<ValueFacts>,
    pub(super) resent: Vec<ValueId>,
    pub(super) first_read: Vec<u32>,
    pub(super) send_ops: Vec<OpSummary>,
    pub(super) batch_ops: Vec<OpSummary>,
}

impl PartitionValues {
    pub(super) fn new(history: &History, log: &KeyLog) -> Self {
        let sent = log.sends.iter().map(|sent| sent.value);
        let values = Ranks::new(sent.chain(log.records.iter().map(|(_, value)| *value)));
        let unknown = ValueFacts { writer: NONE, first: NONE, last: NONE, reader: NONE };
        let mut known = Self {
            facts: vec![unknown; values.len()],
            values,
            resent: Vec::new(),
            first_read: Vec::new(),
            send_ops: log.sends.iter().map(|sent| history.op(sent.op).into()).collect(),
            batch_ops: log.batches.iter().map(|batch| history.op(batch.op).into()).collect(),
        };
        known.index_writers(log);
        known.index_readers(log);
        known
    }

    fn index_writers(&mut self, log: &KeyLog) {
        // If a value was sent several times, prefer the send most likely to have succeeded.
        let uncertainty = |op: &OpSummary| match op.outcome {
            Outcome::Ok => 0,
            Outcome::Info | Outcome::Open => 1,
            Outcome::Fail => 2,
        };
        for (position, sent) in (0..).zip(&log.sends) {
            let Some(value) = self.values.rank(sent.value) else {
                continue;
            };
            let facts = &mut self.facts[value as usize];
            let other = self.send_ops.get(facts.writer as usize);
            if other.is_none_or(|other| {
                uncertainty(&self.send_ops[position as usize]) < uncertainty(other)
            }) {
                facts.writer = position;
            }
            if other.is_some() {
                self.resent.push(value);
            }
        }
    }

    fn index_readers(&mut self, log: &KeyLog) {
        self.first_read = vec![NONE; log.records.len()];
        for (position, batch) in (0..).zip(&log.batches) {
            if self.batch_ops[position as usize].outcome != Outcome::Ok {
                continue;
            }
            for run in log.id_ranges(batch) {
                for first in &mut self.first_read[run.start as usize..run.end as usize] {
                    *first = (*first).min(position);
                }
            }
        }
        for ((_, value), first) in log.records.iter().zip(&self.first_read) {
            if let Some(value) = self.values.rank(*value) {
                let reader = &mut self.facts[value as usize].reader;
                *reader = (*reader).min(*first);
            }
        }
    }

    /// Iterates over the operations with a value in this partition that was successfully polled.
    pub(super) fn seen_ops<'a>(&'a self, log: &'a KeyLog) -> impl Iterator<Item = OpId> + 'a {
        let seen = log.sends.iter().filter(|sent| {
            let value = self.values.rank(sent.value);
            value.is_some_and(|value| self.facts[value as usize].reader != NONE)
        });
        seen.map(|sent| sent.op)
    }
}
