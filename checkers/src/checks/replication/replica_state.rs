//! Checks replica probes for `hw-regression`, `isr-invalid` and `replica-bounds`.
//!
//! A probe samples the state at some point between its request and its response, so two probes are
//! ordered only if they do not overlap.

use std::collections::{BTreeMap, BTreeSet};

use history::{Capability, History, NameId, Probe, ReplicaState};

use crate::checks::checker::{Checker, gray_box};
use crate::model::log_ends::LogEnds;
use crate::model::order::Orders;
use crate::model::topic_ids::attributable_probes;
use crate::permissions::{Act, Permissions, Subject};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker = gray_box(
    "replica-state",
    &[AnomalyKind::HwRegression, AnomalyKind::IsrInvalid, AnomalyKind::ReplicaBounds],
    check,
)
.requiring(Capability::ReplicaProbes);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    // Group by topic id, because epochs and offsets restart in a recreated topic.
    let mut by_partition: BTreeMap<(NameId, NameId), Vec<&Probe>> = BTreeMap::new();
    for probe in attributable_probes(history) {
        bounds(history, probe, findings);
        elr_overlap(history, probe, findings);
        by_partition.entry((probe.key, probe.topic_id)).or_default().push(probe);
    }
    let log_ends = LogEnds::by_topic(history, &orders.losses);
    for (partition, probes) in &by_partition {
        regressions(history, &orders.permissions, probes, findings);
        disagreements(history, probes, findings);
        second_leaders(history, probes, findings);
        lagging_members(history, probes, findings);
        if let Some(log_ends) = log_ends.get(partition) {
            returned_members(history, probes, log_ends, findings);
        }
    }
}

/// Checks that log start offset <= high watermark <= log end offset. If a probe cannot read them
/// atomically, it reads the log end offset last.
fn bounds(history: &History, probe: &Probe, findings: &mut Findings) {
    let state = &probe.state;
    let (start, high_watermark, end) = (state.log_start, state.high_watermark, state.log_end);
    if start <= high_watermark && high_watermark <= end {
        return;
    }
    report(history, AnomalyKind::ReplicaBounds, &[probe], findings, |node| {
        format!(
            "{node} has high watermark {high_watermark} outside its log (start offset {start}, \
             end offset {end})"
        )
    });
}

/// Checks that the ISR and the ELR of one probe are disjoint (R30).
fn elr_overlap(history: &History, probe: &Probe, findings: &mut Findings) {
    let ReplicaState { isr, elr: Some(elr), .. } = &probe.state else { return };
    if !elr.iter().any(|id| isr.contains(id)) {
        return;
    }
    report(history, AnomalyKind::IsrInvalid, &[probe], findings, |node| {
        format!("{node} reports ISR {isr:?} and ELR {elr:?}, which must be disjoint")
    });
}

/// Checks that a leader's high watermark never decreases within a leader epoch (R18), unless the
/// node restarts. Without KRaft, a leader can resume its epoch from an older checkpoint.
fn regressions(
    history: &History,
    permissions: &Permissions<'_>,
    probes: &[&Probe],
    findings: &mut Findings,
) {
    let mut highest: BTreeMap<(NameId, i32), &Probe> = BTreeMap::new();
    for probe in probes.iter().filter(|probe| probe.leads) {
        let known = highest.entry((probe.node, probe.state.leader_epoch)).or_insert(probe);
        if known.answered_ns <= probe.asked_ns
            && probe.state.high_watermark < known.state.high_watermark
        {
            let node = Subject::Node(history.probed.get(probe.node));
            let between = known.asked_ns..=probe.answered_ns;
            if let Some(restart) = permissions.find(Act::RestoreCheckpoint, node, between) {
                findings.waive(restart, AnomalyKind::HwRegression);
                *known = probe;
                continue;
            }
            let (before, after) = (known.state.high_watermark, probe.state.high_watermark);
            report(history, AnomalyKind::HwRegression, &[known, probe], findings, |node| {
                format!(
                    "the high watermark of {node}, leader in epoch {}, decreased from {before} to \
                     {after}",
                    probe.state.leader_epoch
                )
            });
        }
        if probe.state.high_watermark > known.state.high_watermark {
            *known = probe;
        }
    }
}

