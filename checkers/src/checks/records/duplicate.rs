//! `duplicate`: one value at two or more offsets of a partition.
//!
//! Two copies are allowed only if the producer bumped its epoch between them while the send was
//! pending (`epoch_bumps.rs`). A send is never appended again after its acknowledgement, and a
//! bump aborts a transaction.

use std::cell::LazyCell;
use std::sync::Arc;

use history::{Capability, Outcome};

use super::{MAX_LISTED, listed};
use crate::algorithms::range_max::RangeMax;
use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::capabilities::lacks;
use crate::model::epoch_bumps::{EpochBumps, UNREAD};
use crate::model::order::{PartitionOrder, ValueId};
use crate::model::permissions::{Act, Permission};
use crate::model::producer_expiry::ExpiredRetries;
use crate::model::producers::Producers;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;

pub(crate) const CHECKER: Checker = per_partition("duplicate", &[AnomalyKind::Duplicate], check);

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    check_values(order, order.value_ids(), findings);
}

pub(crate) fn check_values(
    order: &PartitionOrder<'_>,
    values: impl Iterator<Item = ValueId>,
    findings: &mut Findings,
) {
    let mut bumps = None;
    let expired = LazyCell::new(|| {
        ExpiredRetries::new(order.history, order.history.names.find(order.name())?)
    });
    let producers = LazyCell::new(|| Producers::new(order.history));
    let invocations = LazyCell::new(|| invocations(order));
    for value in values.filter(|value| order.span(*value).is_some_and(|(low, high)| low < high)) {
        let offsets: Vec<i64> = order.copies(value).map(|rank| order.offset(rank)).collect();
        let mut permission = None;
        let was_pending = may_be_resent(order, &invocations, value);
        if was_pending {
            let bumps = bumps.get_or_insert_with(|| EpochBumps::new(order));
            if bumps.are_unread
                || (lacks(order.history, Capability::KafkaDiskFormat)
                    && order.bounds.iter().all(|bounds| bounds.value.epoch_bumps.is_none()))
            {
                let observed = example(order, value).sentence();
                findings.unknown(Class::Safety, observed.then(" ").then(UNREAD));
                continue;
            }
            permission = separating_bump(order, bumps, value, &offsets);
        }
        if permission.is_none() {
            let producer = order.writer_op(value).and_then(|send| producers.of(send));
            let config = if producer.is_some_and(|it| !it.value.idempotent && it.value.retries) {
                was_pending.then(|| "enable.idempotence=false".to_owned())
            } else {
                let retries = (*expired)
                    .as_ref()
                    .filter(|it| offsets.get(1..).is_some_and(|copies| it.explain(copies)));
                retries.map(|it| it.config.clone())
            };
            if let Some(config) = config {
                *findings.ledger.expected_duplicates.entry(config).or_default() += 1;
            }
        }
        findings.add_unless(permission.as_ref(), AnomalyKind::Duplicate, || example(order, value));
    }
}

/// Returns the invocation index of the send at each rank, unless that is unknown or ambiguous.
fn invocations(order: &PartitionOrder<'_>) -> RangeMax<Option<u32>> {
    let invoked = |rank| {
        let send = order.writer_summary(order.at(rank));
        send.filter(|_| !order.conflicts.contains_key(&rank)).map(|it| it.invoked)
    };
    RangeMax::new(&(0..order.ranks()).map(invoked).collect::<Vec<_>>())
}

/// Returns true if the send may have been pending when its last copy was appended. It was not if a
/// record before that copy was sent after the acknowledgement.
fn may_be_resent(
    order: &PartitionOrder<'_>,
    invocations: &RangeMax<Option<u32>>,
    value: ValueId,
) -> bool {
    let Some((send, (first, last))) = order.writer_op(value).zip(order.span(value)) else {
        return false;
    };
    let latest = invocations.of(first as usize..last as usize).flatten();
    !order.is_transactional(value)
        && (send.outcome != Outcome::Ok || latest.is_none_or(|invoked| invoked < send.completed))
}

/// Returns the last bump, if one separates every two consecutive copies of `value`.
fn separating_bump(
    order: &PartitionOrder<'_>,
    bumps: &EpochBumps<'_>,
    value: ValueId,
    offsets: &[i64],
) -> Option<Arc<Permission>> {
    let send = order.writer_op(value)?;
    let each = offsets.windows(2).map(|it| bumps.between((it[0], it[1]), send, Act::RepeatRecords));
    each.collect::<Option<Vec<_>>>()?.pop()
}

fn example(order: &PartitionOrder<'_>, value: ValueId) -> Example {
    let copies: Vec<(i64, u32)> = order
        .copies(value)
        .take(MAX_LISTED)
        .filter_map(|rank| Some((order.offset(rank), order.first_observation(rank, value)?)))
        .collect();
    let number = order.value(value);
    let text = format!(
        "{}: value {number} was sent once but appears at offsets {}.",
        order.name(),
        listed(&copies, order.copies(value).count())
    );
    Example::new(order.name(), text)
        .offsets(copies.iter().map(|(offset, _)| *offset))
        .values([number])
        .lines(copies.iter().map(|(_, line)| *line))
}
