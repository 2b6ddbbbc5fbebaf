//! Reconstructs what a consumer was reading when a poll failed.
//!
//! librdkafka's errors name neither partition nor offset. So each failed poll gets all partitions
//! that its process may have been fetching, with the position in each if a poll has established it.
//! Any assign, subscribe or rebalance makes a position unknown, and a revoked partition stays a
//! candidate. Errors that name some of the candidates are narrowed to those.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::client_error::{ClientError, ErrorCode};
use history::source::printable;
use history::{Change, History, NameId, OpId, Operation};

use crate::model::order::Orders;
use crate::model::permissions::{Act, Missing, Permission, Subject};
use crate::verdict::Example;
use crate::verdict::sentence::Sentence;

/// The maximum number of partitions named in one message.
const MAX_PARTITIONS_SHOWN: usize = 4;

/// A poll with its error.
pub(super) struct FailedPoll<'a> {
    history: &'a History,
    pub(super) op: &'a Operation,
    pub(super) error: &'a str,
    pub(super) code: Option<ErrorCode>,
    /// The offset after the last record returned, for each partition that may have caused the error.
    pub(super) positions: BTreeMap<NameId, Option<i64>>,
    /// The value of the record before each known position.
    last_values: BTreeMap<NameId, i64>,
}

impl FailedPoll<'_> {
    pub(super) fn has_unknown_position(&self) -> bool {
        self.positions.values().any(Option::is_none)
    }

    /// Returns a permission for `act` that covers one of the partitions during the poll.
    pub(super) fn permission<'a>(
        &self,
        orders: &'a Orders<'_>,
        act: Act,
    ) -> Option<&'a Arc<Permission>> {
        self.positions.keys().find_map(|partition| {
            let subject = Subject::Partition(self.history.key(*partition));
            orders.permissions.find(act, subject, self.op.invoked_ns..=self.op.completed_ns)
        })
    }

    /// Returns an election that can have dropped the records at one of the positions. A consumer may
    /// notice that at any later time, until it has read a record that was sent afterwards.
    pub(super) fn truncation<'a>(&self, orders: &'a Orders<'_>) -> Option<&'a Arc<Permission>> {
        let history = self.history;
        self.positions.iter().find_map(|(partition, position)| {
            let losses = orders.permissions.losses(history.key(*partition));
            // The fetch position is beyond any markers and aborted records.
            let since = |ns| losses.of_partition(Missing::sent(i64::MAX, ns, self.op.completed_ns));
            since(0)?;
            let last_read = position.and(self.last_values.get(partition));
            let mut sends =
                history.logs.get(*partition as usize).into_iter().flat_map(|it| &it.sends);
            let sent = sends.find(|it| Some(&it.value) == last_read);
            since(sent.map_or(0, |it| history.op(it.op).invoked_ns))
        })
    }

    /// Describes the poll. `problem` continues "a consumer".
    pub(super) fn describe(&self, problem: &str) -> Sentence {
        let names = self.positions.keys().map(|partition| self.history.key(*partition));
        let mut names: Vec<&str> = names.take(MAX_PARTITIONS_SHOWN).collect();
        names.extend((self.positions.len() > names.len()).then_some("another partition"));
        let process = &self.history.processes[self.op.process as usize];
        Sentence::new(format!("{}: consumer process {process} {problem}", names.join(" or ")))
            .at(self.op.completed)
            .then(format!(": {}", printable(self.error).trim_end_matches('.')))
    }

    pub(super) fn example(&self, problem: &str) -> Example {
        let only = self.positions.keys().next().filter(|_| self.positions.len() == 1);
        let key = only.map(|partition| self.history.key(*partition).to_owned());
        let text = format!("{}.", self.describe(problem));
        let example = Example { key, text, ..Example::default() };
        example.lines([self.op.completed])
    }
}

/// Within one operation, steps apply in this order.
enum Step<'a> {
    Read { partition: NameId, next: i64, value: i64 },
    Setup(&'a Change),
    Failure(&'a str),
}

/// Returns the positions at each of `failures`, in operation order.
pub(super) fn failed_polls<'a>(
    history: &'a History,
    failures: &[ClientError],
) -> Vec<FailedPoll<'a>> {
    if failures.is_empty() {
        return Vec::new();
    }
    let mut steps: BTreeMap<u32, Vec<(OpId, Step<'_>)>> =
        failures.iter().map(|it| (history.op(it.op).process, Vec::new())).collect();
    let uncommitted = (0..).zip(&history.transactions.uncommitted_polls);
    for (partition, log) in (0..).zip(&history.logs).chain(uncommitted) {
        for batch in &log.batches {
            if let Some(steps) = steps.get_mut(&history.op(batch.op).process)
                && let Some(last) = log.id_ranges(batch).last()
            {
                let (offset, value) = log.records[last.end as usize - 1];
                steps.push((
                    batch.op,
                    Step::Read { partition, next: offset.saturating_add(1), value },
                ));
            }
        }
    }
    for (process, steps) in &mut steps {
        let setups = history.setups.get(process).into_iter().flatten();
        steps.extend(setups.map(|setup| (setup.op, Step::Setup(&setup.change))));
    }
    for ClientError { op, text } in failures {
        let failure = Step::Failure(history.error_texts.get(*text));
        steps.entry(history.op(*op).process).or_default().push((*op, failure));
    }
    let mut polls: Vec<_> = steps.into_values().flat_map(|steps| replay(history, steps)).collect();
    polls.sort_by_key(|poll| poll.op.completed);
    polls
}

fn replay<'a>(history: &'a History, mut steps: Vec<(OpId, Step<'a>)>) -> Vec<FailedPoll<'a>> {
    steps.sort_by_key(|(op, _)| *op);
    let (mut positions, mut polls) = (BTreeMap::new(), Vec::new());
    let mut last_values = BTreeMap::new();
    for (op, step) in steps {
        match step {
            Step::Read { partition, next, value } => {
                positions.insert(partition, Some(next));
                last_values.insert(partition, value);
            }
            Step::Setup(Change::Assign { keys, .. }) => {
                positions = keys.iter().map(|key| (*key, None)).collect();
            }
            Step::Setup(Change::Rebalance { keys }) => {
                positions.extend(keys.iter().map(|key| (*key, None)));
            }
            Step::Setup(Change::Subscribe { .. } | Change::Crash) => {
                for position in positions.values_mut() {
                    *position = None;
                }
            }
            Step::Failure(error) => {
                let (op, code) = (history.op(op), ErrorCode::of(error));
                let positions = candidates(history, &positions, error);
                let last_values = last_values.clone();
                polls.push(FailedPoll { history, op, error, code, positions, last_values });
            }
        }
    }
    polls
}

fn candidates(
    history: &History,
    positions: &BTreeMap<NameId, Option<i64>>,
    error: &str,
) -> BTreeMap<NameId, Option<i64>> {
    let words = error.split(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c));
    let is_partition =
        |id: &NameId| history.logs.get(*id as usize).is_some_and(|it| !it.is_empty());
    let named = words.filter_map(|word| history.names.find(word.trim_end_matches('.')));
    let named: BTreeMap<_, _> =
        named.filter(is_partition).map(|id| (id, positions.get(&id).copied().flatten())).collect();
    if !named.is_empty() {
        named
    } else if positions.is_empty() {
        (0..).take(history.logs.len()).filter(is_partition).map(|id| (id, None)).collect()
    } else {
        positions.clone()
    }
}
