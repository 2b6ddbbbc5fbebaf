//! `realtime-lag`: a lower bound on the maximum consumer lag, in time.
//!
//! A consumer starts lagging when a record after its position is first acknowledged or polled. Its
//! lag at a successful poll is the time from then to the poll's invocation. Time before a seek does
//! not count, so rereading old records is not lag. A consumer that has neither sought to the
//! beginning nor read a record has an unknown position and is not measured.

use history::{Change, History, NameId, OpId, Outcome, Setup};
use rustc_hash::FxHashMap;

use crate::algorithms::search::partition_point_near;
use crate::model::order::{PartitionOrder, polling_txn};
use crate::verdict::stats::RealtimeLag;

/// The first evidence that a partition's log extends to `offset`.
#[derive(Clone, Copy)]
struct Reach {
    offset: i64,
    /// Index of the completion that showed it.
    line: u32,
    op: OpId,
}

/// Each increase of a partition's highest known offset, in order.
struct KnownOffsets(Vec<Reach>);

impl KnownOffsets {
    fn new(order: &PartitionOrder<'_>) -> Self {
        let sends = order.log.sends.iter().zip(&order.send_ops);
        let sent = sends.filter(|(_, op)| op.outcome == Outcome::Ok).filter_map(|(sent, op)| {
            Some(Reach { offset: sent.offset()?, line: op.completed, op: sent.op })
        });
        let polled = order.batches().filter_map(|(batch, op)| {
            Some(Reach {
                offset: order.offset(order.highest(batch)?),
                line: op.completed,
                op: batch.op,
            })
        });
        let mut sent = sent.peekable();
        let mut polled = polled.peekable();
        let mut reaches: Vec<Reach> = Vec::new();
        loop {
            // Merge the two sequences, which are both in completion order.
            let sent_first = match (sent.peek(), polled.peek()) {
                (Some(sent), Some(polled)) => sent.op <= polled.op,
                (sent, _) => sent.is_some(),
            };
            let next = if sent_first { sent.next() } else { polled.next() };
            let Some(next) = next else {
                return Self(reaches);
            };
            if reaches.last().is_none_or(|last| next.offset > last.offset) {
                reaches.push(next);
            }
        }
    }

    /// Returns the index of the first entry above `offset`, using `near` as a search hint.
    fn beyond(&self, offset: i64, near: usize) -> usize {
        partition_point_near(&self.0, near, |reach| reach.offset <= offset)
    }
}

/// A successful poll.
#[derive(Clone, Copy, Debug)]
struct Poll {
    op: OpId,
    /// Index and time of its invocation.
    invoked: u32,
    invoked_ns: u64,
}

/// An index of consumers, built once so that each partition visits only its own.
#[derive(Debug, Default)]
pub(crate) struct Readers {
    /// The successful polls of each process, in order.
    polls: FxHashMap<u32, Vec<Poll>>,
    /// For each partition, the processes that sought to its beginning.
    sought: FxHashMap<NameId, Vec<u32>>,
}

impl Readers {
    pub(crate) fn new(history: &History) -> Self {
        let functions = [history.functions.find("poll"), polling_txn(history)];
        let mut readers = Self::default();
        for (number, op) in (0..).zip(&history.operations) {
            if op.outcome == Outcome::Ok && functions.contains(&Some(op.function)) {
                readers.polls.entry(op.process).or_default().push(Poll {
                    op: number,
                    invoked: op.invoked,
                    invoked_ns: op.invoked_ns,
                });
            }
        }
        // The polls of these processes are not in the version orders.
        let uncommitted = history.transactions.uncommitted_polls.iter();
        for batch in uncommitted.flat_map(|log| &log.batches) {
            readers.polls.remove(&history.op(batch.op).process);
        }
        for (process, setups) in &history.setups {
            for setup in setups {
                if let Change::Assign { keys, seek_to_beginning: true } = &setup.change {
                    for key in keys {
                        readers.sought.entry(*key).or_default().push(*process);
                    }
                }
            }
        }
        readers
    }
}

/// The lag in nanoseconds, the evidence of the unread record, and the lagging poll.
type Lag = (u64, Reach, OpId);

/// Returns the greater lag, or the earlier poll's on a tie.
fn worse(one: Option<Lag>, other: Option<Lag>) -> Option<Lag> {
    let severity = |(lag, _, poll): &Lag| (*lag, std::cmp::Reverse(*poll));
    if other.as_ref().map(severity) > one.as_ref().map(severity) { other } else { one }
}

