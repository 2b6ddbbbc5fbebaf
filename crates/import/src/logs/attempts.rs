//! Groups the rows of one record id into send attempts, and matches each read to an attempt.
//!
//! Applications retry, and producers may reuse each other's ids, so an id can legitimately be in
//! the log once per attempt. Only a copy that no attempt accounts for is a duplicate.

use history::source::Origin;
use rustc_hash::FxHashMap;

use super::row::{ABSENT, Row, RowKind};

/// The maximum number of attempts without an offset for one id. Matching them takes quadratic time,
/// and so many mean that the column does not identify records.
pub(crate) const MAX_UNPLACED: usize = 1000;

/// One call of the producer's `send`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempt {
    /// The row that logged the start of the send.
    pub(crate) start: Option<Row>,
    /// The attempt's latest row, with its partition and offset filled in from other rows.
    pub(crate) state: Row,
    /// The offset in the acknowledgement, or -1.
    pub(crate) acknowledged_offset: i64,
    pub(crate) is_read: bool,
}

/// A read, and the index of the attempt that wrote the record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    pub(crate) row: Row,
    pub(crate) attempt: Option<usize>,
}

/// The attempts and reads of one id. The buffers are reused from one id to the next.
#[derive(Debug, Default)]
pub(crate) struct Matcher {
    pub(crate) attempts: Vec<Attempt>,
    pub(crate) reads: Vec<Read>,
    /// Rows that repeat an earlier row.
    pub(crate) repeated: Vec<Origin>,
    /// Reads that have the value of an attempt, but may come from a send that no log has.
    pub(crate) foreign: Vec<Row>,
    by_position: FxHashMap<(i32, i64), usize>,
    /// Attempts whose position is unknown, oldest first.
    unplaced: Vec<usize>,
}

/// The error for exceeding [`MAX_UNPLACED`].
#[derive(Debug)]
pub(crate) struct TooManyAttempts;

impl Matcher {
    /// Matches `rows`, which share a topic and id and are in time order. `is_duplicate` decides
    /// whether a read at an unacknowledged offset is a further copy of a send.
    pub(crate) fn run(
        &mut self,
        rows: &[Row],
        is_duplicate: impl Fn(&Row, &Row) -> bool,
    ) -> Result<(), TooManyAttempts> {
        self.foreign.clear();
        self.attempts.clear();
        self.reads.clear();
        self.repeated.clear();
        self.unplaced.clear();
        self.by_position.clear();
        // Shrink the map, because clearing it for each id takes time proportional to its capacity.
        self.by_position.shrink_to(16);
        for (index, row) in rows.iter().enumerate() {
            let is_copy = |previous: &Row| Row { origin: row.origin, ..*previous } == *row;
            match row.kind {
                _ if row.is_timed() && rows[..index].last().is_some_and(is_copy) => {
                    self.repeated.push(row.origin);
                }
                RowKind::Read => self.reads.push(Read { row: *row, attempt: None }),
                RowKind::Send if row.offset >= 0 && !has_result(row, &rows[index + 1..]) => {
                    self.complete(&Row { kind: RowKind::Acknowledged, ..*row });
                }
                RowKind::Send => {
                    self.begin(&Row { offset: -1, ..*row });
                }
                RowKind::Aborted => self.abort(row),
                _ => self.complete(row),
            }
            if self.unplaced.len() > MAX_UNPLACED {
                return Err(TooManyAttempts);
            }
        }
        // A retry is written after the attempt that it repeats, so the acknowledged attempt gets
        // the highest offset. Reads without a position come last.
        self.reads.sort_unstable_by_key(|read| std::cmp::Reverse(read.row.position()));
        for index in 0..self.reads.len() {
            self.reads[index] = self.match_read(self.reads[index].row, &is_duplicate);
        }
        Ok(())
    }

    fn begin(&mut self, row: &Row) -> usize {
        let start = (row.kind == RowKind::Send).then_some(*row);
        self.unplaced.push(self.attempts.len());
        self.attempts.push(Attempt { start, state: *row, acknowledged_offset: -1, is_read: false });
        self.attempts.len() - 1
    }

    fn complete(&mut self, row: &Row) {
        if self.at_position_of(row).is_some() {
            self.repeated.push(row.origin);
            return;
        }
        let pending = self.best_unplaced(row, |state| {
            (state.kind == RowKind::Send).then_some(state.client != row.client)
        });
        let index = pending.unwrap_or_else(|| self.begin(row));
        let attempt = &mut self.attempts[index];
        let either = |new, old| if new == ABSENT { old } else { new };
        attempt.acknowledged_offset = row.offset;
        attempt.state = Row {
            partition: attempt.state.partition,
            key: either(row.key, attempt.state.key),
            transaction: either(row.transaction, attempt.state.transaction),
            ..*row
        };
        self.locate(index, row);
    }

