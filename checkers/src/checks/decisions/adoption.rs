//! Reports `isr-invalid` if a replica leads an epoch, or uses an ISR, that the controller did not
//! commit (R11, R12). A replica may lag, so its probe is compared with the state of its own epochs.

use std::collections::{BTreeMap, BTreeSet};

use history::Probe;
use history::decision::PartitionState;

use super::rule::example;
use crate::checks::findings::Findings;
use crate::model::decisions::partition::PartitionRecord;
use crate::model::decisions::state::describe_decision;
use crate::model::replicas::ReplicatedLog;
use crate::verdict::Validity;
use crate::verdict::anomaly::AnomalyKind::IsrInvalid;

pub(super) fn check(
    log: &ReplicatedLog<'_>,
    record: &PartitionRecord<'_>,
    findings: &mut Findings,
) {
    let by = |epoch: fn(&PartitionState) -> i32| -> BTreeMap<_, _> {
        record.states.iter().rev().map(|it| (epoch(it.value), it)).collect()
    };
    let (terms, versions) = (by(|it| it.leader_epoch), by(|it| it.partition_epoch));
    let mut reported = BTreeSet::new();
    for (node, probe) in
        log.probes_from(0).filter(|(_, it)| it.answered_ns <= record.known_until_ns)
    {
        let Probe { id, leads, state: own, .. } = probe;
        let term = terms.get(&own.leader_epoch).filter(|it| *leads && it.value.leader != Some(*id));
        let version = versions.get(&own.partition_epoch).filter(|it| {
            it.value.isr.len() != own.isr.len()
                || it.value.isr.iter().any(|id| !own.isr.contains(id))
        });
        if let Some(state) = term.or(version).filter(|it| reported.insert((node, it.at.index))) {
            findings.add(IsrInvalid, Validity::False, || {
                let text = format!(
                    "{node} {} in epoch {} with ISR {:?}, but the controller had committed {}",
                    if *leads { "led" } else { "followed" },
                    own.leader_epoch,
                    own.isr,
                    describe_decision(state.value)
                );
                example(log.name, &text, &[state.at.index, probe.index])
            });
        }
    }
}
