//! Finds a stale ELR in the probes that the controller's record does not cover (R30).
//!
//! A probe has the ISR and the ELR of one committed state, but not the `min.insync.replicas` of that
//! state. The rule therefore uses the highest value that the topic ever had, and applies only if the
//! history has all of them.

use std::collections::BTreeSet;

use history::decision::MIN_ISR;
use history::{History, ReplicaState};

use super::rule::Rule;
use crate::checks::findings::Findings;
use crate::model::order::Orders;

pub(super) fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.reported_configs.iter().any(|it| it.value.name == MIN_ISR && it.value.differs()) {
        return;
    }
    for log in &orders.replicas {
        let Some(min_isr) = highest_min_isr(history, log.name) else { continue };
        let mut reported = BTreeSet::new();
        for (node, probe) in log.probes_from(orders.decisions.known_until_ns) {
            if let ReplicaState { isr, elr: Some(elr), leader_epoch, min_insync_replicas, .. } =
                &probe.state
                && elr.iter().any(|id| !isr.contains(id))
                && isr.len() >= min_isr.max(min_insync_replicas.unwrap_or(0))
                && reported.insert((leader_epoch, elr))
            {
                Rule::ElrCleared.report(findings, log.name, &[probe.index], || {
                    format!("{node} reports ISR {isr:?} and ELR {elr:?} with {MIN_ISR}={min_isr}")
                });
            }
        }
    }
}

/// Returns `None` for a recreated topic, and for a value that the replication factor may have capped.
fn highest_min_isr(history: &History, partition: &str) -> Option<usize> {
    let promises = history.promises.iter().filter_map(|it| it.value.of(partition));
    let highest = promises.max_by_key(|it| it.min_isr)?;
    (highest.min_isr < highest.replicas && !history.deleted.contains(partition))
        .then_some(highest.min_isr)
}
