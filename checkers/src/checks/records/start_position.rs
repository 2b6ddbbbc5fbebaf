//! Checks a consumer's first record against its start position. Reports `poll-skip` and
//! `nonmonotonic-poll`.
//!
//! After a seek to the beginning, the start position is the log start. Otherwise a consumer resumes
//! at its group's committed offset, or at the log start if there is none. The history need not show
//! the `OffsetFetch` that the client library used, so each of these is a *possible start*:
//!
//! - the offset of any commit that was requested earlier, whatever its outcome, unless its
//!   transaction ended without a commit request;
//! - any offset that an earlier `OffsetFetch` returned, because `offset_commit` checks those;
//! - the log start;
//! - the consumer's previous position, because a poll's records may precede a rebalance in it.
//!
//! The built-in client records the fetch that it makes during a rebalance. If there is one, the
//! log start and the commits acknowledged before that rebalance are not possible starts.
//!
//! The first record is wrong if there is no possible start at or below it, or if the consumer
//! passed a record since the nearest one. That record must have been sent earlier, must not have
//! been removable yet, and must not be lost, which `lost_write` reports.

use std::cell::OnceCell;

use history::{Batch, Change, CommitPhase, History, Operation, Outcome};
use rustc_hash::FxHashMap;

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::cursor::Mode;
use crate::model::order::passes::{Pass, Start};
use crate::model::order::{PartitionOrder, Record};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = per_partition(
    "start-position",
    &[AnomalyKind::PollSkip, AnomalyKind::NonmonotonicPoll],
    |order, findings| check(order, order, findings),
);

/// An offset at which a member of `group` may resume.
#[derive(Clone, Copy)]
struct PossibleStart<'a> {
    offset: i64,
    group: &'a str,
    /// The index of the commit request or of the fetch.
    index: u64,
    /// The last index at which the offset may have been stored or fetched.
    until: u64,
}

/// The position against which a first record is checked, and the event that shows it.
#[derive(Clone, Copy)]
enum Position {
    Seek(u32),
    LogStart,
    Committed { offset: i64, index: u64 },
    After { offset: i64, index: u32 },
}

impl Position {
    const fn offset(self) -> i64 {
        match self {
            Self::Seek(_) | Self::LogStart => 0,
            Self::Committed { offset, .. } => offset,
            Self::After { offset, .. } => offset.saturating_add(1),
        }
    }

    fn describe(self) -> (String, Option<u32>) {
        match self {
            Self::Seek(index) => (format!("sought to the beginning (index {index})"), Some(index)),
            Self::LogStart => ("had no committed offset to resume at".to_owned(), None),
            Self::Committed { offset, index } => (
                format!("resumed at committed offset {offset} (index {index})"),
                u32::try_from(index).ok(),
            ),
            Self::After { offset, index } => {
                (format!("had read offset {offset} (index {index})"), Some(index))
            }
        }
    }
}

struct Starts<'a> {
    order: &'a PartitionOrder<'a>,
    /// The order that contains the final reads.
    committed: &'a PartitionOrder<'a>,
    /// Sorted by offset.
    possible: OnceCell<Vec<PossibleStart<'a>>>,
    /// For each record, the index of the last seek to the beginning after which it was returned.
    reread: OnceCell<FxHashMap<(i64, i64), u32>>,
}

/// Checks the passes of `order`. `committed` is the partition's order for `read_committed` polls.
pub(crate) fn check<'a>(
    order: &'a PartitionOrder<'a>,
    committed: &'a PartitionOrder<'a>,
    findings: &mut Findings,
) {
    let history = order.history;
    // Client logs need not list every record that a consumer received.
    if history.source.info.client_logs.is_some() {
        return;
    }
    let starts = Starts { order, committed, possible: OnceCell::new(), reread: OnceCell::new() };
    let mut previous: FxHashMap<u32, Position> = FxHashMap::default();
    for pass in order.passes() {
        let batch_at = |position: &u32| &order.log.batches[*position as usize];
        let Some((first, last)) = pass.batches.first().zip(pass.batches.last()) else { continue };
        let (batch, last) = (batch_at(first), batch_at(last));
        let poll = order.batch_op(batch);
        let after = |record: Record, poll: &Operation| Position::After {
            offset: order.offset(record.rank),
            index: poll.completed,
        };
        let end = order.last(last).map(|record| after(record, order.batch_op(last)));
        let mut before = end.and_then(|end| previous.insert(poll.process, end));
        if let (Start::Beginning(seek), Mode::Assigned) = (pass.start, pass.since.mode) {
            // A transaction that did not commit may have moved the position.
            let earlier = order.log.batches[..*first as usize].iter().rev();
            let mut earlier = earlier.take_while(|other| other.op > seek);
            if let Some(record) = order.first(batch).filter(|record| record.rank > 0)
                && !earlier.any(|other| order.batch_op(other).process == poll.process)
            {
                let seek = Position::Seek(history.op(seek).invoked);
                starts.check_skip(seek, record, poll, findings);
            }
        } else if let Some(member) = Member::of(history, order, pass, batch) {
            // The position may change anywhere in a poll that includes a rebalance.
            let count = if pass.since.rebalanced_now { usize::MAX } else { 1 };
            for record in order.log.ids(batch).take(count).map(|id| order.record(id)) {
                starts.check_resume(&member, before, record, poll, findings);
                before = Some(after(record, poll));
            }
        }
    }
}

