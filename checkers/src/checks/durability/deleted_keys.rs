//! Reports `wrong-compaction` for a read that ends with the value of a key that was deleted.
//!
//! Compaction removes a tombstone only `delete.retention.ms` after the values of its key. A pass that
//! returns such a value, and then goes beyond the tombstone without returning it, is therefore wrong,
//! unless it took so long that the cleaner can have removed both in between. That excuse holds once:
//! a pass that starts after such a one has ended cannot get the value again.
//!
//! `model/compaction/table.rs` finds the passes that skip a tombstone.

use std::collections::BTreeMap;

use history::{Operation, topic_of};

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::compaction::sends::{KeyedRecord, key_table};
use crate::model::compaction::table::{self, Seen};
use crate::model::compaction::{assumed_tombstone_retention_ms, tombstone_retention_ms};
use crate::model::order::passes::{Pass, Start};
use crate::model::order::{PartitionOrder, ValueId};
use crate::model::permissions::{Missing, due_ns};
use crate::model::removal::Write;
use crate::model::survival::client_logs::is_timed;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    per_partition("deleted-keys", &[AnomalyKind::WrongCompaction], check);

/// A pass that returned a deleted value and skipped its tombstone.
struct Revival<'a> {
    key: &'a str,
    value: ValueId,
    /// The offsets of the value and of the tombstone.
    offsets: [i64; 2],
    /// The send of the tombstone.
    send: &'a Operation,
    /// The polls that returned the value, and the first record after the tombstone.
    polls: [&'a Operation; 2],
    /// A time before which the pass had not fetched the value.
    earliest_ns: u64,
}

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let (history, topic) = (order.history, topic_of(order.name()));
    let retention_ms = tombstone_retention_ms(history, topic);
    let Some(retention_ms) =
        retention_ms.or_else(|| assumed_tombstone_retention_ms(history, topic))
    else {
        return;
    };
    let expires_ns = |ns| order.removal.skew.earliest(ns, due_ns(ns, retention_ms));
    for revivals in revivals(order, expires_ns).into_values() {
        let first_ns = revivals.iter().map(|it| it.polls[1].completed_ns).min();
        let is_wrong = |it: &&Revival<'_>| {
            it.polls[1].completed_ns < expires_ns(it.earliest_ns) || first_ns < Some(it.earliest_ns)
        };
        if let Some(revival) = revivals.iter().find(is_wrong) {
            report(order, revival, retention_ms, findings);
        }
    }
}

/// Returns the revivals in all passes, by the offset of their tombstone.
fn revivals<'a>(
    order: &PartitionOrder<'a>,
    expires_ns: impl Fn(u64) -> u64,
) -> BTreeMap<i64, Vec<Revival<'a>>> {
    let mut found: BTreeMap<i64, Vec<Revival<'a>>> = BTreeMap::new();
    let table = key_table(order.history, (order.name(), order.log), u64::MAX, expires_ns);
    if !table.has_deletions() {
        return found;
    }
    let keys: BTreeMap<i64, (&str, bool)> = table
        .versions()
        .map(|(key, it)| (it.source.value, (key, it.source.is_tombstone)))
        .collect();
    let read = |pass: &Pass| -> Vec<_> {
        let batches = pass.batches.iter().map(|position| &order.log.batches[*position as usize]);
        let records = batches.flat_map(|it| order.log.ids(it).map(move |id| (id, it)));
        let seen = records.map(|(id, batch)| {
            let (record, poll) = (order.record(id), order.batch_op(batch));
            let key = keys.get(&order.value(record.value)).copied();
            let seen = Seen::new(order.offset(record.rank), key, (record.value, poll));
            Seen { time_ns: poll.completed_ns, ..seen }
        });
        seen.collect()
    };
    let mut reads_ns: BTreeMap<i64, Vec<u64>> = BTreeMap::new();
    if is_from_client_logs(order) {
        let all = order.passes().iter().flat_map(read);
        for seen in all.filter(|it| matches!(it.record, Some((_, true)))) {
            reads_ns.entry(seen.offset).or_default().push(seen.time_ns);
        }
    }
    for pass in order.passes() {
        let revivals = table.revivals(read(pass)).into_iter();
        let revivals = revivals.filter_map(|it| Revival::new(order, pass, &it));
        for revival in revivals.filter(|it| !it.has_other_cause(order, &reads_ns)) {
            found.entry(revival.offsets[1]).or_default().push(revival);
        }
    }
    found
}

