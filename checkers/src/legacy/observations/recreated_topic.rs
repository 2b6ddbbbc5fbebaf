//! Checks the state of a topic that is repeatedly deleted and recreated under the same name.

use std::collections::{BTreeMap, BTreeSet};

use history::observation::{Metadata, Observed, PartitionState, TopicState, WriteOutcome};

use crate::checks::findings::Findings;
use crate::checks::protocol::observations::series::{Series, Violation};
use crate::verdict::anomaly::AnomalyKind;

/// Checks reads of new topics. A response with the new topic id proves that the broker has applied
/// both the deletion and the creation; any other response is stale.
pub(super) fn check_initial_state(series: &Series<'_>, findings: &mut Findings) {
    let mut ready = None;
    // `IncrementalAlterConfigs` carries no topic id, so a delayed one may alter a later topic.
    let mut delayed = BTreeSet::new();
    let mut previous_reads = BTreeMap::new();
    for event in &series.events {
        match event.value {
            Observed::TopicReady { id, replication_factor, recreated, .. } => {
                ready = Some((id, *replication_factor, *recreated));
                previous_reads.clear();
            }
            Observed::Write { value: Metadata::Configs(configs), outcome: WriteOutcome::Info } => {
                delayed.extend(configs);
            }
            Observed::Read { broker, as_of_ns, value } => {
                let (topic, factor, recreated) = match (value, ready) {
                    (Metadata::Topic(topic), Some((id, factor, recreated))) if topic.id == *id => {
                        (topic, factor, recreated)
                    }
                    _ => {
                        series.skip(&format!("{broker} had stale metadata"), findings);
                        continue;
                    }
                };
                let previous = previous_reads.insert(broker, (event.time_ns, topic));
                let offline = previous
                    .filter(|(read_ns, _)| read_ns <= as_of_ns)
                    .and_then(|(_, earlier)| offline_in_isr(earlier, topic));
                let leftover = leftover_configs(topic, &delayed).filter(|_| recreated);
                for (anomaly, problem) in [
                    (AnomalyKind::WrongTopic, wrong_replica_count(topic, factor).or(offline)),
                    (AnomalyKind::LeftoverSettings, leftover),
                ] {
                    if let Some(problem) = problem {
                        let text = format!("{broker} returned {problem}");
                        series.fail(Violation { anomaly, index: event.index, text }, findings);
                    } else {
                        series.pass(findings);
                    }
                }
            }
            _ => {}
        }
    }
}

fn wrong_replica_count(topic: &TopicState, factor: usize) -> Option<String> {
    let mut assignments = topic.partitions.iter().map(|partition| &partition.replicas);
    let replicas = assignments.find(|ids| ids.iter().collect::<BTreeSet<_>>().len() != factor)?;
    Some(format!("replicas {replicas:?} for a partition with replication factor {factor}"))
}

/// Finds a broker that is offline but in the ISR in both reads. One read is not enough: fencing a
/// broker takes several metadata records, and a read may see only some of them. The last member of
/// an ISR may be offline.
fn offline_in_isr(earlier: &TopicState, later: &TopicState) -> Option<String> {
    let pairs = earlier.partitions.iter().zip(&later.partitions);
    pairs.filter(|(earlier, later)| earlier == later).find_map(|(_, partition)| {
        let PartitionState { isr, offline, .. } = partition;
        let is_invalid = isr.len() > 1 && isr.iter().any(|id| offline.contains(id));
        is_invalid.then(|| format!("ISR {isr:?} with {offline:?} offline"))
    })
}

fn leftover_configs(topic: &TopicState, delayed: &BTreeSet<(&String, &String)>) -> Option<String> {
    let (name, value) = topic.configs.iter().find(|config| !delayed.contains(config))?;
    Some(format!("{name}={value} for a topic that was recreated without configs"))
}

/// Checks that the most recently created topic still exists. Extra partitions are accepted, because
/// a delayed `CreatePartitions` may have added them.
pub(super) fn check_exists(series: &Series<'_>, findings: &mut Findings) {
    let mut ready = None;
    for event in &series.events {
        match (event.value, ready) {
            (Observed::TopicReady { id, partitions, .. }, _) => {
                ready = Some((id, *partitions, event.time_ns));
            }
            (Observed::Read { broker, as_of_ns, value }, Some((id, partitions, ready_ns))) => {
                let exists = matches!(value, Metadata::Topic(topic)
                    if topic.id == *id && topic.partitions.len() >= partitions);
                if exists {
                    series.pass(findings);
                } else if *as_of_ns < ready_ns {
                    series.inconclusive(&format!("{broker} may have stale metadata"), findings);
                } else {
                    let text = format!(
                        "{broker} returned {value}; expected id {id} with {partitions} partitions"
                    );
                    let violation =
                        Violation { anomaly: AnomalyKind::WrongTopic, index: event.index, text };
                    series.fail(violation, findings);
                }
            }
            _ => {}
        }
    }
    series.require_final_read(findings);
}
