//! Reports `wrong-deletion` for a replica whose log start offset passed a record without permission.
//!
//! The ledger decides only the final state of a record. It misses a record that a later leader
//! serves again, or that retention may remove by the end of the run. A consumer that fetched it in
//! between would still have lost its position. It also misses a record that only a follower has
//! deleted, which then has fewer copies than the topic guarantees.
//!
//! A record that may be removed at one time may also be missing at any later time. Each record is
//! therefore compared only with the first log start offset above it that a leader reported, and with
//! the first of each follower that reported one before that.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use history::Outcome;

use crate::checks::checker::{Checker, per_partition};
use crate::checks::findings::Findings;
use crate::model::order::PartitionOrder;
use crate::model::permissions::Missing;
use crate::model::removal::LogStart;
use crate::model::survival::queue::QueueEvidence;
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
    // The number of records that were compared with the leaders (`None`), and with each follower.
    let mut compared: BTreeMap<Option<&str>, u32> = BTreeMap::new();
    for LogStart { offset: start, index, time_ns, node, leads } in &order.removal.log_starts {
        let follower = (!leads).then_some(node.as_str());
        let first = compared.get(&None).max(compared.get(&follower)).copied().unwrap_or(0);
        let mut ranks = first..order.ranks_below(*start);
        compared.insert(follower, ranks.end);
        let excluded = ranks.find_map(|rank| {
            let (offset, value) = (order.offset(rank), order.at(rank));
            let send = order.writer_op(value)?;
            // A follower of an earlier leader may have deleted another record at this offset.
            if !leads && send.invoked_ns > *time_ns {
                return None;
            }
            // Other checkers report reused offsets and lost records.
            let is_excluded = !order.removal.permits(offset, Some(send), *time_ns)
                && (send.outcome == Outcome::Ok || order.is_read(value))
                && !order.has_conflict_at(offset)
                && !matches!(fate(&*evidence, (value, send)), Fate::Lost(_));
            is_excluded.then_some((offset, send))
        });
        let Some((offset, send)) = excluded else { continue };
        let losses = order.permissions.losses(name);
        let (role, permission) = if *leads {
            ("leader", losses.of_partition(Missing::new(offset, send.invoked_ns, *time_ns)))
        } else {
            let held_ns = last_held_ns(order, node, offset, *index).unwrap_or(send.invoked_ns);
            ("follower", losses.of(node, Missing::new(offset, held_ns, *time_ns)))
        };
        if let Some(permission) = permission {
            findings.waive(permission, AnomalyKind::WrongDeletion);
            continue;
        }
        findings.add_as(Class::Safety, AnomalyKind::WrongDeletion, Validity::False, || {
            let text = format!(
                "{name}: {role} {node} reported log start offset {start} (index {index}), but \
                 nothing permitted deleting offset {offset}."
            );
            Example { ops: vec![*index], ..Example::new(name, text).offsets([offset]) }
        });
    }
}

/// Returns when the last probe before event `index` was requested in which the log of `node` did not
/// start above `offset`.
fn last_held_ns(order: &PartitionOrder<'_>, node: &str, offset: i64, index: u64) -> Option<u64> {
    let history = order.history;
    let replica = (history.probed.find(order.name())?, history.probed.find(node)?);
    let earlier = &history.probes[..history.probes.partition_point(|it| it.index < index)];
    let held =
        earlier.iter().rfind(|it| (it.key, it.node) == replica && it.state.log_start <= offset);
    held.map(|probe| probe.asked_ns)
}