impl<'a> Revival<'a> {
    fn new(
        order: &PartitionOrder<'a>,
        pass: &Pass,
        found: &table::Revival<&'a str, KeyedRecord<'a>, (ValueId, &'a Operation)>,
    ) -> Option<Self> {
        let (value, poll) = found.value.source;
        let sent_ns = order.writer_op(value).map_or(0, |it| it.invoked_ns);
        // A client fetches ahead of its polls. Client logs show only when it processed the record.
        let earliest_ns = match pass.start {
            _ if is_from_client_logs(order) => poll.completed_ns,
            Start::Beginning(seek) => order.history.op(seek).invoked_ns.max(sent_ns),
            Start::Unspecified | Start::Unknown => sent_ns,
        };
        Some(Self {
            key: found.key,
            value,
            offsets: [found.value.offset, found.tombstone.offset],
            send: found.tombstone.source.send?,
            polls: [poll, found.passed.source.1],
            earliest_ns,
        })
    }

    /// Returns true if the tombstone was replaced, may have been deleted with a prefix of the log,
    /// or went to another member of the reader's group. `reads_ns` has the times at which client
    /// logs show a read of each tombstone.
    fn has_other_cause(
        &self,
        order: &PartitionOrder<'_>,
        reads_ns: &BTreeMap<i64, Vec<u64>>,
    ) -> bool {
        let (offset, [from_ns, to_ns]) = (self.offsets[1], self.polls.map(|it| it.completed_ns));
        let logs = order.history.source.info.client_logs.as_ref();
        let skew_ns = logs.map_or(0, |it| it.max_skew_ns);
        let between = from_ns.saturating_sub(skew_ns)..=to_ns.saturating_add(skew_ns);
        let write =
            Write { offset: Some(offset), sent_ns: self.send.invoked_ns, ..Write::default() };
        order.has_conflict_at(offset)
            || order.removal.covering(write, to_ns).is_some()
            || reads_ns.get(&offset).is_some_and(|all| all.iter().any(|it| between.contains(it)))
    }
}

const fn is_from_client_logs(order: &PartitionOrder<'_>) -> bool {
    order.history.source.info.client_logs.is_some()
}

fn report(
    order: &PartitionOrder<'_>,
    &Revival { key, value, offsets, send, polls, .. }: &Revival<'_>,
    retention_ms: u64,
    findings: &mut Findings,
) {
    let name = order.name();
    let example = |caveat: &str| {
        let text = format!(
            "{name}: key {key} was deleted at offset {} (index {}), but a consumer read its value {} \
             at offset {} (index {}), and then got no tombstone, with \
             delete.retention.ms={retention_ms}.{caveat}",
            offsets[1],
            send.completed,
            order.value(value),
            offsets[0],
            polls[0].completed,
        );
        let example = Example::new(name, text).offsets(offsets).values([order.value(value)]);
        example.lines([send.completed, polls[0].completed, polls[1].completed])
    };
    if is_from_client_logs(order) && !polls.iter().all(|it| is_timed(order, it.completed)) {
        let caveat = " The reads have no times, so they may have taken longer than that.";
        return findings.add(AnomalyKind::WrongCompaction, Validity::Unknown, || example(caveat));
    }
    let missing = Missing::new(offsets[1], send.invoked_ns, polls[1].completed_ns);
    let loss = order.permissions.losses(name).of_partition(missing);
    findings.add_unless(loss, AnomalyKind::WrongCompaction, || example(""));
}
