//! Reports `wrong-compaction` for a read that ends with the value of a key that was deleted.
//!
//! Compaction removes a tombstone only `delete.retention.ms` after the values of its key. A pass that
//! returns such a value, and then goes beyond the tombstone without returning it, is therefore wrong,
//! unless it took so long that the cleaner can have removed both in between. That excuse holds once:
//! a pass that starts after such a one has ended cannot get the value again.
//!
//! Only a key's last record counts, because a later one lets the cleaner remove the tombstone at once.

use std::collections::BTreeMap;

use history::{Operation, Outcome, topic_of};

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::compaction::{assumed_tombstone_retention_ms, tombstone_retention_ms};
use crate::model::order::passes::{Pass, Start};
use crate::model::order::{PartitionOrder, Record, ValueId};
use crate::model::permissions::{Missing, due_ns};
use crate::model::survival::client_logs::is_timed;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    per_partition("deleted-keys", &[AnomalyKind::WrongCompaction], check);

/// A committed tombstone that no record of its key can follow.
struct Deletion<'a> {
    key: &'a str,
    tombstone: Record,
    send: &'a Operation,
}

/// A pass that returned a deleted value and skipped its tombstone.
struct Revival<'a> {
    value: Record,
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
    let (deletions, deleted) = deletions(order);
    if deletions.is_empty() {
        return;
    }
    let mut revivals: BTreeMap<usize, Vec<Revival<'_>>> = BTreeMap::new();
    for pass in order.passes() {
        for (deletion, revival) in revivals_in(order, pass, &deletions, &deleted) {
            revivals.entry(deletion).or_default().push(revival);
        }
    }
    for (deletion, revivals) in revivals {
        let first_ns = revivals.iter().map(|it| it.polls[1].completed_ns).min();
        let is_wrong = |it: &&Revival<'_>| {
            let due_ns = due_ns(it.earliest_ns, retention_ms);
            it.polls[1].completed_ns < order.removal.skew.earliest(it.earliest_ns, due_ns)
                || first_ns < Some(it.earliest_ns)
        };
        if let Some(revival) = revivals.iter().find(is_wrong) {
            report(order, &deletions[deletion], revival, retention_ms, findings);
        }
    }
}

/// Returns the deletions in offset order, and for each deleted value the position of its deletion.
fn deletions<'a>(order: &PartitionOrder<'a>) -> (Vec<Deletion<'a>>, BTreeMap<ValueId, usize>) {
    let mut keys: BTreeMap<&str, Vec<(ValueId, bool)>> = BTreeMap::new();
    for group in order.history.keyed_records.iter().filter(|it| it.partition == order.name()) {
        let values = group.values.iter().filter_map(|value| order.value_id(*value));
        keys.entry(&group.key).or_default().extend(values.map(|it| (it, group.tombstones)));
    }
    let mut found: Vec<_> = keys
        .iter()
        .filter_map(|(key, records)| Some((deletion(order, key, records)?, records)))
        .collect();
    found.sort_by_key(|(it, _)| it.tombstone.rank);
    let deleted = found.iter().enumerate().flat_map(|(position, (_, records))| {
        records.iter().filter(|(_, is_tombstone)| !is_tombstone).map(move |it| (it.0, position))
    });
    let deleted = deleted.collect();
    (found.into_iter().map(|it| it.0).collect(), deleted)
}

fn deletion<'a>(
    order: &PartitionOrder<'a>,
    key: &'a str,
    records: &[(ValueId, bool)],
) -> Option<Deletion<'a>> {
    let has_failed = |value| order.writer_op(value).is_some_and(|it| it.outcome == Outcome::Fail);
    // A record at an unknown offset may be the last.
    let rank = |value| order.span(value).map_or(u32::MAX, |(_, highest)| highest);
    let written = records.iter().filter(|(value, _)| !has_failed(*value));
    let &(value, is_tombstone) = written.max_by_key(|(value, _)| rank(*value))?;
    let (tombstone, send) = (Record { rank: order.span(value)?.1, value }, order.writer_op(value)?);
    let is_exempt = order.history.exempt.iter().any(|range| {
        range.key == order.name() && (range.first..=range.last).contains(&order.value(value))
    });
    let is_committed = if is_from_client_logs(order) {
        // Another member of the reader's group may have consumed it.
        send.outcome == Outcome::Ok && !order.is_read(value)
    } else {
        order.is_read(value)
            || (send.outcome == Outcome::Ok && order.history.has_acks_all && !is_exempt)
    };
    (is_tombstone && is_committed && !order.has_conflict_at(order.offset(tombstone.rank)))
        .then_some(Deletion { key, tombstone, send })
}

const fn is_from_client_logs(order: &PartitionOrder<'_>) -> bool {
    order.history.source.info.client_logs.is_some()
}

/// Returns the revivals in `pass`, each with the position of its deletion.
fn revivals_in<'a>(
    order: &PartitionOrder<'a>,
    pass: &Pass,
    deletions: &[Deletion<'_>],
    deleted: &BTreeMap<ValueId, usize>,
) -> Vec<(usize, Revival<'a>)> {
    let mut awaiting: BTreeMap<usize, (Record, &Operation)> = BTreeMap::new();
    let mut found = Vec::new();
    for batch in pass.batches.iter().map(|position| &order.log.batches[*position as usize]) {
        let poll = order.batch_op(batch);
        for record in order.log.ids(batch).map(|id| order.record(id)) {
            while let Some(next) = awaiting.first_entry()
                && deletions[*next.key()].tombstone.rank <= record.rank
            {
                let (deletion, (value, first)) = next.remove_entry();
                if deletions[deletion].tombstone.rank < record.rank {
                    let earliest_ns = earliest_fetch_ns(order, pass, value, first);
                    found.push((deletion, Revival { value, polls: [first, poll], earliest_ns }));
                }
            }
            if let Some(deletion) = deleted.get(&record.value) {
                awaiting.insert(*deletion, (record, poll));
            }
        }
    }
    found
}

/// A client fetches ahead of its polls. Client logs show only when it processed the record.
fn earliest_fetch_ns(
    order: &PartitionOrder<'_>,
    pass: &Pass,
    record: Record,
    poll: &Operation,
) -> u64 {
    let sent_ns = order.writer_op(record.value).map_or(0, |it| it.invoked_ns);
    match pass.start {
        _ if is_from_client_logs(order) => poll.completed_ns,
        Start::Beginning(seek) => order.history.op(seek).invoked_ns.max(sent_ns),
        Start::Unspecified | Start::Unknown => sent_ns,
    }
}

fn report(
    order: &PartitionOrder<'_>,
    &Deletion { key, tombstone, send }: &Deletion<'_>,
    &Revival { value, polls, .. }: &Revival<'_>,
    retention_ms: u64,
    findings: &mut Findings,
) {
    let (name, offsets) = (order.name(), [value, tombstone].map(|it| order.offset(it.rank)));
    let example = |caveat: &str| {
        let text = format!(
            "{name}: key {key} was deleted at offset {} (index {}), but a consumer read its value {} \
             at offset {} (index {}), and then got no tombstone, with \
             delete.retention.ms={retention_ms}.{caveat}",
            offsets[1],
            send.completed,
            order.value(value.value),
            offsets[0],
            polls[0].completed,
        );
        let example = Example::new(name, text).offsets(offsets).values([order.value(value.value)]);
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
