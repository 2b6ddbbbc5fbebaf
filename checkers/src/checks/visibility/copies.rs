//! Checks that committed records were on at least `min.insync.replicas` replicas (R19). Reports
//! `ack-under-replicated` for an acknowledgement, and `hw-violation` for any other claim.
//!
//! A replica lacked a record if a later probe shows a shorter log, or if its node was down or paused from the
//! send until the acknowledgement. A restarted replica often catches up before its first probe.
//!
//! Before Kafka 3.7, the high watermark also advanced with a smaller ISR (KAFKA-15583). Claims other
//! than acknowledgements are therefore checked only for records from after the last broker of such a
//! release. A newer one reports eligible leader replicas (KIP-966), which depend on that fix, or
//! partition epochs.

use std::collections::{BTreeMap, BTreeSet};

use history::Probe;

use super::{Partition, describe};
use crate::checks::findings::Findings;
use crate::model::replicas::min_isr::MinIsr;
use crate::model::timeline::{Claim, Source};
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind::{AckUnderReplicated, HwViolation};
use crate::verdict::class::Class;

/// The evidence that too few replicas had a record.
struct Shortfall<'a> {
    /// Each such node, with the index of the event that shows it.
    lacking: BTreeMap<&'a str, u64>,
    required: usize,
    replicas: usize,
}

pub(super) fn check(partition: &Partition<'_>, findings: &mut Findings) {
    findings.visibility.log_ends += partition.timeline.log.probes.len() as u64;
    let Some(min_isr) = &partition.min_isr else { return };
    check_small_isr(partition, min_isr, findings);
    let strict_ns = strict_since_ns(&partition.timeline.log.probes);
    if strict_ns > 0 {
        let reason = "brokers before Kafka 3.7 may expose records below min.insync.replicas";
        findings.skipped("under-replicated.reads", Class::Safety, reason);
    }
    let (mut reported_epochs, mut reported_end) = (BTreeSet::new(), 0);
    for claim in &partition.timeline.claims {
        let Some(Shortfall { lacking, required, replicas }) = shortfall(partition, min_isr, claim)
        else {
            continue;
        };
        let nodes = lacking.keys().copied().collect::<Vec<_>>().join(", ");
        let nodes = match nodes.rsplit_once(", ") {
            Some((others, last)) => format!("{others} and {last}"),
            None => nodes,
        };
        let events = lacking.values().copied().chain([claim.index]);
        let offset = claim.last();
        if claim.source.is_acknowledgement() {
            findings.add(AckUnderReplicated, Validity::False, || {
                let text = format!(
                    "offset {offset} was acknowledged, but was then or later missing from {nodes}; \
                     acks=all requires {required} of {replicas} replicas"
                );
                let Source::Acknowledgement { op, value } = claim.source else {
                    return partition.example(&text, events).offsets([offset]);
                };
                let example = partition.example(&format!("value {value} at {text}"), events);
                example.offsets([offset]).values([value]).lines([op.invoked])
            });
        } else if claim.sent_ns >= strict_ns
            && claim.end > reported_end
            && reported_epochs.insert(claim.epoch)
        {
            findings.add(HwViolation, Validity::False, || {
                let text = format!(
                    "{}, but {nodes} later reported a lower log end offset; committed records must \
                     be on {required} of {replicas} replicas",
                    describe(claim)
                );
                partition.example(&text, events).offsets([offset])
            });
        }
        reported_end = reported_end.max(claim.end);
    }
}

/// Returns the time from which every broker is known to have the fix. `probes` are in history order.
fn strict_since_ns(probes: &[&Probe]) -> u64 {
    let mut by_node = BTreeMap::new();
    for probe in probes {
        let (since_ns, strict_epoch) = by_node.entry(probe.node).or_insert((0, None));
        if probe.state.elr.is_some() || probe.is_atomic() {
            *strict_epoch = Some(probe.state.leader_epoch);
            *since_ns = probe.answered_ns.min(*since_ns);
        } else if *strict_epoch != Some(probe.state.leader_epoch) {
            // A rollback starts a new leader epoch before that broker leads.
            *since_ns = u64::MAX;
        }
    }
    by_node.into_values().map(|(since_ns, _)| since_ns).max().unwrap_or(0)
}

