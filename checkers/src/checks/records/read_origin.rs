//! Checks that each record was sent before it was read: `read-before-send` and `no-writer`.
//!
//! A value that nobody sent is a violation only if the history has every send to its topic.
//! Otherwise it makes the verdict unknown, because another writer may have sent it.

use std::cell::LazyCell;

use history::{History, Outcome, Unrecorded};

use super::aborted_read;
use super::record_integrity::has_shared_topics;
use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::capabilities::is_unmanaged;
use crate::model::order::{PartitionOrder, Record, recorded_txn};
use crate::model::permissions::late_requests::late_records;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    per_partition("read-origin", &[AnomalyKind::NoWriter, AnomalyKind::ReadBeforeSend], check);

pub(crate) fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    let mut validity = None;
    let late = LazyCell::new(|| late_records(order.history, order.name()));
    for value in order.value_ids() {
        if order.writer_summary(value).is_none() && order.is_read(value) {
            let offset = order.span(value).map(|(_, last)| order.offset(last));
            if let Some(permission) = offset.and_then(|offset| late.get(&offset)) {
                findings.waive(permission, AnomalyKind::NoWriter);
                continue;
            }
            let valid = *validity.get_or_insert_with(|| {
                if has_every_send(order.history) { Validity::False } else { Validity::Unknown }
            });
            findings.add(AnomalyKind::NoWriter, valid, || aborted_read::example(order, value));
        }
    }
    // The lines of client logs are ordered by the clocks of different hosts, and the writer of a
    // value that was sent twice is ambiguous.
    if order.history.source.info.client_logs.is_some() || !order.resent.is_empty() {
        return;
    }
    for id in order.record_ids() {
        let sent = order.sent(id);
        if let Some(read) = order.first_read_index(id).filter(|read| *read < sent) {
            findings.add(AnomalyKind::ReadBeforeSend, Validity::False, || {
                example(order, order.record(id), read, sent)
            });
        }
    }
}

/// Returns true if only the recorded sends can have written to the run's topics.
fn has_every_send(history: &History) -> bool {
    let is_shared = has_shared_topics(history)
        || (is_unmanaged(history) && history.omits(Unrecorded::TopicOrigin));
    // Only the completion of a transaction lists its sends. Open operations come last.
    let open = history.operations.iter().rev();
    let mut open = open.take_while(|op| op.outcome == Outcome::Open);
    history.run_config.is_some()
        && !is_shared
        && !open.any(|op| Some(op.function) == recorded_txn(history))
        // A send to a deleted topic may reach its successor.
        && history.deleted.is_empty()
}

fn example(order: &PartitionOrder<'_>, record: Record, read: u32, sent: u32) -> Example {
    let (name, offset, value) =
        (order.name(), order.offset(record.rank), order.value(record.value));
    let text = format!(
        "{name}: value {value} was consumed at offset {offset} (index {read}) before it was sent \
         (index {sent})."
    );
    Example::new(name, text).offsets([offset]).values([value]).lines([read, sent])
}
