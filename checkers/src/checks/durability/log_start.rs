//! Reports `wrong-deletion` for a leader whose log start offset passed a record without permission.
//!
//! The ledger decides only the final state of a record. It misses a record that a later leader
//! serves again, or that retention may remove by the end of the run. A consumer that fetched it in
//! between would still have lost its position.
//!
//! A record that may be removed at one time may also be missing at any later time. Each record is
//! therefore compared only with the first log start offset above it.

use std::cell::LazyCell;

use history::Outcome;

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::order::PartitionOrder;
use crate::model::permissions::{Act, Subject};
use crate::model::survival::queue::QueueEvidence;
use crate::model::survival::removal::LogStart;
use crate::model::survival::{Fate, fate};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = Checker {
    is_gray_box: true,
    ..per_partition("leader-log-start", &[AnomalyKind::WrongDeletion], check)
};

fn check(order: &PartitionOrder<'_>, findings: &mut Findings) {
    // Only the run's config shows which retention applies.
    if order.history.run_config.is_none() {
        return;
    }
    let (name, evidence) = (order.name(), LazyCell::new(|| QueueEvidence::new(order)));
    let mut compared = 0;
    for LogStart { offset: start, index, time_ns, leader } in &order.removal.leader_starts {
        let mut ranks = compared..order.ranks_below(*start);
        compared = ranks.end;
        let excluded = ranks.find_map(|rank| {
            let (offset, value) = (order.offset(rank), order.at(rank));
            let send = order.writer_op(value)?;
            // Other checkers report reused offsets and lost records.
            let is_excluded = !order.removal.permits(offset, Some(send), *time_ns)
                && (send.outcome == Outcome::Ok || order.is_read(value))
                && !order.has_conflict_at(offset)
                && !matches!(fate(&*evidence, (value, send)), Fate::Lost(_));
            is_excluded.then_some((offset, send))
        });
        let Some((offset, send)) = excluded else { continue };
        let (subject, during_ns) = (Subject::Partition(name), send.invoked_ns..=*time_ns);
        if let Some(permission) = order.permissions.find(Act::LoseCommitted, subject, during_ns) {
            findings.waive(permission, AnomalyKind::WrongDeletion);
            continue;
        }
        findings.add_as(Class::Safety, AnomalyKind::WrongDeletion, Validity::False, || {
            let text = format!(
                "{name}: leader {leader} reported log start offset {start} (index {index}), but \
                 nothing permitted deleting offset {offset}."
            );
            Example { ops: vec![*index], ..Example::new(name, text).offsets([offset]) }
        });
    }
}
