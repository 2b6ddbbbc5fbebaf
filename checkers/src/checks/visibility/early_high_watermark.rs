//! Uses replica probes to detect a leader that advanced its high watermark further than its ISR
//! allows (`hw-violation`, `isr-invalid`).

use std::collections::{BTreeMap, BTreeSet};

use history::{Capability, History, NameId, Probe};

use crate::checks::checker::{Checker, gray_box};
use crate::model::log_ends::LogEnds;
use crate::model::min_isr::MinIsr;
use crate::model::order::Orders;
use crate::model::topic_ids::attributable_probes;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    gray_box("early-high-watermark", &[AnomalyKind::HwViolation, AnomalyKind::IsrInvalid], check)
        .requiring(Capability::ReplicaStatusEndpoint);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut by_partition: BTreeMap<(NameId, NameId), Vec<&Probe>> = BTreeMap::new();
    // Skip probes without a partition epoch, which the Kafka protocol alone does not expose.
    for probe in attributable_probes(history).filter(|probe| probe.state.partition_epoch >= 0) {
        by_partition.entry((probe.key, probe.topic_id)).or_default().push(probe);
    }
    let log_ends = LogEnds::by_topic(history, &orders.losses);
    for (partition, probes) in &by_partition {
        let min_isr = MinIsr::new(history, history.probed.get(partition.0), probes);
        let configs = history.promises.iter();
        let configs = configs.filter_map(|event| event.value.of(history.probed.get(partition.0)));
        if let Some(replicas) = configs.map(|promise| promise.replicas).min() {
            // The replica count is known only until a reassignment, which may lower the effective
            // minimum ISR.
            let known = probes.partition_point(|probe| orders.losses.before(probe).is_none());
            below_min_isr(history, &probes[..known], replicas, min_isr.as_ref(), findings);
        }
        if let Some(log_ends) = log_ends.get(partition) {
            if let Some(min_isr) = min_isr {
                under_replicated(history, probes, &min_isr, log_ends, findings);
            }
            past_new_members(history, probes, log_ends, findings);
        }
    }
}

/// Checks that the high watermark does not advance while the ISR is smaller than
/// `min.insync.replicas` (R19, KAFKA-15583). The ISR cannot have changed between two probes with
/// the same partition epoch.
fn below_min_isr(
    history: &History,
    probes: &[&Probe],
    replicas: usize,
    configured: Option<&MinIsr>,
    findings: &mut Findings,
) {
    // Use the value that the leader reports. Without one, the check does not apply.
    let min_isr = |probe: &Probe| probe.state.min_insync_replicas.unwrap_or(0).min(replicas);
    let term = |probe: &Probe| {
        (probe.node, probe.state.leader_epoch, probe.state.partition_epoch, min_isr(probe))
    };
    let mut first = BTreeMap::new();
    let small = probes.iter().filter(|probe| probe.leads && probe.state.isr.len() < min_isr(probe));
    for probe in small {
        let before: &Probe = first.entry(term(probe)).or_insert(probe);
        let (low, high) = (before.state.high_watermark, probe.state.high_watermark);
        if before.answered_ns > probe.asked_ns || high <= low {
            continue;
        }
        first.insert(term(probe), probe);
        // Probes can be far apart, and the config may have been lowered and restored in between.
        let lowest = configured.and_then(|configured| configured.min_between(before, probe));
        if lowest.is_some_and(|lowest| lowest <= probe.state.isr.len()) {
            continue;
        }
        let text = format!(
            "the high watermark of {} advanced from {low} to {high} with ISR {:?} and \
             min.insync.replicas={}",
            history.probed.get(probe.node),
            probe.state.isr,
            min_isr(probe)
        );
        report(
            history,
            AnomalyKind::HwViolation,
            &text,
            (probe, vec![before.index, probe.index]),
            findings,
        );
    }
}

/// Checks that offsets below the high watermark are on at least `min.insync.replicas` replicas,
/// using the lowest value configured so far (R19). This needs no client operations.
fn under_replicated(
    history: &History,
    probes: &[&Probe],
    configs: &MinIsr,
    log_ends: &LogEnds<'_>,
    findings: &mut Findings,
) {
    let replicas = configs.replicas();
    let mut reported = BTreeSet::new();
    for probe in probes.iter().filter(|probe| probe.leads) {
        let (high_watermark, min_isr) =
            (probe.state.high_watermark, configs.min_before(probe.index));
        let lacking: Vec<_> =
            log_ends.lacking(high_watermark - 1, (probe.asked_ns, probe.answered_ns)).collect();
        if lacking.len() + min_isr <= replicas || !reported.insert(probe.state.leader_epoch) {
            continue;
        }
        let nodes: Vec<&str> = lacking.iter().map(|(node, _)| history.probed.get(*node)).collect();
        let text = format!(
            "leader {} had high watermark {high_watermark}, but {} later reported a lower log end \
             offset; committed records must be on {min_isr} of {replicas} replicas",
            history.probed.get(probe.node),
            nodes.join(" and ")
        );
        let mut lines = vec![probe.index];
        lines.extend(lacking.iter().map(|(_, end)| end.index));
        report(history, AnomalyKind::HwViolation, &text, (probe, lines), findings);
    }
}

/// Checks that a leader waits for a replica as soon as it proposes adding it to the ISR, even
/// before it learns the result (R9). If another broker reports a new member within the same leader
/// epoch, this leader must have proposed it.
fn past_new_members(
    history: &History,
    probes: &[&Probe],
    log_ends: &LogEnds<'_>,
    findings: &mut Findings,
) {
    // For each leader epoch, the first probe with the highest partition epoch so far.
    let mut newest: BTreeMap<i32, &Probe> = BTreeMap::new();
    let mut reported = BTreeSet::new();
    for probe in probes {
        let epoch = probe.state.leader_epoch;
        if let Some(newer) = newest.get(&epoch).filter(|newer| {
            probe.leads
                && newer.answered_ns <= probe.asked_ns
                && newer.state.partition_epoch > probe.state.partition_epoch
        }) {
            let high_watermark = probe.state.high_watermark;
            for (node, end) in
                log_ends.lacking(high_watermark - 1, (probe.asked_ns, probe.answered_ns))
            {
                let Some(id) = probes.iter().find(|one| one.node == node).map(|one| one.id) else {
                    continue;
                };
                let is_new = newer.state.isr.contains(&id) && !probe.state.isr.contains(&id);
                if !is_new || !reported.insert((newer.state.partition_epoch, id)) {
                    continue;
                }
                let member = history.probed.get(node);
                let text = format!(
                    "{member} was in the ISR from partition epoch {} and leader {} had high \
                     watermark {high_watermark}, but the log end offset of {member} was {}",
                    newer.state.partition_epoch,
                    history.probed.get(probe.node),
                    end.offset
                );
                let lines = vec![newer.index, probe.index, end.index];
                report(history, AnomalyKind::IsrInvalid, &text, (probe, lines), findings);
            }
        }
        let known = newest.entry(epoch).or_insert(probe);
        if probe.state.partition_epoch > known.state.partition_epoch {
            *known = probe;
        }
    }
}

/// Adds a finding about the probe's partition.
fn report(
    history: &History,
    anomaly: AnomalyKind,
    text: &str,
    (probe, mut lines): (&Probe, Vec<u64>),
    findings: &mut Findings,
) {
    findings.add(anomaly, Validity::False, || {
        let key = history.probed.get(probe.key);
        let mut example = Example::new(key, format!("{key}: {text}."));
        lines.sort_unstable();
        example.ops = lines;
        example
    });
}
