//! Checks the polls of `read_uncommitted` consumers. They may return aborted records, but must
//! return every record once, at its offset and in order.

use history::{KeyLog, Outcome};

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::checks::records::aborted_read::{self};
use crate::checks::records::{
    duplicate, inconsistent_offsets, poll_order, read_origin, start_position,
};
use crate::model::compaction::may_rewrite;
use crate::model::order::{PartitionOrder, ValueId};
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind;

pub(crate) const CHECKER: Checker = per_partition(
    "read-uncommitted",
    &[
        AnomalyKind::DirtyRead,
        AnomalyKind::Duplicate,
        AnomalyKind::G1a,
        AnomalyKind::NoWriter,
        AnomalyKind::ReadBeforeSend,
        AnomalyKind::InconsistentOffsets,
        AnomalyKind::PollSkip,
        AnomalyKind::NonmonotonicPoll,
        AnomalyKind::IntPollSkip,
        AnomalyKind::IntNonmonotonicPoll,
    ],
    check,
);

fn check(committed: &PartitionOrder<'_>, findings: &mut Findings) {
    let polls = committed.history.transactions.uncommitted_polls.get(committed.id() as usize);
    let Some(polls) = polls.filter(|polls| !polls.is_empty()) else { return };
    let mut log: KeyLog = polls.clone();
    log.sends.clone_from(&committed.log.sends);
    let mut order = committed.with_log(&log);
    if may_rewrite(order.history, order.name()) {
        // The log cleaner removes the records of aborted transactions, whatever their keys.
        for value in committed.value_ids().filter(|value| !committed.is_committed(*value)) {
            if let Some(txn) =
                committed.writer_op(value).filter(|_| committed.is_transactional(value))
            {
                order.removal.permit_compaction(txn);
            }
        }
    }
    poll_order::check(&order, findings);
    start_position::check(&order, committed, findings);
    read_origin::check(&order, findings);
    let copies = |order: &PartitionOrder<'_>, value| {
        order.span(value).map(|(first, last)| (order.offset(first), order.offset(last)))
    };
    let is_unreported = |value: &ValueId| {
        let known = committed.value_id(order.value(*value));
        copies(&order, *value) != known.and_then(|known| copies(committed, known))
    };
    duplicate::check_values(&order, order.value_ids().filter(is_unreported), findings);
    for rank in order.conflicts.keys() {
        if !committed.has_conflict_at(order.offset(*rank)) {
            inconsistent_offsets::report(&order, *rank, findings);
        }
    }
    for value in order.value_ids().filter(|value| order.is_read(*value)) {
        let example = || aborted_read::example(&order, value);
        match order.writer_summary(value).map(|op| op.outcome) {
            Some(Outcome::Fail) if order.is_transactional(value) => {
                findings.add(AnomalyKind::DirtyRead, Validity::True, || {
                    let mut example = example();
                    example.text.pop();
                    example.text += "; allowed because the consumer uses read_uncommitted.";
                    example
                });
            }
            Some(Outcome::Fail) => findings.add(AnomalyKind::G1a, Validity::False, example),
            _ => {}
        }
    }
}