/// A consumer that starts at committed offsets.
struct Member<'a> {
    /// `None` if the history omits the groups. The commits of every group then count.
    group: Option<&'a str>,
    /// The invocation and completion index of the poll in which the built-in client was assigned
    /// the partition.
    rebalance: Option<(u64, u64)>,
}

impl<'a> Member<'a> {
    /// Returns `None` unless the history has every commit at which the pass may start.
    fn of(
        history: &'a History,
        order: &PartitionOrder<'_>,
        pass: &Pass,
        batch: &Batch,
    ) -> Option<Self> {
        let mut unobserved = history.system.iter().flat_map(|system| system.unobserved.keys());
        // A commit for a deleted topic may apply to its successor.
        if unobserved.any(|id| id == "offset-commit") || !history.deleted.is_empty() {
            return None;
        }
        let process = order.batch_op(batch).process;
        let is_subscribed = pass.since.mode == Mode::Subscribed;
        if history.omits(history::Unrecorded::ConsumerGroups) {
            let has_commits = history.run_config.is_some() && !history.committed.is_empty();
            return (is_subscribed && has_commits).then_some(Self { group: None, rebalance: None });
        }
        let group = history.consumer_groups.get(&history.processes[process as usize])?;
        let setups = history.setups.get(&process)?;
        let setups = &setups[..setups.partition_point(|setup| setup.op <= batch.op)];
        // A member that subscribed from the beginning ignores the committed offsets.
        let seeks = matches!(setups.first()?.change, Change::Subscribe { seek_to_beginning: true });
        let rebalance = setups.iter().rfind(|setup| {
            matches!(&setup.change, Change::Rebalance { keys } if keys.contains(&order.id()))
        });
        let records_fetch = history.client.is_empty() && !seeks && !pass.since.rebalanced_now;
        let rebalance = rebalance.filter(|_| records_fetch).map(|setup| history.op(setup.op));
        let rebalance = rebalance.map(|poll| (poll.invoked.into(), poll.completed.into()));
        Some(Self { group: Some(group), rebalance })
    }
}

