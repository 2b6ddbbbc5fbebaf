//! `duplicate`: one value at two or more offsets of a partition.
//!
//! Brokers detect retried batches by their sequence numbers. A producer that bumps its epoch
//! renumbers all pending records, including those that may already be written. librdkafka does this
//! for all partitions when one has a sequence gap. Duplicates across an epoch bump are therefore
//! allowed, except in a transaction, which such a bump aborts.

use history::Capability;

use super::checker::{Checker, lacks, per_partition};
use crate::anomaly::AnomalyKind;
use crate::class::Class;
use crate::findings::Findings;
use crate::order::{PartitionOrder, ValueId};
use crate::verdict::{Example, Validity};

pub(super) const CHECKER: Checker = per_partition("duplicate", &[AnomalyKind::Duplicate], check);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let mut renumbered: Option<Vec<i64>> = None;
    for value in order.value_ids() {
        if order.span(value).is_none_or(|(first, last)| first == last) {
            continue;
        }
        if order.is_transactional(value) {
            findings.add(AnomalyKind::Duplicate, Validity::False, || example(order, value, false));
            continue;
        }
        if lacks(order.history, Capability::KafkaDiskFormat)
            && order.bounds.iter().all(|bounds| bounds.value.epoch_bumps.is_none())
        {
            let text = example(order, value, false).text;
            let reason = format!("{text} The producer epochs that may allow this were not read.");
            return findings.unknown(Class::Safety, reason);
        }
        let renumbered = renumbered.get_or_insert_with(|| epoch_bump_offsets(order));
        let is_allowed = !renumbered.is_empty() && spans_epoch_bumps(order, value, renumbered);
        let validity = if is_allowed { Validity::True } else { Validity::False };
        findings.add(AnomalyKind::Duplicate, validity, || example(order, value, is_allowed));
    }
}

/// Returns the ranks at which `value` occurs.
fn ranks(order: &PartitionOrder<'_>, value: ValueId) -> impl Iterator<Item = u32> {
    let (first, last) = order.span(value).unwrap_or_default();
    (first..=last).filter(move |rank| {
        let others = order.conflicts.get(rank);
        order.at(*rank) == value || others.is_some_and(|all| all.contains(&value))
    })
}

/// Returns true if a producer epoch bump separates every two consecutive copies of `value`.
fn spans_epoch_bumps(order: &PartitionOrder<'_>, value: ValueId, renumbered: &[i64]) -> bool {
    let offsets: Vec<i64> = ranks(order, value).map(|rank| order.offset(rank)).collect();
    offsets.windows(2).all(|pair| {
        let between = pair[0] + 1..=pair[1];
        renumbered.iter().any(|offset| between.contains(offset))
    })
}

/// Returns the offsets of the producer epoch bumps found on disk or with Fetch.
fn epoch_bump_offsets(order: &PartitionOrder<'_>) -> Vec<i64> {
    let disks = order.history.disks.iter().filter(|disk| disk.value.key == order.name());
    let fetched = order.bounds.iter().filter_map(|bounds| bounds.value.epoch_bumps.as_ref());
    disks.map(|disk| &disk.value.renumbered).chain(fetched).flatten().copied().collect()
}

fn example(order: &PartitionOrder<'_>, value: ValueId, is_allowed: bool) -> Example {
    let copies: Vec<(i64, u32)> = ranks(order, value)
        .filter_map(|rank| Some((order.offset(rank), order.first_observation(rank, value)?)))
        .collect();
    let listed: Vec<String> =
        copies.iter().map(|(offset, line)| format!("{offset} (index {line})")).collect();
    let number = order.value(value);
    let allowed = if is_allowed {
        "; allowed because a producer epoch bump separates the copies"
    } else {
        ""
    };
    let text = format!(
        "{}: value {number} was sent once but appears at offsets {}{allowed}.",
        order.name(),
        listed.join(", ")
    );
    Example::new(order.name(), text)
        .offsets(copies.iter().map(|(offset, _)| *offset))
        .values([number])
        .lines(copies.iter().map(|(_, line)| *line))
}
