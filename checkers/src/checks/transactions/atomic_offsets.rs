//! `torn-txn`: a transaction's offsets took effect, and its records did not.
//!
//! A fetched offset must come from some commit that was requested before the fetch returned. It is
//! a violation if each such commit is part of an indeterminate transaction that a later full
//! read proves to be aborted. `offset_commit` checks the opposite direction: it treats the offsets of a
//! transaction whose records were read as acknowledged.

use std::collections::BTreeMap;

use history::{CommitPhase, History, OpId, Outcome, Sent};

use crate::checks::checker::{Checker, overall};
use crate::checks::findings::Findings;
use crate::checks::transactions::torn_txn::complete_pass;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = overall("txn-offsets", &[AnomalyKind::TornTxn], check);

/// A group, a partition and an offset.
type Commit<'a> = (&'a str, &'a str, i64);

/// A commit in a transaction that was aborted.
struct Aborted<'a> {
    /// The index of the request.
    index: u64,
    /// A record of the transaction that a later full read lacks, and its partition.
    absent: (&'a str, &'a Sent),
    /// The index of the first request for the same offset that may have taken effect.
    repeated: u64,
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let absent = absent_records(orders, history);
    if absent.is_empty() {
        return;
    }
    let mut aborted: BTreeMap<Commit<'_>, Aborted<'_>> = BTreeMap::new();
    let mut others = Vec::new();
    for (op, event) in &history.transactions.offsets {
        let (group, index) = (event.value.group.as_str(), event.index);
        if let Some(absent) = absent.get(op).copied() {
            for (partition, offset) in &event.value.offsets {
                let first = Aborted { index, absent, repeated: u64::MAX };
                aborted.entry((group, partition, *offset)).or_insert(first);
            }
        } else if history.op(*op).outcome != Outcome::Fail {
            others.push((group, &event.value.offsets, index));
        }
    }
    let requests = history.commits.iter().filter(|event| event.value.phase == CommitPhase::Asked);
    others.extend(requests.map(|it| (it.value.group.as_str(), &it.value.offsets, it.index)));
    for (group, offsets, index) in others {
        for (partition, offset) in offsets {
            if let Some(commit) = aborted.get_mut(&(group, partition, *offset)) {
                commit.repeated = commit.repeated.min(index);
            }
        }
    }
    for fetch in &history.committed {
        for (partition, offset) in &fetch.value.offsets {
            let Some(offset) = *offset else { continue };
            let key = (fetch.value.group.as_str(), partition.as_str(), offset);
            let is_only_source = |it: &Aborted<'_>| (it.index..it.repeated).contains(&fetch.index);
            // Later fetches usually return the same offset.
            if aborted.get(&key).is_some_and(is_only_source)
                && let Some(commit) = aborted.remove(&key)
            {
                findings.add(AnomalyKind::TornTxn, Validity::False, || {
                    example(history, key, &commit, fetch.index)
                });
            }
        }
    }
}

/// Returns an absent record for each indeterminate transaction of which no record was read.
fn absent_records<'a>(
    orders: &Orders<'a>,
    history: &History,
) -> BTreeMap<OpId, (&'a str, &'a Sent)> {
    let mut absent = BTreeMap::new();
    if history.transactions.offsets.is_empty() {
        return absent;
    }
    for order in &orders.transactional {
        for (sent, op) in order.log.sends.iter().zip(&order.send_ops) {
            if op.outcome == Outcome::Info
                && !orders.seen_txns.contains(sent.op)
                && complete_pass(order, sent).is_some()
            {
                absent.entry(sent.op).or_insert((order.name(), sent));
            }
        }
    }
    absent
}

fn example(history: &History, commit: Commit<'_>, aborted: &Aborted<'_>, fetch: u64) -> Example {
    let ((group, partition, offset), (output, sent)) = (commit, aborted.absent);
    let txn = history.op(sent.op);
    let text = format!(
        "{partition}: partial transaction (index {}): OffsetFetch returned its offset {offset} for \
         group {group} (index {fetch}), but a later full read of {output} lacks its value {}.",
        txn.completed, sent.value
    );
    Example::new(partition, text)
        .offsets([offset])
        .values([sent.value])
        .lines([txn.invoked, txn.completed])
        .lines([aborted.index, fetch].into_iter().filter_map(|index| u32::try_from(index).ok()))
}
