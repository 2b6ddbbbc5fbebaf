//! `unchecked-isr-change`: the controller accepted an `AlterPartition` request that it must reject.
//!
//! A delayed or retried request may be stale. Its partition epoch shows whether the partition has
//! changed since (R35). Its broker epochs show whether a replica has restarted since, possibly with
//! a shorter log (R36, KIP-903).

use std::collections::BTreeMap;

use history::PartitionName;
use history::{At, History, IsrChangeValue, SERVED};

use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::order::Orders;
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    gray_box("isr-changes", &[AnomalyKind::UncheckedIsrChange], check);

fn check(_: &Orders<'_>, history: &History, findings: &mut Findings) {
    let mut names: Option<BTreeMap<(&str, i32), &str>> = None;
    for change in history.isr_changes.iter().filter(|change| change.value.answer == SERVED) {
        let Some(why) = rejection_reason(&change.value) else { continue };
        let names = names.get_or_insert_with(|| names_of_partitions(history));
        findings
            .add(AnomalyKind::UncheckedIsrChange, Validity::False, || example(change, names, &why));
    }
}

/// Returns the reason why the request should have been rejected, if any.
fn rejection_reason(change: &IsrChangeValue) -> Option<String> {
    let IsrChangeValue { builds_on, partition_epoch, .. } = change;
    // An accepted change increments the partition epoch by one. A no-op leaves it unchanged.
    if *partition_epoch > builds_on + 1 {
        return Some(format!(
            "the request had partition epoch {builds_on} and the current one was {}",
            partition_epoch - 1
        ));
    }
    if let Some(broker) = change.shutting_down.first() {
        return Some(format!("broker {broker} was in controlled shutdown"));
    }
    change.isr.iter().find_map(|(broker, epoch)| {
        let registered = change.registered.get(broker).filter(|known| *known > epoch)?;
        (*epoch >= 0).then(|| {
            format!(
                "the request had broker epoch {epoch} for broker {broker}, which had \
                 re-registered with epoch {registered}"
            )
        })
    })
}

fn example(change: &At<IsrChangeValue>, names: &BTreeMap<(&str, i32), &str>, why: &str) -> Example {
    let IsrChangeValue { by, controller, topic_id, partition, isr, .. } = &change.value;
    let isr: Vec<String> = isr.iter().map(|(broker, _)| broker.to_string()).collect();
    let key = names.get(&(topic_id.as_str(), *partition));
    let key = key.map_or_else(|| format!("{topic_id}-{partition}"), |key| (*key).to_owned());
    let text = format!(
        "{key}: {controller} accepted AlterPartition with ISR [{}] from {by} (index {}), although \
         {why}.",
        isr.join(", "),
        change.index
    );
    Example { ops: vec![change.index], ..Example::new(&key, text) }
}

/// Maps (topic id, partition index) to the partition name, using replica probes.
fn names_of_partitions(history: &History) -> BTreeMap<(&str, i32), &str> {
    let named = history.probes.iter().filter_map(|probe| {
        let key = history.probed.get(probe.key);
        let partition = PartitionName::parse(key)?.index;
        Some(((history.probed.get(probe.topic_id), partition), key))
    });
    named.collect()
}