    fn abort(&mut self, row: &Row) {
        let is_open = |index: &usize| {
            let state = &self.attempts[*index].state;
            state.agrees_with(row) && state.kind != RowKind::Aborted
        };
        // If timestamps do not show that an attempt precedes the abort, use line order.
        let precedes = |index: &usize| {
            let state = &self.attempts[*index].state;
            state.time_ns < row.time_ns || state.origin.line < row.origin.line
        };
        let latest = || self.recent().filter(is_open).max_by_key(|index| (precedes(index), *index));
        let index = self.at_position_of(row).or_else(latest).unwrap_or_else(|| self.begin(row));
        self.attempts[index].abort(row);
    }

    fn match_read(&mut self, mut row: Row, is_duplicate: &impl Fn(&Row, &Row) -> bool) -> Read {
        let attempt = if row.position().is_some() {
            self.at_position_of(&row).or_else(|| self.find_writer(&row, is_duplicate))
        } else {
            let candidates = self.recent().filter(|i| self.attempts[*i].state.agrees_with(&row));
            candidates.min_by_key(|index| {
                let attempt = &self.attempts[*index];
                (doubt(attempt.state.kind), attempt.is_read, *index)
            })
        };
        if let Some(index) = attempt {
            self.attempts[index].is_read = true;
            let state = self.attempts[index].state;
            if state.agrees_with(&row) {
                row.partition = row.partition.max(state.partition);
                row.offset = row.offset.max(state.offset);
                self.locate(index, &row);
            }
        }
        Read { row, attempt }
    }

    /// Finds the attempt that wrote a record whose partition and offset match no acknowledgement.
    fn find_writer(
        &mut self,
        row: &Row,
        is_duplicate: &impl Fn(&Row, &Row) -> bool,
    ) -> Option<usize> {
        let unplaced =
            self.best_unplaced(row, |state| Some((doubt(state.kind), state.partition < 0)));
        if unplaced.is_some() {
            return unplaced;
        }
        // Otherwise the record is a second copy of an attempt in the same partition.
        let mut candidates = self
            .recent()
            .filter(|index| self.attempts[*index].state.partition == row.partition)
            .peekable();
        candidates.peek()?;
        let original = candidates.find(|index| is_duplicate(&self.attempts[*index].state, row));
        self.foreign.extend(original.is_none().then_some(*row));
        original
    }

    fn recent(&self) -> impl Iterator<Item = usize> + use<> {
        (0..self.attempts.len()).rev().take(MAX_UNPLACED)
    }

    fn at_position_of(&self, row: &Row) -> Option<usize> {
        self.by_position.get(&row.position()?).copied()
    }

    /// Returns the unplaced attempt that agrees with `row` and has the lowest rank.
    fn best_unplaced<R: Ord>(&self, row: &Row, rank: impl Fn(&Row) -> Option<R>) -> Option<usize> {
        let states = self.unplaced.iter().map(|index| (&self.attempts[*index].state, *index));
        let agreeing = states.filter(|(state, _)| state.agrees_with(row));
        agreeing
            .filter_map(|(state, index)| Some((rank(state)?, index)))
            .min()
            .map(|(_, index)| index)
    }

    /// Adds the partition and offset in `row` to an attempt.
    fn locate(&mut self, index: usize, row: &Row) {
        let state = &mut self.attempts[index].state;
        state.partition = state.partition.max(row.partition);
        state.offset = state.offset.max(row.offset);
        if let Some(position) = state.position() {
            self.by_position.insert(position, index);
            self.unplaced.retain(|other| *other != index);
        }
    }
}

impl Attempt {
    /// Ends the attempt with the abort that `row` logged.
    pub(crate) fn abort(&mut self, row: &Row) {
        let time_ns = row.time_ns.max(self.state.time_ns);
        self.state = Row { kind: RowKind::Aborted, time_ns, origin: row.origin, ..self.state };
    }
}

/// Returns true if a later row has the result of `send`. If none does, the offset in `send` can only
/// have come from the broker, so the row is itself an acknowledgement.
fn has_result(send: &Row, later: &[Row]) -> bool {
    let next = later.iter().take(MAX_UNPLACED).find(|row| {
        row.kind != RowKind::Read && (row.kind, row.time_ns) != (send.kind, send.time_ns)
    });
    // Treat offset 0 in `send` as possibly unset, because it may be the default value of a struct
    // field.
    next.is_some_and(|next| match next.kind {
        RowKind::Acknowledged => send.offset == 0 || next.agrees_with(send),
        RowKind::Failed | RowKind::Retried | RowKind::Indeterminate => send.offset == 0,
        _ => false,
    })
}

/// Ranks outcomes from the most likely to have been written to the least.
const fn doubt(kind: RowKind) -> u8 {
    match kind {
        RowKind::Acknowledged => 0,
        RowKind::Retried => 2,
        RowKind::Aborted => 3,
        RowKind::Failed => 4,
        _ => 1,
    }
}
