//! Checks the roles and ISRs in replica probes for `isr-invalid`. `bounds.rs` checks their offsets,
//! and `regressions.rs` compares a replica with its own past.

use std::collections::{BTreeMap, BTreeSet};

use history::{At, Capability, History, Probe, ReplicaState};

use super::{bounds, regressions};
use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = gray_box(
    "replica-state",
    &[AnomalyKind::IsrInvalid, AnomalyKind::ReplicaBounds, AnomalyKind::TruncationBelowHw],
    check,
)
.requiring(Capability::ReplicaProbes)
.reading("probe of a replica", |history| !history.probes.is_empty());

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    for log in &orders.replicas {
        bounds::check(history, &log.probes, findings);
        for probe in &log.probes {
            elr_overlap(history, probe, findings);
        }
        disagreements(history, &log.probes, findings);
        second_leaders(history, &log.probes, findings);
        regressions::check(history, &orders.permissions, log, findings);
    }
    leaders_outside_isr(history, findings);
}

/// Checks that each leader is in the ISR that it reports.
fn leaders_outside_isr(history: &History, findings: &mut Findings) {
    let probes = history.probes.iter().filter(|it| it.leads && !it.state.isr.contains(&it.id));
    let probes = probes.map(|it| {
        (history.probed.get(it.key), history.probed.get(it.node), it.state.leader_epoch, it.index)
    });
    let metadata = history.assignments.iter().filter(|it| !it.value.isr.contains(&it.value.leader));
    let metadata = metadata.map(|At { index, value, .. }| {
        (value.partition.as_str(), value.leader.as_str(), value.leader_epoch, *index)
    });
    let mut reported = BTreeSet::new();
    for (key, node, epoch, index) in probes.chain(metadata) {
        if reported.insert((key, epoch)) {
            findings.add(AnomalyKind::IsrInvalid, Validity::False, || {
                let text =
                    format!("{key}: {node}, leader in epoch {epoch}, was not in its own ISR.");
                Example { ops: vec![index], ..Example::new(key, text) }
            });
        }
    }
}

/// Checks that the ISR and the ELR of one probe are disjoint (R30).
fn elr_overlap(history: &History, probe: &Probe, findings: &mut Findings) {
    let ReplicaState { isr, elr: Some(elr), .. } = &probe.state else { return };
    if !elr.iter().any(|id| isr.contains(id)) {
        return;
    }
    report(history, &[probe], findings, |node| {
        format!("{node} reports ISR {isr:?} and ELR {elr:?}, which must be disjoint")
    });
}

/// Checks that only one replica leads in a leader epoch. Only an atomic probe reads the role and
/// the leader epoch together.
fn second_leaders(history: &History, probes: &[&Probe], findings: &mut Findings) {
    let mut leaders: BTreeMap<i32, &Probe> = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for probe in probes.iter().filter(|probe| probe.leads && probe.is_atomic()) {
        let epoch = probe.state.leader_epoch;
        let first = *leaders.entry(epoch).or_insert(probe);
        if first.node != probe.node && reported.insert(epoch) {
            report(history, &[first, probe], findings, |node| {
                let other = history.probed.get(probe.node);
                format!("both {node} and {other} were the leader in leader epoch {epoch}")
            });
        }
    }
}

/// Checks that all replicas report the same ISR for a partition epoch (R11).
fn disagreements(history: &History, probes: &[&Probe], findings: &mut Findings) {
    let mut by_epoch: BTreeMap<i32, &Probe> = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for probe in probes.iter().filter(|probe| probe.is_atomic()) {
        let epoch = probe.state.partition_epoch;
        let known = *by_epoch.entry(epoch).or_insert(probe);
        if sorted(&known.state.isr) == sorted(&probe.state.isr) || !reported.insert(epoch) {
            continue;
        }
        report(history, &[known, probe], findings, |node| {
            format!(
                "in partition epoch {epoch}, the ISR is {:?} on {node} but {:?} on {}",
                known.state.isr,
                probe.state.isr,
                history.probed.get(probe.node)
            )
        });
    }
}

fn sorted(isr: &[i32]) -> BTreeSet<i32> {
    isr.iter().copied().collect()
}

/// Adds an `isr-invalid` finding. `text` receives the node name of the first probe.
fn report(
    history: &History,
    probes: &[&Probe],
    findings: &mut Findings,
    text: impl FnOnce(&str) -> String,
) {
    let Some(first) = probes.first() else { return };
    findings.add(AnomalyKind::IsrInvalid, Validity::False, || {
        let key = history.probed.get(first.key);
        let text = text(history.probed.get(first.node));
        let mut example = Example::new(key, format!("{key}: {text}."));
        example.ops = probes.iter().map(|probe| probe.index).collect();
        example.ops.sort_unstable();
        example
    });
}