fn shortfall<'a>(
    partition: &Partition<'a>,
    min_isr: &MinIsr,
    claim: &Claim<'_>,
) -> Option<Shortfall<'a>> {
    let exit = |node: &str| {
        let exit = partition.downtime.exit_before(node, claim.since_ns, claim.time_ns);
        exit.filter(|_| claim.source.is_acknowledgement())
    };
    let log = partition.timeline.log;
    // A lane has placed its replicas itself, so they need no probe.
    let placed =
        log.lane.as_ref().and_then(|_| log.assignments.during(claim.since_ns, claim.time_ns));
    let known = partition.log_ends.probed_before(claim.since_ns);
    let known = known.chain(placed.into_iter().flat_map(|it| it.nodes));
    let mut lacking: BTreeMap<_, _> = known.filter_map(|it| Some((it, exit(it)?.index))).collect();
    let behind = partition.log_ends.lacking(*claim);
    lacking.extend(behind.map(|(node, probe)| (node, probe.index)));
    lacking.first_key_value()?;
    let may_lead = |node| exit(partition.history.probed.get(node)).is_none();
    let since_ns = uncommitted_ns(partition, claim);
    let (mut required, mut replicas) =
        (min_isr.min_since(since_ns, claim.index, may_lead), min_isr.replicas());
    let assignments = &log.assignments;
    match assignments.during(since_ns, claim.time_ns) {
        Some(assigned) => {
            lacking.retain(|node, _| assigned.nodes.contains(node));
            (required, replicas) = (required.min(assigned.min_count), assigned.nodes.len());
        }
        None if assignments.has_moved(claim.time_ns) => return None,
        None => {}
    }
    (lacking.len() + required > replicas).then_some(Shortfall { lacking, required, replicas })
}

/// Returns a time at which the claim's last offset was not committed yet. Earlier configs and
/// replica sets do not apply to it.
fn uncommitted_ns(partition: &Partition<'_>, claim: &Claim<'_>) -> u64 {
    let timeline = &partition.timeline;
    let sample = match claim.source {
        Source::Acknowledgement { .. } | Source::LaneAcknowledgement | Source::Poll { .. } => {
            return claim.since_ns;
        }
        Source::Response | Source::LaneRead => return 0,
        Source::Replica(sample) => sample,
    };
    let start = timeline.log.leadership.terms.get(&sample.epoch).and_then(|term| term.start);
    let samples = timeline.terms.get(&(sample.epoch, sample.node));
    let Some(samples) = samples.filter(|_| start.is_some_and(|(start, _)| start < claim.end))
    else {
        return 0;
    };
    let lower = &samples[..samples.partition_point(|it| it.high_watermark < claim.end)];
    lower.last().map_or(0, |last| last.requested_ns.min(claim.since_ns))
}

/// Checks that the high watermark does not advance while the ISR is smaller than
/// `min.insync.replicas`. The ISR cannot have changed between two probes with the same partition
/// epoch.
fn check_small_isr(partition: &Partition<'_>, configured: &MinIsr, findings: &mut Findings) {
    let log = partition.timeline.log;
    let mut first = BTreeMap::new();
    for (node, probe) in log.probes_from(0).filter(|(_, it)| it.leads && it.is_atomic()) {
        let state = &probe.state;
        // Use the value that the leader reports. Without one, the check does not apply.
        let min_isr = state.min_insync_replicas.unwrap_or(0).min(configured.replicas());
        if state.isr.len() >= min_isr {
            continue;
        }
        let term = (node, state.leader_epoch, state.partition_epoch, min_isr);
        let before: &Probe = first.entry(term).or_insert(probe);
        let (low, high) = (before.state.high_watermark, state.high_watermark);
        if before.answered_ns > probe.asked_ns || high <= low {
            continue;
        }
        first.insert(term, probe);
        // Probes can be far apart, and the config may have been lowered and restored in between. A
        // smaller replication factor lowers it too.
        let assigned = log.assignments.during(before.asked_ns, probe.answered_ns);
        let unknown = log.assignments.has_moved(probe.answered_ns).then_some(1);
        let lowest =
            [configured.min_between(before, probe), assigned.map(|it| it.min_count).or(unknown)];
        if lowest.into_iter().flatten().any(|lowest| lowest <= state.isr.len()) {
            continue;
        }
        findings.add(HwViolation, Validity::False, || {
            let text = format!(
                "the high watermark of {node} advanced from {low} to {high} with ISR {:?} and \
                 min.insync.replicas={min_isr}",
                state.isr
            );
            partition.example(&text, [before.index, probe.index])
        });
    }
}
