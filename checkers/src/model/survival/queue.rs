//! The polls and log bounds of a partition, as evidence of survival.
//!
//! A record is absent if, after the last poll that returned it:
//!
//! - a pass that started at or before it went past it. A pass went past it if it returned a value
//!   at the same or a later offset, or a value sent after the record was acknowledged; or
//! - the current leader reported log bounds that exclude its offset.
//!
//! After the cluster has recovered, the driver sends one closing write to each partition, requests
//! each leader's offsets, and reads from the log start offset to the high watermark. The reads do
//! not depend on the closing write.
//!
//! - A record is read back only by a read that started after the last fault. A consumer that was
//!   already running does not count, because it may have prefetched the record.
//! - The leader's offsets prove a loss only if every broker responded to the leader lookup, because
//!   a deposed leader reports an outdated log end.
//! - A later write, commit or restart could hide a loss. After each recovery the driver therefore
//!   records the leaders' offsets, the replicas' states, the groups' offsets and the LSOs, and
//!   reads every partition before it disturbs the cluster again. That evidence can prove a loss,
//!   but only the final reads count as a read back.

use std::cell::OnceCell;
use std::sync::Arc;

use history::{At, LogBoundsValue, NEVER, Operation, Outcome};

use super::{Absence, Evidence};
use crate::model::order::passes::{Pass, Start};
use crate::model::order::{PartitionOrder, ValueId};
use crate::model::permissions::Permission;
use crate::model::removal::{Removal, Write};

/// A committed value and the operation that sent it.
pub(crate) type Committed<'a> = (ValueId, &'a Operation);

/// The evidence that a record is lost.
pub(crate) enum Proof<'a> {
    Skipped(Skipped<'a>),
    OutOfBounds(&'a At<LogBoundsValue>),
}

/// A pass that went past a record without returning it.
pub(crate) struct Skipped<'a> {
    pub(crate) pass: &'a Pass,
    /// The later value that the pass returned.
    pub(crate) value: ValueId,
    /// True if that value is later by offset, false if it is later by send time.
    pub(crate) by_offset: bool,
}

/// The passes that read furthest.
#[derive(Clone, Copy)]
struct Furthest<'a> {
    /// The pass that reached the highest rank.
    rank: &'a Pass,
    /// The pass that read the most recently sent value.
    time: &'a Pass,
}

impl<'a> Furthest<'a> {
    fn with(self, pass: &'a Pass) -> Self {
        Self {
            rank: if pass.bound > self.rank.bound { pass } else { self.rank },
            time: if pass.newest > self.time.newest { pass } else { self.time },
        }
    }
}

/// For each start position, the furthest passes that started at or before it. Position 0 is the
/// beginning of the log, and rank r is position r + 1.
struct Passes<'a>(Vec<(u32, Furthest<'a>)>);

impl<'a> Passes<'a> {
    fn new(order: &'a PartitionOrder<'_>) -> Self {
        let begin = |pass: &Pass| match pass.start {
            Start::Beginning(_) | Start::Unspecified => 0,
            Start::Unknown => pass.first.saturating_add(1),
        };
        let mut sorted: Vec<&Pass> = order.passes().iter().collect();
        sorted.sort_by_key(|pass| begin(pass));
        let mut furthest: Vec<(u32, Furthest<'_>)> = Vec::with_capacity(sorted.len());
        for pass in sorted {
            let alone = Furthest { rank: pass, time: pass };
            let all = furthest.last().map_or(alone, |(_, before)| before.with(pass));
            furthest.push((begin(pass), all));
        }
        Self(furthest)
    }

    /// Returns the furthest passes that started at or before `rank`. If the rank is unknown, only
    /// passes from the beginning count.
    fn from(&self, rank: Option<u32>) -> Option<Furthest<'a>> {
        let begun = rank.map_or(0, |rank| rank.saturating_add(1));
        let place = self.0.partition_point(|(begin, _)| *begin <= begun);
        self.0[..place].last().map(|(_, furthest)| *furthest)
    }
}

