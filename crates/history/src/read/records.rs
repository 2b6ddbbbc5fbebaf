//! Deduplicates the polled records of a partition.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::column;
use crate::event::Pair;
use crate::model::operations::{Batch, KeyLog, OpId, RecordId, Run};

/// Maps the records of one partition to their ids.
#[derive(Debug, Default)]
pub(super) struct Records {
    /// The first offset and id of each range in which both are consecutive. The ranges are disjoint
    /// and cover the first record seen at each offset.
    extents: BTreeMap<i64, RecordId>,
    /// The records whose offset was first seen with another value.
    conflicts: FxHashMap<Pair, RecordId>,
    /// The highest offset seen and the id of its first record.
    highest: Option<(i64, RecordId)>,
}

impl Records {
    /// Appends the records that `op` polled to `log`.
    pub(super) fn add(&mut self, log: &mut KeyLog, op: OpId, pairs: &[Pair]) {
        let Some((first, rest)) = pairs.split_first() else { return };
        let spilled_from = log.runs.len();
        let start = self.id(&mut log.records, *first);
        let mut run = Run { start, end: start + 1 };
        for pair in rest {
            // Try the next record id before a lookup, because records are usually reread in the
            // same order.
            let is_next = log.records.get(run.end as usize) == Some(pair);
            let id = if is_next { run.end } else { self.id(&mut log.records, *pair) };
            if id != run.end {
                log.runs.push(run);
                run.start = id;
            }
            run.end = id + 1;
        }
        if log.runs.len() > spilled_from {
            log.runs.push(run);
            run = Run { start: narrow(log.runs.len()), end: narrow(spilled_from) };
        }
        column::push(&mut log.batches, Batch { op, runs: run });
    }

    /// Returns the id of `pair`, appending it to `records` if it is new.
    #[inline]
    fn id(&mut self, records: &mut Vec<Pair>, pair: Pair) -> RecordId {
        // Most reads fall within the highest extent or extend it.
        if let Some(highest) = self.highest
            && let Some(id) = extrapolate(highest, pair.0)
        {
            if records.get(id as usize) == Some(&pair) {
                return id;
            }
            if id as usize == records.len() && id == highest.1 + 1 {
                self.highest = Some((pair.0, id));
                column::push(records, pair);
                return id;
            }
        }
        self.search_or_insert(records, pair)
    }

    fn search_or_insert(&mut self, records: &mut Vec<Pair>, pair: Pair) -> RecordId {
        let (offset, next) = (pair.0, narrow(records.len()));
        let extent = self.extents.range(..=offset).next_back();
        let guess = extent.and_then(|(first, id)| extrapolate((*first, *id), offset));
        let id = match guess.and_then(|id| Some((id, *records.get(id as usize)?))) {
            Some((id, known)) if known == pair => id,
            Some((_, known)) if known.0 == offset => *self.conflicts.entry(pair).or_insert(next),
            _ => {
                let follows_last = records.last().is_some_and(|last| last.0 == offset - 1);
                if !follows_last || guess != Some(next) {
                    self.extents.insert(offset, next);
                }
                self.highest = self.highest.max(Some((offset, next)));
                next
            }
        };
        if id == next {
            column::push(records, pair);
        }
        id
    }
}

/// Returns the id that `offset` has if it is in the same extent as the (offset, id) pair `known`.
fn extrapolate(known: (i64, RecordId), offset: i64) -> Option<RecordId> {
    offset.checked_sub(known.0)?.checked_add(known.1.into())?.try_into().ok()
}

/// Converts a count of records or runs to `u32`, which suffices for any history that fits in
/// memory.
fn narrow(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn polls_round_trip_and_each_record_is_stored_once(
            polls in prop::collection::vec(
                prop::collection::vec((0..30_i64, 1..5_i64, 0..5_i64), 1..4),
                0..20,
            ),
        ) {
            let (mut records, mut log) = (Records::default(), KeyLog::default());
            let mut distinct = std::collections::BTreeSet::new();
            for (op, ranges) in (0..).zip(polls) {
                let mut pairs = Vec::new();
                for (first, count, value) in ranges {
                    pairs.extend((first..first + count).map(|offset| (offset, value / 4)));
                }
                records.add(&mut log, op, &pairs);
                let batch = log.batches[op as usize];
                let stored: Vec<_> = log.ids(&batch).map(|id| log.records[id as usize]).collect();
                prop_assert_eq!(&stored, &pairs);
                prop_assert!(log.runs(&batch).iter().flat_map(Run::ids).eq(log.ids(&batch)));
                distinct.extend(pairs);
                prop_assert_eq!(log.records.len(), distinct.len());
            }
        }
    }

    #[test]
    fn reread_records_are_stored_once_as_a_single_run() {
        let (mut records, mut log) = (Records::default(), KeyLog::default());
        records.add(&mut log, 0, &[(0, 10), (1, 11), (2, 12)]);
        records.add(&mut log, 1, &[(1, 11), (2, 12), (5, 15)]);
        records.add(&mut log, 2, &[(5, 15), (0, 10), (0, 99)]);
        assert_eq!(log.records, [(0, 10), (1, 11), (2, 12), (5, 15), (0, 99)]);
        let ids = |batch: usize| log.ids(&log.batches[batch]).collect::<Vec<_>>();
        assert_eq!(ids(0), [0, 1, 2]);
        assert_eq!(ids(1), [1, 2, 3]);
        assert_eq!(ids(2), [3, 0, 4]);
        assert_eq!(log.runs(&log.batches[1]).len(), 1);
    }
}
