//! `producer-reorder`: two concurrent sends of one producer are in the log in the wrong order.
//!
//! A producer's sends are invoked in the order in which its library received them. The checker scans
//! a partition by offset and keeps, for each producer, the latest send so far. A record whose send
//! precedes that one is out of order.
//!
//! Only acknowledged sends count, and only at an offset where no other value was seen: a request that
//! timed out can be appended at any time, and a lost record has no place in the log. Sends that did
//! not overlap are left to `realtime-order`.
//!
//! An idempotent producer keeps its order unless it bumps its epoch. Any other producer keeps it only
//! on one connection and without retries.

use std::sync::Arc;

use history::ProducerValue;
use history::{At, Operation, Outcome};
use rustc_hash::FxHashMap;

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::epoch_bumps::{EpochBumps, UNREAD};
use crate::model::order::PartitionOrder;
use crate::model::permissions::{Act, Permission, Scope, Size, Subject};
use crate::model::producers::Producers;
use crate::verdict::Example;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;

pub(crate) const CHECKER: Checker =
    per_partition("producer-order", &[AnomalyKind::ProducerReorder], check);

/// An acknowledged record.
#[derive(Clone, Copy)]
struct Placed<'a> {
    offset: i64,
    value: i64,
    send: &'a Operation,
}

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    if order.history.producers.is_empty() {
        return;
    }
    let producers = Producers::new(order.history);
    let mut latest: FxHashMap<u64, Placed<'_>> = FxHashMap::default();
    let mut bumps = None;
    for record in (0..order.ranks()).filter_map(|rank| placed(order, rank)) {
        let Some(producer) = producers.of(record.send) else { continue };
        let overtaker = latest.entry(producer.value.producer).or_insert(record);
        if overtaker.send.invoked <= record.send.invoked {
            *overtaker = record;
        } else if overtaker.send.invoked < record.send.completed {
            let permission = if producer.value.idempotent {
                let bumps = bumps.get_or_insert_with(|| EpochBumps::new(order));
                if bumps.are_unread {
                    let found = example(order, producer.value.producer, record, *overtaker);
                    return findings
                        .unknown(Class::Safety, found.sentence().then(" ").then(UNREAD));
                }
                bumps.between((overtaker.offset, record.offset), record.send, Act::Reorder)
            } else {
                without_idempotence(order, producer, record.send)
            };
            findings.add_unless(permission.as_ref(), AnomalyKind::ProducerReorder, || {
                example(order, producer.value.producer, record, *overtaker)
            });
        }
    }
}

fn placed<'a>(order: &PartitionOrder<'a>, rank: u32) -> Option<Placed<'a>> {
    let value = order.at(rank);
    let (written, offset) = (order.writer(value)?, order.offset(rank));
    let send = order.history.op(written.op);
    let is_settled = send.outcome == Outcome::Ok
        && written.offset() == Some(offset)
        && order.is_read(value)
        && !order.conflicts.contains_key(&rank);
    is_settled.then_some(Placed { offset, value: written.value, send })
}

/// Returns the config or fault because of which `send` may have been retried or rerouted.
fn without_idempotence(
    order: &PartitionOrder<'_>,
    producer: &At<ProducerValue>,
    send: &Operation,
) -> Option<Arc<Permission>> {
    if producer.value.retries && producer.value.max_in_flight > 1 {
        let cause = "retries without idempotence, with several requests in flight";
        let scope = Scope::Partition(order.name().to_owned());
        let draft = Permission::draft(Act::Reorder, cause, scope, Size::Pending);
        return Some(Arc::new(draft.open("the config of a producer does not change")));
    }
    let in_flight = send.invoked_ns..=send.completed_ns;
    order.permissions.find(Act::Reorder, Subject::Partition(order.name()), in_flight).cloned()
}

fn example(
    order: &PartitionOrder<'_>,
    producer: u64,
    first: Placed<'_>,
    second: Placed<'_>,
) -> Example {
    let text = format!(
        "{}: producer {producer} sent value {} (index {}) before value {} (index {}), but they were \
         appended at offsets {} and {}.",
        order.name(),
        first.value,
        first.send.invoked,
        second.value,
        second.send.invoked,
        first.offset,
        second.offset
    );
    let both = [first, second];
    Example::new(order.name(), text)
        .offsets(both.map(|record| record.offset))
        .values(both.map(|record| record.value))
        .lines(both.iter().flat_map(|record| [record.send.invoked, record.send.completed]))
}