/// The reads of one value.
#[derive(Clone, Copy, Default)]
struct Reads {
    /// The index of the last successful batch that contains it, if [`PartitionOrder::is_read`].
    last: u32,
    /// True if the value was fetched from a broker after the horizon.
    is_final: bool,
}

/// The evidence about the records of one partition.
pub(crate) struct QueueEvidence<'a> {
    order: &'a PartitionOrder<'a>,
    passes: Passes<'a>,
    /// Passes from the log start with the index at which their seek was invoked, ascending.
    rereads: Vec<(u32, &'a Pass)>,
    /// Indexed by value.
    reads: Vec<Reads>,
    /// For each rank, the earliest completion of a send whose value is at that rank or later.
    first_used: OnceCell<Vec<u32>>,
}

impl<'a> QueueEvidence<'a> {
    pub(crate) fn new(order: &'a PartitionOrder<'a>) -> Self {
        let horizon = &order.horizon;
        let mut reads = vec![Reads::default(); order.value_ids().len()];
        let mut rereads = Vec::new();
        for pass in order.passes() {
            let seek = match pass.start {
                Start::Beginning(seek) => Some(order.history.op(seek)),
                Start::Unspecified | Start::Unknown => None,
            };
            rereads.extend(seek.map(|seek| (seek.invoked, pass)));
            for &index in &pass.batches {
                let batch = &order.log.batches[index as usize];
                // Count a read as final only if the consumer started or sought after the horizon.
                // Otherwise it may return records that it prefetched earlier.
                let is_fresh = seek.is_some_and(|seek| horizon.precedes(seek))
                    || horizon.precedes_process(order.batch_ops[index as usize].process);
                for id in order.log.ids(batch) {
                    let reads = &mut reads[order.record(id).value as usize];
                    reads.last = reads.last.max(index);
                    reads.is_final |= is_fresh || u64::from(order.sent(id)) >= horizon.index;
                }
            }
        }
        rereads.sort_by_key(|(invoked, _)| *invoked);
        Self { order, passes: Passes::new(order), rereads, reads, first_used: OnceCell::new() }
    }

