//! Compares the batches that leaders and followers served to the observer during the whole run.
//! Reports `read-uncommitted-hw`.

use history::{BatchMark, Capability, History};

use super::UNCOMPARED_FETCHES;
use crate::checks::checker::{Checker, gray_box};
use crate::checks::findings::Findings;
use crate::model::compaction::may_rewrite;
use crate::model::order::Orders;
use crate::model::permissions::{Act, Subject};
use crate::model::replicas::{Response, Sample};
use crate::verdict::anomaly::AnomalyKind;
use crate::verdict::{Example, Validity};

pub(crate) const CHECKER: Checker =
    gray_box("served-batches", &[AnomalyKind::ReadUncommittedHw], check)
        .reading("batch that a broker with Kafka's disk format served to a probe", |history| {
            keeps_batches(history) && !history.fetches.is_empty()
        });

/// Other systems need not return a batch unchanged, and an existing cluster may compact.
fn keeps_batches(history: &History) -> bool {
    let system = history.system.as_ref();
    system.is_some_and(|system| system.capabilities.contains(&Capability::KafkaDiskFormat))
}

fn check(orders: &Orders<'_>, history: &History, findings: &mut Findings) {
    let keeps_batches = keeps_batches(history);
    for log in orders.replicas.iter().filter(|log| keeps_batches && !may_rewrite(history, log.name))
    {
        let mut served = Vec::new();
        for sample in &log.samples {
            let Response::Fetch(fetch) = sample.response else { continue };
            // A follower trusts its high watermark checkpoint, which a corruption may have raised.
            let subject = Subject::Replica { partition: log.name, node: sample.node };
            match orders
                .permissions
                .at(Act::Corrupt, subject, sample.received_ns)
                .filter(|_| !sample.leads)
            {
                Some(permission) => findings.waivers.add(permission, UNCOMPARED_FETCHES, 1),
                None => served.extend(fetch.batches.iter().map(|batch| (batch, sample))),
            }
        }
        replaced_batches(log.name, served, findings);
    }
}

/// Reports offsets that were served in two different batches, one of which was therefore truncated.
fn replaced_batches(
    key: &str,
    mut served: Vec<(&BatchMark, &Sample<'_>)>,
    findings: &mut Findings,
) {
    served.sort_by_key(|(batch, fetched)| (**batch, fetched.index));
    served.dedup_by_key(|(batch, _)| **batch);
    for pair in served.windows(2) {
        let &[mut earlier, mut later] = pair else { continue };
        if earlier.0.last < later.0.first {
            continue;
        }
        let offset = later.0.first;
        if earlier.1.index > later.1.index {
            (earlier, later) = (later, earlier);
        }
        findings.add(AnomalyKind::ReadUncommittedHw, Validity::False, || {
            let [first, second] = [earlier, later].map(|(batch, fetched)| {
                let node = fetched.node;
                format!(
                    "{node} served a batch of leader epoch {} with CRC {:08x}",
                    batch.epoch, batch.crc
                )
            });
            let text = format!("{key}: at offset {offset}, {first}, and later {second}.");
            let ops = vec![earlier.1.index, later.1.index];
            Example { ops, ..Example::new(key, text).offsets([offset]) }
        });
    }
}
