//! `ack-under-replicated`: an acks=all write was acknowledged while too few replicas had it (R19).
//!
//! Committed records are never truncated, so a replica whose log later ends before the record did
//! not have it at the time (see [`LogEnds`]).

use std::collections::BTreeMap;

use history::{Capability, ExemptValue, History, NEVER, NameId, Outcome, Probe};

use crate::checks::checker::{Checker, gray_box};
use crate::model::log_ends::{LogEnd, LogEnds};
use crate::model::min_isr::MinIsr;
use crate::model::order::{Orders, Partition};
use crate::model::topic_ids::TopicIds;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::class::Class;
use crate::verdict::findings::Findings;
use crate::verdict::{Example, Validity};

/// Inclusive ranges of a partition's values that were not sent with acks=all.
type Exempt = Vec<(i64, i64)>;

pub(crate) const CHECKER: Checker =
    gray_box("under-replicated", &[AnomalyKind::AckUnderReplicated], check)
        .requiring(Capability::ReplicaProbes);

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    if history.promises.is_empty() {
        let uses_acks_all = history.run_config.as_ref().is_some_and(|config| config.acks == "all");
        if uses_acks_all && history.system.is_some() {
            let reason = "the topics' min.insync.replicas is unknown".to_owned();
            findings.skipped(CHECKER.name, Class::Safety, reason);
        }
        return;
    }
    let topic_ids = TopicIds::new(history);
    let log_ends = LogEnds::by_topic(history, &orders.losses);
    let mut probes: BTreeMap<NameId, Vec<&Probe>> = BTreeMap::new();
    for probe in &history.probes {
        probes.entry(probe.key).or_default().push(probe);
    }
    let mut exempt: BTreeMap<&str, Exempt> = BTreeMap::new();
    for ExemptValue { key, first, last } in &history.exempt {
        exempt.entry(key).or_default().push((*first, *last));
    }
    for of_key in exempt.values_mut() {
        prepare_ranges(of_key);
    }
    for partition in &orders.partitions {
        let Some(key) = history.probed.find(partition.name()) else { continue };
        // Skip recreated topics, because a send does not record the topic id.
        let topic = topic_ids.newest(key).filter(|_| topic_ids.has_single_id(key));
        let log_ends = topic.and_then(|topic| log_ends.get(&(key, topic)));
        let min_isr =
            MinIsr::new(history, partition.name(), probes.get(&key).map_or(&[], Vec::as_slice));
        if let (Some(min_isr), Some(log_ends)) = (min_isr, log_ends) {
            let exempt = exempt.get(partition.name()).map_or(&[][..], Vec::as_slice);
            check_partition(partition, exempt, &min_isr, log_ends, findings);
        }
    }
}

/// Sorts the ranges and replaces each end with the running maximum, to allow binary search.
fn prepare_ranges(exempt: &mut Exempt) {
    exempt.sort_unstable();
    let mut greatest = i64::MIN;
    for (_, last) in exempt {
        greatest = greatest.max(*last);
        *last = greatest;
    }
}

fn check_partition(
    partition: &Partition<'_>,
    exempt: &[(i64, i64)],
    configs: &MinIsr,
    log_ends: &LogEnds<'_>,
    findings: &mut Findings,
) {
    let (history, replicas) = (partition.history, configs.replicas());
    let exempt = |value: i64| {
        let begun = exempt.partition_point(|(first, _)| *first <= value);
        begun.checked_sub(1).is_some_and(|position| value <= exempt[position].1)
    };
    for sent in &partition.log.sends {
        let op = history.op(sent.op);
        let Some(offset) = sent.offset().filter(|_| op.outcome == Outcome::Ok) else { continue };
        if op.completed == NEVER || exempt(sent.value) {
            continue;
        }
        let lacking: Vec<(NameId, LogEnd)> =
            log_ends.lacking(offset, (op.invoked_ns, op.completed_ns)).collect();
        let min_isr = configs.min_during(op);
        if lacking.len() + min_isr <= replicas {
            continue;
        }
        findings.add(AnomalyKind::AckUnderReplicated, Validity::False, || {
            let nodes: Vec<&str> =
                lacking.iter().map(|(node, _)| history.probed.get(*node)).collect();
            let text = format!(
                "{}: value {} at offset {offset} was acknowledged but later missing from {}; \
                 acks=all requires {min_isr} of {replicas} replicas.",
                partition.name(),
                sent.value,
                nodes.join(" and "),
            );
            let mut example = Example::new(partition.name(), text)
                .offsets([offset])
                .values([sent.value])
                .lines([op.invoked, op.completed]);
            example.ops.extend(lacking.iter().map(|(_, log_end)| log_end.index));
            example.ops.sort_unstable();
            example
        });
    }
}

#[cfg(test)]
mod tests {
    use super::prepare_ranges;

    #[test]
    fn nested_exempt_range_inherits_end_of_enclosing_range() {
        let mut exempt = vec![(5, 6), (0, 10), (20, 21)];
        prepare_ranges(&mut exempt);
        assert_eq!(exempt, [(0, 10), (5, 10), (20, 21)]);
    }
}