/// Returns the maximum lag on one partition.
pub(super) fn lag(order: &PartitionOrder<'_>, readers: &Readers) -> Option<RealtimeLag> {
    let known = KnownOffsets::new(order);
    let mut batches: FxHashMap<u32, Vec<u32>> = FxHashMap::default();
    for process in readers.sought.get(&order.id()).into_iter().flatten() {
        batches.entry(*process).or_default();
    }
    for (position, op) in (0..).zip(&order.batch_ops) {
        if op.outcome == Outcome::Ok {
            batches.entry(op.process).or_default().push(position);
        }
    }
    let mut worst: Option<Lag> = None;
    for (process, batches) in &batches {
        let reader = Reader {
            order,
            known: &known,
            position: None,
            next: 0,
            setups: order.history.setups.get(process).map_or(&[], Vec::as_slice),
            batches,
            polls: readers.polls.get(process).map_or(&[], Vec::as_slice),
        };
        worst = worse(worst, reader.worst());
    }
    worst.map(|(lag_ns, reach, poll)| describe(order, lag_ns, reach, poll))
}

/// Tracks one process's position in a partition.
struct Reader<'a, 'h> {
    order: &'a PartitionOrder<'h>,
    known: &'a KnownOffsets,
    /// The highest offset read, and the time from which lag is counted.
    position: Option<(i64, u64)>,
    /// The last result of [`KnownOffsets::beyond`], used as the next search hint.
    next: usize,
    setups: &'a [Setup],
    batches: &'a [u32],
    polls: &'a [Poll],
}

impl Reader<'_, '_> {
    /// Returns the process's maximum lag. Lag only grows while the position is unchanged, so only
    /// the last poll before each change is examined.
    fn worst(mut self) -> Option<Lag> {
        let mut worst = None;
        while let Some(op) = self.next_change() {
            self.change(op);
            let until = self.next_change().unwrap_or(OpId::MAX);
            let (before, ahead) =
                self.polls.split_at(partition_point_near(self.polls, 0, |poll| poll.op < until));
            self.polls = ahead;
            if let Some(poll) = before.last().filter(|poll| poll.op >= op) {
                worst = worse(worst, self.lag_at(*poll));
            }
        }
        worst
    }

    /// Returns the next operation that may change the position.
    fn next_change(&self) -> Option<OpId> {
        let setup = self.setups.first().map(|setup| setup.op);
        let batch =
            self.batches.first().map(|position| self.order.log.batches[*position as usize].op);
        setup.into_iter().chain(batch).min()
    }

    fn change(&mut self, op: OpId) {
        while let Some((setup, ahead)) = self.setups.split_first()
            && setup.op == op
        {
            self.setups = ahead;
            self.set_up(setup);
        }
        while let Some((position, ahead)) = self.batches.split_first()
            && let batch = &self.order.log.batches[*position as usize]
            && batch.op == op
        {
            self.batches = ahead;
            if let Some(highest) = self.order.highest(batch) {
                let last = self.order.offset(highest);
                let invoked_ns = || self.order.batch_op(batch).invoked_ns;
                let (offset, since) = self.position.unwrap_or_else(|| (last, invoked_ns()));
                self.position = Some((offset.max(last), since));
            }
        }
    }

    /// Returns the lag at `poll`, if any.
    fn lag_at(&mut self, poll: Poll) -> Option<Lag> {
        let (offset, since_ns) = self.position?;
        self.next = self.known.beyond(offset, self.next);
        let reach = *self.known.0.get(self.next).filter(|reach| reach.line < poll.invoked)?;
        let behind_since = self.order.history.op(reach.op).completed_ns.max(since_ns);
        let lag_ns = poll.invoked_ns.saturating_sub(behind_since);
        (lag_ns > 0).then_some((lag_ns, reach, poll.op))
    }

    fn set_up(&mut self, setup: &Setup) {
        let key: NameId = self.order.id();
        let done_ns = self.order.history.op(setup.op).completed_ns;
        match &setup.change {
            Change::Assign { keys, seek_to_beginning } => {
                let assigned = keys.binary_search(&key).is_ok();
                if !assigned {
                    self.position = None;
                } else if *seek_to_beginning {
                    self.position = Some((-1, done_ns));
                }
            }
            Change::Rebalance { keys } if keys.binary_search(&key).is_err() => {}
            Change::Subscribe { .. } | Change::Crash | Change::Rebalance { .. } => {
                self.position = None;
            }
        }
    }
}

fn describe(order: &PartitionOrder<'_>, lag_ns: u64, reach: Reach, poll: OpId) -> RealtimeLag {
    let op = order.history.op(poll);
    let milliseconds = lag_ns as f64 / 1e6;
    RealtimeLag {
        max_ns: lag_ns,
        key: order.name().to_owned(),
        time_ns: op.invoked_ns,
        ops: vec![reach.line.into(), op.invoked.into(), op.completed.into()],
        text: format!(
            "{}: the poll at index {} lagged by at least {milliseconds:.1} ms: offset {} was \
             known to exist from index {}.",
            order.name(),
            op.invoked,
            reach.offset,
            reach.line
        ),
    }
}