impl Starts<'_> {
    fn check_resume(
        &self,
        member: &Member<'_>,
        before: Option<Position>,
        record: Record,
        poll: &Operation,
        findings: &mut Findings,
    ) {
        let order = self.order;
        let offset = order.offset(record.rank);
        let before = before.filter(|before| before.offset() <= offset);
        if before.is_some_and(|before| order.ranks_below(before.offset()) == record.rank) {
            return;
        }
        let all = self.possible.get_or_init(|| possible_starts(order.history, order.name()));
        let fetched_since = member.rebalance.and_then(|(from, to)| {
            let fetches = &order.history.committed;
            let fetches = &fetches[fetches.partition_point(|fetch| fetch.index < from)..];
            let mut fetches = fetches.iter().take_while(|fetch| fetch.index < to);
            let is_fetched = fetches.any(|fetch| {
                Some(fetch.value.group.as_str()) == member.group
                    && fetch.value.offsets.contains_key(order.name())
            });
            is_fetched.then_some(from)
        });
        let is_possible = |start: &&PossibleStart<'_>| {
            member.group.is_none_or(|group| group == start.group)
                && start.index < poll.completed.into()
                && fetched_since.is_none_or(|since| start.until >= since)
        };
        let position = |start: &PossibleStart<'_>| match *start {
            PossibleStart { offset: 0, .. } => Position::LogStart,
            PossibleStart { offset, index, .. } => Position::Committed { offset, index },
        };
        let lower = &all[..all.partition_point(|start| start.offset <= offset)];
        let nearest = [
            fetched_since.is_none().then_some(Position::LogStart),
            before,
            lower.iter().rfind(is_possible).map(position),
        ];
        let nearest = nearest.into_iter().flatten().max_by_key(|position| position.offset());
        if let Some(nearest) = nearest.filter(|it| self.first_skipped(*it, record, poll).is_none())
        {
            return self.waive_removal(nearest, record, poll, findings);
        }
        let latest = all.iter().filter(is_possible).max_by_key(|start| start.index);
        if let Some(latest) = latest.filter(|start| start.offset > offset) {
            findings.add(AnomalyKind::NonmonotonicPoll, Validity::False, || {
                self.example(position(latest), record, poll, "which is lower")
            });
        } else if let Some(nearest) = nearest {
            self.check_skip(nearest, record, poll, findings);
        }
    }

    fn check_skip(
        &self,
        start: Position,
        first: Record,
        poll: &Operation,
        findings: &mut Findings,
    ) {
        let Some(skipped) = self.first_skipped(start, first, poll) else {
            return self.waive_removal(start, first, poll, findings);
        };
        findings.add(AnomalyKind::PollSkip, Validity::False, || {
            let order = self.order;
            let (offset, value) = (order.offset(skipped.rank), order.value(skipped.value));
            let line = order.first_observation(skipped.rank, skipped.value);
            let index = line.unwrap_or_default();
            let what = format!("skipping value {value} at offset {offset} (index {index})");
            let mut example = self.example(start, first, poll, &what).lines(line);
            example.offsets.push(offset);
            example.values.push(value);
            example
        });
    }

    /// Lists the permission under which the record just before `first` was gone, if it was passed.
    fn waive_removal(
        &self,
        start: Position,
        first: Record,
        poll: &Operation,
        findings: &mut Findings,
    ) {
        let order = self.order;
        let passed = (order.ranks_below(start.offset())..first.rank).next_back();
        let record = passed.map(|rank| Record { rank, value: order.at(rank) });
        if let Some(permission) = record.and_then(|it| order.removal_of(it, poll.completed_ns)) {
            findings.waive(permission, AnomalyKind::PollSkip);
        }
    }

    /// Returns the first record from `start` up to `first` that `poll` had to return.
    fn first_skipped(&self, start: Position, first: Record, poll: &Operation) -> Option<Record> {
        let order = self.order;
        let ranks = order.ranks_below(start.offset())..first.rank;
        let ranks = ranks.filter(|rank| !order.conflicts.contains_key(rank));
        ranks.map(|rank| Record { rank, value: order.at(rank) }).find(|record| {
            order.is_committed(record.value)
                && order.writer_summary(record.value).is_some_and(|op| op.invoked < poll.completed)
                && !order.may_be_removed(*record, poll.completed_ns)
                && (self.is_reread(*record, poll)
                    || order.may_be_removed(*record, order.history.duration_ns))
        })
    }

    /// Returns true if a read from the beginning that began after `poll` returned `record`.
    fn is_reread(&self, record: Record, poll: &Operation) -> bool {
        let reread = self.reread.get_or_init(|| {
            let (order, mut reread) = (self.committed, FxHashMap::default());
            for pass in order.passes() {
                let Start::Beginning(seek) = pass.start else { continue };
                for id in pass.ids(order) {
                    let last: &mut u32 = reread.entry(order.log.records[id as usize]).or_default();
                    *last = order.history.op(seek).invoked.max(*last);
                }
            }
            reread
        });
        let pair = (self.order.offset(record.rank), self.order.value(record.value));
        reread.get(&pair).is_some_and(|seek| *seek > poll.completed)
    }

    fn example(&self, start: Position, first: Record, poll: &Operation, what: &str) -> Example {
        let (name, (start, line)) = (self.order.name(), start.describe());
        let (offset, value) = (self.order.offset(first.rank), self.order.value(first.value));
        let text = format!(
            "{name}: a consumer {start} and then read value {value} at offset {offset} (index {}), \
             {what}.",
            poll.completed
        );
        Example::new(name, text)
            .offsets([offset])
            .values([value])
            .lines(line)
            .lines([poll.completed])
    }
}

/// Returns the commits and fetches of all groups for `partition`, sorted by offset.
fn possible_starts<'a>(history: &'a History, partition: &str) -> Vec<PossibleStart<'a>> {
    let mut starts: Vec<PossibleStart<'_>> = Vec::new();
    let mut requests = FxHashMap::default();
    let start = |offset, group, index, until| PossibleStart { offset, group, index, until };
    for event in &history.commits {
        let Some(offset) = event.value.offsets.get(partition) else { continue };
        match event.value.phase {
            CommitPhase::Asked => {
                requests.insert(event.value.id, starts.len());
                starts.push(start(*offset, event.value.group.as_str(), event.index, u64::MAX));
            }
            CommitPhase::Acknowledged => {
                if let Some(request) = requests.remove(&event.value.id) {
                    starts[request].until = event.index;
                }
            }
            CommitPhase::Unknown => {}
        }
    }
    for (op, event) in &history.transactions.offsets {
        let (Some(offset), txn) = (event.value.offsets.get(partition), history.op(*op)) else {
            continue;
        };
        let until = match txn.outcome {
            Outcome::Ok => txn.completed.into(),
            Outcome::Fail => continue,
            Outcome::Info | Outcome::Open => u64::MAX,
        };
        starts.push(start(*offset, &event.value.group, event.index, until));
    }
    for event in &history.committed {
        let Some(offset) = event.value.offsets.get(partition) else { continue };
        starts.push(start(offset.unwrap_or(0), &event.value.group, event.index, event.index));
    }
    starts.sort_by_key(|start| (start.offset, start.index));
    starts
}
