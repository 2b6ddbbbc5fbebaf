//! Decides from the reads and log bounds of a partition whether a committed record survived.
//!
//! A record is lost if, after the last poll that returned it:
//!
//! - a pass that started at or before it went past it. A pass went past it if it returned a value
//!   at the same or a later offset, or a value sent after the record was acknowledged; or
//! - the current leader reported log bounds that exclude its offset.
//!
//! Neither counts where `DeleteRecords`, retention or compaction may have removed the record.

use std::cell::OnceCell;
use std::sync::Arc;

use history::{At, LogBoundsValue, NEVER, Operation, Outcome};

use crate::model::order::{PartitionOrder, ValueId};
use crate::model::passes::{Pass, Start};
use crate::permissions::Permission;

/// The final state of a committed record.
pub(crate) enum Fate<'a> {
    ReadBack,
    Removed(&'a Arc<Permission>),
    Lost(Proof<'a>),
    Unverified,
}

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
pub(crate) struct Survival<'a> {
    order: &'a PartitionOrder<'a>,
    passes: Passes<'a>,
    /// Passes from the log start with the index at which their seek was invoked, ascending.
    rereads: Vec<(u32, &'a Pass)>,
    /// Indexed by value.
    reads: Vec<Reads>,
    /// For each rank, the earliest completion of a send whose value is at that rank or later.
    first_used: OnceCell<Vec<u32>>,
}

impl<'a> Survival<'a> {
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

    /// Returns the fate of `value`, which `send` committed.
    pub(crate) fn fate(&self, value: ValueId, send: &Operation) -> Fate<'a> {
        let skipped = self.skipped(value, send).map(Proof::Skipped);
        if let Some(proof) = skipped.or_else(|| self.out_of_bounds(value, send)) {
            Fate::Lost(proof)
        } else if self.reads[value as usize].is_final {
            Fate::ReadBack
        } else if let Some(permission) = self.removal(value, send) {
            Fate::Removed(permission)
        } else {
            Fate::Unverified
        }
    }

    /// Returns the last successful poll that returned `value`.
    pub(crate) fn last_read(&self, value: ValueId) -> Option<&'a Operation> {
        self.last_batch(value).map(|index| self.order.batch_op(&self.order.log.batches[index]))
    }

    fn last_batch(&self, value: ValueId) -> Option<usize> {
        self.order.is_read(value).then(|| self.reads[value as usize].last as usize)
    }

    fn skipped(&self, value: ValueId, send: &Operation) -> Option<Skipped<'a>> {
        let order = self.order;
        let first = order.span(value).map(|(first, _)| first);
        let proof = |pass| self.skipped_by(pass, value, send);
        let Some(read) = self.last_batch(value) else {
            let furthest = self.passes.from(first)?;
            // Ignore passes that may have gone past this offset before a truncation caused it to be
            // reused. They would not have seen the new record.
            let may_be_ahead = |pass: &Pass| {
                pass.start != Start::Unspecified
                    && first.is_some_and(|rank| self.is_reused(rank, send))
            };
            let passes =
                [furthest.rank, furthest.time].into_iter().filter(|pass| !may_be_ahead(pass));
            return passes.chain(self.rereads_after(send.completed)).find_map(proof);
        };
        let first = first?;
        // A pass that starts after the record proves a loss only if retention can be ruled out,
        // using the run's config or else the on-disk logs.
        let covers = |pass: &&Pass| {
            pass.first <= first
                || order.history.run_config.is_some()
                || order.kept_from.is_some_and(|from| order.offset(first) >= from)
        };
        self.rereads_after(order.batch_ops[read].completed).filter(covers).find_map(proof)
    }

    fn rereads_after(&self, index: u32) -> impl Iterator<Item = &'a Pass> {
        let later = self.rereads.iter().rev().take_while(move |(seek, _)| *seek > index);
        later.map(|(_, pass)| *pass)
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

    fn skipped_by(&self, pass: &'a Pass, value: ValueId, send: &Operation) -> Option<Skipped<'a>> {
        let order = self.order;
        let last = order.span(value).map(|(_, last)| last);
        let skipped = if last.is_some_and(|last| last <= pass.bound) {
            Skipped { pass, value: pass.bound_value, by_offset: true }
        } else if send.outcome == Outcome::Ok && send.completed < pass.newest {
            Skipped { pass, value: pass.newest_value, by_offset: false }
        } else {
            return None;
        };
        // A record with an unknown offset may be the first in the log.
        let offset = last.map_or(0, |last| order.offset(last));
        (!order.removal.permits(offset, Some(send), pass.completed_ns)).then_some(skipped)
    }

    fn out_of_bounds(&self, value: ValueId, send: &Operation) -> Option<Proof<'a>> {
        let order = self.order;
        let (first, last) = order.span(value)?;
        let seen_ns =
            || self.last_read(value).map_or(0, |read| read.completed_ns).max(send.completed_ns);
        let excludes = |bounds: &&At<LogBoundsValue>| {
            let LogBoundsValue { requested_ns, unreachable, log_start, log_end, .. } =
                &bounds.value;
            let is_before_start = || {
                let offset = order.offset(last);
                offset < *log_start && !order.removal.permits(offset, Some(send), bounds.time_ns)
            };
            // Compare with the log end offset, because the high watermark may lag behind an acks=1
            // write.
            (log_end.is_some_and(|end| order.offset(first) >= end) || is_before_start())
                && unreachable.is_empty()
                && send.outcome == Outcome::Ok
                && *requested_ns > seen_ns()
        };
        order.bounds.iter().copied().find(excludes).map(Proof::OutOfBounds)
    }

    fn removal(&self, value: ValueId, send: &Operation) -> Option<&'a Arc<Permission>> {
        let PartitionOrder { removal, bounds, .. } = self.order;
        let trimmed = |(_, last): (u32, u32)| {
            let offset = self.order.offset(last);
            let mut above = bounds.iter().filter(|bounds| offset < bounds.value.log_start);
            let retention = above.find_map(|it| removal.permission(offset, Some(send), it.time_ns));
            removal.request(offset).or(retention)
        };
        (removal.topic_deletion.as_ref())
            .or_else(|| self.order.span(value).and_then(trimmed))
            .or_else(|| bounds.iter().find_map(|bounds| removal.compaction(send, bounds.time_ns)))
    }
}