    /// Returns the last successful poll that returned `value`.
    pub(crate) fn last_read(&self, value: ValueId) -> Option<&'a Operation> {
        self.last_batch(value).map(|index| self.order.batch_op(&self.order.log.batches[index]))
    }

    fn last_batch(&self, value: ValueId) -> Option<usize> {
        self.order.is_read(value).then(|| self.reads[value as usize].last as usize)
    }

    /// Iterates over the passes that had to return `value` if they reached it.
    fn passes_over(&self, (value, send): Committed<'a>) -> impl Iterator<Item = &'a Pass> {
        let order = self.order;
        let first = order.span(value).map(|(first, _)| first);
        let read = self.last_batch(value).map(|batch| order.batch_ops[batch].completed);
        let furthest = if read.is_none() { self.passes.from(first) } else { None };
        // Ignore passes that may have gone past this offset before a truncation caused it to be
        // reused. They would not have seen the new record.
        let is_behind = move |pass: &&Pass| {
            pass.start == Start::Unspecified || !first.is_some_and(|it| self.is_reused(it, send))
        };
        // If the record was read, a pass that starts after it proves a loss only if retention can
        // be ruled out, using the run's config or else the on-disk logs.
        let covers = move |pass: &&Pass| {
            read.and(first).is_none_or(|first| {
                pass.first <= first
                    || order.history.run_config.is_some()
                    || order.kept_from.is_some_and(|from| order.offset(first) >= from)
            })
        };
        let seen = read.unwrap_or(send.completed);
        let rereads = self.rereads.iter().rev().take_while(move |(seek, _)| *seek > seen);
        let furthest = furthest.into_iter().flat_map(|it| [it.rank, it.time]).filter(is_behind);
        furthest.chain(rereads.map(|(_, pass)| *pass).filter(covers))
    }

    /// Returns true if the log may have extended to `rank` before `send` was invoked.
    fn is_reused(&self, rank: u32, send: &Operation) -> bool {
        let order = self.order;
        let first_used = self.first_used.get_or_init(|| {
            let mut first_used = vec![NEVER; order.ranks() as usize];
            for value in order.value_ids() {
                if let (Some((rank, _)), Some(send)) = (order.span(value), order.writer_op(value)) {
                    first_used[rank as usize] = first_used[rank as usize].min(send.completed);
                }
            }
            for rank in (1..first_used.len()).rev() {
                first_used[rank - 1] = first_used[rank - 1].min(first_used[rank]);
            }
            first_used
        });
        first_used[rank as usize] < send.invoked
    }

    fn skipped_by(
        &self,
        pass: &'a Pass,
        (value, send): Committed<'a>,
    ) -> Option<Absence<Proof<'a>>> {
        let last = self.order.span(value).map(|(_, last)| last);
        let skipped = if last.is_some_and(|last| last <= pass.bound) {
            Skipped { pass, value: pass.bound_value, by_offset: true }
        } else if send.outcome == Outcome::Ok && send.completed < pass.newest {
            Skipped { pass, value: pass.newest_value, by_offset: false }
        } else {
            return None;
        };
        Some(Absence::Missing { proof: Proof::Skipped(skipped), time_ns: pass.completed_ns })
    }

    /// Iterates over the log bounds that exclude `value`.
    fn exclusions(&self, (value, send): Committed<'a>) -> impl Iterator<Item = Absence<Proof<'a>>> {
        let order = self.order;
        order.bounds.iter().filter_map(move |bounds| {
            let LogBoundsValue { requested_ns, unreachable, log_start, log_end, .. } =
                &bounds.value;
            let ((first, last), proof) = (order.span(value)?, Proof::OutOfBounds(bounds));
            // Compare with the log end offset, because the high watermark may lag behind an acks=1
            // write.
            let absence = if log_end.is_some_and(|end| order.offset(first) >= end) {
                Absence::Truncated(proof)
            } else if order.offset(last) < *log_start {
                Absence::Missing { proof, time_ns: bounds.time_ns }
            } else {
                return None;
            };
            let read_ns = self.last_read(value).map_or(0, |read| read.completed_ns);
            let is_later = *requested_ns > read_ns.max(send.completed_ns);
            (is_later && unreachable.is_empty() && send.outcome == Outcome::Ok).then_some(absence)
        })
    }
}

impl<'a> Evidence for QueueEvidence<'a> {
    type Record = Committed<'a>;
    type Proof = Proof<'a>;

    fn removal(&self) -> &Removal {
        &self.order.removal
    }

    fn write(&self, (value, send): Committed<'a>) -> Write<'_> {
        let offset = self.order.span(value).map(|(_, last)| self.order.offset(last));
        self.removal().write(offset, Some(send))
    }

    fn absences(&self, record: Committed<'a>) -> impl Iterator<Item = Absence<Proof<'a>>> {
        let skips = self.passes_over(record).filter_map(move |it| self.skipped_by(it, record));
        skips.chain(self.exclusions(record))
    }

    fn is_read_back(&self, (value, _): Committed<'a>) -> bool {
        self.reads[value as usize].is_final
    }

    fn observed_removal<'b>(&'b self, write: Write<'b>) -> Option<&'b Arc<Permission>> {
        let PartitionOrder { removal, bounds, .. } = self.order;
        let mut above =
            bounds.iter().filter(|it| write.offset.is_some_and(|at| at < it.value.log_start));
        let retention = above.find_map(|bounds| removal.covering(write, bounds.time_ns));
        retention.or_else(|| write.compacted_by(bounds.last()?.time_ns))
    }
}