/// Checks that every ISR member's log reaches the leader's high watermark (R9, R10, R17). If the
/// leader reports the same partition epoch before and after a follower's probe, the ISR did not
/// change in between.
fn lagging_members(history: &History, probes: &[&Probe], findings: &mut Findings) {
    type Term = (i32, i32);
    let mut leaders: BTreeMap<Term, Vec<&Probe>> = BTreeMap::new();
    for probe in probes.iter().filter(|probe| probe.leads) {
        leaders
            .entry((probe.state.leader_epoch, probe.state.partition_epoch))
            .or_default()
            .push(probe);
    }
    // Skip probes without a partition epoch, which the Kafka protocol alone does not expose.
    let known = |probe: &Probe| probe.state.partition_epoch >= 0;
    for member in probes.iter().filter(|probe| !probe.leads && known(probe)) {
        let term = (member.state.leader_epoch, member.state.partition_epoch);
        let Some(leaders) = leaders.get(&term) else { continue };
        // Probes are sorted by response time, and those of one node also by request time.
        let before = leaders.partition_point(|leader| leader.answered_ns <= member.asked_ns);
        let Some(before) = before.checked_sub(1).and_then(|last| leaders.get(last)) else {
            continue;
        };
        let after = leaders.partition_point(|leader| leader.asked_ns < member.answered_ns);
        let Some(after) = leaders.get(after).filter(|after| after.node == before.node) else {
            continue;
        };
        if !before.state.isr.contains(&member.id)
            || before.state.high_watermark <= member.state.log_end
        {
            continue;
        }
        let (high_watermark, end) = (before.state.high_watermark, member.state.log_end);
        report(history, AnomalyKind::IsrInvalid, &[before, member, after], findings, |leader| {
            format!(
                "leader {leader} had {} in its ISR from {:.1} s to {:.1} s with high watermark \
                 {high_watermark}, but that replica's log end offset was {end}",
                history.probed.get(member.node),
                seconds(before.answered_ns),
                seconds(after.asked_ns)
            )
        });
    }
}

/// Like [`lagging_members`], for a member that was down and not probed in that partition epoch.
/// Committed records are never truncated, so any that it lacks on its return were already missing.
fn returned_members(
    history: &History,
    probes: &[&Probe],
    log_ends: &LogEnds<'_>,
    findings: &mut Findings,
) {
    let term = |probe: &Probe| (probe.state.leader_epoch, probe.state.partition_epoch);
    let by_index: BTreeMap<u64, &Probe> =
        probes.iter().map(|probe| (probe.index, *probe)).collect();
    let mut last: BTreeMap<NameId, &Probe> = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for &after in probes.iter().filter(|probe| probe.leads && probe.state.partition_epoch >= 0) {
        let before = last.insert(after.node, after);
        let Some(before) = before.filter(|before| term(before) == term(after)) else { continue };
        let high_watermark = before.state.high_watermark;
        for (_, log_end) in
            log_ends.lacking(high_watermark - 1, (before.asked_ns, before.answered_ns))
        {
            let Some(&member) = by_index.get(&log_end.index) else { continue };
            if term(member) == term(before)
                || !before.state.isr.contains(&member.id)
                || !reported.insert((term(before), member.id))
            {
                continue;
            }
            report(
                history,
                AnomalyKind::IsrInvalid,
                &[before, after, member],
                findings,
                |leader| {
                    format!(
                        "leader {leader} had {} in its ISR from {:.1} s to {:.1} s with high \
                     watermark {high_watermark}, but at {:.1} s that replica's log end offset was \
                     {}",
                        history.probed.get(member.node),
                        seconds(before.answered_ns),
                        seconds(after.asked_ns),
                        seconds(member.answered_ns),
                        log_end.offset
                    )
                },
            );
        }
    }
}

/// Checks that only one replica leads in a leader epoch. Only a probe with a partition epoch reads
/// the role and the leader epoch atomically.
fn second_leaders(history: &History, probes: &[&Probe], findings: &mut Findings) {
    let mut leaders: BTreeMap<i32, &Probe> = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for probe in probes.iter().filter(|probe| probe.leads && probe.state.partition_epoch >= 0) {
        let epoch = probe.state.leader_epoch;
        let first = *leaders.entry(epoch).or_insert(probe);
        if first.node != probe.node && reported.insert(epoch) {
            report(history, AnomalyKind::IsrInvalid, &[first, probe], findings, |node| {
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
    for probe in probes.iter().filter(|probe| probe.state.partition_epoch >= 0) {
        let epoch = probe.state.partition_epoch;
        let known = *by_epoch.entry(epoch).or_insert(probe);
        if sorted(&known.state.isr) == sorted(&probe.state.isr) || !reported.insert(epoch) {
            continue;
        }
        report(history, AnomalyKind::IsrInvalid, &[known, probe], findings, |node| {
            format!(
                "in partition epoch {epoch}, the ISR is {:?} on {node} but {:?} on {}",
                known.state.isr,
                probe.state.isr,
                history.probed.get(probe.node)
            )
        });
    }
}

fn seconds(ns: u64) -> f64 {
    ns as f64 / 1e9
}

fn sorted(isr: &[i32]) -> BTreeSet<i32> {
    isr.iter().copied().collect()
}

/// Adds a finding. `text` receives the node name of the first probe.
fn report(
    history: &History,
    anomaly: AnomalyKind,
    probes: &[&Probe],
    findings: &mut Findings,
    text: impl FnOnce(&str) -> String,
) {
    let Some(first) = probes.first() else { return };
    findings.add(anomaly, Validity::False, || {
        let key = history.probed.get(first.key);
        let text = text(history.probed.get(first.node));
        let mut example = Example::new(key, format!("{key}: {text}."));
        example.ops = probes.iter().map(|probe| probe.index).collect();
        example.ops.sort_unstable();
        example
    });
}
